//! The table of conflicts. `docs/reference/conflicts.md` is generated from it.
//!
//! Controllers replay old entries, so a decision may change only together with the cluster version.

// Without wildcards, a new operation or activity does not compile until each of its pairs is decided.
#![deny(clippy::wildcard_enum_match_arm)]

use super::Activity::{
    self, Attaching, AwaitingCapacity, BackingUp, Changing, CopyingSnapshot, CreatingImage, Detaching,
    DetachingOverdue, EnteringPool, ImageAwaitingStop, PreparingMigration, Rebuilding, Resizing,
    RestoringBackup, RestoringInPlace, RestoringSnapshot, StoppedForMigration, TakingSnapshot, Transferring,
    Uploading,
};
use super::Decision::{self, Allow, Refuse, Supersede, Wait};
use super::Operation;
use crate::core::version::ClusterVersion;

/// Decides what happens when `operation` is requested during `activity`.
#[allow(clippy::match_same_arms, clippy::too_many_lines)] // Each arm has its own reason, and the table is best read in one piece.
pub fn decide(operation: Operation, activity: Activity, version: ClusterVersion) -> Decision {
    let refuse_from_version_5 =
        if version >= ClusterVersion::WITH_CORRECTED_CONFLICTS { Refuse } else { Allow };
    match operation {
        Operation::Start => match activity {
            Uploading => Refuse,
            // A transfer can take hours, and a tenant must not wait for it.
            PreparingMigration | Transferring => Supersede,
            StoppedForMigration | Resizing | Rebuilding | RestoringInPlace | RestoringSnapshot => Wait,
            Detaching | DetachingOverdue | Attaching | EnteringPool | AwaitingCapacity | Changing
            | CreatingImage | ImageAwaitingStop | TakingSnapshot | CopyingSnapshot | BackingUp
            | RestoringBackup => Allow,
        },
        Operation::Stop => match activity {
            PreparingMigration | Transferring => Supersede,
            // The guest is stopping already, so the request only decides that it stays off.
            StoppedForMigration | Resizing | Rebuilding | RestoringInPlace => Wait,
            Detaching | DetachingOverdue | Attaching | EnteringPool | AwaitingCapacity | Changing
            | RestoringSnapshot | CreatingImage | ImageAwaitingStop | TakingSnapshot | CopyingSnapshot
            | BackingUp | RestoringBackup | Uploading => Allow,
        },
        Operation::Resize => match activity {
            // The target has reserved capacity for the current size.
            PreparingMigration | Transferring | StoppedForMigration => Refuse,
            AwaitingCapacity | Resizing => Supersede,
            Detaching | DetachingOverdue | Attaching | EnteringPool | Rebuilding | RestoringInPlace
            | Changing | RestoringSnapshot | CreatingImage | ImageAwaitingStop | TakingSnapshot
            | CopyingSnapshot | BackingUp | RestoringBackup | Uploading => Allow,
        },
        Operation::Rebuild | Operation::ChangeBootVolume => match activity {
            PreparingMigration | Transferring | StoppedForMigration | Rebuilding | RestoringInPlace => Refuse,
            Detaching | DetachingOverdue | Attaching | EnteringPool | AwaitingCapacity | Resizing
            | Changing | RestoringSnapshot | CreatingImage | ImageAwaitingStop | TakingSnapshot
            | CopyingSnapshot | BackingUp | RestoringBackup | Uploading => Allow,
        },
        Operation::RestoreInPlace => match activity {
            // The restore pairs the backup's volumes with the disks that the guest has now.
            Detaching | DetachingOverdue | Attaching | PreparingMigration | Transferring
            | StoppedForMigration | Rebuilding | RestoringInPlace => Refuse,
            EnteringPool | AwaitingCapacity | Resizing | Changing | RestoringSnapshot | CreatingImage
            | ImageAwaitingStop | TakingSnapshot | CopyingSnapshot | BackingUp | RestoringBackup
            | Uploading => Allow,
        },
        Operation::Reinitialize => match activity {
            // The restore would overwrite the new instance-id with that of its backup.
            RestoringInPlace => refuse_from_version_5,
            Transferring => Wait,
            Detaching | DetachingOverdue | Attaching | EnteringPool | PreparingMigration
            | StoppedForMigration | AwaitingCapacity | Resizing | Rebuilding | Changing
            | RestoringSnapshot | CreatingImage | ImageAwaitingStop | TakingSnapshot | CopyingSnapshot
            | BackingUp | RestoringBackup | Uploading => Allow,
        },
        Operation::ChangeDataVolumes => match activity {
            PreparingMigration | Transferring | StoppedForMigration | RestoringInPlace => Refuse,
            Detaching | DetachingOverdue | Attaching | EnteringPool | AwaitingCapacity | Resizing
            | Rebuilding | Changing | RestoringSnapshot | CreatingImage | ImageAwaitingStop
            | TakingSnapshot | CopyingSnapshot | BackingUp | RestoringBackup | Uploading => Allow,
        },
        Operation::UpgradeHardware
        | Operation::ChangeNics
        | Operation::ChangeCd
        | Operation::AddRoutedAddress => match activity {
            // The target was chosen and prepared for the current hardware and addresses.
            PreparingMigration | Transferring | StoppedForMigration => Refuse,
            Detaching | DetachingOverdue | Attaching | EnteringPool | AwaitingCapacity | Resizing
            | Rebuilding | RestoringInPlace | Changing | RestoringSnapshot | CreatingImage
            | ImageAwaitingStop | TakingSnapshot | CopyingSnapshot | BackingUp | RestoringBackup
            | Uploading => Allow,
        },
        Operation::Rescue => match activity {
            Uploading => Refuse,
            // The target was prepared for the current system.
            PreparingMigration | Transferring | StoppedForMigration => Refuse,
            // The new boot volume ends rescue mode.
            Rebuilding | RestoringInPlace => Refuse,
            Resizing | RestoringSnapshot => Wait,
            Detaching | DetachingOverdue | Attaching | EnteringPool | AwaitingCapacity | Changing
            | CreatingImage | ImageAwaitingStop | TakingSnapshot | CopyingSnapshot | BackingUp
            | RestoringBackup => Allow,
        },
        Operation::DeleteInstance => match activity {
            PreparingMigration | Transferring | StoppedForMigration | Attaching | AwaitingCapacity
            | Resizing | Rebuilding | RestoringInPlace => Supersede,
            Detaching | DetachingOverdue | EnteringPool | Changing | RestoringSnapshot | CreatingImage
            | ImageAwaitingStop | TakingSnapshot | CopyingSnapshot | BackingUp | RestoringBackup
            | Uploading => Allow,
        },
        Operation::AttachVolume => match activity {
            Detaching | PreparingMigration | Transferring => Refuse,
            RestoringSnapshot => Wait,
            DetachingOverdue | Attaching | EnteringPool | StoppedForMigration | AwaitingCapacity
            | Resizing | Rebuilding | RestoringInPlace | Changing | CreatingImage | ImageAwaitingStop
            | TakingSnapshot | CopyingSnapshot | BackingUp | RestoringBackup | Uploading => Allow,
        },
        Operation::GrowBootVolume => match activity {
            // The last checkpoint of an upload is the size of its volume.
            Uploading => Refuse,
            // The successor of the volume already has its size, so the growth would be lost.
            RestoringInPlace => Refuse,
            Rebuilding => refuse_from_version_5,
            Transferring | RestoringSnapshot => Wait,
            Detaching | DetachingOverdue | Attaching | EnteringPool | PreparingMigration
            | StoppedForMigration | AwaitingCapacity | Resizing | Changing | CreatingImage
            | ImageAwaitingStop | TakingSnapshot | CopyingSnapshot | BackingUp | RestoringBackup => Allow,
        },
        Operation::GrowDataVolume => match activity {
            Uploading => Refuse,
            RestoringInPlace => Refuse,
            Transferring | RestoringSnapshot => Wait,
            Detaching | DetachingOverdue | Attaching | EnteringPool | PreparingMigration
            | StoppedForMigration | AwaitingCapacity | Resizing | Rebuilding | Changing | CreatingImage
            | ImageAwaitingStop | TakingSnapshot | CopyingSnapshot | BackingUp | RestoringBackup => Allow,
        },
        Operation::EncryptVolume => match activity {
            // These read or write the plain data, or have planned for a plain volume.
            Detaching | Attaching | EnteringPool | PreparingMigration | Transferring | Rebuilding
            | RestoringInPlace | CreatingImage | ImageAwaitingStop | Uploading => Refuse,
            // Work on a snapshot needs no decision, because a volume that has one is refused anyway.
            DetachingOverdue | StoppedForMigration | AwaitingCapacity | Resizing | Changing
            | RestoringSnapshot | TakingSnapshot | CopyingSnapshot | BackingUp | RestoringBackup => Allow,
        },
        Operation::DeleteVolume => match activity {
            Uploading => Supersede,
            Detaching => Refuse,
            PreparingMigration | Transferring => Supersede,
            CreatingImage | ImageAwaitingStop => Wait,
            DetachingOverdue | Attaching | EnteringPool | StoppedForMigration | AwaitingCapacity
            | Resizing | Rebuilding | RestoringInPlace | Changing | RestoringSnapshot | TakingSnapshot
            | CopyingSnapshot | BackingUp | RestoringBackup => Allow,
        },
        Operation::TakeSnapshot => match activity {
            Uploading => Refuse,
            Detaching | Attaching | RestoringSnapshot => Refuse,
            // QEMU cannot merge an image that a snapshot depends on.
            EnteringPool => Refuse,
            // The snapshot would keep a volume that is about to be deleted.
            Rebuilding | RestoringInPlace => Refuse,
            Transferring => Wait,
            DetachingOverdue | PreparingMigration | StoppedForMigration | AwaitingCapacity | Resizing
            | Changing | CreatingImage | ImageAwaitingStop | TakingSnapshot | CopyingSnapshot | BackingUp
            | RestoringBackup => Allow,
        },
        Operation::RestoreSnapshot => match activity {
            Detaching | Attaching | EnteringPool | Rebuilding | RestoringInPlace | RestoringSnapshot
            | CreatingImage | ImageAwaitingStop => Refuse,
            // A host restores first, so the earlier snapshot or backup would lack the data that it was meant to save.
            TakingSnapshot => refuse_from_version_5,
            Transferring => Wait,
            DetachingOverdue | PreparingMigration | StoppedForMigration | AwaitingCapacity | Resizing
            | Changing | CopyingSnapshot | BackingUp | RestoringBackup | Uploading => Allow,
        },
        Operation::CopySnapshot => match activity {
            // The copy is created on the host that the snapshot is about to leave.
            PreparingMigration | Transferring => Refuse,
            Detaching | DetachingOverdue | Attaching | EnteringPool | StoppedForMigration
            | AwaitingCapacity | Resizing | Rebuilding | RestoringInPlace | Changing | RestoringSnapshot
            | CreatingImage | ImageAwaitingStop | TakingSnapshot | CopyingSnapshot | BackingUp
            | RestoringBackup | Uploading => Allow,
        },
        Operation::DeleteSnapshot => match activity {
            CopyingSnapshot => Refuse,
            // The deletion would cancel the restore, possibly after only some of its volumes.
            RestoringSnapshot => refuse_from_version_5,
            Transferring => Wait,
            Detaching | DetachingOverdue | Attaching | EnteringPool | PreparingMigration
            | StoppedForMigration | AwaitingCapacity | Resizing | Rebuilding | RestoringInPlace
            | Changing | CreatingImage | ImageAwaitingStop | TakingSnapshot | BackingUp | RestoringBackup
            | Uploading => Allow,
        },
        Operation::DeleteBackup => match activity {
            RestoringBackup => Refuse,
            Detaching | DetachingOverdue | Attaching | EnteringPool | PreparingMigration | Transferring
            | StoppedForMigration | AwaitingCapacity | Resizing | Rebuilding | RestoringInPlace
            | Changing | RestoringSnapshot | CreatingImage | ImageAwaitingStop | TakingSnapshot
            | CopyingSnapshot | BackingUp | Uploading => Allow,
        },
        Operation::CreateImage => match activity {
            Uploading => Refuse,
            // A volume records only one pending image.
            CreatingImage | ImageAwaitingStop => Refuse,
            Transferring | Changing | RestoringSnapshot => Wait,
            Detaching | DetachingOverdue | Attaching | EnteringPool | PreparingMigration
            | StoppedForMigration | AwaitingCapacity | Resizing | Rebuilding | RestoringInPlace
            | TakingSnapshot | CopyingSnapshot | BackingUp | RestoringBackup => Allow,
        },
        Operation::MigrateLive => match activity {
            Uploading => Refuse,
            Attaching | PreparingMigration | Transferring | StoppedForMigration | Resizing | Rebuilding
            | RestoringInPlace => Refuse,
            // Only a shutdown would end these.
            DetachingOverdue | ImageAwaitingStop => Refuse,
            Detaching | Changing | RestoringSnapshot | CreatingImage | CopyingSnapshot | BackingUp => Wait,
            EnteringPool | AwaitingCapacity | TakingSnapshot | RestoringBackup => Allow,
        },
        Operation::MigrateCold => match activity {
            Uploading => Refuse,
            Attaching | PreparingMigration | Transferring | StoppedForMigration | Resizing | Rebuilding
            | RestoringInPlace | ImageAwaitingStop => Refuse,
            Changing | RestoringSnapshot | CreatingImage | CopyingSnapshot | BackingUp => Wait,
            Detaching | DetachingOverdue | EnteringPool | AwaitingCapacity | TakingSnapshot
            | RestoringBackup => Allow,
        },
        Operation::MigrateVolume => match activity {
            // The source would go on accepting blocks that the target lacks.
            Uploading => Refuse,
            PreparingMigration | Transferring => Refuse,
            // This work must end on the source. A snapshot, by contrast, can be taken on either host.
            Changing | RestoringSnapshot | CreatingImage | ImageAwaitingStop | CopyingSnapshot
            | BackingUp => Wait,
            Detaching | DetachingOverdue | Attaching | EnteringPool | StoppedForMigration
            | AwaitingCapacity | Resizing | Rebuilding | RestoringInPlace | TakingSnapshot
            | RestoringBackup => Allow,
        },
        Operation::FailOver => match activity {
            // The target may have taken over already. All other work continues on the new host.
            PreparingMigration | Transferring | StoppedForMigration => Wait,
            Detaching | DetachingOverdue | Attaching | EnteringPool | AwaitingCapacity | Resizing
            | Rebuilding | RestoringInPlace | Changing | RestoringSnapshot | CreatingImage
            | ImageAwaitingStop | TakingSnapshot | CopyingSnapshot | BackingUp | RestoringBackup
            | Uploading => Allow,
        },
        // A volume in a storage pool must also be idle to change its host, unless that host is fenced (`fleet/failover/undo.rs`).
        Operation::UndoRecovery => match activity {
            Detaching | DetachingOverdue | Attaching | PreparingMigration | Transferring
            | StoppedForMigration | Resizing | Rebuilding | RestoringInPlace | CreatingImage
            | ImageAwaitingStop => Refuse,
            EnteringPool | AwaitingCapacity | Changing | RestoringSnapshot | TakingSnapshot
            | CopyingSnapshot | BackingUp | RestoringBackup | Uploading => Allow,
        },
    }
}
