//! Replaces a plain image with an encrypted copy. Ceph cannot exchange two names, so that takes these steps:
//!
//! 1. The copy is written as `volume-UID.unfinished`, and an attribute records that a replacement has begun.
//! 2. The plain image becomes `volume-UID.plain`. If the agent dies now, the next load gives the image its name back.
//! 3. The copy becomes `volume-UID`.
//! 4. The plain image and the attribute are removed. Until then, the volume reports a base image, so its plan repeats this step.

use super::image::RbdImage;
use super::luks::RbdFormat;
use super::{RbdVolume, VolumeContent};
use crate::disk::DiskError;
use crate::disk::driver::VolumeDriver as _;
use rempart_ceph::ImageInfo;

const ATTRIBUTE: &str = "replacing";

impl RbdVolume {
    pub(super) fn replaced_image(&self) -> RbdImage<'_> {
        self.temporary_image(".plain")
    }

    /// Returns whether the plain image may still exist beside its copy.
    pub(super) fn is_being_replaced(&self) -> Result<bool, DiskError> {
        Ok(self.pool.attribute(&self.attributes_object(), ATTRIBUTE)?.is_some())
    }

    /// Looks up the volume's image, after undoing a replacement that has left it without one.
    pub(super) fn find_image(&self) -> Result<Option<ImageInfo>, DiskError> {
        let image = self.image();
        if let Some(info) = image.info()? {
            return Ok(Some(info));
        }
        if self.replaced_image().info()?.is_none() {
            return Ok(None);
        }
        self.check_writable()?;
        self.replaced_image().rename(&image)?;
        Ok(image.info()?)
    }

    pub(super) fn replace_with_encrypted_copy(&self) -> Result<(), DiskError> {
        self.check_writable()?;
        let (image, copy) = (self.image(), self.unfinished_image());
        let info = self.find_image()?.ok_or_else(|| image.missing())?;
        if RbdFormat::recorded(&image, &info)? == RbdFormat::Plain {
            self.key.as_ref().ok_or_else(DiskError::key_mismatch)?;
            self.check_unshared()?;
            copy.remove()?;
            let source = &RbdFormat::Plain.open(&image, None)?;
            let content = VolumeContent::Copy { source, visible_bytes: info.size_bytes, base: None };
            self.fill(&copy, info.size_bytes, content).inspect_err(|_| _ = copy.remove())?;
            self.pool.set_attribute(&self.attributes_object(), ATTRIBUTE, Some("yes"))?;
            image.rename(&self.replaced_image())?;
            copy.rename(&image)?;
        }
        self.replaced_image().remove()?;
        self.release_base_image()?;
        Ok(self.pool.set_attribute(&self.attributes_object(), ATTRIBUTE, None)?)
    }
}
