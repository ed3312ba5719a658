//! The control plane's own backups in the backup targets, and the kit that recovers a cluster from them. For operators.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::Timestamp;

/// `POST` returns the [`RecoveryKitFile`], and records that it was fetched.
pub const KIT: &str = "/providers/rempart.cluster/v1/recovery-kit";
/// `POST` starts a backup of the control plane to every backup target.
pub const BACKUPS: &str = "/providers/rempart.cluster/v1/target-backups";

/// A recovery kit. Together with one of its backup targets, it gives access to all data of the installation.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct RecoveryKitFile {
    /// Suggested name of the file.
    pub file_name: String,
    /// Content of the file, in TOML: the recovery key, and the addresses and credentials of the backup targets.
    pub text: String,
}

impl std::fmt::Debug for RecoveryKitFile {
    fn fmt(&self, to: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(to, "RecoveryKitFile({})", self.file_name)
    }
}

/// The installation's readiness for the loss of all controllers.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct RecoveryStatus {
    /// Time at which an operator last fetched the recovery kit.
    pub kit_fetched_at: Option<Timestamp>,
    /// Whether that kit has the address and credentials of every backup target.
    pub is_kit_current: bool,
    /// Whether a backup of the last two days is stored off the controllers' servers.
    pub has_recent_backup: bool,
    /// The control plane's backups in each backup target.
    pub targets: Vec<TargetBackupStatus>,
}

/// The control plane's backups in one backup target.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct TargetBackupStatus {
    /// Name of the backup target.
    pub name: String,
    /// Time of the newest backup.
    pub taken_at: Option<Timestamp>,
    /// Whether that backup is on the installation's own servers, and would be lost with the controllers.
    pub is_on_controllers: bool,
    /// Whether a backup was requested, or the target has changed, since the last attempt.
    pub is_pending: bool,
    /// The reason why the last attempt failed or is incomplete.
    pub failure: Option<String>,
}
