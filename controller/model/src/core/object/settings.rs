//! The settings of an instance and its parts at the time of a backup, from which a restore recreates the same instance.

use std::net::IpAddr;

use rempart_api::compute::VolumeBus;
use rempart_api::network::{Cidr, SecurityGroupRuleSpec};
use rempart_api::{Reference, StringMap, Urn};
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::Mac;

/// The settings that `BackedUpInstance` lacks. Recorded from cluster version 4 on.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct InstanceSettings {
    /// Labels and protection. The annotations are in `BackedUpInstance`.
    pub metadata: SavedMetadata,
    /// The instance's zone.
    pub zone: String,
    /// The instance-id that cloud-init saw.
    pub instance_id: String,
    /// The anti-affinity group.
    pub anti_affinity_group: Option<Box<str>>,
    /// The instance's own security group.
    pub security_group: Option<Urn>,
    /// One item per disk of the backup.
    pub volumes: Vec<SavedMetadata>,
    /// The NICs, the primary one first.
    #[serde(skip_serializing_if = "Vec::is_empty", default)]
    pub nics: Vec<SavedNic>,
    /// The security groups of the instance and its NICs, as far as they fit the size limit.
    #[serde(skip_serializing_if = "Vec::is_empty", default)]
    pub groups: Vec<SavedGroup>,
    /// The bus of each disk, if the spec names any. Empty before cluster version 5.
    #[serde(skip_serializing_if = "Vec::is_empty", default)]
    pub buses: Vec<Option<VolumeBus>>,
}

/// A resource's labels, annotations and extensions.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct SavedMetadata {
    /// Labels.
    #[serde(skip_serializing_if = "StringMap::is_empty")]
    pub labels: StringMap,
    /// Annotations.
    #[serde(skip_serializing_if = "StringMap::is_empty")]
    pub annotations: StringMap,
    /// Whether deletion protection was on.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub protected: bool,
    /// The extensions, without those of its source and identity. Empty before cluster version 5.
    #[serde(skip_serializing_if = "StringMap::is_empty")]
    pub extensions: StringMap,
}

/// A NIC and its network configuration.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct SavedNic {
    /// URN of the NIC.
    pub urn: Urn,
    /// Labels and annotations.
    pub metadata: SavedMetadata,
    /// URN of the subnet.
    pub subnet: Urn,
    /// Primary CIDR blocks of the network.
    pub network_cidr: Cidr,
    /// CIDR blocks of the subnet.
    pub subnet_cidr: Cidr,
    /// Internet gateway routes of the subnet.
    pub internet: InternetAccess,
    /// Private IP addresses.
    pub addresses: Vec<IpAddr>,
    /// MAC address.
    pub mac: Mac,
    /// Network SKU, if the NIC specifies one.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub sku_ref: Option<Reference>,
    /// URNs of the security groups.
    pub groups: Vec<Urn>,
    /// Attached public IPs.
    #[serde(skip_serializing_if = "Vec::is_empty", default)]
    pub public_ips: Vec<SavedPublicIp>,
    /// The name of the provider network that its network is bridged to.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub provider_network: Option<String>,
}

/// The routes of a subnet that lead to an internet gateway.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct InternetAccess {
    /// Destination CIDR blocks, truncated if there are many.
    pub destinations: Vec<String>,
    /// Whether any of the gateways is egress-only.
    pub egress_only: bool,
}

impl InternetAccess {
    /// Returns whether this allows traffic that `other` does not.
    pub(crate) fn exceeds(&self, other: &InternetAccess) -> bool {
        let is_wider =
            |block: &String| !other.destinations.contains(block) || other.egress_only && !self.egress_only;
        self.destinations.iter().any(is_wider)
    }
}

/// A public IP.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct SavedPublicIp {
    /// Name of the resource.
    pub name: String,
    /// Labels, annotations and protection.
    pub metadata: SavedMetadata,
    /// The address.
    pub address: IpAddr,
}

/// A security group.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct SavedGroup {
    /// URN of the group.
    pub urn: Urn,
    /// Uid of the group.
    pub uid: Uuid,
    /// Inline and shared rules, with full URNs as peers; `None` if they exceeded the size limit.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub rules: Option<Vec<SecurityGroupRuleSpec>>,
}
