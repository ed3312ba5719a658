//! The fields of every kind's spec, each with the first cluster version that has it (`rempart_api::additions`).

use rempart_api::{Kind, additions, fields};
use serde_json::Value;

use crate::interfaces::contract::Lines;

/// Returns the pointer and the cluster version of each field of a kind's spec. `*` stands for any item of a list.
pub(crate) fn fields_of(kind: Kind) -> Vec<(String, u32)> {
    let mut found = Vec::new();
    collect(fields::inlined_schema(kind).expect("a schema"), "/spec", kind.since(), &mut found);
    found
}

fn collect(schema: &Value, at: &str, since: u32, found: &mut Vec<(String, u32)>) {
    for choice in ["anyOf", "oneOf", "allOf"].into_iter().filter_map(|word| schema[word].as_array()).flatten()
    {
        collect(choice, at, since, found);
    }
    if let Some(items) = schema.get("items") {
        collect(items, &format!("{at}/*"), since, found);
    }
    for (name, field) in schema["properties"].as_object().into_iter().flatten() {
        let since = field[additions::SINCE].as_u64().map_or(since, |own| own.try_into().expect("a version"));
        found.push((format!("{at}/{name}"), since));
        collect(field, &format!("{at}/{name}"), since, found);
    }
}

pub(crate) fn current() -> Lines {
    let of_kind = |kind: Kind| {
        let lines = fields_of(kind).into_iter();
        lines.map(move |(pointer, since)| format!("{} {pointer} since {since}", kind.info().name))
    };
    Kind::table().iter().flat_map(|info| of_kind(info.kind)).collect()
}
