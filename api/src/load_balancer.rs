//! Network load balancers: the resource of SECA's extension provider `seca.loadbalancer`, version `v1beta1`.
//!
//! Rempart adds `http` and further optional fields, which `docs/reference/seca.md` lists. It also accepts an empty list of members.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{Reference, Status, StringMap};

/// Maximum number of ports of a load balancer.
pub const MAX_FRONTENDS: usize = 50;

/// Desired state of a load balancer for TCP, UDP, HTTP and HTTPS.
#[field_rules]
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct LoadBalancerSpec {
    /// The NIC whose addresses clients connect to; immutable. No instance may use it. A public IP on it makes the
    /// balancer public.
    #[reference(Nic, Strong, exclusive, fixed)]
    pub nic_ref: Reference,
    /// A security group that admits clients, in addition to those of the NIC. Without any group, every client is
    /// admitted. The members' own groups always apply.
    #[reference(SecurityGroup, Strong)]
    pub security_group_ref: Option<Reference>,
    /// The ports on which the balancer accepts connections: 1 to 50, with up to 5000 members in all.
    #[schemars(length(min = 1, max = 50))]
    pub frontends: Vec<Frontend>,
    /// Accepted for compatibility, without effect.
    pub frontend_port: Option<u32>,
    /// Accepted for compatibility, without effect.
    pub backend_port: Option<u32>,
}

/// A port of a load balancer, and the destination of its connections.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Frontend {
    /// The port that clients connect to. It may appear once for each protocol.
    #[schemars(range(min = 1, max = 65535))]
    pub port: u32,
    /// The transport protocol.
    pub protocol: FrontendProtocol,
    /// The members and their port.
    pub target: FrontendTarget,
    /// Makes a TCP frontend balance HTTP requests instead of connections. The members then see the balancer's address, and find the
    /// client's in `X-Forwarded-For`.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub http: Option<HttpSettings>,
}

/// The settings of a frontend for HTTP or HTTPS.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct HttpSettings {
    /// Up to 20 certificates of the same workspace, with which the frontend serves HTTPS. A client gets the one for the name that it
    /// asks for, or else the first.
    #[schemars(length(min = 1, max = 20), extend("x-reference" = ["certificate"]))]
    pub certificate_refs: Option<Vec<Reference>>,
    /// Redirects every request to the balancer's lowest HTTPS port. The frontend's members are not used.
    pub redirect_to_https: Option<bool>,
    /// Keeps each client with its member, by a cookie.
    pub sticky_sessions: Option<bool>,
    /// Seconds for which a client or a member may be silent; defaults to 60.
    #[schemars(range(min = 1, max = 3600))]
    pub idle_timeout: Option<u32>,
    /// Up to 50 routes. A request takes the one with the most specific host, and then with the longest path. If none matches, it goes
    /// to the frontend's own target.
    #[schemars(length(max = 50))]
    pub routes: Option<Vec<HttpRoute>>,
}

/// The requests of an HTTP or HTTPS frontend that have members of their own. A route needs a host, a path, or both.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct HttpRoute {
    /// A host name, in any case. `*.example.eu` matches every name below `example.eu`.
    #[schemars(length(min = 1, max = 253))]
    pub host: Option<String>,
    /// A path such as `/api`, which also matches `/api/orders`, but not `/apiary`. Members get the whole path.
    #[schemars(length(min = 1, max = 256))]
    pub path: Option<String>,
    /// The members. Their port defaults to the frontend's target port; no other setting is inherited.
    pub target: FrontendTarget,
}

impl HttpRoute {
    /// Returns the host in lower case and the path, each without its final separator; empty if it is absent.
    pub fn pattern(&self) -> (String, &str) {
        let [host, path] = [&self.host, &self.path].map(|text| text.as_deref().unwrap_or_default());
        (host.trim_end_matches('.').to_ascii_lowercase(), path.trim_end_matches('/'))
    }

    /// Returns the name in messages and workflows, such as `example.eu/api`.
    pub fn name(&self) -> String {
        let (host, path) = self.pattern();
        host + path
    }
}

impl LoadBalancerSpec {
    /// Returns whether any frontend is [proxied](Frontend::is_proxied).
    pub fn has_proxy(&self) -> bool {
        self.frontends.iter().any(Frontend::is_proxied)
    }

    /// Returns the lowest port that serves HTTPS.
    pub fn https_port(&self) -> Option<u32> {
        self.frontends
            .iter()
            .filter(|frontend| frontend.mode() == PortMode::Https)
            .map(|frontend| frontend.port)
            .min()
    }
}

impl Frontend {
    /// Returns the port on which the members listen.
    pub fn target_port(&self) -> u32 {
        self.target.port.unwrap_or(self.port)
    }

    /// Returns the protocol that clients speak.
    pub fn mode(&self) -> PortMode {
        match (&self.http, self.protocol) {
            (Some(HttpSettings { certificate_refs: Some(_), .. }), _) => PortMode::Https,
            (Some(_), _) => PortMode::Http,
            (None, FrontendProtocol::Tcp) => PortMode::Tcp,
            (None, FrontendProtocol::Udp) => PortMode::Udp,
            (None, FrontendProtocol::Both) => PortMode::Both,
        }
    }

