//! The inference engine, a child process behind a unix socket. Only `llama_cpp.rs` knows which engine it is.

mod llama_cpp;
mod process;
mod slots;
mod watchdog;

use std::fs::DirBuilder;
use std::io;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};
use std::sync::atomic::AtomicBool;

use serde::{Deserialize as _, Serialize};
use serde_json::Value;
use tokio::sync::watch;

use crate::accounts::TokenCount;
use crate::error::ApiError;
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
    slots: Slots,
    /// Whether the engine has shown progress since the watchdog last looked.
    has_progressed: AtomicBool,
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

    /// Returns the embeddings for a request, and its tokens.
    pub(crate) async fn embed(&self, request: InferenceRequest) -> Result<(Value, TokenCount), ApiError> {
        llama_cpp::check_inputs(self, &request).await?;
        let answer: Value = self.post(request.task.path(), &request.fields).await?.json().await?;
        let tokens = TokenCount::deserialize(&answer["usage"]).map_err(|_| ApiError::EngineLost)?;
        Ok((answer, tokens))
    }

    /// Starts to generate text.
    pub(crate) async fn generate<'a>(
        &'a self,
        request: InferenceRequest,
        slot: Slot<'a>,
    ) -> Result<Generation<'a>, ApiError> {
        let reader = EventReader::new(&request);
        let response = self.post(request.task.path(), &llama_cpp::body(request, &slot)).await?;
        Ok(Generation { engine: self, slot, reader, response, unread: Vec::new() })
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
        if self.settings.embeddings {
            let request = InferenceRequest::parse(Task::Embedding, br#"{"model": "", "input": "a"}"#, "", 1)?;
            return self.embed(request).await.map(drop);
        }
        let body = br#"{"model": "", "messages": [{"role": "user", "content": "a"}]}"#;
        let mut generation = self
            .generate(InferenceRequest::parse(Task::Chat, body, "", 1)?, self.slots.reserve("").await)
            .await?;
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
    response: reqwest::Response,
    unread: Vec<u8>,
}

impl Generation<'_> {
    /// Ends an incomplete answer, and returns all tokens that the engine has generated for it, if the engine still runs.
    pub(crate) async fn cancel(self) -> Option<u64> {
        drop(self.response);
        self.reader.final_count(self.engine, &self.slot).await
    }

    /// Returns the next event; `None` only if the answer is complete.
    pub(crate) async fn next(&mut self) -> Result<Option<EngineEvent>, ApiError> {
        loop {
            let Some(end) = self.unread.iter().position(|byte| *byte == b'\n') else {
                self.unread.extend_from_slice(&self.response.chunk().await?.ok_or(ApiError::EngineLost)?);
                continue;
            };
            let line: Vec<u8> = self.unread.drain(..=end).collect();
            match line.strip_prefix(b"data:").map(<[u8]>::trim_ascii) {
                None => {}
                Some(b"[DONE]") => return Ok(None),
                Some(data) => {
                    let fields = serde_json::from_slice(data).map_err(|_| ApiError::EngineLost)?;
                    let event = self.reader.read(fields, &self.engine.settings)?;
                    self.engine.note_progress();
                    self.slot.has_own_cache |= event.chunk.is_some();
                    return Ok(Some(event));
                }
            }
        }
    }
}
