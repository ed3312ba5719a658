//! Legacy `create-network`, and the NIC and default network of a new instance. An annotation marks the owner of each part.

use rempart_api::workflow::{CreateNetwork, DEFAULT_NETWORK, Mode, NETWORK_OWNER_ANNOTATION, NetworkOptions};
use rempart_api::{Kind, ResourceView, Urn};
use serde_json::{Value, json};

use super::{LegacyRunner, local_reference};
use crate::commands::launch::find_sku;
use crate::plumbing::failure::{Exit, Failure, Result};
use crate::plumbing::session::{Session, full_name};

/// Returns the spec of a NIC in a network. Creates the default network and the default security group if necessary.
pub(crate) async fn prepare_nic(
    session: &Session<'_>,
    instance: &Urn,
    zone: &str,
    options: &NetworkOptions,
) -> Result<Value> {
    let mut runner = LegacyRunner::new(session, Mode::Run);
    let spec = runner.nic_spec(instance, zone, options).await;
    runner.created.iter().for_each(|urn| session.screen.note(&format!("Created {}.", full_name(urn))));
    Ok(super::without_empty_fields(&json!({ "spec": spec? }))["spec"].take())
}

/// Returns a subnet that serves `zone`; `None` if the default network must be completed first.
pub(crate) async fn find_subnet(session: &Session<'_>, network: &Urn, zone: &str) -> Result<Option<Urn>> {
    let (name, workspace) = (network.name(), network.workspace());
    let subnets = Urn::in_network(Kind::Subnet, network.tenant(), workspace, name, "");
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
    match session.list_at(&subnets).await?.into_iter().find(serves_zone) {
        Some(subnet) => Ok(Some(subnets.with_name(&subnet.metadata.name))),
        None if name == DEFAULT_NETWORK && owner(&existing) == Some(workspace) => Ok(None),
        None => Err(Failure::new(Exit::NotFound, format!("network {name:?} has no subnet for zone {zone}"))
            .next(format!("To list its subnets: rempart list subnets --network {name}"))),
    }
}

fn without_network(instance: &Urn, failure: &Failure) -> String {
    format!("{} is created without a network: {}", full_name(instance), failure.text)
}

/// Returns the name of the instance or workspace that a resource was created for.
pub(super) fn owner(view: &ResourceView) -> Option<&str> {
    view.annotations.as_ref()?.get(NETWORK_OWNER_ANNOTATION).map(String::as_str)
}

/// Returns the body of a part.
pub(crate) fn owned_by(owner: &str, spec: Value) -> Value {
    json!({ "annotations": { NETWORK_OWNER_ANNOTATION: owner }, "spec": spec })
}

/// Returns the URN and body of an instance's own public IP.
pub(super) fn public_ip(instance: &Urn) -> (Urn, Value) {
    (
        instance.sibling(Kind::PublicIp, instance.name()),
        owned_by(instance.name(), json!({ "version": "IPv4" })),
    )
}

/// Returns whether the options ask for a NIC.
pub(super) fn is_explicit(options: &NetworkOptions) -> bool {
    options.name.is_some()
        || options.public_ip
        || !options.security_groups.is_empty()
        || !options.addresses.is_empty()
}

/// Returns a network and its parts in creation order. The subnet takes a sixteenth of `cidr`, but at least a /29.
fn parts(network: &Urn, sku: &str, cidr: Option<&str>) -> [(Urn, Value); 4] {
    let name = network.name();
    let child = |kind| Urn::in_network(kind, network.tenant(), network.workspace(), name, name);
    let route = |block: &str| json!({ "destinationCidrBlock": block, "targetRef": format!("internet-gateways/{name}") });
    let cidr = cidr.unwrap_or("0.0.0.0/16");
    let prefix: u8 = cidr.rsplit('/').next().and_then(|prefix| prefix.parse().ok()).unwrap_or(16);
    let inner = json!({ "ipv4": format!("0.0.0.0/{}", prefix.min(25) + 4), "ipv6": "::/64" });
    let sku = local_reference(Kind::NetworkSku, sku);
    [
        (network.clone(), json!({ "cidr": { "ipv4": cidr, "ipv6": "::/56" }, "skuRef": sku })),
        (network.sibling(Kind::InternetGateway, name), json!({})),
        (child(Kind::RouteTable), json!({ "routes": [route("0.0.0.0/0"), route("::/0")] })),
        (
            child(Kind::Subnet),
            json!({ "cidr": inner, "routeTableRef": format!("route-tables/{name}"), "zone": "" }),
        ),
    ]
}

