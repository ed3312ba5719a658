//! The NICs of a foreign guest, which keep their order and their MAC addresses.

use std::collections::BTreeSet;

use rempart_api::portability::MAC_ADDRESS;
use rempart_api::workflow::{DEFAULT_NETWORK, NetworkOptions};
use rempart_api::{Kind, Reference, Urn};
use rempart_foreign_vm::{Guest, Nic};
use serde_json::{Value, json};

use super::Context;
use super::instance::PlannedInstance;
use crate::commands::import::{preflight, set_entry};
use crate::plumbing::failure::{Exit, Failure, Result};
use crate::plumbing::legacy;
use crate::plumbing::session::{full_name, referred};

/// The API's limit for an instance.
pub(super) const MAX_NICS: usize = 16;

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
            nic: Nic { mac: nic.mac.clone().filter(|_| context.keeps_identity), ..nic.clone() },
            addresses: context.options.addresses_of(guest, nic),
        }
    }

    pub(super) fn has_addresses(&self) -> bool {
        !self.addresses.is_empty()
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
        let mut body = legacy::owned_by(instance.name(), spec);
        self.nic.mac.iter().for_each(|mac| set_entry(&mut body, "extensions", MAC_ADDRESS, mac));
        body
    }

    /// Returns whether an interrupted import has created the NIC. Refuses another NIC of its name.
    async fn exists(&self, context: &Context<'_>) -> Result<bool> {
        let Some(view) = context.session.find(&self.urn).await? else { return Ok(false) };
        let subnet = referred(&view.spec["subnetRef"], Kind::Subnet, &self.urn);
        let has_mac = |mac: &String| view.status.as_ref().is_some_and(|status| status["macAddress"] == **mac);
        let is_same = subnet.is_some_and(|subnet| subnet.network() == self.network.name())
            && self.nic.mac.iter().all(has_mac)
            && (self.addresses.is_empty() || view.spec["addresses"] == json!(self.addresses));
        if is_same && view.metadata.deleted_at.is_none() {
            return Ok(true);
        }
        Err(Failure::new(
            Exit::Refused,
            format!("{} already exists, with another network, address or MAC address", full_name(&self.urn)),
        )
        .next("Delete it, or choose another name with --name"))
    }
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
            let subnet = legacy::find_subnet(context.session, &nic.network, context.zone()?).await?;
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
        preflight::check(context.session, writes)
            .await
            .map_err(|failure| if is_about_mac(&failure) { failure.next(OTHER_MAC) } else { failure })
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
                let mut options = NetworkOptions::default();
                options.name = Some(nic.network.name().to_owned());
                options.security_groups.clone_from(&context.options.security_groups);
                let spec = legacy::prepare_nic(session, &instance.urn, context.zone()?, &options).await?;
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
