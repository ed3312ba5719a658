//! Connections to the other replicas: one place that makes, shares and secures them.
//!
//! ```ignore
//! for id in peers.others() {
//!     if let Some(connection) = peers.to(id) {
//!         BlobsClient::new(connection).fetch(..).await?;
//!     }
//! }
//! ```
//!
//! Connections are made when first used and again after they broke; taking one out costs nothing. Ask for one per call
//! rather than keep it: the next may show a renewed certificate.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::RwLock;
use rempart_mutual_tls::pool::PoolSettings;
use rempart_mutual_tls::{Credentials, ExpectedPeer, Lane, MuxChannel, Pool};
use tonic::transport::Channel;

/// The transport for generated gRPC clients.
pub type PeerConnection = Channel;

/// The other replicas. Cheap to clone.
#[derive(Clone)]
pub struct Peers(Arc<Inner>);

struct Inner {
    own_id: u64,
    /// From the settings, until Raft provides the membership.
    members: RwLock<BTreeMap<u64, Member>>,
    pool: Pool,
}

struct Member {
    address: String,
    is_voter: bool,
}

fn members(addresses: BTreeMap<u64, String>, votes: impl Fn(u64) -> bool) -> BTreeMap<u64, Member> {
    addresses.into_iter().map(|(id, address)| (id, Member { address, is_voter: votes(id) })).collect()
}

impl Peers {
    /// Creates the peer set of replica `me`. `addresses` lists all replicas by id, including this one.
    pub fn new(me: u64, addresses: BTreeMap<u64, String>, credentials: Credentials) -> Peers {
        let behaviour = PoolSettings {
            connect_timeout: Duration::from_secs(1),
            keepalive_interval: Duration::from_secs(1),
            keepalive_timeout: Duration::from_secs(2),
            keepalive_while_idle: true,
            window_bytes: None,
        };
        let members = RwLock::new(members(addresses, |_| true));
        Peers(Arc::new(Inner { own_id: me, members, pool: Pool::new(credentials, behaviour) }))
    }

    /// Replaces the replicas' addresses and the set of voters.
    pub fn set_members(&self, addresses: BTreeMap<u64, String>, votes: impl Fn(u64) -> bool) {
        *self.0.members.write() = members(addresses, votes);
    }

    /// Ids of the other replicas.
    pub fn others(&self) -> Vec<u64> {
        self.0.members.read().keys().copied().filter(|id| *id != self.0.own_id).collect()
    }

    /// Returns the ids of the other voters, which count towards a majority.
    pub fn other_voters(&self) -> Vec<u64> {
        let members = self.0.members.read();
        let voters = members.iter().filter(|(id, member)| **id != self.0.own_id && member.is_voter);
        voters.map(|(id, _)| *id).collect()
    }

    /// Returns the address of replica `id`.
    pub fn address(&self, id: u64) -> Option<String> {
        self.0.members.read().get(&id).map(|member| member.address.clone())
    }

    /// A connection to replica `id`; none when there is no such replica.
    pub fn connection(&self, id: u64) -> Option<PeerConnection> {
        self.connection_at(id, &self.address(id)?).ok()
    }

    /// Returns a connection to replica `id` at `address`, for callers with a newer address than the settings.
    ///
    /// # Errors
    /// When the address is invalid.
    pub fn connection_at(&self, id: u64, address: &str) -> io::Result<PeerConnection> {
        self.0.pool.lazy(ExpectedPeer::Controller(id), address, Lane::Calls)
    }

    /// Returns a multiplexed channel to replica `id` at `address`, for frequent unary calls.
    ///
    /// # Errors
    /// When the address is invalid.
    pub fn multiplexed_channel(&self, id: u64, address: &str) -> io::Result<MuxChannel> {
        self.0.pool.multiplexed(ExpectedPeer::Controller(id), address, Lane::Calls)
    }
}
