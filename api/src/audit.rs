//! Provider `rempart.audit`: the audit trail of requests and their outcomes.
//!
//! ```text
//!   GET .../v1/entries                   all entries, for operators
//!   GET .../v1/tenants/TENANT/entries    entries about a tenant's resources, for its owners
//! ```
//!
//! [`tree`] has the routes that verify the trail, and [`activity`] has SECA's view of it.

pub mod activity;
pub mod tree;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::Timestamp;

/// Name of the provider.
pub const PROVIDER: &str = "rempart.audit";

/// Base path of the provider.
pub const BASE: &str = "/providers/rempart.audit/v1";

/// A page of the audit trail, newest first.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct AuditPage {
    /// The entries.
    pub items: Vec<AuditEntry>,
    /// Cursor for the next page: pass it as `before`. It can be present even if this page is short or empty.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub before: Option<u64>,
    /// Whether the responding controller lacks part of this page's time range. It fetches that part from the other controllers.
    #[serde(skip_serializing_if = "std::ops::Not::not", default)]
    pub incomplete: bool,
}

/// An audited request.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct AuditEntry {
    /// Log index, identical on every controller.
    pub index: u64,
    /// Time of the request.
    pub at: Timestamp,
    /// Request ID, as in `x-request-id` and in the logs.
    #[schemars(with = "String")]
    pub request_id: Uuid,
    /// The subject that sent the request.
    pub actor: String,
    /// The display name of the actor's account, if the reader may know it. It is neither unique nor verified.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub actor_name: Option<String>,
    /// The address from which the request came. Absent for Rempart's own actions, and before cluster version 7.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub address: Option<std::net::IpAddr>,
    /// The requested action.
    pub action: String,
    /// The target of the action.
    pub subject: String,
    /// Whether the request was accepted.
    pub accepted: bool,
    /// The reason for a refusal.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub reason: Option<String>,
    /// What an accepted `put` has changed, as far as that is recorded. Empty for entries before cluster version 5.
    #[serde(skip_serializing_if = "Vec::is_empty", default)]
    pub changes: Vec<AuditChange>,
    /// The values that the request has changed, if the reader may read the resource. Empty for entries before cluster version 7.
    #[serde(skip_serializing_if = "Vec::is_empty", default)]
    pub fields: Vec<FieldChange>,
}

/// The change of one value. The path of an element that is added to a list, or removed from it, ends with `[]`.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct FieldChange {
    /// The path in the resource, such as `spec.quota.vCPU` or `labels.tier`. `...` stands for further changes, past 50 or 4 KiB.
    pub field: String,
    /// The earlier value as text, cut at 300 characters; absent if there was none.
    pub from: Option<String>,
    /// The same for the new value.
    pub to: Option<String>,
    /// Whether the values are not recorded, because they may be secret.
    #[serde(skip_serializing_if = "std::ops::Not::not", default)]
    pub hidden: bool,
}

/// One effect of a `put`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct AuditChange {
    /// `create`, `attach`, `detach`, `grow`, `label`, `protect`, `unprotect`, or `put` for any other change. Later releases may add others.
    pub action: String,
    /// The resource that was attached or detached.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub resource: Option<String>,
}

/// Filters for the audit trail. An entry must match all of them.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct AuditQuery {
    /// Only entries before this log index.
    pub before: Option<u64>,
    /// Only entries at or after this time.
    pub since: Option<Timestamp>,
    /// Only entries with this actor.
    pub actor: Option<String>,
    /// Only entries whose `actor` or `actorName` contains this text, in any case.
    pub who: Option<String>,
    /// Only entries about this tenant or its resources. A tenant's own trail ignores it.
    pub tenant: Option<String>,
    /// Only entries whose subject contains this text.
    pub subject: Option<String>,
    /// Maximum number of entries, 1..1000; defaults to 100. A page exceeds it to end with all entries of one batch.
    pub limit: Option<u32>,
}
