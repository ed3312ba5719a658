//! `rempart create KIND NAME`: creates a single resource without a file. Existing resources are never changed.

use clap::Subcommand;
use rempart_api::network::IpVersion;
use rempart_api::workflow::{CreateNetwork, Workflow};
use rempart_api::{Kind, Urn};
use serde_json::{Value, json};

use crate::plumbing::argument::{self, Parsed};
use crate::plumbing::catalogue::{find_image, storage_sku};
use crate::plumbing::failure::{Failure, Result};
use crate::plumbing::kinds::full_name;
use crate::plumbing::output;
use crate::plumbing::session::Session;
use crate::plumbing::wait::{self, Goal, WaitOptions};
use crate::plumbing::workflow::{self, DryRunOption, name_beside};

/// Subcommands of `create`.
#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Create a workspace
    #[command(visible_alias = "ws", after_help = "Example: rempart create workspace demo")]
    Workspace(NewWorkspace),
    /// Create a volume, blank or from an image
    #[command(visible_alias = "vol", after_help = "Example: rempart create volume data --size-gb 20")]
    Volume(NewVolume),
    /// Create a network with a subnet for all zones and an internet gateway
    #[command(
        visible_alias = "net",
        after_help = "Example: rempart create network back --cidr 10.20.0.0/16; rempart run db-1 --image debian --network back"
    )]
    Network(NewNetwork),
    /// Create a public IP address
    #[command(visible_alias = "ip", after_help = "Example: rempart create public-ip web")]
    PublicIp(NewPublicIp),
    /// Create a security group
    #[command(
        visible_alias = "sg",
        after_help = "Example: rempart create security-group web --allow tcp:80 --allow tcp:443 --allow \
            tcp:22@192.0.2.0/24\n\nAll outbound traffic is allowed. To change the rules later: rempart security-group add-rule NAME RULE"
    )]
    SecurityGroup(NewSecurityGroup),
    /// Create a tenant (operators only)
    #[command(after_help = "Example: rempart create tenant acme --owner alice")]
    Tenant(NewTenant),
    /// See rempart run
    #[command(hide = true, visible_alias = "vm")]
    Instance {
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        _rest: Vec<String>,
    },
    /// See rempart image upload
    #[command(hide = true)]
    Image {
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        _rest: Vec<String>,
    },
}

/// Arguments of `create workspace`.
#[derive(Debug, clap::Args)]
pub(crate) struct NewWorkspace {
    /// Name of the workspace
    #[arg(value_parser = argument::target)]
    name: String,
}

/// Arguments of `create volume`.
#[derive(Debug, clap::Args)]
pub(crate) struct NewVolume {
    /// Name of the volume
    #[arg(value_parser = argument::target)]
    name: String,
    /// Size, 1 to 1000000
    #[arg(long, value_name = "GB", value_parser = argument::gigabytes)]
    size_gb: u32,
    /// Storage SKU, if not the default; see rempart list storage-skus
    #[arg(long)]
    sku: Option<String>,
    /// Image to initialise the volume from
    #[arg(long, value_parser = argument::target)]
    image: Option<String>,
}

/// Arguments of `create network`.
#[derive(Debug, clap::Args)]
pub(crate) struct NewNetwork {
    /// Name of the network, and of its subnet, route table and gateway
    #[arg(value_parser = argument::target)]
    name: String,
    /// IPv4 address range (default: chosen by the server)
    #[arg(long, value_name = "CIDR", value_parser = block)]
    cidr: Option<String>,
    /// Bridge the network to this VLAN or bridge of the site, which an operator has offered to the tenant
    #[arg(long, value_name = "NAME", value_parser = argument::name, conflicts_with = "cidr")]
    provider_network: Option<String>,
    /// Network SKU (bandwidth), if not the default; see rempart list network-skus
    #[arg(long)]
    sku: Option<String>,
    #[command(flatten)]
    dry_run: DryRunOption,
}

/// Arguments of `create public-ip`.
#[derive(Debug, clap::Args)]
pub(crate) struct NewPublicIp {
    /// Name of the public IP
    #[arg(value_parser = argument::target)]
    name: String,
    /// Allocate IPv6 instead of IPv4
    #[arg(long)]
    ipv6: bool,
    /// Request this address instead of any free one
    #[arg(long, conflicts_with = "ipv6")]
    address: Option<std::net::IpAddr>,
}

/// Arguments of `create security-group`.
#[derive(Debug, clap::Args)]
pub(crate) struct NewSecurityGroup {
    /// Name of the security group
    #[arg(value_parser = argument::target)]
    name: String,
    /// Inbound rule: PROTOCOL[:PORTS][@PEERS], as for rempart security-group add-rule; may be repeated
    #[arg(long = "allow", value_name = "RULE", value_parser = crate::commands::security_group::inbound_rule)]
    allow: Vec<Value>,
}

