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

mod progress;

use std::collections::BTreeSet;

use rempart_api::{Kind, Urn};
use uuid::Uuid;

use crate::core::command::{BatchCommand, BatchOrigin, BatchStep};
use crate::core::object::Object;
use crate::core::ownership::{Part, REVISION_ANNOTATION, desired_parts};
use crate::core::planner::{PlanContext, Planner, Secrets, first_difference};
use crate::core::refusal::Refusal;
use crate::core::spec::Spec;
use crate::core::state::permissions::VerbSet;
use crate::core::state::{SHARED_TENANT, State};
use crate::core::tx::Tx;
use crate::fleet::orphans::lost_since;
pub(crate) use progress::{progress, shown_status};

/// Maximum number of parts that one batch deletes.
const MAX_DELETIONS: usize = 256;

impl State {
    /// Returns all composite resources.
    pub fn composites(&self) -> impl Iterator<Item = &Object> {
        self.composites.iter().filter_map(|urn| self.get(urn)).map(|object| &**object)
    }
}

impl Tx {
    /// Checks that the actor may write each part that `owner` adds or changes, as if there were no composite resource.
    pub(crate) fn check_part_permissions(&self, owner: &Object) -> Result<(), Refusal> {
        let parts = |owner: &Object| desired_parts(&self.state, owner).unwrap_or_default();
        let before = || self.state.get(&owner.urn).map(|old| parts(old)).unwrap_or_default();
        let may_write = |urn: &Urn| {
            urn.tenant() == SHARED_TENANT || self.state.is_allowed(&self.actor, urn, VerbSet::PUT)
        };
        let denied = parts(owner).into_iter().find(|part| !may_write(&part.urn) && !before().contains(part));
        denied.map_or(Ok(()), |part| Err(Refusal::no_permission("create", &part.urn)))
    }
}

/// Plans the next batch that brings the parts of `owner` closer to the desired ones, or that rolls back its failed change; `None`
/// if nothing can be done now.
///
/// # Errors
/// The refusal that the batch would get, for example by a quota.
pub fn reconcile(
    state: &State,
    owner: &Object,
    context: PlanContext<'_>,
) -> Result<Option<BatchCommand>, Refusal> {
    let Some(step) = due_rollback(state, owner) else { return plan_parts(state, owner, context) };
    let mut planner = Planner::new(state, BatchOrigin::Composite(owner.urn.clone()), context);
    planner.depend_on(owner);
    planner.push(step)?;
    Ok(planner.finish()?.batch)
}

/// Returns the step that undoes the change of `owner`, if that has failed and the previous settings are still available.
fn due_rollback(state: &State, owner: &Object) -> Option<BatchStep> {
    if !owner.has_pending_rollout() || is_frozen(state, owner) {
        return None;
    }
    let reason = match rehearse(state, owner) {
        Ok(Some(_)) => return None,
        Ok(None) => progress::failure_of_parts(state, owner)?,
        Err(refusal) => refusal.detail.to_string(),
    };
    let step = BatchStep::RevertEndpoint { urn: owner.urn.clone(), reason };
    let origin = BatchOrigin::Composite(owner.urn.clone());
    state.after_step(&origin, &step, "system", state.core.clock).is_ok().then_some(step)
}

fn is_frozen(state: &State, owner: &Object) -> bool {
    // A deletion that was accepted before a suspension still finishes, as for any other resource.
    state.is_suspended(owner.urn.tenant()) && !owner.is_deleting() || state.read_only().is_some()
}

fn plan_parts(
    state: &State,
    owner: &Object,
    context: PlanContext<'_>,
) -> Result<Option<BatchCommand>, Refusal> {
    if is_frozen(state, owner) {
        return Ok(None);
    }
    let mut desired = desired_parts(state, owner).filter(|_| !owner.is_deleting()).unwrap_or_default();
    if is_replacing(state, owner, &desired) {
        if !state.managed_by(&owner.urn).any(|part| part.is_deleting()) {
            // Parts that work are not deleted for successors that would be refused.
            check_feasible(state, owner)?;
        }
        // They are deleted as surplus, and desired again once the last of them is gone.
        desired.retain(|part| part.revision.is_none());
    }
    let mut planner = Planner::new(state, BatchOrigin::Composite(owner.urn.clone()), context);
    planner.depend_on(owner);
    let wanted: BTreeSet<Urn> = desired.iter().map(|part| part.urn.clone()).collect();
    for Part { urn, spec, revision } in desired {
        match planner.state().get(&urn).cloned() {
            // Its name is free again once it is gone; later parts may need it.
            Some(part) if part.is_deleting() => break,
            Some(part) if part.manager() == Some(&owner.urn) => {
                let spec = with_secrets_of(spec, &part.spec);
                if revision.is_none() && first_difference(planner.state(), &urn, &spec, &part.spec).is_some()
                {
                    planner.update(&urn, |put| put.spec = spec)?;
                }
            }
            _ => {
                let mut put = planner.put_spec(&urn, spec);
                put.annotations.extend(revision.map(|revision| (REVISION_ANNOTATION.to_owned(), revision)));
                planner.create(put, Some(&owner.urn))?;
            }
        }
        if !is_stopped_by_drain(state, &urn) {
            planner.start(&urn)?;
        }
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

/// Returns whether the parts that have a revision must be replaced, or are being replaced.
fn is_replacing(state: &State, owner: &Object, desired: &[Part]) -> bool {
    desired.iter().filter(|part| part.revision.is_some()).any(|part| {
        state
            .get(&part.urn)
            .filter(|actual| actual.manager() == Some(&owner.urn))
            .is_some_and(|actual| !part.is_met_by(actual) || lost_since(actual).is_some())
    })
}

/// Returns whether a drain has shut this instance down, and starts it again itself.
fn is_stopped_by_drain(state: &State, urn: &Urn) -> bool {
    state.get(urn).is_some_and(|instance| {
        let host = instance.placement().and_then(|placement| state.host_detail(&placement.host));
        host.and_then(|host| host.drain.as_ref())
            .is_some_and(|drain| drain.stopped.contains_key(&instance.uid))
    })
}

/// Checks that the parts of `owner` could be created, after those that it replaces are gone.
pub(crate) fn check_feasible(state: &State, owner: &Object) -> Result<(), Refusal> {
    let desired = desired_parts(state, owner).unwrap_or_default();
    let mut after = state.clone();
    if is_replacing(state, owner, &desired) {
        desired.iter().rev().filter(|part| part.revision.is_some()).for_each(|part| after.remove(&part.urn));
    }
    let is_unplaced = |step: &BatchStep| matches!(step, BatchStep::Create { put, .. } if put.urn.kind() == Kind::Instance && put.host.is_none());
    // A new resource can wait for a host, but a guest that works is not given up for one that would wait.
    if rehearse(&after, owner)?.is_some_and(|batch| batch.steps.iter().any(is_unplaced))
        && owner.has_pending_rollout()
    {
        return Err(Refusal::conflict(message!(
            "composite.no-capacity",
            "no host has capacity for the new instance; choose a smaller SKU, or try again later"
        )));
    }
    Ok(())
}

/// Plans a batch that is never proposed.
fn rehearse(state: &State, owner: &Object) -> Result<Option<BatchCommand>, Refusal> {
    let counter = std::cell::Cell::new(u128::MAX);
    let mint = || Uuid::from_u128(counter.replace(counter.get() - 1));
    let context = PlanContext { actor: "system", now: state.core.clock, mint: &mint, secrets: &Unsealed };
    plan_parts(state, owner, context)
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
