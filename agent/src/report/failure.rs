//! Failure reports: `reason` is a stable identifier, `message` is for tenants, `detail` for operators.
//!
//! Invariant: `message` never names a host, a path or an address, and never quotes a tool's output.

use crate::desired::wire::InvalidObject;
use crate::disk::{DiskError, usage};
use crate::execute::{ActionError, QuiesceError};
use crate::plan::Obstacle;
use crate::vm::HypervisorError;
use rempart_proto::agent::v1::{DiskUsage, Failure};
use uuid::Uuid;

/// Reason for a guest that is paused because the disk is full. Controllers recognise it.
pub const PAUSED_FOR_SPACE: &str = "PausedForDiskSpace";

/// Reason for an object that is waiting for a customer-managed key.
const LOCKED: &str = "VolumeLocked";

/// Reason for an object that has its key now but is still in progress. Controllers do not treat it as a failure, and never show it.
pub const IN_PROGRESS: &str = "AtWorkAgain";

fn failure(reason: &str, message: &str, detail: impl ToString) -> Failure {
    Failure { reason: reason.to_owned(), message: message.to_owned(), detail: detail.to_string() }
}

/// Returns the failure for a blocked object.
pub fn of_obstacle(obstacle: &Obstacle) -> Failure {
    match obstacle {
        Obstacle::VolumeUnreadable(why) => {
            failure("VolumeUnreadable", "The volume cannot be read. An operator must investigate.", why)
        }
        Obstacle::PoolUnavailable(why) => failure(
            "PoolUnavailable",
            "The volume's storage pool is unavailable. An operator must investigate.",
            why,
        ),
        Obstacle::SnapshotLost => failure(
            "SnapshotLost",
            "The snapshot to restore from is missing from the volume. An operator must investigate.",
            "the volume lacks the snapshot (qemu-img snapshot -l -U, or rbd snap ls)",
        ),
        Obstacle::VolumeLost => failure(
            "VolumeLost",
            "The volume's data is missing. An operator must investigate.",
            "a domain was defined with this volume, but its file or RBD image no longer exists; it is not recreated",
        ),
        Obstacle::VolumeMismatch => failure(
            "VolumeMismatch",
            "The volume does not have the expected source. An operator must investigate.",
            "the volume's backing file is not the desired base image",
        ),
        // The controllers act on this reason.
        Obstacle::VolumeEncrypted => failure(
            "VolumeEncrypted",
            "The volume has been encrypted. Its status is being corrected.",
            "the volume is encrypted, but is desired plain",
        ),
        Obstacle::UploadMismatch(found) => failure(
            "UploadMismatch",
            "The volume does not match the checksum of its upload.",
            format!("its checksum is {found}"),
        ),
        // The controllers take the checksum from the detail.
        Obstacle::UploadForgotten(checksum) => {
            failure("UploadForgotten", "The volume's upload is already complete.", checksum)
        }
        Obstacle::ShrinkRefused => failure(
            "VolumeShrinkRefused",
            "The volume is larger than requested, and volumes never shrink.",
            "the file's virtual size exceeds the desired size",
        ),
        Obstacle::VolumeInUse => {
            failure("VolumeInUse", "The volume is still attached to an instance.", "a domain uses the volume")
        }
        Obstacle::VolumeOfOtherGuest { volume, guest } => failure(
            "VolumeInUse",
            "A volume of the instance is in use by another guest. Detach the volume, or stop that guest.",
            format!("domain {guest} has volume {volume} open"),
        ),
        Obstacle::UnexpectedDomain => failure(
            "VolumeMayBeInUse",
            "The volume may still be in use. An operator must investigate.",
            "a Rempart domain that is not in the ledger might use the volume: see the unexpected domains",
        ),
        Obstacle::KeyMissing => failure(
            "VolumeKeyMissing",
            "The volume is encrypted, and its host is waiting for the key, which is sent automatically.",
            "the leader sends keys when this agent's session starts",
        ),
        Obstacle::Locked(name) => failure(
            LOCKED,
            &format!(
                "Volume {name} is waiting for your key. Unlock it: rempart volume unlock {name} --key-file FILE"
            ),
            "the tenant holds the key, and must provide it again after each agent restart",
        ),
        Obstacle::WorkspaceKeyMissing => failure(
            LOCKED,
            "The volume is waiting for its workspace key.",
            "the leader sends the key once its key service has unwrapped it",
        ),
        Obstacle::Volumes(volumes) => failure(
            "VolumeUnavailable",
            "A volume of the instance is not ready yet.",
            format!("waiting for volumes {volumes:?}"),
        ),
    }
}

