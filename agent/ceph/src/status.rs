//! Capacity and health of a storage pool. Only the monitors are queried, so unresponsive OSDs do not delay the result.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::time::Duration;

use serde::Deserialize;
use serde::de::DeserializeOwned;

use crate::error::refuse;
use crate::monitors::{self, MonitorMap};
use crate::pool::storage_pool_id;
use crate::{CephError, CephPool, blocklist, files, secure_mode, tool};

/// The deadlines of successive attempts. An election of the monitors must not look like an outage.
const TIMEOUTS_S: [u64; 3] = [15, 30, 60];
/// The queries, for one `ceph` process: starting it costs far more than they do.
const QUERIES: &str = "mon dump\nosd lspools\nstatus\ndf\nosd pool ls detail\nosd blocklist ls\n";
/// The check that fails while a host has `noout`.
const MAINTENANCE_CHECK: &str = "OSD_FLAGS";

/// The state of a storage pool. Ceph's statistics lag by a few seconds.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PoolStatus {
    /// Data stored in the pool, counting one replica.
    pub used_bytes: u64,
    /// Data that can still be stored, after replication and within the quota. Zero until Ceph's manager has reported the pool.
    pub free_bytes: u64,
    /// Whether Ceph suspends writes, because an OSD is full or the pool has reached its quota.
    pub is_full: bool,
    /// The health of the whole cluster.
    pub health: Health,
    /// The addresses at which all clients are blocked.
    pub blocklist: BTreeSet<IpAddr>,
}

/// The health of a Ceph cluster, with the codes of its failing checks. Muted checks and the flags of a maintenance are ignored.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Health {
    /// `HEALTH_OK`.
    Ok,
    /// `HEALTH_WARN`.
    Warning(Vec<String>),
    /// `HEALTH_ERR`.
    Error(Vec<String>),
}

/// An entry of `ceph osd lspools`.
#[derive(Deserialize)]
pub(crate) struct PoolName {
    pub(crate) poolnum: u64,
    pub(crate) poolname: String,
}

/// An entry of `ceph osd pool ls detail`.
#[derive(Deserialize, Default)]
struct PoolSettings {
    pool_name: String,
    flags_names: String,
    /// Zero without a quota.
    quota_max_bytes: u64,
}

/// The output of `ceph status`.
#[derive(Deserialize)]
struct ClusterStatus {
    health: HealthReport,
}

#[derive(Deserialize)]
struct HealthReport {
    checks: BTreeMap<String, HealthCheck>,
}

#[derive(Deserialize)]
struct HealthCheck {
    severity: String,
    #[serde(default)]
    muted: bool,
    summary: HealthSummary,
}

#[derive(Deserialize)]
struct HealthSummary {
    message: String,
}

/// The output of `ceph df`.
#[derive(Deserialize)]
struct ClusterUsage {
    pools: Vec<PoolUsage>,
}

#[derive(Deserialize)]
struct PoolUsage {
    id: u64,
    stats: PoolBytes,
}

#[derive(Deserialize, Default, Clone, Copy)]
struct PoolBytes {
    stored: u64,
    max_avail: u64,
}

impl CephPool {
    /// Returns the pool's capacity and health, and writes changed monitors to `ceph.conf`; load the pool again to
    /// see them. Fails if the cluster or the pool is not the one that was connected.
    pub fn status(&self) -> Result<PoolStatus, CephError> {
        let [first, later @ ..] = TIMEOUTS_S.map(Duration::from_secs);
        later.into_iter().fold(self.query_status(first), |outcome, timeout| match outcome {
            Err(CephError::TimedOut { .. } | CephError::Failed { .. }) => self.query_status(timeout),
            outcome => outcome,
        })
    }

