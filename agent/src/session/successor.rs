//! Finds the successor of a leader that does not know that it has been replaced.
//!
//! A leader without a quorum keeps its sessions, because its followers may only be slow, and stops answering heartbeats. If it is
//! cut off from them instead, they elect another leader, which would soon mark this host as unreachable.

use crate::identity::Controllers;
use rempart_proto::agent::v1::LeadershipRequest;
use rempart_proto::agent::v1::fleet_client::FleetClient;
use std::time::Duration;
use tokio::sync::Notify;
use tokio::task::JoinSet;
use tokio::time::timeout;

const QUERY_TIMEOUT: Duration = Duration::from_secs(3);

/// Returns the address of a leader of a later term. Looks for one whenever the session has `heard` nothing for `patience`.
pub(super) async fn find(controllers: &Controllers, term: u64, heard: &Notify, patience: Duration) -> String {
    loop {
        while timeout(patience, heard.notified()).await.is_ok() {}
        let mut queries = JoinSet::new();
        for address in controllers.addresses() {
            let controllers = controllers.clone();
            queries.spawn(timeout(QUERY_TIMEOUT, async move {
                let mut client = FleetClient::new(controllers.at(&address).await.ok()?);
                let reply = client.leadership(LeadershipRequest {}).await.ok()?;
                (reply.into_inner().term? > term).then_some(address)
            }));
        }
        while let Some(reply) = queries.join_next().await {
            if let Ok(Ok(Some(address))) = reply {
                return address;
            }
        }
    }
}
