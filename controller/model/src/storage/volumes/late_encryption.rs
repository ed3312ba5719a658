//! Encrypts a volume that exists, when its extension changes to `luks`. Its host replaces the data with an encrypted copy.
//!
//! Invariant: the host has the last word. If it reports an encrypted volume where a plain one is desired, the request was cancelled
//! too late, or the control plane was restored from before it. The volume then counts as encrypted again.

use rempart_api::storage::{BlockStorageSpec, ENCRYPTION};
use rempart_api::{ErrorCode, Kind};

use super::apply::check_data_exists;
use super::encryption::LUKS;
use super::space::SpaceRequest;
use crate::core::agents::AgentFeature;
use crate::core::command::{PutCommand, VolumeReport};
use crate::core::conflicts::Operation;
use crate::core::object::instance::is_on;
use crate::core::object::{Detail, Object, VolumeDetail};
use crate::core::refusal::{FieldError, Refusal};
use crate::core::tx::Tx;
use crate::core::version::ClusterVersion;

const NONE: &str = "none";
/// The reason of a host's failure for an encrypted volume that is desired plain.
const ENCRYPTED_ON_HOST: &str = "VolumeEncrypted";

impl Tx {
    /// Validates a volume's extension. Returns whether the resource can have it.
    pub(crate) fn check_volume_encryption(&self, put: &PutCommand, faults: &mut Vec<FieldError>) -> bool {
        let is_supported = put.urn.kind() == Kind::BlockStorage
            && self.state.core.version >= ClusterVersion::WITH_LATE_ENCRYPTION;
        if is_supported && put.extensions.get(ENCRYPTION).is_some_and(|value| value != LUKS && value != NONE)
        {
            let why = message!("volume.invalid-encryption", "must be luks or none");
            faults.push(FieldError::extension(ENCRYPTION, why));
        }
        is_supported
    }

    /// Begins or cancels the encryption, if a PUT changes the extension of a volume that exists.
    pub(super) fn admit_late_encryption(
        &mut self,
        object: &mut Object,
        spec: &BlockStorageSpec,
    ) -> Result<(), Refusal> {
        let Some(old) = self.state.get(&object.urn).cloned() else { return Ok(()) };
        let value = object.extensions.get(ENCRYPTION);
        let Detail::Volume(volume) = &mut object.detail else { return Ok(()) };
        if value == old.extensions.get(ENCRYPTION) {
            return Ok(());
        }
        match value.map(String::as_str) {
            Some(LUKS) if !volume.encrypted => {
                self.check_can_encrypt(&old, volume, spec.size_gb)?;
                (volume.encrypted, volume.encrypting) = (true, true);
                // As during a growth, the volume is not active until its host has reported.
                if volume.work.is_provisioned() {
                    volume.realised_size_gb.get_or_insert(spec.size_gb);
                }
            }
            Some(NONE) if volume.encrypting => (volume.encrypted, volume.encrypting) = (false, false),
            Some(NONE) if volume.encrypted => {
                return Err(Refusal::conflict(message!(
                    "volume.cannot-decrypt",
                    "{} is encrypted, which is permanent; for a plain volume, copy a snapshot of it with --decrypt",
                    old.urn
                )));
            }
            _ => return Ok(()),
        }
        volume.work.change(object.resource_version);
        Ok(())
    }

    fn check_can_encrypt(
        &mut self,
        object: &Object,
        volume: &VolumeDetail,
        size_gb: u32,
    ) -> Result<(), Refusal> {
        let urn = &object.urn;
        check_data_exists(urn, volume)?;
        self.state.check_conflicts(Operation::EncryptVolume, object)?;
        if let Some(user) = self.state.referrers(urn).find(|user| is_on(user)) {
            return Err(Refusal::conflict(message!(
                "volume.encrypt-in-use",
                "{urn} is in use by {}, which is on; stop that instance or detach the volume first",
                user.urn
            )));
        }
        if let Some((snapshot, _)) = self.state.snapshots_of(urn).next() {
            return Err(Refusal::conflict(message!(
                "volume.encrypt-has-snapshot",
                "{urn} has {}, which would keep its data in clear text; delete its snapshots first, and let its backups finish",
                snapshot.urn
            )));
        }
        let Some(placement) = volume.work.placement() else { return Ok(()) };
        let feature = AgentFeature::LateEncryption;
        if self.state.lacks(&placement.host, feature) {
            let why = message!(
                "volume.encrypt-agent-too-old",
                "the host of {urn} has an agent that is too old to encrypt it; an operator must first upgrade that agent to {} or later",
                feature.release()
            );
            return Err(Refusal::conflict(why).with_code(ErrorCode::AgentTooOld, [urn.clone()]));
        }
        if !self.has_space(&SpaceRequest::of(volume.pool.as_deref(), size_gb), &placement.host)? {
            return Err(Refusal::conflict(message!(
                "volume.encrypt-no-capacity",
                "not enough free space for an encrypted copy of {size_gb} GB where {urn} is stored; free some, or ask your operator"
            )));
        }
        Ok(())
    }

    /// Takes over the encryption that a host reports for a plain volume. Returns whether it did.
    pub(super) fn adopt_encryption(&mut self, object: &Object, report: &VolumeReport) -> bool {
        let is_plain = matches!(&object.detail, Detail::Volume(volume) if !volume.encrypted);
        let adopts = is_plain
            && report.failure.as_ref().is_some_and(|failure| failure.reason == ENCRYPTED_ON_HOST)
            && self.state.core.version >= ClusterVersion::WITH_LATE_ENCRYPTION;
        if adopts {
            self.change_volume(object.uid, |volume| (volume.encrypted, volume.encrypting) = (true, true));
        }
        adopts
    }
}

#[cfg(test)]
mod tests;
