//! `rempart net`. Its `trace` shows whether a connection is allowed, and why.

mod policy;

use rempart_api::Kind;
use rempart_api::network::Protocol;
use rempart_api::trace::{Connection, Trace as Found, name_in_path};

use crate::plumbing::failure::{Exit, Failure, Result};
use crate::plumbing::session::Session;
use crate::plumbing::{argument, output};

/// Subcommands of `net`.
#[derive(Debug, clap::Subcommand)]
pub(crate) enum Command {
    /// Check whether an instance can connect to another instance or an address, and why
    #[command(after_help = "\
Examples: rempart net trace web-1 db-1 5432
          rempart net trace web-1 9.9.9.9 53 --protocol udp
          rempart net trace web-1 db-1 --protocol icmp
          rempart net trace 0.0.0.0 web-1 443

No packet is sent: the result follows from networks, routes, security groups and the reported state of
instances and hosts. The exit code is 4 if the connection is blocked, limited to some addresses,
or the result is unknown.")]
    Trace(Trace),
    /// Show or change the rules for the internet access of all guests (operators)
    Policy(policy::Policy),
    /// Exempt a tenant from the block of outbound port 25, or end that (operators)
    AllowSmtp(policy::AllowSmtp),
}

/// Arguments of `net trace`.
#[derive(Debug, clap::Args)]
pub(crate) struct Trace {
    /// Source: an instance or an address; 0.0.0.0 means any external address
    #[arg(value_parser = source)]
    from: String,
    /// Destination: an instance or a load balancer in the same workspace, or an address
    to: String,
    /// Destination port; omit it to list the open ports
    #[arg(value_parser = clap::value_parser!(u16).range(1..))]
    port: Option<u16>,
    /// Protocol of the connection
    #[arg(long, value_enum, default_value = "tcp")]
    protocol: Transport,
}

fn source(text: &str) -> std::result::Result<String, String> {
    if text.parse::<std::net::IpAddr>().is_ok() { Ok(text.to_owned()) } else { argument::target(text) }
}

/// A protocol that security group rules can match.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
enum Transport {
    Tcp,
    Udp,
    Icmp,
}

pub(crate) async fn run(session: &Session<'_>, command: &Command) -> Result<()> {
    let trace = match command {
        Command::Trace(trace) => trace,
        Command::AllowSmtp(args) => return policy::allow_smtp(session, args).await,
        Command::Policy(args) => return policy::run(session, args).await,
    };
    let protocol = match trace.protocol {
        Transport::Tcp => Protocol::Tcp,
        Transport::Udp => Protocol::Udp,
        Transport::Icmp => Protocol::Icmp,
    };
    let (instance, connection) = Connection::between(&trace.from, &trace.to, Some(protocol), trace.port);
    let found = fetch_trace(session, instance, &connection).await?;
    if session.screen.shows_tables() {
        session.screen.print(&format_trace(&found))?;
    } else {
        output::value(session.screen, &found)?;
    }
    // The result has already been printed.
    if found.passes { Ok(()) } else { Err(Failure::new(Exit::Refused, "")) }
}

/// Requests a trace. `instance` is the source, or the destination of an inbound connection.
pub(crate) async fn fetch_trace(
    session: &Session<'_>,
    instance: &str,
    connection: &Connection,
) -> Result<Found> {
    let urn = session.urn(Kind::Instance, &name_in_path(instance))?;
    let action = if connection.inbound { "trace a connection to" } else { "trace a connection from" };
    session.client.trace(&urn, connection).await.map_err(|error| session.failure(action, &urn, &error))
}

/// Formats a trace, one step per line.
pub(crate) fn format_trace(trace: &Found) -> String {
    let line = |step: &rempart_api::trace::TraceStep| {
        let mark = match step.passes {
            true => "passes  ",
            // Its message starts with the word.
            false if step.is_unknown() => "",
            false if !step.only_for.is_empty() => "limited ",
            false => "ends    ",
        };
        format!("{mark}{}\n", step.message)
    };
    trace.steps.iter().map(line).collect()
}
