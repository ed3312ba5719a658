//! Turns an answer that a function's schema has constrained into calls of that function.
//!
//! The answer is one object, or a list of them. Each object is the arguments of a call. A small model may repeat a call until its
//! context is full, so the first repetition ends the answer. Only the first call can therefore be passed on while it is being written.

use serde_json::{Value, json};

/// The chat templates of Mistral's models accept only call ids of nine letters or digits.
const ID_LENGTH: usize = 9;

#[derive(Default)]
pub(super) struct ForcedCalls {
    function: String,
    /// The arguments of the complete calls.
    complete: Vec<String>,
    /// The arguments of the call that is being written, and how many of their bytes have been passed on.
    current: String,
    sent: usize,
    pub(super) has_repeated: bool,
    /// The number of open braces.
    depth: usize,
    is_in_string: bool,
    follows_backslash: bool,
}

impl ForcedCalls {
    pub(super) fn new(function: &str) -> Self {
        Self { function: function.to_owned(), ..Self::default() }
    }

    /// Replaces the text in the choice of a chunk.
    pub(super) fn convert(&mut self, choice: &mut Value) {
        let mut calls = Vec::new();
        for character in choice["delta"]["content"].take().as_str().unwrap_or_default().chars() {
            if self.has_repeated || self.depth == 0 && character != '{' {
                continue;
            }
            self.current.push(character);
            self.advance(character);
            if self.depth == 0 {
                self.has_repeated = self.complete.contains(&self.current);
                calls.extend((!self.has_repeated).then(|| self.take_delta()));
                self.complete.push(std::mem::take(&mut self.current));
                self.sent = 0;
            }
        }
        if self.complete.is_empty() && self.sent < self.current.len() {
            calls.push(self.take_delta());
        }
        if !calls.is_empty() {
            choice["delta"]["tool_calls"] = calls.into();
        }
        if self.has_repeated || choice["finish_reason"] == "stop" && !self.complete.is_empty() {
            choice["finish_reason"] = "tool_calls".into();
        }
    }

    /// Returns the part of the current call that has not been passed on yet.
    fn take_delta(&mut self) -> Value {
        let mut call =
            json!({"index": self.complete.len(), "function": {"arguments": self.current[self.sent..]}});
        if self.sent == 0 {
            call["id"] = uuid::Uuid::new_v4().simple().to_string()[..ID_LENGTH].into();
            (call["type"], call["function"]["name"]) = ("function".into(), self.function.as_str().into());
        }
        self.sent = self.current.len();
        call
    }

    fn advance(&mut self, character: char) {
        match character {
            _ if self.follows_backslash => self.follows_backslash = false,
            '\\' => self.follows_backslash = true,
            '"' => self.is_in_string = !self.is_in_string,
            '{' if !self.is_in_string => self.depth += 1,
            '}' if !self.is_in_string => self.depth -= 1,
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn calls_end_at_their_first_repetition_wherever_the_text_is_divided() {
        let arguments = [r#"{"a": {"b": "}\"{\\"}}"#, "{}"];
        let text = format!("[ {0}, {0} ] ", arguments.join(", "));
        for position in 0..text.len() {
            let (mut forced, mut merged) = (ForcedCalls::new("f"), Value::Null);
            for piece in [&text[..position], &text[position..]] {
                let mut choice = json!({"delta": {"content": piece}});
                forced.convert(&mut choice);
                crate::answer::merge(&mut merged, choice);
            }
            let calls = merged["delta"]["tool_calls"].as_array().unwrap();
            assert_eq!(Vec::from_iter(calls.iter().map(|call| &call["function"]["arguments"])), arguments);
        }
    }
}
