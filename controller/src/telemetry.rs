//! A controller's gauges, set when `/metrics` is scraped. Events (requests, reports) are counted where they occur.
//! `docs/operating/metrics.md` lists the metrics and which of them to alert on.
//!
//! Invariants: a scrape never has to wait, and no label contains a name chosen by a tenant.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use metrics::gauge;
use parking_lot::Mutex;
use rempart_api::failover::FailoverCapacity;
use rempart_api::{Kind, Phase};
use rempart_daemon::metrics::ScrapeMetrics;
use rempart_model::{Detail, Object, STEPS, Spec, State, failover_capacity, overdue, volumes_without_backup};

use crate::fleet::Fleet;
use crate::raft::Node;
use crate::replica::{Replica, now};
use crate::store::Store;
use crate::store::projection::{Health, Projection};

pub mod exposure;
mod failover;
pub mod hosts;
pub(crate) mod instance_metrics;
mod migrations;
pub mod server;
mod sockets;
#[cfg(test)]
mod tests;

/// Maximum age of object counts, which take a scan of the whole State.
const MAX_CENSUS_AGE: Duration = Duration::from_secs(10);

/// Every state a resource can be in, so that a count that falls to nothing is shown as 0.
const PHASES: [(Phase, &str); 6] = [
    (Phase::Pending, "pending"),
    (Phase::Creating, "creating"),
    (Phase::Updating, "updating"),
    (Phase::Active, "active"),
    (Phase::Deleting, "deleting"),
    (Phase::Error, "error"),
];

/// Host states, in order of precedence.
const HOST_STATES: [&str; 5] = ["revoked", "joining", "unreachable", "cordoned", "ready"];

/// Levels of low disk space on a host.
const DISK_LEVELS: [&str; 2] = ["low", "nearly_full"];

/// Interval between Postgres size queries, each of which holds a separate connection for a while.
const MEASURE_INTERVAL: Duration = Duration::from_secs(600);

/// Tracks the disk usage of Postgres, whose audit trail keeps growing.
pub async fn measure_postgres(store: Arc<Store>) {
    loop {
        let pause = match store.size_bytes().await {
            Ok(bytes) => {
                set_gauge("rempart_postgres_bytes", bytes);
                MEASURE_INTERVAL
            }
            // Not created yet, or unavailable: both are reported elsewhere.
            Err(_) => Duration::from_secs(1),
        };
        tokio::time::sleep(pause).await;
    }
}

/// The sources of the gauges.
pub struct Telemetry {
    /// Consensus.
    pub node: Node,
    /// State.
    pub replica: Replica,
    /// Postgres.
    pub projection: Arc<Projection>,
    /// Agents' sessions.
    pub fleet: Fleet,
    /// When objects were counted last.
    pub counted_at: Mutex<Option<Instant>>,
}

impl Telemetry {
    /// Sets every gauge, and returns the series that are computed for one scrape: those of hosts and migrations.
    pub fn collect(&self) -> ScrapeMetrics {
        self.collect_consensus();
        self.collect_postgres();
        set_count("rempart_agent_sessions", self.fleet.session_count());
        let mut counted = self.counted_at.lock();
        if counted.is_none_or(|at| at.elapsed() >= MAX_CENSUS_AGE) {
            *counted = Some(Instant::now());
            let census = Census::of(&self.replica.state());
            census.publish();
        }
        drop(counted);
        let state = self.replica.state();
        let mut series = hosts::capacity(&state);
        let stored = state.of_kind(Kind::Migration).filter_map(|object| Some(&object.migration()?.progress));
        migrations::add_series(&mut series, &stored.collect::<Vec<_>>(), now());
        series
    }

    fn collect_consensus(&self) {
        let status = self.node.status();
        set_count("rempart_raft_is_leader", usize::from(self.node.is_leader()));
        set_count("rempart_raft_has_leader", usize::from(status.leader.is_some()));
        set_gauge("rempart_raft_term", status.term);
        set_gauge("rempart_raft_last_log_index", status.last_log_index.unwrap_or(0));
        set_gauge("rempart_raft_durable_index", status.durable_end.saturating_sub(1));
        set_gauge("rempart_raft_committed_index", status.committed_index.unwrap_or(0));
        set_gauge("rempart_raft_applied_index", status.applied_index.unwrap_or(0));
        set_gauge("rempart_raft_log_syncs", status.log_syncs);
        set_gauge("rempart_raft_log_bytes", status.log_bytes);
        set_gauge("rempart_raft_snapshot_bytes", status.snapshot_bytes);
        set_gauge("rempart_raft_snapshot_index", status.snapshot_index.unwrap_or(0));
        set_gauge("rempart_raft_purged_index", status.purged_index.unwrap_or(0));
        set_count("rempart_raft_proposals_in_flight_bytes", self.node.in_flight_bytes());
        let matched = status.matched_index.values().map(|index| index.unwrap_or(0)).min();
        let last = status.last_log_index.unwrap_or(0);
        set_gauge("rempart_raft_slowest_peer_lag_entries", last.saturating_sub(matched.unwrap_or(last)));
    }

