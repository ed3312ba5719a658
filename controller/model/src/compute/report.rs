//! Applies a host's report on an instance.

use rempart_api::Phase;
use rempart_api::compute::PowerState;

use crate::core::command::InstanceReport;
use crate::core::object::instance::{is_converged, is_settled};
use crate::core::object::{Detail, InstanceDetail, Object, OffCause, ServiceReport, ServiceState};
use crate::core::ownership::desired_parts;
use crate::core::planted::planted;
use crate::core::tx::{Tx, resume_phase};

impl Tx {
    pub(crate) fn instance_report(&mut self, before: &Object, report: &InstanceReport) {
        let deleting = before.is_deleting();
        let mut object = before.clone();
        let Detail::Instance(instance) = &mut object.detail else { return };
        if (report.generation != instance.work.generation() && !planted("generation-ignored"))
            || report.power_generation > instance.power.generation
        {
            return;
        }
        let absent = !report.present && report.failure.is_none();
        if absent && !deleting {
            return;
        }
        if absent {
            instance.work.unbind();
            let urn = object.urn.clone();
            self.write(object);
            self.finish_deletion(&urn);
            return;
        }
        let generation = instance.work.generation();
        instance.work.report(self.observed_state(&instance.work, generation, report.failure.as_ref()));
        self.observe_power(instance, report);
        instance.silent = report.running && report.silent.unwrap_or(instance.silent);
        if let Some(observed) = report.service.as_ref().filter(|_| report.running) {
            let service = instance.service.get_or_insert_default();
            service.was_ready |= observed.state == ServiceState::Ready;
            service.report = Some(observed.clone());
            self.record_service_state(before, observed);
        }
        if !deleting {
            observe_disks(instance, report);
        }
        // A host that cannot define the guest does not execute the stop either.
        let is_executed = report.power_generation == instance.power.generation;
        if let Some(start) =
            instance.pending.as_ref().filter(|change| !change.migration).map(|change| change.start)
        {
            // Neither call is refused: the request has checked and reserved all that they need.
            if !report.running && (is_executed || report.failure.is_some()) {
                let _ = self.finish_change(object);
                return;
            }
            // The guest runs again, for example in a restored cluster. The change must not wait for some later shutdown.
            if is_settled(instance) {
                let _ = self.set_power(object, start, false);
                return;
            }
        }
        let is_ready = !deleting && is_converged(instance);
        let replaced = if is_ready { std::mem::take(&mut instance.replaced) } else { Default::default() };
        // Protection that was turned on during the rebuild saves the old volumes.
        let replaced = if self.protects_boot_volume(&object) { Default::default() } else { replaced };
        if !deleting {
            self.transition(&mut object);
        }
        if object != *before {
            self.write(object);
        }
        self.delete_replaced(replaced);
    }

    /// Adds a new report on the service in `instance` to the history of the resource that manages it.
    fn record_service_state(&mut self, instance: &Object, report: &ServiceReport) {
        let Some(owner) = instance.manager().and_then(|owner| self.state.get(owner)) else { return };
        let phase = match report.state {
            _ if owner.is_deleting() => return,
            ServiceState::Unresponsive => Phase::Error,
            _ if report.revision != owner.resource_version => return,
            ServiceState::Failed => Phase::Error,
            ServiceState::Ready => Phase::Active,
            ServiceState::Starting if owner.status.state == Phase::Creating => return,
            ServiceState::Starting => Phase::Updating,
        };
        let mut updated = (**owner).clone();
        if phase != owner.status.state {
            updated.status.enter(phase, self.now);
        }
        // An instance that is about to be replaced gets the new configuration too, but its answer proves nothing about its successor.
        let is_current =
            || desired_parts(&self.state, owner).iter().flatten().any(|part| part.is_met_by(instance));
        if phase == Phase::Active && is_current() {
            updated.complete_rollout();
        }
        if updated != **owner {
            self.write(updated);
        }
    }

    /// Records the observed power state. A guest shutdown or crash under the newest power generation becomes the desired state.
    /// Being off for an unknown reason does not: the host may have been down, and restarts the guest itself.
    fn observe_power(&self, instance: &mut InstanceDetail, report: &InstanceReport) {
        let actual = if report.running { PowerState::On } else { PowerState::Off };
        let newly_executed = report.power_generation > instance.executed_power_generation;
        if newly_executed || actual != instance.power_state {
            instance.power_state_since = Some(self.now);
            instance.silent = false;
            instance.service.iter_mut().for_each(|service| service.report = None);
        }
        if newly_executed || actual == PowerState::Off {
            // The domain definition matches the newest generation, or will at the next start.
            instance.changed_while_on = false;
        }
        instance.executed_power_generation = instance.executed_power_generation.max(report.power_generation);
        instance.power_state = actual;
        if report.power_generation < instance.power.generation {
            return;
        }
        instance.power.restart = false;
        let own_will = matches!(report.off_cause, Some(OffCause::Guest | OffCause::Crashed));
        if own_will && !report.running && instance.power.on {
            instance.power.on = false;
            instance.off_cause = report.off_cause;
        }
    }

    pub(crate) fn transition(&self, object: &mut Object) {
        let Detail::Instance(instance) = &object.detail else { return };
        let settled = is_converged(instance);
        // An instance that waits for a migration must leave state `error`, in which it cannot be migrated.
        let is_step_done = is_settled(instance);
        let failed = instance.work.observed().obstacle().is_some();
        let status = &mut object.status;
        // A timeout failure lasts until the step completes; a failure reported by the host lasts until the host stops reporting it.
        let expired = object.overdue.as_ref().is_some_and(|overdue| overdue.step.has_failed());
        if status.state == Phase::Error && !failed && (is_step_done || !expired) {
            status.enter(resume_phase(status), self.now);
        }
        match status.state {
            Phase::Creating | Phase::Updating if settled => status.enter(Phase::Active, self.now),
            Phase::Creating | Phase::Updating if failed => status.enter(Phase::Error, self.now),
            _ => {}
        }
    }
}

/// Completes pending hot-unplugs. A host reports a generation only after the guest has released its detached disks, and a stopped
/// guest holds none. Hosts that do not report `awaits_restart` defer all disk changes to the next start.
fn observe_disks(instance: &mut InstanceDetail, report: &InstanceReport) {
    if report.failure.is_some() {
        return;
    }
    if let Some(awaits_restart) = report.awaits_restart {
        instance.changed_while_on = awaits_restart;
    }
    if report.awaits_restart.is_some() || !report.running {
        instance.leaving.clear();
    }
}
