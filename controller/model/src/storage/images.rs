//! Images. An image is a copy of a volume's content, so the volume may be deleted afterwards.

pub(crate) mod capture;

use rempart_api::Kind;
use rempart_api::storage::ImageSpec;

use crate::core::object::{Detail, Object};
use crate::core::refusal::FieldError;
use crate::core::spec::{Link, LinkStrength, SpecRules};
use crate::core::state::State;

impl SpecRules for ImageSpec {
    fn check(&self, _state: &State, _faults: &mut Vec<FieldError>) {}

    fn links(&self) -> Vec<Link<'_>> {
        let source = &self.block_storage_ref;
        vec![Link::new("/spec/blockStorageRef", source, Kind::BlockStorage, LinkStrength::Copied).fixed()]
    }

    fn new_detail(&self) -> Detail {
        Detail::Image(Box::default())
    }
}

impl Object {
    /// Returns the size of an image's disk in whole GB (GiB).
    pub(crate) fn image_size_gb(&self) -> u32 {
        let Detail::Image(detail) = &self.detail else { return 1 };
        let of_content = detail.content.as_ref().map(|content| content.virtual_size_bytes.div_ceil(1 << 30));
        of_content.map_or(detail.size_gb, |size_gb| u32::try_from(size_gb).unwrap_or(u32::MAX)).max(1)
    }
}
