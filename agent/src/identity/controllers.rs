//! Connections to the controllers, shared by all tasks of the agent:
//!
//! ```ignore
//! let connection = controllers.any().await?;       // whichever answers
//! let connection = controllers.leader().await?;    // the one whose session this host is in
//! BlobsClient::new(connection).fetch(..).await?;
//! ```
//!
//! Membership changes. The session supplies the current addresses, which are persisted, so the agent finds the cluster even when all
//! configured controllers are gone.
//!
//! Connections are pooled, and re-established after a failure or a certificate renewal. Get one per call instead of keeping it; when
//! a call fails as unavailable, get another.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use std::{fs, io};

use parking_lot::Mutex;
use rempart_mutual_tls::pool::PoolSettings;
use rempart_mutual_tls::{Credentials, ExpectedPeer, Lane, Pool};
use tokio::sync::watch;
use tonic::transport::Channel;

use crate::durable;

/// The transport for generated gRPC clients.
pub type Connection = Channel;

/// The controllers of this host's cluster. Cheap to clone.
#[derive(Clone)]
pub struct Controllers(Arc<Inner>);

struct Inner {
    /// Addresses from the settings.
    configured: Vec<String>,
    /// Addresses most recently announced by a controller.
    learnt: Mutex<Vec<String>>,
    /// File that persists the announced addresses.
    cache_file: Option<PathBuf>,
    leader: watch::Sender<Option<String>>,
    pool: Pool,
}

const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// Idle time before a keepalive ping. Longer than the interval between heartbeats, each of which a controller answers, so a healthy
/// session is never pinged.
pub const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(6);
/// Time without a ping response after which a connection is considered dead.
pub const KEEPALIVE_TIMEOUT: Duration = Duration::from_secs(3);

impl Controllers {
    /// Creates a connection pool for `addresses` (`host:port` of the internal listeners) that authenticates with `credentials`.
    pub fn new(addresses: Vec<String>, credentials: Credentials) -> Controllers {
        Controllers::persisted(addresses, credentials, None)
    }

    /// Like [`new`](Self::new), but also uses the addresses persisted in the file `notes`.
    pub fn persisted(
        addresses: Vec<String>,
        credentials: Credentials,
        notes: Option<PathBuf>,
    ) -> Controllers {
        // An unreadable file is harmless: the configured addresses remain.
        let read = notes.as_ref().and_then(|notes| fs::read(notes).ok());
        let learnt = read.and_then(|bytes| serde_json::from_slice(&bytes).ok()).unwrap_or_default();
        let (leader, _) = watch::channel(None);
        let behaviour = PoolSettings {
            connect_timeout: CONNECT_TIMEOUT,
            keepalive_interval: KEEPALIVE_INTERVAL,
            keepalive_timeout: KEEPALIVE_TIMEOUT,
            // A session is an open call, so it is not idle. Connections to followers are seldom used, and the kernel monitors them.
            keepalive_while_idle: false,
            window_bytes: None,
        };
        Controllers(Arc::new(Inner {
            configured: addresses,
            learnt: Mutex::new(learnt),
            cache_file: notes,
            leader,
            pool: Pool::new(credentials, behaviour),
        }))
    }

    /// Returns the configured addresses, followed by those learnt since.
    pub fn addresses(&self) -> Vec<String> {
        let learnt = self.0.learnt.lock();
        let others = learnt.iter().filter(|address| !self.0.configured.contains(address));
        self.0.configured.iter().chain(others).cloned().collect()
    }

    /// Records and persists the addresses that a controller announced.
    pub fn learn(&self, addresses: Vec<String>) {
        let mut learnt = self.0.learnt.lock();
        if *learnt == addresses {
            return;
        }
        tracing::info!(controllers = ?addresses, "the controllers have changed");
        if let Some(notes) = &self.0.cache_file
            && let Err(error) = serde_json::to_vec(&addresses)
                .map_err(io::Error::from)
                .and_then(|bytes| durable::replace(notes, &bytes))
        {
            tracing::warn!(%error, "failed to save the controller addresses");
        }
        *learnt = addresses;
    }

    /// Waits until this host's certificate is valid. Until then, controllers accept only renewals.
    pub async fn in_force(&self) {
        self.0.pool.credentials().wait_until_valid().await;
    }

    /// Sets the address of the controller that this host has a session with, if any. Called by the session.
    pub fn set_leader(&self, address: Option<String>) {
        self.0.leader.send_replace(address);
    }

    /// Subscribes to the address of the controller that this host has a session with.
    pub fn follow_leader(&self) -> watch::Receiver<Option<String>> {
        self.0.leader.subscribe()
    }

    /// Returns a connection to the leader. Waits until a leader is known, so callers should apply a timeout.
    ///
    /// # Errors
    /// If the leader does not respond.
    pub async fn leader(&self) -> io::Result<Connection> {
        let mut leader = self.0.leader.subscribe();
        let known = leader.wait_for(Option::is_some).await;
        let address =
            known.map_err(|_| io::Error::other("the agent is shutting down"))?.clone().unwrap_or_default();
        self.at(&address).await
    }

    /// Returns a connection to any responsive controller, trying the leader first.
    ///
    /// # Errors
    /// The last controller's error, if none responds.
    pub async fn any(&self) -> io::Result<Connection> {
        let leader = self.0.leader.borrow().clone();
        let mut last = io::Error::other("no controller is configured");
        for address in leader.iter().chain(&self.addresses()) {
            match self.at(address).await {
                Ok(connection) => return Ok(connection),
                Err(error) => last = error,
            }
        }
        Err(last)
    }

    /// Returns a connection to the controller at `address`, which must respond and authenticate as a controller.
    ///
    /// # Errors
    /// If the connection cannot be established.
    pub async fn at(&self, address: &str) -> io::Result<Connection> {
        let result = self.0.pool.connected(ExpectedPeer::AnyController, address, Lane::Calls).await;
        result.map_err(|error| io::Error::new(error.kind(), format!("controller at {address}: {error}")))
    }
}
