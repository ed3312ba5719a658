//! This host's connections to storage pools in Ceph, as `rempart-agent ceph` has written them.
//!
//! Invariant: the reconciler never waits for Ceph. Each pool is checked by a thread of its own, and callers get the last result.

mod addresses;

use super::volume::VolumeMetadata;
use super::{DiskError, usage};
use crate::desired::{Volume, VolumePool};
use addresses::AddressHistory;
use parking_lot::Mutex;
use rempart_ceph::{CephError, CephPool, CephTraffic, Health, PoolStatus};
use rempart_proto::agent::v1 as wire;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::Notify;
use uuid::Uuid;

/// Bounds of the pause between the checks of a usable pool.
const MIN_PAUSE: Duration = Duration::from_secs(15);
const MAX_PAUSE: Duration = Duration::from_secs(60);
/// The pause as a multiple of the last check's duration, so that a slow host keeps most of its CPU for guests.
const PAUSE_FACTOR: u32 = 4;
/// The pause between two checks of a cluster's encryption, unless it is switching.
const TRAFFIC_PAUSE: Duration = Duration::from_secs(600);
/// Time for which the start of a guest waits until the controllers know a new address of this host.
const REPORT_TIMEOUT: Duration = Duration::from_secs(30);
const REPORT_POLL: Duration = Duration::from_millis(50);

/// The connected pools. Cheap to clone.
#[derive(Debug, Clone, Default)]
pub struct CephPools {
    /// The directory of the connections; empty for none.
    directory: PathBuf,
    /// This host's name, which is also that of its bucket in Ceph's CRUSH map.
    host: String,
    boot_id: String,
    checks: Arc<Mutex<Checks>>,
    /// This host's addresses, by the directory of the connection.
    addresses: Arc<Mutex<BTreeMap<PathBuf, AddressHistory>>>,
    changes: Arc<Notify>,
    pub(super) metadata: MetadataCache,
}

#[derive(Debug, Default)]
struct Checks {
    /// Whether the host is drained; `None` until the controllers have sent that.
    drained: Option<bool>,
    pools: BTreeMap<String, PoolCheck>,
    /// Whether each pool was full at its last check, by its id.
    full: BTreeMap<Uuid, bool>,
    /// The protection of each pool's traffic with the time of its check, by the pool's id.
    traffic: BTreeMap<Uuid, (Instant, CephTraffic)>,
    /// See [`CephPools::take_unblocked`].
    unblocked: bool,
}

#[derive(Debug, Default)]
struct PoolCheck {
    is_running: bool,
    /// The last result, with the time at which it is outdated.
    last: Option<(Instant, wire::Pool)>,
    /// The state of the drain that Ceph was last given.
    drained: Option<bool>,
}

impl CephPools {
    /// Saves the key to which `rempart-agent ceph setup` encrypts the spare keys of new disks. Blocks.
    ///
    /// A controller of 0.5.0 sends an empty one.
    pub fn save_recovery_recipient(&self, recipient: &str) {
        let Some(data_dir) = self.directory.parent() else { return };
        let path = data_dir.join(rempart_ceph::RECOVERY_RECIPIENT_FILE);
        if !recipient.is_empty()
            && std::fs::read_to_string(&path).unwrap_or_default() != recipient
            && let Err(error) = crate::durable::replace(&path, recipient.as_bytes())
        {
            tracing::warn!(%error, path = %path.display(), "cannot save the public half of the recovery key");
        }
    }

    /// Creates the handle for the connections in `directory`.
    pub fn new(directory: PathBuf, host: String, boot_id: String) -> Self {
        Self { directory, host, boot_id, ..Self::default() }
    }

    /// Starts the checks that are due, and returns the last status of each pool; `None` if one has none yet.
    pub fn statuses(&self) -> Option<Vec<wire::Pool>> {
        let names: Vec<_> = self.names().collect();
        let Checks { drained, pools, .. } = &mut *self.checks.lock();
        pools.retain(|name, _| names.contains(name));
        for name in names {
            let check = pools.entry(name.clone()).or_default();
            let is_current =
                |(due, pool): &(Instant, wire::Pool)| Instant::now() < *due && pool.trouble.is_empty();
            if !check.is_running
                && (check.drained != *drained || !check.last.as_ref().is_some_and(is_current))
            {
                let (this, change) = (self.clone(), drained.filter(|_| check.drained != *drained));
                let thread = std::thread::Builder::new().name("ceph".to_owned());
                check.is_running = thread.spawn(move || this.check(&name, change)).is_ok();
            }
        }
        let with_addresses = |(name, check): (&String, &PoolCheck)| {
            let own = self.with_history(&self.path(name), |history| history.since_boot());
            let client_addresses = own.iter().map(IpAddr::to_string).collect();
            Some(wire::Pool { client_addresses, ..check.last.as_ref()?.1.clone() })
        };
        pools.iter().map(with_addresses).collect()
    }

