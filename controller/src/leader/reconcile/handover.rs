//! Transfers leadership from a leader whose database lags to a replica whose database keeps up.
//!
//! Under [`Pressure::Hard`] a leader refuses every write but keeps sending heartbeats, so no election would replace it. Its log is
//! complete and applied; only its rows lag, and it continues writing them as a follower.

use std::collections::BTreeSet;

use rempart_api::cluster::ReplicaReport;
use tokio::sync::watch;
use tokio::time::sleep;

use super::{FetchReports, PAUSE};
use crate::raft::{Node, TransferError};
use crate::replica::Pressure;

/// Hands over whenever this replica's database is too far behind and another's is not.
pub(super) async fn run(node: &Node, mut pressure: watch::Receiver<Pressure>, fetch_reports: &FetchReports) {
    while pressure.wait_for(|now| *now == Pressure::Hard).await.is_ok() {
        let able = eligible_successors(node.replica_id(), &fetch_reports().await);
        match node.transfer_leadership_to(|id| able.contains(&id)).await {
            Ok(()) => {
                tracing::warn!("transferred leadership because this controller's database cannot keep up")
            }
            // No replica is better off. Writes are refused with the reason.
            Err(TransferError::NoSuccessor) => {}
            Err(error) => {
                tracing::warn!(%error, "this controller's database cannot keep up, and the leadership transfer failed")
            }
        }
        sleep(PAUSE).await;
    }
    // The projection has ended: this replica is stopping.
    std::future::pending().await
}

/// Returns the replicas whose database lag is less than half that of `me`. The margin prevents leadership from flapping while all
/// are slow.
fn eligible_successors(me: u64, reports: &[(u64, Option<ReplicaReport>)]) -> BTreeSet<u64> {
    // A replica that has applied nothing has no meaningful lag.
    let lag = |report: &ReplicaReport| {
        Some(report.applied_index?.saturating_sub(report.flushed_index.unwrap_or(0)))
    };
    let lags = || reports.iter().filter_map(|(id, report)| Some((*id, lag(report.as_ref()?)?)));
    let Some((_, own)) = lags().find(|(id, _)| *id == me) else { return BTreeSet::new() };
    lags().filter(|(id, lag)| *id != me && *lag < own / 2).map(|(id, _)| id).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn report(applied_index: impl Into<Option<u64>>, flushed_index: Option<u64>) -> Option<ReplicaReport> {
        let applied_index = applied_index.into();
        let report = serde_json::json!({
            "version": "1", "appliedIndex": applied_index, "flushedIndex": flushed_index, "logBytes": 0, "snapshotBytes": 0,
            "missingHistory": 0
        });
        Some(serde_json::from_value(report).unwrap())
    }

    #[test]
    fn only_a_replica_with_much_less_lag_takes_over() {
        let reports = [
            (1, report(1000, Some(200))),
            (2, report(990, Some(700))),
            (3, report(1000, Some(590))),
            (4, None),
            (5, report(1000, None)),
            (6, report(None, None)),
        ];
        assert_eq!(eligible_successors(1, &reports), BTreeSet::from([2]));
        assert_eq!(eligible_successors(2, &reports), BTreeSet::new());
        assert_eq!(eligible_successors(5, &reports), BTreeSet::from([2, 3]));
        assert_eq!(
            eligible_successors(4, &reports),
            BTreeSet::new(),
            "it does not know how it is doing itself"
        );
    }
}
