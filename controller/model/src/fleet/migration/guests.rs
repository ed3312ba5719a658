//! The effects of migrations and drains on instances: guests that are stopped and started again, changes that waited for a move, and
//! the events that tenants see in the history.

use rempart_api::compute::PowerState;
use rempart_api::migration::{DrainFallback, MigrationCause, MigrationOutcome, MigrationSpec};
use rempart_api::{Kind, Urn};
use uuid::Uuid;

use super::apply::history_event;
use super::{MigrationPlan, is_left_by_drain};
use crate::compute::Mobility;
use crate::core::conflicts::{Decision, Operation};
use crate::core::object::{
    Detail, DrainDetail, EventType, HostDetail, MigrationDetail, Object, PendingChange,
};
use crate::core::refusal::Refusal;
use crate::core::spec::Admitted;
use crate::core::tx::Tx;
use crate::core::version::ClusterVersion;

impl Tx {
    /// Shuts a guest down for a cold migration. A start or stop in the meantime only decides whether it runs afterwards.
    pub(super) fn stop_for_migration(&mut self, mut object: Object) {
        self.record_event(
            &mut object,
            ("StoppedForMigration", "The operator shut the guest down to move it to another host."),
        );
        let Detail::Instance(instance) = &mut object.detail else { return };
        let start = instance.power.on;
        instance.pending =
            Some(Box::new(PendingChange { start, migration: true, ..PendingChange::default() }));
        let _ = self.set_power(object, start, false);
    }

    /// Starts a guest that was shut down for a migration, wherever it is now.
    pub(super) fn restart_after_migration(&mut self, uid: Uuid) {
        let Some(mut object) = self.state.by_uid(uid).map(|object| (**object).clone()) else { return };
        let Detail::Instance(instance) = &mut object.detail else { return };
        let Some(pending) = instance.pending.as_mut().filter(|pending| pending.migration) else { return };
        pending.migration = false;
        if instance.power_state == PowerState::Off {
            let _ = self.finish_change(object);
        } else {
            // The host's report of the stop completes the change.
            self.write(object);
        }
    }

    /// Records a completed move, and makes the changes that waited for it.
    pub(super) fn continue_after_move(&mut self, detail: &MigrationDetail) {
        let Some(mut subject) = self.state.by_uid(detail.subject()).map(|object| (**object).clone()) else {
            return;
        };
        if subject.urn.kind() == Kind::BlockStorage {
            return self.attach_arrived(&subject);
        }
        self.record_event(&mut subject, history_event(&detail.progress));
        let (uid, is_deleting) = (subject.uid, subject.is_deleting());
        let Detail::Instance(instance) = &mut subject.detail else { return };
        let size = instance.awaited.as_ref().and_then(|awaited| awaited.size);
        instance.change_awaited(|awaited| awaited.size = None);
        match size.filter(|_| !is_deleting) {
            // The migration has reserved the capacity.
            Some(size) => _ = self.resize_here(subject, size),
            None => _ = self.write(subject),
        }
        self.restart_after_migration(uid);
    }

    /// Makes a resize that waits for a migration on the current host, if that has gained the capacity.
    pub(crate) fn resize_without_migration(&mut self, uid: Uuid) -> Result<(), Refusal> {
        let Some(object) = self.state.by_uid(uid) else { return Ok(()) };
        let Some(size) = self.state.awaited_size_that_fits(object) else { return Ok(()) };
        let mut object = (**object).clone();
        if let Detail::Instance(instance) = &mut object.detail {
            instance.change_awaited(|awaited| awaited.size = None);
        }
        self.resize_here(object, size)
    }

    /// Gives a volume to the instance that waited for it.
    pub(crate) fn attach_arrived(&mut self, volume: &Object) {
        let user = self.state.referrers(&volume.urn).find(|user| user.urn.kind() == Kind::Instance);
        let Some(mut object) = user.map(|user| (**user).clone()) else { return };
        let is_together = object.placement().map(|at| &at.host) == volume.placement().map(|at| &at.host);
        if let Detail::Instance(instance) = &mut object.detail
            && is_together
        {
            instance.change_awaited(|awaited| awaited.volumes.retain(|uid| *uid != volume.uid));
            self.advance_generation(object);
        }
    }

