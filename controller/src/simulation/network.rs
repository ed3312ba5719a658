//! The simulated network between replicas, clients and hosts. Packets are lost, delayed, duplicated and reordered according to the
//! seed.
//!
//! Each link has its own random stream, so traffic on other links does not affect a packet's fate.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::io;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use bytes::Bytes;
use http_body_util::{BodyExt as _, Full, StreamBody};
use rempart_mutual_tls::Lane;
use rempart_proto::agent::v1::FencingRequest;
use tokio::sync::oneshot;
use tonic::Status;
use tonic::body::Body;
use tonic::codegen::http::{HeaderMap, Request, Response};
use uuid::Uuid;

use super::clients::{ClientRequest, Reply};
use super::failover::sessions::Heartbeat;
use super::ledger::Ledger;
use super::rng::Rng;
use crate::raft::simulated::PendingResponse;

/// A network address: a replica's id, or a number from [`FIRST_CLIENT_ADDRESS`] on for clients and hosts.
pub(super) type Address = u64;
/// The first address that is not a replica's.
pub(super) const FIRST_CLIENT_ADDRESS: Address = 100;

/// A fully buffered gRPC response.
#[derive(Debug, Clone)]
pub(super) struct BufferedResponse {
    headers: HeaderMap,
    bytes: Bytes,
    trailers: Option<HeaderMap>,
}

/// Time after which a caller drops a silent connection: HTTP/2 pings after one second, and waits for another (`KEEPALIVE` in
/// `raft/network.rs`).
const CALLER_BREAKS_MS: u64 = 2_000;
/// The same timeout for the callee, where only the kernel monitors the connection (`DEAD_PEER_TIMEOUT` in `lib/mutual-tls/src/tcp.rs`).
const CALLEE_BREAKS_MS: u64 = 6_000;

/// Path of the call that is held open, and returns only when either end is gone.
pub(super) const HOLD: &str = "/rempart.raft.v1.Raft/Hold";

/// A packet's payload.
#[derive(Clone)]
pub(super) enum Content {
    /// A Raft call. If `cut` is set, the connection breaks after that many bytes.
    Call { call: u64, path: String, bytes: Bytes, cut: Option<usize> },
    /// The connection that carried a call has closed.
    HungUp { call: u64 },
    /// The response to a Raft call.
    CallResponse { call: u64, answer: Result<BufferedResponse, Status> },
    /// A request from a client, host or operator.
    Request { call: u64, request: ClientRequest },
    /// The response to such a request.
    Response { call: u64, reply: Reply },
    /// An agent's heartbeat, in a run with failovers.
    Heartbeat(Box<Heartbeat>),
    /// A leader's requests to an agent.
    Fencing { session: Uuid, requests: Vec<FencingRequest> },
}

impl fmt::Display for Content {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Content::Call { path, bytes, .. } => write!(f, "{path} ({} bytes)", bytes.len()),
            Content::HungUp { .. } => f.write_str("hung up"),
            Content::CallResponse { answer: Ok(response), .. } => {
                write!(f, "answer ({} bytes)", response.bytes.len())
            }
            Content::CallResponse { answer: Err(status), .. } => write!(f, "{status}"),
            Content::Request { .. } => f.write_str("ask"),
            Content::Response { .. } => f.write_str("told"),
            Content::Heartbeat(_) => f.write_str("heartbeat"),
            Content::Fencing { requests, .. } => write!(f, "{requests:?}"),
        }
    }
}

/// A packet in flight.
#[derive(Clone)]
pub(super) struct Packet {
    pub(super) from: Address,
    pub(super) to: Address,
    pub(super) content: Content,
}

/// Network fault rates.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct NetworkFaults {
    pub(super) lost_permille: u64,
    pub(super) doubled_permille: u64,
    /// Share of packets that are delayed by up to `delay_ms`.
    pub(super) late_permille: u64,
    pub(super) delay_ms: u64,
}

/// Handle to the simulated network. Cheap to clone.
#[derive(Clone)]
pub(super) struct Network(Arc<Mutex<NetworkState>>);

