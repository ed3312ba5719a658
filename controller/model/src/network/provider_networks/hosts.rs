//! Which hosts can connect guests to a provider network.

use std::collections::BTreeMap;

use rempart_api::provider_network::{ProviderNetworkProblem, ProviderNetworkSpec};
use rempart_api::{Kind, Urn};

use crate::core::agents::AgentFeature;
use crate::core::command::network::ProviderLink;
use crate::core::explanation::Explanation;
use crate::core::message::Message;
use crate::core::object::Object;
use crate::core::refusal::{Refusal, list_names};
use crate::core::state::State;
use crate::core::tx::Tx;

/// The hosts that should have a provider network.
pub(super) struct ProviderHosts {
    /// The number of those that do.
    pub(super) ready: u64,
    /// The others, grouped by the text of their obstacle.
    obstacles: BTreeMap<String, (Message, Vec<String>)>,
}

impl ProviderHosts {
    pub(super) fn problems(&self) -> impl Iterator<Item = ProviderNetworkProblem> {
        self.obstacles.iter().map(|(message, (_, hosts))| ProviderNetworkProblem {
            hosts: hosts.clone(),
            message: message.clone(),
        })
    }

    pub(super) fn explain(&self) -> Option<Explanation> {
        let message = match self.obstacles.values().next() {
            Some((why, hosts)) => {
                let hosts = list_names(hosts.iter().cloned());
                message!(
                    "provider.hosts-not-ready",
                    "These hosts cannot connect guests to the network: {hosts}."
                )
                .followed_by(why.clone())
            }
            None if self.ready == 0 => {
                message!(
                    "provider.no-hosts",
                    "No host has the network. Check its zone, and the host names in hostInterfaces."
                )
            }
            None => return None,
        };
        Some(Explanation::shared("HostsNotReady", message))
    }
}

impl State {
    /// Returns the link that a host should use for a provider network.
    pub fn provider_link(&self, host: &str, spec: &ProviderNetworkSpec) -> Option<ProviderLink> {
        let zone = self.get(&Urn::global(Kind::Host, host))?.spec.zone().unwrap_or_default();
        Some(ProviderLink { interface: spec.interface_of(host, zone)?.to_owned(), vlan: spec.vlan })
    }

    /// Returns whether a host can connect guests to the provider network with this name.
    pub(crate) fn has_provider_network(&self, host: &str, name: &str) -> bool {
        self.link_obstacle(host, name).is_none()
    }

    /// Returns why a host cannot connect guests to a provider network, for operators.
    pub(crate) fn link_obstacle(&self, host: &str, name: &str) -> Option<Message> {
        let Some(link) = self.provider_spec(name).and_then(|spec| self.provider_link(host, spec)) else {
            return Some(message!(
                "provider.no-interface",
                "The provider network names no interface for the host."
            ));
        };
        let report = self.host_detail(host).and_then(|host| host.uplink.provider_links.get(name));
        match report.filter(|report| report.link == link) {
            Some(report) => report.problem.clone().map(Message::from),
            None if self.lacks(host, AgentFeature::ProviderNetworks) => Some(message!(
                "provider.agent-too-old",
                "The agent is too old. Upgrade it to {} or later.",
                AgentFeature::ProviderNetworks.release()
            )),
            None if !self.has_networking(host) => Some(message!(
                "provider.no-networking",
                "Networking is not enabled. Set tunnel-address in the agent settings."
            )),
            None => Some(message!("provider.not-reported", "The agent has not examined the interface yet.")),
        }
    }

    pub(super) fn provider_hosts(&self, name: &str, spec: &ProviderNetworkSpec) -> ProviderHosts {
        let mut all = ProviderHosts { ready: 0, obstacles: BTreeMap::new() };
        let active = self.hosts().filter(|(_, host)| host.was_seen() && !host.is_revoked());
        for (host, _) in active.filter(|(host, _)| self.provider_link(host, spec).is_some()) {
            match self.link_obstacle(host, name) {
                None => all.ready += 1,
                Some(why) => {
                    all.obstacles.entry(why.to_string()).or_insert((why, Vec::new())).1.push(host.to_owned())
                }
            }
        }
        all
    }

    /// Returns the explanation of each provider network that some of its hosts lack.
    pub fn provider_network_problems(&self) -> Vec<(String, Message)> {
        let problem = |(name, spec): (&str, _)| {
            Some((name.to_owned(), self.provider_hosts(name, spec).explain()?.operator))
        };
        self.provider_networks().filter_map(problem).collect()
    }

    /// Explains an instance whose host has lost one of its provider networks.
    pub(crate) fn explain_provider_networks(&self, instance: &Object, host: &str) -> Option<Explanation> {
        self.provider_networks_of(instance).into_iter().find_map(|name| {
            let why = self.link_obstacle(host, &name)?;
            let cause = message!(
                "provider.host-disconnected",
                "The instance's host is not connected to provider network {name}."
            );
            Some(Explanation::new(
                "NetworkNotConnected",
                cause.followed_by(message!(
                    "provider.ask-operator",
                    "Ask your operator to repair the connection."
                )),
                cause.followed_by(message!("status.on-host", "On host {host}.")).followed_by(why),
            ))
        })
    }
}

impl Tx {
    /// Refuses to add a placed instance to a provider network that its host lacks.
    pub(crate) fn check_provider_hosts(&self, instance: &Object) -> Result<(), Refusal> {
        let state = &self.state;
        let Some(old) = state.get(&instance.urn) else { return Ok(()) };
        let placements = [old.placement(), old.incoming().map(|to| &to.placement)];
        for name in state.provider_networks_of(instance).difference(&state.provider_networks_of(old)) {
            if placements.iter().flatten().any(|on| !state.has_provider_network(&on.host, name)) {
                return Err(Refusal::conflict(message!(
                    "provider.host-lacks",
                    "the host of instance {} is not connected to provider network {name}; ask your operator to connect it, or to \
                     migrate the instance",
                    instance.urn.name()
                )));
            }
        }
        Ok(())
    }
}
