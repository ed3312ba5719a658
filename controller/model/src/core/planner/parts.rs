//! Deletes, keeps or disowns the parts of a resource.

use rempart_api::workflow::{ChangeAction, KeepReason};

use crate::core::object::Object;
use crate::core::ownership;
use crate::core::planner::Planner;
use crate::core::refusal::Refusal;

impl Planner<'_> {
    /// Deletes a resource. One that is being deleted already is only listed, so that the caller waits for it.
    pub(crate) fn delete_unless_deleting(&mut self, object: &Object) -> Result<(), Refusal> {
        if !object.is_deleting() {
            return self.delete(&object.urn);
        }
        self.note(ChangeAction::Delete, &object.urn);
        Ok(())
    }

    /// Deletes those of `parts` that were created for `owner`, unless they are protected or still in use.
    pub(crate) fn release(&mut self, owner: &Object, parts: &[Object]) -> Result<(), Refusal> {
        for part in parts {
            match () {
                () if !part.is_part_of(owner, true) => self.keep(&part.urn, KeepReason::NotOwned),
                () if part.is_protected() => self.keep(&part.urn, KeepReason::Protected),
                () if self.state().referrers(&part.urn).next().is_some() => {
                    self.keep(&part.urn, KeepReason::InUse)
                }
                () => self.delete(&part.urn)?,
            }
        }
        Ok(())
    }

    /// Keeps a part that was taken off its instance from being deleted with that instance.
    pub(crate) fn disown(&mut self, part: &Object) -> Result<(), Refusal> {
        if part.owner().is_none() {
            return Ok(());
        }
        self.update(&part.urn, |put| ownership::annotate(&mut put.annotations, part.urn.kind(), Some("")))
    }
}
