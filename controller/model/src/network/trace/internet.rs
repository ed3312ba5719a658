//! Follows a connection through an internet gateway, in either direction.

use std::net::IpAddr;

use rempart_api::{Kind, Urn};

use super::{TraceResult, Tracer, any_address_like, blocked, public_ip};
use crate::core::agents::AgentFeature;
use crate::core::cidr_block::number_of;
use crate::core::object::Object;
use crate::network::address_pools::is_host_range;
use crate::network::desired::groups::single_address;
use crate::network::desired::{PlacedNic, collection_in, network_of};
use crate::network::policy::is_public;
use crate::network::routes::routers::Routers;

impl Tracer<'_> {
    /// Follows the packet out of its network, and back in if `to` is a public address of the same workspace.
    pub(super) fn leave(&mut self, own: &PlacedNic<'_>, network: &Urn, to: IpAddr) -> TraceResult {
        if !is_host_range(single_address(to)) {
            return Err(blocked(
                None,
                message!("trace.invalid-destination", "{to} is not a valid destination address"),
            ));
        }
        // Every agent closes the private ranges, but only recent ones close the servers and port 25.
        let has_policy = !self.state.lacks(own.host, AgentFeature::NetworkPolicy);
        if has_policy || !is_public(to) {
            self.check_destination(network, to)?;
        }
        if !self.state.get(&own.detail.subnet).is_some_and(|subnet| self.has_route(subnet, to)) {
            let why = message!(
                "trace.no-outbound-route",
                "its route table has no route to {to} through an internet gateway"
            );
            return Err(blocked(Some(&own.detail.subnet), why));
        }
        self.check_uplink(own.host, to)?;
        if has_policy {
            self.check_smtp(network)?;
        }
        // Of several public addresses, the host translates to the last.
        let public = self
            .state
            .public_addresses(own.nic)
            .filter(|public| public.is_ipv4() == to.is_ipv4() && self.state.serves_address(own.host, *public))
            .last();
        if self.traffic.is_vxlan()
            && public.is_none()
            && self.state.network_settings(own.host).is_some_and(|host| !host.outside)
        {
            return Err(blocked(
                None,
                message!(
                    "trace.tunnel-port",
                    "UDP port 4789 is reserved for the tunnels of the host; use another port, or a public IP"
                ),
            ));
        }
        let translated = if public.is_some() {
            message!("trace.via-public-address", "its public IP")
        } else {
            message!("trace.via-host-address", "an address of its host")
        };
        self.pass(
            Some(&own.detail.subnet),
            message!(
                "trace.leaves-through-gateway",
                "traffic leaves through an internet gateway, translated to {translated}"
            ),
        );
        self.cross_internet(network, public.unwrap_or(any_address_like(to)), to)
    }

    /// Follows a packet that has left `network` with the address `source`.
    pub(super) fn cross_internet(&mut self, network: &Urn, source: IpAddr, to: IpAddr) -> TraceResult {
        match public_ip(self.state, network, to) {
            Some(resource) => {
                let note = message!(
                    "trace.closed-blocks-unchecked",
                    "the operator's blocked ranges are not checked; if they include {to}, the host drops the traffic"
                );
                self.pass(None, note);
                self.enter(resource, to, source)
            }
            None => {
                let note = message!(
                    "trace.partly-checked",
                    "this workspace allows the traffic; the operator's blocked ranges and the destination are not checked"
                );
                self.pass(None, note.to_owned());
                Ok(())
            }
        }
    }

    /// Follows a packet from `source`, outside of the network, to a public address.
    pub(super) fn enter(&mut self, public_ip: &Object, public: IpAddr, source: IpAddr) -> TraceResult {
        let state = self.state;
        if let Some(gateway) =
            state.referrers(&public_ip.urn).find(|user| user.urn.kind() == Kind::NatGateway)
        {
            let why = message!(
                "trace.nat-inbound",
                "{public} belongs to NAT gateway {}, which accepts no inbound connections",
                gateway.urn.name()
            );
            return Err(blocked(Some(&gateway.urn), why));
        }
        let unused = || {
            blocked(
                Some(&public_ip.urn),
                message!(
                    "trace.no-placed-instance",
                    "{public} is not attached to an instance that has been placed on a host"
                ),
            )
        };
        let nic =
            state.referrers(&public_ip.urn).find(|user| user.urn.kind() == Kind::Nic).ok_or_else(unused)?;
        let network = network_of(nic).ok_or_else(unused)?;
        let members = state.members(&network);
        if let Some(balancer) = state.referrers(&nic.urn).find_map(|user| state.balancer(user)) {
            return self.enter_balancer(&balancer, nic, &members, [source, public]);
        }
        let member = members.iter().find(|member| member.nic.uid == nic.uid).ok_or_else(unused)?;
        self.pass(
            Some(&nic.urn),
            message!("trace.public-address", "{} has the public IP {public}", member.instance.urn.name()),
        );
        let Some(private) = member.detail.dhcp_addresses().find(|own| own.is_ipv4() == public.is_ipv4())
        else {
            let why = message!(
                "trace.private-address-missing",
                "the NIC has no private {} address for {public} to map to",
                number_of(public).0
            );
            return Err(blocked(Some(&nic.urn), why));
        };
        self.admit_external(&member.detail.subnet, &network, member.host, [source, public])?;
        // Unless an internet gateway has the route for the replies, the host must know the other kinds of routes.
        let mut subnets = state.collection(&collection_in(&network, Kind::Subnet));
        if !subnets.any(|subnet| self.has_route(subnet, source)) {
            self.check_agent(member, AgentFeature::CustomRoutes)?;
        }
        self.arrive(member, &members, source, private)
    }

    /// Notes the blocks of a network and of its routes, if the trace is for any external address.
    pub(super) fn note_routes(&mut self, network: &Urn) {
        let (state, own_blocks) = (self.state, self.blocks(network));
        let Some(peers) = &mut self.peers else { return };
        let routers = Routers::of(state, network, &[]);
        for subnet in state.collection(&collection_in(network, Kind::Subnet)) {
            routers.routes_of(subnet).into_iter().for_each(|(destination, _)| peers.add_route(destination));
        }
        peers.excluded.extend(own_blocks);
    }

    /// Checks that packets from `source` to a public address can enter `subnet` on `host`, and that their replies can leave.
    pub(super) fn admit_external(
        &mut self,
        subnet: &Urn,
        network: &Urn,
        host: &str,
        [source, public]: [IpAddr; 2],
    ) -> TraceResult {
        let state = self.state;
        let routes = state.get(subnet).map(|subnet| state.internet_routes(subnet)).unwrap_or_default();
        if routes.iter().all(|(_, egress_only)| *egress_only) {
            let why = message!(
                "trace.no-inbound-route",
                "its subnet has no route to an internet gateway that allows inbound connections to {public}"
            );
            return Err(blocked(Some(subnet), why));
        }
        self.check_public_address(host, public)?;
        self.note_routes(network);
        if self.blocks(network).iter().any(|block| block.contains_address(source)) {
            let why = message!(
                "trace.private-source",
                "{source} is inside the instance's own network and is not accepted as an external source address"
            );
            return Err(blocked(Some(network), why));
        }
        // A host has one routing table for a network, so replies may use the route of any subnet, whatever its target.
        let routers = Routers::of(state, network, &[]);

        if !state.collection(&collection_in(network, Kind::Subnet)).any(|subnet| {
            routers.routes_of(subnet).iter().any(|(destination, _)| destination.contains_address(source))
        }) {
            let why = message!(
                "trace.no-return-route",
                "its route table has no route for replies to {source}; add one to an internet gateway"
            );
            return Err(blocked(Some(subnet), why));
        }
        Ok(())
    }
}
