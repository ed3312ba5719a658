//! Adapts JSON schemas to llama.cpp, which drops a whole schema, or even crashes, over a constraint that it cannot compile.

use serde_json::{Value, json};

use super::pattern::{self, MAX_REPETITIONS};
use crate::error::ApiError;
use crate::ordered_json::{Members, OrderedJson};
use crate::request::values::items;

/// The engine's integers have at most 16 digits.
const INTEGER_LIMIT: f64 = 1e16;
/// The size of all rewritten patterns of a request. A class such as `\p{L}` grows a thousandfold.
const MAX_PATTERNS_BYTES: usize = 256 << 10;

/// Returns the schema of a list with at least one item.
pub(super) fn list_of(mut item: OrderedJson) -> OrderedJson {
    for_each_schema(&mut item, &mut |keywords| {
        if let Some(OrderedJson::Scalar(Value::String(target))) = keywords.get_mut("$ref") {
            *target = target.replacen('#', "#/items", 1);
        }
    });
    OrderedJson::object([("type", "array".into()), ("minItems", 1.into()), ("items", item)])
}

/// Redirects references to `#`, which the engine cannot resolve, to a copy of the schema under `keyword`.
fn copy_recursive_root(schema: &mut OrderedJson, keyword: &str) {
    let mut is_recursive = false;
    for_each_schema(schema, &mut |keywords| {
        if let Some(OrderedJson::Scalar(target)) = keywords.get_mut("$ref")
            && *target == "#"
        {
            (*target, is_recursive) = (format!("#/{keyword}").into(), true);
        }
    });
    if let (Some(copy), OrderedJson::Object(keywords)) = (is_recursive.then(|| schema.clone()), schema) {
        keywords.insert(keyword.into(), copy);
    }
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
            ("const" | "default" | "example", _) => {}
            // A reference can point into any other keyword.
            (_, inner) => for_each_schema(inner, visit),
        }
    }
}

fn number(value: &OrderedJson) -> Option<f64> {
    if let OrderedJson::Scalar(value) = value { value.as_f64() } else { None }
}

/// Returns whether this is a bound that excludes none of the engine's integers, as those of a 64-bit type do.
fn is_idle_bound(keyword: &str, value: &OrderedJson) -> bool {
    number(value).is_some_and(|bound| match keyword {
        "minimum" | "exclusiveMinimum" => bound <= -INTEGER_LIMIT,
        "maximum" | "exclusiveMaximum" => bound >= INTEGER_LIMIT,
        _ => false,
    })
}

fn has_empty_range(keywords: &Members) -> bool {
    let bound = |keyword: &str| keywords.get(keyword).and_then(number).map(f64::trunc);
    let is_integer =
        keywords.get("type").is_some_and(|names| items(&names.to_value()).contains(&json!("integer")));
    let lowest =
        bound("minimum").or(bound("exclusiveMinimum").map(|bound| bound + 1.0)).unwrap_or(-INTEGER_LIMIT);
    let highest =
        bound("maximum").or(bound("exclusiveMaximum").map(|bound| bound - 1.0)).unwrap_or(INTEGER_LIMIT);
    let is_empty =
        |least, most| !(0.0..=bound(most).unwrap_or(f64::MAX)).contains(&bound(least).unwrap_or(0.0));
    is_integer && lowest > highest || is_empty("minLength", "maxLength") || is_empty("minItems", "maxItems")
}

#[derive(Default)]
pub(super) struct SchemaAdapter {
    schemas: usize,
    pattern_bytes: usize,
}

impl SchemaAdapter {
    /// Makes a schema one that the engine compiles. A constraint that it cannot enforce is refused if the schema is strict. Otherwise it
    /// gets a name that only the model reads.
    pub(super) fn adapt(
        &mut self,
        field: &str,
        schema: &mut OrderedJson,
        is_strict: bool,
    ) -> Result<(), ApiError> {
        let (mut unenforced, mut is_impossible) = (None, false);
        // The engine has one namespace for the references of all schemas in a request.
        self.schemas += 1;
        copy_recursive_root(schema, &format!("x-root-{}", self.schemas));
        for_each_schema(schema, &mut |keywords| {
            keywords.retain(|keyword, value| !is_idle_bound(keyword, value));
            is_impossible |= has_empty_range(keywords);
            for keyword in ["pattern", "enum", "minLength", "maxLength", "minItems", "maxItems"] {
                if keywords.get_mut(keyword).is_some_and(|value| !self.make_enforceable(keyword, value))
                    && let Some(value) = keywords.shift_remove(keyword)
                {
                    unenforced.get_or_insert_with(|| json!({keyword: value}));
                    keywords.insert(format!("x-{keyword}"), value);
                }
            }
        });
        if is_impossible {
            return Err(ApiError::invalid(field, "has a minimum and a maximum that no value satisfies"));
        }
        let Some(constraint) = unenforced.filter(|_| is_strict) else { return Ok(()) };
        let problem = format!(
            "has the constraint {constraint}, which cannot be enforced; check its syntax, and avoid lookarounds, backreferences, word boundaries, empty \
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
