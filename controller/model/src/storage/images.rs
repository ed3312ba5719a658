//! Images. An image is a downloaded file, or a copy of a volume's content, so that volume may be deleted afterwards.

pub(crate) mod capture;
pub(crate) mod download;

use rempart_api::Kind;
use rempart_api::image::{DISK_SIZE_GB, no_volume};
use rempart_api::storage::ImageSpec;

use crate::core::object::{Detail, Object};
use crate::core::refusal::FieldError;
use crate::core::spec::{IMMUTABLE, Link, LinkStrength, SpecRules};
use crate::core::state::State;

impl SpecRules for ImageSpec {
    fn check(&self, _state: &State, faults: &mut Vec<FieldError>) {
        let Some(source) = &self.source else { return };
        if self.block_storage_ref != no_volume() {
            faults.push(FieldError::new("/spec/source", "cannot be combined with blockStorageRef"));
        }
        download::check_source(source, faults);
    }

    fn check_change(&self, old: &Self, _detail: &Detail, faults: &mut Vec<FieldError>) {
        // A change between two volumes is refused through the link.
        let has_volume = |spec: &Self| spec.block_storage_ref != no_volume();
        let changes_origin =
            has_volume(self) != has_volume(old) && (has_volume(self) || self.source.is_some());
        faults.extend(changes_origin.then(|| FieldError::new("/spec/blockStorageRef", IMMUTABLE)));
    }

    fn links(&self) -> Vec<Link<'_>> {
        let source = &self.block_storage_ref;
        if *source == no_volume() {
            return Vec::new();
        }
        vec![Link::new("/spec/blockStorageRef", source, Kind::BlockStorage, LinkStrength::Copied).fixed()]
    }

    fn new_detail(&self) -> Detail {
        Detail::Image(Box::default())
    }
}

impl Object {
    /// Returns the default size in GB of a boot volume that starts from this image.
    pub(crate) fn default_disk_size_gb(&self) -> u32 {
        let annotated = self.annotations.get(DISK_SIZE_GB).and_then(|size| size.trim().parse().ok());
        self.image_size_gb().max(annotated.unwrap_or(0))
    }

    /// Returns the size of an image's disk in whole GB (GiB).
    pub(crate) fn image_size_gb(&self) -> u32 {
        let Detail::Image(detail) = &self.detail else { return 1 };
        let of_content = detail.content.as_ref().map(|content| content.virtual_size_bytes.div_ceil(1 << 30));
        of_content.map_or(detail.size_gb, |size_gb| u32::try_from(size_gb).unwrap_or(u32::MAX)).max(1)
    }
}
