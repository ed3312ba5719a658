//! The state of a cluster that was restored from a backup, and its read-only phase.
//!
//! ```text
//!   State of the backup -- restored --> read-only -- Compare, host by host --> Resume --> writable
//! ```
//!
//! Invariant: nothing that the old cluster issued after the backup is mistaken for this cluster's. Desired states are ordered by
//! incarnation first, and reports by placement epoch; a restore raises both above all earlier values.

mod compare;

use std::collections::BTreeMap;
use std::sync::Arc;

use rempart_api::migration::{MigrationOutcome, MigrationPhase};
use rempart_api::{Kind, Phase, Timestamp};

use crate::core::object::{Detail, HostDetail, Object};
use crate::core::state::State;
use crate::core::state::restore::{EPOCHS_PER_INCARNATION, LocationConflict, RestoreState, base};
use crate::core::tx::Tx;
use crate::core::version::ClusterVersion;
use crate::storage::backups::targets::invalidate;
use crate::storage::object_storage::distrust_account;

/// Maximum number of conflicts, and of unknown objects, that are recorded individually.
pub(crate) const MAX_LISTED: usize = 100;

/// The conditions that keep a restored cluster read-only.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ResumeBlockers {
    /// Hosts that it was not compared with yet.
    pub hosts: Vec<String>,
    /// Conflicts, each with its host.
    pub conflicts: Vec<(String, LocationConflict)>,
}

impl State {
    /// Returns the state of a cluster restored from this one. `incarnation` must be higher than this state's.
    #[must_use]
    pub fn restored(&self, from: RestoreState, incarnation: u64) -> State {
        let mut core = self.core.clone();
        core.incarnation = incarnation;
        core.clock = core.clock.max(from.restored_at);
        // The old members are gone. `first_replica_id` excludes them all, including those that joined after the backup.
        core.replicas = Arc::default();
        // Every backup target gets a backup of the new incarnation as soon as it resumes.
        Arc::make_mut(&mut core.recovery).attempts.clear();
        let (taken_at, restored_at, clock) =
            (from.taken_at.max(self.core.clock), from.restored_at, core.clock);
        core.restored = Some(Arc::new(RestoreState { opened_at: None, hosts: BTreeMap::new(), ..from }));
        let raise = |object: &Arc<Object>| {
            let mut object = (**object).clone();
            raise_epochs(&mut object, incarnation);
            end_migration(&mut object, clock);
            forget_host(&mut object, restored_at);
            invalidate(&mut object, clock);
            distrust_account(&mut object);
            object
        };
        let answers = self.answers().map(|(id, index, recorded)| (id, index, recorded.clone()));
        let mut state = State::load(core, self.applied_index, self.objects().map(raise), answers);
        state.note_unobserved_since(taken_at);
        // The program that restores is the cluster's only member, so no other controller holds the version back.
        let mut tx = Tx::new(state, self.applied_index, clock, "system".to_owned());
        tx.raise_version(ClusterVersion::NEWEST);
        tx.state
    }

    /// Returns the conditions that keep the cluster read-only, ignoring the hosts in `without`; `None` if it is writable.
    pub fn resume_blockers(&self, skipped_hosts: &[String]) -> Option<ResumeBlockers> {
        let restored = self.read_only()?;
        // A host that never joined has no objects. If it joined after the backup, it must enrol again, and counts from then on.
        let counts =
            |detail: &HostDetail| !detail.is_revoked() && (detail.identity.is_some() || detail.was_seen());
        let mut awaited = ResumeBlockers::default();
        for host in self.of_kind(Kind::Host) {
            let Detail::Host(detail) = &host.detail else { continue };
            let name = host.urn.name();
            if !counts(detail) || skipped_hosts.iter().any(|other| other == name) {
                continue;
            }
            match restored.hosts.get(name) {
                None => awaited.hosts.push(name.to_owned()),
                Some(compared) => {
                    let conflicts = compared.conflicts.iter();
                    awaited.conflicts.extend(conflicts.map(|conflict| (name.to_owned(), conflict.clone())));
                }
            }
        }
        Some(awaited)
    }
}

fn raise_epochs(object: &mut Object, incarnation: u64) {
    let base = base(incarnation);
    match &mut object.detail {
        Detail::Instance(instance) => {
            let placement = instance.work.placement().cloned();
            instance.epoch = instance.epoch.max(base) + u64::from(placement.is_some());
            if let Some(placement) = placement {
                instance.work.bind(placement.host, instance.epoch);
            }
        }
        Detail::Volume(volume) => {
            if let Some(placement) = volume.work.placement().cloned() {
                volume.work.bind(placement.host, placement.epoch.max(base) + 1);
            }
        }
        _ => {}
    }
}

/// Ends the migrations, drains and fences in the backup. The hosts' inventories show where their resources are now.
fn end_migration(object: &mut Object, now: Timestamp) {
    if let Some(work) = object.work_mut() {
        work.set_incoming(None);
    }
    match &mut object.detail {
        Detail::Instance(instance) if instance.is_stopped_for_migration() => {
            instance.pending.iter_mut().for_each(|change| change.migration = false);
        }
        Detail::Host(host) => (host.drain, host.fence) = (None, None),
        Detail::Migration(detail) if detail.progress.phase != MigrationPhase::Finished => {
            let progress = &mut detail.progress;
            (progress.phase, progress.since) = (MigrationPhase::Finished, now);
            if progress.outcome.is_none() {
                progress.outcome = Some(MigrationOutcome::Failed);
                progress.failure = Some(
                    "the control plane was restored from a backup, unless it had moved by then".to_owned(),
                );
            }
            let has_moved = progress.outcome == Some(MigrationOutcome::Succeeded);
            object.status.enter(if has_moved { Phase::Active } else { Phase::Error }, now);
        }
        _ => {}
    }
}

/// Returns whether a placement with this epoch follows one on another host, within one incarnation of the cluster.
pub fn is_epoch_of_a_move(epoch: u64) -> bool {
    epoch % EPOCHS_PER_INCARNATION > 1
}

/// Discards a host's stale status: the restored cluster has not heard from it yet.
fn forget_host(object: &mut Object, restored_at: Timestamp) {
    let Detail::Host(host) = &mut object.detail else { return };
    // Old orders may have been carried out, and the objects may have returned since.
    host.orders.clear();
    host.fence_obstacle = None;
    if host.reachable {
        (host.reachable, host.since) = (false, Some(restored_at));
        object.status.enter(Phase::Error, restored_at);
    }
}

#[cfg(test)]
mod tests;
