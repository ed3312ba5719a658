//! Commands by which controllers coordinate through the log: membership, cluster version and state digests.

use serde::{Deserialize, Serialize};

use crate::core::version::ClusterVersion;

/// See [`super::Command::Replica`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ReplicaCommand {
    /// Id of the controller.
    pub replica_id: u64,
    /// The requested membership change.
    pub intent: ReplicaIntent,
}

/// A membership change that an operator requested for a controller.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub enum ReplicaIntent {
    /// Become a voter.
    Join {
        /// The address on which it listens for peers: `host:port`.
        address: String,
    },
    /// Leave permanently. The id is never reused, because the promises it made as a voter would be lost.
    Leave,
}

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
