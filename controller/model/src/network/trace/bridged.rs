//! Follows a connection onto a provider network, or from it. The site's own switches, routers and firewalls are unknown.

use std::net::IpAddr;

use rempart_api::network::Direction;
use rempart_api::trace::{Connection, Trace, TraceStep};

use super::{TraceResult, Tracer, blocked};
use crate::core::cidr_block::number_of;
use crate::core::object::Object;
use crate::core::state::State;
use crate::core::state::claims::ClaimSpace;
use crate::network::desired::{GuestNic, GuestRoutes, PlacedNic, network_of};
use crate::network::provider_networks::GrantedNetwork;

/// Traces a connection from `source` to each NIC that `instance` has in a provider network of that IP version.
pub(super) fn trace_inbound(
    state: &State,
    instance: &Object,
    connection: &Connection,
    source: IpAddr,
) -> Vec<Trace> {
    let routes = GuestRoutes::of(state, instance);
    let trace = |nic: &GuestNic<'_>| {
        let (provider, to, members) = (nic.provider?, nic.source_for(source)?, state.members(&nic.network));
        Some(Tracer::follow_peer(state, connection, source, Some(to), |path, peer| {
            let name = instance.urn.name();
            let unplaced = || {
                blocked(
                    Some(&instance.urn),
                    message!("trace.no-host", "{name} has not been placed on a host yet"),
                )
            };
            let own = members.iter().find(|member| member.nic.uid == nic.nic.uid).ok_or_else(unplaced)?;
            if !(source.is_unspecified() || nic.is_on_link(source) || provider.has_default_route(source)) {
                return Err(no_gateway(nic, source));
            }
            path.cross_site(provider, &[own])?;
            path.arrive(own, &members, peer, to)
        }))
    };
    routes.nics().iter().filter_map(trace).collect()
}

/// Ends a trace that needs the address of a guest whose NIC declares none.
pub(super) fn unknown_address(instance: &Object, nic: &GuestNic<'_>) -> TraceStep {
    let why = message!(
        "trace.undeclared-address",
        "unknown: NIC {} does not declare the address of {}; trace from that address instead, or add it to the NIC",
        nic.nic.urn.name(),
        instance.urn.name()
    );
    blocked(Some(&nic.nic.urn), why)
}

pub(super) fn no_gateway(nic: &GuestNic<'_>, peer: IpAddr) -> TraceStep {
    let why = message!(
        "trace.no-site-gateway",
        "the provider network of NIC {} has no {} gateway, so the guest has no route to {peer}",
        nic.nic.urn.name(),
        number_of(peer).0
    );
    blocked(Some(&nic.network), why)
}

impl Tracer<'_> {
    /// Follows a packet out of a NIC in a provider network, and into a guest of the same workspace if that has the address `to`.
    pub(super) fn send_bridged(
        &mut self,
        provider: GrantedNetwork<'_>,
        (own, nic): (&PlacedNic<'_>, &GuestNic<'_>),
        members: &[PlacedNic<'_>],
        [source, to]: [IpAddr; 2],
    ) -> TraceResult {
        let (state, name, (version, number)) = (self.state, own.instance.urn.name(), number_of(to));
        if !source.is_unspecified() {
            self.pass(
                Some(&own.nic.urn),
                message!("trace.source-address", "{name} sends from {source} to {to}"),
            );
        }
        self.filter(own, members, Direction::Egress, to)?;
        // The NICs of other workspaces must stay hidden from the caller, so they count as devices of the site.
        let holder =
            state.claims.holder(&ClaimSpace::Subnet(own.detail.scopes().addresses, version), number, number);
        let network = holder
            .filter(|holder| holder.is_beside(&own.nic.urn))
            .and_then(|holder| network_of(state.get(holder)?));
        let Some(network) = network else {
            self.check_servers(provider, to)?;
            return self.cross_site(provider, &[own]);
        };
        let peers = state.members(&network);
        let Some(peer) = peers.iter().find(|peer| peer.detail.addresses.contains(&to)) else {
            let why = message!("trace.address-unassigned", "no instance in the network has the address {to}");
            return Err(blocked(Some(&network), why));
        };
        if peer.host != own.host || network != nic.network {
            self.cross_site(provider, &[own, peer])?;
        }
        if source.is_unspecified() {
            return Err(unknown_address(own.instance, nic));
        }
        self.arrive(peer, &peers, source, to)
    }

    /// Checks that the hosts of these NICs are connected to the site.
    fn cross_site(&mut self, provider: GrantedNetwork<'_>, ends: &[&PlacedNic<'_>]) -> TraceResult {
        let network = provider.name;
        if let Some(end) = ends.iter().find(|end| !self.state.has_provider_network(end.host, network)) {
            let why = message!(
                "trace.no-provider-link",
                "the host of {} is not connected to provider network {network}; ask your operator to repair the connection",
                end.instance.urn.name()
            );
            return Err(blocked(Some(&end.instance.urn), why));
        }
        let note = message!(
            "trace.crosses-site",
            "traffic crosses provider network {network}, whose switches, firewalls and other devices are not checked"
        );
        self.pass(None, note);
        Ok(())
    }

    /// Ends a connection to a host or a controller, if the network policy closes them.
    fn check_servers(&mut self, provider: GrantedNetwork<'_>, to: IpAddr) -> TraceResult {
        let bridging = self.state.desired_bridging(provider, "");
        if !bridging.closes_servers || !bridging.servers.addresses.contains(&to) {
            return Ok(());
        }
        // A host that is also the gateway may be the site's DNS server.
        if bridging.gateways.contains(&to) && self.traffic.includes(&[6, 17], 53) {
            self.traffic.redirect(53);
            return Ok(());
        }
        let api = bridging.servers.api.iter().filter(|endpoint| endpoint.ip() == to);
        let ports = Vec::from_iter(api.map(|endpoint| (endpoint.port(), endpoint.port())));
        match self.traffic.narrow_tcp(&ports) {
            Some(_) => Ok(()),
            None => Err(blocked(
                None,
                message!("trace.closed-server", "{to} is a server of this cloud, and is closed to instances"),
            )),
        }
    }
}
