//! The handle through which the agent's threads and tasks share the ledger.

use super::Ledger;
use crate::admission::Admission;
use crate::keys::VolumeKeys;
use parking_lot::{Mutex, MutexGuard};
use std::sync::Arc;

/// The ledger, shared between the session that writes it and the core that acts on it. The lock is held across fsync, so take it
/// only where blocking is allowed.
#[derive(Debug, Clone)]
pub struct SharedLedger {
    ledger: Arc<Mutex<Ledger>>,
    keys: VolumeKeys,
    admission: Admission,
}

impl SharedLedger {
    /// Wraps a ledger for sharing.
    pub fn new(ledger: Ledger) -> Self {
        Self {
            ledger: Arc::new(Mutex::new(ledger)),
            keys: VolumeKeys::default(),
            admission: Admission::default(),
        }
    }

    /// Makes the use of the ledger subject to `admission`.
    #[must_use]
    pub fn with_admission(self, admission: Admission) -> Self {
        Self { admission, ..self }
    }

    /// Returns the handle that decides whether guests may start from this ledger.
    pub fn admission(&self) -> &Admission {
        &self.admission
    }

    /// Returns the volume keys, which arrive with the desired state but are never persisted.
    pub fn keys(&self) -> &VolumeKeys {
        &self.keys
    }

    /// Takes the lock. Any partial change left by a panic is corrected by the ledger's files.
    pub fn lock(&self) -> MutexGuard<'_, Ledger> {
        self.ledger.lock()
    }
}
