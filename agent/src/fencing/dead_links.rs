//! Removes this host's links to volumes that another host has deleted from a storage pool while this one was away.
//!
//! Such a link would be listed as an orphan that can be adopted, although it has no data.

use crate::desired::{Object, VolumePool};
use crate::disk::volumes::Volumes;
use crate::disk::{DiskError, pool};
use crate::ledger::{LedgerSnapshot, SharedLedger};
use crate::periodic;
use std::time::Duration;
use uuid::Uuid;

const INTERVAL: Duration = Duration::from_secs(10);

/// Starts a thread that removes dead links until the process exits. It may wait for Ceph, unlike the scan for orphans.
pub fn spawn_link_cleaner(ledger: SharedLedger, volumes: Volumes) -> std::io::Result<()> {
    periodic::spawn("dead-links", INTERVAL, move || {
        let known = ledger.lock().snapshot();
        for volume in known.volumes.keys() {
            if let Some(pool) = pool_if_abandoned(&known, *volume)
                && let Err(error) = remove_if_dead(&ledger, &volumes, *volume, pool)
            {
                tracing::debug!(%volume, %error, "cannot check whether an orphan still has data");
            }
        }
    })
}

fn remove_if_dead(
    ledger: &SharedLedger,
    volumes: &Volumes,
    volume: Uuid,
    pool: &VolumePool,
) -> Result<(), DiskError> {
    if volumes.has_dead_link(volume, pool)? {
        // The lock keeps the volume from becoming this host's again meanwhile.
        let ledger = ledger.lock();
        if pool_if_abandoned(&ledger.snapshot(), volume).is_some() {
            pool::unlink_volume(&volumes.data, volume).map_err(DiskError::at(&volumes.data.volumes_dir()))?;
            tracing::info!(%volume, "removed the link to a deleted volume");
        }
    }
    Ok(())
}

/// Returns the storage pool of a volume that existed once, and is no longer this host's.
fn pool_if_abandoned(ledger: &LedgerSnapshot, volume: Uuid) -> Option<&VolumePool> {
    let record = ledger.volumes.get(&volume).filter(|record| !record.listed)?;
    record.volume.pool.as_ref().filter(|pool| pool.made && !ledger.is_migrating(Object::Volume(volume)))
}
