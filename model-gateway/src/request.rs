//! Validates a request, and rebuilds it from the fields that are allowed.
//!
//! An engine has many fields of its own, which override limits or multiply the work without showing in its counts. Unknown fields are
//! therefore refused, and not passed on.

mod format;
mod messages;
pub(crate) mod values;

use std::collections::BTreeMap;

use serde_json::value::RawValue;
use serde_json::{Map, Value, json};

use crate::error::ApiError;
use crate::ordered_json::{Members, OrderedJson};
pub(crate) use format::{AnswerFormat, Function, ToolChoice};
use messages::normalise_messages;
use values::{boolean, number, one_of, require, strings};

const MAX_INPUTS: usize = 2048;
const MAX_STOP_SEQUENCES: usize = 16;
const EFFORTS: [&str; 7] = ["none", "minimal", "low", "medium", "high", "xhigh", "max"];

/// The work that a request asks for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Task {
    Chat,
    Completion,
    Embedding,
    Rerank,
}

impl Task {
    pub(crate) fn path(self) -> &'static str {
        match self {
            Self::Chat => "/v1/chat/completions",
            Self::Completion => "/v1/completions",
            Self::Embedding => "/v1/embeddings",
            Self::Rerank => "/v1/rerank",
        }
    }

    fn required_fields(self) -> &'static [&'static str] {
        match self {
            Self::Chat => &["messages"],
            Self::Completion => &["prompt"],
            Self::Embedding => &["input"],
            Self::Rerank => &["query", "documents"],
        }
    }
}

#[derive(Debug)]
pub(crate) struct InferenceRequest {
    pub(crate) task: Task,
    pub(crate) is_streamed: bool,
    /// Whether the client wants its stream to end with the token counts.
    pub(crate) includes_usage: bool,
    /// Whether it wants the counts so far in every chunk, as load generators do.
    pub(crate) includes_running_usage: bool,
    pub(crate) max_tokens: u64,
    pub(crate) top_logprobs: usize,
    pub(crate) format: AnswerFormat,
    pub(crate) reasoning_effort: Option<String>,
    /// All other fields.
    pub(crate) fields: Map<String, Value>,
}

/// Returns the fields of a request body that are not null, if it asks for `model`.
pub(crate) fn read_fields(body: &[u8], model: &str) -> Result<Members, ApiError> {
    let body = body.strip_prefix("\u{feff}".as_bytes()).unwrap_or(body);
    let given: BTreeMap<String, &RawValue> =
        serde_json::from_slice(body).map_err(|error| ApiError::Malformed(error.to_string()))?;
    let mut fields = Members::new();
    for (name, raw) in given {
        // This also limits the nesting of schemas, which the engine reads recursively.
        let value: OrderedJson = serde_json::from_str(raw.get())
            .map_err(|error| ApiError::invalid(&name, format!("is invalid: {error}")))?;
        fields.extend((!value.is_null()).then_some((name, value)));
    }
    match fields.shift_remove("model") {
        Some(OrderedJson::Scalar(name)) if name == model => Ok(fields),
        Some(OrderedJson::Scalar(Value::String(_))) => {
            Err(ApiError::UnknownModel { served: model.to_owned() })
        }
        _ => Err(ApiError::invalid("model", "is required")),
    }
}

impl InferenceRequest {
    pub(crate) fn new(task: Task, mut given: Members, max_tokens: u64) -> Result<Self, ApiError> {
        let mut request = Self {
            task,
            is_streamed: false,
            includes_usage: false,
            includes_running_usage: false,
            max_tokens,
            top_logprobs: 0,
            format: AnswerFormat::default(),
            reasoning_effort: None,
            fields: Map::new(),
        };
        // The choice refers to the tools, so it comes last.
        let choice = given.shift_remove_entry("tool_choice");
        for (name, value) in given.into_iter().chain(choice) {
            request.accept(&name, &value).map_err(|problem| ApiError::invalid(&name, problem))?;
        }
        if request.top_logprobs > 0 {
            request.fields.insert("logprobs".into(), true.into());
        }
        if let Some(missing) = task.required_fields().iter().find(|name| !request.fields.contains_key(**name))
        {
            return Err(ApiError::invalid(missing, "is required"));
        }
        if !request.format.functions.is_empty() && request.fields.contains_key("logprobs") {
            return Err(ApiError::invalid("logprobs", "cannot be combined with `tools`"));
        }
        Ok(request)
    }

    fn set_stream_options(&mut self, options: &Value) -> Result<(), String> {
        for (name, value) in options.as_object().ok_or("must be an object")? {
            match (name.as_str(), value) {
                (_, Value::Null | Value::Bool(false)) => {}
                ("include_usage", Value::Bool(true)) => self.includes_usage = true,
                ("continuous_usage_stats", Value::Bool(true)) => self.includes_running_usage = true,
                _ => return Err("can set only `include_usage` and `continuous_usage_stats` to true".into()),
            }
        }
        Ok(())
    }

