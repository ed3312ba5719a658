//! The DNS server for guests, in each network's namespace.
//!
//! ```text
//!   guest ──> 169.254.0.53 ──> the agent: names of instances ──┬──> answer
//!                    │                                         └──> all else: the operator's resolver
//!                    └── no agent ──> the edge ──> the operator's resolver
//!
//!   guest without IPv4 ──> fd72:656d:7061:7274:1::53 ──> likewise
//! ```
//!
//! The kernel redirects queries to the agent only while a socket is bound to that address (`firewall.rs`), so external names still
//! resolve while the agent is down. Both UDP and TCP are served (RFC 7766).

mod slots;
mod upstream;

use std::io;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use simple_dns::RCODE;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream, UdpSocket};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::timeout;

use self::slots::QuerySlots;
use self::upstream::Upstream;
use crate::addressing::responders::dns::{DnsRecords, Query, Transport};
use crate::addressing::{ResponderState, into_tokio};
use crate::network::reserved::{HOST, HOST_V6, RESOLVERS};

const PORT: u16 = 53;

/// Largest UDP message that resolvers send in practice.
const MAX_DATAGRAM: usize = 4096;

/// Time for a guest to send its next query on a TCP connection, or to read a response.
const IDLE_TIMEOUT: Duration = Duration::from_secs(10);

/// Queries on one TCP connection. With the timeouts, this bounds how long it holds its slot.
const QUERIES_PER_CONNECTION: usize = 100;

/// The DNS server of one network.
pub(crate) struct DnsServer {
    listeners: [DnsListener; 2],
    upstream: Upstream,
}

/// The sockets for one IP version.
struct DnsListener {
    udp: Arc<UdpSocket>,
    tcp: TcpListener,
    /// Sockets on the address that guests query. They receive nothing, but their presence redirects queries to the others.
    _present: (std::net::UdpSocket, std::net::TcpListener),
}

/// The state that queries are answered from. It is replaced whenever the network changes.
struct DnsZone {
    names: DnsRecords,
    /// The address that leads to the operator's resolver.
    resolver: Option<IpAddr>,
    slots: QuerySlots,
}

impl DnsZone {
    /// Builds the zone of a network. Slots that are taken from `slots` stay taken.
    fn new(known: &ResponderState, slots: &QuerySlots) -> DnsZone {
        let nics = known.network.nics.iter().map(|nic| (nic.uid, nic.addresses.as_slice()));
        DnsZone {
            names: DnsRecords::from_network(&known.network),
            resolver: known.resolver,
            slots: slots.for_nics(nics),
        }
    }
}

impl DnsServer {
    /// Binds in the calling thread's network namespace and registers with its runtime.
    pub(crate) fn open() -> io::Result<DnsServer> {
        let listeners =
            [DnsListener::bind(HOST.into(), RESOLVERS[0])?, DnsListener::bind(HOST_V6.into(), RESOLVERS[1])?];
        Ok(DnsServer { listeners, upstream: Upstream::start()? })
    }

    pub(crate) async fn serve(self, mut state_rx: watch::Receiver<ResponderState>) {
        let (publish, zone) =
            watch::channel(Arc::new(DnsZone::new(&state_rx.borrow_and_update(), &QuerySlots::new())));
        let follow = async {
            while state_rx.changed().await.is_ok() {
                let next = DnsZone::new(&state_rx.borrow_and_update(), &publish.borrow().slots);
                publish.send_replace(Arc::new(next));
            }
        };
        let responder = DnsResponder { zone, upstream: self.upstream };
        let [v4, v6] = &self.listeners;
        tokio::select! {
            () = follow => {}
            () = v4.serve(&responder) => {}
            () = v6.serve(&responder) => {}
        }
    }
}

impl DnsListener {
    fn bind(own: IpAddr, queried: IpAddr) -> io::Result<DnsListener> {
        let tcp = std::net::TcpListener::bind((own, PORT))?;
        tcp.set_nonblocking(true)?;
        Ok(DnsListener {
            udp: Arc::new(into_tokio(std::net::UdpSocket::bind((own, PORT))?)?),
            tcp: TcpListener::from_std(tcp)?,
            _present: (
                std::net::UdpSocket::bind((queried, PORT))?,
                std::net::TcpListener::bind((queried, PORT))?,
            ),
        })
    }

