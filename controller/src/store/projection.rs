//! Write-behind queue that writes the output of `apply` to Postgres asynchronously, in order, and bounded in bytes.
//!
//! ```text
//!                 connection broke, server away, disk full
//!        Working ────────────────────────────────────────> Degraded ──┐ back-off,
//!         ^  │   <──────────────────────────────────────────   ^      │ same batch
//!         │  │                  it worked again                └──────┘ again
//!         │  │ stop()                                          │
//!       start └──────────> Stopped                             │ the database was replaced,
//!                                                              v or rejects a batch
//!                                                            Failed: the process must exit
//! ```
//!
//! Invariants:
//!
//! - Batches reach the database in push order, exactly once; consecutive batches may share a transaction.
//! - `flushed` is monotonic, and never ahead of the durable state.
//! - A batch counts towards the queue's bytes until it is durable. So memory is bounded by [`Limits::full_bytes`] plus one batch,
//!   regardless of Postgres.
//! - Transient errors are always retried, and all others are fatal. Nothing is skipped or "repaired".

mod queue;
#[cfg(test)]
mod tests;

use std::sync::Arc;
use std::time::Duration;

use backon::{ExponentialBuilder, Retryable as _};
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep, timeout};

use rempart_model::planted;

use super::{Batch, Store, StoreError, embedded};
use queue::Queue;

/// Limits of the queue for Postgres, measured in [`Batch::bytes`].
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// Queue size at which proposals should slow down.
    pub soft_bytes: usize,
    /// Queue size at which proposals should be refused (503).
    pub hard_bytes: usize,
    /// Queue size at which [`Projection::push`] blocks. Above `hard_bytes`, so that a leader that refuses proposals can still apply
    /// those it accepted earlier. A follower, which receives no proposals, simply applies later.
    pub full_bytes: usize,
    /// Consecutive batches share a transaction up to this size. A single larger one goes alone.
    pub transaction_bytes: usize,
    /// Time a batch waits for others to share its transaction, unless the transaction is full. Only log purging waits for Postgres,
    /// while each transaction costs an fsync and rewrites the mark's row. A new resource has usually settled within this time, and
    /// is written once.
    pub linger: Duration,
}

impl Default for Limits {
    fn default() -> Limits {
        const MIB: usize = 1024 * 1024;
        Limits {
            soft_bytes: 16 * MIB,
            hard_bytes: 48 * MIB,
            full_bytes: 64 * MIB,
            transaction_bytes: 4 * MIB,
            linger: Duration::from_millis(500),
        }
    }
}

/// Backpressure signal for proposers, derived from the queue size.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Pressure {
    /// Below the soft limit: propose normally.
    Low,
    /// Above the soft limit: propose more slowly.
    Soft,
    /// Above the hard limit: refuse with 503 until it falls.
    Hard,
}

/// Health of the projection.
#[derive(Clone, Debug)]
pub enum Health {
    /// Postgres accepts writes.
    Working,
    /// Postgres is unreachable or temporarily rejects writes; the projection keeps retrying and has lost nothing.
    Degraded {
        /// Start of the outage.
        since: Instant,
        /// The latest error.
        why: String,
    },
    /// The projection failed permanently: this process must exit, and restart from the state in Postgres.
    Failed {
        /// The fatal error.
        why: String,
    },
    /// Stopped on request.
    Stopped,
}

/// Failure to queue a batch.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum PushError {
    /// The projection stopped or failed; see [`Projection::health`] for the details.
    #[error("the projection to Postgres has ended; this process must not apply any more entries")]
    Ended,
    /// The batch does not follow the one before: a bug in the caller.
    #[error(
        "a batch that follows {actual:?} was pushed after one that ends at {expected:?}; batches must be contiguous"
    )]
    Gap {
        /// The applied index of the previous batch.
        expected: Option<u64>,
        /// The index that this batch follows.
        actual: Option<u64>,
    },
}

/// Failure of [`Projection::stop`] to flush the queue. No data is lost: the log still has it.
#[derive(Debug, thiserror::Error)]
pub enum StopError {
    /// Postgres did not accept the remaining batches in time.
    #[error(
        "{queued_bytes} bytes were not written to Postgres in time; they are replayed from the log at the next start"
    )]
    TooSlow {
        /// Bytes left unwritten.
        queued_bytes: usize,
    },
    /// The projection failed, before or during the final flush.
    #[error(transparent)]
    Failed(#[from] StoreError),
    /// The writing task panicked: a bug.
    #[error("the Postgres writer task panicked; no data is lost, please report this bug")]
    Panicked,
}

