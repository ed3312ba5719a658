//! Rules for the operator's provider networks.

use std::collections::BTreeSet;
use std::net::IpAddr;

use rempart_api::provider_network::{ProviderNetworkGrant, ProviderNetworkSpec, is_interface_name};
use rempart_api::{Kind, Urn};

use super::ranges::AddressRange;
use super::{GrantedNetwork, blocks};
use crate::core::cidr_block::{CidrBlock, number_of, parse_address};
use crate::core::explanation::Explanation;
use crate::core::message::Message;
use crate::core::object::{Detail, Object};
use crate::core::refusal::{Faults as _, FieldError, Refusal, list_names};
use crate::core::spec::{
    Admission, Admitted, SpecRules, StatusFields, check_count, check_range, check_zone, without,
};
use crate::core::state::State;
use crate::core::tx::{ObjectChange, Tx};
use crate::network::address_pools::is_host_range;
use crate::network::desired::collection_in;
use crate::network::rules::{LINK_LOCAL, check_cidr, pointer_of};

const MAX_HOST_INTERFACES: usize = 1000;
const MAX_GRANTS: usize = 256;
const MAX_RANGES: usize = 256;

impl SpecRules for ProviderNetworkSpec {
    without!(usage, meters);

    fn check(&self, state: &State, faults: &mut Vec<FieldError>) {
        check_interfaces(self, faults);
        self.vlan.iter().for_each(|vlan| check_range(faults, "/spec/vlan", (*vlan).into(), 1, 4094));
        self.mtu.iter().for_each(|mtu| check_range(faults, "/spec/mtu", (*mtu).into(), 1280, 9216));
        self.zone.iter().for_each(|zone| check_zone(state, faults, "/spec/zone", zone));
        let earlier_faults = faults.len();
        check_cidr(faults, "/spec/cidr", &self.cidr);
        for block in blocks(self) {
            let is_reserved = LINK_LOCAL.iter().any(|reserved| reserved.overlaps(&block));
            if is_reserved || !is_host_range(block) || block.last() - block.first < 3 {
                let why = message!(
                    "provider.unusable-block",
                    "{block} cannot be the block of a network; use a unicast block of at least four addresses that is not link-local"
                );
                faults.add(pointer_of("/spec/cidr", block.version), why);
            }
        }
        // Without valid blocks, every address would be reported as being outside them.
        if faults.len() == earlier_faults {
            check_addresses(faults, "/spec/gateways", self.gateways.as_deref(), 8, |gateway| {
                let is_link_local = matches!(gateway, IpAddr::V6(own) if own.is_unicast_link_local());
                let is_on_link = blocks(self).any(|block| {
                    block.contains_address(gateway) || is_link_local && block.version == number_of(gateway).0
                });
                (!is_on_link).then(|| outside_blocks(&gateway.to_string()))
            });
            check_addresses(faults, "/spec/resolvers", self.resolvers.as_deref(), 3, |_| None);
            check_grants(self, faults);
        }
    }

    fn zone(&self) -> Option<&str> {
        self.zone.as_deref()
    }

    fn admit(&self, tx: &mut Tx, object: Object, put: Admission<'_, Self>) -> Admitted {
        let (state, name) = (&tx.state, object.urn.name());
        for (position, grant) in self.grants.iter().flatten().enumerate() {
            let tenant = Urn::global(Kind::Tenant, &grant.tenant);
            if state.get(&tenant).is_none() && put.old.is_none_or(|old| old.grant(&grant.tenant).is_none()) {
                let why = message!("resource.not-found", "{tenant} does not exist");
                return Err(Refusal::invalid_at(format!("/spec/grants/{position}/tenant"), why));
            }
        }
        if let Some((other, _)) =
            state.provider_networks().find(|(other, spec)| *other != name && is_same_network(self, spec))
        {
            let why = message!(
                "provider.duplicate",
                "provider network {other} has the same interface, VLAN and addresses; add a grant to it instead"
            );
            return Err(Refusal::conflict_at("/spec/cidr", why));
        }
        state
            .networks_bridged_to(name)
            .try_for_each(|network| check_still_granted(state, name, self, network))?;
        Ok(put.activate(tx, object))
    }

    fn check_deletion(&self, tx: &Tx, object: &Object) -> Result<(), Refusal> {
        let networks = Vec::from_iter(tx.state.networks_bridged_to(object.urn.name()).map(Urn::to_string));
        if networks.is_empty() {
            return Ok(());
        }
        Err(Refusal::conflict(message!(
            "provider.in-use",
            "{} is in use; have its tenants delete these networks first: {}",
            object.urn,
            list_names(networks.into_iter())
        )))
    }

    fn status(&self, state: &State, object: &Object, fields: &mut StatusFields) {
        let hosts = state.provider_hosts(object.urn.name(), self);
        fields.set("readyHosts", hosts.ready);
        fields.set("networks", state.networks_bridged_to(object.urn.name()).count());
        fields.set_list("problems", hosts.problems());
    }

    fn explain(&self, state: &State, object: &Object) -> Option<Explanation> {
        state.provider_hosts(object.urn.name(), self).explain()
    }

    fn dependents(state: &State, change: &ObjectChange) -> Vec<Urn> {
        let urn = |name: &str| Urn::global(Kind::ProviderNetwork, name);
        match change.urn.kind() {
            Kind::Host => state.provider_networks().map(|(name, _)| urn(name)).collect(),
            _ => change.versions().filter_map(Object::provider_network).map(urn).collect(),
        }
    }
}

