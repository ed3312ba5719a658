//! Parses request bodies.

use rempart_api::action::Resize;
use rempart_api::fields::{self, UnknownField};
use rempart_api::migration::Drain;
use rempart_api::safeguards::OmittedSafeguards;
use rempart_api::settings::{self, KEEP_OMITTED};
use rempart_api::storage::BlobSpec;
use rempart_api::{Kind, ProblemSource, StringMap, Urn, json};
use rempart_model::{Message, Spec, SpecError, SpecErrorKind, canonical_tenant, message, read_shape};
use serde_json::Value;

use super::problem::ApiError;
use crate::service::Body;

/// Maximum number of labels on a resource.
pub(super) const MAX_LABELS: usize = 128;

/// Parses a PUT body, and also returns the unknown spec fields that were ignored. Metadata and status are accepted and ignored,
/// unless they contradict the path.
pub(super) fn parse_put(
    urn: &Urn,
    region: &str,
    bytes: &[u8],
) -> Result<(Body, Vec<UnknownField>), ApiError> {
    let json = json::read(bytes).map_err(|error| {
        ApiError::BadRequest(message!("request.body-not-json", "the body is not valid JSON: {error}"))
    })?;
    read_put(urn, region, &json)
}

/// Like [`parse_put`], for already parsed JSON.
pub(super) fn read_put(urn: &Urn, region: &str, json: &Value) -> Result<(Body, Vec<UnknownField>), ApiError> {
    let (body, unknown) = match &json[KEEP_OMITTED] {
        Value::Null | Value::Bool(false) => read_replacement(urn, region, json)?,
        Value::Bool(true) => {
            let (body, unknown) =
                read_replacement(urn, region, &settings::merge(urn.kind(), &Value::Null, json))?;
            (body.keeping_all_but(json), unknown)
        }
        _ => {
            return Err(wrong_type(
                "/keepOmitted",
                message!("request.must-be-boolean", "must be true or false"),
            ));
        }
    };
    Ok((Body { omitted: OmittedSafeguards::of(urn.kind(), json), ..body }, unknown))
}

fn read_replacement(urn: &Urn, region: &str, json: &Value) -> Result<(Body, Vec<UnknownField>), ApiError> {
    let Value::Object(json) = json else {
        return Err(ApiError::BadRequest(message!(
            "request.body-not-object",
            "the body must be a JSON object"
        )));
    };
    let metadata = json.get("metadata").map_or(Ok(()), |metadata| check_metadata(urn, region, metadata));
    let (labels, annotations) = (labels(json), map(json, "annotations"));
    match (metadata, parse_spec(urn, json), labels, annotations, map(json, "extensions")) {
        (Ok(()), Ok(spec), Ok(labels), Ok(annotations), Ok(extensions)) => {
            let unknown = json.get("spec").map(|spec| fields::unknown(urn.kind(), spec)).unwrap_or_default();
            if let Some(field) = unknown.iter().find(|field| field.is_in_rule(urn.kind())) {
                return Err(unknown_in_rule(field));
            }
            Ok((Body { labels, annotations, extensions, spec, ..Body::placeholder() }, unknown))
        }
        (metadata, spec, labels, annotations, extensions) => {
            let failures = [metadata.err(), spec.err(), labels.err(), annotations.err(), extensions.err()];
            // Parse errors take precedence over validation errors.
            let first = failures
                .into_iter()
                .flatten()
                .min_by_key(|failure| !matches!(failure, ApiError::Malformed(..)));
            Err(first.unwrap_or_else(|| unreachable!("one of them failed")))
        }
    }
}

fn unknown_in_rule(field: &UnknownField) -> ApiError {
    let why = match &field.nearest {
        Some(nearest) => {
            message!("rule.field-misspelt", "is not a known field; did you mean {nearest:?}?")
        }
        None => message!("rule.field-unknown", "is not a known field; remove it"),
    };
    invalid(&format!("/spec{}", field.pointer), why)
}

fn parse_spec(urn: &Urn, json: &serde_json::Map<String, Value>) -> Result<Spec, ApiError> {
    let spec = match json.get("spec") {
        None | Some(Value::Null) if matches!(urn.kind(), Kind::Workspace | Kind::InternetGateway) => {
            Value::Object(serde_json::Map::new())
        }
        None | Some(Value::Null) => return Err(invalid("/spec", message!("field.required", "is required"))),
        Some(spec) => spec.clone(),
    };
    let spec = match spec {
        // The installation determines the providers, so the field is ignored like a status.
        Value::Object(mut spec) if urn.kind() == Kind::Region => {
            spec.insert("providers".to_owned(), Value::Array(Vec::new()));
            Value::Object(spec)
        }
        spec => spec,
    };
    Spec::parse(urn.kind(), &spec).map_err(malformed)
}

/// Parses the target size of a resize.
pub(super) fn parse_size(bytes: &[u8]) -> Result<Resize, ApiError> {
    let json = json::read(bytes).map_err(|error| {
        ApiError::BadRequest(format!("the body must be {{\"skuRef\": \"skus/NAME\"}}: {error}").into())
    })?;
    read_shape("", &json).map_err(malformed)
}

/// Parses the options of a drain, which may be omitted.
pub(super) fn parse_drain(bytes: &[u8]) -> Result<Drain, ApiError> {
    if bytes.is_empty() {
        return Ok(Drain::default());
    }
    serde_json::from_slice(bytes).map_err(|_| {
        ApiError::BadRequest(
            "the body must be empty, or {\"fallback\": F} with none, cold or shutdown".into(),
        )
    })
}

