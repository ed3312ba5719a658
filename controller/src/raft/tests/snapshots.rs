//! Tests of log compaction, and of replicas that need purged entries.

use std::collections::BTreeMap;

use tokio::time::Instant;

use super::{
    cluster::{Cluster, eventually},
    machine::InstallMode,
};
use crate::raft::{Limits, Settings, snapshot::STALL_TIMEOUT};

/// Starts a cluster with tiny compaction thresholds.
async fn small(size: u64) -> Cluster {
    small_with(size, false).await
}

async fn small_with(size: u64, doors: bool) -> Cluster {
    let mut cluster = Cluster::new(size).await;
    cluster.relays = doors.then(BTreeMap::new);
    cluster.limits = Limits { snapshot_after_bytes: 4 << 10, keep_bytes: 1 << 10, ..Limits::default() };
    for id in 1..=size {
        cluster.start(id).await;
    }
    cluster.await_converged().await;
    cluster
}

/// Writes until replica `id` has purged its log beyond `index`. Returns the last write.
async fn write_until_purged(cluster: &Cluster, id: u64, index: u64) -> String {
    let mut number = 0;
    loop {
        let text = format!("{index}-{number}");
        cluster.write(&text).await;
        if cluster.node(id).status().purged_index > Some(index) {
            return text;
        }
        number += 1;
        assert!(number < 20_000, "its log is never cut: {:?}", cluster.node(id).status());
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn logs_are_compacted_and_a_restart_recovers_everything() {
    let mut cluster = small(3).await;
    let mut last = String::new();
    for id in 1..=3 {
        last = write_until_purged(&cluster, id, 50).await;
    }
    let before = cluster.agree(&last).await;
    for id in 1..=3 {
        let status = cluster.node(id).status();
        assert!(status.purged_index <= status.snapshot_index, "{status:?}");
        assert!(status.snapshot_index <= status.applied_index, "{status:?}");
        cluster.kill(id).await;
    }
    let snapshot_of_two = std::fs::read_dir(cluster.log_dir(2).join("snapshots")).unwrap().count();
    assert_eq!(snapshot_of_two, 1, "older snapshots are deleted");
    // One state machine loses its data, and recovers from its snapshot and the rest of the log.
    cluster.journal(2).forget_after(10);
    for id in 1..=3 {
        cluster.start(id).await;
    }
    assert_eq!(cluster.agree(&last).await, before);
    assert_eq!(cluster.journal(2).installed(), 1);
    assert_eq!(cluster.journal(1).installed() + cluster.journal(3).installed(), 0);
    cluster.write("after").await;
    cluster.agree("after").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn lagging_replica_receives_a_snapshot() {
    let mut cluster = small(3).await;
    cluster.write("before").await;
    cluster.agree("before").await;
    let leader = cluster.leader().await;
    let lagging = leader % 3 + 1;
    let known = cluster.node(lagging).status().last_log_index.unwrap();
    cluster.kill(lagging).await;
    for id in (1..=3).filter(|id| *id != lagging) {
        write_until_purged(&cluster, id, known).await;
    }
    cluster.start(lagging).await;
    cluster.write("after").await;
    cluster.agree("after").await;
    assert!(cluster.journal(lagging).installed() >= 1);
    // The installed snapshot survives a restart.
    cluster.kill(lagging).await;
    cluster.start(lagging).await;
    cluster.write("again").await;
    cluster.agree("again").await;
}

/// Writes continue while snapshots are built, and while one is sent.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn voter_caught_up_by_snapshot_counts_again() {
    let mut cluster = small(3).await;
    let leader = cluster.leader().await;
    let (lagging, other) = (leader % 3 + 1, (leader + 1) % 3 + 1);
    cluster.kill(lagging).await;
    let last = write_until_purged(&cluster, leader, 100).await;
    cluster.start(lagging).await;
    eventually("it has caught up", || {
        cluster.journal(lagging).published().last().is_some_and(|(_, bytes)| *bytes == last).then_some(())
    })
    .await;
    // The caught-up replica forms a quorum without the third one; it may even lead.
    cluster.kill(other).await;
    cluster.write("two of three").await;
    cluster.kill(leader).await;
    cluster.start(other).await;
    cluster.write("the other two").await;
    cluster.start(leader).await;
    cluster.write("all").await;
    cluster.agree("all").await;
}

/// Returns a cluster and the id of a stopped replica so far behind that any leader must send it a snapshot larger than
/// `snapshot_bytes`.
async fn with_lagging_replica(snapshot_bytes: usize) -> (Cluster, u64) {
    let mut cluster = small_with(3, true).await;
    let leader = cluster.leader().await;
    let lagging = leader % 3 + 1;
    let known = cluster.node(lagging).status().last_log_index;
    cluster.kill(lagging).await;
    cluster.write("before").await;
    cluster.write(&"x".repeat(snapshot_bytes)).await;
    for id in (1..=3).filter(|id| *id != lagging) {
        let has = || {
            let status = cluster.node(id).status();
            status.purged_index > known && status.snapshot_bytes > snapshot_bytes as u64
        };
        for number in 0.. {
            if has() {
                break;
            }
            assert!(number < 20_000, "no snapshot: {:?}", cluster.node(id).status());
            cluster.write(&number.to_string()).await;
        }
    }
    (cluster, lagging)
}

/// The connection stays open but drops all traffic, including the response that the snapshot is installed. A leader that kept
/// waiting for that response would never replicate to this replica again.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn blackholed_connection_during_install_recovers_in_seconds() {
    let (mut cluster, lagging) = with_lagging_replica(0).await;
    cluster.journal(lagging).install_at(InstallMode::Stuck);
    cluster.start(lagging).await;
    eventually("it installs", || (cluster.journal(lagging).installing() > 0).then_some(())).await;
    cluster.relay(lagging).blackhole_after(0);
    eventually("the line is silent", || cluster.relay(lagging).has_fallen_silent().then_some(())).await;
    cluster.journal(lagging).install_at(InstallMode::Ordinary);
    cluster.write("after").await;
    cluster.agree("after").await;
}

/// The rest of the snapshot is sent over a new connection, without waiting for the first to time out.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn blackholed_connection_during_transfer_recovers_in_seconds() {
    let (mut cluster, lagging) = with_lagging_replica(1 << 20).await;
    cluster.silent_after = 1 << 20;
    cluster.start(lagging).await;
    eventually("the line is silent", || cluster.relay(lagging).has_fallen_silent().then_some(())).await;
    let started_at = Instant::now();
    cluster.write("after").await;
    cluster.agree("after").await;
    assert!(
        started_at.elapsed() < STALL_TIMEOUT,
        "timed out waiting for a transfer, which may be stuck on a connection that was given up: {:?}",
        started_at.elapsed()
    );
}

/// A replica that lost its log must not start from its remaining files.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn snapshot_does_not_replace_lost_votes() {
    let mut cluster = small(1).await;
    write_until_purged(&cluster, 1, 10).await;
    cluster.kill(1).await;
    for entry in std::fs::read_dir(cluster.log_dir(1)).unwrap() {
        let path = entry.unwrap().path();
        if path.is_file() {
            std::fs::remove_file(path).unwrap();
        }
    }
    let settings = Settings::new(1, cluster.log_dir(1));
    let machine = cluster.journal(1).clone();
    let refused = crate::raft::Node::start(settings, machine, super::cluster::outsider()).await;
    assert!(refused.err().unwrap().to_string().contains("with a new ID"));
}
