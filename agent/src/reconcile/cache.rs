//! Evicts unused base images after a grace period, and keeps the others owned by the agent.
//!
//! Invariants: an image is never evicted while a desired volume or CD drive refers to it, while it backs any volume file (including unknown and
//! quarantined ones), or while a running domain has it open. If any file is unreadable or the hypervisor is unavailable, nothing is
//! evicted.

use crate::desired::ImageFormat;
use crate::disk::DiskError;
use crate::disk::volume;
use crate::ledger::LedgerSnapshot;
use crate::orphans;
use crate::vm::RunningDomain;
use crate::world::HostContext;
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

#[cfg(test)]
mod tests;

/// Interval between cache scans, unless the grace period is shorter.
const INTERVAL: Duration = Duration::from_secs(60);

/// The cached image files, and those in use.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct CacheScan {
    cached: BTreeSet<PathBuf>,
    used: BTreeSet<PathBuf>,
}

impl CacheScan {
    /// Scans the cache, given the `running` domains. Blocks.
    pub(super) fn at(
        host: &HostContext,
        ledger: &LedgerSnapshot,
        running: &[RunningDomain],
    ) -> Result<Self, DiskError> {
        let mut scan = Self { cached: host.images.list()?, used: BTreeSet::new() };
        if scan.cached.is_empty() {
            return Ok(scan);
        }
        for file in &scan.cached {
            if let Err(error) = host.images.reclaim(file) {
                tracing::warn!(%error, "cannot reclaim ownership of a base image from QEMU's user");
            }
        }
        let desired = ledger.volumes.values().filter_map(|record| record.volume.source.as_ref());
        let cds = ledger.instances.values().flat_map(|record| record.instance.cds());
        scan.used.extend(desired.chain(cds).map(|blob| host.images.file(blob)));
        let is_open = |file: &&PathBuf| {
            let name = file.file_name().and_then(|name| name.to_str()).unwrap_or_default();
            running.iter().any(|domain| domain.uses(name))
        };
        scan.used.extend(scan.cached.iter().filter(is_open).cloned());
        let volumes = entries(&host.data.volumes_dir())?.into_iter();
        let volumes = volumes
            .filter(|path| path.extension().is_some_and(|extension| extension == ImageFormat::Qcow2.name()));
        let mut quarantined = Vec::new();
        for directory in entries(&host.data.quarantine_dir())? {
            quarantined
                .extend(entries(&directory)?.into_iter().filter(|path| orphans::is_quarantined_volume(path)));
        }
        for path in volumes.chain(quarantined) {
            if let Some(file) = volume::read(&path)? {
                scan.used.extend(file.base.map(|(base, _)| base));
            }
        }
        Ok(scan)
    }
}

fn entries(directory: &Path) -> Result<Vec<PathBuf>, DiskError> {
    let listed = std::fs::read_dir(directory);
    let paths = listed.and_then(|entries| entries.map(|entry| Ok(entry?.path())).collect());
    paths.map_err(DiskError::at(directory))
}

/// Eviction state: the time since which this process has seen each image unused.
#[derive(Debug)]
pub(super) struct ImageEviction {
    grace: Duration,
    next: Option<Instant>,
    idle_since: BTreeMap<PathBuf, Instant>,
}

impl ImageEviction {
    pub(super) fn new(grace: Duration) -> Self {
        Self { grace, next: None, idle_since: BTreeMap::new() }
    }

    /// Returns whether a scan is due, and if so restarts the interval.
    pub(super) fn is_due(&mut self, now: Instant) -> bool {
        let due = self.next.is_none_or(|next| next <= now);
        if due {
            self.next = Some(now + INTERVAL.min(self.grace));
        }
        due
    }

    /// Returns the files that have been unused for the whole grace period.
    pub(super) fn unneeded(&mut self, scan: &CacheScan, now: Instant) -> Vec<PathBuf> {
        let idle = |file: &PathBuf| scan.cached.contains(file) && !scan.used.contains(file);
        self.idle_since.retain(|file, _| idle(file));
        for file in scan.cached.iter().filter(|file| idle(file)) {
            self.idle_since.entry(file.clone()).or_insert(now);
        }
        let over = |since: &Instant| now.saturating_duration_since(*since) >= self.grace;
        self.idle_since.iter().filter(|(_, since)| over(since)).map(|(file, _)| file.clone()).collect()
    }
}
