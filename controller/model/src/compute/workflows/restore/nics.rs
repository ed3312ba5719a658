//! Recreates the NICs of a restored instance, with their networks and their addresses where those are free.

use std::net::IpAddr;

use rempart_api::portability::MAC_ADDRESS;
use rempart_api::workflow::{DEFAULT_NETWORK, NetworkOptions};
use rempart_api::{Kind, Urn};
use serde_json::{Value, json};

use super::apply_metadata;
use super::groups::RestoredGroups;
use crate::compute::workflows::launch::{asks_for_nic, requested_addresses};
use crate::core::cidr_block::{address_of, number_of};
use crate::core::object::{Detail, SavedNic, SavedPublicIp};
use crate::core::planner::Planner;
use crate::core::planner::lookup::{absolute, inside, workspace_of};
use crate::core::refusal::Refusal;
use crate::core::state::claims::{AddressScopes, ClaimSpace};
use crate::network::workflows::{NOWHERE, NetworkLayout};

/// The instance that the NICs are for.
pub(super) struct Target<'a> {
    pub(super) instance: &'a Urn,
    /// Name of the instance in the backup.
    pub(super) original: &'a str,
    pub(super) zone: &'a str,
    /// Overrides for the primary NIC.
    pub(super) options: &'a NetworkOptions,
}

impl Target<'_> {
    /// Returns the new name of a part: one that was named after the original is named after the new instance.
    fn rename(&self, name: &str) -> String {
        match name.strip_prefix(self.original).filter(|rest| rest.is_empty() || rest.starts_with('-')) {
            Some(rest) => format!("{}{rest}", self.instance.name()),
            None => name.to_owned(),
        }
    }
}

