//! Migrations: moving an instance with its volumes, or an unattached volume, to another host.
//!
//! ```text
//!   Preparing ──────────────────────────────────────────────────────────────┐ Before the transfer, the log can end the
//!      │ the target is ready                                                │ migration: a host fails, a wait times out,
//!   Queued ─────────────────────────────────────────────────────────────────┤ or a request cancels or supersedes it.
//!      │ other work has ended; if cold, the preflight check has passed      │
//!   Stopping (only for a cold migration of a running guest) ────────────────┤
//!      │ the guest is off                                                   │
//!   Transferring ── the source aborts ──────────────────────────────────────┤
//!      │      └──── the source is fenced, so the target decides:            │
//!      │ handover     ├─ it has discarded its copy, or is fenced too ──┐    │
//!      ├──────────────┴─ it had taken over already                     │    │
//!   Confirming ── the target fails over, or is revoked ────────────────┤    │
//!      │ the target reports the arrival                                │    │
//!   CleaningUp <───────────────────────────────────────────────────────│────┘
//!      │ the stale copy is deleted, or its host is fenced or revoked   │
//!   Finished <─────────────────────────────────────────────────────────┘
//! ```
//!
//! Invariants (`docs/design/migration-and-failover.md`):
//!
//! - Once the transfer has begun, only the source decides between handover and abort, and the log follows its decision. The target
//!   decides instead only after the source has been fenced, because a fenced source can no longer write to the volumes.
//! - The placement changes only with a handover.
//! - A host is told to discard its copy only after an arrival or an abort has proven the copy of the other host.
//! - A guest is shut down only after the source's preflight check has passed, if its agent can run one.

mod apply;
mod desired;
pub(crate) mod drain;
mod drain_status;
mod due;
pub(crate) mod explain;
mod gather;
mod guests;
pub(crate) mod obstacle;
mod plan;
mod rules;
#[cfg(test)]
mod tests;
mod waits;

use std::sync::Arc;

use rempart_api::migration::{MigrationPhase, MigrationSupport};
use rempart_api::{Kind, Phase};
use uuid::Uuid;

use super::failover::Evacuation;
use crate::core::agents::AgentFeature;
use crate::core::capacity::requirements::has_capacity;
use crate::core::command::InventoryKind;
use crate::core::object::instance::is_on;
use crate::core::object::{Detail, HostDetail, MigrationDetail, Object, PendingSize, Preflight};
use crate::core::state::State;
use crate::core::transition::overdue;
use crate::core::version::ClusterVersion;
pub use desired::{DesiredMigration, MigrationOrder};
pub(crate) use drain::{is_left_by_drain, subjects};
pub(crate) use drain_status::drain_events;
pub use drain_status::drain_status;
pub(crate) use due::storable;
pub use due::{DueMigration, due_migrations};
pub(crate) use gather::{GatherStep, failed_targets, gather_step};
use obstacle::MoveObstacle;
pub use plan::choose_target;
pub(crate) use plan::{MigrationPlan, awaited_change};
pub(crate) use waits::{GuestOutage, shortened_limit_seconds};

/// The next change of a migration that needs no report from a host.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum MigrationStep {
    RequestPreflight,
    StopGuest,
    Transfer,
    Fail(String),
    /// Nothing is left to prove, because every member is being deleted.
    CleanUp,
    /// The stale copy is deleted, or the host that should confirm or delete its copy was revoked or has failed.
    Finish,
    /// The source is fenced, and its resources are due to leave it.
    LetTargetDecide,
    /// The target is fenced too.
    Abandon,
}

impl State {
    /// Returns whether `object` has moved away from `host` for good, so that a copy there is an orphan like any other.
    pub(crate) fn has_left(&self, object: &Object, host: &str) -> bool {
        self.core.version >= ClusterVersion::WITH_MIGRATIONS
            && object.placement().is_some_and(|placement| *placement.host != *host)
            && object.pool().is_none()
            && (self.core.version >= ClusterVersion::WITH_RECOVERY_UNDO
                || !matches!(&object.detail, Detail::Volume(volume) if volume.gone))
            && !self.is_in_unfinished_migration(object.uid)
    }

    fn migration_support(&self, host: &str) -> Option<MigrationSupport> {
        self.host_detail(host)?.report.migration
    }

