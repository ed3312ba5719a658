//! The desired state of a volume, as compiled for its host's agent.

use std::sync::Arc;

use rempart_api::fleet::VolumePool;
use rempart_api::storage::{BlobSpec, BlockStorageSpec, BootMode, VolumeLimits};
use rempart_api::upload::UploadState;
use rempart_api::{Reference, Urn};
use uuid::Uuid;

use crate::core::object::{CopiedFrom, Detail, EncryptedUpload, ImportedTpm, Object, VolumeDetail};
use crate::core::state::State;
use crate::storage::snapshots::desired::{DesiredSnapshot, desired_snapshot, restore};

/// A volume as its host should have it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DesiredVolume {
    /// Uid of the volume; names the file.
    pub uid: Uuid,
    /// Generation a report must name to count as having realised this.
    pub generation: u64,
    /// Epoch of the placement.
    pub epoch: u64,
    /// False if the host must remove it.
    pub present: bool,
    /// Size the guest sees, in bytes.
    pub size_bytes: u64,
    /// The initial content; `None` means blank.
    pub content: Option<Arc<BlobSpec>>,
    /// Set if `content` is a LUKS container.
    pub encrypted_content: Option<Box<EncryptedUpload>>,
    /// The image it is to be copied to.
    pub capture: Option<Uuid>,
    /// The volume's snapshots.
    pub snapshots: Vec<DesiredSnapshot>,
    /// A restore that is to be done once: its id, and the snapshot.
    pub restore: Option<(Uuid, Uuid)>,
    /// The snapshot that it is cloned from.
    pub copied_from: Option<CopiedFrom>,
    /// The volume is restored from a backup.
    pub from_backup: bool,
    /// Whether the data is encrypted.
    pub encrypted: bool,
    /// Whether plain data must be replaced with an encrypted copy that has no base image.
    pub encrypting: bool,
    /// Set if the tenant holds the key: the public key that identifies it, empty until the key is first supplied.
    pub customer_key: Option<String>,
    /// Uid of the workspace key from which the volume's keys are derived.
    pub workspace_key: Option<Uuid>,
    /// I/O limits.
    pub limits: Option<VolumeLimits>,
    /// The volume's storage pool.
    pub pool: Option<VolumePool>,
    /// Whether a TPM belongs to the volume.
    pub has_tpm: bool,
    /// Whether the volume does without the TPM of its snapshot or backup.
    pub starts_with_new_tpm: bool,
    /// The TPM state that the volume is created with.
    pub imported_tpm: Option<Box<ImportedTpm>>,
    /// The state of the upload into the volume, with its checksum once all blocks have arrived.
    pub upload: Option<DesiredUpload>,
    /// The request that last changed this; for logs.
    pub request_id: Option<Uuid>,
    /// Data for recreating the resource.
    pub origin: ResourceOrigin,
}

/// An upload into a volume, without the progress that does not concern its host.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum DesiredUpload {
    /// The host accepts blocks.
    Open,
    /// The host compares the volume with this checksum.
    Verifying(String),
    /// The volume has matched this checksum.
    Complete(String),
}

/// Resource data that the host does not need but stores, so that it can report it if the resource is lost.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ResourceOrigin {
    /// The resource.
    pub urn: Urn,
    /// The resource's SKU.
    pub sku: Reference,
    /// For a volume: its source image.
    pub image: Option<Reference>,
    /// For a volume: its boot mode, if an image specified one.
    pub boot: Option<BootMode>,
}

impl State {
    pub(crate) fn desired_volume(
        &self,
        object: &Object,
        spec: &BlockStorageSpec,
        volume: &VolumeDetail,
        epoch: u64,
    ) -> DesiredVolume {
        DesiredVolume {
            uid: object.uid,
            generation: volume.work.generation(),
            epoch,
            present: !object.is_deleting() || self.is_needed(object),
            size_bytes: u64::from(spec.size_gb) << 30,
            content: volume.content.clone(),
            encrypted_content: volume.encrypted_upload.clone(),
            capture: volume.capture.as_ref().map(|capture| capture.image),
            snapshots: self
                .snapshots_of(&object.urn)
                .map(|(snapshot, _)| desired_snapshot(snapshot))
                .collect(),
            restore: self.snapshots_of(&object.urn).find_map(|(snapshot, member)| restore(snapshot, member)),
            copied_from: volume.copied_from,
            from_backup: volume.restored_from().is_some(),
            encrypted: volume.encrypted,
            encrypting: volume.encrypting,
            customer_key: volume.customer_key.as_ref().map(|key| key.recipient.clone()),
            workspace_key: volume.workspace_key,
            limits: self.volume_limits(object),
            // A pooled volume that its host lacked after a restore may be in use on another host.
            pool: object.pool().filter(|_| !volume.gone).cloned(),
            has_tpm: volume.has_tpm,
            // A recovery restores the volume's own backup, whose TPM it must keep.
            starts_with_new_tpm: super::tpm::wants_new_tpm(&object.extensions) && !volume.has_tpm,
            imported_tpm: volume.imported_tpm.clone(),
            upload: volume.upload.as_deref().map(|upload| match (upload.state, &upload.checkpoint) {
                (UploadState::Verifying, Some(last)) => DesiredUpload::Verifying(last.checksum.clone()),
                (UploadState::Complete, Some(last)) => DesiredUpload::Complete(last.checksum.clone()),
                _ => DesiredUpload::Open,
            }),
            request_id: volume.work.request_id(),
            origin: ResourceOrigin {
                urn: object.urn.clone(),
                sku: spec.sku_ref.clone(),
                image: spec.source_image_ref.as_deref().cloned(),
                boot: volume.boot,
            },
        }
    }

    /// Returns whether a deleted volume must stay: it still has a user, which is being deleted too, or a pending capture.
    pub(crate) fn is_needed(&self, volume: &Object) -> bool {
        let copied = matches!(&volume.detail, Detail::Volume(volume) if volume.capture.is_some());
        copied || self.referrers(&volume.urn).next().is_some()
    }
}
