//! The cluster version goes up once every controller knows the next one (`rempart_model::ClusterVersion`).

use std::time::Duration;

use rempart_model::{ClusterVersion, Command, UpgradeCommand};
use tokio::time::sleep;

use super::FetchReports;
use crate::raft::Node;
use crate::replica::{Replica, propose_as_system};

/// Poll interval.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Raises the cluster version step by step up to `limit`, then waits forever.
pub(super) async fn run(node: &Node, replica: &Replica, fetch_reports: &FetchReports, limit: ClusterVersion) {
    replica.once(|state| state.core().cluster_id.is_some(), async {}).await;
    let mut logged = None;
    loop {
        let now = replica.state().core().version;
        if now >= limit {
            return std::future::pending().await;
        }
        let next = now.next();
        let behind = outdated_controllers(next, fetch_reports().await);
        if behind.is_empty() {
            let raised = propose_as_system(node, Command::Upgrade(UpgradeCommand { version: next })).await;
            match raised.as_deref() {
                Ok(Ok(_)) => {
                    tracing::info!(version = %next, "raised the cluster version");
                    continue;
                }
                Ok(Err(refusal)) => {
                    tracing::error!(detail = refusal.detail.as_str(), "cluster version upgrade refused")
                }
                Err(error) => tracing::warn!(%error, "failed to raise the cluster version; retrying"),
            }
        } else if logged.as_ref() != Some(&behind) {
            // Log once per distinct list, not once per poll.
            tracing::info!(version = %next, waits_for = ?behind, "cluster version upgrade is waiting for controllers");
            logged = Some(behind);
        }
        sleep(POLL_INTERVAL).await;
    }
}

/// Returns the controllers that have not reported support for `version`.
pub(super) fn outdated_controllers(
    version: ClusterVersion,
    reports: Vec<(u64, Option<rempart_api::cluster::ReplicaReport>)>,
) -> Vec<u64> {
    let knows = |report: Option<rempart_api::cluster::ReplicaReport>| {
        report.is_some_and(|report| report.newest_cluster_version >= version.0)
    };
    reports.into_iter().filter_map(|(id, report)| (!knows(report)).then_some(id)).collect()
}
