//! Tests fencing of the old cluster's controllers, which come back with their disks beside the restored one.

use rempart_api::client::Client;
use rempart_mutual_tls::ExpectedPeer;
use rempart_proto::blob::v1::HasRequest;
use rempart_proto::blob::v1::blobs_client::BlobsClient;
use rempart_proto::raft::v1::history_client::HistoryClient;
use rempart_proto::raft::v1::leader_client::LeaderClient;
use rempart_proto::raft::v1::raft_client::RaftClient;
use rempart_proto::raft::v1::{AuditRequest, Payload, ReportRequest};
use rempart_tests::identity::{connection, controller_credentials};
use rempart_tests::{Cluster, Lab, Layout, WAIT_TIMEOUT, instance, until_some, volume};
use tonic::{Code, Status};

use super::ledger;

/// A controller's message to a host that has seen a higher incarnation.
const SUPERSEDED: &str = "is managed by incarnation 2 of this cluster, but this controller belongs to incarnation 1: the cluster has \
                       since been restored from a backup";

/// A majority of the old controllers serves again and accepts writes, but none reaches the host, even while the restored cluster is
/// down. The guests keep the state that the restored cluster wants. Returns the old controllers, still running.
pub(super) async fn check_old_controllers_are_fenced(
    lab: &mut Lab,
    layout: &Layout,
    alice: &str,
    guests: [(&str, &String); 2],
) -> Cluster {
    let mut former = Cluster { layout: layout.clone(), controllers: Vec::new(), environment: Vec::new() };
    for id in [2, 3] {
        former.start_controller(id).expect("it starts");
    }
    for id in [2, 3] {
        former.ready(id).await.expect("two of three are a majority, and serve");
    }
    // The old controllers are unaware of the restore, and accept writes.
    let alice = Client::new(&layout.url(2), alice).expect("a client");
    let [(stopped, _), (deleted, _)] = guests;
    alice.act(&instance(stopped), "stop").await.expect("accepted");
    alice.delete(&instance(deleted)).await.expect("accepted");
    alice.delete(&volume(deleted)).await.expect("accepted");
    let records = || guests.map(|(_, uid)| ledger(lab, uid));
    let before = records();

    // Now the host can reach only old controllers.
    lab.cluster.kill(4);
    until_some("the host to log why it is refused", WAIT_TIMEOUT, || async {
        let agent = lab.daemon.as_ref().expect("it runs").log();
        let is_logged = |log: &str| log.contains(SUPERSEDED);
        let former = [2, 3].map(|id| is_logged(&former.running(id).log()));
        if is_logged(&agent) && former.contains(&true) { Ok(()) } else { Err(format!("{former:?} {agent}")) }
    })
    .await;
    assert_eq!(guests.map(|(_, uid)| ledger(lab, uid)), before, "nothing was accepted of them");
    assert!(guests.iter().all(|(_, uid)| lab.is_qemu_running(uid)), "and nothing done");

    lab.cluster.start_controller(4).expect("it starts");
    lab.cluster.ready(4).await.expect("it serves");
    for id in [2, 3] {
        check_old_controllers_are_refused(layout, id).await;
    }
    former
}

/// The restored controller refuses every call from an old one, and gives the reason.
async fn check_old_controllers_are_refused(layout: &Layout, id: usize) {
    let credentials = controller_credentials(&layout.identity_dir(id)).expect("it has a certificate");
    let to = || {
        connection(&credentials, ExpectedPeer::Controller(4), &layout.internal_address(4))
            .expect("an address")
    };
    let refused = |operation: &str, answer: Result<(), Status>| {
        let status = answer.expect_err(operation);
        let message =
            format!("controller {id} belongs to the cluster as it was before a restore from backup");
        assert!(status.message().contains(&message), "{operation}: {status:?}");
        assert!(
            matches!(status.code(), Code::Unauthenticated | Code::PermissionDenied),
            "{operation}: {status:?}"
        );
    };
    let empty = || Payload { bytes: Vec::new().into() };
    refused("a vote", RaftClient::new(to()).vote(empty()).await.map(drop));
    refused("entries", RaftClient::new(to()).append_entries(empty()).await.map(drop));
    refused("a call", LeaderClient::new(to()).execute(empty()).await.map(drop));
    refused("a report", LeaderClient::new(to()).report(ReportRequest {}).await.map(drop));
    refused("history", HistoryClient::new(to()).audit(AuditRequest { first: 1, last: 1 }).await.map(drop));
    refused("a blob", BlobsClient::new(to()).has(HasRequest { blob: None }).await.map(drop));
}
