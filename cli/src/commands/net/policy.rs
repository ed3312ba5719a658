//! `rempart net policy` and `allow-smtp`: show and change the installation's network policy.

use clap::builder::{PossibleValuesParser, TypedValueParser};
use rempart_api::Kind;
use rempart_api::fleet_network::{
    FleetNetwork, NetworkPolicyChange, SMTP, SMTP_ALLOWED, TunnelChange, TunnelStatus,
};
use serde_json::{Value, json};

use crate::commands::change::modify_if_different;
use crate::plumbing::failure::Result;
use crate::plumbing::session::Session;
use crate::plumbing::table::{self, Cell};
use crate::plumbing::untrusted::sanitise;
use crate::plumbing::{argument, output};

/// Arguments of `net policy`.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples: rempart net policy
          rempart net policy --host-uplink on

A change reaches all hosts and their running guests within seconds. Omitted settings keep their values.")]
pub(crate) struct Policy {
    /// Let guests reach the internet from their host's address, on hosts without a provider interface
    #[arg(long, value_name = "STATE", value_parser = switch())]
    host_uplink: Option<bool>,
    /// Close the addresses of all hosts and controllers to guests, except for the API
    #[arg(long, value_name = "STATE", value_parser = switch())]
    close_servers: Option<bool>,
    /// Block outbound connections to TCP port 25, except for tenants that you exempt with allow-smtp
    #[arg(long, value_name = "STATE", value_parser = switch())]
    block_smtp: Option<bool>,
    /// MTU of the network between the hosts; running guests adopt it when they restart
    #[arg(long, value_name = "BYTES")]
    underlay_mtu: Option<u32>,
    /// Send guests' packets between hosts in clear text; only for a network that nobody else can reach
    #[arg(long, value_name = "STATE", value_parser = switch())]
    unencrypted_tunnels: Option<bool>,
    /// Make all hosts replace the keys of their tunnels now, instead of after 30 days
    #[arg(long)]
    replace_tunnel_keys: bool,
}

/// Arguments of `net allow-smtp`.
#[derive(Debug, clap::Args)]
#[command(after_help = "Example: rempart net allow-smtp acme")]
pub(crate) struct AllowSmtp {
    /// Name of the tenant
    #[arg(value_parser = argument::target)]
    name: String,
    /// End the exemption, and the tenant's open connections to port 25
    #[arg(long)]
    revoke: bool,
}

fn switch() -> impl TypedValueParser<Value = bool> {
    PossibleValuesParser::new(["on", "off"]).map(|state| state == "on")
}

pub(super) async fn run(session: &Session<'_>, args: &Policy) -> Result<()> {
    let change = NetworkPolicyChange {
        host_uplink: args.host_uplink,
        close_servers: args.close_servers,
        block_smtp: args.block_smtp,
        underlay_mtu: args.underlay_mtu,
        unencrypted_tunnels: args.unencrypted_tunnels,
        replace_tunnel_keys: args.replace_tunnel_keys.then_some(true),
    };
    let is_change = change != NetworkPolicyChange::default();
    if is_change {
        let changed = session.client.change_network_policy(&change).await;
        changed.map_err(|error| session.failed("change the network policy", &error))?;
    }
    let network = session
        .client
        .fleet_network()
        .await
        .map_err(|error| session.failed("read the network policy", &error))?;
    if !session.screen.shows_tables() {
        return output::value(session.screen, &network);
    }
    session.screen.print(&table::render(session.screen, &["SETTING", "VALUE"], &settings(&network)))?;
    if is_change {
        session.screen.note("The hosts follow within seconds. To see their state: rempart net policy");
        return Ok(());
    }
    let hosts = network.hosts.iter().map(|host| {
        [host.name.clone(), host.access.clone(), host.routed_blocks.join(", "), host.problems.join(" ")]
            .map(Cell::from)
            .into()
    });
    let hosts = table::render(
        session.screen,
        &["HOST", "ACCESS", "ROUTED BLOCKS", "PROBLEMS"],
        &hosts.collect::<Vec<_>>(),
    );
    let tunnels = Vec::from_iter(tunnels(&network.tunnels).iter().map(|line| sanitise(line)));
    session.screen.print(&format!("\n{hosts}\n{}\n", tunnels.join("\n")))
}

/// Describes the encryption of the tunnels, in one line for its state and one for each fault.
fn tunnels(status: &TunnelStatus) -> Vec<String> {
    let state =
        if status.is_encrypted { "The tunnels are encrypted." } else { "The tunnels are not encrypted." };
    let change = status.change.map(|change| match change {
        TunnelChange::Encrypting => "The switch to encryption",
        TunnelChange::ReplacingKeys => "The replacement of their keys",
        TunnelChange::EndingEncryption | TunnelChange::Unknown => "The change",
    });
    let mut lines = vec![match (change, status.waits_for.join(", ")) {
        (None, _) => state.to_owned(),
        (Some(change), hosts) if hosts.is_empty() => format!("{state} {change} is in progress."),
        (Some(change), hosts) => format!("{state} {change} waits for {hosts}."),
    }];
    for (host, failures) in &status.failures {
        lines.extend(failures.iter().map(|failure| match failure.peers.join(", ") {
            peers if peers.is_empty() => format!("{host}: {}", failure.message),
            peers => format!("{host} to {peers}: {}", failure.message),
        }));
    }
    lines
}

fn settings(network: &FleetNetwork) -> Vec<Vec<Cell>> {
    let (policy, state) = (network.policy, |is_on: bool| if is_on { "on" } else { "off" }.to_owned());
    let exceptions = match network.smtp_tenants.join(", ") {
        tenants if policy.block_smtp && !tenants.is_empty() => format!(", except for {tenants}"),
        _ => String::new(),
    };
    let settings = [
        ("host-uplink", state(policy.host_uplink)),
        ("close-servers", state(policy.close_servers)),
        ("block-smtp", state(policy.block_smtp) + &exceptions),
        ("underlay-mtu", policy.underlay_mtu.to_string()),
        ("unencrypted-tunnels", state(policy.unencrypted_tunnels)),
    ];
    settings.map(|(name, value)| vec![name.into(), value.into()]).into()
}

pub(super) async fn allow_smtp(session: &Session<'_>, args: &AllowSmtp) -> Result<()> {
    let (value, outcome) = if args.revoke {
        ("default", "follows the network policy for")
    } else {
        (SMTP_ALLOWED, "can connect to")
    };
    let change = |body: &mut Value| {
        body["extensions"][SMTP] = json!(value);
        Ok(())
    };
    let ((), tenant) = modify_if_different(session, &session.urn(Kind::Tenant, &args.name)?, change).await?;
    session.screen.note(&format!("Tenant {} {outcome} port 25.", args.name));
    output::for_scripts(session.screen, &tenant)
}