    /// Serves until it is dropped. A guest without a free slot is ignored, and retries.
    async fn serve(&self, responder: &DnsResponder) {
        let mut tasks: JoinSet<io::Result<()>> = JoinSet::new();
        let mut buffer = vec![0; MAX_DATAGRAM];
        loop {
            tokio::select! {
                received = self.udp.recv_from(&mut buffer) => {
                    let Ok((length, guest)) = received else { continue };
                    let (zone, message) = (responder.zone(), &buffer[..length]);
                    // Names of instances need no slot, so they resolve while the upstream resolver stalls.
                    let own = Query::parse(message, Transport::Udp).and_then(|query| zone.names.answer(&query));
                    if let Some(response) = own {
                        let _ = self.udp.send_to(&response, guest).await;
                        continue;
                    }
                    let Some(slot) = zone.slots.take(guest.ip()) else { continue };
                    let (responder, socket, query) = (responder.clone(), self.udp.clone(), message.to_vec());
                    tasks.spawn(async move {
                        let _slot = slot;
                        let response = responder.respond(&query, Transport::Udp).await?;
                        socket.send_to(&response, guest).await.map(drop)
                    });
                }
                Ok((stream, guest)) = self.tcp.accept() => {
                    let Some(slot) = responder.zone().slots.take(guest.ip()) else { continue };
                    let responder = responder.clone();
                    tasks.spawn(async move {
                        let _slot = slot;
                        responder.serve_connection(stream).await
                    });
                }
                Some(ended) = tasks.join_next() => {
                    if let Ok(Err(error)) = ended {
                        tracing::debug!(%error, "a DNS exchange with a guest ended");
                    }
                }
            }
        }
    }
}

#[derive(Clone)]
struct DnsResponder {
    zone: watch::Receiver<Arc<DnsZone>>,
    upstream: Upstream,
}

impl DnsResponder {
    fn zone(&self) -> Arc<DnsZone> {
        self.zone.borrow().clone()
    }

    async fn respond(&self, message: &[u8], transport: Transport) -> io::Result<Vec<u8>> {
        // A query that the library cannot parse, such as one for a new record type, is forwarded too.
        let (query, zone) = (Query::parse(message, transport), self.zone());
        let fail = |code| query.as_ref().and_then(|query| query.error(code));
        let response = match (query.as_ref().and_then(|query| zone.names.answer(query)), zone.resolver) {
            (Some(response), _) => Some(response),
            (None, None) => fail(RCODE::Refused),
            (None, Some(resolver)) => match self.upstream.forward(resolver, message, transport).await {
                Ok(response) => Some(response),
                Err(error) => {
                    tracing::debug!(%error, "the upstream DNS resolver did not respond");
                    fail(RCODE::ServerFailure)
                }
            },
        };
        response.ok_or_else(|| io::ErrorKind::InvalidData.into())
    }

    /// Answers queries in order until the guest closes the connection, leaves it idle or reaches the limit of queries.
    async fn serve_connection(&self, mut stream: TcpStream) -> io::Result<()> {
        stream.set_nodelay(true)?;
        for _ in 0..QUERIES_PER_CONNECTION {
            let query = timeout(IDLE_TIMEOUT, read_message(&mut stream)).await??;
            let response = self.respond(&query, Transport::Tcp).await?;
            timeout(IDLE_TIMEOUT, write_message(&mut stream, &response)).await??;
        }
        Ok(())
    }
}

/// Reads a message that is preceded by its length (RFC 1035, section 4.2.2).
async fn read_message(stream: &mut TcpStream) -> io::Result<Vec<u8>> {
    let mut message = vec![0; stream.read_u16().await?.into()];
    stream.read_exact(&mut message).await?;
    Ok(message)
}

async fn write_message(stream: &mut TcpStream, message: &[u8]) -> io::Result<()> {
    let length = u16::try_from(message.len()).map_err(io::Error::other)?;
    stream.write_all(&[&length.to_be_bytes(), message].concat()).await
}
