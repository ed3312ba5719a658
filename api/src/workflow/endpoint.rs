//! Request bodies of the workflows of model endpoints. Resources are given by name.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::inference::{ApiKey, PrivateKey};

/// Request body of `serve`. An omitted field has its default in a new endpoint, and keeps its value in an existing one.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct Serve {
    /// Name of the model in the catalogue; required for a new endpoint.
    pub model: Option<String>,
    /// Name of the instance SKU; defaults to the smallest one with memory for the model and the contexts of its parallel requests.
    pub sku: Option<String>,
    /// Chooses the smallest SKU whose GPUs hold the model, also for an existing endpoint. Excludes `sku`.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub gpu: bool,
    /// Name of the image; defaults to the newest shared image whose name begins with `model-endpoint`, or `model-endpoint-gpu` with GPUs.
    pub image: Option<String>,
    /// Name of the storage SKU; defaults to the default one.
    pub volume_sku: Option<String>,
    /// Zone; defaults to the region's first.
    pub zone: Option<String>,
    /// Name of the network; defaults to `default`, which is created if necessary.
    pub network: Option<String>,
    /// The first API key of a new endpoint. The request is refused if the endpoint exists.
    pub api_key: Option<ApiKey>,
    /// Whether the endpoint has a public address.
    pub public_ip: Option<bool>,
    /// DNS names for an automatic certificate, which imply `publicIp`. Giving them again repeats a failed order.
    pub domains: Option<Vec<String>>,
    /// TLS certificate chain in PEM format; without `domains`, it replaces an automatic certificate. An empty text removes the uploaded
    /// certificate, and with `publicIp: false` also an automatic one.
    pub certificate: Option<String>,
    /// The certificate's private key in PEM format.
    #[schemars(with = "Option<String>")]
    pub private_key: Option<PrivateKey>,
    /// Context length of a request, in tokens.
    pub context_tokens: Option<u32>,
    /// Number of requests that the model works on at once.
    pub parallel_requests: Option<u32>,
    /// Requests a minute for each key.
    pub requests_per_minute: Option<u32>,
    /// Tokens a minute for each key.
    pub tokens_per_minute: Option<u32>,
    /// Creates the workspace if it does not exist.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub create_workspace: bool,
}

/// Request body of `revoke-key`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct RevokeKey {
    /// Name of the API key.
    pub name: String,
}
