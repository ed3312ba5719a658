//! Backs up this host's volumes: polls the leader for tasks, runs them one at a time, and reports the results.
//!
//! ```text
//!   Next ──> store   a snapshot ── qemu-nbd (read-only) ──> chunks ──> the repository of the volume
//!            check   reads the new chunks, or all of them, and compares them with their marks
//!            remove  deletes chunks that no other backup references
//!            probe   tests a target, and scans it after a restore of the control plane
//! ```
//!
//! The snapshot itself is taken and deleted like any other (`plan::snapshot`). This module persists no state: if the agent is killed
//! during a task, the leader assigns the task again, and no data is stored twice.
//!
//! Invariants: keys and credentials never reach this host's disk; a backup is never written to the disk that holds the volumes,
//! unless an operator allowed it.

mod full_reads;
mod probe;
mod relay;
mod repositories;
mod tasks;

use crate::desired::Object;
use crate::disk::DiskError;
use crate::disk::driver::RestoreDestination;
use crate::disk::nbd::NbdWriter;
use crate::disk::restore::{BackupSource, RestoredFirmware};
use crate::disk::volumes::Volumes;
use crate::durable;
use crate::identity::Controllers;
use crate::ledger::SharedLedger;
use crate::stop::StopSignal;
use ipnet::IpNet;
use rempart_backup_repository::{BackupId, DiskImageWriter, RepositoryError};
use rempart_proto::backup::v1 as wire;
use rempart_proto::backup::v1::backups_client::BackupsClient;
use rempart_proto::backup::v1::report_request::Event;
use repositories::BackupError;
use std::time::{Duration, Instant};
use tokio::runtime::Handle;
use tokio::time::timeout;
use tonic::{Code, Status};
use uuid::Uuid;

/// Timeout for calls to the leader, which long-polls for work.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(40);
/// Delay between attempts to reach the leader.
const RETRY_DELAY: Duration = Duration::from_secs(5);
/// Interval at which a backup checks whether its volume is leaving. It is far shorter than a migration and a second backup.
const MIGRATION_POLL: Duration = Duration::from_millis(100);

/// Waits until a migration holds a volume of `task`. This host must then stop storing it: the new host stores the same backup, and
/// afterwards deletes its snapshot, which this host could still be reading in a shared storage pool.
async fn until_migrating(task: &wire::Task, ledger: &SharedLedger) {
    let volumes = task.disks.iter().filter_map(|disk| disk.vault.as_ref()?.volume_uid.parse().ok());
    let volumes: Vec<Object> = volumes.map(Object::Volume).collect();
    loop {
        // The ledger's lock may be held during a write to disk.
        let ledger = ledger.clone();
        let snapshot = tokio::task::spawn_blocking(move || ledger.lock().snapshot()).await;
        if snapshot.is_ok_and(|ledger| volumes.iter().any(|volume| ledger.is_held(*volume))) {
            return;
        }
        tokio::time::sleep(MIGRATION_POLL).await;
    }
}

/// Shared context for backups and restores. Cheap to clone.
#[derive(Clone)]
pub struct Backups {
    controllers: Controllers,
    volumes: Volumes,
    stop: StopSignal,
    runtime: Handle,
    /// Rate limit for reading volumes, in bytes per second.
    rate_limit: u64,
    /// Days between the backups that read a whole volume.
    full_read_days: u16,
    /// Networks in which tenants' buckets are allowed, in addition to public addresses.
    bucket_networks: Vec<IpNet>,
}

impl Backups {
    /// Creates the context for `volumes`, on the current Tokio runtime.
    pub fn new(
        controllers: Controllers,
        volumes: Volumes,
        mib_per_second: u32,
        full_read_days: u16,
        stop: StopSignal,
    ) -> Self {
        Self {
            controllers,
            volumes,
            stop,
            runtime: Handle::current(),
            rate_limit: u64::from(mib_per_second) << 20,
            full_read_days,
            bucket_networks: Vec::new(),
        }
    }

    /// Additionally allows tenants' buckets in these networks.
    #[must_use]
    pub fn allowing(self, bucket_networks: Vec<IpNet>) -> Self {
        Self { bucket_networks, ..self }
    }