    /// Resolves when a pool has become usable or unusable, or this host has a new address.
    pub async fn changed(&self) {
        self.changes.notified().await;
    }

    /// Returns every address that a client on this host may have in a pool's cluster.
    pub fn own_addresses(&self, pool: &CephPool) -> BTreeSet<IpAddr> {
        let current = pool.source_addresses();
        self.with_history(pool.directory(), |history| {
            if history.add(&current) {
                self.changes.notify_one();
            }
            history.since_boot()
        })
    }

    /// Notes that the controllers have recorded these statuses. Blocks.
    pub fn set_reported(&self, statuses: &[wire::Pool]) {
        for status in statuses {
            let addresses = status.client_addresses.iter().filter_map(|text| text.parse().ok());
            self.with_history(&self.path(&status.name), |history| history.set_reported(addresses));
        }
    }

    /// Waits until the controllers know the address that a new client would have. A fence would otherwise miss that client.
    pub(super) fn wait_until_fenceable(&self, pool: &CephPool) -> Result<(), DiskError> {
        self.own_addresses(pool);
        let deadline = Instant::now() + REPORT_TIMEOUT;
        while let Some(address) = self.with_history(pool.directory(), |history| history.unreported()) {
            if Instant::now() >= deadline {
                let cause = format!(
                    "the controllers do not know this host's address {address} yet; restore its connection to them"
                );
                return Err(DiskError::Pool { name: pool.pool.clone(), cause });
            }
            std::thread::sleep(REPORT_POLL);
        }
        Ok(())
    }

    /// Removes this host from the blocklist, with those of the `fenced` addresses that it had before a reboot. Waits for Ceph.
    ///
    /// The other fenced addresses belong to a server that this one has replaced, whose stale guests may still exist.
    pub fn leave_blocklist(&self, pool: &CephPool, fenced: &[IpAddr]) -> Result<(), CephError> {
        let mut own = self.own_addresses(pool);
        self.with_history(pool.directory(), |history| {
            own.extend(fenced.iter().filter(|address| history.contains(**address)))
        });
        pool.unblock(&own)?;
        // The host would otherwise still report the entry once its fence is gone.
        self.names().for_each(|name| self.check(&name, None));
        self.checks.lock().unblocked = true;
        Ok(())
    }

    /// Returns whether this host has left a blocklist since the last call.
    pub fn take_unblocked(&self) -> bool {
        std::mem::take(&mut self.checks.lock().unblocked)
    }

    fn with_history<T>(&self, directory: &Path, work: impl FnOnce(&mut AddressHistory) -> T) -> T {
        let load = || AddressHistory::load(directory, &self.boot_id);
        work(self.addresses.lock().entry(directory.to_owned()).or_insert_with(load))
    }

    /// Sets or clears `noout` for this host's OSDs, in the background.
    pub fn set_drained(&self, drained: bool) {
        self.checks.lock().drained = Some(drained);
        self.statuses();
    }

