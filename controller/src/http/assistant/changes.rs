//! Writes by an assistant whose user has enabled them: planned first, then executed by plan id.
//!
//! Invariants: a plan is bound to the resource version it was made from, so it never overwrites a concurrent change; and it is
//! executed only once, on any controller.
//!
//! A plan's id contains the plan, signed. The body of a write may have secrets, so it is encrypted too. A workflow's user data may
//! also be long, so the id contains only its digest, and the assistant supplies it again.

use aws_lc_rs::digest::{SHA256, digest};
use axum::http::{HeaderValue, Method, StatusCode, header};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use rempart_api::dry_run::{self, DryRun, DryRunReport, Write};
use rempart_api::workflow::{self, UserData, Workflow};
use rempart_api::{ResourceView, Urn};
use rempart_mcp::plan::{CarryOutArgs, Plan, PlanArgs, Step, full_name};
use rempart_mcp::workflow::warnings;
use rempart_model::TokenUse;
use serde_json::{Value, json};
use uuid::Uuid;

use super::super::session::{region, timestamp};
use super::{ApiCall, InProcessClient, ToolResult, encoded, path_of};
use crate::auth::VerifiedPlan;
use crate::service::{Call, Request, ServiceError};

/// The longest id that an assistant can be asked to repeat.
const MAX_PLAN_ID_LENGTH: usize = 4096;
/// The name under which the body of a write is sealed.
const SEALED_BODY: &str = "assistant's write";

fn digest_of(user_data: &str) -> String {
    URL_SAFE_NO_PAD.encode(digest(&SHA256, user_data.as_bytes()))
}

impl InProcessClient {
    pub(super) async fn plan(&self, desired: PlanArgs) -> ToolResult {
        let urn = self.urn(&desired.kind, &desired.name)?;
        let name = full_name(&urn);
        let refused = |why: String| format!("{name} would be refused: {why}");
        let workflow = desired.workflow(&urn)?;
        let existing = self.find(&urn).await?;
        let (mut summary, plan) = match workflow {
            Some(workflow) => {
                let dry_run = self.send_workflow(&urn, &workflow, "dryRun=true").await.map_err(refused)?;
                Plan::of_workflow(urn, workflow, &dry_run, existing.as_ref())
            }
            None => Plan::new(desired, urn, &name, existing.as_ref())?,
        };
        let Some(mut plan) = plan else { return Ok(summary) };
        let mut complete = plan.clone();
        complete.keep_secrets(existing.as_ref());
        let path = path_of(&plan.urn);
        let write = match &complete.step {
            Step::Write(body) => Some(Write::new(path, body.clone())),
            Step::Delete => Some(Write::new(path, Value::Null)),
            Step::Act(action) => Some(Write::action(&path, action)),
            Step::Workflow { .. } => None,
        };
        if let Some(write) = write {
            summary += &warnings(&self.try_write(write).await.map_err(refused)?);
        }
        if let Some(user_data) = plan.user_data_mut() {
            *user_data = digest_of(user_data);
            summary.push_str(
                "\nThe user data is not stored with the plan: pass the same userData to carry_out.",
            );
        }
        if let Step::Write(body) = &mut plan.step {
            let sealed = self.settings.service.sealer().seal_file(SEALED_BODY, body.to_string().as_bytes());
            *body = URL_SAFE_NO_PAD.encode(sealed).into();
        }
        let id = self.settings.authenticator.plan_id(&self.caller.subject, plan)?;
        if id.len() > MAX_PLAN_ID_LENGTH {
            return Err(format!(
                "{summary}\nThe plan's ID would be too long to pass back. The user can make this change with rempart apply or \
                 rempart mcp"
            ));
        }
        Ok(Plan::proposal_text(&summary, &id))
    }

