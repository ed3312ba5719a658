//! Creates and deletes networks with their parts, and creates the default network and security group of a workspace.

mod public_ips;

use std::sync::Arc;

use rempart_api::network::{Cidr, NetworkSpec};
use rempart_api::workflow::{CreateNetwork, DEFAULT_NETWORK, Delete, KeepReason};
use rempart_api::{ErrorCode, Kind, Urn, provider_network};
use serde_json::json;

use super::provider_networks::GrantedNetwork;
use crate::core::cidr_block::CidrBlock;
use crate::core::object::{InternetAccess, Object};
use crate::core::planner::lookup::{inside, named, relative, workspace_of};
use crate::core::planner::{Plan, Planner};
use crate::core::refusal::{Refusal, RefusalClass};

/// The destination of an isolated network's only route, since a route table needs one. The block is reserved for documentation.
pub(crate) const NOWHERE: &str = "192.0.2.0/32";

/// The name of the security group that opens the ports of a web server.
const WEB_GROUP: &str = "allow-web";

/// The IPv4 block of a network whose request names none.
const ANY_BLOCK: &str = "0.0.0.0/16";

/// The layout of a new network, which has one subnet.
#[derive(Clone)]
pub(crate) struct NetworkLayout {
    pub(crate) cidr: Cidr,
    pub(crate) subnet: String,
    pub(crate) subnet_cidr: Cidr,
    pub(crate) internet: InternetAccess,
    pub(crate) sku: Option<String>,
    /// The zone of the subnet; empty for all.
    pub(crate) zone: String,
    pub(crate) provider_network: Option<String>,
}

impl NetworkLayout {
    /// Returns a layout whose blocks the server chooses, and whose subnet has the network's name.
    pub(crate) fn automatic(network: &Urn) -> NetworkLayout {
        let cidr = |ipv4: &str, ipv6: &str| Cidr { ipv4: Some(ipv4.to_owned()), ipv6: Some(ipv6.to_owned()) };
        NetworkLayout {
            cidr: cidr(ANY_BLOCK, "::/56"),
            subnet: network.name().to_owned(),
            subnet_cidr: cidr("0.0.0.0/20", "::/64"),
            internet: InternetAccess {
                destinations: vec!["0.0.0.0/0".to_owned(), "::/0".to_owned()],
                egress_only: false,
            },
            sku: None,
            zone: String::new(),
            provider_network: None,
        }
    }

    /// Returns the layout of a network that is bridged to `provider`.
    pub(crate) fn bridged(network: &Urn, provider: GrantedNetwork<'_>) -> NetworkLayout {
        NetworkLayout {
            cidr: provider.spec.cidr.clone(),
            subnet_cidr: provider.spec.cidr.clone(),
            internet: InternetAccess::default(),
            zone: provider.spec.zone.clone().unwrap_or_default(),
            provider_network: Some(provider.name.to_owned()),
            ..NetworkLayout::automatic(network)
        }
    }
}

impl Plan<CreateNetwork, NetworkSpec> for Planner<'_> {
    fn plan(&mut self, network: &Urn, request: &CreateNetwork) -> Result<(), Refusal> {
        let mut layout = match &request.provider_network {
            None => NetworkLayout::automatic(network),
            Some(_) if request.cidr.is_some() => {
                let why = message!(
                    "create-network.bridged-block",
                    "does not apply to a provider network, which has its own blocks"
                );
                return Err(Refusal::invalid_at("/cidr", why));
            }
            Some(name) => match self.state().granted_network(name, network.tenant()) {
                Some(provider) => NetworkLayout::bridged(network, provider),
                None => {
                    return Err(Refusal::invalid_at(
                        "/providerNetwork",
                        self.state().not_offered(name, network.tenant()),
                    ));
                }
            },
        };
        layout.sku.clone_from(&request.sku);
        if let Some(cidr) = &request.cidr {
            let prefix = cidr.split_once('/').and_then(|(_, prefix)| prefix.parse::<u8>().ok());
            let prefix = prefix.filter(|prefix| *prefix <= 28);
            let prefix = prefix.ok_or_else(|| {
                Refusal::invalid_at(
                    "/cidr",
                    message!(
                        "create-network.invalid-block",
                        "must be an IPv4 block of /28 or larger, such as 10.20.0.0/16"
                    ),
                )
            })?;
            layout.cidr.ipv4 = Some(cidr.clone());
            layout.subnet_cidr.ipv4 = Some(format!("0.0.0.0/{}", (prefix + 4).min(29)));
        }
        self.check_free(network)?;
        // The new routes must not lead to a gateway that was set up for something else.
        self.check_free(&network.sibling(Kind::InternetGateway, network.name()))?;
        self.complete_network(network, &layout, None).map(drop)
    }
}

