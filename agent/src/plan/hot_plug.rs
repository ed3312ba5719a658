//! Plans the device changes of a running guest.
//!
//! ```text
//!   disk   missing ── AttachDisk ──> attached ── DetachDisk, repeated until the guest releases it ──> gone
//!   NIC    missing ── HotPlugNic ──> link down ── AttachNic, EnableLink ──> link up
//! ```
//!
//! Every state is read from the live domain, so none is recorded in the ledger. A link that is down marks a tap that may not be in
//! its network yet. NICs are never hot-unplugged.
//!
//! Invariants: a link comes up only after its tap is in its network; a device is hot-plugged only at its own slot, which it keeps
//! at the next start.

use super::{Action, ObjectPlan, PlanInput, cd};
use crate::ledger::InstanceRecord;
use crate::ledger::power::PowerStep;
use crate::vm::{AttachedDevices, GuestDisk};
use uuid::Uuid;

/// The steps that give a running guest its desired devices.
#[derive(Default)]
pub(super) struct HotPlug {
    pub(super) steps: Vec<Action>,
    /// Whether any change is outstanding, including those whose steps must wait.
    pub(super) is_pending: bool,
    /// Whether a device cannot be hot-plugged, and so changes only at the next start.
    pub(super) awaits_restart: bool,
    /// Changes to the I/O limits of attached disks, which do not affect progress.
    pub(super) limits: Vec<Action>,
    /// The download or verification of a CD, which has claims of its own.
    pub(super) fetch: Option<ObjectPlan>,
}

impl HotPlug {
    /// Compares the `attached` devices with the desired ones. Volumes that are `waiting` are attached once they are ready.
    pub(super) fn of(
        input: PlanInput<'_>,
        record: &InstanceRecord,
        attached: &AttachedDevices,
        waiting: &[Uuid],
    ) -> Self {
        let Some(guest) = super::guest(input.host, input.ledger, record, &input.world.in_ceph) else {
            return Self::default();
        };
        // Leave the volumes alone that a restore of the cluster lost track of.
        let former = |volume: &Uuid| {
            !record.kept_volumes.contains(volume) && !guest.disks.iter().any(|disk| disk.volume == *volume)
        };
        // The port exists, and is free or will be after a hot-unplug.
        let has_port = |slot: u32| {
            slot < attached.slots
                && !attached.nic_slots.contains(&slot)
                && !attached.foreign_disks.contains(&slot)
                && attached.disks.iter().all(|(volume, used)| *used != slot || former(volume))
        };
        let is_free = |slot: u32| has_port(slot) && !attached.disks.values().any(|used| *used == slot);

        let disks = guest.disks.iter().filter(|disk| !attached.disks.contains_key(&disk.volume));
        let nics = guest.nics.iter().filter(|nic| !attached.taps.contains(&nic.tap));
        let mut missing_slots = disks.clone().map(|disk| disk.slot).chain(nics.map(|nic| nic.slot));
        let awaits_restart = !missing_slots.all(has_port)
            || cd::awaits_restart(&guest, attached)
            || guest.emulated_devices != attached.emulated_devices
            || guest.watchdog != attached.watchdog;

        let mut steps = nic_steps(record, attached, is_free);
        let mut is_pending = !steps.is_empty();
        // A ledger that may be stale must not bring a network up, as it would at a start.
        if input.world.starts_blocked {
            steps.clear();
        }
        for disk in disks.filter(|disk| is_free(disk.slot) && !waiting.contains(&disk.volume)) {
            steps.extend(disk.encrypted.then_some(Action::GiveKey(disk.volume)));
            steps.push(Action::AttachDisk(guest.uuid, disk.clone()));
        }
        let mut fetch = cd::fetch(input, record, Some(attached));
        if fetch.is_none() {
            steps.extend(cd::changes(&guest, attached));
        }
        // Hot-unplug depends on the guest and may be slow, so it runs only when nothing is left to attach.
        if steps.is_empty() && fetch.is_none() {
            let volumes = attached.disks.keys().copied().filter(former);
            steps.extend(volumes.map(|volume| Action::DetachDisk { instance: guest.uuid, volume }));
        }
        is_pending |= !steps.is_empty() || fetch.is_some();
        // When a file leaves a guest, libvirt regenerates the guest's AppArmor profile, which would then forbid the commit of an overlay.
        if !attached.overlaid.is_empty() {
            steps.retain(|step| !matches!(step, Action::DetachDisk { .. } | Action::ChangeCd { .. }));
        }
        // Leave a guest alone while it shuts down: it is redefined once it is off.
        if input.ledger.power.get(&guest.uuid).is_some_and(|power| power.step == PowerStep::Stopping) {
            steps.clear();
            fetch = None;
        }

        let differs = |disk: &&GuestDisk| {
            attached.disks.contains_key(&disk.volume)
                && attached.limits.get(&disk.volume).copied().unwrap_or_default() != disk.limits
        };
        let limits = guest.disks.iter().filter(differs);
        let limits = limits.map(|disk| Action::LimitDisk(guest.uuid, disk.clone())).collect();
        Self { steps, is_pending, awaits_restart, limits, fetch }
    }
}

/// Returns the next steps of every NIC that is missing, or whose link is down.
fn nic_steps(
    record: &InstanceRecord,
    attached: &AttachedDevices,
    is_free: impl Fn(u32) -> bool,
) -> Vec<Action> {
    let instance = record.instance.uid;
    let mut steps = Vec::new();
    let Some(hardware) = &record.instance.hardware else { return steps };
    for desired in &hardware.nics {
        let Some(network) = desired.network else { continue };
        let nic = super::guest::guest_nic(desired, hardware, attached.emulated_devices);
        if attached.links_down.contains(&nic.tap) {
            steps.push(Action::AttachNic { network, nic: desired.uid });
            steps.push(Action::EnableLink(instance, nic.tap));
        } else if !attached.taps.contains(&nic.tap) && is_free(nic.slot) {
            steps.push(Action::HotPlugNic { instance, network, nic });
        }
    }
    steps
}
