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
//!
//! Like those of every feature, the stored fields are in the core (`core/object/snapshot.rs`), and so are the steps with their
//! deadlines (`core/transition.rs`) and the overlaps with other operations (`core/conflicts/table.rs`).

mod copy;
pub(crate) mod desired;
pub(crate) mod explain;
mod removal;
mod restore;
pub(crate) mod rules;

use std::sync::Arc;

use rempart_api::snapshot::SnapshotSpec;
use rempart_api::{ErrorCode, Kind, Phase, Timestamp, Urn};

use super::volumes::apply::check_data_exists;
use super::volumes::space::SpaceRequest;
use crate::core::command::SnapshotsReport;
use crate::core::conflicts::Operation;
use crate::core::object::{Detail, Object, SnapshotDetail, SnapshotState, SnapshotVolume, VolumeDetail};
use crate::core::refusal::Refusal;
use crate::core::stored_failures::lost_snapshot_failure;
use crate::core::tx::Tx;

/// Maximum number of snapshots per volume.
const MAX_SNAPSHOTS: usize = 32;

impl Tx {
    /// Asks the host of its volumes for a new snapshot.
    pub(crate) fn admit_new_snapshot(
        &mut self,
        object: &mut Object,
        spec: &SnapshotSpec,
    ) -> Result<(), Refusal> {
        let volumes = self.source_volumes(&object.urn, spec);
        let mut members = Vec::with_capacity(volumes.len());
        let (mut host, mut space) = (None, SpaceRequest::default());
        for volume in &volumes {
            let (size_gb, detail) = self.check_snapshot_source(Operation::TakeSnapshot, volume)?;
            host = detail.work.placement().map(|placement| placement.host.clone());
            if self.state.snapshots_of(&volume.urn).count() >= MAX_SNAPSHOTS {
                let why = message!(
                    "snapshot.limit",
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
                has_tpm: detail.has_tpm,
            });
        }
        let more_gb = space.gb();
        if let Some(host) = host
            && !self.has_space(&space, &host)?
        {
            return Err(Refusal::conflict(message!(
                "snapshot.no-capacity",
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
    pub(super) fn check_snapshot_source<'a>(
        &self,
        operation: Operation,
        volume: &'a Object,
    ) -> Result<(u32, &'a VolumeDetail), Refusal> {
        let urn = &volume.urn;
        let (crate::core::spec::Spec::BlockStorage(spec), Detail::Volume(detail)) =
            (&volume.spec, &volume.detail)
        else {
            return Err(Refusal::conflict(message!("volume.not-a-volume", "{urn} is not a volume")));
        };
        check_data_exists(urn, detail)?;
        if detail.work.placement().is_none() || !detail.work.is_provisioned() {
            return Err(Refusal::conflict(message!(
                "snapshot.volume-not-created",
                "{urn} has no data of its own yet: it is provisioned when an instance first uses it; try again when that \
                 instance is active"
            )).with_code(ErrorCode::NotProvisioned, []));
        }
        if detail.customer_key.as_ref().is_some_and(|key| key.secret.is_empty()) {
            return Err(Refusal::conflict(message!(
                "volume.locked",
                "{urn} has not received its encryption key; unlock it first"
            )));
        }
        if self.state.is_erased(volume) {
            return Err(Refusal::conflict(message!(
                "volume.erased",
                "{urn} cannot be read, because its workspace key has been destroyed; delete it"
            )));
        }
        self.state.check_conflicts(operation, volume)?;
        Ok((spec.size_gb, &**detail))
    }

    /// Writes a snapshot or backup, and starts a new host generation for each of its volumes.
    pub(crate) fn write_and_notify_host(&mut self, snapshot: Object) -> Arc<Object> {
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
    pub(crate) fn forget_snapshots_of(&mut self, volume: &Urn) {
        let snapshots: Vec<_> = self.state.snapshots_of(volume).map(|(object, _)| object.clone()).collect();
        let is_over = |one: &Arc<Object>| one.is_deleting() || one.urn.kind() == Kind::Backup;
        snapshots.iter().filter(|one| is_over(one)).for_each(|one| self.forget_member(&one.urn, volume));
    }

    /// Drops the volumes whose workspace key no longer exists from a deleted snapshot or backup. Their hosts cannot open them.
    pub(crate) fn forget_erased_members(&mut self, deleted: &Object) {
        for member in deleted.snapshot_volumes() {
            let keys =
                self.state.by_uid(member.uid).map(|volume| volume.workspace_keys()).unwrap_or_default();
            if keys.iter().any(|key| self.state.by_uid(*key).is_none()) {
                self.forget_member(&deleted.urn, &member.volume);
            }
        }
    }

    fn forget_member(&mut self, urn: &Urn, volume: &Urn) {
        let Some(mut object) = self.state.get(urn).map(|object| (**object).clone()) else { return };
        match &mut object.detail {
            Detail::Snapshot(detail) => {
                let of_it = detail.volumes.iter_mut().filter(|member| member.volume == *volume);
                of_it.for_each(|member| member.state = SnapshotState::Gone);
            }
            Detail::Backup(detail) => detail.kept.retain(|member| member.volume != *volume),
            _ => {}
        }
        self.write(object);
        self.finish_deletion(urn);
    }
}

#[cfg(test)]
mod tests;
