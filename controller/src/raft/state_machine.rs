//! openraft's state machine, implemented on a [`ReplicatedStateMachine`] that runs on a dedicated thread.
//!
//! ```text
//!   committed entries --> wait until they are on this disk --> "raft-apply": apply, apply, ..., batch_applied
//!                                                                            then: note the index, answer proposers
//! ```
//!
//! # Invariants
//!
//! - The machine only sees entries that are durable on this replica's own disk.
//! - A proposer is answered only after `batch_applied` has returned and the applied index is published.
//! - A machine that failed or panicked is never called again.
//! - A snapshot is frozen on the machine's thread between two runs, and written on another thread.

use std::{io, sync::Arc, time::Duration};

use futures::{Stream, StreamExt};
use openraft::{
    OptionalSend, RaftSnapshotBuilder,
    alias::{SnapshotMetaOf, SnapshotOf},
    storage::{ApplyResponder, EntryResponder, RaftStateMachine},
};
use parking_lot::Mutex;
use rempart_model::planted;
use tokio::{
    runtime::Handle,
    sync::{mpsc, oneshot, watch},
    time::Instant,
};

use super::{
    engine::{Entry, EntryPayload, LogId, StoredMembership, TypeConfig, log_id},
    log_store::BATCH_BYTES,
    log_tail::DurableEnd,
    machine::{CommittedEntry, Members, Payload, Position, Proposal, ReplicatedStateMachine, SnapshotView},
    record,
    snapshot::{SnapshotDir, SnapshotFile},
    workers::{Worker, off_thread},
};

/// Maximum entries per `apply` run; bounded because proposers wait for the end of the run.
const RUN_ENTRIES: usize = 256;

/// Delay before retrying a failed snapshot build.
const BUILD_RETRY_DELAY: Duration = Duration::from_secs(5);

/// The adapter between openraft and the [`ReplicatedStateMachine`]'s thread.
pub(crate) struct StateMachineAdapter {
    requests: mpsc::UnboundedSender<ApplyRequest>,
    durable: watch::Receiver<DurableEnd>,
    snapshots: Arc<SnapshotDir>,
    /// Position of the last applied entry.
    position: Option<Position>,
    apply_timer: ApplyTimer,
}

/// Start time of the current `apply` run.
#[derive(Debug, Clone, Default)]
pub(super) struct ApplyTimer(Arc<Mutex<Option<Instant>>>);

impl ApplyTimer {
    /// Returns the duration of the current run, or `None` if idle.
    pub(super) fn elapsed(&self) -> Option<Duration> {
        self.0.lock().map(|since| since.elapsed())
    }
}

/// A request to the machine's thread.
enum ApplyRequest {
    /// Apply some consecutive entries.
    Run {
        items: Vec<(Entry, Option<ApplyResponder<TypeConfig>>)>,
        done: oneshot::Sender<io::Result<Position>>,
    },
    /// Capture the state for a snapshot.
    Freeze { done: oneshot::Sender<Box<dyn SnapshotView>> },
    /// Replace the state with a snapshot.
    Install { snapshot: SnapshotFile, done: oneshot::Sender<io::Result<Position>> },
}

impl StateMachineAdapter {
    /// Starts the machine's thread, which exits when the state machine is dropped. `applied` is updated after every run.
    pub(crate) fn start(
        machine: impl ReplicatedStateMachine,
        durable: watch::Receiver<DurableEnd>,
        applied: watch::Sender<Option<u64>>,
        snapshots: Arc<SnapshotDir>,
    ) -> io::Result<(Self, Worker)> {
        let position = machine.resume();
        applied.send_replace(position.as_ref().map(Position::index));
        let members = position.as_ref().map(|position| Arc::clone(&position.members)).unwrap_or_default();
        let applier = ApplyThread { machine, members, applied };
        let (work, queue) = mpsc::unbounded_channel();
        let state_machine =
            Self { requests: work, durable, snapshots, position, apply_timer: ApplyTimer::default() };
        #[cfg(test)]
        if super::simulated::is_on() {
            let task = tokio::spawn(applier.serve(queue));
            return Ok((state_machine, Worker::Task(task)));
        }
        let runtime = Handle::current();
        let worker = Worker::thread("raft-apply", move || runtime.block_on(applier.serve(queue)))?;
        Ok((state_machine, worker))
    }

    /// Returns a handle for observing the duration of the current run.
    pub(super) fn applying(&self) -> ApplyTimer {
        self.apply_timer.clone()
    }

