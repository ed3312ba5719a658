//! Tenant-held volume keys: the log validates a key by its public part, then the leader sends it to the volume's host.
//!
//! Invariants: a controller never keeps a key beyond the call; a host gets only the keys derived for its volume.

use std::sync::Arc;

use rempart_api::Urn;
use rempart_api::storage::Unlock;
use rempart_backup_repository::RepositoryError;
use rempart_backup_repository::key::{Identity, identities};
use rempart_backup_repository::seal::{disk_key, host_keys, volume_key};
use rempart_model::{
    BackupDisk, Command, CustomerKey, Detail, FieldError, Object, Refusal, RefusalClass, State, UnlockCommand,
};
use rempart_proto::agent::v1::GivenKey;
use uuid::Uuid;

use super::{Fault, Service, ServiceError};

/// Sends a key to the named host; returns false if the host is not connected.
pub type KeySender = Arc<dyn Fn(&str, GivenKey) -> bool + Send + Sync>;

impl Service {
    pub(super) fn unlock_command(
        &self,
        state: &State,
        urn: &Urn,
        unlock: &Unlock,
    ) -> Result<Command, ServiceError> {
        let volume = state.get(urn).ok_or_else(|| ServiceError::not_found(urn))?;
        let owner = identity(unlock)?;
        if let Some(disk) = locked_source(state, volume)
            && !self.is_key_of(&owner, disk.volume_uid, disk.customer_key.as_deref())?
        {
            return Err(invalid_key("is not the key of the backup that this volume is restored from"));
        }
        Ok(Command::Unlock(Box::new(UnlockCommand {
            urn: urn.clone(),
            uid: volume.uid,
            key: self.stored_key(&owner, volume.uid)?,
        })))
    }

    /// Sends the key to the volume's host. Call only after the log has accepted it.
    pub(super) fn forward_key(&self, urn: &Urn, unlock: &Unlock) -> Result<(), ServiceError> {
        let (state, owner, not_found) =
            (self.inner.replica.state(), identity(unlock)?, || ServiceError::not_found(urn));
        let volume = state.get(urn).ok_or_else(not_found)?;
        let (Detail::Volume(detail), Some(placement)) = (&volume.detail, volume.placement()) else {
            return Err(not_found());
        };
        // The name may belong to another volume by now.
        if !self.is_key_of(&owner, volume.uid, detail.customer_key.as_deref())? {
            return Err(not_found());
        }
        let backup_key = locked_source(&state, volume)
            .map(|disk| volume_key(&owner, disk.volume_uid))
            .transpose()
            .map_err(failed)?;
        let key = GivenKey {
            volume_uid: volume.uid.to_string(),
            key: disk_key(&owner, volume.uid).map_err(failed)?.to_vec(),
            backup_key: backup_key.map(|key| key.bytes().to_vec()).unwrap_or_default(),
        };
        if (self.inner.settings.send_key)(&placement.host, key) {
            return Ok(());
        }
        let detail = format!(
            "the host of {urn} is unreachable, and keys are not stored for later delivery; send the same key again later"
        );
        Err(Refusal::new(RefusalClass::Conflict, detail).into())
    }

    fn stored_key(&self, owner: &Identity, volume: Uuid) -> Result<CustomerKey, ServiceError> {
        Ok(self.inner.sealer.seal_host_keys(&host_keys(owner, volume).map_err(failed)?))
    }

    fn is_key_of(
        &self,
        owner: &Identity,
        volume: Uuid,
        known: Option<&CustomerKey>,
    ) -> Result<bool, ServiceError> {
        Ok(known == Some(&self.stored_key(owner, volume)?))
    }
}

/// Returns the backup disk that a volume has yet to be restored from, if it is encrypted with a tenant-held key.
fn locked_source<'a>(state: &'a State, volume: &Object) -> Option<&'a BackupDisk> {
    let Detail::Volume(detail) = &volume.detail else { return None };
    let from = detail.restored_from().filter(|_| detail.may_need_source())?;
    let Detail::Backup(backup) = &state.by_uid(from.backup)?.detail else { return None };
    Some(backup.disk(from.volume)).filter(|disk| disk.customer_key.is_some())
}

fn identity(unlock: &Unlock) -> Result<Identity, ServiceError> {
    let one = identities(&unlock.key).ok().and_then(|keys| <[Identity; 1]>::try_from(keys).ok());
    let [key] = one.ok_or_else(|| {
        invalid_key(
            "must be a single age private key (AGE-SECRET-KEY-1...); generate one with age-keygen -o key.txt",
        )
    })?;
    Ok(key)
}

fn invalid_key(why: &str) -> ServiceError {
    Refusal::invalid(vec![FieldError::new("/key", why)]).into()
}

fn failed(error: RepositoryError) -> ServiceError {
    ServiceError::Fault(Fault::Internal(error.to_string()))
}
