//! Derives the activities of a resource from its stored fields. Nothing here is stored itself.

use std::sync::Arc;

use rempart_api::{Kind, Phase};

use crate::core::object::instance::is_on;
use crate::core::object::{Detail, InstanceDetail, Object, SnapshotState, VolumeDetail};
use crate::core::state::State;
use crate::core::transition::{Step, current_step, overdue};
use crate::core::version::ClusterVersion;

listed! {
    /// Unfinished work on an instance, a volume, a snapshot or a backup. If several activities rule an operation out, its refusal
    /// names the first. Refusals are recorded for retries, so keep the order.
    Activity {
        /// The guest has not released a detached volume yet.
        Detaching => "a detachment",
        /// The guest has missed the deadline for releasing a detached volume.
        DetachingOverdue => "an overdue detachment",
        /// An attached volume has yet to arrive on its instance's host.
        Attaching => "an attachment from another host",
        /// A migration merges the image of a volume into it, because files in storage pools have no backing image.
        EnteringPool => "a move into a storage pool",
        /// A migration has reserved its target, and the transfer has not begun.
        PreparingMigration => "a migration's preparation",
        /// The host sends the resource to another one, and does nothing else for it meanwhile.
        Transferring => "a migration's transfer",
        /// A cold migration has shut the guest down. For the instance, this replaces the two preceding activities.
        StoppedForMigration => "a cold migration",
        /// A resize waits for the migration to a host with enough capacity.
        AwaitingCapacity => "a resize that needs another host",
        /// The guest is shutting down for a resize, or for a cold migration that has been aborted since.
        Resizing => "a resize",
        /// The guest is shutting down to get a new boot volume.
        Rebuilding => "a rebuild",
        /// The guest is shutting down to get the volumes of a backup.
        RestoringInPlace => "a restore in place",
        /// The host has not completed an earlier change to the volume, such as its growth.
        Changing => "a change on the host",
        /// The volume is being rolled back to a snapshot.
        RestoringSnapshot => "a snapshot restore",
        /// The volume is being copied to an image.
        CreatingImage => "an image copy",
        /// The guest was started before its volume had been copied to an image.
        ImageAwaitingStop => "an image that waits for the guest to stop",
        /// The host has not taken a requested snapshot yet. Every backup begins with one.
        TakingSnapshot => "the taking of a snapshot",
        /// A new volume is being created from a snapshot.
        CopyingSnapshot => "a snapshot copy",
        /// A backup of the volume is not stored yet.
        BackingUp => "a backup",
        /// A new volume has yet to be filled from this backup.
        RestoringBackup => "a restore from that backup",
        /// The volume awaits the rest of its upload, or its verification.
        Uploading => "an upload",
    }
}

/// A busy resource, and the resource for which the work is done.
type Occurrence<'a> = (&'a Object, &'a Object);

/// The resources on which the activities of an instance are searched.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum SearchScope {
    SubjectOnly,
    WithVolumes,
}

impl Activity {
    /// Returns whether this is a stage of an undecided migration, which is then its cause.
    pub(crate) fn is_migration(self) -> bool {
        matches!(self, Self::PreparingMigration | Self::Transferring | Self::StoppedForMigration)
    }

    /// Finds this activity on `subject` and, for an instance, on its volumes.
    pub(super) fn occurrences<'a>(self, state: &'a State, subject: &'a Object) -> Vec<Occurrence<'a>> {
        self.occurrences_in(SearchScope::WithVolumes, state, subject)
    }

