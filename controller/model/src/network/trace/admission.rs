//! Asks whether security groups admit the connections to and from a load balancer, for its status and for warnings.

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use rempart_api::Urn;
use rempart_api::network::Direction;

use super::Tracer;
use super::filter::Traffic;
use crate::core::message::Message;
use crate::core::state::State;
use crate::network::balancers::backends::{Backend, backends};
use crate::network::balancers::desired::protocol_numbers;
use crate::network::balancers::members::{Balancer, port};
use crate::network::desired::PlacedNic;

/// The most combinations of groups and ports that are judged for a status. Each takes time in proportion to the network's size.
const MAX_VERDICTS: usize = 20;

/// A member whose security groups drop the connections of a balancer's proxy.
pub(crate) struct ClosedMember {
    pub(crate) name: String,
    /// The first of those groups, unless it has none.
    pub(crate) group: Option<Urn>,
    pub(crate) source: IpAddr,
    pub(crate) port: u16,
}

impl Balancer<'_> {
    /// Returns a source that stands for any external client, for the IP version of each public address.
    pub(crate) fn external_clients(&self) -> impl Iterator<Item = IpAddr> {
        let any = |public: &IpAddr| {
            if public.is_ipv4() { Ipv4Addr::UNSPECIFIED.into() } else { Ipv6Addr::UNSPECIFIED.into() }
        };
        self.public_addresses.iter().map(move |(public, _)| any(public))
    }
}

impl State {
    fn tracer(&self, backend: Backend<'_>, port: u16) -> Tracer<'_> {
        let traffic = Traffic::to_port(protocol_numbers(backend.frontend.protocol)[0], port);
        Tracer::new(self, traffic)
    }

    /// Returns whether a balancer's groups admit `client` to a port. Without a proxy, those of the first member must admit it too.
    pub(in crate::network) fn admits_client(
        &self,
        balancer: &Balancer<'_>,
        backend: Backend<'_>,
        nics: &[PlacedNic<'_>],
        client: IpAddr,
    ) -> bool {
        let (Balancer { groups, network, .. }, mut tracer) =
            (balancer, self.tracer(backend, port(backend.frontend.port)));
        if !groups.is_empty()
            && tracer
                .filter_by_groups(&Message::default(), groups, network, nics, Direction::Ingress, client)
                .is_err()
        {
            return false;
        }
        tracer.traffic.redirect(backend.target_port());
        let first =
            || self.backend_members(balancer, backend, nics).into_iter().find_map(|member| member.placed);
        backend.frontend.is_proxied()
            || first().is_none_or(|member| tracer.filter(member, nics, Direction::Ingress, client).is_ok())
    }

    pub(crate) fn member_closed_to_proxy(&self, balancer: &Balancer<'_>) -> Option<ClosedMember> {
        self.members_closed_to_proxy(balancer, MAX_VERDICTS).into_iter().next()
    }

    /// Returns one closed member for each combination of groups and port, among the first `limit` combinations.
    pub(crate) fn members_closed_to_proxy(&self, balancer: &Balancer<'_>, limit: usize) -> Vec<ClosedMember> {
        if !balancer.spec.has_proxy() {
            return Vec::new();
        }
        let nics = self.members(&balancer.network);
        let (mut judged, mut closed) = (BTreeSet::new(), Vec::new());
        for backend in backends(balancer.spec).filter(|backend| backend.frontend.is_proxied()) {
            let port = backend.target_port();
            closed.extend(self.backend_members(balancer, backend, &nics).into_iter().filter_map(|member| {
                let (placed, source) = (member.placed?, balancer.address_like(*member.addresses.first()?)?);
                let is_closed = judged.len() < limit
                    && judged.insert((&placed.groups, source, port))
                    && self.tracer(backend, port).filter(placed, &nics, Direction::Ingress, source).is_err();
                let (name, group) = (placed.instance.urn.name(), placed.groups.first());
                is_closed.then(|| ClosedMember { name: name.to_owned(), group: group.cloned(), source, port })
            }));
        }
        closed
    }
}
