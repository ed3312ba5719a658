//! Describes a backup to hosts: its repositories, with their locations and keys.

use rempart_api::hardware::HardwareProfile;
use rempart_api::storage::BootMode;
use rempart_api::{Kind, Urn};
use rempart_backup_repository::key::Identity;
use rempart_backup_repository::seal::{host_keys, volume_key};
use rempart_model::{
    BackupDetail, BackupDisk, BackupGeneration, BackupRecord, BackupTask, Detail, Object, Spec, State,
    backups_of, base_of, inherited_verification, needs_scan, retention,
};
use rempart_proto::backup::v1 as wire;
use tonic::Status;
use uuid::Uuid;

use super::record;
use crate::backup::target::place_of;
use crate::pki::{Keyring, Sealer};

/// A backup with the context needed to describe it.
pub(super) struct BackupDescriptor<'a> {
    state: &'a State,
    keyring: &'a Keyring,
    backup: &'a Object,
    detail: &'a BackupDetail,
    workspace: Uuid,
}

impl<'a> BackupDescriptor<'a> {
    pub(super) fn of(state: &'a State, keyring: &'a Keyring, backup: &'a Object) -> Result<Self, Status> {
        let Detail::Backup(detail) = &backup.detail else { return Err(internal("not a backup")) };
        let workspace = Urn::in_tenant(Kind::Workspace, backup.urn.tenant(), backup.urn.workspace());
        let workspace = state.get(&workspace).ok_or_else(|| internal("the backup has no workspace"))?.uid;
        Ok(Self { state, keyring, backup, detail, workspace })
    }

    pub(super) fn task(&self, task: BackupTask) -> Result<wire::Task, Status> {
        let work = match task {
            BackupTask::Store => wire::Work::Store,
            BackupTask::Check => wire::Work::Check,
            BackupTask::Remove => wire::Work::Remove,
        };
        let (generation, record) = match task {
            BackupTask::Store => (self.detail.generation, self.record()?),
            _ => (self.detail.stored_generation(), String::new()),
        };
        let profile = self
            .detail
            .settings
            .as_ref()
            .map(|all| HardwareProfile::of(&all.metadata.extensions))
            .unwrap_or_default();
        Ok(wire::Task {
            backup_uid: self.backup.uid.to_string(),
            work: work.into(),
            taken_unix_ms: taken_at_unix_ms(self.detail),
            generation: generation.map(to_wire),
            record,
            increment_only: inherited_verification(self.state, self.detail).is_some(),
            disks: self.detail.disks().map(|disk| self.disk(disk, task)).collect::<Result<_, _>>()?,
            machine: self.detail.instance.as_ref().map(|instance| wire::Machine {
                name: instance.name.clone(),
                vcpus: instance.vcpus,
                memory_mib: instance.memory_mib,
                uefi: instance.boot == BootMode::Uefi,
                emulated_devices: profile.has_emulated_devices(),
                windows: profile.is_windows(),
            }),
        })
    }

    /// One of its volumes, with the private key unless its tenant holds that.
    pub(super) fn to_restore(&self, volume: Option<Uuid>) -> Result<wire::OpenResponse, Status> {
        let disk = self.detail.disk(volume);
        if disk.workspace_key.is_some_and(|key| !self.state.is_key_usable(key)) {
            return Err(key_unavailable());
        }
        let private_key = match disk.customer_key {
            Some(_) => Vec::new(),
            None => volume_key(&self.owner(disk)?, disk.volume_uid).map_err(internal)?.bytes().to_vec(),
        };
        Ok(wire::OpenResponse {
            vault: Some(self.repository(disk)?),
            taken_unix_ms: taken_at_unix_ms(self.detail),
            private_key,
            generation: self.detail.generation.map(to_wire),
        })
    }

    fn record(&self) -> Result<String, Status> {
        let Spec::Backup(spec) = &self.backup.spec else { return Err(internal("not a backup")) };
        let record = BackupRecord {
            urn: self.backup.urn.clone(),
            spec: (**spec).clone(),
            detail: self.detail.clone(),
        };
        record::seal(self.keyring.root(), self.workspace, &record).map_err(internal)
    }

