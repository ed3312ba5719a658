//! Gives a new installation its network policy, takes the steps that encrypt the tunnels, and keeps the controllers' addresses in the
//! log, so that hosts can close them.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use rempart_api::fleet_network::NetworkPolicy;
use rempart_model::{ClusterVersion, Command, NetworkCommand, ServerAddresses};
use tokio::time::sleep;

use crate::raft::Node;
use crate::replica::{Replica, propose_as_system};

/// Fetches the addresses of the controller with this id and peer address; `None` if it does not respond.
pub type FetchAddresses =
    Arc<dyn Fn(u64, String) -> BoxFuture<'static, Option<ServerAddresses>> + Send + Sync>;

const POLL_INTERVAL: Duration = Duration::from_secs(10);
const STEP_INTERVAL: Duration = Duration::from_secs(1);

/// Runs until it is dropped.
pub(super) async fn run(
    node: &Node,
    replica: &Replica,
    initial: Option<NetworkPolicy>,
    fetch: &FetchAddresses,
) {
    tokio::join!(follow_policy(node, replica, initial), record_controllers(node, replica, fetch));
}

async fn follow_policy(node: &Node, replica: &Replica, initial: Option<NetworkPolicy>) {
    loop {
        let state = replica.state();
        let command = match (state.core().network.policy, initial) {
            (None, Some(mut policy)) => {
                policy.unencrypted_tunnels &= state.core().version >= ClusterVersion::WITH_ENCRYPTED_TUNNELS;
                Some(NetworkCommand::Initialise(policy))
            }
            _ => state.next_tunnel_stage(crate::replica::now()).map(NetworkCommand::Tunnels),
        };
        if let Some(command) = command {
            propose(node, command).await;
        }
        // A new installation takes all steps at once, before its first host can join.
        if replica.state().core().network == state.core().network {
            drop(state);
            sleep(STEP_INTERVAL).await;
        }
    }
}

async fn record_controllers(node: &Node, replica: &Replica, fetch: &FetchAddresses) {
    let mut members = node.members();
    loop {
        let known = replica.state().core().network.clone();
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
