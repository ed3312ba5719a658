//! Passing a call to the leader, once. The payloads are JSON of the service's own types: both ends are replicas of one
//! cluster, at most one version apart.

use rempart_api::cluster::ReplicaReport;
use rempart_api::json;
use rempart_model::ServerAddresses;
use rempart_mutual_tls::{MuxChannel, pool::was_refused, require_controller};
use rempart_proto::raft::v1::leader_client::LeaderClient;
use rempart_proto::raft::v1::leader_server::{Leader, LeaderServer};
use rempart_proto::raft::v1::{Payload, ReadIndexRequest, ReadIndexResponse, ReportRequest};
use tokio::time::Instant;
use tonic::{Code, Status};
use tracing::Instrument as _;

use super::Service;
use super::call::{Reply, Request};
use super::cluster::{ClusterReply, ClusterRequest};
use super::error::{Fault, ServiceError};
use crate::pki::Peers;
use crate::raft::Ballot;

/// A body of 1 MiB, escaped and wrapped, stays well below this.
const MAX_MESSAGE_BYTES: usize = 16 << 20;

impl Service {
    /// Refuses to forward a call that a leader on an earlier release may not support, until the cluster version guarantees that all
    /// controllers do.
    pub(super) async fn check_leader_knows(
        &self,
        request: &Request,
        deadline: Instant,
    ) -> Result<(), ServiceError> {
        let since = request.call.since();
        if self.inner.replica.state().core().version >= since {
            return Ok(());
        }
        self.catch_up(deadline).await?;
        let state = self.inner.replica.state();
        self.authorise(&state, request)?;
        Ok(state.check_version(since)?)
    }
}

/// Client for calls to the current leader.
pub(super) struct Forwarder {
    peers: Peers,
}

impl Forwarder {
    pub(super) fn new(peers: Peers) -> Forwarder {
        Forwarder { peers }
    }

    fn client(&self, leader: u64, address: &str) -> Result<LeaderClient<MuxChannel>, ServiceError> {
        let channel = self.peers.multiplexed_channel(leader, address);
        let channel = channel.map_err(|error| ServiceError::Fault(Fault::Internal(error.to_string())))?;
        Ok(LeaderClient::new(channel)
            .max_decoding_message_size(MAX_MESSAGE_BYTES)
            .max_encoding_message_size(MAX_MESSAGE_BYTES))
    }

    /// Forwards `request` to the leader at `address`.
    pub(super) async fn execute(
        &self,
        leader: u64,
        address: &str,
        request: &Request,
    ) -> Result<Reply, ServiceError> {
        let payload = Payload { bytes: encode(request)?.into() };
        let mut client = self.client(leader, address)?;
        let answer = client.execute(payload).await.map_err(|status| fault_of(&status))?;
        let answer: Result<Reply, ServiceError> = serde_json::from_slice(&answer.into_inner().bytes)
            .map_err(|error| {
                ServiceError::Fault(Fault::Internal(format!("invalid response from the leader: {error}")))
            })?;
        answer
    }

    /// Forwards a cluster request to the leader at `address`.
    pub(super) async fn cluster(
        &self,
        leader: u64,
        address: &str,
        request: &ClusterRequest,
    ) -> Result<ClusterReply, ServiceError> {
        let payload = Payload { bytes: encode(request)?.into() };
        let mut client = self.client(leader, address)?;
        let answer = client.cluster(payload).await.map_err(|status| fault_of(&status))?;
        let answer: Result<ClusterReply, ServiceError> = serde_json::from_slice(&answer.into_inner().bytes)
            .map_err(|error| {
            ServiceError::Fault(Fault::Internal(format!("invalid response from the leader: {error}")))
        })?;
        answer
    }

    /// Fetches the status report of replica `id` at `address`.
    pub(super) async fn report(&self, id: u64, address: &str) -> Option<ReplicaReport> {
        let answer = self.client(id, address).ok()?.report(ReportRequest {}).await.ok()?;
        serde_json::from_slice(&answer.into_inner().bytes).ok()
    }

    pub(super) async fn addresses(&self, id: u64, address: &str) -> Option<ServerAddresses> {
        let answer = self.client(id, address).ok()?.addresses(ReportRequest {}).await.ok()?;
        serde_json::from_slice(&answer.into_inner().bytes).ok()
    }

