//! Validates a request, and rebuilds it from the fields that are allowed.
//!
//! An engine has many fields of its own, which override limits or multiply the work without showing in its counts. Unknown fields are
//! therefore refused, and not passed on.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use serde::Serialize;
use serde_json::value::RawValue;
use serde_json::{Map, Value, json};

use crate::error::ApiError;

const MAX_INPUTS: usize = 2048;
const MAX_STOP_SEQUENCES: usize = 16;
const ROLES: [&str; 5] = ["system", "developer", "user", "assistant", "tool"];
const MESSAGE_FIELDS: [&str; 6] =
    ["role", "content", "name", "reasoning_content", "tool_calls", "tool_call_id"];

/// The work that a request asks for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Task {
    Chat,
    Completion,
    Embedding,
}

impl Task {
    pub(crate) fn path(self) -> &'static str {
        match self {
            Self::Chat => "/v1/chat/completions",
            Self::Completion => "/v1/completions",
            Self::Embedding => "/v1/embeddings",
        }
    }

    fn required_field(self) -> &'static str {
        match self {
            Self::Chat => "messages",
            Self::Completion => "prompt",
            Self::Embedding => "input",
        }
    }
}

/// The value of a field for the engine.
#[derive(Debug, Serialize)]
#[serde(untagged)]
pub(crate) enum Field {
    Checked(Value),
    /// A value with JSON schemas, as it was written. Parsing would sort their properties, and the model follows their order.
    Verbatim(Box<RawValue>),
}

#[derive(Debug)]
pub(crate) struct InferenceRequest {
    pub(crate) task: Task,
    pub(crate) is_streamed: bool,
    /// Whether the client wants its stream to end with the token counts.
    pub(crate) includes_usage: bool,
    pub(crate) max_tokens: u64,
    pub(crate) top_logprobs: usize,
    /// All other fields.
    pub(crate) fields: BTreeMap<String, Field>,
}

impl InferenceRequest {
    pub(crate) fn parse(task: Task, body: &[u8], model: &str, max_tokens: u64) -> Result<Self, ApiError> {
        let body = body.strip_prefix("\u{feff}".as_bytes()).unwrap_or(body);
        let malformed = |error: serde_json::Error| ApiError::Malformed(error.to_string());
        let given: BTreeMap<String, &RawValue> = serde_json::from_slice(body).map_err(malformed)?;
        let invalid = |field: &str, problem: &str| ApiError::InvalidField {
            field: field.into(),
            problem: problem.into(),
        };
        let named = given.get("model").and_then(|raw| serde_json::from_str::<String>(raw.get()).ok());
        if named.ok_or_else(|| invalid("model", "is required"))? != model {
            return Err(ApiError::UnknownModel { served: model.to_owned() });
        }
        let mut request = Self {
            task,
            is_streamed: false,
            includes_usage: false,
            max_tokens,
            top_logprobs: 0,
            fields: BTreeMap::new(),
        };
        for (field, raw) in given {
            request.accept(&field, raw).map_err(|problem| ApiError::InvalidField { field, problem })?;
        }
        let has = |field: &str| request.fields.contains_key(field);
        if !has(task.required_field()) {
            return Err(invalid(task.required_field(), "is required"));
        }
        if has("tools") && has("logprobs") {
            return Err(invalid("logprobs", "cannot be combined with `tools`"));
        }
        if !has("tools")
            && matches!(request.fields.get("tool_choice"), Some(Field::Checked(choice)) if choice == "required")
        {
            return Err(invalid("tool_choice", "needs `tools`"));
        }
        Ok(request)
    }

