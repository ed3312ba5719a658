//! Base images in Ceph, which the plain volumes of all hosts share as `base-SHA256.FORMAT@base`.
//!
//! Hosts do not coordinate. A base image gets its name by an atomic rename once it is complete, and loses it the same way before
//! it is removed. A clone that is created meanwhile either fails and is retried, or makes Ceph keep the data.

use super::RbdVolume;
use super::image::{self, FEATURES, RbdImage};
use crate::disk::DiskError;
use crate::disk::driver::BaseImage;
use crate::disk::tool_image::ToolImage;

const SNAPSHOT: &str = "base";
/// The attribute that names a volume's base image. It outlives the clone, so that an interrupted deletion still finds that image.
const ATTRIBUTE: &str = "base";
const MAX_CLONE_ATTEMPTS: u32 = 5;

impl RbdVolume {
    /// Returns the name that a base image has while this volume's host uploads or removes it.
    fn claimed_base_image(&self) -> RbdImage<'_> {
        self.temporary_image(".base")
    }

    /// Creates `clone` from a base image, which is uploaded unless the pool has it.
    pub(super) fn clone_base_image(&self, base: &BaseImage, clone: &RbdImage<'_>) -> Result<(), DiskError> {
        let name = format!("base-{}.{}", base.blob.sha256, base.blob.format.name());
        self.pool.set_attribute(&self.attributes_object(), ATTRIBUTE, Some(&name))?;
        let shared = RbdImage { pool: &self.pool, name };
        let parent = format!("{}@{SNAPSHOT}", shared.name);
        let mut attempts = 1;
        loop {
            if shared.info()?.is_none() {
                self.remove_base_image_remains()?;
                self.upload_base_image(base, &shared).and(self.remove_base_image_remains())?;
            }
            // Format 2 needs no protected snapshots.
            match clone.rbd(&["clone", FEATURES, "--rbd-default-clone-format=2", &parent, &clone.name]) {
                // The deletion of its last other clone has removed the base image since the check.
                Err(error) if error.is_not_found() && attempts < MAX_CLONE_ATTEMPTS => attempts += 1,
                outcome => return Ok(outcome?),
            }
        }
    }

    fn upload_base_image(&self, base: &BaseImage, shared: &RbdImage<'_>) -> Result<(), DiskError> {
        let upload = self.claimed_base_image();
        upload.create(base.blob.virtual_size_bytes.next_multiple_of(512))?;
        let source = ToolImage::base(&base.file, base.blob.format);
        image::copy(&source, &ToolImage::rbd(&self.pool, &upload.name))?;
        upload.snapshot_command("create", SNAPSHOT)?;
        match upload.rename(shared) {
            // Another upload was faster.
            Err(error) if error.already_exists() => Ok(()),
            outcome => Ok(outcome?),
        }
    }

    /// Removes the base image of a deleted volume, if it has no other clone.
    pub(super) fn release_base_image(&self) -> Result<(), DiskError> {
        let Some(name) = self.pool.attribute(&self.attributes_object(), ATTRIBUTE)? else { return Ok(()) };
        let shared = RbdImage { pool: &self.pool, name };
        self.remove_base_image_remains()?;
        let claim = || {
            // Without its snapshot, the image is the remains of an interrupted removal.
            if self.pool.has_clones(&shared.name)? && !shared.snapshots()?.is_empty() {
                Ok(())
            } else if self.is_full() {
                // A full pool accepts no rename, but no new clone either.
                shared.remove()
            } else {
                shared.rename(&self.claimed_base_image())
            }
        };
        match claim() {
            // A missing image has been claimed by another host.
            Err(error) if !error.is_not_found() => Err(error.into()),
            _ => self.remove_base_image_remains(),
        }
    }

    fn remove_base_image_remains(&self) -> Result<(), DiskError> {
        Ok(self.claimed_base_image().remove()?)
    }
}