    pub(super) fn occurrences_in<'a>(
        self,
        scope: SearchScope,
        state: &'a State,
        subject: &'a Object,
    ) -> Vec<Occurrence<'a>> {
        let causes = match &subject.detail {
            _ if self.is_migration() => Vec::from_iter(self.migration_of(state, subject)),
            Detail::Instance(instance) => return self.on_instance(scope, state, subject, instance),
            Detail::Volume(volume) => self.causes_on_volume(state, subject, volume),
            Detail::Snapshot(_) => Vec::from_iter(self.cause_on_snapshot(state, subject)),
            Detail::Backup(_) if self == Self::RestoringBackup => {
                Vec::from_iter(pending_restore_of(state, subject))
            }
            _ => Vec::new(),
        };
        causes.into_iter().map(|cause| (subject, cause)).collect()
    }

    /// Returns the migration of `member`, if it is in this stage.
    fn migration_of<'a>(self, state: &'a State, member: &'a Object) -> Option<&'a Object> {
        let migration = state.by_uid(member.incoming()?.migration)?;
        let stage = match &member.detail {
            Detail::Instance(instance) if instance.is_stopped_for_migration() => Self::StoppedForMigration,
            _ if state.is_transferring(member) => Self::Transferring,
            _ => Self::PreparingMigration,
        };
        (stage == self).then_some(migration)
    }

    fn on_instance<'a>(
        self,
        scope: SearchScope,
        state: &'a State,
        object: &'a Object,
        instance: &InstanceDetail,
    ) -> Vec<Occurrence<'a>> {
        let is_present = match self {
            Self::Detaching => !instance.leaving.is_empty(),
            Self::DetachingOverdue => {
                state.core.version >= ClusterVersion::WITH_SAFE_DRAINS
                    && state.held_volume(object).is_some()
                    && overdue(state, object).is_some()
            }
            Self::Attaching => !instance.awaited_volumes().is_empty(),
            Self::AwaitingCapacity => instance.awaited.as_ref().is_some_and(|awaited| awaited.size.is_some()),
            Self::Resizing | Self::Rebuilding | Self::RestoringInPlace => {
                offline_change(state, object) == Some(self)
            }
            Self::EnteringPool
            | Self::PreparingMigration
            | Self::Transferring
            | Self::StoppedForMigration
            | Self::RestoringBackup => false,
            // Work on the data of a volume concerns its instance too.
            Self::Changing
            | Self::RestoringSnapshot
            | Self::CreatingImage
            | Self::ImageAwaitingStop
            | Self::TakingSnapshot
            | Self::CopyingSnapshot
            | Self::BackingUp
            | Self::Uploading => {
                if scope == SearchScope::SubjectOnly {
                    return Vec::new();
                }
                let volumes = state.strong_targets(object).into_iter().filter_map(|urn| state.get(&urn));
                return volumes.flat_map(|volume| self.occurrences(state, volume)).collect();
            }
        };
        Vec::from_iter(is_present.then_some((object, object)))
    }

    fn causes_on_volume<'a>(
        self,
        state: &'a State,
        object: &'a Object,
        volume: &VolumeDetail,
    ) -> Vec<&'a Object> {
        let users = || state.referrers(&object.urn).map(|user| &**user);
        let snapshots = |wanted: SnapshotState| {
            state
                .snapshots_of(&object.urn)
                .filter_map(move |(snapshot, member)| (member.state == wanted).then_some(&**snapshot))
        };
        match self {
            Self::Detaching => users().filter(|user| user.is_detaching(&object.urn)).collect(),
            Self::Attaching => users().filter(|user| user.awaits_volume(object.uid)).collect(),
            Self::EnteringPool => {
                let enters = volume.pool.is_none() && object.incoming().is_some_and(|to| to.pool.is_some());
                Vec::from_iter((enters && volume.content.is_some()).then_some(object))
            }
            Self::Resizing | Self::Rebuilding | Self::RestoringInPlace => {
                users().filter(|user| offline_change(state, user) == Some(self)).collect()
            }
            Self::Changing if !volume.work.is_done() => vec![object],
            // This volume is restored, but the host has yet to finish the other volumes of the snapshot.
            Self::Changing => users()
                .filter(|user| {
                    is_restoring(user) && snapshots(SnapshotState::Restoring).all(|own| own.uid != user.uid)
                })
                .collect(),
            Self::RestoringSnapshot => snapshots(SnapshotState::Restoring).collect(),
            Self::CreatingImage | Self::ImageAwaitingStop => {
                let image = volume.capture.as_ref().and_then(|capture| state.by_uid(capture.image));
                let is_this_stage = users().any(is_on) == (self == Self::ImageAwaitingStop);
                Vec::from_iter(image.filter(|_| is_this_stage).map(|image| &**image))
            }
            Self::TakingSnapshot => {
                snapshots(SnapshotState::Asked).filter(|snapshot| !snapshot.is_deleting()).collect()
            }
            Self::CopyingSnapshot => users()
                .filter(|user| user.urn.kind() == Kind::Snapshot)
                .filter_map(|snapshot| self.cause_on_snapshot(state, snapshot))
                .collect(),
            Self::BackingUp => {
                users().filter(|user| user.urn.kind() == Kind::Backup && user.is_copy_in_flight()).collect()
            }
            Self::Uploading => Vec::from_iter(volume.is_incomplete().then_some(object)),
            Self::DetachingOverdue
            | Self::PreparingMigration
            | Self::Transferring
            | Self::StoppedForMigration
            | Self::AwaitingCapacity
            | Self::RestoringBackup => Vec::new(),
        }
    }

    fn cause_on_snapshot<'a>(self, state: &'a State, snapshot: &'a Object) -> Option<&'a Object> {
        match self {
            Self::CopyingSnapshot => state.pending_clone_of(snapshot).map(|volume| &**volume),
            // A restore that cannot proceed does not count, because deleting its snapshot is the only way to give it up.
            Self::RestoringSnapshot => {
                (is_restoring(snapshot) && can_proceed(state, snapshot)).then_some(snapshot)
            }
            _ => None,
        }
    }
}

