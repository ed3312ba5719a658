//! The differences between llama.cpp and OpenAI's API: its command line, its running counts and its errors.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use rempart_api::inference::gateway::{BATCH_TOKENS, CONTEXT_CHECKPOINTS};
use serde::Deserialize as _;
use serde_json::{Map, Value, json};
use tokio::process::Command;

use super::{Engine, EngineEvent, Slot};
use crate::accounts::TokenCount;
use crate::error::ApiError;
use crate::request::{Field, InferenceRequest, items};
use crate::settings::EngineSettings;

const IDLE_POLL_INTERVAL: Duration = Duration::from_millis(10);
/// An upper bound for the tokens that a tokenizer adds around a text.
const SPECIAL_TOKENS: usize = 8;

pub(super) fn batch_tokens(settings: &EngineSettings) -> u64 {
    // The input of an embedding has to fit into one batch.
    if settings.embeddings { settings.context_tokens.get().into() } else { BATCH_TOKENS }
}

/// Returns the state of all slots. Only the engine's work loop can answer this.
pub(super) async fn slots(engine: &Engine) -> Option<Value> {
    engine.client.get("http://localhost/slots").send().await.ok()?.json().await.ok().filter(Value::is_array)
}

pub(super) fn add_arguments(command: &mut Command, settings: &EngineSettings, socket: &Path) {
    let (context, slots) = (u64::from(settings.context_tokens.get()), u64::from(settings.parallel.get()));
    let batch = batch_tokens(settings);
    command.arg("--model").arg(&settings.model).arg("--host").arg(socket);
    // By default, the cache of earlier prompts grows to 8 GiB, whatever the size of the memory.
    command.args([
        "--offline",
        "--no-ui",
        "--metrics",
        "--cache-ram",
        "0",
        "--log-verbosity",
        "1",
        "--no-log-prefix",
    ]);
    // The engine divides its context among the slots.
    for (flag, value) in [
        ("--ctx-size", context * slots),
        ("--parallel", slots),
        ("--batch-size", batch),
        ("--ubatch-size", batch),
        ("--ctx-checkpoints", CONTEXT_CHECKPOINTS),
    ] {
        command.arg(flag).arg(value.to_string());
    }
    command.args(settings.embeddings.then_some("--embeddings"));
    if let Some(pooling) = &settings.pooling {
        command.args(["--pooling", pooling]);
    }
    if let Some(threads) = settings.threads {
        command.arg("--threads").arg(threads.to_string());
    }
}

/// Refuses a text that is too long to embed. The engine would first work on all other texts, and then report no count.
pub(super) async fn check_inputs(engine: &Engine, request: &InferenceRequest) -> Result<(), ApiError> {
    let Some(Field::Checked(input)) = request.fields.get("input") else { return Ok(()) };
    let limit = engine.settings.context_tokens.get() as usize;
    for text in
        items(input).iter().filter_map(Value::as_str).filter(|text| text.len() + SPECIAL_TOKENS >= limit)
    {
        let answer: Value =
            engine.post("/tokenize", &json!({"content": text, "add_special": true})).await?.json().await?;
        if items(&answer["tokens"]).len() >= limit {
            return Err(ApiError::ContextExceeded { limit: limit as u64 });
        }
    }
    Ok(())
}

pub(super) fn body(request: InferenceRequest, slot: &Slot<'_>) -> BTreeMap<String, Field> {
    let mut fields = request.fields;
    let mut added = vec![
        ("max_tokens", json!(request.max_tokens)),
        ("id_slot", json!(slot.id)),
        ("cache_prompt", json!(slot.has_own_cache)),
        ("stream", json!(true)),
        ("stream_options", json!({"include_usage": true})),
        // These two report the prompt and the answer as they advance, so even a crash of the engine leaves a count.
        ("return_progress", json!(true)),
        ("timings_per_token", json!(true)),
    ];
    // In a completion, the engine ignores a stop sequence that is not in a list.
    if let Some(Field::Checked(stop)) = fields.get("stop") {
        added.push(("stop", json!(items(stop))));
    }
    // The engine computes 20 alternatives by default, and no probability at all for none.
    if fields.contains_key("logprobs") {
        added.push(("top_logprobs", json!(request.top_logprobs.max(1))));
    }
    fields.extend(added.into_iter().map(|(name, value)| (name.to_owned(), Field::Checked(value))));
    fields
}

/// The reader of one answer's events.
pub(super) struct EventReader {
    top_logprobs: usize,
    /// The count of the slot's previous answer, which the engine shows until it has read the whole prompt.
    stale_count: Option<u64>,
}

impl EventReader {
    pub(super) fn new(request: &InferenceRequest) -> Self {
        Self { top_logprobs: request.top_logprobs, stale_count: None }
    }

    /// Separates the counts from a chunk.
    pub(super) fn read(
        &mut self,
        mut chunk: Map<String, Value>,
        settings: &EngineSettings,
    ) -> Result<EngineEvent, ApiError> {
        if let Some(failure) = chunk.get("error") {
            return Err(error(failure, settings));
        }
        let [usage, timings, progress] =
            ["usage", "timings", "prompt_progress"].map(|name| chunk.remove(name).unwrap_or_default());
        let generated = timings["predicted_n"].as_u64();
        self.stale_count = generated.filter(|_| progress["processed"] != progress["total"]);
        if let Some(prompt_tokens) = progress["total"].as_u64() {
            return Ok(EngineEvent {
                tokens: TokenCount { prompt_tokens, completion_tokens: 0 },
                chunk: None,
            });
        }
        let tokens = TokenCount::deserialize(usage)
            .unwrap_or(TokenCount { prompt_tokens: 0, completion_tokens: generated.unwrap_or(0) });
        let mut chunk = Value::Object(chunk);
        if let Some(Value::Array(alternatives)) =
            chunk.pointer_mut("/choices/0/logprobs/content/0/top_logprobs")
        {
            alternatives.truncate(self.top_logprobs);
        }
        Ok(EngineEvent { tokens, chunk: chunk["choices"][0].is_object().then_some(chunk) })
    }

    /// Waits until the slot has stopped, and returns its count. Events miss the last tokens, and all those that the engine holds back while it
    /// parses a tool call or JSON.
    pub(super) async fn final_count(&self, engine: &Engine, slot: &Slot<'_>) -> Option<u64> {
        loop {
            let slots = slots(engine).await?;
            let state = &slots[usize::from(slot.id)];
            if state["is_processing"] != true {
                return state["next_token"][0]["n_decoded"]
                    .as_u64()
                    .filter(|count| Some(*count) != self.stale_count);
            }
            tokio::time::sleep(IDLE_POLL_INTERVAL).await;
        }
    }
}

pub(super) fn error(error: &Value, settings: &EngineSettings) -> ApiError {
    let message = error["message"].as_str().unwrap_or_default().to_owned();
    // For embeddings, the engine reports an input that is too long as its own failure.
    if error["type"] == "exceed_context_size_error" || message.contains("is too large to process") {
        return ApiError::ContextExceeded {
            limit: error["n_ctx"].as_u64().unwrap_or(settings.context_tokens.get().into()),
        };
    }
    match error["code"].as_u64() {
        Some(503) => ApiError::Loading,
        _ if message.starts_with("Failed to parse input") => ApiError::UnusableAnswer,
        // Clients would retry these mistakes of theirs, which the engine reports as its own.
        _ if message.starts_with("Failed to parse") => ApiError::EngineRefused(message),
        Some(400..500) => ApiError::EngineRefused(message),
        _ => ApiError::EngineFailed(message),
    }
}
