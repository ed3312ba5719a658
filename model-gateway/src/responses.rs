//! The Responses API, as a translation of its requests into chat completions.
//!
//! The engine has this route too, but it ignores `text.format`, and reports neither running counts nor a truncated answer.
//!
//! Deliberately absent: stored responses and conversations, and tools that the server runs.

mod events;
mod input;

use serde_json::{Value, json};

use crate::error::ApiError;
use crate::ordered_json::{Members, OrderedJson};
use crate::request::values::{items, one_of, require};
use crate::request::{InferenceRequest, Task, neutral_value, unsupported};
pub(crate) use events::ResponseBuilder;

const NOT_STORED: &str = "refers to stored data, but this endpoint stores nothing; set `store` to false, and send the whole conversation as `input`";

/// The fields of a chat completion that have another name here.
const RENAMED: [(&str, &str); 4] = [
    ("messages", "input"),
    ("max_tokens", "max_output_tokens"),
    ("response_format", "text.format"),
    ("reasoning_effort", "reasoning.effort"),
];

pub(crate) fn to_chat(mut given: Members, max_tokens: u64) -> Result<InferenceRequest, ApiError> {
    let mut messages = match given.shift_remove("instructions") {
        Some(OrderedJson::Scalar(Value::String(text))) => vec![json!({"role": "system", "content": text})],
        Some(_) => return Err(ApiError::invalid("instructions", "must be text")),
        None => Vec::new(),
    };
    if let Some(input) = given.shift_remove("input") {
        input::add_messages(&mut messages, &input.to_value())
            .map_err(|problem| ApiError::invalid("input", problem))?;
    }
    let mut chat = Members::from([("messages".to_owned(), messages.into())]);
    for (name, value) in given {
        translate(&mut chat, &name, value)?;
    }
    Ok(InferenceRequest { includes_usage: true, ..InferenceRequest::new(Task::Chat, chat, max_tokens)? })
}

/// Makes an error about a chat completion name the field that the client has sent.
pub(crate) fn rename_field(mut error: ApiError) -> ApiError {
    if let ApiError::InvalidField { field, .. } = &mut error
        && let Some((_, own)) = RENAMED.iter().find(|(of_chat, _)| of_chat == field)
    {
        *field = (*own).to_owned();
    }
    error
}

fn translate(chat: &mut Members, name: &str, given: OrderedJson) -> Result<(), ApiError> {
    let (value, invalid) = (given.to_value(), |problem: String| ApiError::invalid(name, problem));
    let last_name = name.rsplit('.').next().unwrap_or(name);
    let translated = match (name, given) {
        _ if value.is_null() || neutral_value(last_name).is_some_and(|neutral| neutral == value) => {
            return Ok(());
        }
        ("text" | "reasoning", OrderedJson::Object(members)) => {
            return members
                .into_iter()
                .try_for_each(|(member, value)| translate(chat, &format!("{name}.{member}"), value));
        }
        ("text" | "reasoning", _) => return require(false, "an object").map_err(invalid),
        ("text.format", _) if value["type"] == "json_schema" && !value["schema"].is_object() => {
            return Err(invalid("must have its schema in `schema`".into()));
        }
        ("text.format", format) => nested(format),
        ("tools", OrderedJson::List(tools)) => OrderedJson::List(tools.into_iter().map(nested).collect()),
        ("tool_choice", _) if value["type"] == "allowed_tools" => {
            let tools = items(&value["tools"]).iter().map(|tool| nested(tool.clone().into()));
            json!({"type": "allowed_tools", "allowed_tools": {"mode": value["mode"], "tools": Vec::from_iter(tools)}}).into()
        }
        ("tool_choice", choice) => nested(choice),
        ("reasoning.summary", _) => return one_of(&value, &["auto", "concise", "detailed"]).map_err(invalid),
        // Clients ask for this to carry reasoning over to their next request. It is returned as plain text, which serves as well.
        ("include", _) => {
            return items(&value)
                .iter()
                .try_for_each(|item| one_of(item, &["reasoning.encrypted_content"]))
                .map_err(invalid);
        }
        ("previous_response_id" | "conversation" | "prompt", _) => return Err(invalid(NOT_STORED.into())),
        ("text.verbosity" | "top_logprobs" | "logprobs", _) => return Err(invalid(unsupported(last_name))),
        (_, other) => match RENAMED.iter().find(|(of_chat, _)| *of_chat == name) {
            Some((_, own)) => {
                return Err(ApiError::invalid(
                    own,
                    format!("takes the place of `{name}` in the Responses API"),
                ));
            }
            None => other,
        },
    };
    let renamed = RENAMED.iter().find(|(_, own)| *own == name);
    chat.insert(renamed.map_or(name, |(of_chat, _)| of_chat).to_owned(), translated);
    Ok(())
}

/// Moves the members of an object under the name of its type, where a chat completion has them.
fn nested(flat: OrderedJson) -> OrderedJson {
    let Some(kind) = flat.scalar("type").as_str().map(str::to_owned) else { return flat };
    OrderedJson::object([("type", kind.as_str().into()), (&kind, flat)])
}
