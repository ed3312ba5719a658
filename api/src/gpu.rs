//! GPUs: whole PCI devices that a host passes through to a guest.
//!
//! SKUs and instances name only a model and a count. The host chooses the devices at each start.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Maximum number of GPUs of one instance.
pub const MAX_PER_INSTANCE: u32 = 8;

/// The GPUs that an instance SKU includes.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct SkuGpus {
    /// Number of GPUs, 1..8.
    #[schemars(range(min = 1, max = 8))]
    pub count: u32,
    /// The model, as the setting `gpus` of the hosts names it, such as `l40s`.
    #[schemars(length(min = 1, max = 64))]
    pub model: String,
    /// The manufacturer, for information; at most 64 characters.
    #[schemars(length(min = 1, max = 64))]
    pub vendor: Option<String>,
    /// Memory of each GPU in gigabytes, by which model endpoints are sized; 1..65536.
    #[schemars(range(min = 1, max = 65536))]
    pub ram: Option<u32>,
}

/// The GPUs of an instance.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
pub struct InstanceGpus {
    /// Number of GPUs.
    pub count: u32,
    /// Their model.
    pub model: String,
}

impl From<&SkuGpus> for InstanceGpus {
    fn from(sku: &SkuGpus) -> Self {
        Self { count: sku.count, model: sku.model.clone() }
    }
}

impl std::fmt::Display for InstanceGpus {
    fn fmt(&self, to: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(to, "{} × {}", self.count, self.model)
    }
}

/// A GPU that the operator offers on a host.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct HostGpu {
    /// PCI address, such as `0000:41:00.0`.
    pub address: String,
    /// The operator's name for its model.
    pub model: String,
    /// PCI vendor and device ID, such as `10de:26b9`; empty if there is no such device.
    #[serde(skip_serializing_if = "String::is_empty", default)]
    pub pci_id: String,
    /// IOMMU group; absent if the device has none.
    pub iommu_group: Option<u32>,
    /// The kernel's methods of resetting it, in the order in which they are tried.
    #[serde(skip_serializing_if = "Vec::is_empty", default)]
    pub reset_methods: Vec<String>,
    /// Whether a guest can have it.
    pub state: GpuState,
    /// The reason why it is quarantined or unavailable, and the remedy.
    #[serde(skip_serializing_if = "String::is_empty", default)]
    pub problem: String,
    /// UID of the instance whose guest has it.
    #[schemars(with = "Option<String>")]
    pub instance_uid: Option<uuid::Uuid>,
}

/// The state of a host's GPU.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum GpuState {
    /// No guest has it. A stopped instance may still have reserved it.
    Idle,
    /// A guest has it.
    InUse,
    /// Its last reset failed, so it may still hold a tenant's data.
    Quarantined,
    /// The host is not set up to pass it through.
    Unavailable,
    /// A value of a later release.
    #[serde(other)]
    #[schemars(skip)]
    Unknown,
}

impl GpuState {
    /// Returns whether the GPU counts towards the capacity of its host.
    pub fn is_usable(self) -> bool {
        matches!(self, Self::Idle | Self::InUse)
    }

    /// Returns the name in JSON and in tables.
    pub fn name(self) -> &'static str {
        match self {
            Self::Idle => "idle",
            Self::InUse => "in-use",
            Self::Quarantined => "quarantined",
            Self::Unavailable => "unavailable",
            Self::Unknown => "unknown",
        }
    }
}

/// A host's capacity in GPUs of one model.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct GpuCapacity {
    /// The model.
    pub model: String,
    /// Number of GPUs that are neither quarantined nor unavailable.
    pub usable: u32,
    /// Number of GPUs that instances have reserved, whether they run or not.
    pub allocated: u32,
}
