//! The optional watchdog of an instance (`docs/design/0060-hardware-revisions.md`).

use rempart_api::hardware::{WATCHDOG, has_watchdog};

use crate::core::conflicts::Operation;
use crate::core::object::Object;
use crate::core::refusal::{FieldError, Refusal};
use crate::core::tx::Tx;

impl Object {
    /// Returns whether an instance gets a watchdog at its next start.
    pub(crate) fn has_watchdog(&self) -> bool {
        has_watchdog(&self.extensions)
    }

    pub(crate) fn add_watchdog(&mut self) {
        let mut extensions = (*self.extensions).clone();
        extensions.insert(WATCHDOG.to_owned(), "on".to_owned());
        self.extensions = extensions.into();
    }
}

impl Tx {
    /// Checks the watchdog in the PUT of an instance. Returns whether an existing instance gains or loses it.
    pub(super) fn admit_watchdog(&self, object: &Object) -> Result<bool, Refusal> {
        if object.extensions.get(WATCHDOG).is_some_and(|value| value != "on" && value != "off") {
            let why = message!("hardware.invalid-watchdog", "must be on or off");
            return Err(Refusal::invalid(vec![FieldError::extension(WATCHDOG, why)]));
        }
        match self.state.get(&object.urn).filter(|old| old.has_watchdog() != object.has_watchdog()) {
            Some(old) => self.state.check_conflicts(Operation::UpgradeHardware, old).map(|()| true),
            None => Ok(false),
        }
    }
}
