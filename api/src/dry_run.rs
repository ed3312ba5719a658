//! Provider `rempart.dry-run`: validates a sequence of writes and checks the caller's permissions, without changing anything.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::Problem;
use crate::fields::UnknownField;

/// Name of the provider.
pub const PROVIDER: &str = "rempart.dry-run";

/// Path that accepts a [`DryRun`].
pub const PATH: &str = "/providers/rempart.dry-run/v1/writes";

/// Path that accepts a [`RightsQuery`].
pub const RIGHTS: &str = "/providers/rempart.dry-run/v1/rights";

/// Path that accepts a [`crate::migration::MoveRequest`]. For operators.
pub const MOVES: &str = "/providers/rempart.dry-run/v1/moves";

/// Maximum number of writes in a dry run, and of requests in a permission check.
pub const MAX_WRITES: usize = 1000;

/// A sequence of writes. Each is evaluated as if the preceding ones had been applied.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct DryRun {
    /// At most 1000 items.
    #[schemars(length(max = 1000))]
    pub writes: Vec<Write>,
}

/// A request that changes one resource.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Write {
    /// Path of the resource, or of an instance's action such as `stop`.
    pub path: String,
    /// PUT by default; DELETE, or POST for an action.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub method: Option<String>,
    /// Request body of a PUT.
    #[serde(skip_serializing_if = "Value::is_null", default)]
    pub body: Value,
}

impl Write {
    /// Returns the PUT of `body`, or the deletion of the resource if that is null.
    pub fn new(path: String, body: Value) -> Write {
        Write { path, method: body.is_null().then(|| "DELETE".to_owned()), body }
    }

    /// Returns an action on the instance at `path`.
    pub fn action(path: &str, action: &str) -> Write {
        Write { path: format!("{path}/{action}"), method: Some("POST".to_owned()), body: Value::Null }
    }
}

/// Requests to check the caller's permissions for. The resources need not exist.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct RightsQuery {
    /// At most 1000 items.
    #[schemars(length(max = 1000))]
    pub requests: Vec<PlannedRequest>,
}

/// A request for a resource, without its body.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct PlannedRequest {
    /// GET, PUT, POST or DELETE. A PUT on a collection checks whether the caller may write at least one name in it.
    pub method: String,
    /// Path of a resource, of one of its actions, or of a collection.
    pub path: String,
}

/// The results of a dry run or permission check.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct DryRunAnswer {
    /// One result per write or request, in the same order.
    pub answers: Vec<Verdict>,
}

/// The results of a dry run of writes.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct DryRunReport {
    /// One result per write, in the same order.
    pub answers: Vec<Verdict>,
    /// Effects of the accepted writes that the caller may not intend, such as a load balancer's port that stops serving.
    #[serde(skip_serializing_if = "Vec::is_empty", default)]
    pub warnings: Vec<String>,
    /// The ids of the `warnings`, by position.
    #[serde(rename = "warningIds", skip_serializing_if = "Vec::is_empty", default)]
    pub warning_ids: Vec<Option<crate::message::MessageId>>,
    /// The effect of the accepted writes on the monthly cost, by currency. Empty if there is none, or if the resources have no price.
    #[serde(rename = "monthlyCost", skip_serializing_if = "Vec::is_empty", default)]
    pub monthly_cost: Vec<crate::billing::CostChange>,
}

/// The predicted outcome of one request.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Verdict {
    /// Path of the resource.
    pub path: String,
    /// The error that the request would get; absent if it would be accepted.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub problem: Option<Problem>,
    /// Unknown spec fields, which the write would ignore.
    #[serde(rename = "unknownFields", skip_serializing_if = "Vec::is_empty", default)]
    pub unknown_fields: Vec<UnknownField>,
}
