//! Whether the guest at one end of a traced connection is known to send and receive packets.

use std::net::IpAddr;

use rempart_api::compute::PowerState;
use rempart_api::fleet::HostState;
use rempart_api::trace::TraceStep;
use rempart_api::{Kind, Urn};

use super::blocked;
use crate::core::object::{Detail, Object};
use crate::core::state::State;
use crate::core::state::queries::host_state;
use crate::network::desired::GuestRoutes;

/// Returns why the guest of `object` does not exchange packets with `peer`, or why that is unknown.
///
/// A message about something unknown starts with [`TraceStep::UNKNOWN`].
pub(super) fn obstacle(
    state: &State,
    object: &Object,
    routes: &GuestRoutes<'_>,
    peer: IpAddr,
) -> Option<TraceStep> {
    let Detail::Instance(instance) = &object.detail else { return None };
    let name = object.urn.name();
    let host =
        instance.work.placement().and_then(|placement| state.get(&Urn::global(Kind::Host, &placement.host)));
    let host = host.and_then(|host| match &host.detail {
        Detail::Host(detail) => Some(host_state(host, detail)),
        _ => None,
    });
    let runs = instance.power_state == PowerState::On;
    let overlap =
        routes.overlapping().find(|(first, second)| peer.is_ipv4() && first.network != second.network);
    let message = if object.is_deleting() {
        message!("resource.deleting", "{name} is being deleted")
    } else if !instance.power.on && !runs {
        message!("trace.instance-stopped", "the rules allow it, but {name} is stopped; start it")
    } else if !matches!(host, Some(HostState::Ready | HostState::Cordoned)) {
        message!(
            "trace.host-not-reporting",
            "unknown: the rules allow it, but the host of {name} is not reporting, so the guest may be down or have outdated \
             rules; contact your operator if this persists"
        )
    } else if !instance.power.on {
        message!("trace.instance-stopping", "the rules allow it, but {name} is shutting down")
    } else if !runs || instance.executed_power_generation < instance.power.generation {
        message!("trace.instance-not-started", "the rules allow it, but {name} has not started yet")
    } else if instance.hardware.as_ref().is_none_or(|hardware| hardware.nics.is_empty()) {
        message!(
            "trace.started-without-nics",
            "the rules allow it, but {name} was started without its NICs; restart it"
        )
    } else if instance.work.observed().obstacle().is_some() {
        message!(
            "trace.instance-faulty",
            "unknown: the rules allow it, but {name} has a fault and may be paused; see its status for the cause"
        )
    } else if instance.changed_while_on {
        message!(
            "trace.restart-required",
            "unknown: the rules allow it, but {name} has changes that require a restart, and a new NIC works only after the restart"
        )
    } else if instance.silent {
        message!(
            "trace.no-dhcp-request",
            "unknown: the rules allow it, but {name} has not requested its addresses by DHCP; check the guest's network setup"
        )
    } else {
        let (first, second) = overlap?;
        message!(
            "trace.overlapping-subnets",
            "unknown: the rules allow it, but NICs {} and {} of {name} have overlapping subnets; use subnets with \
             non-overlapping CIDR blocks",
            first.nic.urn.name(),
            second.nic.urn.name()
        )
    };
    Some(blocked(Some(&object.urn), message))
}
