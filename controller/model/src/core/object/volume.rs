//! Internal state of volumes (block storages).

use std::sync::Arc;

use rempart_api::Timestamp;
use rempart_api::fleet::VolumePool;
use rempart_api::storage::{BlobSpec, BlockStorageSpec, BootMode};
use rempart_api::upload::{UploadState, VolumeUpload};
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::{CopiedFrom, Detail, Failure, HostAssignment, Object, RestoredFrom};
use crate::core::version::ClusterVersion;

/// Internal state of a volume.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, Default)]
#[serde(rename_all = "camelCase")]
pub struct VolumeDetail {
    /// The initial content, from an image or an upload. `None` means blank.
    pub content: Option<Arc<BlobSpec>>,
    /// Firmware the content boots with, from its image.
    pub boot: Option<BootMode>,
    /// Host assignment and progress. The volume is bound with the first instance that uses it.
    #[serde(flatten)]
    pub work: HostAssignment,
    /// Actual size in GB (GiB) while the volume is growing; `None` once it has the requested size.
    #[serde(rename = "realisedSizeGB", skip_serializing_if = "Option::is_none", default)]
    pub realised_size_gb: Option<u32>,
    /// The image that its host is copying it to.
    pub capture: Option<Box<ImageCapture>>,
    /// Whether the data is encrypted.
    #[serde(skip_serializing_if = "std::ops::Not::not", default)]
    pub encrypted: bool,
    /// Whether the host has yet to replace the plain data with an encrypted copy. `encrypted` is set already.
    #[serde(skip_serializing_if = "std::ops::Not::not", default)]
    pub encrypting: bool,
    /// Set if the tenant holds the key. Otherwise the key is derived from the root key and the volume's uid.
    pub customer_key: Option<Box<CustomerKey>>,
    /// Uid of the workspace key from which the volume's key is derived instead.
    pub workspace_key: Option<Uuid>,
    /// Whether its host last reported that it lacks the tenant's key.
    #[serde(skip_serializing_if = "std::ops::Not::not", default)]
    pub locked: bool,
    /// The volume was lost with its host, or missing there after a restore of the cluster. The host is not asked to recreate it.
    #[serde(skip_serializing_if = "std::ops::Not::not", default)]
    pub gone: bool,
    /// Space in GB (GiB) that its snapshots may grow to.
    #[serde(rename = "snapshotsGB", skip_serializing_if = "has_no_snapshots", default)]
    pub snapshots_gb: u32,
    /// The snapshot that it was cloned from.
    pub copied_from: Option<CopiedFrom>,
    /// Backup-related state.
    pub backups: Option<Box<VolumeBackups>>,
    /// The volume's storage pool; `None` for the host's local disk.
    pub pool: Option<Box<VolumePool>>,
    /// Set if `content` is a LUKS container. Both are dropped once the host has created the volume.
    pub encrypted_upload: Option<Box<EncryptedUpload>>,
    /// Whether a TPM belongs to the volume. Its host then refuses to start a guest with a new one.
    #[serde(skip_serializing_if = "std::ops::Not::not", default)]
    pub has_tpm: bool,
    /// The state of an imported TPM, until the host has created the volume.
    pub imported_tpm: Option<Box<ImportedTpm>>,
    /// The upload that streams, or streamed, into the volume.
    pub upload: Option<Box<VolumeUpload>>,
}

/// The TPM state that a volume is created with.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ImportedTpm {
    /// swtpm's state file, as the leader has sealed it.
    pub state: String,
    /// The encoded UEFI variable store that goes with it.
    pub uefi_variables: Option<String>,
}

/// A file in a LUKS container: an upload to an encrypted volume, or an encrypted image.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct EncryptedUpload {
    /// The id from which the container's key is derived: the uid of an image, or [`EncryptedUpload::key_id_for`] a volume.
    #[serde(rename = "volume")]
    pub key_id: Uuid,
    /// The file in the container.
    pub plaintext: BlobSpec,
    /// Uid of the workspace key from which the container's key is derived; `None` for the root key.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub workspace_key: Option<Uuid>,
}

