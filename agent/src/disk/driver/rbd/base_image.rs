//! Base images in Ceph, which the plain volumes of all hosts share as `base-SHA256.FORMAT@base`.
//!
//! Hosts do not coordinate. A base image gets its name by an atomic rename once it is complete, and loses it the same way before
//! it is removed. A clone that is created meanwhile either fails and is retried, or makes Ceph keep the data.

use super::RbdVolume;
use super::image::{self, FEATURES, RbdImage};
use crate::disk::DiskError;
use crate::disk::driver::BaseImage;
use crate::disk::tool_image::ToolImage;

const PREFIX: &str = "base-";
const SNAPSHOT: &str = "base";

impl RbdVolume {
    /// Returns the name that a base image has while this volume's host uploads or removes it.
    fn claimed_base_image(&self) -> RbdImage<'_> {
        self.temporary_image(".base")
    }

    /// Creates `clone` from a base image, which is uploaded unless the pool has it.
    pub(super) fn clone_base_image(&self, base: &BaseImage, clone: &RbdImage<'_>) -> Result<(), DiskError> {
        let name = format!("{PREFIX}{}.{}", base.blob.sha256, base.blob.format.name());
        let shared = RbdImage { pool: &self.pool, name };
        if shared.info()?.is_none() {
            self.remove_base_image_remains()?;
            self.upload_base_image(base, &shared).and(self.remove_base_image_remains())?;
        }
        // Format 2 needs no protected snapshots.
        let parent = format!("{}@{SNAPSHOT}", shared.name);
        Ok(clone.rbd(&["clone", FEATURES, "--rbd-default-clone-format=2", &parent, &clone.name])?)
    }

    fn upload_base_image(&self, base: &BaseImage, shared: &RbdImage<'_>) -> Result<(), DiskError> {
        let upload = self.claimed_base_image();
        upload.create(base.blob.virtual_size_bytes.next_multiple_of(512))?;
        let source = ToolImage::base(&base.file, base.blob.format);
        image::copy(&source, &ToolImage::rbd(&self.pool, &upload.name, None), true)?;
        upload.snapshot_command("create", SNAPSHOT)?;
        match upload.rename(shared) {
            // Another upload was faster.
            Err(error) if error.already_exists() => Ok(()),
            outcome => Ok(outcome?),
        }
    }

    /// Claims the parent of a removed clone for removal, if it has no other clone.
    pub(super) fn release_base_image(&self, name: String) -> Result<(), DiskError> {
        let shared = RbdImage { pool: &self.pool, name };
        self.remove_base_image_remains()?;
        let claim = || match shared.name.starts_with(PREFIX) && !self.pool.has_clones(&shared.name)? {
            true => shared.rename(&self.claimed_base_image()),
            false => Ok(()),
        };
        match claim() {
            // Another host has claimed it.
            Err(error) if error.is_not_found() => Ok(()),
            outcome => Ok(outcome?),
        }
    }

    pub(super) fn remove_base_image_remains(&self) -> Result<(), DiskError> {
        Ok(self.claimed_base_image().remove()?)
    }
}
