//! The desired state of an upload into a volume.

use super::Volume;
use rempart_proto::agent::v1 as wire;
use serde::{Deserialize, Serialize};

/// The stage of an upload.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Upload {
    /// The volume accepts blocks.
    Open,
    /// The volume must be compared with this checksum.
    Verifying(String),
    /// The volume has matched this checksum, so a guest may use it.
    Complete(String),
    /// The volume has matched this checksum, but controllers that were restored from a backup take it for incomplete.
    Forgotten(String),
}

impl From<wire::Upload> for Upload {
    fn from(upload: wire::Upload) -> Self {
        match upload {
            wire::Upload { complete: true, checksum } => Self::Complete(checksum),
            wire::Upload { checksum, .. } if checksum.is_empty() => Self::Open,
            wire::Upload { checksum, .. } => Self::Verifying(checksum),
        }
    }
}

impl Volume {
    /// Returns whether the volume awaits the rest of its upload, or its verification.
    pub fn is_incomplete(&self) -> bool {
        matches!(self.upload, Some(Upload::Open | Upload::Verifying(_)))
    }

    /// Returns the checksum of the volume's upload, if that is complete.
    pub fn uploaded(&self) -> Option<&str> {
        if let Some(Upload::Complete(checksum) | Upload::Forgotten(checksum)) = &self.upload {
            Some(checksum)
        } else {
            None
        }
    }
}