    /// Returns advice on an order of messages that many chat templates refuse with an obscure error.
    pub(crate) fn advice_on_messages(&self) -> &'static str {
        self.fields.get("messages").map_or("", messages::advice)
    }

    /// Validates and stores one field. An error continues the sentence "The field ...".
    fn accept(&mut self, name: &str, given: &OrderedJson) -> Result<(), String> {
        use Task::{Chat, Completion, Embedding, Rerank};
        let mut value = given.to_value();
        match (self.task, name) {
            (Rerank, "return_documents" | "truncation") => boolean(&value).map(drop)?,
            _ if neutral_value(name).is_some_and(|neutral| neutral == value) => return Ok(()),
            // Client libraries send these unasked. They have no effect, because nothing is stored.
            (
                _,
                "user" | "metadata" | "store" | "service_tier" | "safety_identifier" | "prompt_cache_key",
            ) => return Ok(()),
            (Chat | Completion, "stream") => return boolean(&value).map(|on| self.is_streamed = on),
            (Chat | Completion, "stream_options") => return self.set_stream_options(&value),
            (Chat | Completion, "max_tokens" | "max_completion_tokens") => {
                self.max_tokens = self.max_tokens.min(value.as_u64().unwrap_or(0));
                return require(self.max_tokens > 0, "a positive integer");
            }
            (Chat | Completion, "n" | "best_of") => {
                return require(value == 1, "1; send a request for each answer");
            }
            (Chat | Completion, "temperature") => number(&value, 0.0..=2.0)?,
            (Chat | Completion, "top_p" | "min_p") => number(&value, 0.0..=1.0)?,
            (Chat | Completion, "frequency_penalty" | "presence_penalty") => number(&value, -2.0..=2.0)?,
            (Chat | Completion, "top_k") => {
                value = value.as_i64().ok_or("must be an integer")?.clamp(0, i32::MAX.into()).into()
            }
            // The engine's seeds have 32 bits.
            (Chat | Completion, "seed") => {
                value = (value.as_i64().ok_or("must be an integer")? & 0xffff_ffff).into()
            }
            (Chat | Completion, "stop") => strings(&value, 0..=MAX_STOP_SEQUENCES)?,
            (Chat, "messages") => normalise_messages(&mut value)?,
            (Chat, "logprobs") => boolean(&value).map(drop)?,
            // More alternatives would take over 100 MB for a long answer.
            (Chat, "top_logprobs") => {
                self.top_logprobs = serde_json::from_value(value).unwrap_or(usize::MAX);
                return require(self.top_logprobs <= 5, "an integer from 0 to 5");
            }
            (Chat, "response_format") => return self.format.set_response_format(given),
            (Chat, "tools") => return self.format.set_tools(given),
            (Chat, "tool_choice") => return self.format.choose(&value),
            (Chat, "parallel_tool_calls") => {
                return boolean(&value).map(|on| self.format.allows_parallel_calls = Some(on));
            }
            (Chat, "reasoning_effort") => {
                self.reasoning_effort = value.as_str().map(str::to_owned);
                return one_of(&value, &EFFORTS);
            }
            (Chat, "chat_template_kwargs") => require(value.is_object(), "an object")?,
            (Embedding, "dimensions") | (Rerank, "top_n" | "max_tokens_per_doc") => {
                require(value.as_u64() > Some(0), "a positive integer")?
            }
            (Embedding, "input") if value[0].is_array() => {
                return require(
                    false,
                    "text, not token ids; with LangChain, set check_embedding_ctx_length=False",
                );
            }
            (Completion, "prompt") => strings(&value, 1..=1)?,
            (Embedding, "input") => strings(&value, 1..=MAX_INPUTS)?,
            (Embedding, "encoding_format") => one_of(&value, &["float", "base64"])?,
            (Rerank, "query") => require(value.as_str() > Some(""), "a string that is not empty")?,
            (Rerank, "documents") => value = document_texts(&value)?,
            _ => return Err(unsupported(name)),
        }
        self.fields.insert(name.to_owned(), value);
        Ok(())
    }
}

/// Returns the documents as plain strings. Clients also send them as objects with a `text`.
fn document_texts(documents: &Value) -> Result<Value, String> {
    let listed = documents.as_array().filter(|all| all.len() <= MAX_INPUTS);
    listed
        .and_then(|all| all.iter().map(|one| one.get("text").unwrap_or(one).as_str()).collect())
        .ok_or_else(|| format!("must be a list of at most {MAX_INPUTS} strings, or objects with a `text`"))
}

/// Returns the value with which a field asks for nothing. Client libraries send such defaults, also of fields that are not supported.
pub(crate) fn neutral_value(name: &str) -> Option<Value> {
    Some(match name {
        "logit_bias" => json!({}),
        "logprobs" | "echo" | "background" => json!(false),
        "suffix" | "stop" => json!(""),
        "top_logprobs" => json!(0),
        "modalities" => json!(["text"]),
        "verbosity" => json!("medium"),
        "truncation" => json!("disabled"),
        _ => return None,
    })
}

pub(crate) fn unsupported(name: &str) -> String {
    match neutral_value(name) {
        Some(neutral) => format!("is supported here only as {neutral}"),
        None => "is not supported here; remove it".to_owned(),
    }
}
