//! One replica's handle on consensus.

use std::{
    collections::BTreeMap,
    ops::Range,
    sync::{
        Arc, OnceLock,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
    time::Duration,
};

use openraft::{
    async_runtime::watch::WatchReceiver,
    errors::{ClientWriteError, ForwardToLeader},
};
use parking_lot::Mutex;
use rempart_model::Outcome;
use rempart_mutual_tls::Credentials;
use tokio::{
    sync::{Semaphore, mpsc, oneshot, watch},
    time::{Instant, timeout_at},
};

use super::{
    Leadership, MAX_PROPOSAL_BYTES, Members, Proposal, ReplicatedStateMachine, Response, Settings, Status,
    batcher::{self, QueuedProposal, WriteResult},
    bootstrap,
    engine::{ProposalResponder, Raft, TypeConfig},
    error::{ProposeError, StartError, WaitError},
    failure_detector::{self, LivenessCalls},
    leadership,
    log_store::LogStore,
    log_tail::{DurableEnd, LogTail, check_complete},
    network::Network,
    pauses::PauseDetector,
    settings::Limits,
    snapshot::{self, SnapshotDir, SnapshotFile, SnapshotReceiver},
    state_machine::{ApplyTimer, StateMachineAdapter},
    workers::{Worker, off_thread},
};

/// Bytes per queue permit, and thus the minimum charged for a proposal.
const PERMIT_BYTES: usize = 1024;

/// Duration after which an `apply` run counts as stalled. Until then openraft can queue further committed entries.
const STALL_THRESHOLD: Duration = Duration::from_millis(500);

/// One replica's handle on consensus. Cheap to clone; all clones are the same replica.
#[derive(Clone)]
pub struct Node(Arc<Inner>);

struct Inner {
    settings: Settings,
    raft: Raft,
    proposals: mpsc::UnboundedSender<QueuedProposal>,
    log: Arc<LogTail>,
    snapshots: Arc<SnapshotDir>,
    incoming: SnapshotReceiver,
    network: Network,
    liveness_calls: LivenessCalls,
    queue_permits: Arc<Semaphore>,
    applied: watch::Receiver<Option<u64>>,
    apply_timer: ApplyTimer,
    durable: watch::Receiver<DurableEnd>,
    leadership: watch::Receiver<Leadership>,
    members: watch::Receiver<Members>,
    failed: watch::Receiver<Option<String>>,
    /// The lowest id among the initial members.
    founder: OnceLock<u64>,
    /// Whether the bootstrap is complete: the members are the initial ones, or an operator has changed them since.
    complete: watch::Sender<bool>,
    stopping: watch::Sender<bool>,
    left: AtomicBool,
    obsolete_through: AtomicU64,
    threads: Mutex<Option<(Worker, Worker)>>,
}

impl Node {
    /// Opens the log, replays the entries known to be committed, and joins consensus.
    ///
    /// `credentials` authenticate this replica to its peers, for which the caller must serve [`services`](super::services). A
    /// replica with an empty log waits to be added by a leader; see [`Node::initialize_if_empty`].
    ///
    /// # Errors
    ///
    /// [`StartError`]; nothing is left running.
    pub async fn start(
        settings: Settings,
        state_machine: impl ReplicatedStateMachine,
        credentials: Credentials,
    ) -> Result<Self, StartError> {
        let config = Arc::new(settings.timing.to_config()?);
        let (dir, limits) = (settings.log_dir.clone(), settings.limits.clone());
        let opened = off_thread(move || LogStore::open(&dir, &limits)).await;
        let (log, writer_thread) = opened
            .flatten()
            .map_err(|source| StartError::Log { dir: settings.log_dir.display().to_string(), source })?;
        let (durable, tail) = (log.durable(), log.tail());

        let at = settings.log_dir.join("snapshots");
        let opened = off_thread(move || SnapshotDir::open(&at).map(Arc::new)).await;
        let snapshots = opened.flatten().map_err(|source| StartError::Snapshots {
            dir: settings.log_dir.display().to_string(),
            source,
        })?;
        check_complete(&tail, state_machine.resume().as_ref(), snapshots.current().as_ref())?;

        let (applied_sender, applied) = watch::channel(None);
        let (state_machine, apply_thread) = StateMachineAdapter::start(
            state_machine,
            durable.clone(),
            applied_sender,
            Arc::clone(&snapshots),
        )
        .map_err(StartError::Thread)?;
        let applying = state_machine.applying();
        let (members_sender, members) = watch::channel(Members::default());
        let pauses = PauseDetector::new(settings.timing.silence_min);
        let network = Network::new(
            settings.replica_id,
            settings.timing.append_timeout,
            credentials,
            members.clone(),
            pauses.clone(),
        );
        let threads = (writer_thread, apply_thread);
        let raft = match Raft::new(settings.replica_id, config, network.clone(), log, state_machine).await {
            Ok(raft) => raft,
            Err(fatal) => {
                join(threads).await;
                return Err(StartError::Recovery(fatal.to_string()));
            }
        };

        let (leadership_sender, leadership) = watch::channel(Leadership::default());
        let (failed_sender, failed) = watch::channel(None);
        let followed = raft.clone();
        tokio::spawn(async move {
            let why = leadership::follow(&followed, &leadership_sender, &members_sender).await;
            failed_sender.send_replace(Some(why));
        });

        let queue_permits = Arc::new(Semaphore::new(settings.limits.in_flight_bytes / PERMIT_BYTES));
        let node = Self(Arc::new(Inner {
            settings,
            proposals: batcher::start_batcher(raft.clone()),
            raft,
            log: tail,
            incoming: SnapshotReceiver::new(Arc::clone(&snapshots)),
            snapshots,
            network,
            liveness_calls: LivenessCalls::default(),
            queue_permits,
            applied,
            apply_timer: applying,
            durable,
            leadership,
            members,
            failed,
            founder: OnceLock::new(),
            complete: watch::Sender::new(false),
            stopping: watch::Sender::new(false),
            left: AtomicBool::new(false),
            obsolete_through: AtomicU64::new(0),
            threads: Mutex::new(Some(threads)),
        }));
        node.spawn_until_stopped(|node| async move { snapshot::keep_short(&node).await });
        node.spawn_until_stopped(failure_detector::run);
        node.spawn_until_stopped(|_| pauses.run());
        Ok(node)
    }

    /// Runs `work` in the background until this replica stops.
    fn spawn_until_stopped<F: Future<Output = ()> + Send + 'static>(&self, work: impl FnOnce(Self) -> F) {
        let (work, mut stopping) = (work(self.clone()), self.stopping());
        tokio::spawn(async move {
            tokio::select! {
                biased;
                () = work => {}
                _ = stopping.wait_for(|stopping| *stopping) => {}
            }
        });
    }

    /// Bootstraps a cluster of `members` (id and `host:port`) if this replica has the lowest id and every replica's log is empty.
    /// Every replica must call this with the same members at every start. Returns immediately, and continues in the background until
    /// the membership is complete or the replica stops.
    ///
    /// `may_found` is true if, as far as this replica knows, its log is empty because no cluster exists yet. It is false for a
    /// replica that lost its log.
    ///
    /// `over` returns whether the applied state shows that the cluster was already bootstrapped. From then on an operator, not the
    /// initial list, determines the membership.
    pub fn initialize_if_empty(
        &self,
        members: BTreeMap<u64, String>,
        may_found: bool,
        over: impl Fn() -> bool + Send + Sync + 'static,
    ) {
        if let Some((&founder, _)) = members.first_key_value() {
            self.0.founder.get_or_init(|| founder);
        }
        let node = self.clone();
        let mut stopping = self.0.stopping.subscribe();
        tokio::spawn(async move {
            tokio::select! {
                biased;
                complete = bootstrap::run(&node, &members, may_found, &over) => { node.0.complete.send_replace(complete); }
                _ = stopping.wait_for(|stopping| *stopping) => {}
            }
        });
    }

    /// Resolves when all members of [`Node::initialize_if_empty`] have joined. Until then the founder is a quorum by itself and its
    /// commits are on a single disk, so no write should be acknowledged.
    pub async fn complete(&self) {
        // The sender lives as long as this node.
        let _ = self.0.complete.subscribe().wait_for(|complete| *complete).await;
    }

    /// Proposes a command; the future resolves when it is applied locally. The proposal is queued before this returns, so proposals
    /// that reach the log do so in call order.
    ///
    /// # Errors
    ///
    /// [`ProposeError`]; only after [`ProposeError::Unknown`] can the proposal be in the log. Dropping the future is equivalent to
    /// `Unknown`.
    pub fn propose(
        &self,
        proposal: Proposal,
    ) -> impl Future<Output = Result<Arc<Outcome>, ProposeError>> + Send + use<> {
        let deadline = Instant::now() + self.0.settings.timing.propose_timeout;
        let queued = self.queue(proposal);
        async move {
            match timeout_at(deadline, queued?).await {
                Ok(Ok(Ok(written))) => {
                    let (Response(outcome), index) = (written.data, written.log_id.index);
                    outcome.ok_or_else(|| {
                        tracing::error!(index, "the state machine returned no outcome for a proposal");
                        ProposeError::Unknown
                    })
                }
                Ok(Ok(Err(ClientWriteError::ForwardToLeader(forward)))) => Err(not_leader(forward)),
                // The entry was discarded but another leader may have a copy; or consensus stopped before replying, perhaps before
                // openraft saw the proposal; or the wait timed out.
                Ok(Ok(Err(_)) | Err(_)) | Err(_) => Err(ProposeError::Unknown),
            }
        }
    }

    /// Queues a proposal for openraft.
    fn queue(&self, proposal: Proposal) -> Result<oneshot::Receiver<WriteResult>, ProposeError> {
        let bytes = proposal.0.len();
        if bytes > MAX_PROPOSAL_BYTES {
            return Err(ProposeError::TooLarge { bytes });
        }
        let permits =
            u32::try_from(bytes.div_ceil(PERMIT_BYTES).max(1)).map_err(|_| ProposeError::Overloaded)?;
        let permit = Arc::clone(&self.0.queue_permits)
            .try_acquire_many_owned(permits)
            .map_err(|_| ProposeError::Overloaded)?;
        if self.has_left() || self.0.failed.borrow().is_some() {
            return Err(ProposeError::Stopped);
        }
        let (answer, answered) = oneshot::channel();
        let sent = self.0.proposals.send((proposal, ProposalResponder::new(answer, permit)));
        sent.map(|()| answered).map_err(|_| ProposeError::Stopped)
    }

    /// Waits until the entry `index` is applied here and its state published.
    ///
    /// # Errors
    ///
    /// [`WaitError`].
    pub async fn wait_applied(&self, index: u64, deadline: Instant) -> Result<(), WaitError> {
        // Poll in simulations: tokio wakes concurrent waiters in an order that the seed does not control.
        #[cfg(test)]
        while super::simulated::is_on() && self.applied_index() < Some(index) && Instant::now() < deadline {
            super::simulated::tick().await;
        }
        let mut applied = self.0.applied.clone();
        match timeout_at(deadline, applied.wait_for(|applied| *applied >= Some(index))).await {
            Ok(Ok(_)) => Ok(()),
            Ok(Err(_)) => Err(WaitError::Stopped),
            Err(_) => Err(WaitError::TimedOut),
        }
    }

    /// Returns the queue capacity used by in-flight proposals, in bytes.
    #[must_use]
    pub fn in_flight_bytes(&self) -> usize {
        let free = self.0.queue_permits.available_permits() * PERMIT_BYTES;
        self.0.settings.limits.in_flight_bytes.saturating_sub(free)
    }

    /// Returns the last index included in this replica's published state.
    #[must_use]
    pub fn applied_index(&self) -> Option<u64> {
        *self.0.applied.borrow()
    }

    /// Returns the last index in the log, or in the snapshot that replaced it; `None` if there never was an entry.
    pub(super) fn last_log_index(&self) -> Option<u64> {
        self.0.log.ends().1.map(|id| id.index)
    }

    /// Returns whether the current `apply` run has stalled, which means that the database accepts no writes.
    pub(super) fn is_held_up(&self) -> bool {
        self.0.apply_timer.elapsed().is_some_and(|lasts| lasts >= STALL_THRESHOLD)
    }

    /// Returns the leader's id and peer address.
    #[must_use]
    pub fn leader(&self) -> Option<(u64, String)> {
        let reports = self.0.raft.server_metrics();
        let report = reports.borrow_watched();
        let leader = report.current_leader?;
        let address = report.membership_config.get_node(&leader)?.addr.clone();
        Some((leader, address))
    }

    /// Returns whether this replica is the leader; see [`Leadership::is_me`].
    #[must_use]
    pub fn is_leader(&self) -> bool {
        self.0.leadership.borrow().is_me
    }

    /// Subscribes to leadership changes.
    #[must_use]
    pub fn leadership(&self) -> watch::Receiver<Leadership> {
        self.0.leadership.clone()
    }

    /// Subscribes to the membership, according to this replica's log.
    #[must_use]
    pub fn members(&self) -> watch::Receiver<Members> {
        self.0.members.clone()
    }

    /// Returns this replica's id.
    #[must_use]
    pub fn replica_id(&self) -> u64 {
        self.0.settings.replica_id
    }

    /// Returns this replica's status.
    #[must_use]
    pub fn status(&self) -> Status {
        let durable = self.0.durable.borrow().clone();
        let snapshot = self.snapshot();
        let raft_status = leadership::status(&self.0.raft);
        Status {
            // openraft's metrics lag: a just-acknowledged entry is in the log before they report it.
            last_log_index: raft_status.last_log_index.max(self.last_log_index()),
            snapshot_index: snapshot.as_ref().map(|snapshot| snapshot.position().index()),
            snapshot_bytes: snapshot.as_ref().map_or(0, SnapshotFile::bytes),
            log_bytes: self.0.log.disk_bytes(),
            durable_end: durable.end,
            log_syncs: durable.syncs,
            applied_index: self.applied_index(),
            ..raft_status
        }
    }

    /// Resolves with the reason when consensus stops unexpectedly on this replica. The process should then exit, because its state
    /// is stale. Does not resolve after [`Node::stop`].
    pub async fn failed(&self) -> String {
        let mut failed = self.0.failed.clone();
        let why = failed.wait_for(Option::is_some).await.ok().and_then(|why| why.clone());
        if *self.0.stopping.borrow() {
            std::future::pending::<()>().await;
        }
        why.unwrap_or_else(|| "consensus stopped".to_owned())
    }

    /// Shuts down gracefully: transfers leadership if this replica leads and has a successor, then stops consensus and closes the
    /// log. In-flight proposals return [`ProposeError::Unknown`]. Takes at most a second or two, unless the state machine or the
    /// disk hangs. Keep serving [`services`](super::services) until this returns: the successor needs this replica's vote.
    /// Idempotent.
    pub async fn stop(&self) {
        if self.0.stopping.send_replace(true) {
            return;
        }
        if self.is_leader()
            && let Err(error) = self.transfer_leadership().await
        {
            tracing::info!(replica = self.replica_id(), %error, "stopping without transferring leadership");
        }
        self.shut_down().await;
    }

    /// Stops as if the process had been killed, except that nothing is lost that was written.
    #[cfg(test)]
    pub(super) async fn stop_abruptly(&self) {
        self.0.stopping.send_replace(true);
        self.shut_down().await;
    }

    async fn shut_down(&self) {
        self.0.left.store(true, Ordering::Relaxed);
        if let Err(error) = self.0.raft.shutdown().await {
            tracing::error!(replica = self.replica_id(), %error, "consensus did not shut down cleanly");
        }
        let threads = self.0.threads.lock().take();
        if let Some(threads) = threads {
            join(threads).await;
        }
    }

    pub(super) fn raft(&self) -> &Raft {
        &self.0.raft
    }

    pub(super) fn obsolete_through(&self) -> &AtomicU64 {
        &self.0.obsolete_through
    }

    pub(super) fn limits(&self) -> &Limits {
        &self.0.settings.limits
    }

    pub(super) fn incoming(&self) -> &SnapshotReceiver {
        &self.0.incoming
    }

    /// Returns the newest snapshot.
    pub(super) fn snapshot(&self) -> Option<SnapshotFile> {
        self.0.snapshots.current()
    }

    /// Returns the size on disk of the entries in `range`, in bytes.
    pub(super) fn log_bytes(&self, range: Range<u64>) -> u64 {
        self.0.log.bytes(range)
    }

    /// Returns the first index of the longest run of entries that ends before `end` and fits in `bytes`.
    pub(super) fn log_suffix_start(&self, bytes: u64, end: u64) -> u64 {
        self.0.log.suffix_start(bytes, end)
    }

    /// Returns the current view of the leadership; [`Node::leadership`] subscribes to it.
    pub(super) fn known_leadership(&self) -> Leadership {
        *self.0.leadership.borrow()
    }

    pub(super) fn log(&self) -> &LogTail {
        &self.0.log
    }

    pub(super) fn propose_timeout(&self) -> Duration {
        self.0.settings.timing.propose_timeout
    }

    pub(super) fn network(&self) -> &Network {
        &self.0.network
    }

    /// Returns the peers that hold a call open to this replica.
    pub(super) fn liveness_calls(&self) -> &LivenessCalls {
        &self.0.liveness_calls
    }

    /// Subscribes to this replica's shutdown flag.
    pub(super) fn stopping(&self) -> watch::Receiver<bool> {
        self.0.stopping.subscribe()
    }

    /// Returns whether consensus has been shut down here, so that peers' requests can be rejected.
    pub(super) fn has_left(&self) -> bool {
        self.0.left.load(Ordering::Relaxed)
    }

    /// Returns the lowest id among the initial members: the only replica that may bootstrap the cluster.
    #[must_use]
    pub fn founder(&self) -> Option<u64> {
        self.0.founder.get().copied()
    }

    pub(super) fn heartbeat(&self) -> Duration {
        self.0.settings.timing.heartbeat
    }

    /// Returns the longest time without a heartbeat before a follower campaigns.
    pub(super) fn silence_max(&self) -> Duration {
        self.0.settings.timing.silence_max
    }
}

/// Waits for the threads, which end when openraft has dropped the log and the machine.
async fn join((writer, apply_thread): (Worker, Worker)) {
    let (writer, apply_thread) = (writer.join().await, apply_thread.join().await);
    if !(writer && apply_thread) {
        tracing::error!("a consensus thread panicked");
    }
}

pub(super) fn not_leader(forward: ForwardToLeader<TypeConfig>) -> ProposeError {
    ProposeError::NotLeader { leader: forward.leader_id.zip(forward.leader_node.map(|node| node.addr)) }
}
