//! Network connectivity as a placement preference. It never rejects a host, because an instance could then wait forever. Among the
//! hosts that fit, placement prefers one that provides the connectivity that the guest's networks need.

use rempart_api::Kind;

use crate::core::capacity::requirements::Connectivity;
use crate::core::object::Object;
use crate::core::state::State;

impl Connectivity {
    /// Returns the connectivity that an instance needs: external for a public address, and outbound for a route to an internet
    /// gateway.
    pub(crate) fn required(state: &State, instance: &Object) -> Connectivity {
        let nics = state.targets(instance, Kind::Nic).filter_map(|nic| state.get(&nic));
        let of_nic = |nic| {
            if state.public_addresses(nic).next().is_some() {
                Connectivity::External
            } else if state.has_external_route(nic) {
                Connectivity::Outbound
            } else {
                Connectivity::Network
            }
        };
        nics.map(|nic| of_nic(nic)).max().unwrap_or(Connectivity::Isolated)
    }
}
