//! Asks llama.cpp for the form of an answer in a way that it does not ignore, or refuses the request.

use serde_json::{Value, json};

use super::ModelTraits;
use super::forced_calls::ForcedCalls;
use super::schema::{SchemaAdapter, list_of};
use crate::error::ApiError;
use crate::ordered_json::{Members, OrderedJson};
use crate::request::{AnswerFormat, Function, ToolChoice};

/// Adds the fields for `format` to the engine's request. Returns the reader of the answer, if that has to become tool calls.
pub(super) fn add_format(
    body: &mut Members,
    mut format: AnswerFormat,
    traits: &ModelTraits,
) -> Result<Option<ForcedCalls>, ApiError> {
    let mut adapter = SchemaAdapter::default();
    // The engine reads the definitions even of a tool that it only shows to the model.
    for function in &mut format.functions {
        adapter.adapt(
            "tools",
            &mut function.parameters,
            function.is_strict && format.choice != ToolChoice::None,
        )?;
    }
    let mut forced = None;
    let (choice, schema) = match (&format.choice, &format.functions[..]) {
        // With `required`, the engine lets the model write any amount of text first. A schema leaves it no such choice.
        (ToolChoice::Required, [only]) if traits.enforces_schemas => {
            if !traits.calls_tools {
                describe(body, only);
            }
            let schema = only.parameters.clone();
            forced = Some(ForcedCalls::new(&only.name));
            let is_list = traits.calls_tools_in_parallel && format.allows_parallel_calls != Some(false);
            ("none", Some(if is_list { list_of(schema) } else { schema }))
        }
        (ToolChoice::Required, _) if !traits.calls_tools => {
            let problem = "must name one function, because the model's chat template does not support tools";
            return Err(ApiError::invalid("tool_choice", problem));
        }
        (ToolChoice::None, _) | (_, []) => {
            format
                .schema
                .iter_mut()
                .try_for_each(|schema| adapter.adapt("response_format", schema, !format.is_schema_lenient))?;
            ("none", format.schema)
        }
        (ToolChoice::Auto, _) if format.schema.is_some() => {
            let problem = "would keep the model from calling any of `tools`; make the final answer a tool too, or set `tool_choice` to none";
            return Err(ApiError::invalid("response_format", problem));
        }
        (choice, _) => (if *choice == ToolChoice::Required { "required" } else { "auto" }, None),
    };
    if !format.functions.is_empty() {
        body.insert("tools".into(), OrderedJson::List(format.functions.into_iter().map(tool).collect()));
        body.insert("tool_choice".into(), choice.into());
        body.extend(format.allows_parallel_calls.map(|on| ("parallel_tool_calls".into(), on.into())));
    }
    if let Some(schema) = schema {
        if !traits.enforces_schemas {
            return Err(ApiError::invalid(
                "response_format",
                "cannot be enforced with this model's chat template; use a required tool instead",
            ));
        }
        let wrapper = OrderedJson::object([("schema", schema)]);
        body.insert(
            "response_format".into(),
            OrderedJson::object([("type", "json_schema".into()), ("json_schema", wrapper)]),
        );
    }
    Ok(forced)
}

fn tool(Function { name, description, parameters, .. }: Function) -> OrderedJson {
    let function = [("name", name.into()), ("description", description.into()), ("parameters", parameters)];
    OrderedJson::object([("type", "function".into()), ("function", OrderedJson::object(function))])
}

/// Shows a function to a model whose chat template omits tools, at the end of the last message.
fn describe(body: &mut Members, function: &Function) {
    let Some(OrderedJson::List(messages)) = body.get_mut("messages") else { return };
    let Some(OrderedJson::Object(last)) = messages.last_mut() else { return };
    let Function { name, description, parameters, .. } = function;
    let schema = serde_json::to_string(parameters).unwrap_or_default();
    let note =
        format!("\n\nAnswer in JSON with the arguments for the function {name}. {description}\n{schema}");
    match last.get_mut("content") {
        Some(OrderedJson::Scalar(Value::String(text))) => text.push_str(&note),
        Some(OrderedJson::List(parts)) => parts.push(json!({"type": "text", "text": note}).into()),
        _ => {}
    }
}
