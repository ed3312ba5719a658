//! Builds network messages for a host. A network is sent in full whenever it differs from the last one sent.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use prost::Message as _;
use rempart_api::fleet_network::NetworkPolicy;
use rempart_api::network::{Direction, IpVersion};
use rempart_api::provider_network::{DEFAULT_MTU, ProviderNetworkSpec};
use rempart_api::{Kind, Urn};
use rempart_model::{
    DesiredBridging, DesiredGroup, DesiredNetwork, DesiredRouter, DesiredRule, DesiredSubnet,
    FleetNetworkState, LocalNic, Peers, ProviderLink, RemoteNic, ServerAddresses, State, TunnelOrder,
    TunnelPeer, TunnelStage,
};
use rempart_proto::agent::v1 as proto;
use uuid::Uuid;

use super::last_sent::LastSent;
use crate::pki::Sealer;

/// The networks that a host has reported or been sent.
#[derive(Debug, Default)]
pub(super) struct CarriedNetworks {
    uids: BTreeSet<Uuid>,
    /// Whether the host carried networks in State at the last check.
    carries: bool,
    /// The policy that the host's networks and guests were last compiled with.
    compiled_with: NetworkPolicy,
    /// Likewise the addresses of the controllers, which bridged networks list.
    compiled_controllers: BTreeMap<u64, ServerAddresses>,
    /// The last policy that was sent.
    sent_policy: Option<proto::HostPolicy>,
    /// The inputs of that policy: [`State::servers_changed`], and the installation's network settings.
    policy_inputs: Option<(u64, Arc<FleetNetworkState>)>,
}

impl CarriedNetworks {
    /// Starts from the networks in the host's Hello.
    pub(super) fn of(hello: &proto::Hello) -> CarriedNetworks {
        let uids = hello.networks.iter().filter_map(|uid| Uuid::parse_str(uid).ok()).collect();
        CarriedNetworks { uids, ..CarriedNetworks::default() }
    }

    /// Returns whether the host has started or stopped carrying networks since the last call, which changes the hardware of all its
    /// guests.
    pub(super) fn carrying_changed(&mut self, state: &State, host: &str) -> bool {
        let carries = state.has_networking(host);
        std::mem::replace(&mut self.carries, carries) != carries
    }

    /// Returns whether the installation's policy has changed since the last call.
    pub(super) fn policy_changed(&mut self, state: &State) -> bool {
        let controllers = &state.core().network.controllers;
        let has_moved = self.compiled_controllers != *controllers;
        if has_moved {
            self.compiled_controllers.clone_from(controllers);
        }
        std::mem::replace(&mut self.compiled_with, state.network_policy()) != self.compiled_with
            || has_moved && state.provider_networks().next().is_some()
    }

    /// Returns the policy for a host that carries networks, unless its agent has it already.
    pub(super) fn unsent_policy(&mut self, state: &State, host: &str) -> Option<proto::HostPolicy> {
        // The policy lists every server, which is too much work for each heartbeat. Only a running check changes it without new inputs.
        let inputs =
            state.has_networking(host).then(|| (state.servers_changed(), state.core().network.clone()))?;
        let is_checking = self.sent_policy.as_ref().is_some_and(|policy| policy.check.is_some());
        if self.policy_inputs.as_ref() == Some(&inputs) && !is_checking {
            return None;
        }
        self.policy_inputs = Some(inputs);
        let servers = state.closed_servers();
        let policy = proto::HostPolicy {
            host_uplink: state.network_policy().host_uplink,
            servers: to_strings(servers.public),
            api: to_strings(servers.api),
            check: check_order(state, host),
            tunnels: tunnel_order(state),
            provider_networks: state
                .provider_networks()
                .filter_map(|(name, spec)| {
                    Some(provider_network(name, spec, state.provider_link(host, spec)?))
                })
                .collect(),
        };
        (self.sent_policy.replace(policy.clone()).as_ref() != Some(&policy)).then_some(policy)
    }

