//! The CDs of imported instances. A definition has only the name of the image, which the export need not contain.

use rempart_api::Urn;
use rempart_api::cd::{self, CD};
use serde_json::Value;

use super::dangling::exists;
use crate::plumbing::failure::Result;
use crate::plumbing::session::{Session, full_name};

/// Empties the drive if its image is neither `planned` nor present. Returns what the instance then loses.
pub(super) async fn eject_missing(
    session: &Session<'_>,
    planned: &[(Urn, bool)],
    instance: &Urn,
    body: &mut Value,
) -> Result<Option<String>> {
    let Some(image) = body["extensions"][CD].as_str().and_then(|value| cd::image(instance.tenant(), value))
    else {
        return Ok(None);
    };
    if planned.iter().any(|(urn, _)| *urn == image) || exists(session, &image).await? {
        return Ok(None);
    }
    *body = ejected(body);
    Ok(Some(format!("its CD, because {} does not exist", full_name(&image))))
}

/// Returns `body` with an empty drive, if it has one.
pub(super) fn ejected(body: &Value) -> Value {
    let mut body = body.clone();
    if let Some(image) = body.get_mut("extensions").and_then(|all| all.get_mut(CD)) {
        *image = "".into();
    }
    body
}
