//! Backups of volumes: the volume's host takes a snapshot, copies it to the target, and removes it.
//!
//! ```text
//!   PUT ── asked ──> host: snapshot ── taken ──> host: copies it ── stored, active ──> host: snapshot gone, the volume is free
//!                                                                      └─> a host reads all of it ── verified, or broken
//!   DELETE ── deleting ──> host: snapshot gone ──> a host removes it from the target ── removed ──> no more
//! ```
//!
//! Invariants: a volume is not removed while its snapshot is being copied; a backup outlives its volume and that volume's host; a
//! backup is not removed while a volume is being restored from it; a deleted target blocks nothing.

use std::sync::Arc;

use rempart_api::backup::{BackedUpInstance, BackupSpec, RESTORED_FROM, ScheduleSpec};
use rempart_api::storage::BlockStorageSpec;
use rempart_api::{Kind, Phase, Urn, check_name, check_short_name};

use super::backups_of;
use super::lineage::inherited_verification;
use super::tracking::may_track_changes;
use crate::core::answer::{Answer, Outcome};
use crate::core::capacity::requirements;
use crate::core::command::{BackupCommand, BackupEvent, TakenSnapshot};
use crate::core::conflicts::Operation;
use crate::core::message::Message;
use crate::core::object::{
    BackupDetail, BackupDisk, Detail, Failure, Object, RestoredFrom, SnapshotState, SnapshotVolume,
};
use crate::core::refusal::{FieldError, Refusal};
use crate::core::spec::Spec;
use crate::core::state::permissions::VerbSet;
use crate::core::tx::Tx;
use crate::core::version::ClusterVersion;
use crate::storage::volumes::tpm::wants_new_tpm;

impl Tx {
    /// Asks the volume's host for a snapshot, which it then copies.
    pub(crate) fn admit_new_backup(&mut self, object: &mut Object, spec: &BackupSpec) -> Result<(), Refusal> {
        let (mut members, mut disks) = (Vec::new(), Vec::new());
        for volume in self.source_volumes(&object.urn, &spec.snapshot()) {
            let (size_gb, volume_detail) = self.check_snapshot_source(Operation::TakeSnapshot, &volume)?;
            let Spec::BlockStorage(volume_spec) = &volume.spec else { continue };
            let (urn, uid) = (&volume.urn, volume.uid);
            members.push(SnapshotVolume {
                volume: urn.clone(),
                uid,
                size_gb,
                state: SnapshotState::Asked,
                has_tpm: volume_detail.has_tpm,
            });
            disks.push(BackupDisk::of(&volume, volume_spec, volume_detail, self.state.core.version));
        }
        let mut disks = disks.into_iter();
        let Some(first) = disks.next() else { return Ok(()) };
        let bucket = self.state.targets(object, Kind::BackupBucket).next();
        let target = match (&bucket, &spec.target) {
            (Some(bucket), _) => self.state.get(bucket),
            (None, Some(name)) => self.state.get(&Urn::global(Kind::BackupTarget, name)),
            (None, None) => self.state.of_kind(Kind::BackupTarget).min_by_key(|target| {
                self.state.core.version >= ClusterVersion::WITH_SAFEST_BACKUPS
                    && matches!(&target.spec, Spec::BackupTarget(target) if target.same_disk)
            }),
        };
        let Some(target) = target.filter(|target| !target.is_deleting()) else {
            let why = match &spec.target {
                Some(_) => {
                    message!(
                        "backup.unknown-target",
                        "no backup target with this name exists; ask the operator which targets are available"
                    )
                }
                None => message!(
                    "backup.no-target",
                    "no backup target is configured; ask the operator to add one"
                ),
            };
            return Err(Refusal::conflict_at("/spec/target", why));
        };
        let records_settings = self.state.core.version >= ClusterVersion::WITH_WORKFLOWS;
        let instance = self.state.linked(object, Kind::Instance).next().filter(|_| records_settings);
        let settings = instance.and_then(|instance| self.state.instance_settings(instance));
        let records_uids = self.state.core.version >= ClusterVersion::WITH_OWNER_UIDS;
        let schedule = spec
            .schedule
            .as_ref()
            .and_then(|name| self.state.get(&object.urn.sibling(Kind::BackupSchedule, name)));
        object.detail = Detail::Backup(Box::new(BackupDetail {
            kept: members,
            others: disks.collect(),
            instance: self.instance_backed_up(object),
            settings: settings.map(Arc::new),
            schedule_uid: schedule.filter(|_| records_uids).map(|schedule| schedule.uid),
            instance_uid: instance.filter(|_| records_uids).map(|instance| instance.uid),
            tracks_changes: may_track_changes(&self.state),
            ..BackupDetail::new(first, target.urn.name().into(), bucket)
        }));
        object.status.enter(Phase::Creating, self.now);
        Ok(())
    }

