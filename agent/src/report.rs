//! Builds reports for the controllers from the ledger, the world and the plan, never from remembered intentions.
//!
//! An [`Observation`] is the complete reportable state; [`difference`] turns two of them into messages. The complete state is sent
//! after each connect, and afterwards only the newest state of each object, so losing a session loses nothing.
//!
//! Invariants: ABSENT is reported only for an object that was desired ABSENT and is entirely gone; a generation is reported only
//! once it is realised (a report with a failure names the failing generation); nothing is reported about domains while the
//! hypervisor is unavailable; text that tenants can read contains no path or host name.

use crate::desired::{Object, Presence};
use crate::disk::usage;
use crate::ledger::power::{PowerRecord, PowerStep, SelfStopCause};
use crate::ledger::{InstanceRecord, LedgerSnapshot, VolumeRecord};
use crate::plan::{Action, ObjectPlan, Obstacle, Progress};
use crate::services::GuestRun;
use crate::vm::OffCause;
use crate::world::{ObservedHost, VolumeState};
use imbl::OrdMap;
use rempart_proto::agent::v1 as wire;
use scope::RoundScope;
use std::collections::BTreeMap;
use std::sync::Arc;
use uuid::Uuid;

pub mod failure;
mod inventory;
mod messages;
pub mod migrations;
mod paused;
pub mod scope;
#[cfg(test)]
mod tests;

pub use messages::{can_wait, difference, removals};

/// The complete reportable state of this host at one moment.
#[derive(Debug, Clone, Default)]
pub struct Observation {
    /// Volumes with a reportable state.
    pub volumes: OrdMap<Uuid, Arc<wire::VolumeObserved>>,
    /// Instances with a reportable state.
    pub instances: OrdMap<Uuid, Arc<wire::InstanceObserved>>,
    /// Whether the hypervisor service answers.
    pub hypervisor: wire::HypervisorHealth,
    /// Domains that are not in the desired state.
    pub unexpected: Vec<wire::UnexpectedDomain>,
    /// Orphans; `None` before the first scan.
    pub orphans: Option<Vec<wire::Orphan>>,
    /// The full inventory, if it was requested and could be taken.
    pub inventory: Option<wire::Everything>,
    /// Disk usage; `None` if unknown.
    pub disk: Option<wire::DiskUsage>,
    /// Status of the storage pools; `None` before the first check.
    pub pools: Option<Vec<wire::Pool>>,
    /// The GPUs that the operator offers.
    pub gpus: Vec<wire::Gpu>,
    /// The migrations in the ledger.
    pub migrations: BTreeMap<Uuid, migrations::ObservedMigration>,
}

impl PartialEq for Observation {
    fn eq(&self, other: &Self) -> bool {
        self.differs_in_volumes_at_most(other) && are_same(&self.volumes, &other.volumes)
    }
}

impl Observation {
    fn differs_in_volumes_at_most(&self, other: &Self) -> bool {
        // Destructure exhaustively, so that a new field cannot be forgotten here.
        let Self {
            volumes: _,
            instances,
            hypervisor,
            unexpected,
            orphans,
            inventory,
            disk,
            pools,
            gpus,
            migrations,
        } = other;
        self.hypervisor == *hypervisor
            && self.unexpected == *unexpected
            && self.orphans == *orphans
            && self.inventory == *inventory
            && self.disk == *disk
            && self.pools == *pools
            && self.gpus == *gpus
            && self.migrations == *migrations
            && are_same(&self.instances, instances)
    }
}

/// Compares two maps, with a shortcut for maps that share their content.
fn are_same<T: PartialEq>(one: &OrdMap<Uuid, Arc<T>>, other: &OrdMap<Uuid, Arc<T>>) -> bool {
    one.ptr_eq(other) || one == other
}

/// The inputs of a report.
#[derive(Debug, Clone, Copy)]
pub struct ReportSources<'a> {
    /// The observed objects. All others keep their last reported state.
    pub scope: &'a RoundScope,
    /// The desired state.
    pub ledger: &'a LedgerSnapshot,
    /// The observed state.
    pub world: &'a ObservedHost,
    /// The plan for each object.
    pub plans: &'a BTreeMap<Object, ObjectPlan>,
    /// Steps that failed and wait for another try.
    pub failures: &'a BTreeMap<Object, wire::Failure>,
    /// Whether the hypervisor service answers.
    pub hypervisor: &'a wire::HypervisorHealth,
    /// Orphans, as of the last scan.
    pub orphans: Option<&'a Vec<wire::Orphan>>,
}