struct NetworkState {
    seed: u64,
    now_ms: u64,
    faults: NetworkFaults,
    cut: BTreeSet<(Address, Address)>,
    rngs: BTreeMap<(Address, Address), Rng>,
    /// Packets in flight, by arrival time, destination, source and send order.
    under_way: BTreeMap<(u64, Address, Address, u64), Packet>,
    sent: BTreeMap<(Address, Address), u64>,
    /// Calls that wait for their answer, by caller and number.
    waiting: BTreeMap<(Address, u64), oneshot::Sender<Result<BufferedResponse, Status>>>,
    /// The destinations of unanswered calls, by caller and number, including calls of callers that are gone.
    open: BTreeMap<(Address, u64), Address>,
    /// Addresses that refuse connections.
    refusing: BTreeSet<Address>,
    /// Addresses without a running process.
    down: BTreeSet<Address>,
    ledger: Ledger,
}

impl Network {
    pub(super) fn new(seed: u64, ledger: Ledger) -> Network {
        Network(Arc::new(Mutex::new(NetworkState {
            seed,
            now_ms: 0,
            faults: NetworkFaults::default(),
            cut: BTreeSet::new(),
            rngs: BTreeMap::new(),
            under_way: BTreeMap::new(),
            sent: BTreeMap::new(),
            waiting: BTreeMap::new(),
            open: BTreeMap::new(),
            refusing: BTreeSet::new(),
            down: BTreeSet::new(),
            ledger,
        })))
    }

    fn state(&self) -> MutexGuard<'_, NetworkState> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn set_now(&self, now_ms: u64) {
        self.state().now_ms = now_ms;
    }

    pub(super) fn set_faults(&self, faults: NetworkFaults) {
        self.state().faults = faults;
    }

    /// Cuts or restores the link from `from` to `to`.
    pub(super) fn cut(&self, from: Address, to: Address, is_cut: bool) {
        let mut lines = self.state();
        if is_cut {
            lines.cut.insert((from, to));
        } else {
            lines.cut.remove(&(from, to));
        }
    }

    /// Restores all links and clears the fault rates.
    pub(super) fn heal(&self) {
        let mut lines = self.state();
        lines.cut.clear();
        lines.faults = NetworkFaults::default();
    }

    pub(super) fn send(&self, packet: Packet) {
        self.state().send(packet);
    }

    /// Counts an event that matters for the run's coverage.
    pub(super) fn count_event(&self, event: &'static str) {
        self.state().ledger.count(event);
    }

    /// Returns the packets that have arrived at `place`, in order.
    pub(super) fn arrived(&self, address: Address) -> Vec<Packet> {
        let mut lines = self.state();
        let now_ms = lines.now_ms;
        let due: Vec<_> = lines
            .under_way
            .range(..(now_ms + 1, 0, 0, 0))
            .filter(|((_, to, ..), _)| *to == address)
            .map(|(key, _)| *key)
            .collect();
        due.iter().filter_map(|key| lines.under_way.remove(key)).collect()
    }

    /// Removes the process at `place` and its pending calls. Its callers find out only by timeout.
    pub(super) fn remove_process(&self, address: Address) {
        let mut lines = self.state();
        lines.down.insert(address);
        lines.waiting.retain(|(caller, _), _| *caller != address);
        lines.under_way.retain(|(_, to, ..), _| *to != address);
        let open_calls =
            lines.open.iter().filter(|(_, to)| **to == address).map(|((from, call), _)| (*from, *call));
        for (from, call) in open_calls.collect::<Vec<_>>() {
            lines.break_call(from, address, call);
        }
    }

    /// Registers a new process at `place`, which inherits no connections from its predecessor.
    pub(super) fn add_process(&self, address: Address) {
        self.hang_up(address);
        self.state().down.remove(&address);
    }

    /// Makes `place` refuse connections, or accept them again.
    pub(super) fn refuse(&self, address: Address, refuses: bool) {
        let mut lines = self.state();
        if refuses {
            lines.refusing.insert(address);
        } else {
            lines.refusing.remove(&address);
        }
    }

    /// Closes the connections of `place`. A peer notices if the notification reaches it.
    pub(super) fn hang_up(&self, address: Address) {
        let mut lines = self.state();
        let open: Vec<_> = lines.open.iter().map(|((from, call), to)| (*from, *call, *to)).collect();
        for (from, call, to) in open.into_iter().filter(|(from, _, to)| *from == address || *to == address) {
            lines.open.remove(&(from, call));
            let (content, other) = if from == address {
                (Content::HungUp { call }, to)
            } else {
                (Content::CallResponse { call, answer: Err(Status::unavailable("the line broke")) }, from)
            };
            lines.send(Packet { from: address, to: other, content });
        }
    }

    /// Delivers a response to the calling replica.
    pub(super) fn returned(&self, caller: Address, call: u64, answer: Result<BufferedResponse, Status>) {
        let mut lines = self.state();
        lines.open.remove(&(caller, call));
        let waiting = lines.waiting.remove(&(caller, call));
        drop(lines);
        if let Some(waiting) = waiting {
            // The caller may have given up.
            let _ = waiting.send(answer);
        }
    }

    /// Sends a call and waits for its answer, which may never come.
    pub(super) fn call(
        &self,
        from: Address,
        to: Address,
        lane: Lane,
        path: String,
        body: Body,
    ) -> PendingResponse {
        let network = self.clone();
        Box::pin(async move {
            let bytes = body.collect().await?.to_bytes();
            let (answer, answered) = oneshot::channel();
            network.state().start(from, to, lane, path, bytes, answer);
            let response = answered.await.map_err(|_| Status::unavailable("the line broke"))??;
            Ok(response.unpack())
        })
    }
}