    /// Runs backup tasks until shutdown.
    pub async fn run(self, ledger: SharedLedger) {
        // An alert sees the first increase only if the counter was exported before.
        metrics::counter!("rempart_agent_backup_untracked_chunks_total").increment(0);
        let relaying = async {
            tokio::select! {
                () = Box::pin(self.relay_forever()) => {}
                () = self.stop.wait() => {}
            }
        };
        tokio::join!(self.serve(&ledger, false), self.serve(&ledger, true), relaying);
    }

    /// Serves the tasks for either operators' targets or tenants' buckets.
    async fn serve(&self, ledger: &SharedLedger, of_tenants: bool) {
        loop {
            let next = async {
                match self.next(of_tenants).await {
                    Ok(wire::NextResponse { task, probe }) => {
                        // Spawned so that a panic, whatever a bucket responds, ends only this backup and not later ones.
                        let (this, ledger) = (self.clone(), ledger.clone());
                        let working = async move {
                            match (task, probe) {
                                (Some(task), _) => Box::pin(this.work(task, &ledger, of_tenants)).await,
                                (None, Some(probe)) => Box::pin(this.probe(probe, of_tenants)).await,
                                (None, None) => {}
                            }
                        };
                        if let Err(error) = tokio::spawn(working).await {
                            tracing::error!(%error, "a backup task panicked");
                            tokio::time::sleep(RETRY_DELAY).await;
                        }
                    }
                    Err(error) => {
                        tracing::debug!(error, "failed to get backup tasks from the leader");
                        tokio::time::sleep(RETRY_DELAY).await;
                    }
                }
            };
            tokio::select! {
                () = next => {}
                () = self.stop.wait() => return,
            }
        }
    }

    async fn client(&self) -> Result<BackupsClient<crate::identity::Connection>, String> {
        self.controllers.leader().await.map(BackupsClient::new).map_err(|error| error.to_string())
    }

    async fn next(&self, of_tenants: bool) -> Result<wire::NextResponse, String> {
        let call = async {
            let answer =
                self.client().await?.next(wire::NextRequest { of_tenants, knows_generations: true }).await;
            answer.map(tonic::Response::into_inner).map_err(|status| status.message().to_owned())
        };
        timeout(REQUEST_TIMEOUT, call).await.map_err(|_| "no response".to_owned())?
    }

    async fn work(&self, task: wire::Task, ledger: &SharedLedger, of_tenants: bool) {
        let (work, start) = (task.work(), Instant::now());
        let name = match work {
            wire::Work::Store => "store",
            wire::Work::Check => "check",
            wire::Work::Remove => "remove",
            wire::Work::Unspecified => "unknown",
        };
        let working = async {
            match work {
                _ if task.disks.is_empty() => Err(BackupError::Invalid("the leader specified no volume")),
                wire::Work::Store => self.store(&task, of_tenants).await,
                wire::Work::Check => self.check(&task).await,
                wire::Work::Remove => self.remove(&task).await,
                wire::Work::Unspecified => Err(BackupError::Invalid("this agent does not support the task")),
            }
        };
        let size_bytes = task.disks.iter().map(|disk| disk.size_bytes).sum();
        let done = tokio::select! {
            biased;
            () = until_migrating(&task, ledger), if work == wire::Work::Store => None,
            done = repositories::with_timeout(of_tenants, size_bytes, working) => Some(done),
        };
        let Some(done) = done else {
            tracing::info!(backup = task.backup_uid, "a backup starts again after its volume's migration");
            return tokio::time::sleep(RETRY_DELAY).await;
        };
        let outcome = if done.is_ok() { "ok" } else { "failed" };
        metrics::counter!("rempart_agent_backup_tasks_total", "task" => name, "outcome" => outcome)
            .increment(1);
        metrics::histogram!("rempart_agent_backup_task_seconds", "task" => name)
            .record(start.elapsed().as_secs_f64());
        let events = match done {
            Ok(events) => events,
            Err(trouble) => {
                tracing::warn!(backup = task.backup_uid, task = name, error = %trouble, "a backup task failed");
                vec![(task.backup_uid.clone(), Event::Failure(trouble.failure(of_tenants)))]
            }
        };
        for (backup_uid, event) in events {
            if !self.report_or_pause(backup_uid, event).await {
                break;
            }
        }
    }

