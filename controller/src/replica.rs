//! Applies the log on one replica: updates State in memory, queues rows for Postgres, and notifies subscribers.
//!
//! [`Applier`] sits behind Raft and is the only writer of State, Postgres and [`ChangeTracker`]. All other code reads through a
//! [`Replica`].

use std::io;
use std::sync::Arc;

use rempart_api::{Kind, Timestamp, Urn, json};
use rempart_model::{AgreedDigest, ApplyResult, Command, DigestCommand, Envelope, Outcome, State, planted};
use tokio::sync::watch;
use uuid::Uuid;

use crate::raft::{
    CommittedEntry, Node, Payload, Position, Proposal, ProposeError, ReplicatedStateMachine, Response,
    SnapshotView,
};
use crate::store::{Batch, FullState, LoadedRows, Write, projection::Projection};

pub use crate::store::projection::Pressure;

mod changes;
mod checkpoint;
mod digest;
mod outcome;
mod quarantine;
mod read;
mod recent;
mod replay;
mod row;
pub(crate) mod snapshot_codec;

pub use changes::{HostChanges, HostWatch};
pub use digest::{Digest, RecordedDigest};
pub use quarantine::Quarantine;
pub use read::{DecodedChunk, LoadError, StartState, read};
pub use recent::ChangePage;
pub use replay::Replay;

use changes::ChangeTracker;
use checkpoint::Checkpoint;
use digest::{DigestCache, RecordedDigests};
use recent::RecentChanges;
use row::{audit_rows, row_of, usage_rows};

/// A replica's State, as of the newest published entry. Cheap to clone.
#[derive(Clone)]
pub struct Replica {
    state: watch::Receiver<Arc<State>>,
    changes: Arc<ChangeTracker>,
    recent: Arc<RecentChanges>,
    recorded_digest: watch::Receiver<Option<RecordedDigest>>,
}

impl Replica {
    /// The State now: a snapshot that does not change any more.
    pub fn state(&self) -> Arc<State> {
        self.state.borrow().clone()
    }

    /// Returns a receiver that is notified whenever State changes.
    pub fn watch(&self) -> watch::Receiver<Arc<State>> {
        self.state.clone()
    }

    /// Runs `work` once a State satisfies `is_ready`, and never if this replica stops before that.
    pub fn once<F: Future>(
        &self,
        is_ready: fn(&State) -> bool,
        work: F,
    ) -> impl Future<Output = F::Output> + use<F> {
        let mut states = self.watch();
        async move {
            if states.wait_for(|state| is_ready(state)).await.is_err() {
                std::future::pending::<()>().await;
            }
            work.await
        }
    }

    /// Runs `work` once the cluster has reached a version that this release serves. The version never falls.
    pub fn once_served<F: Future>(&self, work: F) -> impl Future<Output = F::Output> + use<F> {
        self.once(State::is_served, work)
    }

    /// Returns the changes after log index `after` and up to `upto`, limited to about `most` resources; `None` if they are no longer
    /// retained. `upto` must come from a State that was read earlier.
    pub fn changed(
        &self,
        after: u64,
        upto: u64,
        most: usize,
        is_wanted: impl Fn(&Urn) -> bool,
    ) -> Option<ChangePage> {
        self.recent.between(after, upto, most, is_wanted)
    }

    /// Returns this replica's digest at the last digest entry; `None` if there was none since it started.
    pub fn recorded_digest(&self) -> Option<RecordedDigest> {
        *self.recorded_digest.borrow()
    }

    /// Returns a watch that fires when the host object itself changes, which is far rarer than State changes.
    pub fn watch_host(&self, host: &str) -> HostWatch {
        self.changes.watch(host)
    }

    /// Returns a subscription to the changed objects of a host.
    pub fn host_changes(&self, host: &str) -> HostChanges {
        self.changes.subscribe(host)
    }
}

/// Applies committed entries; the [`ReplicatedStateMachine`] behind Raft.
pub struct Applier {
    state: State,
    publisher: watch::Sender<Arc<State>>,
    changes: Arc<ChangeTracker>,
    recent: Arc<RecentChanges>,
    projection: Arc<Projection>,
    resume: Option<Position>,
    /// Applied index the pending batch follows.
    after: Option<u64>,
    pending: Vec<Write>,
    pending_bytes: usize,
    position: Option<Position>,
    /// Digest of the objects in `state`.
    digest: Digest,
    digest_cache: DigestCache,
    recorded_digests: RecordedDigests,
    recorded_digest: watch::Sender<Option<RecordedDigest>>,
    quarantine: Quarantine,
}

/// A run of entries is handed to Postgres in pieces of about this size.
const CHUNK_BYTES: usize = 1 << 20;