/// Returns the failure for a failed step.
pub fn of_error(error: &ActionError) -> Failure {
    match error {
        ActionError::Disk(disk) => of_disk_error(disk),
        ActionError::Hypervisor(HypervisorError::Unavailable(_)) => {
            failure("HypervisorUnavailable", "The hypervisor is not responding; retrying.", error)
        }
        ActionError::Hypervisor(HypervisorError::Refused { action, .. }) => {
            failure(refusal_reason(action), "The hypervisor refused the operation; retrying.", error)
        }
        ActionError::KeyMissing(_) => of_obstacle(&Obstacle::KeyMissing),
        ActionError::Quiesce(error) => of_quiesce_error(error),
        ActionError::InUse { .. } => failure("VolumeInUse", "The volume is still in use; retrying.", error),
        ActionError::Network(_) => {
            failure("NetworkFailed", "The instance's network could not be set up; retrying.", error)
        }
        ActionError::Gpus(_) => failure(
            "GpuUnavailable",
            "A GPU of the instance's host is out of order. An operator must repair it, or move the instance.",
            error,
        ),
        ActionError::HostRefused => failure("HostRevoked", "The host is out of service.", error),
        ActionError::Ledger(_) | ActionError::Upload(_) => {
            failure("StorageFailed", "A storage operation failed; retrying.", error)
        }
        ActionError::Panicked(_) => failure("AgentFault", "An internal error occurred; retrying.", error),
    }
}

fn of_quiesce_error(error: &QuiesceError) -> Failure {
    let (reason, message) = match error {
        QuiesceError::NoAgent(_) => (
            "GuestAgentMissing",
            "qemu-guest-agent is not responding in the guest. Install and start it, or delete this resource and create it \
             without quiesce.",
        ),
        QuiesceError::NotFrozen(_) | QuiesceError::TooLong => (
            "FreezeFailed",
            "The guest could not be frozen and snapshotted within 5 seconds. If this persists, delete this resource and create \
             it without quiesce.",
        ),
        QuiesceError::NotThawed(_) => (
            "GuestFrozen",
            "The guest's file systems may still be frozen: qemu-guest-agent is not responding. If this persists, restart the \
             instance.",
        ),
    };
    failure(reason, message, error)
}

fn refusal_reason(action: &str) -> &'static str {
    match action {
        "define" => "DefineFailed",
        "start" | "resume" => "StartFailed",
        "undefine" => "UndefineFailed",
        "grow a disk" => "VolumeGrowFailed",
        "attach a disk" | "detach a disk" | "limit a disk" => "VolumeChangeFailed",
        "change a CD" => "CdChangeFailed",
        "take a snapshot" | "delete a snapshot" => "SnapshotFailed",
        _ => "PowerFailed",
    }
}

