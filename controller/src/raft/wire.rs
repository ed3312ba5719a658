//! Wire format between replicas: the bytes inside [`rempart_proto::raft::v1::Payload`].
//!
//! Every message is JSON, except for an append request, which is
//!
//! ```text
//!   header length u32 | header (JSON) | { record length u32 | record } for each entry      little-endian
//! ```
//!
//! with records encoded as in the log ([`record`]). Unknown fields are ignored and new ones are optional, so that replicas of
//! different versions interoperate. Every request names its target replica, so a different replica that has taken over the address
//! returns an error instead of a vote.

use std::io;

use bytes::{Buf, BufMut, Bytes};
use openraft::raft::{
    AppendEntriesRequest, AppendError, AppendResult, TransferLeaderError, TransferLeaderRequest,
    TransferLeaderResponse, VoteRequest, VoteResponse,
};
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use uuid::Uuid;

use super::{
    engine::{LeaderId, LogId, TypeConfig, Vote, log_id},
    log_store::BATCH_BYTES,
    record,
};

/// Maximum size in bytes of a sent or received message: a batch, plus the headers of as many empty entries as fit in it, plus the
/// envelope.
pub(super) const MAX_MESSAGE_BYTES: usize = BATCH_BYTES + BATCH_BYTES / 2;

/// A vote.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Ballot {
    term: u64,
    node: u64,
    committed: bool,
}

/// A log id: term and node of the leader that wrote the entry, and the entry's index.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct LogPosition(u64, u64, u64);

impl From<&Vote> for Ballot {
    fn from(vote: &Vote) -> Self {
        Self { term: vote.leader_id.term, node: vote.leader_id.node_id, committed: vote.committed }
    }
}

impl From<Ballot> for Vote {
    fn from(Ballot { term, node, committed }: Ballot) -> Self {
        Self { leader_id: LeaderId { term, node_id: node }, committed }
    }
}

impl From<LogId> for LogPosition {
    fn from(id: LogId) -> Self {
        Self(id.leader_id.term, id.leader_id.node_id, id.index)
    }
}

impl From<LogPosition> for LogId {
    fn from(LogPosition(term, node, index): LogPosition) -> Self {
        log_id(term, node, index)
    }
}

/// The header common to all requests.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Envelope {
    /// Id of the target replica.
    pub(super) to: u64,
    /// Whether the target is a voter according to the sender's log. Sent with entries and snapshots: a voter once had a log, and
    /// must not accept a new one after losing it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) votes: bool,
}

impl Envelope {
    /// Creates an envelope for a request that does not depend on the target being a voter.
    pub(super) fn to(to: u64) -> Self {
        Self { to, votes: false }
    }
}

/// Request for a call that is held open to detect failures.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct HoldRequest {
    #[serde(flatten)]
    pub(super) envelope: Envelope,
    /// Id of the caller. The call lasts as long as the caller's process.
    pub(super) from: u64,
}

#[derive(Debug, Serialize, Deserialize)]
struct Append {
    #[serde(flatten)]
    envelope: Envelope,
    vote: Ballot,
    prev: Option<LogPosition>,
    commit: Option<LogPosition>,
}

#[derive(Debug, Serialize, Deserialize)]
struct VoteMessage {
    #[serde(flatten)]
    envelope: Envelope,
    vote: Ballot,
    last: Option<LogPosition>,
    /// Replicas of 0.5.0 read this instead of `transfer_from`.
    transfer: bool,
    /// The leader that has asked for this election.
    transfer_from: Option<Ballot>,
}

#[derive(Debug, Serialize, Deserialize)]
struct VoteReply {
    vote: Ballot,
    granted: bool,
    last: Option<LogPosition>,
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum AppendReply {
    All,
    Upto(Option<LogPosition>),
    Conflict,
    HigherVote(Ballot),
}

#[derive(Debug, Serialize, Deserialize)]
struct Transfer {
    #[serde(flatten)]
    envelope: Envelope,
    leader: Ballot,
    heir: u64,
    last: Option<LogPosition>,
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum TransferReply {
    Accepted,
    VoteChanged { expected: Ballot, actual: Ballot },
    LogBehind { expected: Option<LogPosition>, actual: Option<LogPosition> },
}

/// Announcement of a snapshot, which asks how much of it the receiver already has.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Offer {
    #[serde(flatten)]
    pub(super) envelope: Envelope,
    pub(super) id: Uuid,
    pub(super) bytes: u64,
}

/// The answer to [`Offer`], in bytes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct OfferReply {
    pub(super) have: u64,
}