/// Parses a volume key. Errors never echo the body.
pub(super) fn parse_key(bytes: &[u8]) -> Result<rempart_api::storage::Unlock, ApiError> {
    serde_json::from_slice(bytes)
        .map_err(|_| ApiError::BadRequest("the body must be {\"key\": \"AGE-SECRET-KEY-1...\"}".into()))
}

/// Returns a placeholder for unreadable content, for use when only permissions are checked.
pub(super) fn no_content() -> BlobSpec {
    let format = rempart_api::storage::BlobFormat::Raw;
    BlobSpec { sha256: String::new(), format, size_bytes: 0, virtual_size_bytes: 0 }
}

/// Parses the description of a volume's content.
pub(super) fn parse_content(bytes: &[u8]) -> Result<BlobSpec, ApiError> {
    let json = json::read(bytes).map_err(|error| {
        ApiError::BadRequest(format!(
            "the body must be {{\"sha256\", \"format\": \"raw\"|\"qcow2\", \"sizeBytes\", \"virtualSizeBytes\"}}: {error}"
        ).into())
    })?;
    read_shape("", &json).map_err(malformed)
}

/// Parses labels and limits their number, since a selector scans all of them. The HTTP layer enforces the limit, not the model: log
/// entries met the limit in force when they were written.
fn labels(json: &serde_json::Map<String, Value>) -> Result<StringMap, ApiError> {
    let labels = map(json, "labels")?;
    if labels.len() > MAX_LABELS {
        return Err(too_many_labels(labels.len()));
    }
    Ok(labels)
}

pub(super) fn too_many_labels(count: usize) -> ApiError {
    invalid("/labels", message!("field.too-many-labels", "has {count} labels; the limit is {MAX_LABELS}"))
}

fn map(json: &serde_json::Map<String, Value>, name: &str) -> Result<StringMap, ApiError> {
    match json.get(name) {
        None | Some(Value::Null) => Ok(StringMap::new()),
        Some(value) => serde_json::from_value(value.clone())
            .map_err(|_| wrong_type(&format!("/{name}"), string_map_error(value))),
    }
}

/// YAML reads `version: 2` as a number, and `tier:` as nothing.
fn string_map_error(value: &Value) -> Message {
    let must = message!("field.string-map-required", "must be an object of strings");
    let other = value.as_object().and_then(|map| map.iter().find(|(_, value)| !value.is_string()));
    let Some((key, value)) = other else { return must };
    let key: String = key.chars().take(63).collect();
    match value {
        Value::Number(_) | Value::Bool(_) => {
            message!("field.value-needs-quotes", "{must}, but {key:?} is {value}; put the value in quotes")
        }
        Value::Null => {
            message!("field.value-missing", "{must}, but {key:?} has no value; write an empty value as \"\"")
        }
        _ => message!("field.value-not-string", "{must}, but {key:?} is not a string"),
    }
}

fn check_metadata(urn: &Urn, region: &str, metadata: &Value) -> Result<(), ApiError> {
    if !matches!(metadata, Value::Object(_) | Value::Null) {
        return Err(wrong_type("/metadata", message!("field.object-required", "must be an object")));
    }
    let of_tenant = if urn.kind() == Kind::Tenant { "name" } else { "tenant" };
    for (field, expected) in [
        ("name", urn.name()),
        ("tenant", urn.tenant()),
        ("workspace", urn.workspace()),
        ("network", urn.network()),
        ("region", region),
    ] {
        match metadata.get(field) {
            None | Some(Value::Null) => {}
            Some(Value::String(actual)) if actual.is_empty() || actual == expected => {}
            // The shared tenant has two names.
            Some(Value::String(actual)) if field == of_tenant && canonical_tenant(actual) == expected => {}
            // Copied from another kind of resource; this path has no such segment.
            Some(_) if expected.is_empty() => {}
            Some(Value::String(actual)) => {
                let actual: String = actual.chars().take(80).collect();
                let why = message!(
                    "field.path-mismatch",
                    "is {actual:?}, but the path has {expected:?}; make them match or omit the field"
                );
                return Err(invalid(&format!("/metadata/{field}"), &why));
            }
            Some(_) => {
                return Err(wrong_type(
                    &format!("/metadata/{field}"),
                    message!("field.string-required", "must be a string"),
                ));
            }
        }
    }
    Ok(())
}

fn wrong_type(pointer: &str, why: impl Into<Message>) -> ApiError {
    malformed(SpecError { pointer: pointer.to_owned(), message: why.into(), kind: SpecErrorKind::Type })
}

fn invalid(pointer: &str, why: impl Into<Message>) -> ApiError {
    let why: Message = why.into();
    ApiError::Invalid(vec![source(pointer)], message!("field.invalid", "{pointer}: {why}"))
}

pub(super) fn malformed(SpecError { pointer, message: why, kind }: SpecError) -> ApiError {
    match kind {
        SpecErrorKind::Type => {
            ApiError::Malformed(vec![source(&pointer)], message!("field.invalid", "{pointer}: {why}"))
        }
        SpecErrorKind::Value => invalid(&pointer, &why),
    }
}

/// Identifies the invalid field by JSON pointer and by name.
fn source(pointer: &str) -> ProblemSource {
    let names = pointer.rsplit('/').find(|part| part.parse::<usize>().is_err());
    ProblemSource { pointer: pointer.to_owned(), parameter: names.unwrap_or_default().to_owned() }
}

#[cfg(test)]
mod tests;
