//! RPC client for the other replicas.
//!
//! Each peer has three connections, shared by all of openraft's clients for that peer: one for entries, one for snapshots, and one
//! for control traffic (heartbeats, votes), which must not queue behind bulk data. Connections are opened lazily, and the peer must
//! present the certificate of the intended replica. The next call re-establishes a connection that a peer's restart broke. openraft
//! paces calls to an unreachable peer (heartbeats by their interval, entries by its backoff), so there is no reconnect storm.
//!
//! # Invariants
//!
//! - Every call has a timeout: a silent peer never causes a stuck task.
//! - A response that cannot be decoded is an error, never a grant.
//! - A peer that lost acknowledged entries is treated as unreachable.

use std::{
    collections::HashMap,
    fmt, io,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::{Duration, Instant},
};

use bytes::Bytes;
use openraft::{
    BasicNode, RPCTypes, RaftNetworkFactory, RaftNetworkV2,
    alias::SnapshotOf,
    errors::{RPCError, ReplicationClosed, StreamingError, Timeout, Unreachable},
    network::RPCOption,
    raft::{
        AppendEntriesRequest, AppendError, AppendResult, SnapshotResponse, TransferLeaderRequest,
        TransferLeaderResponse, VoteRequest, VoteResponse,
    },
};
use parking_lot::Mutex;
use rempart_mutual_tls::{
    Credentials, ExpectedPeer, Lane, Pool,
    pool::{PoolSettings, was_refused},
};
use rempart_proto::raft::v1::{Payload, raft_client::RaftClient};
use tokio::sync::watch;
use tonic::{Code, Response, Status, body::Body, client::GrpcService};

use super::{
    engine::{TypeConfig, Vote},
    machine::Members,
    pauses::PauseDetector,
    snapshot::{OutgoingSnapshot, SnapshotFile},
    wire::{self, Description, Envelope, HoldRequest, MAX_MESSAGE_BYTES, OfferReply},
    workers::off_thread,
};

/// Timeout for a connection attempt.
const CONNECT_TIMEOUT: Duration = Duration::from_millis(500);
/// Keepalive interval and timeout: an idle connection is pinged after this long, and dropped after as long again without a reply.
const KEEPALIVE: Duration = Duration::from_secs(1);
/// Time a peer must be unresponsive before that is logged: a busy peer's heartbeats may be late.
const LOG_AFTER: Duration = Duration::from_secs(1);
/// Timeout for a peer to report how much of an offered snapshot it has.
const OFFER_TIMEOUT: Duration = Duration::from_secs(5);
/// Flow-control window of a stream: large enough to send a whole batch without waiting for an acknowledgement.
const WINDOW_BYTES: u32 = 8 << 20;

// Transports to a peer: `Channel` for streaming calls, `MuxChannel` for all others.
#[cfg(test)]
use super::simulated::{Channel, MuxChannel};
#[cfg(not(test))]
use {rempart_mutual_tls::MuxChannel, tonic::transport::Channel};

type RpcError = RPCError<TypeConfig>;

/// Per-peer replication state.
#[derive(Clone, Default)]
struct PeerState {
    acked: Arc<Mutex<AckedPrefix>>,
    outage: Arc<Mutex<PeerOutage>>,
    /// The reason why the peer, although reachable, rejects entries or snapshots.
    refusal: Arc<Mutex<Option<String>>>,
}

/// Start of a peer's current outage, and whether it was logged: once per outage, not once per heartbeat.
#[derive(Debug, Default)]
struct PeerOutage {
    since: Option<Instant>,
    logged: bool,
}

impl PeerOutage {
    fn record(&mut self, peer: u64, result: Result<(), &RpcError>) {
        match result {
            Ok(()) => {
                if let (Some(since), true) = (self.since, self.logged) {
                    tracing::info!(
                        peer,
                        after_ms = since.elapsed().as_millis(),
                        "replica is reachable again"
                    );
                }
                *self = Self::default();
            }
            Err(error) => {
                let since = *self.since.get_or_insert_with(Instant::now);
                if !self.logged && since.elapsed() >= LOG_AFTER {
                    self.logged = true;
                    tracing::warn!(peer, %error, "replica is unreachable");
                }
            }
        }
    }
}

/// The log prefix that the peer has acknowledged to the leader elected by `vote`.
///
/// A follower never loses acknowledged entries under the same leader. openraft panics if that is violated, so a peer that returns
/// with a wiped disk must not be allowed to crash the leader.
#[derive(Debug, Default)]
struct AckedPrefix {
    vote: Option<Vote>,
    end: u64,
}

