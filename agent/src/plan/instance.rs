//! Plans the steps of one instance. `power` decides its power steps, and `hot_plug` the device changes of a running guest.

use super::hot_plug::HotPlug;
use super::power::{self, PowerMove};
use super::{Action, Claim, ObjectPlan, Obstacle, PlanInput, Progress, SharedSeed, cd, volume};
use crate::desired::{Nic, Presence, Volume};
use crate::disk::usage;
use crate::ledger::InstanceRecord;
use crate::vm::Domain;
use crate::vm::definition::target_name;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use uuid::Uuid;

/// Interval between checks whether a guest has released a hot-unplugged disk.
const UNPLUG_RETRY: Duration = Duration::from_secs(5);
/// Interval between checks for free space while a guest is paused by a full disk.
const FREE_SPACE_POLL: Duration = Duration::from_secs(5);

pub(super) fn plan(input: PlanInput<'_>, record: &Arc<InstanceRecord>) -> ObjectPlan {
    let Some(domains) = &input.world.domains else { return ObjectPlan::idle(Progress::Unknown) };
    let domain = domains.get(&record.instance.uid);
    match record.instance.presence {
        Presence::Present => present(input, record, domain),
        Presence::Absent => absent(input, record, domain),
    }
}

fn absent(input: PlanInput<'_>, record: &InstanceRecord, domain: Option<&Domain>) -> ObjectPlan {
    let uid = record.instance.uid;
    let mut actions = Vec::new();
    if let Some(domain) = domain {
        if domain.running {
            actions.push(Action::PowerOff(uid));
        }
        actions.push(Action::Undefine(uid));
    }
    if input.world.seeds.contains_key(&uid) {
        actions.push(Action::RemoveSeed(uid));
    }
    if input.world.run_dirs.contains(&uid) {
        actions.push(Action::RemoveRunDir(uid));
    }
    ObjectPlan::new(actions, claims(record))
}

fn present(input: PlanInput<'_>, record: &Arc<InstanceRecord>, domain: Option<&Domain>) -> ObjectPlan {
    let uid = record.instance.uid;
    let running = domain.is_some_and(|domain| domain.running);
    let is_attached =
        |volume: &Uuid| running && domain.is_some_and(|domain| domain.attached.disks.contains_key(volume));
    let is_available = |volume: &Uuid| {
        // The controllers never ask for this, but a start may overtake the news that the volume is complete.
        if (running || record.instance.power.on) && volume::is_incomplete(input, *volume) {
            return false;
        }
        if is_attached(volume) {
            return volume::is_usable(input, *volume);
        }
        volume::is_ready(input, *volume) && other_guest(input, uid, *volume).is_none()
    };
    let mut waiting: Vec<Uuid> = record.instance.volumes().filter(|volume| !is_available(volume)).collect();
    let mut power = power::plan(power::PowerInput {
        desired: record.instance.power,
        incarnation: record.stamp.incarnation,
        record: input.ledger.power.get(&uid),
        running,
        paused: domain.is_some_and(|domain| domain.paused),
        windows: record.instance.is_windows() && domain.is_some_and(|domain| !domain.attached.is_rescue),
        off_cause: domain.and_then(|domain| domain.off_cause),
        boot_id: &input.world.boot_id,
        pressed: input.pressed.get(&uid).copied(),
    });
    // Every start ends with this move.
    if (input.world.starts_blocked || input.ledger.may_have_failed_over(record))
        && power.moves.contains(&PowerMove::Resume)
    {
        power.moves.clear();
    }
    if let Some(domain) = domain.filter(|_| running) {
        // A running guest keeps its definition and seed: changes other than to devices apply at its next start.
        let mut plan = ObjectPlan::new(power_actions(input, record, power.moves), claims(record));
        plan.wake_after = power.wake_after;
        // A paused guest cannot process a thaw request.
        if plan.actions.is_empty() && !domain.paused && input.world.frozen.contains(&uid) {
            plan.actions.push(Action::Thaw(uid));
        }
        let exchange = HotPlug::of(input, record, &domain.attached, &waiting);
        plan.awaits_restart = exchange.awaits_restart;
        let is_done = !exchange.is_pending;
        if is_done && plan.actions.is_empty() {
            plan.actions = exchange.limits;
        }
        if !domain.full_disks.is_empty() && plan.actions.is_empty() {
            // No event signals free space, so poll.
            let has_free_space = has_free_space(input, record, domain);
            plan.actions.extend(has_free_space.then_some(Action::ResumeAfterFullDisk(uid)));
            plan.wake_after = Some(plan.wake_after.map_or(FREE_SPACE_POLL, |wake| wake.min(FREE_SPACE_POLL)));
        } else if plan.actions.is_empty() && !exchange.steps.is_empty() {
            let opened = exchange
                .steps
                .iter()
                .filter_map(|step| if let Action::GiveKey(volume) = step { Some(*volume) } else { None });
            if let Some(obstacle) = volume::missing_key(input, opened) {
                return ObjectPlan { progress: Progress::Blocked(obstacle), ..plan };
            }
            plan.actions = exchange.steps;
            // The guest may have missed the hot-unplug request.
            plan.wake_after = Some(plan.wake_after.map_or(UNPLUG_RETRY, |wake| wake.min(UNPLUG_RETRY)));
        } else if let Some(fetch) = exchange.fetch.filter(|_| plan.actions.is_empty()) {
            (plan.actions, plan.claims) = (fetch.actions, fetch.claims);
        }
        plan.progress = match waiting.is_empty() {
            true if is_done => Progress::Reached,
            true => Progress::Working,
            false => Progress::Blocked(volume_obstacle(input, uid, waiting)),
        };
        return plan;
    }
    let starts = power.moves.contains(&PowerMove::Start);
    // Only a start waits for the CD. Otherwise the report of a stop would be withheld until the download has ended.
    if starts && let Some(fetch) = cd::fetch(input, record, domain.map(|domain| &domain.attached)) {
        return fetch;
    }
    // Chaining onto the volumes' steps saves one round. Starts are not chained: they would delay the volumes' report too long.
    let chained = !starts
        && domain.is_none()
        && record.instance.volumes().all(|volume| volume::is_created_next(input, volume));
    let after = if chained { std::mem::take(&mut waiting) } else { Vec::new() };
    if !waiting.is_empty() {
        // The guest cannot start, but a power-off is still recorded.
        let moves = if starts { Vec::new() } else { power.moves };
        let mut plan = ObjectPlan::new(power_actions(input, record, moves), claims(record));
        plan.progress = Progress::Blocked(volume_obstacle(input, uid, waiting));
        return plan;
    }
    if starts && let Some(obstacle) = volume::missing_key(input, record.instance.volumes()) {
        return ObjectPlan::blocked(obstacle);
    }
    // Power steps do not affect progress: an instance is present once it is defined, on or off.
    let mut plan = ObjectPlan::new(preparation(input, record, domain, starts), claims(record));
    plan.wake_after = power.wake_after;
    plan.actions.extend(power_actions(input, record, power.moves));
    if !after.is_empty() {
        plan.progress = Progress::Blocked(Obstacle::Volumes(after.clone()));
        plan.after = after;
    }
    plan
}

