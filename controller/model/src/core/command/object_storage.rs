//! The leader's reports on the object gateway and on its accounts.

use std::collections::BTreeMap;

use rempart_api::object_storage::{AccountUsage, KeyLimits};
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::core::object::GatewayReport;

/// See [`super::Command::ObjectStorage`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ObjectStorageCommand {
    /// Uid of the gateway or account.
    pub uid: Uuid,
    /// The resource version on which the leader has acted.
    pub resource_version: u64,
    /// The result.
    pub event: ObjectStorageEvent,
}

/// A result of the leader's work at the object gateway.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub enum ObjectStorageEvent {
    /// The gateway was checked.
    Checked(GatewayReport),
    /// The gateway has the account's keys and limits, and it has this usage.
    Applied(AccountUsage),
    /// The gateway has these keys for an account of a restored control plane.
    KeysFound(Vec<String>),
    /// Like `KeysFound`, where some of the keys are limited ones.
    LimitedKeysFound {
        /// The IDs of all keys.
        keys: Vec<String>,
        /// The limits, by ID.
        limits: BTreeMap<String, KeyLimits>,
    },
    /// The account was not purged, because this bucket has object lock and objects.
    Locked(String),
    /// The gateway no longer has the account.
    Removed,
}