    /// Returns whether a proxy ends the clients' connections, and opens its own to the members.
    pub fn is_proxied(&self) -> bool {
        self.http.is_some() || self.sends_proxy_header()
    }

    /// Returns whether connections to the members begin with a header of the PROXY protocol.
    pub fn sends_proxy_header(&self) -> bool {
        self.target.proxy_protocol == Some(ProxyProtocol::V2)
    }

    /// Returns whether the frontend only redirects to HTTPS.
    pub fn redirects(&self) -> bool {
        self.http.as_ref().is_some_and(|http| http.redirect_to_https == Some(true))
    }

    /// Returns the routes.
    pub fn routes(&self) -> &[HttpRoute] {
        self.http.as_ref().and_then(|http| http.routes.as_deref()).unwrap_or_default()
    }

    /// Returns the certificates, the default one first.
    pub fn certificate_refs(&self) -> &[Reference] {
        self.http.as_ref().and_then(|http| http.certificate_refs.as_deref()).unwrap_or_default()
    }
}

/// The protocol that the clients of a port speak.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
#[allow(missing_docs)]
pub enum PortMode {
    #[default]
    Tcp,
    Udp,
    Both,
    Http,
    Https,
}

impl PortMode {
    /// Returns the transport protocol.
    pub const fn transport(self) -> FrontendProtocol {
        match self {
            PortMode::Tcp | PortMode::Http | PortMode::Https => FrontendProtocol::Tcp,
            PortMode::Udp => FrontendProtocol::Udp,
            PortMode::Both => FrontendProtocol::Both,
        }
    }

    /// Returns the name in requests.
    pub const fn name(self) -> &'static str {
        match self {
            PortMode::Http => "http",
            PortMode::Https => "https",
            other => other.transport().name(),
        }
    }
}

/// The transport protocols of a frontend.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
#[allow(missing_docs)]
pub enum FrontendProtocol {
    #[default]
    Tcp,
    Udp,
    Both,
}

impl FrontendProtocol {
    /// Returns whether the two have a protocol in common.
    pub fn overlaps(self, other: FrontendProtocol) -> bool {
        self == other || self == FrontendProtocol::Both || other == FrontendProtocol::Both
    }

    /// Returns the name in specs.
    pub const fn name(self) -> &'static str {
        match self {
            FrontendProtocol::Tcp => "tcp",
            FrontendProtocol::Udp => "udp",
            FrontendProtocol::Both => "both",
        }
    }
}

/// The members that serve a frontend or a route.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct FrontendTarget {
    /// Up to 1000 NICs in the balancer's network. A member that is removed keeps its established TCP connections.
    #[schemars(length(max = 1000), extend("x-reference" = ["nic"]))]
    pub members: Option<Vec<Reference>>,
    /// Up to 16 labels. Every instance of the workspace that has all of them, and a NIC in the balancer's network, is a member too.
    pub member_labels: Option<StringMap>,
    /// The port on which the members listen; defaults to the frontend's.
    #[schemars(range(min = 1, max = 65535))]
    pub port: Option<u32>,
    /// The distribution of connections. The guests of one host reach the members in turn, and external clients by a hash.
    pub algorithm: Option<BalancingAlgorithm>,
    /// With `v2`, which is only for TCP, members see the balancer's address, and find the client's in a PROXY protocol header.
    pub proxy_protocol: Option<ProxyProtocol>,
    /// The health check. Without one, every member whose instance is started gets connections.
    pub health_check: Option<HealthCheck>,
    /// Chooses the member with the fewest connections in use, whatever `algorithm` says. Needs HTTP or the PROXY protocol.
    pub least_connections: Option<bool>,
    /// Speaks HTTP/2 to the members of an HTTP or HTTPS frontend, as gRPC requires. The default is HTTP/1.1.
    pub http2: Option<bool>,
    /// Connects to the members of an HTTP or HTTPS frontend by TLS.
    pub tls: Option<bool>,
    /// The name that is sent to the members by SNI.
    #[schemars(length(min = 1, max = 253))]
    pub tls_server_name: Option<String>,
    /// The root certificates, in PEM format, with which the members' certificates are verified for `tlsServerName`. Without them, any
    /// certificate is accepted.
    #[schemars(length(min = 1, max = 8192))]
    pub tls_ca_certificate: Option<String>,
}

/// A method of distributing connections.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[allow(missing_docs)]
pub enum BalancingAlgorithm {
    RoundRobin,
}

/// A version of the PROXY protocol.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
#[allow(missing_docs)]
pub enum ProxyProtocol {
    None,
    V2,
}

