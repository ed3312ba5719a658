//! Log compaction.
//!
//! ```text
//!   bytes after the snapshot > max(snapshot_after_bytes, bytes of the snapshot)  --> build a snapshot
//!   the snapshot covers more than was purged                                     --> purge all but the newest keep_bytes
//!   `Node::purge_log_through`                                                    --> build a snapshot, and purge up to that index
//! ```
//!
//! The cost of snapshots thus stays proportional to the write volume, however large the state is. Apart from entries written while a
//! snapshot is built, the log occupies at most the larger of the two thresholds, plus `keep_bytes` and one segment. Every replica
//! compacts independently. A replica that was offline catches up from the log while its missing entries are within the newest
//! `keep_bytes`; otherwise it gets the leader's snapshot.

use std::sync::atomic::Ordering;
use std::time::Duration;

use crate::raft::Node;

/// Interval between compaction checks.
const POLL_INTERVAL: Duration = Duration::from_millis(500);

impl Node {
    /// Asks for a snapshot that covers the applied entry `index`, and for the purge of the log up to there, whatever its size.
    pub fn purge_log_through(&self, index: u64) {
        self.obsolete_through().fetch_max(index, Ordering::Relaxed);
    }
}

/// Compacts the log until consensus stops.
pub(in crate::raft) async fn run(node: &Node) {
    let limits = node.limits().clone();
    // The purge target, and the index of the snapshot that covers it.
    let mut purging: Option<(u64, u64)> = None;
    loop {
        tokio::time::sleep(POLL_INTERVAL).await;
        let snapshot = node.snapshot();
        let covered = snapshot.as_ref().map(|snapshot| snapshot.position().index());
        let behind = node.log_bytes(covered.map_or(0, |index| index + 1)..u64::MAX);
        let size = snapshot.as_ref().map_or(0, super::SnapshotFile::bytes);
        let mut triggered = Ok(());
        let is_damaged = snapshot.as_ref().is_some_and(super::SnapshotFile::is_damaged);
        let obsolete = node.obsolete_through().load(Ordering::Relaxed);
        if is_damaged || covered.unwrap_or(0) < obsolete || behind > limits.snapshot_after_bytes.max(size) {
            // Has no effect if a snapshot is already being built.
            triggered = node.raft().trigger().snapshot().await;
        }
        if let Some(covered) = covered.filter(|_| !is_damaged)
            && purging.is_none_or(|(upto, by)| by != covered || upto < obsolete.min(covered))
        {
            let upto = node.log_suffix_start(limits.keep_bytes, covered + 1).saturating_sub(1);
            let upto = upto.max(obsolete.min(covered));
            if upto > 0 {
                tracing::info!(replica = node.replica_id(), covered, upto, "purging the log");
            }
            purging = Some((upto, covered));
        }
        // Repeat until purged: openraft may learn of a new snapshot after we do, and only purges entries covered by a snapshot it
        // knows.
        if let Some((upto, _)) = purging
            && upto > node.status().purged_index.unwrap_or(0)
        {
            triggered = triggered.and(node.raft().trigger().purge_log(upto).await);
        }
        // Check the status too: without a request to fail, this loop would not notice that consensus stopped.
        if triggered.is_err() || node.status().failure.is_some() {
            return;
        }
    }
}