impl LegacyRunner<'_> {
    pub(super) async fn create_network(&mut self, network: &Urn, create: &CreateNetwork) -> Result<()> {
        if create.provider_network.is_some() {
            return Err(Failure::new(Exit::Refused, "this installation has no provider networks")
                .next("Ask its operator to upgrade it"));
        }
        let sku = find_sku(self.session, Kind::NetworkSku, create.sku.as_deref()).await?;
        for (urn, spec) in parts(network, &sku, create.cidr.as_deref()) {
            self.session.create(&urn, &json!({ "spec": spec })).await?;
            self.record_created(&urn);
        }
        Ok(())
    }

    /// Creates the NIC of an instance. If no option asks for one and none is left from an earlier instance, a refusal is only a warning.
    pub(super) async fn connect(
        &mut self,
        instance: &Urn,
        zone: &str,
        options: &NetworkOptions,
    ) -> Result<Option<Urn>> {
        if options.none {
            return Ok(None);
        }
        let own_nic = instance.sibling(Kind::Nic, instance.name());
        let is_optional = !is_explicit(options) && self.session.get(&own_nic).await.is_err();
        match self.create_nic(instance, zone, options).await {
            Err(failure) if !failure.is_transient() && is_optional => {
                self.plan.warnings.push(without_network(instance, &failure));
                Ok(None)
            }
            nic => nic.map(Some),
        }
    }

    async fn create_nic(&mut self, instance: &Urn, zone: &str, options: &NetworkOptions) -> Result<Urn> {
        let (nic, spec) =
            (instance.sibling(Kind::Nic, instance.name()), self.nic_spec(instance, zone, options).await?);
        self.ensure(&nic, &owned_by(instance.name(), spec)).await?;
        Ok(nic)
    }

    async fn nic_spec(&mut self, instance: &Urn, zone: &str, options: &NetworkOptions) -> Result<Value> {
        let reference = |urn: &Urn| json!({ "resource": urn.to_string() });
        let network = instance.sibling(Kind::Network, options.name.as_deref().unwrap_or(DEFAULT_NETWORK));
        let subnet = self.subnet(&network, zone).await?;
        let mut groups = Vec::new();
        for name in &options.security_groups {
            let group = instance.sibling(Kind::SecurityGroup, name);
            self.session.get(&group).await?;
            groups.push(reference(&group));
        }
        if groups.is_empty() {
            let group = instance.sibling(Kind::SecurityGroup, DEFAULT_NETWORK);
            let rules = json!([
                { "direction": "ingress", "protocol": "tcp", "ports": { "from": 22 } },
                { "direction": "ingress", "protocol": "icmp" },
                { "direction": "ingress", "sourceRef": ["security-groups/default"] },
                { "direction": "egress" },
            ]);
            self.create_or_find(&group, &owned_by(instance.workspace(), json!({ "rules": rules }))).await?;
            groups.push(reference(&group));
        }
        let mut addresses = Vec::new();
        if options.public_ip {
            let (address, body) = public_ip(instance);
            self.ensure(&address, &body).await?;
            addresses.push(reference(&address));
        }
        Ok(
            json!({ "subnetRef": reference(&subnet), "addresses": options.addresses, "securityGroupRefs": groups, "publicIpRefs": addresses }),
        )
    }

    /// Returns a subnet that serves `zone`. Completes the default network, unless a user created it.
    async fn subnet(&mut self, network: &Urn, zone: &str) -> Result<Urn> {
        let (session, workspace) = (self.session, network.workspace());
        if let Some(subnet) = find_subnet(session, network, zone).await? {
            return Ok(subnet);
        }
        for (urn, spec) in parts(network, &find_sku(session, Kind::NetworkSku, None).await?, None) {
            self.create_or_find(&urn, &owned_by(workspace, spec)).await?;
        }
        Ok(Urn::in_network(Kind::Subnet, network.tenant(), workspace, DEFAULT_NETWORK, DEFAULT_NETWORK))
    }
}
