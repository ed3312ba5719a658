//! The NICs of a foreign guest, which keep their order and their MAC addresses.

mod defaults;

use std::collections::{BTreeMap, BTreeSet};

use rempart_api::portability::MAC_ADDRESS;
use rempart_api::provider_network::ProviderNetworkOffer;
use rempart_api::workflow::DEFAULT_NETWORK;
use rempart_api::{Kind, Reference, Urn};
use rempart_foreign_vm::{Guest, Nic};
use serde_json::{Value, json};

use super::Context;
use super::instance::PlannedInstance;
use crate::commands::import::{preflight, set_entry};
use crate::plumbing::failure::{Exit, Failure, Result};
use crate::plumbing::kinds::full_name;
use crate::plumbing::session::{Session, referred};
use crate::plumbing::untrusted::sanitise;

const OTHER_MAC: &str =
    "For a second copy of a guest, choose another network with --network, or add --new-identity";

/// A NIC that an import creates.
pub(super) struct PlannedNic {
    urn: Urn,
    network: Urn,
    nic: Nic,
    /// The addresses that the user has named.
    addresses: Vec<String>,
}

impl PlannedNic {
    /// Plans the NIC at a position. Its name is the one that `rempart run` or `rempart nic attach` would choose.
    pub(super) fn new(
        context: &Context<'_>,
        instance: &Urn,
        guest: &Guest,
        position: usize,
        nic: &Nic,
    ) -> PlannedNic {
        let name = match position {
            0 => instance.name().to_owned(),
            1 => format!("{}-nic", instance.name()),
            _ => format!("{}-nic-{position}", instance.name()),
        };
        let network = context.options.network_of(nic).or(context.session.settings.network.as_deref());
        PlannedNic {
            urn: instance.sibling(Kind::Nic, &name),
            network: instance.sibling(Kind::Network, network.unwrap_or(DEFAULT_NETWORK)),
            nic: nic.clone(),
            addresses: context.options.addresses_of(guest, nic),
        }
    }

    /// Returns whether the guest can go on using the addresses that it has configured.
    pub(super) fn keeps_addresses(&self, context: &Context<'_>) -> bool {
        let offer = context.offers.get(self.network.name());
        !self.addresses.is_empty() || offer.is_some_and(|offer| offer.grant.any_address == Some(true))
    }

    /// Returns the line of the plan.
    pub(super) fn describe(&self, model: &str) -> String {
        let Nic { label, network, mac, .. } = &self.nic;
        let mac = mac.as_ref().map_or("a new MAC address".to_owned(), |mac| format!("the MAC address {mac}"));
        let from = if network.is_empty() { String::new() } else { format!(" from {network:?}") };
        let at = if self.addresses.is_empty() {
            String::new()
        } else {
            format!(" at {}", self.addresses.join(", "))
        };
        format!("- a NIC in the network {:?}{at}, with {mac}: {label}{from}, {model}", self.network.name())
    }

    fn body(&self, instance: &Urn, mut spec: Value) -> Value {
        if !self.addresses.is_empty() {
            spec["addresses"] = json!(self.addresses);
        }
        let mut body = defaults::owned_by(instance.name(), &spec);
        self.nic.mac.iter().for_each(|mac| set_entry(&mut body, "extensions", MAC_ADDRESS, mac));
        body
    }

    /// Returns whether an interrupted import has created the NIC. Refuses another NIC of its name.
    async fn exists(&self, context: &Context<'_>) -> Result<bool> {
        let Some(view) = context.session.find(&self.urn).await? else { return Ok(false) };
        let subnet = referred(&view.spec["subnetRef"], Kind::Subnet, &self.urn);
        let has_mac = |mac: &String| view.status.as_ref().is_some_and(|status| status["macAddress"] == **mac);
        let groups = view.spec["securityGroupRefs"].as_array().into_iter().flatten();
        let groups: BTreeSet<_> =
            groups.filter_map(|group| referred(group, Kind::SecurityGroup, &self.urn)).collect();
        let named =
            context.options.security_groups.iter().map(|name| self.urn.sibling(Kind::SecurityGroup, name));
        let is_same = subnet.is_some_and(|subnet| subnet.network() == self.network.name())
            && self.nic.mac.iter().all(has_mac)
            && (self.addresses.is_empty() || view.spec["addresses"] == json!(self.addresses))
            && (context.options.security_groups.is_empty() || groups == named.collect());
        if is_same && view.metadata.deleted_at.is_none() {
            return Ok(true);
        }
        Err(Failure::new(
            Exit::Refused,
            format!("{} already exists, with another network, address, MAC address or security group", full_name(&self.urn)),
        )
        .next("To resume an import, repeat it with the same options. Otherwise delete the NIC, or choose another name with --name"))
    }
}

