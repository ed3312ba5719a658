//! Writes one resource from a file as desired state.

use rempart_api::{Kind, Provider, ResourceView, Urn};
use serde_json::Value;

use super::DesiredResource;
use crate::failure::Result;
use crate::legacy::keep_owner;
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
    if !create_only && wanted.urn.kind().info().provider == Provider::Network {
        keep_owner(session, &wanted.urn, &mut body).await;
    }
    let before = match wanted.urn.kind() {
        Kind::Instance if !create_only => session.find(&wanted.urn).await?,
        _ => None,
    };
    Ok((body, before))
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
