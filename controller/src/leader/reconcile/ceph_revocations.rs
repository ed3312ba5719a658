//! Has the other hosts end the access to Ceph of a host that is revoked or removed.

use std::net::IpAddr;
use std::time::Duration;

use rempart_model::{CephRevocation, Command, FailoverCommand, FailoverStep};
use rempart_proto::agent::v1::{FencingAction, FencingRequest};
use uuid::Uuid;

use crate::fleet::Fleet;
use crate::raft::Node;
use crate::replica::{Replica, propose_as_system};

const CEPH_TIMEOUT: Duration = Duration::from_secs(60);
const RETRY_PAUSE: Duration = Duration::from_secs(30);

/// Runs until the state's channel closes.
pub(super) async fn run(node: &Node, replica: &Replica, fleet: &Fleet) {
    let mut states = replica.watch();
    while states.wait_for(|state| !state.core().ceph_revocations.is_empty()).await.is_ok() {
        let state = replica.state();
        for (host, revocation) in state.ceph_revocations() {
            let mut has_failed = false;
            for (pool, addresses) in &revocation.pools {
                let trouble = ask_peers(replica, fleet, host, &revocation, *pool, addresses).await.err();
                if let Some(trouble) = &trouble {
                    // Retries must not fill the log, so only the first failure of a round is recorded, and only if it is new.
                    let is_first = !std::mem::replace(&mut has_failed, true);
                    if !is_first || revocation.has_trouble(trouble) {
                        continue;
                    }
                }
                let step = FailoverStep::CephRevoked { revocation: revocation.id, pool: *pool, trouble };
                let command = Command::Failover(Box::new(FailoverCommand { host: host.to_owned(), step }));
                if let Err(error) = propose_as_system(node, command).await {
                    tracing::warn!(host, %error, "failed to record the revocation of a host in Ceph");
                }
            }
        }
        // A new revocation does not wait for the pause.
        let is_new = |now: &std::sync::Arc<rempart_model::State>| {
            now.core().ceph_revocations.values().any(|revocation| revocation.id > state.applied_index())
        };
        let _ = tokio::time::timeout(RETRY_PAUSE, states.wait_for(is_new)).await.map(drop);
    }
}

/// Asks the hosts of a storage pool in turn, because only some may have the permission. Returns the first error if none succeeds.
async fn ask_peers(
    replica: &Replica,
    fleet: &Fleet,
    host: &str,
    revocation: &CephRevocation,
    pool: Uuid,
    addresses: &[IpAddr],
) -> Result<(), String> {
    let action = if revocation.is_distrusted { FencingAction::Revoke } else { FencingAction::RemoveUser };
    let request = FencingRequest {
        action: action.into(),
        addresses: addresses.iter().map(ToString::to_string).collect(),
        pool_id: pool.to_string(),
        host: host.to_owned(),
        ..FencingRequest::default()
    };
    let state = replica.state();
    let mut first_error = None;
    for (peer, _) in state.hosts().filter(|(name, peer)| peer.has_pool(pool) && fleet.is_connected(name)) {
        // A host of that name may have connected to Ceph meanwhile.
        if replica.state().core().ceph_revocations.get(host).is_none_or(|now| now.id != revocation.id) {
            break;
        }
        match fleet.request_fencing(peer, request.clone(), CEPH_TIMEOUT).await {
            Some(Ok(())) => return Ok(()),
            Some(Err(error)) => _ = first_error.get_or_insert(error),
            None => {}
        }
    }
    Err(first_error.unwrap_or_else(|| "no host with access to Ceph has replied".to_owned()))
}
