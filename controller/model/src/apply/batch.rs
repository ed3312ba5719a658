//! Applies batches. All steps are rolled back if one is refused, and quotas are checked after the last.

use rempart_api::action::InstanceAction;
use rempart_api::{ErrorCode, ProblemSource, Timestamp, Urn};
use uuid::Uuid;

use crate::core::answer::{Answer, Outcome};
use crate::core::command::{BatchCommand, BatchOrigin, BatchStep, Command, InstanceCommand};
use crate::core::conflicts::Operation;
use crate::core::object::{Owner, PendingBootVolume};
use crate::core::planted::planted;
use crate::core::refusal::{Refusal, RefusalClass};
use crate::core::state::State;
use crate::core::tx::Tx;

impl Tx {
    pub(super) fn batch(&mut self, batch: &BatchCommand) -> Outcome {
        let is_unchanged = batch.expected.iter().all(|expected| {
            self.state
                .by_uid(expected.uid)
                .is_some_and(|now| now.resource_version == expected.resource_version)
        });
        if !is_unchanged && !planted("precondition-skipped") {
            return Err(Refusal::plan_changed());
        }
        for step in &batch.steps {
            self.step(&batch.origin, step)?;
        }
        Ok(Answer::Accepted)
    }

    fn step(&mut self, origin: &BatchOrigin, step: &BatchStep) -> Result<(), Refusal> {
        self.manager = match origin {
            BatchOrigin::Composite(manager) => Some(manager.clone()),
            BatchOrigin::Client | BatchOrigin::Workflow { .. } => None,
        };
        self.check_not_managed(step.urn())?;
        match step {
            BatchStep::Put(put) => self.put(put).map(drop),
            BatchStep::Create { put, owner } => {
                let owner = owner.clone().map(|urn| Owner {
                    manages: self.manager.as_ref() == Some(&urn),
                    urn,
                    uid: None,
                });
                self.create(put, owner).map(drop)
            }
            BatchStep::Delete(delete) => self.delete_unless_protected(delete).map(drop),
            BatchStep::Start(urn) => {
                let start = InstanceCommand {
                    urn: urn.clone(),
                    if_unmodified_since: None,
                    action: InstanceAction::Start,
                };
                self.instance_action(&start).map(drop)
            }
            BatchStep::Resize { urn, sku_ref } => {
                self.resize(self.instance_for(Operation::Resize, urn)?, sku_ref)
            }
            BatchStep::ReplaceBootVolume { urn, volume, delete_old } => self.replace_volumes(
                self.instance_for(Operation::Rebuild, urn)?,
                PendingBootVolume::new(volume.clone(), *delete_old),
            ),
            BatchStep::Rescue { urn, system } => {
                self.rescue(self.instance_for(Operation::Rescue, urn)?, system)
            }
            BatchStep::Unrescue(urn) => self.unrescue(self.instance_for(Operation::Rescue, urn)?),
            BatchStep::Checkpoint { urn, checkpoint } => self.checkpoint_upload(urn, checkpoint),
            BatchStep::ConfirmAddress(urn) => self.confirm_address(urn),
            BatchStep::SendTest(urn) => self.send_test(urn),
            BatchStep::AddAccessKey { urn, key, limits } => self.add_access_key(urn, key, limits.as_ref()),
            BatchStep::RevokeAccessKey { urn, key } => self.revoke_access_key(urn, key),
            BatchStep::Purge(urn) => self.purge_account(urn),
            BatchStep::RotateKey(urn) => self.request_rotation(urn),
            BatchStep::DestroyKey(urn) => self.destroy_key(urn),
            BatchStep::CancelDestruction(urn) => self.cancel_destruction(urn),
            BatchStep::RevertEndpoint { urn, reason } => self.revert_endpoint(urn, reason),
            BatchStep::RollBack { urn, boot_volume } => {
                self.restore_in_place(self.instance_for(Operation::RestoreInPlace, urn)?, boot_volume)
            }
        }
    }
}

impl Refusal {
    /// Names the write of a client's batch that was refused.
    #[must_use]
    pub fn in_write(mut self, position: usize, urn: &Urn) -> Refusal {
        self.sources
            .iter_mut()
            .for_each(|source| source.pointer = format!("/writes/{position}/body{}", source.pointer));
        let subject =
            if self.detail.contains(&urn.to_string()) { String::new() } else { format!(" ({urn})") };
        if self.sources.is_empty() {
            self.sources.push(ProblemSource {
                pointer: format!("/writes/{position}"),
                parameter: "writes".to_owned(),
            });
        }
        Refusal { detail: message!(_, "write {}{subject}: {}", position + 1, self.detail), ..self }
    }

    /// Refuses a plan whose resources have changed.
    pub fn plan_changed() -> Refusal {
        let why = message!(
            "workflow.plan-changed",
            "the resources changed after the operation was planned, so nothing was done; review it and try again"
        );
        Refusal::new(RefusalClass::PreconditionFailed, why).with_code(ErrorCode::PlanChanged, [])
    }
}

impl State {
    /// Checks that the cluster has the version for batches, and is not read-only after a restore.
    ///
    /// # Errors
    /// The refusal that any batch would get.
    pub fn check_batches_are_accepted(&self) -> Result<(), Refusal> {
        let empty = BatchCommand { origin: BatchOrigin::Client, expected: Vec::new(), steps: Vec::new() };
        let mut tx = Tx::new(self.clone(), self.applied_index, self.core.clock, String::new());
        tx.run(&Command::Batch(Box::new(empty))).map(drop)
    }

    /// Returns the state after one step of a batch, without checking quotas. For planning only.
    pub(crate) fn after_step(
        &self,
        origin: &BatchOrigin,
        step: &BatchStep,
        actor: &str,
        now: Timestamp,
    ) -> Result<State, Refusal> {
        let mut tx = Tx::new(self.clone(), self.applied_index, self.core.clock.max(now), actor.to_owned());
        tx.request_id = Some(Uuid::nil());
        tx.step(origin, step)?;
        Ok(tx.state)
    }
}