impl Applier {
    /// Creates the applier from the content of Postgres, as parsed by [`read`].
    ///
    /// # Errors
    /// When a row cannot be read, or the rows differ from those that were written.
    pub fn new(
        loaded: LoadedRows<Vec<Result<DecodedChunk, LoadError>>>,
        projection: Arc<Projection>,
        quarantine: Quarantine,
    ) -> Result<(Applier, Replica), LoadError> {
        let StartState { state, digest, resume } = StartState::of(loaded)?;
        let after = resume.as_ref().map(Position::index);
        let (publisher, receiver) = watch::channel(Arc::new(state.clone()));
        let changes = Arc::new(ChangeTracker::default());
        let recent = Arc::new(RecentChanges::after(state.applied_index()));
        let recorded_digest = watch::Sender::new(None);
        let replica = Replica {
            state: receiver,
            changes: changes.clone(),
            recent: recent.clone(),
            recorded_digest: recorded_digest.subscribe(),
        };
        let applier = Applier {
            state,
            publisher,
            changes,
            recent,
            projection,
            resume,
            after,
            pending: Vec::new(),
            pending_bytes: 0,
            position: None,
            digest,
            digest_cache: DigestCache::default(),
            recorded_digests: RecordedDigests::default(),
            recorded_digest,
            quarantine,
        };
        Ok((applier, replica))
    }

    fn push(&mut self, write: Write, bytes: usize) {
        self.pending.push(write);
        self.pending_bytes += bytes;
    }

    fn record(&mut self, index: u64, envelope: &Envelope, applied: &ApplyResult) {
        for change in &applied.changes {
            if let Some(object) = change.after.as_deref().or(change.before.as_deref()) {
                self.changes.note(object);
            }
            // It may have passed to another host.
            let placement = change.after.as_ref().and_then(|after| after.placement());
            if let Some(before) = change.before.as_deref().filter(|before| before.placement() != placement) {
                self.changes.note(before);
            }
            // The other host of a migration must stop trusting a revoked key.
            if change.urn.kind() == Kind::Host {
                self.state.migrations_of(change.urn.name()).for_each(|(object, _)| self.changes.note(object));
            }
            self.recent.record(index, &change.urn);
            self.state.dependents_of(change).iter().for_each(|urn| self.recent.record(index, urn));
            self.state.volumes_affected_by_sku(change).for_each(|volume| self.changes.note(volume));
            self.state.instances_affected_by_backup(change).for_each(|instance| self.changes.note(instance));
            for (host, network) in self.state.hosts_to_notify(change) {
                self.changes.note_network(&host, &network);
            }
            if planted("change-dropped") && index.is_multiple_of(7) && change.before.is_some() {
                continue;
            }
            if let Some(before) = &change.before {
                self.digest = self.digest.without(self.digest_cache.of(before));
                let still_exists = change.after.as_ref().is_some_and(|after| after.uid == before.uid);
                if !still_exists && !planted("deletion-not-written") {
                    self.push(Write::DeleteResource(before.uid), 64);
                }
            }
            if let Some(after) = &change.after {
                let row = row_of(after);
                self.digest = self.digest.with(self.digest_cache.written(after, &row.body));
                let bytes = row.body.len();
                self.push(Write::PutResource(row), bytes);
            }
        }
        if let Some(recorded) = &applied.recorded
            && !planted("answer-not-written")
        {
            let answer = to_text(recorded);
            let bytes = answer.len();
            self.push(Write::PutAnswer { request_id: envelope.request_id, log_index: index, answer }, bytes);
        }
        if let Some(log_index) = applied.dropped_answers_to {
            self.push(Write::DropAnswersUpTo { log_index }, 16);
        }
        for row in usage_rows(index, applied).filter(|_| !planted("usage-not-written")) {
            let bytes = row.body.len();
            self.push(Write::Usage(row), bytes);
        }
        if !applied.repeated {
            for row in audit_rows(index, envelope, applied, &self.state) {
                let bytes = 256 + row.outcome.len();
                self.push(Write::Audit(row), bytes);
            }
        }
    }

    /// Records this replica's digest, and stops the replica if it differed from the majority's at an earlier digest entry.
    fn compare(&mut self, index: u64, command: &DigestCommand) -> io::Result<()> {
        if let Some(AgreedDigest { index: at, digest }) = &command.agreed
            && let Some(own) = self.recorded_digests.at(*at)
            && own.contradicts(digest)
        {
            return Err(self.quarantine.enter(format!(
                "at entry {at} its state digest was {own}, but the majority's was {digest}"
            )));
        }
        let recorded = RecordedDigest { index, digest: self.digest.with_core(self.state.core()) };
        self.recorded_digests.record(recorded);
        self.recorded_digest.send_replace(Some(recorded));
        Ok(())
    }

    /// Hands pending writes to the projection. Waits while its queue is full, which blocks only this replica.
    fn flush_to_projection(&mut self) -> io::Result<()> {
        let Some(position) = self.position.take() else { return Ok(()) };
        let index = position.index();
        let checkpoint = Checkpoint { position, core: self.state.core().clone(), digest: self.digest };
        let batch = Batch::new(self.after, checkpoint, std::mem::take(&mut self.pending));
        self.pending_bytes = 0;
        self.after = Some(index);
        // Blocks while its queue is full.
        self.projection.push(batch).map_err(|error| io::Error::other(error.to_string()))
    }
}

