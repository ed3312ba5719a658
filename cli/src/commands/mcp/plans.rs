//! The pending plans of one assistant. Each is single-use.

use std::collections::HashMap;
use std::time::Instant;

use parking_lot::Mutex;
use rempart_api::Urn;
use rempart_api::workflow::{self, Mode, Workflow};
use rempart_mcp::plan::{CarryOutArgs, PLAN_TTL, Plan, PlanArgs, Step};
use rempart_mcp::workflow::warnings;

use super::queries::kind;
use crate::commands::apply;
use crate::plumbing::failure::{Failure, Result};
use crate::plumbing::kinds::full_name;
use crate::plumbing::preflight;
use crate::plumbing::session::Session;

#[derive(Debug, Default)]
pub(super) struct Plans(Mutex<HashMap<String, (Instant, Plan)>>);

impl Plans {
    pub(super) async fn create(&self, session: &Session<'_>, desired: PlanArgs) -> Result<String> {
        let urn = session.urn(kind(&desired.kind)?, &desired.name)?;
        let workflow = desired.workflow(&urn).map_err(Failure::usage)?;
        let existing = session.find(&urn).await?;
        let name = full_name(&urn);
        let (mut description, plan) = match workflow {
            Some(workflow) => {
                let dry_run = dry_run(session, &urn, &workflow).await?;
                Plan::of_workflow(urn, workflow, &dry_run, existing.as_ref())
            }
            None => Plan::new(desired, urn, &name, existing.as_ref()).map_err(Failure::usage)?,
        };
        let Some(plan) = plan else { return Ok(description) };
        let mut complete = plan.clone();
        complete.keep_secrets(existing.as_ref());
        if let Some(body) = complete.put_body() {
            let (problems, report) =
                apply::dry_run_problems(session, &[(plan.urn.clone(), body.clone())]).await?;
            if let [Some(problem)] = &problems[..] {
                return Err(Failure::usage(format!("{name} would be refused: {}", problem.detail)));
            }
            description.extend(report.monthly_cost.iter().map(|change| format!("\n{change}")));
            description += &warnings(&report.warnings);
        }
        let found = match &plan.step {
            Step::Delete => preflight::deletion_warnings(session, std::slice::from_ref(&plan.urn)).await,
            Step::Act(action) => {
                preflight::action_warnings(session, std::slice::from_ref(&plan.urn), action).await
            }
            Step::Write(_) | Step::Workflow { .. } => Vec::new(),
        };
        description += &warnings(&found);
        let id = uuid::Uuid::new_v4().simple().to_string();
        let mut plans = self.0.lock();
        plans.retain(|_, (created_at, _)| created_at.elapsed() < PLAN_TTL);
        plans.insert(id.clone(), (Instant::now(), plan));
        Ok(Plan::proposal_text(&description, &id))
    }

    pub(super) async fn execute(&self, session: &Session<'_>, chosen: &CarryOutArgs) -> Result<String> {
        let plan = self.0.lock().remove(&chosen.id);
        let (_, mut plan) =
            plan.filter(|(created_at, _)| created_at.elapsed() < PLAN_TTL).ok_or_else(|| {
                Failure::usage("plan not found: a plan can be used once, within 15 minutes")
                    .next("Create a new plan")
            })?;
        let existing = session.find(&plan.urn).await?;
        plan.check(existing.as_ref()).map_err(Failure::usage)?;
        plan.keep_secrets(existing.as_ref());
        let (urn, client) = (&plan.urn, &session.client);
        let mut text = plan.accepted_text(&full_name(urn));
        match &plan.step {
            Step::Act(action) => {
                let done = client.act_if(urn, action, plan.version).await;
                done.map_err(|error| session.failure(action, urn, &error))?;
            }
            Step::Delete => {
                let done = client.delete_if(urn, plan.version).await;
                done.map_err(|error| session.failure("delete", urn, &error))?;
            }
            Step::Write(body) => match plan.version {
                Some(version) => session.put(urn, body, Some(version)).await.map(drop)?,
                None => session.create(urn, body).await.map(drop)?,
            },
            Step::Workflow { workflow, dry_run_id } => {
                let done = client.workflow(urn, workflow, &Mode::Confirmed(dry_run_id.clone())).await;
                let done = done.map_err(|error| session.failure("carry out the plan for", urn, &error))?;
                text.push_str(&warnings(&done.warnings));
            }
        }
        Ok(text)
    }
}

/// Returns a workflow's dry run. A refusal gets none of the session's advice, because it may concern another resource than `urn`.
async fn dry_run(session: &Session<'_>, urn: &Urn, workflow: &Workflow) -> Result<workflow::Plan> {
    let planned = session.client.workflow(urn, workflow, &Mode::DryRun).await;
    planned.map_err(|error| match error.problem() {
        Some(problem) if problem.status < 500 && problem.status != 401 => {
            Failure::usage(format!("{} would be refused: {}", full_name(urn), problem.detail))
        }
        _ => session.failure("plan a change of", urn, &error),
    })
}
