//! Reads a Terraform state file, or the output of `terraform show -json`.

use std::path::Path;

use serde_json::Value;

use crate::problem::{Problem, Result};
use crate::read::encoding::decoded;

/// A resource that Terraform manages.
#[derive(Debug, Clone)]
pub(crate) struct Resource {
    /// Resource type, such as `aws_instance`.
    pub(crate) kind: String,
    /// Name in the configuration, with its index or key if there are several instances.
    pub(crate) name: String,
    attributes: Value,
}

impl Resource {
    /// Returns an attribute, or null. `path` can be nested: `root_block_device/0/volume_size`.
    pub(crate) fn get(&self, path: &str) -> &Value {
        self.attributes.pointer(&format!("/{path}")).unwrap_or(&Value::Null)
    }

    /// Returns all attributes.
    pub(crate) fn all(&self) -> &Value {
        &self.attributes
    }

    /// Returns a string attribute; empty if it is absent.
    pub(crate) fn text(&self, path: &str) -> String {
        text(self.get(path))
    }

    /// Returns the display name: the `Name` tag, else the `name` attribute, else the name in the configuration.
    pub(crate) fn title(&self) -> String {
        let names = [self.text("tags/Name"), self.text("name"), self.name.clone()];
        names.into_iter().find(|name| !name.is_empty()).unwrap_or_default()
    }
}

/// Returns the value as a string; empty if it is not one.
pub(crate) fn text(value: &Value) -> String {
    value.as_str().unwrap_or_default().to_owned()
}

/// Returns the non-empty strings of a list.
pub(crate) fn texts(value: &Value) -> Vec<String> {
    value.as_array().into_iter().flatten().map(text).filter(|text| !text.is_empty()).collect()
}

/// Returns an integer, which may be written as a string.
pub(crate) fn number(value: &Value) -> Option<u64> {
    value.as_u64().or_else(|| value.as_str()?.parse().ok())
}

/// Reads the managed resources in a file.
pub(crate) fn read(path: &Path) -> Result<Vec<Resource>> {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    let invalid = |english: String, french: String| {
        Problem::new(
            (
                english,
                "Specify a state (terraform state pull > prod.tfstate), or the output of terraform show -json",
            ),
            (
                french,
                "Indiquez un état (terraform state pull > prod.tfstate), ou la sortie de terraform show -json",
            ),
        )
    };
    let text =
        std::fs::read(path).and_then(|bytes| decoded(&bytes)).map_err(|error| Problem::file(path, &error))?;
    let state: Value = serde_json::from_slice(&text).map_err(|error| {
        invalid(
            format!("{name} is not a Terraform state: {error}"),
            format!("{name} n'est pas un état Terraform ({error})"),
        )
    })?;
    let mut found = Vec::new();
    if let Some(resources) = state.get("resources").and_then(Value::as_array) {
        stored(resources, &mut found);
    } else if let Some(module) = state.pointer("/values/root_module") {
        collect_resources(module, &mut found);
    } else {
        return Err(invalid(
            format!("{name} is JSON, but not a Terraform state of version 4"),
            format!("{name} est du JSON, mais pas un état Terraform de version 4"),
        ));
    }
    Ok(found)
}

fn stored(resources: &[Value], into: &mut Vec<Resource>) {
    for resource in resources.iter().filter(|resource| resource["mode"] == "managed") {
        for instance in resource["instances"].as_array().into_iter().flatten() {
            let key = match &instance["index_key"] {
                Value::Null => String::new(),
                Value::String(key) => format!("-{key}"),
                key => format!("-{key}"),
            };
            into.push(Resource {
                kind: text(&resource["type"]),
                name: text(&resource["name"]) + &key,
                attributes: instance["attributes"].clone(),
            });
        }
    }
}

fn collect_resources(module: &Value, into: &mut Vec<Resource>) {
    for resource in module["resources"].as_array().into_iter().flatten() {
        if resource["mode"] == "managed" {
            into.push(Resource {
                kind: text(&resource["type"]),
                name: text(&resource["name"]),
                attributes: resource["values"].clone(),
            });
        }
    }
    module["child_modules"]
        .as_array()
        .into_iter()
        .flatten()
        .for_each(|module| collect_resources(module, into));
}