impl EncryptedUpload {
    /// Returns the id of the key for an upload to a volume. Every host that uses an image of the upload gets that key, so it must not
    /// open the volume. Before images could be encrypted, it was the volume's own.
    pub fn key_id_for(volume: Uuid, version: ClusterVersion) -> Uuid {
        if version >= ClusterVersion::WITH_ENCRYPTED_IMAGES {
            Uuid::from_u128(!volume.as_u128())
        } else {
            volume
        }
    }
}

#[allow(clippy::trivially_copy_pass_by_ref)] // serde asks for it
fn has_no_snapshots(size_gb: &u32) -> bool {
    *size_gb == 0
}

impl VolumeDetail {
    /// Records the volume's storage pool after a move. A file that enters or leaves a pool has no backing image.
    pub(crate) fn move_to_pool(&mut self, pool: Option<VolumePool>) {
        if self.pool.is_some() != pool.is_some() {
            self.content = None;
        }
        self.pool = pool.map(Box::new);
    }

    /// Returns the space in MiB that the volume and its snapshots may grow to.
    pub(crate) fn reserved_mib(&self, spec: &BlockStorageSpec) -> u64 {
        (u64::from(spec.size_gb) + u64::from(self.snapshots_gb)) << 10
    }

    /// Returns whether the host may still need to read the volume's source. A failed attempt also produces a report.
    pub fn may_need_source(&self) -> bool {
        !self.work.is_provisioned() || self.work.observed().failure.is_some()
    }

    /// Returns whether the volume was created empty, and has never been on a host.
    pub(crate) fn is_blank(&self) -> bool {
        let has_source = self.content.is_some()
            || self.copied_from.is_some()
            || self.restored_from().is_some()
            || self.upload.is_some();
        !has_source && !self.gone && self.work.placement().is_none() && !self.work.is_provisioned()
    }

    /// Returns whether the volume awaits the rest of its upload, or its verification.
    pub fn is_incomplete(&self) -> bool {
        self.upload.as_ref().is_some_and(|upload| upload.state != UploadState::Complete)
    }

    /// Returns the backup that the volume was restored from.
    pub fn restored_from(&self) -> Option<RestoredFrom> {
        self.backups.as_ref()?.restored_from
    }

    /// Returns the point in time of the newest verified backup.
    pub fn backed_up_at(&self) -> Option<Timestamp> {
        self.backups.as_ref()?.backed_up_at
    }
}

/// Backup-related state of a volume. Boxed, because most volumes have none.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, Default)]
#[serde(rename_all = "camelCase")]
pub struct VolumeBackups {
    /// The backup that it started from.
    pub restored_from: Option<RestoredFrom>,
    /// The point in time of the newest verified backup.
    pub backed_up_at: Option<Timestamp>,
}

/// The stored values derived from a tenant-held key: enough to recognise the key and to make backups, but not to decrypt any data.
/// Empty until the key is first supplied.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, Default)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct CustomerKey {
    /// The public key of the volume's backups.
    pub recipient: String,
    /// The sealed secret from which chunk names are derived.
    pub secret: String,
}

/// A pending copy of a volume to an image.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ImageCapture {
    /// Uid of the image.
    pub image: Uuid,
    /// The reason that the copy is failing, if it is.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub failure: Option<Failure>,
}

impl Object {
    /// Returns whether this is a volume whose upload is not complete.
    pub(crate) fn is_incomplete(&self) -> bool {
        matches!(&self.detail, Detail::Volume(detail) if detail.is_incomplete())
    }

    /// Returns the storage pool of a pooled volume.
    pub fn pool(&self) -> Option<&VolumePool> {
        if let Detail::Volume(detail) = &self.detail { detail.pool.as_deref() } else { None }
    }
}
