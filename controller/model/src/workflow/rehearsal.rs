//! Tries the steps of a plan with all features, as `apply` will.

use rempart_api::workflow::ChangeAction;
use rempart_api::{Kind, Urn};

use crate::billing::spending::Spending;
use crate::compute::ssh_keys::check_ssh_keys;
use crate::core::command::{BatchCommand, BatchOrigin, BatchStep, ExpectedVersion, PutCommand};
use crate::core::object::Object;
use crate::core::planner::{Planned, Planner, Rehearsal};
use crate::core::refusal::Refusal;
use crate::core::spec::check_references;
use crate::core::state::permissions::VerbSet;
use crate::fleet::migration::{GatherStep, gather_step};
use crate::fleet::placement;

impl Rehearsal for Planner<'_> {
    fn try_step(&mut self, mut step: BatchStep) -> Result<(), Refusal> {
        let run = |step: &BatchStep| {
            self.state.after_step(&self.origin, step, self.context.actor, self.context.now)
        };
        let mut after = run(&step)?;
        let urn = step.urn().clone();
        let existed = self.state.get(&urn).is_some();
        if let BatchStep::Put(put) | BatchStep::Create { put, .. } = &mut step {
            self.check_architecture(put)?;
            if let Some(new) = after.get(&urn).filter(|_| !existed && urn.kind() == Kind::Instance) {
                put.host = placement::choose(&self.state, new);
                after = run(&step)?;
            }
        }
        let action = match &step {
            BatchStep::Delete(_) | BatchStep::Purge(_) | BatchStep::DestroyKey(_) => ChangeAction::Delete,
            BatchStep::Start(_) => ChangeAction::Start,
            _ if existed => ChangeAction::Update,
            _ => ChangeAction::Create,
        };
        self.note(action, &urn);
        if urn.kind() == Kind::BackupSchedule {
            self.note_released_backups(&urn, &after);
        }
        self.state = after;
        self.steps.push(step);
        Ok(())
    }

    fn has_permission(&self, urn: &Urn, verbs: VerbSet) -> bool {
        self.state.is_allowed(self.context.actor, urn, verbs)
    }

    fn check_request(&self, put: &PutCommand) -> Result<(), Refusal> {
        check_references(&self.state, put).and_then(|()| check_ssh_keys(&self.state, put))
    }

    fn check_architecture(&self, put: &PutCommand) -> Result<(), Refusal> {
        placement::check_architecture(&self.state, put)
    }

    fn check_parts(&self, owner: &Object) -> Result<(), Refusal> {
        crate::composite::check_feasible(&self.state, owner)
    }

    fn warn_if_unplaceable(&mut self, urn: &Urn) {
        let Some(instance) = self.live(urn).filter(|instance| instance.placement().is_none()) else { return };
        let warning = match gather_step(self.state(), &instance) {
            None if placement::choose(self.state(), &instance).is_some() => return,
            Some(GatherStep::Move { .. } | GatherStep::Wait(_)) => return,
            None if !self.state().wanted_features(&instance).is_empty() => {
                message!(
                    "agent.no-host-warning",
                    "no host can currently run {urn}, so it waits for one; its status gives the reason"
                )
            }
            None => message!(
                "workflow.no-host",
                "no host can currently run {urn}, so it waits for one; a smaller SKU or another zone may be available"
            ),
            Some(_) => message!(
                "gather.no-host",
                "no host can currently run {urn} with its volumes, so it waits for one; its status gives the reason"
            ),
        };
        self.warn(warning);
    }
}

impl Planner<'_> {
    /// Completes the batch.
    ///
    /// # Errors
    /// If it exceeds a quota or a budget, or needs more of an outdated agent.
    pub fn finish(mut self) -> Result<Planned, Refusal> {
        self.check_quotas()?;
        self.state.check_agents(self.before, self.steps.iter().map(BatchStep::urn))?;
        self.warnings.extend(self.state.service_warnings(
            self.before,
            self.steps.iter().map(BatchStep::urn),
            self.context.actor,
        ));
        let mut monthly_cost = Vec::new();
        if !matches!(self.origin, BatchOrigin::Composite(_)) {
            let spending = Spending::new(
                self.before,
                &self.state,
                self.steps.iter().map(BatchStep::urn),
                self.context.now,
            );
            if self.origin.is_spending(self.before.core.version) {
                spending
                    .check_budgets(&|urn| self.state.is_allowed(self.context.actor, urn, VerbSet::PUT))?;
            }
            self.warnings.extend(spending.warnings());
            monthly_cost = spending.cost();
        }
        let Planner { origin, steps, expected, changes, warnings, .. } = self;
        let expected =
            expected.into_iter().map(|(uid, resource_version)| ExpectedVersion { uid, resource_version });
        let batch = (!steps.is_empty()).then(|| BatchCommand { origin, expected: expected.collect(), steps });
        Ok(Planned { batch, changes, warnings, monthly_cost })
    }
}