impl AckedPrefix {
    /// Records the response to an append request. Returns `Err` if it shows that the peer lost acknowledged entries.
    fn record(
        &mut self,
        sent: &AppendEntriesRequest<TypeConfig>,
        answer: &AppendResult<TypeConfig>,
    ) -> Result<(), String> {
        if self.vote != Some(sent.vote) {
            *self = Self { vote: Some(sent.vote), end: 0 };
        }
        let start = sent.prev_log_id.map_or(0, |prev| prev.index + 1);
        match answer {
            Ok(upto) => self.end = self.end.max(upto.map_or(0, |upto| upto.index + 1)),
            Err(AppendError::Conflict { .. }) if (1..=self.end).contains(&start) => {
                return Err(format!(
                    "it had acknowledged all entries below {} but now lacks the entry before {start}: it lost its disk and must \
                     rejoin as a new replica",
                    self.end
                ));
            }
            _ => {}
        }
        Ok(())
    }
}

/// All peers, by id and address.
#[derive(Clone)]
pub(super) struct Network {
    replica_id: u64,
    append_timeout: Duration,
    pool: Pool,
    peers: Arc<Mutex<HashMap<(u64, String), PeerState>>>,
    members: watch::Receiver<Members>,
    sent_commit_index: Arc<AtomicU64>,
    pauses: PauseDetector,
}

impl Network {
    pub(super) fn new(
        replica_id: u64,
        append_timeout: Duration,
        credentials: Credentials,
        members: watch::Receiver<Members>,
        pauses: PauseDetector,
    ) -> Self {
        let behaviour = PoolSettings {
            connect_timeout: CONNECT_TIMEOUT,
            keepalive_interval: KEEPALIVE,
            keepalive_timeout: KEEPALIVE,
            keepalive_while_idle: true,
            window_bytes: Some(WINDOW_BYTES),
        };
        let pool = Pool::new(credentials, behaviour);
        let (lines, sent_commit_index) = (Arc::default(), Arc::default());
        Self { replica_id, append_timeout, pool, peers: lines, members, sent_commit_index, pauses }
    }

    /// See [`Node::sent_commit_index`](super::Node::sent_commit_index).
    pub(super) fn sent_commit_index(&self) -> u64 {
        self.sent_commit_index.load(Ordering::Acquire)
    }

    /// Returns a client for one peer, which connects on first use.
    pub(super) fn peer(&self, target: u64, address: &str) -> Peer {
        let mut lines = self.peers.lock();
        Peer {
            from: self.replica_id,
            target,
            address: address.to_owned(),
            append_timeout: self.append_timeout,
            pool: self.pool.clone(),
            state: lines.entry((target, address.to_owned())).or_default().clone(),
            members: self.members.clone(),
            sent_commit_index: Arc::clone(&self.sent_commit_index),
            pauses: self.pauses.clone(),
        }
    }
}

impl RaftNetworkFactory<TypeConfig> for Network {
    type Network = Peer;

    async fn new_client(&mut self, target: u64, node: &BasicNode) -> Peer {
        self.peer(target, &node.addr)
    }
}

/// openraft's client for one peer.
pub(super) struct Peer {
    from: u64,
    target: u64,
    address: String,
    append_timeout: Duration,
    pool: Pool,
    state: PeerState,
    members: watch::Receiver<Members>,
    sent_commit_index: Arc<AtomicU64>,
    pauses: PauseDetector,
}

impl Peer {
    /// Returns a client for streaming or long-lived calls. Get one per call, because a renewed certificate creates a new connection.
    fn streaming_client(&self, lane: Lane) -> io::Result<RaftClient<Channel>> {
        let connection = self.pool.lazy(ExpectedPeer::Controller(self.target), &self.address, lane);
        #[cfg(test)]
        let connection = Channel::simulated_or(self.target, lane, connection);
        connection.map(client_on)
    }

    /// Returns a client for all other calls.
    fn unary_client(&self, lane: Lane) -> io::Result<RaftClient<MuxChannel>> {
        let channel = self.pool.multiplexed(ExpectedPeer::Controller(self.target), &self.address, lane);
        #[cfg(test)]
        let channel = MuxChannel::simulated_or(self.target, lane, channel);
        channel.map(client_on)
    }

