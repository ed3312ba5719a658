//! A pool of blocking threads that execute steps. It grows only while steps are queued.
//!
//! ```text
//!   steps ──> waiting ──> a worker, one after the other ──> ended
//!                │            ^
//!                └────────────┘ another worker once they have waited for a moment, up to the limit
//! ```
//!
//! Many steps take less time than waking a thread, others take minutes, and the duration is not known in advance. So one worker
//! starts, and another joins for each [`MOMENT`] that steps have waited, up to the limit.

use crate::desired::Object;
use crate::execute::{ActionError, Executor};
use crate::plan::{Action, Claim};
use parking_lot::Mutex;
use std::any::Any;
use std::collections::{BTreeSet, VecDeque};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::{Notify, mpsc};
use uuid::Uuid;

#[cfg(test)]
mod tests;

/// Queueing delay after which another worker is added.
const MOMENT: Duration = Duration::from_millis(1);

/// An object's actions, and the request that caused them.
pub(super) struct ObjectSteps {
    pub(super) object: Object,
    pub(super) request_id: Option<Uuid>,
    pub(super) actions: Vec<Action>,
}

/// Steps that run in order: those of one object, or those of an instance's volumes followed by its own.
pub(super) struct StepSequence {
    /// Resources held exclusively while the sequence runs.
    pub(super) claims: BTreeSet<Claim>,
    pub(super) steps: Vec<ObjectSteps>,
}

/// The outcome of a sequence.
pub(super) struct SequenceOutcome {
    pub(super) claims: BTreeSet<Claim>,
    /// The outcome per object; `None` for objects skipped after a failure.
    pub(super) outcomes: Vec<(Object, Option<Result<(), ActionError>>)>,
}

/// A pool. Dropping it lets running sequences finish and discards the waiting ones.
pub(super) struct WorkerPool(Arc<Inner>);

struct Inner {
    executor: Executor,
    /// Maximum number of workers.
    max_workers: usize,
    work: Mutex<WorkQueue>,
    ended: mpsc::UnboundedSender<SequenceOutcome>,
    /// Notified when the last worker exits.
    done: Notify,
}

#[derive(Default)]
struct WorkQueue {
    waiting: VecDeque<StepSequence>,
    at_work: usize,
    /// Whether a task is watching the queue in order to add workers.
    is_watched: bool,
}

impl WorkerPool {
    /// Creates a pool that runs at most `most` sequences concurrently, and sends each outcome to `ended`.
    pub(super) fn new(
        executor: Executor,
        most: usize,
        ended: mpsc::UnboundedSender<SequenceOutcome>,
    ) -> Self {
        let (work, done) = (Mutex::default(), Notify::new());
        Self(Arc::new(Inner { executor, max_workers: most, work, ended, done }))
    }

    /// Queues a sequence. Returns at once.
    pub(super) fn submit(&self, sequence: StepSequence) {
        let mut work = self.0.work.lock();
        work.waiting.push_back(sequence);
        if work.at_work == 0 {
            self.0.spawn_worker(&mut work);
        } else if !work.is_watched && work.at_work < self.0.max_workers {
            work.is_watched = true;
            tokio::spawn(self.0.clone().watch());
        }
    }

    /// Discards queued sequences, and waits for the running ones to end.
    pub(super) async fn drain(&self) {
        self.0.work.lock().waiting.clear();
        while self.0.work.lock().at_work > 0 {
            self.0.done.notified().await;
        }
    }
}

impl Drop for WorkerPool {
    fn drop(&mut self) {
        self.0.work.lock().waiting.clear();
    }
}

impl Inner {
    fn spawn_worker(self: &Arc<Self>, work: &mut WorkQueue) {
        work.at_work += 1;
        let inner = self.clone();
        tokio::task::spawn_blocking(move || inner.work());
    }

    /// Adds a worker for each [`MOMENT`] that the queue stays non-empty.
    async fn watch(self: Arc<Self>) {
        loop {
            tokio::time::sleep(MOMENT).await;
            let mut work = self.work.lock();
            if work.waiting.is_empty() || work.at_work == self.max_workers {
                work.is_watched = false;
                return;
            }
            self.spawn_worker(&mut work);
        }
    }

    /// Runs sequences until the queue is empty.
    fn work(&self) {
        while let Some(StepSequence { claims, steps }) = self.next() {
            let last = steps.last().map(|steps| steps.object);
            let outcomes = catch_unwind(AssertUnwindSafe(|| run_sequence(&self.executor, steps)));
            let outcomes = outcomes.unwrap_or_else(|panic| {
                let failed = Some(Err(ActionError::Panicked(panic_message(panic.as_ref()))));
                last.map(|object| (object, failed)).into_iter().collect()
            });
            // The receiver is gone if the core has stopped.
            let _ = self.ended.send(SequenceOutcome { claims, outcomes });
        }
    }

    /// Returns the next sequence, or `None` if the worker should exit.
    fn next(&self) -> Option<StepSequence> {
        let mut work = self.work.lock();
        let next = work.waiting.pop_front();
        if next.is_none() {
            work.at_work -= 1;
            if work.at_work == 0 {
                self.done.notify_one();
            }
        }
        next
    }
}

fn panic_message(panic: &(dyn Any + Send)) -> String {
    let message = panic.downcast_ref::<String>().map(String::as_str);
    message.or_else(|| panic.downcast_ref::<&str>().copied()).unwrap_or("no panic message").to_owned()
}

/// Runs each object's steps in turn, stopping at the first failure.
fn run_sequence(
    executor: &Executor,
    steps: Vec<ObjectSteps>,
) -> Vec<(Object, Option<Result<(), ActionError>>)> {
    let mut failed = false;
    let take = |ObjectSteps { object, request_id, actions }| {
        if failed {
            return (object, None);
        }
        let span = tracing::info_span!("steps", %object, request_id = tracing::field::Empty);
        if let Some(request_id) = request_id {
            span.record("request_id", tracing::field::display(request_id));
        }
        let outcome = span.in_scope(|| run_steps(executor, &actions));
        failed = outcome.is_err();
        (object, Some(outcome))
    };
    steps.into_iter().map(take).collect()
}

/// Runs actions in order, stopping at the first failure.
fn run_steps(executor: &Executor, actions: &[Action]) -> Result<(), ActionError> {
    for action in actions {
        let start = Instant::now();
        let outcome = executor.run(action);
        tracing::info!(
            action = action.name(),
            ms = start.elapsed().as_millis(),
            ok = outcome.is_ok(),
            "step"
        );
        let result = if outcome.is_ok() { "ok" } else { "failed" };
        metrics::counter!("rempart_agent_steps_total", "step" => action.name(), "outcome" => result)
            .increment(1);
        metrics::histogram!("rempart_agent_step_seconds", "step" => action.name())
            .record(start.elapsed().as_secs_f64());
        outcome?;
    }
    Ok(())
}
