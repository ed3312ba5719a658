//! Prepares a request's tools and schemas for llama.cpp, which would otherwise ignore some of them without an error.

use serde_json::{Value, json};

use super::ModelTraits;
use super::forced_calls::ForcedCalls;
use super::pattern::{self, MAX_REPETITIONS};
use crate::error::ApiError;
use crate::ordered_json::{Members, OrderedJson};
use crate::request::{AnswerFormat, Function, ToolChoice};

/// The size of all rewritten patterns of a request. A class such as `\p{L}` grows a thousandfold.
const MAX_PATTERNS_BYTES: usize = 256 << 10;

/// Adds the fields for `format` to the engine's request. Returns the reader of the answer, if that has to become tool calls.
pub(super) fn add_format(
    body: &mut Members,
    mut format: AnswerFormat,
    traits: ModelTraits,
) -> Result<Option<ForcedCalls>, ApiError> {
    let mut adapter = SchemaAdapter { pattern_bytes: 0 };
    let mut forced = None;
    let (choice, schema) = match (&format.choice, &mut format.functions[..]) {
        // With `required`, the engine lets the model write any amount of text first. A schema leaves it no such choice.
        (ToolChoice::Required, [only]) => {
            let mut schema = only.parameters.clone();
            adapter.adapt("tools", &mut schema, only.is_strict)?;
            forced = Some(ForcedCalls::new(&only.name));
            ("none", Some(if format.allows_parallel_calls == Some(false) { schema } else { list_of(schema) }))
        }
        (ToolChoice::Required, _) if !traits.calls_tools => {
            let problem = "must name one function, because the model's chat template does not support tools";
            return Err(ApiError::invalid("tool_choice", problem));
        }
        (ToolChoice::None, _) | (_, []) => {
            format.schema.iter_mut().try_for_each(|schema| adapter.adapt("response_format", schema, true))?;
            ("none", format.schema)
        }
        (ToolChoice::Auto, _) if format.schema.is_some() => {
            let problem = "would keep the model from calling any of `tools`; make the final answer a tool too, or set `tool_choice` to none";
            return Err(ApiError::invalid("response_format", problem));
        }
        (choice, functions) => {
            for function in functions {
                adapter.adapt("tools", &mut function.parameters, function.is_strict)?;
            }
            (if *choice == ToolChoice::Required { "required" } else { "auto" }, None)
        }
    };
    if !format.functions.is_empty() {
        body.insert("tools".into(), OrderedJson::List(format.functions.into_iter().map(tool).collect()));
        body.insert("tool_choice".into(), choice.into());
        body.extend(format.allows_parallel_calls.map(|on| ("parallel_tool_calls".into(), on.into())));
    }
    if let Some(schema) = schema {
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

/// Returns the schema of a list with at least one item.
fn list_of(mut item: OrderedJson) -> OrderedJson {
    for_each_schema(&mut item, &mut |keywords| {
        if let Some(OrderedJson::Scalar(Value::String(target))) = keywords.get_mut("$ref") {
            *target = target.replacen('#', "#/items", 1);
        }
    });
    OrderedJson::object([("type", "array".into()), ("minItems", 1.into()), ("items", item)])
}

/// Visits a schema and those in it, but not its constants, which may look like schemas.
fn for_each_schema(schema: &mut OrderedJson, visit: &mut impl FnMut(&mut Members)) {
    let OrderedJson::Object(keywords) = schema else { return };
    visit(keywords);
    for (keyword, value) in keywords {
        match (keyword.as_str(), value) {
            ("properties" | "$defs" | "definitions", OrderedJson::Object(named)) => {
                named.values_mut().for_each(|inner| for_each_schema(inner, visit));
            }
            ("anyOf" | "oneOf" | "allOf" | "items" | "prefixItems", OrderedJson::List(listed)) => {
                listed.iter_mut().for_each(|inner| for_each_schema(inner, visit));
            }
            ("items" | "additionalProperties", inner) => for_each_schema(inner, visit),
            _ => {}
        }
    }
}

struct SchemaAdapter {
    pattern_bytes: usize,
}

impl SchemaAdapter {
    /// Makes a schema one that the engine compiles. A constraint that it cannot enforce is refused if the schema is strict. Otherwise it
    /// gets a name that only the model reads.
    fn adapt(&mut self, field: &str, schema: &mut OrderedJson, is_strict: bool) -> Result<(), ApiError> {
        let mut unenforced = None;
        for_each_schema(schema, &mut |keywords| {
            for keyword in ["pattern", "enum", "minLength", "maxLength", "minItems", "maxItems"] {
                if keywords.get_mut(keyword).is_some_and(|value| !self.make_enforceable(keyword, value))
                    && let Some(value) = keywords.shift_remove(keyword)
                {
                    unenforced.get_or_insert_with(|| json!({keyword: value}));
                    keywords.insert(format!("x-{keyword}"), value);
                }
            }
        });
        let Some(constraint) = unenforced.filter(|_| is_strict) else { return Ok(()) };
        let problem = format!(
            "has the constraint {constraint}, which cannot be enforced; avoid lookarounds, backreferences, word boundaries, empty \
             enums and counts above {MAX_REPETITIONS}"
        );
        Err(ApiError::invalid(field, problem))
    }

    fn make_enforceable(&mut self, keyword: &str, value: &mut OrderedJson) -> bool {
        match (keyword, value) {
            ("pattern", OrderedJson::Scalar(Value::String(text)))
                if self.pattern_bytes < MAX_PATTERNS_BYTES =>
            {
                let Some(rewritten) = pattern::rewrite(text) else { return false };
                self.pattern_bytes += rewritten.len();
                *text = rewritten;
                true
            }
            ("enum", OrderedJson::List(choices)) => !choices.is_empty(),
            (_, OrderedJson::Scalar(count)) => {
                count.as_f64().is_some_and(|count| count <= MAX_REPETITIONS.into())
            }
            _ => false,
        }
    }
}
