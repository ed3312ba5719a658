//! The CDs of an instance.

use super::Blob;
use serde::{Deserialize, Serialize};

/// The content of a CD drive.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Cd {
    /// A raw file.
    #[serde(flatten)]
    pub image: Blob,
    /// Whether that file is a LUKS container. Its key has the id [`super::Digest::key_id`].
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub encrypted: bool,
}

impl From<Blob> for Cd {
    fn from(image: Blob) -> Self {
        Self { image, encrypted: false }
    }
}

/// The number of SATA ports for CD drives. The next ports are those of a config drive and of a SATA boot disk.
pub const MAX_CD_DRIVES: u8 = 2;