/// Header of a snapshot stream.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Install {
    #[serde(flatten)]
    pub(super) envelope: Envelope,
    pub(super) vote: Ballot,
    pub(super) id: Uuid,
    pub(super) bytes: u64,
    /// Offset of the first byte sent.
    pub(super) offset: u64,
}

/// Response sent once the snapshot is installed, or turned out not to be needed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct InstallReply {
    pub(super) vote: Ballot,
}

/// A replica's description of itself, requested by the founder during the bootstrap.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Description {
    /// The replica's id.
    pub(super) replica_id: u64,
    /// Whether it has neither an entry nor a vote.
    pub(super) empty: bool,
    /// The founder's id according to this replica, once it knows the initial members.
    pub(super) founder: Option<u64>,
}

pub(super) fn encode<T: Serialize>(message: &T) -> io::Result<Bytes> {
    Ok(serde_json::to_vec(message)?.into())
}

pub(super) fn decode<T: DeserializeOwned>(bytes: &[u8]) -> io::Result<T> {
    Ok(serde_json::from_slice(bytes)?)
}

pub(super) fn encode_append(
    envelope: Envelope,
    request: &AppendEntriesRequest<TypeConfig>,
) -> io::Result<Bytes> {
    let header = serde_json::to_vec(&Append {
        envelope,
        vote: (&request.vote).into(),
        prev: request.prev_log_id.map(Into::into),
        commit: request.leader_commit.map(Into::into),
    })?;
    let entries_bytes: usize = request.entries.iter().map(|entry| 4 + record::entry_bytes(entry)).sum();
    let mut out = Vec::with_capacity(4 + header.len() + entries_bytes);
    out.put_u32_le(length(header.len())?);
    out.put_slice(&header);
    for entry in &request.entries {
        let at = out.len();
        out.put_u32_le(0);
        record::put_entry(entry, &mut out)?;
        let record_bytes = length(out.len() - at - 4)?;
        out[at..at + 4].copy_from_slice(&record_bytes.to_le_bytes());
    }
    Ok(out.into())
}

pub(super) fn decode_append(mut bytes: Bytes) -> io::Result<(Envelope, AppendEntriesRequest<TypeConfig>)> {
    let header: Append = decode(&take(&mut bytes)?)?;
    let prev_log_id: Option<LogId> = header.prev.map(Into::into);
    let mut entries = Vec::new();
    let mut index = prev_log_id.map_or(0, |prev| prev.index + 1);
    while bytes.has_remaining() {
        entries.push(record::read_entry(index, take(&mut bytes)?)?);
        index += 1;
    }
    let leader_commit = header.commit.map(Into::into);
    Ok((
        header.envelope,
        AppendEntriesRequest { vote: header.vote.into(), prev_log_id, entries, leader_commit },
    ))
}

/// Encodes the answer to a request that ends with the entry `last`.
pub(super) fn encode_appended(answer: AppendResult<TypeConfig>, last: Option<LogId>) -> io::Result<Bytes> {
    encode(&match answer {
        Ok(upto) if upto == last => AppendReply::All,
        Ok(upto) => AppendReply::Upto(upto.map(Into::into)),
        Err(AppendError::Conflict { .. }) => AppendReply::Conflict,
        Err(AppendError::HigherVote(vote)) => AppendReply::HigherVote((&vote).into()),
    })
}

pub(super) fn decode_appended(
    bytes: &[u8],
    request: &AppendEntriesRequest<TypeConfig>,
) -> io::Result<AppendResult<TypeConfig>> {
    Ok(match decode(bytes)? {
        AppendReply::All => Ok(request.last_log_id()),
        AppendReply::Upto(upto) => Ok(upto.map(Into::into)),
        AppendReply::Conflict => {
            let impossible = || io::Error::new(io::ErrorKind::InvalidData, "conflict before the first entry");
            Err(AppendError::Conflict { log_id: request.prev_log_id.ok_or_else(impossible)?, hint: None })
        }
        AppendReply::HigherVote(vote) => Err(AppendError::HigherVote(vote.into())),
    })
}

