//! Preflight checks, which a multi-step command runs before its first change so that it does not stop half-way.
//!
//! The server performs the checks. If it cannot (an older release, too many resources), the command goes ahead and each step is
//! validated on its own.

use rempart_api::client::ClientError;
use rempart_api::dry_run::MAX_WRITES;
use rempart_api::{Problem, ProblemType, Urn};
use serde_json::Value;

use crate::plumbing::failure::{Exit, Failure, Result};
use crate::plumbing::session::Session;

pub(crate) const NOTHING_CHANGED: &str = "Nothing was changed";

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
    let problems = session.client.dry_run(writes).await.unwrap_or_default();
    match writes.iter().zip(problems).find_map(|((urn, _), problem)| Some((urn, problem?))) {
        Some((urn, problem)) => Err(refusal(session, verb, urn, problem).next(NOTHING_CHANGED)),
        None => Ok(()),
    }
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
