//! The options that several subcommands of `load-balancer` share, and their translation into a request.

use std::path::Path;

use rempart_api::load_balancer::PortMode;
use rempart_api::workflow::{ConfigureBalancer, HealthCheckChange, PortMapping};

use crate::plumbing::argument::{self, Parsed};
use crate::plumbing::failure::Result;
use crate::plumbing::input;

/// Options of `create` and `update`.
#[derive(Debug, clap::Args)]
pub(crate) struct Settings {
    /// Port to serve, as PORT[:TARGET-PORT][/tcp|udp|both|http|https]; may be repeated. An existing port keeps what is omitted
    #[arg(long = "port", value_name = "PORT", value_parser = port_mapping)]
    pub(super) ports: Vec<PortMapping>,
    /// Allocate a public IPv4 address, unless the load balancer has a public IP
    #[arg(long, alias = "public-ip")]
    public: bool,
    /// Security group that admits clients (default: every client)
    #[arg(long, value_name = "NAME", value_parser = argument::name)]
    security_group: Option<String>,
    /// Pass the client's address to the members of tcp ports in a PROXY protocol v2 header
    #[arg(long, overrides_with = "no_proxy_protocol")]
    proxy_protocol: bool,
    /// Send no PROXY protocol header (default)
    #[arg(long)]
    no_proxy_protocol: bool,
    #[command(flatten, next_help_heading = "HTTP and HTTPS")]
    http: Box<HttpOptions>,
    #[command(flatten, next_help_heading = "Members")]
    members: Box<MemberOptions>,
}

/// Options for the members of the ports, or of one route.
#[derive(Debug, clap::Args)]
pub(crate) struct MemberOptions {
    /// Make the instances with this label members; if repeated, they need all the labels
    #[arg(long = "member-label", value_name = "KEY=VALUE", value_parser = label)]
    member_labels: Vec<(String, String)>,
    /// Admit the load balancer to its members, by a rule in their security groups
    #[arg(long, overrides_with = "no_admit")]
    admit: bool,
    /// Remove the rule that --admit has added
    #[arg(long)]
    no_admit: bool,
    /// Choose the member with the fewest connections in use; needs HTTP or the PROXY protocol
    #[arg(long, overrides_with = "no_least_connections")]
    least_connections: bool,
    /// Choose the members in turn (default)
    #[arg(long)]
    no_least_connections: bool,
    /// Speak HTTP/2 to the members, as gRPC requires
    #[arg(long, overrides_with = "no_member_http2")]
    member_http2: bool,
    /// Speak HTTP/1.1 to the members (default)
    #[arg(long)]
    no_member_http2: bool,
    /// Connect to the members of http and https ports by TLS
    #[arg(long, overrides_with = "no_member_tls")]
    member_tls: bool,
    /// Connect to the members without TLS (default)
    #[arg(long)]
    no_member_tls: bool,
    /// Name that --member-tls sends by SNI; "" sends none (default)
    #[arg(long, value_name = "DOMAIN")]
    member_server_name: Option<String>,
    /// PEM file with the root certificate that verifies the members for --member-server-name; "" accepts any certificate (default)
    #[arg(long, value_name = "FILE")]
    member_ca: Option<String>,
    #[command(flatten, next_help_heading = "Health checks")]
    check: CheckOptions,
}

#[derive(Debug, clap::Args)]
struct HttpOptions {
    /// Domain of the load balancer's own automatic certificate; may be repeated, and replaces the earlier ones
    #[arg(long = "domain", value_name = "DOMAIN", value_delimiter = ',')]
    domains: Vec<String>,
    /// Existing certificate for the https ports; may be repeated, and replaces the earlier ones
    #[arg(long = "certificate", value_name = "NAME", value_parser = argument::name)]
    certificates: Vec<String>,
    /// Redirect port 80 to HTTPS (default if --domain adds that port)
    #[arg(long, overrides_with = "no_redirect_http")]
    redirect_http: bool,
    /// Pass the requests on port 80 to the members
    #[arg(long)]
    no_redirect_http: bool,
    /// Keep each client with its member, by a cookie
    #[arg(long, overrides_with = "no_sticky_sessions")]
    sticky_sessions: bool,
    /// Turn off sticky sessions (default)
    #[arg(long)]
    no_sticky_sessions: bool,
    /// Seconds for which a client or a member may be silent (default: 60)
    #[arg(long, value_name = "SECONDS", value_parser = clap::value_parser!(u32).range(1..=3600))]
    idle_timeout: Option<u32>,
}

#[derive(Debug, clap::Args)]
struct CheckOptions {
    /// Path that must answer an HTTP request with a status from 200 to 399; "" only opens a connection (default)
    #[arg(long, value_name = "PATH")]
    check_path: Option<String>,
    /// Host header of that request; "" sends the member's address (default)
    #[arg(long, value_name = "DOMAIN")]
    check_host: Option<String>,
    /// Check by TLS, also without --member-tls
    #[arg(long, overrides_with = "no_check_tls")]
    check_tls: bool,
    /// Check by TLS only if the members are reached by it (default)
    #[arg(long)]
    no_check_tls: bool,
    /// Seconds between two checks (default: 2)
    #[arg(long, value_name = "SECONDS", value_parser = clap::value_parser!(u32).range(1..=86_400))]
    check_interval: Option<u32>,
    /// Seconds within which a member must answer (default: 1)
    #[arg(long, value_name = "SECONDS", value_parser = clap::value_parser!(u32).range(1..=600))]
    check_timeout: Option<u32>,
    /// Further attempts before a member counts as unhealthy (default: 1)
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(0..=10))]
    check_retries: Option<u32>,
    /// TCP port to check; 0 for each target port, in which case UDP ports are not checked (default: 0)
    #[arg(long, value_name = "PORT", value_parser = clap::value_parser!(u32).range(0..=65_535))]
    check_port: Option<u32>,
    /// Do not check the members
    #[arg(long, conflicts_with_all = ["check_interval", "check_timeout", "check_retries", "check_port", "check_path", "check_host", "check_tls"])]
    no_check: bool,
}

