//! A backup as hosts are told of it: its vaults, with their place and their keys.

use rempart_api::storage::BootMode;
use rempart_api::{Kind, Urn};
use rempart_model::{BackupDetail, BackupDisk, BackupTask, Detail, Object, Spec, State, backups_beside};
use rempart_proto::backup::v1 as wire;
use rempart_vault::key::Identity;
use rempart_vault::seal::{host_keys, volume_key};
use tonic::Status;
use uuid::Uuid;

use crate::pki::Sealer;

/// See the module.
pub(super) struct Described<'a> {
    state: &'a State,
    sealer: &'a Sealer,
    backup: &'a Object,
    detail: &'a BackupDetail,
    workspace: Uuid,
}

impl<'a> Described<'a> {
    pub(super) fn of(state: &'a State, sealer: &'a Sealer, backup: &'a Object) -> Result<Self, Status> {
        let Detail::Backup(detail) = &backup.detail else { return Err(internal("no backup")) };
        let workspace = Urn::in_tenant(Kind::Workspace, backup.urn.tenant(), backup.urn.workspace());
        let workspace = state.get(&workspace).ok_or_else(|| internal("a backup without a workspace"))?.uid;
        Ok(Self { state, sealer, backup, detail, workspace })
    }

    pub(super) fn task(&self, task: BackupTask) -> Result<wire::Task, Status> {
        let work = match task {
            BackupTask::Store => wire::Work::Store,
            BackupTask::Check => wire::Work::Check,
            BackupTask::Remove => wire::Work::Remove,
        };
        Ok(wire::Task {
            backup_uid: self.backup.uid.to_string(),
            work: work.into(),
            taken_unix_ms: taken(self.detail),
            disks: self.detail.disks().map(|disk| self.disk(disk)).collect::<Result<_, _>>()?,
            machine: self.detail.instance.as_ref().map(|instance| wire::Machine {
                name: instance.name.clone(),
                vcpus: instance.vcpus,
                memory_mib: instance.memory_mib,
                uefi: instance.boot == BootMode::Uefi,
            }),
        })
    }

    /// One of its volumes, with the private key unless its tenant holds that.
    pub(super) fn to_restore(&self, volume: Option<Uuid>) -> Result<wire::OpenResponse, Status> {
        let disk = self.detail.disk(volume);
        let private_key = match disk.customer_key {
            Some(_) => Vec::new(),
            None => volume_key(&self.owner(), disk.volume_uid).map_err(internal)?.bytes().to_vec(),
        };
        Ok(wire::OpenResponse {
            vault: Some(self.vault(disk)?),
            taken_unix_ms: taken(self.detail),
            private_key,
        })
    }

    fn disk(&self, disk: &BackupDisk) -> Result<wire::Disk, Status> {
        let shares_volume = |(other, detail): &(&Object, &BackupDetail)| {
            other.uid != self.backup.uid && detail.has(disk.volume_uid)
        };
        let others: Vec<_> = backups_beside(self.state, &self.backup.urn).filter(shares_volume).collect();
        let stored = others.iter().filter(|(other, detail)| {
            detail.place() == self.detail.place() && detail.stored_bytes.is_some() && !other.is_deleting()
        });
        let siblings = stored.map(|(other, detail)| wire::Sibling {
            backup_uid: other.uid.to_string(),
            taken_unix_ms: taken(detail),
            partly: !detail.disks().all(|disk| self.detail.has(disk.volume_uid)),
        });
        Ok(wire::Disk {
            vault: Some(self.vault(disk)?),
            size_bytes: u64::from(disk.size_gb) << 30,
            name: disk.volume.to_string(),
            siblings: siblings.collect(),
            // Of whichever target: two of them may name one place.
            last: others.is_empty(),
        })
    }

    fn vault(&self, disk: &BackupDisk) -> Result<wire::Vault, Status> {
        let keys = match &disk.customer_key {
            Some(kept) => {
                self.sealer.open_host_keys(kept).ok_or_else(|| internal("sealed by another root key"))?
            }
            None => host_keys(&self.owner(), disk.volume_uid).map_err(internal)?,
        };
        Ok(wire::Vault {
            place: Some(self.place()?),
            workspace_uid: self.workspace.to_string(),
            volume_uid: disk.volume_uid.to_string(),
            recipient: keys.recipient.0.to_vec(),
            secret: keys.secret.to_vec(),
        })
    }

    fn owner(&self) -> Identity {
        Identity::from_bytes(self.sealer.backup_key(self.workspace))
    }

    fn place(&self) -> Result<wire::Place, Status> {
        let target = self.state.get(&self.detail.place());
        let target = target.ok_or_else(|| Status::not_found("the backup target was deleted"))?;
        let clear = self.sealer.open(target).map_err(internal)?;
        let spec = match &clear.spec {
            Spec::BackupTarget(spec) => (**spec).clone(),
            Spec::BackupBucket(spec) => spec.target(),
            _ => return Err(internal("no backup target")),
        };
        Ok(wire::Place {
            place: spec.place,
            endpoint: spec.endpoint.unwrap_or_default(),
            region: spec.region.unwrap_or_default(),
            access_key_id: spec.access_key_id.unwrap_or_default(),
            secret_access_key: spec.secret_access_key.as_deref().unwrap_or_default().to_owned(),
            same_disk: spec.same_disk,
            of_tenant: self.detail.bucket.is_some(),
        })
    }
}

fn taken(detail: &BackupDetail) -> i64 {
    detail.taken_at.map_or(0, |at| at.unix_ms())
}

fn internal(why: impl ToString) -> Status {
    Status::internal(why.to_string())
}