    /// Like [`CarriedNetworks::changes`] for the networks among `changed`. Visits the host's guests only if one may have left.
    pub(super) fn changes_among(
        &mut self,
        sealer: &Sealer,
        state: &State,
        host: &str,
        changed: &BTreeSet<Urn>,
        sent: &mut LastSent,
    ) -> Vec<proto::Network> {
        let mut changes = Vec::new();
        for urn in changed.iter().filter(|urn| urn.kind() == Kind::Network) {
            // A network that was sent under this name, but with another uid, has to be removed.
            let is_same = |network: &DesiredNetwork| self.uids.contains(&network.uid) || !sent.contains(urn);
            let Some(network) = state.desired_network(host, urn).filter(is_same) else {
                let is_remaining = |other: &Urn| other >= urn && changed.contains(other);
                changes.extend(self.changes(sealer, state, host, is_remaining, sent));
                break;
            };
            changes.extend(self.update(sealer, urn, network, sent));
        }
        changes
    }

    /// Returns the updates for `host` among the networks for which `may_differ` holds, and the removals among those that it has.
    pub(super) fn changes(
        &mut self,
        sealer: &Sealer,
        state: &State,
        host: &str,
        may_differ: impl Fn(&Urn) -> bool,
        sent: &mut LastSent,
    ) -> Vec<proto::Network> {
        let local = state.networks_on(host);
        let mut changes = Vec::new();
        for urn in local.keys().filter(|urn| may_differ(urn)) {
            changes.extend(
                state.desired_network(host, urn).and_then(|network| self.update(sealer, urn, network, sent)),
            );
        }
        let current_uids: BTreeSet<&Uuid> = local.values().collect();
        self.uids.retain(|uid| {
            let is_removed = !current_uids.contains(uid);
            if is_removed {
                changes.push(proto::Network { uid: uid.to_string(), absent: true, ..Default::default() });
            }
            !is_removed
        });
        changes
    }

    /// Returns the message for a network, unless the host has it already.
    fn update(
        &mut self,
        sealer: &Sealer,
        urn: &Urn,
        network: DesiredNetwork,
        sent: &mut LastSent,
    ) -> Option<proto::Network> {
        // A network that returns to a host may equal the last one sent, which the host has removed since.
        let is_new = self.uids.insert(network.uid);
        let message = message(network, sealer);
        (sent.changed(urn, &message.encode_to_vec()) || is_new).then_some(message)
    }
}

fn message(network: DesiredNetwork, sealer: &Sealer) -> proto::Network {
    proto::Network {
        uid: network.uid.to_string(),
        absent: false,
        vni: network.vni,
        mtu: network.mtu,
        blocks_smtp: network.blocks_smtp,
        blocks: network.blocks,
        balancers: network
            .balancers
            .into_iter()
            .map(|balancer| super::balancers::message(balancer, sealer))
            .collect(),
        routers: network.routers.into_iter().map(router).collect(),
        subnets: network.subnets.into_iter().map(subnet).collect(),
        remote_nics: network.remote_nics.into_iter().map(remote_nic).collect(),
        groups: network.groups.into_iter().map(group).collect(),
        nics: network.nics.into_iter().map(local_nic).collect(),
        bridging: network.bridging.map(bridging),
    }
}

fn provider_network(name: &str, spec: &ProviderNetworkSpec, link: ProviderLink) -> proto::ProviderNetwork {
    proto::ProviderNetwork {
        name: name.to_owned(),
        link: Some(provider_link(link)),
        mtu: spec.mtu.unwrap_or(DEFAULT_MTU),
        blocks: spec.cidr.ipv4.iter().chain(&spec.cidr.ipv6).cloned().collect(),
        gateways: spec.gateways.clone().unwrap_or_default(),
    }
}

fn provider_link(ProviderLink { interface, vlan }: ProviderLink) -> proto::ProviderLink {
    proto::ProviderLink { interface, vlan }
}

fn bridging(bridging: DesiredBridging) -> proto::Bridging {
    proto::Bridging {
        link: bridging.link.map(provider_link),
        gateways: to_strings(bridging.gateways),
        servers: to_strings(bridging.servers.addresses),
        server_macs: to_strings(bridging.servers.macs),
        closes_servers: bridging.closes_servers,
        api: to_strings(bridging.servers.api),
        any_address: bridging.any_address,
        dhcp_servers: bridging.dhcp_servers,
    }
}

fn subnet(subnet: DesiredSubnet) -> proto::Subnet {
    let route = |(destination, egress_only)| proto::Route { destination, egress_only };
    let custom = |(destination, router): (String, Option<Uuid>)| proto::CustomRoute {
        destination,
        router: router.map(|uid| uid.to_string()),
    };
    proto::Subnet {
        blocks: subnet.blocks,
        routes: subnet.routes.into_iter().map(route).collect(),
        custom_routes: subnet.custom_routes.into_iter().map(custom).collect(),
    }
}

