//! `rempart network routes`, `add-route` and `remove-route`.

use rempart_api::workflow::{EditRoutes, NewRoute, Workflow};
use rempart_api::{Kind, ResourceView, Urn};
use serde_json::Value;

use crate::plumbing::failure::Result;
use crate::plumbing::session::Session;
use crate::plumbing::table::{self, Cell};
use crate::plumbing::workflow::{self, DryRunOption};
use crate::plumbing::{argument, output};

/// The subcommands of `network` for routes.
#[derive(Debug, clap::Subcommand)]
pub(crate) enum Command {
    /// List the routes of a network, with their states
    #[command(after_help = "Example: rempart network routes default")]
    Routes {
        /// Name of the network
        #[arg(value_parser = argument::target)]
        name: String,
    },
    /// Route a destination through an instance, a NAT gateway or an internet gateway
    #[command(after_help = "\
Examples: rempart network add-route default 192.168.0.0/16 --via vpn
          rempart network add-route back 0.0.0.0/0 --via 10.20.0.5 --table private --replace

An instance needs IP forwarding in its guest, and security groups that admit the traffic.")]
    AddRoute {
        #[command(flatten)]
        route: RouteArgs,
        /// Name of an instance, NAT gateway or internet gateway, or an address in the network
        #[arg(long, value_name = "TARGET")]
        via: String,
        /// Change the target of the existing route to this destination
        #[arg(long)]
        replace: bool,
    },
    /// Remove the route to a destination
    #[command(after_help = "Example: rempart network remove-route default 192.168.0.0/16")]
    RemoveRoute(RouteArgs),
}

/// Arguments of `add-route` and `remove-route`.
#[derive(Debug, clap::Args)]
pub(crate) struct RouteArgs {
    /// Name of the network
    #[arg(value_parser = argument::target)]
    name: String,
    /// CIDR block, or a single address
    destination: String,
    /// Route table to change (default: the network's only one)
    #[arg(long, value_name = "NAME", value_parser = argument::name)]
    table: Option<String>,
    #[command(flatten)]
    dry_run: DryRunOption,
}

pub(crate) async fn run(session: &Session<'_>, command: &Command) -> Result<()> {
    let (route, via, removes) = match command {
        Command::Routes { name } => return list(session, &session.urn(Kind::Network, name)?).await,
        Command::AddRoute { route, via, replace } => (route, Some(via), *replace),
        Command::RemoveRoute(route) => (route, None, true),
    };
    let mut request = EditRoutes { table: route.table.clone(), ..EditRoutes::default() };
    request.remove.extend(removes.then(|| route.destination.clone()));
    if let Some(via) = via {
        let new = NewRoute { destination: route.destination.clone(), via: via.clone() };
        request.add.push(new);
    }
    let (network, request) = (session.urn(Kind::Network, &route.name)?, Workflow::EditRoutes(request));
    if route.dry_run.dry_run {
        return workflow::print_plan(session, &workflow::plan(session, &network, &request).await?);
    }
    workflow::execute(session, &network, &request).await?;
    list(session, &network).await
}

async fn list(session: &Session<'_>, network: &Urn) -> Result<()> {
    // An unknown network must not look like one without routes.
    session.get(network).await?;
    let tables = session
        .list_at(&Urn::in_network(
            Kind::RouteTable,
            network.tenant(),
            network.workspace(),
            network.name(),
            "",
        ))
        .await?;
    if !session.screen.shows_tables() {
        return output::list(session.screen, Kind::RouteTable, &tables);
    }
    let rows: Vec<Vec<Cell>> = tables.iter().flat_map(rows).collect();
    session.screen.print(&table::render(
        session.screen,
        &["TABLE", "DESTINATION", "TARGET", "STATE", "MESSAGE"],
        &rows,
    ))
}

fn rows(table: &ResourceView) -> impl Iterator<Item = Vec<Cell>> {
    let cell = |value: &Value| Cell::from(value.as_str().unwrap_or_default());
    table.spec["routes"].as_array().into_iter().flatten().enumerate().map(move |(position, route)| {
        let status = &table.status.as_ref().unwrap_or(&Value::Null)["routes"][position];
        let target = route["targetRef"].get("resource").unwrap_or(&route["targetRef"]);
        let values =
            [&route["destinationCidrBlock"], target, &status["state"], &status["conditions"][0]["message"]];
        std::iter::once(Cell::from(&*table.metadata.name)).chain(values.map(cell)).collect()
    })
}
