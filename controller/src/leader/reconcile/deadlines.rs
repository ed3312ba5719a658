//! Detects steps that exceed their deadline.
//!
//! The leader measures on its monotonic clock, from when it first saw an object in its current step ([`current_step`]) during
//! its leadership. So a clock jump expires nothing, and a new leader restarts all deadlines. An expiry is logged with the observed
//! state, and takes effect only if that still holds when it is applied.

use std::collections::BTreeMap;
use std::time::Duration;

use rempart_model::{
    Audience, Command, CurrentStep, ExpireCommand, ExpiredObject, Object, State, current_step, overdue,
};
use tokio::time::Instant;
use uuid::Uuid;

use super::PAUSE;
use crate::raft::Node;
use crate::replica::{Replica, propose_as_system};

/// Minimum pause between scans. The shortest deadline is minutes; a scan's cost depends only on the objects in flight.
const MIN_PAUSE: Duration = Duration::from_secs(1);
/// A slow scan is followed by a pause this many times as long.
const PAUSE_PER_WORK: u32 = 50;
/// Maximum number of objects per log entry.
const MAX_PER_ENTRY: usize = 256;

/// Marks overdue objects in the log.
pub(super) async fn run(node: &Node, replica: &Replica, percent: u64) {
    let mut watch = DeadlineTracker::new(percent);
    loop {
        let started_at = Instant::now();
        let expired = watch.scan(&replica.state(), started_at);
        let pause = MIN_PAUSE.max(started_at.elapsed() * PAUSE_PER_WORK);
        for objects in expired.chunks(MAX_PER_ENTRY) {
            for expired in objects {
                tracing::warn!(uid = %expired.uid, step = expired.step.info().name, after_s = expired.after_s, "overdue");
            }
            let command = Command::Expire(ExpireCommand { objects: objects.to_vec() });
            if let Err(error) = propose_as_system(node, command).await {
                // The next scan finds them again.
                tracing::warn!(%error, "failed to record overdue resources");
                tokio::time::sleep(PAUSE).await;
                break;
            }
        }
        tokio::time::sleep(pause).await;
    }
}

/// An object that was seen in a step.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct TrackedStep {
    current: CurrentStep,
    resource_version: u64,
    host_generation: u64,
    /// When this was first seen, by this replica since it leads.
    first_seen: Instant,
}

/// The objects in flight, and the time this leader first saw each in its step.
struct DeadlineTracker {
    limits: Audience,
    tracked: BTreeMap<Uuid, TrackedStep>,
}

impl DeadlineTracker {
    fn new(percent: u64) -> DeadlineTracker {
        DeadlineTracker {
            limits: Audience { operator: true, deadline_percent: percent },
            tracked: BTreeMap::new(),
        }
    }

    /// Returns the objects in `state` that are overdue and not yet marked.
    fn scan(&mut self, state: &State, now: Instant) -> Vec<ExpiredObject> {
        let before = std::mem::take(&mut self.tracked);
        let mut expired = Vec::new();
        for object in state.in_flight() {
            let Some(current) = current_step(state, object) else { continue };
            let tracked = tracked_step(object, current, now);
            let tracked = match before.get(&object.uid) {
                Some(known) if (TrackedStep { first_seen: now, ..*known }) == tracked => *known,
                _ => tracked,
            };
            self.tracked.insert(object.uid, tracked);
            // No limit is shorter than a second.
            if now - tracked.first_seen < Duration::from_secs(1) || overdue(state, object).is_some() {
                continue;
            }
            let after_s = self.limits.limit_seconds(state, object, &current);
            if now - tracked.first_seen >= Duration::from_secs(after_s) {
                expired.push(ExpiredObject {
                    uid: object.uid,
                    resource_version: tracked.resource_version,
                    host_generation: tracked.host_generation,
                    step: current.step,
                    since: current.since,
                    after_s,
                });
            }
        }
        expired
    }
}

fn tracked_step(object: &Object, current: CurrentStep, first: Instant) -> TrackedStep {
    let (resource_version, host_generation) = (object.resource_version, object.host_generation());
    TrackedStep { current, resource_version, host_generation, first_seen: first }
}

#[cfg(test)]
mod tests;
