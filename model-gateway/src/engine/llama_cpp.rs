//! The differences between llama.cpp and OpenAI's API: its command line, its running counts and its errors.

use std::collections::BTreeMap;
use std::path::Path;

use serde::Deserialize as _;
use serde_json::{Map, Value, json};
use tokio::process::Command;

use super::EngineEvent;
use crate::accounts::TokenCount;
use crate::error::ApiError;
use crate::request::{Field, InferenceRequest, Task};
use crate::settings::EngineSettings;

/// The engine reports progress, and notices a cancellation, only between batches of a prompt.
const BATCH_TOKENS: u64 = 512;

pub(super) fn add_arguments(command: &mut Command, settings: &EngineSettings, socket: &Path) {
    let (context, slots) = (u64::from(settings.context_tokens.get()), u64::from(settings.parallel.get()));
    // The input of an embedding has to fit into one batch.
    let batch = if settings.embeddings { context } else { BATCH_TOKENS };
    command.arg("--model").arg(&settings.model).arg("--host").arg(socket);
    // By default, the cache of earlier prompts grows to 8 GiB, whatever the size of the memory.
    command.args(["--offline", "--no-ui", "--cache-ram", "0", "--log-verbosity", "1", "--no-log-prefix"]);
    // The engine divides its context among the slots.
    for (flag, value) in [
        ("--ctx-size", context * slots),
        ("--parallel", slots),
        ("--batch-size", batch),
        ("--ubatch-size", batch),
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

pub(super) fn body(request: InferenceRequest) -> BTreeMap<String, Field> {
    let mut fields = request.fields;
    // In a completion, the engine ignores a stop sequence that is not in a list.
    if let Some(Field::Checked(stop @ Value::String(_))) = fields.get_mut("stop") {
        *stop = json!([stop]);
    }
    if request.task != Task::Embedding {
        let added = [
            ("max_tokens", json!(request.max_tokens)),
            ("stream", json!(true)),
            ("stream_options", json!({"include_usage": true})),
            // A cancelled request gets no final count. These two report the prompt and the answer as they advance.
            ("return_progress", json!(true)),
            ("timings_per_token", json!(true)),
        ];
        fields.extend(added.map(|(name, value)| (name.to_owned(), Field::Checked(value))));
    }
    fields
}

/// Separates the counts from a chunk. They include cache hits, which would tell one key what another has asked.
pub(super) fn event(
    mut chunk: Map<String, Value>,
    settings: &EngineSettings,
) -> Result<EngineEvent, ApiError> {
    if let Some(failure) = chunk.get("error") {
        return Err(error(failure, settings));
    }
    let count = |value: &Value| value.as_u64().unwrap_or(0);
    if let Some(progress) = chunk.get("prompt_progress") {
        let tokens = TokenCount { prompt_tokens: count(&progress["processed"]), completion_tokens: 0 };
        return Ok(EngineEvent { tokens, chunk: None });
    }
    let [usage, timings] = ["usage", "timings"].map(|name| chunk.remove(name).unwrap_or_default());
    let tokens = TokenCount::deserialize(usage).unwrap_or_else(|_| TokenCount {
        prompt_tokens: count(&timings["cache_n"]) + count(&timings["prompt_n"]),
        completion_tokens: count(&timings["predicted_n"]),
    });
    Ok(EngineEvent {
        tokens,
        chunk: Some(Value::Object(chunk)).filter(|chunk| chunk["choices"][0].is_object()),
    })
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
        Some(400..500) => ApiError::EngineRefused(message),
        _ => ApiError::EngineFailed(message),
    }
}
