//! The command line.

use std::net::SocketAddr;
use std::num::{NonZeroU16, NonZeroU32};
use std::path::PathBuf;

use clap::{Args, Parser};
use rempart_api::inference::gateway::{DEFAULT_CONTEXT_TOKENS, DEFAULT_PARALLEL_REQUESTS};
use rempart_daemon::log::LogSettings;

use crate::request::Task;

/// Serves a language model through an OpenAI-compatible API, with keys, limits and token counts.
#[derive(Debug, Parser)]
#[command(version)]
pub(crate) struct Settings {
    /// The name that clients give as `model`.
    #[arg(long, value_parser = clap::builder::NonEmptyStringValueParser::new(), required_unless_present = "managed")]
    pub(crate) name: Option<String>,
    /// A file with a line for each API key: its SHA-256, then a name. Changes apply within a second.
    #[arg(long, value_name = "FILE", required_unless_present = "managed")]
    pub(crate) keys: Option<PathBuf>,
    /// Run in a model endpoint: get the name, keys and certificate from the host, over standard input and output.
    #[arg(long, conflicts_with_all = ["name", "keys"])]
    pub(crate) managed: bool,
    /// A directory for the token counts and the engine's socket.
    #[arg(long, value_name = "DIR")]
    pub(crate) state_dir: PathBuf,
    /// The address and port to listen on.
    #[arg(long, default_value = "127.0.0.1:8000", value_name = "ADDRESS")]
    pub(crate) listen: SocketAddr,
    /// The address and port for HTTPS, which is served once the host has sent a certificate.
    #[arg(long, default_value = "127.0.0.1:8443", value_name = "ADDRESS", requires = "managed")]
    pub(crate) listen_tls: SocketAddr,
    #[command(flatten)]
    pub(crate) log: LogSettings,
    #[command(flatten, next_help_heading = "Engine")]
    pub(crate) engine: EngineSettings,
    #[command(flatten, next_help_heading = "Limits")]
    pub(crate) limits: Limits,
}

#[derive(Debug, Clone, Args)]
pub(crate) struct EngineSettings {
    /// The model, in GGUF format.
    #[arg(long, value_name = "FILE")]
    pub(crate) model: PathBuf,
    /// The server program of llama.cpp.
    #[arg(long = "engine", default_value = "llama-server")]
    pub(crate) program: PathBuf,
    /// Serve embeddings instead of chat and completions.
    #[arg(long)]
    pub(crate) embeddings: bool,
    /// Rank documents instead. The model must be a reranker.
    #[arg(long, conflicts_with = "embeddings")]
    pub(crate) rerank: bool,
    /// The pooling method for embeddings [default: the model's own].
    #[arg(long, requires = "embeddings", value_parser = ["mean", "cls", "last"])]
    pub(crate) pooling: Option<String>,
    /// The context length of each request: its prompt and its answer together.
    #[arg(long, default_value_t = DEFAULT_CONTEXT_TOKENS, value_name = "N")]
    pub(crate) context_tokens: NonZeroU32,
    /// The number of requests that the engine works on at once. Others wait for their turn.
    #[arg(long, default_value_t = DEFAULT_PARALLEL_REQUESTS, value_name = "N")]
    pub(crate) parallel: NonZeroU16,
    /// Hold the whole model on this many GPUs, and fail if the engine finds fewer.
    #[arg(long, value_name = "N")]
    pub(crate) gpus: Option<NonZeroU32>,
    /// The engine's CPU threads [default: one for each core].
    #[arg(long, value_name = "N")]
    pub(crate) threads: Option<NonZeroU16>,
    /// The time after which an engine that neither answers nor computes is restarted.
    #[arg(long, default_value = "60", value_name = "N")]
    pub(crate) stall_seconds: NonZeroU16,
}

impl EngineSettings {
    /// Returns the task that the model is served for. Chat includes completions and responses.
    pub(crate) fn task(&self) -> Task {
        match (self.rerank, self.embeddings) {
            (true, _) => Task::Rerank,
            (false, true) => Task::Embedding,
            (false, false) => Task::Chat,
        }
    }
}

#[derive(Debug, Clone, Copy, Args)]
pub(crate) struct Limits {
    /// Requests a minute, for each key.
    #[arg(long, default_value = "600", value_name = "N")]
    pub(crate) requests_per_minute: NonZeroU32,
    /// Prompt and completion tokens a minute, for each key.
    #[arg(long, default_value = "200000", value_name = "N")]
    pub(crate) tokens_per_minute: NonZeroU32,
    /// Running and waiting requests, for each key.
    #[arg(long, default_value = "8", value_name = "N")]
    pub(crate) concurrent_requests: NonZeroU32,
    /// The length of an answer. A larger `max_tokens` is reduced to this.
    #[arg(long, default_value = "4096", value_name = "N")]
    pub(crate) max_output_tokens: NonZeroU32,
    /// The size of a request body.
    #[arg(long, default_value = "1048576", value_name = "N")]
    pub(crate) max_request_bytes: NonZeroU32,
}
