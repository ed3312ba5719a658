//! Builds a response, and the events of its stream, from the chunks of a chat completion.
//!
//! ```text
//!   created, in progress ──> for each item: added, part added, deltas, done ──> completed, incomplete or failed
//! ```

use std::time::UNIX_EPOCH;

use serde_json::{Value, json};

use crate::answer::merge;
use crate::error::ApiError;
use crate::ordered_json::Members;

/// The kind of text that an output item receives.
#[derive(Clone, Copy, PartialEq)]
enum ItemKind {
    Message,
    Reasoning,
    /// Reasoning for a client that has asked for a summary, which is the only part that many clients show.
    Summary,
    /// The arguments of the tool call with this index.
    Call(u64),
}

impl ItemKind {
    /// Returns the name of the events with the item's text.
    fn text_events(self) -> &'static str {
        match self {
            Self::Message => "output_text",
            Self::Reasoning => "reasoning_text",
            Self::Summary => "reasoning_summary_text",
            Self::Call(_) => "function_call_arguments",
        }
    }

    /// Returns the item's field that lists its parts, the name of their events, and a part with `text`.
    fn part(self, text: &str) -> Option<(&'static str, &'static str, Value)> {
        Some(match self {
            Self::Message => (
                "content",
                "content_part",
                json!({"type": "output_text", "text": text, "annotations": [], "logprobs": []}),
            ),
            Self::Reasoning => ("content", "content_part", json!({"type": "reasoning_text", "text": text})),
            Self::Summary => {
                ("summary", "reasoning_summary_part", json!({"type": "summary_text", "text": text}))
            }
            Self::Call(_) => return None,
        })
    }
}

/// The item that is being written.
struct OpenItem {
    kind: ItemKind,
    item: Value,
    text: String,
}

pub(crate) struct ResponseBuilder {
    response: Value,
    output: Vec<Value>,
    open: Option<OpenItem>,
    /// The events that have not been returned yet.
    events: Vec<Value>,
    sequence_number: u64,
}

impl ResponseBuilder {
    pub(crate) fn new(model: &str, request: &Members) -> Self {
        let mut response = json!({
            "instructions": null, "max_output_tokens": null, "metadata": {}, "parallel_tool_calls": true, "reasoning": null,
            "temperature": null, "text": {"format": {"type": "text"}}, "tool_choice": "auto", "tools": [], "top_p": null,
        });
        // A response repeats these settings of its request.
        for (name, value) in response.as_object_mut().into_iter().flatten() {
            merge(value, json!(request.get(name)));
        }
        let state = json!({
            "id": new_id("resp"), "object": "response", "created_at": UNIX_EPOCH.elapsed().unwrap_or_default().as_secs(),
            "model": model, "status": "in_progress", "error": null, "incomplete_details": null, "output": [], "usage": null,
            "previous_response_id": null, "store": false, "truncation": "disabled",
        });
        merge(&mut response, state);
        let mut builder =
            Self { response, output: Vec::new(), open: None, events: Vec::new(), sequence_number: 0 };
        for name in ["response.created", "response.in_progress"] {
            builder.emit(name, json!({"response": builder.response}));
        }
        builder
    }

    /// Adds a chunk, and returns the new events.
    pub(crate) fn push(&mut self, chunk: &Value) -> Vec<Value> {
        let (choice, usage) = (&chunk["choices"][0], &chunk["usage"]);
        let delta = &choice["delta"];
        let reasoning = if self.response["reasoning"]["summary"].is_null() {
            ItemKind::Reasoning
        } else {
            ItemKind::Summary
        };
        for (kind, text) in [(reasoning, &delta["reasoning_content"]), (ItemKind::Message, &delta["content"])]
        {
            if let Some(text) = text.as_str().filter(|text| !text.is_empty()) {
                self.write(kind, text, &Value::Null);
            }
        }
        for call in delta["tool_calls"].as_array().into_iter().flatten() {
            let arguments = call["function"]["arguments"].as_str().unwrap_or_default();
            self.write(ItemKind::Call(call["index"].as_u64().unwrap_or(0)), arguments, call);
        }
        if choice["finish_reason"] == "length" {
            self.response["incomplete_details"] = json!({"reason": "max_output_tokens"});
        }
        if usage.is_object() {
            // Clients require the details, which the counts do not distinguish.
            self.response["usage"] = json!({
                "input_tokens": usage["prompt_tokens"], "input_tokens_details": {"cached_tokens": 0, "cache_write_tokens": 0},
                "output_tokens": usage["completion_tokens"], "output_tokens_details": {"reasoning_tokens": 0},
                "total_tokens": usage["total_tokens"],
            });
        }
        std::mem::take(&mut self.events)
    }

