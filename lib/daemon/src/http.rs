//! An HTTP/1.1 listener that no single client can monopolise.
//!
//! At most [`ListenerLimits::connections`] are open at a time. At the limit, a new connection evicts the one that has been idle longest, or
//! is closed at once if all are busy; metrics count both cases. A request head is limited in size, header count and time, and the
//! same timeout closes idle connections. Handlers must limit the bodies that they read.
//!
//! ```text
//!   accept ── full? ── close the longest idle ── none is? close this one
//!      └── task: head within head_patience ── service ── answer ── again
//!   stop ── requests under way are answered, idle connections closed, within grace
//! ```

mod idle;
#[cfg(test)]
mod tests;

use std::convert::Infallible;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use idle::{IdleConnections, Registration};

use hyper::body::{Body, Incoming};
use hyper::server::conn::http1;
use hyper::service::Service;
use hyper::{Request, Response};
use hyper_util::rt::{TokioIo, TokioTimer};
/// Adapts a tower service for [`serve`].
pub use hyper_util::service::TowerToHyperService;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Semaphore, watch};
use tokio::task::JoinSet;
use tokio::time::timeout;

/// Resource limits of a listener.
#[derive(Debug, Clone, Copy)]
pub struct ListenerLimits {
    /// Name of the listener in metrics.
    pub listener: &'static str,
    /// Maximum number of concurrent connections.
    pub connections: usize,
    /// Time allowed from the start of a connection, or the previous response, to the end of the next request head.
    pub header_timeout: Duration,
    /// Time after which a connection is closed if its client accepts no more data, in milliseconds.
    pub send_timeout_ms: u32,
    /// Maximum number of header fields in a request.
    pub fields: usize,
    /// Maximum size of a request head in bytes.
    pub head_bytes: usize,
    /// Grace period for requests in flight when the listener stops.
    pub grace: Duration,
}

impl ListenerLimits {
    /// Returns the default limits for the listener with this name.
    #[must_use]
    pub fn new(listener: &'static str) -> ListenerLimits {
        ListenerLimits {
            listener,
            connections: 4096,
            header_timeout: Duration::from_secs(30),
            send_timeout_ms: 120_000,
            fields: 64,
            head_bytes: 64 << 10,
            grace: Duration::from_secs(2),
        }
    }
}

/// Time to wait for other connections to close, after `accept` fails (out of file descriptors) or at the connection limit.
const ACCEPT_BACKOFF: Duration = Duration::from_millis(50);

/// Serves until `stop` becomes true, then finishes requests in flight within the grace period.
///
/// # Errors
/// None while serving: a failed `accept` is retried.
pub async fn serve<S, B>(
    listener: TcpListener,
    limits: ListenerLimits,
    service: S,
    stop: watch::Receiver<bool>,
) -> io::Result<()>
where
    S: Service<Request<Incoming>, Response = Response<B>, Error = Infallible> + Clone + Send + 'static,
    S::Future: Send,
    B: Body + Send + Unpin + 'static,
    B::Data: Send,
    B::Error: Into<Box<dyn std::error::Error + Send + Sync>>,
{
    serve_over(listener, limits, service, stop, |stream| async { Ok(stream) }).await
}

