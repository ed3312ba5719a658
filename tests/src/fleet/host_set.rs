//! Tracks the inventory of this process's hosts and their sessions with controllers.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use rempart_agent::disk::simulated::SimulatedDisks;
use rempart_agent::identity::Controllers;
use rempart_agent::ledger::SharedLedger;
use rempart_agent::vm::Hypervisor as _;
use rempart_agent::vm::simulated::SimulatedHypervisor;
use serde::Serialize;

/// All simulated hosts of this process.
#[derive(Default)]
pub(crate) struct HostSet {
    members: Mutex<Vec<HostHandle>>,
    /// Open sessions by the controller's address.
    sessions: Mutex<BTreeMap<String, usize>>,
}

/// Handles for inspecting one host.
#[derive(Clone)]
pub(crate) struct HostHandle {
    pub(crate) hypervisor: Arc<SimulatedHypervisor>,
    pub(crate) ledger: SharedLedger,
    pub(crate) disks: Arc<SimulatedDisks>,
}

/// Inventory totals over all hosts.
#[derive(Debug, Default, Serialize)]
pub(crate) struct InventoryTotals {
    hosts: usize,
    domains: usize,
    running: usize,
    /// Instance and volume records in the ledgers.
    records: usize,
    /// Volumes, seeds and directories of guests.
    files: usize,
}

impl HostSet {
    pub(crate) fn add(&self, member: HostHandle) {
        lock(&self.members).push(member);
    }

    /// Sums the inventory of all hosts. Blocks.
    pub(crate) fn inventory(&self) -> InventoryTotals {
        let members = lock(&self.members).clone();
        let mut totals = InventoryTotals { hosts: members.len(), ..InventoryTotals::default() };
        for HostHandle { hypervisor, ledger, disks } in members {
            let domains = hypervisor.domains().unwrap_or_default();
            totals.domains += domains.len();
            totals.running += domains.iter().filter(|domain| domain.running).count();
            let ledger = ledger.lock().snapshot();
            totals.records += ledger.instances.len() + ledger.volumes.len();
            let content = disks.content();
            totals.files += content.volumes + content.seeds + content.run_dirs;
        }
        totals
    }

    /// Returns the number of open sessions per controller address.
    pub(crate) fn sessions(&self) -> BTreeMap<String, usize> {
        lock(&self.sessions).clone()
    }

    /// Keeps the session counts up to date as one host connects and disconnects.
    pub(crate) async fn track_sessions(self: Arc<Self>, controllers: Controllers) {
        let mut leader = controllers.follow_leader();
        drop(controllers);
        let mut counted: Option<String> = None;
        loop {
            let now = leader.borrow_and_update().clone();
            if now != counted {
                let mut sessions = lock(&self.sessions);
                if let Some(count) = counted.as_ref().and_then(|address| sessions.get_mut(address)) {
                    *count -= 1;
                }
                if let Some(address) = &now {
                    *sessions.entry(address.clone()).or_default() += 1;
                }
                counted = now;
            }
            if leader.changed().await.is_err() {
                return;
            }
        }
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
