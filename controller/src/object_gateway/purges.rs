//! Limits the purges of single buckets that this controller runs. Each occupies a thread of the admin API until its last object is
//! gone, and revocations need those threads too.

use std::collections::BTreeSet;

use tokio::sync::watch;
use uuid::Uuid;

const MAX_PURGES: usize = 4;

/// The accounts that have a purge in progress.
#[derive(Default)]
pub(crate) struct Purges(watch::Sender<BTreeSet<Uuid>>);

/// The right to purge one bucket of an account, until it is dropped.
pub(crate) struct PurgeTurn {
    running: watch::Sender<BTreeSet<Uuid>>,
    account: Uuid,
}

impl Purges {
    /// Waits until the account has no other purge, and not too many accounts have one.
    pub(crate) async fn take_turn(&self, account: Uuid) -> PurgeTurn {
        let mut changes = self.0.subscribe();
        while !self.0.send_if_modified(|running| running.len() < MAX_PURGES && running.insert(account)) {
            // The sender outlives this call.
            let _ = changes.changed().await;
        }
        PurgeTurn { running: self.0.clone(), account }
    }
}

impl Drop for PurgeTurn {
    fn drop(&mut self) {
        self.running.send_if_modified(|running| running.remove(&self.account));
    }
}

#[test]
fn purge_waits_for_its_own_account_and_for_a_free_turn() {
    use futures_util::FutureExt as _;

    let purges = Purges::default();
    let take = |account| purges.take_turn(Uuid::from_u128(account));
    let mut turns = vec![take(0).now_or_never().unwrap()];
    assert!(take(0).now_or_never().is_none());
    turns.extend((1..4).map(|account| take(account).now_or_never().unwrap()));
    let mut waiting = Box::pin(take(4));
    assert!(waiting.as_mut().now_or_never().is_none());
    turns.pop();
    assert!(waiting.now_or_never().is_some());
}
