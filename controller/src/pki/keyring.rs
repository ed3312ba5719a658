//! The keys from which those of volumes, backups and images derive: the root key, and the unwrapped workspace keys.
//!
//! Invariant: a workspace key is handed out only while the state says that it is usable, and nothing stands in for a missing one.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;
use rempart_backup_repository::key::Identity;
use rempart_model::{EncryptedUpload, State};
use tokio::sync::watch;
use uuid::Uuid;

use super::Sealer;

/// The name of a key for data.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct DataKey {
    /// The id from which it is derived.
    pub id: Uuid,
    /// The workspace key that it is derived from; `None` for the root key.
    pub workspace_key: Option<Uuid>,
}

impl From<&EncryptedUpload> for DataKey {
    fn from(container: &EncryptedUpload) -> DataKey {
        DataKey { id: container.key_id, workspace_key: container.workspace_key }
    }
}

/// A workspace key as the private key of its backups, and as the root of the other keys.
type UnwrappedKey = (Identity, Arc<Sealer>);

/// The keys of one controller. Cheap to clone.
#[derive(Clone)]
pub struct Keyring {
    root: Arc<Sealer>,
    unwrapped: Arc<Mutex<BTreeMap<Uuid, UnwrappedKey>>>,
    changes: watch::Sender<()>,
}

impl Keyring {
    /// Creates a keyring without workspace keys.
    pub fn new(root: Arc<Sealer>) -> Keyring {
        Keyring { root, unwrapped: Arc::default(), changes: watch::Sender::default() }
    }

    /// Returns the keys that derive from the root key.
    pub fn root(&self) -> &Arc<Sealer> {
        &self.root
    }

    /// Returns the keys that derive from a workspace key, or else from the root key. `None` if that workspace key is unavailable.
    pub fn sealer(&self, state: &State, workspace_key: Option<Uuid>) -> Option<Arc<Sealer>> {
        let Some(uid) = workspace_key else { return Some(self.root.clone()) };
        let sealer = self.unwrapped.lock().get(&uid).map(|(_, sealer)| sealer.clone());
        sealer.filter(|_| state.is_key_usable(uid))
    }

    /// Returns the key of a volume, a guest or a LUKS container, if it is available.
    pub fn data_key(&self, state: &State, key: DataKey) -> Option<[u8; 32]> {
        Some(self.sealer(state, key.workspace_key)?.volume_key(key.id))
    }

    /// Returns the private key of the backups under a workspace key, even if that is to be destroyed.
    pub(crate) fn identity(&self, workspace_key: Uuid) -> Option<Identity> {
        self.unwrapped.lock().get(&workspace_key).map(|(identity, _)| Identity::from_bytes(*identity.bytes()))
    }

    /// Returns a receiver that is notified whenever the available keys may have changed.
    pub(crate) fn changes(&self) -> watch::Receiver<()> {
        self.changes.subscribe()
    }

    pub(crate) fn insert(&self, uid: Uuid, identity: &Identity) {
        let sealer =
            Sealer::new(identity.bytes()).unwrap_or_else(|_| unreachable!("both kinds of key have 32 bytes"));
        if self
            .unwrapped
            .lock()
            .insert(uid, (Identity::from_bytes(*identity.bytes()), Arc::new(sealer)))
            .is_none()
        {
            self.announce();
        }
    }

    pub(crate) fn retain(&self, is_kept: impl Fn(Uuid) -> bool) {
        self.unwrapped.lock().retain(|uid, _| is_kept(*uid));
    }

    pub(crate) fn announce(&self) {
        self.changes.send_replace(());
    }
}
