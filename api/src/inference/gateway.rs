//! The configuration that the control plane sends to the gateway in an endpoint's guest.
//!
//! Images outlive releases, so fields may only be added, and must be optional.

use std::num::{NonZeroU16, NonZeroU32};

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::{ApiKey, ModelTask, PrivateKey};

/// The port on which the gateway serves plain HTTP.
pub const HTTP_PORT: u16 = 80;

/// The port on which the gateway serves HTTPS.
pub const HTTPS_PORT: u16 = 443;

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

/// A configuration, and the later settings that no gateway may ignore.
///
/// The gateway of 0.4.0 skips fields that it does not know, but refuses a task that is not a name, and then asks for a newer image.
/// These settings are therefore sent inside the task.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct GatewayDocument {
    /// The settings that every gateway knows.
    pub configuration: GatewayConfiguration,
    /// The number of GPUs that must hold the model.
    pub gpus: Option<NonZeroU32>,
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct ExtendedTask {
    purpose: ModelTask,
    gpus: Option<NonZeroU32>,
}

impl GatewayDocument {
    /// Returns the document as the host sends it.
    pub fn to_json(&self) -> Value {
        let mut document = json!(self.configuration);
        if self.gpus.is_some() {
            document["serving"]["task"] =
                json!(ExtendedTask { purpose: self.configuration.serving.task, gpus: self.gpus });
        }
        document
    }

    /// Parses a document. A failure has no message, because that could quote the private key.
    pub fn parse(text: &str) -> Option<Self> {
        let (mut document, mut gpus) = (text.parse::<Value>().ok()?, None);
        if let Some(task) = document.pointer_mut("/serving/task").filter(|task| task.is_object()) {
            let extended = ExtendedTask::deserialize(&*task).ok()?;
            (*task, gpus) = (json!(extended.purpose), extended.gpus);
        }
        Some(Self { configuration: serde_json::from_value(document).ok()?, gpus })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Today's gateway must understand the agents of that release, and its images must understand today's.
    #[test]
    fn the_configuration_of_release_cbd8cd2c_is_read_and_written_alike() {
        let file = concat!(
            env!("CARGO_MANIFEST_DIR"),
            "/../tests/released/cbd8cd2c/files/gateway-configuration.json"
        );
        let released: Value = serde_json::from_slice(&std::fs::read(file).unwrap()).unwrap();
        let document = GatewayDocument::parse(&released.to_string()).unwrap();
        assert!(document.configuration.tls.is_some());
        assert_eq!(document.to_json(), released);
    }
}