/// Durable storage for batches: a database, or its simulation. It gives the guarantees of [`Store::commit`]: each batch is atomic,
/// applies only on top of the index it follows, and is durable once the call returns.
pub(crate) trait BatchStore: Send + Sync + 'static {
    /// See [`Store::commit`].
    fn commit(&self, batch: &Batch) -> impl Future<Output = Result<(), StoreError>> + Send;
    /// See [`Store::applied_index`].
    fn applied_index(&self) -> impl Future<Output = Result<Option<u64>, StoreError>> + Send;
    /// See [`Store::ready`].
    fn ready(&self) -> impl Future<Output = Result<(), StoreError>> + Send {
        std::future::ready(Ok(()))
    }
    /// Returns whether the database is open.
    fn is_ready(&self) -> bool {
        true
    }
    /// See [`Store::server`].
    fn server(&self) -> Option<watch::Receiver<embedded::Status>>;
    /// Builds the error for a database at an unexpected applied index.
    fn out_of_step(&self, expected: Option<u64>, actual: Option<u64>) -> StoreError;
}

impl BatchStore for Store {
    async fn commit(&self, batch: &Batch) -> Result<(), StoreError> {
        Store::commit(self, batch).await
    }

    async fn applied_index(&self) -> Result<Option<u64>, StoreError> {
        Store::applied_index(self).await
    }

    async fn ready(&self) -> Result<(), StoreError> {
        Store::ready(self).await
    }

    fn is_ready(&self) -> bool {
        self.opened().is_ok()
    }

    fn server(&self) -> Option<watch::Receiver<embedded::Status>> {
        Store::server(self)
    }

    fn out_of_step(&self, expected: Option<u64>, actual: Option<u64>) -> StoreError {
        Store::out_of_step(self, expected, actual)
    }
}

/// The pipelined writer of one store. Share it behind an `Arc`.
///
/// Dropping it ends it without flushing, which loses nothing but time at the next start.
pub struct Projection {
    queue: Arc<Queue>,
    flushed: watch::Receiver<Option<u64>>,
    health: watch::Receiver<Health>,
    task: Mutex<Option<JoinHandle<Result<(), StoreError>>>>,
}

/// Interval at which an idle projection checks that Postgres is reachable and at the expected index.
const IDLE_PROBE_INTERVAL: Duration = Duration::from_secs(5);
const RETRIES: ExponentialBuilder = ExponentialBuilder::new()
    .with_min_delay(Duration::from_millis(20))
    .with_max_delay(Duration::from_secs(1))
    .without_max_times();

impl Projection {
    /// Starts writing to `store`, opening it first if necessary; pushed batches wait meanwhile. `applied` is the store's applied
    /// index (that of [`LoadedRows::mark`](super::Loaded::mark)). Must be called within a Tokio runtime.
    #[must_use]
    pub fn start(store: Arc<Store>, applied: Option<u64>, limits: Limits) -> Projection {
        Projection::start_with(store, applied, limits)
    }

    /// Starts a projection like [`Projection::start`], for any [`BatchStore`].
    pub(crate) fn start_with<K: BatchStore>(
        store: Arc<K>,
        applied: Option<u64>,
        limits: Limits,
    ) -> Projection {
        let queue = Arc::new(Queue::new(applied, limits));
        let (flushed_sender, flushed) = watch::channel(applied);
        let health = match store.is_ready() {
            true => Health::Working,
            false => Health::Degraded { since: Instant::now(), why: StoreError::NotOpen.to_string() },
        };
        let (health_sender, health) = watch::channel(health);
        let writer =
            Writer { store, queue: Arc::clone(&queue), flushed: flushed_sender, health: health_sender };
        let task = Mutex::new(Some(tokio::spawn(writer.run())));
        Projection { queue, flushed, health, task }
    }

    /// Queues the effects of one entry. If [`Limits::full_bytes`] are queued, blocks the calling thread until some are written, so
    /// call it from the apply thread, not from an async task.
    ///
    /// # Errors
    /// If the projection has ended, or the batch does not follow the previous one.
    pub fn push(&self, batch: Batch) -> Result<(), PushError> {
        self.queue.push(batch)
    }

    /// Subscribes to the applied index that is durable in Postgres (`None` if there is none yet). The log may be purged up to it.
    #[must_use]
    pub fn flushed(&self) -> watch::Receiver<Option<u64>> {
        self.flushed.clone()
    }

    /// Subscribes to the backpressure signal for proposers.
    #[must_use]
    pub fn pressure(&self) -> watch::Receiver<Pressure> {
        self.queue.pressure()
    }

    /// Returns the bytes queued or being written.
    #[must_use]
    pub fn queued_bytes(&self) -> usize {
        self.queue.bytes()
    }

    /// Subscribes to the projection's health. The process's main task watches this for [`Health::Failed`].
    #[must_use]
    pub fn health(&self) -> watch::Receiver<Health> {
        self.health.clone()
    }

    /// Aborts the projection without flushing. Callers blocked in [`Projection::push`] or waiting for a flush are woken immediately.
    pub fn abort(&self) {
        self.queue.end();
        if let Some(task) = self.task.lock().take() {
            task.abort();
        }
    }

