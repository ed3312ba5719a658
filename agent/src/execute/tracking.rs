//! Tracks the changes to volumes between the snapshots of their backups (`crate::disk::changes`).
//!
//! Tracking only saves time, so failures here fail no step. The next backup then reads the whole volume.

use super::Executor;
use crate::disk::bitmaps::DirtyBitmaps;
use crate::disk::changes::{Checkpoint, TrackingScope};
use crate::disk::driver::VolumeDriver;
use crate::layout::change_journal_file;
use std::io;
use uuid::Uuid;

impl Executor {
    /// Runs `take`, which takes a snapshot of `volumes`, and adds that snapshot to their journals if the controllers ask for it.
    pub(super) fn with_checkpoints<E>(
        &self,
        snapshot: Uuid,
        volumes: &[(Uuid, Option<Uuid>)],
        take: impl FnOnce() -> Result<(), E>,
    ) -> Result<(), E> {
        let ledger = self.ledger.lock().snapshot();
        let tracked = volumes.iter().filter_map(|(uid, guest)| {
            let volume = &ledger.volumes.get(uid)?.volume;
            volume.snapshots.iter().find(|desired| desired.uid == snapshot && desired.track_changes)?;
            Some((volume, *guest, self.disks.volume(*uid).ok()?))
        });
        let tracked: Vec<_> = tracked.collect();
        let mut checkpoints = Vec::new();
        for (volume, guest, driver) in &tracked {
            let Some((bitmaps, size_bytes)) = self.bitmaps(&**driver, volume.uid, *guest) else { continue };
            let journal = change_journal_file(&self.host.data.volume_file(volume.uid));
            let scope = TrackingScope { epoch: volume.epoch, size_bytes };
            checkpoints.push((volume.uid, Checkpoint::begin(&journal, scope, bitmaps)));
        }
        let taken = take();
        for (volume, checkpoint) in checkpoints {
            let ended = checkpoint
                .and_then(|open| if taken.is_ok() { open.commit(snapshot) } else { open.abandon() });
            warn_on_failure(volume, ended);
        }
        taken
    }

    /// Removes the bitmaps of a volume, through the running `guest` if there is one.
    pub(crate) fn stop_tracking(&self, volume: Uuid, guest: Option<Uuid>) {
        if let Ok(driver) = self.disks.volume(volume)
            && let Some((bitmaps, _)) = self.bitmaps(&*driver, volume, guest)
        {
            warn_on_failure(volume, bitmaps.prune(None));
        }
    }

    /// Returns the bitmaps of a volume's file, and the volume's size; `None` for other storage.
    fn bitmaps<'a>(
        &'a self,
        driver: &'a dyn VolumeDriver,
        volume: Uuid,
        guest: Option<Uuid>,
    ) -> Option<(Box<dyn DirtyBitmaps + 'a>, u64)> {
        let in_file = driver.bitmaps()?;
        let size_bytes = driver.observe().ok()??.virtual_size_bytes;
        let bitmaps =
            guest.map_or(Some(in_file), |guest| self.hypervisor.bitmaps(guest, volume, size_bytes))?;
        Some((bitmaps, size_bytes))
    }
}

fn warn_on_failure(volume: Uuid, outcome: io::Result<()>) {
    if let Err(error) = outcome {
        tracing::warn!(%volume, %error, "cannot update the volume's dirty bitmaps");
    }
}
