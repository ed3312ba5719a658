//! Follows the controllers' orders for the encryption of the tunnels: makes this host's keys, probes its peers, and reports.
//!
//! Invariants: a private key never leaves the host, and is on its disk before the public one is reported; a step is reported only
//! once it is in force; an order never replaces one of a later step, which a restored control plane would otherwise do; a host that
//! has keys but has lost its order sends nothing in clear text.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};
use std::{fs, io};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use rempart_backup_repository::key::Identity;
use rempart_mutual_tls::file::write_secret;
use rempart_net::{
    CLEAR_TEXT, CheckFailure, EncryptionError, KeyGeneration, TunnelOrder, TunnelPeer, TunnelStage,
};
use rempart_proto::agent::v1 as wire;

use super::Networks;
use super::check::failure_message;
use crate::durable;
use crate::stop::StopSignal;

/// The time for which one round waits for answers. WireGuard repeats a lost handshake after five seconds.
const PATIENCE: Duration = Duration::from_secs(6);
/// The bounds of the pause between rounds, which grows until the order changes.
const MIN_PAUSE: Duration = Duration::from_secs(4);
const MAX_PAUSE: Duration = Duration::from_secs(30);
/// The time for which a silent peer is not reported. It may not have this host's key yet.
const GRACE: Duration = Duration::from_secs(30);
const ETHERNET_MTU: u32 = 1500;

/// The results of earlier rounds for the same step.
#[derive(Default)]
struct Probes {
    step: u64,
    reached: BTreeSet<TunnelPeer>,
    failing_since: Option<Instant>,
    /// The reported faults of paths.
    failures: Vec<CheckFailure>,
    passed: u64,
}

/// Converts an order. It drops a malformed key, so that one host cannot spoil the configuration of all others.
pub(super) fn order(message: &wire::TunnelOrder) -> TunnelOrder {
    let peer = |peer: &wire::TunnelPeer| {
        let keys =
            peer.keys.iter().filter(|key| STANDARD.decode(&key.key).is_ok_and(|bytes| bytes.len() == 32));
        let keys = keys.map(|key| (key.generation, key.key.clone())).collect();
        Some(TunnelPeer { name: peer.name.clone(), address: peer.address.parse().ok()?, keys })
    };
    let wire::TunnelStage { step, active, next, previous } = message.stage.unwrap_or_default();
    let peers = message.peers.iter().filter_map(peer).collect();
    TunnelOrder {
        stage: TunnelStage { step, active, next, previous },
        probe: message.probe,
        underlay_mtu: message.underlay_mtu,
        peers,
    }
}

/// Returns the order for a host that has lost its stored one; `None` if it has no keys in `directory`. The order keeps the keys, and
/// has no peers, so nothing leaves the host until any order of the controllers replaces it.
pub(super) fn order_from_keys(directory: &Path) -> Option<TunnelOrder> {
    let names = fs::read_dir(directory).ok()?.flatten().map(|entry| entry.file_name());
    let mut generations = BTreeSet::from_iter(names.filter_map(|name| name.to_str()?.parse().ok()));
    let active = generations.pop_last()?;
    let stage = TunnelStage { step: 0, active, next: None, previous: generations.pop_last() };
    Some(TunnelOrder { stage, underlay_mtu: ETHERNET_MTU, ..TunnelOrder::default() })
}

/// Returns the keys of a stage's generations from `directory`. It makes the missing ones, and deletes all others.
fn load_keys(directory: &Path, stage: TunnelStage) -> io::Result<BTreeMap<KeyGeneration, Identity>> {
    if !directory.exists() {
        fs::create_dir_all(directory)?;
        durable::sync_directory(durable::parent(directory)?)?;
    }
    let mut keys = BTreeMap::new();
    for generation in stage.generations_with_keys() {
        let path = directory.join(generation.to_string());
        let key = match durable::or_missing(fs::read(&path))?.and_then(|bytes| bytes.try_into().ok()) {
            Some(bytes) => Identity::from_bytes(bytes),
            None => {
                let key = Identity::generate()?;
                write_secret(&path, key.bytes())?;
                key
            }
        };
        keys.insert(generation, key);
    }
    for entry in fs::read_dir(directory)? {
        let entry = entry?;
        if !keys.keys().any(|generation| entry.file_name() == *generation.to_string()) {
            durable::remove(&entry.path())?;
        }
    }
    Ok(keys)
}

