//! The host's presence on the external network: its uplink, and the public addresses that it answers for.
//!
//! Invariants: a refused host keeps its provider interface down; addresses are claimed only while the desired state is current.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use rempart_net::{FrontRole, Network};

use super::Networks;
use crate::admission::AdmissionState;
use crate::stop::StopSignal;

const CLAIM_INTERVAL: Duration = Duration::from_secs(3);
/// Repeated claims per round. They are broadcasts, so a host with more addresses takes them in turn.
const REPEATS_PER_ROUND: usize = 16;
/// Rounds within which every address is claimed again, however many there are. An old holder yields for two minutes.
const ROUNDS_PER_CYCLE: usize = 20;

impl Networks {
    /// Disconnects a refused host, and reconnects one that is admitted again. Returns false on failure. Blocks.
    pub(super) fn update_uplink(&self, admission: AdmissionState) -> bool {
        if admission == AdmissionState::Refused {
            let outcome = self.plane.disconnect();
            return outcome
                .inspect_err(|error| tracing::error!(%error, "this refused host is still connected"))
                .is_ok();
        }
        if self.plane.reconnect() {
            self.forget_applied();
        }
        true
    }

    /// Withdraws addresses that are no longer desired, and publishes the rest. Returns false on failure. Blocks.
    pub(super) fn update_public_addresses(&self, admission: AdmissionState) -> bool {
        let outcome = self.plane.public_addresses().and_then(|mut present| {
            // The ledger is read after the kernel, so an address that a starting guest has just added is in both.
            let standby = self.addresses_of(|network| network.front_addresses(FrontRole::Standby).collect());
            let desired = self.desired_public_addresses();
            let stale = &(&present - &desired) - &standby;
            if admission == AdmissionState::Current && !stale.is_empty() {
                self.plane.withdraw(&stale)?;
                present = &present - &stale;
            }
            let held = &present & &desired;
            self.held.send_if_modified(|known| std::mem::replace(known, held) != *known);
            let present = Some(present);
            self.reports
                .public_addresses
                .send_if_modified(|known| std::mem::replace(known, present.clone()) != present);
            Ok(())
        });
        outcome.inspect_err(|error| tracing::warn!(%error, "public addresses could not be updated")).is_ok()
    }

    /// Claims this host's addresses until the agent stops.
    pub(super) async fn claim_public_addresses(self: Arc<Self>, stop: StopSignal) {
        let (mut held, mut admission) = (self.held.subscribe(), self.ledger.admission().subscribe());
        let mut schedule = ClaimSchedule::default();
        loop {
            tokio::select! {
                Ok(()) = held.changed() => {}
                Ok(()) = admission.changed() => {}
                () = tokio::time::sleep(CLAIM_INTERVAL) => {}
                () = stop.wait() => return,
            }
            let present = held.borrow_and_update().clone();
            if present.is_empty() || self.ledger.admission().state() != AdmissionState::Current {
                schedule = ClaimSchedule::default();
                continue;
            }
            let (networks, due) = (self.clone(), schedule.next_round(&present));
            let claim = move || {
                let due: Vec<_> = networks.desired_public_addresses().intersection(&due).copied().collect();
                networks.plane.claim(&due)
            };
            if let Ok(Err(error)) = tokio::task::spawn_blocking(claim).await {
                tracing::warn!(%error, "public addresses could not be claimed");
            }
        }
    }

    fn desired_public_addresses(&self) -> BTreeSet<IpAddr> {
        self.addresses_of(|network| network.announced_addresses().collect())
    }

    fn addresses_of(&self, select: impl Fn(&Network) -> Vec<IpAddr>) -> BTreeSet<IpAddr> {
        let ledger = self.ledger.lock().snapshot();
        let networks = ledger.networks.keys().filter_map(|uid| ledger.network(*uid));
        networks.flat_map(|network| select(&network)).collect()
    }
}

/// The round in which each address was last claimed.
#[derive(Default)]
struct ClaimSchedule {
    round: u64,
    last_claimed: BTreeMap<IpAddr, u64>,
}

impl ClaimSchedule {
    /// Returns all new addresses, and those that have waited longest.
    fn next_round(&mut self, addresses: &BTreeSet<IpAddr>) -> BTreeSet<IpAddr> {
        self.round += 1;
        self.last_claimed.retain(|address, _| addresses.contains(address));
        let mut known: Vec<_> = self.last_claimed.iter().map(|(address, round)| (*round, *address)).collect();
        known.sort_unstable();
        let repeats = known.len().div_ceil(ROUNDS_PER_CYCLE).max(REPEATS_PER_ROUND);
        let repeated = known.into_iter().take(repeats).map(|(_, address)| address);
        let new = addresses.iter().copied().filter(|address| !self.last_claimed.contains_key(address));
        let due: BTreeSet<_> = new.chain(repeated).collect();
        self.last_claimed.extend(due.iter().map(|address| (*address, self.round)));
        due
    }
}

#[test]
fn new_addresses_are_claimed_at_once_and_the_others_in_turn() {
    let addresses =
        |count: u8| (0..count).map(|last| IpAddr::from([192, 0, 2, last])).collect::<BTreeSet<_>>();
    let mut schedule = ClaimSchedule::default();
    assert_eq!(schedule.next_round(&addresses(32)), addresses(32));
    assert_eq!(schedule.next_round(&addresses(32)), addresses(16));
    assert_eq!(schedule.next_round(&addresses(33)), &addresses(33) - &addresses(16));
}
