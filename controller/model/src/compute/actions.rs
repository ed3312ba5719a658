//! Instance actions. They are accepted in any state and become desired state, which the host carries out when it can.

use rempart_api::action::InstanceAction;
use rempart_api::compute::PowerState;
use rempart_api::{ErrorCode, Kind, Phase, Urn};

use crate::core::answer::{Answer, Outcome};
use crate::core::command::InstanceCommand;
use crate::core::conflicts::Operation;
use crate::core::object::instance::is_on;
use crate::core::object::{Detail, Object};
use crate::core::refusal::Refusal;
use crate::core::spec::Spec;
use crate::core::tx::{Tx, check_version};

impl Tx {
    pub(crate) fn instance_action(&mut self, command: &InstanceCommand) -> Outcome {
        check_version(&*self.expect(&command.urn)?, command.if_unmodified_since)?;
        let object = self.live_instance(&command.urn)?;
        let Detail::Instance(instance) = &object.detail else { return Ok(Answer::Accepted) };
        self.state.check_conflicts(self.operation_of(&command.action, &object)?, &object)?;
        // Repeating an action on a failed instance retries it.
        let failed = object.status.state == Phase::Error;
        let (on, runs) = (instance.power.on, instance.power_state == PowerState::On);
        match &command.action {
            InstanceAction::Start if on && !failed => {}
            InstanceAction::Stop if !is_on(&object) && !failed && !self.is_stopped_by_drain(&object) => {}
            InstanceAction::Start => self.start_unless_drained(object, false)?,
            InstanceAction::Stop => self.set_power(object, false, false)?,
            InstanceAction::Restart => self.start_unless_drained(object, runs)?,
            InstanceAction::Resize(resize) => self.resize(object, &resize.sku_ref)?,
            InstanceAction::Reinitialize => self.reinitialize(object)?,
            InstanceAction::UpgradeHardware => self.upgrade_hardware(object)?,
        }
        Ok(Answer::Accepted)
    }

    /// Validates an action, and returns its row in the table of conflicts.
    fn operation_of(&self, action: &InstanceAction, object: &Object) -> Result<Operation, Refusal> {
        Ok(match action {
            InstanceAction::Start | InstanceAction::Restart => Operation::Start,
            InstanceAction::Stop => Operation::Stop,
            InstanceAction::Reinitialize => Operation::Reinitialize,
            InstanceAction::UpgradeHardware => Operation::UpgradeHardware,
            InstanceAction::Resize(resize) => {
                self.size_of_sku(&object.urn, &resize.sku_ref)?;
                // Unlike the workflow, this action never stops a guest.
                if is_on(object) {
                    let why = message!(
                        "instance.resize-while-on",
                        "{} is running and can be resized only while it is stopped; stop it first",
                        object.urn
                    );
                    return Err(Refusal::conflict_at("/skuRef", why));
                }
                Operation::Resize
            }
        })
    }

    /// Returns a copy of an instance that accepts `operation`. Batch steps get their instance here, so each names its operation.
    pub(crate) fn instance_for(&self, operation: Operation, urn: &Urn) -> Result<Object, Refusal> {
        let object = self.live_instance(urn)?;
        self.state.check_conflicts(operation, &object)?;
        Ok(object)
    }

    /// Returns a copy of an instance that is not being deleted.
    fn live_instance(&self, urn: &Urn) -> Result<Object, Refusal> {
        let object = self.expect(urn)?;
        if urn.kind() != Kind::Instance {
            return Err(Refusal::conflict(message!("power.not-an-instance", "{urn} is not an instance")));
        }
        if object.is_deleting() {
            return Err(Refusal::conflict(message!("resource.deleting", "{urn} is being deleted"))
                .with_code(ErrorCode::BeingDeleted, [urn.clone()]));
        }
        Ok((*object).clone())
    }

    /// Changes the instance-id, which makes cloud-init repeat its first-boot setup. A running guest sees it at its next start.
    fn reinitialize(&mut self, mut object: Object) -> Result<(), Refusal> {
        let name = object.urn.clone();
        let (Spec::Instance(spec), Detail::Instance(instance)) = (&object.spec, &mut object.detail) else {
            return Ok(());
        };
        if instance.adopted && spec.ssh_keys.is_none() && spec.user_data.is_none() {
            return Err(Refusal::conflict(message!(
                "instance.seed-unknown",
                "the original cloud-init data of {name} is no longer known; set userData or sshKeys first"
            )));
        }
        instance.renew_instance_id();
        instance.seed_unread = false;
        instance.changed_while_on |= instance.power_state == PowerState::On;
        self.advance_generation(object);
        Ok(())
    }
}