fn check_interfaces(spec: &ProviderNetworkSpec, faults: &mut Vec<FieldError>) {
    let overrides = || spec.host_interfaces.iter().flatten();
    check_count(faults, "/spec/hostInterfaces", overrides().count(), 0, MAX_HOST_INTERFACES);
    let invalid = |name: &str| {
        let truncated: String = name.chars().take(32).collect();
        message!(
            "provider.invalid-interface",
            "{truncated:?} is not the name of an interface, such as br0 or bond0"
        )
    };
    match &spec.interface {
        Some(name) if !is_interface_name(name) => faults.add("/spec/interface", invalid(name)),
        None if overrides().next().is_none() => faults.add(
            "/spec/interface",
            message!(
                "provider.interface-required",
                "is required, unless hostInterfaces names the interface of each host"
            ),
        ),
        _ => {}
    }
    for (host, name) in overrides().take(MAX_HOST_INTERFACES) {
        if let Err(error) = rempart_api::check_short_name(host) {
            faults.add("/spec/hostInterfaces", error.to_string());
        } else if !name.is_empty() && !is_interface_name(name) {
            faults.add("/spec/hostInterfaces", invalid(name));
        }
    }
}

fn check_addresses(
    faults: &mut Vec<FieldError>,
    pointer: &str,
    texts: Option<&[String]>,
    max: usize,
    fault_of: impl Fn(IpAddr) -> Option<Message>,
) {
    let texts = texts.unwrap_or_default();
    check_count(faults, pointer, texts.len(), 0, max);
    for (position, text) in texts.iter().take(max).enumerate() {
        if let Some(why) = parse_address(text).map_or_else(Some, &fault_of) {
            faults.add(format!("{pointer}/{position}"), why);
        }
    }
}

fn outside_blocks(addresses: &str) -> Message {
    message!("route.target-outside-network", "{addresses} is outside the network's CIDR blocks")
}

fn check_grants(spec: &ProviderNetworkSpec, faults: &mut Vec<FieldError>) {
    let (grants, mut tenants) = (spec.grants.as_deref().unwrap_or_default(), BTreeSet::new());
    let blocks: Vec<CidrBlock> = blocks(spec).collect();
    check_count(faults, "/spec/grants", grants.len(), 0, MAX_GRANTS);
    for (position, grant) in grants.iter().take(MAX_GRANTS).enumerate() {
        let pointer = format!("/spec/grants/{position}");
        if let Err(error) = rempart_api::check_short_name(&grant.tenant) {
            faults.add(format!("{pointer}/tenant"), error.to_string());
        } else if !tenants.insert(&grant.tenant) {
            faults.add(
                format!("{pointer}/tenant"),
                message!("resource.duplicate", "{} is listed more than once", grant.tenant),
            );
        }
        check_ranges(faults, &pointer, grant, &blocks);
    }
}

fn check_ranges(
    faults: &mut Vec<FieldError>,
    pointer: &str,
    grant: &ProviderNetworkGrant,
    blocks: &[CidrBlock],
) {
    for (field, texts) in
        [("addresses", &grant.addresses), ("automaticAddresses", &grant.automatic_addresses)]
    {
        let (pointer, texts) = (format!("{pointer}/{field}"), texts.as_deref().unwrap_or_default());
        check_count(faults, &pointer, texts.len(), 0, MAX_RANGES);
        for (position, text) in texts.iter().take(MAX_RANGES).enumerate() {
            match AddressRange::parse(text) {
                Ok(range) if blocks.iter().any(|block| range.is_within(*block)) => {}
                Ok(_) => faults.add(format!("{pointer}/{position}"), outside_blocks(text.trim())),
                Err(why) => faults.add(format!("{pointer}/{position}"), why),
            }
        }
    }
}

/// Returns whether two provider networks could give out the same address on one link.
fn is_same_network(one: &ProviderNetworkSpec, other: &ProviderNetworkSpec) -> bool {
    let zone = one.zone.as_ref().or(other.zone.as_ref()).map_or("", String::as_str);
    let named_hosts = one.host_interfaces.iter().chain(&other.host_interfaces).flat_map(|all| all.keys());
    // No host has the empty name, so it stands for those that neither network names.
    let mut hosts = named_hosts.map(String::as_str).chain([""]);
    one.vlan == other.vlan
        && blocks(one).any(|block| blocks(other).any(|own| own.overlaps(&block)))
        && hosts.any(|host| {
            one.interface_of(host, zone).is_some_and(|own| other.interface_of(host, zone) == Some(own))
        })
}

/// Refuses a spec that takes away something that a bridged network uses.
fn check_still_granted(
    state: &State,
    name: &str,
    spec: &ProviderNetworkSpec,
    network: &Urn,
) -> Result<(), Refusal> {
    let Some(grant) = spec.grant(network.tenant()) else {
        let why = message!(
            "provider.grant-in-use",
            "tenant {} must keep its grant while it has {network}; have that network deleted first",
            network.tenant()
        );
        return Err(Refusal::conflict_at("/spec/grants", why));
    };
    let granted = GrantedNetwork { name, spec, grant }.granted_addresses();
    for nic in state
        .collection(&collection_in(network, Kind::Subnet))
        .flat_map(|subnet| state.referrers(&subnet.urn))
    {
        let Detail::Nic(detail) = &nic.detail else { continue };
        if let Some(address) = detail.addresses.iter().find(|address| !granted.contains(**address)) {
            let why = message!(
                "provider.address-in-use",
                "{} uses {address}, which its tenant would no longer be granted; keep that address, or have the NIC changed first",
                nic.urn
            );
            return Err(Refusal::conflict_at("/spec/grants", why));
        }
    }
    Ok(())
}