    /// Returns the next change of a migration, if it needs no report from a host.
    pub(crate) fn migration_step(&self, migration: &Object) -> Option<MigrationStep> {
        let detail = migration.migration()?;
        let (source, target) = (&detail.progress.source, &detail.progress.target);
        let is_revoked = |host: &str| self.host_detail(host).is_none_or(HostDetail::is_revoked);
        let is_lost = |host: &str| is_revoked(host) || self.has_failed(host);
        let evacuation = || Evacuation::due(self, self.by_uid(detail.subject())?);
        let is_abandoned = || self.members_of(detail).all(|member| member.is_deleting());
        match detail.progress.phase {
            MigrationPhase::Preparing | MigrationPhase::Queued | MigrationPhase::Stopping => {
                self.step_before_transfer(migration, detail)
            }
            // The target has yet to decide. If it fails too, the transfer is abandoned, so that the members can fail over.
            MigrationPhase::Transferring if detail.source_fenced => {
                let volumes = self.volumes_moving_with(self.by_uid(detail.subject())?);
                // The target may have written to its own copies, which only a recovery may give up.
                let loses_no_data = detail
                    .members
                    .iter()
                    .all(|member| member.shared || member.kind == InventoryKind::Instance);
                let is_accepted =
                    loses_no_data || evacuation().is_some() || self.fence_of(target)?.recovering;
                (is_accepted && self.is_fenced_for(target, &volumes)).then_some(MigrationStep::Abandon)
            }
            // The fenced source may have handed over without reporting it, so only the target knows where the members are.
            MigrationPhase::Transferring if evacuation().is_some() => Some(MigrationStep::LetTargetDecide),
            // A revoked source never reports its decision, which stops mattering once an operator has released the members.
            MigrationPhase::Transferring => (is_revoked(source) && self.by_uid(detail.subject()).is_none())
                .then(|| MigrationStep::Fail(format!("host {source} was revoked"))),
            // The source's copy may be the only one left, so it stays, as an orphan.
            // A fenced target needs the order if it returns before its resources have left; their failover or recovery ends the migration.
            MigrationPhase::Confirming if is_revoked(target) => Some(MigrationStep::Finish),
            MigrationPhase::Confirming
                if self.core.version < ClusterVersion::WITH_TAKEOVER_DURING_RECOVERY
                    && self.fence_of(target).is_some_and(|fence| fence.recovering) =>
            {
                Some(MigrationStep::Finish)
            }
            MigrationPhase::Confirming => is_abandoned().then_some(MigrationStep::CleanUp),
            MigrationPhase::CleaningUp => {
                // A lost host cannot delete its copy, which becomes an orphan if that host returns.
                let is_clean = detail.cleaned_up || is_lost(detail.host_to_clean_up()?);
                (is_clean && self.guest_outage(detail) != Some(GuestOutage::Starting))
                    .then_some(MigrationStep::Finish)
            }
            MigrationPhase::Finished | MigrationPhase::Unknown => None,
        }
    }

    fn step_before_transfer(&self, migration: &Object, detail: &MigrationDetail) -> Option<MigrationStep> {
        let progress = &detail.progress;
        // No host can hand over yet, so failing is safe, and it frees the members for a failover or another attempt.
        let is_down = |host: &&String| self.host_detail(host).is_none_or(|host| !host.reachable);
        if let Some(host) = [&progress.source, &progress.target].into_iter().find(is_down) {
            return Some(MigrationStep::Fail(format!("host {host} is unreachable")));
        }
        if progress.phase == MigrationPhase::Preparing
            || detail.preflight == Some(Preflight::Requested)
            || self.transfer_blocker(detail).is_some()
        {
            return self.timeout_of(migration, detail).map(MigrationStep::Fail);
        }
        let subject = self.by_uid(detail.subject())?;
        if progress.phase != MigrationPhase::Queued || progress.live || !is_on(subject) {
            return Some(MigrationStep::Transfer);
        }
        if self.core.version < ClusterVersion::WITH_SAFE_DRAINS {
            return Some(MigrationStep::StopGuest);
        }
        // The migration may have been queued for hours since its plan was checked.
        Some(match self.check_restart_on(subject, &progress.target) {
            Err(why) => MigrationStep::Fail(why.to_string()),
            Ok(()) if detail.preflight.is_none() && self.runs_preflight(&progress.source) => {
                MigrationStep::RequestPreflight
            }
            Ok(()) => MigrationStep::StopGuest,
        })
    }

    /// Returns the reason why a guest that is shut down now would not start on `target`, or would soon be stopped there.
    fn check_restart_on(&self, instance: &Object, target: &str) -> Result<(), MoveObstacle> {
        match self.host_detail(target) {
            Some(host) if !host.report.hypervisor.available => {
                Err(MoveObstacle::TargetLibvirtDown(target.to_owned()))
            }
            Some(host) if host.drain.is_some() => Err(MoveObstacle::TargetDrained(target.to_owned())),
            _ => plan::check_unlocked(self, instance),
        }
    }

    pub(crate) fn runs_preflight(&self, host: &str) -> bool {
        self.host_detail(host).is_some_and(|host| host.supports(AgentFeature::Preflight))
    }

    /// Returns the size that an instance waits for, if its current host has the capacity after all.
    pub(crate) fn awaited_size_that_fits(&self, object: &Object) -> Option<PendingSize> {
        let Detail::Instance(instance) = &object.detail else { return None };
        let (size, hardware) = instance.awaited.as_ref()?.size.zip(instance.hardware.as_ref())?;
        let more =
            (size.vcpus.saturating_sub(hardware.vcpus), size.memory_mib.saturating_sub(hardware.memory_mib));
        let fits = has_capacity(self, &object.placement()?.host, more);
        (fits && object.incoming().is_none() && !object.is_deleting()).then_some(size)
    }

    /// Returns all migrations, including the finished ones.
    fn all_migrations(&self) -> impl Iterator<Item = (&Arc<Object>, &MigrationDetail)> {
        self.of_kind(Kind::Migration).filter_map(|object| Some((object, object.migration()?)))
    }

    /// Returns whether a decided migration of this instance or volume can be expected to finish soon.
    pub(crate) fn is_finishing_migration(&self, subject: Uuid) -> bool {
        self.unfinished_migrations().any(|(migration, detail)| {
            detail.subject() == subject
                && migration.status.state == Phase::Creating
                && overdue(self, migration).is_none()
                && detail
                    .host_to_clean_up()
                    .and_then(|host| self.host_detail(host))
                    .is_some_and(|host| host.reachable)
        })
    }

    /// Returns the migrations of one instance or volume, newest first.
    fn attempts(&self, subject: Uuid) -> Vec<(&Arc<Object>, &MigrationDetail)> {
        let mut attempts: Vec<_> =
            self.all_migrations().filter(|(_, detail)| detail.subject() == subject).collect();
        attempts.sort_by_key(|(object, _)| std::cmp::Reverse((object.created_at, object.changed_index)));
        attempts
    }
}
