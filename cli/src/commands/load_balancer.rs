//! `rempart load-balancer`: creates load balancers, and changes their ports, routes, members and health checks.

mod options;

use rempart_api::workflow::{ConfigureBalancer, Workflow};
use rempart_api::{Kind, StringMap};

use crate::plumbing::argument;
use crate::plumbing::failure::{Failure, Result};
use crate::plumbing::output;
use crate::plumbing::session::Session;
use crate::plumbing::wait;
use crate::plumbing::workflow::{self, DryRunOption};
use options::{MemberOptions, Settings, port};

/// Subcommands of `load-balancer`.
#[derive(Debug, clap::Subcommand)]
pub(crate) enum Command {
    /// Create a load balancer for TCP, UDP, HTTP or HTTPS
    #[command(after_help = "\
Examples: rempart load-balancer create web --port 80:8080 --member web-1 --member web-2
          rempart load-balancer create dns --port 53/both --member-label role=dns --public
          rempart load-balancer create shop --port 443:8080/https --domain shop.example.eu --member web-1 --public --admit

Instances of the same network reach it as NAME.internal. The security groups of the members must admit the clients,
or the load balancer itself for HTTP, HTTPS and the PROXY protocol, which --admit arranges.")]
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
    /// Send the requests for a host name or path to members of their own, or change such a route
    #[command(
        visible_alias = "update-route",
        after_help = "\
Examples: rempart load-balancer add-route shop /api --member api-1 --target-port 9000
          rempart load-balancer add-route shop '*.blog.example.eu' --member-label app=blog

The route applies to every http and https port. A request takes the route with the most specific host name, and then with the
longest path."
    )]
    AddRoute {
        #[command(flatten)]
        balancer: BalancerArgs,
        /// HOST, /PATH or HOST/PATH; a path also matches everything below it
        route: String,
        /// Instance or NIC that serves the route; may be repeated
        #[arg(long = "member", value_name = "NAME", value_parser = argument::name)]
        members: Vec<String>,
        /// Port on which these members listen (default: the target port of the other members)
        #[arg(long, value_name = "PORT", value_parser = port)]
        target_port: Option<u32>,
        /// Stop selecting members by label
        #[arg(long, conflicts_with = "member_labels")]
        no_member_labels: bool,
        #[command(flatten)]
        options: Box<MemberOptions>,
    },
    /// Remove routes, whose requests then go to the other members
    #[command(after_help = "Example: rempart load-balancer remove-route shop /api")]
    RemoveRoute {
        #[command(flatten)]
        balancer: BalancerArgs,
        /// Routes as HOST, /PATH or HOST/PATH
        #[arg(required = true, value_name = "ROUTE")]
        routes: Vec<String>,
    },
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
    /// Change only the members of this route
    #[arg(long)]
    route: Option<String>,
}

pub(crate) async fn run(session: &Session<'_>, command: &Command) -> Result<()> {
    let mut request = ConfigureBalancer::default();
    let balancer = match command {
        Command::Create { balancer, members, settings } => {
            if settings.ports.is_empty() {
                return Err(Failure::usage("a load balancer needs a port")
                    .next("Add one, for example: --port 80:8080"));
            }
            request = settings.request().await?;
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
            request = settings.request().await?;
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
        Command::AddRoute { balancer, route, members, target_port, no_member_labels, options } => {
            request = options.request().await?;
            request.member_labels = request.member_labels.or(no_member_labels.then(StringMap::new));
            (request.route, request.add_route) = (Some(route.clone()), true);
            (request.add_members, request.target_port) = (members.clone(), *target_port);
            balancer
        }
        Command::RemoveRoute { balancer, routes } => {
            request.remove_routes.clone_from(routes);
            balancer
        }
        Command::AddMember(MemberArgs { balancer, members, route }) => {
            request.route.clone_from(route);
            request.add_members.clone_from(members);
            balancer
        }
        Command::RemoveMember(MemberArgs { balancer, members, route }) => {
            request.route.clone_from(route);
            request.remove_members.clone_from(members);
            balancer
        }
    };
    let offers_admission = request.admit.is_none();
    let (urn, request) =
        (session.urn(Kind::LoadBalancer, &balancer.name)?, Workflow::Configure(Box::new(request)));
    if balancer.dry_run.dry_run {
        return workflow::print_plan(session, &workflow::plan(session, &urn, &request).await?);
    }
    workflow::execute(session, &urn, &request).await?;
    let view = wait::for_service_host(session, &urn).await?;
    output::one(session.screen, Kind::LoadBalancer, &view)?;
    // A question would stall the scripts that run this command in a terminal.
    let conditions = view.status.as_ref().and_then(|status| status["conditions"].as_array());
    if offers_admission
        && conditions.into_iter().flatten().any(|condition| condition["reason"] == "MemberClosed")
    {
        let (name, workspace) = (urn.name(), urn.workspace());
        session.screen.note(&format!(
            "To admit it to its members: rempart load-balancer update {name} -w {workspace} --admit"
        ));
    }
    Ok(())
}
