//! Moves the resources of a fenced host: volumes in storage pools as they are, and local ones by restoring a backup.

use std::sync::Arc;

use rempart_api::compute::PowerState;
use rempart_api::failover::FailoverPriority;
use rempart_api::migration::MigrationPhase;
use rempart_api::{Kind, Urn};
use uuid::Uuid;

use super::fence::stale_step;
use super::undo::UndoObstacle;
use super::{Evacuation, RecoveryUndo, has_local_data};
use crate::core::answer::{Answer, Outcome};
use crate::core::object::{Detail, EventType, Object, ObservedState};
use crate::core::refusal::Refusal;
use crate::core::stored_failures::unrecovered_volume_failure;
use crate::core::tx::Tx;

/// The rise of an epoch in a failover. The epoch in between evicts the stale copy, and may have been a migration's target epoch.
const EPOCH_STEP: u64 = 2;

impl Tx {
    /// Moves a resource from its fenced host to `target`. Without a target, it completes the deletion of that resource.
    pub(super) fn evacuate(
        &mut self,
        host: &str,
        urn: &Urn,
        target: Option<&str>,
        recovery: bool,
    ) -> Result<(), Refusal> {
        let state = self.state.clone();
        let subject = state.get(urn).filter(|subject| subject.is_on_host(host));
        // The proof is checked again in log order, because the host may have returned since the leader's proposal.
        let evacuation = subject.and_then(|subject| Evacuation::due(&state, subject));
        let evacuation = evacuation.filter(|due| due.is_recovery == recovery).ok_or_else(stale_step)?;
        evacuation.verify(target).map_err(|why| Refusal::conflict(why.to_string()))?;
        let subject = evacuation.subject;
        let moves =
            |uid: Uuid| uid == subject.uid || evacuation.volumes.iter().any(|volume| volume.uid == uid);
        // The failed host can no longer confirm an arrival. Ending that migration keeps the copy on its source, as an orphan.
        for (migration, detail) in state.migrations_of(host) {
            let is_unconfirmed =
                detail.progress.phase == MigrationPhase::Confirming && detail.progress.target == host;
            if is_unconfirmed && detail.members.iter().any(|member| moves(member.uid)) {
                self.finish_migration(migration.uid);
            }
        }
        self.evict(subject);
        let Some(target) = target else {
            self.forget_snapshots_of(urn);
            self.change_object(subject.uid, |_, object| {
                object.work_mut().into_iter().for_each(|work| work.unbind())
            });
            self.finish_deletion(urn);
            return Ok(());
        };
        let mut outcome = VolumeOutcome::Intact;
        for volume in &evacuation.volumes {
            if has_local_data(volume) {
                outcome = outcome.max(self.recover_volume(volume));
            }
            self.change_object(volume.uid, |tx, volume| tx.rebind(volume, target));
        }
        self.restart_instance(subject, target, outcome);
        // A volume that has only changed its host is of no concern to its tenant.
        if outcome != VolumeOutcome::Intact || urn.kind() == Kind::Instance {
            self.notify_of(outcome.event_type(), urn);
        }
        // The move may have brought an instance together with a volume that it was waiting for.
        let awaited =
            if let Detail::Instance(instance) = &subject.detail { instance.awaited_volumes() } else { &[] };
        for uid in awaited.iter().chain([&subject.uid]) {
            if let Some(volume) =
                self.state.by_uid(*uid).filter(|object| object.urn.kind() == Kind::BlockStorage).cloned()
                && self.state.referrers(&volume.urn).any(|user| user.awaits_volume(*uid))
            {
                self.attach_arrived(&volume);
            }
        }
        Ok(())
    }

    /// Returns a volume to the file that it left on `host`, together with its instance.
    pub(crate) fn undo_recovery(&mut self, volume: &Object, host: &str, name: Option<&Urn>) -> Outcome {
        let state = self.state.clone();
        let undo = match name.filter(|name| **name != volume.urn) {
            Some(_) => Err(UndoObstacle::Renamed),
            None => RecoveryUndo::plan(&state, volume, host),
        };
        let RecoveryUndo { subject, volumes } = undo.map_err(|why| {
            Refusal::conflict(format!(
                "volume {} cannot return to its file on host {host}: {why}",
                volume.urn.name()
            ))
        })?;
        self.evict(subject);
        for (volume, file) in volumes {
            self.spare_from_rebuild(volume);
            self.change_object(volume.uid, |tx, object| {
                if let (Detail::Volume(detail), Some(file)) = (&mut object.detail, file) {
                    // The file still depends on the image from which it was created.
                    (detail.gone, detail.content) = (false, file.content.clone().map(Arc::new));
                    // A volume that counts as never created would be replaced by a new one in another recovery.
                    let generation = detail.work.generation();
                    detail.work.report(ObservedState { generation, ..ObservedState::default() });
                }
                tx.rebind(object, host);
            });
        }
        self.restart_instance(subject, host, VolumeOutcome::Returned);
        self.notify_of(VolumeOutcome::Returned.event_type(), &subject.urn);
        Ok(Answer::Accepted)
    }