/// Builds the observation that follows `last`. Objects without new information keep their last state.
pub fn observe(last: &Observation, sources: ReportSources<'_>) -> Observation {
    let mut now = Observation {
        hypervisor: sources.hypervisor.clone(),
        orphans: sources.orphans.cloned(),
        disk: disk(last.disk, sources.world.disk),
        pools: pools(last.pools.as_ref(), sources.world.pools.as_ref()),
        gpus: sources.world.gpus.clone(),
        ..Observation::default()
    };
    if let RoundScope::Objects(objects) = sources.scope {
        (now.volumes, now.instances) = (last.volumes.clone(), last.instances.clone());
        now.unexpected.clone_from(&last.unexpected);
        for object in objects {
            match object {
                Object::Volume(uid) if !sources.ledger.lists(uid) => {
                    report_object(&mut now.volumes, *uid, None)
                }
                Object::Instance(uid) if !sources.ledger.lists(uid) => {
                    report_object(&mut now.instances, *uid, None)
                }
                Object::Volume(_) | Object::Instance(_) => {}
            }
        }
    }
    for (uid, record) in sources.ledger.volumes.iter().filter(|(_, record)| record.listed) {
        report_object(&mut now.volumes, *uid, volume(last.volumes.get(uid), *uid, record, sources));
    }
    for (uid, record) in sources.ledger.instances.iter().filter(|(_, record)| record.listed) {
        let volume_failure = |uid: &Uuid| now.volumes.get(uid).and_then(|volume| volume.failure.as_ref());
        let failure = failure_of_instance(*uid, sources, volume_failure);
        report_object(
            &mut now.instances,
            *uid,
            instance(last.instances.get(uid), *uid, record, failure, sources),
        );
    }
    refusals(&mut now, sources.ledger);
    if !sources.scope.is_everything() {
        return now;
    }
    now.inventory = inventory::collect(sources);
    now.unexpected = match &sources.world.domains {
        None => last.unexpected.clone(),
        Some(domains) => domains
            .values()
            .filter(|domain| !sources.ledger.instances.get(&domain.uuid).is_some_and(|record| record.listed))
            .map(|domain| wire::UnexpectedDomain {
                uuid: domain.uuid.to_string(),
                name: domain.name.clone(),
                running: domain.running,
            })
            .collect(),
    };
    now
}

/// Keeps the last disk usage unless it changed significantly: small changes are not worth an entry in the controllers' log.
fn disk(last: Option<wire::DiskUsage>, observed: Option<wire::DiskUsage>) -> Option<wire::DiskUsage> {
    match (last, observed) {
        (Some(last), Some(observed)) if !usage::is_significant_change(&last, &observed) => Some(last),
        (last, observed) => observed.or(last),
    }
}

/// Like [`disk`], for each storage pool.
fn pools(last: Option<&Vec<wire::Pool>>, observed: Option<&Vec<wire::Pool>>) -> Option<Vec<wire::Pool>> {
    let mut now = observed.or(last)?.clone();
    for pool in &mut now {
        let last = last.into_iter().flatten().find(|last| last.name == pool.name);
        pool.disk = pool.disk.and(disk(last.and_then(|last| last.disk), pool.disk));
    }
    Some(now)
}

/// Sets or removes an object's observed state. An unchanged entry is left in place, which keeps comparisons cheap.
fn report_object<T: PartialEq + Clone>(
    reported: &mut OrdMap<Uuid, Arc<T>>,
    uid: Uuid,
    observed: Option<Arc<T>>,
) {
    match observed {
        observed if reported.get(&uid) == observed.as_ref() => {}
        Some(observed) => _ = reported.insert(uid, observed),
        None => _ = reported.remove(&uid),
    }
}

