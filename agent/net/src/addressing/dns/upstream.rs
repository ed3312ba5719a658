//! Forwards DNS queries to the operator's resolver, each with its own source port and a random ID (RFC 5452).

use std::net::{IpAddr, SocketAddr};
use std::sync::mpsc;
use std::time::Duration;
use std::{io, thread};

use socket2::{Domain, Socket, Type};
use tokio::net::{TcpSocket, UdpSocket};
use tokio::sync::oneshot;
use tokio::time::timeout;
use uuid::Uuid;

use super::{MAX_DATAGRAM, PORT, read_message, write_message};
use crate::addressing::responders::dns::Transport;
use crate::network::reserved::{HOST, HOST_V6};

/// Time for the operator's resolver to answer. Stub resolvers retry after about as long.
const TIMEOUT: Duration = Duration::from_secs(5);

/// A request for a socket with this local address.
type SocketRequest = (IpAddr, Type, oneshot::Sender<io::Result<Socket>>);

/// The path from one network to the operator's resolver.
///
/// A socket belongs to the namespace of the thread that creates it. The runtime's threads are in the host's, so each network has a
/// thread that creates its sockets. The thread ends with the last clone of this value.
#[derive(Clone)]
pub(super) struct Upstream(mpsc::Sender<SocketRequest>);

impl Upstream {
    /// Starts the thread, which inherits the calling thread's network namespace.
    pub(super) fn start() -> io::Result<Upstream> {
        let (sender, requests) = mpsc::channel::<SocketRequest>();
        thread::Builder::new().name("dns-sockets".to_owned()).spawn(move || {
            for (address, kind, reply) in requests {
                let _ = reply.send(bind(SocketAddr::new(address, 0), kind));
            }
        })?;
        Ok(Upstream(sender))
    }

    /// Returns the resolver's response to `query`, with the ID of `query`.
    pub(super) async fn forward(
        &self,
        resolver: IpAddr,
        query: &[u8],
        transport: Transport,
    ) -> io::Result<Vec<u8>> {
        let (guest_id, body) = query.split_first_chunk::<2>().ok_or(io::ErrorKind::InvalidData)?;
        let random = Uuid::new_v4().into_bytes();
        let (id, resolver) = (&random[..2], SocketAddr::new(resolver, PORT));
        let query = [id, body].concat();
        let exchange = async {
            match transport {
                Transport::Udp => self.exchange_udp(resolver, &query).await,
                Transport::Tcp => self.exchange_tcp(resolver, &query).await,
            }
        };
        let response = timeout(TIMEOUT, exchange).await??;
        let body = response.strip_prefix(id).ok_or(io::ErrorKind::InvalidData)?;
        Ok([guest_id, body].concat())
    }

    async fn exchange_udp(&self, resolver: SocketAddr, query: &[u8]) -> io::Result<Vec<u8>> {
        let socket = UdpSocket::from_std(self.socket(resolver, Type::DGRAM).await?.into())?;
        // The kernel then discards datagrams from any other address or port.
        socket.connect(resolver).await?;
        socket.send(query).await?;
        let mut buffer = vec![0; MAX_DATAGRAM];
        loop {
            let length = socket.recv(&mut buffer).await?;
            if buffer[..length].starts_with(&query[..2]) {
                buffer.truncate(length);
                return Ok(buffer);
            }
        }
    }

    async fn exchange_tcp(&self, resolver: SocketAddr, query: &[u8]) -> io::Result<Vec<u8>> {
        let socket = TcpSocket::from_std_stream(self.socket(resolver, Type::STREAM).await?.into());
        let mut stream = socket.connect(resolver).await?;
        write_message(&mut stream, query).await?;
        read_message(&mut stream).await
    }

    async fn socket(&self, resolver: SocketAddr, kind: Type) -> io::Result<Socket> {
        let address = if resolver.is_ipv4() { HOST.into() } else { HOST_V6.into() };
        let (reply, socket) = oneshot::channel();
        self.0.send((address, kind, reply)).map_err(|_| io::ErrorKind::BrokenPipe)?;
        socket.await.map_err(io::Error::other)?
    }
}

/// Binds a non-blocking socket. For port 0 the kernel picks a random one.
fn bind(address: SocketAddr, kind: Type) -> io::Result<Socket> {
    let socket = Socket::new(Domain::for_address(address), kind, None)?;
    socket.set_nonblocking(true)?;
    socket.bind(&address.into())?;
    Ok(socket)
}
