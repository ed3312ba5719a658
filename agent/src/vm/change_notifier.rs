//! Notifies the core of hypervisor events, and tracks the affected domains.

use parking_lot::Mutex;
use std::collections::BTreeSet;
use tokio::sync::watch;
use uuid::Uuid;

/// Domains that may have changed since they were last observed.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ChangedDomains {
    /// Whether any domain may have changed, or the hypervisor service was lost or came back.
    pub all: bool,
    /// The individual changed domains.
    pub uuids: BTreeSet<Uuid>,
}

/// The notifier. Initially, all domains count as changed.
#[derive(Debug)]
pub(crate) struct ChangeNotifier {
    counter: watch::Sender<u64>,
    changed: Mutex<ChangedDomains>,
}

impl ChangeNotifier {
    pub(crate) fn new() -> Self {
        let changed = ChangedDomains { all: true, uuids: BTreeSet::new() };
        Self { counter: watch::Sender::new(0), changed: Mutex::new(changed) }
    }

    pub(crate) fn notify(&self, uuid: Uuid) {
        self.changed.lock().uuids.insert(uuid);
        self.counter.send_modify(|rings| *rings = rings.wrapping_add(1));
    }

    pub(crate) fn notify_all(&self) {
        self.changed.lock().all = true;
        self.counter.send_modify(|rings| *rings = rings.wrapping_add(1));
    }

    pub(crate) fn subscribe(&self) -> watch::Receiver<u64> {
        self.counter.subscribe()
    }

    #[cfg(test)]
    pub(crate) fn is_quiet(&self) -> bool {
        *self.changed.lock() == ChangedDomains::default()
    }

    pub(crate) fn take_changed(&self) -> ChangedDomains {
        std::mem::take(&mut *self.changed.lock())
    }
}
