//! Places instances that could not be placed with their PUT.
//!
//! ```text
//!   room changed ──> sweep: every waiting instance once, from behind the one that was last placed
//!                      demand refused before, and no room since ──> passed over, no host looked at
//!                      a host fits ──> Place (log), one at a time: what it takes changes what the next one finds
//!   anything else changed ──> a comparison of two numbers
//! ```
//!
//! So an entry that frees no capacity costs nothing, a thousand instances with the same demand cost one scan of the hosts, and no
//! instance starves because of its name. Placing only consumes capacity, so a refused demand stays refused within a sweep.

use std::collections::BTreeSet;
use std::sync::Arc;

use rempart_api::Urn;
use rempart_model::placement::{PlacementDemand, demand};
use rempart_model::{Command, Object, PlaceCommand, State, placement};

use super::PAUSE;
use crate::raft::Node;
use crate::replica::Replica;
use crate::replica::propose_as_system;

/// Waiting instances examined before yielding.
const SLICE_SIZE: usize = 128;

/// Places waiting instances whenever capacity may have been freed.
pub(super) async fn run(node: &Node, replica: &Replica) {
    let mut states = replica.watch();
    let mut sweeps = SweepState::default();
    loop {
        let state = states.borrow_and_update().clone();
        if !sweeps.are_due(&state) {
            if states.changed().await.is_err() {
                return;
            }
            continue;
        }
        match sweeps.next(&state) {
            SweepStep::Place(place) => match propose_as_system(node, Command::Place(place)).await {
                Ok(outcome) if outcome.is_ok() => {}
                Ok(outcome) => {
                    // State changed under the choice: another host may do.
                    tracing::debug!(outcome = ?outcome, "placing");
                    sweeps.restart();
                    tokio::time::sleep(PAUSE).await;
                }
                Err(error) => {
                    tracing::warn!(%error, "placing");
                    sweeps.restart();
                    tokio::time::sleep(PAUSE).await;
                }
            },
            SweepStep::Pause => tokio::task::yield_now().await,
            SweepStep::Done => {}
        }
    }
}

/// The progress of the search for capacity.
#[derive(Default)]
struct SweepState {
    /// Value of `capacity_changed` for which all waiting instances were examined.
    done: Option<u64>,
    /// Value of `capacity_changed` when the current sweep began.
    current: Option<u64>,
    /// Demands that no host can meet, as of `current`.
    refused: BTreeSet<PlacementDemand>,
    /// The instance looked at last.
    last: Option<Urn>,
    /// Number of instances left in the current sweep.
    remaining: usize,
}

/// The next step of a sweep.
#[derive(Debug, PartialEq)]
enum SweepStep {
    /// An instance fits on a host.
    Place(PlaceCommand),
    /// Yield, then continue.
    Pause,
    /// Nothing that waits fits anywhere.
    Done,
}

impl SweepState {
    fn are_due(&self, state: &State) -> bool {
        self.done != Some(state.capacity_changed())
    }

    fn restart(&mut self) {
        (self.done, self.current) = (None, None);
    }

    /// Looks at the next instances until one fits somewhere.
    fn next(&mut self, state: &State) -> SweepStep {
        if self.current != Some(state.capacity_changed()) {
            self.current = Some(state.capacity_changed());
            self.refused.clear();
            self.remaining = state.waiting_count();
        }
        for instance in self.after_last(state) {
            self.remaining = self.remaining.saturating_sub(1);
            self.last = Some(instance.urn.clone());
            if let Some(host) = self.host_for(state, &instance) {
                return SweepStep::Place(PlaceCommand { uid: instance.uid, host });
            }
        }
        if self.remaining > 0 {
            return SweepStep::Pause;
        }
        self.done = self.current.take();
        SweepStep::Done
    }

    fn after_last(&self, state: &State) -> Vec<Arc<Object>> {
        let some = self.remaining.min(SLICE_SIZE);
        match &self.last {
            Some(last) => state.waiting_after(last).take(some).cloned().collect(),
            None => state.waiting().take(some).cloned().collect(),
        }
    }

    fn host_for(&mut self, state: &State, instance: &Object) -> Option<String> {
        let demand = demand(state, instance).ok()?;
        if self.refused.contains(&demand) {
            return None;
        }
        let host = placement::choose_for(state, &demand);
        if host.is_none() {
            self.refused.insert(demand);
        }
        host
    }
}

#[cfg(test)]
mod tests;
