//! `rempart load-balancer`: creates load balancers, and changes their ports, members and health checks.

use rempart_api::load_balancer::PortMode;
use rempart_api::workflow::{ConfigureBalancer, HealthCheckChange, PortMapping, Workflow};
use rempart_api::{Kind, StringMap};

use crate::plumbing::argument::{self, Parsed};
use crate::plumbing::failure::{Failure, Result};
use crate::plumbing::output::{self, Format};
use crate::plumbing::session::Session;
use crate::plumbing::wait;
use crate::plumbing::workflow::{self, DryRunOption};

/// Subcommands of `load-balancer`.
#[derive(Debug, clap::Subcommand)]
pub(crate) enum Command {
    /// Create a load balancer for TCP, UDP, HTTP or HTTPS
    #[command(after_help = "\
Examples: rempart load-balancer create web --port 80:8080 --member web-1 --member web-2
          rempart load-balancer create dns --port 53/both --member-label role=dns --public
          rempart load-balancer create shop --port 443:8080/https --domain shop.example.eu --member web-1 --public

Instances of the same network reach it as NAME.internal. The security groups of the members must admit the clients,
or the load balancer itself for HTTP, HTTPS and the PROXY protocol.")]
    Create {
        #[command(flatten)]
        balancer: BalancerArgs,
        /// Instance or NIC that serves the ports; may be repeated
        #[arg(long = "member", value_name = "NAME", value_parser = argument::name)]
        members: Vec<String>,
        #[command(flatten)]
        settings: Settings,
    },
    /// Change the ports, certificates, member labels, public address or health checks of a load balancer
    #[command(after_help = "\
Examples: rempart load-balancer update web --port 443:8443 --remove-port 80
          rempart load-balancer update web --check-interval 10 --check-retries 3")]
    Update {
        #[command(flatten)]
        balancer: BalancerArgs,
        #[command(flatten)]
        settings: Settings,
        /// Port to remove, which ends its connections; may be repeated
        #[arg(long = "remove-port", value_name = "PORT", value_parser = port, help_heading = None)]
        remove_ports: Vec<u32>,
        /// Stop selecting members by label
        #[arg(long, conflicts_with = "member_labels", help_heading = None)]
        no_member_labels: bool,
        /// Detach the public IPs, and release the one that --public allocated
        #[arg(long, conflicts_with = "public", help_heading = None)]
        internal: bool,
        /// Remove the security group, and admit every client
        #[arg(long, conflicts_with = "security_group", help_heading = None)]
        no_security_group: bool,
    },
    /// Add instances or NICs to every port of a load balancer
    #[command(after_help = "Example: rempart load-balancer add-member web web-3")]
    AddMember(MemberArgs),
    /// Drain members: they get no new connections, and keep their established TCP connections
    #[command(after_help = "Example: rempart load-balancer remove-member web web-1")]
    RemoveMember(MemberArgs),
}

/// Arguments of every subcommand.
#[derive(Debug, clap::Args)]
pub(crate) struct BalancerArgs {
    /// Name of the load balancer
    #[arg(value_parser = argument::target)]
    name: String,
    #[command(flatten)]
    dry_run: DryRunOption,
}

/// Arguments of `add-member` and `remove-member`.
#[derive(Debug, clap::Args)]
pub(crate) struct MemberArgs {
    #[command(flatten)]
    balancer: BalancerArgs,
    /// Names of instances or NICs
    #[arg(required = true, value_name = "MEMBER", value_parser = argument::name)]
    members: Vec<String>,
}

/// Options of `create` and `update`.
#[derive(Debug, clap::Args)]
pub(crate) struct Settings {
    /// Port to serve, as PORT[:TARGET-PORT][/tcp|udp|both|http|https]; may be repeated
    #[arg(long = "port", value_name = "PORT", value_parser = port_mapping)]
    ports: Vec<PortMapping>,
    /// Make the instances with this label members; if repeated, they need all the labels
    #[arg(long = "member-label", value_name = "KEY=VALUE", value_parser = label)]
    member_labels: Vec<(String, String)>,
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
    #[arg(long, conflicts_with_all = ["check_interval", "check_timeout", "check_retries", "check_port", "check_path"])]
    no_check: bool,
}

