//! Validates the messages of a chat, and removes the peculiarities of clients that chat templates reject.

use serde_json::{Map, Value, json};

use super::values::{items, one_of};

const ROLES: [&str; 5] = ["system", "developer", "user", "assistant", "tool"];
const MESSAGE_FIELDS: [&str; 6] =
    ["role", "content", "name", "reasoning_content", "tool_calls", "tool_call_id"];

pub(super) fn normalise_messages(messages: &mut Value) -> Result<(), String> {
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
        for call in message["tool_calls"].as_array_mut().into_iter().flatten() {
            // Clients send a call without arguments back with an empty text, which is not JSON.
            if call["function"]["arguments"] == "" {
                call["function"]["arguments"] = "{}".into();
            }
        }
        // Clients send earlier answers back together with fields of their own.
        let fields = MESSAGE_FIELDS.map(|field| (field.to_owned(), message[field].take()));
        *message = fields.into_iter().filter(|(_, value)| !value.is_null()).collect::<Map<_, _>>().into();
    }
    join_instructions(messages);
    Ok(())
}

/// Joins the leading system messages. Agent frameworks send several, and many templates allow only one.
fn join_instructions(messages: &mut Vec<Value>) {
    let count = messages.iter().take_while(|message| is_instruction(message)).count();
    if count > 1 {
        let parts = messages[..count].iter().flat_map(|message| items(&message["content"]));
        let texts: Vec<&str> = parts.filter_map(|part| part.as_str().or(part["text"].as_str())).collect();
        let joined = json!({"role": "system", "content": texts.join("\n\n")});
        messages.splice(..count, [joined]);
    }
}

fn is_instruction(message: &Value) -> bool {
    matches!(message["role"].as_str(), Some("system" | "developer"))
}

pub(super) fn advice(messages: &Value) -> &'static str {
    match items(messages) {
        [_, later @ ..] if later.iter().any(is_instruction) => {
            "\nSome models accept system and developer messages only at the start; try moving them there."
        }
        [.., last] if last["role"] == "assistant" => {
            "\nThe model continues a final assistant message, which tools, schemas and reasoning can prevent; try ending with a user message."
        }
        _ => "",
    }
}
