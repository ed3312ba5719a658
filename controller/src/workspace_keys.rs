//! Keeps the workspace keys unwrapped in the memory of every controller, and lets the leader create, rotate and destroy them.
//!
//! Each key is unwrapped again every few minutes. An outage of its service changes nothing, so a controller needs that only once after
//! its start. A refusal removes the key.

mod custody;
mod services;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use rempart_api::Kind;
use rempart_model::KeyDetail;
use tokio::time::{Instant, sleep_until};
use uuid::Uuid;

pub(crate) use custody::Custodian;
pub(crate) use services::KeyServices;

const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// The circumstances of a pass over a key. If they change, the next one is due at once.
#[derive(PartialEq, Eq)]
struct Circumstances {
    resource_version: u64,
    /// The key's state without its problem. A server whose errors keep changing could otherwise fill the log.
    detail: Option<KeyDetail>,
    leads: bool,
}

impl Custodian {
    /// Runs until this controller stops.
    pub(crate) async fn run(self) {
        let mut running = FuturesUnordered::new();
        // The time is `None` while a pass is running.
        let mut passes: BTreeMap<Uuid, (Circumstances, Option<Instant>)> = BTreeMap::new();
        let mut usable = BTreeSet::new();
        loop {
            let (state, now) = (self.replica.state(), Instant::now());
            passes.retain(|uid, _| state.by_uid(*uid).is_some());
            self.keyring.retain(|uid| passes.contains_key(&uid));
            // A restored cluster changes nothing until it resumes.
            let leads = self.node.is_leader() && state.read_only().is_none();
            for key in state.of_kind(Kind::WorkspaceKey) {
                let detail = key.key_detail().map(|detail| KeyDetail { problem: None, ..detail.clone() });
                let present = Circumstances { resource_version: key.resource_version, detail, leads };
                let is_due = |(last, next): &(Circumstances, Option<Instant>)| {
                    next.is_some_and(|next| next <= now || *last != present)
                };
                if passes.get(&key.uid).is_none_or(is_due) {
                    passes.insert(key.uid, (present, None));
                    let (this, key) = (&self, key.clone());
                    running.push(async move { (key.uid, Box::pin(this.pass(&key, leads)).await) });
                }
            }
            let usable_now =
                BTreeSet::from_iter(passes.keys().copied().filter(|uid| state.is_key_usable(*uid)));
            if std::mem::replace(&mut usable, usable_now) != usable {
                self.keyring.announce();
            }
            drop(state);
            loop {
                tokio::select! {
                    Some((uid, pause)) = running.next() => {
                        passes.entry(uid).and_modify(|(_, next)| *next = Some(Instant::now() + pause));
                    }
                    () = sleep_until(now + POLL_INTERVAL) => break,
                }
            }
        }
    }
}
