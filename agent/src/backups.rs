//! Backups of this host's volumes: asks the leader what to do, does one thing at a time, and says what came of it.
//!
//! ```text
//!   Next ──> store   the snapshot in the volume's file ── qemu-nbd (read-only) ──> chunks ──> the vault of the volume
//!            check   reads what is stored, and compares it with its marks
//!            remove  deletes what no other backup has
//! ```
//!
//! The snapshot itself is taken and deleted like any other (`plan::snapshot`). Nothing is written down here: killed in the middle, the agent
//! is told to do the same again, and stores nothing twice.
//!
//! What never happens: a key or a credential reaches this host's disk; a backup is written to the disk that has the volumes, unless
//! operators said so.

pub(crate) mod export;
mod vaults;

use crate::disk::place::Place;
use crate::disk::{DiskError, volume};
use crate::durable;
use crate::identity::Controllers;
use crate::keys::Keys;
use crate::layout::DataDir;
use crate::stop::Stop;
use export::Export;
use ipnet::IpNet;
use rempart_proto::backup::v1 as wire;
use rempart_proto::backup::v1::backups_client::BackupsClient;
use rempart_proto::backup::v1::report_request::Event;
use rempart_vault::index::{Head, Machine, time_name};
use rempart_vault::{Output, VaultError};
use std::collections::BTreeMap;
use std::io;
use std::time::{Duration, Instant};
use tokio::runtime::Handle;
use tokio::time::timeout;
use uuid::Uuid;
use vaults::Trouble;

/// How long the leader may take to answer: it waits for something to do.
const ANSWER: Duration = Duration::from_secs(40);
/// Between attempts to reach it.
const PAUSE: Duration = Duration::from_secs(5);
/// How long chunks stay that no backup names: one that was broken off finds them.
const GRACE: Duration = Duration::from_secs(24 * 3600);

/// What backups and restores need. Cheap to clone.
#[derive(Clone)]
pub struct Backups {
    controllers: Controllers,
    data: DataDir,
    keys: Keys,
    stop: Stop,
    runtime: Handle,
    /// Bytes that are read of volumes each second at most.
    pace: u64,
    /// Where tenants' buckets may be, besides public addresses.
    bucket_networks: Vec<IpNet>,
}

impl Backups {
    /// Of the volumes in `data`, on the runtime this is called in.
    pub fn new(controllers: Controllers, data: DataDir, keys: Keys, mib_per_second: u32, stop: Stop) -> Self {
        Self {
            controllers,
            data,
            keys,
            stop,
            runtime: Handle::current(),
            pace: u64::from(mib_per_second) << 20,
            bucket_networks: Vec::new(),
        }
    }

    /// The same, which also reaches tenants' buckets in these networks.
    #[must_use]
    pub fn allowing(self, bucket_networks: Vec<IpNet>) -> Self {
        Self { bucket_networks, ..self }
    }

    /// Works until it is told to stop.
    pub async fn run(self) {
        tokio::join!(self.serve(false), self.serve(true));
    }

