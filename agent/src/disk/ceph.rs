//! This host's connections to storage pools in Ceph, as `rempart-agent ceph` has written them.
//!
//! Invariant: the reconciler never waits for Ceph. Each pool is checked by a thread of its own, and callers get the last result.

use super::volume::VolumeMetadata;
use super::{DiskError, usage};
use crate::desired::{Volume, VolumePool};
use rempart_ceph::{CephPool, Health, PoolStatus};
use rempart_proto::agent::v1 as wire;
use std::collections::{BTreeMap, HashMap};
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};
use uuid::Uuid;

/// Minimum interval between the checks of a usable pool.
const CHECK_INTERVAL: Duration = Duration::from_secs(15);

/// The connected pools. Cheap to clone.
#[derive(Debug, Clone, Default)]
pub struct CephPools {
    /// The directory of the connections; empty for none.
    directory: PathBuf,
    /// This host's name, which is also that of its bucket in Ceph's CRUSH map.
    host: String,
    checks: Arc<Mutex<Checks>>,
    pub(super) metadata: MetadataCache,
}

#[derive(Debug, Default)]
struct Checks {
    /// Whether the host is drained; `None` until the controllers have sent that.
    drained: Option<bool>,
    pools: BTreeMap<String, PoolCheck>,
}

#[derive(Debug, Default)]
struct PoolCheck {
    is_running: bool,
    last: Option<(Instant, wire::Pool)>,
    /// The state of the drain that Ceph was last given.
    drained: Option<bool>,
}

impl CephPools {
    /// Creates the handle for the connections in `directory`.
    pub fn new(directory: PathBuf, host: String) -> Self {
        Self { directory, host, ..Self::default() }
    }

    /// Starts the checks that are due, and returns the last status of each pool; `None` if one has none yet.
    pub fn statuses(&self) -> Option<Vec<wire::Pool>> {
        let names: Vec<_> = self.names().collect();
        let Checks { drained, pools } = &mut *lock(&self.checks);
        pools.retain(|name, _| names.contains(name));
        for name in names {
            let check = pools.entry(name.clone()).or_default();
            let is_current =
                |(at, pool): &(Instant, wire::Pool)| at.elapsed() < CHECK_INTERVAL && pool.trouble.is_empty();
            if !check.is_running
                && (check.drained != *drained || !check.last.as_ref().is_some_and(is_current))
            {
                let (this, change) = (self.clone(), drained.filter(|_| check.drained != *drained));
                let thread = std::thread::Builder::new().name("ceph".to_owned());
                check.is_running = thread.spawn(move || this.check(&name, change)).is_ok();
            }
        }
        pools.values().map(|check| Some(check.last.as_ref()?.1.clone())).collect()
    }

    /// Sets or clears `noout` for this host's OSDs, in the background.
    pub fn set_drained(&self, drained: bool) {
        lock(&self.checks).drained = Some(drained);
        self.statuses();
    }

    /// Forgets the metadata of a volume whose epoch has changed: another host may have had it meanwhile.
    pub fn note_epoch(&self, volume: &Volume) {
        if volume.pool.as_ref().is_some_and(|pool| self.has(&pool.name)) {
            let mut cached = lock(&self.metadata.0);
            let entry = cached.entry(volume.uid).or_default();
            if entry.epoch != volume.epoch {
                *entry = CacheEntry { epoch: volume.epoch, loaded: None };
            }
        }
    }

    /// Checks every pool now. Unlike the other methods, it waits for Ceph.
    pub fn recheck(&self) {
        self.names().for_each(|name| self.check(&name, None));
    }

    /// Returns the connection to the pool with this id.
    pub fn by_id(&self, id: Uuid) -> Option<CephPool> {
        self.names().filter_map(|name| CephPool::load(&self.path(&name)).ok()).find(|pool| pool.id == id)
    }

    fn names(&self) -> impl Iterator<Item = String> {
        let entries = std::fs::read_dir(&self.directory).into_iter().flatten().flatten();
        entries.filter_map(|entry| entry.file_name().into_string().ok()).filter(|name| self.has(name))
    }

    /// Returns whether a pool of this name is connected.
    pub(super) fn has(&self, name: &str) -> bool {
        !self.directory.as_os_str().is_empty() && !name.starts_with('.') && self.path(name).is_dir()
    }

    /// Returns the directory of a connection.
    pub(super) fn path(&self, name: &str) -> PathBuf {
        self.directory.join(name)
    }

