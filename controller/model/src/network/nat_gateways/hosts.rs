//! Chooses the host of each NAT gateway.
//!
//! A gateway has no standby, because requests and replies must pass the same host. It stays where it is until that host is unreachable,
//! drained or no longer equipped, since a move can end connections.

use std::collections::BTreeMap;

use rempart_api::{Kind, Timestamp};
use uuid::Uuid;

use super::NatGateway;
use crate::core::command::network::NetworkCommand;
use crate::core::object::{Detail, NatGatewayDetail, Object};
use crate::core::state::State;
use crate::core::tx::Tx;

/// The number of gateways on each host.
type HostLoad<'a> = BTreeMap<&'a str, usize>;

impl State {
    /// Returns the commands that give every NAT gateway a working host.
    pub fn nat_gateway_changes(&self, now: Timestamp) -> Vec<NetworkCommand> {
        let gateways: Vec<NatGateway<'_>> =
            self.of_kind(Kind::NatGateway).filter_map(|object| self.nat_gateway(object)).collect();
        let (mut load, mut changes) = (HostLoad::new(), Vec::new());
        gateways
            .iter()
            .filter_map(|gateway| gateway.host)
            .for_each(|host| *load.entry(host).or_default() += 1);
        for gateway in &gateways {
            let host = self.choose_gateway_host(gateway, &load, now);
            if host != gateway.host {
                host.into_iter().for_each(|host| *load.entry(host).or_default() += 1);
                changes.push(NetworkCommand::NatHost(gateway.object.uid, host.map(str::to_owned)));
            }
        }
        changes
    }

    fn choose_gateway_host<'a>(
        &'a self,
        gateway: &NatGateway<'a>,
        load: &HostLoad<'a>,
        now: Timestamp,
    ) -> Option<&'a str> {
        let is_able = |host: &str| self.can_serve(host, [gateway.public_address]);
        let current = gateway.host.filter(|host| is_able(host));
        let detail = current.and_then(|host| self.host_detail(host));
        if detail.is_some_and(|host| host.reachable && host.drain.is_none()) {
            return current;
        }
        let candidates = self
            .hosts_for_services(detail.is_some_and(|host| !host.reachable), now)
            .filter(|host| is_able(host.urn.name()));
        let best = candidates
            .min_by_key(|host| (host.spec.zone() != gateway.object.spec.zone(), load.get(host.urn.name())));
        // The kernel of an unreachable host may still forward.
        best.map(|host| host.urn.name()).or(current)
    }

    /// Returns whether a gateway is about to get its first host, or another one.
    pub(crate) fn can_hand_over_gateway(&self, object: &Object) -> bool {
        self.nat_gateway(object).is_some_and(|gateway| {
            let next = self.choose_gateway_host(&gateway, &HostLoad::new(), self.core.clock);
            next.is_some() && next != gateway.host
        })
    }
}

impl Tx {
    /// Replaces the host of a gateway, unless the gateway has been deleted meanwhile.
    pub(crate) fn set_gateway_host(&mut self, uid: Uuid, host: Option<&str>) {
        let Some(NatGateway { object, network, .. }) =
            self.state.by_uid(uid).and_then(|object| self.state.nat_gateway(object))
        else {
            return;
        };
        let detail = host.map_or(Detail::None, |host| {
            Detail::NatGateway(Box::new(NatGatewayDetail { network, host: host.to_owned() }))
        });
        self.write(Object { detail, ..object.clone() });
    }
}