    /// Validates and stores one field. An error continues the sentence "The field ...".
    fn accept(&mut self, name: &str, raw: &RawValue) -> Result<(), String> {
        use Task::{Chat, Completion, Embedding};
        // This also limits the nesting of verbatim fields, which the engine reads recursively.
        let mut value: Value =
            serde_json::from_str(raw.get()).map_err(|error| format!("is invalid: {error}"))?;
        match (self.task, name) {
            _ if value.is_null() => return Ok(()),
            // Client libraries send these unasked. They have no effect, because nothing is stored.
            (
                _,
                "model" | "user" | "metadata" | "store" | "service_tier" | "safety_identifier"
                | "prompt_cache_key",
            ) => return Ok(()),
            (Chat | Completion, "stream") => return boolean(&value).map(|on| self.is_streamed = on),
            (Chat | Completion, "stream_options") => {
                self.includes_usage = value["include_usage"] == true;
                return require(value.is_object(), "an object");
            }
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
            (Chat | Completion, "seed" | "top_k") => require(value.is_i64(), "an integer")?,
            (Chat | Completion, "stop") => strings(&value, 0..=MAX_STOP_SEQUENCES)?,
            (Chat, "messages") => check_messages(&mut value)?,
            (Chat, "logprobs") if value == false => return Ok(()),
            (Chat, "logprobs" | "parallel_tool_calls") => boolean(&value).map(drop)?,
            // More alternatives would take over 100 MB for a long answer.
            (Chat, "top_logprobs") => {
                self.top_logprobs = serde_json::from_value(value).unwrap_or(usize::MAX);
                return require(self.top_logprobs <= 5, "an integer from 0 to 5");
            }
            // The engine enforces JSON only if it has a schema.
            (Chat, "response_format") if value["type"] == "json_object" => {
                value = json!({"type": "json_schema", "json_schema": {"schema": {"type": "object"}}});
            }
            (Chat, "response_format")
                if value["type"] == "json_schema" && !value["json_schema"]["schema"].is_object() =>
            {
                return Err("must have its schema in `json_schema.schema`".into());
            }
            // The engine would silently ignore the choice of one named function.
            (Chat, "tool_choice") => one_of(&value, &["auto", "none", "required"]).map_err(|problem| {
                format!("{problem}; to force a function, list only that one in `tools`")
            })?,
            (Chat, "tools" | "response_format") => {
                self.fields.insert(name.to_owned(), Field::Verbatim(raw.to_owned()));
                return if name == "tools" {
                    require(value.is_array(), "a list")
                } else {
                    require(value.is_object(), "an object")
                };
            }
            (Completion, "prompt") => strings(&value, 1..=1)?,
            (Embedding, "input") => strings(&value, 1..=MAX_INPUTS)?,
            (Embedding, "encoding_format") => one_of(&value, &["float", "base64"])?,
            _ => return Err("is not supported here; remove it".into()),
        }
        self.fields.insert(name.to_owned(), Field::Checked(value));
        Ok(())
    }
}

/// Returns the items of a list, or else the value as the only item.
pub(crate) fn items(value: &Value) -> &[Value] {
    value.as_array().map_or(std::slice::from_ref(value), Vec::as_slice)
}

fn require(holds: bool, expected: &str) -> Result<(), String> {
    holds.then_some(()).ok_or_else(|| format!("must be {expected}"))
}

fn boolean(value: &Value) -> Result<bool, String> {
    value.as_bool().ok_or_else(|| "must be true or false".into())
}

fn number(value: &Value, range: RangeInclusive<f64>) -> Result<(), String> {
    let holds = value.as_f64().is_some_and(|number| range.contains(&number));
    require(holds, &format!("a number from {} to {}", range.start(), range.end()))
}

fn one_of(value: &Value, choices: &[&str]) -> Result<(), String> {
    require(choices.iter().any(|choice| value == choice), &format!("one of {}", choices.join(", ")))
}

/// Accepts a string or a list of them. Token ids are refused, because clients compute them with another model's vocabulary.
fn strings(value: &Value, count: RangeInclusive<usize>) -> Result<(), String> {
    let items = items(value);
    require(items.iter().all(Value::is_string), "text, not token ids or objects")?;
    if items.len() < *count.start() || items.iter().any(|item| item == "") {
        return Err("must not be empty or contain an empty string".into());
    }
    require(items.len() <= *count.end(), &format!("a string, or a list of at most {}", count.end()))
}

fn check_messages(messages: &mut Value) -> Result<(), String> {
    let messages = messages
        .as_array_mut()
        .filter(|list| !list.is_empty())
        .ok_or("must be a list of at least one message")?;
    for (index, message) in messages.iter_mut().enumerate() {
        one_of(&message["role"], &ROLES)
            .map_err(|problem| format!("has a message at index {index} whose role {problem}"))?;
        let is_text = match &message["content"] {
            // Other parts can name a URL or a file, which the engine would open.
            Value::Array(parts) => {
                parts.iter().all(|part| part["type"] == "text" && part["text"].is_string())
            }
            Value::Null => message["tool_calls"].is_array(),
            content => content.is_string(),
        };
        if !is_text {
            return Err(format!("has a message at index {index} whose content is missing or is not text"));
        }
        // Clients send earlier answers back together with fields of their own.
        let fields = MESSAGE_FIELDS.map(|field| (field.to_owned(), message[field].take()));
        *message = fields.into_iter().filter(|(_, value)| !value.is_null()).collect::<Map<_, _>>().into();
    }
    Ok(())
}
