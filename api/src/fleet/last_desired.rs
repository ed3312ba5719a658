//! What a host was last told of an object: enough to make its row again, should that be lost.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::Reference;
use crate::storage::{BlobSpec, BootMode};

/// An object as its host was last told to have it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct LastDesired {
    /// The resource that it was, by its full name; absent where the host was not told.
    #[serde(rename = "ref", skip_serializing_if = "Option::is_none", default)]
    pub reference: Option<String>,
    /// Its size or class.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub sku_ref: Option<Reference>,
    /// Epoch of its placement.
    pub epoch: u64,
    /// The rest, by kind.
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
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct LastVolume {
    /// GB (GiB) its guest sees.
    #[serde(rename = "sizeGB")]
    pub size_gb: u32,
    /// Image it started from.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub source_image_ref: Option<Reference>,
    /// How its content boots, where an image said so.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub boot: Option<BootMode>,
    /// It is encrypted, with the key that its uid gives.
    #[serde(skip_serializing_if = "std::ops::Not::not", default)]
    pub encrypted: bool,
    /// Its tenant holds the key: the public key that tells it from others, empty before it was first given.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub customer_key: Option<String>,
    /// The pool that it lies in.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub pool: Option<super::VolumePool>,
    /// Bytes it started from; absent: it was blank.
    #[serde(skip_serializing_if = "Option::is_none", default)]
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
    /// CPU flags beyond those of the model.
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
    /// Newest start, stop or restart that was asked for.
    pub power_generation: u64,
}

/// A disk of [`LastInstance`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct LastDisk {
    /// Incarnation of the volume.
    #[schemars(with = "String")]
    pub volume: Uuid,
    /// PCIe root port.
    pub slot: u32,
}