fn volume(
    last: Option<&Arc<wire::VolumeObserved>>,
    uid: Uuid,
    record: &VolumeRecord,
    sources: ReportSources<'_>,
) -> Option<Arc<wire::VolumeObserved>> {
    let object = Object::Volume(uid);
    let desired = &record.volume;
    let ObjectPlan { progress, actions, .. } = sources.plans.get(&object)?;
    let mut failure = sources.failures.get(&object).cloned().or_else(|| match progress {
        Progress::Blocked(obstacle) => Some(failure::of_obstacle(obstacle)),
        _ => None,
    });
    failure = failure.or_else(|| after_lock(last?.failure.as_ref(), desired.presence, progress));
    // The volume itself is as desired, so a failure concerns its capture or a snapshot.
    let is_ready = desired.presence == Presence::Present && *progress == Progress::Reached;
    let secondary_failure = if is_ready { failure.take() } else { None };
    let of_snapshot = matches!(actions[..], [Action::TakeSnapshot { .. } | Action::DropSnapshot { .. }]);
    let (snapshot_failure, capture_failure) =
        if of_snapshot { (secondary_failure, None) } else { (None, secondary_failure) };
    let presence = presence(desired.presence, progress, failure.is_some());
    let locked = desired.customer_key.is_some() && sources.world.missing_keys.contains(&uid);
    match presence {
        None => {
            last.map(|last| Arc::new(wire::VolumeObserved { locked, ..wire::VolumeObserved::clone(last) }))
        }
        Some(presence) => Some(Arc::new(wire::VolumeObserved {
            locked,
            has_tpm: desired.tpm.exists,
            uid: uid.to_string(),
            generation: desired.generation,
            epoch: desired.epoch,
            presence: presence.into(),
            failure: failure.clone(),
            capture_failure,
            snapshots: snapshots(record, sources.world, snapshot_failure.or(failure)),
        })),
    }
}

/// Returns a volume's snapshot report, or `None` if no snapshot or restore is desired.
fn snapshots(
    record: &VolumeRecord,
    world: &ObservedHost,
    failure: Option<wire::Failure>,
) -> Option<wire::Snapshots> {
    let desired = &record.volume;
    let VolumeState::Exists(file) = world.volumes.get(&desired.uid)? else { return None };
    if desired.snapshots.is_empty() && desired.restore.is_none() {
        return None;
    }
    let taken = file.snapshots.iter();
    let taken = taken.map(|(uid, unix_ms)| wire::TakenSnapshot { uid: uid.to_string(), unix_ms: *unix_ms });
    let restored_id = record.restored.map(|id| id.to_string()).unwrap_or_default();
    Some(wire::Snapshots { taken: taken.collect(), restored_id, failure })
}

fn failure_of_instance<'a>(
    uid: Uuid,
    sources: ReportSources<'_>,
    volume_failure: impl Fn(&Uuid) -> Option<&'a wire::Failure>,
) -> Option<wire::Failure> {
    let object = Object::Instance(uid);
    if let Some(failure) = paused::by_storage(uid, sources) {
        return Some(failure);
    }
    if let Some(failure) = sources.failures.get(&object) {
        return Some(failure.clone());
    }
    let Progress::Blocked(obstacle) = &sources.plans.get(&object)?.progress else { return None };
    let Obstacle::Volumes(volumes) = obstacle else { return Some(failure::of_obstacle(obstacle)) };
    // A volume that is being created is not a failure; one that failed, or that the controllers never sent, is.
    let usable = |uid: &Uuid| {
        let record = sources.ledger.volumes.get(uid);
        record.is_some_and(|record| record.listed && record.volume.presence == Presence::Present)
    };
    if let Some(missing) = volumes.iter().find(|uid| !usable(uid)) {
        return Some(failure::volume_not_desired(*missing));
    }
    let cause =
        volumes.iter().filter_map(&volume_failure).min_by_key(|cause| cause.reason == failure::IN_PROGRESS);
    cause.map(failure::volume_unavailable)
}

/// Returns the placeholder that withdraws a key request, for an object that last reported one and is still in progress.
fn after_lock(last: Option<&wire::Failure>, desired: Presence, progress: &Progress) -> Option<wire::Failure> {
    let was_locked = failure::is_about_key(last?);
    let is_at_work = matches!(progress, Progress::Working | Progress::Blocked(_));
    (was_locked && desired == Presence::Present && is_at_work).then(failure::in_progress)
}

