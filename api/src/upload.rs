//! Uploads that stream into a volume on its host (`docs/reference/volume-uploads.md`).

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::ResourceView;

/// Extension of a new block storage. With the value `on`, the volume is incomplete until its upload has been verified.
pub const UPLOAD: &str = "rempart.storage/upload";

/// Path that accepts the blocks of an incomplete volume.
pub const BLOCKS: &str =
    "/providers/rempart.storage/v1/tenants/{tenant}/workspaces/{workspace}/block-storages/{name}/blocks";

/// Request body of `checkpoint-upload`: the point at which an upload can resume.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct UploadCheckpoint {
    /// The bytes of the volume that have been written, zeroes included. The size of the volume ends the upload, and starts its verification.
    pub position_bytes: u64,
    /// The checksum of those bytes, as 32 lower-case hexadecimal digits.
    #[schemars(length(min = 32, max = 32))]
    pub checksum: String,
    /// Any text of at most 128 characters by which the client recognises that its source has not changed.
    #[serde(skip_serializing_if = "String::is_empty", default)]
    #[schemars(length(max = 128))]
    pub source: String,
}

impl UploadCheckpoint {
    /// Creates a checkpoint.
    pub fn new(position_bytes: u64, checksum: String, source: String) -> UploadCheckpoint {
        UploadCheckpoint { position_bytes, checksum, source }
    }
}

/// The state of an upload.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum UploadState {
    /// The volume accepts blocks, once an instance has given it a host.
    #[default]
    Receiving,
    /// The host reads the volume, and compares it with the checksum.
    Verifying,
    /// The volume did not match the checksum. It keeps its data, and accepts blocks again.
    Mismatch,
    /// The volume matched the checksum, and can be used.
    Complete,
    /// A value of a later release.
    #[serde(other)]
    #[schemars(skip)]
    Unknown,
}

/// The upload from which a volume gets, or got, its data.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct VolumeUpload {
    /// The state.
    pub state: UploadState,
    /// The latest checkpoint, if there is one.
    pub checkpoint: Option<UploadCheckpoint>,
}

impl VolumeUpload {
    /// Returns the upload of a volume, if it has one.
    pub fn of(volume: &ResourceView) -> Option<VolumeUpload> {
        VolumeUpload::deserialize(volume.status.as_ref()?.get("upload")?).ok()
    }

    /// Returns whether the volume accepts blocks and checkpoints.
    pub fn is_open(&self) -> bool {
        matches!(self.state, UploadState::Receiving | UploadState::Mismatch)
    }
}
