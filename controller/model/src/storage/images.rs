//! Images. An image is a copy of a volume's content, so the volume may be deleted afterwards.

pub(crate) mod capture;

use rempart_api::Kind;
use rempart_api::storage::ImageSpec;

use crate::core::object::Detail;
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
