//! Findings about the hosts' GPUs.

use rempart_api::gpu::GpuCapacity;
use rempart_api::installation::{Finding, Urgency};
use rempart_model::message;

use super::{FindingInputs, add_finding, names};

/// Reports the hosts with unusable GPUs. They are urgent where an instance may be unable to start.
pub(super) fn check(facts: &FindingInputs<'_>, findings: &mut Vec<Finding>) {
    let (mut short, mut degraded) = (Vec::new(), Vec::new());
    for (name, _, status) in facts.hosts.iter().filter(|(.., status)| status.reachable) {
        if status.gpu_capacity.iter().any(|GpuCapacity { usable, allocated, .. }| allocated > usable) {
            short.push(name.clone());
        } else if status.host.gpus.iter().any(|gpu| !gpu.state.is_usable()) {
            degraded.push(name.clone());
        }
    }
    if !short.is_empty() {
        let message = message!(
            "health.gpus-short",
            "Instances have reserved more GPUs than are usable on these hosts: {}.",
            names(&short)
        );
        add_finding(findings, Urgency::Now, "gpu", message, "rempart fleet gpus");
    }
    if !degraded.is_empty() {
        let message = message!(
            "health.gpus-unusable",
            "GPUs are quarantined or unavailable on these hosts: {}.",
            names(&degraded)
        );
        add_finding(findings, Urgency::Soon, "gpu", message, "rempart fleet gpus");
    }
}
