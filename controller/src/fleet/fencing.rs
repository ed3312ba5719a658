//! The leader's requests to agents during a failover, and the time since it last heard from each host.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use rempart_model::State;
use rempart_proto::agent::v1::controller_message::Message as MessageToAgent;
use rempart_proto::agent::v1::{FencingReply, FencingRequest, Instance, Presence};
use tokio::sync::oneshot;
use tokio::time::{Instant, timeout};

use super::Fleet;

/// The state of this replica's exchanges about fencing.
#[derive(Default)]
pub(super) struct FencingExchanges {
    last_id: AtomicU64,
    /// The unanswered requests, by host and id.
    pending: Mutex<BTreeMap<(String, u64), oneshot::Sender<String>>>,
    last_heard: Mutex<BTreeMap<String, Instant>>,
}

impl FencingExchanges {
    pub(super) fn note_heard(&self, host: &str) {
        self.last_heard.lock().insert(host.to_owned(), Instant::now());
    }

    pub(super) fn deliver(&self, host: &str, reply: FencingReply) {
        if let Some(waiting) = self.pending.lock().remove(&(host.to_owned(), reply.id)) {
            // The request may have timed out.
            let _ = waiting.send(reply.failure);
        }
    }
}

impl Fleet {
    /// Returns the time of a host's last message to this replica.
    pub fn last_heard(&self, host: &str) -> Option<Instant> {
        self.inner.fencing.last_heard.lock().get(host).copied()
    }

    /// Sends a request to the agent of `host`, and returns its outcome; `None` without a reply in time.
    pub async fn request_fencing(
        &self,
        host: &str,
        request: FencingRequest,
        limit: Duration,
    ) -> Option<Result<(), String>> {
        let exchanges = &self.inner.fencing;
        let (id, (sender, reply)) = (exchanges.last_id.fetch_add(1, Ordering::Relaxed), oneshot::channel());
        {
            let mut pending = exchanges.pending.lock();
            pending.retain(|_, waiting| !waiting.is_closed());
            pending.insert((host.to_owned(), id), sender);
        }
        self.send_to_host(host, MessageToAgent::FencingRequest(FencingRequest { id, ..request }))
            .then_some(())?;
        let failure = timeout(limit, reply).await.ok()?.ok()?;
        Some(if failure.is_empty() { Ok(()) } else { Err(failure) })
    }
}

/// Returns the instances that have left a fenced host, as objects that it must remove.
pub(super) fn evicted<'a>(state: &'a State, host: &str) -> impl Iterator<Item = Instance> + use<'a> {
    state
        .fence_of(host)
        .into_iter()
        .flat_map(|fence| &fence.evicted)
        .map(|(uid, epoch)| eviction(*uid, *epoch))
}

/// Returns the order to remove the copy of an instance.
pub(super) fn eviction(uid: uuid::Uuid, epoch: u64) -> Instance {
    Instance {
        uid: uid.to_string(),
        generation: 1,
        epoch,
        presence: Presence::Absent.into(),
        ..Instance::default()
    }
}
