//! The fields that constrain the form of an answer: its tools, the choice among them, and its JSON schema.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use super::values::{items, require};
use crate::ordered_json::OrderedJson;

#[derive(Debug, Clone)]
pub(crate) struct Function {
    pub(crate) name: String,
    pub(crate) description: String,
    pub(crate) parameters: OrderedJson,
    /// Whether the client relies on arguments that match `parameters`.
    pub(crate) is_strict: bool,
}

#[derive(Debug, Default, PartialEq)]
pub(crate) enum ToolChoice {
    #[default]
    Auto,
    None,
    Required,
}

#[derive(Debug, Default)]
pub(crate) struct AnswerFormat {
    pub(crate) functions: Vec<Function>,
    pub(crate) choice: ToolChoice,
    pub(crate) allows_parallel_calls: Option<bool>,
    pub(crate) schema: Option<OrderedJson>,
    /// Whether the client has stated that it does not rely on every constraint of the schema.
    pub(crate) is_schema_lenient: bool,
}

impl AnswerFormat {
    pub(super) fn set_tools(&mut self, tools: &OrderedJson) -> Result<(), String> {
        let OrderedJson::List(tools) = tools else { return require(false, "a list") };
        for (index, tool) in tools.iter().enumerate() {
            let function = tool.get("function").filter(|_| tool.scalar("type") == "function");
            let Some((function, name)) =
                function.zip(function.and_then(|function| function.scalar("name").as_str()))
            else {
                return Err(format!(
                    "has a tool at index {index} that is not a function with a name; only functions are supported"
                ));
            };
            let parameters = match function.get("parameters") {
                Some(OrderedJson::Object(schema)) if !schema.is_empty() => {
                    let mut schema = schema.clone();
                    if schema.entry("type".into()).or_insert("object".into()).to_value() != "object" {
                        return Err(format!(
                            "has a tool at index {index} whose `parameters` does not have the type object"
                        ));
                    }
                    OrderedJson::Object(schema)
                }
                Some(OrderedJson::Object(_)) | None => json!({"type": "object", "properties": {}}).into(),
                Some(_) => {
                    return Err(format!(
                        "has a tool at index {index} whose `parameters` is not a JSON schema"
                    ));
                }
            };
            self.functions.push(Function {
                name: name.to_owned(),
                description: function.scalar("description").as_str().unwrap_or_default().to_owned(),
                parameters,
                is_strict: function.scalar("strict") == true,
            });
        }
        Ok(())
    }

    /// Applies `tool_choice`, after the other fields. A choice that names functions removes the others.
    pub(super) fn choose(&mut self, choice: &Value) -> Result<(), String> {
        let (mode, named) = match choice["type"].as_str() {
            Some("function") => {
                self.allows_parallel_calls = Some(false);
                (Some("required"), Some(std::slice::from_ref(choice)))
            }
            Some("allowed_tools") => {
                let allowed = &choice["allowed_tools"];
                (allowed["mode"].as_str(), Some(items(&allowed["tools"])))
            }
            _ => (choice.as_str(), None),
        };
        self.choice = match mode {
            Some("auto") => ToolChoice::Auto,
            Some("none") => ToolChoice::None,
            Some("required") => ToolChoice::Required,
            _ => return require(false, "auto, none, required, or an object that names a function"),
        };
        if let Some(named) = named {
            let mut names: BTreeSet<_> =
                named.iter().map(|tool| tool["function"]["name"].as_str().map(str::to_owned)).collect();
            self.functions.retain(|function| names.remove(&Some(function.name.clone())));
            if !names.is_empty() {
                return Err("names a function that is not in `tools`".into());
            }
        }
        match self.choice {
            ToolChoice::Required if self.functions.is_empty() => Err("needs `tools`".into()),
            _ => Ok(()),
        }
    }

    pub(super) fn set_response_format(&mut self, format: &OrderedJson) -> Result<(), String> {
        let schema = format.get("json_schema").and_then(|wrapper| wrapper.get("schema"));
        self.is_schema_lenient =
            format.get("json_schema").is_some_and(|wrapper| wrapper.scalar("strict") == false);
        self.schema = match (format.scalar("type").as_str(), schema) {
            (Some("text"), _) => None,
            (None, _) if matches!(format, OrderedJson::Object(members) if members.is_empty()) => None,
            (Some("json_schema"), Some(OrderedJson::Object(members))) if !members.is_empty() => {
                schema.cloned()
            }
            // The engine enforces JSON only if it has a schema that is not empty.
            (Some("json_object"), _) | (Some("json_schema"), Some(OrderedJson::Object(_))) => {
                Some(format.get("schema").cloned().unwrap_or_else(|| json!({"type": "object"}).into()))
            }
            (Some("json_schema"), _) => return Err("must have its schema in `json_schema.schema`".into()),
            _ => return require(false, "an object whose `type` is text, json_object or json_schema"),
        };
        Ok(())
    }
}
