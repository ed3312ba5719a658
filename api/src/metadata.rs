//! Response envelopes: the metadata around spec and status.

use schemars::JsonSchema;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::{StringMap, Timestamp};

/// The `metadata` of a resource in a SECA response. The kind's [`crate::MetadataVariant`] determines which optional fields are
/// present.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, Default, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[allow(missing_docs)] // SECA's own names
pub struct Metadata {
    pub name: String,
    pub api_version: String,
    pub kind: String,
    pub provider: String,
    pub resource: String,
    #[serde(rename = "ref")]
    pub reference: String,
    pub verb: String,
    pub tenant: Option<String>,
    pub workspace: Option<String>,
    pub network: Option<String>,
    pub region: Option<String>,
    pub created_at: Option<Timestamp>,
    pub last_modified_at: Option<Timestamp>,
    pub deleted_at: Option<Timestamp>,
    /// The generation: 1 at creation, incremented by every accepted PUT, power action and DELETE.
    pub resource_version: Option<u64>,
}

/// A resource as returned by the API. Clients read spec and status as arbitrary JSON; the server uses concrete types.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct ResourceView<Spec = serde_json::Value, Status = serde_json::Value> {
    /// User-defined labels.
    pub labels: Option<StringMap>,
    /// User-defined annotations.
    pub annotations: Option<StringMap>,
    /// Provider-specific settings.
    pub extensions: Option<StringMap>,
    /// Set by the server.
    pub metadata: Metadata,
    /// Desired state, as sent.
    pub spec: Spec,
    /// Observed state, for kinds that have one.
    pub status: Option<Status>,
}

impl ResourceView {
    /// Parses the spec as the type of its kind ([`crate::compute::InstanceSpec`], ...). To update the resource, write its JSON
    /// back, because the type lacks the fields of later releases.
    ///
    /// # Errors
    /// If the resource is of another kind.
    pub fn spec_as<T: DeserializeOwned>(&self) -> Result<T, serde_json::Error> {
        T::deserialize(&self.spec)
    }

    /// Returns the body of a PUT that keeps the labels, annotations, extensions and spec.
    pub fn to_body(&self) -> serde_json::Value {
        let map = |map: &Option<StringMap>| map.clone().unwrap_or_default();
        serde_json::json!({
            "labels": map(&self.labels),
            "annotations": map(&self.annotations),
            "extensions": self.all_extensions(),
            "spec": self.spec,
        })
    }

    /// Parses the status as the type of its kind ([`crate::compute::InstanceStatus`], ...). [`crate::Status`] works for every kind.
    ///
    /// # Errors
    /// If the resource is of another kind, or has no status.
    pub fn status_as<T: DeserializeOwned>(&self) -> Result<T, serde_json::Error> {
        T::deserialize(self.status.as_ref().unwrap_or(&serde_json::Value::Null))
    }
}

/// A page of a collection.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct ResourceList {
    /// The resources on this page, sorted by name.
    pub items: Vec<ResourceView>,
    /// Pagination metadata.
    pub metadata: ListMetadata,
}

/// The `metadata` of a list.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ListMetadata {
    /// Provider and version, such as `seca.compute/v1`.
    pub provider: String,
    /// Collection path inside the workspace.
    pub resource: String,
    /// Always `GET`.
    pub verb: String,
    /// Token for the next page; absent on the last page.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub skip_token: Option<String>,
}
