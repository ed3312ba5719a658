//! A security group's rules as the API reports them, built from the same resolved rules and peers that hosts receive.
//!
//! Deliberately absent: the addresses of groups and instances, which differ from network to network.

use rempart_api::effective_rules::{EffectiveRule, Exposure, PeerScope, PortRange};
use rempart_api::network::{IpVersion, SecurityGroupRuleSpec};
use rempart_api::{Kind, Reference, Urn};

use super::{Peer, protocol_of, ranges};
use crate::core::object::Object;
use crate::core::spec::Spec;
use crate::core::state::State;
use crate::core::tx::ObjectChange;
use crate::network::policy::exposure;

/// ICMP types that hosts translate to `ICMPv6`: echo reply, destination unreachable and echo request.
const DUAL_STACK_ICMP_TYPES: [i64; 3] = [0, 3, 8];

impl State {
    /// Returns the rules that hosts enforce for `group`.
    pub(crate) fn effective_rules(&self, group: &Object) -> Vec<EffectiveRule> {
        self.rules_of(group).map(|(from, rule)| self.effective_rule(&from, rule)).collect()
    }

    fn effective_rule(&self, from: &Urn, rule: &SecurityGroupRuleSpec) -> EffectiveRule {
        let ipv4_only = rule.icmp.as_ref().is_some_and(|icmp| !DUAL_STACK_ICMP_TYPES.contains(&icmp.kind));
        let version = rule.version.or(ipv4_only.then_some(IpVersion::V4));
        let matches_nothing = ipv4_only && version == Some(IpVersion::V6);
        let listed = if matches_nothing { Some(Vec::new()) } else { self.peers_of(from, rule) };
        let (mut peer_blocks, mut peer_refs) = (Vec::new(), Vec::new());
        for peer in listed.iter().flatten() {
            match peer {
                Peer::Block(block) if version.is_some_and(|version| version != block.version) => {}
                Peer::Block(block) => peer_blocks.push(*block),
                Peer::Group(peer) | Peer::Gateway(peer) => peer_refs.push(Reference::to_urn(&peer.urn)),
                Peer::Instance(urn) => peer_refs.push(Reference::to_urn(urn)),
            }
        }
        let is_open =
            listed.as_ref().is_none_or(|peers| peers.iter().any(|peer| matches!(peer, Peer::Gateway(_))));
        let internet = |family: IpVersion| match version {
            Some(version) if version != family => None,
            _ if is_open => Some(Exposure::All),
            _ => exposure(&peer_blocks, family),
        };
        let peers = match listed {
            None => PeerScope::Anybody,
            Some(_) if peer_blocks.is_empty() && peer_refs.is_empty() => PeerScope::Nobody,
            Some(_) => PeerScope::Listed,
        };
        EffectiveRule {
            direction: rule.direction,
            version,
            protocol: protocol_of(rule),
            ports: rule.ports.iter().flat_map(ranges).map(|(from, to)| PortRange { from, to }).collect(),
            icmp: rule.icmp.clone(),
            peers,
            peer_blocks: peer_blocks.iter().map(ToString::to_string).collect(),
            internet_ipv4: internet(IpVersion::V4),
            internet_ipv6: internet(IpVersion::V6),
            peer_refs,
            rule_ref: (from.kind() == Kind::SecurityGroupRule).then(|| Reference::to_urn(from)),
        }
    }

    /// Returns the groups whose effective rules may differ after `change` of a shared rule or a peer. It compares names only, so
    /// it may return too many.
    pub(crate) fn groups_affected_by<'a>(
        &'a self,
        change: &'a ObjectChange,
    ) -> impl Iterator<Item = Urn> + 'a {
        let is_relevant = match change.urn.kind() {
            Kind::SecurityGroupRule => true,
            Kind::SecurityGroup | Kind::InternetGateway => change.before.is_none() || change.after.is_none(),
            _ => false,
        };
        let names_it = |reference: &Reference| reference.resource.ends_with(change.urn.name());
        let is_affected = move |group: &Object| match &group.spec {
            Spec::SecurityGroup(spec) if change.urn.kind() == Kind::SecurityGroupRule => {
                spec.rule_refs.iter().flatten().any(names_it)
            }
            _ => self.rules_of(group).any(|(_, rule)| rule.source_ref.iter().flatten().any(names_it)),
        };
        let groups = is_relevant.then(|| self.of_tenant(Kind::SecurityGroup, change.urn.tenant()));
        groups.into_iter().flatten().filter(move |group| is_affected(group)).map(|group| group.urn.clone())
    }
}

#[cfg(test)]
mod tests;
