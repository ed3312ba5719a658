//! The inference engine, a child process behind a unix socket. Only this module and its folder know which engine it is.

mod embeddings;
mod forced_calls;
mod format;
mod llama_cpp;
mod pattern;
mod process;
mod rerank;
mod schema;
mod slots;
mod watchdog;

use std::fs::DirBuilder;
use std::io;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use futures::StreamExt as _;
use serde::Serialize;
use serde_json::{Value, json};
use sse_stream::SseStream;
use tokio::sync::watch;

use crate::accounts::TokenCount;
use crate::error::ApiError;
use crate::request::values::items;
use crate::request::{InferenceRequest, Task};
use crate::settings::EngineSettings;
use llama_cpp::EventReader;
pub(crate) use slots::Slot;
use slots::Slots;

pub(crate) struct Engine {
    settings: EngineSettings,
    socket: PathBuf,
    client: reqwest::Client,
    readiness: watch::Sender<Result<(), ApiError>>,
    traits: watch::Sender<ModelTraits>,
    slots: Slots,
    /// Whether the engine has shown progress since the watchdog last looked.
    has_progressed: AtomicBool,
}

/// The abilities of the loaded model.
#[derive(Debug, Clone, Default)]
struct ModelTraits {
    /// The length of the longest input, which is less than the setting if the model was trained for less.
    context_tokens: u64,
    /// The length of an embedding.
    dimensions: usize,
    calls_tools: bool,
    calls_tools_in_parallel: bool,
    enforces_schemas: bool,
    chat_template: Arc<str>,
    reranker: rerank::RerankerTraits,
}

/// A report of the engine about a request.
pub(crate) struct EngineEvent {
    /// The tokens of the request so far; zero if this event has no count.
    pub(crate) tokens: TokenCount,
    /// The next part of the answer, in OpenAI's format and without counts.
    pub(crate) chunk: Option<Value>,
}

impl Engine {
    pub(crate) fn new(settings: EngineSettings, state_dir: &Path) -> io::Result<Self> {
        // The engine asks for no key, so other users must not reach its socket.
        let private = state_dir.join("engine");
        DirBuilder::new().recursive(true).mode(0o700).create(&private)?;
        let socket = private.join("api.sock");
        std::os::unix::net::SocketAddr::from_pathname(&socket)
            .map_err(|_| io::Error::other("the path is too long; choose a shorter one"))?;
        // Connections are not reused: a new one is cheap here, and cannot race with the engine's idle timeout.
        // Requests have no timeout either: they end when the watchdog kills the engine.
        let client = reqwest::Client::builder().unix_socket(socket.clone()).pool_max_idle_per_host(0);
        Ok(Self {
            client: client.no_proxy().tls_certs_only([]).build().map_err(io::Error::other)?,
            readiness: watch::Sender::new(Err(ApiError::Loading)),
            traits: watch::Sender::default(),
            slots: Slots::new(settings.parallel.get()),
            has_progressed: AtomicBool::new(false),
            settings,
            socket,
        })
    }

    /// Fails with the reason why the model does not answer.
    pub(crate) fn check_ready(&self) -> Result<(), ApiError> {
        self.readiness.borrow().clone()
    }

    /// Waits until the engine has capacity for another request.
    pub(crate) async fn reserve(&self, key_name: &str) -> Result<Slot<'_>, ApiError> {
        let slot = self.slots.reserve(key_name).await;
        self.check_ready().map(|()| slot)
    }

    fn traits(&self) -> ModelTraits {
        self.traits.borrow().clone()
    }

    /// Starts to generate text.
    pub(crate) async fn generate<'a>(
        &'a self,
        request: InferenceRequest,
        slot: Slot<'a>,
    ) -> Result<Generation<'a>, ApiError> {
        let (path, advice) = (request.task.path(), request.advice_on_messages());
        let (body, reader) = llama_cpp::prepare(request, &slot, &self.traits())?;
        // The stream begins before any computation, so an earlier failure is about the request, such as messages that the chat
        // template rejects. The engine reports those as its own, and clients would retry them.
        let response = self.post(path, &body).await.map_err(|error| match error {
            ApiError::EngineFailed(reason) | ApiError::EngineRefused(reason) => {
                ApiError::EngineRefused(reason + advice)
            }
            other => other,
        })?;
        Ok(Generation { engine: self, slot, reader, events: SseStream::new(response.into()) })
    }

    async fn post(&self, path: &str, body: &impl Serialize) -> Result<reqwest::Response, ApiError> {
        let response = self.client.post(format!("http://localhost{path}")).json(body).send().await?;
        match response.status().is_success() {
            true => Ok(response),
            false => Err(llama_cpp::error(&response.json::<Value>().await?["error"], &self.settings)),
        }
    }

    /// Makes the smallest real request. A model can load, and still be unable to do the task.
    async fn probe(&self) -> Result<(), ApiError> {
        self.traits.send_replace(llama_cpp::traits(self).await?);
        let request = |task, field: &str, value: Value| {
            InferenceRequest::new(task, [(field.into(), value.into())].into(), 1)
        };
        if self.settings.rerank {
            return self.probe_reranker().await;
        }
        if self.settings.embeddings {
            let (answer, _) = self.embed(request(Task::Embedding, "input", json!("a"))?).await?;
            self.traits
                .send_modify(|traits| traits.dimensions = items(&answer["data"][0]["embedding"]).len());
            return Ok(());
        }
        let request = request(Task::Chat, "messages", json!([{"role": "user", "content": "a"}]))?;
        let mut generation = self.generate(request, self.slots.reserve("").await).await?;
        while generation.next().await?.is_some() {}
        Ok(())
    }
}

impl From<reqwest::Error> for ApiError {
    fn from(_: reqwest::Error) -> Self {
        Self::EngineLost
    }
}

/// The server-sent events of one answer.
pub(crate) struct Generation<'a> {
    engine: &'a Engine,
    slot: Slot<'a>,
    reader: EventReader,
    events: SseStream<reqwest::Body>,
}

impl Generation<'_> {
    /// Ends an incomplete answer, and returns all tokens that the engine has generated for it, if the engine still runs.
    pub(crate) async fn cancel(self) -> Option<u64> {
        drop(self.events);
        self.reader.final_count(self.engine, &self.slot).await
    }

    /// Returns whether the answer is complete although the engine goes on, and so has to be cancelled.
    pub(crate) fn has_ended_early(&self) -> bool {
        self.reader.has_ended_early()
    }

    /// Returns the next event; `None` only if the answer is complete.
    pub(crate) async fn next(&mut self) -> Result<Option<EngineEvent>, ApiError> {
        if self.reader.has_ended_early() {
            return Ok(None);
        }
        let data = loop {
            let Some(Ok(event)) = self.events.next().await else { return Err(ApiError::EngineLost) };
            if let Some(data) = event.data {
                break data;
            }
        };
        if data == "[DONE]" {
            return Ok(None);
        }
        let fields = serde_json::from_str(&data).map_err(|_| ApiError::EngineLost)?;
        let event = self.reader.read(fields, &self.engine.settings)?;
        self.engine.note_progress();
        self.slot.has_own_cache |= event.chunk.is_some();
        Ok(Some(event))
    }
}
