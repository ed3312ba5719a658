//! Translates the `input` of a response into chat messages.
//!
//! The reasoning, text and calls of one turn are separate items there, and one message here.

use serde_json::{Value, json};

use super::NOT_STORED;
use crate::answer::merge;
use crate::request::values::items;

pub(super) fn add_messages(messages: &mut Vec<Value>, input: &Value) -> Result<(), String> {
    for (index, item) in items(input).iter().enumerate() {
        let message =
            to_message(item).map_err(|problem| format!("has an item at index {index} that {problem}"))?;
        match messages.last_mut().filter(|last| last["role"] == "assistant" && message["role"] == "assistant")
        {
            Some(turn) => merge(turn, message),
            None => messages.push(message),
        }
    }
    Ok(())
}

fn to_message(item: &Value) -> Result<Value, &'static str> {
    Ok(match item["type"].as_str() {
        None if item.is_string() => json!({"role": "user", "content": item}),
        None | Some("item_reference") if item["role"].is_null() && item["id"].is_string() => {
            return Err(NOT_STORED);
        }
        None | Some("message") => json!({"role": item["role"], "content": text(&item["content"])?}),
        Some("reasoning") => {
            let parts = if item["content"][0].is_null() { &item["summary"] } else { &item["content"] };
            json!({"role": "assistant", "content": "", "reasoning_content": text(parts).unwrap_or_default()})
        }
        Some("function_call") => {
            let function = json!({"name": item["name"], "arguments": item["arguments"]});
            json!({"role": "assistant", "tool_calls": [{"id": item["call_id"], "type": "function", "function": function}]})
        }
        Some("function_call_output") => {
            json!({"role": "tool", "tool_call_id": item["call_id"], "content": text(&item["output"])?})
        }
        Some(_) => return Err("is not a message, reasoning, a function call or its output"),
    })
}

fn text(content: &Value) -> Result<String, &'static str> {
    let parts = items(content)
        .iter()
        .map(|part| part.as_str().or(part["text"].as_str()).or(part["refusal"].as_str()));
    Ok(parts.collect::<Option<Vec<_>>>().ok_or("has no content, or content that is not text")?.join("\n"))
}