    /// Forgets the metadata of a volume whose epoch has changed: another host may have had it meanwhile.
    pub fn note_epoch(&self, volume: &Volume) {
        if volume.pool.as_ref().is_some_and(|pool| self.has(&pool.name)) {
            let mut cached = self.metadata.0.lock();
            let entry = cached.entry(volume.uid).or_default();
            if entry.epoch != volume.epoch {
                *entry = CacheEntry { epoch: volume.epoch, loaded: None };
            }
        }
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
    pub(crate) fn usable(&self, wanted: &VolumePool) -> Result<CephPool, DiskError> {
        let unusable = |cause: String| DiskError::Pool { name: wanted.name.clone(), cause };
        let pool = CephPool::load(&self.path(&wanted.name)).map_err(|error| unusable(error.to_string()))?;
        if pool.id != wanted.id {
            return Err(unusable(format!(
                "it is Ceph pool {}, but the volume is in pool {}: connect that pool",
                pool.id, wanted.id
            )));
        }
        match self.checks.lock().pools.get(&wanted.name).and_then(|check| check.last.as_ref()) {
            Some((_, last)) if !last.trouble.is_empty() => Err(unusable(last.trouble.clone())),
            _ => Ok(pool),
        }
    }

    /// Returns whether a pool was full at its last check. Waits for Ceph if there has been none.
    pub(super) fn is_full(&self, pool: &CephPool) -> bool {
        let known = self.checks.lock().full.get(&pool.id).copied();
        known.unwrap_or_else(|| self.query(pool).is_ok_and(|status| status.is_full))
    }

    fn query(&self, pool: &CephPool) -> Result<PoolStatus, CephError> {
        pool.status().inspect(|status| _ = self.checks.lock().full.insert(pool.id, status.is_full))
    }

    /// Returns whether a pool's traffic is encrypted, and continues the switch of a cluster that predates that. Blocks.
    fn is_encrypted(&self, pool: &CephPool) -> bool {
        let known = self.checks.lock().traffic.get(&pool.id).copied();
        let mut traffic = known.map(|(_, traffic)| traffic);
        if known.is_none_or(|(at, last)| last == CephTraffic::Switching || at.elapsed() > TRAFFIC_PAUSE) {
            match pool.secure_traffic(&self.host) {
                Ok(found) => {
                    self.checks.lock().traffic.insert(pool.id, (Instant::now(), found));
                    traffic = Some(found);
                }
                Err(error) => {
                    tracing::warn!(pool = pool.pool, %error, "cannot check Ceph's encryption; retrying")
                }
            }
        }
        traffic == Some(CephTraffic::Encrypted)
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
        let own = pool.as_ref().map(|pool| self.own_addresses(pool)).unwrap_or_default();
        let started = Instant::now();
        let status = pool.and_then(|pool| {
            let status = self.query(&pool).map_err(|error| error.to_string())?;
            Ok(report(pool.id, &own, status, self.is_encrypted(&pool)))
        });
        let due = Instant::now() + (started.elapsed() * PAUSE_FACTOR).clamp(MIN_PAUSE, MAX_PAUSE);
        let unusable = |trouble| wire::Pool {
            trouble,
            ceph: Some(wire::CephHealth::default()),
            ..wire::Pool::default()
        };
        let is_answered = status.is_ok();
        let mut status = wire::Pool { name: name.to_owned(), ..status.unwrap_or_else(unusable) };
        let Checks { pools, unblocked, .. } = &mut *self.checks.lock();
        if let Some(check) = pools.get_mut(name) {
            let last = check.last.take().map(|(_, last)| last);
            let was_blocklisted = last.as_ref().is_some_and(|last| last.blocklisted);
            // A lost route does not end a fence.
            status.blocklisted |= was_blocklisted && !is_answered;
            *unblocked |= was_blocklisted && !status.blocklisted;
            if last.is_none_or(|last| last.id != status.id) {
                self.changes.notify_one();
            }
            let drained = if drained.is_some() { passed_on } else { check.drained };
            *check = PoolCheck { is_running: false, last: Some((due, status)), drained };
        }
    }
}

fn report(id: Uuid, own: &BTreeSet<IpAddr>, status: PoolStatus, is_encrypted: bool) -> wire::Pool {
    let PoolStatus { used_bytes, free_bytes, health, blocklist, .. } = status;
    if let Some(&address) = own.intersection(&blocklist).next() {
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
        ceph: Some(wire::CephHealth { state: state.into(), checks, is_encrypted }),
        ..wire::Pool::default()
    }
}

#[test]
fn empty_recovery_recipient_keeps_the_saved_one() {
    let dir = tempfile::tempdir().unwrap();
    let pools = CephPools::new(dir.path().join("pools"), String::new(), String::new());
    ["age1", ""].iter().for_each(|recipient| pools.save_recovery_recipient(recipient));
    assert_eq!(std::fs::read(dir.path().join(rempart_ceph::RECOVERY_RECIPIENT_FILE)).unwrap(), b"age1");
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
        self.0.lock().get(&volume).and_then(|entry| entry.loaded.clone()).ok_or(DiskError::NotLoaded)
    }

    /// Stores and returns the outcome of reading a volume's metadata. After a failure, it is unknown.
    pub(super) fn update(
        &self,
        volume: Uuid,
        loaded: Result<Option<VolumeMetadata>, DiskError>,
    ) -> Result<Option<VolumeMetadata>, DiskError> {
        self.0.lock().entry(volume).or_default().loaded = loaded.as_ref().ok().cloned();
        loaded
    }

    pub(super) fn forget(&self, volume: Uuid) {
        self.0.lock().entry(volume).or_default().loaded = None;
    }
}