    /// Sends a request to the machine's thread and waits for the result.
    async fn send_and_wait<T>(&self, work: impl FnOnce(oneshot::Sender<T>) -> ApplyRequest) -> io::Result<T> {
        let (done, outcome) = oneshot::channel();
        self.requests.send(work(done)).map_err(|_| thread_died("state"))?;
        outcome.await.map_err(|_| thread_died("state"))
    }

    /// Applies a run of entries once they are durable locally.
    async fn apply_run(&mut self, items: Vec<(Entry, Option<ApplyResponder<TypeConfig>>)>) -> io::Result<()> {
        let Some(last) = items.last().map(|(entry, _)| entry.log_id.index) else { return Ok(()) };
        let reached = self.durable.wait_for(|durable| durable.end > last || durable.failure.is_some()).await;
        if reached.map_err(|_| thread_died("log"))?.end <= last {
            return Err(io::Error::other("the log failed, so committed entries cannot be applied"));
        }
        *self.apply_timer.0.lock() = Some(Instant::now());
        let applied = self.send_and_wait(|done| ApplyRequest::Run { items, done }).await;
        *self.apply_timer.0.lock() = None;
        self.position = Some(applied??);
        Ok(())
    }

    /// Freezes the current state for a snapshot. The builder is empty if nothing was applied yet.
    async fn builder(&self) -> SnapshotBuilder {
        let frozen = match self.position.clone() {
            Some(position) => self
                .send_and_wait(|done| ApplyRequest::Freeze { done })
                .await
                .map(|frozen| Some((position, frozen))),
            None => Ok(None),
        };
        SnapshotBuilder { snapshots: Arc::clone(&self.snapshots), frozen }
    }
}

fn thread_died(what: &str) -> io::Error {
    io::Error::other(format!("the {what} thread died"))
}

/// State owned by the machine's thread.
struct ApplyThread<M> {
    machine: M,
    members: Arc<Members>,
    applied: watch::Sender<Option<u64>>,
}

impl<M: ReplicatedStateMachine> ApplyThread<M> {
    /// Serves requests until all senders are dropped or a request fails.
    async fn serve(mut self, mut queue: mpsc::UnboundedReceiver<ApplyRequest>) {
        while let Some(work) = queue.recv().await {
            #[cfg(test)]
            super::simulated::pause(super::simulated::Pause::Apply).await;
            let (outcome, done) = match work {
                ApplyRequest::Run { items, done } => (self.run(items), done),
                ApplyRequest::Install { snapshot, done } => (self.install(&snapshot).await, done),
                ApplyRequest::Freeze { done } => {
                    let _ = done.send(self.machine.freeze());
                    continue;
                }
            };
            let failed = outcome.is_err();
            // The receiver is gone if consensus is shutting down.
            let _ = done.send(outcome);
            if failed {
                return;
            }
        }
    }

    fn run(&mut self, items: Vec<(Entry, Option<ApplyResponder<TypeConfig>>)>) -> io::Result<Position> {
        let mut position = None;
        let mut answers = Vec::with_capacity(items.len());
        let count = items.len();
        for (number, (entry, responder)) in items.into_iter().enumerate() {
            if planted("apply-skips-one") && number > 0 && number + 1 < count {
                continue;
            }
            let (at, response) = self.apply(&entry)?;
            position = Some(at);
            answers.extend(responder.map(|responder| (responder, response)));
        }
        let position = position.ok_or_else(|| io::Error::other("empty batch of entries"))?;
        if !planted("answers-before-the-state-is-published") || position.index.is_multiple_of(2) {
            self.machine.batch_applied();
        }
        self.applied.send_replace(Some(position.index));
        for (responder, response) in answers {
            responder.send(response);
        }
        Ok(position)
    }

    async fn install(&mut self, snapshot: &SnapshotFile) -> io::Result<Position> {
        let position = snapshot.position().clone();
        self.machine.install(&position, &mut snapshot.content()?).await?;
        self.members = Arc::clone(&position.members);
        self.applied.send_replace(Some(position.index));
        Ok(position)
    }

    fn apply(&mut self, entry: &Entry) -> io::Result<(Position, super::Response)> {
        let LogId { leader_id, index } = entry.log_id;
        if let EntryPayload::Membership(membership) = &entry.payload {
            self.members = Arc::new(record::members(Some(entry.log_id), membership));
        }
        let (term, node, members) = (leader_id.term, leader_id.node_id, Arc::clone(&self.members));
        let position = Position { term, node, index, members };
        let payload = match &entry.payload {
            EntryPayload::Blank => Payload::Blank,
            EntryPayload::Normal(Proposal(bytes)) => Payload::Proposal(bytes),
            EntryPayload::Membership(_) => Payload::Membership(&self.members),
        };
        let response = self.machine.apply(CommittedEntry { index, term, position: &position, payload })?;
        Ok((position, response))
    }
}

