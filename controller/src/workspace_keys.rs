//! Keeps the workspace keys unwrapped in the memory of every controller, and lets the leader create, rotate and destroy them.
//!
//! Each key is unwrapped again every few minutes. An outage of its service changes nothing, so a controller needs that only once after
//! its start. A refusal removes the key.

mod custody;
mod services;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use rempart_api::Kind;
use rempart_model::{KeyDetail, Object};
use tokio::time::{Instant, sleep_until, timeout_at};
use uuid::Uuid;

pub(crate) use custody::Custodian;
pub(crate) use services::KeyServices;

/// The shortest time between two scans of the keys, however often the state changes.
const SCAN_INTERVAL: Duration = Duration::from_millis(250);

/// The circumstances of a pass over a key. If they change, the next one is due at once.
struct Circumstances {
    key: Arc<Object>,
    leads: bool,
}

impl Circumstances {
    /// Compares everything but the key's problem. A server whose errors keep changing could otherwise fill the log.
    fn are_still(&self, key: &Arc<Object>, leads: bool) -> bool {
        let relevant = |key: &Object| {
            let detail = key.key_detail().map(|detail| KeyDetail { problem: None, ..detail.clone() });
            (key.resource_version, detail)
        };
        self.leads == leads && (Arc::ptr_eq(&self.key, key) || relevant(&self.key) == relevant(key))
    }
}

impl Custodian {
    /// Runs until this controller stops.
    pub(crate) async fn run(self) {
        let mut running = FuturesUnordered::new();
        // The time is `None` while a pass is running.
        let mut passes: BTreeMap<Uuid, (Circumstances, Option<Instant>)> = BTreeMap::new();
        let mut usable = BTreeSet::new();
        let mut states = self.replica.watch();
        let mut leadership = self.node.leadership();
        loop {
            let state = states.borrow_and_update().clone();
            let now = Instant::now();
            passes.retain(|uid, _| state.by_uid(*uid).is_some());
            self.keyring.retain(|uid| passes.contains_key(&uid));
            // A restored cluster changes nothing until it resumes.
            let leads = self.node.is_leader() && state.read_only().is_none();
            for key in state.of_kind(Kind::WorkspaceKey) {
                let is_due = |(last, next): &(Circumstances, Option<Instant>)| {
                    next.is_some_and(|next| next <= now || !last.are_still(key, leads))
                };
                if passes.get(&key.uid).is_none_or(is_due) {
                    passes.insert(key.uid, (Circumstances { key: key.clone(), leads }, None));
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
            let next_pass = passes.values().filter_map(|(_, next)| *next).min();
            let mut schedule = |(uid, pause): (Uuid, Duration)| {
                passes.entry(uid).and_modify(|(_, next)| *next = Some(Instant::now() + pause));
            };
            tokio::select! {
                Some(finished) = running.next() => schedule(finished),
                () = sleep_until(next_pass.unwrap_or(now)), if next_pass.is_some() => {}
                Ok(()) = states.changed() => {}
                Ok(()) = leadership.changed() => {}
                else => return,
            }
            while let Ok(Some(finished)) = timeout_at(now + SCAN_INTERVAL, running.next()).await {
                schedule(finished);
            }
            sleep_until(now + SCAN_INTERVAL).await;
        }
    }
}
