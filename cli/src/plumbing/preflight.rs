//! Preflight checks, which a multi-step command runs before its first change so that it does not stop half-way.
//!
//! The server performs the checks. If there are too many resources, the command goes ahead and each step is
//! validated on its own.

use std::time::Duration;

use rempart_api::client::ClientError;
use rempart_api::dry_run::MAX_WRITES;
use rempart_api::{Problem, ProblemType, Urn};
use serde_json::Value;

use crate::plumbing::failure::{Exit, Failure, NOTHING_CHANGED, Result};
use crate::plumbing::session::Session;
use crate::plumbing::workflow::warn;

/// The server's limit on a request body, less room for the paths of [`MAX_WRITES`] writes.
const MAX_DRY_RUN_BYTES: usize = 768 << 10;

/// Fails if the server would refuse one of `writes`, applied in order. Checks as many as fit into one dry run: a later write
/// cannot be judged without those before it.
pub(crate) async fn check_writes(session: &Session<'_>, verb: &str, writes: &[(Urn, Value)]) -> Result<()> {
    let mut bytes = 0;
    let fitting = writes.iter().take(MAX_WRITES).take_while(|(_, body)| {
        bytes += body.to_string().len();
        bytes <= MAX_DRY_RUN_BYTES
    });
    let checked = fitting.count();
    if checked < writes.len() {
        session.screen.note(&format!("Only the first {checked} resources can be checked before writing."));
    }
    let writes = &writes[..checked];
    let (problems, warnings) = session.client.dry_run_with_warnings(writes).await.unwrap_or_default();
    warnings.iter().for_each(|warning| warn(session, warning));
    match writes.iter().zip(problems).find_map(|((urn, _), problem)| Some((urn, problem?))) {
        Some((urn, problem)) => Err(refusal(session, verb, urn, problem).next(NOTHING_CHANGED)),
        None => Ok(()),
    }
}

/// Returns the server's warnings about writes. A refusal or a failure is left to the requests themselves.
async fn warnings_of(session: &Session<'_>, writes: &[(Urn, Value)]) -> Vec<String> {
    let client = session.client.clone().with_retries(Duration::ZERO);
    Box::pin(client.dry_run_with_warnings(writes)).await.unwrap_or_default().1
}

/// Returns the server's warnings about the deletion of all of `urns`.
pub(crate) async fn deletion_warnings(session: &Session<'_>, urns: &[Urn]) -> Vec<String> {
    warnings_of(session, &Vec::from_iter(urns.iter().map(|urn| (urn.clone(), Value::Null)))).await
}

/// Returns the server's warnings about an action on all of `instances`.
pub(crate) async fn action_warnings(session: &Session<'_>, instances: &[Urn], action: &str) -> Vec<String> {
    let client = session.client.clone().with_retries(Duration::ZERO);
    Box::pin(client.action_warnings(instances, action)).await.unwrap_or_default()
}

/// Prints the server's warnings about a single PUT.
pub(crate) async fn warn_of_write(session: &Session<'_>, urn: &Urn, body: &Value) {
    warnings_of(session, &[(urn.clone(), body.clone())])
        .await
        .iter()
        .for_each(|warning| warn(session, warning));
}

/// Prints the server's warnings about the deletion of all of `urns`, except for those in `shown`.
pub(crate) async fn warn_of_deletions(session: &Session<'_>, urns: &[Urn], shown: &[&String]) {
    let warnings = deletion_warnings(session, urns).await;
    warnings.iter().filter(|warning| !shown.contains(warning)).for_each(|warning| warn(session, warning));
}

/// Fails if one of several resources does not exist. A caller may lack the permission to read them.
pub(crate) async fn check_exist(session: &Session<'_>, verb: &str, urns: &[Urn]) -> Result<()> {
    if urns.len() < 2 {
        return Ok(());
    }
    for urn in urns {
        if let Err(error) = session.client.get(urn).await {
            let failure = session.failure(verb, urn, &error);
            if matches!(failure.exit, Exit::NotFound | Exit::Unreachable) {
                return Err(failure.next(NOTHING_CHANGED));
            }
        }
    }
    Ok(())
}

/// Fails if the caller may not delete one of several resources.
pub(crate) async fn check_may_delete(session: &Session<'_>, urns: &[Urn]) -> Result<()> {
    if urns.len() < 2 {
        return Ok(());
    }
    let problems = session.client.check_delete_permissions(urns).await.unwrap_or_default();
    let forbidden = |problem: &Problem| problem.class == ProblemType::Forbidden;
    match urns.iter().zip(problems).find_map(|(urn, problem)| Some((urn, problem.filter(forbidden)?))) {
        Some((urn, problem)) => Err(refusal(session, "delete", urn, problem).next(NOTHING_CHANGED)),
        None => Ok(()),
    }
}

fn refusal(session: &Session<'_>, verb: &str, urn: &Urn, problem: Problem) -> Failure {
    session.failure(verb, urn, &ClientError::Problem(Box::new(problem)))
}
