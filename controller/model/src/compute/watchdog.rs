//! The optional watchdog of an instance (`docs/design/instances.md`).

use rempart_api::hardware::has_watchdog;

use crate::core::conflicts::Operation;
use crate::core::object::Object;
use crate::core::refusal::Refusal;
use crate::core::tx::Tx;

impl Object {
    /// Returns whether an instance gets a watchdog at its next start.
    pub(crate) fn has_watchdog(&self) -> bool {
        has_watchdog(&self.extensions)
    }
}

impl Tx {
    /// Returns whether the PUT of an instance adds or removes its watchdog, and refuses that during conflicting work.
    pub(super) fn admit_watchdog(&self, object: &Object) -> Result<bool, Refusal> {
        match self.state.get(&object.urn).filter(|old| old.has_watchdog() != object.has_watchdog()) {
            Some(old) => self.state.check_conflicts(Operation::UpgradeHardware, old).map(|()| true),
            None => Ok(false),
        }
    }
}
