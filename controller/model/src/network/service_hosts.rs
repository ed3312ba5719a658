//! The hosts of network services, which are load balancers with a front, and NAT gateways.
//!
//! Such a host carries the service's network even without a guest in it. The first host is the holder, which answers for the public
//! addresses.

use std::net::IpAddr;

use rempart_api::fleet::HostState;
use rempart_api::{Kind, Timestamp, Urn};

use crate::core::agents::AgentFeature;
use crate::core::object::{Detail, HostDetail, Object};
use crate::core::state::State;
use crate::core::state::queries::host_state;

/// The time for which a host must have been reachable before it replaces an unreachable one. After an outage of the link to the
/// controllers, the first hosts to reconnect would otherwise get every service.
const SETTLING_MS: i64 = 60_000;

pub(super) const SERVICE_KINDS: [Kind; 2] = [Kind::LoadBalancer, Kind::NatGateway];

impl Object {
    /// Returns the network of a service that has a host.
    pub(super) fn service_network(&self) -> Option<&Urn> {
        match &self.detail {
            Detail::LoadBalancer(detail) => Some(&detail.network),
            Detail::NatGateway(detail) => Some(&detail.network),
            _ => None,
        }
    }

    /// Returns whether `host` is a service's holder or standby.
    pub(crate) fn is_served_by(&self, host: &str) -> bool {
        self.service_hosts().iter().any(|own| own == host)
    }
}

impl State {
    fn services_on(&self, host: &str) -> impl Iterator<Item = &Object> {
        self.named(self.lookups.services_by_host.get(host.into()))
    }

    /// Returns the services whose holder is `host`.
    pub(crate) fn services_held_by<'a>(&'a self, host: &'a str) -> impl Iterator<Item = &'a Object> {
        self.services_on(host)
            .filter(move |service| service.service_hosts().first().is_some_and(|holder| holder == host))
    }

    /// Returns the networks in which `host` has a service.
    pub(crate) fn networks_of_services<'a>(&'a self, host: &'a str) -> impl Iterator<Item = Urn> + 'a {
        self.services_on(host).filter_map(Object::service_network).cloned()
    }

    /// Returns whether a host that is not being drained has a service, or is about to get it.
    pub(crate) fn can_hand_over(&self, service: &Object) -> bool {
        self.can_hand_over_balancer(service) || self.can_hand_over_gateway(service)
    }

    /// Returns whether a host, reachable or not, is equipped for a service with these public addresses.
    pub(super) fn can_serve(&self, host: &str, addresses: impl IntoIterator<Item = IpAddr>) -> bool {
        self.host_detail(host)
            .is_some_and(|host| !host.is_revoked() && host.supports(AgentFeature::NetworkSurvey))
            && self.has_networking(host)
            && addresses.into_iter().all(|address| self.serves_address(host, address))
    }

    /// Returns the hosts that accept a new service. `follows_outage` says whether it leaves an unreachable host.
    pub(super) fn hosts_for_services(
        &self,
        follows_outage: bool,
        now: Timestamp,
    ) -> impl Iterator<Item = &Object> {
        let is_settled = move |host: &HostDetail| {
            host.since.is_some_and(|since| now.unix_ms() - since.unix_ms() >= SETTLING_MS)
        };
        self.of_kind(Kind::Host).map(|host| &**host).filter(move |object| {
            matches!(&object.detail, Detail::Host(host)
                if host_state(object, host) == HostState::Ready && host.drain.is_none() && (!follows_outage || is_settled(host)))
        })
    }

    pub(super) fn has_provider_interface(&self, host: &str) -> bool {
        self.network_settings(host).is_some_and(|host| host.outside)
    }
}
