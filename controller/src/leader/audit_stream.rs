//! Streams the audit trail to a log server, as syslog over TLS or TCP (RFC 5424 and 5425).
//!
//! The leader sends, and the log records how far it has come, so an outage or a new leader can repeat entries but loses none. Syslog has no
//! acknowledgements. Each batch therefore has its own connection, and counts as sent once the server has read to its end and closed it.

use std::fmt::{self, Write as _};
use std::io;
use std::path::Path;
use std::str::FromStr;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context as _;
use aws_lc_rs::hmac;
use rempart_api::Timestamp;
use rempart_api::audit::tree::AuditStream;
use rempart_model::{AuditCommand, CoreState};
use reqwest::Url;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::time::{sleep, timeout};
use tokio_rustls::TlsConnector;

use crate::audit::{AuditTrail, leaf};
use crate::raft::Node;
use crate::replica::Replica;
use crate::service::{Service, ServiceError};
use crate::store::AuditRow;

const BATCH_ROWS: u32 = 2000;
const POLL_INTERVAL: Duration = Duration::from_secs(1);
const RETRY_PAUSE: Duration = Duration::from_secs(5);
const CLOSE_POLL_INTERVAL: Duration = Duration::from_millis(10);
const SEND_TIMEOUT: Duration = Duration::from_secs(30);
/// The facility "log audit" (13) with the severity "informational" (6).
const PRIORITY: u8 = 13 * 8 + 6;

/// The setting `audit-syslog`.
#[derive(Debug, Clone)]
pub struct LogServerUrl {
    has_tls: bool,
    host: String,
    port: u16,
}

impl FromStr for LogServerUrl {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<LogServerUrl, &'static str> {
        let url = Url::parse(text).ok().filter(|url| url.path().len() <= 1 && url.username().is_empty());
        let parsed = url.filter(|url| matches!(url.scheme(), "tls" | "tcp")).and_then(|url| {
            let has_tls = url.scheme() == "tls";
            let port = url.port().unwrap_or(if has_tls { 6514 } else { 514 });
            Some(LogServerUrl { has_tls, host: url.host_str()?.to_owned(), port })
        });
        parsed.ok_or("must be tls://HOST:PORT, or tcp://HOST:PORT without encryption")
    }
}

impl fmt::Display for LogServerUrl {
    fn fmt(&self, to: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(to, "{}://{}:{}", if self.has_tls { "tls" } else { "tcp" }, self.host, self.port)
    }
}

/// The client of a log server.
pub struct LogServer {
    url: LogServerUrl,
    tls: TlsConnector,
}

impl LogServer {
    /// Creates the client. `ca_file` replaces the system's CA certificates, and `identity_file` has a certificate chain and its key.
    ///
    /// # Errors
    /// If either file cannot be used.
    pub fn new(
        url: LogServerUrl,
        ca_file: Option<&Path>,
        identity_file: Option<&Path>,
    ) -> anyhow::Result<LogServer> {
        let certificates = |path: &Path| {
            let all = CertificateDer::pem_file_iter(path).and_then(Iterator::collect::<Result<Vec<_>, _>>);
            let all = all.with_context(|| format!("reading the certificates in {}", path.display()))?;
            anyhow::ensure!(!all.is_empty(), "{} has no certificate in PEM format", path.display());
            Ok(all)
        };
        let mut roots = rustls::RootCertStore::empty();
        roots.add_parsable_certificates(
            ca_file.map_or_else(|| Ok(rustls_native_certs::load_native_certs().certs), certificates)?,
        );
        let config = rustls::ClientConfig::builder_with_provider(Arc::new(
            rustls::crypto::aws_lc_rs::default_provider(),
        ));
        let config = config.with_safe_default_protocol_versions()?.with_root_certificates(roots);
        let config = match identity_file {
            Some(path) => {
                let key = PrivateKeyDer::from_pem_file(path)
                    .with_context(|| format!("reading the private key in {}", path.display()))?;
                config
                    .with_client_auth_cert(certificates(path)?, key)
                    .with_context(|| format!("using {}", path.display()))?
            }
            None => config.with_no_client_auth(),
        };
        Ok(LogServer { url, tls: Arc::new(config).into() })
    }

