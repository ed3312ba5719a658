//! The source of the volumes that are restored from backups.

use super::DiskError;
use super::driver::RestoreDestination;
use uuid::Uuid;

/// The files beside the disk in the backup of a boot volume.
pub struct RestoredFirmware {
    /// The UEFI variable store.
    pub uefi_variables: Option<Vec<u8>>,
    /// swtpm's state file.
    pub tpm_state: Option<Vec<u8>>,
}

/// A reader of backup repositories.
pub trait BackupSource: Send + Sync {
    /// Restores the source backup of a volume of `size_bytes`, and returns the backup's firmware state.
    /// Blocks; must not be called on a runtime thread.
    fn restore(
        &self,
        volume: Uuid,
        target: RestoreDestination<'_>,
        size_bytes: u64,
    ) -> Result<RestoredFirmware, DiskError>;
}