    pub(super) async fn execute_plan(&self, chosen: &CarryOutArgs) -> ToolResult {
        let VerifiedPlan { id, expires_unix_s, mut plan } =
            self.settings.authenticator.verify_plan(&self.caller.subject, &chosen.id)?;
        if let Some(planned) = plan.user_data_mut() {
            let supplied = chosen.user_data.as_ref().filter(|UserData(text)| digest_of(text) == *planned);
            let UserData(text) = supplied.ok_or(
                "userData is missing or differs from the plan's. Pass exactly the planned text, or plan the change again",
            )?;
            planned.clone_from(text);
        }
        if let Step::Write(body) = &mut plan.step {
            *body = self.open_body(body).ok_or("this plan is no longer valid; plan the change again")?;
        }
        let existing = self.find(&plan.urn).await?;
        plan.check(existing.as_ref())?;
        plan.keep_secrets(existing.as_ref());
        self.redeem(TokenUse { id, expires_at: timestamp(expires_unix_s) }).await?;
        let (path, accepted) = (path_of(&plan.urn), plan.accepted_text(&full_name(&plan.urn)));
        let call = match &plan.step {
            Step::Act(action) => ApiCall::new(Method::POST, &format!("{path}/{action}")),
            Step::Delete => ApiCall::new(Method::DELETE, &path),
            Step::Write(body) => ApiCall { body: Some(body.clone()), ..ApiCall::new(Method::PUT, &path) },
            Step::Workflow { workflow, dry_run_id } => {
                let query = format!("plan={}", encoded(dry_run_id));
                let done = self.send_workflow(&plan.urn, workflow, &query).await?;
                return Ok(accepted + &warnings(&done.warnings));
            }
        };
        let condition = match plan.version {
            Some(version) => (header::IF_UNMODIFIED_SINCE, HeaderValue::from(version)),
            None => (header::IF_NONE_MATCH, HeaderValue::from_static("*")),
        };
        self.send(ApiCall { condition: Some(condition), ..call }).await.map_err(|(_, why)| why)?;
        Ok(accepted)
    }

    fn open_body(&self, sealed: &Value) -> Option<Value> {
        let sealed = URL_SAFE_NO_PAD.decode(sealed.as_str()?).ok()?;
        serde_json::from_slice(&self.settings.service.sealer().open_file(SEALED_BODY, &sealed).ok()?).ok()
    }

    /// Calls a workflow by its route rather than on the service, so that it is rate-limited and audited like the other tools.
    async fn send_workflow(&self, urn: &Urn, workflow: &Workflow, query: &str) -> ToolResult<workflow::Plan> {
        let path = format!("/providers/{}/v1/{}/{}?{query}", workflow::PROVIDER, urn.path(), workflow.name());
        let call = ApiCall { body: Some(workflow.body()), ..ApiCall::new(Method::POST, &path) };
        let text = self.send(call).await.map_err(|(_, why)| why)?;
        serde_json::from_str(&text).map_err(|error| error.to_string())
    }

    /// Makes a dry run, and returns its warnings.
    async fn try_write(&self, write: Write) -> ToolResult<Vec<String>> {
        let is_put = write.method.is_none();
        let body = Some(json!(DryRun { writes: vec![write] }));
        let text = self
            .send(ApiCall { body, ..ApiCall::new(Method::POST, dry_run::PATH) })
            .await
            .map_err(|(_, why)| why)?;
        let DryRunReport { answers, warnings, .. } =
            serde_json::from_str(&text).map_err(|error| error.to_string())?;
        answers
            .into_iter()
            .find_map(|verdict| verdict.problem)
            // The obstacle to a deletion or an action may be gone when the plan is carried out.
            .filter(|_| is_put)
            .map_or(Ok(warnings), |problem| Err(problem.detail))
    }

    async fn find(&self, urn: &Urn) -> ToolResult<Option<ResourceView>> {
        match self.send(ApiCall::get(&path_of(urn))).await {
            Ok(text) => serde_json::from_str(&text).map(Some).map_err(|error| error.to_string()),
            Err((StatusCode::NOT_FOUND, _)) => Ok(None),
            Err((_, why)) => Err(why),
        }
    }

    /// Redeems the plan, so that all controllers know it was executed.
    async fn redeem(&self, plan: TokenUse) -> ToolResult<()> {
        let call = Call::CarryOut { region: region(&self.settings), plan };
        let request = Request::new(Uuid::now_v7(), self.caller.clone(), call);
        match self.settings.service.call(request).await {
            Ok(_) => Ok(()),
            Err(ServiceError::Refused(refusal)) => {
                Err(format!("this plan is no longer valid: {}", refusal.detail))
            }
            Err(error) => Err(format!("nothing was changed: {error}")),
        }
    }
}
