//! Warns of changes that stop a load balancer from serving.
//!
//! A port depends on instances, labels, NICs, security groups, routes and certificates, and many requests can change those. The
//! warnings therefore compare two states, whichever request lies between them. `apply` never depends on them.

use std::cell::OnceCell;
use std::collections::BTreeSet;
use std::net::IpAddr;

use rempart_api::load_balancer::{Frontend, MemberState, MemberStatus, PortMode};
use rempart_api::{Kind, Urn};

use super::backends::{Backend, all_backends, backends};
use super::members::Balancer;
use super::tls_warnings::lost_tls;
use crate::core::message::Message;
use crate::core::state::State;
use crate::core::state::permissions::VerbSet;
use crate::network::certificates::facts::{covers, dns_names};
use crate::network::certificates::{chain, status};
use crate::network::desired::PlacedNic;
use crate::network::trace::admission::ClosedMember;

const MAX_WARNINGS: usize = 20;

/// A balancer in the state before or after a change.
struct BalancerVersion<'a> {
    state: &'a State,
    balancer: Balancer<'a>,
    nics: &'a [PlacedNic<'a>],
    members: Vec<MemberStatus>,
    /// The public addresses that are reachable through a default route.
    reachable: BTreeSet<IpAddr>,
}

impl State {
    /// Returns the warnings about the writes or deletions of `written`, which have led from `before` to this state. They concern only
    /// load balancers that `actor` may read.
    pub(crate) fn balancer_warnings<'a>(
        &self,
        before: &State,
        written: impl Iterator<Item = &'a Urn>,
        actor: &str,
    ) -> Vec<Message> {
        let written: BTreeSet<&Urn> = written.filter(|urn| self.has_balancers(urn.tenant())).collect();
        let mut networks = BTreeSet::new();
        for state in [before, self] {
            networks.extend(
                written
                    .iter()
                    .filter_map(|urn| state.get(urn))
                    .flat_map(|object| state.networks_with(object)),
            );
        }
        let (mut warnings, mut caveats) = (Vec::new(), Vec::new());
        for network in &networks {
            let (old_nics, nics) = (before.members(network), self.members(network));
            let (old_open, open) = (OnceCell::new(), OnceCell::new());
            let readable = self
                .balancers_in(network)
                .into_iter()
                .filter(|own| self.is_allowed(actor, &own.object.urn, VerbSet::GET));
            for balancer in readable {
                let old = before.by_uid(balancer.object.uid).and_then(|old| before.balancer(old));
                let old = old.map(|old| BalancerVersion::new(before, old, &old_nics, &old_open));
                let new = BalancerVersion::new(self, balancer, &nics, &open);
                if let Some(old) = &old {
                    warnings
                        .extend(backends(old.balancer.spec).filter_map(|backend| new.outage(old, backend)));
                    warnings.extend(
                        backends(new.balancer.spec).filter_map(|backend| new.new_route(old, backend)),
                    );
                    warnings.extend(
                        all_backends(old.balancer.spec).filter_map(|backend| new.lost_route(backend)),
                    );
                    warnings.extend(lost_tls(&old.balancer, &new.balancer));
                }
                warnings.extend(new.closed_member(old.as_ref(), written.contains(&new.balancer.object.urn)));
                caveats.extend(
                    new.caveats().difference(&old.map(|old| old.caveats()).unwrap_or_default()).cloned(),
                );
            }
        }
        warnings.append(&mut caveats);
        let omitted = warnings.len().saturating_sub(MAX_WARNINGS);
        warnings.truncate(MAX_WARNINGS);
        warnings.extend(
            (omitted > 0)
                .then(|| message!("balancer.warnings-omitted", "further warnings are omitted: {omitted}")),
        );
        warnings
    }
}

