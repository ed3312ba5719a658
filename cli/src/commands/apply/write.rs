//! Writes one resource from a file as desired state.

use rempart_api::failover::FAILOVER;
use rempart_api::fields::WITHHELD_FIELDS;
use rempart_api::hardware::PROFILE;
use rempart_api::protection::DELETION_PROTECTION;
use rempart_api::workflow::{NETWORK_OWNER_ANNOTATION, OWNER_ANNOTATION};
use rempart_api::{Kind, ResourceView, Urn, settings};
use serde_json::{Value, json};

use super::{DesiredResource, retention};
use crate::plumbing::failure::{Failure, Result};
use crate::plumbing::kinds::full_name;
use crate::plumbing::output;
use crate::plumbing::session::Session;
use crate::plumbing::untrusted::sanitise;

/// Writes one resource, and reports the result.
pub(super) async fn write(
    session: &Session<'_>,
    wanted: &DesiredResource,
    create_only: bool,
) -> Result<ResourceView> {
    let (created, view) = match create_only {
        true => (true, session.create(&wanted.urn, &wanted.body).await?),
        false => session.put(&wanted.urn, &wanted.body, wanted.version).await?,
    };
    report(session, &wanted.urn, created, (wanted.existing.as_ref(), Some(&view)))?;
    Ok(view)
}

/// Settings that only an explicit value changes, even in an edited copy of the resource, because they guard against losses.
const SAFEGUARDS: [&str; 5] =
    [OWNER_ANNOTATION, NETWORK_OWNER_ANNOTATION, DELETION_PROTECTION, FAILOVER, PROFILE];

/// Reads the resource that `wanted` replaces, and makes its body keep the settings that its `document` omits.
pub(super) async fn prepare(
    session: &Session<'_>,
    wanted: &mut DesiredResource,
    document: &Value,
) -> Result<()> {
    let kind = wanted.urn.kind();
    wanted.existing = match session.find(&wanted.urn).await {
        // Reading inside a tenant that does not exist yet is forbidden.
        Err(failure) if failure.forbidden => None,
        found => found?,
    };
    // The author of the file has not removed a secret that they could not see.
    for field in
        document["status"][WITHHELD_FIELDS].as_array().into_iter().flatten().filter_map(Value::as_str)
    {
        let Some(spec) = wanted.body["spec"].as_object_mut().filter(|spec| !spec.contains_key(field)) else {
            continue;
        };
        match wanted.existing.as_ref().and_then(|existing| existing.spec.get(field)) {
            Some(value) => _ = spec.insert(field.to_owned(), value.clone()),
            None if wanted.existing.is_some() => {}
            None => {
                let message =
                    format!("{} lacks spec.{field}, which its reader could not see", full_name(&wanted.urn));
                return Err(Failure::usage(message).next("Add the field to the file, or remove its status"));
            }
        }
    }
    // A file with a version is an edited copy of the resource, so its author has removed what it lacks.
    if let Some(mut copied) = wanted.version.and(wanted.existing.clone()) {
        for map in copied.annotations.iter_mut().chain(&mut copied.extensions) {
            map.retain(|key, _| !SAFEGUARDS.contains(&key.as_str()));
        }
        settings::clear_removed(kind, &json!(copied), &mut wanted.body);
    }
    let kept = settings::kept(kind, &json!(wanted.existing), &wanted.body);
    if !kept.is_empty() {
        let (name, kept) = (full_name(&wanted.urn), kept.join(", "));
        session.screen.note(&format!(
            "{name} will keep what the file omits: {kept}. To clear a setting, set it to null."
        ));
    }
    wanted.body = settings::keeping_omitted(&wanted.body);
    if kind == Kind::BackupSchedule && wanted.existing.is_some() {
        retention::list_released(session, &wanted.urn, &wanted.body).await?;
    }
    Ok(())
}

/// Prints the outcome of a write, given the resource before and after it where known.
pub(super) fn report(
    session: &Session<'_>,
    urn: &Urn,
    created: bool,
    (before, after): (Option<&ResourceView>, Option<&ResourceView>),
) -> Result<()> {
    let outcome = if created { "created" } else { "replaced" };
    let state = after.and_then(output::status).map(|status| format!(", {}", status.state.name()));
    let line = format!("{} {outcome}{}", full_name(urn), state.unwrap_or_default());
    // In table format this line is the result; with machine-readable output it goes to standard error.
    if session.screen.shows_tables() {
        session.screen.print(&line)?
    } else {
        session.screen.note(&line)
    }
    // A mistake in a price list costs money from this moment on.
    if let Some(why) = after.filter(|_| urn.kind() == Kind::PriceList).and_then(output::status_message) {
        session.screen.note(&format!("warning: {}", sanitise(&why)));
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
