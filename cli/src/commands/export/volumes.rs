//! Exports the disks of an instance, or an unattached volume, from a temporary snapshot.
//!
//! Invariants: only an unfinished export is resumed, so a successful one has no stale disk; the disks of an earlier export are replaced
//! together, once all their successors are complete.

use std::fs;
use std::path::PathBuf;
use std::time::Duration;

use rempart_api::snapshot::EXPORT_OF;
use rempart_api::{ErrorCode, Kind, Reference, Urn};
use serde_json::json;
use sha2::{Digest as _, Sha256};

use super::manifest::Disk;
use super::{Exporter, Resources, disk, tpm};
use crate::commands::image::sha256;
use crate::commands::resources::request_deletion;
use crate::plumbing::failure::{Exit, Failure, Result};
use crate::plumbing::kinds::full_name;
use crate::plumbing::quantity::bytes;
use crate::plumbing::wait::{self, Goal, WaitOptions};

/// Maximum wait for the previous instance's snapshot to be deleted before the next one is taken.
const DELETE_TIMEOUT: Duration = Duration::from_secs(10 * 60);

impl Exporter<'_> {
    /// Exports the disks of an instance, or an unattached volume, from a single point in time. Returns whether it downloaded them.
    pub(super) async fn disks(
        &mut self,
        source: &Urn,
        volumes: &[Urn],
        resources: &Resources<'_>,
    ) -> Result<bool> {
        let earlier = self.earlier_disks(volumes);
        let intact = self.resumable_disks(&earlier).await?;
        if intact.len() == volumes.len() && intact.iter().all(|disk| disk.taken_at == intact[0].taken_at) {
            let note = |disk: &Disk| format!("{}: already exported at {}.", disk.file, disk.taken_at);
            intact.iter().for_each(|disk| self.session.screen.note(&note(disk)));
            self.manifest.disks.add_all(&intact);
            return Ok(false);
        }
        let (snapshot, taken_at) = match self.take_snapshot(source).await {
            Ok(taken) => taken,
            Err(failure) if failure.exit == Exit::Refused => {
                self.hold(None);
                if source.kind() == Kind::BlockStorage && failure.code == Some(ErrorCode::NotProvisioned) {
                    return self.unused_volume(source, resources).await.map(|()| true);
                }
                self.refuse(source, failure);
                self.manifest.disks.add_all(&earlier);
                return Ok(false);
            }
            Err(failure) => return Err(failure),
        };
        let current = Vec::from_iter(intact.into_iter().filter(|disk| disk.taken_at == taken_at));
        self.manifest.disks.add_all(&current);
        let is_missing = |volume: &&Urn| current.iter().all(|disk| disk.volume != volume.name());
        let missing = Vec::from_iter(volumes.iter().filter(is_missing));
        let replaces_disks = earlier.len() > current.len();
        for together in missing.chunks(if replaces_disks { volumes.len() } else { 1 }) {
            self.download_disks(&snapshot, &taken_at, together, resources).await?;
        }
        request_deletion(self.session, &snapshot).await?;
        self.hold(None);
        self.deleting = Some(snapshot);
        Ok(true)
    }

    /// Downloads the disks of `volumes`, and gives them their names once all are complete.
    async fn download_disks(
        &mut self,
        snapshot: &Urn,
        taken_at: &str,
        volumes: &[&Urn],
        resources: &Resources<'_>,
    ) -> Result<()> {
        let mut complete: Vec<(PathBuf, Disk)> = Vec::new();
        for volume in volumes {
            let file = format!("{}/disks/{}.qcow2", volume.workspace(), volume.name());
            let staged = self.directory.join(format!("{file}.new"));
            let fetched = disk::fetch(self.session, snapshot, volume, &staged).await?;
            self.session.screen.note(&format!("{file}: {}.", bytes(fetched.size_bytes)));
            let disk = Disk {
                workspace: volume.workspace().to_owned(),
                volume: volume.name().to_owned(),
                file,
                sha256: fetched.sha256,
                size_bytes: fetched.size_bytes,
                taken_at: taken_at.to_owned(),
                boot: self.boot(volume, resources).await?,
                serial: fetched.serial,
                tpm: None,
                lacks_tpm: false,
                is_resumable: true,
            };
            complete.push((staged, disk));
        }
        for (volume, (_, disk)) in volumes.iter().zip(&mut complete) {
            disk.tpm = self.export_tpm(snapshot, volume, resources).await?;
            disk.lacks_tpm = disk.tpm.is_none() && tpm::has_tpm(volume, resources);
        }
        for (staged, disk) in complete {
            let to = self.directory.join(&disk.file);
            fs::rename(&staged, &to).map_err(|error| Failure::file("write", &to, &error))?;
            self.manifest.disks.add(disk);
        }
        self.keep()
    }

    /// Records that the server refused to provide the data of an instance or volume.
    pub(super) fn refuse(&mut self, source: &Urn, failure: Failure) {
        self.session.screen.note(&format!("warning: {}", failure.text));
        self.manifest.record_missing(format!("disk of {}", full_name(source)), failure.text);
        self.refused += 1;
    }

    fn hold(&self, snapshot: Option<Urn>) {
        *self.snapshot.lock() = snapshot;
    }

    fn earlier_disks(&self, volumes: &[Urn]) -> Vec<Disk> {
        let earlier = |volume: &Urn| self.previous.as_ref()?.disk(volume.workspace(), volume.name()).cloned();
        volumes.iter().filter_map(earlier).collect()
    }

    /// Returns those of the `earlier` disks that an interrupted run downloaded, and that are still intact.
    async fn resumable_disks(&self, earlier: &[Disk]) -> Result<Vec<Disk>> {
        let Some(before) = &self.previous else { return Ok(Vec::new()) };
        let mut intact = Vec::new();
        for disk in earlier.iter().filter(|disk| disk.is_resumable) {
            let path = self.directory.join(&disk.file);
            if path.exists() && self.has_intact_tpm(disk, before) {
                let label = format!("checking {}", disk.file);
                let digest = sha256(self.session.screen, &label, &path, disk.size_bytes).await?;
                intact.extend((digest == disk.sha256).then(|| disk.clone()));
            }
        }
        Ok(intact)
    }

    /// Returns the snapshot to read and its timestamp. Reuses a snapshot left by an interrupted run.
    async fn take_snapshot(&mut self, source: &Urn) -> Result<(Urn, String)> {
        let session = self.session;
        if let Some(deleting) = self.deleting.take() {
            let wait_options = WaitOptions { no_wait: false, timeout: Some(DELETE_TIMEOUT.as_secs()) };
            // Its host may be down for a long time, and the next snapshot may be on another host.
            if let Err(failure) = wait::until(session, &deleting, Goal::Gone, wait_options).await {
                session.screen.note(&format!("warning: {}", failure.text));
            }
        }
        // Specific to this directory: another export of the same resource may be in progress.
        let mark = hex::encode(&Sha256::digest(format!("{} {source}", self.manifest.id))[..6]);
        let snapshot = source.sibling(Kind::Snapshot, &format!("export-{mark}"));
        let field = if source.kind() == Kind::Instance { "instanceRef" } else { "blockStorageRef" };
        let body = json!({ "annotations": { EXPORT_OF: source.name() }, "spec": { field: Reference::to_urn(source) } });
        let wait_options = WaitOptions { no_wait: false, timeout: None };
        // Record it before sending the request, because the response may be lost.
        self.hold(Some(snapshot.clone()));
        while let Some(existing) = session.create_or_find(&snapshot, &body).await? {
            if existing.metadata.deleted_at.is_none() {
                break;
            }
            wait::until(session, &snapshot, Goal::Gone, wait_options).await?;
        }
        let view = wait::until(session, &snapshot, Goal::Active, wait_options).await?;
        let taken_at = view.as_ref().and_then(|view| view.status.as_ref()?["takenAt"].as_str());
        match taken_at {
            Some(taken_at) => Ok((snapshot, taken_at.to_owned())),
            None => Err(Failure::failed(format!("{} was deleted before it was read", full_name(&snapshot)))),
        }
    }
}