impl Plan<Delete, NetworkSpec> for Planner<'_> {
    fn plan(&mut self, urn: &Urn, _request: &Delete) -> Result<(), Refusal> {
        let network = self.state().get(urn).cloned().ok_or_else(|| Refusal::not_found(urn))?;
        let state = self.state().clone();
        // The exports of early releases create networks without a record, always with all three parts.
        let unrecorded =
            Some(state.unrecorded_parts(urn)).filter(|parts| parts.len() == 3).unwrap_or_default();
        for kind in [Kind::Subnet, Kind::RouteTable] {
            // These cannot outlive their network, so any owner shows that they were created with this one.
            let is_part = |part: &&Arc<Object>| part.owner().is_some() || unrecorded.contains(&part.as_ref());
            let mut parts = state.collection(&inside(urn, kind, "")).filter(is_part);
            parts.try_for_each(|part| self.delete_unless_deleting(part))?;
        }
        self.delete_unless_deleting(&network)?;
        let Some(gateway) = self.live(&urn.sibling(Kind::InternetGateway, urn.name())) else { return Ok(()) };
        let mut others = state.collection(&urn.with_name("")).filter(|other| other.urn != *urn);
        // A default or restored network belongs to the workspace, together with its gateway.
        let is_part = gateway.is_part_of(&network, state.routes_through(urn, &gateway.urn))
            || network.owner().is_some() && gateway.owner() == network.owner()
            || unrecorded.contains(&gateway.as_ref());
        if others.any(|other| state.routes_through(&other.urn, &gateway.urn)) {
            self.keep(&gateway.urn, KeepReason::InUse);
        } else if is_part {
            self.delete(&gateway.urn)?;
        } else {
            self.keep(&gateway.urn, KeepReason::NotOwned);
        }
        Ok(())
    }
}