    /// Fetches the read index from the leader at `address`. `voted` is this replica's latest vote, sampled after the read arrived.
    pub(super) async fn read_index(
        &self,
        leader: u64,
        address: &str,
        voted: Option<Ballot>,
    ) -> Result<u64, ServiceError> {
        let mut client = self.client(leader, address)?;
        let request = voted.map_or_else(ReadIndexRequest::default, |voted| ReadIndexRequest {
            term: voted.term,
            candidate: voted.candidate,
        });
        let answer = client.read_index(request).await.map_err(|status| fault_of(&status))?;
        Ok(answer.into_inner().index)
    }
}

fn encode<T: serde::Serialize>(value: &T) -> Result<Vec<u8>, ServiceError> {
    json::written(value).map_err(|error| ServiceError::Fault(Fault::Internal(error.to_string())))
}

fn fault_of(status: &Status) -> ServiceError {
    ServiceError::Fault(match status.code() {
        Code::FailedPrecondition => Fault::NoLeader,
        Code::Unauthenticated | Code::PermissionDenied => Fault::Excluded(status.message().to_owned()),
        // The leader never received the call.
        _ if was_refused(status) => Fault::NoLeader,
        _ => Fault::LeaderUnreachable,
    })
}

/// The leader's side.
pub struct LeaderService {
    service: Service,
}

pub(super) fn server(service: Service) -> LeaderServer<LeaderService> {
    LeaderServer::new(LeaderService { service })
        .max_decoding_message_size(MAX_MESSAGE_BYTES)
        .max_encoding_message_size(MAX_MESSAGE_BYTES)
}

#[tonic::async_trait]
impl Leader for LeaderService {
    async fn execute(&self, request: tonic::Request<Payload>) -> Result<tonic::Response<Payload>, Status> {
        let request: Request = serde_json::from_slice(&request.into_inner().bytes)
            .map_err(|error| Status::invalid_argument(error.to_string()))?;
        let span = tracing::info_span!("forwarded", request_id = %request.id);
        let answer = self.service.execute_as_leader(&request).instrument(span.clone()).await;
        span.in_scope(|| tracing::debug!(accepted = answer.is_ok(), "responded to a forwarded request"));
        let bytes = encode(&answer).map_err(|error| Status::internal(error.to_string()))?;
        Ok(tonic::Response::new(Payload { bytes: bytes.into() }))
    }

    async fn cluster(&self, request: tonic::Request<Payload>) -> Result<tonic::Response<Payload>, Status> {
        let request: ClusterRequest = serde_json::from_slice(&request.into_inner().bytes)
            .map_err(|error| Status::invalid_argument(error.to_string()))?;
        let span = tracing::info_span!("forwarded", request_id = %request.id);
        let answer = self.service.cluster_as_leader(&request).instrument(span).await;
        let bytes = encode(&answer).map_err(|error| Status::internal(error.to_string()))?;
        Ok(tonic::Response::new(Payload { bytes: bytes.into() }))
    }

    async fn report(
        &self,
        _request: tonic::Request<ReportRequest>,
    ) -> Result<tonic::Response<Payload>, Status> {
        let bytes = encode(&self.service.report()).map_err(|error| Status::internal(error.to_string()))?;
        Ok(tonic::Response::new(Payload { bytes: bytes.into() }))
    }

    async fn addresses(
        &self,
        _request: tonic::Request<ReportRequest>,
    ) -> Result<tonic::Response<Payload>, Status> {
        let bytes =
            encode(&self.service.own_addresses()?).map_err(|error| Status::internal(error.to_string()))?;
        Ok(tonic::Response::new(Payload { bytes: bytes.into() }))
    }

    async fn read_index(
        &self,
        request: tonic::Request<ReadIndexRequest>,
    ) -> Result<tonic::Response<ReadIndexResponse>, Status> {
        let asker = require_controller(&request)?;
        let ReadIndexRequest { term, candidate } = request.into_inner();
        match self.service.read_index_for(asker, Ballot { term, candidate }).await {
            Ok(index) => Ok(tonic::Response::new(ReadIndexResponse { index })),
            Err(error) => Err(Status::failed_precondition(error.to_string())),
        }
    }
}
