//! The GPUs that instances need and hosts have left, counted by model.
//!
//! An instance reserves its GPUs like its memory: running or not, and on both hosts of a migration. Only agents know which device a
//! guest has. There is no index, because the instances of a host are counted only if it has GPUs of the requested model.

use std::collections::BTreeSet;

use rempart_api::Kind;
use rempart_api::compute::PowerState;
use rempart_api::gpu::{GpuCapacity, HostGpu, InstanceGpus};

use crate::core::object::{Detail, Object};
use crate::core::spec::Spec;
use crate::core::state::State;

/// The agent's failure reason for a guest that cannot get its GPUs.
const GPU_UNAVAILABLE: &str = "GpuUnavailable";

impl Object {
    /// Returns the GPUs in the hardware of an instance.
    pub(crate) fn gpus(&self) -> Option<&InstanceGpus> {
        let Detail::Instance(instance) = &self.detail else { return None };
        instance.hardware.as_ref()?.gpus.as_deref()
    }

    /// Returns whether this is an instance that is off because its host has no working GPU for it.
    pub(crate) fn awaits_gpus(&self) -> bool {
        let Detail::Instance(instance) = &self.detail else { return false };
        let failure = instance.work.observed().failure.as_ref();
        instance.power_state == PowerState::Off
            && failure.is_some_and(|failure| failure.reason == GPU_UNAVAILABLE)
    }
}

impl State {
    /// Returns the GPUs that an instance needs: those of its hardware, or those of its SKU until it is first placed.
    pub(crate) fn required_gpus(&self, object: &Object) -> Option<InstanceGpus> {
        let (Spec::Instance(spec), Detail::Instance(instance)) = (&object.spec, &object.detail) else {
            return None;
        };
        if instance.hardware.is_some() {
            return object.gpus().cloned();
        }
        let sku = self.resolve(&spec.sku_ref, Kind::InstanceSku, &object.urn).ok()?;
        let Spec::InstanceSku(sku) = &self.get(&sku)?.spec else { return None };
        sku.gpu.as_ref().map(InstanceGpus::from)
    }

    /// Returns the number of GPUs of a model that further instances can reserve on a host.
    pub(crate) fn free_gpus(&self, host: &str, model: &str) -> u32 {
        match self.usable_gpus(host, model) {
            0 => 0,
            usable => usable.saturating_sub(self.allocated_gpus(host, model)),
        }
    }

    /// Returns a host's capacity for each model that it offers or that its instances need.
    pub(crate) fn gpu_capacity(&self, host: &str) -> Vec<GpuCapacity> {
        let offered = self.offered_gpus(host).iter().map(|gpu| &gpu.model);
        let models: BTreeSet<_> = offered.chain(self.reserved_gpus(host).map(|gpus| &gpus.model)).collect();
        let capacity = |model: &String| GpuCapacity {
            model: model.clone(),
            usable: self.usable_gpus(host, model),
            allocated: self.allocated_gpus(host, model),
        };
        models.into_iter().map(capacity).collect()
    }

    fn offered_gpus(&self, host: &str) -> &[HostGpu] {
        self.host_detail(host).map_or(&[], |host| &host.report.gpus)
    }

    fn reserved_gpus<'a>(&'a self, host: &'a str) -> impl Iterator<Item = &'a InstanceGpus> {
        self.on_host(host).chain(self.incoming_to(host)).filter_map(|object| object.gpus())
    }

    /// Returns the number of GPUs of a model on a host that are neither quarantined nor unavailable.
    pub(crate) fn usable_gpus(&self, host: &str, model: &str) -> u32 {
        let of_model = self.offered_gpus(host).iter().filter(|gpu| gpu.model == model);
        of_model.map(|gpu| u32::from(gpu.state.is_usable())).sum()
    }

    fn allocated_gpus(&self, host: &str, model: &str) -> u32 {
        self.reserved_gpus(host).filter(|gpus| gpus.model == model).map(|gpus| gpus.count).sum()
    }
}
