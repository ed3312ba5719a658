//! Shows the backups that a change of their schedule would delete.

use rempart_api::Urn;
use rempart_api::workflow::{ChangeAction, Plan};
use serde_json::Value;

use crate::plumbing::failure::Result;
use crate::plumbing::kinds::full_name;
use crate::plumbing::session::Session;
use crate::plumbing::workflow;

/// Lists the backups that writing `body` to a schedule would release, and returns whether there are any.
pub(crate) async fn list_released(session: &Session<'_>, schedule: &Urn, body: &Value) -> Result<bool> {
    let plan = plan(session, schedule, body).await?;
    let released: Vec<&Urn> = plan.resources(ChangeAction::Delete).collect();
    if !released.is_empty() {
        session.screen.note(&format!("With this change, {} will delete these backups:", full_name(schedule)));
        released.iter().for_each(|backup| session.screen.note(&format!("  {}", backup.name())));
        plan.warnings.iter().for_each(|warning| workflow::warn(session, warning));
    }
    Ok(!released.is_empty())
}

/// Returns the plan of a write.
async fn plan(session: &Session<'_>, schedule: &Urn, body: &Value) -> Result<Plan> {
    match session.client.plan_put(schedule, body).await {
        Err(error) if error.is_transient() => Err(session.failure("write", schedule, &error)),
        // The write itself reports any other refusal.
        plan => Ok(plan.unwrap_or_default()),
    }
}
