//! Explains a placed instance that is not in its desired state.

use rempart_api::Phase;
use rempart_api::compute::PowerState;

use crate::core::explanation::{Explanation, RETRY_SUFFIX, explain_failure, explain_host_problem};
use crate::core::message::Message;
use crate::core::object::{Detail, InstanceDetail, Object, OffCause};
use crate::core::state::State;
use crate::core::tx::resume_phase;
use crate::storage::volumes::explain::waiting_for_guest_message;
use crate::storage::volumes::upload;

/// The agent's failure reasons for a guest that is paused by its storage.
const PAUSED: [&str; 2] = ["PausedForDiskSpace", "PausedByStorage"];

impl State {
    /// Returns a volume of an instance whose data no host is asked to provide.
    pub(crate) fn lost_volume_of<'a>(&'a self, instance: &'a Object) -> Option<&'a Object> {
        self.volumes_moving_with(instance)
            .into_iter()
            .find(|volume| matches!(&volume.detail, Detail::Volume(detail) if detail.gone))
    }
}

impl InstanceDetail {
    /// Returns whether the host has yet to carry out a start or a restart.
    pub(crate) fn awaits_start(&self) -> bool {
        self.power.on && self.executed_power_generation < self.power.generation
    }
}

pub(crate) fn explain_instance(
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
            let message = message!(
                "failover.instance-volume-lost",
                "The data of volume {} is lost. Detach it, or rebuild the instance if it is the boot volume.",
                volume.urn.name()
            );
            return Some(Explanation::shared(&failure.reason, message));
        }
        // This failure's own message already gives the next step.
        let suffix =
            if PAUSED.contains(&failure.reason.as_str()) { Message::default() } else { RETRY_SUFFIX };
        return Some(explain_failure(&placement.host, failure, suffix));
    }
    if let Some(migrating) = explain_move() {
        return Some(migrating);
    }
    if object.status.state == Phase::Active
        && let Some(volume) = state.incomplete_volumes(object).next()
        && let Detail::Volume(detail) = &volume.detail
    {
        return upload::explain(volume, detail);
    }
    let step = |reason, message: Message| {
        Some(Explanation::new(
            reason,
            &message,
            message.followed_by(message!("status.on-host", "On host {}.", placement.host)),
        ))
    };
    // After a timeout failure, the interrupted work continues.
    let at_work = match object.status.state {
        Phase::Error => resume_phase(&object.status),
        state => state,
    };
    match at_work {
        Phase::Creating => step(
            "Preparing",
            message!("instance.preparing", "The instance and its volumes are being provisioned."),
        ),
        Phase::Deleting => {
            step("Removing", message!("instance.removing", "The instance is being powered off and removed."))
        }
        Phase::Updating if instance.pending.is_some() => step(
            "StoppingForChange",
            message!(
                "workflow.shutting-down-for-change",
                "The guest is shutting down to be resized, rebuilt or restored. It will be powered off if it has not shut down within {} seconds.",
                object.shutdown_seconds()
            ),
        ),
        Phase::Updating if instance.power.on && instance.power_state == PowerState::Off => {
            step("Starting", message!("instance.starting", "The instance is starting."))
        }
        Phase::Updating if !instance.power.on && instance.power_state == PowerState::On => step(
            "Stopping",
            message!(
                "instance.shutting-down",
                "The guest is shutting down. It will be powered off if it has not shut down within {} seconds.",
                object.shutdown_seconds()
            ),
        ),
        Phase::Updating if instance.awaits_start() => step(
            "Changing",
            message!(
                "instance.restarting",
                "Waiting for the guest to shut down before it is started again. It will be powered off if it has not shut down within {} seconds.",
                object.shutdown_seconds()
            ),
        ),
        Phase::Updating if !instance.leaving.is_empty() => {
            let volumes: Vec<_> = instance.leaving.iter().map(|disk| disk.volume.to_string()).collect();
            step("WaitsForGuest", waiting_for_guest_message(&volumes.join(", ")))
        }
        Phase::Updating => step("Changing", message!("instance.updating", "The change is being applied.")),
        Phase::Active if instance.power.on && instance.power_state == PowerState::Off => step(
            "Returning",
            message!(
                "instance.unexpectedly-off",
                "The guest should be running but is off, usually because its host rebooted. The host restarts it automatically \
             after a reboot. If it stays off, restart the instance."
            ),
        ),
        Phase::Active if instance.changed_while_on => step(
            "TakesEffectAtNextStart",
            message!(
                "instance.restart-required",
                "The devices, rescue mode or instance-id changed while the guest was running. The change takes effect at the \
             next start: restart the instance, or stop and start it, when convenient."
            ),
        ),
        Phase::Active if instance.rescue.is_some() => step(
            "RescueMode",
            message!(
                "rescue.active",
                "The instance is in rescue mode, and boots its own system only after you leave that mode."
            ),
        ),
        // An installer requests an address only when its user gets to that step.
        Phase::Active if instance.silent && instance.cd.is_none() => step(
            "AsksForNoAddress",
            message!(
                "instance.no-dhcp-request",
                "The guest has not requested an address by DHCP since it started. Guests configure their network at first boot, so \
             if the NIC was added later, reinitialize and restart the instance. This also runs its user data again and \
             generates new SSH host keys."
            ),
        ),
        Phase::Active if instance.seed_unread => step(
            "UserDataNotRead",
            message!(
                "instance.first-boot-data-changed",
                "The user data or SSH keys changed after the first boot, and the guest reads them only then. To apply them, \
             reinitialize and restart the instance, or rebuild it."
            ),
        ),
        _ => match instance.off_cause {
            Some(OffCause::Guest) if instance.power_state == PowerState::Off => step(
                "GuestShutdown",
                message!(
                    "instance.guest-shut-down",
                    "The guest shut itself down. Start the instance to run it again."
                ),
            ),
            Some(OffCause::Crashed) if instance.power_state == PowerState::Off => step(
                "GuestCrashed",
                message!(
                    "instance.crashed",
                    "The guest or its hypervisor process crashed, and the instance is off. Start the instance to run it again."
                ),
            ),
            _ => None,
        },
    }
}
