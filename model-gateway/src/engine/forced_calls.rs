//! Turns an answer that a function's schema has constrained into calls of that function.
//!
//! The answer is one object, or a list of them. Each object is the arguments of a call, and is passed on while it is being written.

use serde_json::{Value, json};

/// The chat templates of Mistral's models accept only call ids of nine letters or digits.
const ID_LENGTH: usize = 9;

#[derive(Default)]
pub(super) struct ForcedCalls {
    function: String,
    /// The number of calls that have begun.
    count: usize,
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
            match (self.depth, character) {
                (0, '{') => {
                    let id = uuid::Uuid::new_v4().simple().to_string();
                    let function = json!({"name": self.function, "arguments": ""});
                    calls.push(json!({"index": self.count, "id": id[..ID_LENGTH], "type": "function", "function": function}));
                    self.count += 1;
                }
                (0, _) => continue,
                _ if calls.is_empty() => {
                    calls.push(json!({"index": self.count - 1, "function": {"arguments": ""}}))
                }
                _ => {}
            }
            if let Some(Value::String(arguments)) =
                calls.last_mut().map(|call| &mut call["function"]["arguments"])
            {
                arguments.push(character);
            }
            self.advance(character);
        }
        if !calls.is_empty() {
            choice["delta"]["tool_calls"] = calls.into();
        }
        if choice["finish_reason"] == "stop" && self.count > 0 && self.depth == 0 {
            choice["finish_reason"] = "tool_calls".into();
        }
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
    fn calls_are_the_same_wherever_the_text_is_divided() {
        let arguments = [r#"{"a": {"b": "}\"{\\"}}"#, "{}"];
        let text = format!("[ {} ] ", arguments.join(", "));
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
