//! Load balancers as hosts apply them.

use std::net::IpAddr;

use rempart_api::Kind;
use rempart_api::load_balancer::{Frontend, FrontendProtocol, HealthCheck};
use uuid::Uuid;

use super::members::{Balancer, Member, checked_port, port};
use crate::core::object::Detail;
use crate::core::state::State;
use crate::network::certificates::ServedCertificate;
use crate::network::desired::PlacedNic;

const DEFAULT_IDLE_SECONDS: u32 = 60;

/// A load balancer on a host.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DesiredBalancer {
    /// Uid of the balancer.
    pub uid: Uuid,
    /// The name under which guests resolve it.
    pub hostname: String,
    /// The virtual addresses.
    pub addresses: Vec<IpAddr>,
    /// Uids of the security groups that admit clients; empty if all are admitted.
    pub groups: Vec<Uuid>,
    /// The ports on which it accepts connections.
    pub frontends: Vec<DesiredFrontend>,
    /// Present if it is public or has a proxy, and has a host.
    pub front: Option<DesiredFront>,
}

/// The entrance of a balancer that is public or has a proxy.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DesiredFront {
    /// The public addresses, each with the virtual address that it maps to.
    pub public_addresses: Vec<(IpAddr, IpAddr)>,
    /// The tunnel addresses of the hosts that have the front, the holder first.
    pub hosts: Vec<IpAddr>,
    /// The position of this host among them.
    pub position: Option<usize>,
    /// Whether the proxy on this host has the upper half of the source ports.
    pub has_upper_ports: bool,
    /// The ACME account whose challenges the proxy answers, if the balancer has an automatic certificate.
    pub acme_account: Option<Uuid>,
}

/// A port of a balancer, with the members that may serve it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DesiredFrontend {
    /// IANA protocol numbers.
    pub protocols: Vec<u32>,
    /// The port that clients connect to.
    pub port: u16,
    /// The port on which the members listen.
    pub target_port: u16,
    /// The addresses of the members whose instances are started, healthy or not.
    pub members: Vec<IpAddr>,
    /// The port to check, and the other settings of the health check.
    pub check: Option<(u16, HealthCheck)>,
    /// Whether connections to the members begin with a header of the PROXY protocol.
    pub sends_proxy_header: bool,
    /// Present if the port serves HTTP or HTTPS.
    pub http: Option<DesiredHttp>,
}

/// The settings of a port for HTTP or HTTPS.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DesiredHttp {
    /// Whether the port serves HTTPS.
    pub has_tls: bool,
    /// Those of its certificates that are issued or uploaded. Only the hosts of the front get them.
    pub certificates: Vec<ServedCertificate>,
    /// The HTTPS port to which all requests are redirected.
    pub redirect_port: Option<u16>,
    /// Whether a cookie keeps each client with its member.
    pub is_sticky: bool,
    /// The time for which a client or a member may be silent.
    pub idle_seconds: u32,
}

impl State {
    /// Returns those certificates of a frontend that are issued or uploaded.
    pub(in crate::network) fn served_certificates(
        &self,
        balancer: &Balancer<'_>,
        frontend: &Frontend,
    ) -> Vec<ServedCertificate> {
        let urns = frontend
            .certificate_refs()
            .iter()
            .filter_map(|reference| self.resolve(reference, Kind::Certificate, &balancer.object.urn).ok());
        urns.filter_map(|urn| self.get(&urn)?.served_certificate()).collect()
    }

    pub(in crate::network) fn desired_balancer(
        &self,
        balancer: &Balancer<'_>,
        nics: &[PlacedNic<'_>],
        host: &str,
    ) -> DesiredBalancer {
        let has_front = balancer.object.is_served_by(host);

        let frontend = |frontend: &Frontend| {
            let started =
                self.frontend_members(balancer, frontend, nics).into_iter().filter(Member::is_started);
            DesiredFrontend {
                protocols: protocol_numbers(frontend.protocol).to_vec(),
                port: port(frontend.port),
                target_port: port(frontend.target_port()),
                members: started.flat_map(|member| member.addresses).collect(),
                check: checked_port(frontend).zip(frontend.target.health_check.clone()),
                sends_proxy_header: frontend.sends_proxy_header(),
                http: frontend.http.as_ref().map(|http| DesiredHttp {
                    has_tls: http.certificate_refs.is_some(),
                    certificates: if has_front {
                        self.served_certificates(balancer, frontend)
                    } else {
                        Vec::new()
                    },
                    redirect_port: balancer.spec.https_port().filter(|_| frontend.redirects()).map(port),
                    is_sticky: http.sticky_sessions == Some(true),
                    idle_seconds: http.idle_timeout.unwrap_or(DEFAULT_IDLE_SECONDS),
                }),
            }
        };
        let hosts = balancer
            .object
            .service_hosts()
            .iter()
            .filter_map(|name| Some((name, self.network_settings(name)?.tunnel_address)));
        let front = DesiredFront {
            public_addresses: balancer.public_addresses.clone(),
            hosts: hosts.clone().map(|(_, address)| address).collect(),
            position: hosts.into_iter().position(|(name, _)| name == host),
            has_upper_ports: matches!(&balancer.object.detail, Detail::LoadBalancer(detail) if detail.upper_ports.as_deref() == Some(host)),
            acme_account: self
                .linked(balancer.object, Kind::Certificate)
                .filter(|_| has_front)
                .find_map(|certificate| self.acme_account_of(certificate)),
        };
        DesiredBalancer {
            front: Some(front).filter(|front| !front.hosts.is_empty() && balancer.needs_front()),
            uid: balancer.object.uid,
            hostname: balancer.object.urn.name().to_owned(),
            addresses: balancer.addresses.to_vec(),
            groups: balancer.groups.iter().filter_map(|group| Some(self.get(group)?.uid)).collect(),
            frontends: balancer.spec.frontends.iter().map(frontend).collect(),
        }
    }
}

/// Returns the IANA numbers of a frontend's protocols.
pub(crate) const fn protocol_numbers(protocol: FrontendProtocol) -> &'static [u32] {
    match protocol {
        FrontendProtocol::Tcp => &[6],
        FrontendProtocol::Udp => &[17],
        FrontendProtocol::Both => &[6, 17],
    }
}