/// Returns a running guest other than `instance` that has a volume open. A restored control plane does not know the attachments that
/// were made after its backup, and Ceph would admit a second writer from the same host.
fn other_guest(input: PlanInput<'_>, instance: Uuid, volume: Uuid) -> Option<Uuid> {
    let domains = input.world.domains.as_ref()?;
    let has_volume = |user: &Uuid| domains.get(user).is_some_and(|domain| domain.has_open(volume));
    input.ledger.users(volume).filter(|user| *user != instance).find(has_volume)
}

/// Returns the obstacle of an instance that waits for these volumes.
fn volume_obstacle(input: PlanInput<'_>, instance: Uuid, waiting: Vec<Uuid>) -> Obstacle {
    let taken = waiting.iter().find_map(|&volume| {
        Some(Obstacle::VolumeOfOtherGuest { volume, guest: other_guest(input, instance, volume)? })
    });
    taken.unwrap_or(Obstacle::Volumes(waiting))
}

/// Returns whether every file system that the guest found full has free space again.
fn has_free_space(input: PlanInput<'_>, record: &InstanceRecord, domain: &Domain) -> bool {
    let disks = record.instance.hardware.iter().flat_map(|hardware| &hardware.disks);
    domain.full_disks.iter().all(|name| {
        let disk = disks.clone().find(|disk| target_name(disk.slot) == *name);
        let usage = match disk.and_then(|disk| input.ledger.volumes.get(&disk.volume)?.volume.pool.as_ref()) {
            Some(own) => input
                .world
                .pools
                .iter()
                .flatten()
                .find(|pool| pool.name == own.name)
                .and_then(|pool| pool.disk),
            None => input.world.disk,
        };
        usage.as_ref().is_some_and(usage::has_space_for_guests)
    })
}

