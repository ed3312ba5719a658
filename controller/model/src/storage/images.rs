//! Images. An image is a downloaded file, or a copy of a volume's content, so that volume may be deleted afterwards.

pub(crate) mod capture;
pub(crate) mod download;

use rempart_api::cd::{DEFAULT_DISK_SIZE_GB, is_iso};
use rempart_api::fields::FieldRules as _;
use rempart_api::image::{DISK_SIZE_GB, no_volume};
use rempart_api::storage::ImageSpec;
use rempart_api::tenancy::Countable;
use rempart_api::{Kind, Phase, Urn};

use crate::core::explanation::{Explanation, FleetCauses, explain_deletion};
use crate::core::message::Message;
use crate::core::object::{Detail, ImageDetail, Meters, Object};
use crate::core::refusal::{Faults as _, FieldError};
use crate::core::spec::{Admission, Admitted, IMMUTABLE, Link, SpecRules, StatusFields, without};
use crate::core::state::State;
use crate::core::state::usage::UsageSums;
use crate::core::tx::Tx;

impl SpecRules for ImageSpec {
    without!(zone, status, explain, dependents);

    fn check(&self, _state: &State, faults: &mut Vec<FieldError>) {
        let Some(source) = &self.source else { return };
        if self.block_storage_ref != no_volume() {
            faults.add("/spec/source", message!("pull.both", "cannot be combined with blockStorageRef"));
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
        if self.block_storage_ref == no_volume() { Vec::new() } else { self.declared_links() }
    }

    fn new_detail(&self) -> Detail {
        Detail::Image(Box::default())
    }

    fn admit(&self, tx: &mut Tx, mut object: Object, put: Admission<'_, Self>) -> Admitted {
        if self.block_storage_ref == no_volume() {
            return tx.admit_downloaded_image(object, put.old_spec);
        }
        let source =
            tx.state.linked(&object, Kind::BlockStorage).next().filter(|_| put.old.is_none()).cloned();
        if let Some(source) = source {
            tx.admit_new_image(&mut object, &source)?;
        }
        if !matches!(&object.detail, Detail::Image(image) if image.source.is_some()) {
            return Ok(put.activate(tx, object));
        }
        // The copy ends this transition, regardless of later PUTs.
        if put.old.is_none() {
            object.status.enter(Phase::Creating, tx.now);
        }
        Ok(tx.write(object))
    }

    fn usage(&self, _state: &State, object: &Object, sums: &mut UsageSums) {
        let Detail::Image(image) = &object.detail else { return };
        // No volume has held the file of a downloaded image, so nothing else limits it.
        if image.download.is_some() {
            let bytes = image.content.as_ref().map_or(1, |content| content.size_bytes);
            sums.add(Countable::StorageGb, bytes.div_ceil(1 << 30));
        }
    }

    fn meters(&self, _state: &State, object: &Object) -> Option<Meters> {
        let Detail::Image(image) = &object.detail else { return None };
        image.content.as_ref().map(|content| Meters::of_storage(content.size_bytes))
    }

    fn own_status(&self, object: &Object, fields: &mut StatusFields) {
        let Detail::Image(image) = &object.detail else { return };
        let bytes = image.disk().map_or(u64::from(image.size_gb) << 30, |blob| blob.virtual_size_bytes);
        fields.set("sizeMB", bytes.div_ceil(1 << 20).max(1));
        fields.set_some("encrypted", image.encrypted.as_ref().map(|_| true));
        fields.set_some("download", object.download_status());
    }

    fn explain_work(&self, state: &State, object: &Object, _fleet: &dyn FleetCauses) -> Option<Explanation> {
        match &object.detail {
            Detail::Image(image) if image.source.is_some() => {
                capture::explain_image(state, object.uid, image)
            }
            Detail::Image(image) if image.download.is_some() => download::explain_download(object, image),
            _ => explain_deletion(state, object),
        }
    }
}

impl ImageDetail {
    /// Returns the reason why the image `urn` has no content yet, if so.
    pub(crate) fn why_incomplete(&self, urn: &Urn) -> Option<Message> {
        let has_failed = self.download.is_some() && self.running_download().is_none();
        self.is_incomplete().then(|| match has_failed {
            true => message!(
                "pull.volume",
                "the download of {urn} has failed; pull it again, or choose another image"
            ),
            false => message!("resource.incomplete", "{urn} is not ready; try again when it is active"),
        })
    }
}

impl Object {
    /// Returns the default size in GB of a boot volume that starts from this image.
    pub(crate) fn default_disk_size_gb(&self) -> u32 {
        let annotated = self.annotations.get(DISK_SIZE_GB).and_then(|size| size.trim().parse().ok());
        let default = if is_iso(&self.annotations) { DEFAULT_DISK_SIZE_GB } else { 0 };
        self.minimum_disk_size_gb().max(annotated.unwrap_or(default))
    }

    /// Returns the smallest size in GB of a boot volume for this image. The size of an installer says nothing about that.
    pub(crate) fn minimum_disk_size_gb(&self) -> u32 {
        if is_iso(&self.annotations) { 1 } else { self.image_size_gb() }
    }

    /// Returns the size of an image's disk in whole GB (GiB).
    pub(crate) fn image_size_gb(&self) -> u32 {
        let Detail::Image(detail) = &self.detail else { return 1 };
        let of_content = detail.disk().map(|content| content.virtual_size_bytes.div_ceil(1 << 30));
        of_content.map_or(detail.size_gb, |size_gb| u32::try_from(size_gb).unwrap_or(u32::MAX)).max(1)
    }
}
