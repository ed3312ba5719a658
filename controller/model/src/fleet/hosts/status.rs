//! The status fields of a host.

use rempart_api::fleet::{HostResources, HostStatus};

use crate::core::capacity::HostOffer;
use crate::core::object::{Detail, Object};
use crate::core::state::State;
use crate::core::state::queries::host_state;
use crate::fleet::failover::failover_status;
use crate::fleet::migration::drain_status;

/// Returns the status of a host; `None` for any other object.
pub fn host_status(state: &State, object: &Object) -> Option<HostStatus> {
    let Detail::Host(host) = &object.detail else { return None };
    let allocated = state.allocated(object.urn.name());
    let offer = HostOffer::of(object);
    Some(HostStatus {
        host_state: host_state(object, host),
        reachable: host.reachable,
        since: host.since,
        reported_at: host.reported_at,
        host: host.report.clone(),
        gpu_capacity: state.gpu_capacity(object.urn.name()),
        allocatable: offer.map_or_else(HostResources::default, |offer| HostResources {
            vcpus: offer.vcpus,
            memory_mib: offer.memory_mib,
            disk_mib: offer.disk_mib,
        }),
        allocated: HostResources {
            vcpus: allocated.vcpus,
            memory_mib: allocated.memory_mib,
            disk_mib: Some(allocated.disk_mib),
        },
        instances: allocated.instances,
        volumes: allocated.volumes,
        enrolled_at: host.identity.as_ref().map(|identity| identity.enrolled_at),
        revoked_at: host.identity.as_ref().and_then(|identity| identity.revoked_at),
        drain: drain_status(state, object.urn.name()),
        failover: failover_status(state, object.urn.name()),
        bmc: host.bmc.clone(),
    })
}
