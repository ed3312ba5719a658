//! Applies the commands of migrations. `fleet::migration` describes the phases.

use std::sync::Arc;

use rempart_api::compute::PowerState;
use rempart_api::migration::{
    MigrationCause, MigrationOutcome, MigrationPhase, MigrationProgress, MigrationSpec,
};
use rempart_api::{Kind, Phase, Urn};
use uuid::Uuid;

use super::{GuestOutage, MigrationPlan, MigrationStep};
use crate::core::answer::{Answer, Outcome};
use crate::core::command::{InventoryKind, MigrationEvent, MigrationReport};
use crate::core::object::instance::is_on;
use crate::core::object::{
    AbortRequest, Detail, GuestImpact, IncomingPlacement, MigrationDetail, MigrationMember, Object,
    Placement, Preflight,
};
use crate::core::planted::planted;
use crate::core::refusal::Refusal;
use crate::core::transition::{Step, current_step};
use crate::core::tx::Tx;
use crate::core::version::ClusterVersion;

/// Number of finished migrations that are kept. Unit tests need a minute to reach the real number.
const MAX_FINISHED: usize = if cfg!(test) { 50 } else { 500 };
const SOURCE_FENCED: &str = "its source failed and was fenced";

impl Tx {
    /// Verifies the proposed target of a new migration, and reserves capacity there.
    pub(crate) fn admit_new_migration(
        &mut self,
        mut object: Object,
        spec: &MigrationSpec,
        host: Option<&str>,
    ) -> Result<Arc<Object>, Refusal> {
        let (state, cause) = (self.state.clone(), self.migration_cause);
        let plan = MigrationPlan::new(&state, spec, cause)?;
        let target = host.or(spec.host.as_deref()).unwrap_or_default();
        // The leader chose the target on an earlier state, and another entry may have used up its capacity since.
        plan.verify(target)?;
        let is_instance = plan.subject.urn.kind() == Kind::Instance;
        let instance = is_instance.then_some((plan.subject, None));
        let mut members = Vec::new();
        for (member, mut pool) in instance.into_iter().chain(plan.volumes.clone()) {
            let source_epoch = member.placement().map_or(0, |placement| placement.epoch);
            if let Some(pool) = &mut pool {
                pool.id = pool.id.or_else(|| state.pool_of(target, &pool.name));
            }
            let kind = if member.urn.kind() == Kind::Instance {
                InventoryKind::Instance
            } else {
                InventoryKind::Volume
            };
            let shared = pool.as_ref().zip(member.pool()).is_some_and(|(new, old)| new.id == old.id);
            // With the higher epoch, late reports of the source no longer count after the handover.
            let target_epoch = source_epoch + 1;
            members.push(MigrationMember { uid: member.uid, kind, source_epoch, target_epoch, shared });
            let placement = Placement { host: state.shared_name(target), epoch: target_epoch };
            let mut member = member.clone();
            if let Some(work) = member.work_mut() {
                work.set_incoming(Some(IncomingPlacement { migration: object.uid, placement, pool }));
            }
            self.write(member);
        }
        let progress = MigrationProgress {
            subject: plan.subject.urn.to_string(),
            cause,
            source: plan.source.to_owned(),
            target: target.to_owned(),
            live: plan.live,
            since: self.now,
            ..MigrationProgress::default()
        };
        let guest = (is_on(plan.subject) && state.core.version >= ClusterVersion::WITH_SAFE_DRAINS)
            .then_some(GuestImpact::KeptRunning);
        object.detail = Detail::Migration(Box::new(MigrationDetail {
            progress,
            members,
            guest,
            ..MigrationDetail::default()
        }));
        object.status.enter(Phase::Creating, self.now);
        Ok(self.write(object))
    }

    pub(crate) fn cancel_migration(&mut self, urn: &Urn) -> Outcome {
        let object = self.expect(urn)?;
        if object
            .migration()
            .is_some_and(|detail| detail.progress.outcome == Some(MigrationOutcome::Succeeded))
        {
            return Err(Refusal::conflict(format!(
                "{urn} cannot be cancelled, because the target has taken over; migrate the resource back instead"
            )));
        }
        self.abort_migration(object.uid, MigrationOutcome::Cancelled, "an operator cancelled it");
        Ok(Answer::Accepted)
    }