fn router(router: DesiredRouter) -> proto::Router {
    proto::Router {
        uid: router.uid.to_string(),
        addresses: to_strings(router.addresses),
        host: router.host.to_string(),
        nat: router.nat.map(|nat| proto::NatGateway {
            public_address: nat.public_address.to_string(),
            groups: to_strings(nat.groups),
            is_local: nat.is_local,
        }),
    }
}

fn remote_nic(nic: RemoteNic) -> proto::RemoteNic {
    proto::RemoteNic {
        addresses: to_strings(nic.addresses),
        host: nic.host.to_string(),
        hostname: nic.hostname,
    }
}

fn group(group: DesiredGroup) -> proto::SecurityGroup {
    proto::SecurityGroup {
        uid: group.uid.to_string(),
        rules: group.rules.into_iter().map(rule).collect(),
        members: to_strings(group.members),
    }
}

fn rule(rule: DesiredRule) -> proto::SecurityRule {
    let (any_peer, peer_blocks, peer_groups) = match rule.peers {
        Peers::Any => (true, Vec::new(), Vec::new()),
        Peers::Listed { blocks, groups } => (false, blocks, to_strings(groups)),
    };
    let range = |(first, last): (u16, u16)| proto::PortRange { first: first.into(), last: last.into() };
    proto::SecurityRule {
        egress: rule.direction == Direction::Egress,
        ip_version: match rule.version {
            None => 0,
            Some(IpVersion::V4) => 4,
            Some(IpVersion::V6) => 6,
        },
        protocols: rule.protocols,
        ports: rule.ports.into_iter().map(range).collect(),
        icmp: rule.icmp.map(|(r#type, code)| proto::IcmpType { r#type, code }),
        any_peer,
        peer_blocks,
        peer_groups,
    }
}

fn local_nic(nic: LocalNic) -> proto::LocalNic {
    proto::LocalNic {
        uid: nic.uid.to_string(),
        mac: nic.mac.to_string(),
        addresses: to_strings(nic.addresses),
        hostname: nic.hostname,
        groups: to_strings(nic.groups),
        public_addresses: nic.public_addresses.into_iter().map(public_address).collect(),
        mbit_per_second: nic.mbit_per_second,
        packets_per_second: nic.packets_per_second,
        migration_peer: nic.migration_peer.map(|peer| peer.to_string()).unwrap_or_default(),
        standby: nic.standby,
    }
}

pub(super) fn public_address(
    (public, private): (std::net::IpAddr, std::net::IpAddr),
) -> proto::PublicAddress {
    proto::PublicAddress { public: public.to_string(), private: private.to_string() }
}

fn check_order(state: &State, host: &str) -> Option<proto::NetworkCheck> {
    let (round, peers) = state.check_order(host, crate::replica::now())?;
    let peers = peers.iter().map(|peer| proto::CheckPeer {
        name: peer.name.to_owned(),
        tunnel_address: peer.tunnel_address.to_string(),
        migration_address: peer.migration_address.to_string(),
    });
    Some(proto::NetworkCheck {
        round: round.unix_ms(),
        underlay_mtu: state.network_policy().underlay_mtu,
        peers: peers.collect(),
    })
}

fn tunnel_order(state: &State) -> Option<proto::TunnelOrder> {
    let TunnelOrder { stage: TunnelStage { step, active, next, previous }, peers, probe } =
        state.tunnel_order()?;
    let peers = peers.into_iter().map(|TunnelPeer { name, address, keys }| {
        let keys =
            keys.into_iter().map(|(generation, key)| proto::TunnelKey { generation, key: key.to_owned() });
        proto::TunnelPeer { name: name.to_owned(), address: address.to_string(), keys: keys.collect() }
    });
    Some(proto::TunnelOrder {
        stage: Some(proto::TunnelStage { step, active, next, previous }),
        peers: peers.collect(),
        probe,
        underlay_mtu: state.network_policy().underlay_mtu,
    })
}

pub(super) fn to_strings(all: impl IntoIterator<Item: ToString>) -> Vec<String> {
    all.into_iter().map(|item| item.to_string()).collect()
}
