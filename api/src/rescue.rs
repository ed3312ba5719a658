//! The rescue mode of an instance, in which it boots an ISO image instead of its boot volume.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::ResourceView;

/// Name of the image that `rescue` uses by default.
pub const DEFAULT_IMAGE: &str = "rescue";

/// Request body of `rescue`. A running guest is restarted, and a stopped one is started.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct Rescue {
    /// Name of the ISO image, as for a launch; defaults to `rescue`.
    pub image: Option<String>,
    /// SSH public keys for the rescue system. Without keys or names, it gets those of the instance.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub ssh_keys: Vec<String>,
    /// Names of the tenant's stored SSH keys.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub ssh_key_names: Vec<String>,
}

/// Request body of `unrescue`. The guest is restarted if it was running before the rescue and still is; otherwise it is stopped.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Unrescue {}

/// The rescue system of an instance.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct RescueStatus {
    /// The ISO image, as `NAME` or `public/NAME`.
    pub image: String,
    /// The login name for SSH.
    pub login_name: String,
    /// Whether the rescue system has yet to start, for example because the guest is still shutting down.
    #[serde(skip_serializing_if = "std::ops::Not::not", default)]
    pub pending: bool,
}

impl RescueStatus {
    /// Returns the rescue system of an instance that is in rescue mode.
    pub fn of(instance: &ResourceView) -> Option<RescueStatus> {
        RescueStatus::deserialize(instance.status.as_ref()?.get("rescue")?).ok()
    }
}
