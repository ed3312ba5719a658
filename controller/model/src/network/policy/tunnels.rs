//! Encrypts the tunnels between hosts, replaces their keys, and ends the encryption, all by the same three steps:
//!
//! 1. Hosts make keys of the next generation, accept its packets, and probe each other with it.
//! 2. Once every probe has passed, hosts send with it. They still accept the previous one, so they need not change together.
//! 3. Once all have changed, they drop the previous generation.
//!
//! Invariants: a step waits for every host that is not revoked, because guests keep running while their agent is down; only the
//! operator's policy leads to clear text; a tunnel address or a key belongs to the first host that has reported it.

use std::collections::BTreeMap;
use std::net::IpAddr;

use rempart_api::Timestamp;
use rempart_api::fleet_network::{CheckFailure, TunnelChange, TunnelStatus};
use rempart_api::release::Release;
use xxhash_rust::xxh3::Xxh3;

use super::check::failures_among;
use crate::core::command::network::HostUplink;
use crate::core::command::tunnels::{CLEAR_TEXT, KeyGeneration, TunnelReport, TunnelStage, TunnelState};
use crate::core::object::HostDetail;
use crate::core::state::State;
use crate::core::version::ClusterVersion;

/// The age at which keys are replaced. WireGuard itself replaces the keys of its sessions every two minutes.
const KEY_LIFETIME_MS: i64 = 30 * 24 * 3_600_000;

/// The instructions for all hosts.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TunnelOrder<'a> {
    /// The stage to put in force.
    pub stage: TunnelStage,
    /// All hosts that carry networks.
    pub peers: Vec<TunnelPeer<'a>>,
    /// Identifies the next generation with its peers; 0 unless all have keys for it.
    pub probe: u64,
}

/// A host at the end of tunnels.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TunnelPeer<'a> {
    /// Name of the host.
    pub name: &'a str,
    /// The host's tunnel endpoint.
    pub address: IpAddr,
    /// The host's public keys.
    pub keys: BTreeMap<KeyGeneration, &'a str>,
}

impl TunnelState {
    /// Enters `stage` unless that is outdated.
    pub(super) fn advance(&mut self, stage: TunnelStage, now: Timestamp) {
        if stage.step > self.stage.step {
            let wants_new_keys = self.wants_new_keys && stage.next.is_none();
            *self = TunnelState { stage, since: Some(now), wants_new_keys };
        }
    }
}

impl State {
    fn tunnel_hosts(&self) -> impl Iterator<Item = (&str, IpAddr, &HostDetail)> {
        let hosts = self.hosts().filter(|(_, host)| !host.is_revoked());
        hosts.filter_map(|(name, host)| Some((name, host.report.network.as_ref()?.tunnel_address, host)))
    }

    fn tunnel_reports(&self) -> impl Iterator<Item = (&str, Option<&TunnelReport>)> {
        self.tunnel_hosts().map(|(name, _, host)| (name, host.uplink.tunnels.as_deref()))
    }

    /// Returns a host's report as it is stored. It loses its keys if another host has one of them, or has keys for the same
    /// address, because the peers would then send that host's packets to this one.
    pub(super) fn accepted_uplink(&self, host: &str, uplink: &HostUplink) -> HostUplink {
        let network = self.host_detail(host).and_then(|host| host.report.network.as_ref());
        let address = network.map(|network| network.tunnel_address);
        let is_taken =
            self.tunnel_hosts().filter(|(name, ..)| *name != host).any(|(_, other_address, other)| {
                other.uplink.tunnel_keys().any(|(_, key)| {
                    Some(other_address) == address || uplink.tunnel_keys().any(|(_, own)| own == key)
                })
            });
        let mut accepted = uplink.clone();
        if is_taken && let Some(report) = &mut accepted.tunnels {
            report.keys.clear();
        }
        accepted
    }