impl ReplicatedStateMachine for Applier {
    fn resume(&self) -> Option<Position> {
        self.resume.clone()
    }

    fn apply(&mut self, entry: CommittedEntry<'_>) -> io::Result<Response> {
        let response = match entry.payload {
            Payload::Blank | Payload::Membership(_) => {
                self.state.skip(entry.index);
                Response(None)
            }
            Payload::Proposal(bytes) => {
                let envelope = Envelope::decode(bytes).map_err(io::Error::other)?;
                let applied = self.state.apply(entry.index, &envelope);
                tracing::debug!(
                    request_id = %envelope.request_id,
                    index = entry.index,
                    accepted = applied.outcome.is_ok(),
                    repeated = applied.repeated,
                    "applied"
                );
                self.record(entry.index, &envelope, &applied);
                if applied.outcome.is_ok() {
                    match &envelope.command {
                        Command::Digest(command) => self.compare(entry.index, command)?,
                        Command::Upgrade(_) => {
                            self.changes.note_all_hosts();
                            self.state.core().version.check_known().map_err(io::Error::other)?;
                        }
                        _ => {}
                    }
                }
                Response(Some(Arc::new(applied.outcome)))
            }
        };
        self.position = Some(entry.position.clone());
        if self.pending_bytes > CHUNK_BYTES {
            self.flush_to_projection()?;
        }
        Ok(response)
    }

    fn freeze(&mut self) -> Box<dyn SnapshotView> {
        let flushed = self.projection.flushed();
        Box::new(snapshot_codec::FrozenState { state: self.state.clone(), digest: self.digest, flushed })
    }

    async fn install(&mut self, position: &Position, content: &mut (dyn io::Read + Send)) -> io::Result<()> {
        let (state, digest) = snapshot_codec::read_at(position, content)?;
        // A snapshot carries no history, so record an audit gap. Earlier entries are already in the audit trail.
        let first = self.after.map_or(0, |after| after + 1);
        let rows = FullState(Arc::new(snapshot_codec::StateRows(state.clone())));
        self.pending = vec![Write::Replace(rows), Write::AuditGap { first, last: position.index() }];
        self.state = state;
        self.digest = digest;
        // What this replica wrote before may not have been what the others did.
        self.digest_cache = DigestCache::default();
        self.position = Some(position.clone());
        self.flush_to_projection()?;
        let mut flushed = self.projection.flushed();
        // Flush to Postgres first: published state is never ahead of the state after a restart.
        if !planted("install-does-not-wait-for-postgres") {
            let durable = flushed.wait_for(|flushed| *flushed >= self.after).await.map(drop);
            durable.map_err(|_| io::Error::other("Postgres no longer accepts writes"))?;
        }
        self.recent.forget(position.index());
        self.publisher.send_replace(Arc::new(self.state.clone()));
        self.changes.notify_all(&self.state);
        Ok(())
    }

    fn batch_applied(&mut self) {
        self.publisher.send_replace(Arc::new(self.state.clone()));
        self.changes.publish();
        if let Err(error) = self.flush_to_projection() {
            // The projection has failed for good; main watches its health and ends the process.
            tracing::error!(%error, "failed to queue changes for Postgres");
        }
    }
}

/// This replica's clock. It enters the core with entries only.
pub fn now() -> Timestamp {
    #[cfg(test)]
    if let Some(now) = crate::raft::simulated::now() {
        return now;
    }
    let since_epoch = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH).unwrap_or_default();
    Timestamp::from_unix_ms(i64::try_from(since_epoch.as_millis()).unwrap_or(i64::MAX))
}

/// Generates an id for a request or an incarnation. Ids reach the model only through log entries.
pub(crate) fn mint() -> Uuid {
    #[cfg(test)]
    if let Some(minted) = crate::raft::simulated::mint() {
        return minted;
    }
    Uuid::now_v7()
}

/// Puts a command of the control plane itself into the log; see [`Node::propose`].
pub(crate) fn propose_as_system(
    node: &Node,
    command: Command,
) -> impl Future<Output = Result<Arc<Outcome>, ProposeError>> + Send + use<> {
    let envelope = Envelope {
        format: rempart_model::ENVELOPE_FORMAT,
        request_id: mint(),
        actor: "system".to_owned(),
        trace: None,
        address: None,
        time: now(),
        command,
    };
    node.propose(Proposal(envelope.encode().into()))
}

fn to_text<T: serde::Serialize>(value: &T) -> String {
    let text =
        json::written(value).unwrap_or_else(|error| unreachable!("stored types are plain data: {error}"));
    String::from_utf8(text).unwrap_or_else(|error| unreachable!("JSON is text: {error}"))
}
