//! Provider `seca.compute`: instance SKUs and instances.

use compact_str::CompactString;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use thin_vec::ThinVec;

use crate::gpu::{InstanceGpus, SkuGpus};
use crate::rescue::RescueStatus;
use crate::{Reference, Status, Timestamp, empty_as_absent};

/// Maximum number of NICs of an instance.
pub const MAX_NICS: usize = 16;

/// An instance size.
#[field_rules]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct InstanceSkuSpec {
    /// Virtual CPUs, 1..60.
    #[serde(rename = "vCPU")]
    #[schemars(range(min = 1, max = 60))]
    pub vcpu: u32,
    /// Memory in **gigabytes** (GiB), 1..65536.
    #[schemars(range(min = 1, max = 65536))]
    pub ram: u32,
    /// GPUs that each instance has to itself.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub gpu: Option<SkuGpus>,
}

/// Desired state of an instance. User data often contains credentials, so [`std::fmt::Debug`] omits it.
// A region keeps 100,000 of these in memory, so rarely used fields cost only a pointer when absent.
#[field_rules]
#[serde_with::skip_serializing_none]
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct InstanceSpec {
    /// Instance SKU; immutable.
    #[reference(InstanceSku, AtPut, fixed)]
    pub sku_ref: Reference,
    /// Zone; immutable.
    #[schemars(with = "String", length(min = 1, max = 32))]
    #[immutable]
    pub zone: CompactString,
    /// Boot volume; can be changed only while the instance is off.
    #[reference(BlockStorage, Strong, exclusive, fixed_while_on)]
    pub boot_volume: VolumeReference,
    /// Data volumes, at most 64.
    #[schemars(with = "Option<Vec<VolumeReference>>", length(max = 64))]
    #[reference(BlockStorage, Strong, exclusive)]
    pub data_volumes: Option<ThinVec<VolumeReference>>,
    /// Primary NIC.
    #[reference(Nic, Strong, exclusive)]
    pub primary_nic_ref: Option<Box<Reference>>,
    /// Additional NICs, at most 16.
    #[schemars(with = "Option<Vec<Reference>>", length(max = 16))]
    #[reference(Nic, Strong, exclusive)]
    pub additional_nic_refs: Option<ThinVec<Reference>>,
    /// Security group that applies in addition to those of the NICs.
    #[reference(SecurityGroup, Strong)]
    pub security_group_ref: Option<Box<Reference>>,
    /// SSH public keys, installed at first boot; at most 32, each 1..4096 characters.
    #[schemars(with = "Option<Vec<String>>", length(max = 32), inner(length(min = 1, max = 4096)))]
    pub ssh_keys: Option<ThinVec<String>>,
    /// cloud-init user data for the guest's first boot, as plain text, at most 65536 characters.
    #[schemars(length(max = 65536))]
    #[secret(WritersOnly)]
    pub user_data: Option<Box<str>>,
    /// Instances with the same group in a workspace are placed on different hosts; at most 64 characters.
    #[serde(skip_serializing_if = "Option::is_none", default, deserialize_with = "empty_as_absent")]
    #[schemars(length(max = 64))]
    pub anti_affinity_group: Option<Box<str>>,
}

impl std::fmt::Debug for InstanceSpec {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        // Destructure exhaustively, so that a new field cannot be forgotten.
        let InstanceSpec {
            sku_ref,
            zone,
            boot_volume,
            data_volumes,
            primary_nic_ref,
            additional_nic_refs,
            security_group_ref,
            ssh_keys,
            user_data,
            anti_affinity_group,
        } = self;
        f.debug_struct("InstanceSpec")
            .field("sku_ref", sku_ref)
            .field("zone", zone)
            .field("boot_volume", boot_volume)
            .field("data_volumes", data_volumes)
            .field("primary_nic_ref", primary_nic_ref)
            .field("additional_nic_refs", additional_nic_refs)
            .field("security_group_ref", security_group_ref)
            .field("ssh_keys", ssh_keys)
            .field("user_data", &user_data.as_ref().map(|_| "hidden"))
            .field("anti_affinity_group", anti_affinity_group)
            .finish()
    }
}

/// A volume attached to an instance.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct VolumeReference {
    /// The block storage.
    #[schemars(extend("x-reference" = ["block-storage"], "x-exclusive" = true))]
    pub device_ref: Reference,
    /// Disk bus; defaults to `virtio`.
    #[serde(rename = "type", skip_serializing_if = "Option::is_none", default)]
    pub bus: Option<VolumeBus>,
}

/// The bus through which a guest accesses a volume.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum VolumeBus {
    /// virtio-blk.
    Virtio,
}

/// The power state of an instance.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, Default, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum PowerState {
    /// Running.
    On,
    /// Stopped. This is the initial state of every instance.
    #[default]
    Off,
}

/// Status of an instance.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct InstanceStatus {
    /// State and history.
    #[serde(flatten)]
    pub status: Status,
    /// Power state.
    pub power_state: PowerState,
    /// Time of the last start, stop or restart; absent if the instance has never run.
    pub power_state_since: Option<Timestamp>,
    /// The GPUs that are reserved for the instance; absent if it has none, or no host yet.
    pub gpu: Option<InstanceGpus>,
    /// Present while the instance is in rescue mode.
    pub rescue: Option<RescueStatus>,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn debug_hides_user_data() {
        let json = serde_json::json!({
            "skuRef": "s", "zone": "a", "bootVolume": {"deviceRef": "b"}, "userData": "canary", "sshKeys": ["k"],
        });
        let spec: InstanceSpec = serde_json::from_value(json).unwrap();
        let debug = format!("{spec:?}");
        assert!(!debug.contains("canary") && debug.contains("hidden"), "{debug}");
    }
}
