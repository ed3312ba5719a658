//! The queue between the apply thread and the writer task.
//!
//! One side may block and the other must not: pushers wait on a condition variable, the writer on a notification.

use std::collections::VecDeque;

use parking_lot::{Condvar, Mutex};
use tokio::sync::{Notify, watch};
use tokio::time::{Instant, timeout_at};

use super::{Limits, Pressure, PushError};
use crate::store::Batch;

pub(super) struct Queue {
    limits: Limits,
    state: Mutex<State>,
    /// Wakes pushers when space is freed or the queue is closed.
    space_freed: Condvar,
    /// Wakes the writer when a batch is ready or the queue is closed.
    work: Notify,
    pressure: watch::Sender<Pressure>,
}

struct State {
    waiting: VecDeque<Batch>,
    /// Start of the linger period: the time at which `waiting` last became non-empty.
    since: Instant,
    waiting_bytes: usize,
    /// Total size of the batches that are waiting or being written.
    bytes: usize,
    /// Applied index of the last batch pushed.
    tail: Option<u64>,
    phase: Phase,
}

#[derive(PartialEq, Eq)]
enum Phase {
    Open,
    /// No more pushes; queued batches are still written.
    Closed,
    /// Nothing is written any more.
    Ended,
}

impl Queue {
    pub(super) fn new(applied: Option<u64>, limits: Limits) -> Queue {
        Queue {
            limits,
            state: Mutex::new(State {
                waiting: VecDeque::new(),
                since: Instant::now(),
                waiting_bytes: 0,
                bytes: 0,
                tail: applied,
                phase: Phase::Open,
            }),
            space_freed: Condvar::new(),
            work: Notify::new(),
            pressure: watch::channel(Pressure::Low).0,
        }
    }

    pub(super) fn push(&self, batch: Batch) -> Result<(), PushError> {
        let mut state = self.state.lock();
        self.space_freed.wait_while(&mut state, |state| {
            state.phase == Phase::Open && state.bytes >= self.limits.full_bytes
        });
        if state.phase != Phase::Open {
            return Err(PushError::Ended);
        }
        if batch.after() != state.tail {
            return Err(PushError::Gap { expected: state.tail, actual: batch.after() });
        }
        state.tail = Some(batch.applied_index());
        state.bytes += batch.bytes();
        let was_enough = state.is_enough(&self.limits);
        if state.waiting.is_empty() {
            state.since = Instant::now();
            self.work.notify_one();
        }
        state.waiting_bytes += batch.bytes();
        state.waiting.push_back(batch);
        if !was_enough && state.is_enough(&self.limits) {
            self.work.notify_one();
        }
        self.publish_pressure(&state);
        Ok(())
    }

    /// Returns the next batches, merged up to the transaction size, once they fill a transaction or the linger period has passed.
    /// Returns `None` once the queue has ended, or is closed and empty. The bytes stay counted until [`Queue::written`].
    /// Cancel-safe.
    pub(super) async fn next(&self) -> Option<Batch> {
        loop {
            let due = {
                let mut state = self.state.lock();
                if state.phase == Phase::Ended {
                    return None;
                }
                let due = (!state.waiting.is_empty()).then(|| state.since + self.limits.linger);
                let now = state.phase == Phase::Closed || state.is_enough(&self.limits);
                if now || due.is_some_and(|due| due <= Instant::now()) {
                    return state.take(self.limits.transaction_bytes);
                }
                due
            };
            // `Notify` stores a notification that arrives between the check and the wait.
            match due {
                Some(due) => drop(timeout_at(due, self.work.notified()).await),
                None => self.work.notified().await,
            }
        }
    }

    /// Resolves when the queue is closed. Cancel-safe; must not be awaited concurrently with [`Queue::next`].
    pub(super) async fn closed(&self) {
        while self.state.lock().phase == Phase::Open {
            self.work.notified().await;
        }
    }

    pub(super) fn written(&self, bytes: usize) {
        let mut state = self.state.lock();
        state.bytes -= bytes;
        self.publish_pressure(&state);
        self.space_freed.notify_all();
    }

    /// Rejects further pushes.
    pub(super) fn close(&self) {
        let mut state = self.state.lock();
        if state.phase == Phase::Open {
            state.phase = Phase::Closed;
        }
        self.space_freed.notify_all();
        self.work.notify_one();
    }

    /// Rejects further pushes and stops all writes.
    pub(super) fn end(&self) {
        self.state.lock().phase = Phase::Ended;
        self.space_freed.notify_all();
        self.work.notify_one();
    }

    pub(super) fn bytes(&self) -> usize {
        self.state.lock().bytes
    }

    pub(super) fn pressure(&self) -> watch::Receiver<Pressure> {
        self.pressure.subscribe()
    }

    fn publish_pressure(&self, state: &State) {
        let now = match state.bytes {
            bytes if bytes >= self.limits.hard_bytes => Pressure::Hard,
            bytes if bytes >= self.limits.soft_bytes => Pressure::Soft,
            _ => Pressure::Low,
        };
        self.pressure.send_if_modified(|pressure| std::mem::replace(pressure, now) != now);
    }
}

impl State {
    /// Returns whether the waiting batches fill a transaction.
    fn is_enough(&self, limits: &Limits) -> bool {
        self.waiting_bytes >= limits.transaction_bytes
    }

    fn take(&mut self, transaction_bytes: usize) -> Option<Batch> {
        let mut merged = self.waiting.pop_front()?;
        while let Some(next) = self.waiting.front()
            && merged.bytes() + next.bytes() <= transaction_bytes
            && let Some(next) = self.waiting.pop_front()
        {
            merged.append(next);
        }
        self.waiting_bytes -= merged.bytes();
        Some(merged)
    }
}
