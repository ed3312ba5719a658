//! The leader's reconcilers, which drive actual state towards desired state. One file per reconciler.
//!
//! Each is a level-triggered task that runs while this replica leads: it wakes on a State change or a timer, reads State, and
//! proposes the missing changes. So the cause and number of wake-ups, and earlier events, do not matter.

mod billing;
mod bmc;
mod ceph_revocations;
mod compare;
mod composites;
mod deadlines;
mod failover;
mod fleet_network;
mod founding;
mod handover;
mod hosts;
mod liveness;
mod migrations;
mod placement;
mod replicas;
mod restored;
mod schedules;
mod service_hosts;
mod tenants;
mod upgrade;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use rempart_api::cluster::ReplicaReport;
use rempart_model::ClusterVersion;
use rempart_model::workflow::Secrets;
use tokio::sync::watch;

use crate::fleet::Fleet;
use crate::raft::Node;
use crate::replica::{Pressure, Replica};

pub use fleet_network::FetchAddresses;
pub use founding::FoundingSettings;

/// Fetches the status reports of all current and joining members; `None` for those that do not respond.
pub type FetchReports = Arc<dyn Fn() -> BoxFuture<'static, Vec<(u64, Option<ReplicaReport>)>> + Send + Sync>;

/// Checks a leaving controller for data that it must still hand over. Yields `None` if it may leave, and an error if it does not
/// respond.
pub type CheckLeaving = Arc<dyn Fn(u64) -> BoxFuture<'static, Result<Option<String>, String>> + Send + Sync>;

/// Reasons why controller removals are blocked, by id.
pub type RemovalBlockers = BTreeMap<u64, String>;

/// The reconcilers' interface to the other controllers.
pub struct ReplicaAccess {
    /// Fetches their status reports.
    pub fetch_reports: FetchReports,
    /// Fetches the addresses of one of them.
    pub fetch_addresses: FetchAddresses,
    /// Checks a leaving controller for data to hand over.
    pub check_leaving: CheckLeaving,
    /// Publishes the reasons why removals are blocked.
    pub held_up: watch::Sender<RemovalBlockers>,
}

/// Reconciler settings.
pub struct Settings {
    /// Scale factor for operation deadlines, in percent.
    pub deadline_percent: u64,
    /// Interval between state digest comparisons.
    pub compare_every: Duration,
    /// Highest cluster version to upgrade to.
    pub cluster_version_limit: ClusterVersion,
    /// Seals the secrets of the resources that reconcilers create.
    pub secrets: Arc<dyn Secrets + Send + Sync>,
}

/// Runs all reconcilers whenever this replica leads, until the task is dropped.
pub async fn run(
    node: Node,
    replica: Replica,
    fleet: Fleet,
    founding: FoundingSettings,
    replicas: ReplicaAccess,
    pressure: watch::Receiver<Pressure>,
    settings: Settings,
) {
    let mut leadership = node.leadership();
    let fetch_reports = &replicas.fetch_reports;
    loop {
        if leadership.wait_for(|leadership| leadership.is_me).await.is_err() {
            return;
        }
        let term = leadership.borrow().term;
        tracing::info!(term, "leading");
        tokio::select! {
            biased;
            _ = leadership.wait_for(|now| !now.is_me || now.term != term) => {}
            () = founding::run(&node, &replica, &founding, fetch_reports, settings.cluster_version_limit) => {}
            // Reconcilers return when the State channel closes: this replica is stopping. In a restored cluster, those that make
            // changes wait until it accepts writes. Only those that manage the controllers run at a version that is not served.
            () = replica.once_served(restored::run(&node, &replica)) => {}
            () = restored::once_resumed(&replica, placement::run(&node, &replica)) => return,
            () = restored::once_resumed(&replica, migrations::run(&node, &replica)) => return,
            () = restored::once_resumed(&replica, failover::run(&node, &replica, &fleet)) => {}
            () = restored::once_resumed(&replica, bmc::run(&node, &replica, &fleet, &*settings.secrets)) => {}
            () = restored::once_resumed(&replica, ceph_revocations::run(&node, &replica, &fleet)) => return,
            () = replica.once_served(hosts::run(&node, &replica, &fleet)) => {}
            () = restored::once_resumed(&replica, tenants::run(&node, &replica)) => return,
            () = restored::once_resumed(&replica, service_hosts::run(&node, &replica)) => return,
            () = restored::once_resumed(&replica, composites::run(&node, &replica, &*settings.secrets)) => return,
            () = restored::once_resumed(&replica, schedules::run(&node, &replica)) => {}
            () = restored::once_resumed(&replica, billing::run(&node, &replica)) => {}
            () = replicas::run(&node, &replica, fetch_reports, &replicas.check_leaving, &replicas.held_up) => return,
            () = restored::once_resumed(&replica, deadlines::run(&node, &replica, settings.deadline_percent)) => {}
            () = compare::run(&node, &replica, fetch_reports, settings.compare_every) => {}
            () = upgrade::run(&node, &replica, fetch_reports, settings.cluster_version_limit) => {}
            () = replica.once_served(fleet_network::run(&node, &replica, founding.network_policy, &replicas.fetch_addresses)) => {}
            () = handover::run(&node, pressure.clone(), fetch_reports) => {}
        }
        tracing::info!(term, "no longer the leader");
    }
}

/// Like [`run`], with the reconcilers that the simulation supports. Silent hosts are detected only with a `fleet`.
#[cfg(test)]
pub(crate) async fn run_simulated(
    node: Node,
    replica: Replica,
    fleet: Option<Fleet>,
    founding: FoundingSettings,
    deadline_percent: u64,
) {
    let mut leadership = node.leadership();
    // Neither images nor Postgres are simulated there.
    let check_leaving: CheckLeaving = Arc::new(|_| Box::pin(async { Ok(None) }));
    // All simulated controllers run this release, so none is reported as outdated.
    let fetch_reports: FetchReports = Arc::new(|| Box::pin(async { Vec::new() }));
    let held_up = watch::Sender::default();
    while leadership.wait_for(|leadership| leadership.is_me).await.is_ok() {
        let term = leadership.borrow().term;
        let watch_hosts = async {
            let Some(fleet) = &fleet else { return std::future::pending().await };
            futures::future::join(failover::run(&node, &replica, fleet), hosts::run(&node, &replica, fleet))
                .await;
        };
        tokio::select! {
            biased;
            _ = leadership.wait_for(|now| !now.is_me || now.term != term) => {}
            () = founding::run(&node, &replica, &founding, &fetch_reports, ClusterVersion::NEWEST) => {}
            () = placement::run(&node, &replica) => return,
            () = migrations::run(&node, &replica) => return,
            () = watch_hosts => {}
            () = tenants::run(&node, &replica) => return,
            () = replicas::run(&node, &replica, &fetch_reports, &check_leaving, &held_up) => return,
            () = deadlines::run(&node, &replica, deadline_percent) => {}
        }
    }
}

/// Pause after a proposal that failed: the leader is changing, or the log is full.
const PAUSE: Duration = Duration::from_millis(500);
