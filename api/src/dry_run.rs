//! `rempart.dry-run`: what writes that follow one another would be answered, and which requests the caller has the right to. Nothing is written.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::Problem;
use crate::fields::UnknownField;

/// Its provider.
pub const PROVIDER: &str = "rempart.dry-run";

/// Takes a [`DryRun`].
pub const PATH: &str = "/providers/rempart.dry-run/v1/writes";

/// Takes a [`RightsQuery`].
pub const RIGHTS: &str = "/providers/rempart.dry-run/v1/rights";

/// Most writes of one dry run, and most requests of one query.
pub const MAX_WRITES: usize = 1000;

/// Writes in their order: each finds what those before it would have made.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct DryRun {
    /// At most 1000.
    #[schemars(length(max = 1000))]
    pub writes: Vec<Write>,
}

/// A PUT.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Write {
    /// Path of the resource, as of a PUT.
    pub path: String,
    /// The resource, as a PUT brings it.
    pub body: Value,
}

/// Requests that the caller wants to know their rights to. Whether the resources exist makes no difference.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct RightsQuery {
    /// At most 1000.
    #[schemars(length(max = 1000))]
    pub requests: Vec<PlannedRequest>,
}

/// A request about a resource, without its body.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct PlannedRequest {
    /// GET, PUT, POST or DELETE. A PUT of a collection asks whether there is any name that the caller may write in it.
    pub method: String,
    /// Path of a resource, of one of its actions, or of a collection.
    pub path: String,
}

/// What they would be answered.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct DryRunAnswer {
    /// One for each write or request, in the same order.
    pub answers: Vec<Verdict>,
}

/// What a write would be answered.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Verdict {
    /// Path of the resource.
    pub path: String,
    /// Why it would be refused; absent where it would be accepted.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub problem: Option<Problem>,
    /// Fields of the spec that a write would drop, because its kind has none of that name.
    #[serde(rename = "unknownFields", skip_serializing_if = "Vec::is_empty", default)]
    pub unknown_fields: Vec<UnknownField>,
}
