//! Rules for bridged networks and their contents. The site does the routing, so they have one subnet, and no routes or services.

use std::collections::BTreeSet;

use rempart_api::network::{NetworkSpec, NicSpec, SubnetSpec};
use rempart_api::provider_network::EXTENSION;
use rempart_api::{Kind, Urn};

use super::{GrantedNetwork, blocks};
use crate::core::cidr_block::{CidrBlock, VERSIONS, block_of};
use crate::core::command::PutCommand;
use crate::core::message::Message;
use crate::core::object::{Detail, Object};
use crate::core::refusal::{Faults as _, FieldError, Refusal, list_names};
use crate::core::spec::{IMMUTABLE, Spec, has_custom_routes};
use crate::core::state::State;
use crate::core::tx::Tx;
use crate::core::version::ClusterVersion;
use crate::network::desired::network_of;
use crate::network::routes::routes_of;
use crate::network::rules::{check_cidr, pointer_of};
use crate::network::workflows::NOWHERE;

impl State {
    /// Returns whether resources of this kind accept [`EXTENSION`].
    pub(crate) fn can_be_bridged(&self, kind: Kind) -> bool {
        kind == Kind::Network && self.core.version >= ClusterVersion::WITH_PROVIDER_NETWORKS
    }

    /// Explains that `tenant` has no provider network of this name, without revealing whether another tenant has.
    pub(crate) fn not_offered(&self, name: &str, tenant: &str) -> Message {
        let truncated: String = name.chars().take(64).collect();
        let mut offered = self.provider_offers(tenant).map(|offer| offer.name).peekable();
        match offered.peek() {
            None => message!(
                "provider.none-offered",
                "provider network {truncated:?} is not offered to this tenant, and neither is any other; ask your operator for a grant"
            ),
            Some(_) => message!(
                "provider.not-offered",
                "provider network {truncated:?} is not offered to this tenant; choose one of these: {}",
                list_names(offered)
            ),
        }
    }

    /// Returns the provider networks that the NICs of an instance are on.
    pub(crate) fn provider_networks_of(&self, instance: &Object) -> BTreeSet<String> {
        // Most installations have none, and placement asks for every instance.
        if self.lookups.networks_by_provider.is_empty() {
            return BTreeSet::new();
        }
        let names = self.linked(instance, Kind::Nic).filter_map(|nic| match &nic.detail {
            Detail::Nic(nic) => nic.provider_network.clone(),
            _ => None,
        });
        names.collect()
    }
}

impl Tx {
    /// Validates the PUT of a bridged network, whose blocks follow other rules than those of a tenant's own. Returns false, and checks
    /// nothing, for any other PUT.
    pub(crate) fn check_bridged_network(
        &self,
        put: &PutCommand,
        old: Option<&Object>,
        faults: &mut Vec<FieldError>,
    ) -> bool {
        let Spec::Network(spec) = &put.spec else { return false };
        let requested = put
            .extensions
            .get(EXTENSION)
            .map(String::as_str)
            .filter(|_| self.state.can_be_bridged(Kind::Network));
        let name = old.map_or(requested, Object::provider_network);
        if requested.is_some() && requested != name {
            faults.push(FieldError::extension(EXTENSION, IMMUTABLE));
        }
        let Some(name) = name else { return false };
        match self.state.granted_network(name, put.urn.tenant()) {
            Some(provider) => check_blocks(provider, spec, faults),
            None => {
                faults.push(FieldError::extension(EXTENSION, self.state.not_offered(name, put.urn.tenant())))
            }
        }
        true
    }

    /// Keeps a network bridged if its update omits the extension.
    pub(crate) fn keep_provider_network(&self, network: &mut Object) {
        if let Some(name) = self.state.get(&network.urn).and_then(|old| old.provider_network()) {
            let mut extensions = (*network.extensions).clone();
            extensions.insert(EXTENSION.to_owned(), name.to_owned());
            network.extensions = extensions.into();
        }
    }