    fn collect_postgres(&self) {
        let up = matches!(*self.projection.health().borrow(), Health::Working);
        set_count("rempart_postgres_up", usize::from(up));
        set_count("rempart_projection_lag_bytes", self.projection.queued_bytes());
        let flushed = self.projection.flushed().borrow().unwrap_or(0);
        let applied = self.node.applied_index().unwrap_or(0);
        set_gauge("rempart_projection_lag_entries", applied.saturating_sub(flushed));
    }
}

/// Counts of objects by category.
#[derive(Debug, Default, PartialEq)]
struct Census {
    objects: BTreeMap<(&'static str, &'static str), usize>,
    hosts: BTreeMap<&'static str, usize>,
    short_of_disk: BTreeMap<&'static str, usize>,
    waiting: usize,
    without_backup: usize,
    recovery: Option<rempart_api::recovery::RecoveryStatus>,
    failover: FailoverCapacity,
    overdue: BTreeMap<(&'static str, &'static str), usize>,
}

impl Census {
    fn of(state: &State) -> Census {
        let mut census = Census {
            waiting: state.waiting().count(),
            without_backup: volumes_without_backup(state),
            recovery: state.recovery_status(crate::replica::now()),
            failover: failover_capacity(state),
            ..Census::default()
        };
        for object in state.objects() {
            let info = object.urn.kind().info();
            *census.objects.entry((info.name, phase(object.status.state))).or_default() += 1;
            if object.urn.kind() == Kind::Host {
                *census.hosts.entry(host_state(object)).or_default() += 1;
                if let Some(level) = disk_level(object) {
                    *census.short_of_disk.entry(level).or_default() += 1;
                }
            }
        }
        for object in state.in_flight() {
            if let Some(overdue) = overdue(state, object) {
                let key = (object.urn.kind().info().name, overdue.step.info().name);
                *census.overdue.entry(key).or_default() += 1;
            }
        }
        census
    }

    fn publish(&self) {
        for kind in Kind::table() {
            for (_, phase) in PHASES {
                let kind = kind.name;
                let count = self.objects.get(&(kind, phase)).copied().unwrap_or(0);
                gauge!("rempart_objects", "kind" => kind, "state" => phase).set(float(count));
            }
        }
        for state in HOST_STATES {
            let count = self.hosts.get(state).copied().unwrap_or(0);
            gauge!("rempart_hosts", "state" => state).set(float(count));
        }
        for level in DISK_LEVELS {
            let count = self.short_of_disk.get(level).copied().unwrap_or(0);
            gauge!("rempart_hosts_short_of_disk_space", "level" => level).set(float(count));
        }
        set_count("rempart_instances_waiting_for_a_host", self.waiting);
        set_count("rempart_volumes_without_backup", self.without_backup);
        if let Some(recovery) = &self.recovery {
            set_count("rempart_recovery_kit_current", usize::from(recovery.is_kit_current));
            set_count("rempart_control_plane_backup_recent", usize::from(recovery.has_recent_backup));
            let failing = recovery.targets.iter().filter(|target| target.failure.is_some());
            set_count("rempart_control_plane_backup_failing_targets", failing.count());
        }
        set_gauge("rempart_failover_instances", self.failover.instances);
        set_count(
            "rempart_failover_uncovered_hosts",
            self.failover.uncovered_hosts.len() + self.failover.unfenceable_hosts.len(),
        );
        for info in &*STEPS {
            for kind in Kind::table() {
                if info.kinds.is_empty() || info.kinds.contains(&kind.kind) {
                    let count = self.overdue.get(&(kind.name, info.name)).copied().unwrap_or(0);
                    gauge!("rempart_objects_overdue", "kind" => kind.name, "step" => info.name)
                        .set(float(count));
                }
            }
        }
    }
}

fn phase(state: Phase) -> &'static str {
    PHASES.iter().find(|(phase, _)| *phase == state).map_or("other", |(_, name)| name)
}

fn host_state(host: &Object) -> &'static str {
    let cordoned = matches!(&host.spec, Spec::Host(spec) if spec.cordoned);
    match &host.detail {
        Detail::Host(detail) if detail.is_revoked() => "revoked",
        Detail::Host(detail) if !detail.was_seen() => "joining",
        Detail::Host(detail) if !detail.reachable => "unreachable",
        _ if cordoned => "cordoned",
        _ => "ready",
    }
}

/// Returns a host's low disk level; `None` if it has enough space or reports none.
fn disk_level(host: &Object) -> Option<&'static str> {
    let Detail::Host(detail) = &host.detail else { return None };
    let [low, nearly_full] = DISK_LEVELS;
    match detail.report.disk? {
        disk if disk.is_nearly_full() => Some(nearly_full),
        disk if disk.is_low() => Some(low),
        _ => None,
    }
}

fn set_count(name: &'static str, value: usize) {
    gauge!(name).set(float(value));
}

fn set_gauge(name: &'static str, value: u64) {
    gauge!(name).set(float(usize::try_from(value).unwrap_or(usize::MAX)));
}

/// Converts to Prometheus's only number type; exact up to 2^53.
#[allow(clippy::cast_precision_loss)]
fn float(value: usize) -> f64 {
    value as f64
}
