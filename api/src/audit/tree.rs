//! The Merkle tree over the audit trail, for `rempart audit verify`.
//!
//! A tenant's administrators get the entries of other tenants only as hashes.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::Timestamp;

/// Path of the [`TreeStatus`].
pub const TREE: &str = "/providers/rempart.audit/v1/tree";
/// The same for a tenant's administrators.
pub const TENANT_TREE: &str = "/providers/rempart.audit/v1/tenants/{tenant}/tree";
/// Path of the [`LeafPage`]s.
pub const LEAVES: &str = "/providers/rempart.audit/v1/leaves";
/// The same for a tenant's administrators.
pub const TENANT_LEAVES: &str = "/providers/rempart.audit/v1/tenants/{tenant}/leaves";
/// Path at which an operator has the newest entries signed.
pub const CHECKPOINTS: &str = "/providers/rempart.audit/v1/checkpoints";

/// The query of both reads.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct TreeQuery {
    /// The log index before which entries are left out.
    pub from: u64,
}

/// A Merkle tree without its leaves.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct CompactTree {
    /// The number of leaves.
    pub size: u64,
    /// The roots of its complete subtrees in base64, the largest first.
    pub subtrees: Vec<String>,
}

/// A signed checkpoint, with the entries that it adds to the tree.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct AuditCheckpoint {
    /// The time of signing.
    pub at: Timestamp,
    /// The tree of the preceding checkpoint.
    pub start: CompactTree,
    /// The log index of the first added entry.
    pub first_index: u64,
    /// The log index after the last.
    pub end_index: u64,
    /// The checkpoint itself, in the format of C2SP's `tlog-checkpoint`.
    pub note: String,
}

/// The state of the stream to a log server.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct AuditStream {
    /// The leader's setting `audit-syslog`, if it has one.
    pub server: Option<String>,
    /// The log index before which all entries were sent.
    pub sent_before: u64,
    /// The cause of the last attempt's failure.
    pub error: Option<String>,
}

/// The newest checkpoint, and the point from which the trail of the responding controller can be verified.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct TreeStatus {
    /// The public key of the checkpoints, in the format of C2SP's `signed-note`.
    pub key: String,
    /// The newest checkpoint, if there is one.
    pub checkpoint: Option<AuditCheckpoint>,
    /// The tree of the entries before `firstIndex`. It is empty unless those are deleted, or left out by `from`.
    pub start: CompactTree,
    /// The `from` of the first page of leaves.
    pub first_index: u64,
    /// The log index after the newest entry.
    pub end_index: u64,
    /// Whether `start` includes entries from `from` on, because the setting `audit-days` has deleted them.
    pub trimmed: bool,
    /// The stream to a log server; only for operators.
    pub stream: Option<AuditStream>,
}

/// Consecutive entries of the trail, oldest first.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct LeafPage {
    /// The entries.
    pub items: Vec<TreeItem>,
    /// The `from` of the next page.
    pub next: u64,
}

/// An entry of the trail. It has one of `leaf`, `hash` and `checkpoint`.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct TreeItem {
    /// The log index.
    pub index: u64,
    /// The entry as one line of JSON, which is exactly what is hashed.
    pub leaf: Option<String>,
    /// The leaf hash of an entry that the caller may not read, in base64.
    pub hash: Option<String>,
    /// A checkpoint, which is not a leaf.
    pub checkpoint: Option<AuditCheckpoint>,
}
