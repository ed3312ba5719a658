//! The leader's access to backup targets through hosts. A directory is mounted only on hosts, and a bucket may be reachable only from
//! them.

use std::collections::BTreeMap;
use std::pin::Pin;
use std::sync::Arc;

use futures::{Stream, StreamExt as _};
use parking_lot::Mutex;
use rempart_mutual_tls::require_host;
use rempart_proto::backup::v1::relay_request::Operation;
use rempart_proto::backup::v1::target_relay_server::{TargetRelay, TargetRelayServer};
use rempart_proto::backup::v1::{self as wire, RelayReply, RelayRequest};
use rempart_proto::backup::{MAX_RELAY_MESSAGE_BYTES, RELAY_TIMEOUT};
use tokio::sync::mpsc;
use tokio::time::timeout;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Request, Response, Status, Streaming};

use super::layout::{TargetError, TargetFiles};
use crate::raft::Node;

/// The hosts that offer their access to the backup targets. Cheap to clone.
#[derive(Clone)]
pub struct Relays {
    node: Node,
    hosts: Arc<Mutex<BTreeMap<String, Arc<HostRelay>>>>,
}

/// The call of one host.
pub(crate) struct HostRelay {
    host: String,
    requests: mpsc::Sender<RelayRequest>,
    /// Absent after a request has gone unanswered, because its late reply would be taken for the next one's.
    replies: tokio::sync::Mutex<Option<Streaming<RelayReply>>>,
}

impl Relays {
    /// Creates a list without hosts.
    pub fn new(node: Node) -> Relays {
        Relays { node, hosts: Arc::default() }
    }

    /// Returns the gRPC service that agents call.
    pub fn server(&self) -> TargetRelayServer<Relays> {
        TargetRelayServer::new(self.clone()).max_decoding_message_size(MAX_RELAY_MESSAGE_BYTES)
    }

    /// Returns the connected hosts, starting with a random one. So no faulty host can keep every backup from a target.
    pub(crate) fn connected(&self) -> Vec<Arc<HostRelay>> {
        let mut hosts = self.hosts.lock();
        hosts.retain(|_, relay| relay.is_usable());
        let mut relays = Vec::from_iter(hosts.values().cloned());
        let random = usize::from(uuid::Uuid::new_v4().as_fields().1);
        let first = random.checked_rem(relays.len()).unwrap_or(0);
        relays.rotate_left(first);
        relays
    }
}

#[tonic::async_trait]
impl TargetRelay for Relays {
    type RelayStream = Pin<Box<dyn Stream<Item = Result<RelayRequest, Status>> + Send>>;

    async fn relay(
        &self,
        request: Request<Streaming<RelayReply>>,
    ) -> Result<Response<Self::RelayStream>, Status> {
        let host = require_host(&request)?;
        if !self.node.is_leader() {
            return Err(Status::unavailable("this controller is not the leader"));
        }
        let (requests, outgoing) = mpsc::channel(1);
        let replies = tokio::sync::Mutex::new(Some(request.into_inner()));
        self.hosts.lock().insert(host.clone(), Arc::new(HostRelay { host, requests, replies }));
        let mut leadership = self.node.leadership();
        let deposed = async move { _ = leadership.wait_for(|now| !now.is_me).await };
        Ok(Response::new(Box::pin(ReceiverStream::new(outgoing).map(Ok).take_until(deposed))))
    }
}

impl HostRelay {
    /// Opens a target, and returns whether it is on a controller's server.
    pub(crate) async fn open(&self, place: wire::Place) -> Result<bool, TargetError> {
        Ok(self.call(Operation::Open(place)).await?.is_on_controller)
    }

    /// Makes the host forget the target. It also does that when the call ends.
    pub(crate) async fn close(&self) {
        let _ = self.call(Operation::Close(true)).await;
    }

    fn is_usable(&self) -> bool {
        !self.requests.is_closed() && !self.replies.try_lock().is_ok_and(|replies| replies.is_none())
    }

    async fn call(&self, operation: Operation) -> Result<RelayReply, TargetError> {
        let failed = |why: &str| TargetError::Host { host: self.host.clone(), why: why.to_owned() };
        let lost = || failed("the connection to its agent was lost");
        let mut slot = self.replies.lock().await;
        let mut replies = slot.take().ok_or_else(lost)?;
        let exchange = async {
            self.requests.send(RelayRequest { operation: Some(operation) }).await.ok()?;
            replies.message().await.ok()?
        };
        // The host reports its own timeout, with the better message.
        let reply = timeout(2 * RELAY_TIMEOUT, exchange).await.ok().flatten().ok_or_else(lost)?;
        *slot = Some(replies);
        match &reply.error {
            Some(why) => Err(failed(why)),
            None => Ok(reply),
        }
    }
}

#[tonic::async_trait]
impl TargetFiles for HostRelay {
    async fn put(&self, path: &str, content: Vec<u8>) -> Result<(), TargetError> {
        self.call(Operation::Put(wire::RelayFile { path: path.to_owned(), content })).await.map(drop)
    }

    async fn get(&self, path: &str) -> Result<Option<Vec<u8>>, TargetError> {
        Ok(self.call(Operation::Get(path.to_owned())).await?.content)
    }

    async fn list(&self, directory: &str) -> Result<Vec<String>, TargetError> {
        Ok(self.call(Operation::List(directory.to_owned())).await?.paths)
    }

    async fn directories(&self, directory: &str) -> Result<Vec<String>, TargetError> {
        Ok(self.call(Operation::Directories(directory.to_owned())).await?.paths)
    }

    async fn delete(&self, paths: Vec<String>) -> Result<(), TargetError> {
        self.call(Operation::Delete(wire::RelayPaths { paths })).await.map(drop)
    }
}
