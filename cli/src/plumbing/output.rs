//! Prints resources as tables, JSON or YAML.
//!
//! JSON and YAML contain the complete API response, so `rempart apply` accepts them. A list is an array in JSON, and one document per
//! resource in YAML.

use std::borrow::Cow;

use rempart_api::object_storage::SECRET_KEY;
use rempart_api::{Kind, ResourceView, Status, Urn};
use serde::Serialize;
use serde_json::json;

use crate::plumbing::columns::{headings, row};
use crate::plumbing::failure::{Failure, Result};
use crate::plumbing::host_status::{drain, failover};
use crate::plumbing::quantity::now_ms;
use crate::plumbing::screen::{Format, Screen};
use crate::plumbing::table::render;
use crate::plumbing::untrusted::sanitise;

/// Removes the secret keys of S3 accounts, because people save this output as definitions. `s3 settings` prints them.
fn without_secret_keys(kind: Kind, views: &[ResourceView]) -> Cow<'_, [ResourceView]> {
    let mut views = Cow::Borrowed(views);
    if kind == Kind::ObjectStorageAccount {
        for status in views.to_mut().iter_mut().filter_map(|view| view.status.as_mut()?.as_object_mut()) {
            status.remove(SECRET_KEY);
        }
    }
    views
}

/// Prints several resources of one kind.
pub(crate) fn list(screen: &Screen, kind: Kind, views: &[ResourceView]) -> Result<()> {
    list_across(screen, kind, (views, false))
}

/// Prints a list, with a workspace column if it spans workspaces.
pub(crate) fn list_across(
    screen: &Screen,
    kind: Kind,
    (views, across): (&[ResourceView], bool),
) -> Result<()> {
    let views = &*without_secret_keys(kind, views);
    match screen.format {
        Format::Table => screen.print(&table(screen, kind, views, across)),
        Format::Json => json(screen, views),
        Format::Yaml => {
            let documents = views.iter().map(yaml_text).collect::<Result<Vec<_>>>()?;
            if documents.is_empty() { Ok(()) } else { screen.print(&documents.join("---\n")) }
        }
    }
}

/// Prints one resource. A table is followed by a load balancer's members, by the message of the newest condition, if any, and by the resources that are left
/// on a draining or failed host.
pub(crate) fn one(screen: &Screen, kind: Kind, view: &ResourceView) -> Result<()> {
    let view = &without_secret_keys(kind, std::slice::from_ref(view))[0];
    match screen.format {
        Format::Table => {
            let mut text = table(screen, kind, std::slice::from_ref(view), false);
            text.push_str(&super::columns::balancers::members(screen, view));
            text.push_str(&super::columns::balancers::notes(view));
            text.push_str(&super::columns::public_url(view));
            if let Some(why) = status_message(view) {
                text.push_str(&format!("\n{}\n", sanitise(&why)));
            }
            for item in drain::of(view).iter().flat_map(|drain| &drain.remaining) {
                text.push_str(&format!("{}\n", drain::describe(item)));
            }
            for event in drain::events(view) {
                text.push_str(&format!("{}\n", drain::describe_event(&event)));
            }
            screen.print(&(text + &failover::describe(view)))
        }
        Format::Json => json(screen, view),
        Format::Yaml => screen.print(&yaml_text(view)?),
    }
}

/// Prints any value as JSON or YAML.
pub(crate) fn value<T: Serialize>(screen: &Screen, value: &T) -> Result<()> {
    if screen.format == Format::Yaml { screen.print(&yaml_text(value)?) } else { json(screen, value) }
}

/// Like [`value`], for a command that prints no table.
pub(crate) fn for_scripts<T: Serialize>(screen: &Screen, result: &T) -> Result<()> {
    if screen.shows_tables() { Ok(()) } else { value(screen, result) }
}

/// Prints the deleted resources as JSON or YAML. In table format, the notes on standard error are enough.
pub(crate) fn deleted(screen: &Screen, urns: &[Urn], gone: bool) -> Result<()> {
    if screen.shows_tables() {
        return Ok(());
    }
    let all: Vec<_> = urns.iter().map(|urn| json!({ "ref": urn.to_string(), "gone": gone })).collect();
    value(screen, &all)
}

pub(crate) fn table(screen: &Screen, kind: Kind, views: &[ResourceView], across: bool) -> String {
    let now = now_ms();
    let mut rows: Vec<_> = views.iter().map(|view| row(kind, view, now)).collect();
    let mut headings = headings(kind);
    if across {
        headings.push("WORKSPACE");
        for (row, view) in rows.iter_mut().zip(views) {
            row.push(view.metadata.workspace.as_deref().unwrap_or_default().into());
        }
    }
    render(screen, &headings, &rows)
}

fn json<T: Serialize + ?Sized>(screen: &Screen, value: &T) -> Result<()> {
    let text = serde_json::to_string_pretty(value).map_err(|error| Failure::failed(error.to_string()))?;
    screen.print(&text)
}

/// Serialises a value as YAML that `rempart apply` accepts.
pub(crate) fn yaml_text<T: Serialize>(value: &T) -> Result<String> {
    serde_saphyr::to_string(value).map_err(|error| Failure::failed(error.to_string()))
}

/// Returns the status of a resource, with its history.
pub(crate) fn status(view: &ResourceView) -> Option<Status> {
    view.status_as().ok()
}

/// Returns the server's explanation of the current state.
pub(crate) fn status_message(view: &ResourceView) -> Option<String> {
    status(view)?.conditions.first()?.message().map(str::to_owned)
}

#[cfg(test)]
mod tests;
