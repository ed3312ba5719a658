//! The client side of mutual TLS: a pool of connections to controllers, for tonic clients.
//!
//! A connection is established on first use and again after a failure. After a certificate renewal, new calls use new connections
//! while calls in flight finish on the old ones. Callers should therefore fetch a connection for each call rather than keep one.

use std::collections::HashMap;
use std::future::Future;
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::task::{Context, Poll};
use std::time::Duration;

use hyper_util::rt::TokioIo;
use parking_lot::Mutex;
use rustls::ClientConfig;
use rustls::pki_types::ServerName;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use tonic::transport::{Channel, Endpoint, Uri};

use crate::tcp::configure_socket;
use crate::{Credentials, MuxChannel, credentials};

/// The identity that the server must have.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum ExpectedPeer {
    /// The controller with this replica id.
    Controller(u64),
    /// Any controller.
    AnyController,
}

/// A traffic class. Each has its own connection, to avoid head-of-line blocking between classes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
pub enum Lane {
    /// All other calls.
    #[default]
    Calls,
    /// Latency-sensitive Raft messages.
    Control,
    /// Raft log entries.
    Entries,
    /// Raft snapshots.
    Snapshots,
}

/// Connection settings.
#[derive(Debug, Clone)]
pub struct PoolSettings {
    /// Timeout for the TCP and TLS handshakes together.
    pub connect_timeout: Duration,
    /// Time without incoming data after which a keepalive ping is sent.
    pub keepalive_interval: Duration,
    /// Time to wait for the reply to a ping before closing the connection.
    pub keepalive_timeout: Duration,
    /// Whether to ping connections without calls in flight too, so that the next call finds a working one.
    pub keepalive_while_idle: bool,
    /// The HTTP/2 flow control window, or `None` for the default.
    pub window_bytes: Option<u32>,
}

/// A pool of shared connections. Cheap to clone.
#[derive(Clone)]
pub struct Pool(Arc<Inner>);

struct Inner {
    credentials: Credentials,
    settings: PoolSettings,
    channels: Mutex<HashMap<(ExpectedPeer, String, Lane), PooledChannel>>,
}

#[derive(Clone)]
struct PooledChannel {
    generation: u64,
    channel: Channel,
    mux: MuxChannel,
    /// Number of established connections: 0 or 1.
    established: Arc<AtomicUsize>,
}

impl PooledChannel {
    fn new(generation: u64, channel: Channel, established: Arc<AtomicUsize>) -> PooledChannel {
        PooledChannel { generation, mux: MuxChannel::new(channel.clone()), channel, established }
    }
}

impl Pool {
    /// Creates an empty pool that authenticates with `credentials`.
    pub fn new(credentials: Credentials, behaviour: PoolSettings) -> Pool {
        Pool(Arc::new(Inner { credentials, settings: behaviour, channels: Mutex::default() }))
    }

    /// Returns the credentials that the connections use.
    pub fn credentials(&self) -> &Credentials {
        &self.0.credentials
    }

    /// Returns a channel that connects on its first call, if it is not connected yet.
    ///
    /// # Errors
    /// When the address is invalid.
    pub fn lazy(&self, expect: ExpectedPeer, address: &str, lane: Lane) -> io::Result<Channel> {
        Ok(self.pooled_channel(expect, address, lane)?.channel)
    }

    /// Returns a multiplexed stream on such a lazy channel, for frequent unary calls.
    ///
    /// # Errors
    /// When the address is invalid.
    pub fn multiplexed(&self, expect: ExpectedPeer, address: &str, lane: Lane) -> io::Result<MuxChannel> {
        Ok(self.pooled_channel(expect, address, lane)?.mux)
    }

    fn pooled_channel(&self, expect: ExpectedPeer, address: &str, lane: Lane) -> io::Result<PooledChannel> {
        let key = (expect, address.to_owned(), lane);
        let generation = self.0.credentials.generation();
        let mut lines = self.0.channels.lock();
        if let Some(line) = lines.get(&key).filter(|line| line.generation == generation) {
            return Ok(line.clone());
        }
        let (endpoint, connector) = self.endpoint(expect, address)?;
        let established = connector.established.clone();
        let line =
            PooledChannel::new(generation, endpoint.connect_with_connector_lazy(connector), established);
        lines.insert(key, line.clone());
        Ok(line)
    }

    /// Returns a connected channel, connecting first if necessary.
    ///
    /// # Errors
    /// When the server is unreachable or has the wrong identity.
    pub async fn connected(&self, expect: ExpectedPeer, address: &str, lane: Lane) -> io::Result<Channel> {
        let key = (expect, address.to_owned(), lane);
        let generation = self.0.credentials.generation();
        let known = self.0.channels.lock().get(&key).cloned();
        if let Some(line) = known
            && line.generation == generation
            && line.established.load(Ordering::Acquire) > 0
        {
            return Ok(line.channel);
        }
        let (endpoint, connector) = self.endpoint(expect, address)?;
        let established = connector.established.clone();
        let channel = endpoint.connect_with_connector(connector).await;
        let channel = channel.map_err(|error| io::Error::other(with_causes(&error)))?;
        self.0.channels.lock().insert(key, PooledChannel::new(generation, channel.clone(), established));
        Ok(channel)
    }