/// A health check that opens a TCP connection to each member, also for a UDP frontend. It needs no security group rule.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct HealthCheck {
    /// Seconds between two checks.
    #[schemars(range(min = 1, max = 86400))]
    pub interval: u32,
    /// Seconds within which the member must answer.
    #[schemars(range(min = 1, max = 600))]
    pub timeout: u32,
    /// The number of further attempts, a second apart, that must fail before the member gets no more connections.
    #[schemars(range(min = 0, max = 10))]
    pub retry: u32,
    /// The kind of check.
    #[serde(rename = "type", skip_serializing_if = "Option::is_none", default)]
    pub kind: Option<HealthCheckType>,
    /// The TCP port to check; defaults to the target's port.
    #[schemars(range(min = 1, max = 65535))]
    pub port: Option<u32>,
    /// A path such as `/health`. With it, the member must answer an HTTP GET request with a status from 200 to 399. Members that
    /// speak HTTP/2 get a gRPC health check instead if the path is `/grpc.health.v1.Health/Check`.
    #[schemars(length(min = 1, max = 256))]
    pub path: Option<String>,
    /// The request's `Host` header; defaults to the member's address.
    #[schemars(length(min = 1, max = 253))]
    pub host: Option<String>,
    /// Makes the check by TLS. A check of the target's own port also follows the target's `tls` and `http2`.
    pub tls: Option<bool>,
}

impl Default for HealthCheck {
    /// Returns the check that the workflow `configure` gives a new TCP frontend.
    fn default() -> HealthCheck {
        HealthCheck {
            interval: 2,
            timeout: 1,
            retry: 1,
            kind: None,
            port: None,
            path: None,
            host: None,
            tls: None,
        }
    }
}

/// A kind of health check.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
#[allow(missing_docs)]
pub enum HealthCheckType {
    Connect,
}

/// Status of a load balancer.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct LoadBalancerStatus {
    /// State and history.
    #[serde(flatten)]
    pub status: Status,
    /// The addresses that clients connect to.
    #[serde(default)]
    pub addresses: Vec<String>,
    /// The addresses that external clients connect to.
    #[serde(skip_serializing_if = "Vec::is_empty", default)]
    pub public_addresses: Vec<String>,
    /// Whether a second host is ready to take over. Absent for an internal balancer without HTTP or the PROXY protocol, which has no host.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub has_standby: Option<bool>,
    /// The host that holds the balancer, and then its standby. Only operators see them.
    #[serde(skip_serializing_if = "Vec::is_empty", default)]
    pub hosts: Vec<String>,
    /// The names of certificates that are no longer listed, but are served until their successors are issued or uploaded.
    #[serde(skip_serializing_if = "Vec::is_empty", default)]
    pub retained_certificates: Vec<String>,
    /// The NICs that are in service for each of their frontends, in at least one IP version. At most 1000 are listed.
    #[serde(default)]
    pub healthy_members: Vec<Reference>,
    /// The state of every member, for each frontend and IP version.
    #[serde(default)]
    pub members: Vec<MemberStatus>,
}

/// The state of one address of a member, behind one frontend.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct MemberStatus {
    /// The position of the frontend in the spec, from 0.
    pub frontend: usize,
    /// The position of the route in that frontend, from 0. Absent for the frontend's own target.
    pub route: Option<usize>,
    /// The member's NIC.
    pub nic_ref: Reference,
    /// The name of the instance that has the NIC.
    pub instance: Option<String>,
    /// The address to which connections go. A member in the state `unusable` has none.
    pub address: Option<String>,
    /// The member is selected by `memberLabels`, and not listed in `members`.
    #[serde(skip_serializing_if = "std::ops::Not::not", default)]
    pub by_label: bool,
    /// The member's state, as its own host finds it.
    pub state: MemberState,
}

/// The state of a member.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum MemberState {
    /// The member passes its health check.
    Healthy,
    /// The frontend has no health check, and the member gets connections.
    Unchecked,
    /// The first health check has no result yet.
    Checking,
    /// The health check fails, because nothing listens on its port.
    Refused,
    /// The health check fails, because the guest does not answer in time.
    Unresponsive,
    /// The health check fails, because the answer to its HTTP request is an error, or its TLS handshake fails.
    Failing,
    /// The instance is stopped or being deleted.
    Stopped,
    /// The NIC does not exist, is in another network, has no address in an IP version of the balancer, or has no placed instance.
    Unusable,
    /// The member's host does not report. The clients' hosts still act on their own health checks.
    #[default]
    #[serde(other)]
    Unknown,
}

impl MemberState {
    /// Returns whether the member is known to get new connections.
    pub const fn is_in_service(self) -> bool {
        matches!(self, MemberState::Healthy | MemberState::Unchecked)
    }

    /// Returns the name in statuses.
    pub fn name(self) -> String {
        format!("{self:?}").to_lowercase()
    }

    /// Returns the state as a predicate of the member: "passes its health check".
    pub const fn describe(self) -> &'static str {
        match self {
            MemberState::Healthy => "passes its health check",
            MemberState::Unchecked => "has no health check",
            MemberState::Checking => "awaits its first health check",
            MemberState::Refused => "fails its health check, because nothing listens on the port",
            MemberState::Unresponsive => "fails its health check, because the guest does not answer",
            MemberState::Failing => {
                "fails its health check, because it answers the HTTP request with an error"
            }
            MemberState::Stopped => "is stopped",
            MemberState::Unusable => "is not the NIC of an instance that the balancer can reach",
            MemberState::Unknown => "is on a host that does not report",
        }
    }
}
