//! The guard's settings and its TLS listener.

use std::convert::Infallible;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::path::{Path, PathBuf};
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use http::{Request, Response};
use http_body_util::BodyExt as _;
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use hyper_util::server::graceful::{GracefulShutdown, Watcher};
use rustls::ServerConfig;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use serde::{Deserialize, Serialize};
use socket2::SockRef;
use tokio::net::{TcpListener, TcpStream};
use tokio::signal::unix::{SignalKind, signal};
use tokio_rustls::TlsAcceptor;

use crate::error::S3Error;
use crate::gateway::{Body, Gateway, whole};
use crate::proxy::Proxy;
use crate::signature::Credential;

/// The time that a client has for its handshake, for the headers of its next request, and to accept data.
const CLIENT_TIMEOUT: Duration = Duration::from_secs(65);
/// The time in which requests can finish at a shutdown.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(5);

/// The guard's settings file, in JSON. Later releases must be able to read it.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct GuardSettings {
    /// Address on which the guard serves S3.
    pub listen: SocketAddr,
    /// Host name of the endpoint. With it, the guard also serves `BUCKET.DOMAIN`.
    pub domain: Option<String>,
    /// Certificate chain and private key, in PEM.
    pub tls: String,
    /// Address of the gateway's daemon, on loopback.
    pub gateway: SocketAddr,
    /// Access key of the guard's user, which needs the capability `users=read`.
    pub access_key: String,
    /// Secret of that key.
    pub secret_key: String,
}

/// The reason why the guard cannot start.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// The settings file cannot be read.
    #[error("cannot read {0}: {1}")]
    Unreadable(PathBuf, io::Error),
    /// The settings file is invalid at this line. The parser's message could quote a secret.
    #[error("line {1} of {0} is invalid; the file needs listen, tls, gateway, accessKey and secretKey")]
    Invalid(PathBuf, usize),
    /// The gateway is on another server.
    #[error("the gateway's address {0} is not on loopback, so clients could reach it without the guard")]
    NotLoopback(SocketAddr),
    /// The certificate or its key is unusable.
    #[error("the setting tls needs a certificate chain and its private key in PEM: {0}")]
    Tls(String),
    /// The address is in use, or a privileged one.
    #[error("cannot listen on {0}: {1}")]
    Listen(SocketAddr, io::Error),
    /// The process lacks a resource.
    #[error("cannot start: {0}")]
    System(#[from] io::Error),
}

/// Serves S3 with the settings in this file, until the process gets SIGTERM.
///
/// # Errors
/// When the guard cannot start.
pub fn run(path: &Path) -> Result<(), StartError> {
    let text = std::fs::read(path).map_err(|error| StartError::Unreadable(path.to_owned(), error))?;
    let settings: GuardSettings =
        serde_json::from_slice(&text).map_err(|error| StartError::Invalid(path.to_owned(), error.line()))?;
    if !settings.gateway.ip().is_loopback() {
        return Err(StartError::NotLoopback(settings.gateway));
    }
    tokio::runtime::Runtime::new()?.block_on(serve(settings))
}

fn tls_acceptor(pem: &[u8]) -> Result<TlsAcceptor, Box<dyn std::error::Error>> {
    let chain = CertificateDer::pem_slice_iter(pem).collect::<Result<_, _>>()?;
    let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
    let config = ServerConfig::builder_with_provider(provider).with_safe_default_protocol_versions()?;
    Ok(Arc::new(config.with_no_client_auth().with_single_cert(chain, PrivateKeyDer::from_pem_slice(pem)?)?)
        .into())
}

async fn serve(settings: GuardSettings) -> Result<(), StartError> {
    let GuardSettings { listen, domain, tls, gateway, access_key, secret_key } = settings;
    let tls = tls_acceptor(tls.as_bytes()).map_err(|error| StartError::Tls(error.to_string()))?;
    let gateway = Gateway::new(gateway, Credential::new(access_key, secret_key, String::new()));
    let proxy = Arc::new(Proxy::new(gateway, domain.map(|domain| domain.to_ascii_lowercase())));
    let mut terminate = signal(SignalKind::terminate())?;
    let connections = GracefulShutdown::new();
    tokio::select! {
        error = listen_while_gateway_runs(listen, &tls, &proxy, &connections) => return Err(StartError::Listen(listen, error)),
        _ = terminate.recv() => {}
    }
    let _ = tokio::time::timeout(SHUTDOWN_TIMEOUT, connections.shutdown()).await;
    Ok(())
}

/// Accepts connections, except while the gateway is down: a client whose connection is refused tries the next server.
async fn listen_while_gateway_runs(
    address: SocketAddr,
    tls: &TlsAcceptor,
    proxy: &Arc<Proxy>,
    connections: &GracefulShutdown,
) -> io::Error {
    loop {
        proxy.gateway.until_up().await;
        let listener = match TcpListener::bind(address).await {
            Ok(listener) => listener,
            Err(error) => return error,
        };
        let mut down = pin!(proxy.gateway.until_down());
        loop {
            let accepted = tokio::select! {
                accepted = listener.accept() => accepted,
                () = &mut down => break,
            };
            match accepted {
                Ok((stream, client)) => {
                    tokio::spawn(serve_connection(
                        stream,
                        client.ip(),
                        tls.clone(),
                        proxy.clone(),
                        connections.watcher(),
                    ));
                }
                Err(error) => {
                    eprintln!("cannot accept a connection: {error}");
                    tokio::time::sleep(Duration::from_secs(1)).await;
                }
            }
        }
    }
}

async fn serve_connection(
    stream: TcpStream,
    client: IpAddr,
    tls: TlsAcceptor,
    proxy: Arc<Proxy>,
    shutdown: Watcher,
) -> io::Result<()> {
    stream.set_nodelay(true)?;
    SockRef::from(&stream).set_tcp_user_timeout(Some(CLIENT_TIMEOUT))?;
    let stream = tokio::time::timeout(CLIENT_TIMEOUT, tls.accept(stream)).await??;
    let service = service_fn(move |request| answer(proxy.clone(), request, client));
    let mut http = http1::Builder::new();
    http.timer(TokioTimer::new()).header_read_timeout(CLIENT_TIMEOUT).max_headers(256);
    shutdown.watch(http.serve_connection(TokioIo::new(stream), service)).await.map_err(io::Error::other)
}

async fn answer(
    proxy: Arc<Proxy>,
    request: Request<Incoming>,
    client: IpAddr,
) -> Result<Response<Body>, Infallible> {
    let (head, body) = request.into_parts();
    let is_read = head.method.is_safe();
    let answer =
        Box::pin(
            async move { proxy.answer(head, body.map_err(io::Error::other).boxed_unsync(), client).await },
        );
    if is_read {
        return Ok(answer.await);
    }
    // A client that disconnects must not cancel a write that holds a lease.
    let answered = tokio::spawn(answer).await;
    Ok(answered.unwrap_or_else(|panic| S3Error::unavailable(panic).into_response().map(whole)))
}
