//! Recognises the source address of an inbound trace as that of a guest in the destination's own network.

use std::net::IpAddr;

use rempart_api::trace::{Connection, Trace, address_in_path};
use rempart_api::{Kind, Urn};

use super::Tracer;
use crate::core::cidr_block::parse_address;
use crate::core::object::{Detail, Object};
use crate::core::state::State;
use crate::network::desired::network_of;

/// Traces an inbound connection from the guest that has its source address; `None` if the destination has no such neighbour.
///
/// The name of `destination` is that of an instance or a load balancer, or stands for a private address.
pub fn trace_from_neighbour(state: &State, destination: &Urn, connection: &Connection) -> Option<Trace> {
    let source = parse_address(&connection.to).ok().filter(|_| connection.inbound)?;
    let address = address_in_path(destination.name());
    let nics: Vec<&Object> = match (state.get(destination), address) {
        (Some(instance), _) => state.linked(instance, Kind::Nic).collect(),
        (None, Some(_)) => state.collection(&destination.sibling(Kind::Nic, "")).map(|nic| &**nic).collect(),
        (None, None) => {
            let balancer = state.get(&destination.sibling(Kind::LoadBalancer, destination.name()))?;
            vec![state.balancer_nic(balancer)?]
        }
    };
    let is_meant = |to: &&IpAddr| address.map_or(to.is_ipv4() == source.is_ipv4(), |given| given == **to);
    nics.into_iter().find_map(|nic| {
        let Detail::Nic(detail) = &nic.detail else { return None };
        let to = *detail.addresses.iter().find(is_meant)?;
        let network = network_of(nic)?;
        let members = state.members(&network);
        let sender = members.iter().find(|member| member.detail.addresses.contains(&source))?;
        Some(Tracer::follow(state, connection, |path| path.send(sender.instance, to, Some(&network))))
    })
}
