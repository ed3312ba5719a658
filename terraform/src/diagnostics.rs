//! Terraform diagnostics, which attach the server's error messages to the offending attributes.

use rempart_api::Urn;
use rempart_api::client::ClientError;

use crate::kinds::Resource;
use crate::protocol::attribute_path::{Step, step::Selector};
use crate::protocol::diagnostic::Severity;
use crate::protocol::{AttributePath, Diagnostic};
use crate::schema::{Attribute, Type};

/// Creates an error about the whole resource.
pub fn error(summary: impl Into<String>, detail: impl Into<String>) -> Diagnostic {
    let severity = Severity::Error.into();
    Diagnostic { severity, summary: summary.into(), detail: detail.into(), attribute: None }
}

/// Creates a warning about the whole resource.
pub fn warning(summary: impl Into<String>, detail: impl Into<String>) -> Diagnostic {
    Diagnostic { severity: Severity::Warning.into(), ..error(summary, detail) }
}

/// Attaches `diagnostic` to the top-level attribute `name`.
pub fn at(name: &str, diagnostic: Diagnostic) -> Diagnostic {
    Diagnostic { attribute: Some(path(&[name])), ..diagnostic }
}

/// Builds the path of an attribute.
pub fn path(names: &[&str]) -> AttributePath {
    let step = |name: &&str| Step { selector: Some(Selector::AttributeName((*name).to_owned())) };
    AttributePath { steps: names.iter().map(step).collect() }
}

/// Formats a URN for messages: `instance "web" in acme/demo`.
pub fn full_name(urn: &Urn) -> String {
    let scope = [urn.tenant(), urn.workspace(), urn.network()];
    let scope: Vec<&str> = scope.into_iter().filter(|part| !part.is_empty()).collect();
    let within = if scope.is_empty() { String::new() } else { format!(" in {}", scope.join("/")) };
    format!("{} {:?}{within}", urn.kind().info().name.replace('-', " "), urn.name())
}

/// Converts a failed call to diagnostics: one for each field that the server names, or one for the whole resource.
pub fn from_failure(resource: &Resource, verb: &str, urn: &Urn, failure: &ClientError) -> Vec<Diagnostic> {
    let summary = format!("Cannot {verb} {}", full_name(urn));
    let Some(problem) = failure.problem() else { return vec![error(summary, failure.to_string())] };
    let mut detail = problem.detail.clone();
    match problem.status {
        401 => detail.push_str(
            "\n\nSet a valid token in the provider's token argument or in REMPART_TOKEN, or run: rempart login. A service account must \
             list the signing key under the ID in private_key_id.",
        ),
        403 => {
            detail.push_str(&format!("\n\nCheck that {:?} is the intended tenant and that the token is yours.", urn.tenant()))
        }
        _ => {}
    }
    let diagnostic = error(summary, detail);
    let paths = problem.sources.iter().filter_map(|source| path_of(resource, &source.pointer));
    let mut all: Vec<Diagnostic> =
        paths.map(|path| Diagnostic { attribute: Some(path), ..diagnostic.clone() }).collect();
    // Avoid repeating the same message for a hundred fields.
    all.truncate(5);
    if all.is_empty() { vec![diagnostic] } else { all }
}

/// Maps a JSON pointer into a request body, such as `/spec/rules/0/ports`, to an attribute path.
fn path_of(resource: &Resource, pointer: &str) -> Option<AttributePath> {
    let mut segments = pointer.strip_prefix('/')?.split('/');
    match segments.next()? {
        part @ ("labels" | "annotations" | "extensions") => {
            let mut path = path(&[part]);
            let key = segments.next().map(|key| key.replace("~1", "/").replace("~0", "~"));
            path.steps.extend(key.map(|key| Step { selector: Some(Selector::ElementKeyString(key)) }));
            Some(path)
        }
        "spec" => {
            let mut path = path(&[]);
            let mut attributes: &[Attribute] = &resource.spec;
            let mut kind = None::<&Type>;
            for segment in segments {
                match (kind, segment.parse::<i64>()) {
                    (Some(Type::List(item)), Ok(index)) => {
                        path.steps.push(Step { selector: Some(Selector::ElementKeyInt(index)) });
                        kind = Some(item);
                    }
                    _ => {
                        // The pointer goes deeper than the schema: report the enclosing attribute.
                        let Some(attribute) = attributes.iter().find(|one| one.member == segment) else {
                            break;
                        };
                        path.steps.extend(self::path(&[&attribute.name]).steps);
                        kind = Some(&attribute.kind);
                    }
                }
                attributes = match kind {
                    Some(Type::Object(attributes)) => attributes,
                    _ => &[],
                };
            }
            (!path.steps.is_empty()).then_some(path)
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn json_pointer_maps_to_an_attribute_path() {
        let path_for = |type_name: &str, pointer: &str| {
            let path = path_of(Resource::by_type_name(type_name).unwrap(), pointer)?;
            let steps = path.steps.into_iter().map(|step| match step.selector {
                Some(Selector::AttributeName(name) | Selector::ElementKeyString(name)) => name,
                Some(Selector::ElementKeyInt(index)) => index.to_string(),
                None => "nothing".to_owned(),
            });
            Some(steps.collect::<Vec<_>>().join("."))
        };
        for (type_name, pointer, expected) in [
            ("rempart_block_storage", "/spec/sizeGB", Some("size_gb")),
            ("rempart_instance", "/spec/bootVolume/deviceRef", Some("boot_volume.device_ref")),
            ("rempart_instance", "/spec/skuRef/resource", Some("sku_ref")),
            ("rempart_security_group", "/spec/rules/3/ports/from", Some("rules.3.ports.from")),
            ("rempart_instance", "/labels/a~1b", Some("labels.a/b")),
            ("rempart_instance", "/metadata/name", None),
            ("rempart_instance", "", None),
        ] {
            assert_eq!(path_for(type_name, pointer).as_deref(), expected, "{pointer}");
        }
    }
}
