//! One attempt of a health check: a TCP connection, and then a TLS handshake and an HTTP request if the check has them.

mod tls;

use std::error::Error;
use std::io::{self, ErrorKind};
use std::net::SocketAddr;
use std::time::Duration;

use bytes::Bytes;
use socket2::{Domain, Socket, Type};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio::net::{TcpSocket, TcpStream};
use tokio::time::{Instant, timeout_at};

use crate::kernel::marks::CHECK_MARK;
use crate::network::health::Health;
use crate::network::reserved::{HOST, HOST_V6};
use crate::network::{HealthCheck, HttpCheck};

/// A header of the PROXY protocol, version 2, with the command LOCAL, which stands for a connection without a client.
const LOCAL_PROXY_HEADER: &[u8] = b"\r\n\r\n\0\r\nQUIT\n\x20\0\0\0";

/// The most bytes of a response that are read before its connection is closed.
const MAX_RESPONSE_BYTES: u32 = 16 << 10;

const USER_AGENT: &str = "rempart-health-check";

/// The method of gRPC's health checking protocol, its request about the whole server, and the response SERVING.
const GRPC_CHECK: &str = "/grpc.health.v1.Health/Check";
const GRPC_REQUEST: &[u8] = b"\0\0\0\0\0";
const GRPC_SERVING: &[u8] = b"\0\0\0\0\x02\x08\x01";

/// Checks `target` once. An error is a fault of this host.
pub(super) async fn probe(target: SocketAddr, check: &HealthCheck) -> io::Result<Health> {
    let socket = Socket::new(Domain::for_address(target), Type::STREAM, None)?;
    socket.set_nonblocking(true)?;
    socket.set_tcp_nodelay(true)?;
    socket.set_mark(CHECK_MARK)?;
    // Close with a reset. An orderly close would hold a conntrack entry on both hosts for two minutes.
    socket.set_linger(Some(Duration::ZERO))?;
    socket.bind(&SocketAddr::new(if target.is_ipv4() { HOST.into() } else { HOST_V6.into() }, 0).into())?;
    let deadline = Instant::now() + Duration::from_secs(check.timeout_seconds.into());
    Ok(match timeout_at(deadline, TcpSocket::from_std_stream(socket.into()).connect(target)).await {
        Ok(Ok(stream)) => Box::pin(check_connection(stream, target, check, deadline)).await,
        // A server that resets the connection at once has accepted it first.
        Ok(Err(error)) if matches!(error.kind(), ErrorKind::ConnectionReset | ErrorKind::BrokenPipe) => {
            if check.http.is_some() || check.tls.is_some() {
                Health::Failing
            } else {
                Health::Healthy
            }
        }
        Ok(Err(error)) if error.kind() == ErrorKind::ConnectionRefused => Health::Refused,
        Ok(Err(_)) | Err(_) => Health::Unresponsive,
    })
}

async fn check_connection(
    mut stream: TcpStream,
    target: SocketAddr,
    check: &HealthCheck,
    deadline: Instant,
) -> Health {
    let http = check.http.as_ref();
    if http.is_some_and(|http| http.sends_proxy_header) && stream.write_all(LOCAL_PROXY_HEADER).await.is_err()
    {
        return Health::Failing;
    }
    let Some(settings) = &check.tls else { return send_request(stream, target, check, deadline).await };
    match timeout_at(deadline, tls::connect(stream, settings, http)).await {
        Ok(Ok(stream)) => send_request(stream, target, check, deadline).await,
        Ok(Err(_)) => Health::Failing,
        Err(_) => Health::Unresponsive,
    }
}

/// Sends the check's request if it has one, and judges the response.
async fn send_request(
    mut stream: impl AsyncRead + AsyncWrite + Unpin,
    target: SocketAddr,
    check: &HealthCheck,
    deadline: Instant,
) -> Health {
    let Some(HttpCheck { path, host, uses_http2, .. }) = &check.http else { return Health::Healthy };
    let host = host.clone().unwrap_or_else(|| target.to_string());
    if *uses_http2 {
        let url = format!("{}://{host}{path}", if check.tls.is_some() { "https" } else { "http" });
        return match timeout_at(deadline, passes_by_http2(stream, &url, path == GRPC_CHECK)).await {
            Ok(Ok(true)) => Health::Healthy,
            Ok(_) => Health::Failing,
            Err(_) => Health::Unresponsive,
        };
    }
    let request = format!(
        "GET {path} HTTP/1.1\r\nHost: {host}\r\nUser-Agent: {USER_AGENT}\r\nConnection: close\r\n\r\n"
    );
    let mut response = Vec::new();
    // Reading to the end spares the member an error in its log. Only the status counts, even if the end does not come in time.
    let exchange = async {
        stream.write_all(request.as_bytes()).await?;
        stream.flush().await?;
        stream.take(MAX_RESPONSE_BYTES.into()).read_to_end(&mut response).await
    };
    let is_late = timeout_at(deadline, exchange).await.is_err();
    match response.strip_prefix(b"HTTP/1.") {
        Some([_, b' ', b'2' | b'3', ..]) => Health::Healthy,
        _ if is_late && response.is_empty() => Health::Unresponsive,
        _ => Health::Failing,
    }
}

/// Returns whether a GET request has a good status, or else whether a gRPC server reports that it is serving.
async fn passes_by_http2(
    stream: impl AsyncRead + AsyncWrite + Unpin,
    url: &str,
    is_grpc: bool,
) -> Result<bool, Box<dyn Error + Send + Sync>> {
    let mut builder = h2::client::Builder::new();
    let (mut client, connection) =
        builder.enable_push(false).max_header_list_size(MAX_RESPONSE_BYTES).handshake(stream).await?;
    let exchange = async {
        let request = http::Request::get(url).header("user-agent", USER_AGENT);
        if !is_grpc {
            let status = client.send_request(request.body(())?, true)?.0.await?.status();
            return Ok(status.is_success() || status.is_redirection());
        }
        let request =
            request.method("POST").header("content-type", "application/grpc").header("te", "trailers");
        let (response, mut body) = client.send_request(request.body(())?, false)?;
        body.send_data(Bytes::from_static(GRPC_REQUEST), true)?;
        let (mut response, mut message) = (response.await?.into_body(), Vec::new());
        while message.len() < GRPC_SERVING.len()
            && let Some(chunk) = response.data().await
        {
            message.extend(chunk?);
        }
        Ok(message == GRPC_SERVING)
    };
    tokio::pin!(exchange);
    tokio::select! {
        outcome = &mut exchange => outcome,
        // The response may have arrived together with the end of the connection.
        _ = connection => exchange.await,
    }
}