    /// Ends an undecided migration. During the transfer, this only asks the source to abort.
    pub(super) fn abort_migration(&mut self, uid: Uuid, outcome: MigrationOutcome, reason: &str) {
        let Some(detail) = self.migration_detail(uid).filter(|detail| detail.progress.outcome.is_none())
        else {
            return;
        };
        // During the transfer, the source may have handed over already. A rollback would then discard the only current copy.
        if detail.progress.phase != MigrationPhase::Transferring || planted("aborted-without-the-source") {
            self.roll_back(uid, outcome, reason);
        } else if detail.abort.is_none() {
            self.change_migration(uid, |detail| {
                detail.abort = Some(AbortRequest { outcome, reason: reason.to_owned() })
            });
        }
    }

    /// Applies a host's event. Hosts repeat their reports, so an event that does not fit the phase or the host is ignored.
    pub(crate) fn migration_report(&mut self, host: &str, MigrationReport { uid, event }: &MigrationReport) {
        use MigrationEvent::{
            Aborted, Arrived, Discarded, HandedOver, PreflightPassed, Ready, Refused, Sending, TakenOver,
        };
        use MigrationPhase::{CleaningUp, Confirming, Preparing, Queued, Stopping, Transferring};
        let Some(detail) = self.migration_detail(*uid) else { return };
        // A source that was fenced has lost its right to decide, even if it returns.
        let (is_source, is_target) =
            (detail.progress.source == host && !detail.source_fenced, detail.progress.target == host);
        match (event, detail.progress.phase) {
            // The address may change when the target's agent restarts.
            (Ready(address), Preparing | Queued | Stopping | Transferring) if is_target => {
                self.change_migration(*uid, |detail| {
                    detail.address = Some(address.clone());
                    detail.progress.phase = detail.progress.phase.max(Queued);
                });
            }
            (Refused(why), _) if is_target => {
                self.abort_migration(*uid, MigrationOutcome::Failed, &format!("host {host}: {why}"));
            }
            // A restarted agent repeats the check, but only the first result counts: the target has the keys by then.
            (Refused(why), Queued) if is_source && detail.preflight == Some(Preflight::Requested) => {
                self.roll_back(*uid, MigrationOutcome::Failed, why);
            }
            (PreflightPassed, Queued) if is_source && detail.preflight.is_some() => {
                self.change_migration(*uid, |detail| detail.preflight = Some(Preflight::Passed));
            }
            (Sending(sent, total), Transferring) if is_source => self.change_migration(*uid, |detail| {
                (detail.progress.sent_bytes, detail.progress.total_bytes) = (*sent, *total);
            }),
            // If the abort was requested, the request's outcome and reason say more than the source's error.
            (Aborted(why), Transferring) if is_source => match &detail.abort {
                Some(request) => self.roll_back(*uid, request.outcome, &request.reason),
                None => self.roll_back(*uid, MigrationOutcome::Failed, why),
            },
            (HandedOver, Transferring) if is_source => self.switch_hosts(*uid, &detail),
            // The source tells the target directly, so the target's report proves the handover and may arrive first.
            (TakenOver | Arrived, Transferring) if is_target => self.switch_hosts(*uid, &detail),
            // The target never got a handover from the fenced source, and now that its copy is gone, it cannot accept one.
            (Discarded, Transferring) if is_target && detail.source_fenced => {
                self.abandon_transfer(*uid, &detail)
            }
            // If a guest was running, the migration stays open until that runs again, so that it can report a failed start.
            (Discarded, CleaningUp) if detail.host_to_clean_up() == Some(host) => match detail.guest {
                Some(_) => self.change_migration(*uid, |detail| detail.cleaned_up = true),
                None => self.finish_migration(*uid),
            },
            _ => {}
        }
        // An arrival proves the target's copy, so the source may delete its own. The same report may just have switched the hosts.
        let is_confirming = self.migration_detail(*uid).is_some_and(|now| now.progress.phase == Confirming);
        if *event == Arrived && is_target && is_confirming {
            self.change_migration(*uid, |detail| detail.progress.phase = CleaningUp);
        }
        self.advance_migration(*uid);
    }

