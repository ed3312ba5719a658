//! The CD drives of an instance (`docs/design/instances.md`).
//!
//! Invariant: an instance refers to the file of its CD, as a volume does to that of its image. Deleting or refreshing the image
//! therefore never affects a start, a migration or a failover.

use std::sync::Arc;

use rempart_api::Urn;
use rempart_api::cd::{self, CD, DRIVER_CD, DRIVES, MAX_SIZE_GB};
use rempart_api::storage::BlobFormat;

use crate::core::conflicts::Operation;
use crate::core::message::Message;
use crate::core::object::{CdFile, Detail, Object};
use crate::core::refusal::{FieldError, Refusal, RefusalClass};
use crate::core::state::permissions::VerbSet;
use crate::core::state::{SHARED_TENANT, State};
use crate::core::tx::Tx;

impl Object {
    /// Returns the file in each drive that an instance's guest has; `None` for an empty one.
    pub(crate) fn loaded_cds(&self) -> Vec<Option<&Arc<CdFile>>> {
        if let Some(rescue) = self.rescue() {
            return vec![Some(&rescue.content)];
        }
        // Drives cannot be hot-plugged, and Windows Setup asks for drivers while it runs.
        let has_both = self.profile().is_windows() || self.extensions.contains_key(DRIVER_CD);
        let count = if has_both { DRIVES.len() } else { self.extensions.contains_key(CD).into() };
        DRIVES[..count].iter().map(|drive| self.cd(drive)).collect()
    }

    /// Returns the file of the instance's own CD in one of [`DRIVES`].
    pub(crate) fn cd(&self, drive: &str) -> Option<&Arc<CdFile>> {
        let Detail::Instance(instance) = &self.detail else { return None };
        if drive == DRIVER_CD { &instance.driver_cd } else { &instance.cd }.as_ref()
    }
}

impl Tx {
    /// Loads the CD that the PUT of an instance names. Returns whether the drive has changed.
    pub(super) fn admit_cd(&self, object: &mut Object, drive: &str) -> Result<bool, Refusal> {
        let (old, value) = (self.state.get(&object.urn), object.extensions.get(drive));
        if value == old.and_then(|old| old.extensions.get(drive)) {
            return Ok(false);
        }
        let named = value.filter(|value| !value.is_empty());
        let content =
            named.map(|value| self.state.cd_content(&self.actor, &object.urn, drive, value)).transpose()?;
        old.map_or(Ok(()), |old| self.state.check_conflicts(Operation::ChangeCd, old))?;
        if let Detail::Instance(instance) = &mut object.detail {
            *if drive == DRIVER_CD { &mut instance.driver_cd } else { &mut instance.cd } = content;
        }
        Ok(true)
    }
}

impl State {
    /// Returns the file of the image that `value` names, if `actor` can put it into a drive of `instance`.
    pub(super) fn cd_content(
        &self,
        actor: &str,
        instance: &Urn,
        drive: &str,
        value: &str,
    ) -> Result<Arc<CdFile>, Refusal> {
        let invalid = |why: Message| Refusal::invalid(vec![FieldError::extension(drive, why)]);
        let urn = cd::image(instance.tenant(), value).ok_or_else(|| {
            invalid(message!(
                "workflow.invalid-image-name",
                "must be NAME, or public/NAME for a shared image"
            ))
        })?;
        // The permission comes first, so that a refusal does not reveal which images exist.
        if urn.tenant() != SHARED_TENANT && !self.is_allowed(actor, &urn, VerbSet::GET) {
            return Err(Refusal::no_permission("read", &urn));
        }
        let found = self.get(&urn).filter(|image| !image.is_deleting());
        let Some(Detail::Image(image)) = found.map(|image| &image.detail) else {
            return Err(invalid(message!(
                "cd.no-image",
                "image {value} does not exist; upload it, or write public/NAME for a shared image"
            )));
        };
        if let Some(why) = image.why_incomplete(&urn) {
            return Err(Refusal::from_field_errors(
                RefusalClass::Conflict,
                vec![FieldError::extension(drive, why)],
            ));
        }
        let iso = image.disk().filter(|disk| disk.format == BlobFormat::Raw);
        let (iso, content) = iso.zip(image.content.as_deref()).ok_or_else(|| invalid(not_an_iso(&urn)))?;
        if iso.size_bytes > MAX_SIZE_GB << 30 {
            return Err(invalid(message!(
                "cd.too-large",
                "image {value} exceeds the limit of {MAX_SIZE_GB} GB for a CD; create a volume from it instead"
            )));
        }
        let key_id = image.encrypted.as_ref().map(|container| container.key_id);
        let workspace_key = image.encrypted.as_ref().and_then(|container| container.workspace_key);
        Ok(Arc::new(CdFile { blob: content.clone(), key_id, workspace_key }))
    }
}

pub(super) fn not_an_iso(image: &Urn) -> Message {
    message!("cd.not-an-iso", "image {} is a disk image; choose an ISO image, or upload one", image.name())
}
