//! The configuration that the control plane sends to the gateway in an endpoint's guest.
//!
//! Images outlive releases, so fields may only be added, and must be optional.

use std::collections::BTreeMap;
use std::num::{NonZeroU16, NonZeroU32};

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::{ApiKey, ModelTask, PrivateKey};
use crate::Timestamp;

/// The port on which the gateway serves plain HTTP.
pub const HTTP_PORT: u16 = 80;

/// The port on which the gateway serves HTTPS.
pub const HTTPS_PORT: u16 = 443;

/// The context length of a request, unless the settings or the model have another.
pub const DEFAULT_CONTEXT_TOKENS: NonZeroU32 = NonZeroU32::new(4096).expect("it is not 0");

/// The number of requests that the engine works on at once, unless the settings have another.
pub const DEFAULT_PARALLEL_REQUESTS: NonZeroU16 = NonZeroU16::new(2).expect("it is not 0");

/// The tokens of a prompt that the engine reads at once. It reports progress, and notices a cancellation, only between batches.
pub const BATCH_TOKENS: u64 = 512;

/// The copies that the engine keeps of a request's sliding windows and recurrent state, to continue a conversation from them.
pub const CONTEXT_CHECKPOINTS: u64 = 2;

/// The complete configuration of a gateway.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct GatewayConfiguration {
    /// The settings whose change reloads the model.
    pub serving: ServingSettings,
    /// The keys that it accepts.
    pub api_keys: Vec<ApiKey>,
    /// The certificate chain in PEM format, and its key.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub tls: Option<(String, PrivateKey)>,
}

/// The settings of a gateway's engine and limits. An absent one has the gateway's default.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ServingSettings {
    /// The name that clients give as `model`.
    pub name: String,
    /// The purpose of the model.
    pub task: ModelTask,
    /// The context length of each request.
    pub context_tokens: Option<NonZeroU32>,
    /// The number of requests that the engine works on at once.
    pub parallel_requests: Option<NonZeroU16>,
    /// Requests a minute, for each key.
    pub requests_per_minute: Option<NonZeroU32>,
    /// Tokens a minute, for each key.
    pub tokens_per_minute: Option<NonZeroU32>,
}

/// A configuration, and the settings of later releases.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct GatewayDocument {
    /// The settings that every gateway knows.
    pub configuration: GatewayConfiguration,
    /// The settings that no gateway may ignore.
    pub required: RequiredSettings,
    /// The responses to a certificate authority, if the endpoint has an automatic certificate.
    pub acme: Option<AcmeResponses>,
}

/// The settings without which a gateway must not serve.
///
/// The gateway of 0.4.0 skips fields that it does not know, but refuses a task that is not a name, and then asks for a newer image.
/// These settings are therefore sent inside the task, beside its `purpose`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct RequiredSettings {
    /// The number of GPUs that must hold the model.
    pub gpus: Option<NonZeroU32>,
    /// Whether the model ranks documents.
    pub reranker: bool,
    /// Whether the endpoint depends on [`GatewayDocument::acme`], because no uploaded certificate is in service.
    pub acme: bool,
}

/// The data with which a gateway answers HTTP challenges (RFC 8555, section 8.3).
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct AcmeResponses {
    /// The thumbprint of the workspace's own account, for every token that is not listed.
    pub own_thumbprint: String,
    /// The thumbprint of the account that the whole cloud shares.
    pub shared_thumbprint: String,
    /// The tokens of the shared account's order, each with the time at which it expires.
    pub shared_tokens: BTreeMap<String, Timestamp>,
}

impl GatewayDocument {
    /// Returns the document as the host sends it.
    pub fn to_json(&self) -> Value {
        let mut document = json!(self.configuration);
        if self.required != RequiredSettings::default() {
            document["serving"]["task"] = json!(self.required);
            document["serving"]["task"]["purpose"] = json!(self.configuration.serving.task);
        }
        if let Some(acme) = &self.acme {
            document["acme"] = json!(acme);
        }
        document
    }

    /// Parses a document. A failure has no message, because that could quote the private key.
    pub fn parse(text: &str) -> Option<Self> {
        let (mut document, mut required) = (text.parse::<Value>().ok()?, RequiredSettings::default());
        if let Some(task) = document.pointer_mut("/serving/task").filter(|task| task.is_object()) {
            let purpose = task.as_object_mut()?.remove("purpose")?;
            required = serde_json::from_value(std::mem::replace(task, purpose)).ok()?;
        }
        let acme = Option::deserialize(&document["acme"]).ok()?;
        Some(Self { configuration: serde_json::from_value(document).ok()?, required, acme })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Today's gateway must understand the agents of each release, and their images must understand today's.
    #[test]
    fn the_configuration_of_each_release_is_read_and_written_alike() {
        for release in ["cbd8cd2c", "de0ae4b2"] {
            let file = format!(
                "{}/../tests/released/{release}/files/gateway-configuration.json",
                env!("CARGO_MANIFEST_DIR")
            );
            let released: Value = serde_json::from_slice(&std::fs::read(file).unwrap()).unwrap();
            let document = GatewayDocument::parse(&released.to_string()).unwrap();
            assert!(document.configuration.tls.is_some());
            assert_eq!(document.to_json(), released);
        }
    }
}
