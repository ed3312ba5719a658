//! The last desired state that a host received for an object. It is enough to recreate a lost resource.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::Reference;
use crate::storage::{BlobSpec, BootMode};

/// The last desired state that a host received for an object.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct LastDesired {
    /// URN of the former resource; absent if the host never received it.
    #[serde(rename = "ref", skip_serializing_if = "Option::is_none", default)]
    pub reference: Option<String>,
    /// Instance or storage SKU.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub sku_ref: Option<Reference>,
    /// Placement epoch.
    pub epoch: u64,
    /// Kind-specific fields.
    pub object: LastObject,
}

/// See [`LastDesired`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum LastObject {
    /// A block storage.
    Volume(LastVolume),
    /// An instance.
    Instance(LastInstance),
}

/// See [`LastDesired`].
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct LastVolume {
    /// Virtual size in GB (GiB).
    #[serde(rename = "sizeGB")]
    pub size_gb: u32,
    /// Source image.
    pub source_image_ref: Option<Reference>,
    /// Boot firmware, if the source image specified one.
    pub boot: Option<BootMode>,
    /// Whether the volume is encrypted, with a key derived from its UID.
    #[serde(skip_serializing_if = "std::ops::Not::not", default)]
    pub encrypted: bool,
    /// Public key that identifies the customer-managed key; empty until the key is first supplied.
    pub customer_key: Option<String>,
    /// Uid of the workspace key that encrypts the volume.
    #[schemars(with = "Option<String>")]
    pub workspace_key: Option<uuid::Uuid>,
    /// The storage pool that holds the volume.
    pub pool: Option<super::VolumePool>,
    /// Initial content; absent for a blank volume.
    pub content: Option<BlobSpec>,
}

/// See [`LastDesired`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct LastInstance {
    /// Versioned machine type.
    pub machine: String,
    /// Named CPU model.
    pub cpu_model: String,
    /// CPU flags in addition to those of the model.
    #[serde(skip_serializing_if = "Vec::is_empty", default)]
    pub cpu_features: Vec<String>,
    /// Firmware.
    pub boot: BootMode,
    /// Virtual CPUs.
    pub vcpus: u32,
    /// Memory in MiB.
    #[serde(rename = "memoryMiB")]
    pub memory_mib: u64,
    /// Disks, boot disk first.
    pub disks: Vec<LastDisk>,
    /// Generation of the latest start, stop or restart request.
    pub power_generation: u64,
    /// GPUs.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub gpus: Option<crate::gpu::InstanceGpus>,
}

/// A disk of [`LastInstance`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct LastDisk {
    /// UID of the volume.
    #[schemars(with = "String")]
    pub volume: Uuid,
    /// PCIe root port.
    pub slot: u32,
}