    /// Fetches the peer's description, for [`bootstrap`](super::bootstrap).
    pub(super) async fn describe(&self, within: Duration) -> Result<Description, String> {
        let mut client = self.streaming_client(Lane::Control).map_err(|error| error.to_string())?;
        let call = client.describe(Payload { bytes: Bytes::new() });
        let answer = tokio::time::timeout(within, call).await.map_err(|_| "request timed out".to_owned())?;
        let payload = answer.map_err(|status| describe_status(&status))?.into_inner();
        wire::decode(&payload.bytes).map_err(|error| error.to_string())
    }

    /// Holds a call open for as long as both processes run. Returns true if the connection was refused; any other outcome is no
    /// evidence about the peer's process.
    pub(super) async fn hold(&self) -> bool {
        let holding = HoldRequest { envelope: Envelope::to(self.target), from: self.from };
        let (Ok(mut client), Ok(bytes)) = (self.streaming_client(Lane::Control), wire::encode(&holding))
        else {
            return false;
        };
        let held = async {
            let mut silent = client.hold(Payload { bytes }).await?.into_inner();
            while silent.message().await?.is_some() {}
            Ok::<_, Status>(())
        };
        held.await.is_err_and(|status| was_refused(&status))
    }

    /// Builds an envelope for the peer that states whether it is a voter.
    fn envelope(&self) -> Result<Envelope, &'static str> {
        let members = self.members.borrow();
        if members.voters.is_empty() {
            return Err("the voters are not known yet");
        }
        Ok(Envelope { to: self.target, votes: members.votes(self.target) })
    }

    /// Sends a snapshot, resuming an earlier attempt if there was one.
    async fn send_snapshot(
        &self,
        sending: &OutgoingSnapshot,
    ) -> Result<SnapshotResponse<TypeConfig>, String> {
        let mut client = self.streaming_client(Lane::Snapshots).map_err(|error| error.to_string())?;
        let offer = wire::encode(&sending.offer()).map_err(|error| error.to_string())?;
        let offering = client.offer_snapshot(Payload { bytes: offer });
        let offered = tokio::time::timeout(OFFER_TIMEOUT, offering).await;
        let offered = offered.map_err(|_| "no response to the snapshot offer".to_owned())?;
        let offered = offered.map_err(|status| describe_status(&status))?.into_inner();
        let OfferReply { have } = wire::decode(&offered.bytes).map_err(|error| error.to_string())?;
        if have == 0 {
            // Verify locally: the receiver would detect corruption too, but not whose disk caused it.
            let snapshot = sending.snapshot.clone();
            let verified = off_thread(move || snapshot.verify()).await.flatten();
            verified.map_err(|error| error.to_string())?;
        }
        let (pieces, moved) = sending.chunks(have).map_err(|error| error.to_string())?;
        tokio::select! {
            biased;
            why = sending.stalled(&moved) => Err(why.to_owned()),
            answer = client.install_snapshot(pieces) => {
                let answer = answer.map_err(|status| describe_status(&status))?.into_inner();
                sending.installed(&answer.bytes).map_err(|error| error.to_string())
            }
        }
    }

    /// Records why the peer rejected entries or a snapshot, or `None` if it accepted them. Logs once per reason, not once per
    /// attempt.
    fn record_refusal(&self, why: Option<String>) {
        let mut last = self.state.refusal.lock();
        if let Some(why) = why.as_ref().filter(|_| *last != why) {
            tracing::warn!(peer = self.target, why, "replica rejects replication");
        }
        *last = why;
    }

    /// Makes a call with a timeout.
    async fn call<F>(
        &self,
        action: RPCTypes,
        timeout: Duration,
        lane: Lane,
        body: io::Result<Bytes>,
        call: impl FnOnce(RaftClient<MuxChannel>, Payload) -> F,
    ) -> Result<Bytes, RpcError>
    where
        F: Future<Output = Result<Response<Payload>, Status>>,
    {
        let client = self.unary_client(lane).map_err(|error| unreachable(&error))?;
        let body = body.map_err(|error| unreachable(&error))?;
        let answer = match tokio::time::timeout(timeout, call(client, Payload { bytes: body })).await {
            Ok(Ok(answer)) => Ok(answer.into_inner().bytes),
            Ok(Err(status)) => {
                if status.code() == Code::FailedPrecondition {
                    self.record_refusal(Some(status.message().to_owned()));
                }
                Err(unreachable(&describe_status(&status)))
            }
            Err(_) => Err(Timeout { action, id: self.from, target: self.target, timeout }.into()),
        };
        let outcome = answer.as_ref().map(|_| ());
        self.state.outage.lock().record(self.target, outcome);
        answer
    }
}

