//! `apply --atomic`: sends all resources as one batch, which the server applies completely or not at all.

use std::collections::BTreeSet;

use rempart_api::client::ClientError;
use rempart_api::workflow::{Batch, BatchWrite, ChangeAction, MAX_WRITES, Mode};
use rempart_api::{Problem, ResourceView};
use serde_json::json;

use super::write::report;
use super::{DesiredResource, Document};
use crate::plumbing::failure::{Exit, Failure, NOTHING_CHANGED, Result};
use crate::plumbing::session::Session;
use crate::plumbing::workflow::warn;

/// The server's limit on a request body.
const MAX_BYTES: usize = 1 << 20;

const TOO_LARGE_HINT: &str = "Nothing was changed. Split the input, or omit --atomic";

/// Fails if there are more resources than a batch holds.
pub(super) fn check_count(count: usize) -> Result<()> {
    if count <= MAX_WRITES {
        return Ok(());
    }
    Err(Failure::usage(format!("the input has {count} resources, but --atomic allows at most {MAX_WRITES}"))
        .next(TOO_LARGE_HINT))
}

/// Fails if the resources do not fit into one request.
pub(super) fn check_size(wanted: &[DesiredResource], create_only: bool) -> Result<()> {
    let bytes = json!(batch(wanted, create_only)).to_string().len();
    if bytes <= MAX_BYTES {
        return Ok(());
    }
    Err(Failure::usage(format!(
        "the resources take {bytes} bytes as JSON, but --atomic allows at most 1 MiB"
    ))
    .next(TOO_LARGE_HINT))
}

/// Fails if the server would refuse the batch.
pub(super) async fn check(
    session: &Session<'_>,
    documents: &[Document],
    wanted: &[DesiredResource],
    create_only: bool,
) -> Result<()> {
    let response = session.client.batch(&batch(wanted, create_only), &Mode::DryRun).await;
    let plan = response.map_err(|error| refusal(session, documents, wanted, &error))?;
    plan.warnings.iter().for_each(|warning| warn(session, warning));
    crate::plumbing::workflow::note_cost(session, &plan.monthly_cost);
    Ok(())
}

/// Writes the batch and reports each resource. Returns the resources; in table format, only those that the caller may read.
pub(super) async fn write(
    session: &Session<'_>,
    documents: &[Document],
    wanted: &[DesiredResource],
    create_only: bool,
) -> Result<Vec<ResourceView>> {
    let batch = batch(wanted, create_only);
    session.screen.if_interrupted("Interrupted; either all resources were written or none.");
    let response = session.client.batch(&batch, &Mode::Run).await;
    let plan = response.map_err(|error| refusal(session, documents, wanted, &error))?;
    plan.warnings.iter().for_each(|warning| warn(session, warning));
    let mut created: BTreeSet<_> = plan.resources(ChangeAction::Create).collect();
    let mut views = Vec::new();
    for one in wanted {
        let after = match session.get(&one.urn).await {
            Err(failure) if !session.screen.shows_tables() => {
                return Err(failure.next("All resources were written"));
            }
            view => view.ok(),
        };
        let is_new = created.remove(&one.urn) || create_only;
        report(session, &one.urn, is_new, (one.existing.as_ref(), after.as_ref()))?;
        views.extend(after);
    }
    Ok(views)
}

fn batch(wanted: &[DesiredResource], create_only: bool) -> Batch {
    let write = |one: &DesiredResource| {
        let info = one.urn.kind().info();
        BatchWrite {
            path: format!("/providers/{}/{}", info.kept_under.unwrap_or(info.provider).id(), one.urn.path()),
            body: Some(one.body.clone()),
            if_unmodified_since: one.version.filter(|_| !create_only),
            create_only,
            ..BatchWrite::default()
        }
    };

    Batch { writes: wanted.iter().map(write).collect() }
}

/// Converts the error of a batch into a failure that names the refused document.
fn refusal(
    session: &Session<'_>,
    documents: &[Document],
    wanted: &[DesiredResource],
    error: &ClientError,
) -> Failure {
    let position = error.problem().and_then(refused_write).filter(|position| *position < wanted.len());
    let subject = position.map_or("the resources", |position| &documents[position].location);
    let failure = Failure::of_call(&format!("apply {subject}"), error);
    let failure = session.advise(failure, error, &wanted[position.unwrap_or_default()].urn);
    match failure.exit {
        Exit::Refused | Exit::NotFound => failure.next(NOTHING_CHANGED),
        _ => failure.next("Either all resources were written or none"),
    }
}

/// Returns the position of the write that a problem is about, from its pointer `/writes/N`.
fn refused_write(problem: &Problem) -> Option<usize> {
    let position = |pointer: &str| pointer.strip_prefix("/writes/")?.split('/').next()?.parse().ok();
    problem.sources.iter().find_map(|source| position(&source.pointer))
}