    pub(crate) fn advance_migration(&mut self, uid: Uuid) {
        let Some(step) = self.state.by_uid(uid).and_then(|migration| self.state.migration_step(migration))
        else {
            return;
        };
        let Some(detail) = self.migration_detail(uid) else { return };
        let subject = self.state.by_uid(detail.subject()).cloned();
        match step {
            MigrationStep::RequestPreflight => {
                // The check has a short deadline of its own, so the time in the queue must not count.
                let now = self.now;
                self.change_migration(uid, |detail| {
                    (detail.preflight, detail.progress.since) = (Some(Preflight::Requested), now)
                });
            }
            MigrationStep::StopGuest => {
                self.change_migration(uid, |detail| {
                    detail.progress.phase = MigrationPhase::Stopping;
                    detail.guest = detail.guest.and(Some(GuestImpact::ShutDown));
                });
                if let Some(instance) = subject {
                    self.stop_for_migration((*instance).clone());
                }
            }
            MigrationStep::Transfer => self.change_migration(uid, |detail| {
                detail.progress.phase = MigrationPhase::Transferring;
                if let Some(Detail::Instance(instance)) = subject.as_ref().map(|subject| &subject.detail) {
                    // The guest may have shut itself down since the request.
                    detail.progress.live = instance.power_state == PowerState::On;
                    detail.power_generation = instance.power.generation;
                }
            }),
            MigrationStep::Fail(why) => self.roll_back(uid, MigrationOutcome::Failed, &why),
            MigrationStep::CleanUp => {
                self.change_migration(uid, |detail| detail.progress.phase = MigrationPhase::CleaningUp)
            }
            MigrationStep::Finish => {
                if let Some(GuestOutage::Failed(why)) = self.state.guest_outage(&detail) {
                    self.change_migration(uid, |MigrationDetail { progress, guest, .. }| {
                        let earlier =
                            progress.failure.take().map(|earlier| format!("{earlier}; ")).unwrap_or_default();
                        progress.failure = Some(format!("{earlier}its guest is off: {why}"));
                        *guest = Some(GuestImpact::LeftOff);
                    });
                }
                self.finish_migration(uid);
            }
            MigrationStep::LetTargetDecide => {
                self.abort_migration(uid, MigrationOutcome::Failed, SOURCE_FENCED);
                self.change_migration(uid, |detail| detail.source_fenced = true);
            }
            MigrationStep::Abandon => {
                // The target may have taken over before it failed, so it must remove that guest before its fence is lifted.
                // Every epoch below the recorded one is stale, which has to include the epoch that the target was given.
                if let Some(guest) =
                    detail.members.iter().find(|member| member.kind == InventoryKind::Instance)
                {
                    self.change_fence(&detail.progress.target, |fence| {
                        _ = fence.evicted.insert(guest.uid, guest.target_epoch + 1)
                    });
                }
                self.abandon_transfer(uid, &detail);
            }
        }
    }

    /// Leaves the members on their fenced source. It may have recorded a handover, so they get a placement that supersedes that.
    fn abandon_transfer(&mut self, uid: Uuid, detail: &MigrationDetail) {
        self.roll_back(uid, MigrationOutcome::Failed, SOURCE_FENCED);
        self.finish_migration(uid);
        for member in &detail.members {
            self.change_object(member.uid, |tx, member| tx.rebind(member, &detail.progress.source));
        }
        let subject = self.state.by_uid(detail.subject()).cloned();
        if let Some(guest) =
            subject.filter(|guest| matches!(&guest.detail, Detail::Instance(instance) if instance.power.on))
        {
            // The guest ended with its source, so it needs a new order to start. A refusal must not prevent the failover.
            let _ = self.set_power((*guest).clone(), true, false);
        }
    }

    /// Follows the source's handover: the members are now placed on the target.
    fn switch_hosts(&mut self, uid: Uuid, detail: &MigrationDetail) {
        self.restart_deadlines(detail);
        self.change_migration(uid, |detail| {
            let progress = &mut detail.progress;
            (progress.phase, progress.outcome) =
                (MigrationPhase::Confirming, Some(MigrationOutcome::Succeeded));
            progress.sent_bytes = progress.total_bytes;
        });
        self.change_members(detail, |member| _ = member.take_incoming_placement());
        self.continue_after_move(detail);
    }

    /// Leaves the members on the source, and has the target delete its copy.
    fn roll_back(&mut self, uid: Uuid, outcome: MigrationOutcome, reason: &str) {
        let Some(detail) = self.migration_detail(uid) else { return };
        self.restart_deadlines(&detail);
        self.change_migration(uid, |MigrationDetail { progress, .. }| {
            (progress.phase, progress.outcome) = (MigrationPhase::CleaningUp, Some(outcome));
            progress.failure = Some(reason.to_owned());
        });
        self.change_members(&detail, |member| _ = member.work_mut().map(|work| work.set_incoming(None)));
        self.restart_after_migration(detail.subject());
    }