    /// Begins a drain, or gives the resources that it has given up on another chance.
    pub(crate) fn request_drain(&mut self, name: &str, host: &mut HostDetail, fallback: DrainFallback) {
        if host.drain.is_none() {
            let instances = self
                .state
                .on_host(name)
                .filter(|object| object.urn.kind() == Kind::Instance && !object.is_deleting());
            for urn in Vec::from_iter(instances.map(|instance| instance.urn.clone())) {
                self.notify_of(EventType::MaintenanceStarted, &urn);
            }
        }
        let (stopped, reasons) =
            host.drain.take().map(|drain| (drain.stopped, drain.reasons)).unwrap_or_default();
        host.drain = Some(Box::new(DrainDetail { since: self.now, fallback, stopped, reasons }));
    }

    /// Starts the guests that a drain shut down, unless their tenants have started or stopped them since.
    pub(crate) fn end_drain(&mut self, drain: &DrainDetail) {
        for (uid, generation) in &drain.stopped {
            let Some(object) = self.state.by_uid(*uid).filter(|object| !object.is_deleting()).cloned() else {
                continue;
            };
            let is_untouched = matches!(&object.detail, Detail::Instance(instance) if instance.power.generation == *generation);
            if is_untouched && !self.state.is_suspended(object.urn.tenant()) {
                let _ = self.set_power((*object).clone(), true, false);
            }
        }
    }

    pub(crate) fn shut_down_for_drain(&mut self, uid: Uuid, reason: Option<&String>) -> Result<(), Refusal> {
        let stale = || Refusal::conflict("the instance or the drain of its host has changed");
        let mut object = (**self.state.by_uid(uid).ok_or_else(stale)?).clone();
        let urn = Urn::global(Kind::Host, &object.placement().ok_or_else(stale)?.host);
        let mut host = (*self.expect(&urn)?).clone();
        let (Detail::Instance(instance), Detail::Host(detail)) = (&object.detail, &mut host.detail) else {
            return Err(stale());
        };
        let is_due = instance.power.on && object.incoming().is_none();
        let drain = detail.drain.as_mut().filter(|drain| drain.fallback == DrainFallback::Shutdown && is_due);
        let drain = drain.ok_or_else(stale)?;
        drain.stopped.insert(uid, instance.power.generation + 1);
        drain.reasons.extend(reason.map(|reason| (uid, reason.clone())));
        self.write(host);
        let message = "The operator shut the guest down for maintenance of its host. It will be started again afterwards.";
        self.record_event(&mut object, ("StoppedForMaintenance", message));
        self.notify_of(EventType::StoppedForMaintenance, &object.urn);
        self.set_power(object, false, false)
    }
}

impl Mobility for Tx {
    fn place_new(&mut self, instance: Object, host: Option<&str>) -> Admitted {
        self.admit_new_instance(instance, host)
    }

    fn can_migrate(&self, object: &Object, host: Option<&str>, cause: MigrationCause) -> bool {
        let spec = MigrationSpec { host: host.map(str::to_owned), ..MigrationSpec::default() };
        self.state.core.version >= ClusterVersion::WITH_MIGRATIONS
            && MigrationPlan::of(&self.state, object, &spec, cause).and_then(|plan| plan.choose()).is_ok()
    }

    fn stays_on_drained_host(&self, object: &Object) -> bool {
        is_left_by_drain(&self.state, object)
    }

    fn supersede_migration(&mut self, operation: Operation, urn: &Urn, reason: &str) {
        let Some(object) = self.state.get(urn) else { return };
        let superseded = self
            .state
            .conflicts(operation, object, Decision::Supersede)
            .find(|conflict| conflict.activity.is_migration());
        if let Some(conflict) = superseded {
            self.abort_migration(conflict.cause.uid, MigrationOutcome::Superseded, reason);
        }
    }
}
