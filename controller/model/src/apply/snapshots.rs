//! Snapshots: taken, restored, copied and deleted by the host of their volumes.
//!
//! ```text
//!   PUT snapshot ── each volume: asked ──> host ── each: there ──> active ── restore: restoring ──> host ──> there, active
//!   DELETE ── deleting ──> host ── each: gone ──> no more
//! ```
//!
//! Invariants: all volumes of a snapshot are on one host when it is taken; a volume is not deleted before its snapshots; a snapshot
//! counts towards capacity and quotas with its volumes' size at the time; no guest runs on a volume that is being restored; a
//! snapshot is not deleted while it is being copied.

use std::sync::Arc;

use rempart_api::snapshot::{COPIED_FROM, SnapshotSpec};
use rempart_api::storage::BlockStorageSpec;
use rempart_api::{ErrorCode, Kind, Phase, Timestamp, Urn};
use uuid::Uuid;

use super::compare::check_data_exists;
use crate::core::answer::{Answer, Outcome};
use crate::core::command::{RevertCommand, SnapshotsReport};
use crate::core::conflicts::Operation;
use crate::core::object::instance::is_on;
use crate::core::object::{
    CopiedFrom, Detail, Object, SnapshotDetail, SnapshotState, SnapshotVolume, VolumeDetail,
};
use crate::core::refusal::{FieldError, Refusal};
use crate::core::stored_failures::lost_snapshot_failure;
use crate::core::tx::{Tx, check_version};
use crate::placement::SpaceRequest;

/// Maximum number of snapshots per volume.
const MAX_SNAPSHOTS: usize = 32;

impl Tx {
    /// Asks the host of its volumes for a new snapshot.
    pub(super) fn admit_new_snapshot(
        &mut self,
        object: &mut Object,
        spec: &SnapshotSpec,
    ) -> Result<(), Refusal> {
        let volumes = self.source_volumes(&object.urn, spec);
        let mut members = Vec::with_capacity(volumes.len());
        let (mut host, mut space) = (None, SpaceRequest::default());
        for volume in &volumes {
            let (size_gb, detail) = self.check_keepable(Operation::TakeSnapshot, volume)?;
            host = detail.work.placement().map(|placement| placement.host.clone());
            if self.state.snapshots_of(&volume.urn).count() >= MAX_SNAPSHOTS {
                let why = format!(
                    "{} already has the maximum of {MAX_SNAPSHOTS} snapshots; delete one first",
                    volume.urn
                );
                return Err(Refusal::conflict(why));
            }
            space.add(volume.pool(), size_gb);
            members.push(SnapshotVolume {
                volume: volume.urn.clone(),
                uid: volume.uid,
                size_gb,
                state: SnapshotState::Asked,
            });
        }
        let more_gb = space.gb();
        if let Some(host) = host
            && !self.has_space(&space, &host)?
        {
            return Err(Refusal::conflict(format!(
                "not enough free space for another {more_gb} GB where the volumes are stored: a snapshot can grow as large as \
                 its volumes; delete another snapshot first"
            )));
        }
        let growth = volumes.iter().zip(&members).map(|(volume, member)| (&**volume, member.size_gb));
        self.check_space_on_target(growth)?;
        for volume in &members {
            self.change_volume(volume.uid, |detail| detail.snapshots_gb += volume.size_gb);
        }
        let guest = self.snapshot_guest(&members);
        object.detail =
            Detail::Snapshot(Box::new(SnapshotDetail { volumes: members, guest, ..Default::default() }));
        object.status.enter(Phase::Creating, self.now);
        Ok(())
    }

    /// Returns the volume that `spec` names, or the named instance's volumes in order.
    pub(super) fn source_volumes(&self, urn: &Urn, spec: &SnapshotSpec) -> Vec<Arc<Object>> {
        let lookup = |reference: &Option<_>, kind| {
            let target = self.state.resolve(reference.as_ref()?, kind, urn).ok()?;
            self.state.get(&target).cloned()
        };
        if let Some(instance) = lookup(&spec.instance_ref, Kind::Instance) {
            let volumes = self.state.targets(&instance, Kind::BlockStorage);
            return volumes.filter_map(|volume| self.state.get(&volume).cloned()).collect();
        }
        lookup(&spec.block_storage_ref, Kind::BlockStorage).into_iter().collect()
    }

