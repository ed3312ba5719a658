//! The desired state of a host: the part of `State` that is compiled for its agent.

use crate::compute::desired::DesiredInstance;
use crate::core::object::{Detail, Object};
use crate::core::spec::Spec;
use crate::core::state::State;
use crate::storage::volumes::desired::DesiredVolume;

/// An object as its host should have it.
#[derive(Debug, Clone, PartialEq, Eq)]
#[allow(clippy::large_enum_variant, reason = "short-lived: built one at a time and sent to a host")]
pub enum DesiredObject {
    /// A volume.
    Volume(DesiredVolume),
    /// An instance.
    Instance(Box<DesiredInstance>),
}

impl State {
    /// Returns the desired state of `object` for its host; `None` if no host has work for it.
    pub fn desired(&self, object: &Object) -> Option<DesiredObject> {
        let epoch = object.placement()?.epoch;
        match (&object.spec, &object.detail) {
            (Spec::BlockStorage(_), Detail::Volume(volume)) if volume.gone && !object.is_deleting() => None,
            (Spec::BlockStorage(spec), Detail::Volume(volume)) => {
                Some(DesiredObject::Volume(self.desired_volume(object, spec, volume, epoch)))
            }
            (Spec::Instance(spec), Detail::Instance(instance)) => {
                let desired = self.desired_instance(
                    object,
                    spec,
                    instance,
                    epoch,
                    self.needs_permission_to_start(object),
                )?;
                Some(DesiredObject::Instance(Box::new(desired)))
            }
            _ => None,
        }
    }

    /// Returns the desired state of `object` on the target of its migration.
    pub fn desired_on_target(&self, object: &Object) -> Option<DesiredObject> {
        let mut arrived = object.clone();
        arrived.take_incoming_placement()?;
        self.desired(&arrived)
    }
}

#[cfg(test)]
mod tests;
