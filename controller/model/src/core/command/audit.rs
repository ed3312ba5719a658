//! The commands for the audit trail. Its rows are outside the state, which holds only the progress of signing and streaming them.

use std::net::IpAddr;

use rempart_api::Urn;
use rempart_api::audit::tree::{AuditCheckpoint, AuditStream, CompactTree};
use serde::{Deserialize, Serialize};
use uuid::Uuid;

/// See [`super::Command::Audit`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub enum AuditCommand {
    /// Adds rows for requests that were refused before they reached the log.
    Refused(Vec<RefusedCall>),
    /// Records a checkpoint that continues the last one, and the resulting tree.
    Checkpoint(AuditCheckpoint, CompactTree),
    /// Records the progress of the stream to a log server.
    Stream(AuditStream),
    /// Adds a row for a change that a controller is about to make at the object gateway.
    Bucket(BucketCall),
}

/// A refused request of an authenticated caller.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct RefusedCall {
    /// The id of the request.
    pub request_id: Uuid,
    /// The caller.
    pub actor: String,
    /// The requested action.
    pub action: String,
    /// The target of the action.
    pub subject: String,
    /// The HTTP status of the response.
    pub status: u16,
    /// The message of the response.
    pub reason: String,
    /// The client's address. Written from cluster version 7 on.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub address: Option<IpAddr>,
}

/// The creation or deletion of an S3 bucket, or the start of its purge.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct BucketCall {
    /// The id of the request.
    pub request_id: Uuid,
    /// The caller.
    pub actor: String,
    /// `create-bucket`, `delete-bucket` or `purge-bucket`.
    pub action: String,
    /// The bucket's account.
    pub account: Urn,
    /// The bucket's name.
    pub bucket: String,
    /// The client's address. Written from cluster version 7 on.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub address: Option<IpAddr>,
}

/// The progress of signing and streaming the audit trail.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct AuditState {
    /// The newest checkpoint.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub checkpoint: Option<AuditCheckpoint>,
    /// The tree that it signs.
    pub tree: CompactTree,
    /// The log index of the tree's first leaf.
    pub first_index: u64,
    /// The stream to a log server.
    pub stream: AuditStream,
}

impl AuditState {
    pub(crate) fn is_empty(&self) -> bool {
        *self == AuditState::default()
    }

    /// Returns the log index from which entries are not signed yet.
    pub fn end_index(&self) -> u64 {
        self.checkpoint.as_ref().map_or(0, |checkpoint| checkpoint.end_index)
    }
}