/// Arguments of `create tenant`.
#[derive(Debug, clap::Args)]
pub(crate) struct NewTenant {
    /// Name of the tenant
    #[arg(value_parser = argument::target)]
    name: String,
    /// Subject (the token's sub claim) with full permissions in the tenant; may be repeated
    #[arg(long = "owner", value_name = "SUBJECT", required = true)]
    owners: Vec<String>,
}

/// Parses an IPv4 CIDR block that is large enough for a subnet.
fn block(text: &str) -> Parsed<String> {
    let is_valid = text.split_once('/').is_some_and(|(address, prefix)| {
        address.parse::<std::net::Ipv4Addr>().is_ok() && prefix.parse::<u8>().is_ok_and(|prefix| prefix <= 28)
    });
    if !is_valid {
        return Err(
            "must be an IPv4 CIDR block with a prefix length up to 28, such as 10.20.0.0/16".to_owned()
        );
    }
    Ok(text.to_owned())
}

impl Command {
    /// Rejects the kinds that are created by another command.
    pub(crate) fn check(&self) -> Result<()> {
        let (plural, command) = match self {
            Command::Instance { .. } => ("instances", "rempart run NAME --image IMAGE"),
            Command::Image { .. } => ("images", "rempart image upload FILE --name NAME"),
            _ => return Ok(()),
        };
        Err(Failure::usage(format!("{plural} are created with another command"))
            .next(format!("Use: {command}")))
    }
}

pub(crate) async fn run(session: &Session<'_>, command: &Command) -> Result<()> {
    let (kind, name, spec) = match command {
        Command::Workspace(NewWorkspace { name }) => (Kind::Workspace, name, json!({})),
        Command::Volume(NewVolume { name, size_gb, sku, image }) => {
            let sku = storage_sku(session, sku.as_deref()).await?;
            let mut spec = json!({ "sizeGB": size_gb, "skuRef": { "resource": format!("skus/{sku}") } });
            if let Some(image) = image {
                let (image, _) = find_image(session, image).await?;
                spec["sourceImageRef"] = json!({ "resource": image.path() });
            }
            (Kind::BlockStorage, name, spec)
        }
        Command::Network(new) => return network(session, new).await,
        Command::PublicIp(NewPublicIp { name, ipv6, address }) => {
            let version = if *ipv6 || address.is_some_and(|address| address.is_ipv6()) {
                IpVersion::V6
            } else {
                IpVersion::V4
            };
            let mut spec = json!({ "version": version });
            if let Some(address) = address {
                spec["address"] = json!(address);
            }
            (Kind::PublicIp, name, spec)
        }
        Command::SecurityGroup(NewSecurityGroup { name, allow }) => {
            let rules: Vec<_> = allow.iter().cloned().chain([json!({ "direction": "egress" })]).collect();
            (Kind::SecurityGroup, name, json!({ "rules": rules }))
        }
        Command::Tenant(NewTenant { name, owners }) => {
            super::user::warn_of_bare_names(session, name, owners).await;
            (Kind::Tenant, name, json!({ "owners": owners }))
        }
        Command::Instance { .. } | Command::Image { .. } => return command.check(),
    };
    let urn = session.urn(kind, name)?;
    session.create(&urn, &json!({ "spec": spec })).await?;
    wait_and_print(session, &urn).await
}

/// Waits until a new resource is active, and prints it.
async fn wait_and_print(session: &Session<'_>, urn: &Urn) -> Result<()> {
    let wait_options = WaitOptions { no_wait: false, timeout: Some(60) };
    let view = wait::until(session, urn, Goal::Active, wait_options).await?;
    session.screen.note(&format!("Created {}.", full_name(urn)));
    view.map_or(Ok(()), |view| output::one(session.screen, urn.kind(), &view))
}

async fn network(session: &Session<'_>, new: &NewNetwork) -> Result<()> {
    let network = session.urn(Kind::Network, &new.name)?;
    let request = CreateNetwork {
        cidr: new.cidr.clone(),
        provider_network: new.provider_network.clone(),
        sku: new
            .sku
            .as_deref()
            .map(|sku| name_beside(session, &network, Kind::NetworkSku, sku))
            .transpose()?,
    };
    let request = Workflow::CreateNetwork(request);
    if new.dry_run.dry_run {
        return workflow::print_plan(session, &workflow::plan(session, &network, &request).await?);
    }
    workflow::execute(session, &network, &request).await?;
    wait_and_print(session, &network).await?;
    session.screen.note(&format!("To use it: rempart run NAME --image IMAGE --network {}", network.name()));
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn block_must_be_ipv4_and_at_least_a_28() {
        assert_eq!(block("10.0.0.0/28"), Ok("10.0.0.0/28".to_owned()));
        for bad in ["10.0.0.0", "10.0.0/8", "10.0.0.0/29", "fd00::/48"] {
            assert!(block(bad).is_err(), "{bad}");
        }
    }
}