    fn endpoint(&self, expect: ExpectedPeer, address: &str) -> io::Result<(Endpoint, Connector)> {
        let config = self.0.credentials.client(expect).map_err(io::Error::other)?;
        endpoint(address, config, &self.0.settings)
    }
}

/// Connects without a client certificate to a controller of the CA with the fingerprint `ca_sha256`.
///
/// # Errors
/// `PermissionDenied` when the server belongs to another cluster; otherwise the cause of the connection failure.
pub async fn connect_to_join(address: &str, ca_sha256: &str, within: Duration) -> io::Result<Channel> {
    let behaviour = PoolSettings {
        connect_timeout: within,
        keepalive_interval: within,
        keepalive_timeout: within,
        keepalive_while_idle: true,
        window_bytes: None,
    };
    let ca_mismatch = Arc::new(AtomicBool::new(false));
    let config = credentials::join_config(ca_sha256, ca_mismatch.clone()).map_err(io::Error::other)?;
    let (endpoint, connector) = endpoint(address, config, &behaviour)?;
    let channel = endpoint.connect_with_connector(connector).await;
    channel.map_err(|error| {
        let wrong_cluster = ca_mismatch.load(Ordering::Acquire);
        let kind = if wrong_cluster { io::ErrorKind::PermissionDenied } else { io::ErrorKind::Other };
        io::Error::new(kind, with_causes(&error))
    })
}

fn endpoint(
    address: &str,
    config: ClientConfig,
    behaviour: &PoolSettings,
) -> io::Result<(Endpoint, Connector)> {
    // The scheme is `http` because the connector already provides TLS, and tonic must not add its own.
    let endpoint = Endpoint::from_shared(format!("http://{address}"));
    let bad = |error| io::Error::new(io::ErrorKind::InvalidInput, format!("address {address:?}: {error}"));
    let mut endpoint = endpoint
        .map_err(bad)?
        .connect_timeout(behaviour.connect_timeout)
        .http2_keep_alive_interval(behaviour.keepalive_interval)
        .keep_alive_timeout(behaviour.keepalive_timeout)
        .keep_alive_while_idle(behaviour.keepalive_while_idle);
    if let Some(bytes) = behaviour.window_bytes {
        endpoint = endpoint.initial_stream_window_size(bytes).initial_connection_window_size(bytes);
    }
    let connector = Connector {
        address: address.to_owned(),
        tls: TlsConnector::from(Arc::new(config)),
        established: Arc::default(),
    };
    Ok((endpoint, connector))
}

/// Opens successive TLS connections to one address.
struct Connector {
    address: String,
    tls: TlsConnector,
    established: Arc<AtomicUsize>,
}

impl tower::Service<Uri> for Connector {
    type Response = TokioIo<CountedStream>;
    type Error = io::Error;
    type Future = Pin<Box<dyn Future<Output = io::Result<TokioIo<CountedStream>>> + Send>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, _: Uri) -> Self::Future {
        let (address, tls, established) = (self.address.clone(), self.tls.clone(), self.established.clone());
        Box::pin(async move {
            let tcp = connect_any(&address).await?;
            configure_socket(&tcp)?;
            // A placeholder: the verifier checks the identity in the certificate, not a DNS name.
            let name = ServerName::try_from("controller.rempart").map_err(io::Error::other)?;
            let stream = tls.connect(name, tcp).await?;
            established.fetch_add(1, Ordering::AcqRel);
            Ok(TokioIo::new(CountedStream { stream, established }))
        })
    }
}

/// Connects to the first resolved address of `address` that accepts. Returns `ConnectionRefused` only if all of them refused,
/// because the state of an unreachable one is unknown.
async fn connect_any(address: &str) -> io::Result<TcpStream> {
    let mut failed: Option<io::Error> = None;
    for resolved in tokio::net::lookup_host(address).await? {
        match TcpStream::connect(resolved).await {
            Ok(stream) => return Ok(stream),
            Err(error) if failed.as_ref().is_none_or(is_refusal) => failed = Some(error),
            Err(_) => {}
        }
    }
    Err(failed.unwrap_or_else(|| {
        io::Error::new(io::ErrorKind::NotFound, format!("{address} resolves to no address"))
    }))
}

fn is_refusal(error: &io::Error) -> bool {
    error.kind() == io::ErrorKind::ConnectionRefused
}

/// Returns whether a call failed with "connection refused", which means that the peer did not receive it and its process is gone.
pub fn was_refused(failed: &dyn std::error::Error) -> bool {
    let causes = std::iter::successors(failed.source(), |cause| cause.source());
    causes.filter_map(|cause| cause.downcast_ref::<io::Error>()).next().is_some_and(is_refusal)
}

/// A connection that decrements `standing` when dropped.
struct CountedStream {
    stream: TlsStream<TcpStream>,
    established: Arc<AtomicUsize>,
}

impl Drop for CountedStream {
    fn drop(&mut self) {
        self.established.fetch_sub(1, Ordering::AcqRel);
    }
}

impl AsyncRead for CountedStream {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_read(context, buffer)
    }
}

impl AsyncWrite for CountedStream {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(context, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}

/// Formats an error with its chain of causes. The transport's own message is only "transport error".
pub fn with_causes(error: &dyn std::error::Error) -> String {
    let causes = std::iter::successors(error.source(), |cause| cause.source());
    causes.fold(error.to_string(), |message, cause| format!("{message}: {cause}"))
}