    fn query_status(&self, timeout: Duration) -> Result<PoolStatus, CephError> {
        let output =
            self.access().call("ceph", &["--format=json"]).input(QUERIES).timeout(timeout).output()?;
        // In this mode `ceph` exits successfully even if a query fails.
        let unreadable = |error: serde_json::Error| match output.stderr.contains("Error") {
            true => CephError::Failed {
                command: "ceph status".to_owned(),
                errno: None,
                message: tool::last_lines(&output.stderr).unwrap_or_default(),
            },
            false => CephError::Unreadable { command: "ceph status".to_owned(), cause: error.to_string() },
        };
        let mut replies = serde_json::Deserializer::from_str(&output.stdout);
        let map: MonitorMap = next_reply(&mut replies).map_err(unreadable)?;
        let pools: Vec<PoolName> = next_reply(&mut replies).map_err(unreadable)?;
        let cluster: ClusterStatus = next_reply(&mut replies).map_err(unreadable)?;
        let usage: ClusterUsage = next_reply(&mut replies).map_err(unreadable)?;
        let settings: Vec<PoolSettings> = next_reply(&mut replies).map_err(unreadable)?;

        let Some(pool) = pools.iter().find(|pool| pool.poolname == self.pool) else {
            refuse!(
                "Ceph cluster {} has no pool {}; if it was renamed, restore its name",
                map.fsid,
                self.pool
            );
        };
        if storage_pool_id(map.fsid, pool.poolnum) != self.id {
            refuse!(
                "pool {} of Ceph cluster {} is not the pool that was connected; if that one is lost, delete the directory of {} \
                 and run rempart-agent ceph connect",
                self.pool,
                map.fsid,
                self.config_file().display()
            );
        }
        self.refresh_config(&map)?;
        let bytes = usage.pools.iter().find(|usage| usage.id == pool.poolnum).map(|usage| usage.stats);
        let bytes = bytes.unwrap_or_default();
        let settings =
            settings.into_iter().find(|settings| settings.pool_name == self.pool).unwrap_or_default();
        let is_full = settings.flags_names.split(',').any(|flag| flag == "full");
        Ok(PoolStatus {
            used_bytes: bytes.stored,
            free_bytes: match settings.quota_max_bytes {
                _ if is_full => 0,
                0 => bytes.max_avail,
                quota => bytes.max_avail.min(quota.saturating_sub(bytes.stored)),
            },
            is_full,
            health: cluster.health.summarise(),
            blocklist: blocklist::addresses_in(&output.stdout),
        })
    }

    fn refresh_config(&self, map: &MonitorMap) -> Result<(), CephError> {
        let (path, current) = (self.config_file(), map.addresses());
        let config = files::read(&path)?;
        // A connection of 0.5.0 has no mode.
        let mut refreshed = secure_mode::with_client_mode(&config);
        if !current.is_empty() {
            refreshed = monitors::replace_in(&refreshed, &current);
        }
        if refreshed == config { Ok(()) } else { files::replace(&path, &refreshed, 0o600) }
    }
}

fn next_reply<T: DeserializeOwned>(
    replies: &mut serde_json::Deserializer<serde_json::de::StrRead<'_>>,
) -> serde_json::Result<T> {
    T::deserialize(replies)
}

impl HealthReport {
    fn summarise(&self) -> Health {
        let failing = self.checks.iter().filter(|(code, check)| !check.muted && *code != MAINTENANCE_CHECK);
        // Ceph has one check for all flags, which operators often mute because of harmless ones.
        let is_paused =
            self.checks.get("OSDMAP_FLAGS").is_some_and(|check| check.summary.message.contains("pause"));
        let paused = is_paused.then(|| "PAUSED".to_owned());
        let codes: Vec<String> =
            paused.into_iter().chain(failing.clone().map(|(code, _)| code.clone())).collect();
        match failing.into_iter().any(|(_, check)| check.severity == "HEALTH_ERR") {
            true => Health::Error(codes),
            false if codes.is_empty() => Health::Ok,
            false => Health::Warning(codes),
        }
    }
}
