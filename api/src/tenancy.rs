//! Provider `rempart.tenancy`: tenants, their owners and their quotas.

mod quota_items;
pub(crate) mod wire;

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_with::{MapSkipError, Same};

use crate::Status;
pub use quota_items::{Countable, Quota, parse_limit};

/// A tenant.
#[field_rules]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[serde(from = "wire::TenantSpec", into = "wire::TenantSpec")]
#[schemars(!from, !into, transform = wire::add_extended_quota)]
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
    /// Quota across all workspaces. Unlisted items are unlimited, except that a new tenant gets 20000 `resources`.
    #[serde(skip_serializing_if = "Quota::is_empty", default)]
    #[schemars(schema_with = "wire::quota_schema")]
    pub quota: Quota,
}

/// The quota of a workspace, set by the tenant. It has the name of the workspace, which need not exist yet.
#[field_rules]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(from = "wire::WorkspaceQuotaSpec", into = "wire::WorkspaceQuotaSpec")]
#[schemars(!from, !into, transform = wire::add_extended_quota)]
pub struct WorkspaceQuotaSpec {
    /// The limits. Unlisted items are limited only by the tenant's quota.
    #[serde(default)]
    #[schemars(schema_with = "wire::quota_schema")]
    pub quota: Quota,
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
    #[serde(deserialize_with = "serde_with::As::<MapSkipError<Same, Same>>::deserialize")]
    pub usage: BTreeMap<Countable, Usage>,
    /// Like `usage`, for the [extended](Countable::is_extended) items.
    #[serde(skip_serializing_if = "BTreeMap::is_empty", default)]
    #[serde(deserialize_with = "serde_with::As::<MapSkipError<Same, Same>>::deserialize")]
    pub extended_usage: BTreeMap<Countable, Usage>,
}

#[test]
fn usage_of_a_later_release_is_read_without_its_new_items() {
    let usage = serde_json::json!({ "tapes": { "used": 1 }, "vCPU": { "used": 2 } });
    let status = serde_json::json!({ "state": "frozen", "conditions": [], "usage": usage, "later": true });
    let status = UsageStatus::deserialize(status).expect("a status");
    assert_eq!(status.status.state, crate::Phase::Unknown);
    assert_eq!(Vec::from_iter(status.usage.into_keys()), [Countable::Vcpu]);
}
