//! The rescue mode of an instance (`docs/design/instances.md`).
//!
//! Invariants: the spec, the extensions and the volumes never change, so backups and exports describe the instance without its
//! rescue system; an instance that was stopped before its rescue does not boot its own system unasked.

use crate::core::object::instance::is_on;
use crate::core::object::{Detail, Object, RescueMode, RescueSystem};
use crate::core::refusal::Refusal;
use crate::core::tx::Tx;
use rempart_api::cd::CD;

impl Object {
    /// Returns the state of an instance that is in rescue mode.
    pub fn rescue(&self) -> Option<&RescueMode> {
        if let Detail::Instance(instance) = &self.detail { instance.rescue.as_deref() } else { None }
    }

    /// Returns whether an instance is in rescue mode, and was stopped before that.
    pub(crate) fn runs_only_for_rescue(&self) -> bool {
        self.rescue().is_some_and(|rescue| !rescue.was_on)
    }
}

impl Tx {
    pub(crate) fn rescue(&mut self, mut object: Object, system: &RescueSystem) -> Result<(), Refusal> {
        let content = self.state.cd_content(&self.actor, &object.urn, CD, &system.image)?;
        // The host may have started a guest that is still reported as off.
        let restart = is_on(&object);
        let is_drained = self.is_stopped_by_drain(&object);
        let Detail::Instance(instance) = &mut object.detail else { return Ok(()) };
        let was_on = instance
            .rescue
            .as_ref()
            .map_or(instance.is_meant_to_run() || is_drained, |earlier| earlier.was_on);
        instance.rescue = Some(Box::new(RescueMode { system: system.clone(), content, was_on }));
        self.start_unless_drained(object, restart)
    }

    pub(crate) fn unrescue(&mut self, mut object: Object) -> Result<(), Refusal> {
        let Detail::Instance(instance) = &mut object.detail else { return Ok(()) };
        let Some(rescue) = instance.rescue.take() else { return Ok(()) };
        if rescue.was_on && !instance.is_meant_to_run() {
            // A drain restarts only guests whose power generation is unchanged, so it must not advance here.
            self.advance_generation(object);
            return Ok(());
        }
        self.set_power(object, rescue.was_on, rescue.was_on)
    }
}
