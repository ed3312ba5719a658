//! Start, stop, restart.

use rempart_api::compute::PowerState;
use rempart_api::{Kind, Phase};

use super::Mobility as _;
use crate::core::answer::{Answer, Outcome};
use crate::core::command::{PowerAction, PowerCommand};
use crate::core::conflicts::Operation;
use crate::core::object::instance::is_on;
use crate::core::object::{Detail, Object, Placement};
use crate::core::planted::planted;
use crate::core::refusal::Refusal;
use crate::core::tx::{Tx, check_version, resume_phase};

impl Tx {
    pub(crate) fn power(&mut self, command: &PowerCommand) -> Outcome {
        let object = (*self.expect(&command.urn)?).clone();
        check_version(&object, command.if_unmodified_since)?;
        let state = object.status.state;
        let name = &command.urn;
        let Detail::Instance(instance) = &object.detail else {
            return Err(Refusal::conflict(message!(
                "power.unsupported",
                "{name} does not support power actions"
            )));
        };
        let stopping = command.action == PowerAction::Stop;
        if state != Phase::Active && !(state == Phase::Error && stopping) {
            let state_name = format!("{state:?}").to_lowercase();
            return Err(Refusal::conflict(message!(
                "power.not-active",
                "{name} is {state_name}; power actions require it to be active"
            )));
        }
        match (command.action, instance.power_state) {
            (PowerAction::Start, PowerState::On) => {
                return Err(Refusal::conflict(message!("power.already-on", "{name} is already running")));
            }
            (PowerAction::Stop | PowerAction::Restart, PowerState::Off) if state == Phase::Active => {
                return Err(Refusal::conflict(message!(
                    "power.off",
                    "{name} is stopped; only a running instance can be stopped or restarted"
                )));
            }
            _ => {}
        }
        self.state.check_conflicts(power_operation(!stopping), &object)?;
        match command.action {
            PowerAction::Stop => self.set_power(object, false, false)?,
            action => self.start_unless_drained(object, action == PowerAction::Restart)?,
        }
        Ok(Answer::Accepted)
    }

    /// Asks an instance's host to turn it on or off, whatever it is doing.
    pub(crate) fn set_power(&mut self, mut object: Object, on: bool, restart: bool) -> Result<(), Refusal> {
        object.count_request(self.now);
        if on {
            self.bind_nics(&mut object)?;
        }
        let Detail::Instance(instance) = &mut object.detail else { return Ok(()) };
        // A pending change needs the guest to stop first.
        let is_deferred = instance.pending.as_mut().map(|change| change.start = on).is_some();
        instance.power.on = on && !is_deferred;
        instance.power.restart = restart && !is_deferred;
        instance.power.generation += 1;
        if planted("epoch-runs-back")
            && let Some(Placement { host, epoch }) = instance.work.placement().cloned()
        {
            instance.work.bind(host, epoch.saturating_sub(1));
        }
        instance.off_cause = None;
        instance.work.change(object.resource_version);
        if matches!(object.status.state, Phase::Active | Phase::Error) {
            object.status.enter(resume_phase(&object.status), self.now);
        }
        let urn = self.write(object).urn.clone();
        self.supersede_migration(power_operation(on), &urn, "the instance was started or stopped");
        Ok(())
    }

    /// Carries out a tenant's start or restart. A drained host starts no further guest, because it may be rebooted at any moment.
    pub(super) fn start_unless_drained(&mut self, object: Object, restart: bool) -> Result<(), Refusal> {
        if !is_on(&object) && self.stays_on_drained_host(&object) {
            return Err(Refusal::conflict(message!(
                "power.maintenance",
                "{} cannot start while its host is under maintenance; try again later",
                object.urn
            )));
        }
        self.set_power(object, true, restart)
    }

    /// Returns whether the end of a drain would start this instance.
    pub(crate) fn is_stopped_by_drain(&self, object: &Object) -> bool {
        let Detail::Instance(instance) = &object.detail else { return false };
        let mut drains = self.state.in_flight_of(Kind::Host).filter_map(|host| match &host.detail {
            Detail::Host(host) => host.drain.as_deref(),
            _ => None,
        });
        drains.any(|drain| drain.stopped.get(&object.uid) == Some(&instance.power.generation))
    }
}

fn power_operation(on: bool) -> Operation {
    if on { Operation::Start } else { Operation::Stop }
}
