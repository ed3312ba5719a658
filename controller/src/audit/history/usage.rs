//! Copies usage records between replicas.
//!
//! They have their own call and pages, because host reports close intervals without an audit row, and one entry can close thousands.

use std::ops::RangeInclusive;

use rempart_proto::raft::v1::history_client::HistoryClient;
use rempart_proto::raft::v1::{self as wire, UsageRequest, UsageResponse};
use tonic::{Code, Status};
use uuid::Uuid;

use super::{FETCH_ROWS, FETCH_TIMEOUT, MAX_MESSAGE_BYTES};
use crate::pki::Peers;
use crate::store::{Store, UsageKey, UsageRow};

/// Stores the records of `entries` from the replica `peer`, which has all of them.
pub(super) async fn copy(
    store: &Store,
    peers: &Peers,
    peer: u64,
    entries: RangeInclusive<u64>,
) -> Result<(), String> {
    let (mut next, last) = (UsageKey::first_of(*entries.start()), *entries.end());
    loop {
        let page = fetch(peers, peer, next, last).await;
        let rows = page.map_err(|why| format!("replica {peer} did not supply its usage records: {why}"))?;
        let Some(newest) = rows.last() else { return Ok(()) };
        next = newest.key.next();
        store.add_usage(&rows).await.map_err(|error| error.to_string())?;
    }
}

async fn fetch(peers: &Peers, peer: u64, first: UsageKey, last: u64) -> Result<Vec<UsageRow>, String> {
    let connection = peers.connection(peer).ok_or("its address is unknown")?;
    let mut client = HistoryClient::new(connection).max_decoding_message_size(MAX_MESSAGE_BYTES);
    let request = UsageRequest { first: first.log_index, ordinal: first.ordinal, last };
    let result = tokio::time::timeout(FETCH_TIMEOUT, client.usage(request)).await;
    let rows = match result.map_err(|_| "the request timed out")? {
        Ok(response) => response.into_inner().rows,
        // A release without this call cannot have applied an entry of a cluster version with metering.
        Err(status) if status.code() == Code::Unimplemented => Vec::new(),
        Err(status) => return Err(status.message().to_owned()),
    };
    let is_requested = |row: &UsageRow| row.key >= first && row.key.log_index.unsigned_abs() <= last;
    let rows: Option<Vec<UsageRow>> =
        rows.into_iter().map(|row| from_wire(row).filter(is_requested)).collect();
    rows.ok_or_else(|| "it responded with records that were not requested".to_owned())
}

/// Answers a peer's request for records.
pub(super) async fn page(store: &Store, request: UsageRequest) -> Result<UsageResponse, Status> {
    let first = UsageKey { log_index: request.first, ordinal: request.ordinal };
    let rows = store.usage(first, request.last, FETCH_ROWS).await;
    let rows = rows.map_err(|error| Status::unavailable(error.to_string()))?;
    Ok(UsageResponse { rows: rows.into_iter().map(to_wire).collect() })
}

fn from_wire(row: wire::UsageRow) -> Option<UsageRow> {
    let wire::UsageRow { log_index, ordinal, tenant_uid, uid, from_ms, to_ms, body } = row;
    let (tenant_uid, uid) = (Uuid::from_slice(&tenant_uid).ok()?, Uuid::from_slice(&uid).ok()?);
    Some(UsageRow { key: UsageKey { log_index, ordinal }, tenant_uid, uid, from_ms, to_ms, body })
}

fn to_wire(row: UsageRow) -> wire::UsageRow {
    let UsageRow { key: UsageKey { log_index, ordinal }, tenant_uid, uid, from_ms, to_ms, body } = row;
    let [tenant_uid, uid] = [tenant_uid, uid].map(|uid| uid.as_bytes().to_vec());
    wire::UsageRow { log_index, ordinal, tenant_uid, uid, from_ms, to_ms, body }
}
