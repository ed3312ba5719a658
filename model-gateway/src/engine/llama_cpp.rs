//! The differences between llama.cpp and OpenAI's API: its command line, its running counts and its errors.

use std::path::Path;
use std::time::Duration;

use rempart_api::inference::gateway::{BATCH_TOKENS, CONTEXT_CHECKPOINTS};
use serde::Deserialize as _;
use serde_json::{Map, Value, json};
use tokio::process::Command;

use super::forced_calls::ForcedCalls;
use super::{Engine, EngineEvent, ModelTraits, Slot, format};
use crate::accounts::TokenCount;
use crate::error::ApiError;
use crate::ordered_json::Members;
use crate::request::values::items;
use crate::request::{InferenceRequest, Task};
use crate::settings::EngineSettings;

const IDLE_POLL_INTERVAL: Duration = Duration::from_millis(10);

pub(super) fn batch_tokens(settings: &EngineSettings) -> u64 {
    // The input of an embedding or a ranking has to fit into one batch.
    if settings.task() == Task::Chat { BATCH_TOKENS } else { settings.context_tokens.get().into() }
}

/// Returns the state of all slots. Only the engine's work loop can answer this.
pub(super) async fn slots(engine: &Engine) -> Option<Value> {
    engine.client.get("http://localhost/slots").send().await.ok()?.json().await.ok().filter(Value::is_array)
}

/// Reads lines such as `  Vulkan0: AMD Radeon (24560 MiB, 24000 MiB free)`. BLAS is listed too, but its name has no number.
pub(super) fn gpu_names(listing: &str) -> impl Iterator<Item = String> {
    let names = listing.lines().filter_map(|line| Some(line.strip_prefix("  ")?.split_once(':')?.0));
    names.filter(|name| name.ends_with(|last: char| last.is_ascii_digit())).map(str::to_owned)
}

pub(super) fn add_arguments(
    command: &mut Command,
    settings: &EngineSettings,
    socket: &Path,
    gpus: &[String],
) {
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
    command
        .args(settings.embeddings.then_some("--embeddings"))
        .args(settings.rerank.then_some("--reranking"));
    if !gpus.is_empty() {
        // By default, the engine moves whatever does not fit to the CPU.
        command.args(["--device", &gpus.join(","), "--n-gpu-layers", "all", "--fit", "off"]);
    }
    if let Some(pooling) = &settings.pooling {
        command.args(["--pooling", pooling]);
    }
    if let Some(threads) = settings.threads {
        command.arg("--threads").arg(threads.to_string());
    }
}

pub(super) async fn traits(engine: &Engine) -> Result<ModelTraits, ApiError> {
    let response = engine.client.get("http://localhost/props").send().await?;
    let properties: Value = response.error_for_status()?.json().await?;
    let context = properties["default_generation_settings"]["n_ctx"].as_u64().unwrap_or(u64::MAX);
    Ok(ModelTraits {
        context_tokens: context.min(engine.settings.context_tokens.get().into()),
        calls_tools: properties["chat_template_caps"]["supports_tool_calls"] != false,
        calls_tools_in_parallel: properties["chat_template_caps"]["supports_parallel_tool_calls"] == true,
        enforces_schemas: engine.settings.task() == Task::Chat && enforces_schemas(engine).await,
        chat_template: properties["chat_template"].as_str().unwrap_or_default().into(),
        ..ModelTraits::default()
    })
}

/// Returns whether `response_format` has an effect, which it lacks with some chat templates. Only in that case does the engine fall back
/// on its own field `json_schema`, so an invalid value there tells the two cases apart.
async fn enforces_schemas(engine: &Engine) -> bool {
    let request = json!({
        "messages": [{"role": "user", "content": "a"}], "max_tokens": 1, "json_schema": {"type": "invalid"},
        "response_format": {"type": "json_schema", "json_schema": {"schema": {"type": "object"}}},
    });
    !matches!(engine.post(Task::Chat.path(), &request).await, Err(ApiError::EngineRefused(_)))
}

/// Passes the effort to the chat template. If that has no levels, the effort limits the length of the reasoning instead.
fn add_reasoning_effort(fields: &mut Map<String, Value>, effort: &str, template: &str) {
    // All templates with levels know low, medium and high. Those that know another one name it.
    let level = match effort {
        _ if ['"', '\''].iter().any(|quote| template.contains(&format!("{quote}{effort}{quote}"))) => effort,
        "none" | "minimal" => "low",
        "xhigh" | "max" => "high",
        common => common,
    };
    if let Value::Object(variables) = fields.entry("chat_template_kwargs").or_insert(json!({})) {
        variables.entry("enable_thinking").or_insert(json!(effort != "none"));
        variables.entry("reasoning_effort").or_insert(json!(level));
    }
    let budget = match effort {
        // This is for models that always reason. The end of the prompt counts too, and the engine can crash if that exhausts the budget.
        "none" => 16,
        _ if template.contains("reasoning_effort") => return,
        "minimal" => 128,
        "low" => 1024,
        "medium" => 4096,
        _ => return,
    };
    fields.insert("thinking_budget_tokens".into(), budget.into());
}

/// Returns the engine's request, and the reader of its answer.
pub(super) fn prepare(
    request: InferenceRequest,
    slot: &Slot<'_>,
    traits: &ModelTraits,
) -> Result<(Members, EventReader), ApiError> {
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
    if let Some(stop) = fields.get("stop") {
        added.push(("stop", json!(items(stop))));
    }
    // The engine computes 20 alternatives by default, and no probability at all for none.
    if fields.contains_key("logprobs") {
        added.push(("top_logprobs", json!(request.top_logprobs.max(1))));
    }
    if let Some(effort) = &request.reasoning_effort {
        add_reasoning_effort(&mut fields, effort, &traits.chat_template);
    }
    fields.extend(added.into_iter().map(|(name, value)| (name.to_owned(), value)));
    let mut body = fields.into_iter().map(|(name, value)| (name, value.into())).collect();
    let forced_calls = format::add_format(&mut body, request.format, traits)?;
    Ok((body, EventReader { top_logprobs: request.top_logprobs, forced_calls, stale_count: None }))
}

/// The reader of one answer's events.
pub(super) struct EventReader {
    top_logprobs: usize,
    forced_calls: Option<ForcedCalls>,
    /// The count of the slot's previous answer, which the engine shows until it has read the whole prompt.
    stale_count: Option<u64>,
}

impl EventReader {
    /// Returns whether the answer is complete, although the engine would go on.
    pub(super) fn has_ended_early(&self) -> bool {
        self.forced_calls.as_ref().is_some_and(|calls| calls.has_repeated)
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
        if let Some((calls, choice)) = self.forced_calls.as_mut().zip(chunk.pointer_mut("/choices/0")) {
            calls.convert(choice);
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
        _ if message.starts_with("Failed to parse input")
            || message.contains("does not match the expected") =>
        {
            ApiError::UnusableAnswer
        }
        Some(400..500) => ApiError::EngineRefused(message),
        _ => ApiError::EngineFailed(message),
    }
}