/// Serves like [`serve`], but first wraps each connection with `handshake` (TLS). The handshake must finish within
/// [`ListenerLimits::header_timeout`], and counts towards the connection limit.
///
/// # Errors
/// None while serving: a failed handshake closes only its own connection.
pub async fn serve_over<S, B, H, F, T>(
    listener: TcpListener,
    limits: ListenerLimits,
    service: S,
    mut stop: watch::Receiver<bool>,
    handshake: H,
) -> io::Result<()>
where
    H: Fn(TcpStream) -> F + Clone + Send + 'static,
    F: Future<Output = io::Result<T>> + Send,
    T: AsyncRead + AsyncWrite + Unpin + Send + 'static,
    S: Service<Request<Incoming>, Response = Response<B>, Error = Infallible> + Clone + Send + 'static,
    S::Future: Send,
    B: Body + Send + Unpin + 'static,
    B::Data: Send,
    B::Error: Into<Box<dyn std::error::Error + Send + Sync>>,
{
    let permits = Arc::new(Semaphore::new(limits.connections));
    let open = metrics::gauge!("rempart_http_connections", "listener" => limits.listener);
    let refused = metrics::counter!("rempart_http_connections_refused_total", "listener" => limits.listener);
    let mut http = http1::Builder::new();
    http.timer(TokioTimer::new())
        .header_read_timeout(limits.header_timeout)
        .max_headers(limits.fields)
        .max_buf_size(limits.head_bytes);
    let closed = metrics::counter!("rempart_http_connections_ended_total", "listener" => limits.listener, "why" => "idle");
    let idle = Arc::new(IdleConnections::default());
    let mut connections = JoinSet::new();
    loop {
        let accepted = tokio::select! {
            accepted = listener.accept() => accepted,
            Some(_) = connections.join_next() => continue,
            () = async { drop(stop.wait_for(|stop| *stop).await) } => break,
        };
        let (stream, peer) = match accepted {
            Ok(accepted) => accepted,
            Err(error) => {
                tracing::warn!(listener = limits.listener, %error, "failed to accept a connection");
                tokio::time::sleep(ACCEPT_BACKOFF).await;
                continue;
            }
        };
        let permit = match permits.clone().try_acquire_owned() {
            Ok(permit) => permit,
            Err(_) => {
                // The evicted connection closes at once, unless a request has just arrived on it.
                let freed = match idle.evict_oldest() {
                    true => timeout(ACCEPT_BACKOFF, permits.clone().acquire_owned())
                        .await
                        .ok()
                        .and_then(Result::ok),
                    false => None,
                };
                let Some(permit) = freed else {
                    refused.increment(1);
                    continue;
                };
                closed.increment(1);
                permit
            }
        };
        // Responses are small and latency matters.
        let _ = stream.set_nodelay(true);
        // A client that stops reading would otherwise keep its connection, and the rest of its response, for ever.
        let _ = rustix::net::sockopt::set_tcp_user_timeout(&stream, limits.send_timeout_ms);
        let (http, service, handshake) = (http.clone(), service.clone(), handshake.clone());
        let (mut stop, open, name) = (stop.clone(), ConnectionGauge::new(open.clone()), limits.listener);
        let registration = Arc::new(Registration::register(&idle));
        connections.spawn(async move {
            let (_permit, _open) = (permit, open);
            let stream = tokio::select! {
                shaken = timeout(limits.header_timeout, handshake(stream)) => match shaken {
                    Ok(Ok(stream)) => stream,
                    Ok(Err(error)) => return record_error(name, "handshake", &error),
                    Err(error) => return record_error(name, "timeout", &error),
                },
                () = registration.evicted() => return,
            };
            let service =
                idle::track_activity(service, PeerAddress(peer.ip().to_canonical()), registration.clone());
            let connection = http.serve_connection(TokioIo::new(stream), service).with_upgrades();
            let mut connection = std::pin::pin!(connection);
            let stopped = async { drop(stop.wait_for(|stop| *stop).await) };
            let ended = tokio::select! {
                ended = connection.as_mut() => ended,
                () = stopped => {
                    connection.as_mut().graceful_shutdown();
                    connection.await
                }
                // Still answer a request that has just arrived.
                () = registration.evicted() => match registration.is_idle() {
                    true => return,
                    false => {
                        connection.as_mut().graceful_shutdown();
                        connection.await
                    }
                },
            };
            if let Err(error) = ended {
                record_error(name, error_label(&error), &error);
            }
        });
    }
    drop(listener);
    let end = async { while connections.join_next().await.is_some() {} };
    // Connections that outlast the grace period are aborted when the `JoinSet` is dropped.
    let _ = tokio::time::timeout(limits.grace, end).await;
    Ok(())
}

/// A guard that counts a connection in the gauge until it closes or its task is aborted.
struct ConnectionGauge(metrics::Gauge);

impl ConnectionGauge {
    fn new(count: metrics::Gauge) -> ConnectionGauge {
        count.increment(1.0);
        ConnectionGauge(count)
    }
}

impl Drop for ConnectionGauge {
    fn drop(&mut self) {
        self.0.decrement(1.0);
    }
}

fn error_label(error: &hyper::Error) -> &'static str {
    if error.is_timeout() {
        "timeout"
    } else if error.is_parse_too_large() {
        "head_too_large"
    } else if error.is_parse() {
        "malformed"
    } else {
        "broken"
    }
}

fn record_error(listener: &'static str, why: &'static str, error: &dyn std::error::Error) {
    metrics::counter!("rempart_http_connections_ended_total", "listener" => listener, "why" => why)
        .increment(1);
    tracing::debug!(listener, why, %error, "connection ended");
}

/// The address of a request's client, or of the proxy in front of it. Every request has it as an extension.
#[derive(Debug, Clone, Copy)]
pub struct PeerAddress(pub std::net::IpAddr);
