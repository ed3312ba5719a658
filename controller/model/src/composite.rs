//! Composite resources: managed services that consist of ordinary resources.
//!
//! A composite kind supplies one pure function, `SpecRules::parts`. The rest is generic:
//!
//! ```text
//!   parts(state, owner) ── compared with the parts that exist ──> a batch, which the leader proposes
//!                                                           └───> the owner's state, computed for each view
//! ```
//!
//! Invariants: only such a batch changes a managed part; a deleted owner has no desired parts, and is removed after the last of them.
//! A part's secrets are set when it is created.

use std::collections::BTreeSet;

use rempart_api::{Phase, Urn};
use uuid::Uuid;

use crate::core::command::{BatchCommand, BatchOrigin};
use crate::core::object::Object;
use crate::core::ownership::{Part, desired_parts};
use crate::core::refusal::Refusal;
use crate::core::spec::Spec;
use crate::core::state::State;
use crate::workflow::{PlanContext, Planner, Secrets, first_difference};

/// Maximum number of parts that one batch deletes.
const MAX_DELETIONS: usize = 256;

impl State {
    /// Returns all composite resources.
    pub fn composites(&self) -> impl Iterator<Item = &Object> {
        self.composites.iter().filter_map(|urn| self.get(urn)).map(|object| &**object)
    }
}

/// Plans the next batch that brings the parts of `owner` closer to the desired ones; `None` if nothing can be done now.
///
/// # Errors
/// The refusal that the batch would get, for example by a quota.
pub fn reconcile(
    state: &State,
    owner: &Object,
    context: PlanContext<'_>,
) -> Result<Option<BatchCommand>, Refusal> {
    if state.is_suspended(owner.urn.tenant()) {
        return Ok(None);
    }
    let desired = desired_parts(state, owner).filter(|_| !owner.is_deleting()).unwrap_or_default();
    let mut planner = Planner::new(state, BatchOrigin::Composite(owner.urn.clone()), context);
    planner.depend_on(owner);
    let wanted: BTreeSet<Urn> = desired.iter().map(|part| part.urn.clone()).collect();
    for Part { urn, spec } in desired {
        match planner.state().get(&urn).cloned() {
            // Its name is free again once it is gone; later parts may need it.
            Some(part) if part.is_deleting() => break,
            Some(part) if part.manager() == Some(&owner.urn) => {
                let spec = with_secrets_of(spec, &part.spec);
                if first_difference(planner.state(), &urn, &spec, &part.spec).is_some() {
                    planner.update(&urn, |put| put.spec = spec)?;
                }
            }
            _ => planner.create(planner.put_spec(&urn, spec), Some(&owner.urn))?,
        }
        planner.start(&urn)?;
    }
    // A part that another one still uses is refused, and deleted by a later batch.
    let surplus =
        state.managed_by(&owner.urn).filter(|part| !part.is_deleting() && !wanted.contains(&part.urn));
    surplus.filter(|part| planner.delete(&part.urn).is_ok()).take(MAX_DELETIONS).for_each(drop);
    Ok(planner.finish()?.batch)
}

fn with_secrets_of(mut spec: Spec, stored: &Spec) -> Spec {
    let mut stored = stored.clone();
    let stored = stored.secrets_mut();
    for (name, text) in spec.secrets_mut() {
        if let Some((_, sealed)) = stored.iter().find(|(stored_name, _)| *stored_name == name) {
            text.clone_from(sealed);
        }
    }
    spec
}

/// Returns the state that a composite resource shows, and the reason, while it is not simply active or being deleted.
pub(crate) fn progress(state: &State, owner: &Object) -> Option<(Phase, String)> {
    if owner.is_deleting() || !state.composites.contains(&owner.urn) {
        return None;
    }
    let counter = std::cell::Cell::new(u128::MAX);
    let mint = || Uuid::from_u128(counter.replace(counter.get() - 1));
    let context = PlanContext { actor: "system", now: state.core.clock, mint: &mint, secrets: &Unsealed };
    let is_behind = match reconcile(state, owner, context) {
        Ok(batch) => batch.is_some(),
        Err(refusal) => return Some((Phase::Error, refusal.detail)),
    };
    let parts = || state.managed_by(&owner.urn);
    if let Some(failed) = parts().find(|part| part.status.state == Phase::Error) {
        return Some((
            Phase::Error,
            format!("Its part {} has failed; explain that resource for the cause.", failed.urn),
        ));
    }
    let phase = if owner.resource_version == 1 { Phase::Creating } else { Phase::Updating };
    (is_behind || parts().any(|part| part.status.state != Phase::Active))
        .then(|| (phase, "Its parts are being provisioned.".to_owned()))
}

/// Leaves secrets as they are, for a plan that is never proposed.
pub(crate) struct Unsealed;

impl Secrets for Unsealed {
    fn seal(&self, _urn: &Urn, _spec: &mut Spec) {}

    fn open(&self, object: &Object) -> Option<Spec> {
        Some(object.spec.clone())
    }
}

#[cfg(test)]
pub(crate) mod tests;
