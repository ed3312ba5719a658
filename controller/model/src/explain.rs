//! Explains why an object is not in its desired state: the reason, its start, the awaited event, and the next step.
//!
//! Computed from `State` on demand, so an explanation is never stale and costs no log entry.

mod conflict;
mod dangling;
pub(crate) mod deadline;
mod host;
mod migration;
mod waiting;

use rempart_api::Phase;
use rempart_api::compute::PowerState;

use crate::core::explanation::{Explanation, RETRY_SUFFIX, explain_failure, explain_host_problem};
use crate::core::object::{Detail, InstanceDetail, Object, OffCause};
use crate::core::state::State;
use crate::core::transition::overdue;
use crate::core::tx::resume_phase;
use crate::iam::roles::explain_assignment;
use crate::network::overlap::explain_overlap;
use crate::placement::VerdictCache;
use crate::storage::images::capture::explain_image;
use crate::storage::volumes::explain::{explain_volume, waiting_for_guest_message};
use crate::storage::volumes::locked;

/// Explains the object's condition; `None` if all is well. `verdicts` must belong to this `state`; reuse it when explaining many
/// objects.
pub fn explain(state: &State, object: &Object, verdicts: &VerdictCache) -> Option<Explanation> {
    let explain_dangling = || if object.is_deleting() { None } else { dangling::explain(state, object) };
    let why = locked::explain(state, object, explain_by_kind(state, object, verdicts))
        .map(|why| conflict::add_awaited_activity(state, object, why))
        .or_else(explain_dangling)
        .or_else(|| crate::network::explain::explain(state, object))
        .or_else(|| explain_overlap(state, object));
    match overdue(state, object) {
        Some(overdue) => Some(deadline::explain(object, overdue, why)),
        None => why,
    }
}

fn explain_by_kind(state: &State, object: &Object, verdicts: &VerdictCache) -> Option<Explanation> {
    let explain_move = || migration::explain_member(state, object);
    match &object.detail {
        Detail::Instance(_) if object.placement().is_none() => {
            (!object.is_deleting()).then(|| waiting::explain(state, object, verdicts))
        }
        Detail::Instance(instance) => explain_instance(state, object, instance, explain_move),
        Detail::Volume(volume) => explain_volume(state, object, volume, explain_move),
        Detail::Host(host) => host::explain(state, object, host),
        Detail::Migration(detail) => migration::explain(state, detail),
        Detail::Snapshot(detail) => crate::storage::snapshots::explain::explain(state, object, detail),
        Detail::Backup(detail) => crate::storage::backups::explain::explain(state, object, detail),
        Detail::BackupTarget(detail) if !object.is_deleting() => {
            crate::storage::backups::explain::explain_target(detail)
        }
        Detail::Image(image) if image.source.is_some() => explain_image(state, object.uid, image),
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
        _ => crate::storage::backups::explain::explain_schedule(state, object)
            .or_else(|| explain_assignment(state, object)),
    }
}

fn explain_instance(
    state: &State,
    object: &Object,
    instance: &InstanceDetail,
    explain_move: impl FnOnce() -> Option<Explanation>,
) -> Option<Explanation> {
    let placement = instance.work.placement()?;
    if let Some(problem) = explain_host_problem(state, &placement.host) {
        return Some(problem);
    }
    if let Some(failure) = instance.work.observed().obstacle() {
        if let Some(volume) = state.lost_volume_of(object).filter(|_| !object.is_deleting()) {
            let message = format!(
                "The data of volume {} is lost. Detach it, or rebuild the instance if it is the boot volume.",
                volume.urn.name()
            );
            return Some(Explanation::new(&failure.reason, message.clone(), message));
        }
        // This failure's own message already gives the next step.
        let suffix = if PAUSED.contains(&failure.reason.as_str()) { "" } else { RETRY_SUFFIX };
        return Some(explain_failure(&placement.host, failure, suffix));
    }
    if let Some(migrating) = explain_move() {
        return Some(migrating);
    }
    let step = |reason, message: &str| {
        Some(Explanation::new(reason, message, format!("{message} On host {}.", placement.host)))
    };
    // After a timeout failure, the interrupted work continues.
    let at_work = match object.status.state {
        Phase::Error => resume_phase(&object.status),
        state => state,
    };
    match at_work {
        Phase::Creating => step("Preparing", "The instance and its volumes are being provisioned."),
        Phase::Deleting => step("Removing", "The instance is being powered off and removed."),
        Phase::Updating if instance.pending.is_some() => step(
            "StoppingForChange",
            "The guest is shutting down to be resized, rebuilt or restored. It will be powered off if it has not shut down within 30 seconds.",
        ),
        Phase::Updating if instance.power.on && instance.power_state == PowerState::Off => {
            step("Starting", "The instance is starting.")
        }
        Phase::Updating if !instance.power.on && instance.power_state == PowerState::On => step(
            "Stopping",
            "The guest is shutting down. It will be powered off if it has not shut down within 30 seconds.",
        ),
        Phase::Updating if !instance.leaving.is_empty() => {
            let volumes: Vec<_> = instance.leaving.iter().map(|disk| disk.volume.to_string()).collect();
            step("WaitsForGuest", &waiting_for_guest_message(&volumes.join(", ")))
        }
        Phase::Updating => step("Changing", "The change is being applied."),
        Phase::Active if instance.power.on && instance.power_state == PowerState::Off => step(
            "Returning",
            "The guest should be running but is off, usually because its host rebooted. The host restarts it automatically \
             after a reboot. If it stays off, restart the instance.",
        ),
        Phase::Active if instance.changed_while_on => step(
            "TakesEffectAtNextStart",
            "The volumes, network interfaces or instance-id changed while the guest was running. The change takes effect at the \
             next start: restart the instance, or stop and start it, when convenient.",
        ),
        Phase::Active if instance.silent => step(
            "AsksForNoAddress",
            "The guest has not requested an address by DHCP since it started. Guests configure their network at first boot, so \
             if the NIC was added later, reinitialize and restart the instance. This also runs its user data again and \
             generates new SSH host keys.",
        ),
        Phase::Active if instance.seed_unread => step(
            "UserDataNotRead",
            "The user data or SSH keys changed after the first boot, and the guest reads them only then. To apply them, \
             reinitialize and restart the instance, or rebuild it.",
        ),
        _ => match instance.off_cause {
            Some(OffCause::Guest) if instance.power_state == PowerState::Off => {
                step("GuestShutdown", "The guest shut itself down. Start the instance to run it again.")
            }
            Some(OffCause::Crashed) if instance.power_state == PowerState::Off => step(
                "GuestCrashed",
                "The guest or its hypervisor process crashed, and the instance is off. Start the instance to run it again.",
            ),
            _ => None,
        },
    }
}

/// The agent's failure reasons for a guest that is paused by its storage.
const PAUSED: [&str; 2] = ["PausedForDiskSpace", "PausedByStorage"];

#[cfg(test)]
mod tests;
