//! The listener for peers and agents: gRPC over mutual TLS.

use std::time::Duration;

use futures::StreamExt as _;
use rempart_mutual_tls::{AcceptedStream, multiplex, peer};
use rempart_proto::raft::v1::history_server::HistoryServer;
use tokio::sync::watch;
use tokio_stream::wrappers::ReceiverStream;
use tonic::service::Routes;
use tonic::service::interceptor::{InterceptedService, InterceptorLayer};
use tonic::{Request, Status};

use crate::audit::history;
use crate::backup::recovery::Relays;
use crate::blob::Blobs;
use crate::console;
use crate::fleet::Fleet;
use crate::leader::volume_backups::BackupDispatcher;
use crate::pki::{self, Enrolment};
use crate::raft::{self, Node};
use crate::replica::Replica;
use crate::service::Service;
use crate::telemetry::instance_metrics::MetricsStore;

/// The services on the internal listener.
pub(super) struct InternalServices {
    pub(super) node: Node,
    pub(super) service: Service,
    pub(super) fleet: Fleet,
    pub(super) blobs: Blobs,
    pub(super) volume_backups: BackupDispatcher,
    pub(super) relays: Relays,
    pub(super) consoles: console::Server,
    pub(super) history: HistoryServer<history::Server>,
    pub(super) metrics: MetricsStore,
    pub(super) enrolment: Enrolment,
}

/// Serves until `stopping`. The certificate of a connection names its caller, whom State judges at each call and for as long as
/// the connection lasts. Only enrolment answers callers without a valid certificate.
pub(super) async fn serve_internal(
    services: InternalServices,
    replica: Replica,
    connections: ReceiverStream<std::io::Result<AcceptedStream>>,
    stopping: watch::Receiver<bool>,
) -> Result<(), tonic::transport::Error> {
    let InternalServices {
        node,
        service,
        fleet,
        blobs,
        volume_backups,
        relays,
        consoles,
        history,
        metrics,
        enrolment,
    } = services;
    let admitting = replica.clone();
    let connections = connections
        .map(move |accepted| accepted.map(|connection| pki::while_admitted(connection, &admitting)));
    let known = move |request: Request<()>| -> Result<Request<()>, Status> {
        Ok(peer::admit(request, |certificate| pki::check_certificate(&replica.state(), certificate)))
    };
    let check = |request: Request<()>| -> Result<Request<()>, Status> {
        rempart_mutual_tls::require_controller(&request)?;
        Ok(request)
    };
    // A multiplexed channel outlives its admission, so each of its calls is authorised like any other.
    let recheck = {
        let known = known.clone();
        move |request: Request<()>| check(known(request)?)
    };
    let (consensus, leader) = (raft::services(node), service.leader_server());
    let many = Routes::new(InterceptedService::new(consensus.clone(), recheck.clone()))
        .add_service(InterceptedService::new(leader.clone(), recheck));
    let multiplexed = multiplex::server(many, stopping.clone());
    tonic::transport::Server::builder()
        // The kernel detects a dead server. These pings detect a process that hangs during a download or a console; a session has
        // traffic every 5 s, and is never pinged.
        .http2_keepalive_interval(Some(Duration::from_secs(20)))
        .http2_keepalive_timeout(Some(Duration::from_secs(10)))
        .layer(InterceptorLayer::new(known))
        .add_service(InterceptedService::new(consensus, check))
        .add_service(InterceptedService::new(leader, check))
        .add_service(InterceptedService::new(multiplexed, check))
        .add_service(history)
        .add_service(metrics.server())
        .add_service(fleet.server())
        .add_service(blobs.server())
        .add_service(volume_backups.server())
        .add_service(relays.server())
        .add_service(consoles.for_agents())
        .add_service(consoles.for_replicas())
        .add_service(enrolment.server())
        .serve_with_incoming_shutdown(connections, stopped(stopping))
        .await
}

async fn stopped(mut stopping: watch::Receiver<bool>) {
    let _ = stopping.wait_for(|stopping| *stopping).await;
}
