//! Workflows and batches.

use serde::{Deserialize as _, Serialize};
use serde_json::Value;

use super::{Client, ClientError, Idempotency, decode};
use crate::Urn;
use crate::workflow::{BATCHES, Batch, BatchWrite, Change, Mode, PROVIDER, Plan, Workflow};

impl Client {
    /// Runs or plans a workflow on `urn`.
    pub async fn workflow(&self, urn: &Urn, workflow: &Workflow, mode: &Mode) -> Result<Plan, ClientError> {
        let url = format!("{}/providers/{PROVIDER}/v1/{}/{}", self.base_url(), urn.path(), workflow.name());
        let is_idempotent = match workflow {
            Workflow::Launch(launch) => launch.reuse,
            Workflow::Resize(_)
            | Workflow::Move(_)
            | Workflow::CheckpointUpload(_)
            | Workflow::ConfirmAddress(_) => true,
            _ => false,
        };
        self.post_plan(&url, &workflow.body(), mode, is_idempotent).await
    }

    /// Applies or plans several writes, all or none.
    pub async fn batch(&self, batch: &Batch, mode: &Mode) -> Result<Plan, ClientError> {
        self.post_plan(&format!("{}{BATCHES}", self.base_url()), batch, mode, false).await
    }

    /// Returns the plan of a PUT, and changes nothing. That of a backup schedule lists the backups that it releases as deletions.
    pub async fn plan_put(&self, urn: &Urn, body: &Value) -> Result<Plan, ClientError> {
        let path = self.write_path(urn);
        let write = BatchWrite { path, body: Some(body.clone()), ..BatchWrite::default() };
        self.batch(&Batch { writes: vec![write] }, &Mode::DryRun).await
    }

    async fn post_plan(
        &self,
        url: &str,
        body: &impl Serialize,
        mode: &Mode,
        is_idempotent: bool,
    ) -> Result<Plan, ClientError> {
        let request = self.http.post(url).json(body);
        let request = match mode {
            Mode::Run => request,
            Mode::DryRun => request.query(&[("dryRun", "true")]),
            Mode::Confirmed(id) => request.query(&[("plan", id)]),
        };
        let idempotency = match mode {
            Mode::DryRun => Idempotency::Idempotent,
            Mode::Run if is_idempotent => Idempotency::Idempotent,
            _ => Idempotency::NonIdempotent,
        };
        let (status, body) = self.send_with_retries(request, url, idempotency).await?;
        decode(status, url, body.map(with_unknown_changes_as_warning))
    }
}

/// Turns the changes that this release cannot parse into a warning. Leaving them out could hide a deletion from the user.
fn with_unknown_changes_as_warning(mut plan: Value) -> Value {
    let Some(changes) = plan.get_mut("changes").and_then(Value::as_array_mut) else { return plan };
    let unknown: Vec<Value> =
        changes.extract_if(.., |change| Change::deserialize(&*change).is_err()).collect();
    if !unknown.is_empty() {
        let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
        let all = Vec::from_iter(
            unknown.iter().map(|own| format!("{} {}", text(&own["action"]), text(&own["ref"]))),
        );
        let warning = format!("this client is too old to list these further changes: {}", all.join(", "));
        let others = plan["warnings"].as_array().into_iter().flatten().cloned();
        plan["warnings"] = others.chain([warning.into()]).collect();
    }
    plan
}

#[test]
fn unknown_changes_of_a_plan_become_a_warning() {
    let known = "seca.workspace/v1/tenants/t/workspaces/w";
    let changes = [("delete", known), ("delete", "later/v1/tapes/a"), ("freeze", known)];
    let changes = changes.map(|(action, urn)| serde_json::json!({"action": action, "ref": urn}));
    let plan = with_unknown_changes_as_warning(serde_json::json!({"id": "1", "changes": changes}));
    let plan = Plan::deserialize(plan).expect("a plan");
    assert_eq!(plan.changes.len(), 1);
    assert!(plan.warnings[0].ends_with(&format!(": delete later/v1/tapes/a, freeze {known}")), "{plan:?}");
}
