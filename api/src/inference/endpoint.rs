//! Model endpoints: private, OpenAI-compatible APIs, which are resources of provider `rempart.inference`.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};
use uuid::Uuid;

use super::ModelTask;
use crate::{Reference, Status, Timestamp};

/// Prefix of the names of the shared images that a new endpoint uses by default. The newest one is chosen.
pub const DEFAULT_IMAGE: &str = "model-endpoint";

/// Like [`DEFAULT_IMAGE`], for an endpoint whose SKU has GPUs.
pub const DEFAULT_GPU_IMAGE: &str = "model-endpoint-gpu";

/// A language model that is served from an instance of its own. Clients give the endpoint's name as `model`.
///
/// Another model, SKU or image replaces the instance. The addresses and keys stay. A change that fails is rolled back.
#[field_rules]
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ModelEndpointSpec {
    /// Model in the catalogue.
    #[reference(Model, Strong)]
    pub model_ref: Reference,
    /// Instance SKU. Its memory, or that of its GPUs, must hold the model, and the context of each parallel request.
    #[reference(InstanceSku, AtPut)]
    pub sku_ref: Reference,
    /// Image with the engine and the gateway.
    #[reference(Image, Copied)]
    pub image_ref: Reference,
    /// Storage SKU of the volumes for the image and the model.
    #[reference(StorageSku, AtPut)]
    pub storage_sku_ref: Reference,
    /// Subnet, as `networks/NETWORK/subnets/NAME`; immutable. Every instance in that network can reach the endpoint.
    #[reference(Subnet, Strong, fixed)]
    pub subnet_ref: Reference,
    /// Zone; immutable.
    #[schemars(length(min = 1, max = 32))]
    #[immutable]
    pub zone: String,
    /// The keys that may use the endpoint, at most 100. Changes need no restart.
    #[schemars(length(max = 100))]
    pub api_keys: Option<Vec<ApiKey>>,
    /// Whether the endpoint has a public IPv4 address, and accepts connections from anywhere. Requires `domains` or a certificate.
    pub public_ip: Option<bool>,
    /// Up to 100 DNS names for which the cloud orders and renews a TLS certificate. They must resolve to the public address. The
    /// endpoint then serves only HTTPS, with an uploaded certificate only until the automatic one is issued.
    #[schemars(length(min = 1, max = 100))]
    pub domains: Option<Vec<String>>,
    /// TLS certificate in PEM format, followed by its intermediate certificates. With one, the endpoint serves only HTTPS.
    #[schemars(length(min = 1, max = 32768))]
    pub certificate: Option<String>,
    /// The certificate's private key in PEM format; stored encrypted and never returned. An update that omits it keeps the current one.
    #[schemars(with = "Option<String>")]
    #[secret(WriteOnly)]
    pub private_key: Option<PrivateKey>,
    /// Context length of a request, 256..1048576 tokens; defaults to 4096, or the model's own if that is shorter.
    #[schemars(range(min = 256, max = 1_048_576))]
    pub context_tokens: Option<u32>,
    /// Number of requests that the model works on at once, 1..64; defaults to 2.
    #[schemars(range(min = 1, max = 64))]
    pub parallel_requests: Option<u32>,
    /// Requests a minute for each key, 1..1000000; defaults to 600.
    #[schemars(range(min = 1, max = 1_000_000))]
    pub requests_per_minute: Option<u32>,
    /// Tokens a minute for each key, 1..1000000000; defaults to 200000.
    #[schemars(range(min = 1, max = 1_000_000_000))]
    pub tokens_per_minute: Option<u32>,
}

/// An API key of an endpoint. The control plane never sees the key itself.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ApiKey {
    /// Name of the key, unique in its endpoint. Limits and token counts apply to each name.
    #[schemars(length(min = 1, max = 64))]
    pub name: String,
    /// SHA-256 of the key, 64 lower-case hexadecimal digits. The key must be long and random.
    #[schemars(length(min = 64, max = 64))]
    pub sha256: String,
}

impl ApiKey {
    /// Generates a key. Returns its record, and the secret that clients send.
    pub fn generate(name: &str) -> (ApiKey, String) {
        // Two version 4 UUIDs have 244 bits from a cryptographic generator.
        let secret = format!("sk-{}{}", Uuid::new_v4().simple(), Uuid::new_v4().simple());
        (ApiKey { name: name.to_owned(), sha256: hex::encode(Sha256::digest(&secret)) }, secret)
    }
}

/// A private key in PEM format. `Debug` omits it.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct PrivateKey(pub Box<str>);

impl std::fmt::Debug for PrivateKey {
    fn fmt(&self, to: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        to.write_str("PrivateKey")
    }
}

/// Status of a model endpoint. It is `active` only while the model answers with the current settings and keys.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ModelEndpointStatus {
    /// State and history.
    #[serde(flatten)]
    pub status: Status,
    /// Base URL for OpenAI clients. With a certificate, it has the certificate's host name, which you must point to the endpoint.
    pub url: Option<String>,
    /// Address in the endpoint's network.
    pub address: Option<String>,
    /// Public address.
    pub public_address: Option<String>,
    /// The purpose of the model.
    #[serde(default, deserialize_with = "serde_with::As::<serde_with::DefaultOnError>::deserialize")]
    pub task: Option<ModelTask>,
    /// Whether the model is a reranker, which serves `/v1/rerank` instead of embeddings.
    #[serde(skip_serializing_if = "std::ops::Not::not", default)]
    pub reranker: bool,
    /// The end of the certificate's validity. Absent while the first automatic certificate is awaited.
    pub certificate_expires_at: Option<Timestamp>,
    /// Whether the guest has the current settings and keys. Until then, a revoked key may still work.
    #[serde(default)]
    pub up_to_date: bool,
    /// The instance that serves the model.
    pub instance_ref: Option<Reference>,
    /// The reason why the last change of the model, SKUs, image, context, parallel requests or first domains was rolled back. The spec
    /// has their previous values again. The next update removes this field.
    pub rollback_reason: Option<String>,
}
