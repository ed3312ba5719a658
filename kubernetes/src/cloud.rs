//! The cloud controller. It reconciles a cluster's nodes and `LoadBalancer` services with Rempart, in rounds.
//!
//! A round reads Rempart, then Kubernetes, and acts only if it has read everything. So an outage of either changes nothing. Each write
//! is conditional on the version that was read, and the next round repairs what a replica did from an outdated view. Several replicas
//! can therefore run without electing a leader.

mod balancers;
mod inventory;
mod nodes;

use std::time::Duration;

use serde_json::Value;
use tokio::time::{sleep, timeout};

use self::inventory::Inventory;
use crate::cluster::{Cluster, ObjectList, text};
use crate::workspace::{Workspace, explain};

/// The pause after each round. It merges bursts of changes, and paces the retries.
const MIN_INTERVAL: Duration = Duration::from_secs(2);
/// The longest further wait for a change in Kubernetes. Changes in Rempart are noticed this late.
const MAX_INTERVAL: Duration = Duration::from_secs(20);

/// One pass over all nodes and services.
struct ReconcileRound<'a> {
    workspace: &'a Workspace,
    cluster: &'a Cluster,
    cluster_uid: &'a str,
    inventory: &'a Inventory,
    parts: balancers::PartsByService<'a>,
}

/// Runs the cloud controller until SIGTERM.
///
/// # Errors
/// If this process has no access to a cluster.
pub async fn run(workspace: Workspace) -> anyhow::Result<()> {
    let shutdown = rempart_daemon::signals::listen()?;
    let cluster = Cluster::of_this_pod()?;
    tracing::info!(version = env!("CARGO_PKG_VERSION"), "started");
    while !shutdown.is_requested() {
        tokio::select! {
            () = reconcile_and_wait(&workspace, &cluster) => {}
            () = shutdown.to_end() => {}
        }
    }
    Ok(())
}

async fn reconcile_and_wait(workspace: &Workspace, cluster: &Cluster) {
    let lists = reconcile(workspace, cluster).await;
    let lists =
        lists.inspect_err(|error| tracing::warn!("nothing was changed, because a request failed: {error:#}"));
    sleep(MIN_INTERVAL).await;
    if let Ok((nodes, services)) = lists {
        let change = async {
            tokio::select! {
                ended = cluster.wait_for_change(&nodes) => ended,
                ended = cluster.wait_for_change(&services) => ended,
            }
        };
        if let Ok(Err(error)) = timeout(MAX_INTERVAL, change).await {
            tracing::warn!("cannot watch the cluster: {error:#}");
        }
    }
}

/// Runs a round, and returns the lists of nodes and services that it has seen.
async fn reconcile(workspace: &Workspace, cluster: &Cluster) -> anyhow::Result<(ObjectList, ObjectList)> {
    // A balancer is created after its service. In this order, one without a service is therefore left over, not new.
    let inventory = Inventory::read(workspace).await.map_err(|error| anyhow::anyhow!(explain(&error)))?;
    let cluster_uid = cluster.uid().await?;
    let (mut nodes, mut services) = (cluster.list("nodes").await?, cluster.list("services").await?);
    let parts = balancers::own_parts(workspace, &inventory, cluster_uid);
    let round = ReconcileRound { workspace, cluster, cluster_uid, inventory: &inventory, parts };
    for node in &mut nodes.items {
        let outcome = round.reconcile_node(node).await;
        round.report(node, "SyncNodeFailed", outcome).await;
    }
    let members = round.members(&nodes.items);
    for service in &mut services.items {
        let outcome = round.reconcile_service(service, &members).await;
        round.report(service, "SyncLoadBalancerFailed", outcome).await;
    }
    round.remove_leftovers(&services.items).await;
    Ok((nodes, services))
}

impl ReconcileRound<'_> {
    /// Reports the failure of one object, which must not delay the others.
    async fn report(&self, object: &Value, reason: &str, outcome: anyhow::Result<()>) {
        let Err(error) = outcome else { return };
        let message = format!("{error:#}");
        tracing::warn!(name = text(object, "/metadata/name"), reason, "{message}");
        if let Err(error) = self.cluster.warn(object, reason, &message).await {
            tracing::warn!("cannot create an event: {error:#}");
        }
    }
}