fn client_on<C>(carrier: C) -> RaftClient<C>
where
    C: GrpcService<Body, ResponseBody = Body>,
{
    RaftClient::new(carrier)
        .max_decoding_message_size(MAX_MESSAGE_BYTES)
        .max_encoding_message_size(MAX_MESSAGE_BYTES)
}

/// Maps any failure to `Unreachable`, which makes openraft back off before the next attempt.
fn unreachable(why: &impl fmt::Display) -> RpcError {
    Unreachable::from_string(why.to_string()).into()
}

fn describe_status(status: &Status) -> String {
    let code = status.code();
    match std::error::Error::source(status) {
        Some(source) => format!("{code:?}: {}: {source}", status.message()),
        None => format!("{code:?}: {}", status.message()),
    }
}

impl RaftNetworkV2<TypeConfig> for Peer {
    type SnapshotData = SnapshotFile;

    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<AppendResult<TypeConfig>, RpcError> {
        let is_heartbeat = request.entries.is_empty();
        // Heartbeats skip the voter check: a voter that lost its log may still learn the leader.
        let envelope = if is_heartbeat { Ok(Envelope::to(self.target)) } else { self.envelope() };
        let body = wire::encode_append(envelope.map_err(|why| unreachable(&why))?, &request);
        if let Some(committed) = request.leader_commit {
            self.sent_commit_index.fetch_max(committed.index, Ordering::AcqRel);
        }
        // openraft's timeout is one heartbeat interval, which only suits heartbeats. A batch must be transmitted and fsynced; too
        // short a timeout would resend it forever.
        let timeout =
            if is_heartbeat { option.soft_ttl() } else { option.soft_ttl().max(self.append_timeout) };
        let lane = if is_heartbeat { Lane::Control } else { Lane::Entries };
        let answer = self
            .call(RPCTypes::AppendEntries, timeout, lane, body, |mut client, payload| async move {
                client.append_entries(payload).await
            })
            .await?;
        let answer = wire::decode_appended(&answer, &request).map_err(|error| unreachable(&error))?;
        let recorded = self.state.acked.lock().record(&request, &answer);
        recorded.map_err(|why| unreachable(&why))?;
        if !is_heartbeat {
            self.record_refusal(None);
        }
        Ok(answer)
    }

    async fn vote(
        &mut self,
        request: VoteRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, RpcError> {
        let body = wire::encode_vote(self.target, &request);
        let answer = self
            .call(RPCTypes::Vote, option.hard_ttl(), Lane::Control, body, |mut client, payload| async move {
                client.vote(payload).await
            })
            .await?;
        wire::decode_voted(&answer).map_err(|error| unreachable(&error))
    }

    async fn pre_vote(
        &mut self,
        request: VoteRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, RpcError> {
        if self.pauses.has_just_resumed() {
            return Err(unreachable(&io::Error::other("this replica was paused, and waits for its leader")));
        }
        let body = wire::encode_vote(self.target, &request);
        let answer = self
            .call(RPCTypes::Vote, option.hard_ttl(), Lane::Control, body, |mut client, payload| async move {
                client.pre_vote(payload).await
            })
            .await?;
        wire::decode_voted(&answer).map_err(|error| unreachable(&error))
    }

    async fn transfer_leader(
        &mut self,
        request: TransferLeaderRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<TransferLeaderResponse<TypeConfig>, RpcError> {
        let body = wire::encode_transfer(self.target, &request);
        let answer = self
            .call(
                RPCTypes::TransferLeader,
                option.hard_ttl(),
                Lane::Control,
                body,
                |mut client, payload| async move { client.transfer_leader(payload).await },
            )
            .await?;
        wire::decode_transferred(&answer).map_err(|error| unreachable(&error))
    }

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: SnapshotOf<TypeConfig, SnapshotFile>,
        cancel: impl Future<Output = ReplicationClosed> + openraft::OptionalSend + 'static,
        _option: RPCOption,
    ) -> Result<SnapshotResponse<TypeConfig>, StreamingError<TypeConfig>> {
        let Envelope { to, votes } = self.envelope().map_err(Unreachable::from_string)?;
        let sending = OutgoingSnapshot { to, is_voter: votes, vote, snapshot: snapshot.snapshot };
        tokio::select! {
            biased;
            closed = cancel => Err(closed.into()),
            sent = self.send_snapshot(&sending) => {
                self.record_refusal(sent.as_ref().err().cloned());
                sent.map_err(|why| Unreachable::from_string(why).into())
            }
        }
    }
}
