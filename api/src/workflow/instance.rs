//! Request bodies of the workflows of instances. Resources are given by name, in the instance's workspace.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::hardware::HardwareProfile;
use crate::{StringMap, Urn};

/// Request body of `launch`. Exactly one of `image`, `bootVolume`, `snapshot` and `backup` is required.
///
/// The boot volume is named `NAME-boot`; the NIC and the public IP are named `NAME`.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct Launch {
    /// Name of the image to boot. The tenant's images take precedence over shared ones; `public/NAME` selects a shared one.
    /// An ISO image is attached as a CD, and the boot volume is blank.
    pub image: Option<String>,
    /// Name of an existing volume to boot from.
    pub boot_volume: Option<String>,
    /// Name of a snapshot. All its volumes are copied.
    pub snapshot: Option<String>,
    /// Name of a backup. All its volumes are restored, for an instance with a new identity.
    pub backup: Option<String>,
    /// Name of the instance SKU; defaults to the default one.
    pub sku: Option<String>,
    /// Zone; defaults to that of existing volumes, or else the region's first.
    pub zone: Option<String>,
    /// `virtio`, `compatible`, `windows`, `windows-virtio` or `ignition`.
    ///
    /// The default is that of the source, or else `ignition` if the user data is an Ignition configuration.
    #[schemars(with = "Option<String>")]
    pub hardware_profile: Option<HardwareProfile>,
    /// Adds a watchdog.
    ///
    /// Once the guest has armed it, it resets the guest when that hangs.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub watchdog: bool,
    /// Gives a copy an empty TPM.
    ///
    /// By default, the copy of a snapshot or backup has the original's TPM, with its secrets.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub new_tpm: bool,
    /// Size of a new boot volume in GB (GiB); defaults to the size that its image proposes, or else to that of its source.
    #[serde(rename = "sizeGB", skip_serializing_if = "Option::is_none")]
    pub size_gb: Option<u32>,
    /// Name of the storage SKU of new volumes; defaults to that of their source, or else the default one.
    pub volume_sku: Option<String>,
    /// Data volumes, at most 64.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub data_volumes: Vec<DataVolume>,
    /// SSH public keys.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub ssh_keys: Vec<String>,
    /// Names of the tenant's stored SSH keys, which are copied to the instance.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub ssh_key_names: Vec<String>,
    /// cloud-init user data.
    pub user_data: Option<UserData>,
    /// Anti-affinity group.
    pub anti_affinity_group: Option<String>,
    /// Labels of the instance.
    #[serde(skip_serializing_if = "StringMap::is_empty")]
    pub labels: StringMap,
    /// Annotations of the instance.
    #[serde(skip_serializing_if = "StringMap::is_empty")]
    pub annotations: StringMap,
    /// The instance's NIC.
    pub network: NetworkOptions,
    /// Opens TCP ports 80 and 443 by adding the security group `allow-web` to the NIC.
    ///
    /// That group is created if it does not exist.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub allow_web: bool,
    /// Protects the instance and its new volumes and public IP from deletion.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub deletion_protection: bool,
    /// Creates the workspace if it does not exist.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub create_workspace: bool,
    /// Leaves the instance stopped.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub stopped: bool,
    /// Reuses an existing instance or part that matches the request, instead of refusing its name.
    ///
    /// This makes the request idempotent.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub reuse: bool,
}

/// cloud-init user data. It often contains credentials, so `Debug` omits it.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(transparent)]
pub struct UserData(pub String);

impl std::fmt::Debug for UserData {
    fn fmt(&self, to: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        to.write_str("UserData")
    }
}

/// A data volume of a new instance.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct DataVolume {
    /// Name of the volume.
    pub name: String,
    /// Size of a new volume in GB (GiB); absent for an existing one.
    #[serde(rename = "sizeGB", skip_serializing_if = "Option::is_none", default)]
    pub size_gb: Option<u32>,
}

/// The settings of a new NIC.
///
/// Without any, a launch connects the instance to the network and security group `default`, and creates them if necessary. If the
/// caller lacks the permission or quota for that, the instance gets no NIC and the plan has a warning.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct NetworkOptions {
    /// Creates no NIC.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub none: bool,
    /// Name of the network. The NIC is in its first subnet that serves the instance's zone.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// Names of the security groups; defaults to `default`.
    ///
    /// That group is created if it does not exist.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub security_groups: Vec<String>,
    /// Allocates a public IPv4 address.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub public_ip: bool,
    /// The NIC's addresses in its subnet; by default, the server chooses them.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub addresses: Vec<String>,
}

/// Request body of `restore`. The path names the new instance, in any workspace of the backup's tenant.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Restore {
    /// Name of an instance backup.
    pub backup: String,
    /// Workspace of the backup; defaults to that of the new instance. Another one requires the permission to write the backup.
    pub backup_workspace: Option<String>,
    /// Name of the instance SKU; defaults to the original one.
    pub sku: Option<String>,
    /// Name of the storage SKU of all volumes; defaults to their original ones.
    pub volume_sku: Option<String>,
    /// Zone; defaults to the original one.
    pub zone: Option<String>,
    /// Overrides for the primary NIC. Security groups given here replace all the original ones of that NIC.
    #[serde(default)]
    pub network: NetworkOptions,
    /// Starts the instance.
    #[serde(skip_serializing_if = "std::ops::Not::not", default)]
    pub start: bool,
    /// Rolls the existing instance back: its volumes are replaced by those of the backup, and its other settings stay. A running guest
    /// is shut down and started again.
    #[serde(skip_serializing_if = "std::ops::Not::not", default)]
    pub in_place: bool,
    /// With `inPlace`: keeps the replaced volumes instead of deleting them.
    #[serde(skip_serializing_if = "std::ops::Not::not", default)]
    pub keep_volumes: bool,
}

/// Request body of `resize`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "ResizeWorkflow")]
pub struct Resize {
    /// Name of the new instance SKU.
    pub sku: String,
}

/// Request body of `rebuild`. The new boot volume inherits the size, SKU, labels, annotations and backup schedules of the old one.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct Rebuild {
    /// Name of the image, as for a launch; defaults to that of the current boot volume.
    pub image: Option<String>,
    /// SSH public keys. If any keys or names are given, they replace the current keys.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub ssh_keys: Vec<String>,
    /// Names of the tenant's stored SSH keys.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub ssh_key_names: Vec<String>,
    /// cloud-init user data that replaces the current one.
    pub user_data: Option<UserData>,
}

/// Request body of `delete`.
///
/// - An instance: its boot volume, its data volumes as chosen, and the NICs and public IPs that were created for it. If the instance
///   no longer exists, the parts that it left.
/// - A network: the subnet, route table and internet gateway that were created with it. The gateway is kept if another network
///   routes through it.
/// - A workspace: its default network and other parts that launches left, provided that it contains nothing else.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
#[schemars(rename = "DeleteWorkflow")]
pub struct Delete {
    /// The data volumes of an instance to delete.
    pub data_volumes: DataVolumes,
    /// URNs of an instance's parts to keep in any case.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schemars(with = "Vec<String>")]
    pub keep: Vec<Urn>,
}

/// The data volumes that are deleted with their instance.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum DataVolumes {
    /// Those that were created with the instance.
    #[default]
    Owned,
    /// All that are attached.
    All,
    /// None.
    None,
}
