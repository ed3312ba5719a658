//! The three tasks on a backup: store, check and remove. Each returns the events to report, by the uid of their backup.

use super::repositories::{self, BackupError};
use super::{Backups, full_reads};
use crate::disk::driver::VolumeDriver;
use crate::disk::snapshot_reader::SnapshotReader;
use rempart_backup_repository::index::{IndexHeader, InstanceConfig};
use rempart_backup_repository::{BackupId, BackupOutcome, GcOutcome, Lineage, SourceDisk as _};
use rempart_proto::backup::v1 as wire;
use rempart_proto::backup::v1::report_request::Event;
use std::collections::BTreeMap;
use std::io;
use std::time::Duration;
use uuid::Uuid;

/// How long unreferenced chunks of format 1 stay, for an interrupted backup to resume with.
const GRACE: Duration = Duration::from_secs(24 * 3600);

type Events = Vec<(String, Event)>;

impl Backups {
    pub(super) async fn store(&self, task: &wire::Task, of_tenants: bool) -> Result<Events, BackupError> {
        let (snapshot, instance) = (repositories::uid(&task.backup_uid)?, instance_config(task)?);
        let generation = repositories::generation(task.generation.as_ref())?;
        let mut stored = wire::StoredGeneration { generation: task.generation.clone(), ..Default::default() };
        for disk in &task.disks {
            let (repository, volume) = repositories::open(disk.vault.as_ref(), self).await?;
            // Abandoned attempts take space that this one may need.
            if let Some(retention) = &disk.retention
                && let Err(error) = repository.collect(&repositories::retention(retention)?).await
            {
                tracing::warn!(%volume, %error, "an abandoned attempt stays until the next garbage collection");
            }
            let base = repositories::generation(disk.base.as_ref())?;
            let socket = self.volumes.data.backup_socket(of_tenants);
            let lineage = generation.map(|generation| Lineage { generation, base });
            let verifies_tracking =
                lineage.is_some_and(|lineage| full_reads::is_due(lineage, volume, self.full_read_days));
            let volumes = self.volumes.clone();
            let open = move |driver| {
                let tpm = volumes.tpms().in_snapshot(volume, snapshot).map_err(io::Error::other)?;
                let reader = SnapshotReader::for_backup(driver, snapshot, &socket, base, verifies_tracking)?;
                Ok(reader.with_tpm_state(tpm.and_then(|tpm| tpm.file())))
            };
            let source = self.with_driver(volume, open).await?;
            let (size_bytes, has_tpm) = (source.size_bytes, source.tpm_state().is_some());
            // Without a generation, a new size cannot be reported, and the controllers would restore to a volume that is too small.
            if generation.is_none() && size_bytes > disk.size_bytes {
                return Err(BackupError::VolumeGrew);
            }
            let head = IndexHeader {
                volume,
                name: disk.name.clone(),
                taken_unix_ms: task.taken_unix_ms,
                size_bytes,
                machine: instance.clone(),
                has_uefi_variables: false,
                tpm_state: None,
                recipient: None,
                record: generation.map(|_| task.record.clone()),
            };
            let stats = repository.take(head, lineage, source, Some(self.rate_limit)).await?;
            if stats.untracked_chunks > 0 {
                self.with_driver(volume, |driver| driver.forget_changes().map_err(io::Error::other)).await?;
            }
            if let Some(generation) = generation {
                self.with_driver(volume, move |driver| {
                    driver.record_backup(snapshot, generation).map_err(io::Error::other)
                })
                .await?;
            }
            record_outcome(volume, snapshot, &stats);
            stored.reads.push(wire::DiskRead {
                bytes: stats.read_bytes,
                found_untracked_changes: stats.untracked_chunks > 0,
                has_tpm,
            });
            stored.new_bytes += stats.new_bytes;
            stored.sizes_bytes.push(size_bytes);
            stored.found_damage |= stats.found_damage;
        }
        let event = match generation {
            Some(_) => Event::StoredGeneration(stored),
            None => Event::StoredBytes(stored.new_bytes),
        };
        Ok(vec![(task.backup_uid.clone(), event)])
    }

