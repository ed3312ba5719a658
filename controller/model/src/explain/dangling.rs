//! Explains dangling references, whose target was deleted because the reference was not strong.
//!
//! Computed on display, so the explanation disappears once a resource of that name exists again.

use crate::core::explanation::Explanation;
use crate::core::message::Message;
use crate::core::object::Object;
use crate::core::spec::LinkStrength;
use crate::core::state::State;

/// Maximum number of dangling references listed.
const MAX_LISTED: usize = 5;

/// Explains the references of `object` whose target does not exist.
pub(super) fn explain(state: &State, object: &Object) -> Option<Explanation> {
    let links = object.spec.links();
    let mut dangling = links
        .iter()
        // Values taken from a SKU stay in force. Only a waiting instance needs its SKU, and it has its own explanation.
        .filter(|link| {
            matches!(link.strength, LinkStrength::AtPut | LinkStrength::Weak) && !link.kind.info().catalogue
        })
        .filter_map(|link| {
            let target = state.target(object, link).ok()?;
            state
                .get(&target)
                .is_none()
                .then(|| message!("status.dangling-reference", "{}: {target} does not exist", link.pointer))
        });
    let some: Vec<_> = dangling.by_ref().take(MAX_LISTED).collect();
    if some.is_empty() {
        return None;
    }
    let some = Message::join(some, "; ");
    let all = if dangling.next().is_some() { message!("list.further", "{some}; and more") } else { some };
    let message = message!(
        "status.dangling-reference-hint",
        "{all}. The reference takes effect again once a resource with that name exists."
    );
    Some(Explanation::shared("ReferenceLost", message))
}
