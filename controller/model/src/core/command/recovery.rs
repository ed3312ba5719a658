//! The commands that record the control plane's backups in the backup targets, and the fetching of the recovery kit.
//!
//! Both records keep the specs of the targets, with their secrets sealed. Comparing them with the current specs shows what is outdated.

use std::collections::BTreeMap;

use rempart_api::Timestamp;
use rempart_api::backup::BackupTargetSpec;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

/// See [`super::Command::Recovery`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub enum RecoveryCommand {
    /// An operator receives a kit with these backup targets, by uid.
    FetchKit(BTreeMap<Uuid, BackupTargetSpec>),
    /// An operator asks for a backup to every backup target.
    RequestBackup,
    /// The leader has tried to store a backup in the backup target with this uid.
    Attempted(Uuid, BackupAttempt),
}

/// The last attempt to store a backup of the control plane in a backup target.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct BackupAttempt {
    /// The target's spec at that time.
    pub spec: BackupTargetSpec,
    /// The log entry of the last request for a backup before the attempt began.
    pub request_index: u64,
    /// The newest backup in the target, which an earlier attempt may have stored.
    pub newest: Option<StoredControlPlane>,
    /// The reason why the attempt failed, or did not store all image files.
    pub failure: Option<String>,
}

/// A backup of the control plane in a backup target.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct StoredControlPlane {
    /// The time of its state.
    pub taken_at: Timestamp,
    /// Whether it would be lost with the controllers' servers.
    pub is_on_controllers: bool,
}

/// The recovery kit that was fetched last.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct FetchedKit {
    /// The time of the request.
    pub at: Timestamp,
    /// The kit's backup targets, by uid.
    pub targets: BTreeMap<Uuid, BackupTargetSpec>,
}

/// The preparations for the loss of all controllers.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct RecoveryState {
    /// The last kit.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub kit: Option<FetchedKit>,
    /// The log entry of the last request for a backup.
    pub request_index: u64,
    /// The last attempt for each backup target, by uid.
    pub attempts: BTreeMap<Uuid, BackupAttempt>,
}

impl RecoveryState {
    pub(crate) fn is_empty(&self) -> bool {
        *self == RecoveryState::default()
    }
}
