//! The subnet and the security groups of an imported NIC.
//!
//! An import creates its NICs before their instance, so no workflow can choose these for it. It creates the same default network
//! and default security group as a launch.

use rempart_api::workflow::{DEFAULT_NETWORK, NETWORK_OWNER_ANNOTATION};
use rempart_api::{Kind, Reference, ResourceView, Urn};
use serde_json::{Value, json};

use crate::plumbing::catalogue::find_sku;
use crate::plumbing::failure::{Exit, Failure, Result};
use crate::plumbing::kinds::full_name;
use crate::plumbing::session::Session;

/// Returns the spec of a NIC in `network`. Creates the default network and the default security group if necessary.
pub(super) async fn nic_spec(
    session: &Session<'_>,
    network: &Urn,
    zone: &str,
    groups: &[String],
) -> Result<Value> {
    let subnet = match find_subnet(session, network, zone).await? {
        Some(subnet) => subnet,
        None => complete_default_network(session, network).await?,
    };
    let mut groups = Vec::from_iter(groups.iter().map(|name| network.sibling(Kind::SecurityGroup, name)));
    if groups.is_empty() {
        let group = network.sibling(Kind::SecurityGroup, DEFAULT_NETWORK);
        let rules = json!([
            { "direction": "ingress", "protocol": "tcp", "ports": { "from": 22 } },
            { "direction": "ingress", "protocol": "icmp" },
            { "direction": "ingress", "sourceRef": ["security-groups/default"] },
            { "direction": "egress" },
        ]);
        create_for_workspace(session, &group, &json!({ "rules": rules })).await?;
        groups.push(group);
    }
    let groups = Vec::from_iter(groups.iter().map(Reference::to_urn));
    Ok(json!({ "subnetRef": Reference::to_urn(&subnet), "securityGroupRefs": groups }))
}

/// Returns a subnet that serves `zone`; `None` if the default network must be completed first.
pub(super) async fn find_subnet(session: &Session<'_>, network: &Urn, zone: &str) -> Result<Option<Urn>> {
    let name = network.name();
    let existing = if name == DEFAULT_NETWORK {
        session.find(network).await?
    } else {
        Some(session.get(network).await?)
    };
    let Some(existing) = existing else { return Ok(None) };
    let serves_zone = |subnet: &ResourceView| {
        subnet.metadata.deleted_at.is_none()
            && ["", zone].contains(&subnet.spec["zone"].as_str().unwrap_or_default())
    };
    let subnets = within(network, Kind::Subnet).with_name("");
    let owner = existing.annotations.as_ref().and_then(|all| all.get(NETWORK_OWNER_ANNOTATION));
    match session.list_at(&subnets).await?.into_iter().find(serves_zone) {
        Some(subnet) => Ok(Some(subnets.with_name(&subnet.metadata.name))),
        None if name == DEFAULT_NETWORK && owner.is_some_and(|owner| owner == network.workspace()) => {
            Ok(None)
        }
        None => Err(Failure::new(Exit::NotFound, format!("network {name:?} has no subnet for zone {zone}"))
            .next(format!("To list its subnets: rempart list subnets --network {name}"))),
    }
}

/// Returns the body of a resource that is deleted with the instance or workspace `owner`.
pub(super) fn owned_by(owner: &str, spec: &Value) -> Value {
    json!({ "annotations": { NETWORK_OWNER_ANNOTATION: owner }, "spec": spec })
}

/// Creates the missing parts of the default network, and returns its subnet.
async fn complete_default_network(session: &Session<'_>, network: &Urn) -> Result<Urn> {
    let sku = format!("skus/{}", find_sku(session, Kind::NetworkSku, None).await?);
    let route =
        |block: &str| json!({ "destinationCidrBlock": block, "targetRef": "internet-gateways/default" });
    let subnet_cidr = json!({ "ipv4": "0.0.0.0/20", "ipv6": "::/64" });
    let subnet = within(network, Kind::Subnet);
    let parts = [
        (
            network.clone(),
            json!({ "cidr": { "ipv4": "0.0.0.0/16", "ipv6": "::/56" }, "skuRef": { "resource": sku } }),
        ),
        (network.sibling(Kind::InternetGateway, DEFAULT_NETWORK), json!({})),
        (within(network, Kind::RouteTable), json!({ "routes": [route("0.0.0.0/0"), route("::/0")] })),
        (subnet.clone(), json!({ "cidr": subnet_cidr, "routeTableRef": "route-tables/default", "zone": "" })),
    ];
    for (urn, spec) in &parts {
        create_for_workspace(session, urn, spec).await?;
    }
    Ok(subnet)
}

/// Returns the subnet or route table that has the name of its network.
fn within(network: &Urn, kind: Kind) -> Urn {
    Urn::in_network(kind, network.tenant(), network.workspace(), network.name(), network.name())
}

/// Creates a resource that belongs to its workspace, unless it exists.
async fn create_for_workspace(session: &Session<'_>, urn: &Urn, spec: &Value) -> Result<()> {
    // The caller may lack the permission to write a resource that exists.
    let existing = match session.find(urn).await? {
        None => session.create_or_find(urn, &owned_by(urn.workspace(), spec)).await?,
        found => found,
    };
    match existing {
        None => session.screen.note(&format!("Created {}.", full_name(urn))),
        Some(view) if view.metadata.deleted_at.is_some() => {
            return Err(Failure::new(Exit::Refused, format!("{} is being deleted", full_name(urn)))
                .next("Wait until it is deleted, and repeat the command"));
        }
        Some(_) => {}
    }
    Ok(())
}
