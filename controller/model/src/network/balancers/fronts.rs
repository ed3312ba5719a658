//! Chooses the hosts of load balancers that are public or have a proxy: a holder, which answers for the public addresses, and a standby.
//!
//! The standby takes over by itself within seconds. The choice here follows later, and only restores the redundancy. A front stays where
//! it is until a better host exists.

use std::collections::BTreeMap;

use rempart_api::{Kind, Timestamp};

use super::members::Balancer;
use crate::core::agents::AgentFeature;
use crate::core::command::network::NetworkCommand;
use crate::core::object::{BalancerDetail, Detail, HostDetail, Object, ProxyState};
use crate::core::state::State;
use crate::core::tx::Tx;

/// The fitness of a host for the front that it has, best first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Fitness {
    Good,
    Draining,
    /// The host is to be the standby, but has not reported its front yet.
    Starting,
    /// The host's agent has been rolled back to a release that ignores some of the balancer's settings, or its HAProxy is too old.
    Outdated,
    ProxyFailed,
    Unreachable,
}

impl Object {
    /// Returns the state of a balancer's proxy on `host`, once that has reported it.
    pub(crate) fn proxy_on(&self, host: &str) -> Option<ProxyState> {
        if let Detail::LoadBalancer(detail) = &self.detail { detail.proxies.get(host).copied() } else { None }
    }
}

impl State {
    /// Returns the commands that give every front its best hosts, and take them from the others. A change can lead to
    /// another, because a host becomes the holder by way of being the standby.
    pub fn front_changes(&self, now: Timestamp) -> Vec<NetworkCommand> {
        let balancers = Vec::from_iter(self.of_kind(Kind::LoadBalancer).filter_map(|one| self.balancer(one)));
        let mut load: BTreeMap<String, usize> = BTreeMap::new();
        balancers
            .iter()
            .flat_map(|balancer| balancer.object.service_hosts())
            .for_each(|host| *load.entry(host.clone()).or_default() += 1);
        let mut changes = Vec::new();
        for balancer in balancers {
            let (old, new) = (balancer.object.service_hosts(), self.choose_fronts(&balancer, &load, now));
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
        now: Timestamp,
    ) -> Vec<String> {
        let is_able =
            |host: &str| self.can_serve(host, balancer.public_addresses.iter().map(|(public, _)| *public));
        if !balancer.needs_front() {
            return Vec::new();
        }
        let able = balancer.object.service_hosts().iter().map(String::as_str).filter(|host| is_able(host));
        let mut hosts: Vec<(Fitness, &str)> = able.map(|host| (self.fitness(balancer, host), host)).collect();
        // The sort is stable, so the holder changes only if the standby is fitter.
        hosts.sort_by_key(|(fitness, _)| *fitness);
        let follows_outage = hosts.iter().any(|(fitness, _)| *fitness == Fitness::Unreachable);

        let has_failed = |host: &str| balancer.object.proxy_on(host) == Some(ProxyState::Failed);
        while !matches!(hosts.get(1), Some((Fitness::Good | Fitness::Starting, _))) {
            let ready = self.hosts_for_services(follows_outage, now).map(|host| host.urn.name());
            let candidates = ready.filter(|name| {
                hosts.iter().all(|(_, own)| own != name)
                    && is_able(name)
                    && !has_failed(name)
                    && !self.is_outdated_for(balancer, name)
                    && !self.is_unfit_for_grpc(balancer, name)
            });
            let Some(best) = candidates.min_by_key(|name| load.get(*name)) else { break };
            hosts.truncate(1);
            hosts.push((Fitness::Starting, best));
        }
        hosts.into_iter().map(|(_, host)| host.to_owned()).collect()
    }

    fn fitness(&self, balancer: &Balancer<'_>, name: &str) -> Fitness {
        let Some(host) = self.host_detail(name).filter(|host| host.reachable) else {
            return Fitness::Unreachable;
        };
        let is_holder = balancer.object.service_hosts().first().is_some_and(|holder| holder == name);
        let is_ready = match balancer.object.proxy_on(name) {
            Some(ProxyState::Failed) => return Fitness::ProxyFailed,
            None if balancer.spec.has_proxy() => is_holder,
            _ => is_holder || self.has_reported_addresses(balancer, name),
        };
        if self.is_outdated_for(balancer, name) || self.is_unfit_for_grpc(balancer, name) {
            Fitness::Outdated
        } else if host.drain.is_some() {
            Fitness::Draining
        } else if is_ready {
            Fitness::Good
        } else {
            Fitness::Starting
        }
    }

    /// Returns whether the agent of `host` would ignore some of a balancer's settings.
    pub(super) fn is_outdated_for(&self, balancer: &Balancer<'_>, host: &str) -> bool {
        self.lacks(host, AgentFeature::BalancerRoutes) && balancer.ports_with_routing().next().is_some()
    }

    /// Returns whether a host answers or stands by for all public addresses of a balancer.
    pub(crate) fn has_reported_addresses(&self, balancer: &Balancer<'_>, name: &str) -> bool {
        let has_all = |host: &HostDetail| {
            balancer.public_addresses.iter().all(|(public, _)| host.addresses.public.contains_key(public))
        };
        // A host with a routed block cannot stand by, so it has nothing to report.
        !self.has_provider_interface(name) || self.host_detail(name).is_some_and(has_all)
    }

    /// Returns whether a host's report of its proxy is news about a balancer whose front it has.
    pub fn changes_proxy(&self, host: &str, balancer: uuid::Uuid, proxy: ProxyState) -> bool {
        self.by_uid(balancer).is_some_and(|object| {
            object.proxy_on(host) != Some(proxy)
                && object.is_served_by(host)
                && self.balancer(object).is_some_and(|balancer| balancer.spec.has_proxy())
        })
    }

    /// Returns whether a second host is ready to take over a balancer by itself.
    pub(crate) fn has_standby(&self, balancer: &Balancer<'_>) -> bool {
        let standby = balancer.object.service_hosts().get(1);
        standby.is_some_and(|host| {
            (balancer.public_addresses.is_empty() || self.has_provider_interface(host))
                && self.fitness(balancer, host) == Fitness::Good
        })
    }

    /// Returns whether a host that is not being drained has the front of a balancer, or is about to get it.
    pub(in crate::network) fn can_hand_over_balancer(&self, object: &Object) -> bool {
        self.balancer(object).is_some_and(|balancer| {
            let hosts = self.choose_fronts(&balancer, &BTreeMap::new(), self.core.clock);
            hosts
                .iter()
                .any(|host| matches!(self.fitness(&balancer, host), Fitness::Good | Fitness::Starting))
        })
    }
}

impl Tx {
    /// Stores the state of a balancer's proxy, unless the host no longer has it.
    pub(crate) fn record_proxy(&mut self, host: &str, uid: uuid::Uuid, proxy: ProxyState) {
        let Some(balancer) = self.state.by_uid(uid).filter(|_| self.state.changes_proxy(host, uid, proxy))
        else {
            return;
        };
        let mut balancer = (**balancer).clone();
        if let Detail::LoadBalancer(detail) = &mut balancer.detail {
            detail.proxies.insert(host.to_owned(), proxy);
            self.write(balancer);
        }
    }

