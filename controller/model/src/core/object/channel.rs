//! The stored state of a notification channel, and the types of events.

use std::collections::BTreeSet;

use rempart_api::notification::{Notification, Topic};
use serde::{Deserialize, Serialize};
use uuid::Uuid;

/// Internal state of a notification channel.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ChannelDetail {
    /// Whether it gets events.
    pub confirmed: bool,
    /// The number of notifications that it has ever had.
    pub count: u64,
    /// The queue and the history, oldest first.
    pub notifications: Vec<Notification>,
    /// The alerts that it was told of, and that still hold.
    #[serde(skip_serializing_if = "BTreeSet::is_empty", default)]
    pub alerts: BTreeSet<AlertKey>,
}

/// The identity of an alert: its type, and the uid of the resource that causes it.
pub type AlertKey = (EventType, Uuid);

macro_rules! event_types {
    ($($event:ident = $name:literal in $topic:expr,)+) => {
        /// The type of a notification. `docs/using/notifications.md` describes each.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
        #[allow(missing_docs)]
        pub enum EventType {
            $(#[serde(rename = $name)] $event,)+
        }

        impl EventType {
            /// All types.
            pub const ALL: &[EventType] = &[$(EventType::$event),+];

            /// Returns the name in the API.
            pub const fn name(self) -> &'static str {
                match self { $(EventType::$event => $name),+ }
            }

            /// Returns the topic; `None` for a message about the channel itself.
            pub const fn topic(self) -> Option<Topic> {
                match self { $(EventType::$event => $topic),+ }
            }
        }
    };
}

// Append only, because alerts are stored in this order.
event_types! {
    Confirmation = "channel.confirmation" in None,
    Test = "channel.test" in None,
    HostUnreachable = "failover.host-unreachable" in Some(Topic::Failover),
    FailedOver = "failover.completed" in Some(Topic::Failover),
    DataRestored = "failover.data-restored" in Some(Topic::Failover),
    DataLost = "failover.data-lost" in Some(Topic::Failover),
    RecoveryUndone = "failover.recovery-undone" in Some(Topic::Failover),
    MaintenanceStarted = "maintenance.started" in Some(Topic::Maintenance),
    StoppedForMaintenance = "maintenance.instance-stopped" in Some(Topic::Maintenance),
    BackupMissing = "backup.missing" in Some(Topic::Backups),
    BudgetWarning = "budget.warning" in Some(Topic::Budgets),
    BudgetExceeded = "budget.exceeded" in Some(Topic::Budgets),
    CertificateExpiring = "certificate.expiring" in Some(Topic::Certificates),
    CertificateExpired = "certificate.expired" in Some(Topic::Certificates),
    CredentialsChanged = "credentials.changed" in Some(Topic::Credentials),
    BackupRefused = "backup.refused" in Some(Topic::Backups),
    QuotaWarning = "quota.warning" in Some(Topic::Quotas),
    KeyFailing = "key.failing" in Some(Topic::Credentials),
    KeyDestruction = "key.destruction-scheduled" in Some(Topic::Credentials),
    AccessRestored = "access.restored" in Some(Topic::Credentials),
}

impl EventType {
    /// Returns the type with this name.
    pub fn named(name: &str) -> Option<EventType> {
        EventType::ALL.iter().copied().find(|event| event.name() == name)
    }
}
