//! Assembles the chunks of a stream into one response.
//!
//! The engine streams even if the client does not. Otherwise, it would report no count for a request that its client has abandoned.

use serde_json::{Value, json};

use crate::request::Task;

/// The fields whose text arrives in pieces. For every other field, the last value counts.
const TEXT_FIELDS: [&str; 4] = ["content", "reasoning_content", "text", "arguments"];

/// Adds a chunk to the answer so far.
pub(crate) fn merge(answer: &mut Value, chunk: Value) {
    match (answer, chunk) {
        (_, Value::Null) => {}
        (Value::Object(known), Value::Object(fields)) => {
            for (name, value) in fields {
                let is_text = TEXT_FIELDS.contains(&name.as_str());
                match (known.entry(name).or_insert(Value::Null), value) {
                    (Value::String(text), Value::String(piece)) if is_text => text.push_str(&piece),
                    (known, value) => merge(known, value),
                }
            }
        }
        (Value::Array(known), Value::Array(items)) => {
            for item in items {
                // Choices and tool calls are continued under their index. Log probabilities have none, and are appended.
                match item
                    .get("index")
                    .and_then(|index| known.iter_mut().find(|earlier| earlier["index"] == *index))
                {
                    Some(earlier) => merge(earlier, item),
                    None => known.push(item),
                }
            }
        }
        (known, value) => *known = value,
    }
}

/// Gives the merged chunks the form of a response that is not streamed.
pub(crate) fn finish(task: Task, mut answer: Value) -> Value {
    if task == Task::Chat
        && let Some(Value::Object(choice)) = answer.pointer_mut("/choices/0")
    {
        let mut message = json!({"role": "assistant", "content": null});
        merge(&mut message, choice.remove("delta").unwrap_or_default());
        if let Some(Value::Array(calls)) = message.get_mut("tool_calls") {
            calls.iter_mut().filter_map(Value::as_object_mut).for_each(|call| drop(call.remove("index")));
        } else if message["content"].is_null() {
            message["content"] = "".into();
        }
        choice.insert("message".into(), message);
        answer["object"] = "chat.completion".into();
    }
    answer
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn interleaved_tool_calls_are_put_together() {
        let mut answer = Value::Null;
        for call in [
            json!({"index": 0, "id": "a", "function": {"name": "f", "arguments": "{"}}),
            json!({"index": 1, "id": "b", "function": {"name": "g", "arguments": "["}}),
            json!({"index": 0, "function": {"arguments": "}"}}),
            json!({"index": 1, "id": "b", "function": {"arguments": "]"}}),
        ] {
            merge(&mut answer, json!({"choices": [{"index": 0, "delta": {"tool_calls": [call]}}]}));
        }
        let calls = json!([
            {"id": "a", "function": {"name": "f", "arguments": "{}"}},
            {"id": "b", "function": {"name": "g", "arguments": "[]"}},
        ]);
        let message = json!({"role": "assistant", "content": null, "tool_calls": calls});
        assert_eq!(finish(Task::Chat, answer)["choices"], json!([{"index": 0, "message": message}]));
    }
}