impl NetworkState {
    fn start(
        &mut self,
        from: Address,
        to: Address,
        lane: Lane,
        path: String,
        bytes: Bytes,
        answer: oneshot::Sender<Result<BufferedResponse, Status>>,
    ) {
        let number = self.sent.get(&(from, to)).copied().unwrap_or_default();
        let call = to << 40 | number;
        self.waiting.insert((from, call), answer);
        // If the process is running, this is `Fault::Refuse`, which only affects calls held open.
        let refuses = self.refusing.contains(&to) && (path == HOLD || self.down.contains(&to));
        if refuses && !self.cut.contains(&(from, to)) {
            let refused = Status::from_error(Box::new(io::Error::from(io::ErrorKind::ConnectionRefused)));
            let content = Content::CallResponse { call, answer: Err(refused) };
            // Count it as a call, so that the next one gets a different number.
            *self.sent.entry((from, to)).or_default() += 1;
            return self.send(Packet { from: to, to: from, content });
        }
        self.open.insert((from, call), to);
        let breaks = lane == Lane::Snapshots && self.faults.lost_permille > 0 && {
            let rng = self.rng(from, to);
            rng.permille(200)
        };
        let cut = breaks.then(|| {
            let length = bytes.len() as u64;
            usize::try_from(self.rng(from, to).below(length.max(1))).unwrap_or_default()
        });
        if cut.is_some() {
            self.ledger.count("snapshot cut short");
        }
        self.send(Packet { from, to, content: Content::Call { call, path, bytes, cut } });
    }

    fn rng(&mut self, from: Address, to: Address) -> &mut Rng {
        let seed = self.seed;
        self.rngs.entry((from, to)).or_insert_with(|| Rng::of(seed, ("line", from, to)))
    }