    /// Replaces the hosts of a balancer, unless it has been deleted meanwhile.
    pub(crate) fn set_fronts(&mut self, uid: uuid::Uuid, hosts: &[String]) {
        let Some(Balancer { object, network, .. }) =
            self.state.by_uid(uid).and_then(|object| self.state.balancer(object))
        else {
            return;
        };
        let detail = match (&object.detail, hosts) {
            (_, []) if object.retained_certificates().is_empty() => Detail::None,
            (Detail::LoadBalancer(old), _) => with_hosts((**old).clone(), hosts),
            _ => with_hosts(
                BalancerDetail {
                    network,
                    hosts: Vec::new(),
                    proxies: BTreeMap::new(),
                    upper_ports: None,
                    retained: Vec::new(),
                },
                hosts,
            ),
        };
        self.write(Object { detail, ..object.clone() });
    }
}

/// Replaces the hosts in a balancer's detail. A new host gets the source ports that the other does not have.
fn with_hosts(mut detail: BalancerDetail, hosts: &[String]) -> Detail {
    detail.proxies.retain(|host, proxy| hosts.contains(host) || *proxy == ProxyState::Failed);
    let newcomer = hosts.iter().find(|host| !detail.hosts.contains(host));
    detail.upper_ports = detail.upper_ports.filter(|host| hosts.contains(host)).or(newcomer.cloned());
    detail.hosts = hosts.to_vec();
    Detail::LoadBalancer(Box::new(detail))
}
