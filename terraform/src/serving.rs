//! The plugin transport: a private Unix socket, and the handshake line that announces it to Terraform.
//!
//! ```text
//!   environment: cookie, our directory, its certificate ──> stdout: 1|6|unix|PATH|grpc|our certificate ──> gRPC over mutual TLS
//! ```
//!
//! Invariants: only a client that presents exactly that certificate is served; the socket is removed on exit, and the provider exits
//! with its parent.

use std::hash::{BuildHasher as _, RandomState};
use std::io::{self, Write as _};
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD_NO_PAD;
use rempart_tls_verifier::Verifier;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::{CertificateError, ServerConfig};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{UnixListener, UnixStream};
use tokio::sync::{mpsc, watch};
use tokio_rustls::TlsAcceptor;
use tokio_stream::wrappers::ReceiverStream;
use tonic::transport::server::{Connected, Server};
use tonic::{Request, Response, Status};

use crate::plugin::grpc_controller_server::{GrpcController, GrpcControllerServer};
use crate::plugin::grpc_stdio_server::{GrpcStdio, GrpcStdioServer};
use crate::plugin::{Empty, StdioData};
use crate::protocol::provider_server::ProviderServer;
use crate::provider::Provider;
use crate::run::Run;

/// The magic cookie that Terraform sets in a plugin's environment, to prevent plugins from being run by accident.
const COOKIE: (&str, &str) =
    ("TF_PLUGIN_MAGIC_COOKIE", "d602bf8f470bc67ca7faa0386276bbdd4330efaf76d1a219cb4d6991ca9872b2");

/// States may be large.
const MAX_MESSAGE_BYTES: usize = 256 << 20;

/// Serves until Terraform shuts the provider down.
///
/// # Errors
/// When the process was not started as a plugin, or the socket cannot be created.
pub async fn serve() -> io::Result<()> {
    if std::env::var(COOKIE.0).as_deref() != Ok(COOKIE.1) {
        return Err(io::Error::other(
            "this binary is a Terraform plugin and is not meant to be run directly; to install it, see docs/using/terraform.md",
        ));
    }
    let directory = std::env::var_os("PLUGIN_UNIX_SOCKET_DIR").map_or_else(std::env::temp_dir, PathBuf::from);
    // Use a random name: a killed provider leaves its socket behind, and process ids are reused.
    let path = directory.join(format!("rempart-{:016x}.sock", RandomState::new().hash_one(())));
    let listener = UnixListener::bind(&path).map_err(|error| {
        io::Error::other(format!(
            "cannot listen on {}: {error}; set TMPDIR to another directory",
            path.display()
        ))
    })?;
    let socket = SocketGuard(path);
    std::fs::set_permissions(&socket.0, std::fs::Permissions::from_mode(0o600))?;
    let tls = match std::env::var("PLUGIN_CLIENT_CERT") {
        Ok(client) if !client.is_empty() => Some(identity(&client)?),
        _ => None,
    };
    let certificate = tls.as_ref().map_or_else(String::new, |(_, own)| STANDARD_NO_PAD.encode(own));
    announce(&socket.0, &certificate)?;
    let (ended, mut ending) = watch::channel(false);
    let run = Arc::new(Run::current());
    let provider = ProviderServer::new(Provider::new(run.clone()))
        .max_decoding_message_size(MAX_MESSAGE_BYTES)
        .max_encoding_message_size(MAX_MESSAGE_BYTES);
    let incoming = accept(listener, tls.map(|(acceptor, _)| acceptor));
    let served = Server::builder()
        .add_service(provider)
        .add_service(GrpcControllerServer::new(PluginController { ended, run }))
        .add_service(GrpcStdioServer::new(EmptyStdio))
        .serve_with_incoming_shutdown(incoming, async move { drop(ending.wait_for(|ended| *ended).await) });
    served.await.map_err(io::Error::other)
}

/// A guard that removes the socket file on drop.
struct SocketGuard(PathBuf);

impl Drop for SocketGuard {
    fn drop(&mut self) {
        let _ = std::fs::remove_file(&self.0);
    }
}

fn announce(socket: &Path, certificate: &str) -> io::Result<()> {
    let mut out = io::stdout().lock();
    writeln!(out, "1|6|unix|{}|grpc|{certificate}", socket.display())?;
    out.flush()
}

/// Generates this process's certificate, and an acceptor that requires the certificate `client`.
fn identity(client: &str) -> io::Result<(TlsAcceptor, CertificateDer<'static>)> {
    let client = CertificateDer::from_pem_slice(client.as_bytes()).map_err(io::Error::other)?;
    let own = rcgen::generate_simple_self_signed(["localhost".to_owned()]).map_err(io::Error::other)?;
    let key = PrivateKeyDer::try_from(own.signing_key.serialize_der()).map_err(io::Error::other)?;
    let own = own.cert.der().clone();
    let crypto = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
    let verifier = Arc::new(Verifier::new(move |peer| {
        (*peer.certificate == client)
            .then_some(())
            .ok_or(CertificateError::ApplicationVerificationFailure.into())
    }));
    let config = ServerConfig::builder_with_provider(crypto).with_safe_default_protocol_versions().and_then(
        |config| config.with_client_cert_verifier(verifier).with_single_cert(vec![own.clone()], key),
    );
    let mut config = config.map_err(io::Error::other)?;
    config.alpn_protocols = vec![b"h2".to_vec()];
    Ok((TlsAcceptor::from(Arc::new(config)), own))
}

trait Transport: AsyncRead + AsyncWrite + Send + Unpin {}
impl<T: AsyncRead + AsyncWrite + Send + Unpin> Transport for T {}

/// A connection, encrypted or not.
type Connection = Box<dyn Transport>;

impl Connected for Connection {
    type ConnectInfo = ();

    fn connect_info(&self) {}
}

fn accept(listener: UnixListener, tls: Option<TlsAcceptor>) -> ReceiverStream<io::Result<Connection>> {
    let (ready, connections) = mpsc::channel(4);
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            let (ready, tls) = (ready.clone(), tls.clone());
            tokio::spawn(async move {
                // Drop connections that fail the TLS handshake.
                if let Some(connection) = handshake(stream, tls).await {
                    let _ = ready.send(Ok(connection)).await;
                }
            });
        }
    });
    ReceiverStream::new(connections)
}

async fn handshake(stream: UnixStream, tls: Option<TlsAcceptor>) -> Option<Connection> {
    Some(match tls {
        Some(tls) => Box::new(tls.accept(stream).await.ok()?),
        None => Box::new(stream),
    })
}

/// The service through which Terraform shuts the provider down.
struct PluginController {
    ended: watch::Sender<bool>,
    run: Arc<Run>,
}

#[tonic::async_trait]
impl GrpcController for PluginController {
    async fn shutdown(&self, _: Request<Empty>) -> Result<Response<Empty>, Status> {
        self.run.journal.close();
        self.ended.send_replace(true);
        Ok(Response::new(Empty {}))
    }
}

/// An empty stdio stream: all messages are returned in responses.
struct EmptyStdio;

#[tonic::async_trait]
impl GrpcStdio for EmptyStdio {
    type StreamStdioStream = tokio_stream::Empty<Result<StdioData, Status>>;

    async fn stream_stdio(&self, _: Request<Empty>) -> Result<Response<Self::StreamStdioStream>, Status> {
        Ok(Response::new(tokio_stream::empty()))
    }
}
