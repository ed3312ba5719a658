//! Compares the replicas' state digests.
//!
//! ```text
//!   Digest ──(every replica notes its digest there)──> ask all ──> a majority has D
//!                                                                   all have D: that is it
//!                                                                   some have not: Digest { agreed: D } ──> those stop
//! ```
//!
//! The leader collects the digests, and is checked like the others. If no majority agrees, the correct state is unknown: this is
//! reported, and no action is taken.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use rempart_model::{AgreedDigest, Command, DigestCommand};
use tokio::time::{Instant, sleep};

use super::FetchReports;
use crate::raft::{Members, Node};
use crate::replica::{Replica, propose_as_system};

/// Retry interval for a replica that has no digest yet.
const RETRY_INTERVAL: Duration = Duration::from_millis(100);
/// Timeout after which a replica is assumed to have no digest.
const DIGEST_TIMEOUT: Duration = Duration::from_secs(5);

/// Compares periodically, even without writes: a restarted replica may have come back with different state.
pub(super) async fn run(node: &Node, replica: &Replica, fetch_reports: &FetchReports, every: Duration) {
    metrics::gauge!("rempart_state_differs").set(0.0);
    loop {
        sleep(every).await;
        let alone = node.members().borrow().addresses.len() < 2;
        let command = Command::Digest(DigestCommand { agreed: None });
        if alone || replica.state().core().version < command.since() {
            continue;
        }
        if let Err(why) = compare(node, replica, fetch_reports).await {
            tracing::warn!(why, "failed to compare the controllers' state; retrying");
        }
    }
}

async fn compare(node: &Node, replica: &Replica, fetch_reports: &FetchReports) -> Result<(), String> {
    let index = propose(node, replica, None).await?;
    let members = node.members().borrow().clone();
    let deadline = Instant::now() + DIGEST_TIMEOUT;
    let reported = loop {
        let reported = collect_digests(index, fetch_reports().await);
        if reported.len() == members.addresses.len() || Instant::now() >= deadline {
            break reported;
        }
        sleep(RETRY_INTERVAL).await;
    };
    match compare_digests(&members, &reported) {
        DigestComparison::Same => metrics::gauge!("rempart_state_differs").set(0.0),
        DigestComparison::Unknown => {}
        DigestComparison::Differ { agreed, wrong } => {
            tracing::error!(
                index,
                digest = agreed,
                ?wrong,
                "the state of some controllers differs from the majority's; they will stop"
            );
            let agreed = AgreedDigest { index, digest: agreed };
            propose(node, replica, Some(agreed)).await?;
        }
        DigestComparison::NoMajority => {
            metrics::gauge!("rempart_state_differs").set(1.0);
            tracing::error!(index, had = ?reported, "controllers have different states, and no majority agrees");
        }
    }
    Ok(())
}

/// Proposes a digest entry and returns its index.
async fn propose(node: &Node, replica: &Replica, agreed: Option<AgreedDigest>) -> Result<u64, String> {
    let before = replica.recorded_digest().map(|recorded| recorded.index);
    let command = Command::Digest(DigestCommand { agreed });
    propose_as_system(node, command).await.map_err(|error| error.to_string())?.as_ref().as_ref().map_err(
        // Not expected: the preconditions were checked.
        |refusal| refusal.detail.to_string(),
    )?;
    // Only the leader proposes them, so the newest is this one.
    let recorded =
        replica.recorded_digest().map(|recorded| recorded.index).filter(|index| Some(*index) > before);
    recorded.ok_or_else(|| "no digest was recorded at the entry".to_owned())
}

/// Returns each replica's digest at `index`, omitting replicas without one.
fn collect_digests(
    index: u64,
    reports: Vec<(u64, Option<rempart_api::cluster::ReplicaReport>)>,
) -> BTreeMap<u64, String> {
    let recorded = reports.into_iter().filter_map(|(id, report)| Some((id, report?.state_digest?)));
    recorded
        .filter(|(_, compared)| compared.index == index)
        .map(|(id, compared)| (id, compared.digest))
        .collect()
}

#[derive(Debug, PartialEq, Eq)]
enum DigestComparison {
    /// All reported digests are equal.
    Same,
    /// Too few replicas reported a digest.
    Unknown,
    /// A majority has `agreed`, `wrong` have not.
    Differ { agreed: String, wrong: BTreeSet<u64> },
    /// The digests differ, and none has a majority.
    NoMajority,
}

fn compare_digests(members: &Members, reported: &BTreeMap<u64, String>) -> DigestComparison {
    let digests: BTreeSet<&String> = reported.values().collect();
    let agreed = digests.iter().find(|digest| {
        // While the members change, each set of voters has to agree.
        members.voters.iter().all(|voters| {
            let same = voters.iter().filter(|id| reported.get(id) == Some(digest)).count();
            same > voters.len() / 2
        })
    });
    match agreed {
        Some(_) if digests.len() == 1 => DigestComparison::Same,
        Some(agreed) => DigestComparison::Differ {
            agreed: (*agreed).clone(),
            wrong: reported.iter().filter(|(_, digest)| digest != agreed).map(|(id, _)| *id).collect(),
        },
        None if digests.len() > 1 => DigestComparison::NoMajority,
        None => DigestComparison::Unknown,
    }
}

#[cfg(test)]
mod tests;