impl MemberOptions {
    pub(super) async fn request(&self) -> Result<ConfigureBalancer> {
        let (mut request, mut check) = (ConfigureBalancer::default(), HealthCheckChange::default());
        (check.interval, check.timeout) = (self.check.check_interval, self.check.check_timeout);
        (check.retry, check.port, check.off) =
            (self.check.check_retries, self.check.check_port, self.check.no_check);
        check.path.clone_from(&self.check.check_path);
        (check.host, check.tls) =
            (self.check.check_host.clone(), switch(self.check.check_tls, self.check.no_check_tls));
        request.health_check = Some(check).filter(|check| *check != HealthCheckChange::default());
        request.member_labels =
            (!self.member_labels.is_empty()).then(|| self.member_labels.iter().cloned().collect());
        request.admit = switch(self.admit, self.no_admit);
        request.least_connections = switch(self.least_connections, self.no_least_connections);
        request.http2 = switch(self.member_http2, self.no_member_http2);
        request.tls = switch(self.member_tls, self.no_member_tls);
        request.tls_server_name.clone_from(&self.member_server_name);
        request.tls_ca_certificate = match self.member_ca.as_deref() {
            None | Some("") => self.member_ca.clone(),
            // The line break keeps an empty file from turning the verification off.
            Some(file) => Some(format!("{}\n", input::pem(Path::new(file)).await?.trim_end())),
        };
        Ok(request)
    }
}

impl Settings {
    pub(super) async fn request(&self) -> Result<ConfigureBalancer> {
        let (mut request, http) = (self.members.request().await?, &self.http);
        request.domains = (!http.domains.is_empty()).then(|| http.domains.clone());
        request.certificates = (!http.certificates.is_empty()).then(|| http.certificates.clone());
        request.redirect_to_https = switch(http.redirect_http, http.no_redirect_http);
        request.sticky_sessions = switch(http.sticky_sessions, http.no_sticky_sessions);
        request.idle_timeout = http.idle_timeout;
        request.proxy_protocol = switch(self.proxy_protocol, self.no_proxy_protocol);
        request.public_ip = self.public.then_some(true);
        request.add_ports.clone_from(&self.ports);
        request.security_group.clone_from(&self.security_group);
        Ok(request)
    }
}

/// Combines an option with its negation.
fn switch(on: bool, off: bool) -> Option<bool> {
    (on || off).then_some(on)
}

pub(super) fn port(text: &str) -> Parsed<u32> {
    text.parse()
        .ok()
        .filter(|port| (1..=65_535).contains(port))
        .ok_or_else(|| "a port must be a number from 1 to 65535".to_owned())
}

fn port_mapping(text: &str) -> Parsed<PortMapping> {
    let (ports, protocol) =
        text.split_once('/').map_or((text, None), |(ports, protocol)| (ports, Some(protocol)));
    let (own, target) = ports.split_once(':').map_or((ports, None), |(own, target)| (own, Some(target)));
    let mapping = PortMapping {
        port: port(own)?,
        target_port: target.map(port).transpose()?,
        protocol: protocol.map(port_mode).transpose()?,
    };
    Ok(mapping)
}

fn port_mode(text: &str) -> Parsed<PortMode> {
    match text.to_ascii_lowercase().as_str() {
        "tcp" => Ok(PortMode::Tcp),
        "udp" => Ok(PortMode::Udp),
        "both" | "tcp+udp" => Ok(PortMode::Both),
        "http" => Ok(PortMode::Http),
        "https" => Ok(PortMode::Https),
        _ => Err("the protocol must be tcp, udp, both, http or https, as in 53/udp".to_owned()),
    }
}

fn label(text: &str) -> Parsed<(String, String)> {
    let pair = text.split_once('=').filter(|(key, _)| !key.is_empty() && !text.contains(','));
    let pair = pair.ok_or("must be one KEY=VALUE; repeat the option for further labels")?;
    Ok((pair.0.to_owned(), pair.1.to_owned()))
}

#[test]
fn port_mappings_have_an_optional_target_port_and_protocol() {
    let parse = |text| {
        port_mapping(text)
            .map(|mapping| (mapping.port, mapping.target_port, mapping.protocol.map(PortMode::name)))
    };
    assert_eq!(parse("80"), Ok((80, None, None)));
    assert_eq!(parse("53:5353/UDP"), Ok((53, Some(5353), Some("udp"))));
    for (text, cause) in [
        ("0", "1 to 65535"),
        ("80:", "1 to 65535"),
        ("80:1:2", "1 to 65535"),
        ("80/sctp", "tcp, udp, both, http or https"),
    ] {
        assert!(parse(text).unwrap_err().contains(cause), "{text}");
    }
}