    /// Runs blocking `work` with a volume's driver.
    async fn with_driver<T: Send + 'static>(
        &self,
        volume: Uuid,
        work: impl FnOnce(Box<dyn VolumeDriver>) -> io::Result<T> + Send + 'static,
    ) -> Result<T, BackupError> {
        let volumes = self.volumes.clone();
        let done =
            tokio::task::spawn_blocking(move || work(volumes.driver(volume).map_err(io::Error::other)?));
        done.await
            .map_err(|_| BackupError::Invalid("accessing the volume panicked"))?
            .map_err(BackupError::Volume)
    }

    /// Reads only the new chunks where that suffices and they are intact, and otherwise all backups of the volumes.
    pub(super) async fn check(&self, task: &wire::Task) -> Result<Events, BackupError> {
        if let Some(generation) =
            repositories::generation(task.generation.as_ref())?.filter(|_| task.increment_only)
        {
            let mut is_intact = true;
            for disk in &task.disks {
                let (repository, _) = repositories::open(disk.vault.as_ref(), self).await?;
                is_intact = is_intact && repository.check_increment(generation).await?;
            }
            if is_intact {
                return Ok(vec![(task.backup_uid.clone(), Event::IncrementIntact(wire::IncrementIntact {}))]);
            }
        }
        self.scrub(task).await
    }

    /// Reads all backups of the task's volumes, and shared chunks once.
    async fn scrub(&self, task: &wire::Task) -> Result<Events, BackupError> {
        let itself = wire::Sibling {
            backup_uid: task.backup_uid.clone(),
            taken_unix_ms: task.taken_unix_ms,
            partly: false,
            generation: task.generation.clone(),
        };
        let mut intact = BTreeMap::new();
        for disk in &task.disks {
            let (repository, volume) = repositories::open(disk.vault.as_ref(), self).await?;
            let all: Vec<_> = disk.siblings.iter().chain([&itself]).collect();
            let ids = all.iter().copied().map(id).collect::<Result<Vec<_>, _>>()?;
            let broken = repository.check(&ids).await?;
            if !broken.is_empty() {
                tracing::error!(%volume, ?broken, "stored backups are damaged");
            }
            for (backup, id) in all.into_iter().zip(&ids) {
                if broken.contains(id) {
                    intact.insert(backup.backup_uid.clone(), false);
                } else if !backup.partly {
                    intact.entry(backup.backup_uid.clone()).or_insert(true);
                }
            }
        }
        // The task's own result goes last: if a report is lost, the task is repeated.
        let mut intact = Vec::from_iter(intact);
        intact.sort_by_key(|(uid, _)| *uid == task.backup_uid);
        Ok(intact.into_iter().map(|(uid, intact)| (uid, Event::Whole(intact))).collect())
    }

    pub(super) async fn remove(&self, task: &wire::Task) -> Result<Events, BackupError> {
        for disk in &task.disks {
            let (repository, volume) = repositories::open(disk.vault.as_ref(), self).await?;
            let mut outcomes = Vec::new();
            if let Some(retention) = &disk.retention {
                outcomes.push(repository.collect(&repositories::retention(retention)?).await?);
            }
            if task.generation.is_none() {
                let live = disk.siblings.iter().map(id).collect::<Result<Vec<_>, _>>()?;
                outcomes.push(
                    repository
                        .collect_format_1(&BackupId::new(None, task.taken_unix_ms), &live, GRACE)
                        .await?,
                );
            }
            if outcomes.contains(&GcOutcome::Postponed) {
                tracing::warn!(%volume, "keeping unused chunks, because the index of another backup is missing or damaged");
            }
        }
        Ok(vec![(task.backup_uid.clone(), Event::Removed(wire::Removed {}))])
    }
}

/// Adds a stored disk to the log and the metrics.
fn record_outcome(volume: Uuid, backup: Uuid, outcome: &BackupOutcome) {
    let BackupOutcome { new_bytes, read_bytes, untracked_chunks, .. } = *outcome;
    metrics::counter!("rempart_agent_backup_stored_bytes_total").increment(new_bytes);
    metrics::counter!("rempart_agent_backup_read_bytes_total").increment(read_bytes.unwrap_or(0));
    metrics::counter!("rempart_agent_backup_untracked_chunks_total").increment(untracked_chunks);
    tracing::info!(%volume, %backup, new_bytes, read_bytes, "backup completed");
    if untracked_chunks > 0 {
        tracing::error!(%volume, %backup, untracked_chunks, "a full read found untracked changes; earlier backups may lack them");
    }
}

fn id(backup: &wire::Sibling) -> Result<BackupId, BackupError> {
    Ok(BackupId::new(repositories::generation(backup.generation.as_ref())?, backup.taken_unix_ms))
}

fn instance_config(task: &wire::Task) -> Result<Option<InstanceConfig>, BackupError> {
    let Some(wire::Machine { name, vcpus, memory_mib, uefi, emulated_devices, windows }) =
        task.machine.clone()
    else {
        return Ok(None);
    };
    let volumes = task
        .disks
        .iter()
        .flat_map(|disk| &disk.vault)
        .map(|repository| repositories::uid(&repository.volume_uid));
    Ok(Some(InstanceConfig {
        name,
        vcpus,
        memory_mib,
        uefi,
        emulated_devices,
        windows,
        volumes: volumes.collect::<Result<_, _>>()?,
    }))
}