/// Returns the steps that prepare a stopped guest for a start.
fn preparation(
    input: PlanInput<'_>,
    record: &Arc<InstanceRecord>,
    domain: Option<&Domain>,
    starts: bool,
) -> Vec<Action> {
    let uid = record.instance.uid;
    let mut actions = Vec::new();
    if !input.world.run_dirs.contains(&uid) {
        actions.push(Action::CreateRunDir(uid));
    }
    if input.world.frozen.contains(&uid) {
        actions.push(Action::Thaw(uid));
    }
    let is_rescue = record.instance.rescue.is_some();
    if is_rescue && starts || is_rescue != domain.is_some_and(|domain| domain.attached.is_rescue) {
        actions.push(Action::MarkRescue(uid, is_rescue));
    }
    if input.world.seeds.get(&uid) != Some(&record.seed_fingerprint) {
        actions.push(Action::WriteSeed(uid, SharedSeed(record.clone())));
    }
    if let Some(guest) = super::guest(input.host, input.ledger, record, &input.world.in_ceph)
        && domain.and_then(|domain| domain.definition.as_deref()) != Some(guest.digest().as_str())
    {
        if let Some(volume) = domain.and_then(|domain| new_boot_volume(input, record, domain))
            && is_from_image(volume)
        {
            actions.push(Action::MarkFirstBoot { instance: uid, volume: volume.uid });
        }
        actions.push(Action::Define(guest));
    }
    actions
}

/// Returns whether a volume was created from an image. A copy of a snapshot or backup has booted before.
fn is_from_image(volume: &Volume) -> bool {
    volume.source.is_some() && volume.copied_from.is_none() && !volume.from_backup
}

/// Returns the boot volume if `domain` was defined without it.
fn new_boot_volume<'a>(input: PlanInput<'a>, record: &InstanceRecord, domain: &Domain) -> Option<&'a Volume> {
    let volume = &input.ledger.volumes.get(&record.instance.volumes().next()?)?.volume;
    let is_new = !domain.attached.disks.contains_key(&volume.uid);
    (domain.definition.is_some() && is_new).then_some(volume)
}

fn power_actions(input: PlanInput<'_>, record: &InstanceRecord, moves: Vec<PowerMove>) -> Vec<Action> {
    let uid = record.instance.uid;
    // A NIC that was added after QEMU's launch has no tap yet. It is hot-plugged once the guest executes.
    let launched =
        input.world.domains.as_ref().and_then(|domains| domains.get(&uid)).filter(|domain| domain.running);
    let has_tap =
        |nic: &&Nic| launched.is_none_or(|domain| domain.attached.taps.contains(&rempart_net::tap(nic.uid)));
    let mut actions = Vec::new();
    let is_encrypted =
        |volume: &Uuid| input.ledger.volumes.get(volume).is_some_and(|record| record.volume.encrypted);
    for power_move in moves {
        let action = match power_move {
            PowerMove::Record(record) => Action::RecordPower(uid, record),
            PowerMove::Start => {
                // A SATA disk cannot be hot-plugged, so QEMU needs its key from the start.
                let is_sata =
                    record.instance.hardware.as_ref().is_some_and(|hardware| hardware.emulated_devices);
                let boot = record.instance.volumes().next();
                actions.extend(boot.filter(|boot| is_sata && is_encrypted(boot)).map(Action::GiveKey));
                // The same holds for a disk that librbd encrypts.
                let uses_librbd = |volume: &Uuid| {
                    input.world.in_ceph.get(volume).is_some_and(|access| access.is_encrypted_by_librbd)
                };
                actions.extend(record.instance.volumes().filter(uses_librbd).map(Action::GiveKey));
                start(input, record)
            }
            PowerMove::Resume => {
                // The guest must not execute before the rules of its networks are in force.
                let nics =
                    record.instance.hardware.iter().flat_map(|hardware| &hardware.nics).filter(has_tap);
                let nics =
                    nics.filter_map(|nic| Some(Action::AttachNic { network: nic.network?, nic: nic.uid }));
                actions.extend(nics);
                // Resuming attaches the encrypted disks, which need their keys.
                actions.extend(record.instance.volumes().filter(is_encrypted).map(Action::GiveKey));
                Action::Resume(uid)
            }
            PowerMove::PressButton(generation) => Action::PressPowerButton(uid, generation),
            PowerMove::PowerOff => Action::PowerOff(uid),
        };
        actions.push(action);
    }
    actions
}

/// Returns the step that launches a guest. The definition of a stopped guest has no GPUs, so it is redefined once it is off again.
fn start(input: PlanInput<'_>, record: &InstanceRecord) -> Action {
    let with_gpus = || {
        let gpus = record.instance.hardware.as_ref()?.gpus.clone()?;
        let guest = super::guest(input.host, input.ledger, record, &input.world.in_ceph)?;
        Some(Action::StartWithGpus(Box::new(guest), gpus))
    };
    with_gpus().unwrap_or(Action::Start(record.instance.uid))
}

fn claims(record: &InstanceRecord) -> BTreeSet<Claim> {
    record.all_volumes().map(Claim::Volume).chain([Claim::Instance(record.instance.uid)]).collect()
}
