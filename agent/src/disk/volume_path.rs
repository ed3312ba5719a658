//! Command-line options with which QEMU's tools open a volume file: an explicit format, and the key if it is encrypted.

use super::DiskError;
use super::tool_image::ToolImage;
use crate::keys::{LentKey, VolumeKey};
use std::path::{Path, PathBuf};
use std::process::Command;

/// A volume file's path and optional encryption key.
#[derive(Debug, Clone, Copy)]
pub struct VolumePath<'a> {
    /// Path of the file.
    pub path: &'a Path,
    /// Encryption key, if the volume is encrypted.
    pub key: Option<&'a VolumeKey>,
}

impl<'a> From<&'a Path> for VolumePath<'a> {
    fn from(path: &'a Path) -> Self {
        Self { path, key: None }
    }
}

impl<'a> From<&'a PathBuf> for VolumePath<'a> {
    fn from(path: &'a PathBuf) -> Self {
        Self::from(path.as_path())
    }
}

impl VolumePath<'_> {
    /// Adds the arguments that make `command` open the file, with extra `options` (",read-only=on"). The result must be kept alive
    /// until the command exits.
    pub(crate) fn open(self, command: &mut Command, options: &str) -> Result<Option<LentKey>, DiskError> {
        ToolImage::qcow2(self).with_options(options).add_to(command)
    }
}
