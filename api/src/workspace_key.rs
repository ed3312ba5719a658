//! Workspace keys, which encrypt the volumes, backups and images of one workspace, and which a tenant can destroy.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{Reference, Status, Timestamp};

/// A key for the new volumes of a workspace, with their snapshots, backups and images. A key of its own in a key service wraps it.
#[field_rules]
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct WorkspaceKeySpec {
    /// The workspace; immutable. If it has several keys, new volumes get the newest.
    #[reference(Workspace, AtPut, fixed)]
    pub workspace_ref: Reference,
    /// The number of days after which the wrapping key is rotated automatically.
    #[schemars(range(min = 1, max = 3650))]
    pub rotation_days: Option<u16>,
    /// The HTTPS URL of your own OpenBao or Vault server. Without it, the operator's key service is used. That choice is permanent.
    #[schemars(length(min = 1, max = 255))]
    pub address: Option<String>,
    /// The role ID of an AppRole. Required with `address`.
    #[schemars(length(min = 1, max = 255))]
    pub role_id: Option<String>,
    /// The secret ID of that AppRole; stored encrypted and never returned. An update that omits it keeps it, unless the address changes.
    #[secret(WriteOnly)]
    pub secret_id: Option<Box<str>>,
    /// The certificate of the server's authority in PEM, if that is a private one.
    #[schemars(length(min = 1, max = 16384))]
    pub ca_certificate: Option<String>,
    /// The path of the transit engine; `transit` by default.
    #[schemars(length(min = 1, max = 255))]
    pub mount: Option<String>,
    /// The path of the AppRole method; `approle` by default.
    #[schemars(length(min = 1, max = 255))]
    pub auth_mount: Option<String>,
    /// The namespace of both.
    #[schemars(length(min = 1, max = 255))]
    pub namespace: Option<String>,
}

/// Status of a workspace key.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct WorkspaceKeyStatus {
    /// State and history.
    #[serde(flatten)]
    pub status: Status,
    /// Whether hosts get the key. If not, the reason says why, and its volumes wait.
    pub usable: bool,
    /// The name of the wrapping key in the key service.
    pub wrapping_key: String,
    /// The key as the key service has wrapped it. Unwrapped, it is a key file for `rempart-restore`.
    pub wrapped_key: Option<String>,
    /// The time of the last rotation.
    pub rotated_at: Option<Timestamp>,
    /// Whether a rotation has been requested, and is not finished.
    #[serde(skip_serializing_if = "std::ops::Not::not", default)]
    pub rotating: bool,
    /// The time at which the key is destroyed, unless that is cancelled.
    pub destroy_at: Option<Timestamp>,
    /// The number of volumes that have the key.
    pub volumes: u32,
    /// The number of the workspace's volumes that do not have it, such as older ones. Its destruction does not erase those.
    pub other_volumes: u32,
}

/// Request body of `rotate`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct RotateKey {}

/// Request body of `destroy`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct DestroyKey {}

/// Request body of `cancel-destruction`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct CancelDestruction {}
