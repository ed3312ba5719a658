//! Notification channels, through which a tenant learns of events by e-mail or webhook.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{Status, Timestamp};

/// The prefix of a signing secret, as in the Standard Webhooks specification.
pub const SECRET_PREFIX: &str = "whsec_";

/// A destination for a tenant's notifications: an e-mail address or a webhook.
#[field_rules]
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct NotificationChannelSpec {
    /// The e-mail address; immutable. It gets only a confirmation code until that is entered. Excludes `url`.
    #[schemars(length(min = 1, max = 254))]
    #[immutable]
    pub email: Option<String>,
    /// The URL of the webhook. It must use HTTPS and have a public address, unless the operator allows its network.
    #[schemars(length(min = 1, max = 2000))]
    #[secret(CapabilityUrl)]
    pub url: Option<String>,
    /// The key that signs the webhook's requests: `whsec_`, then 24 to 64 random bytes in base64. Required with `url`.
    #[schemars(with = "Option<String>")]
    #[secret(WritersOnly)]
    pub signing_secret: Option<SigningSecret>,
    /// The topics to send. Without it, all are sent, including those of later releases.
    #[schemars(length(min = 1, max = 16))]
    pub topics: Option<Vec<Topic>>,
    /// The language of the messages; English by default.
    pub language: Option<MessageLanguage>,
}

/// The key of a webhook's signatures. `Debug` omits it.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct SigningSecret(pub Box<str>);

impl std::fmt::Debug for SigningSecret {
    fn fmt(&self, to: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        to.write_str("SigningSecret")
    }
}

/// A group of events to which a channel can subscribe.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[allow(missing_docs)]
pub enum Topic {
    Failover,
    Maintenance,
    Backups,
    Budgets,
    Certificates,
    Credentials,
    Quotas,
}

/// The language of a channel's messages.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
#[allow(missing_docs)]
pub enum MessageLanguage {
    #[default]
    En,
    Fr,
}

/// Status of a notification channel.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct NotificationChannelStatus {
    /// State and history.
    #[serde(flatten)]
    pub status: Status,
    /// Whether the channel gets events. A webhook does at once, and an address once its code is entered.
    pub confirmed: bool,
    /// The pending notifications and the last 50 others, newest first.
    pub notifications: Vec<Notification>,
}

/// One message of a channel, and its delivery.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Notification {
    /// A unique id, which is the same in every attempt.
    pub id: String,
    /// The type of the event, such as `failover.completed`. Later releases may add types.
    #[serde(rename = "type")]
    pub event_type: String,
    /// The time of the first event. Further ones of the same type are added until the first attempt.
    pub at: Timestamp,
    /// Up to 50 affected resources. Only 5 are kept once the delivery has ended.
    pub resources: Vec<AffectedResource>,
    /// The number of affected resources, including those that are not listed.
    pub resource_count: u32,
    /// The state of the delivery.
    pub delivery: DeliveryState,
    /// The number of attempts that have begun.
    pub attempts: u32,
    /// The earliest time of the next attempt, while the delivery is pending.
    pub next_attempt_at: Option<Timestamp>,
    /// The cause of the last failed attempt, unless a later one has succeeded.
    pub error: Option<String>,
}

/// A resource that a notification is about.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct AffectedResource {
    /// The URN of the resource.
    #[serde(rename = "ref")]
    pub reference: String,
    /// A fact that depends on the event, such as an amount or a date.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub detail: Option<String>,
}

/// The state of a notification's delivery.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum DeliveryState {
    /// The notification is queued for its first attempt or a retry.
    #[default]
    Pending,
    /// The mail server or the webhook has accepted the notification.
    Delivered,
    /// The delivery has failed permanently, and is not retried.
    Failed,
    /// A value of a later release.
    #[serde(other)]
    #[schemars(skip)]
    Unknown,
}

/// Request body of `confirm-address`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ConfirmAddress {
    /// The code that was sent to the address.
    pub code: String,
}

/// Request body of `send-test`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct SendTest {}
