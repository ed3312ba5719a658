//! Limits the size of a resource. Every controller keeps it in memory, and each of its usage records repeats its labels.
//!
//! The service enforces these limits, not the model: a stored resource met those in force when it was written. One that exceeds them can
//! still be changed, as long as it does not grow.

use rempart_api::{Kind, StringMap};
use rempart_model::{FieldError, Object, PutCommand, Refusal, SHARED_TENANT, Spec, message};

const MAX_LABEL_BYTES: usize = 4 << 10;
const MAX_ANNOTATION_BYTES: usize = 16 << 10;
/// The spec of a workspace is arbitrary JSON.
const MAX_WORKSPACE_SPEC_BYTES: usize = 16 << 10;
const MAX_SPEC_BYTES: usize = 256 << 10;

fn map_bytes(map: &StringMap) -> usize {
    map.iter().map(|(key, value)| key.len() + value.len()).sum()
}

fn spec_bytes(spec: &Spec) -> usize {
    spec.to_json().to_string().len()
}

fn check(
    pointer: &str,
    bytes: usize,
    limit: usize,
    old_bytes: impl FnOnce() -> Option<usize>,
) -> Result<(), Refusal> {
    if bytes <= limit || old_bytes().is_some_and(|old| bytes <= old) {
        return Ok(());
    }
    let why = message!("field.too-large", "takes {bytes} bytes; the limit is {limit} bytes");
    Err(Refusal::invalid(vec![FieldError::new(pointer, why)]))
}

/// Checks the labels and annotations of a resource that replaces `old`.
pub(crate) fn check_metadata(
    labels: &StringMap,
    annotations: &StringMap,
    old: Option<&Object>,
) -> Result<(), Refusal> {
    check("/labels", map_bytes(labels), MAX_LABEL_BYTES, || old.map(|old| map_bytes(&old.labels)))?;
    check("/annotations", map_bytes(annotations), MAX_ANNOTATION_BYTES, || {
        old.map(|old| map_bytes(&old.annotations))
    })
}

/// Checks a PUT that replaces `old`.
pub(super) fn check_put(put: &PutCommand, old: Option<&Object>) -> Result<(), Refusal> {
    check_metadata(&put.labels, &put.annotations, old)?;
    if ["", SHARED_TENANT].contains(&put.urn.tenant()) {
        return Ok(());
    }
    let limit = if put.urn.kind() == Kind::Workspace { MAX_WORKSPACE_SPEC_BYTES } else { MAX_SPEC_BYTES };
    check("/spec", spec_bytes(&put.spec), limit, || old.map(|old| spec_bytes(&old.spec)))
}

#[test]
fn what_exceeds_a_limit_may_stay_but_not_grow() {
    assert!(check("/labels", 10, 10, || None).is_ok() && check("/labels", 11, 10, || None).is_err());
    assert!(check("/labels", 20, 10, || Some(20)).is_ok() && check("/labels", 21, 10, || Some(20)).is_err());
}
