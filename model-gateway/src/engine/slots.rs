//! Assigns the engine's slots, each of which works on one request and caches its last prompt.
//!
//! Requests queue here and not in the engine, so the gateway knows which slot to ask for the count of a cancelled request, and whose
//! prompt a slot has cached.

use parking_lot::Mutex;
use tokio::sync::{Semaphore, SemaphorePermit};

pub(super) struct Slots {
    count: u16,
    queue: Semaphore,
    /// The idle slots, least recently used first, each with the name of the key whose prompt it has cached.
    idle: Mutex<Vec<(u16, Option<String>)>>,
}

/// A slot that is reserved until it is dropped.
pub(crate) struct Slot<'a> {
    pub(super) id: u16,
    /// Whether the cached prompt is that of the same key. Reusing another key's would show in the response time.
    pub(super) has_own_cache: bool,
    key_name: String,
    slots: &'a Slots,
    _turn: SemaphorePermit<'a>,
}

impl Slots {
    pub(super) fn new(count: u16) -> Self {
        Self {
            count,
            queue: Semaphore::new(count.into()),
            idle: Mutex::new((0..count).map(|id| (id, None)).collect()),
        }
    }

    pub(super) fn are_idle(&self) -> bool {
        self.queue.available_permits() == usize::from(self.count)
    }

    pub(super) async fn reserve(&self, key_name: &str) -> Slot<'_> {
        let turn = self.queue.acquire().await.expect("the queue is never closed");
        let mut idle = self.idle.lock();
        let own = idle.iter().rposition(|(_, cached)| cached.as_deref() == Some(key_name));
        let (id, _) = idle.remove(own.unwrap_or(0));
        Slot { id, has_own_cache: own.is_some(), key_name: key_name.to_owned(), slots: self, _turn: turn }
    }
}

impl Drop for Slot<'_> {
    fn drop(&mut self) {
        let cached = self.has_own_cache.then(|| self.key_name.clone());
        self.slots.idle.lock().push((self.id, cached));
    }
}
