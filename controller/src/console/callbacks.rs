//! Pending callbacks from hosts, and their waiters.
//!
//! An id is a random UUID, valid once and only for the requested host, so another host that learned it could not answer instead. It
//! is removed when its waiter is dropped.

use std::collections::HashMap;
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::oneshot;
use uuid::Uuid;

/// The pending callbacks. Cheap to clone.
pub(super) struct PendingCallbacks<T>(Arc<Mutex<HashMap<Uuid, Waiter<T>>>>);

struct Waiter<T> {
    host: String,
    sender: oneshot::Sender<T>,
}

/// A pending callback from one host; dropping it cancels the wait.
pub(super) struct PendingCallback<T> {
    pub(super) id: Uuid,
    pub(super) receiver: oneshot::Receiver<T>,
    callbacks: PendingCallbacks<T>,
}

impl<T> PendingCallbacks<T> {
    /// Expects `host` to dial back.
    pub(super) fn expect(&self, host: &str) -> PendingCallback<T> {
        // Version 4: 122 bits from the system's generator.
        let id = Uuid::new_v4();
        let (sender, answer) = oneshot::channel();
        self.0.lock().insert(id, Waiter { host: host.to_owned(), sender });
        PendingCallback { id, receiver: answer, callbacks: self.clone() }
    }

    /// Delivers `what` from `host`. Returns false if no callback with this id is pending for that host.
    pub(super) fn deliver(&self, host: &str, id: &[u8], value: T) -> bool {
        let Ok(id) = Uuid::from_slice(id) else { return false };
        let mut all = self.0.lock();
        if all.get(&id).is_none_or(|waiting| waiting.host != host) {
            return false;
        }
        all.remove(&id).is_some_and(|waiting| waiting.sender.send(value).is_ok())
    }
}

impl<T> Drop for PendingCallback<T> {
    fn drop(&mut self) {
        self.callbacks.0.lock().remove(&self.id);
    }
}

impl<T> Clone for PendingCallbacks<T> {
    fn clone(&self) -> Self {
        PendingCallbacks(self.0.clone())
    }
}

impl<T> Default for PendingCallbacks<T> {
    fn default() -> Self {
        PendingCallbacks(Arc::default())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn callback_is_delivered_once_and_only_from_the_expected_host() {
        let callbacks = PendingCallbacks::default();
        let mut waiting = callbacks.expect("a");
        let id = *waiting.id.as_bytes();
        assert!(!callbacks.deliver("b", &id, 1), "another host");
        assert!(!callbacks.deliver("a", Uuid::new_v4().as_bytes(), 2), "another id");
        assert!(!callbacks.deliver("a", &id[..15], 3), "no id at all");
        assert!(callbacks.deliver("a", &id, 4));
        assert!(!callbacks.deliver("a", &id, 5), "used");
        assert_eq!((&mut waiting.receiver).await, Ok(4));
        let abandoned = callbacks.expect("a");
        let id = *abandoned.id.as_bytes();
        drop((waiting, abandoned));
        assert!(!callbacks.deliver("a", &id, 6), "the waiter has been dropped");
        assert!(callbacks.0.lock().is_empty());
    }
}