    /// Returns the connection to a volume's pool. Fails if it leads to another pool, or the last check failed.
    pub(super) fn usable(&self, wanted: &VolumePool) -> Result<CephPool, DiskError> {
        let unusable = |cause: String| DiskError::Pool { name: wanted.name.clone(), cause };
        let pool = CephPool::load(&self.path(&wanted.name)).map_err(|error| unusable(error.to_string()))?;
        if pool.id != wanted.id {
            return Err(unusable(format!(
                "it is Ceph pool {}, but the volume is in pool {}: connect that pool",
                pool.id, wanted.id
            )));
        }
        match lock(&self.checks).pools.get(&wanted.name).and_then(|check| check.last.as_ref()) {
            Some((_, last)) if !last.trouble.is_empty() => Err(unusable(last.trouble.clone())),
            _ => Ok(pool),
        }
    }

    /// Passes a change of the drain on, and queries the pool's status. Blocks.
    fn check(&self, name: &str, drained: Option<bool>) {
        let pool = CephPool::load(&self.path(name)).map_err(|error| error.to_string());
        let passed_on = drained.filter(|drained| {
            let outcome = pool.as_ref().map(|pool| pool.set_maintenance(&self.host, *drained));
            if let Ok(Err(error)) = &outcome {
                tracing::warn!(pool = name, %error, "cannot change noout for this host; retrying");
            }
            matches!(outcome, Ok(Ok(())))
        });
        let addresses = pool.as_ref().map(CephPool::client_addresses).unwrap_or_default();
        let status =
            pool.and_then(|pool| Ok(report(pool.id, pool.status().map_err(|error| error.to_string())?)));
        let unusable = |trouble| wire::Pool {
            trouble,
            ceph: Some(wire::CephHealth::default()),
            ..wire::Pool::default()
        };
        let is_answered = status.is_ok();
        let mut status = wire::Pool { name: name.to_owned(), ..status.unwrap_or_else(unusable) };
        status.client_addresses = addresses.iter().map(ToString::to_string).collect();
        if let Some(check) = lock(&self.checks).pools.get_mut(name) {
            // A lost route ends neither the guests' connections nor a fence.
            if let Some((_, last)) = check.last.take().filter(|_| !is_answered) {
                (status.client_addresses, status.blocklisted) = (last.client_addresses, last.blocklisted);
            }
            let drained = if drained.is_some() { passed_on } else { check.drained };
            *check = PoolCheck { is_running: false, last: Some((Instant::now(), status)), drained };
        }
    }
}

fn report(id: Uuid, PoolStatus { used_bytes, free_bytes, health, blocklisted }: PoolStatus) -> wire::Pool {
    if let Some(address) = blocklisted {
        let trouble = format!(
            "this host is on Ceph's blocklist; if no failover is being lifted, stop its stale guests and run: ceph osd blocklist rm {}",
            rempart_ceph::blocklist_entry(address)
        );
        return wire::Pool {
            trouble,
            blocklisted: true,
            ceph: Some(wire::CephHealth::default()),
            ..wire::Pool::default()
        };
    }
    let (state, checks) = match health {
        Health::Ok => (wire::CephState::Ok, Vec::new()),
        Health::Warning(checks) => (wire::CephState::Warning, checks),
        Health::Error(checks) => (wire::CephState::Error, checks),
    };
    wire::Pool {
        id: id.to_string(),
        disk: Some(usage::of_capacity((used_bytes + free_bytes) >> 20, free_bytes >> 20)),
        ceph: Some(wire::CephHealth { state: state.into(), checks }),
        ..wire::Pool::default()
    }
}

/// The last known metadata of volumes in Ceph. Cheap to clone.
#[derive(Debug, Clone, Default)]
pub(super) struct MetadataCache(Arc<Mutex<HashMap<Uuid, CacheEntry>>>);

#[derive(Debug, Default)]
struct CacheEntry {
    epoch: u64,
    /// The result of the last successful read, which is `None` for a volume that does not exist.
    loaded: Option<Option<VolumeMetadata>>,
}

impl MetadataCache {
    pub(super) fn get(&self, volume: Uuid) -> Result<Option<VolumeMetadata>, DiskError> {
        lock(&self.0).get(&volume).and_then(|entry| entry.loaded.clone()).ok_or(DiskError::NotLoaded)
    }

    /// Stores and returns the outcome of reading a volume's metadata. After a failure, it is unknown.
    pub(super) fn update(
        &self,
        volume: Uuid,
        loaded: Result<Option<VolumeMetadata>, DiskError>,
    ) -> Result<Option<VolumeMetadata>, DiskError> {
        lock(&self.0).entry(volume).or_default().loaded = loaded.as_ref().ok().cloned();
        loaded
    }

    pub(super) fn forget(&self, volume: Uuid) {
        lock(&self.0).entry(volume).or_default().loaded = None;
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