    /// Stops accepting batches, flushes the queue and ends, giving up after `patience`.
    ///
    /// # Errors
    /// If the queue could not be flushed completely.
    pub async fn stop(&self, time_limit: Duration) -> Result<(), StopError> {
        self.queue.close();
        let task = self.task.lock().take();
        let Some(mut task) = task else { return Ok(()) };
        match timeout(time_limit, &mut task).await {
            Ok(Ok(outcome)) => outcome.map_err(StopError::Failed),
            Ok(Err(_)) => Err(StopError::Panicked),
            Err(_) => {
                task.abort();
                Err(StopError::TooSlow { queued_bytes: self.queue.bytes() })
            }
        }
    }
}

impl Drop for Projection {
    fn drop(&mut self) {
        self.queue.end();
        if let Some(task) = self.task.get_mut().take() {
            task.abort();
        }
    }
}

/// The task behind a projection.
struct Writer<K> {
    store: Arc<K>,
    queue: Arc<Queue>,
    flushed: watch::Sender<Option<u64>>,
    health: watch::Sender<Health>,
}

impl<K> Drop for Writer<K> {
    /// Unblocks all callers of `push`, however the task ends (including a panic or a runtime shutdown).
    fn drop(&mut self) {
        self.queue.end();
    }
}

impl<K: BatchStore> Writer<K> {
    async fn run(self) -> Result<(), StoreError> {
        let outcome = self.write_all().await;
        // End the queue first, so that an observer of `Failed` also sees pushes refused.
        self.queue.end();
        self.health.send_replace(match &outcome {
            Ok(()) => Health::Stopped,
            Err(error) => {
                tracing::error!(%error, "the projection to Postgres failed; this process must exit");
                Health::Failed { why: error.to_string() }
            }
        });
        outcome
    }

    async fn write_all(&self) -> Result<(), StoreError> {
        if !self.store.is_ready() {
            tokio::select! {
                biased;
                opened = self.open() => opened?,
                // The queued batches are in the log, and are replayed at the next start.
                () = self.queue.closed() => return Ok(()),
            }
        }
        let mut server = self.store.server();
        loop {
            let server_changed = async {
                let changed = match &mut server {
                    Some(status) => status.changed().await.is_ok(),
                    None => false,
                };
                if !changed {
                    std::future::pending().await
                }
            };
            tokio::select! {
                biased;
                batch = self.queue.next() => match batch {
                    Some(batch) => self.write(&batch).await?,
                    None => return Ok(()),
                },
                () = server_changed => self.probe().await?,
                () = sleep(IDLE_PROBE_INTERVAL) => self.probe().await?,
            }
        }
    }

    async fn open(&self) -> Result<(), StoreError> {
        self.with_retries(|| self.store.ready()).await
    }

    async fn write(&self, batch: &Batch) -> Result<(), StoreError> {
        if planted("flushed-before-the-commit") {
            self.flushed.send_replace(Some(batch.applied_index()));
        }
        self.with_retries(|| self.store.commit(batch)).await?;
        self.flushed.send_replace(Some(batch.applied_index()));
        self.queue.written(batch.bytes());
        Ok(())
    }

    /// Checks an idle database, so that a replica notices the loss of its Postgres before it has something to write.
    async fn probe(&self) -> Result<(), StoreError> {
        let actual = self.with_retries(|| self.store.applied_index()).await?;
        let expected = *self.flushed.borrow();
        if actual == expected { Ok(()) } else { Err(self.store.out_of_step(expected, actual)) }
    }

    /// Repeats `work` after every transient error, and reports the database as degraded meanwhile.
    async fn with_retries<T, F: Future<Output = Result<T, StoreError>>>(
        &self,
        work: impl FnMut() -> F,
    ) -> Result<T, StoreError> {
        let retried = work.retry(RETRIES).when(StoreError::is_transient);
        let result = retried.notify(|error, _| self.mark_degraded(error)).await?;
        self.mark_working();
        Ok(result)
    }

    fn mark_working(&self) {
        let was = self.health.send_if_modified(|health| {
            let degraded = matches!(health, Health::Degraded { .. });
            if degraded {
                *health = Health::Working;
            }
            degraded
        });
        if was {
            tracing::info!("Postgres is accepting writes again");
        }
    }

    fn mark_degraded(&self, error: &StoreError) {
        let new_why = error.to_string();
        self.health.send_if_modified(|health| match health {
            Health::Degraded { why, .. } if *why == new_why => false,
            Health::Degraded { why, .. } => {
                *why = new_why;
                true
            }
            _ => {
                tracing::warn!(%error, "Postgres is unavailable; queueing applied changes");
                *health = Health::Degraded { since: Instant::now(), why: new_why };
                true
            }
        });
    }
}