    /// Returns the settings needed to recreate a backup's instance.
    fn instance_backed_up(&self, backup: &Object) -> Option<BackedUpInstance> {
        let instance = self.state.get(&self.state.targets(backup, Kind::Instance).next()?)?;
        let Spec::Instance(spec) = &instance.spec else { return None };
        let size = requirements::size(&self.state, instance)?;
        Some(BackedUpInstance {
            name: instance.urn.name().to_owned(),
            sku_ref: spec.sku_ref.clone(),
            vcpus: size.vcpus,
            memory_mib: size.memory_mib,
            boot: size.firmware,
            connected: spec.primary_nic_ref.is_some(),
            ssh_keys: spec.ssh_keys.iter().flatten().cloned().collect(),
            annotations: (*instance.annotations).clone(),
        })
    }

    /// Applies a host's report on the snapshot that a backup is made from.
    pub(crate) fn observe_backup(
        &mut self,
        before: &Object,
        volume: &Urn,
        found: Option<&TakenSnapshot>,
        failure: Option<&Failure>,
    ) {
        let mut object = before.clone();
        let Detail::Backup(detail) = &mut object.detail else { return };
        let is_over = before.is_deleting() || detail.is_stored();
        let Some(member) = detail.kept.iter_mut().find(|member| member.volume == *volume) else { return };
        match (found, member.state) {
            (None, _) if is_over => {
                let (urn, uid) = (object.urn.clone(), member.uid);
                detail.kept.retain(|member| member.uid != uid);
                self.write(object);
                // Drop the snapshot from the host's desired state.
                self.change_volume(uid, |_| {});
                self.finish_deletion(&urn);
                self.finish_deletion(volume);
            }
            (Some(taken), SnapshotState::Asked) if !is_over => {
                member.state = SnapshotState::There;
                if detail.kept.iter().all(|member| member.state == SnapshotState::There) {
                    (detail.taken_at, detail.failure) = (Some(taken.at), None);
                    self.start_generation(&mut object);
                    self.write_and_notify_host(object);
                } else {
                    self.write(object);
                }
            }
            // The snapshot disappeared before it was copied: take a new one.
            (None, SnapshotState::There) => {
                detail.kept.iter_mut().for_each(|member| member.state = SnapshotState::Asked);
                detail.taken_at = None;
                detail.abandon_generation();
                self.write_and_notify_host(object);
            }
            (None, _) if failure.is_some() && detail.failure.as_ref() != failure => {
                detail.failure = failure.cloned();
                self.write(object);
            }
            _ => {}
        }
    }

    /// Applies a host's report on a backup in its target.
    pub(crate) fn backup(&mut self, command: &BackupCommand) -> Outcome {
        if self.state.host_identity(&command.host).is_some_and(|identity| identity.revoked_at.is_some()) {
            return Err(Refusal::conflict(message!(
                "host.was-revoked",
                "host {:?} was revoked",
                command.host
            )));
        }
        let Some(before) = self.state.by_uid(command.backup).cloned() else { return Ok(Answer::Done) };
        let mut object = (*before).clone();
        let now = self.now;
        let Detail::Backup(detail) = &mut object.detail else {
            let is_target = matches!(before.urn.kind(), Kind::BackupTarget | Kind::BackupBucket);
            return if is_target { self.observe_target(&before, &command.event) } else { Ok(Answer::Done) };
        };
        let is_being_stored = !detail.is_stored() && !before.is_deleting();
        match &command.event {
            // From an agent that knows only format 1.
            BackupEvent::Stored(bytes) if is_being_stored => {
                detail.abandon_generation();
                detail.stored_bytes = Some(*bytes);
                return self.activate_backup(object);
            }
            BackupEvent::StoredGeneration(stored)
                if is_being_stored && detail.generation == Some(stored.generation) =>
            {
                detail.accept(stored);
                self.record_reads(&before, detail, &stored.reads);
                return self.activate_backup(object);
            }
            BackupEvent::Checked(is_intact) if detail.is_stored() => {
                (detail.broken, detail.failure, detail.needs_scrub) = (!is_intact, None, false);
                if *is_intact {
                    (detail.verified_at, detail.oldest_read_at) = (Some(now), None);
                }
            }
            BackupEvent::CheckedIncrement => {
                if let Some(oldest) = inherited_verification(&self.state, detail) {
                    (detail.verified_at, detail.oldest_read_at, detail.failure) =
                        (Some(now), Some(oldest), None);
                }
            }
            BackupEvent::Removed if before.is_deleting() => {
                detail.removed = true;
                let urn = object.urn.clone();
                self.write(object);
                self.transfer_stored_bytes(&before);
                self.finish_deletion(&urn);
                return Ok(Answer::Done);
            }
            BackupEvent::Failed(failure) => {
                detail.failure = Some(failure.clone());
                // The snapshot predates the upgrade: the next attempt is in format 2.
                if is_being_stored && detail.taken_at.is_some() && detail.generation.is_none() {
                    self.start_generation(&mut object);
                }
            }
            _ => {}
        }
        if object != *before {
            self.write(object);
            self.update_last_backup_times(&before);
        }
        Ok(Answer::Done)
    }