impl RaftStateMachine<TypeConfig> for StateMachineAdapter {
    type SnapshotData = SnapshotFile;
    type SnapshotBuilder = SnapshotBuilder;

    async fn applied_state(&mut self) -> Result<(Option<LogId>, StoredMembership), io::Error> {
        let Some(position) = &self.position else { return Ok((None, StoredMembership::default())) };
        let Position { term, node, index, members } = position;
        Ok((Some(log_id(*term, *node, *index)), record::stored_membership(members)?))
    }

    async fn apply<Strm>(&mut self, mut entries: Strm) -> Result<(), io::Error>
    where
        Strm: Stream<Item = Result<EntryResponder<TypeConfig>, io::Error>> + Unpin + OptionalSend,
    {
        let (mut items, mut bytes) = (Vec::new(), 0);
        while let Some(item) = entries.next().await {
            let item = item?;
            bytes += record::entry_bytes(&item.0);
            items.push(item);
            if items.len() == RUN_ENTRIES || bytes >= BATCH_BYTES {
                self.apply_run(std::mem::take(&mut items)).await?;
                bytes = 0;
            }
        }
        self.apply_run(items).await
    }

    async fn get_snapshot_builder(&mut self) -> SnapshotBuilder {
        self.builder().await
    }

    async fn install_snapshot(
        &mut self,
        _meta: &SnapshotMetaOf<TypeConfig>,
        snapshot: SnapshotFile,
    ) -> Result<(), io::Error> {
        let dir = Arc::clone(&self.snapshots);
        // Make the snapshot current before installing it: after a crash in between, the restart repeats the installation.
        let snapshot = off_thread(move || dir.adopt(&snapshot)).await??;
        tracing::info!(index = snapshot.position().index(), "installing a snapshot");
        self.position = Some(self.send_and_wait(|done| ApplyRequest::Install { snapshot, done }).await??);
        Ok(())
    }

    async fn get_current_snapshot(
        &mut self,
    ) -> Result<Option<SnapshotOf<TypeConfig, SnapshotFile>>, io::Error> {
        self.snapshots.current().map(to_openraft).transpose()
    }
}

/// A snapshot to be built.
pub(crate) struct SnapshotBuilder {
    snapshots: Arc<SnapshotDir>,
    frozen: io::Result<Option<(Position, Box<dyn SnapshotView>)>>,
}

impl RaftSnapshotBuilder<TypeConfig> for SnapshotBuilder {
    type SnapshotData = SnapshotFile;

    async fn build_snapshot(&mut self) -> Result<SnapshotOf<TypeConfig, SnapshotFile>, io::Error> {
        let Some((position, frozen)) = std::mem::replace(&mut self.frozen, Ok(None))? else {
            return Err(io::Error::other("there is no state to snapshot"));
        };
        let started_at = Instant::now();
        let frozen: Arc<dyn SnapshotView> = frozen.into();
        let snapshot = loop {
            match self.snapshots.build(position.clone(), &frozen).await {
                Ok(snapshot) => break snapshot,
                // The in-memory state is corrupt; a retry cannot help.
                Err(error) if error.kind() == io::ErrorKind::InvalidData => return Err(error),
                // The disk may be full. Retry: an error would stop this replica, when only compaction is delayed.
                Err(error) => tracing::error!(%error, "failed to build a snapshot; retrying"),
            }
            tokio::time::sleep(BUILD_RETRY_DELAY).await;
        };
        let (index, bytes) = (snapshot.position().index(), snapshot.bytes());
        tracing::info!(index, bytes, ms = started_at.elapsed().as_millis(), "built a snapshot");
        to_openraft(snapshot)
    }
}

fn to_openraft(snapshot: SnapshotFile) -> io::Result<SnapshotOf<TypeConfig, SnapshotFile>> {
    Ok(SnapshotOf::<TypeConfig, SnapshotFile> { meta: meta(snapshot.position())?, snapshot })
}

/// Returns openraft's metadata for a snapshot at `position`.
pub(crate) fn meta(position: &Position) -> io::Result<SnapshotMetaOf<TypeConfig>> {
    let Position { term, node, index, members } = position;
    let last_membership = record::stored_membership(members)?;
    Ok(SnapshotMetaOf::<TypeConfig> { last_log_id: Some(log_id(*term, *node, *index)), last_membership })
}
