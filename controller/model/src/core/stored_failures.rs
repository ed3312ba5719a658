//! The failures that `apply` itself writes into objects.
//!
//! Their text is part of the digest that controllers of different releases compare, so it can change only with the cluster version.

use super::object::Failure;
use super::version::ClusterVersion;

/// Returns the failure of a snapshot that one of its volumes no longer contains.
pub(crate) fn lost_snapshot_failure(version: ClusterVersion) -> Failure {
    let message = if version >= ClusterVersion::WITH_REWORDED_FAILURES {
        "The snapshot is missing from one of its volumes. Contact your operator."
    } else {
        "A volume does not have this snapshot any more. An operator has to look at it."
    };
    let detail =
        "the volume's file lacks the snapshot (qemu-img snapshot -l -U), and it was not deleted on request";
    Failure { reason: "SnapshotLost".to_owned(), message: message.to_owned(), detail: detail.to_owned() }
}

/// Returns the failure of a volume that its host did not have after the control plane was restored.
pub(crate) fn lost_volume_failure(version: ClusterVersion) -> Failure {
    let message = if version >= ClusterVersion::WITH_REWORDED_FAILURES {
        "The volume's data was missing when the control plane was restored from a backup: it was deleted after that backup, or lost. \
         Delete the volume."
    } else {
        "Its bytes were not there any more when the installation was restored from a backup: it was deleted after that, or lost. It is \
         not made anew; delete it."
    };
    Failure { reason: VOLUME_LOST.to_owned(), message: message.to_owned(), detail: String::new() }
}

/// Reason of [`unrecovered_volume_failure`].
pub(crate) const NOT_RECOVERED: &str = "VolumeNotRecovered";

/// Returns the failure of a local volume that had no verified backup when its host was recovered.
pub(crate) fn unrecovered_volume_failure() -> Failure {
    let message = "The volume's data was lost with its host, and it had no verified backup. Rebuild its instance, or delete the volume.";
    Failure { reason: NOT_RECOVERED.to_owned(), message: message.to_owned(), detail: String::new() }
}

/// Failure reason of a lost volume, which is not recreated.
pub(crate) const VOLUME_LOST: &str = "VolumeLost";

#[test]
fn released_cluster_versions_keep_their_wording() {
    for version in (1..=3).map(ClusterVersion) {
        assert!(lost_snapshot_failure(version).message.starts_with("A volume does not have"));
        assert!(lost_volume_failure(version).message.starts_with("Its bytes were"));
    }
}
