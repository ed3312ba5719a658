//! Audit trail maintenance: a replica that installed a snapshot backfills the trail and the usage records from its peers, and audit
//! rows past the retention period are removed.
//!
//! The task needs no notifications: gaps are recorded in Postgres with the snapshot, and cleared with the rows that fill them. A
//! peer serves only ranges that it has completely, so a trail with a gap is never taken for complete.

mod usage;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

use rempart_mutual_tls::require_controller;
use rempart_proto::raft::v1::history_client::HistoryClient;
use rempart_proto::raft::v1::history_server::{History as HistoryRpc, HistoryServer};
use rempart_proto::raft::v1::{
    self as wire, AuditRequest, AuditResponse, MissingRequest, MissingResponse, UsageRequest, UsageResponse,
};
use tokio::sync::watch;
use tonic::{Code, Request, Response, Status};
use uuid::Uuid;

use crate::pki::Peers;
use crate::replica::now;
use crate::store::{AuditHistory, AuditRow, Store, StoreError};

/// Rows asked for at a time.
const FETCH_ROWS: u32 = 500;
/// Largest message: as many rows of the longest refusals.
const MAX_MESSAGE_BYTES: usize = 16 << 20;
/// Timeout for a peer's response.
const FETCH_TIMEOUT: Duration = Duration::from_secs(30);
/// Timeout for a peer to report its gaps.
const GAPS_TIMEOUT: Duration = Duration::from_secs(5);
const DAY_MS: u64 = 24 * 60 * 60 * 1000;
/// Interval between retention checks, and the pause between batches that lets other writers in.
const TRIM_INTERVAL: Duration = Duration::from_secs(600);
const TRIM_BATCH_PAUSE: Duration = Duration::from_millis(100);
/// Poll interval while there is no gap or no peer can fill it.
const POLL_INTERVAL: Duration = Duration::from_secs(2);

/// Backfills gaps until the task is dropped, and publishes the number of missing entries to `missing`.
pub async fn backfill(store: Arc<Store>, peers: Peers, missing: watch::Sender<u64>) {
    let mut logged = false;
    loop {
        match backfill_once(&store, &peers, &missing).await {
            Ok(BackfillProgress::Advanced) => logged = false,
            Ok(BackfillProgress::Idle) => tokio::time::sleep(POLL_INTERVAL).await,
            Err(why) => {
                if !logged {
                    tracing::warn!(why, "part of the audit trail is missing and no peer can provide it yet");
                    logged = true;
                }
                tokio::time::sleep(POLL_INTERVAL).await;
            }
        }
    }
}

/// Removes audit rows older than `days`, until the task is dropped.
pub async fn trim(store: Arc<Store>, days: u64) {
    let retention_ms = i64::try_from(days.saturating_mul(DAY_MS)).unwrap_or(i64::MAX);
    let mut logged = false;
    loop {
        let pause = match store.trim_audit(now().unix_ms().saturating_sub(retention_ms)).await {
            Ok(true) => TRIM_BATCH_PAUSE,
            // Retry soon if the database is not created yet or is unavailable.
            Err(StoreError::NotOpen) => POLL_INTERVAL,
            Err(error) => {
                if !logged {
                    tracing::warn!(%error, "failed to trim the audit trail; retrying");
                    logged = true;
                }
                POLL_INTERVAL
            }
            Ok(false) => {
                logged = false;
                TRIM_INTERVAL
            }
        };
        tokio::time::sleep(pause).await;
    }
}

enum BackfillProgress {
    Advanced,
    Idle,
}

async fn backfill_once(
    store: &Store,
    peers: &Peers,
    missing: &watch::Sender<u64>,
) -> Result<BackfillProgress, String> {
    let gaps = match store.audit_gaps().await {
        // A database that is not created yet has no gaps.
        Err(StoreError::NotOpen) => return Ok(BackfillProgress::Idle),
        gaps => gaps.map_err(|error| error.to_string())?,
    };
    missing.send_replace(gaps.iter().map(|gap| gap.end() - gap.start() + 1).sum());
    if gaps.is_empty() {
        return Ok(BackfillProgress::Idle);
    }
    let mut errors = Vec::new();
    // A gap that no peer can fill does not block the others.
    for gap in gaps {
        match fetch_from_peers(peers, &gap).await {
            Ok((peer, history)) => {
                let (first, complete_to, rows) = (*gap.start(), history.complete_to, history.rows.len());
                // The records come first, because the audit rows close the gap for both.
                usage::copy(store, peers, peer, first..=complete_to).await?;
                store.fill_audit_gap(first, &history).await.map_err(|error| error.to_string())?;
                tracing::info!(peer, first, complete_to, rows, "backfilled the audit trail");
                return Ok(BackfillProgress::Advanced);
            }
            Err(why) => errors.push(format!("entries {} to {}: {why}", gap.start(), gap.end())),
        }
    }
    Err(errors.join("; "))
}

/// Fetches the start of a gap and returns it with the supplying peer. Rows removed by retention count as lost only if every replica
/// has responded and none has them.
async fn fetch_from_peers(peers: &Peers, gap: &RangeInclusive<u64>) -> Result<(u64, AuditHistory), String> {
    let (mut trimmed, mut silent, mut errors) = (None, false, Vec::new());
    for id in peers.others() {
        match fetch(peers, id, *gap.start(), *gap.end()).await {
            Ok(history) if history.trimmed => trimmed = Some((id, history)),
            Ok(history) => return Ok((id, history)),
            Err(FetchError { not_found, why }) => {
                silent |= !not_found;
                errors.push(format!("replica {id}: {why}"));
            }
        }
    }
    trimmed.filter(|_| !silent).ok_or_else(|| errors.join("; "))
}

