//! A test cluster with fault injection.

use std::{
    collections::BTreeMap,
    path::PathBuf,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use bytes::Bytes;
use rempart_mutual_tls::{Ca, Credentials, Identity, Key, accept, multiplex, peer, require_controller};
use tempfile::TempDir;
use tokio::{
    net::{TcpListener, TcpSocket},
    sync::watch,
    task::JoinHandle,
    time::Instant,
};
use tonic::{
    Request, Status,
    service::{
        Routes,
        interceptor::{InterceptedService, InterceptorLayer},
    },
    transport::Server,
};

use super::{
    machine::Journal,
    relay::{self, Relay},
};
use crate::raft::{Limits, Node, Proposal, ProposeError, Settings, Timing, services};

/// Timeout for any awaited condition, generous enough for a busy machine.
const TIMEOUT: Duration = Duration::from_secs(120);

/// Polls `fact` until it returns a value.
pub(super) async fn eventually<T>(description: &str, mut fact: impl FnMut() -> Option<T>) -> T {
    let deadline = Instant::now() + TIMEOUT;
    loop {
        if let Some(fact) = fact() {
            return fact;
        }
        assert!(Instant::now() < deadline, "timed out waiting for: {description}");
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
}

pub(super) fn proposal(text: impl ToString) -> Proposal {
    Proposal(Bytes::from(text.to_string()))
}

/// A running replica.
struct RunningReplica {
    node: Node,
    hang_up: watch::Sender<bool>,
    server_task: JoinHandle<()>,
}

pub(super) struct Cluster {
    dir: TempDir,
    pub(super) timing: Timing,
    pub(super) limits: Limits,
    pub(super) addresses: BTreeMap<u64, String>,
    journals: BTreeMap<u64, Journal>,
    running: BTreeMap<u64, RunningReplica>,
    cut_off: BTreeMap<u64, Arc<AtomicBool>>,
    /// If set, every connection to a replica goes through its relay.
    pub(super) relays: Option<BTreeMap<u64, Relay>>,
    /// Byte count after which a relay falls silent, for replicas that are started from now on.
    pub(super) silent_after: u64,
    ca: Ca,
}

/// Issues a replica's peer credentials.
pub(super) fn credentials(ca: &Ca, id: u64) -> Credentials {
    let key = Key::generate().unwrap();
    let certificate = ca.sign_own(&Identity::Controller(id), &key, Duration::from_secs(3600)).unwrap();
    Credentials::new(ca.certificate().clone(), certificate, &key).unwrap()
}

/// Issues credentials for a replica without peers.
pub(super) fn outsider() -> Credentials {
    credentials(&Ca::create("another").unwrap(), 1)
}

impl Cluster {
    /// Creates `size` replicas with addresses, without starting them.
    pub(super) async fn new(size: u64) -> Self {
        let mut addresses = BTreeMap::new();
        for id in 1..=size {
            // Keep the port bound, without listening, so that the kernel does not reassign it while the replica is down.
            let socket = TcpSocket::new_v4().unwrap();
            socket.bind("127.0.0.1:0".parse().unwrap()).unwrap();
            socket.set_reuseaddr(true).unwrap();
            addresses.insert(id, socket.local_addr().unwrap().to_string());
            std::mem::forget(socket);
        }
        let timing = Timing { propose_timeout: Duration::from_secs(5), ..Timing::default() };
        let journals = (1..=size).map(|id| (id, Journal::default())).collect();
        let cut_off = (1..=size).map(|id| (id, Arc::default())).collect();
        let dir = tempfile::tempdir().unwrap();
        let ca = Ca::create("test").unwrap();
        let limits = Limits::default();
        let running = BTreeMap::new();
        let (doors, silent_after) = (None, relay::NEVER);
        Self { dir, timing, limits, addresses, journals, running, cut_off, relays: doors, silent_after, ca }
    }

    /// Starts `size` replicas and waits until they form a cluster.
    pub(super) async fn founded(size: u64) -> Self {
        let mut cluster = Self::new(size).await;
        cluster.begin().await;
        cluster
    }

    /// Starts a cluster like [`Cluster::founded`], with an election timeout of several seconds, so that a fast failover cannot be
    /// due to a timeout. If two candidates campaign at once and both lose, a timeout is still needed.
    pub(super) async fn founded_without_timeouts(size: u64, with_doors: bool) -> Self {
        let mut cluster = Self::new(size).await;
        cluster.timing.silence_max = Duration::from_secs(7);
        cluster.timing.silence_min = Duration::from_secs(5);
        cluster.relays = with_doors.then(BTreeMap::new);
        cluster.begin().await;
        cluster
    }

    async fn begin(&mut self) {
        for id in self.addresses.keys().copied().collect::<Vec<_>>() {
            self.start(id).await;
        }
        self.await_converged().await;
    }

    /// Closes every connection to a running replica, and refuses new ones.
    pub(super) async fn close_relay(&mut self, id: u64) {
        self.relays.as_mut().unwrap().remove(&id).unwrap().close().await;
    }

    pub(super) fn relay(&self, id: u64) -> &Relay {
        &self.relays.as_ref().unwrap()[&id]
    }

    /// Waits until every running replica knows all members as voters and the same leader.
    pub(super) async fn await_converged(&self) {
        let all: Vec<u64> = self.addresses.keys().copied().collect();
        eventually("every replica is a voter", || {
            let all_ready = self.running.keys().all(|id| {
                let status = self.node(*id).status();
                let voters = &status.members.voters;
                voters.len() == 1
                    && voters[0].iter().copied().eq(all.iter().copied())
                    && status.leader.is_some()
            });
            all_ready.then_some(())
        })
        .await;
    }

    pub(super) async fn start(&mut self, id: u64) {
        let (timing, limits) = (self.timing.clone(), self.limits.clone());
        let settings = Settings { timing, limits, ..Settings::new(id, self.log_dir(id)) };
        let cut_off = Arc::clone(&self.cut_off[&id]);
        let all = self.cut_off.clone();
        let check = move |request: Request<()>| {
            let from = require_controller(&request)?;
            match all[&from].load(Ordering::Relaxed) || cut_off.load(Ordering::Relaxed) {
                true => Err(Status::unauthenticated("cut off")),
                false => Ok(request),
            }
        };
        let credentials = credentials(&self.ca, id);
        let node = Node::start(settings, self.journals[&id].clone(), credentials.clone()).await.unwrap();
        if let Some(before) = self.relays.as_mut().and_then(|doors| doors.remove(&id)) {
            before.close().await;
        }
        let mut listener = TcpListener::bind(&self.addresses[&id]).await.unwrap();
        if let Some(doors) = &mut self.relays {
            let inner = TcpListener::bind("127.0.0.1:0").await.unwrap();
            let address = inner.local_addr().unwrap();
            doors
                .insert(id, Relay::open(std::mem::replace(&mut listener, inner), address, self.silent_after));
        }
        let (hang_up, mut hung_up) = watch::channel(false);
        let service = InterceptedService::new(services(node.clone()), check);
        let multiplexed = multiplex::server(Routes::new(service.clone()), hung_up.clone());
        let served = tokio::spawn(async move {
            let incoming = accept(listener, &credentials).unwrap();
            let hung_up = async move {
                let _ = hung_up.wait_for(|hung_up| *hung_up).await;
            };
            Server::builder()
                .layer(InterceptorLayer::new(|request| Ok(peer::admit(request, |_| Ok(())))))
                .add_service(service)
                .add_service(multiplexed)
                .serve_with_incoming_shutdown(incoming, hung_up)
                .await
                .unwrap();
        });
        node.initialize_if_empty(self.addresses.clone(), true, || false);
        self.running.insert(id, RunningReplica { node, hang_up, server_task: served });
    }

    /// Stops a replica gracefully.
    pub(super) async fn stop(&mut self, id: u64) {
        let RunningReplica { node, hang_up, server_task: served } = self.running.remove(&id).unwrap();
        node.stop().await;
        hang_up.send_replace(true);
        served.await.unwrap();
    }

    /// Stops a replica abruptly, without notifying its peers.
    pub(super) async fn kill(&mut self, id: u64) {
        let RunningReplica { node, hang_up, server_task: served } = self.running.remove(&id).unwrap();
        hang_up.send_replace(true);
        node.stop_abruptly().await;
        served.await.unwrap();
    }

    /// Deletes a stopped replica's log.
    pub(super) fn wipe_log(&self, id: u64) {
        std::fs::remove_dir_all(self.log_dir(id)).unwrap();
    }

    /// Deletes a stopped replica's log and state.
    pub(super) fn wipe(&self, id: u64) {
        self.wipe_log(id);
        self.journals[&id].forget_after(0);
    }

    /// Partitions a replica from its peers, or reconnects it.
    pub(super) fn partition(&self, id: u64, cut_off: bool) {
        self.cut_off[&id].store(cut_off, Ordering::Relaxed);
    }

    pub(super) fn log_dir(&self, id: u64) -> PathBuf {
        self.dir.path().join(id.to_string())
    }

    pub(super) fn node(&self, id: u64) -> &Node {
        &self.running[&id].node
    }

    pub(super) fn journal(&self, id: u64) -> &Journal {
        &self.journals[&id]
    }

    /// Waits for a leader that is not `but`, nor cut off.
    pub(super) async fn leader_except(&self, but: u64) -> u64 {
        eventually("someone leads", || {
            let mut leaders =
                self.running.iter().filter(|(_, replica)| replica.node.is_leader()).map(|(id, _)| *id);
            leaders.find(|id| *id != but && !self.cut_off[id].load(Ordering::Relaxed))
        })
        .await
    }

    pub(super) async fn leader(&self) -> u64 {
        self.leader_except(0).await
    }

    /// Proposes to the current leader until it succeeds. Only for idempotent proposals.
    pub(super) async fn write(&self, text: &str) {
        let deadline = Instant::now() + TIMEOUT;
        loop {
            let leader = self.leader().await;
            match self.node(leader).propose(proposal(text)).await {
                Ok(_) => return,
                Err(ProposeError::NotLeader { .. } | ProposeError::Unknown) => {}
                Err(error) => panic!("{error}"),
            }
            assert!(Instant::now() < deadline, "timed out waiting for a replica to accept {text}");
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    }

    /// Waits until all running replicas have applied the same proposals, `expected` among them as the last.
    pub(super) async fn agree(&self, expected: &str) -> Vec<(u64, Bytes)> {
        let journals = eventually("all replicas have the last proposal", || {
            let journals: Vec<_> = self.running.keys().map(|id| self.journals[id].published()).collect();
            // A proposal that was retried may appear twice, so the positions have to be equal too.
            let last = journals[0].last().filter(|last| last.1 == expected)?;
            journals.iter().all(|journal| journal.last() == Some(last)).then(|| journals.clone())
        })
        .await;
        // Outside the wait, so that a divergence is not taken for a timeout.
        assert!(journals.iter().all(|journal| *journal == journals[0]), "the replicas differ: {journals:?}");
        journals[0].clone()
    }
}
