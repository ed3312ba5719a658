//! Records the pairs of the table that tests reach. Release builds do not have this module.

use std::cell::RefCell;
use std::collections::BTreeSet;

use super::{Activity, Operation};
use crate::core::object::Object;
use crate::core::state::State;

thread_local! {
    static REACHED: RefCell<Option<BTreeSet<(Operation, Activity)>>> = const { RefCell::new(None) };
}

/// Returns the pairs that meet on this thread during `run`.
pub fn pairs_reached_by(run: impl FnOnce()) -> BTreeSet<(Operation, Activity)> {
    REACHED.set(Some(BTreeSet::new()));
    run();
    REACHED.take().unwrap_or_default()
}

/// Returns whether `activity` is under way on `subject` or, for an instance, on one of its volumes.
#[must_use]
pub fn is_under_way(state: &State, activity: Activity, subject: &Object) -> bool {
    !activity.occurrences(state, subject).is_empty()
}

pub(super) fn note(state: &State, operation: Operation, subject: &Object) {
    REACHED.with_borrow_mut(|reached| {
        let Some(reached) = reached else { return };
        let present = Activity::ALL.iter().filter(|(activity, _)| is_under_way(state, *activity, subject));
        reached.extend(present.map(|(activity, _)| (operation, *activity)));
    });
}
