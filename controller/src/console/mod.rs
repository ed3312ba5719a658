//! Instance consoles: requested and opened as a WebSocket on any replica, and relayed by the leader.
//!
//! ```text
//!   client == WebSocket ==> this replica == Relay.Attach ==> Broker on the leader <== Console.Serve == agent ── guest
//!                               (if this one leads: no relay)
//! ```
//!
//! Invariants: a console opens only with a token, once, within a minute, for one incarnation of one instance; tokens are never
//! logged; consoles do not survive a leader change (the viewer requests a new one). The disks of snapshots and the blocks of
//! uploads take the same path, without a token.
//!
//! Deliberately absent: the WebSocket itself (`http::console`), and any interpretation of the bytes.

mod blocks;
mod broker;
mod callbacks;
mod disk;
mod identity;
mod refused;
mod server;
mod slots;
mod token;

#[cfg(test)]
mod tests;

use std::sync::Arc;
use std::time::Duration;

use rempart_api::Urn;
use rempart_api::compute::PowerState;
use rempart_api::console::{ConsoleAccess, PROVIDER};
use rempart_model::message;
use rempart_proto::console::v1::attach::What;
use rempart_proto::console::v1::frame::Frame as Says;
use rempart_proto::console::v1::relay_client::RelayClient;
use rempart_proto::console::v1::{Attach, Close, Frame, Reason, SerialLog};
use rempart_proto::console::{MAX_QUEUED_FRAMES, Receiver, Sender, WINDOW_BYTES, close};
use tokio::sync::{mpsc, watch};
use tokio::time::{Instant, timeout, timeout_at};
use tokio_stream::wrappers::ReceiverStream;
use uuid::Uuid;

pub use blocks::BlockSink;
pub use broker::ConsoleStream;
pub use disk::{DiskFile, DiskPart};
pub use refused::ConsoleError;
pub use rempart_api::console::ConsoleKind;
pub use server::Server;
pub use slots::{MAX_PER_CALLER, MAX_PER_INSTANCE};

use crate::auth::TokenAuthority;
use crate::fleet::Fleet;
use crate::pki::Peers;
use crate::raft::Node;
use crate::replica::Replica;
use crate::service::{Caller, Service};
use broker::ConsoleBroker;

/// Maximum lifetime of a console token.
pub const TOKEN_LIFETIME: Duration = Duration::from_secs(60);
/// Time to wait for a leader before failing.
const LEADER_TIMEOUT: Duration = Duration::from_secs(5);
/// Timeout for the leader's response, which includes the 10 s that it gives the host.
const ATTACH_TIMEOUT: Duration = Duration::from_secs(20);
/// Timeout for reading a whole serial log.
const LOG_TIMEOUT: Duration = Duration::from_secs(30);

/// The consoles, on one replica. Cheap to clone.
#[derive(Clone)]
pub struct Consoles {
    broker: ConsoleBroker,
    peers: Peers,
    settings: ConsoleSettings,
}

/// Console settings.
#[derive(Clone)]
pub struct ConsoleSettings {
    /// External base URL, without a trailing slash.
    pub public_url: String,
    /// Token lifetime; at most [`TOKEN_LIFETIME`].
    pub token_lifetime: Duration,
    /// True once this replica stops.
    pub stopping: watch::Receiver<bool>,
}

impl Consoles {
    /// Creates the console service of this replica.
    pub fn new(
        node: Node,
        replica: Replica,
        service: Service,
        fleet: Fleet,
        authority: Arc<TokenAuthority>,
        peers: Peers,
        settings: ConsoleSettings,
    ) -> Consoles {
        Consoles { broker: ConsoleBroker::new(node, replica, service, fleet, authority), peers, settings }
    }

    /// Returns the gRPC services for the internal listener.
    pub fn server(&self) -> Server {
        Server(self.broker.clone())
    }

    /// True once this replica stops.
    pub fn stopping(&self) -> watch::Receiver<bool> {
        self.settings.stopping.clone()
    }

    /// Issues a token for a console of a running instance.
    ///
    /// # Errors
    /// The caller does not own the tenant, or the instance does not exist or is off.
    pub async fn grant(
        &self,
        caller: Caller,
        urn: &Urn,
        kind: ConsoleKind,
    ) -> Result<ConsoleAccess, ConsoleError> {
        self.broker.service.check_right(Uuid::now_v7(), caller.clone(), broker::required_call(urn)).await?;
        let state = self.broker.replica.state();
        let instance = state.get(urn).ok_or_else(|| broker::not_found(urn))?;
        let uid = instance.uid;
        if kind == ConsoleKind::Http && instance.manager().is_none() {
            return Err(ConsoleError::Conflict(
                format!("{urn} is not the instance of a model endpoint").into(),
            ));
        }
        if broker::host_and_power(&state, urn, uid)?.1 == PowerState::Off {
            return Err(ConsoleError::off(urn));
        }
        let lifetime = self.settings.token_lifetime.min(TOKEN_LIFETIME);
        let (token, expires_at) = token::issue(&self.broker.authority, &caller, urn, uid, kind, lifetime)
            .map_err(ConsoleError::Internal)?;
        // http becomes ws, https wss.
        let base = self.settings.public_url.replacen("http", "ws", 1);
        Ok(ConsoleAccess {
            url: format!("{base}/providers/{PROVIDER}/v1/{}/{kind}", urn.path()),
            token,
            expires_at,
        })
    }