/// Returns the change for which the guest of an instance is shutting down.
fn offline_change(state: &State, object: &Object) -> Option<Activity> {
    let Detail::Instance(instance) = &object.detail else { return None };
    let change = instance.pending.as_ref()?;
    let is_from_backup = |volume: &Arc<Object>| matches!(&volume.detail, Detail::Volume(detail) if detail.restored_from().is_some());
    if object.pending_volumes().filter_map(|urn| state.get(urn)).any(is_from_backup) {
        Some(Activity::RestoringInPlace)
    } else if change.boot_volume.is_some() {
        Some(Activity::Rebuilding)
    } else {
        (!change.migration || object.incoming().is_none()).then_some(Activity::Resizing)
    }
}

/// Returns a volume that still needs the data of `backup`.
fn pending_restore_of<'a>(state: &'a State, backup: &'a Object) -> Option<&'a Object> {
    state.of_tenant(Kind::BlockStorage, backup.urn.tenant()).map(|volume| &**volume).find(|volume| {
        let Detail::Volume(detail) = &volume.detail else { return false };
        !volume.is_deleting()
            && detail.may_need_source()
            && detail.restored_from().is_some_and(|from| from.backup == backup.uid)
    })
}

fn is_restoring(snapshot: &Object) -> bool {
    matches!(&snapshot.detail, Detail::Snapshot(detail) if detail.restore.is_some())
}

/// Returns whether a snapshot has not timed out, and each of its volumes is healthy and on a reachable host.
fn can_proceed(state: &State, snapshot: &Object) -> bool {
    let mut assignments =
        snapshot.snapshot_volumes().iter().filter_map(|member| state.by_uid(member.uid)?.work());
    snapshot.status.state != Phase::Error
        && assignments.all(|work| {
            let host = work.placement().and_then(|placement| state.host_detail(&placement.host));
            work.observed().obstacle().is_none() && host.is_some_and(|host| host.reachable)
        })
}

impl State {
    /// Returns a volume that is being created from a snapshot.
    pub(crate) fn pending_clone_of(&self, snapshot: &Object) -> Option<&Arc<Object>> {
        self.collection(&snapshot.urn.sibling(Kind::BlockStorage, "")).find(|volume| {
            let Detail::Volume(detail) = &volume.detail else { return false };
            (!volume.is_deleting() || detail.capture.is_some())
                && detail.may_need_source()
                && detail.copied_from.is_some_and(|from| from.snapshot == snapshot.uid)
        })
    }

    /// Returns the name of a detached volume, if the instance waits only for its guest to release it.
    pub(crate) fn held_volume<'a>(&self, instance: &'a Object) -> Option<&'a str> {
        let disk = instance.detaching_disks().first()?;
        (current_step(self, instance)?.step == Step::DetachingVolume).then(|| disk.volume.name())
    }
}
