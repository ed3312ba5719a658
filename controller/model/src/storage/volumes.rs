//! Block storages. A volume is active once admitted; its data is created on the host that placement binds it to.

pub(crate) mod apply;
pub(crate) mod desired;
pub(crate) mod encryption;
pub(crate) mod explain;
pub(crate) mod limits;
pub(crate) mod locked;
pub(crate) mod pools;
pub(crate) mod space;
mod unlock;

use rempart_api::Kind;
use rempart_api::storage::{BlockStorageSpec, StorageSkuSpec};

use crate::core::object::Detail;
use crate::core::refusal::FieldError;
use crate::core::spec::{Link, LinkStrength, SpecRules, check_range};
use crate::core::state::State;

impl SpecRules for BlockStorageSpec {
    fn check(&self, _state: &State, faults: &mut Vec<FieldError>) {
        check_range(faults, "/spec/sizeGB", self.size_gb.into(), 1, 1_000_000);
    }

    fn check_change(&self, old: &Self, _detail: &Detail, faults: &mut Vec<FieldError>) {
        if self.size_gb < old.size_gb {
            faults.push(FieldError::new(
                "/spec/sizeGB",
                format!(
                    "a volume cannot shrink: its current size is {} GB; got {} GB",
                    old.size_gb, self.size_gb
                ),
            ));
        }
    }

    fn links(&self) -> Vec<Link<'_>> {
        let mut links =
            vec![Link::new("/spec/skuRef", &self.sku_ref, Kind::StorageSku, LinkStrength::AtPut).fixed()];
        links.extend(self.source_image_ref.as_ref().map(|image| {
            Link::new("/spec/sourceImageRef", image, Kind::Image, LinkStrength::Copied).fixed()
        }));
        links
    }

    fn new_detail(&self) -> Detail {
        Detail::Volume(Box::default())
    }
}

impl SpecRules for StorageSkuSpec {
    fn check(&self, _state: &State, faults: &mut Vec<FieldError>) {
        check_range(faults, "/spec/iops", self.iops.into(), 1, 45_000);
        check_range(faults, "/spec/minVolumeSize", self.min_volume_size.into(), 1, u32::MAX.into());
    }
}
