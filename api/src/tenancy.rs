//! Provider `rempart.tenancy`: tenants, their owners and their quotas.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::de::IntoDeserializer as _;
use serde::{Deserialize, Deserializer, Serialize};

use crate::Status;

/// A tenant.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct TenantSpec {
    /// Subjects (the token's `sub`) with full access to the tenant; 1..256, each 1..288 characters.
    #[schemars(length(min = 1, max = 256), inner(length(min = 1, max = 288)))]
    pub owners: Vec<String>,
    /// Subjects that can be assigned roles, in addition to owners and the tenant's service accounts. An assignment to any other
    /// subject is refused. Up to 1024, each 1..288 characters. If absent, any subject can be assigned roles.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    #[schemars(length(max = 1024), inner(length(min = 1, max = 288)))]
    pub subjects: Option<Vec<String>>,
    /// Stops the tenant's instances and lets only operators make changes. All resources are kept and remain readable.
    #[serde(skip_serializing_if = "std::ops::Not::not", default)]
    pub suspended: bool,
    /// Quota across all workspaces. Unlisted items are unlimited.
    #[serde(skip_serializing_if = "Quota::is_empty", default, deserialize_with = "by_name")]
    #[schemars(schema_with = "quota_schema")]
    pub quota: Quota,
}

/// The quota of a workspace, set by the tenant. It has the name of the workspace, which need not exist yet.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct WorkspaceQuotaSpec {
    /// The limits. Unlisted items are limited only by the tenant's quota.
    #[serde(default, deserialize_with = "by_name")]
    #[schemars(schema_with = "quota_schema")]
    pub quota: Quota,
}

/// Limits by item.
pub type Quota = BTreeMap<Countable, u64>;

/// Parses one limit of a quota, such as `vCPU=8`, in any case.
///
/// # Errors
/// A message that names the mistake.
pub fn parse_limit(text: &str) -> Result<(Countable, u64), String> {
    let known = || Countable::ALL.map(Countable::name).join(", ");
    let (name, amount) =
        text.split_once('=').ok_or_else(|| format!("{text:?} is not of the form NAME=NUMBER"))?;
    let mut all = Countable::ALL.into_iter();
    let countable = all.find(|countable| countable.name().eq_ignore_ascii_case(name.trim()));
    let countable =
        countable.ok_or_else(|| format!("unknown quota {name:?}; valid quotas are {}", known()))?;
    Ok((countable, amount.trim().parse().map_err(|_| format!("{text:?} is not of the form NAME=NUMBER"))?))
}

/// Deserialises the map, naming the item in the error for an invalid amount.
fn by_name<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Quota, D::Error> {
    let amounts = BTreeMap::<String, u64>::deserialize(deserializer)?;
    let parse_entry =
        |(name, amount): (String, u64)| Ok((Countable::deserialize(name.into_deserializer())?, amount));
    amounts.into_iter().map(parse_entry).collect()
}

pub(crate) fn quota_schema(_: &mut schemars::SchemaGenerator) -> schemars::Schema {
    // The largest integer that every JSON client can represent.
    let amount = serde_json::json!({ "type": "integer", "minimum": 0, "maximum": (1_u64 << 53) - 1 });
    let amounts = Countable::ALL.map(|countable| {
        let mut amount = amount.clone();
        if countable.since() > 1 {
            amount[crate::additions::SINCE] = countable.since().into();
        }
        (countable.name(), amount)
    });
    schemars::json_schema!({
        "type": "object",
        "properties": serde_json::Map::from_iter(amounts),
        "additionalProperties": false,
    })
}

/// An item that quotas limit. A resource counts from admission until its removal, including while pending or being deleted.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum Countable {
    /// Instances, running or not.
    Instances,
    /// Virtual CPUs of instances.
    #[serde(rename = "vCPU")]
    Vcpu,
    /// Memory of instances, in the unit of instance SKUs.
    #[serde(rename = "ramGB")]
    RamGb,
    /// Block storages.
    Volumes,
    /// Total size of block storages.
    #[serde(rename = "storageGB")]
    StorageGb,
    /// Public addresses.
    PublicIps,
    /// Addresses of NICs.
    Addresses,
    /// Resources of every kind.
    Resources,
    /// GPUs of instances, of any model. Usage lists them only if some are used or limited, because clients of 0.3.0 lack this item.
    Gpus,
    /// Load balancers. Like GPUs, usage lists them only if some are used or limited.
    LoadBalancers,
    /// NAT gateways. Like GPUs, usage lists them only if some are used or limited.
    NatGateways,
}

/// Preferred name of [`Countable`].
pub type QuotaItem = Countable;

impl Countable {
    /// All items, in order.
    pub const ALL: [Countable; 11] = [
        Countable::Instances,
        Countable::Vcpu,
        Countable::RamGb,
        Countable::Volumes,
        Countable::StorageGb,
        Countable::PublicIps,
        Countable::Addresses,
        Countable::Resources,
        Countable::Gpus,
        Countable::LoadBalancers,
        Countable::NatGateways,
    ];

    /// Returns the key used in quotas and usage.
    pub fn name(self) -> String {
        serde_json::to_value(self).ok().and_then(|name| name.as_str().map(str::to_owned)).unwrap_or_default()
    }

    /// Returns the first cluster version whose quotas may limit the item.
    pub const fn since(self) -> u32 {
        match self {
            Countable::Instances
            | Countable::Vcpu
            | Countable::RamGb
            | Countable::Volumes
            | Countable::StorageGb
            | Countable::PublicIps
            | Countable::Addresses
            | Countable::Resources => 1,
            Countable::Gpus | Countable::LoadBalancers | Countable::NatGateways => 5,
        }
    }

    /// Returns the noun that follows an amount in messages: `has 3 vCPUs`.
    pub const fn noun(self) -> &'static str {
        match self {
            Countable::Instances => "instances",
            Countable::Vcpu => "vCPUs",
            Countable::RamGb => "GB of memory",
            Countable::Volumes => "volumes",
            Countable::StorageGb => "GB of storage",
            Countable::PublicIps => "public IPs",
            Countable::Addresses => "NIC addresses",
            Countable::Resources => "resources",
            Countable::Gpus => "GPUs",
            Countable::LoadBalancers => "load balancers",
            Countable::NatGateways => "NAT gateways",
        }
    }
}

/// Usage and limit of one item, in `status.usage` of tenants and workspace quotas.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Usage {
    /// Amount in use.
    pub used: u64,
    /// The limit, if any.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub limit: Option<u64>,
}

/// Status of a tenant or workspace quota.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct UsageStatus {
    /// State and history.
    #[serde(flatten)]
    pub status: Status,
    /// Usage and limit per item.
    pub usage: BTreeMap<Countable, Usage>,
}