fn instance(
    last: Option<&Arc<wire::InstanceObserved>>,
    uid: Uuid,
    record: &InstanceRecord,
    failure: Option<wire::Failure>,
    sources: ReportSources<'_>,
) -> Option<Arc<wire::InstanceObserved>> {
    let desired = &record.instance;
    let ObjectPlan { progress, awaits_restart, .. } = sources.plans.get(&Object::Instance(uid))?;
    let awaits_restart = *awaits_restart;
    // A migration stops and starts QEMUs, which is not the guest's doing.
    let domains = sources.world.domains.as_ref().filter(|_| !sources.ledger.is_held(Object::Instance(uid)));
    let Some(domains) = domains else { return last.cloned() };
    let domain = domains.get(&uid);
    let running = domain.is_some_and(|domain| domain.running);
    let power = sources.ledger.power.get(&uid);
    let started = power.filter(|power| power.has_started_in_boot(&sources.world.boot_id));
    let is_wanted = desired.presence == Presence::Present && desired.power.on && failure.is_none();
    if is_wanted && !running && started.is_some_and(|power| power.generation == desired.power.generation) {
        // The guest ran and is now off. Wait for the next step to record the cause, or it would appear to be awaiting another start.
        return last.cloned();
    }
    let failure = failure.or_else(|| after_lock(last?.failure.as_ref(), desired.presence, progress));
    let mut observed = match presence(desired.presence, progress, failure.is_some()) {
        None => wire::InstanceObserved::clone(last?),
        Some(presence) => wire::InstanceObserved {
            uid: uid.to_string(),
            generation: desired.generation,
            epoch: desired.epoch,
            presence: presence.into(),
            failure,
            ..wire::InstanceObserved::default()
        },
    };
    observed.running = running;
    observed.power_generation = power.map_or(0, |power| power.settled_generation);
    observed.boot_id.clone_from(&sources.world.boot_id);
    observed.awaits_restart = Some(running && awaits_restart);
    let nic = desired.hardware.as_ref().and_then(|hardware| hardware.nics.first());
    observed.silent = nic.and_then(|nic| sources.world.silent.get(&nic.uid).copied()).filter(|_| running);
    observed.service = sources.world.services.get(&GuestRun::of(desired)).filter(|_| running).cloned();
    let off_cause = domain.and_then(|domain| domain.off_cause);
    observed.set_off_cause(self::off_cause(record, power, running, off_cause, &sources.world.boot_id));
    Some(Arc::new(observed))
}

/// Returns the presence to report, or `None` to keep the last report.
fn presence(desired: Presence, progress: &Progress, failed: bool) -> Option<wire::Presence> {
    match (desired, progress) {
        (Presence::Present, Progress::Reached) => Some(wire::Presence::Present),
        (Presence::Absent, Progress::Reached) => Some(wire::Presence::Absent),
        (Presence::Present, _) if failed => Some(wire::Presence::Unspecified),
        (Presence::Absent, _) if failed => Some(wire::Presence::Present),
        _ => None,
    }
}

fn off_cause(
    record: &InstanceRecord,
    power: Option<&PowerRecord>,
    running: bool,
    observed: Option<OffCause>,
    boot_id: &str,
) -> wire::PowerOffCause {
    // A run that began within this boot and has ended has a cause, even if the next step has not recorded it yet.
    let has_run =
        |power: &&PowerRecord| power.step == PowerStep::Settled || power.has_started_in_boot(boot_id);
    let Some(power) = power.filter(has_run).filter(|_| !running) else {
        return wire::PowerOffCause::Unspecified;
    };
    if power.generation != record.instance.power.generation {
        return wire::PowerOffCause::Unspecified;
    }
    if !record.instance.power.on {
        return wire::PowerOffCause::Requested;
    }
    let observed = observed.filter(|_| power.boot_id == boot_id);
    match power.ended.or_else(|| SelfStopCause::from_cause(observed)) {
        Some(SelfStopCause::ByGuest) => wire::PowerOffCause::Guest,
        Some(SelfStopCause::Crashed) => wire::PowerOffCause::Crashed,
        None => wire::PowerOffCause::Unspecified,
    }
}

/// Reports invalid objects and objects whose record was lost, each with the generation concerned.
fn refusals(now: &mut Observation, ledger: &LedgerSnapshot) {
    let damaged = ledger.damaged.iter().map(|object| (*object, 0, 0, failure::ledger_damaged()));
    let invalid = ledger.invalid.iter().map(|(object, invalid)| {
        (*object, invalid.generation, invalid.epoch, failure::desired_invalid(invalid))
    });
    for (object, generation, epoch, failure) in damaged.chain(invalid) {
        match object {
            Object::Volume(uid) => {
                let observed = wire::VolumeObserved {
                    uid: uid.to_string(),
                    generation,
                    epoch,
                    failure: Some(failure),
                    ..wire::VolumeObserved::default()
                };
                now.volumes.insert(uid, Arc::new(observed));
            }
            Object::Instance(uid) => {
                let observed = Arc::make_mut(now.instances.entry(uid).or_default());
                observed.uid = uid.to_string();
                observed.generation = generation;
                observed.epoch = epoch;
                observed.set_presence(wire::Presence::Unspecified);
                observed.failure = Some(failure);
            }
        }
    }
}