    /// Operators' targets, or tenants' buckets.
    async fn serve(&self, of_tenants: bool) {
        loop {
            let next = async {
                match self.next(of_tenants).await {
                    Ok(Some(task)) => {
                        // On a task of its own: whatever a bucket answers, a panic ends this backup and not those after it.
                        let this = self.clone();
                        if let Err(error) =
                            tokio::spawn(async move { this.work(task, of_tenants).await }).await
                        {
                            tracing::error!(%error, "work on a backup ended in a panic");
                            tokio::time::sleep(PAUSE).await;
                        }
                    }
                    Ok(None) => {}
                    Err(error) => {
                        tracing::debug!(error, "the leader says nothing about backups");
                        tokio::time::sleep(PAUSE).await;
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

    async fn next(&self, of_tenants: bool) -> Result<Option<wire::Task>, String> {
        let asked = async {
            let answer = self.client().await?.next(wire::NextRequest { of_tenants }).await;
            answer.map(|answer| answer.into_inner().task).map_err(|status| status.message().to_owned())
        };
        timeout(ANSWER, asked).await.map_err(|_| "no answer".to_owned())?
    }

    async fn work(&self, task: wire::Task, of_tenants: bool) {
        let (work, begun) = (task.work(), Instant::now());
        let name = match work {
            wire::Work::Store => "store",
            wire::Work::Check => "check",
            wire::Work::Remove => "remove",
            wire::Work::Unspecified => "unknown",
        };
        let working = async {
            match work {
                _ if task.disks.is_empty() => Err(Trouble::Invalid("the leader named no volume")),
                wire::Work::Store => self.store(&task, of_tenants).await,
                wire::Work::Check => self.check(&task).await,
                wire::Work::Remove => self.remove(&task).await,
                wire::Work::Unspecified => {
                    Err(Trouble::Invalid("this agent does not know what to do with it"))
                }
            }
        };
        let size_bytes = task.disks.iter().map(|disk| disk.size_bytes).sum();
        let done = vaults::in_time(of_tenants, size_bytes, working).await;
        let outcome = if done.is_ok() { "ok" } else { "failed" };
        metrics::counter!("rempart_agent_backup_tasks_total", "task" => name, "outcome" => outcome)
            .increment(1);
        metrics::histogram!("rempart_agent_backup_task_seconds", "task" => name)
            .record(begun.elapsed().as_secs_f64());
        let events = match done {
            Ok(events) => events,
            Err(trouble) => {
                tracing::warn!(backup = task.backup_uid, task = name, error = %trouble, "a backup is not looked after");
                vec![(task.backup_uid.clone(), Event::Failure(trouble.failure(of_tenants)))]
            }
        };
        for (backup_uid, event) in events {
            let report = wire::ReportRequest { backup_uid, event: Some(event) };
            let said = async {
                let answer = self.client().await?.report(report).await;
                answer.map(drop).map_err(|status| status.message().to_owned())
            };
            // What is not heard is done again, and then found done.
            if let Err(error) = timeout(ANSWER, said).await.unwrap_or_else(|_| Err("no answer".to_owned())) {
                tracing::warn!(error, "the leader does not hear what was done with a backup");
                tokio::time::sleep(PAUSE).await;
            }
        }
    }

    async fn store(&self, task: &wire::Task, of_tenants: bool) -> Result<Vec<(String, Event)>, Trouble> {
        let (snapshot, machine, mut new_bytes) = (vaults::uid(&task.backup_uid)?, machine(task)?, 0);
        for disk in &task.disks {
            let (vault, volume) = vaults::open(disk.vault.as_ref(), self).await?;
            let (file, socket) = (self.data.volume_file(volume), self.data.backup_socket(of_tenants));
            let key = self.keys.of(volume);
            let opened = tokio::task::spawn_blocking(move || {
                Export::open(Place { path: &file, key: key.as_ref() }, snapshot, &socket)
            })
            .await;
            let export = opened.map_err(|_| Trouble::Invalid("opening the volume ended in a panic"))?;
            let export = export.map_err(Trouble::Volume)?;
            let head = Head {
                volume,
                name: disk.name.clone(),
                taken_unix_ms: task.taken_unix_ms,
                size_bytes: disk.size_bytes,
                machine: machine.clone(),
            };
            let taken = vault.take(head, export, Some(self.pace)).await?;
            metrics::counter!("rempart_agent_backup_stored_bytes_total").increment(taken.new_bytes);
            tracing::info!(%volume, backup = %snapshot, new_bytes = taken.new_bytes, "backed up");
            new_bytes += taken.new_bytes;
        }
        Ok(vec![(task.backup_uid.clone(), Event::StoredBytes(new_bytes))])
    }

    /// Looks at all backups of its volumes: what they share is read once.
    async fn check(&self, task: &wire::Task) -> Result<Vec<(String, Event)>, Trouble> {
        let itself = wire::Sibling {
            backup_uid: task.backup_uid.clone(),
            taken_unix_ms: task.taken_unix_ms,
            partly: false,
        };
        let mut whole = BTreeMap::new();
        for disk in &task.disks {
            let (vault, volume) = vaults::open(disk.vault.as_ref(), self).await?;
            let all = disk.siblings.iter().chain([&itself]);
            let times: Vec<String> = all.clone().map(|one| time_name(one.taken_unix_ms)).collect();
            let checked = vault.check(&times).await?;
            if !checked.broken.is_empty() {
                tracing::error!(%volume, broken = ?checked.broken, "backups are damaged where they are stored");
            }
            for (backup, time) in all.zip(&times) {
                if checked.broken.contains_key(time) {
                    whole.insert(backup.backup_uid.clone(), false);
                } else if !backup.partly {
                    whole.entry(backup.backup_uid.clone()).or_insert(true);
                }
            }
        }
        Ok(whole.into_iter().map(|(uid, whole)| (uid, Event::Whole(whole))).collect())
    }

    async fn remove(&self, task: &wire::Task) -> Result<Vec<(String, Event)>, Trouble> {
        for disk in &task.disks {
            let (vault, _) = vaults::open(disk.vault.as_ref(), self).await?;
            vault.delete(&time_name(task.taken_unix_ms)).await?;
            // No later sweep would come for what is young now.
            if disk.last || vault.times().await?.is_empty() {
                vault.destroy().await?;
            } else {
                vault.sweep(GRACE).await?;
            }
        }
        Ok(vec![(task.backup_uid.clone(), Event::Removed(wire::Removed {}))])
    }

    /// Writes the disk of the backup that a volume starts from to a new qcow2 file of `size_bytes`. Blocks; not to be called on a
    /// thread of the runtime.
    pub fn restore(&self, volume: Uuid, place: Place<'_>, size_bytes: u64) -> Result<(), DiskError> {
        let path = place.path;
        let restoring = async {
            let request = wire::OpenRequest { volume_uid: volume.to_string() };
            let opened = async {
                let answer = self.client().await?.open(request).await;
                answer.map(tonic::Response::into_inner).map_err(|status| status.message().to_owned())
            };
            let opened = timeout(ANSWER, opened).await.unwrap_or_else(|_| Err("no answer".to_owned()));
            let mut opened = opened.map_err(Trouble::Controllers)?;
            if let Some(given) = self.keys.of_backup(volume) {
                opened.private_key = given;
            }
            let of_tenant = opened
                .vault
                .as_ref()
                .and_then(|vault| vault.place.as_ref())
                .is_some_and(|place| place.of_tenant);
            vaults::in_time(of_tenant, size_bytes, self.write(&opened, volume, place, size_bytes)).await
        };
        // On a thread of its own: what is written blocks it now and then.
        self.runtime.block_on(async {
            tokio::select! {
                restored = restoring => restored.map_err(|trouble| trouble.into_disk_error(path)),
                () = self.stop.wait() => Err(DiskError::RestoreFailed("the agent stops".to_owned())),
            }
        })
    }

    async fn write(
        &self,
        opened: &wire::OpenResponse,
        volume: Uuid,
        place: Place<'_>,
        size_bytes: u64,
    ) -> Result<(), Trouble> {
        let path = place.path;
        let archive = vaults::open_archive(opened, self).await?;
        let time = time_name(opened.taken_unix_ms);
        let missing = VaultError::Damaged { what: time.clone(), why: "it is missing" };
        let index = archive.vault().index(&time).await?.ok_or(missing)?;
        // Who has the key can write any index.
        if index.head.size_bytes > size_bytes {
            return Err(VaultError::Damaged { what: time, why: "it is larger than its volume" }.into());
        }
        if place.key.is_some() {
            // Through QEMU, which encrypts it on its way: nothing of it is on the disk in clear, not even for a while.
            volume::create(place, size_bytes, None).map_err(unwritten)?;
            let socket = durable::unfinished(&self.data.volume_file(volume).with_extension("nbd"));
            let mut output = Export::to_write(place, &socket).map_err(Trouble::Volume)?;
            archive.restore(&index, &mut output).await?;
            return output.finish().map_err(Trouble::Volume);
        }
        let size = index.head.size_bytes;
        let mut output = Output::create(path, rempart_vault::Format::Qcow2, size).map_err(Trouble::Volume)?;
        archive.restore(&index, &mut output).await?;
        output.finish().map_err(Trouble::Volume)?;
        volume::grow(path, size_bytes).map_err(unwritten)
    }
}

fn machine(task: &wire::Task) -> Result<Option<Machine>, Trouble> {
    let Some(wire::Machine { name, vcpus, memory_mib, uefi }) = task.machine.clone() else { return Ok(None) };
    let volumes = task.disks.iter().flat_map(|disk| &disk.vault).map(|vault| vaults::uid(&vault.volume_uid));
    Ok(Some(Machine { name, vcpus, memory_mib, uefi, volumes: volumes.collect::<Result<_, _>>()? }))
}

fn unwritten(error: DiskError) -> Trouble {
    Trouble::Volume(io::Error::other(error))
}