/// The reason a replica supplied no rows.
struct FetchError {
    /// The replica reported that it lacks them.
    not_found: bool,
    why: String,
}

impl From<&str> for FetchError {
    fn from(why: &str) -> FetchError {
        FetchError { not_found: false, why: why.to_owned() }
    }
}

/// Returns each replica's audit gaps, or the reason it did not respond. `store` belongs to replica `me`.
pub async fn missing(
    store: &Store,
    peers: &Peers,
    me: u64,
    ids: &BTreeSet<u64>,
) -> BTreeMap<u64, Result<Vec<RangeInclusive<u64>>, String>> {
    let missing = ids.iter().map(|&id| async move {
        let missing = match id == me {
            true => store.audit_gaps().await.map_err(|error| error.to_string()),
            false => missing_at(peers, id).await,
        };
        (id, missing)
    });
    futures_util::future::join_all(missing).await.into_iter().collect()
}

async fn missing_at(peers: &Peers, id: u64) -> Result<Vec<RangeInclusive<u64>>, String> {
    let connection = peers.connection(id).ok_or("its address is unknown")?;
    let mut client = HistoryClient::new(connection);
    let result = tokio::time::timeout(GAPS_TIMEOUT, client.missing(MissingRequest {})).await;
    let answer = result.map_err(|_| "request timed out")?.map_err(|status| status.message().to_owned())?;
    Ok(answer.into_inner().entries.into_iter().map(|entries| entries.first..=entries.last).collect())
}

async fn fetch(peers: &Peers, id: u64, first: u64, last: u64) -> Result<AuditHistory, FetchError> {
    let connection = peers.connection(id).ok_or("its address is unknown")?;
    let mut client = HistoryClient::new(connection).max_decoding_message_size(MAX_MESSAGE_BYTES);
    let result = tokio::time::timeout(FETCH_TIMEOUT, client.audit(AuditRequest { first, last })).await;
    let answer = result.map_err(|_| "request timed out")?.map_err(|status| FetchError {
        not_found: status.code() == Code::NotFound,
        why: status.message().to_owned(),
    })?;
    let AuditResponse { rows, complete_to, trimmed } = answer.into_inner();
    if !(first..=last).contains(&complete_to) {
        return Err("it responded with entries outside the requested range".into());
    }
    let rows = rows.into_iter().map(|row| from_wire(row, first, complete_to)).collect::<Option<_>>();
    Ok(AuditHistory {
        rows: rows.ok_or("it responded with rows that were not requested")?,
        complete_to,
        trimmed,
    })
}

fn from_wire(row: wire::AuditRow, first: u64, last: u64) -> Option<AuditRow> {
    Some(AuditRow {
        log_index: i64::try_from(row.log_index).ok().filter(|_| (first..=last).contains(&row.log_index))?,
        ordinal: i32::try_from(row.ordinal).ok()?,
        at_ms: row.at_ms,
        request_id: Uuid::from_slice(&row.request_id).ok()?,
        actor: row.actor,
        action: row.action,
        subject: row.subject,
        outcome: row.outcome,
    })
}

fn to_wire(row: AuditRow) -> wire::AuditRow {
    wire::AuditRow {
        log_index: row.log_index.unsigned_abs(),
        ordinal: row.ordinal.unsigned_abs(),
        at_ms: row.at_ms,
        request_id: row.request_id.as_bytes().to_vec(),
        actor: row.actor,
        action: row.action,
        subject: row.subject,
        outcome: row.outcome,
    }
}

/// Serves the audit trail and the usage records to peers.
pub struct Server(Arc<Store>);

/// The gRPC service of `store`'s history, for the listener between replicas.
pub fn server(store: Arc<Store>) -> HistoryServer<Server> {
    HistoryServer::new(Server(store)).max_encoding_message_size(MAX_MESSAGE_BYTES)
}

#[tonic::async_trait]
impl HistoryRpc for Server {
    async fn audit(&self, request: Request<AuditRequest>) -> Result<Response<AuditResponse>, Status> {
        require_controller(&request)?;
        let AuditRequest { first, last } = request.into_inner();
        if first > last || i64::try_from(last).is_err() {
            return Err(Status::invalid_argument("invalid range of entries"));
        }
        let found = self.0.history(first..=last, FETCH_ROWS).await;
        let found = found.map_err(|error| Status::unavailable(error.to_string()))?;
        let history =
            found.ok_or_else(|| Status::not_found("the requested range is not fully available here yet"))?;
        let rows = history.rows.into_iter().map(to_wire).collect();
        Ok(Response::new(AuditResponse { rows, complete_to: history.complete_to, trimmed: history.trimmed }))
    }

    async fn usage(&self, request: Request<UsageRequest>) -> Result<Response<UsageResponse>, Status> {
        require_controller(&request)?;
        usage::page(&self.0, request.into_inner()).await.map(Response::new)
    }

    async fn missing(&self, request: Request<MissingRequest>) -> Result<Response<MissingResponse>, Status> {
        require_controller(&request)?;
        let gaps = self.0.audit_gaps().await.map_err(|error| Status::unavailable(error.to_string()))?;
        let entries = gaps.into_iter().map(|gap| wire::Entries { first: *gap.start(), last: *gap.end() });
        Ok(Response::new(MissingResponse { entries: entries.collect() }))
    }
}