fn of_disk_error(error: &DiskError) -> Failure {
    match error {
        _ if error.is_out_of_space() => {
            failure("PoolFull", "The host's storage pool is full; retrying.", error)
        }
        DiskError::ImageMissing(_) | DiskError::ImageFetchFailed { .. } => failure(
            "ImageFetchFailed",
            "The image could not be downloaded to the volume's host; retrying.",
            error,
        ),
        DiskError::ImageRefused { .. } => {
            failure("ImageRefused", "The image failed verification; downloading it again.", error)
        }
        DiskError::DepositFailed(_) => {
            failure("CopyNotTaken", "The volume copy could not be uploaded yet; retrying.", error)
        }
        DiskError::RestoreFailed(_) => {
            failure("RestoreFailed", "The volume could not be restored from its backup yet; retrying.", error)
        }
        DiskError::BackupDamaged(_) => failure(
            "BackupDamaged",
            "The stored backup is damaged. Delete the volume, and restore another backup.",
            error,
        ),
        DiskError::SnapshotTooLarge { .. } => failure(
            "SnapshotTooLarge",
            "The source volume grew before the snapshot was taken. Delete this copy, and create it again with the source's current size.",
            error,
        ),
        DiskError::OpenElsewhere(_) => failure(
            "VolumeMayBeInUse",
            "The volume may still be in use. An operator must investigate.",
            error,
        ),
        DiskError::Pool { .. } => of_obstacle(&Obstacle::PoolUnavailable(error.to_string())),
        DiskError::TpmLost(_) => failure(
            "TpmStateLost",
            "The TPM's state is missing or damaged, so the instance is not started. Restore a snapshot or backup. To continue with an \
             empty TPM, take a snapshot, and launch it with --new-tpm.",
            error,
        ),
        DiskError::TpmNotCreated(_) => {
            failure("TpmNotCreated", "The TPM could not be created. An operator must investigate.", error)
        }
        DiskError::TpmKeyMissing(_) | DiskError::GuestKeyMissing(_) => of_obstacle(&Obstacle::KeyMissing),
        DiskError::SeedTooLarge(_) => {
            failure("SeedTooLarge", "User data and SSH keys are too large together.", error)
        }
        DiskError::VolumeExists(_)
        | DiskError::Ceph(_)
        | DiskError::CephFull(_)
        | DiskError::ConfigDrive(_)
        | DiskError::TpmNotEncrypted(_)
        | DiskError::NotLoaded
        | DiskError::SnapshotUnreadable(..)
        | DiskError::Tool { .. }
        | DiskError::Layout(_)
        | DiskError::Io { .. } => failure("StorageFailed", "A storage operation failed; retrying.", error),
    }
}

/// Returns the failure for a guest that is paused by a full disk.
pub fn paused_for_space(disks: &[String], usage: Option<&DiskUsage>) -> Failure {
    let needed = usage.map(|usage| format!(" once {} MiB are free", usage::margin_mib(usage)));
    failure(
        PAUSED_FOR_SPACE,
        "Paused: the host is out of disk space. The instance resumes automatically when space is available, without data loss.",
        format!(
            "The file system that holds the instance's volumes is full (guest disk {}). Free some space; the guest resumes{}.",
            disks.join(", "),
            needed.unwrap_or_default()
        ),
    )
}

/// Returns the failure of a guest that is paused because Ceph refused its I/O.
pub fn paused_by_ceph(disks: &[String]) -> Failure {
    failure(
        "PausedByStorage",
        "Paused: the storage refuses the instance's I/O. The instance resumes automatically when it is available, without data loss.",
        format!(
            "Ceph refused I/O to guest disk {}: the pool is full, or this host is on its blocklist.",
            disks.join(", ")
        ),
    )
}

/// Returns whether `failure` requests a tenant's key or withdraws that request. Neither is a fault of this host.
pub fn is_about_key(failure: &Failure) -> bool {
    [LOCKED, IN_PROGRESS].contains(&failure.reason.as_str())
}

/// Returns the placeholder that replaces a key request, which would otherwise remain until the work is done.
pub fn in_progress() -> Failure {
    failure(IN_PROGRESS, "", "")
}

/// Returns the failure for an instance one of whose volumes failed.
pub fn volume_unavailable(cause: &Failure) -> Failure {
    if is_about_key(cause) {
        return cause.clone();
    }
    Failure {
        reason: "VolumeUnavailable".into(),
        message: format!("A volume of the instance is not available: {}", cause.message),
        detail: format!("{}: {}", cause.reason, cause.detail),
    }
}

/// Returns the failure for an instance whose volume is not desired on this host.
pub fn volume_not_desired(volume: Uuid) -> Failure {
    failure(
        "VolumeMissing",
        "A volume of the instance is not available.",
        format!("volume {volume} is not desired on this host"),
    )
}

/// Returns the failure for an object whose ledger record was lost.
pub fn ledger_damaged() -> Failure {
    failure(
        "LedgerDamaged",
        "The desired state must be sent to the host again.",
        "the ledger's record was damaged and set aside as *.damaged",
    )
}

/// Returns the failure for an object that failed validation.
pub fn desired_invalid(invalid: &InvalidObject) -> Failure {
    failure("DesiredInvalid", "The requested configuration is invalid.", &invalid.reason)
}
