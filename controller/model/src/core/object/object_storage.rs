//! The stored state of the object gateway and of its accounts.

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};

use rempart_api::Timestamp;
use rempart_api::object_storage::{AccessKey, AccountUsage, GatewayHealth};
use serde::{Deserialize, Serialize};

use super::{Detail, Object};

/// The result of the leader's last check of the object gateway.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct GatewayReport {
    /// The overall result.
    pub health: GatewayHealth,
    /// The problems, each as a sentence for operators.
    pub problems: Vec<String>,
    /// The addresses that serve S3 but not the admin API. Guests may connect to them.
    pub open_endpoints: BTreeSet<SocketAddr>,
    /// The addresses that serve the admin API. They are closed to guests like those of hosts.
    pub admin_addresses: BTreeSet<IpAddr>,
    /// The earliest expiry of the certificates of the S3 endpoint.
    pub certificate_expires_at: Option<Timestamp>,
    /// Some users of the gateway that are named like accounts, but belong to none.
    pub unknown_accounts: Vec<String>,
}

/// Internal state of an object storage account. It holds no secrets: the controllers derive those from the root key.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct AccountDetail {
    /// The access keys, oldest first.
    pub keys: Vec<AccessKey>,
    /// The IDs of the revoked keys that the gateway may still have. A restore must not adopt them.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub revoked: Vec<String>,
    /// The resource version that the gateway is known to have.
    pub applied_version: u64,
    /// The last reported usage.
    pub usage: Option<AccountUsage>,
    /// Whether the keys are to be taken from the gateway, because those of a restored backup may have been revoked since.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub adopts_keys: bool,
    /// Whether a user has asked to delete the objects, and the leader has not finished or given up.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub purges: bool,
    /// A bucket whose object lock has stopped the last purge.
    pub locked_bucket: Option<String>,
    /// The uids of the backup targets and buckets that used the account when a key was last revoked. Their backups are still in it.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub backup_destinations: Vec<uuid::Uuid>,
}

impl AccountDetail {
    /// Returns the key that has this name or ID.
    pub fn key(&self, name_or_id: &str) -> Option<&AccessKey> {
        self.keys.iter().find(|key| key.is_named(name_or_id))
    }

    /// Returns the ID of the newest main key that the gateway has.
    pub fn current_key(&self) -> Option<&str> {
        self.keys.iter().rfind(|key| key.active && key.limits.is_none()).map(|key| key.access_key.as_str())
    }
}

impl Object {
    /// Returns the detail of an object storage account.
    pub fn account_detail(&self) -> Option<&AccountDetail> {
        if let Detail::Account(detail) = &self.detail { Some(detail) } else { None }
    }

    /// Returns the last report on an object gateway.
    pub fn gateway_report(&self) -> Option<&GatewayReport> {
        if let Detail::Gateway(report) = &self.detail { Some(report) } else { None }
    }
}
