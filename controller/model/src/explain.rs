//! Explains why an object is not in its desired state: the reason, its start, the awaited event, and the next step.
//!
//! Computed from `State` on demand, so an explanation is never stale and costs no log entry.

mod conflict;
mod dangling;
pub(crate) mod deadline;

use rempart_api::Phase;

use crate::composite;
use crate::core::explanation::{Explanation, FleetCauses};
use crate::core::object::Object;
use crate::core::state::State;
use crate::core::transition::overdue;
use crate::fleet::placement::VerdictCache;
use crate::fleet::{agents, migration, placement};
use crate::storage::volumes::locked;

/// Explains the object's condition; `None` if all is well. `verdicts` must belong to this `state`; reuse it when explaining many
/// objects.
pub fn explain(state: &State, object: &Object, verdicts: &VerdictCache) -> Option<Explanation> {
    explain_with_phase(state, object, verdicts).1
}

/// Like [`explain`], and also returns the state of a composite resource that is not active.
pub(crate) fn explain_with_phase(
    state: &State,
    object: &Object,
    verdicts: &VerdictCache,
) -> (Option<Phase>, Option<Explanation>) {
    match composite::progress(state, object, verdicts) {
        Some((phase, why)) => (Some(phase), Some(why)),
        None => (None, explain_own_condition(state, object, verdicts)),
    }
}

fn explain_own_condition(state: &State, object: &Object, verdicts: &VerdictCache) -> Option<Explanation> {
    let explain_dangling = || if object.is_deleting() { None } else { dangling::explain(state, object) };
    let why = locked::explain(state, object, object.spec.rules().explain_work(state, object, verdicts))
        .map(|why| conflict::add_awaited_activity(state, object, why))
        .or_else(|| agents::explain(state, object))
        .or_else(|| object.spec.rules().explain(state, object))
        .or_else(explain_dangling);
    match overdue(state, object) {
        Some(overdue) => Some(deadline::explain(object, overdue, why)),
        None => why,
    }
}

impl FleetCauses for VerdictCache {
    fn explain_placement(&self, state: &State, instance: &Object) -> Explanation {
        placement::explain::explain(state, instance, self)
    }

    fn explain_move(&self, state: &State, object: &Object) -> Option<Explanation> {
        migration::explain::explain_member(state, object)
    }
}

#[cfg(test)]
mod tests;
