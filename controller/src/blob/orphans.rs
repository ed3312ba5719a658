//! Unreferenced and missing blobs: the controllers' part of `rempart fleet orphans`.
//!
//! ```text
//!   State of the replica that is asked ──┐
//!   own disk against it ─────────────────┼──> judged together
//!   disks of the others, as they say ────┘
//! ```
//!
//! Each replica knows only its own disk, so all are queried; each compares its disk with its own State, once that has caught up with
//! ours. Replicas that do not respond are named, and nothing is inferred from their silence.
//!
//! Deliberately absent: repair orders. `reconciler.rs` removes and fetches blobs by itself; this module reports when it will, and
//! any obstacle.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use rempart_api::Timestamp;
use rempart_api::fleet::{BlobOrphan, BlobOrphanClass, BlobOrphans, NotAsked};
use rempart_api::storage::BlobSpec;
use rempart_model::State;
use rempart_proto::blob::v1::blobs_client::BlobsClient;
use rempart_proto::blob::v1::{CompareRequest, CompareResponse, Lacking, Unneeded};
use tokio::time::{Instant, timeout};
use tonic::Code;

use super::reconciler::{KINDS_WITH_CONTENT, blobs_of};
use super::replication::status_message;
use super::{BlobError, BlobName, Blobs};
use crate::replica::now;

/// Maximum number of orphans listed, and of unreferenced blobs reported by one replica.
const MAX_ORPHANS: usize = 1000;
/// Maximum number of missing blobs reported by one replica. With the longest error texts, the message stays below the 4 MiB limit.
const MAX_MISSING: usize = 10_000;
const MAX_ERROR_LENGTH: usize = 200;
/// Maximum number of references listed per blob.
const MAX_REFERENCES: usize = 20;
/// Timeout for another replica's response, which includes catching up and listing its directory.
const PEER_TIMEOUT: Duration = Duration::from_secs(5);

/// One replica's response, or the reason there is none.
type PeerResponse = Result<CompareResponse, String>;

impl Blobs {
    /// Returns the blob orphans according to the local State. Queries the other replicas if `ask` is set.
    pub async fn orphans(&self, query_peers: bool) -> BlobOrphans {
        let state = self.inner.replica.state();
        let (me, others) = (self.inner.node.replica_id(), self.inner.peers.others());
        let replica_ids = others.iter().copied().filter(|_| query_peers).chain([me]).collect();
        let mut responses = self.query_replicas(&state, &replica_ids).await;
        for id in others {
            responses
                .entry(id)
                .or_insert_with(|| Err("a stale read does not query other controllers".to_owned()));
        }
        let task = tokio::task::spawn_blocking(move || {
            find_orphans(&ReferencedBlobs::of(&state), &responses, now())
        });
        task.await.unwrap_or_default()
    }

    /// Returns, for each of these replicas, the referenced blobs it lacks, or the reason it did not respond.
    pub async fn lacking_at(&self, ids: &BTreeSet<u64>) -> BTreeMap<u64, Result<BTreeSet<String>, String>> {
        let responses = self.query_replicas(&self.inner.replica.state(), ids).await.into_iter();
        let names = |response: CompareResponse| response.lacking.into_iter().map(|blob| blob.name).collect();
        responses.map(|(id, response)| (id, response.map(names))).collect()
    }

    async fn query_replicas(&self, state: &Arc<State>, ids: &BTreeSet<u64>) -> BTreeMap<u64, PeerResponse> {
        let queries = ids.iter().map(|&id| async move {
            let response = if id == self.inner.node.replica_id() {
                self.compare_own(state.clone()).await.map_err(|error| error.to_string())
            } else {
                self.query_peer(id, state.applied_index()).await
            };
            (id, response)
        });
        futures_util::future::join_all(queries).await.into_iter().collect()
    }

    async fn query_peer(&self, id: u64, applied_index: u64) -> PeerResponse {
        let connection = self.inner.peers.connection(id).ok_or("its address is unknown")?;
        let mut client = BlobsClient::new(connection);
        let answer = timeout(PEER_TIMEOUT, client.compare(CompareRequest { applied_index })).await;
        let answer = answer.map_err(|_| format!("no response within {} s", PEER_TIMEOUT.as_secs()))?;
        answer.map(tonic::Response::into_inner).map_err(|status| match status.code() {
            Code::Unimplemented => "it runs an older release that does not support this query".to_owned(),
            _ => status_message(&status),
        })
    }