    fn disk(&self, disk: &BackupDisk, task: BackupTask) -> Result<wire::Disk, Status> {
        let all = backups_of(self.state, &self.backup.urn, &[disk.volume_uid]);
        let others: Vec<_> = all.filter(|(other, _)| other.uid != self.backup.uid).collect();
        let stored = others.iter().filter(|(other, detail)| {
            let is_alike = detail.generation.is_some() == self.detail.stored_generation().is_some();
            is_alike
                && detail.target_urn() == self.detail.target_urn()
                && detail.stored_bytes.is_some()
                && !other.is_deleting()
        });
        let siblings = stored.map(|(other, detail)| wire::Sibling {
            backup_uid: other.uid.to_string(),
            taken_unix_ms: taken_at_unix_ms(detail),
            partly: !detail.disks().all(|disk| self.detail.contains_volume(disk.volume_uid)),
            generation: detail.generation.map(to_wire),
        });
        let has_garbage = !self.detail.abandoned.is_empty() && task != BackupTask::Check
            || self.detail.generation.is_some() && task == BackupTask::Remove;
        let retention = has_garbage.then(|| {
            let classes = retention(self.state, &self.backup.urn, self.detail, disk.volume_uid);
            let [live, protected, doomed] = [classes.live, classes.protected, classes.garbage]
                .map(|all| all.into_iter().map(to_wire).collect());
            wire::Retention { live, protected, doomed, horizon_unix_ms: classes.horizon.unix_ms() }
        });
        Ok(wire::Disk {
            vault: Some(self.repository(disk)?),
            size_bytes: u64::from(disk.size_gb) << 30,
            name: disk.volume.to_string(),
            siblings: siblings.collect(),
            // Counts backups on all targets, since two targets may name the same location. A restored cluster may not know every
            // backup.
            last: others.is_empty() && self.state.core().restored.is_none(),
            base: base_of(self.state, disk).and_then(|base| base.generation).map(to_wire),
            retention,
        })
    }

    fn repository(&self, disk: &BackupDisk) -> Result<wire::Vault, Status> {
        let target = self.state.get(&self.detail.target_urn());
        let target = target.ok_or_else(|| Status::not_found("the backup target was deleted"))?;
        let vault = wire::Vault {
            place: Some(place_of(self.state, self.keyring.root(), target)?),
            workspace_uid: self.workspace.to_string(),
            volume_uid: disk.volume_uid.to_string(),
            key_destroyed: disk.workspace_key.is_some_and(|key| self.state.by_uid(key).is_none()),
            ..wire::Vault::default()
        };
        let keys = match &disk.customer_key {
            _ if vault.key_destroyed => return Ok(vault),
            Some(customer_key) => self
                .keyring
                .root()
                .open_host_keys(customer_key)
                .ok_or_else(|| internal("encrypted with another root key"))?,
            None => host_keys(&self.owner(disk)?, disk.volume_uid).map_err(internal)?,
        };
        Ok(wire::Vault { recipient: keys.recipient.0.to_vec(), secret: keys.secret.to_vec(), ..vault })
    }

    fn owner(&self, disk: &BackupDisk) -> Result<Identity, Status> {
        match disk.workspace_key {
            Some(key) => self.keyring.identity(key).ok_or_else(key_unavailable),
            None => Ok(Identity::from_bytes(self.keyring.root().backup_key(self.workspace))),
        }
    }
}

/// Returns whether the workspace keys allow a task. A removal reads no data, so it is possible before and after a destruction.
pub(super) fn has_keys(
    state: &State,
    keyring: &Keyring,
    backup: &BackupDetail,
    task: Option<BackupTask>,
) -> bool {
    backup.disks().filter_map(|disk| disk.workspace_key).all(|key| match task {
        Some(BackupTask::Remove) => keyring.identity(key).is_some() || state.by_uid(key).is_none(),
        _ => keyring.identity(key).is_some() && state.is_key_usable(key),
    })
}

fn key_unavailable() -> Status {
    Status::unavailable("the workspace key of the backup is not available")
}

/// Describes the probe of a target or bucket.
pub(super) fn probe(state: &State, sealer: &Sealer, target: &Object) -> Result<wire::Probe, Status> {
    let workspace = target.urn.parent().and_then(|workspace| state.get(&workspace));
    Ok(wire::Probe {
        target_uid: target.uid.to_string(),
        version: target.resource_version,
        place: Some(place_of(state, sealer, target)?),
        scan: needs_scan(state, target),
        workspace_uid: workspace.map(|workspace| workspace.uid.to_string()).unwrap_or_default(),
    })
}

fn to_wire(generation: BackupGeneration) -> wire::Generation {
    wire::Generation {
        started_unix_ms: generation.started_at.unix_ms(),
        backup_uid: generation.backup.to_string(),
    }
}

fn taken_at_unix_ms(detail: &BackupDetail) -> i64 {
    detail.taken_at.map_or(0, |at| at.unix_ms())
}

fn internal(why: impl ToString) -> Status {
    Status::internal(why.to_string())
}
