//! The server side of mutual TLS: accepts connections and completes their handshakes for a tonic server.
//!
//! Invariants:
//!
//! - A connection ends when its client certificate expires, which forces the peer to present its next one, or when the listener's
//!   owner no longer admits the peer ([`AcceptedStream::close_on`]).
//! - A connection with no certificate or an expired one lasts only for [`ANONYMOUS_LIFETIME`].
//! - A handshake has a time limit, and at most [`MAX_HANDSHAKES`] run concurrently.

use std::future::Future;
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Semaphore, mpsc};
use tokio::time::Sleep;
use tokio_rustls::TlsAcceptor;
use tokio_rustls::server::TlsStream;
use tokio_stream::wrappers::ReceiverStream;
use tonic::transport::server::Connected;

use crate::tcp::configure_socket;
use crate::{Certificate, Credentials, IdentityError};

const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(5);
const MAX_HANDSHAKES: usize = 256;
/// Lifetime of a connection without a valid certificate: long enough to enrol or to renew.
const ANONYMOUS_LIFETIME: Duration = Duration::from_secs(30);

/// The client certificate from the handshake, if any. Attached to every request as an extension.
#[derive(Debug, Clone)]
pub struct Caller(pub Option<Arc<Certificate>>);

/// A connection that has completed its TLS handshake.
pub struct AcceptedStream {
    stream: TlsStream<TcpStream>,
    caller: Caller,
    end: Pin<Box<Sleep>>,
    dismissed: Pin<Box<dyn Future<Output = ()> + Send>>,
}

impl Connected for AcceptedStream {
    type ConnectInfo = Caller;

    fn connect_info(&self) -> Caller {
        self.caller.clone()
    }
}

/// Accepts connections and performs their handshakes concurrently, until the returned stream is dropped.
///
/// # Errors
/// When no TLS configuration can be built from the credentials.
pub fn accept(
    listener: TcpListener,
    credentials: &Credentials,
) -> Result<ReceiverStream<io::Result<AcceptedStream>>, IdentityError> {
    accept_within(HANDSHAKE_TIMEOUT, listener, credentials)
}

/// Like [`accept`], with another time limit for each handshake.
pub(crate) fn accept_within(
    handshake_timeout: Duration,
    listener: TcpListener,
    credentials: &Credentials,
) -> Result<ReceiverStream<io::Result<AcceptedStream>>, IdentityError> {
    let acceptor = TlsAcceptor::from(Arc::new(credentials.server()?));
    let permits = Arc::new(Semaphore::new(MAX_HANDSHAKES));
    let (ready, connections) = mpsc::channel(16);
    tokio::spawn(async move {
        loop {
            let accepted = tokio::select! {
                accepted = listener.accept() => accepted,
                () = ready.closed() => return,
            };
            let (tcp, from) = match accepted {
                Ok(accepted) => accepted,
                Err(error) => {
                    // Most likely out of file descriptors. Wait for other connections to close.
                    tracing::warn!(%error, "failed to accept a connection");
                    tokio::time::sleep(Duration::from_millis(50)).await;
                    continue;
                }
            };
            let Ok(permit) = permits.clone().acquire_owned().await else { return };
            let (acceptor, ready) = (acceptor.clone(), ready.clone());
            tokio::spawn(async move {
                if let Err(error) = configure_socket(&tcp) {
                    tracing::debug!(%from, %error, "connection closed immediately");
                    return;
                }
                let handshake = tokio::time::timeout(handshake_timeout, acceptor.accept(tcp)).await;
                drop(permit);
                match handshake {
                    // The send fails only if the server is stopping.
                    Ok(Ok(stream)) => drop(ready.send(Ok(AcceptedStream::new(stream))).await),
                    Ok(Err(error)) => tracing::debug!(%from, %error, "TLS handshake failed"),
                    Err(_) => tracing::debug!(%from, "TLS handshake timed out"),
                }
            });
        }
    });
    Ok(ReceiverStream::new(connections))
}

impl AcceptedStream {
    fn new(stream: TlsStream<TcpStream>) -> AcceptedStream {
        let presented = stream.get_ref().1.peer_certificates().and_then(<[_]>::first);
        let certificate = presented.and_then(|presented| Certificate::read(presented).ok()).map(Arc::new);
        let lifetime = certificate.as_deref().map(Certificate::remaining).filter(|left| !left.is_zero());
        let end = Box::pin(tokio::time::sleep(lifetime.unwrap_or(ANONYMOUS_LIFETIME)));
        AcceptedStream {
            stream,
            caller: Caller(certificate),
            end,
            dismissed: Box::pin(std::future::pending()),
        }
    }

    /// Returns the peer's certificate. Its chain is verified, but it may have expired or belong to a revoked host.
    pub fn certificate(&self) -> Option<Arc<Certificate>> {
        self.caller.0.clone()
    }

    /// Closes the connection, with all its streams, when `dismissed` completes.
    #[must_use]
    pub fn close_on(self, dismissed: impl Future<Output = ()> + Send + 'static) -> AcceptedStream {
        AcceptedStream { dismissed: Box::pin(dismissed), ..self }
    }

    fn poll_end(&mut self, context: &mut Context<'_>) -> io::Result<()> {
        let over = |why| Err(io::Error::new(io::ErrorKind::ConnectionAborted, why));
        if self.end.as_mut().poll(context).is_ready() {
            return over("the peer's certificate has expired");
        }
        if self.dismissed.as_mut().poll(context).is_ready() {
            // A completed future must not be polled again.
            self.dismissed = Box::pin(std::future::ready(()));
            return over("the peer is no longer authorised");
        }
        Ok(())
    }
}

impl AsyncRead for AcceptedStream {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        self.poll_end(context)?;
        Pin::new(&mut self.stream).poll_read(context, buffer)
    }
}

impl AsyncWrite for AcceptedStream {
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