impl Networks {
    /// Runs until the agent stops.
    pub(super) async fn follow_tunnel_orders(self: Arc<Self>, stop: StopSignal) {
        let mut orders = self.tunnel_order.subscribe();
        let mut probes = Probes::default();
        let mut pause = MIN_PAUSE;
        loop {
            let order = orders.borrow_and_update().clone();
            let mut needs_rounds = false;
            if let Some(order) = order {
                let (networks, stopping) = (self.clone(), stop.clone());
                let round = move || {
                    let outcome = networks.run_round(&order, &mut probes, &stopping);
                    let outcome = outcome.inspect_err(
                        |error| tracing::warn!(%error, "failed to encrypt the tunnels; retrying"),
                    );
                    // Tunnels that stay in clear text have nothing to probe or to restore.
                    (probes, outcome.is_err() || order.stage.generations_with_keys().next().is_some())
                };
                (probes, needs_rounds) =
                    tokio::task::spawn_blocking(round).await.unwrap_or((Probes::default(), true));
            }
            pause = tokio::select! {
                Ok(()) = orders.changed() => MIN_PAUSE,
                () = tokio::time::sleep(pause), if needs_rounds => (pause * 2).min(MAX_PAUSE),
                () = stop.wait() => return,
            };
        }
    }

    fn run_round(&self, order: &TunnelOrder, probes: &mut Probes, stop: &StopSignal) -> anyhow::Result<()> {
        if probes.step != order.stage.step {
            *probes = Probes { step: order.stage.step, ..Probes::default() };
        }
        let keys = load_keys(&self.data.tunnel_keys_dir(), order.stage)?;
        let private =
            keys.iter().map(|(generation, key)| (*generation, STANDARD.encode(key.bytes()))).collect();
        let outcome = self.plane.encrypt_tunnels(order, &private);
        let TunnelStage { step, active, next, previous } = order.stage;
        let stage = match outcome {
            Err(EncryptionError::Rules(_)) => self.tunnel_report.lock().as_ref().and_then(|last| last.stage),
            _ => Some(wire::TunnelStage { step, active, next, previous }),
        };
        let mut report = wire::TunnelReport { stage, ..wire::TunnelReport::default() };
        // Without keys, the other hosts do not blame their firewalls. An active key is never withdrawn for a passing fault.
        if outcome.is_ok() || active != CLEAR_TEXT {
            for (generation, key) in &keys {
                report
                    .keys
                    .push(wire::TunnelKey { generation: *generation, key: STANDARD.encode(key.public()?) });
            }
        }
        match outcome {
            Ok(()) => {}
            // A host that cannot encrypt can still return to clear text.
            Err(EncryptionError::Devices(_))
                if next == Some(CLEAR_TEXT) || order.stage.probed().is_none() => {}
            Err(error) => {
                let message = error.to_string();
                report.failures.push(failure_message(CheckFailure {
                    test: "tunnel",
                    peers: Vec::new(),
                    message,
                }));
                self.report_tunnels(report);
                return Err(error.into());
            }
        }
        let publish = |probes: &Probes| {
            let failures = probes.failures.iter().cloned().map(failure_message).collect();
            self.report_tunnels(wire::TunnelReport {
                failures,
                passed_probe: probes.passed,
                ..report.clone()
            });
        };
        // The peers need the keys before they can answer.
        publish(probes);

        // A step can wait for another host for days, and must then rely on recent results.
        if next.is_some() {
            probes.reached.clear();
        }
        let started = Instant::now();
        let is_outdated = || stop.is_set() || self.tunnel_order.borrow().as_ref() != Some(order);
        let failures = self
            .plane
            .probe_tunnels(order, &mut probes.reached, &|| started.elapsed() > PATIENCE || is_outdated())?;
        if failures.is_empty() {
            (probes.passed, probes.failing_since, probes.failures) = (order.probe, None, failures);
        } else if !is_outdated() {
            probes.passed = 0;
            if probes.failing_since.get_or_insert(started).elapsed() > GRACE {
                probes.failures = failures;
            }
        }
        publish(probes);
        Ok(())
    }

    fn report_tunnels(&self, report: wire::TunnelReport) {
        if self.tunnel_report.lock().replace(report.clone()) != Some(report) {
            self.policy_changed.notify_one();
        }
    }
}

#[test]
fn keys_last_as_long_as_their_generation() {
    let dir = tempfile::tempdir().unwrap();
    let load = |active, next| {
        let keys =
            load_keys(&dir.path().join("keys"), TunnelStage { active, next, ..TunnelStage::default() })
                .unwrap();
        Vec::from_iter(keys.values().map(|key| *key.bytes()))
    };
    let first = load(CLEAR_TEXT, Some(1));
    let both = load(1, Some(2));
    assert_eq!((first.len(), both.len(), both[0]), (1, 2, first[0]));
    assert_eq!(load(2, None), both[1..]);
    assert_ne!(load(1, None), first);
}
