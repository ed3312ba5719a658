//! The desired state of a load balancer. The hosts of its network get the same value, except for their role in its front, and for its certificates.

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::{Network, PublicAddress};
use crate::network::health::CheckKey;
use crate::network::reserved::FRONT_PREFIX;

/// A load balancer.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Balancer {
    /// The balancer's identifier, from which its chains are named.
    pub uid: Uuid,
    /// The name under which guests resolve it.
    pub hostname: String,
    /// The virtual addresses, each within a subnet.
    pub addresses: Vec<IpAddr>,
    /// The security groups that admit clients. Without any, every client in the network is admitted.
    pub groups: Vec<Uuid>,
    /// The ports on which it accepts connections.
    pub frontends: Vec<Frontend>,
    /// Present if external clients can reach it, or if it has a proxy.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub front: Option<Front>,
}

impl Balancer {
    /// Returns the name of the network's device that leads to this balancer's front. It also names the front's namespace and rules.
    pub(crate) fn front_device(&self) -> String {
        format!("{FRONT_PREFIX}{}", &self.uid.simple().to_string()[20..])
    }

    /// Returns the frontends that its proxy serves.
    pub(crate) fn proxied_frontends(&self) -> impl Iterator<Item = &Frontend> {
        self.frontends.iter().filter(|frontend| frontend.is_proxied())
    }

    /// Returns the first virtual address in the IP version of `peer`.
    pub(crate) fn address_like(&self, peer: IpAddr) -> Option<IpAddr> {
        self.addresses.iter().copied().find(|own| own.is_ipv4() == peer.is_ipv4())
    }

    pub(crate) fn has_proxy(&self) -> bool {
        self.proxied_frontends().next().is_some()
    }
}

/// The entrance of a balancer that is public or has a proxy.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Front {
    /// The public addresses, each with the virtual address that it maps to.
    pub public_addresses: Vec<PublicAddress>,
    /// The tunnel addresses of the hosts that have the front.
    pub hosts: Vec<IpAddr>,
    /// The role of this host, if it is one of them.
    pub role: Option<FrontRole>,
    /// Whether the proxy on this host has the upper half of the source ports. Both proxies connect from the balancer's address, so a member
    /// can tell their connections apart only by the port.
    #[serde(default)]
    pub has_upper_ports: bool,
    /// The thumbprint of the ACME account whose challenges the proxy answers on port 80.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub acme_thumbprint: Option<String>,
    /// The challenges that the proxy answers for another account.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub acme_challenges: Vec<AcmeChallenges>,
}

/// The HTTP challenges of one order at a certificate authority.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AcmeChallenges {
    /// One token for each domain.
    pub tokens: Vec<String>,
    /// The thumbprint of the account that has placed the order.
    pub thumbprint: String,
    /// The time from which they are no longer answered, in seconds since 1970.
    pub expires_at: i64,
}

/// The role of a host that has a front. In either role, it forwards the packets that reach it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum FrontRole {
    /// The host answers for the public addresses.
    Holder,
    /// The host answers for them while no other does.
    Standby,
}

impl Network {
    /// Returns the balancers that have a front on this host.
    pub(crate) fn local_fronts(&self) -> impl Iterator<Item = (&Balancer, &Front)> + Clone {
        self.balancers.iter().filter_map(|balancer| {
            Some((balancer, balancer.front.as_ref().filter(|front| front.role.is_some())?))
        })
    }

    /// Returns the public addresses of the fronts that this host has in `role`.
    pub fn front_addresses(&self, role: FrontRole) -> impl Iterator<Item = IpAddr> + Clone + '_ {
        let fronts = self.local_fronts().filter(move |(_, front)| front.role == Some(role));
        fronts.flat_map(|(_, front)| &front.public_addresses).map(|pair| pair.public)
    }

    /// Returns the tunnel address of the host of every front.
    pub(crate) fn front_hosts(&self) -> impl Iterator<Item = IpAddr> + '_ {
        self.balancers.iter().flat_map(|balancer| &balancer.front).flat_map(|front| &front.hosts).copied()
    }
}

