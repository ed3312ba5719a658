//! Hosts' reports on backup targets and buckets: the result of a probe, and backups that a restored control plane has forgotten.

use rempart_api::backup::BackupSpec;
use rempart_api::{Kind, Phase, Reference, Status, Urn};
use uuid::Uuid;

use super::backups_of;
use super::targets::{backup_collection, is_forgotten, workspace};
use crate::core::answer::{Answer, Outcome};
use crate::core::command::BackupEvent;
use crate::core::command::backups::{BackupRecord, FoundBackup, ProbedTarget};
use crate::core::object::{BackupDetail, BackupDisk, Detail, Layout, Object, SparseMap, TargetDetail};
use crate::core::refusal::Refusal;
use crate::core::spec::Spec;
use crate::core::tx::Tx;
use crate::core::version::ClusterVersion;

impl Tx {
    /// Schedules a probe of a target that is being saved.
    pub(crate) fn request_probe(&self, object: &mut Object) {
        if self.state.core.version >= ClusterVersion::WITH_BACKUP_GENERATIONS {
            object.detail = Detail::BackupTarget(Box::default());
        }
    }

    pub(super) fn observe_target(&mut self, target: &Object, event: &BackupEvent) -> Outcome {
        match event {
            BackupEvent::Probed(probe) if probe.version == target.resource_version => {
                self.record_probe(target, probe)
            }
            BackupEvent::Found(found) if is_forgotten(&self.state, found) => {
                self.recover_backup(target, found)?
            }
            _ => {}
        }
        Ok(Answer::Done)
    }

    fn record_probe(&mut self, target: &Object, probe: &ProbedTarget) {
        let earlier = if let Detail::BackupTarget(detail) = &target.detail { detail.unlisted } else { None };
        let detail = TargetDetail {
            probed: true,
            failure: probe.failure.clone(),
            unlisted: probe.unlisted.or(earlier),
        };
        let mut object = Object { detail: Detail::BackupTarget(Box::new(detail)), ..target.clone() };
        let phase = if probe.failure.is_some() { Phase::Error } else { Phase::Active };
        if object.status.state != phase && !object.is_deleting() {
            object.status.enter(phase, self.now);
        }
        if object != *target {
            self.write(object);
        }
    }

    /// Recreates the resource of a forgotten backup, unverified. It may exceed the quota because its data already exists, unless a
    /// tenant could have forged it.
    fn recover_backup(&mut self, target: &Object, found: &FoundBackup) -> Result<(), Refusal> {
        let unknown = || Refusal::conflict("the workspace or volume of this backup is unknown");
        let collection = backup_collection(workspace(&self.state, found.workspace).ok_or_else(unknown)?);
        self.check_parent(&collection)?;
        self.check_fresh(found.uid)?;
        let record = found.record.clone().or_else(|| self.reconstruct(&collection, found));
        let BackupRecord { urn, mut spec, mut detail } = record.ok_or_else(unknown)?;
        let bucket = (target.urn.kind() == Kind::BackupBucket).then(|| target.urn.clone());
        let in_workspace = |urn: &Urn| urn.sibling(Kind::Backup, "") == collection;
        if !in_workspace(&urn) || !bucket.as_ref().is_none_or(in_workspace) {
            return Err(unknown());
        }
        spec.bucket_ref = bucket.as_ref().map(Reference::to_urn);
        spec.target = bucket.is_none().then(|| target.urn.name().to_owned());
        for disk in detail.disks_mut() {
            (disk.base, disk.read_bytes, disk.last_full_read, disk.may_lack_changes) =
                (None, None, None, false);
            disk.size_gb = found.sizes_gb.get(&disk.volume_uid).copied().unwrap_or(disk.size_gb);
        }
        let detail = BackupDetail {
            taken_at: Some(found.taken_at),
            generation: found.generation,
            // The size of its increment is lost; it counts as the minimum.
            stored_bytes: Some(0),
            needs_scrub: true,
            others: detail.others,
            instance: detail.instance,
            settings: detail.settings,
            schedule_uid: detail.schedule_uid,
            instance_uid: detail.instance_uid,
            ..BackupDetail::new(detail.first, target.urn.name().into(), bucket)
        };
        let urn = collection.with_name(urn.name());
        let urn = if self.state.get(&urn).is_some() {
            collection.with_name(&unique_name(urn.name(), found.uid))
        } else {
            urn
        };
        if self.state.get(&urn).is_some() {
            return Err(Refusal::conflict(format!("{urn} already exists")));
        }
        let sums = if found.record.is_none() && detail.bucket.is_some() {
            self.state.sums_of_owners(&urn)
        } else {
            Vec::new()
        };
        let mut status = Status::default();
        status.enter(Phase::Active, self.now);
        self.write(Object {
            schema: Layout,
            urn,
            uid: found.uid,
            labels: SparseMap::default(),
            annotations: SparseMap::default(),
            extensions: SparseMap::default(),
            // Schedules order backups by this.
            created_at: found.taken_at.min(self.now),
            modified_at: self.now,
            deleted_at: None,
            resource_version: 1,
            changed_index: self.index,
            spec: spec.into(),
            status,
            detail: Detail::Backup(Box::new(detail)),
            overdue: None,
            owner: None,
            interval: None,
        });
        self.state.check_quotas(&sums)
    }

    /// Describes a backup of format 1, which has no record, from its volume or from another backup of that volume.
    fn reconstruct(&self, collection: &Urn, found: &FoundBackup) -> Option<BackupRecord> {
        let uid = *found.sizes_gb.keys().next()?;
        let of_volume = self.state.by_uid(uid).and_then(|volume| match (&volume.spec, &volume.detail) {
            (Spec::BlockStorage(spec), Detail::Volume(detail)) => {
                Some(BackupDisk::of(volume, spec, detail, self.state.core.version))
            }
            _ => None,
        });
        let mut disks = backups_of(&self.state, collection, &[uid]).flat_map(|(_, backup)| backup.disks());
        let disk = of_volume.or_else(|| disks.find(|disk| disk.volume_uid == uid).cloned())?;
        let spec = BackupSpec {
            block_storage_ref: Some(Reference::to_urn(&disk.volume)),
            instance_ref: None,
            quiesce: false,
            target: None,
            bucket_ref: None,
            schedule: None,
        };
        let urn = disk.volume.sibling(Kind::Backup, &unique_name(disk.volume.name(), found.uid));
        Some(BackupRecord { urn, spec, detail: BackupDetail::new(disk, "".into(), None) })
    }
}

/// Derives a free name for a recovered backup.
fn unique_name(name: &str, uid: Uuid) -> String {
    let name: String = name.chars().take(100).collect();
    format!("{}-recovered-{:08x}", name.trim_end_matches(['-', '.']), uid.as_u128() & 0xffff_ffff)
}
