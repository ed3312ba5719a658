//! The refusals that conflicts cause. They are recorded for retries, and released clients match some of their phrases.

use rempart_api::{ErrorCode, Urn};

use super::{Activity, Conflict, Operation};
use crate::core::object::instance::is_on;
use crate::core::refusal::Refusal;
use crate::core::state::State;

impl Conflict<'_> {
    /// Returns the refusal for a tenant's request.
    pub(crate) fn refusal(&self, state: &State) -> Refusal {
        let (busy, cause) = (&self.busy.urn, &self.cause.urn);
        // Waiting for these activities would not help, so the refusal names the running guest instead.
        if self.operation == Operation::RestoreSnapshot
            && matches!(
                self.activity,
                Activity::CreatingImage | Activity::ImageAwaitingStop | Activity::TakingSnapshot
            )
            && let Some(user) = state.referrers(busy).find(|user| is_on(user))
        {
            return Refusal::restore_under_guest(busy, &user.urn);
        }
        let (why, code) = match (self.operation, self.activity) {
            (Operation::RestoreInPlace, Activity::Detaching | Activity::Attaching) => (
                message!(
                    "restore.volumes-changing",
                    "a volume of {busy} is being attached or detached; try again when it is active"
                ),
                None,
            ),
            (Operation::DeleteVolume, Activity::Detaching) => (
                message!(
                    "volume.detach-pending",
                    "{busy} was detached, but the guest of {cause} has not released it yet; try again when that instance is active"
                ),
                Some(ErrorCode::NotReleased),
            ),
            (_, Activity::Detaching) => (
                message!(
                    "volume.not-released",
                    "the guest of {cause} has not released {busy} yet; try again when that instance is active"
                ),
                Some(ErrorCode::NotReleased),
            ),
            (
                _,
                Activity::Attaching
                | Activity::EnteringPool
                | Activity::PreparingMigration
                | Activity::Transferring
                | Activity::StoppedForMigration,
            ) => return Refusal::migrating(busy),
            (_, Activity::Uploading) => return Refusal::incomplete(busy),
            (_, Activity::RestoringInPlace) => (
                message!(
                    "workflow.being-restored-in-place",
                    "instance {} is being restored from a backup; try again when it is active",
                    cause.name()
                ),
                None,
            ),
            (Operation::GrowBootVolume, Activity::Rebuilding) => (
                message!(
                    "workflow.rebuilding",
                    "{} is being rebuilt; try again when it is active",
                    cause.name()
                ),
                None,
            ),
            (_, Activity::Rebuilding) => (
                message!("workflow.rebuilding", "{cause} is being rebuilt; try again when it is active"),
                None,
            ),
            (Operation::DeleteSnapshot, Activity::RestoringSnapshot) => (
                message!(
                    "conflict.restoring-snapshot",
                    "snapshot {} is being restored; delete it when it is active again",
                    busy.name()
                ),
                None,
            ),
            (_, Activity::RestoringSnapshot) => (
                message!(
                    "volume.restoring",
                    "{busy} is being restored from {cause}; try again when that snapshot is active"
                ),
                None,
            ),
            (Operation::RestoreSnapshot, Activity::CreatingImage | Activity::ImageAwaitingStop) => (
                message!(
                    "snapshot.capture-in-progress",
                    "volume {} is being copied to an image; try again when that image is active",
                    busy.name()
                ),
                Some(ErrorCode::BeingCopied),
            ),
            (_, Activity::CreatingImage | Activity::ImageAwaitingStop) => (
                message!(
                    "image.capture-in-progress",
                    "{busy} is being copied to {cause}; try again when that image is active"
                ),
                Some(ErrorCode::BeingCopied),
            ),
            (_, Activity::TakingSnapshot) => (
                message!(
                    "conflict.taking-snapshot",
                    "the data of volume {} has not been saved in {} yet; wait for that snapshot or backup, or delete it",
                    busy.name(),
                    cause.name()
                ),
                Some(ErrorCode::BeingCopied),
            ),
            (_, Activity::RestoringBackup) => (
                message!(
                    "backup.restore-pending",
                    "{cause} will be restored from {busy} when an instance first uses it; delete the backup after that, or delete the \
                     volume first"
                ),
                None,
            ),
            (_, Activity::CopyingSnapshot) => (
                message!(
                    "snapshot.being-copied",
                    "{busy} is being copied to {cause}; wait for the copy to finish, or delete that volume first"
                ),
                Some(ErrorCode::BeingCopied),
            ),
            (
                _,
                Activity::DetachingOverdue
                | Activity::AwaitingCapacity
                | Activity::Resizing
                | Activity::Changing
                | Activity::BackingUp,
            ) => (
                message!(
                    "conflict.changing",
                    "{} is being changed; try again when it is active",
                    busy.name()
                ),
                None,
            ),
        };
        Refusal { code, ..Refusal::conflict(why) }
    }
}

impl Refusal {
    /// Refuses a request that has to wait for the end of the migration of `urn`.
    pub(crate) fn migrating(urn: &Urn) -> Refusal {
        let why = message!(
            "migration.member-busy",
            "{urn} is being moved to another host; try again in a few minutes"
        );
        Refusal::conflict(why).with_code(ErrorCode::Migrating, [urn.clone()])
    }

    /// Refuses a request that needs all the data of a volume.
    pub(crate) fn incomplete(volume: &Urn) -> Refusal {
        Refusal::conflict(message!(
            "upload.unfinished",
            "the upload into volume {} is not complete; wait for it, or repeat an interrupted upload or import to resume it",
            volume.name()
        ))
    }

    /// Refuses to restore a snapshot of a volume whose guest runs.
    pub(crate) fn restore_under_guest(volume: &Urn, instance: &Urn) -> Refusal {
        Refusal::conflict(message!(
            "snapshot.restore-while-on",
            "volume {} is used by instance {}, which is running; stop it first (rempart stop), because a guest cannot \
             detect that its disk was restored",
            volume.name(),
            instance.name()
        ))
    }
}