    /// Restarts the deadlines of the steps that waited for a transfer, which would otherwise expire as soon as it ends.
    fn restart_deadlines(&mut self, detail: &MigrationDetail) {
        let state = self.state.clone();
        let related = state.members_of(detail).flat_map(|member| {
            let capture =
                if let Detail::Volume(volume) = &member.detail { volume.capture.as_ref() } else { None };
            let image = capture.and_then(|capture| state.by_uid(capture.image));
            state.referrers(&member.urn).chain(image).chain([member])
        });
        let waiting = related.filter(|object| {
            matches!(object.status.state, Phase::Creating | Phase::Updating | Phase::Deleting)
                && current_step(&state, object).is_some_and(|current| current.step == Step::AwaitingMigration)
        });
        for object in waiting {
            let mut object = (**object).clone();
            object.status.enter(object.status.state, self.now);
            self.write(object);
        }
    }

    pub(crate) fn finish_migration(&mut self, uid: Uuid) {
        self.change_migration(uid, |detail| detail.progress.phase = MigrationPhase::Finished);
        let finished =
            self.state.of_kind(Kind::Migration).filter(|object| object.status.state != Phase::Creating);
        // A drain derives its decisions from its setbacks. If it forgot one, it could restart the same guest again.
        let is_setback_of_drain = |object: &Object| {
            let setback = object
                .migration()
                .filter(|detail| detail.guest.is_some() && detail.progress.failure.is_some());
            let drain =
                setback.and_then(|detail| self.state.host_detail(&detail.progress.source)?.drain.as_deref());
            drain.is_some_and(|drain| object.created_at >= drain.since)
        };
        let mut finished: Vec<_> = finished
            .map(|object| ((is_setback_of_drain(object), object.changed_index), object.urn.clone()))
            .collect();
        finished.sort_unstable();
        for (_, urn) in finished.iter().rev().skip(MAX_FINISHED) {
            self.remove(urn);
        }
    }

    fn migration_detail(&self, uid: Uuid) -> Option<MigrationDetail> {
        self.state.by_uid(uid)?.migration().cloned()
    }

    fn change_members(&mut self, detail: &MigrationDetail, change: impl Fn(&mut Object)) {
        let members: Vec<Object> = self.state.members_of(detail).map(|member| (**member).clone()).collect();
        for mut member in members {
            change(&mut member);
            self.write(member);
        }
    }

    /// Changes a migration, and derives its state and the start of its phase.
    fn change_migration(&mut self, uid: Uuid, change: impl FnOnce(&mut MigrationDetail)) {
        let Some(before) = self.state.by_uid(uid).cloned() else { return };
        let mut object = (*before).clone();
        let Detail::Migration(detail) = &mut object.detail else { return };
        let phase = detail.progress.phase;
        change(detail);
        if detail.progress.phase != phase {
            detail.progress.since = self.now;
            if detail.progress.phase == MigrationPhase::Finished {
                let has_moved = detail.progress.outcome == Some(MigrationOutcome::Succeeded);
                let is_success = has_moved && detail.guest != Some(GuestImpact::LeftOff);
                object.status.enter(if is_success { Phase::Active } else { Phase::Error }, self.now);
            }
        }
        if object != *before {
            self.write(object);
        }
    }

    /// Refuses to delete the record of an unfinished migration, or a host that takes part in one.
    pub(crate) fn check_no_unfinished_migration(&self, object: &Object) -> Result<(), Refusal> {
        let unfinished = match &object.detail {
            Detail::Migration(detail) => {
                (detail.progress.phase != MigrationPhase::Finished).then_some(&object.urn)
            }
            Detail::Host(_) => {
                self.state.migrations_of(object.urn.name()).next().map(|(migration, _)| &migration.urn)
            }
            _ => None,
        };
        unfinished.map_or(Ok(()), |migration| {
            Err(Refusal::conflict(format!(
                "{migration} has not finished; wait for it, cancel it, or revoke its host if that will not come back"
            )))
        })
    }
}

/// Returns the event in an instance's history for a completed migration.
pub(super) fn history_event(progress: &MigrationProgress) -> (&'static str, &'static str) {
    match (progress.live, progress.cause) {
        (_, MigrationCause::Resize) => {
            ("Migrated", "The instance was moved to a host with capacity for its new size.")
        }
        (true, _) => ("LiveMigrated", "The instance was moved to another host while its guest kept running."),
        (false, _) => ("Migrated", "The instance was moved to another host while its guest was off."),
    }
}
