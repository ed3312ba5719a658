//! Workflows and batches: plan on the current state, propose one log entry, and plan again if the state changed in between.

use rempart_api::Urn;
use rempart_api::workflow::{Mode, Plan};
use rempart_model::workflow::{PlanContext, Planned, Planner, Secrets};
use rempart_model::{BatchOrigin, BatchStep, Command, Object, Refusal, Spec, State};
use uuid::Uuid;
use xxhash_rust::xxh3::Xxh3;

use super::call::{Call, Reply, Request};
use super::{Fault, Service, ServiceError};
use crate::pki::Sealer;
use crate::raft::Proposal;
use crate::replica::{mint, now};

/// Number of times that a request is planned before it gives way to the writes that it races with.
const MAX_PLANS: usize = 8;

impl Secrets for Sealer {
    fn seal(&self, urn: &Urn, spec: &mut Spec) {
        Sealer::seal(self, urn, spec);
    }

    fn open(&self, object: &Object) -> Option<Spec> {
        Sealer::open(self, object).ok().map(|opened| opened.spec.clone())
    }

    fn is_confirmation_code(&self, channel: Uuid, code: &str) -> bool {
        // People copy a code with spaces around it, or type it in capitals and without its hyphens.
        let digits = |code: &str| code.to_ascii_lowercase().replace(|sign: char| !sign.is_alphanumeric(), "");
        self.is_mark(digits(code).as_bytes(), &self.mac(digits(&self.confirmation_code(channel)).as_bytes()))
    }
}

impl Service {
    /// Answers a dry run.
    pub(super) fn preview(&self, state: &State, request: &Request) -> Result<Reply, ServiceError> {
        let (plan, batch) = self.plan(state, request)?;
        if let Some(command) = batch {
            state.admit(&Self::envelope(request, command))?;
        }
        Ok(Reply::Plan(Box::new(plan)))
    }

    /// Carries out a workflow or batch, as the leader.
    pub(super) async fn carry_out(&self, request: &Request) -> Result<Reply, ServiceError> {
        let mut is_current = false;
        let mut refusal = Refusal::plan_changed();
        for _ in 0..MAX_PLANS {
            let planned = self.plan(&self.inner.replica.state(), request);
            let (plan, command) = match planned {
                Ok((plan, Some(command))) => (plan, command),
                // Without a log entry, nothing else would reveal that this leader was deposed and its state is stale.
                _ if !is_current => {
                    self.linearize().await?;
                    is_current = true;
                    continue;
                }
                Ok((plan, None)) => return Ok(Reply::Plan(Box::new(plan))),
                // Refused batches are not recorded, so an earlier attempt might still be accepted.
                Err(ServiceError::Refused(_)) if request.again_since.is_some() => {
                    return Err(ServiceError::Fault(Fault::OutcomeUnknown));
                }
                Err(error) => return Err(error),
            };
            let envelope = Self::envelope(request, command);
            match &*self.inner.node.propose(Proposal(envelope.encode().into())).await? {
                Ok(_) => return Ok(Reply::Plan(Box::new(plan))),
                Err(refused) => refusal = refused.clone(),
            }
        }
        Err(refusal.into())
    }

    /// Returns the plan of a request, and its command unless there is nothing to do.
    fn plan(&self, state: &State, request: &Request) -> Result<(Plan, Option<Command>), ServiceError> {
        self.authorise(state, request)?;
        state.check_batches_are_accepted()?;
        let secrets = &*self.inner.sealer;
        let context = PlanContext { actor: &request.caller.subject, now: now(), mint: &mint, secrets };
        let with_hosts = |refusal| state.name_outdated_hosts(refusal, request.caller.operates);
        let (planned, mode) = match &request.call {
            Call::Workflow { urn, workflow, mode } => {
                let workflow =
                    &self.with_prepared_certificates(state.get(urn).map(|stored| &**stored), workflow)?;
                (rempart_model::workflow::plan(state, urn, workflow, context).map_err(with_hosts)?, mode)
            }
            Call::Batch { writes, mode, .. } => (self.plan_writes(state, request, writes, context)?, mode),
            _ => return Err(ServiceError::Fault(Fault::Internal("a single write was planned".to_owned()))),
        };
        let mut plan = Plan { id: plan_id(state, &planned), ..Plan::default() };
        if matches!(mode, Mode::Confirmed(id) if *id != plan.id) {
            return Err(Refusal::plan_changed().into());
        }
        (plan.changes, plan.monthly_cost) = (planned.changes, planned.monthly_cost);
        let puts = planned.batch.iter().flat_map(|batch| &batch.steps).filter_map(|step| match step {
            BatchStep::Put(put) | BatchStep::Create { put, .. } => Some(put),
            _ => None,
        });
        puts.clone().try_for_each(|put| self.require_authority(state, put))?;
        let warnings =
            planned.warnings.into_iter().chain(self.warn_of_missing_authority(puts.map(|put| &put.spec)));
        (plan.warnings, plan.warning_ids) =
            warnings.map(|warning| (warning.to_string(), warning.id())).unzip();
        Ok((plan, planned.batch.map(|batch| Command::Batch(Box::new(batch)))))
    }

    /// Plans a client's writes. Each is authorised and validated like a single request, on the result of the preceding ones.
    fn plan_writes(
        &self,
        state: &State,
        request: &Request,
        writes: &[Call],
        context: PlanContext<'_>,
    ) -> Result<Planned, ServiceError> {
        let mut planner = Planner::new(state, BatchOrigin::Client, context);
        for (position, call) in writes.iter().enumerate() {
            let mut add = || {
                self.authorise_call(planner.state(), &request.caller, call)?;
                let command = self.command(planner.state(), call)?;
                planner.state().check_version(command.since())?;
                call.kept_from(state).into_iter().for_each(|existing| planner.depend_on(existing));
                Ok(planner.push(match command {
                    Command::Put(put) => BatchStep::Put(put),
                    Command::Create(put) => BatchStep::Create { put, owner: None },
                    Command::Delete(delete) => BatchStep::Delete(delete),
                    _ => return Err(ServiceError::Fault(Fault::Internal("an action in a batch".to_owned()))),
                })?)
            };
            add().map_err(|error| match error {
                ServiceError::Refused(refusal) => refusal.in_write(position, call.urn()).into(),
                ServiceError::Forbidden => {
                    Refusal::no_permission("write", call.urn()).in_write(position, call.urn()).into()
                }
                other => other,
            })?;
        }
        Ok(planner.finish().map_err(|refusal| state.name_outdated_hosts(refusal, request.caller.operates))?)
    }
}

/// Identifies a plan by its changes and by the identity and version of the resources that they affect. It only detects change: the
/// request itself is authorised each time.
fn plan_id(state: &State, planned: &Planned) -> String {
    let mut hash = Xxh3::new();
    for change in &planned.changes {
        let existing = state.get(&change.urn).map(|object| (object.uid, object.resource_version));
        hash.update(format!("{:?} {} {existing:?}\n", change.action, change.urn).as_bytes());
    }
    format!("{:032x}", hash.digest128())
}