    /// Checks that a volume can be snapshotted or reverted: it has data and no conflicting operation. Returns its size in GB and its
    /// detail.
    pub(super) fn check_keepable<'a>(
        &self,
        operation: Operation,
        volume: &'a Object,
    ) -> Result<(u32, &'a VolumeDetail), Refusal> {
        let urn = &volume.urn;
        let (crate::core::spec::Spec::BlockStorage(spec), Detail::Volume(detail)) =
            (&volume.spec, &volume.detail)
        else {
            return Err(Refusal::conflict(format!("{urn} is not a volume")));
        };
        check_data_exists(urn, detail)?;
        if detail.work.placement().is_none() || !detail.work.is_provisioned() {
            return Err(Refusal::conflict(format!(
                "{urn} has no data of its own yet: it is provisioned when an instance first uses it; try again when that \
                 instance is active"
            )).with_code(ErrorCode::NotProvisioned, []));
        }
        if detail.customer_key.as_ref().is_some_and(|key| key.secret.is_empty()) {
            return Err(Refusal::conflict(format!(
                "{urn} has not received its encryption key; unlock it first"
            )));
        }
        self.state.check_conflicts(operation, volume)?;
        Ok((spec.size_gb, &**detail))
    }

    /// Changes a volume's detail, and starts a new host generation.
    pub(super) fn change_volume(&mut self, uid: Uuid, change: impl FnOnce(&mut VolumeDetail)) {
        let Some(mut volume) = self.state.by_uid(uid).map(|volume| (**volume).clone()) else { return };
        let version = volume.resource_version;
        if let Detail::Volume(detail) = &mut volume.detail {
            change(detail);
            detail.work.change(version);
            self.write(volume);
        }
    }

    /// Reverts volumes to a snapshot.
    pub(super) fn revert(&mut self, command: &RevertCommand) -> Outcome {
        let mut object = (*self.expect(&command.urn)?).clone();
        check_version(&object, command.if_unmodified_since)?;
        let (urn, state) = (&command.urn, object.status.state);
        let Detail::Snapshot(detail) = &object.detail else {
            return Err(Refusal::conflict(format!("{urn} is not a snapshot")));
        };
        if state != Phase::Active {
            let state_name = format!("{state:?}").to_lowercase();
            let urn = urn.name();
            return Err(Refusal::conflict(format!(
                "snapshot {urn} is {state_name}; only an active snapshot can be restored"
            )));
        }
        for member in &detail.volumes {
            let volume = self.expect(&member.volume)?;
            self.check_keepable(Operation::RestoreSnapshot, &volume)?;
            if let Some(user) = self.state.referrers(&member.volume).find(|user| is_on(user)) {
                return Err(Refusal::restore_under_guest(&member.volume, &user.urn));
            }
        }
        self.check_attachments(&object, detail)?;
        self.restore_instance_id(detail);
        object.count_request(self.now);
        object.status.enter(Phase::Updating, self.now);
        if let Detail::Snapshot(detail) = &mut object.detail {
            detail.restore = Some(command.id);
            detail.volumes.iter_mut().for_each(|member| member.state = SnapshotState::Restoring);
        }
        self.write_and_notify_host(object);
        Ok(Answer::Accepted)
    }

    /// Writes a snapshot or backup, and starts a new host generation for each of its volumes.
    pub(super) fn write_and_notify_host(&mut self, snapshot: Object) -> Arc<Object> {
        let snapshot = self.write(snapshot);
        snapshot.snapshot_volumes().iter().for_each(|member| self.change_volume(member.uid, |_| {}));
        snapshot
    }

    /// Applies a host's report on a volume's snapshots, for the current generation.
    pub(super) fn observe_snapshots(&mut self, volume: &Urn, report: &SnapshotsReport) {
        let snapshots: Vec<_> = self.state.snapshots_of(volume).map(|(object, _)| object.clone()).collect();
        for before in snapshots {
            let mut object = (*before).clone();
            let found = report.taken.iter().find(|taken| taken.uid == before.uid);
            let Detail::Snapshot(detail) = &mut object.detail else {
                self.observe_backup(&before, volume, found, report.failure.as_ref());
                continue;
            };
            let restored = detail.restore.is_some() && report.restored == detail.restore;
            let Some(member) = detail.volumes.iter_mut().find(|member| member.volume == *volume) else {
                continue;
            };
            if before.is_deleting() {
                if found.is_none() && member.state != SnapshotState::Gone {
                    member.state = SnapshotState::Gone;
                    let (uid, size_gb) = (member.uid, member.size_gb);
                    self.change_volume(uid, |detail| detail.snapshots_gb -= size_gb);
                    self.write(object);
                    self.finish_deletion(&before.urn);
                } else if detail.failure != report.failure {
                    detail.failure.clone_from(&report.failure);
                    self.write(object);
                }
                continue;
            }
            let lost = found.is_none() && member.state != SnapshotState::Asked;
            match member.state {
                SnapshotState::Asked if found.is_some() => member.state = SnapshotState::There,
                SnapshotState::Restoring if restored => member.state = SnapshotState::There,
                _ => {}
            }
            let is_open = member.state != SnapshotState::There;
            detail.failure = match lost {
                true => Some(lost_snapshot_failure(self.state.core().version)),
                // While the snapshot is being taken, one volume's failure counts for all.
                false if member.state == SnapshotState::Asked => {
                    report.failure.clone().or(detail.failure.take())
                }
                false => report.failure.clone().filter(|_| is_open),
            };
            self.end_step(object, &before, found.map(|taken| taken.at));
        }
    }

    /// Writes the snapshot, and makes it active once all its volumes are done.
    fn end_step(&mut self, mut object: Object, before: &Object, at: Option<Timestamp>) {
        let Detail::Snapshot(detail) = &mut object.detail else { return };
        let done = detail.volumes.iter().all(|member| member.state == SnapshotState::There);
        let was_open = detail.taken_at.is_none() || detail.restore.is_some();
        if done && was_open {
            detail.taken_at = detail.taken_at.or(at);
            detail.restore = None;
            self.resume(&mut object);
            object.status.enter(Phase::Active, self.now);
            // The host must learn that the snapshot is taken, so that it never retakes it.
            self.write_and_notify_host(object);
        } else if object != *before {
            self.write(object);
        }
    }

    /// Drops a volume from its deleted snapshots and its backups, without waiting for its host.
    pub(super) fn forget_snapshots_of(&mut self, volume: &Urn) {
        let snapshots: Vec<_> = self.state.snapshots_of(volume).map(|(object, _)| object.clone()).collect();
        let is_over = |one: &Arc<Object>| one.is_deleting() || one.urn.kind() == Kind::Backup;
        for mut object in snapshots.into_iter().filter(is_over).map(|one| (*one).clone()) {
            match &mut object.detail {
                Detail::Snapshot(detail) => {
                    let of_it = detail.volumes.iter_mut().filter(|member| member.volume == *volume);
                    of_it.for_each(|member| member.state = SnapshotState::Gone);
                }
                Detail::Backup(detail) => detail.kept.retain(|member| member.volume != *volume),
                _ => {}
            }
            let urn = object.urn.clone();
            self.write(object);
            self.finish_deletion(&urn);
        }
    }

    /// Sets up a new volume that is cloned from a snapshot. It is created on the snapshot's host.
    pub(super) fn admit_clone(&mut self, object: &mut Object, new: &BlockStorageSpec) -> Result<(), Refusal> {
        let Some(text) = object.extensions.get(COPIED_FROM).cloned() else { return Ok(()) };
        let fault = |why: String| Refusal::invalid(vec![FieldError::extension(COPIED_FROM, why)]);
        if new.source_image_ref.is_some() {
            return Err(fault(
                "a volume can be created from an image (sourceImageRef) or from a snapshot, but not both"
                    .into(),
            ));
        }
        let (name, volume) =
            text.split_once('/').map_or((&*text, None), |(name, volume)| (name, Some(volume)));
        let snapshot = object.urn.sibling(Kind::Snapshot, name);
        let found = self.state.get(&snapshot).filter(|found| !found.is_deleting()).cloned();
        let Some(found) = found else { return Err(fault(format!("{snapshot} does not exist"))) };
        let Detail::Snapshot(detail) = &found.detail else { return Ok(()) };
        let mut matching =
            detail.volumes.iter().filter(|member| volume.is_none_or(|name| member.volume.name() == name));
        let member = match (matching.next(), matching.next()) {
            (Some(member), None) => member,
            _ => {
                let names: Vec<_> =
                    detail.volumes.iter().map(|member| format!("{name}/{}", member.volume.name())).collect();
                return Err(fault(format!(
                    "must specify one of the snapshot's volumes: {}",
                    names.join(", ")
                )));
            }
        };
        if !detail.is_taken() {
            return Err(Refusal::conflict(format!(
                "{snapshot} is still being created; try again when it is active"
            )));
        }
        if new.size_gb < member.size_gb {
            let why = format!(
                "must be at least {} GB, the size of the volume in the snapshot; got {} GB",
                member.size_gb, new.size_gb
            );
            return Err(Refusal::invalid(vec![FieldError::new("/spec/sizeGB", why)]));
        }
        self.state
            .by_uid(member.uid)
            .map_or(Ok(()), |source| self.state.check_conflicts(Operation::CopySnapshot, source))?;
        let source = self.state.by_uid(member.uid).map(|source| (&source.detail, source.placement()));
        let Some((Detail::Volume(source), Some(placement))) = source else { return Ok(()) };
        if !self.has_space(&SpaceRequest::of(object.pool(), new.size_gb), &placement.host)? {
            return Err(Refusal::conflict_at(
                "/spec/sizeGB",
                format!("not enough free space for another {} GB where {snapshot} is stored", new.size_gb),
            ));
        }
        // Pooled volumes have no backing image.
        let content = source.content.clone().filter(|_| source.pool.is_none() && object.pool().is_none());
        self.assign_volume(object, &placement.host);
        if let Detail::Volume(detail) = &mut object.detail {
            (detail.content, detail.boot) = (content, source.boot);
            detail.copied_from = Some(CopiedFrom { volume: member.uid, snapshot: found.uid });
        }
        Ok(())
    }
}
