//! Writes one resource from a file as desired state.

use rempart_api::failover::FAILOVER;
use rempart_api::protection::{self, DELETION_PROTECTION};
use rempart_api::workflow::{NETWORK_OWNER_ANNOTATION, OWNER_ANNOTATION};
use rempart_api::{Kind, Provider, ResourceView, Urn};
use serde_json::{Value, json};

use super::DesiredResource;
use crate::failure::Result;
use crate::output::{self, Format};
use crate::session::{Session, full_name};

/// Writes one resource, and reports the result.
pub(super) async fn write(
    session: &Session<'_>,
    wanted: &DesiredResource,
    create_only: bool,
    format: Format,
) -> Result<ResourceView> {
    let (body, before) = prepare(session, wanted, create_only).await?;
    let (created, view) = match create_only {
        true => (true, session.create(&wanted.urn, &body).await?),
        false => session.put(&wanted.urn, &body, wanted.version).await?,
    };
    report(session, format, &wanted.urn, created, (before.as_ref(), Some(&view)))?;
    Ok(view)
}

/// Returns the body to send, and the instance that it replaces.
pub(super) async fn prepare(
    session: &Session<'_>,
    wanted: &DesiredResource,
    create_only: bool,
) -> Result<(Value, Option<ResourceView>)> {
    let mut body = wanted.body.clone();
    let kind = wanted.urn.kind();
    if create_only || !(protection::KINDS.contains(&kind) || kind.info().provider == Provider::Network) {
        return Ok((body, None));
    }
    let existing = match session.find(&wanted.urn).await {
        Err(failure) if failure.forbidden => None,
        found => found?,
    };
    existing.iter().for_each(|existing| keep_owner_and_protection(existing, &mut body));
    Ok((body, existing.filter(|_| kind == Kind::Instance)))
}

/// Copies the owner, deletion protection and failover priority of a resource into the body that replaces it, unless that sets them.
pub(super) fn keep_owner_and_protection(existing: &ResourceView, body: &mut Value) {
    for (field, map, key) in [
        ("annotations", &existing.annotations, OWNER_ANNOTATION),
        ("annotations", &existing.annotations, NETWORK_OWNER_ANNOTATION),
        ("extensions", &existing.extensions, DELETION_PROTECTION),
        ("extensions", &existing.extensions, FAILOVER),
    ] {
        if let Some(value) = map.as_ref().and_then(|map| map.get(key))
            && (body[field].is_null() || body[field].is_object())
            && body[field].get(key).is_none()
        {
            body[field][key] = json!(value);
        }
    }
}

/// Prints the outcome of a write, given the resource before and after it where known.
pub(super) fn report(
    session: &Session<'_>,
    format: Format,
    urn: &Urn,
    created: bool,
    (before, after): (Option<&ResourceView>, Option<&ResourceView>),
) -> Result<()> {
    let outcome = if created { "created" } else { "replaced" };
    let state = after.and_then(output::status).map(|status| format!(", {}", status.state.name()));
    let line = format!("{} {outcome}{}", full_name(urn), state.unwrap_or_default());
    // In table format this line is the result; with machine-readable output it goes to standard error.
    if format == Format::Table {
        session.screen.print(&line)?
    } else {
        session.screen.note(&line)
    }
    if before.zip(after).is_some_and(|(before, after)| is_read_already(before, after)) {
        session.screen.note(&format!(
            "The guest reads user data and SSH keys only at first boot. To apply them: rempart reinitialize {0} --restart, or \
             with a new boot volume: rempart rebuild {0}",
            urn.name()
        ));
    }
    Ok(())
}

/// Returns whether user data or SSH keys changed after the guest read them at first boot.
fn is_read_already(before: &ResourceView, after: &ResourceView) -> bool {
    let has_run = before.status.as_ref().is_some_and(|status| !status["powerStateSince"].is_null());
    has_run && ["userData", "sshKeys"].iter().any(|field| before.spec[*field] != after.spec[*field])
}
