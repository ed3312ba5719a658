//! Language models: the operator's catalogue, a resource of provider `rempart.catalogue`, and the endpoints that serve them.

mod endpoint;
#[doc(hidden)]
pub mod gateway;
mod selection;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::Status;
pub use endpoint::{
    ApiKey, DEFAULT_GPU_IMAGE, DEFAULT_IMAGE, ModelEndpointSpec, ModelEndpointStatus, PrivateKey,
};
pub use selection::{SelectionError, select_file, select_parts};

/// A language model in GGUF format. The controllers download it from a model hub, or an operator uploads it.
#[field_rules]
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ModelSpec {
    /// URL of a model hub with the Hugging Face API; immutable. Without it, the model waits for an upload.
    #[schemars(length(min = 1, max = 256))]
    #[immutable]
    pub hub: Option<String>,
    /// Repository in the hub, as `OWNER/NAME`; immutable.
    #[schemars(length(min = 1, max = 256))]
    #[immutable]
    pub repository: Option<String>,
    /// Branch, tag or commit of the repository; immutable, `main` by default.
    #[schemars(length(min = 1, max = 256))]
    #[immutable]
    pub revision: Option<String>,
    /// Path of the file in the repository, or its quantisation; immutable. The default is the only GGUF file, or else `Q4_K_M`.
    #[schemars(length(min = 1, max = 256))]
    #[immutable]
    pub file: Option<String>,
    /// SHA-256 of the file; immutable. Required for an upload; a download is otherwise compared with the hub's checksum.
    /// The file of a split model is the concatenation of its parts.
    #[schemars(length(min = 64, max = 64))]
    #[immutable]
    pub sha256: Option<String>,
    /// Licence, as an SPDX identifier or a name. Required unless the hub states it.
    #[schemars(length(min = 1, max = 128))]
    pub license: Option<String>,
    /// Access token for a gated or private repository. It is stored encrypted until the download has succeeded, and never returned.
    /// An update that omits it keeps the current one.
    #[schemars(with = "Option<String>")]
    #[secret(WriteOnly)]
    pub hub_token: Option<HubToken>,
}

/// An access token of a model hub. `Debug` omits it.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct HubToken(pub Box<str>);

impl std::fmt::Debug for HubToken {
    fn fmt(&self, to: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        to.write_str("HubToken")
    }
}

/// Status of a model.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ModelStatus {
    /// State and history.
    #[serde(flatten)]
    pub status: Status,
    /// The licence in the spec, or else the one that the model had when it was stored.
    pub license: Option<String>,
    /// The verified file, once the controllers hold it.
    #[serde(default, deserialize_with = "serde_with::As::<serde_with::DefaultOnError>::deserialize")]
    pub file: Option<ModelFile>,
}

/// The file of a model, and the facts in its header.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ModelFile {
    /// SHA-256 in hexadecimal digits.
    pub sha256: String,
    /// Size in bytes.
    pub size_bytes: u64,
    /// Architecture of the neural network, such as `llama`.
    pub architecture: String,
    /// The purpose of the model.
    pub task: ModelTask,
    /// Whether the model ranks documents by their relevance to a query. Its `task` is `embeddings`, because older clients know no other.
    #[serde(skip_serializing_if = "std::ops::Not::not", default)]
    pub reranker: bool,
    /// The context length that the model was trained for.
    pub context_tokens: Option<u32>,
    /// Path in the repository, if the file was downloaded. A split model has the path of its first part.
    pub path: Option<String>,
    /// The commit that it was downloaded from.
    pub commit: Option<String>,
}

/// The purpose of a model.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum ModelTask {
    /// Text generation.
    #[default]
    Chat,
    /// Text embeddings.
    Embeddings,
}