    async fn report(&self, backup_uid: String, event: Event) -> Result<(), Status> {
        let report = wire::ReportRequest { backup_uid, event: Some(event) };
        let sent = async { self.client().await.map_err(Status::unavailable)?.report(report).await.map(drop) };
        timeout(REQUEST_TIMEOUT, sent).await.unwrap_or_else(|_| Err(Status::unavailable("no response")))
    }

    /// Sends a report and returns false if it was lost. The leader then reassigns the task, which finds its work already done.
    async fn report_or_pause(&self, uid: String, event: Event) -> bool {
        let Err(status) = self.report(uid, event).await else { return true };
        tracing::warn!(error = status.message(), "the leader did not accept a backup report");
        // A sibling backup may be assigned to another host.
        if status.code() == Code::PermissionDenied {
            return true;
        }
        tokio::time::sleep(RETRY_DELAY).await;
        false
    }

    async fn write(
        &self,
        opened: &wire::OpenResponse,
        volume: Uuid,
        target: RestoreDestination<'_>,
        size_bytes: u64,
    ) -> Result<RestoredFirmware, BackupError> {
        let archive = repositories::open_archive(opened, self).await?;
        let id = BackupId::new(repositories::generation(opened.generation.as_ref())?, opened.taken_unix_ms);
        let missing = RepositoryError::Damaged { path: id.path(), why: "it is missing" };
        let index = archive.repository().index(&id).await?.ok_or(missing)?;
        // Anyone who holds the key can forge an index.
        if index.head.size_bytes > size_bytes {
            return Err(
                RepositoryError::Damaged { path: id.path(), why: "it is larger than its volume" }.into()
            );
        }
        let firmware = RestoredFirmware {
            uefi_variables: archive.uefi_variables(&index).await?,
            tpm_state: archive.tpm_state(&index)?,
        };
        let size = index.head.size_bytes;
        match target {
            RestoreDestination::NewFile(path) => {
                let mut output =
                    DiskImageWriter::create(path, rempart_backup_repository::Format::Qcow2, size)
                        .map_err(BackupError::Volume)?;
                archive.restore(&index, &mut output).await?;
                output.finish().map_err(BackupError::Volume)?;
            }
            RestoreDestination::Disk(image) => {
                let socket =
                    durable::unfinished(&self.volumes.data.volume_file(volume).with_extension("nbd"));
                let mut output = NbdWriter::open(image, &socket).map_err(BackupError::Volume)?;
                archive.restore(&index, &mut output).await?;
                output.finish().map_err(BackupError::Volume)?;
            }
        }
        Ok(firmware)
    }
}

impl BackupSource for Backups {
    fn restore(
        &self,
        volume: Uuid,
        target: RestoreDestination<'_>,
        size_bytes: u64,
    ) -> Result<RestoredFirmware, DiskError> {
        let path = &self.volumes.data.volume_file(volume);
        let restoring = async {
            let request = wire::OpenRequest { volume_uid: volume.to_string(), knows_generations: true };
            let opened = async {
                let answer = self.client().await?.open(request).await;
                answer.map(tonic::Response::into_inner).map_err(|status| status.message().to_owned())
            };
            let opened =
                timeout(REQUEST_TIMEOUT, opened).await.unwrap_or_else(|_| Err("no response".to_owned()));
            let mut opened = opened.map_err(BackupError::Controllers)?;
            if let Some(private_key) = self.volumes.keys.of_backup(volume) {
                opened.private_key = private_key;
            }
            let of_tenant = opened
                .vault
                .as_ref()
                .and_then(|repository| repository.place.as_ref())
                .is_some_and(|location| location.of_tenant);
            repositories::with_timeout(of_tenant, size_bytes, self.write(&opened, volume, target, size_bytes))
                .await
        };
        // Runs on its own thread, because the writes block.
        self.runtime.block_on(async {
            tokio::select! {
                restored = restoring => restored.map_err(|error| error.into_disk_error(path)),
                () = self.stop.wait() => Err(DiskError::RestoreFailed("the agent is shutting down".to_owned())),
            }
        })
    }
}