    fn activate_backup(&mut self, mut object: Object) -> Outcome {
        if let Detail::Backup(detail) = &mut object.detail {
            detail.failure = None;
        }
        self.resume(&mut object);
        object.status.enter(Phase::Active, self.now);
        self.write_and_notify_host(object);
        Ok(Answer::Done)
    }

    /// Charges a removed backup's bytes to the next backup, which may still share its data, up to the size of that backup's volumes.
    fn transfer_stored_bytes(&mut self, removed: &Object) {
        let Detail::Backup(old) = &removed.detail else { return };
        let later = backups_of(&self.state, &removed.urn, &old.volume_uids()).filter(|(_, other)| {
            other.target_urn() == old.target_urn()
                && other.is_stored()
                && !other.removed
                && other.taken_at >= old.taken_at
        });
        let Some((successor, _)) = later.min_by_key(|(_, other)| other.taken_at) else { return };
        let mut successor = successor.clone();
        if let Detail::Backup(detail) = &mut successor.detail {
            let both = detail.stored_bytes.unwrap_or(0).saturating_add(old.stored_bytes.unwrap_or(0));
            detail.stored_bytes = Some(both.min(detail.size_gb() << 30));
        }
        self.write(successor);
    }

    /// Updates the time of the newest verified backup on each volume of `backup`. Damaged and deleted backups do not count.
    pub(crate) fn update_last_backup_times(&mut self, backup: &Object) {
        let Detail::Backup(changed) = &backup.detail else { return };
        for uid in changed.disks().map(|disk| disk.volume_uid) {
            let Some(mut volume) = self.state.by_uid(uid).map(|volume| (**volume).clone()) else { continue };
            let verified = backups_of(&self.state, &backup.urn, &[uid])
                .filter(|(other, detail)| detail.is_verified() && !other.is_deleting());
            let newest = verified.filter_map(|(_, detail)| detail.taken_at).max();
            if let Detail::Volume(detail) = &mut volume.detail
                && newest != detail.backed_up_at()
            {
                detail.backups.get_or_insert_default().backed_up_at = newest;
                self.write(volume);
            }
        }
    }

    /// Marks a deleted backup as removed at once if nothing was stored or its target was deleted.
    pub(crate) fn admit_backup_deletion(&self, detail: &mut BackupDetail) {
        let is_unwritten = detail.taken_at.is_none() && detail.abandoned.is_empty();
        detail.removed = is_unwritten || self.state.get(&detail.target_urn()).is_none();
    }

    /// Completes the pending backup deletions in a deleted target or bucket. The files there are left in place.
    pub(crate) fn abandon_target(&mut self, target: &Urn) {
        let is_waiting = |backup: &&Arc<Object>| {
            backup.is_deleting()
                && matches!(&backup.detail, Detail::Backup(detail) if detail.target_urn() == *target)
        };
        let waiting: Vec<_> = self
            .state
            .in_flight_of(Kind::Backup)
            .filter(is_waiting)
            .map(|backup| (**backup).clone())
            .collect();
        for mut object in waiting {
            if let Detail::Backup(detail) = &mut object.detail {
                detail.removed = true;
            }
            let urn = object.urn.clone();
            self.write(object);
            self.finish_deletion(&urn);
        }
    }

