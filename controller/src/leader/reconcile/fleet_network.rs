//! Gives a new installation its network policy, and keeps the controllers' addresses in the log, so that hosts can close them.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use rempart_api::fleet_network::NetworkPolicy;
use rempart_model::{Command, NetworkCommand, ServerAddresses};
use tokio::time::sleep;

use crate::raft::Node;
use crate::replica::{Replica, propose_as_system};

/// Fetches the addresses of the controller with this id and peer address; `None` if it does not respond.
pub type FetchAddresses =
    Arc<dyn Fn(u64, String) -> BoxFuture<'static, Option<ServerAddresses>> + Send + Sync>;

const POLL_INTERVAL: Duration = Duration::from_secs(10);

/// Runs until it is dropped.
pub(super) async fn run(
    node: &Node,
    replica: &Replica,
    initial: Option<NetworkPolicy>,
    fetch: &FetchAddresses,
) {
    let mut members = node.members();
    loop {
        let known = replica.state().core().network.clone();
        if let (None, Some(policy)) = (known.policy, initial) {
            propose(node, NetworkCommand::Initialise(policy)).await;
        }
        let (peers, mut controllers) = (members.borrow_and_update().addresses.clone(), BTreeMap::new());
        for (id, address) in peers {
            // A controller that is down keeps its last addresses.
            let own = fetch(id, address).await.or_else(|| known.controllers.get(&id).cloned());
            controllers.extend(own.filter(|own| *own != ServerAddresses::default()).map(|own| (id, own)));
        }
        if controllers != known.controllers {
            propose(node, NetworkCommand::Controllers(controllers)).await;
        }
        tokio::select! {
            () = sleep(POLL_INTERVAL) => {}
            Ok(()) = members.changed() => {}
        }
    }
}

async fn propose(node: &Node, command: NetworkCommand) {
    if let Err(error) = propose_as_system(node, Command::Network(Box::new(command))).await {
        tracing::warn!(%error, "failed to record the network policy or the controllers' addresses; retrying");
    }
}