    /// Compares this replica's disk with `state`.
    ///
    /// # Errors
    /// When its directory cannot be read.
    pub(super) async fn compare_own(&self, state: Arc<State>) -> Result<CompareResponse, BlobError> {
        let store = self.inner.store.clone();
        let looked = tokio::task::spawn_blocking(move || {
            Ok::<_, BlobError>((super::reconciler::referenced_blobs(&state), store.list()?))
        });
        let (referred, local) = looked.await.map_err(|error| BlobError::Io {
            operation: "scanning the blobs".to_owned(),
            error: std::io::Error::other(error),
        })??;
        let wanted = self.inner.last_requested.lock().clone();
        let (memory, now, grace) = (self.reconciler_state(), Instant::now(), self.inner.grace);
        let unneeded = local.iter().filter(|(name, _)| !referred.contains_key(name)).map(|(name, bytes)| {
            let idle = memory.unreferenced.get(name);
            let remaining = match (idle, wanted.get(name)) {
                (Some(idle), _) => grace.saturating_sub(now - idle.since),
                // The grace period starts only after one such period without a request.
                (None, Some(at)) => grace.saturating_mul(2).saturating_sub(now - *at),
                (None, None) => grace,
            };
            Unneeded {
                name: name.to_string(),
                size_bytes: *bytes,
                known_for_ms: idle.map(|idle| ms(now - idle.since)),
                stays_for_ms: ms(remaining),
                trouble: idle.map(|idle| truncate(&idle.last_error)).unwrap_or_default(),
            }
        });
        let is_missing = |(name, blob): &(&BlobName, &BlobSpec)| local.get(name) != Some(&blob.size_bytes);
        let lacking = referred.iter().filter(is_missing).map(|(name, _)| {
            let missing = memory.missing.get(name);
            Lacking {
                name: name.to_string(),
                known_for_ms: missing.map(|missing| ms(now - missing.since)),
                trouble: missing.map(|missing| truncate(&missing.last_error)).unwrap_or_default(),
            }
        });
        let (unneeded, more_unneeded) = take_limited(MAX_ORPHANS, unneeded);
        let (lacking, more_lacking) = take_limited(MAX_MISSING, lacking);
        Ok(CompareResponse { unneeded, lacking, more_unneeded, more_lacking })
    }
}

fn take_limited<T>(most: usize, all: impl Iterator<Item = T>) -> (Vec<T>, bool) {
    let mut some: Vec<T> = all.take(most + 1).collect();
    let more = some.len() > most;
    some.truncate(most);
    (some, more)
}

fn ms(time: Duration) -> u64 {
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX)
}

fn truncate(text: &str) -> String {
    text.chars().take(MAX_ERROR_LENGTH).collect()
}

/// The blobs that State references, each with its size and referencing resources.
#[derive(Default)]
struct ReferencedBlobs(BTreeMap<String, (u64, Vec<String>)>);

impl ReferencedBlobs {
    fn of(state: &State) -> ReferencedBlobs {
        let mut rows = ReferencedBlobs::default();
        let objects = KINDS_WITH_CONTENT.into_iter().flat_map(|kind| state.of_kind(kind));
        for (object, blob) in objects.flat_map(|object| blobs_of(object).map(move |blob| (object, blob))) {
            let Some(name) = BlobName::of(blob) else { continue };
            let row = rows.0.entry(name.to_string()).or_insert_with(|| (blob.size_bytes, Vec::new()));
            if row.1.len() < MAX_REFERENCES {
                row.1.push(object.urn.to_string());
            }
        }
        rows
    }
}

/// Derives the orphan list from the replicas' responses.
fn find_orphans(
    rows: &ReferencedBlobs,
    responses: &BTreeMap<u64, PeerResponse>,
    now: Timestamp,
) -> BlobOrphans {
    let not_asked: Vec<NotAsked> = responses
        .iter()
        .filter_map(|(id, response)| {
            Some(NotAsked { controller: *id, why: response.as_ref().err()?.clone() })
        })
        .collect();
    let responded: BTreeMap<u64, &CompareResponse> =
        responses.iter().filter_map(|(id, response)| Some((*id, response.as_ref().ok()?))).collect();
    let silent: Vec<u64> = not_asked.iter().map(|one| one.controller).collect();
    let mut more = responded.values().any(|response| response.more_unneeded || response.more_lacking);
    // Beyond the last name of a truncated response, that replica's blobs are unknown.
    let cut = responded
        .values()
        .filter(|response| response.more_lacking)
        .filter_map(|response| response.lacking.last());
    let horizon = cut.map(|last| last.name.as_str()).min();
    let mut lacking = BTreeMap::<&str, BTreeMap<u64, &Lacking>>::new();
    for (id, response) in &responded {
        for one in response.lacking.iter().filter(|one| horizon.is_none_or(|last| one.name.as_str() <= last))
        {
            lacking.entry(&one.name).or_default().insert(*id, one);
        }
    }
    let mut items = Vec::new();
    for (name, reports) in &lacking {
        // A replica whose State is ahead of ours may report a blob that we do not know yet.
        let Some((bytes, references)) = rows.0.get(*name) else { continue };
        let with_rows =
            |orphan: BlobOrphan| BlobOrphan { bytes: *bytes, references: references.clone(), ..orphan };
        let holders: Vec<u64> = responded.keys().copied().filter(|id| !reports.contains_key(id)).collect();
        if holders.is_empty() {
            items.push(with_rows(lost_orphan(name, reports, &silent, now)));
        } else {
            items.extend(reports.iter().map(|(id, one)| with_rows(missing(*id, one, &holders, now))));
        }
    }
    for (id, response) in &responded {
        let unneeded = response.unneeded.iter().filter(|one| !rows.0.contains_key(&one.name));
        items.extend(unneeded.map(|one| unneeded_one(*id, one, now)));
    }
    items.sort_by(|one, other| {
        (one.class, &one.name, one.controller).cmp(&(other.class, &other.name, other.controller))
    });
    more |= items.len() > MAX_ORPHANS;
    items.truncate(MAX_ORPHANS);
    BlobOrphans { items, more, not_asked }
}

