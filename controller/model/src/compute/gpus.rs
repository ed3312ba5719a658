//! Changes the GPUs of an instance that is resized.
//!
//! Unlike vCPUs and memory, GPUs change only while the guest is off, and only on the instance's own host. An instance thus never holds
//! two models at once.

use rempart_api::ErrorCode;
use rempart_api::gpu::InstanceGpus;

use crate::core::object::instance::is_on;
use crate::core::object::{Detail, Object};
use crate::core::refusal::Refusal;
use crate::core::tx::Tx;

impl Tx {
    /// Replaces the GPUs in an instance's hardware, and returns whether they differ. An instance without hardware follows its SKU.
    pub(super) fn change_gpus(
        &self,
        object: &mut Object,
        new: Option<InstanceGpus>,
    ) -> Result<bool, Refusal> {
        let has_hardware =
            matches!(&object.detail, Detail::Instance(instance) if instance.hardware.is_some());
        if !has_hardware || object.gpus() == new.as_ref() {
            return Ok(false);
        }
        let name = object.urn.name();
        if is_on(object) && !object.awaits_gpus() {
            let why = message!(
                "gpu.change-while-running",
                "the GPUs of instance {name} cannot change while it runs; stop it first"
            );
            return Err(Refusal::conflict_at("/skuRef", why));
        }
        if object.incoming().is_some() {
            let why = message!(
                "gpu.change-while-moving",
                "the GPUs of instance {name} cannot change while it is being moved; try again later"
            );
            return Err(Refusal::conflict_at("/skuRef", why));
        }
        if let (Some(new), Some(placement)) = (&new, object.placement()) {
            let kept = object.gpus().filter(|old| old.model == new.model).map_or(0, |old| old.count);
            if kept + self.state.free_gpus(&placement.host, &new.model) < new.count {
                let why = message!(
                    "gpu.none-on-host",
                    "the host of instance {name} does not have {new} free; delete the instance but keep its volumes, and create \
                     it again with the new SKU"
                );
                // Clients retry on this code, which is useless if the host could never have the GPUs.
                let may_get_free = self.state.usable_gpus(&placement.host, &new.model) >= new.count;
                let refusal = Refusal::conflict_at("/skuRef", why);
                return Err(if may_get_free {
                    refusal.with_code(ErrorCode::NoCapacity, [])
                } else {
                    refusal
                });
            }
        }
        if let Detail::Instance(instance) = &mut object.detail
            && let Some(hardware) = &mut instance.hardware
        {
            hardware.gpus = new.map(Box::new);
        }
        Ok(true)
    }
}
