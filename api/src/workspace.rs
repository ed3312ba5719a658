//! Provider `seca.workspace`.

use schemars::JsonSchema;
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::{Map, Value};

use crate::Status;

/// The label with the name of the Kubernetes cluster whose drivers created a resource.
pub const KUBERNETES_CLUSTER_LABEL: &str = "kubernetes-cluster";

/// A workspace has no settings. Whatever the client sends is stored and returned.
#[field_rules]
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, Default, JsonSchema)]
#[serde(transparent)]
pub struct WorkspaceSpec(#[serde(deserialize_with = "null_as_empty")] pub Map<String, Value>);

/// Status of a workspace.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct WorkspaceStatus {
    /// State and history.
    #[serde(flatten)]
    pub status: Status,
    /// Number of resources in the workspace, across all providers, including those being deleted.
    pub resource_count: u64,
}

/// Accepts `{}`, `null` or an absent spec.
fn null_as_empty<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Map<String, Value>, D::Error> {
    Ok(Option::deserialize(deserializer)?.unwrap_or_default())
}
