//! Lets concurrent callers share one response that is newer than each of their requests.
//!
//! ```text
//!   the running round ── may have started before a request, so no caller joins it
//!   the next round    ── starts when that one ends; all callers until then share its response
//! ```
//!
//! A thousand concurrent reads cost two requests to the leader, and none gets a response that predates it.

use std::sync::Arc;

use futures_util::FutureExt as _;
use futures_util::future::{BoxFuture, Shared};
use parking_lot::Mutex;

type Round<T> = Shared<BoxFuture<'static, T>>;

/// Batches concurrent reads of one kind. A round runs only while a caller awaits it.
pub(super) struct SharedReads<T: Clone> {
    /// The round that has not started yet.
    next: Arc<Mutex<Option<Round<T>>>>,
    turn: Arc<tokio::sync::Mutex<()>>,
}

impl<T: Clone + Send + Sync + 'static> SharedReads<T> {
    pub(super) fn new() -> SharedReads<T> {
        SharedReads { next: Arc::default(), turn: Arc::default() }
    }

    /// Joins the next round, creating it if necessary. Never returns a round that has already started.
    pub(super) fn join(&self, round: impl FnOnce() -> BoxFuture<'static, T>) -> Round<T> {
        let mut next = self.next.lock();
        if let Some(next) = &*next {
            return next.clone();
        }
        let (slot, turn, round) = (self.next.clone(), self.turn.clone(), round());
        let next_round = async move {
            let _turn = turn.lock_owned().await;
            // From here on it is too late to join.
            slot.lock().take();
            round.await
        };
        next.insert(next_round.boxed().shared()).clone()
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicU64, Ordering};

    use tokio::sync::Semaphore;

    use super::*;

    /// Rounds that finish when the gate opens, and return their sequence number.
    struct GatedRounds {
        rounds: SharedReads<u64>,
        started: Arc<AtomicU64>,
        gate: Arc<Semaphore>,
    }

    impl GatedRounds {
        fn new() -> GatedRounds {
            GatedRounds {
                rounds: SharedReads::new(),
                started: Arc::default(),
                gate: Arc::new(Semaphore::new(0)),
            }
        }

        fn spawn_read(&self) -> tokio::task::JoinHandle<u64> {
            let (started, gate) = (self.started.clone(), self.gate.clone());
            let round = self.rounds.join(|| {
                async move {
                    let number = started.fetch_add(1, Ordering::SeqCst) + 1;
                    gate.acquire().await.unwrap().forget();
                    number
                }
                .boxed()
            });
            tokio::spawn(round)
        }

        async fn wait_started(&self, count: u64) {
            while self.started.load(Ordering::SeqCst) < count {
                tokio::task::yield_now().await;
            }
        }
    }

    #[tokio::test]
    async fn callers_never_join_a_started_round_and_share_the_next() {
        let counted = GatedRounds::new();
        let first = counted.spawn_read();
        counted.wait_started(1).await;
        let later: Vec<_> = (0..100).map(|_| counted.spawn_read()).collect();
        counted.gate.add_permits(1);
        assert_eq!(first.await.unwrap(), 1);
        counted.wait_started(2).await;
        let last = counted.spawn_read();
        counted.gate.add_permits(2);
        for answer in later {
            assert_eq!(
                answer.await.unwrap(),
                2,
                "one round serves all callers that arrived during the first"
            );
        }
        assert_eq!(last.await.unwrap(), 3);
    }

    #[tokio::test]
    async fn cancelled_caller_blocks_no_other() {
        let counted = GatedRounds::new();
        let first = counted.spawn_read();
        counted.wait_started(1).await;
        let second = counted.spawn_read();
        tokio::task::yield_now().await;
        first.abort();
        second.abort();
        let _ = (first.await, second.await);
        counted.gate.add_permits(1);
        assert!(counted.spawn_read().await.unwrap() >= 2);
    }
}
