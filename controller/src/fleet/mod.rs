//! Agent sessions: push desired state and receive observed state. Only the leader holds sessions.
//!
//! ```text
//!   agent ── Hello ──────────> HostSeen (log)      Welcome, Desired{whole} ──> agent
//!   State change ── bell ────> Desired{difference} ───────────────────────────> agent
//!   agent ── Observed ───────> Report (log) ───── Acknowledged ──────────────> agent
//!   silence ─────────────────> the session ends; reconcile::hosts says HostUnreachable
//! ```
//!
//! Omission from a message deletes nothing: an object to be removed is pushed as absent until its host reports it gone.

mod addresses;
mod balancers;
mod desired;
mod fencing;
mod in_flight;
mod last_sent;
mod migrations;
mod networks;
mod proposals;
mod services;
mod session;
#[cfg(test)]
pub(crate) mod simulated;
mod timing;
mod wire;

use std::collections::BTreeMap;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use futures::Stream;
use parking_lot::Mutex;
use rempart_proto::agent::v1::controller_message::Message as MessageToAgent;
use rempart_proto::agent::v1::fleet_server::{Fleet as FleetRpc, FleetServer};
use rempart_proto::agent::v1::{
    AgentMessage, ControllerMessage, GivenKey, LeadershipReply, LeadershipRequest, NotLeader, OpenConsole,
};
use tokio::sync::{mpsc, watch};
use tokio::time::Instant;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Code, Request, Response, Status, Streaming};

use crate::pki::Keyring;
use crate::raft::Node;
use crate::replica::Replica;
use session::AgentSender;
pub use timing::DeadHostTime;

/// Time an agent is kept waiting for a leader. The agent gives up on a controller after 10 s.
const LEADER_WAIT: Duration = Duration::from_secs(5);
/// Time for an agent to open a new session. Longer than an agent's maximum reconnect backoff (10 s), so that a controller outage does not make
/// hosts look lost.
pub const RECONNECT_TIMEOUT: Duration = Duration::from_secs(15);

/// The hosts connected to this replica. Cheap to clone.
#[derive(Clone)]
pub struct Fleet {
    inner: Arc<Inner>,
}

/// Hosts that belong to another cluster, by name, with the reason.
pub type LostHosts = BTreeMap<String, String>;

struct Inner {
    node: Node,
    replica: Replica,
    keyring: Keyring,
    dead_host_time: DeadHostTime,
    /// Host to its newest session here.
    sessions: Mutex<BTreeMap<String, NewestSession>>,
    /// See [`Fleet::ended_sessions`].
    ended_sessions: AtomicU64,
    /// See [`Fleet::lost`].
    lost: watch::Sender<LostHosts>,
    /// See [`Fleet::refused`].
    refused: watch::Sender<BTreeMap<String, String>>,
    fencing: fencing::FencingExchanges,
    /// The ACME orders that the proxies of each host have confirmed.
    acme_tokens: Mutex<BTreeMap<String, balancers::AcmeTokens>>,
}

/// A host's newest session.
struct NewestSession {
    /// Set when another one takes over.
    replaced: Arc<AtomicBool>,
    /// The channel to the agent.
    outgoing: AgentSender,
}

impl Fleet {
    /// Creates a fleet without sessions.
    pub fn new(node: Node, replica: Replica, keyring: Keyring, dead_host_time: DeadHostTime) -> Fleet {
        Fleet {
            inner: Arc::new(Inner {
                node,
                replica,
                keyring,
                dead_host_time,
                sessions: Mutex::default(),
                ended_sessions: AtomicU64::new(0),
                lost: watch::Sender::default(),
                refused: watch::Sender::default(),
                fencing: fencing::FencingExchanges::default(),
                acme_tokens: Mutex::default(),
            }),
        }
    }

    /// Returns the time after which a silent host can be declared dead.
    pub fn dead_host_time(&self) -> DeadHostTime {
        self.inner.dead_host_time
    }

    /// Returns the hosts that connected but belong to another restored cluster, with the reason.
    pub fn lost(&self) -> watch::Receiver<LostHosts> {
        self.inner.lost.subscribe()
    }

    /// Returns the hosts whose Hello was refused, with the reason, such as an unknown zone.
    pub fn refused(&self) -> watch::Receiver<BTreeMap<String, String>> {
        self.inner.refused.subscribe()
    }

    /// Records whether a host's Hello was refused.
    fn record_hello_result(&self, host: &str, outcome: &Result<(), Status>) {
        let why = outcome.as_ref().err().filter(|status| status.code() == Code::FailedPrecondition);
        self.inner.refused.send_if_modified(|refused| match why {
            Some(status) => {
                refused.insert(host.to_owned(), status.message().to_owned()).as_deref()
                    != Some(status.message())
            }
            None => refused.remove(host).is_some(),
        });
    }

    /// The gRPC service agents dial.
    pub fn server(&self) -> FleetServer<Fleet> {
        FleetServer::new(self.clone())
    }

    /// Returns the number of ended sessions. While it is unchanged, no host has lost its session.
    pub fn ended_sessions(&self) -> u64 {
        self.inner.ended_sessions.load(Ordering::Acquire)
    }

    /// Whether a host has a session here.
    pub fn is_connected(&self, host: &str) -> bool {
        self.inner.sessions.lock().contains_key(host)
    }

    /// Returns the number of connected hosts.
    pub fn session_count(&self) -> usize {
        self.inner.sessions.lock().len()
    }

