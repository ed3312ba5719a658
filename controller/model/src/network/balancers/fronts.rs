//! Chooses the hosts of public load balancers: a holder, which answers for the public addresses, and a standby.
//!
//! The standby takes over by itself within seconds. The choice here follows later, and only restores the redundancy. A front stays where
//! it is until a better host exists, so an outage of the whole fleet, or of its link to the controllers, moves nothing.

use std::collections::BTreeMap;
use std::net::IpAddr;

use rempart_api::fleet::HostState;
use rempart_api::{Kind, Urn};

use super::members::Balancer;
use crate::core::command::network::NetworkCommand;
use crate::core::object::{BalancerDetail, Detail, Object};
use crate::core::state::State;
use crate::core::state::queries::host_state;
use crate::core::tx::Tx;

/// The number of hosts that a public balancer should have.
const FRONTS: usize = 2;

/// The fitness of a host for the front that it has, best first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Fitness {
    Good,
    Draining,
    Unreachable,
}

impl Object {
    /// Returns the hosts of a public balancer, the holder first; empty for any other object.
    pub(crate) fn front_hosts(&self) -> &[String] {
        if let Detail::LoadBalancer(detail) = &self.detail { &detail.hosts } else { &[] }
    }
}

impl State {
    /// Returns the commands that give every public balancer its best hosts, and take them from the others.
    pub fn front_changes(&self) -> Vec<NetworkCommand> {
        let balancers = || self.of_kind(Kind::LoadBalancer).filter_map(|object| self.balancer(object));
        let mut load: BTreeMap<String, usize> = BTreeMap::new();
        let mut has_routed_blocks = None;
        balancers()
            .flat_map(|balancer| balancer.object.front_hosts())
            .for_each(|host| *load.entry(host.clone()).or_default() += 1);
        let mut changes = Vec::new();
        for balancer in balancers() {
            let has_routed_blocks = *has_routed_blocks.get_or_insert_with(|| self.has_routed_blocks());
            let (old, new) =
                (balancer.object.front_hosts(), self.choose_fronts(&balancer, &load, has_routed_blocks));
            if old != new {
                new.iter()
                    .filter(|host| !old.contains(host))
                    .for_each(|host| *load.entry(host.clone()).or_default() += 1);
                changes.push(NetworkCommand::Fronts(balancer.object.uid, new));
            }
        }
        changes
    }

    fn choose_fronts(
        &self,
        balancer: &Balancer<'_>,
        load: &BTreeMap<String, usize>,
        has_routed_blocks: bool,
    ) -> Vec<String> {
        if balancer.public_addresses.is_empty() {
            return Vec::new();
        }
        let serves = |host: &str, address: IpAddr| match has_routed_blocks {
            true => self.serves_address(host, address),
            // The same answer, without a search of all hosts.
            false => self.network_settings(host).is_some_and(|host| host.outside),
        };
        let is_able = |host: &str| {
            // Agents of 0.3.0 know no fronts, and report no migration address with their network.
            self.host_detail(host)
                .is_some_and(|host| !host.is_revoked() && host.uplink.migration_address.is_some())
                && balancer.public_addresses.iter().all(|(public, _)| serves(host, *public))
        };
        let mut hosts: Vec<String> =
            balancer.object.front_hosts().iter().filter(|host| is_able(host)).cloned().collect();
        // The sort is stable, so the holder changes only if the standby is fitter.
        hosts.sort_by_key(|host| self.fitness(host));
        while hosts.iter().filter(|host| self.fitness(host) == Fitness::Good).count() < FRONTS {
            let ready = self.of_kind(Kind::Host).filter(|object| {
                matches!(&object.detail, Detail::Host(host) if host_state(object, host) == HostState::Ready && host.drain.is_none())
            });
            let candidates = ready
                .map(|host| host.urn.name())
                .filter(|name| hosts.iter().all(|own| own != name) && is_able(name));
            let Some(best) = candidates.min_by_key(|name| load.get(*name)) else { break };
            hosts.push(best.to_owned());
            hosts.sort_by_key(|host| self.fitness(host));
        }
        hosts.truncate(FRONTS);
        hosts
    }

    fn fitness(&self, host: &str) -> Fitness {
        match self.host_detail(host) {
            Some(host) if host.reachable && host.drain.is_some() => Fitness::Draining,
            Some(host) if host.reachable => Fitness::Good,
            _ => Fitness::Unreachable,
        }
    }

    /// Returns whether a public balancer has a standby on a host that reports and is not being drained.
    pub(crate) fn has_standby(&self, balancer: &Object) -> bool {
        balancer.front_hosts().get(1).is_some_and(|host| self.fitness(host) == Fitness::Good)
    }

    /// Returns the balancers whose holder is `host`.
    pub(crate) fn balancers_held_by<'a>(&'a self, host: &'a str) -> impl Iterator<Item = &'a Object> {
        let all = self.of_kind(Kind::LoadBalancer).map(|balancer| &**balancer);
        all.filter(move |balancer| balancer.front_hosts().first().is_some_and(|holder| holder == host))
    }

    /// Returns the networks in which `host` has a front. Linear in the number of balancers.
    pub(crate) fn networks_of_fronts<'a>(&'a self, host: &'a str) -> impl Iterator<Item = Urn> + 'a {
        self.of_kind(Kind::LoadBalancer).filter_map(move |balancer| match &balancer.detail {
            Detail::LoadBalancer(detail) if detail.hosts.iter().any(|own| own == host) => {
                Some(detail.network.clone())
            }
            _ => None,
        })
    }
}

impl Tx {
    /// Replaces the hosts of a balancer, unless it has been deleted meanwhile.
    pub(crate) fn set_fronts(&mut self, uid: uuid::Uuid, hosts: &[String]) {
        let Some(Balancer { object, network, .. }) =
            self.state.by_uid(uid).and_then(|object| self.state.balancer(object))
        else {
            return;
        };
        let detail = match hosts {
            [] => Detail::None,
            hosts => Detail::LoadBalancer(Box::new(BalancerDetail { network, hosts: hosts.to_vec() })),
        };
        self.write(Object { detail, ..object.clone() });
    }
}
