//! Hosts, which are created by joining the cluster. A configuration only manages their operator settings.
//!
//! Invariants: a configuration never takes over settings that were made elsewhere, and destroying it neither removes a host from the
//! region nor uncordons it.

use rempart_api::client::{Client, ClientError};
use rempart_api::fleet::{HostSpec, Overcommit};
use rempart_api::{ResourceView, StringMap, Urn};
use serde_json::{Value as Json, json};

use crate::value::{Object, Value};

/// Writes `body` to a host whose settings are unchanged since it joined; returns `None` if there is no such host. If `body` has no
/// zone, the host keeps its own.
pub async fn take_over(
    client: &Client,
    host: &Urn,
    body: &mut Json,
) -> Option<Result<ResourceView, ClientError>> {
    let view = client.get(host).await.ok()?;
    if body["spec"]["zone"].is_null() {
        body["spec"]["zone"] = view.spec["zone"].clone();
    }
    if !has_default_settings(&view) {
        return None;
    }
    let body = rempart_api::settings::keeping_omitted(body);
    let updated = client.put_if(host, &body, view.metadata.resource_version).await;
    Some(updated.map(|(_, view)| view))
}

/// Returns whether a member of a host's spec belongs to its BMC, which the provider does not manage: a new sensitive attribute would
/// make Terraform plan an update of every host in an existing state.
pub fn is_bmc_field(member: &str) -> bool {
    member.starts_with("bmc")
}

/// Returns the spec without the default overcommit that the server fills in, unless `known` sets `overcommit`.
pub fn without_defaults(known: &Object, spec: &Json) -> Json {
    let mut spec = spec.clone();
    let is_configured = known.get("overcommit").is_some_and(|configured| *configured != Value::Null);
    if !is_configured && spec["overcommit"] == json!(Overcommit::default()) {
        spec["overcommit"] = Json::Null;
    }
    spec
}

fn has_default_settings(view: &ResourceView) -> bool {
    let is_empty = |notes: &Option<StringMap>| notes.iter().flatten().next().is_none();
    let Ok(spec) = serde_json::from_value::<HostSpec>(view.spec.clone()) else { return false };
    let is_usual = spec.overcommit.is_none_or(|overcommit| overcommit == Overcommit::default());
    is_empty(&view.labels)
        && is_empty(&view.annotations)
        && !spec.cordoned
        && is_usual
        && spec.cpu_model.is_none()
}

/// Returns whether the host has enrolled, rather than only being declared. An enrolled host is left unchanged when its configuration
/// is removed, since another operator may have cordoned it in the meantime.
pub async fn has_joined(client: &Client, host: &Urn) -> bool {
    match client.get(host).await {
        Ok(view) => view.status.is_some_and(|status| !status["enrolledAt"].is_null()),
        // If in doubt, leave the host unchanged.
        Err(failure) => failure.status() != Some(404),
    }
}
