//! The status fields that a kind adds to the state and history of every resource.

use std::borrow::Cow;

use serde::Serialize;
use serde_json::{Map, Value, json};

/// Status fields by their JSON names. A later value replaces an earlier one of the same name.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct StatusFields {
    /// Whether the reader may see details for operators.
    pub(crate) for_operator: bool,
    /// A list is cheaper than a map, and most reads only compare it with that of a cached view.
    fields: Vec<(Cow<'static, str>, Value)>,
}

impl StatusFields {
    pub(crate) fn new(for_operator: bool) -> StatusFields {
        StatusFields { for_operator, fields: Vec::new() }
    }

    pub(crate) fn set(&mut self, name: &'static str, value: impl Serialize) {
        self.fields.push((name.into(), json!(value)));
    }

    /// Sets a field that is omitted if it has no value.
    pub(crate) fn set_some(&mut self, name: &'static str, value: Option<impl Serialize>) {
        value.into_iter().for_each(|value| self.set(name, value));
    }

    /// Sets a field that is omitted if it has no items.
    pub(crate) fn set_list(&mut self, name: &'static str, items: impl IntoIterator<Item = impl Serialize>) {
        self.set_some(name, Some(Vec::from_iter(items)).filter(|items| !items.is_empty()));
    }

    /// Sets a field for each member of a struct.
    pub(crate) fn set_members(&mut self, members: impl Serialize) {
        if let Value::Object(members) = json!(members) {
            self.fields.extend(members.into_iter().map(|(name, value)| (name.into(), value)));
        }
    }

    pub(crate) fn into_map(self) -> Map<String, Value> {
        self.fields.into_iter().map(|(name, value)| (name.into_owned(), value)).collect()
    }
}