    /// Opens the console that `token` was issued for, which must match `urn` and `kind`.
    ///
    /// # Errors
    /// The token is invalid, the instance is off or has too many consoles, or its host or the leader is unreachable.
    pub async fn open(
        &self,
        urn: &Urn,
        kind: ConsoleKind,
        token: &str,
    ) -> Result<ConsoleStream, ConsoleError> {
        // The leader verifies it again; this rejects garbage before it costs other replicas anything.
        let verified =
            token::verify(&self.broker.authority, token).map_err(|why| ConsoleError::Token(why.into()))?;
        if verified.claims.urn() != *urn || verified.claims.kind != kind {
            let message = message!(
                "console.wrong-token",
                "the token is for another console; request a token for this one"
            );
            return Err(ConsoleError::Forbidden(message));
        }
        self.attach(What::Token(token.to_owned())).await
    }

    /// Returns the end of an instance's serial log.
    ///
    /// # Errors
    /// The caller does not own the tenant, the instance does not exist or never had a host, or its host or the leader is unreachable.
    pub async fn log(&self, caller: Caller, urn: &Urn, tail_bytes: u32) -> Result<Vec<u8>, ConsoleError> {
        self.broker.service.check_right(Uuid::now_v7(), caller.clone(), broker::required_call(urn)).await?;
        self.read_guest_file(What::SerialLog, caller, urn, tail_bytes).await
    }

    /// Reads at most `tail_bytes` of a file that the host keeps for an instance.
    async fn read_guest_file(
        &self,
        file: fn(SerialLog) -> What,
        caller: Caller,
        urn: &Urn,
        tail_bytes: u32,
    ) -> Result<Vec<u8>, ConsoleError> {
        let request = SerialLog {
            subject: caller.subject,
            tenant: urn.tenant().to_owned(),
            workspace: urn.workspace().to_owned(),
            instance: urn.name().to_owned(),
            tail_bytes,
        };
        self.read_all(file(request), tail_bytes).await
    }

    /// Reads a small file from a host.
    async fn read_all(&self, file: What, max_bytes: u32) -> Result<Vec<u8>, ConsoleError> {
        let line = self.attach(file).await?;
        let reading = async {
            let (_sender, mut receiver, reader) = line.start();
            let reader = tokio::spawn(reader);
            let mut log = Vec::new();
            while let Some(bytes) = receiver.next().await {
                log.extend_from_slice(&bytes);
                if log.len() > usize::try_from(max_bytes).unwrap_or(usize::MAX) {
                    return Err(ConsoleError::Internal("the agent sent more data than requested".to_owned()));
                }
            }
            match reader.await {
                Ok(why) if why.reason() == Reason::Done => Ok(log),
                _ => Err(ConsoleError::host_unreachable()),
            }
        };
        timeout(LOG_TIMEOUT, reading).await.unwrap_or_else(|_| Err(ConsoleError::host_unreachable()))
    }

    /// Attaches through the leader. Never retries: an attempt whose response was lost has spent the token.
    async fn attach(&self, target: What) -> Result<ConsoleStream, ConsoleError> {
        let node = &self.broker.node;
        let deadline = Instant::now() + LEADER_TIMEOUT;
        let mut leadership = node.leadership();
        let (leader, address) = loop {
            if node.is_leader() {
                return self.broker.open(target).await;
            }
            leadership.mark_unchanged();
            if let Some(leader) = node.leader() {
                break leader;
            }
            timeout_at(deadline, leadership.changed())
                .await
                .map_err(|_| ConsoleError::unavailable())?
                .map_err(|_| ConsoleError::unavailable())?;
        };
        let connection = self
            .peers
            .connection_at(leader, &address)
            .map_err(|error| ConsoleError::Internal(error.to_string()))?;
        let (to, frames) = mpsc::channel(MAX_QUEUED_FRAMES);
        let first = Frame { frame: Some(Says::Attach(Attach { what: Some(target) })) };
        to.send(first).await.map_err(|_| ConsoleError::unavailable())?;
        let mut relay = RelayClient::new(connection);
        let answer = timeout(ATTACH_TIMEOUT, relay.attach(ReceiverStream::new(frames))).await;
        let from = answer.map_err(|_| ConsoleError::unavailable())?.map_err(ConsoleError::from)?.into_inner();
        Ok(ConsoleStream { to_agent: to, from_agent: Box::pin(from) })
    }
}

impl ConsoleStream {
    /// Starts this end of the line. Returns the sender, the receiver, and a future with the close reason. The leader always sends a
    /// reason unless it is lost.
    pub fn start(self) -> (Sender, Receiver, impl Future<Output = Close> + Send + 'static) {
        self.start_with_window(WINDOW_BYTES)
    }

    /// Like `start`, with another flow control window, which the host's agent must know.
    fn start_with_window(
        self,
        window_bytes: usize,
    ) -> (Sender, Receiver, impl Future<Output = Close> + Send + 'static) {
        let (sender, receiver, reader) =
            rempart_proto::console::endpoint_with_window(window_bytes, self.to_agent, self.from_agent);
        let leader_lost =
            || close(Reason::LeaderChanged, "the connection to the leader was lost; open a new console");
        (sender, receiver, async move { reader.await.0.unwrap_or_else(leader_lost) })
    }
}