/// Returns the terms of the workspace's networks that are on a provider network, if the user may read them.
pub(super) async fn offers(session: &Session<'_>) -> Result<BTreeMap<String, ProviderNetworkOffer>> {
    let networks = match session.list(Kind::Network, None).await {
        Err(failure) if failure.forbidden => Vec::new(),
        networks => networks?,
    };
    let offers = networks.into_iter().filter_map(|network| {
        Some((network.metadata.name, serde_json::from_value(network.status?["providerNetwork"].take()).ok()?))
    });
    Ok(offers.collect())
}

/// Returns the options that a guest's NICs lack for their provider networks. The server's dry run has the last word.
pub(super) fn missing_options(context: &Context<'_>, guest: &Guest) -> Vec<String> {
    let mut missing = Vec::new();
    for nic in &guest.nics {
        let network = context.options.network_of(nic).or(context.session.settings.network.as_deref());
        let Some(ProviderNetworkOffer { grant, .. }) = network.and_then(|name| context.offers.get(name))
        else {
            continue;
        };
        let gets_address =
            grant.any_address == Some(true) || grant.automatic_addresses.iter().flatten().next().is_some();
        if !gets_address && context.options.addresses_of(guest, nic).is_empty() {
            missing.push(format!("{0} needs --address {0}=ADDRESS", nic.label));
        }
        if nic.mac.is_some() && grant.custom_mac_addresses != Some(true) && !context.options.new_identity {
            missing.push(format!("{} needs a grant with customMacAddresses, or --new-identity", nic.label));
        }
    }
    missing
}

/// Turns a lack of permissions into a warning, unless the user has named a network. Returns whether the NICs are kept.
fn is_permitted(context: &Context<'_>, result: Result<()>) -> Result<bool> {
    let is_named = context.session.settings.network.is_some() || context.options.configures_nics();
    match result {
        Err(failure) if failure.forbidden && !is_named => {
            context.session.screen.note(&format!("warning: the import creates no NICs: {}", failure.text));
            Ok(false)
        }
        result => result.map(|()| true),
    }
}

/// Fails if the server would refuse a NIC, for example because its network already has its MAC address.
pub(super) async fn check(context: &Context<'_>, instances: &mut [PlannedInstance]) -> Result<()> {
    let check = async {
        let (mut writes, mut macs) = (Vec::new(), BTreeSet::new());
        for group in &context.options.security_groups {
            context.session.get(&context.session.urn(Kind::SecurityGroup, group)?).await?;
        }
        for (instance, nic) in
            instances.iter().flat_map(|instance| instance.nics.iter().map(move |nic| (instance, nic)))
        {
            // The server cannot find this duplicate before the default network exists.
            if let Some(mac) = nic.nic.mac.as_ref().filter(|mac| !macs.insert((&nic.network, *mac))) {
                let why = format!("the MAC address {mac} would be twice in {}", full_name(&nic.network));
                return Err(Failure::new(Exit::Refused, why).next(OTHER_MAC));
            }
            let subnet = defaults::find_subnet(context.session, &nic.network, context.zone()?).await?;
            if let (Some(subnet), false) = (subnet, nic.exists(context).await?) {
                writes.push((
                    nic.urn.clone(),
                    nic.body(&instance.urn, json!({ "subnetRef": Reference::to_urn(&subnet) })),
                ));
            }
        }
        let is_about_mac = |failure: &Failure| {
            macs.iter().any(|(_, mac)| failure.text.contains(&format!("{mac} is in use")))
        };
        let missing: Vec<_> =
            instances.iter().flat_map(|instance| missing_options(context, &instance.guest)).collect();
        preflight::check(context.session, writes).await.map_err(|failure| match is_about_mac(&failure) {
            true => failure.next(OTHER_MAC),
            false if missing.is_empty() => failure,
            false => failure.next(sanitise(&format!("The NIC {}", missing.join("; ")))),
        })
    };
    if !is_permitted(context, check.await)? {
        instances.iter_mut().for_each(|instance| instance.nics.clear());
    }
    Ok(())
}

/// Creates the NICs of an instance, and the default network if necessary, and adds them to the instance's body.
pub(super) async fn create(context: &Context<'_>, instance: &mut PlannedInstance) -> Result<()> {
    let session = context.session;
    let create = async {
        for nic in &instance.nics {
            if !nic.exists(context).await? {
                let groups = &context.options.security_groups;
                let spec = defaults::nic_spec(session, &nic.network, context.zone()?, groups).await?;
                session.create(&nic.urn, &nic.body(&instance.urn, spec)).await?;
                session.screen.note(&format!("Created {}.", full_name(&nic.urn)));
            }
        }
        Ok(())
    };
    let references: Vec<Reference> = instance.nics.iter().map(|nic| Reference::to_urn(&nic.urn)).collect();
    if let (true, Some((primary, additional))) =
        (is_permitted(context, create.await)?, references.split_first())
    {
        instance.body["spec"]["primaryNicRef"] = json!(primary);
        instance.body["spec"]["additionalNicRefs"] = json!(Some(additional).filter(|all| !all.is_empty()));
    }
    Ok(())
}