    async fn send(&self, core: &CoreState, rows: &[AuditRow], values_key: &hmac::Key) -> io::Result<()> {
        // A restore reuses log indexes, so the process id of each message is the incarnation.
        let (mut frames, CoreState { region, incarnation, .. }) = (String::new(), core);
        for row in rows {
            let message = format!(
                "<{PRIORITY}>1 {} {region} rempart {incarnation} audit - {}",
                Timestamp::from_unix_ms(row.at_ms),
                leaf(row, values_key)
            );
            let _ = write!(frames, "{} {message}", message.len());
        }
        let host = self.url.host.trim_matches(['[', ']']);
        let mut stream = TcpStream::connect((host, self.url.port)).await?;
        if self.url.has_tls {
            let name = ServerName::try_from(host.to_owned()).map_err(io::Error::other)?;
            write_and_close(self.tls.connect(name, &mut stream).await?, &frames).await?;
        } else {
            write_and_close(&mut stream, &frames).await?;
        }
        check_orderly_close(&stream).await
    }
}

/// Waits until a connection that both sides have closed is over, and fails if it ends in a reset. A server can close before the data
/// arrives, so its end of file alone proves nothing; it then answers that data with a reset.
async fn check_orderly_close(stream: &TcpStream) -> io::Result<()> {
    while stream.peer_addr().is_ok() {
        sleep(CLOSE_POLL_INTERVAL).await;
    }
    stream.take_error()?.map_or(Ok(()), Err)
}

async fn write_and_close(mut stream: impl AsyncRead + AsyncWrite + Unpin, frames: &str) -> io::Result<()> {
    stream.write_all(frames.as_bytes()).await?;
    stream.shutdown().await?;
    // A server that closes with unread data resets the connection instead. Many close without TLS's own closing message.
    match stream.read(&mut [0]).await {
        Ok(0) => Ok(()),
        Ok(_) => Err(io::Error::other("the server has answered, so it expects TLS or another protocol")),
        Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => Ok(()),
        Err(error) => Err(error),
    }
}

impl AuditTrail {
    /// Streams the trail whenever this controller leads, until it stops. Without a server, it only records that nothing is streamed.
    pub async fn stream(self, server: Option<LogServer>, node: Node, replica: Replica, service: Service) {
        node.while_leading(|| async {
            // The entries that have no rows are skipped without recording that, or each record would cause another.
            let mut read_before = 0;
            loop {
                let pause = self.send_batch(server.as_ref(), &replica, &service, &mut read_before).await;
                sleep(pause.unwrap_or_else(|error| {
                    tracing::warn!(?error, "failed to stream the audit trail; retrying");
                    RETRY_PAUSE
                }))
                .await;
            }
        })
        .await;
    }

    /// Sends the next rows and records the result. Returns the time until the next batch.
    async fn send_batch(
        &self,
        server: Option<&LogServer>,
        replica: &Replica,
        service: &Service,
        read_before: &mut u64,
    ) -> Result<Duration, ServiceError> {
        let (state, last) = (replica.state(), self.flushed.borrow().unwrap_or_default());
        let (recorded, mut pause) = (&state.core().audit.stream, POLL_INTERVAL);
        let mut stream = AuditStream {
            server: server.map(|server| server.url.to_string()),
            error: None,
            ..recorded.clone()
        };
        let from = recorded.sent_before.max(*read_before);
        if let Some(server) = server.filter(|_| from <= last) {
            let page = self.rows(from, last, BATCH_ROWS).await?;
            if !page.rows.is_empty() {
                let sent =
                    timeout(SEND_TIMEOUT, Box::pin(server.send(state.core(), &page.rows, &self.values_key)))
                        .await;
                match sent.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into())) {
                    Ok(()) => stream.sent_before = page.complete_to + 1,
                    Err(error) => (stream.error, pause) = (Some(error.to_string()), RETRY_PAUSE),
                }
            }
            if stream.error.is_none() {
                *read_before = page.complete_to + 1;
                pause = if page.complete_to < last { Duration::ZERO } else { pause };
            }
        }
        if stream != *recorded {
            service.record_audit(AuditCommand::Stream(stream)).await?;
        }
        Ok(pause)
    }
}

#[tokio::test]
async fn a_close_that_precedes_the_data_is_no_acknowledgement() {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    for is_read in [true, false] {
        let mut client = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        let (mut server, _) = listener.accept().await.unwrap();
        if is_read {
            tokio::spawn(async move { server.read_to_end(&mut Vec::new()).await });
        } else {
            drop(server);
            client.readable().await.unwrap();
        }
        // On loopback the reset is immediate, so `shutdown` would fail before the check that a slower network needs.
        client.write_all(b"entry").await.unwrap();
        let _ = client.shutdown().await;
        assert_eq!(client.read(&mut [0]).await.unwrap(), 0);
        assert_eq!(check_orderly_close(&client).await.is_ok(), is_read);
    }
}
