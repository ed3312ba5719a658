//! Signs the audit trail at intervals.

use std::time::Duration;

use crate::audit::AuditTree;
use crate::raft::Node;
use crate::replica::Replica;
use crate::service::ServiceError;

const INTERVAL: Duration = Duration::from_secs(600);

/// Signs checkpoints whenever this controller leads, until it stops.
pub async fn run(tree: AuditTree, node: Node, replica: Replica) {
    node.while_leading(|| async {
        loop {
            tokio::time::sleep(INTERVAL).await;
            if let Err(ServiceError::Fault(error)) = tree.sign(replica.state()).await {
                tracing::warn!(%error, "failed to sign the audit trail");
            }
        }
    })
    .await;
}
