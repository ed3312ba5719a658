//! The request body of the workflow `configure`, for load balancers. Resources are given by name.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::StringMap;
use crate::load_balancer::PortMode;

/// Request body of `configure`. An omitted field has its default in a new balancer, and keeps its value in an existing one.
///
/// Changes of members and health checks apply to every frontend, or to its `route`. Use a PUT for frontends that differ in these.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct ConfigureBalancer {
    /// Creates the balancer and its NIC. The request is refused if the balancer exists.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub create: bool,
    /// Name of a new balancer's network; defaults to that of its first member, or else to `default`.
    pub network: Option<String>,
    /// Name of the security group that admits clients. An empty text removes it.
    pub security_group: Option<String>,
    /// With `true`, allocates a public IPv4 address unless the balancer has a public IP. With `false`, detaches all its public IPs, and
    /// releases those that were allocated for it.
    pub public_ip: Option<bool>,
    /// Frontends to add, with the members of the first existing one. An existing frontend only gets the new target port and protocol.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 50))]
    pub add_ports: Vec<PortMapping>,
    /// Ports whose frontends are removed, for all protocols.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 50))]
    pub remove_ports: Vec<u32>,
    /// Names of instances, or else of NICs, to add as members.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 1000))]
    pub add_members: Vec<String>,
    /// Names of instances, or else of NICs, to remove; without `route`, from all routes too. They keep their established TCP connections.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 1000))]
    pub remove_members: Vec<String>,
    /// The labels that select further members. An empty object selects none.
    pub member_labels: Option<StringMap>,
    /// Changes of the health checks.
    pub health_check: Option<HealthCheckChange>,
    /// Names of the certificates of every HTTPS port, the default one first.
    #[schemars(length(min = 1, max = 20))]
    pub certificates: Option<Vec<String>>,
    /// The DNS names of the balancer's own automatic certificate, which every HTTPS port gets. Unless port 80 exists, it is added
    /// for the certificate authority's validation, and redirects to HTTPS.
    #[schemars(length(min = 1, max = 100))]
    pub domains: Option<Vec<String>>,
    /// Whether port 80 redirects to HTTPS. With `true`, the port is added unless it exists.
    pub redirect_to_https: Option<bool>,
    /// Whether the HTTP and HTTPS ports keep each client with its member, by a cookie.
    pub sticky_sessions: Option<bool>,
    /// Seconds for which a client or a member of an HTTP or HTTPS port may be silent; defaults to 60.
    pub idle_timeout: Option<u32>,
    /// Whether the `tcp` ports send a header of the PROXY protocol, version 2, to their members.
    pub proxy_protocol: Option<bool>,
    /// A route of the HTTP and HTTPS ports, as `HOST`, `/PATH` or `HOST/PATH`. The fields about members and health checks then apply
    /// to this route only.
    pub route: Option<String>,
    /// Adds `route` unless it exists. It starts with the settings of its port, except for the members and the check's request.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub add_route: bool,
    /// Routes to remove.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 50))]
    pub remove_routes: Vec<String>,
    /// The port on which the members of `route` listen.
    pub target_port: Option<u32>,
    /// Whether the ports with HTTP or the PROXY protocol choose the member with the fewest connections in use.
    pub least_connections: Option<bool>,
    /// Whether the HTTP and HTTPS ports speak HTTP/2 to their members.
    pub http2: Option<bool>,
    /// Whether the HTTP and HTTPS ports connect to their members by TLS.
    pub tls: Option<bool>,
    /// The name that is sent to the members by SNI. An empty text removes it.
    pub tls_server_name: Option<String>,
    /// The root certificates, in PEM format, with which the members' certificates are verified. An empty text removes them.
    pub tls_ca_certificate: Option<String>,
    /// With `true`, adds a rule to the members' security groups that admits the balancer to the target ports of HTTP and the PROXY
    /// protocol. Later requests extend it to new ports and members. `false`, and the workflow `delete`, remove it.
    pub admit: Option<bool>,
}

/// A port of a balancer, and the port of its members. An existing port keeps what is omitted.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct PortMapping {
    /// The port that clients connect to.
    pub port: u32,
    /// The port on which the members listen; defaults to the same, or to 80 for `https` without `tls`.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub target_port: Option<u32>,
    /// The protocol of the clients; defaults to `tcp`.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    #[schemars(with = "PortMode")]
    pub protocol: Option<PortMode>,
}

/// Changes of a balancer's health checks. A frontend without a check gets one if no other has one, or if `port` is given. A UDP
/// frontend needs `port`.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct HealthCheckChange {
    /// Removes the checks.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub off: bool,
    /// Seconds between two checks; defaults to 2.
    pub interval: Option<u32>,
    /// Seconds within which a member must answer; defaults to 1.
    pub timeout: Option<u32>,
    /// The number of further attempts after a failure; defaults to 1.
    pub retry: Option<u32>,
    /// The TCP port to check. With 0, and by default, each frontend checks its target port.
    pub port: Option<u32>,
    /// The path of an HTTP check. It applies to the HTTP and HTTPS ports, or to all ports if there are none. An empty text removes it.
    pub path: Option<String>,
    /// The `Host` header of an HTTP check. An empty text removes it.
    pub host: Option<String>,
    /// Whether the checks use TLS although the members of their ports are not reached by it. It applies to the same ports as `path`.
    pub tls: Option<bool>,
}