impl<'a> BalancerVersion<'a> {
    /// `open` caches the reachable addresses of the network, which all its balancers share.
    fn new(
        state: &'a State,
        balancer: Balancer<'a>,
        nics: &'a [PlacedNic<'a>],
        open: &OnceCell<BTreeSet<IpAddr>>,
    ) -> Self {
        let find_open = || {
            state.reachable_public_nics(&balancer.network).into_iter().map(|(_, address)| address).collect()
        };
        let public = balancer.public_addresses.iter().map(|(public, _)| *public);
        let reachable = public.filter(|address| open.get_or_init(find_open).contains(address)).collect();
        BalancerVersion { members: state.member_statuses(balancer.object), state, balancer, nics, reachable }
    }

    /// Returns the NICs of a backend that get connections, or may turn out to.
    fn candidates(&self, backend: Backend<'_>) -> BTreeSet<&str> {
        let own = self.members.iter().filter(|member| (member.frontend, member.route) == backend.position);
        own.filter(|member| {
            member.state.is_in_service()
                || matches!(member.state, MemberState::Checking | MemberState::Unknown)
        })
        .map(|member| &*member.nic_ref.resource)
        .collect()
    }

    /// Describes why the traffic of `former`, a backend of the version `old`, is no longer served.
    fn outage(&self, old: &Self, former: Backend<'_>) -> Option<Message> {
        let (name, port) = (self.balancer.object.urn.name(), former.name());
        // The port itself also carries its redirect and its routes.
        let had_members = !old.candidates(former).is_empty();
        if !had_members && !former.is_unused() {
            return None;
        }
        let of_port = backends(self.balancer.spec).filter(|own| {
            own.frontend.port == former.frontend.port
                && own.frontend.protocol.overlaps(former.frontend.protocol)
        });
        // The requests of a removed route go to the port's own members.
        let Some(backend) = of_port.filter(|own| own.route.is_none() || own.name() == port).last() else {
            return former.route.is_none().then(|| {
                message!(
                    "balancer.warning-port-removed",
                    "port {port} of load balancer {name} stops serving, because it is removed"
                )
            });
        };
        let (members, uses_members) = (self.candidates(backend), !backend.frontend.redirects());
        if uses_members && members.is_empty() && (had_members || !backend.is_unused()) {
            return Some(self.no_member(former));
        }
        if former.route.is_none()
            && let Some(warning) = self
                .lost_clients(old, former, backend)
                .or_else(|| self.lost_certificate(old, former.frontend, backend.frontend))
        {
            return Some(warning);
        }
        self.untried(old, former, backend).filter(|_| uses_members && had_members)
    }

    /// Describes a route that a remaining port no longer has, for example because it has stopped speaking HTTP.
    fn lost_route(&self, former: Backend<'_>) -> Option<Message> {
        let (name, port, route) =
            (self.balancer.object.urn.name(), former.frontend.port, former.route?.name());
        let of_port =
            Vec::from_iter(all_backends(self.balancer.spec).filter(|own| own.frontend.port == port));
        (!of_port.is_empty() && of_port.iter().all(|own| own.name() != former.name())).then(|| {
            message!(
                "balancer.warning-route-removed",
                "port {port} of load balancer {name} loses its route {route}"
            )
        })
    }

    /// Describes the risk of a new route, which takes its requests from members that have served them so far.
    fn new_route(&self, old: &Self, backend: Backend<'_>) -> Option<Message> {
        backend.route?;
        let former = Vec::from_iter(
            backends(old.balancer.spec).filter(|own| own.frontend.port == backend.frontend.port),
        );
        let is_new = former.iter().all(|own| own.name() != backend.name());
        let former = *former.first().filter(|own| is_new && !old.candidates(**own).is_empty())?;
        if self.candidates(backend).is_empty() {
            Some(self.no_member(backend))
        } else {
            self.untried(old, former, backend)
        }
    }

    /// Describes members that have not yet shown that they work as `backend` uses them.
    fn untried(&self, old: &Self, former: Backend<'_>, backend: Backend<'_>) -> Option<Message> {
        let (name, port) =
            (self.balancer.object.urn.name(), if backend.route.is_some() { backend } else { former }.name());
        (asks_more(former, backend) || self.candidates(backend).is_disjoint(&old.candidates(former))).then(|| {
            message!(
                "balancer.warning-untried",
                "port {port} of load balancer {name} gets other members, or reaches or checks them differently; it stops serving if \
                 they are not ready for that"
            )
        })
    }

    fn no_member(&self, backend: Backend<'_>) -> Message {
        let (name, port) = (self.balancer.object.urn.name(), backend.name());
        message!(
            "balancer.warning-no-member",
            "port {port} of load balancer {name} stops serving, because it has no running, healthy member"
        )
    }

    fn lost_clients(&self, old: &Self, former: Backend<'_>, backend: Backend<'_>) -> Option<Message> {
        let (name, port) = (self.balancer.object.urn.name(), backend.frontend.port);
        let admits = |own: &Self, backend: Backend<'_>, client: IpAddr| {
            own.state.admits_client(&own.balancer, backend, own.nics, client)
        };
        if let Some(address) = old.reachable.difference(&self.reachable).next() {
            return Some(message!(
                "balancer.warning-address-lost",
                "port {port} of load balancer {name} stops serving at the public address {address}"
            ));
        }
        // One guest stands for the clients in the network.
        let guest = self.nics.first().and_then(|nic| nic.detail.addresses.first()).copied();
        let mut clients = old.balancer.external_clients().chain(guest);
        clients.any(|client| admits(old, former, client) && !admits(self, backend, client)).then(|| {
            message!(
                "balancer.warning-clients-lost",
                "port {port} of load balancer {name} stops serving some or all of its clients, because security groups no longer \
                 admit them"
            )
        })
    }

    fn lost_certificate(&self, old: &Self, former: &Frontend, frontend: &Frontend) -> Option<Message> {
        let (name, port) = (self.balancer.object.urn.name(), frontend.port);
        let earlier = old.state.served_certificates(&old.balancer, former);
        // The clients of a redirect continue at the HTTPS port.
        let is_destination = |own: &&Frontend| {
            own.mode() == PortMode::Https && Some(own.port) == self.balancer.spec.https_port()
        };
        let starts_redirect = frontend.redirects() && !former.redirects();
        let frontend = self
            .balancer
            .spec
            .frontends
            .iter()
            .find(is_destination)
            .filter(|_| starts_redirect)
            .unwrap_or(frontend);
        if frontend.mode() != PortMode::Https || former.mode() == PortMode::Https && earlier.is_empty() {
            return None;
        }
        let served = self.state.served_certificates(&self.balancer, frontend);
        if served.is_empty() {
            return Some(message!(
                "balancer.warning-no-certificate",
                "port {port} of load balancer {name} stops serving until a certificate is issued or uploaded"
            ));
        }
        let kept = self.state.lasting_names(&self.balancer, frontend);
        let earlier_names = Vec::from_iter(earlier.iter().flat_map(|one| dns_names(&one.chain)));
        let mut domains = old
            .state
            .lasting_names(&old.balancer, former)
            .into_iter()
            .filter(|one| covers(&earlier_names, one));
        if let Some(domain) = domains.find(|domain| !covers(&kept, domain)) {
            return Some(message!(
                "balancer.warning-domain-lost",
                "port {port} of load balancer {name} stops serving {domain}, because none of its certificates has that name"
            ));
        }
        let mut added = served.iter().filter(|one| !earlier.contains(one));
        let cut = added
            .find(|new| earlier.iter().any(|old| chain::is_cut_short(&new.chain, &old.chain)))?
            .urn
            .name();
        Some(message!(
            "balancer.warning-chain-cut",
            "certificate {cut} lacks an intermediate certificate that port {port} of load balancer {name} has served so far; clients that need it fail"
        ))
    }

    /// Describes a member that drops the connections of the proxy, if that is new or the request is about the balancer itself.
    fn closed_member(&self, old: Option<&Self>, is_written: bool) -> Option<Message> {
        let ClosedMember { name: member, source, port, .. } =
            self.state.member_closed_to_proxy(&self.balancer)?;
        if is_written {
            return Some(message!(
                "balancer.member-closed",
                "the security groups of {member} do not admit the load balancer; allow TCP port {port} from {source}"
            ));
        }
        let name = self.balancer.object.urn.name();
        old?.state.member_closed_to_proxy(&old?.balancer).is_none().then(|| {
            message!(
                "balancer.warning-member-closed",
                "the security groups of {member} do not admit load balancer {name}; allow TCP port {port} from {source}"
            )
        })
    }

    /// Returns the lasting conditions that deserve a warning when they begin.
    fn caveats(&self) -> BTreeSet<Message> {
        let (state, name) = (self.state, self.balancer.object.urn.name());
        let certificates = state.linked(self.balancer.object, Kind::Certificate);
        let mut caveats: BTreeSet<Message> =
            certificates.filter_map(|certificate| status::defect(state, certificate)).collect();
        caveats.extend(state.retained_in_service(&self.balancer).into_iter().map(|certificate| {
            message!(
                "balancer.warning-retained",
                "load balancer {name} keeps serving certificate {certificate} until its successor is issued or uploaded"
            )
        }));
        let is_closed = |own: &Backend<'_>| {
            let mut clients = self.balancer.external_clients();
            self.balancer.groups.is_empty()
                && clients.any(|client| !state.admits_client(&self.balancer, *own, self.nics, client))
        };
        caveats.extend(backends(self.balancer.spec).filter(is_closed).map(|own| {
            message!(
                "balancer.warning-external-clients",
                "the members of port {} see the addresses of external clients, and their security groups do not admit them all; \
                 allow port {} if the service is for everyone",
                own.name(), own.target_port()
            )
        }));
        let mut hosts = self.balancer.object.service_hosts().iter();
        caveats.extend(hosts.any(|host| state.may_repeat_calls(&self.balancer, host)).then(|| {
            message!(
                "balancer.warning-grpc",
                "if load balancer {name} runs on Debian 12, a gRPC call may be repeated when its member dies, and a stream that the \
                 member ends first may lose its status; a tcp port avoids both"
            )
        }));
        caveats
    }
}

/// Returns whether members that work for `former` may fail for `backend`.
fn asks_more(former: Backend<'_>, backend: Backend<'_>) -> bool {
    let protocols = |own: Backend<'_>| {
        (own.frontend.mode(), own.target_port(), own.sends_proxy_header(), own.tls(), own.uses_http2())
    };
    let request = |own: Backend<'_>| own.check().map(|check| (check.port, check.path, check.host, check.tls));
    let plain = (backend.target_port(), None, None, backend.tls());
    protocols(former) != protocols(backend)
        || request(backend).is_some_and(|new| new != plain && Some(new) != request(former))
}
