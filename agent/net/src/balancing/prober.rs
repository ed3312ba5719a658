//! Runs the health checks of one network, on a thread inside its namespace.
//!
//! The rate and the concurrency are limited for each network. A tenant who asks for more gets longer intervals, and delays nobody
//! else's checks.

use std::collections::BTreeMap;
use std::io::{self, ErrorKind};
use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use socket2::{Domain, Socket, Type};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpSocket, TcpStream};
use tokio::sync::{Mutex, Semaphore, watch};
use tokio::task::AbortHandle;
use tokio::time::{Instant, Interval, MissedTickBehavior, sleep, timeout_at};

use super::health::Health;
use crate::error::{Error, ErrorContext as _};
use crate::kernel::namespace::in_namespace;
use crate::network::{HealthCheck, HttpCheck};
use crate::routing::{HOST, HOST_V6};

/// The packet mark by which the rules recognise this host's checks.
pub(crate) const CHECK_MARK: u32 = 0x4843_0000;

/// The shortest time between the starts of two checks in a network.
const PACE: Duration = Duration::from_millis(2);

/// The number of checks in a network that may wait for an answer.
const MAX_IN_FLIGHT: usize = 128;

/// The pause before a retry.
const RETRY_DELAY: Duration = Duration::from_secs(1);

/// A header of the PROXY protocol, version 2, with the command LOCAL, which stands for a connection without a client.
const LOCAL_PROXY_HEADER: &[u8] = b"\r\n\r\n\0\r\nQUIT\n\x20\0\0\0";

/// The most bytes of a response that are read before its connection is closed.
const MAX_RESPONSE_BYTES: u64 = 16 << 10;

/// The checks of a network, by the address and port that they connect to.
pub(super) type CheckTargets = BTreeMap<SocketAddr, HealthCheck>;

/// The thread that checks the members of a network. It ends when this value is dropped.
#[derive(Debug)]
pub(super) struct Prober(watch::Sender<CheckTargets>);

/// The state that the checks of a network share.
struct Shared<F> {
    pace: Mutex<Interval>,
    in_flight: Semaphore,
    report: F,
}

impl Prober {
    /// Starts a prober in the namespace at `path`. It calls `report` with every result, changed or not.
    pub(super) fn start(
        path: &Path,
        report: impl Fn(SocketAddr, Health) + Send + Sync + 'static,
    ) -> Result<Prober, Error> {
        let (targets_tx, targets_rx) = watch::channel(CheckTargets::new());
        let spawn = || {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
            // The new thread inherits the namespace, and so do its sockets.
            let thread = std::thread::Builder::new().name("health-checks".to_owned());
            thread.spawn(move || runtime.block_on(supervise(targets_rx, report)))
        };
        in_namespace(path, || spawn().with_action(|| "start the health checks".to_owned()))?;
        Ok(Prober(targets_tx))
    }

    pub(super) fn set_targets(&self, targets: CheckTargets) {
        self.0.send_replace(targets);
    }
}

/// Keeps one task running for each target. The task of an unchanged target keeps its schedule and its count of failures.
async fn supervise(
    mut targets: watch::Receiver<CheckTargets>,
    report: impl Fn(SocketAddr, Health) + Send + Sync + 'static,
) {
    let mut pace = tokio::time::interval(PACE);
    pace.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let shared =
        Arc::new(Shared { pace: Mutex::new(pace), in_flight: Semaphore::new(MAX_IN_FLIGHT), report });
    let mut tasks: BTreeMap<SocketAddr, (HealthCheck, AbortHandle)> = BTreeMap::new();
    while targets.changed().await.is_ok() {
        let wanted = targets.borrow_and_update().clone();
        tasks.retain(|target, (check, task)| {
            let is_wanted = wanted.get(target) == Some(check);
            if !is_wanted {
                task.abort();
            }
            is_wanted
        });
        for (target, check) in wanted {
            let start =
                || (check.clone(), tokio::spawn(monitor(target, check, shared.clone())).abort_handle());
            tasks.entry(target).or_insert_with(start);
        }
    }
}

/// Checks one target forever.
async fn monitor(target: SocketAddr, check: HealthCheck, shared: Arc<Shared<impl Fn(SocketAddr, Health)>>) {
    let mut failures = 0_u8;
    loop {
        let permit = shared.in_flight.acquire().await;
        shared.pace.lock().await.tick().await;
        let outcome = probe(target, &check).await;
        drop(permit);
        let result = match outcome {
            Ok(health) => {
                failures = if health == Health::Healthy { 0 } else { failures.saturating_add(1) };
                (failures == 0 || failures > check.retries).then_some(health)
            }
            // A fault of this host, such as a lack of file descriptors, says nothing about the member.
            Err(error) => {
                tracing::warn!(%target, %error, "failed to start a health check; retrying");
                None
            }
        };
        let Some(health) = result else {
            sleep(RETRY_DELAY).await;
            continue;
        };
        (shared.report)(target, health);
        sleep(Duration::from_secs(check.interval_seconds.into())).await;
    }
}

/// Opens a connection to `target`, sends the check's request if it has one, and closes the connection.
async fn probe(target: SocketAddr, check: &HealthCheck) -> io::Result<Health> {
    let socket = Socket::new(Domain::for_address(target), Type::STREAM, None)?;
    socket.set_nonblocking(true)?;
    socket.set_mark(CHECK_MARK)?;
    // Close with a reset. An orderly close would hold a conntrack entry on both hosts for two minutes.
    socket.set_linger(Some(Duration::ZERO))?;
    socket.bind(&SocketAddr::new(if target.is_ipv4() { HOST.into() } else { HOST_V6.into() }, 0).into())?;
    let deadline = Instant::now() + Duration::from_secs(check.timeout_seconds.into());
    Ok(match timeout_at(deadline, TcpSocket::from_std_stream(socket.into()).connect(target)).await {
        Ok(Ok(stream)) => match &check.http {
            Some(request) => get(stream, target, request, deadline).await,
            None => Health::Healthy,
        },
        // A server that resets the connection at once has accepted it first.
        Ok(Err(error)) if matches!(error.kind(), ErrorKind::ConnectionReset | ErrorKind::BrokenPipe) => {
            if check.http.is_some() {
                Health::Failing
            } else {
                Health::Healthy
            }
        }
        Ok(Err(error)) if error.kind() == ErrorKind::ConnectionRefused => Health::Refused,
        Ok(Err(_)) | Err(_) => Health::Unresponsive,
    })
}

/// Sends a GET request, and judges the status of its response.
async fn get(mut stream: TcpStream, target: SocketAddr, check: &HttpCheck, deadline: Instant) -> Health {
    let header = if check.sends_proxy_header { LOCAL_PROXY_HEADER } else { &[] };
    let request = format!(
        "GET {} HTTP/1.1\r\nHost: {target}\r\nUser-Agent: rempart-health-check\r\nConnection: close\r\n\r\n",
        check.path
    );
    let mut response = Vec::new();
    // Reading to the end spares the member an error in its log. Only the status counts, even if the end does not come in time.
    let exchange = async {
        stream.write_all(&[header, request.as_bytes()].concat()).await?;
        stream.take(MAX_RESPONSE_BYTES).read_to_end(&mut response).await
    };
    let is_late = timeout_at(deadline, exchange).await.is_err();
    match response.strip_prefix(b"HTTP/1.") {
        Some([_, b' ', b'2' | b'3', ..]) => Health::Healthy,
        _ if is_late && response.is_empty() => Health::Unresponsive,
        _ => Health::Failing,
    }
}
