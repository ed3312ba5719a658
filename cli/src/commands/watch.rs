//! `list KIND --watch`: prints the existing resources, then a line for every change.

use std::collections::BTreeMap;

use rempart_api::client::Event;
use rempart_api::{Kind, ResourceView, Urn};
use serde_json::{Value, json};

use crate::plumbing::addresses;
use crate::plumbing::columns::{headings, row};
use crate::plumbing::failure::{Failure, Result};
use crate::plumbing::quantity::now_ms;
use crate::plumbing::screen::Format;
use crate::plumbing::session::Session;
use crate::plumbing::table::Table;

/// Events received since the last output.
#[derive(Default)]
struct PendingEvents {
    changed: Vec<ResourceView>,
    deleted: Vec<Urn>,
}

/// Watches until Ctrl-C, or until the server refuses.
pub(crate) async fn run(session: &Session<'_>, kind: Kind, selector: Option<&str>) -> Result<()> {
    if session.screen.format == Format::Yaml {
        return Err(Failure::usage("--watch prints one line per change and does not support YAML")
            .next("Use -o json, or omit -o"));
    }
    session.screen.if_interrupted("");
    let from = session.collection(kind)?;
    let mut watch = session.client.watch(std::slice::from_ref(&from), selector);
    let mut table = Table::new(session.screen, headings(kind)).at_least(10);
    // The last printed state of each resource. After a reset the server resends everything; entries left in `before` were deleted
    // meanwhile.
    let mut known: BTreeMap<String, ResourceView> = BTreeMap::new();
    let mut before = BTreeMap::new();
    let mut pending = PendingEvents::default();
    let mut disconnected = false;
    loop {
        let event = match watch.next().await {
            Ok(event) => event,
            Err(error) if error.is_transient() => {
                if !std::mem::replace(&mut disconnected, true) {
                    session.screen.note("No controller is reachable; retrying.");
                }
                continue;
            }
            Err(error) => return Err(session.failure("watch", &from, &error)),
        };
        disconnected = false;
        match event {
            Event::Reset => {
                before.append(&mut known);
                pending = PendingEvents::default();
            }
            Event::Changed(view) => {
                let reference = view.metadata.reference.clone();
                if before.remove(&reference).as_ref() != Some(&*view) {
                    pending.changed.push((*view).clone());
                }
                known.insert(reference, *view);
            }
            Event::Gone(urn) => {
                if known.remove(&urn.to_string()).is_some() {
                    pending.deleted.push(urn);
                }
            }
            Event::Current(_) => {
                pending
                    .deleted
                    .extend(std::mem::take(&mut before).into_keys().filter_map(|name| name.parse().ok()));
                write(session, kind, &mut table, std::mem::take(&mut pending)).await?;
            }
        }
    }
}

async fn write(
    session: &Session<'_>,
    kind: Kind,
    table: &mut Table<'_>,
    mut pending: PendingEvents,
) -> Result<()> {
    if session.screen.format == Format::Json {
        let changed = pending.changed.iter().map(|view| json!({ "event": "changed", "resource": view }));
        let deleted = pending.deleted.iter().map(|urn| json!({ "event": "gone", "ref": urn }));
        let lines: Vec<String> = changed.chain(deleted).map(|line: Value| format!("{line}\n")).collect();
        return if lines.is_empty() { Ok(()) } else { session.screen.print(&lines.concat()) };
    }
    addresses::add_for_table(session, kind, &mut pending.changed).await;
    let mut rows: Vec<_> = pending.changed.iter().map(|view| row(kind, view, now_ms())).collect();
    for urn in &pending.deleted {
        let columns = headings(kind);
        let is_deleted = |column: &&str| if *column == "STATE" { "gone" } else { "" };
        let mut cells: Vec<_> = columns.iter().map(|column| is_deleted(column).into()).collect();
        cells[0] = urn.name().into();
        if !columns.contains(&"STATE") {
            cells[1] = "gone".into();
        }
        rows.push(cells);
    }
    let text = table.add(&rows);
    if text.is_empty() { Ok(()) } else { session.screen.print(&text) }
}