/// A port of a balancer, with the members that serve it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Frontend {
    /// IANA protocol numbers: 6, 17, or both.
    pub protocols: Vec<u8>,
    /// The port that clients connect to.
    pub port: u16,
    /// The members that get whatever no route matches. Ledgers of 0.4.0 have these fields in the frontend itself.
    #[serde(flatten)]
    pub backend: Backend,
    /// Present if the port serves HTTP or HTTPS.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub http: Option<HttpSettings>,
}

/// The members of a port or of a route, and the way to reach them.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Backend {
    /// The port on which the members listen.
    pub target_port: u16,
    /// The members' addresses. Without a proxy, a connection goes to one of its own IP version.
    pub members: Vec<IpAddr>,
    /// The health check. Without one, every member gets connections.
    pub check: Option<HealthCheck>,
    /// Whether connections to the members begin with a header of the PROXY protocol, version 2.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub sends_proxy_header: bool,
    /// Present if the proxy connects to the members by TLS.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tls: Option<MemberTls>,
    /// Whether the proxy speaks HTTP/2 to the members.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub uses_http2: bool,
    /// Whether the proxy chooses the least busy member, instead of the next in turn.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub least_connections: bool,
}

/// The settings of TLS connections to members.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct MemberTls {
    /// The name that is sent by SNI, and that a verified certificate must have.
    pub server_name: Option<String>,
    /// The trusted certificates. Without any, a member's certificate is not verified.
    pub authorities: Option<PemBundle>,
}

/// The requests of an HTTP port that have members of their own.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct HttpRoute {
    /// A host name in lower case, which may begin with `*.`; empty for any.
    pub host: String,
    /// A path without a final slash, which also matches everything below it; empty for any.
    pub path: String,
    /// The members that get these requests.
    pub backend: Backend,
}

/// The settings of a port for HTTP or HTTPS.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct HttpSettings {
    /// The certificates of an HTTPS port, the default one first. With an empty list, the port closes all connections.
    pub certificates: Option<Vec<PemBundle>>,
    /// The HTTPS port to which all requests are redirected.
    pub redirect_port: Option<u16>,
    /// Whether a cookie keeps each client with its member.
    pub is_sticky: bool,
    /// The time for which a client or a member may be silent.
    pub idle_seconds: u16,
    /// The routes. The first that matches gets a request.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub routes: Vec<HttpRoute>,
}

/// Certificates, possibly with a private key, in PEM format. `Debug` omits them. The copies of a network share the text.
#[derive(Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct PemBundle(pub Arc<str>);

impl std::fmt::Debug for PemBundle {
    fn fmt(&self, to: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        to.write_str("PemBundle")
    }
}

/// The settings of a health check, which opens a TCP connection.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct HealthCheck {
    /// The controller's digest of the settings. Only checks with the same digest share their results.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub id: u64,
    /// The member's port.
    pub port: u16,
    /// The time between two checks.
    pub interval_seconds: u32,
    /// The time within which the member must answer.
    pub timeout_seconds: u32,
    /// The number of further attempts that must fail before the member is unhealthy.
    pub retries: u8,
    /// A request that must succeed on the connection.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub http: Option<HttpCheck>,
    /// Present if a TLS handshake must succeed first.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tls: Option<MemberTls>,
}

fn is_zero(id: &u64) -> bool {
    *id == 0
}

impl HealthCheck {
    /// Returns the key of this check's result for a member.
    pub(crate) fn key(&self, member: IpAddr) -> CheckKey {
        CheckKey { target: SocketAddr::new(member, self.port), id: self.id }
    }
}

/// The request of a health check.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct HttpCheck {
    /// The path, in printable ASCII.
    pub path: String,
    /// Whether the member expects a header of the PROXY protocol first.
    pub sends_proxy_header: bool,
    /// The `Host` header; defaults to the member's address.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub host: Option<String>,
    /// Whether the request uses HTTP/2.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub uses_http2: bool,
}

impl Frontend {
    /// Returns whether a proxy ends the clients' connections, and opens its own to the members.
    pub(crate) fn is_proxied(&self) -> bool {
        self.http.is_some() || self.backend.sends_proxy_header
    }

    /// Returns the port's own backend, and those of its routes.
    pub(crate) fn backends(&self) -> impl Iterator<Item = &Backend> {
        let routes = self.http.iter().flat_map(|http| &http.routes);
        std::iter::once(&self.backend).chain(routes.map(|route| &route.backend))
    }
}