impl Planner<'_> {
    pub(super) fn restore_nics(
        &mut self,
        target: &Target<'_>,
        saved: &[SavedNic],
        groups: &mut RestoredGroups<'_>,
    ) -> Result<Vec<Urn>, Refusal> {
        let unchanged = NetworkOptions::default();
        let options = std::iter::once(target.options).chain(std::iter::repeat(&unchanged));
        saved
            .iter()
            .zip(options)
            .map(|(nic, options)| self.restore_nic(&Target { options, ..*target }, nic, groups))
            .collect()
    }

    /// Creates the NIC of an instance whose backup has no record of one.
    pub(super) fn create_unrecorded_nic(
        &mut self,
        target: &Target<'_>,
        groups: &mut RestoredGroups<'_>,
    ) -> Result<Urn, Refusal> {
        let Target { instance, zone, options, .. } = *target;
        let subnet = self.subnet_for(instance, options.name.as_deref(), zone)?;
        let groups = match options.security_groups.as_slice() {
            [] => vec![groups.closed(self)?],
            names => self.security_groups(instance, names)?,
        };
        let spec = self.nic_spec(target, &subnet, &groups, Vec::new())?;
        let nic = self.free_name(&instance.sibling(Kind::Nic, instance.name()));
        self.create(self.put(&nic, &spec)?, Some(instance))?;
        Ok(nic)
    }

    fn restore_nic(
        &mut self,
        target: &Target<'_>,
        saved: &SavedNic,
        groups: &mut RestoredGroups<'_>,
    ) -> Result<Urn, Refusal> {
        let Target { instance, zone, options, .. } = *target;
        let subnet = match &options.name {
            Some(name) => self.subnet_for(instance, Some(name), zone)?,
            None => self.restore_subnet(target, saved)?,
        };
        let mut access = self.state().internet_access(&*self.existing(&subnet)?);
        access.destinations.retain(|block| block != NOWHERE);
        if options.name.is_none() && access.exceeds(&saved.internet) {
            self.warn(message!(
                "workflow.wider-access",
                "{subnet} has more internet access than the original subnet had; check its routes and gateway"
            ));
        }
        let groups = match options.security_groups.as_slice() {
            [] => saved.groups.iter().map(|group| groups.restore(self, group)).collect::<Result<_, _>>()?,
            names => self.security_groups(instance, names)?,
        };
        if !asks_for_nic(options)? && self.reuse_original(saved, &subnet, &groups) {
            return Ok(saved.urn.clone());
        }
        let public_ips =
            saved.public_ips.iter().filter_map(|public| self.restore_public_ip(target, public)).collect();
        let mut spec = self.nic_spec(target, &subnet, &groups, public_ips)?;
        let nic = self.free_name(&instance.sibling(Kind::Nic, &target.rename(saved.urn.name())));
        let addresses = self.free_addresses(&subnet, &saved.addresses);
        if addresses != saved.addresses && options.addresses.is_empty() {
            self.warn(message!(
                "workflow.new-addresses",
                "{nic} gets new private addresses, because the original ones are not free in its subnet"
            ));
        }
        if options.addresses.is_empty() {
            spec["addresses"] = json!(Some(addresses).filter(|all| !all.is_empty()));
        }
        spec["skuRef"] = json!(saved.sku_ref);
        let mut put = self.put(&nic, &spec)?;
        apply_metadata(&mut put, &saved.metadata);
        let mut with_mac = put.clone();
        with_mac.extensions.insert(MAC_ADDRESS.to_owned(), saved.mac.to_string());
        self.create(with_mac, Some(instance)).or_else(|_| self.create(put, Some(instance)))?;
        Ok(nic)
    }

    fn nic_spec(
        &mut self,
        target: &Target<'_>,
        subnet: &Urn,
        groups: &[Urn],
        mut public_ips: Vec<Urn>,
    ) -> Result<Value, Refusal> {
        if target.options.public_ip && public_ips.is_empty() {
            public_ips.push(self.create_public_ip(target.instance, target.instance.name(), target.zone)?);
        }
        let list = |all: &[Urn]| (!all.is_empty()).then(|| Vec::from_iter(all.iter().map(absolute)));
        Ok(json!({
            "subnetRef": absolute(subnet),
            "addresses": requested_addresses(target.options),
            "securityGroupRefs": list(groups),
            "publicIpRefs": list(&public_ips),
        }))
    }

    /// Uses the original NIC if a plain deletion of its instance left it, and it is no more exposed than it was.
    fn reuse_original(&mut self, saved: &SavedNic, subnet: &Urn, groups: &[Urn]) -> bool {
        let Some(nic) = self.live(&saved.urn) else { return false };
        let state = self.state();
        let was_public = |public: Urn| saved.public_ips.iter().any(|saved| saved.name == public.name());
        let is_same = matches!(&nic.detail, Detail::Nic(now) if now.mac == saved.mac && now.subnet == *subnet)
            && state.referrers(&nic.urn).next().is_none()
            && state.targets(&nic, Kind::SecurityGroup).eq(groups.iter().cloned())
            && state.targets(&nic, Kind::PublicIp).all(was_public);
        if is_same {
            self.reuse(&nic);
        }
        is_same
    }

    /// Returns the subnet of the original's name. A missing network is recreated, with its blocks if possible.
    fn restore_subnet(&mut self, target: &Target<'_>, saved: &SavedNic) -> Result<Urn, Refusal> {
        let network = target.instance.sibling(Kind::Network, saved.subnet.network());
        let subnet = inside(&network, Kind::Subnet, saved.subnet.name());
        if self.live(&subnet).is_some_and(|subnet| subnet.spec.zone().is_none_or(|zone| zone == target.zone))
        {
            return Ok(subnet);
        }
        if self.live(&network).is_some() {
            return self.subnet_for(target.instance, Some(network.name()), target.zone);
        }
        let workspace = workspace_of(&network);
        let mut automatic =
            NetworkLayout { subnet: subnet.name().to_owned(), ..NetworkLayout::automatic(&network) };
        // The default network is shared with later launches, which expect its usual routes.
        if network.name() != DEFAULT_NETWORK {
            automatic.internet.clone_from(&saved.internet);
        }
        if let Some(name) = &saved.provider_network {
            match self.state().granted_network(name, network.tenant()) {
                Some(provider) => {
                    let layout = NetworkLayout { subnet: automatic.subnet, ..NetworkLayout::bridged(&network, provider) };
                    return self.complete_network(&network, &layout, Some(&workspace));
                }
                None => self.warn(message!(
                    "workflow.provider-network-gone",
                    "{network} is not connected to the site, because provider network {name} is no longer offered to this tenant"
                )),
            }
        }
        let (cidr, subnet_cidr) = (saved.network_cidr.clone(), saved.subnet_cidr.clone());
        let original = NetworkLayout { cidr, subnet_cidr, ..automatic.clone() };
        self.attempt(|planner| planner.complete_network(&network, &original, Some(&workspace)))
            .or_else(|_| self.complete_network(&network, &automatic, Some(&workspace)))
    }

    /// Returns the addresses to request: each original one if it is free, or else the wildcard for any address of its family.
    fn free_addresses(&self, subnet: &Urn, originals: &[IpAddr]) -> Vec<IpAddr> {
        let blocks = self.state().get(subnet).map(|subnet| subnet.blocks()).unwrap_or_default();
        let provider = subnet.parent().and_then(|network| self.state().bridged_to(&network));
        let scope = AddressScopes::of(subnet, provider.map(|provider| provider.name)).addresses;
        let request = |address: &IpAddr| {
            let (version, number) = number_of(*address);
            let block = blocks.iter().find(|block| block.version == version)?;
            let holder =
                self.state().claims.holder(&ClaimSpace::Subnet(scope.clone(), version), number, number);
            let is_free = block.first < number && number < block.last() && holder.is_none();
            Some(if is_free { *address } else { address_of(version, 0) })
        };
        originals.iter().filter_map(request).collect()
    }

    /// Returns a public IP with the original address, if that is free.
    fn restore_public_ip(&mut self, target: &Target<'_>, saved: &SavedPublicIp) -> Option<Urn> {
        let Target { instance, .. } = *target;
        let holder = self.state().public_holder(saved.address).and_then(|urn| self.live(urn));
        let is_spare = |urn: &Urn| {
            urn.is_beside(&instance.sibling(Kind::PublicIp, ""))
                && self.state().referrers(urn).next().is_none()
        };
        if let Some(spare) = holder.filter(|holder| is_spare(&holder.urn)) {
            self.reuse(&spare);
            return Some(spare.urn.clone());
        }
        let spec = json!({ "version": number_of(saved.address).0, "address": saved.address });
        let urn = self.free_name(&instance.sibling(Kind::PublicIp, &target.rename(&saved.name)));
        let created = self.put(&urn, &spec).and_then(|mut put| {
            apply_metadata(&mut put, &saved.metadata);
            self.create(put, Some(instance))
        });
        let created = created.ok().map(|()| urn);
        if created.is_none() {
            self.warn(message!(
                "workflow.public-address-taken",
                "{instance} does not get the public address {}, which is not available",
                saved.address
            ));
        }
        created
    }
}