pub(super) fn encode_vote(to: u64, request: &VoteRequest<TypeConfig>) -> io::Result<Bytes> {
    encode(&VoteMessage {
        envelope: Envelope::to(to),
        vote: (&request.vote).into(),
        last: request.last_log_id.map(Into::into),
        transfer: request.leadership_transfer_from.is_some(),
        transfer_from: request.leadership_transfer_from.as_ref().map(Into::into),
    })
}

pub(super) fn decode_vote(bytes: &[u8]) -> io::Result<(Envelope, VoteRequest<TypeConfig>)> {
    let VoteMessage { envelope, vote, last, transfer_from, .. } = decode(bytes)?;
    let mut request = VoteRequest::new(vote.into(), last.map(Into::into));
    request.leadership_transfer_from = transfer_from.map(Into::into);
    Ok((envelope, request))
}

pub(super) fn encode_voted(answer: &VoteResponse<TypeConfig>) -> io::Result<Bytes> {
    let last = answer.last_log_id.map(Into::into);
    encode(&VoteReply { vote: (&answer.vote).into(), granted: answer.vote_granted, last })
}

pub(super) fn decode_voted(bytes: &[u8]) -> io::Result<VoteResponse<TypeConfig>> {
    let VoteReply { vote, granted, last } = decode(bytes)?;
    Ok(VoteResponse::new(Vote::from(vote), last.map(Into::into), granted))
}

pub(super) fn encode_transfer(to: u64, request: &TransferLeaderRequest<TypeConfig>) -> io::Result<Bytes> {
    encode(&Transfer {
        envelope: Envelope::to(to),
        leader: request.from_leader().into(),
        heir: *request.to_node_id(),
        last: request.last_log_id().copied().map(Into::into),
    })
}

pub(super) fn decode_transfer(bytes: &[u8]) -> io::Result<(Envelope, TransferLeaderRequest<TypeConfig>)> {
    let Transfer { envelope, leader, heir, last } = decode(bytes)?;
    Ok((envelope, TransferLeaderRequest::new(leader.into(), heir, last.map(Into::into))))
}

pub(super) fn encode_transferred(answer: &TransferLeaderResponse<TypeConfig>) -> io::Result<Bytes> {
    encode(&match answer {
        Ok(()) => TransferReply::Accepted,
        Err(TransferLeaderError::VoteChanged { expected, actual }) => {
            TransferReply::VoteChanged { expected: expected.into(), actual: actual.into() }
        }
        Err(TransferLeaderError::LogNotFlushed { expected, actual }) => {
            TransferReply::LogBehind { expected: expected.map(Into::into), actual: actual.map(Into::into) }
        }
    })
}

pub(super) fn decode_transferred(bytes: &[u8]) -> io::Result<TransferLeaderResponse<TypeConfig>> {
    Ok(match decode(bytes)? {
        TransferReply::Accepted => Ok(()),
        TransferReply::VoteChanged { expected, actual } => {
            Err(TransferLeaderError::VoteChanged { expected: expected.into(), actual: actual.into() })
        }
        TransferReply::LogBehind { expected, actual } => Err(TransferLeaderError::LogNotFlushed {
            expected: expected.map(Into::into),
            actual: actual.map(Into::into),
        }),
    })
}

/// Splits off a length and as many bytes, without copying them.
fn take(bytes: &mut Bytes) -> io::Result<Bytes> {
    let cut_short = || io::Error::new(io::ErrorKind::UnexpectedEof, "truncated message");
    let length = bytes.try_get_u32_le().map_err(|_| cut_short())? as usize;
    if length > bytes.len() {
        return Err(cut_short());
    }
    Ok(bytes.split_to(length))
}

fn length(bytes: usize) -> io::Result<u32> {
    u32::try_from(bytes).map_err(io::Error::other)
}

#[cfg(test)]
mod tests;
