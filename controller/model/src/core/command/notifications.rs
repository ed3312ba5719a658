//! The commands with which the leader raises alerts and delivers notifications.

use rempart_api::notification::AffectedResource;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::core::object::AlertKey;

/// See [`super::Command::Notification`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct NotificationCommand {
    /// Uid of the channel.
    pub channel: Uuid,
    /// The change.
    pub step: NotificationStep,
}

/// A change to the alerts or the queue of a channel.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", rename_all_fields = "camelCase", deny_unknown_fields)]
#[allow(missing_docs)] // The variants describe their fields.
pub enum NotificationStep {
    /// Alerts have begun or ended. One without resources is only recorded.
    Alerts { raised: Vec<(AlertKey, Vec<AffectedResource>)>, cleared: Vec<AlertKey> },
    /// The leader is about to send the notification with this id, which has had this many attempts.
    Attempt { id: String, attempts: u32 },
    /// The receiver has accepted the notification with this id.
    Delivered { id: String },
    /// An attempt has failed. `is_permanent` says that another would fail too.
    Failed { id: String, error: String, is_permanent: bool },
}