    /// Checks that a subnet of a bridged network covers all of it, and is in the zone of its provider network.
    pub(crate) fn check_bridged_subnet(&self, network: &Object, subnet: &SubnetSpec) -> Result<(), Refusal> {
        let Some(provider) = self.state.bridged_to(&network.urn) else { return Ok(()) };
        let (mut faults, own) = (Vec::new(), network.blocks());
        if !VERSIONS.into_iter().filter_map(|version| block_of(&subnet.cidr, version)).eq(own.iter().copied())
        {
            faults.add("/spec/cidr", must_have_blocks(provider, own.into_iter()));
        }
        if let Some(zone) = provider.spec.zone.as_ref().filter(|zone| **zone != subnet.zone) {
            let why = message!(
                "provider.zone-required",
                "must be {zone:?}, the zone of provider network {}",
                provider.name
            );
            faults.add("/spec/zone", why);
        }
        faults.into_result()
    }

    /// Refuses the routes of a bridged network. A route table cannot be empty, so it has the route that leads nowhere.
    pub(crate) fn check_bridged_routes(&self, table: &Object) -> Result<(), Refusal> {
        let Some(provider) = table.urn.parent().and_then(|network| self.state.bridged_to(&network)) else {
            return Ok(());
        };
        let is_placeholder = !has_custom_routes(table)
            && routes_of(table).iter().all(|route| route.destination_cidr_block == NOWHERE);
        if is_placeholder {
            return Ok(());
        }
        let why = message!(
            "provider.no-routes",
            "the site routes the traffic of provider network {}, so the only route can be {NOWHERE} to an internet gateway; add \
             other routes in the guests, or on the site's routers",
            provider.name
        );
        Err(Refusal::invalid_at("/spec/routes", why))
    }

    /// Refuses public IPs on a NIC of a provider network.
    pub(crate) fn check_bridged_nic(&self, nic: &Object, spec: &NicSpec) -> Result<(), Refusal> {
        match (&nic.detail, spec.public_ip_refs.as_deref()) {
            (Detail::Nic(detail), Some([_, ..])) => {
                refuse_on(detail.provider_network.as_deref(), Kind::PublicIp, "/spec/publicIpRefs")
            }
            _ => Ok(()),
        }
    }

    /// Refuses a load balancer, a NAT gateway or a model endpoint in a bridged network.
    pub(crate) fn check_not_bridged(&self, service: &Object) -> Result<(), Refusal> {
        service.spec.links().into_iter().try_for_each(|link| {
            let target = self.state.target(service, &link).ok();
            let network = match (link.kind, target) {
                (Kind::Subnet, Some(subnet)) => subnet.parent(),
                (Kind::Nic, Some(nic)) => self.state.get(&nic).and_then(|nic| network_of(nic)),
                _ => None,
            };
            let name = network.and_then(|network: Urn| self.state.get(&network)?.provider_network());
            refuse_on(name, service.urn.kind(), &link.pointer)
        })
    }
}

fn refuse_on(provider_network: Option<&str>, kind: Kind, pointer: &str) -> Result<(), Refusal> {
    let Some(name) = provider_network else { return Ok(()) };
    let why = match kind {
        Kind::PublicIp => message!(
            "provider.no-public-ips",
            "a NIC in provider network {name} cannot have a public IP; attach another NIC, in a network that is not bridged"
        ),
        _ => message!(
            "provider.instances-only",
            "only instances can be in provider network {name}; choose a network that is not bridged"
        ),
    };
    Err(Refusal::conflict_at(pointer.to_owned(), why))
}

/// Checks that a network has the blocks of its provider network. It may leave out one IP version.
fn check_blocks(provider: GrantedNetwork<'_>, spec: &NetworkSpec, faults: &mut Vec<FieldError>) {
    check_cidr(faults, "/spec/cidr", &spec.cidr);
    for block in VERSIONS.into_iter().filter_map(|version| block_of(&spec.cidr, version)) {
        if block_of(&provider.spec.cidr, block.version) != Some(block) {
            faults.add(
                pointer_of("/spec/cidr", block.version),
                must_have_blocks(provider, blocks(provider.spec)),
            );
        }
    }
    if spec.additional_cidrs.iter().flatten().next().is_some() {
        faults.add(
            "/spec/additionalCidrs",
            message!("field.unsupported", "is not supported on this resource; remove it"),
        );
    }
}

fn must_have_blocks(provider: GrantedNetwork<'_>, blocks: impl Iterator<Item = CidrBlock>) -> Message {
    let blocks = Vec::from_iter(blocks.map(|block| block.to_string())).join(", ");
    message!("provider.blocks-required", "must match provider network {}: {blocks}", provider.name)
}
