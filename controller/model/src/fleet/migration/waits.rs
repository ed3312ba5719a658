//! The waits of a migration before and after its transfer, and how each of them ends.
//!
//! Work that makes progress may take hours, and has its own deadline. Once that work fails or is overdue, the migration's deadline
//! shrinks to minutes. A migration that misses such a deadline fails, so that a drain can try again or apply its fallback.

use rempart_api::compute::PowerState;
use rempart_api::migration::MigrationPhase;
use uuid::Uuid;

use crate::core::conflicts::{Activity, Decision, Operation};
use crate::core::message::Message;
use crate::core::object::instance::is_settled;
use crate::core::object::{Detail, MigrationDetail, Object, OffCause, Preflight};
use crate::core::state::State;
use crate::core::transition::{Step, current_step, overdue};
use crate::core::version::ClusterVersion;

/// Time for a host to prepare, to run the preflight check, or to shut the guest down. It covers a restart of its libvirtd.
const HOST_LIMIT_SECONDS: u64 = 300;
/// Time for failing work to recover, and for a booting guest to release a detached volume.
pub(super) const STALL_LIMIT_SECONDS: u32 = 120;

/// The work that a prepared migration waits for.
#[derive(Debug, Clone, Copy)]
pub(crate) enum TransferBlocker<'a> {
    /// This host runs its maximum number of transfers.
    BusyHost(&'a str),
    /// A change to this member, or this snapshot, backup or copy of one, must end on the source.
    Work(&'a Object),
}

/// A guest that ran before its migration, and is off although its tenant has not stopped it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum GuestOutage {
    Starting,
    /// The guest has failed to start, or has crashed. The text gives the cause.
    Failed(String),
}

impl TransferBlocker<'_> {
    /// Returns the words that follow "waiting for".
    pub(crate) fn describe(self, state: &State) -> Message {
        match self {
            Self::BusyHost(host) => message!("migration.queued-for-host", "other migrations of host {host}"),
            Self::Work(object) => match (state.held_volume(object), state.locked_volume(object)) {
                (Some(volume), _) => message!(
                    "migration.queued-for-release",
                    "the guest to release the detached volume {volume}"
                ),
                (_, Some(volume)) if is_failing(object) => {
                    message!("migration.queued-for-key", "the tenant to unlock volume {}", volume.urn.name())
                }
                _ if object.work().is_some() => {
                    message!("migration.queued-for-change", "a change to {}", object.urn)
                }
                _ => object.urn.to_string().into(),
            },
        }
    }

    fn is_stalled(self, state: &State) -> bool {
        match self {
            Self::BusyHost(host) => {
                let mut transfers =
                    state.migrations_of(host).filter(|(_, other)| other.holds_transfer_slot());
                transfers.all(|(other, _)| overdue(state, other).is_some())
            }
            Self::Work(object) => {
                let step = current_step(state, object).map(|current| current.step);
                matches!(step, Some(Step::Failing | Step::AwaitingPowerOff))
                    || is_failing(object)
                    || overdue(state, object).is_some()
            }
        }
    }
}

fn is_failing(object: &Object) -> bool {
    match &object.detail {
        Detail::Snapshot(snapshot) => snapshot.failure.is_some(),
        Detail::Backup(backup) => backup.failure.is_some(),
        _ => object.work().is_some_and(|work| work.observed().obstacle().is_some()),
    }
}

/// Returns the time limit of a step that holds up a migration or a drain; `None` if the step's usual limit applies.
pub(crate) fn shortened_limit_seconds(state: &State, object: &Object, step: Step) -> Option<u64> {
    if state.core.version < ClusterVersion::WITH_SAFE_DRAINS {
        return None;
    }
    let is_stalled = match step {
        Step::DetachingVolume => {
            object.incoming().is_some() || state.host_detail(&object.placement()?.host)?.drain.is_some()
        }
        Step::PreparingMigration => {
            let detail = object.migration()?;
            if detail.progress.phase != MigrationPhase::Queued
                || detail.preflight == Some(Preflight::Requested)
            {
                let stopping = state
                    .by_uid(detail.subject())
                    .filter(|_| detail.progress.phase == MigrationPhase::Stopping);
                return Some(HOST_LIMIT_SECONDS + stopping.map_or(0, |guest| guest.extra_shutdown_seconds()));
            }
            state.transfer_blocker(detail)?.is_stalled(state)
        }
        _ => false,
    };
    is_stalled.then_some(STALL_LIMIT_SECONDS.into())
}

