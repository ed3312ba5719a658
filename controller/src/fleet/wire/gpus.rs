//! Converts the GPUs that a host reports.

use rempart_api::gpu::{GpuState, HostGpu};
use rempart_proto::agent::v1 as proto;

/// Converts GPUs, truncating host-supplied text before it is stored.
pub(in crate::fleet) fn gpus(reported: &[proto::Gpu]) -> Vec<HostGpu> {
    let short = |text: &str, length: usize| text.chars().take(length).collect();
    let gpu = |gpu: &proto::Gpu| HostGpu {
        address: short(&gpu.address, 32),
        model: short(&gpu.model, 64),
        pci_id: short(&gpu.pci_id, 16),
        iommu_group: gpu.iommu_group,
        reset_methods: gpu.reset_methods.iter().take(8).map(|method| short(method, 32)).collect(),
        state: match gpu.state() {
            proto::GpuState::Idle => GpuState::Idle,
            proto::GpuState::InUse => GpuState::InUse,
            proto::GpuState::Quarantined => GpuState::Quarantined,
            proto::GpuState::Unavailable | proto::GpuState::Unspecified => GpuState::Unavailable,
        },
        problem: short(&gpu.problem, 512),
        instance_uid: gpu.instance_uid.parse().ok(),
    };
    reported.iter().take(64).map(gpu).collect()
}