    /// Sets up a new volume that is restored from a backup. It is created on the host of its first instance.
    pub(crate) fn admit_restored_volume(
        &mut self,
        object: &mut Object,
        new: &BlockStorageSpec,
    ) -> Result<(), Refusal> {
        let Some(text) = object.extensions.get(RESTORED_FROM).cloned() else { return Ok(()) };
        let fault = |why: Message| Refusal::invalid(vec![FieldError::extension(RESTORED_FROM, why)]);
        if new.source_image_ref.is_some()
            || object.extensions.contains_key(rempart_api::snapshot::COPIED_FROM)
        {
            return Err(fault(message!(
                "backup.several-sources",
                "a volume can have only one source: an image, a snapshot or a backup"
            )));
        }
        let (name, volume) =
            text.split_once('/').map_or((&*text, None), |(name, volume)| (name, Some(volume)));
        let urn = self.source_backup(&object.urn, name)?;
        let found = self.state.get(&urn).filter(|found| !found.is_deleting()).cloned();
        let Some(found) = found else {
            return Err(fault(message!("resource.not-found", "{urn} does not exist")));
        };
        let Detail::Backup(backup) = &found.detail else { return Ok(()) };
        if !backup.is_stored() {
            return Err(Refusal::conflict(message!(
                "backup.in-progress",
                "{urn} is still being created; try again when it is active"
            )));
        }
        let mut matching = backup.disks().filter(|disk| volume.is_none_or(|name| disk.volume.name() == name));
        let (Some(disk), None) = (matching.next(), matching.next()) else {
            let names: Vec<_> = backup.disks().map(|disk| format!("{name}/{}", disk.volume.name())).collect();
            return Err(fault(message!(
                "backup.volume-required",
                "must specify one of the backup's volumes: {}",
                names.join(", ")
            )));
        };
        if new.size_gb < disk.size_gb {
            let why = message!(
                "snapshot.copy-too-small",
                "must be at least {} GB, the size of the backed-up volume; got {} GB",
                disk.size_gb,
                new.size_gb
            );
            return Err(Refusal::invalid_at("/spec/sizeGB", why));
        }
        if disk.workspace_key.is_some_and(|key| self.state.by_uid(key).is_none()) {
            let why = message!(
                "key.backup-erased",
                "the workspace key of this volume in {urn} no longer exists, so it cannot be restored"
            );
            return Err(Refusal::conflict(why));
        }
        self.state.inherit_encryption(object, self.state.was_encrypted(disk), false, disk.workspace_key);
        if let Detail::Volume(detail) = &mut object.detail {
            detail.boot = disk.boot;
            detail.has_tpm |= disk.has_tpm && !wants_new_tpm(&object.extensions);
            // Override the SKU: only the tenant's key opens this backup.
            if disk.customer_key.is_some() {
                (detail.encrypted, detail.customer_key) = (true, Some(Box::default()));
            }
            let from = RestoredFrom {
                backup: found.uid,
                volume: volume.and(Some(disk.volume_uid)),
                size_gb: disk.size_gb,
            };
            detail.backups.get_or_insert_default().restored_from = Some(from);
        }
        Ok(())
    }

    /// Resolves `NAME` or `WORKSPACE:NAME` to the backup that `volume` is restored from.
    fn source_backup(&self, volume: &Urn, text: &str) -> Result<Urn, Refusal> {
        let qualified =
            text.split_once(':').filter(|_| self.state.core.version >= ClusterVersion::WITH_WORKFLOWS);
        let is_valid = |(workspace, name): &(&str, &str)| {
            check_short_name(workspace).is_ok() && check_name(name).is_ok()
        };
        let Some((workspace, name)) = qualified.filter(is_valid) else {
            return Ok(volume.sibling(Kind::Backup, text));
        };
        let backup = Urn::in_workspace(Kind::Backup, volume.tenant(), workspace, name);
        // Reading a backup's resource does not entitle anyone to its data.
        if workspace != volume.workspace() && !self.state.is_allowed(&self.actor, &backup, VerbSet::PUT) {
            return Err(Refusal::no_permission("copy", &backup));
        }
        Ok(backup)
    }

    /// Starts a schedule's grace period if the change from `old` to `new` can release backups. Which ones it releases depends on the
    /// time zone database, so `apply` must not compute them.
    pub(crate) fn start_grace_period(&self, detail: &mut Detail, new: &ScheduleSpec, old: &ScheduleSpec) {
        let periods = |spec: &ScheduleSpec| {
            [spec.keep_daily, spec.keep_weekly, spec.keep_monthly].map(Option::unwrap_or_default)
        };
        let is_shorter =
            new.keep < old.keep || periods(new).into_iter().zip(periods(old)).any(|(new, old)| new < old);
        let shifts_periods = new.time_zone != old.time_zone && periods(old) != [0; 3];
        // A source that was not selected when the retention was shortened still has all its backups.
        let mut schedule = detail.schedule().cloned().unwrap_or_default();
        let may_resume_a_series = schedule.shortened_at.is_some()
            && (new.all_instances, new.all_volumes, &new.instance_refs, &new.block_storage_refs)
                != (old.all_instances, old.all_volumes, &old.instance_refs, &old.block_storage_refs);
        if self.state.core.version >= ClusterVersion::WITH_RETENTION_GRACE
            && (is_shorter || shifts_periods || may_resume_a_series)
        {
            schedule.shortened_at = Some(self.now);
            *detail = Detail::BackupSchedule(Box::new(schedule));
        }
    }
}