    /// Keeps an unfinished rebuild from deleting its former boot volume, which the tenant gave up when it had no data.
    fn spare_from_rebuild(&mut self, volume: &Object) {
        let state = self.state.clone();
        for instance in state.of_tenant(Kind::Instance, volume.urn.tenant()) {
            if matches!(&instance.detail, Detail::Instance(detail) if detail.replaced.contains(&volume.uid)) {
                self.change_object(instance.uid, |_, object| {
                    let Detail::Instance(detail) = &mut object.detail else { return };
                    detail.replaced.retain(|uid| *uid != volume.uid);
                });
            }
        }
    }

    /// Makes the host of an instance remove its copy before its fence, if it has one, is lifted.
    fn evict(&mut self, subject: &Object) {
        if let (Kind::Instance, Some(placement)) = (subject.urn.kind(), subject.placement()) {
            self.change_fence(&placement.host, |fence| {
                _ = fence.evicted.insert(subject.uid, placement.epoch + 1)
            });
        }
    }

    /// Gives an instance or volume a new placement, which supersedes every earlier one and every migration.
    pub(crate) fn rebind(&self, object: &mut Object, host: &str) {
        let (epoch, version) =
            (object.placement().map_or(0, |at| at.epoch) + EPOCH_STEP, object.resource_version);
        object.work_mut().into_iter().for_each(|work| work.bind(self.state.shared_name(host), epoch));
        match &mut object.detail {
            Detail::Instance(instance) => instance.epoch = epoch,
            Detail::Volume(volume) => volume.work.change(version),
            _ => {}
        }
    }

    fn restart_instance(&mut self, before: &Object, target: &str, outcome: VolumeOutcome) {
        let is_off = FailoverPriority::of(&before.extensions) == Some(FailoverPriority::Off);
        let resumes = self.is_stopped_by_drain(before) && !self.state.is_suspended(before.urn.tenant());
        let Some(mut object) = self.state.by_uid(before.uid).map(|object| (**object).clone()) else { return };
        let Detail::Instance(instance) = &mut object.detail else { return };
        instance.power.on |= resumes && instance.pending.is_none();
        if is_off || matches!(outcome, VolumeOutcome::Lost | VolumeOutcome::Returned) {
            instance.stay_off();
        }
        // A host that ran the guest earlier may still have a record of the current generation.
        instance.power.generation += u64::from(instance.power.on);
        instance.power.restart = false;
        if instance.power_state == PowerState::On {
            (instance.power_state, instance.power_state_since) = (PowerState::Off, Some(self.now));
        }
        // The guest's detached disks and its last failure belong to the old host.
        instance.leaving.clear();
        let generation = instance.work.observed().generation;
        instance.work.report(ObservedState { generation, ..ObservedState::default() });
        self.rebind(&mut object, target);
        self.record_event(&mut object, outcome.event());
        self.advance_generation(object);
    }

    /// Makes a local volume start again from its newest verified backup, or marks it as lost. Its snapshots were on the same disk.
    fn recover_volume(&mut self, before: &Object) -> VolumeOutcome {
        let snapshots_gb = self.discard_lost_snapshots(before);
        let (backup, mut image) = (self.state.newest_backup(before).map(|(from, _)| from), None);
        let has_tpm = backup.is_some_and(|from| {
            let source = self.state.by_uid(from.backup).map(|source| &source.detail);
            matches!(source, Some(Detail::Backup(detail)) if detail.disk(from.volume).has_tpm)
        });
        self.change_object(before.uid, |tx, object| {
            let Detail::Volume(volume) = &mut object.detail else { return };
            (volume.has_tpm, volume.imported_tpm) = (has_tpm, None);
            image = volume.capture.take().map(|capture| capture.image);
            (volume.content, volume.copied_from, volume.encrypted_upload) = (None, None, None);
            (volume.snapshots_gb, volume.gone) = (snapshots_gb, backup.is_none());
            if backup.is_some() {
                volume.backups.get_or_insert_default().restored_from = backup;
                volume.work.report(ObservedState::default());
            } else {
                let generation = volume.work.observed().generation;
                volume.work.report(tx.observed_state(
                    &volume.work,
                    generation,
                    Some(&unrecovered_volume_failure()),
                ));
                tx.finish_resize(object);
            }
        });
        image.into_iter().for_each(|image| self.fail_capture(image));
        if backup.is_some() { VolumeOutcome::Restored } else { VolumeOutcome::Lost }
    }
}

/// The worst fate among an instance's volumes.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum VolumeOutcome {
    Intact,
    Returned,
    Restored,
    Lost,
}

impl VolumeOutcome {
    fn event_type(self) -> EventType {
        match self {
            Self::Intact => EventType::FailedOver,
            Self::Returned => EventType::RecoveryUndone,
            Self::Restored => EventType::DataRestored,
            Self::Lost => EventType::DataLost,
        }
    }

    /// Returns the event in the instance's history.
    fn event(self) -> (&'static str, &'static str) {
        match self {
            Self::Intact => (
                "FailedOver",
                "Its host failed, so the instance was moved to another one. Its volumes are intact.",
            ),
            Self::Returned => (
                "RecoveryUndone",
                "The operator returned its local volumes to the copies that were left on an earlier host.",
            ),
            Self::Restored => (
                "Recovered",
                "Its host failed. The operator restored its local volumes from their newest verified backups; later writes and \
                 snapshots are lost.",
            ),
            Self::Lost => (
                "Recovered",
                "Its host failed, and a local volume without a verified backup was lost. Rebuild the instance, or detach that volume.",
            ),
        }
    }
}
