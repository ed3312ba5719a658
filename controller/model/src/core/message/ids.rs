//! Sends message ids beside the texts of released types, which programs build and which therefore cannot get another field.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use super::Message;

/// The messages whose texts are in a response.
#[derive(Debug, Default)]
pub struct MessageIds(BTreeSet<Message>);

impl MessageIds {
    /// Returns the text of a message, and remembers its id.
    pub fn text(&mut self, message: Message) -> String {
        self.0.insert(message.clone());
        message.into()
    }

    /// Returns `response` with the id beside each remembered text: `reasonId` beside `reason`, and `warningIds` beside `warnings`.
    pub fn attach(&self, response: impl serde::Serialize) -> Value {
        let mut response = json!(response);
        self.add_to(&mut response);
        response
    }

    fn add_to(&self, value: &mut Value) {
        let id_of = |text: &Value| self.0.get(text.as_str()?)?.id();
        match value {
            _ if self.0.is_empty() => {}
            Value::Array(items) => items.iter_mut().for_each(|item| self.add_to(item)),
            Value::Object(members) => {
                members.values_mut().for_each(|member| self.add_to(member));
                for name in ["blocked", "detail", "message", "reason"] {
                    let id = members.get(name).and_then(id_of);
                    members.extend(id.map(|id| (format!("{name}Id"), json!(id))));
                }
                if let Some(Value::Array(warnings)) = members.get("warnings") {
                    members.insert("warningIds".into(), json!(Vec::from_iter(warnings.iter().map(id_of))));
                }
            }
            _ => {}
        }
    }
}