impl Settings {
    fn request(&self) -> ConfigureBalancer {
        let (mut request, mut check) = (ConfigureBalancer::default(), HealthCheckChange::default());
        (check.interval, check.timeout) = (self.check.check_interval, self.check.check_timeout);
        (check.retry, check.port, check.off) =
            (self.check.check_retries, self.check.check_port, self.check.no_check);
        check.path.clone_from(&self.check.check_path);
        let (http, switch) = (&self.http, |on: bool, off: bool| (on || off).then_some(on));
        request.domains = (!http.domains.is_empty()).then(|| http.domains.clone());
        request.certificates = (!http.certificates.is_empty()).then(|| http.certificates.clone());
        request.redirect_to_https = switch(http.redirect_http, http.no_redirect_http);
        request.sticky_sessions = switch(http.sticky_sessions, http.no_sticky_sessions);
        request.idle_timeout = http.idle_timeout;
        request.proxy_protocol = switch(self.proxy_protocol, self.no_proxy_protocol);
        request.health_check = Some(check).filter(|check| *check != HealthCheckChange::default());
        request.public_ip = self.public.then_some(true);
        request.add_ports.clone_from(&self.ports);
        request.security_group.clone_from(&self.security_group);
        request.member_labels =
            (!self.member_labels.is_empty()).then(|| self.member_labels.iter().cloned().collect());
        request
    }
}

pub(crate) async fn run(session: &Session<'_>, format: Format, command: &Command) -> Result<()> {
    let mut request = ConfigureBalancer::default();
    let balancer = match command {
        Command::Create { balancer, members, settings } => {
            if settings.ports.is_empty() {
                return Err(Failure::usage("a load balancer needs a port")
                    .next("Add one, for example: --port 80:8080"));
            }
            request = settings.request();
            (request.create, request.add_members) = (true, members.clone());
            request.network.clone_from(&session.settings.network);
            balancer
        }
        Command::Update {
            balancer,
            settings,
            remove_ports,
            no_member_labels,
            internal,
            no_security_group,
        } => {
            request = settings.request();
            request.public_ip = request.public_ip.or(internal.then_some(false));
            request.remove_ports.clone_from(remove_ports);
            request.member_labels = request.member_labels.or(no_member_labels.then(StringMap::new));
            request.security_group = request.security_group.or(no_security_group.then(String::new));
            if request == ConfigureBalancer::default() {
                return Err(Failure::usage("no change was given")
                    .next("For the options: rempart load-balancer update --help"));
            }
            balancer
        }
        Command::AddMember(MemberArgs { balancer, members }) => {
            request.add_members.clone_from(members);
            balancer
        }
        Command::RemoveMember(MemberArgs { balancer, members }) => {
            request.remove_members.clone_from(members);
            balancer
        }
    };
    let (urn, request) =
        (session.urn(Kind::LoadBalancer, &balancer.name)?, Workflow::Configure(Box::new(request)));
    if balancer.dry_run.dry_run {
        return workflow::print_plan(session, format, &workflow::plan(session, &urn, &request).await?);
    }
    workflow::execute(session, &urn, &request).await?;
    output::one(session.screen, format, Kind::LoadBalancer, &wait::for_service_host(session, &urn).await?)
}

fn port(text: &str) -> Parsed<u32> {
    text.parse()
        .ok()
        .filter(|port| (1..=65_535).contains(port))
        .ok_or_else(|| "a port must be a number from 1 to 65535".to_owned())
}

fn port_mapping(text: &str) -> Parsed<PortMapping> {
    let (ports, protocol) = text.split_once('/').unwrap_or((text, "tcp"));
    let (own, target) = ports.split_once(':').map_or((ports, None), |(own, target)| (own, Some(target)));
    let mut mapping = PortMapping::default();
    (mapping.port, mapping.target_port) = (port(own)?, target.map(port).transpose()?);
    mapping.protocol = match protocol.to_ascii_lowercase().as_str() {
        "tcp" => PortMode::Tcp,
        "udp" => PortMode::Udp,
        "both" | "tcp+udp" => PortMode::Both,
        "http" => PortMode::Http,
        "https" => PortMode::Https,
        _ => return Err("the protocol must be tcp, udp, both, http or https, as in 53/udp".to_owned()),
    };
    Ok(mapping)
}

fn label(text: &str) -> Parsed<(String, String)> {
    let pair = text.split_once('=').filter(|(key, _)| !key.is_empty() && !text.contains(','));
    let pair = pair.ok_or("must be one KEY=VALUE; repeat the option for further labels")?;
    Ok((pair.0.to_owned(), pair.1.to_owned()))
}

#[test]
fn port_mappings_have_an_optional_target_port_and_protocol() {
    let parse =
        |text| port_mapping(text).map(|mapping| (mapping.port, mapping.target_port, mapping.protocol.name()));
    assert_eq!(parse("80"), Ok((80, None, "tcp")));
    assert_eq!(parse("53:5353/UDP"), Ok((53, Some(5353), "udp")));
    for (text, cause) in [
        ("0", "1 to 65535"),
        ("80:", "1 to 65535"),
        ("80:1:2", "1 to 65535"),
        ("80/sctp", "tcp, udp, both, http or https"),
    ] {
        assert!(parse(text).unwrap_err().contains(cause), "{text}");
    }
}