impl Planner<'_> {
    /// Creates the missing parts of a network, and returns its subnet. With a `workspace`, all of them belong to it.
    pub(crate) fn complete_network(
        &mut self,
        network: &Urn,
        layout: &NetworkLayout,
        workspace: Option<&Urn>,
    ) -> Result<Urn, Refusal> {
        let sku = self.sku(network, Kind::NetworkSku, "/sku", layout.sku.as_deref())?;
        let gateway = network.sibling(Kind::InternetGateway, network.name());
        let table = inside(network, Kind::RouteTable, network.name());
        let subnet = inside(network, Kind::Subnet, &layout.subnet);
        let route = |block: &str| json!({ "destinationCidrBlock": block, "targetRef": relative(&gateway) });
        let routes = match layout.internet.destinations.as_slice() {
            [] => json!({ "routes": [route(NOWHERE)] }),
            blocks => json!({ "routes": Vec::from_iter(blocks.iter().map(|block| route(block))) }),
        };
        let parts = [
            (network, json!({ "cidr": self.distinct_cidr(network, &layout.cidr), "skuRef": relative(&sku) })),
            (&gateway, json!({ "egressOnly": layout.internet.egress_only.then_some(true) })),
            (&table, routes),
            (
                &subnet,
                json!({ "cidr": layout.subnet_cidr, "routeTableRef": relative(&table), "zone": layout.zone }),
            ),
        ];
        for (urn, spec) in parts {
            if self.live(urn).is_none() {
                let owner = workspace.or((urn != network).then_some(network));
                let mut put = self.put(urn, &spec)?;
                let provider = layout.provider_network.clone().filter(|_| urn == network);
                put.extensions.extend(provider.map(|name| (provider_network::EXTENSION.to_owned(), name)));
                self.create(put, owner)?;
            }
        }
        Ok(subnet)
    }

    /// Replaces [`ANY_BLOCK`] by one that no other network of the workspace uses, so that an instance can join several of them.
    ///
    /// `apply` would choose 10.0.0.0/16 each time, and exports and configurations with addresses in that block rely on it.
    fn distinct_cidr(&self, network: &Urn, cidr: &Cidr) -> Cidr {
        let used: Vec<CidrBlock> =
            self.state().collection(&network.with_name("")).flat_map(|other| other.blocks()).collect();
        if cidr.ipv4.as_deref() != Some(ANY_BLOCK) || used.is_empty() {
            return cidr.clone();
        }
        let is_free = |text: &String| {
            CidrBlock::parse_any(text).is_ok_and(|block| !used.iter().any(|other| other.overlaps(&block)))
        };
        let free = (0..=255).map(|second| format!("10.{second}.0.0/16")).find(is_free);
        Cidr { ipv4: free.or_else(|| cidr.ipv4.clone()), ..cidr.clone() }
    }

    /// Returns the first subnet of `network` that serves `zone`.
    pub(crate) fn subnet_in(&self, network: &Urn, zone: &str) -> Option<Urn> {
        let mut subnets = self.state().collection(&inside(network, Kind::Subnet, ""));
        let found =
            subnets.find(|subnet| !subnet.is_deleting() && subnet.spec.zone().is_none_or(|own| own == zone));
        found.map(|subnet| subnet.urn.clone())
    }

    /// Returns a subnet for an instance in the named network, or in the default one, which is created if necessary.
    pub(crate) fn subnet_for(
        &mut self,
        instance: &Urn,
        name: Option<&str>,
        zone: &str,
    ) -> Result<Urn, Refusal> {
        let network = named(instance, Kind::Network, "/network/name", name.unwrap_or(DEFAULT_NETWORK))?;
        if let Some(subnet) = self.subnet_in(&network, zone) {
            return Ok(subnet);
        }
        let workspace = workspace_of(instance);
        // A network that a user created gets no subnet from here.
        let is_ours =
            self.live(&network).is_none_or(|existing| existing.owner().as_ref() == Some(&workspace));
        if network.name() == DEFAULT_NETWORK && is_ours {
            return self.complete_network(&network, &NetworkLayout::automatic(&network), Some(&workspace));
        }
        self.existing(&network)?;
        let why = message!(
            "attach-nic.no-subnet",
            "{network} has no subnet for zone {zone}; add one, or choose another network"
        );
        let subnets = inside(&network, Kind::Subnet, network.name());
        Err(Refusal::new(RefusalClass::NotFound, why).with_code(ErrorCode::NotFound, [subnets]))
    }

    /// Returns the named security groups, or `default` if there are none. That one is created if necessary.
    pub(crate) fn security_groups(&mut self, instance: &Urn, names: &[String]) -> Result<Vec<Urn>, Refusal> {
        if names.len() > 16 {
            return Err(Refusal::invalid_at(
                "/network/securityGroups",
                message!("attach-nic.too-many-groups", "must have at most 16 items; got {}", names.len()),
            ));
        }
        let default = [DEFAULT_NETWORK.to_owned()];
        let mut groups = Vec::new();
        for (position, name) in if names.is_empty() { &default } else { names }.iter().enumerate() {
            let group =
                named(instance, Kind::SecurityGroup, &format!("/network/securityGroups/{position}"), name)?;
            if name == DEFAULT_NETWORK && self.live(&group).is_none() {
                self.create_default_group(&group)?;
            }
            self.existing(&group)?;
            if !groups.contains(&group) {
                groups.push(group);
            }
        }
        Ok(groups)
    }

    /// Returns the group that allows inbound HTTP and HTTPS, and creates it if necessary.
    pub(crate) fn web_group(&mut self, instance: &Urn) -> Result<Urn, Refusal> {
        let group = instance.sibling(Kind::SecurityGroup, WEB_GROUP);
        let rules = [80, 443]
            .map(|port| json!({ "direction": "ingress", "protocol": "tcp", "ports": { "from": port } }));
        let put = self.put(&group, &json!({ "rules": rules }))?;
        match self.live(&group) {
            None => self.create(put, Some(&workspace_of(&group)))?,
            // The tenant may have changed the group on purpose, so it is never overwritten.
            Some(existing) if existing.spec != put.spec => {
                self.warn(message!(
                    "workflow.web-group-changed",
                    "{group} has been changed; check that it allows exactly the ports that you expect"
                ));
            }
            Some(_) => {}
        }
        Ok(group)
    }

    /// Creates the group that allows inbound SSH, ping and traffic from its members, and all outbound traffic.
    pub(crate) fn create_default_group(&mut self, group: &Urn) -> Result<(), Refusal> {
        let spec = json!({ "rules": [
            { "direction": "ingress", "protocol": "tcp", "ports": { "from": 22 } },
            { "direction": "ingress", "protocol": "icmp" },
            { "direction": "ingress", "sourceRef": [relative(group)] },
            { "direction": "egress" },
        ] });
        self.create(self.put(group, &spec)?, Some(&workspace_of(group)))
    }
}
