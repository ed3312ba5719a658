//! Routes, their parameters, and the fields of requests and answers, from `docs/openapi.json`, which is the server's own.

use std::collections::BTreeSet;
use std::path::Path;

use serde_json::Value;

use crate::interfaces::contract::Lines;

/// Whether a schema describes a request or a response.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Direction {
    Request,
    Response,
}

struct SchemaWalker<'a> {
    document: &'a Value,
    lines: Lines,
    /// Schemas that were read, by their names.
    read: BTreeSet<(Direction, String)>,
}

pub(crate) fn current() -> Lines {
    let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs/openapi.json");
    let document = std::fs::read_to_string(&file).expect("docs/openapi.json");
    let document: Value = serde_json::from_str(&document).expect("JSON");
    let mut reading = SchemaWalker { document: &document, lines: Lines::new(), read: BTreeSet::new() };
    for (path, item) in members(&document["paths"]) {
        reading.parameters(path, &item["parameters"]);
        for (method, operation) in members(item).filter(|(name, _)| *name != "parameters") {
            reading.operation(&format!("{} {path}", method.to_uppercase()), operation);
        }
    }
    reading.lines
}

fn members(value: &Value) -> impl Iterator<Item = (&str, &Value)> {
    value.as_object().into_iter().flatten().map(|(name, value)| (name.as_str(), value))
}

fn items(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}

impl SchemaWalker<'_> {
    fn add(&mut self, line: String) {
        self.lines.insert(line);
    }

    fn parameters(&mut self, route: &str, parameters: &Value) {
        for parameter in items(parameters) {
            let (location, name) = (parameter["in"].as_str(), parameter["name"].as_str());
            let (location, name) = location.zip(name).expect("a place and a name");
            if parameter["required"] == true && location != "path" {
                self.add(format!("{route} needs {location} {name}"));
            }
            self.schema(
                Direction::Request,
                &format!("{route} takes {location} {name}"),
                &parameter["schema"],
            );
        }
    }

    fn operation(&mut self, route: &str, operation: &Value) {
        self.add(route.to_owned());
        self.parameters(route, &operation["parameters"]);
        let body = &operation["requestBody"];
        for (kind, content) in members(&body["content"]) {
            if body["required"] == true {
                self.add(format!("{route} needs a body"));
            }
            self.schema(Direction::Request, &format!("{route} takes {kind}"), &content["schema"]);
        }
        for (status, answer) in members(&operation["responses"]) {
            self.add(format!("{route} answers {status}"));
            for (kind, content) in members(&answer["content"]) {
                self.schema(
                    Direction::Response,
                    &format!("{route} answers {status} {kind}"),
                    &content["schema"],
                );
            }
        }
    }

    /// Records a line for the type of `subject`, and lines for its members.
    fn schema(&mut self, side: Direction, subject: &str, schema: &Value) {
        if let Some(name) = schema["$ref"].as_str().and_then(|path| path.rsplit('/').next()) {
            self.add(format!("{subject}: {name}"));
            if self.read.insert((side, name.to_owned())) {
                let word = if side == Direction::Request { "request" } else { "answer" };
                let component = &self.document["components"]["schemas"][name];
                self.schema(side, &format!("{word} {name}"), component);
            }
            return;
        }
        for name in ["anyOf", "allOf", "oneOf"] {
            for one in items(&schema[name]) {
                self.schema(side, subject, one);
            }
        }
        for kind in
            schema["type"].as_str().into_iter().chain(items(&schema["type"]).filter_map(Value::as_str))
        {
            // No client relies on a response sometimes being null.
            if side == Direction::Request || kind != "null" {
                self.add(format!("{subject}: {kind}"));
            }
        }
        for value in items(&schema["enum"]).chain(schema.get("const")) {
            self.add(format!("{subject} = {value}"));
        }
        if side == Direction::Request {
            self.bounds(subject, schema);
        }
        // Released clients reject any other member of a quota, for example.
        if side == Direction::Response && schema["additionalProperties"] == false {
            let names: Vec<&str> = members(&schema["properties"]).map(|(name, _)| name).collect();
            self.add(format!("{subject} has only {}", names.join(", ")));
        }
        let required: Vec<&str> = items(&schema["required"]).filter_map(Value::as_str).collect();
        for (name, property) in members(&schema["properties"]) {
            match (side, required.contains(&name)) {
                (Direction::Request, true) => self.add(format!("{subject} needs {name}")),
                (Direction::Response, true) => self.add(format!("{subject}.{name} always")),
                // The server fills in a default, and so always returns the field.
                (Direction::Response, false) if property.get("default").is_some_and(Value::is_number) => {
                    self.add(format!("{subject}.{name} always"));
                }
                (_, false) => {}
            }
            self.schema(side, &format!("{subject}.{name}"), property);
        }
        for (name, suffix) in [("items", "[]"), ("additionalProperties", ".*")] {
            if schema[name].is_object() {
                self.schema(side, &format!("{subject}{suffix}"), &schema[name]);
            }
        }
    }

    fn bounds(&mut self, subject: &str, schema: &Value) {
        for (name, bound) in members(schema) {
            let line = match name {
                "maximum" => format!("at most {bound}"),
                "minimum" => format!("at least {bound}"),
                "maxLength" => format!("at most {bound} characters"),
                "minLength" => format!("at least {bound} characters"),
                "maxItems" => format!("at most {bound} items"),
                "minItems" => format!("at least {bound} items"),
                "maxProperties" => format!("at most {bound} entries"),
                "pattern" => format!("needs {bound}"),
                _ => continue,
            };
            self.add(format!("{subject} {line}"));
        }
    }
}