impl State {
    /// Returns the work that a prepared migration waits for; `None` if its transfer can begin.
    pub(crate) fn transfer_blocker<'a>(&'a self, detail: &'a MigrationDetail) -> Option<TransferBlocker<'a>> {
        let is_full = |host: &&String| {
            let transfers = self.migrations_of(host).filter(|(_, other)| other.holds_transfer_slot()).count();
            self.migration_support(host).is_none_or(|support| transfers >= support.max_parallel as usize)
        };
        let progress = &detail.progress;
        if let Some(host) = [&progress.source, &progress.target]
            .into_iter()
            .find(is_full)
            .filter(|_| !detail.holds_transfer_slot())
        {
            return Some(TransferBlocker::BusyHost(host));
        }
        // The shutdown for a cold migration completes a detachment, even if the guest hangs, and ends a start that lacks a GPU.
        let will_stop = detail.guest.is_some() && !progress.live && progress.phase < MigrationPhase::Stopping;
        let needs_stop = |member: &Object| self.held_volume(member).is_some() || member.awaits_gpus();
        let mut members = self.members_of(detail).filter(|member| !(will_stop && needs_stop(member)));
        members.find_map(|member| self.work_on(member, detail)).map(TransferBlocker::Work)
    }

    /// Returns the object whose work on `member` must end on the current host.
    fn work_on<'a>(&'a self, member: &'a Object, detail: &MigrationDetail) -> Option<&'a Object> {
        if let Detail::Instance(instance) = &member.detail {
            // The instance's volumes are members of their own, and a detachment counts only until the instance is settled.
            let mut awaited = self.own_conflicts(
                super::plan::operation_for(member, detail.progress.live),
                member,
                Decision::Wait,
            );
            return (!is_settled(instance) || awaited.any(|work| work.activity != Activity::Detaching))
                .then_some(member);
        }
        // A backup's snapshot moves with its volume, so the target can store it. That wastes the source's work, so the migration waits,
        // but not for a failing backup, nor while its guest is off. Agents of 0.3.0 would keep storing it beside the target.
        let can_follow = |backup: &Object| {
            // One host stores all volumes of a backup, including one that has been detached since.
            let is_member = |uid: Uuid| detail.members.iter().any(|member| member.uid == uid);
            self.runs_preflight(&detail.progress.source)
                && backup.snapshot_volumes().iter().all(|volume| is_member(volume.uid))
                && (detail.progress.phase == MigrationPhase::Stopping
                    || TransferBlocker::Work(backup).is_stalled(self))
        };
        // The chosen work decides the time limit and the stored failure, so all releases must choose alike: the volume's own work, then
        // its image, then its snapshots and backups in the order of their URNs.
        let precedence = |cause: &&'a Object| match &cause.detail {
            _ if cause.uid == member.uid => (0, None),
            Detail::Image(_) => (1, None),
            Detail::Volume(copy) => {
                (2, copy.copied_from.and_then(|from| self.by_uid(from.snapshot)).map(|source| &source.urn))
            }
            _ => (2, Some(&cause.urn)),
        };
        self.conflicts(Operation::MigrateVolume, member, Decision::Wait)
            .filter(|work| work.activity != Activity::BackingUp || !can_follow(work.cause))
            .map(|work| work.cause)
            .min_by_key(precedence)
    }

    /// Returns the reason why a waiting migration fails, if it has missed a shortened deadline.
    pub(super) fn timeout_of(&self, migration: &Object, detail: &MigrationDetail) -> Option<String> {
        shortened_limit_seconds(self, migration, overdue(self, migration)?.step)?;
        let progress = &detail.progress;
        let awaited = match (progress.phase, detail.preflight) {
            (MigrationPhase::Preparing, _) => format!("host {} to get ready", progress.target),
            (_, Some(Preflight::Requested)) => {
                format!("host {} to reach host {}", progress.source, progress.target)
            }
            _ => self.transfer_blocker(detail)?.describe(self).into(),
        };
        Some(format!("it timed out waiting for {awaited}"))
    }

    /// Returns the outage of a migration's guest; `None` if the guest runs or is not meant to.
    pub(crate) fn guest_outage(&self, detail: &MigrationDetail) -> Option<GuestOutage> {
        let object =
            detail.guest.and(self.by_uid(detail.subject())).filter(|object| !object.is_deleting())?;
        let Detail::Instance(instance) = &object.detail else { return None };
        // With a pending change, the guest is still shutting down.
        if instance.power_state == PowerState::On && instance.pending.is_none() {
            return None;
        }
        let host = &object.placement()?.host;
        let why = match instance.work.observed().obstacle() {
            _ if instance.off_cause == Some(OffCause::Crashed) => "it has crashed".to_owned(),
            _ if !instance.is_meant_to_run() => return None,
            _ if !self.host_detail(host)?.reachable => format!("host {host} is unreachable"),
            Some(failure) if failure.awaits_key() => {
                "a volume is locked; have its tenant supply the key".to_owned()
            }
            Some(failure) => format!("host {host} cannot start it ({})", failure.reason),
            None if overdue(self, object).is_some() => format!("host {host} has not started it in time"),
            None => return Some(GuestOutage::Starting),
        };
        Some(GuestOutage::Failed(why))
    }
}
