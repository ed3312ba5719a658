//! This host's part in failovers (`docs/design/migration-and-failover.md`): probing and blocklisting other hosts, and lifting its own fence.
//!
//! Invariants: the host leaves Ceph's blocklist only while it has the current desired state, and uses no volume that has moved
//! away; it does so once for each fence, so a delayed request cannot undo a later one.

use super::SessionContext;
use crate::admission::AdmissionState;
use crate::config::MIGRATION_PORT;
use crate::layout::DataDir;
use parking_lot::Mutex;
use rempart_ceph::CephPool;
use rempart_proto::agent::v1::{FencingAction, FencingRequest};
use std::collections::BTreeSet;
use std::io::ErrorKind;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;
use tokio::net::TcpStream;
use tokio::task::JoinSet;
use uuid::Uuid;

/// Time for which a host must not respond.
const PROBE_DURATION: Duration = Duration::from_secs(5);
/// Interval between connection attempts. The kernel's own retries back off, and would miss a host that returns late in the probe.
const PROBE_INTERVAL: Duration = Duration::from_millis(500);

/// Carries out the leader's fencing requests. Cheap to clone.
#[derive(Clone)]
pub struct Fencing {
    data: DataDir,
    /// The fences that were lifted, each with its storage pool. Locked during a removal.
    lifted: Arc<Mutex<BTreeSet<(u64, Uuid)>>>,
}

impl Fencing {
    /// Creates the handle for the host with this data directory.
    pub fn new(data: DataDir) -> Self {
        Self { data, lifted: Arc::default() }
    }
}