    /// Returns the instructions for hosts; `None` if the tunnels have always been in clear text.
    pub fn tunnel_order(&self) -> Option<TunnelOrder<'_>> {
        let stage = self.core.network.tunnels.stage;
        if stage.step == 0 {
            return None;
        }
        let mut peers = Vec::new();
        for (name, address, host) in self.tunnel_hosts() {
            let keys = host.uplink.tunnel_keys().map(|(generation, key)| (*generation, key.as_str()));
            peers.push(TunnelPeer { name, address, keys: keys.collect() });
        }
        Some(TunnelOrder { stage, probe: probe_id(stage, &peers).unwrap_or_default(), peers })
    }

    /// Returns the hosts that have not finished the current step.
    fn awaited_tunnel_hosts(&self) -> Vec<&str> {
        let stage = self.core.network.tunnels.stage;
        if stage.next.or(stage.previous).is_none() {
            return Vec::new();
        }
        let probe = self.tunnel_order().map_or(0, |order| order.probe);
        let is_done = |report: &TunnelReport| match stage.next {
            // The probe has not begun, and only the hosts that delay it are named.
            Some(next) if probe == 0 => report.keys.contains_key(&next),
            // The host has outlived a restored control plane.
            _ if report.stage.step > stage.step => true,
            _ if report.stage != stage => false,
            None => true,
            Some(_) => report.passed_probe == probe,
        };
        let awaited = self.tunnel_reports().filter(|(_, report)| !report.is_some_and(is_done));
        awaited.map(|(name, _)| name).collect()
    }

    /// Returns the stage that most hosts have already reached, if the control plane was restored to an earlier one.
    /// A majority is needed, so that one host cannot choose the stage.
    pub(super) fn stage_of_hosts(&self) -> Option<TunnelStage> {
        let stages =
            self.tunnel_reports().map(|(_, report)| report.map(|report| report.stage).unwrap_or_default());
        let mut stages = Vec::from_iter(stages);
        stages.sort_by_key(|stage| std::cmp::Reverse(stage.step));
        stages
            .get(stages.len() / 2)
            .copied()
            .filter(|stage| stage.step > self.core.network.tunnels.stage.step)
    }

    /// Returns the stage that the leader should propose now, if any.
    pub fn next_tunnel_stage(&self, now: Timestamp) -> Option<TunnelStage> {
        if self.core.version < ClusterVersion::WITH_ENCRYPTED_TUNNELS {
            return None;
        }
        if let Some(stage) = self.stage_of_hosts() {
            return Some(stage);
        }
        // The reports on hosts may still be those of the backup.
        if self.read_only().is_some() {
            return None;
        }
        let TunnelState { stage, since, wants_new_keys } = self.core.network.tunnels;
        let encrypts = !self.network_policy().unencrypted_tunnels;
        let is_old = since.is_none_or(|since| now.unix_ms() - since.unix_ms() >= KEY_LIFETIME_MS);
        let settled = TunnelStage { step: stage.step + 1, active: stage.active, next: None, previous: None };
        match (stage.next, stage.previous) {
            // The operator has changed the policy back.
            (Some(next), _) if encrypts == (next == CLEAR_TEXT) => Some(settled),
            (None, None) if !encrypts => {
                (stage.active != CLEAR_TEXT).then_some(TunnelStage { next: Some(CLEAR_TEXT), ..settled })
            }
            (None, None) => (stage.active == CLEAR_TEXT || is_old || wants_new_keys)
                .then_some(TunnelStage { next: Some(stage.active + 1), ..settled }),
            _ if !self.awaited_tunnel_hosts().is_empty() => None,
            (Some(next), _) => Some(TunnelStage { active: next, previous: Some(stage.active), ..settled }),
            (None, Some(_)) => Some(settled),
        }
    }

    /// Returns whether an agent of this release would send in clear text, to hosts that drop that.
    ///
    /// This is no `AgentFeature`: those concern single instances, and never keep a host out.
    pub fn is_too_old_for_tunnels(&self, agent_version: &str) -> bool {
        self.core.network.tunnels.stage.active != CLEAR_TEXT
            && Release::parse(agent_version).is_some_and(|release| release < Release::new(0, 6))
    }

    pub(crate) fn tunnel_status(&self) -> TunnelStatus {
        let TunnelState { stage, since, .. } = self.core.network.tunnels;
        let change = match (stage.next, stage.previous) {
            (Some(next), _) => Some((stage.active, next)),
            (None, previous) => previous.map(|previous| (previous, stage.active)),
        };
        TunnelStatus {
            is_encrypted: stage.active != CLEAR_TEXT && stage.previous != Some(CLEAR_TEXT),
            change: change.map(|change| match change {
                (CLEAR_TEXT, _) => TunnelChange::Encrypting,
                (_, CLEAR_TEXT) => TunnelChange::EndingEncryption,
                _ => TunnelChange::ReplacingKeys,
            }),
            since,
            waits_for: self.awaited_tunnel_hosts().into_iter().map(str::to_owned).collect(),
            failures: self.tunnel_failures(),
        }
    }

    /// Returns the faults of the encryption, by host. A single host has no tunnels.
    fn tunnel_failures(&self) -> BTreeMap<String, Vec<CheckFailure>> {
        let stage = self.core.network.tunnels.stage;
        let mut all: BTreeMap<String, Vec<CheckFailure>> = BTreeMap::new();
        if stage.active == CLEAR_TEXT && stage.next.is_none() || self.tunnel_hosts().nth(1).is_none() {
            return all;
        }
        let is_reachable = |host: &str| self.host_detail(host).is_some_and(|host| host.reachable);
        for (name, report) in self.tunnel_reports().filter(|(name, _)| is_reachable(name)) {
            // A host that is down has a finding of its own.
            let failures = report.map(|report| failures_among(&report.failures, is_reachable));
            all.insert(name.to_owned(), failures.unwrap_or_default());
        }
        let holders = self.tunnel_hosts().filter(|(_, _, host)| host.uplink.tunnel_keys().next().is_some());
        let holders = BTreeMap::from_iter(holders.map(|(name, address, _)| (address, name)));
        for (name, address, _) in self.tunnel_hosts() {
            if let Some(holder) = holders.get(&address).filter(|holder| **holder != name) {
                all.entry(name.to_owned()).or_default().push(CheckFailure {
                    test: "tunnel".to_owned(),
                    peers: vec![(*holder).to_owned()],
                    message: "The hosts have the same tunnel address. Correct tunnel-address, or remove the host that is gone."
                        .to_owned(),
                });
            }
        }
        all.retain(|_, failures| !failures.is_empty());
        all
    }
}

impl TunnelStage {
    /// Returns whether the tunnels are encrypted once the change that this stage belongs to has ended.
    pub(super) fn leads_to_encryption(self) -> bool {
        self.next.unwrap_or(self.active) != CLEAR_TEXT
    }
}

fn probe_id(stage: TunnelStage, peers: &[TunnelPeer<'_>]) -> Option<u64> {
    let next = stage.next?;
    let mut digest = Xxh3::with_seed(stage.step);
    for peer in peers {
        let key = if next == CLEAR_TEXT { "" } else { peer.keys.get(&next)? };
        digest.update(format!("{} {key}\n", peer.address).as_bytes());
    }
    // JSON numbers have 53 bits in some readers, and 0 stands for none.
    Some(digest.digest() >> 11 | 1)
}

#[cfg(test)]
mod tests;