fn orphan(name: &str, class: BlobOrphanClass, known_for_ms: Option<u64>, now: Timestamp) -> BlobOrphan {
    BlobOrphan {
        name: name.to_owned(),
        class,
        controller: None,
        bytes: 0,
        since: known_for_ms.map(|ms| at(now, -i64::try_from(ms).unwrap_or(i64::MAX))),
        goes_at: None,
        references: Vec::new(),
        message: String::new(),
    }
}

fn at(now: Timestamp, ms: i64) -> Timestamp {
    Timestamp::from_unix_ms(now.unix_ms().saturating_add(ms))
}

fn lost_orphan(name: &str, reports: &BTreeMap<u64, &Lacking>, silent: &[u64], now: Timestamp) -> BlobOrphan {
    let checked = join_ids(reports.keys());
    let others = match silent {
        [] => String::new(),
        silent => {
            format!(
                " Not checked: {}. If one of these has the file, it is repaired when that controller is back.",
                join_ids(silent)
            )
        }
    };
    // Measured from when the last replica lost it.
    let known_for_ms = reports.values().filter_map(|one| one.known_for_ms).min();
    BlobOrphan {
        message: format!(
            "Controllers that were checked and do not have the file: {checked}.{others} Put a file with this digest into the blob \
             directory of any controller (DATA_DIR/blobs/{name}), from a copy or from the images of a host that has a volume \
             based on it; the other controllers then fetch it. Or upload the same data to a new volume (rempart image \
             upload, under a new name); for a model, upload its file again (rempart model upload). Or delete the resources that refer to it."
        ),
        ..orphan(name, BlobOrphanClass::Lost, known_for_ms, now)
    }
}

fn missing(id: u64, one: &Lacking, holders: &[u64], now: Timestamp) -> BlobOrphan {
    let last_error = match one.trouble.as_str() {
        "" => String::new(),
        last_error => format!(" The last attempt failed: {last_error}. It retries at least once a minute."),
    };
    BlobOrphan {
        controller: Some(id),
        message: format!(
            "Controller {id} fetches the file automatically from a controller that has it: {}.{last_error}",
            join_ids(holders)
        ),
        ..orphan(&one.name, BlobOrphanClass::Missing, one.known_for_ms, now)
    }
}

fn unneeded_one(id: u64, one: &Unneeded, now: Timestamp) -> BlobOrphan {
    let goes_at = at(now, i64::try_from(one.stays_for_ms).unwrap_or(i64::MAX));
    let message = match (one.trouble.as_str(), one.known_for_ms) {
        ("", Some(_)) => {
            format!(
                "No volume or image refers to this file. Controller {id} removes it automatically soon after {goes_at}."
            )
        }
        ("", None) => format!(
            "No volume or image refers to this file, but it was received or requested recently, possibly by an upload in \
             progress. Controller {id} removes it automatically soon after {goes_at}, if it is still unreferenced."
        ),
        (last_error, _) => format!(
            "No volume or image refers to this file. Controller {id} failed to remove it: {last_error}. It retries every few seconds."
        ),
    };
    BlobOrphan {
        controller: Some(id),
        bytes: one.size_bytes,
        goes_at: Some(goes_at),
        message,
        ..orphan(&one.name, BlobOrphanClass::Unneeded, one.known_for_ms, now)
    }
}

fn join_ids<'a>(ids: impl IntoIterator<Item = &'a u64>) -> String {
    let ids: BTreeSet<u64> = ids.into_iter().copied().collect();
    ids.iter().map(u64::to_string).collect::<Vec<_>>().join(", ")
}

#[cfg(test)]
mod tests;
