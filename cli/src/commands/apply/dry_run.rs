//! `apply --dry-run`: shows which resources would be created, changed or refused. Nothing is written.

use rempart_api::difference::changes;
use rempart_api::dry_run::{DryRunReport, MAX_WRITES};
use rempart_api::settings::{self, KEEP_OMITTED};
use rempart_api::{Problem, ResourceView, Urn};
use serde_json::{Value, json};

use super::DesiredResource;
use crate::plumbing::failure::{Exit, Failure, NOTHING_CHANGED, Result};
use crate::plumbing::kinds::full_name;
use crate::plumbing::session::Session;
use crate::plumbing::untrusted::sanitise;
use crate::plumbing::{output, preflight};

/// Prints the changes. `problems` has the server's verdict on each resource.
pub(super) async fn run(
    session: &Session<'_>,
    create_only: bool,
    wanted: &[DesiredResource],
    problems: Vec<Option<Problem>>,
) -> Result<()> {
    let mut results = Vec::new();
    let mut refusals = Vec::new();
    for (one, problem) in wanted.iter().zip(problems) {
        let (name, reference) = (full_name(&one.urn), one.urn.to_string());
        let why = one
            .existing
            .as_ref()
            .and_then(|existing| conflict_reason(existing, one, create_only))
            .or(problem.map(|problem| problem.detail));
        if let Some(why) = why {
            refusals.push(format!("{name} would be refused: {why}"));
            continue;
        }
        let Some(existing) = &one.existing else {
            results.push((
                format!("{name} would be created"),
                json!({ "ref": reference, "action": "create", "changes": [] }),
            ));
            continue;
        };
        let changes = match one.body[KEEP_OMITTED] == true {
            true => changes(existing, &settings::merge(one.urn.kind(), &json!(existing), &one.body)),
            false => changes(existing, &one.body),
        };
        let action = if changes.is_empty() { "none" } else { "replace" };
        let line = match &changes[..] {
            [] => format!("{name} would stay as it is"),
            changes => format!("{name} would change: {}", changes.join("; ")),
        };
        results.push((line, json!({ "ref": reference, "action": action, "changes": changes })));
    }
    match &refusals[..] {
        [] => {}
        [only] => return Err(Failure::new(Exit::Refused, only)),
        several => {
            several.iter().for_each(|refusal| session.screen.note(refusal));
            let count = format!("{} of {} resources would be refused", several.len(), wanted.len());
            return Err(Failure::new(Exit::Refused, count));
        }
    }
    if session.screen.shows_tables() {
        let lines: Vec<_> = results.into_iter().map(|(line, _)| sanitise(&line)).collect();
        return session.screen.print(&lines.join("\n"));
    }
    let results: Vec<_> = results.into_iter().map(|(_, result)| result).collect();
    output::value(session.screen, &results)
}

/// Fails before the first write if a later one would be refused.
pub(super) async fn preflight(
    session: &Session<'_>,
    create_only: bool,
    wanted: &[DesiredResource],
) -> Result<()> {
    let mut seen = std::collections::BTreeSet::new();
    for one in wanted {
        // A repeated resource has another version by the time it is written again.
        if seen.insert(&one.urn)
            && (create_only || one.version.is_some())
            && let Some(existing) = &one.existing
            && let Some(why) = conflict_reason(existing, one, create_only)
        {
            let text = format!("cannot write {}: {why}", full_name(&one.urn));
            return Err(Failure::new(Exit::Refused, text).next(NOTHING_CHANGED));
        }
    }
    let writes: Vec<_> = wanted.iter().map(|one| (one.urn.clone(), one.body.clone())).collect();
    preflight::check_writes(session, "write", &writes).await
}

/// Returns the reason why `apply` would not overwrite the existing resource.
fn conflict_reason(existing: &ResourceView, one: &DesiredResource, create_only: bool) -> Option<String> {
    let version = existing.metadata.resource_version;
    let why = match one.version {
        _ if existing.metadata.deleted_at.is_some() => "it is being deleted",
        _ if create_only => "it already exists",
        Some(expected) if version != Some(expected) => "it was modified since the file was read",
        _ => return None,
    };
    Some(why.to_owned())
}

/// Dry-runs `writes`, and returns the problem for each, or `None` if it would be accepted, with the rest of the report: the
/// warnings about them all, and their cost.
pub(crate) async fn dry_run_problems(
    session: &Session<'_>,
    writes: &[(Urn, Value)],
) -> Result<(Vec<Option<Problem>>, DryRunReport)> {
    if writes.len() > MAX_WRITES {
        session
            .screen
            .note(&format!("Server-side validation was skipped: it is limited to {MAX_WRITES} resources"));
        return Ok((vec![None; writes.len()], DryRunReport::default()));
    }
    match session.client.dry_run_report(writes).await {
        Ok(mut report) => Ok((report.answers.drain(..).map(|verdict| verdict.problem).collect(), report)),
        Err(error) => Err(session.failure("try", &writes[0].0, &error)),
    }
}