    fn send(&mut self, packet: Packet) {
        let (from, to, faults) = (packet.from, packet.to, self.faults);
        let sent = self.sent.entry((from, to)).or_default();
        *sent += 1;
        let number = *sent;
        let rng = self.rng(from, to);
        // Always draw all values, so that this packet's fate does not change the next packet's.
        let (lost, doubled) = (rng.permille(faults.lost_permille), rng.permille(faults.doubled_permille));
        let (late, more) = (rng.permille(faults.late_permille), rng.between(1, faults.delay_ms.max(1)));
        let (first, second) = (rng.between(1, 8), rng.between(1, 400));
        if lost || self.cut.contains(&(from, to)) {
            self.ledger.count("packet lost");
            return self.drop_packet(&packet);
        }
        if self.down.contains(&to) {
            return self.drop_packet(&packet);
        }
        let now_ms = self.now_ms;
        let due = now_ms + first + if late { more } else { 0 };
        let duplicate = match packet.content {
            // A snapshot is a stream: one that is cut short is never duplicated.
            Content::Call { cut: Some(_), .. } | Content::CallResponse { .. } | Content::HungUp { .. } => {
                false
            }
            Content::Call { ref path, .. } if path == HOLD => false,
            _ => doubled,
        };
        if duplicate {
            self.ledger.count("packet doubled");
            self.under_way.insert((now_ms + second, to, from, number << 1 | 1), packet.clone());
        }
        if super::is_loud() {
            eprintln!("            {now_ms} -> {due}: {from} to {to}, {number}: {}", packet.content);
        }
        self.under_way.insert((due, to, from, number << 1), packet);
    }
}

/// TCP retransmits lost packets. If that fails, the connection breaks, and each end detects it independently.
impl NetworkState {
    fn drop_packet(&mut self, packet: &Packet) {
        match packet.content {
            Content::Call { call, .. } => self.break_call(packet.from, packet.to, call),
            Content::CallResponse { call, .. } => self.break_call(packet.to, packet.from, call),
            Content::HungUp { call } => {
                self.find_out(packet.from, packet.to, CALLEE_BREAKS_MS, Content::HungUp { call })
            }
            // The requester has its own timeout.
            Content::Request { .. }
            | Content::Response { .. }
            | Content::Heartbeat(_)
            | Content::Fencing { .. } => {}
        }
    }

    fn break_call(&mut self, from: Address, to: Address, call: u64) {
        let answer = Err(Status::unavailable("the line broke"));
        self.find_out(to, from, CALLER_BREAKS_MS, Content::CallResponse { call, answer });
        self.find_out(from, to, CALLEE_BREAKS_MS, Content::HungUp { call });
    }

    /// Makes `place` detect the loss of its connection to `other` after its own timeout.
    fn find_out(&mut self, other: Address, address: Address, after_ms: u64, content: Content) {
        if self.down.contains(&address) {
            return;
        }
        let sent = self.sent.entry((other, address)).or_default();
        *sent += 1;
        let key = (self.now_ms + after_ms, address, other, *sent << 1);
        self.under_way.insert(key, Packet { from: other, to: address, content });
    }
}

impl BufferedResponse {
    /// Buffers a server's response.
    pub(super) async fn pack(response: Response<Body>) -> Result<BufferedResponse, Status> {
        let (parts, body) = response.into_parts();
        let collected = body.collect().await?;
        let trailers = collected.trailers().cloned();
        Ok(BufferedResponse { headers: parts.headers, bytes: collected.to_bytes(), trailers })
    }

    fn unpack(self) -> Response<Body> {
        let trailers = self.trailers.map(http_body::Frame::trailers);
        let frames = [Some(http_body::Frame::data(self.bytes)), trailers];
        let frames = frames.into_iter().flatten().map(Ok::<_, Status>);
        let mut response = Response::new(Body::new(StreamBody::new(futures::stream::iter(frames))));
        *response.headers_mut() = self.headers;
        response
    }
}

/// Builds the request that the server receives for a call.
pub(super) fn request(path: &str, bytes: Bytes, cut: Option<usize>) -> Request<Body> {
    let body = match cut {
        None => Body::new(Full::new(bytes)),
        Some(at) => {
            let frames = [
                Ok(http_body::Frame::data(bytes.slice(..at.min(bytes.len())))),
                Err(Status::unavailable("the line broke")),
            ];
            Body::new(StreamBody::new(futures::stream::iter(frames)))
        }
    };
    let mut request = Request::new(body);
    *request.method_mut() = tonic::codegen::http::Method::POST;
    if let Ok(path) = path.parse() {
        *request.uri_mut() = path;
    }
    let content = tonic::codegen::http::HeaderValue::from_static("application/grpc");
    request.headers_mut().insert("content-type", content);
    request
}