    /// Asks the agent of `host` to call back for a console, without waiting. Returns false if the agent is not connected to this
    /// replica or is not reading.
    pub fn request_console(&self, host: &str, request: OpenConsole) -> bool {
        self.send_to_host(host, MessageToAgent::OpenConsole(request))
    }

    /// Passes a tenant's key on to the agent of `host`, in the same way.
    pub fn send_key(&self, host: &str, key: GivenKey) -> bool {
        self.send_to_host(host, MessageToAgent::GivenKey(key))
    }

    fn send_to_host(&self, host: &str, message: MessageToAgent) -> bool {
        let message = ControllerMessage { message: Some(message) };
        match self.inner.sessions.lock().get(host) {
            Some(newest) => newest.outgoing.try_send(Ok(message)).is_ok(),
            None => false,
        }
    }

    /// Registers a session; the newest of a host wins.
    fn open(&self, host: &str, outgoing: &AgentSender) -> SessionGuard {
        let replaced = Arc::new(AtomicBool::new(false));
        let newest = NewestSession { replaced: replaced.clone(), outgoing: outgoing.clone() };
        let mut sessions = self.inner.sessions.lock();
        let before = sessions.insert(host.to_owned(), newest);
        if let Some(before) = &before {
            before.replaced.store(true, Ordering::Release);
        }
        drop(sessions);
        SessionGuard {
            fleet: self.clone(),
            host: host.to_owned(),
            term: self.term_as_leader().unwrap_or_default(),
            outgoing: outgoing.clone(),
            replaced,
            takes_over: before.is_some(),
        }
    }

    /// Waits until State includes this replica's whole log, with the reports from earlier leaders and sessions. Against an older
    /// State, a new report could look already known.
    async fn caught_up(&self) -> Result<(), Status> {
        let Some(last) = self.inner.node.status().last_log_index else { return Ok(()) };
        let applied = self.inner.node.wait_applied(last, Instant::now() + LEADER_WAIT).await;
        applied.map_err(|error| Status::unavailable(error.to_string()))
    }

    /// Returns the current term if this replica is the leader.
    fn term_as_leader(&self) -> Option<u64> {
        let leadership = *self.inner.node.leadership().borrow();
        leadership.is_me.then_some(leadership.term)
    }

    /// Waits a bounded time for a leader: an agent turned away during an election would keep retrying, and connect later than
    /// necessary.
    async fn leader_is_known(&self) {
        let mut leadership = self.inner.node.leadership();
        let known = leadership.wait_for(|now| now.leader.is_some());
        // The agent gets a response either way.
        let _ = tokio::time::timeout(LEADER_WAIT, known).await;
    }

    fn leader_address(&self) -> String {
        self.inner.node.leader().map(|(_, address)| address).unwrap_or_default()
    }
}

/// A registered session. Dropping it marks the host as disconnected, however the task ends.
struct SessionGuard {
    fleet: Fleet,
    host: String,
    /// The term of the leadership in which the session began.
    term: u64,
    outgoing: AgentSender,
    replaced: Arc<AtomicBool>,
    /// Another session of the host had not ended yet.
    takes_over: bool,
}

impl SessionGuard {
    fn is_newest(&self) -> bool {
        !self.replaced.load(Ordering::Acquire)
    }
}

impl Drop for SessionGuard {
    fn drop(&mut self) {
        let mut sessions = self.fleet.inner.sessions.lock();
        // A replacing session sets the flag while it holds the sessions lock.
        if self.is_newest() {
            sessions.remove(&self.host);
        }
        self.fleet.inner.ended_sessions.fetch_add(1, Ordering::Release);
    }
}

#[tonic::async_trait]
impl FleetRpc for Fleet {
    type SessionStream = Pin<Box<dyn Stream<Item = Result<ControllerMessage, Status>> + Send>>;

    async fn leadership(
        &self,
        request: Request<LeadershipRequest>,
    ) -> Result<Response<LeadershipReply>, Status> {
        rempart_mutual_tls::require_host(&request)?;
        Ok(Response::new(LeadershipReply { term: self.term_as_leader() }))
    }

    async fn session(
        &self,
        request: Request<Streaming<AgentMessage>>,
    ) -> Result<Response<Self::SessionStream>, Status> {
        let certificate = rempart_mutual_tls::peer::certificate(&request);
        let host = rempart_mutual_tls::require_host(&request).map_err(|status| {
            // The listener's refusal is only text, so repeat its check to get the marker.
            let state = self.inner.replica.state();
            let valid = certificate.as_deref().filter(|certificate| !certificate.is_expired());
            valid
                .and_then(|valid| crate::pki::check_caller(&state, valid, status.code()).err())
                .unwrap_or(status)
        })?;
        let certificate =
            certificate.ok_or_else(|| Status::unauthenticated("a session requires a client certificate"))?;
        let (sender, receiver) = mpsc::channel(64);
        let (fleet, incoming) = (self.clone(), request.into_inner());
        tokio::spawn(async move {
            fleet.leader_is_known().await;
            if fleet.inner.node.is_leader() {
                // The agent gives up after a while, and connects again.
                tokio::select! {
                    () = fleet.inner.replica.once_served(async {}) => {}
                    () = sender.closed() => return,
                }
                return session::run(fleet, host, certificate, incoming, sender).await;
            }
            let redirect = NotLeader { leader_address: fleet.leader_address() };
            let message = ControllerMessage { message: Some(MessageToAgent::NotLeader(redirect)) };
            // The channel has capacity: this is its first message.
            let _ = sender.try_send(Ok(message));
        });
        Ok(Response::new(Box::pin(ReceiverStream::new(receiver))))
    }
}