/// The reason why a request was not carried out. The leader shows it to operators.
#[derive(Debug, thiserror::Error)]
pub(crate) enum FencingError {
    #[error("{0:?} is not an IP address")]
    InvalidAddress(String),
    #[error("{0} may be alive")]
    MayBeAlive(SocketAddr),
    #[error("this host does not have the storage pool, or does not know the request")]
    Unsupported,
    #[error("it does not have its desired state yet")]
    NoDesiredState,
    #[error("it may still use volume {0}, which has moved to another host")]
    StaleVolume(Uuid),
    #[error(transparent)]
    Ceph(#[from] rempart_ceph::CephError),
    #[error(transparent)]
    Interrupted(#[from] tokio::task::JoinError),
}

/// Carries out a request.
pub(crate) async fn serve(context: SessionContext, request: FencingRequest) -> Result<(), FencingError> {
    let addresses = request
        .addresses
        .iter()
        .map(|text| text.parse().map_err(|_| FencingError::InvalidAddress(text.clone())));
    let addresses: Vec<IpAddr> = addresses.collect::<Result<_, _>>()?;
    let action = request.action();
    if action == FencingAction::Probe {
        let responding = first_to_respond(
            addresses.into_iter().map(|address| (address, MIGRATION_PORT).into()),
            PROBE_DURATION,
        );
        return responding.await.map_or(Ok(()), |address| Err(FencingError::MayBeAlive(address)));
    }
    let in_ceph = move || {
        let pool = request.pool_id.parse().ok().and_then(|id| context.ceph.by_id(id));
        match (action, pool) {
            (FencingAction::Blocklist, Some(pool)) => {
                tracing::warn!(?addresses, "adding a failed host to Ceph's blocklist");
                pool.blocklist(&addresses).map_err(FencingError::Ceph)
            }
            (FencingAction::Unblock, Some(pool)) => unblock(&context, &pool, request.fence, &addresses),
            (FencingAction::RemoveUser, Some(pool)) => Ok(pool.remove_user_of(&request.host)?),
            (FencingAction::Revoke, Some(pool)) => Ok(pool.revoke(&request.host, &addresses)?),
            // The server was reinstalled without the storage pool.
            (FencingAction::Unblock, None) => Ok(()),
            _ => Err(FencingError::Unsupported),
        }
    };
    tokio::task::spawn_blocking(in_ceph).await?
}

/// Returns an address at which a kernel accepts or refuses a connection within `limit`, or that this host fails to probe.
async fn first_to_respond(
    addresses: impl Iterator<Item = SocketAddr>,
    limit: Duration,
) -> Option<SocketAddr> {
    let addresses: Vec<SocketAddr> = addresses.collect();
    let silence = [ErrorKind::HostUnreachable, ErrorKind::NetworkUnreachable, ErrorKind::TimedOut];
    let (mut attempts, mut tick) = (JoinSet::new(), tokio::time::interval(PROBE_INTERVAL));
    let mut end = std::pin::pin!(tokio::time::sleep(limit));
    loop {
        tokio::select! {
            biased;
            Some(attempt) = attempts.join_next() => if let Ok(Some(address)) = attempt {
                return Some(address);
            },
            () = &mut end => return None,
            _ = tick.tick() => for address in addresses.iter().copied() {
                attempts.spawn(async move {
                    let error = TcpStream::connect(address).await.err();
                    error.is_none_or(|error| !silence.contains(&error.kind())).then_some(address)
                });
            },
        }
    }
}

fn unblock(
    context: &SessionContext,
    pool: &CephPool,
    fence: u64,
    fenced: &[IpAddr],
) -> Result<(), FencingError> {
    let mut lifted = context.fencing.lifted.lock();
    if lifted.contains(&(fence, pool.id)) {
        return Ok(());
    }
    if context.ledger.admission().state() != AdmissionState::Current {
        return Err(FencingError::NoDesiredState);
    }
    if let Some(volume) = stale_volume(context) {
        return Err(FencingError::StaleVolume(volume));
    }
    context.ceph.leave_blocklist(pool, fenced)?;
    tracing::info!(pool = pool.pool, "left Ceph's blocklist");
    lifted.insert((fence, pool.id));
    Ok(())
}

/// Returns a volume in Ceph that is no longer this host's, and is not known to be idle. Only idle objects are reported as orphans.
fn stale_volume(context: &SessionContext) -> Option<Uuid> {
    let ledger = context.ledger.lock().snapshot();
    let observed = context.observations.borrow().clone().unwrap_or_default();
    let is_idle = |uid: &Uuid| {
        observed.orphans.iter().flatten().any(|orphan| orphan.uid == uid.to_string() && !orphan.running)
    };
    let mut unlisted = ledger.volumes.iter().filter(|(_, record)| !record.listed).map(|(uid, _)| *uid);
    unlisted.find(|uid| context.fencing.data.rbd_link(*uid).is_symlink() && !is_idle(uid))
}

/// Has the reconciler observe and report each change of a storage pool in Ceph, without waiting for its next poll.
pub async fn publish_pool_changes(context: SessionContext) {
    loop {
        context.ceph.changed().await;
        let ledger = context.ledger.clone();
        _ = tokio::task::spawn_blocking(move || ledger.lock().note_all()).await;
        context.notify.notify_one();
    }
}

/// Tells the ledger whether this host is on Ceph's blocklist, which it may learn without the controllers. Ends with the reconciler.
pub async fn follow_blocklist(mut context: SessionContext) {
    let mut was_blocklisted = false;
    while context.observations.changed().await.is_ok() {
        let observed = context.observations.borrow_and_update().clone().unwrap_or_default();
        let is_blocklisted = observed.pools.iter().flatten().any(|pool| pool.blocklisted);
        if std::mem::replace(&mut was_blocklisted, is_blocklisted) != is_blocklisted {
            tracing::warn!(is_blocklisted, "this host's entry in Ceph's blocklist has changed");
            let ledger = context.ledger.clone();
            _ = tokio::task::spawn_blocking(move || ledger.lock().set_blocklisted(is_blocklisted)).await;
            context.notify.notify_one();
            context.networks.iter().for_each(|networks| networks.notify());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn host_that_accepts_or_refuses_is_alive() {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        assert_eq!(first_to_respond([address].into_iter(), PROBE_DURATION).await, Some(address));
        drop(listener);
        assert_eq!(first_to_respond([address].into_iter(), PROBE_DURATION).await, Some(address));
    }

    #[tokio::test(start_paused = true)]
    async fn host_that_returns_between_the_kernels_retries_is_alive() {
        // The kernel drops the SYNs for a listener whose queue is full, and repeats one only after a second of real time.
        let socket = tokio::net::TcpSocket::new_v4().unwrap();
        socket.bind(([127, 0, 0, 1], 0).into()).unwrap();
        let listener = socket.listen(0).unwrap();
        let address = listener.local_addr().unwrap();
        let _queued = TcpStream::connect(address).await.unwrap();
        let mut probe = std::pin::pin!(first_to_respond([address].into_iter(), Duration::from_secs(100)));
        tokio::time::timeout(Duration::from_millis(100), &mut probe).await.unwrap_err();
        drop(listener);
        assert_eq!(probe.await, Some(address));
    }
}
