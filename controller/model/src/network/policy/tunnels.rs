//! Encrypts the tunnels between hosts, replaces their keys, and ends the encryption, all by the same three steps:
//!
//! 1. Hosts make keys of the next generation, accept its packets, and probe each other with it.
//! 2. Once every probe has passed, hosts send with it. They still accept the previous one, so they need not change together.
//! 3. Once all have changed, they drop the previous generation.
//!
//! Invariants: a step waits for every host that is not revoked, because guests keep running while their agent is down; only the
//! operator's policy leads to clear text.

use std::collections::BTreeMap;
use std::net::IpAddr;

use rempart_api::Timestamp;
use rempart_api::fleet_network::{CheckFailure, TunnelChange, TunnelStatus};
use rempart_api::release::Release;
use xxhash_rust::xxh3::Xxh3;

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
    /// Its public keys. It has none while another host claims its address or one of its keys, and could so get its packets.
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

    /// Returns the hosts that share their tunnel address or a key with another, each with all the claimants.
    fn contested_tunnels(&self) -> BTreeMap<&str, Vec<&str>> {
        let mut claims: BTreeMap<String, Vec<&str>> = BTreeMap::new();
        for (name, address, host) in self.tunnel_hosts() {
            let keys = host.uplink.tunnels.iter().flat_map(|report| report.keys.values().cloned());
            for claim in keys.chain([address.to_string()]) {
                claims.entry(claim).or_default().push(name);
            }
        }
        let shared = claims.values().filter(|hosts| hosts.len() > 1);
        shared.flat_map(|hosts| hosts.iter().map(|host| (*host, hosts.clone()))).collect()
    }

    /// Returns the instructions for hosts; `None` if the tunnels have always been in clear text.
    pub fn tunnel_order(&self) -> Option<TunnelOrder<'_>> {
        let stage = self.core.network.tunnels.stage;
        if stage.step == 0 {
            return None;
        }
        let contested = self.contested_tunnels();
        let mut peers = Vec::new();
        for (name, address, host) in self.tunnel_hosts() {
            let report = host.uplink.tunnels.iter().filter(|_| !contested.contains_key(name));
            let keys =
                report.flat_map(|report| &report.keys).map(|(generation, key)| (*generation, key.as_str()));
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
        let contested = self.contested_tunnels();
        let is_done = |name: &str, report: &TunnelReport| match stage.next {
            // The host has outlived a restored control plane.
            _ if report.stage.step > stage.step => true,
            _ if report.stage != stage => false,
            None => true,
            // The probe has not begun, and only the hosts that delay it are named.
            Some(next) if probe == 0 => report.keys.contains_key(&next) && !contested.contains_key(name),
            Some(_) => report.passed_probe == probe,
        };
        let awaited =
            self.tunnel_reports().filter(|(name, report)| !report.is_some_and(|own| is_done(name, own)));
        awaited.map(|(name, _)| name).collect()
    }

    /// Returns the stage that most hosts have already reached, if the control plane was restored to an earlier one.
    /// A majority is needed, so that one host cannot choose the stage.
    fn stage_of_hosts(&self) -> Option<TunnelStage> {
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
            for mut failure in report.into_iter().flat_map(|report| report.failures.clone()) {
                // A host that is down has a finding of its own.
                let is_local = failure.peers.is_empty();
                failure.peers.retain(|peer| is_reachable(peer));
                if is_local || !failure.peers.is_empty() {
                    all.entry(name.to_owned()).or_default().push(failure);
                }
            }
        }
        for (name, claimants) in self.contested_tunnels() {
            all.entry(name.to_owned()).or_default().push(CheckFailure {
                test: "tunnel".to_owned(),
                peers: claimants.into_iter().filter(|other| *other != name).map(str::to_owned).collect(),
                message: "The hosts have the same tunnel address or key. Correct tunnel-address, or remove the host that is gone."
                    .to_owned(),
            });
        }
        all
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
