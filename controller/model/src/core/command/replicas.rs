//! Commands by which controllers coordinate through the log: cluster version and state digests.

use serde::{Deserialize, Serialize};

use crate::core::version::ClusterVersion;

/// See [`super::Command::Upgrade`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct UpgradeCommand {
    /// The new version, which must be the successor of the current one.
    pub version: ClusterVersion,
}

/// See [`super::Command::Digest`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct DigestCommand {
    /// The majority's digest at an earlier digest entry. A replica whose digest differed there has diverged, and halts.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub agreed: Option<AgreedDigest>,
}

/// The digest that a majority had.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct AgreedDigest {
    /// Log index at which the digest was taken.
    pub index: u64,
    /// The digest method, and 32 hexadecimal digits.
    pub digest: String,
}