    /// Ends the response, and returns the remaining events. The last of them has the whole response.
    pub(crate) fn finish(&mut self, failure: Option<ApiError>) -> Vec<Value> {
        let status = if let Some(failure) = failure {
            // Some clients read the fields of this event, and others its member `error`.
            let mut event = super::rename_field(failure).to_json();
            let error = event["error"].clone();
            self.response["error"] = json!({"code": "server_error", "message": error["message"]});
            merge(&mut event, error);
            self.emit("error", event);
            "failed"
        } else {
            if self.open.is_none() {
                self.write(ItemKind::Message, "", &Value::Null);
            }
            let status =
                if self.response["incomplete_details"].is_null() { "completed" } else { "incomplete" };
            self.close_item(status);
            status
        };
        (self.response["status"], self.response["output"]) = (status.into(), json!(self.output));
        self.emit(&format!("response.{status}"), json!({"response": self.response}));
        std::mem::take(&mut self.events)
    }

    fn write(&mut self, kind: ItemKind, text: &str, call: &Value) {
        let mut open =
            self.open.take_if(|open| open.kind == kind).unwrap_or_else(|| self.open_item(kind, call));
        if !text.is_empty() {
            open.text.push_str(text);
            self.emit_about(&open, kind.text_events(), "delta", json!({"delta": text}));
        }
        self.open = Some(open);
    }

    fn open_item(&mut self, kind: ItemKind, call: &Value) -> OpenItem {
        self.close_item("completed");
        let mut item = match kind {
            ItemKind::Message => {
                json!({"type": "message", "id": new_id("msg"), "role": "assistant", "content": []})
            }
            ItemKind::Reasoning | ItemKind::Summary => {
                json!({"type": "reasoning", "id": new_id("rs"), "summary": [], "content": []})
            }
            ItemKind::Call(_) => json!({
                "type": "function_call", "id": new_id("fc"), "call_id": call["id"], "name": call["function"]["name"], "arguments": "",
            }),
        };
        item["status"] = "in_progress".into();
        self.emit("response.output_item.added", json!({"output_index": self.output.len(), "item": item}));
        let open = OpenItem { kind, item, text: String::new() };
        if let Some((_, name, part)) = kind.part("") {
            self.emit_about(&open, name, "added", json!({"part": part}));
        }
        open
    }

    fn close_item(&mut self, status: &str) {
        let Some(mut open) = self.open.take() else { return };
        if let Some((list, name, part)) = open.kind.part(&open.text) {
            self.emit_about(&open, open.kind.text_events(), "done", json!({"text": open.text}));
            self.emit_about(&open, name, "done", json!({"part": part}));
            open.item[list] = json!([part]);
        } else {
            self.emit_about(
                &open,
                open.kind.text_events(),
                "done",
                json!({"name": open.item["name"], "arguments": open.text}),
            );
            open.item["arguments"] = open.text.into();
        }
        open.item["status"] = status.into();
        self.emit("response.output_item.done", json!({"output_index": self.output.len(), "item": open.item}));
        self.output.push(open.item);
    }

    fn emit_about(&mut self, open: &OpenItem, name: &str, step: &str, mut event: Value) {
        (event["item_id"], event["output_index"]) = (open.item["id"].clone(), self.output.len().into());
        if let Some((list, ..)) = open.kind.part("") {
            event[format!("{list}_index")] = 0.into();
        }
        if name == "output_text" {
            event["logprobs"] = json!([]);
        }
        self.emit(&format!("response.{name}.{step}"), event);
    }

    fn emit(&mut self, name: &str, mut event: Value) {
        (event["type"], event["sequence_number"]) = (name.into(), self.sequence_number.into());
        self.sequence_number += 1;
        self.events.push(event);
    }
}

/// Returns a unique id in OpenAI's style.
fn new_id(prefix: &str) -> String {
    format!("{prefix}_{}", uuid::Uuid::new_v4().simple())
}
