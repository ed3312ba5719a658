//! Plans the import of `tenant.yaml`. Only kinds that the table marks as imported are created; the others control access or limits.
//!
//! These resources are shared by all workspaces, so the caller may lack permission for them.
//! No other resource refers to them: one that cannot be created is skipped with a note, and the import continues.

use rempart_api::{Export, Urn};
use serde_json::Value;

use super::{Import, print_line};
use crate::commands::apply;
use crate::commands::export::manifest::TENANT_FILE;
use crate::plumbing::failure::Result;
use crate::plumbing::kinds::full_name;
use crate::plumbing::session::Session;
use crate::plumbing::untrusted::sanitise;

/// Prints the plan. Returns the resources that exist or will be created, the latter with their bodies.
pub(super) async fn plan(session: &Session<'_>, import: &Import) -> Result<Vec<(Urn, Option<Value>)>> {
    let file = import.from.join(TENANT_FILE);
    if !file.metadata().is_ok_and(|file| file.len() > 0) {
        return Ok(Vec::new());
    }
    let mut planned = Vec::new();
    for (urn, body) in apply::read_definitions(session, file).await? {
        if !matches!(urn.kind().export(), Export::Imported(_)) {
            continue;
        }
        let refusal = match session.find(&urn).await {
            Ok(Some(_)) => {
                print_line(session, &format!("{} already exists and is left unchanged", full_name(&urn)))?;
                planned.push((urn, None));
                continue;
            }
            Ok(None) => refusal(session, &urn, &body).await?,
            Err(failure) if failure.forbidden => Some(failure.text),
            Err(failure) => return Err(failure),
        };
        let name = full_name(&urn);
        match refusal {
            Some(why) => print_line(session, &sanitise(&format!("{name} is skipped: {why}")))?,
            None => {
                print_line(session, &format!("{name} will be created"))?;
                planned.push((urn, Some(body)));
            }
        }
    }
    Ok(planned)
}

/// Returns the reason why the server would refuse to create the resource, if any.
async fn refusal(session: &Session<'_>, urn: &Urn, body: &Value) -> Result<Option<String>> {
    let problem = apply::dry_run_problems(session, &[(urn.clone(), body.clone())]).await?.0.pop().flatten();
    Ok(problem.map(|problem| problem.detail))
}
