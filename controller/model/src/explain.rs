//! Explains why an object is not in its desired state: the reason, its start, the awaited event, and the next step.
//!
//! Computed from `State` on demand, so an explanation is never stale and costs no log entry.

mod conflict;
mod dangling;
pub(crate) mod deadline;

use rempart_api::Phase;

use crate::composite;
use crate::compute::explain::explain_instance;
use crate::core::explanation::Explanation;
use crate::core::object::{Detail, Object};
use crate::core::state::State;
use crate::core::transition::overdue;
use crate::fleet::placement::VerdictCache;
use crate::fleet::{agents, hosts, migration, placement};
use crate::iam::roles::explain_assignment;
use crate::inference::catalogue::explain_model;
use crate::network;
use crate::network::overlap::explain_overlap;
use crate::storage::images::capture::explain_image;
use crate::storage::images::download::explain_download;
use crate::storage::volumes::explain::explain_volume;
use crate::storage::volumes::locked;
use crate::storage::{backups, snapshots};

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
    let why = locked::explain(state, object, explain_by_kind(state, object, verdicts))
        .map(|why| conflict::add_awaited_activity(state, object, why))
        .or_else(|| agents::explain(state, object))
        .or_else(|| network::balancers::status::explain(state, object))
        .or_else(|| network::certificates::status::explain(state, object))
        .or_else(|| network::nat_gateways::status::explain(state, object))
        .or_else(explain_dangling)
        .or_else(|| network::explain::explain(state, object))
        .or_else(|| explain_overlap(state, object));
    match overdue(state, object) {
        Some(overdue) => Some(deadline::explain(object, overdue, why)),
        None => why,
    }
}

fn explain_by_kind(state: &State, object: &Object, verdicts: &VerdictCache) -> Option<Explanation> {
    let explain_move = || migration::explain::explain_member(state, object);
    match &object.detail {
        Detail::Instance(_) if object.placement().is_none() => {
            (!object.is_deleting()).then(|| placement::explain::explain(state, object, verdicts))
        }
        Detail::Instance(instance) => explain_instance(state, object, instance, explain_move),
        Detail::Volume(volume) => explain_volume(state, object, volume, explain_move),
        Detail::Model(detail) if !object.is_deleting() => explain_model(object, detail),
        Detail::Host(host) => hosts::explain::explain(state, object, host),
        Detail::Migration(detail) => migration::explain::explain(state, detail),
        Detail::Snapshot(detail) => snapshots::explain::explain(state, object, detail),
        Detail::Backup(detail) => backups::explain::explain(state, object, detail),
        Detail::BackupTarget(detail) if !object.is_deleting() => backups::explain::explain_target(detail),
        Detail::Image(image) if image.source.is_some() => explain_image(state, object.uid, image),
        Detail::Image(image) if image.download.is_some() => explain_download(object, image),
        Detail::PublicIp(public) if !object.is_deleting() && state.is_infrastructure(public.address) => {
            let message = "This address is reserved for the provider network and may not work. Replace it with a new public IP.";
            Some(Explanation::new("AddressConflict", message, message))
        }
        _ if object.is_deleting() => {
            let left = state.child_count(&object.urn);
            if left == 0
                && let Some(user) = state.referrers(&object.urn).next()
            {
                let message = format!("Deletion is waiting for {} to be deleted.", user.urn);
                return Some(Explanation::new("InUse", message.clone(), message));
            }
            let message = format!("Waiting for {left} contained resources to be deleted.");
            Some(Explanation::new("ChildrenRemain", message.clone(), message))
        }
        _ => backups::explain::explain_schedule(state, object).or_else(|| explain_assignment(state, object)),
    }
}

#[cfg(test)]
mod tests;
