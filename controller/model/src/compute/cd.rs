//! The CD drive of an instance (`docs/design/0056-cd-drives.md`).
//!
//! Invariant: an instance refers to the file of its CD, as a volume does to that of its image. Deleting or refreshing the image
//! therefore never affects a start, a migration or a failover.

use std::sync::Arc;

use rempart_api::Urn;
use rempart_api::cd::{self, CD, MAX_SIZE_GB};
use rempart_api::storage::{BlobFormat, BlobSpec};

use crate::core::conflicts::Operation;
use crate::core::message::Message;
use crate::core::object::{Detail, Object};
use crate::core::refusal::{FieldError, Refusal, RefusalClass};
use crate::core::state::permissions::VerbSet;
use crate::core::state::{SHARED_TENANT, State};
use crate::core::tx::Tx;

impl Object {
    /// Returns the file that an instance's host needs for the CD drive.
    pub(crate) fn loaded_cd(&self) -> Option<&BlobSpec> {
        if let Detail::Instance(instance) = &self.detail {
            instance.loaded_cd().map(Arc::as_ref)
        } else {
            None
        }
    }

    /// Returns the file of an instance's own CD.
    pub(crate) fn cd(&self) -> Option<&BlobSpec> {
        if let Detail::Instance(instance) = &self.detail { instance.cd.as_deref() } else { None }
    }
}

impl Tx {
    /// Loads the CD that the PUT of an instance names. Returns whether the drive has changed.
    pub(super) fn admit_cd(&self, object: &mut Object) -> Result<bool, Refusal> {
        let (old, value) = (self.state.get(&object.urn), object.extensions.get(CD));
        if value == old.and_then(|old| old.extensions.get(CD)) {
            return Ok(false);
        }
        let named = value.filter(|value| !value.is_empty());
        let content =
            named.map(|value| self.state.cd_content(&self.actor, &object.urn, value)).transpose()?;
        old.map_or(Ok(()), |old| self.state.check_conflicts(Operation::ChangeCd, old))?;
        if let Detail::Instance(instance) = &mut object.detail {
            instance.cd = content;
        }
        Ok(true)
    }
}

impl State {
    /// Returns the file of the image that `value` names, if `actor` can put it into the drive of `instance`.
    pub(super) fn cd_content(
        &self,
        actor: &str,
        instance: &Urn,
        value: &str,
    ) -> Result<Arc<BlobSpec>, Refusal> {
        let invalid = |why: Message| Refusal::invalid(vec![FieldError::extension(CD, why)]);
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
                vec![FieldError::extension(CD, why)],
            ));
        }
        let content = image.content.as_ref().filter(|content| content.format == BlobFormat::Raw);
        let content = content.ok_or_else(|| invalid(not_an_iso(&urn)))?;
        if content.size_bytes > MAX_SIZE_GB << 30 {
            return Err(invalid(message!(
                "cd.too-large",
                "image {value} exceeds the limit of {MAX_SIZE_GB} GB for a CD; create a volume from it instead"
            )));
        }
        Ok(content.clone())
    }
}

pub(super) fn not_an_iso(image: &Urn) -> Message {
    message!("cd.not-an-iso", "image {} is a disk image; choose an ISO image, or upload one", image.name())
}
