//! The workflows that rewire existing resources: `attach-nic`, `detach-nic`, and `move` of a public IP.

use std::sync::Arc;

use rempart_api::compute::InstanceSpec;
use rempart_api::fleet_network::{GROUP_HINT, ZONE_HINT};
use rempart_api::workflow::{AttachNic, DetachNic, MoveAddress, NetworkOptions};
use rempart_api::{Kind, Reference, Urn};
use serde_json::{Value, json};

use super::Planner;
use super::launch::asks_for_nic;
use super::lookup::{absolute, invalid, named};
use crate::core::command::PutCommand;
use crate::core::object::Object;
use crate::core::ownership;
use crate::core::refusal::Refusal;
use crate::core::spec::Spec;
use crate::network::overlap::explain_overlap;

impl Planner<'_> {
    pub(super) fn attach_nic(&mut self, urn: &Urn, request: &AttachNic) -> Result<(), Refusal> {
        if request.network.none {
            return Err(invalid("/network/none", "does not apply to a NIC"));
        }
        let instance = self.existing(urn)?;
        let nic = match &request.nic {
            Some(name) => named(urn, Kind::Nic, "/nic", name)?,
            // Not `NAME-2`, which the NIC of a future instance may need.
            None if self.state().targets(&instance, Kind::Nic).next().is_some() => {
                self.free_name(&urn.sibling(Kind::Nic, &format!("{}-nic", urn.name())))
            }
            None => self.free_name(&urn.sibling(Kind::Nic, urn.name())),
        };
        match self.live(&nic) {
            None => self.create_nic(&instance, &nic, &request.network)?,
            Some(_) if asks_for_nic(&request.network)? => return self.check_free(&nic),
            Some(existing) => self.reuse(&existing),
        }
        if self.state().targets(&instance, Kind::Nic).any(|attached| attached == nic) {
            return Ok(());
        }
        self.update_instance(urn, |spec| match &spec.primary_nic_ref {
            None => spec.primary_nic_ref = Some(Box::new(Reference::to_urn(&nic))),
            Some(_) => spec.additional_nic_refs.get_or_insert_default().push(Reference::to_urn(&nic)),
        })?;
        if let Some(overlap) = explain_overlap(self.state(), &*self.existing(urn)?) {
            self.warn(overlap.tenant);
        }
        Ok(())
    }

    /// Creates a further NIC. By default it has the security groups of the first, so that it opens nothing new.
    fn create_nic(&mut self, instance: &Object, nic: &Urn, options: &NetworkOptions) -> Result<(), Refusal> {
        let urn = &instance.urn;
        let zone = instance.spec.zone().unwrap_or_default();
        let subnet = self.subnet_for(urn, options.name.as_deref(), zone)?;
        let first =
            self.state().linked(instance, Kind::Nic).next().filter(|_| options.security_groups.is_empty());
        let groups = match first.map(|first| self.state().targets(first, Kind::SecurityGroup).collect()) {
            Some(inherited) => inherited,
            None => self.security_groups(urn, &options.security_groups)?,
        };
        let groups: Vec<Value> = groups.iter().map(absolute).collect();
        let mut spec = json!({ "subnetRef": absolute(&subnet), "securityGroupRefs": groups });
        if options.public_ip {
            spec["publicIpRefs"] = json!([absolute(&self.create_public_ip(urn, nic.name(), zone)?)]);
        }
        self.create(self.put(nic, &spec)?, Some(urn))
    }

    /// Creates a public IPv4 address for `instance`, called `name` or a free variant of it.
    pub(super) fn create_public_ip(
        &mut self,
        instance: &Urn,
        name: &str,
        zone: &str,
    ) -> Result<Urn, Refusal> {
        let urn = self.free_name(&instance.sibling(Kind::PublicIp, name));
        self.create(self.put_public_ip(&urn, zone, None)?, Some(instance))?;
        Ok(urn)
    }

    /// Returns the PUT of a public IPv4 address for an instance in `zone` and in an anti-affinity `group`.
    pub(super) fn put_public_ip(
        &self,
        urn: &Urn,
        zone: &str,
        group: Option<&str>,
    ) -> Result<PutCommand, Refusal> {
        let mut put = self.put(urn, &json!({ "version": "IPv4" }))?;
        if self.state().has_routed_blocks() {
            put.annotations.insert(ZONE_HINT.to_owned(), zone.to_owned());
            put.annotations.extend(group.map(|group| (GROUP_HINT.to_owned(), group.to_owned())));
        }
        Ok(put)
    }

    pub(super) fn detach_nic(&mut self, urn: &Urn, request: &DetachNic) -> Result<(), Refusal> {
        let instance = self.existing(urn)?;
        let nic = self.existing(&named(urn, Kind::Nic, "/nic", &request.nic)?)?;
        let Some(position) =
            self.state().targets(&instance, Kind::Nic).position(|attached| attached == nic.urn)
        else {
            return Err(Refusal::conflict(format!("{} is not attached to {urn}", nic.urn)));
        };
        self.update_instance(urn, |spec| {
            let had_primary = spec.primary_nic_ref.is_some();
            let primary = spec.primary_nic_ref.take().map(|primary| *primary);
            let mut all: Vec<Reference> =
                primary.into_iter().chain(spec.additional_nic_refs.take().unwrap_or_default()).collect();
            all.remove(position);
            if had_primary && !all.is_empty() {
                spec.primary_nic_ref = Some(Box::new(all.remove(0)));
            }
            spec.additional_nic_refs = (!all.is_empty()).then(|| all.into());
        })?;
        self.disown(&nic)
    }

    pub(super) fn move_address(&mut self, urn: &Urn, request: &MoveAddress) -> Result<(), Refusal> {
        let address = self.existing(urn)?;
        let to = match (&request.instance, &request.nic) {
            (Some(_), Some(_)) => return Err(invalid("/nic", "cannot be combined with instance")),
            (None, Some(name)) => Some(named(urn, Kind::Nic, "/nic", name)?),
            (Some(name), None) => {
                let instance = self.read(&named(urn, Kind::Instance, "/instance", name)?)?;
                let no_nic = || Refusal::conflict(format!("{} has no NIC; attach one first", instance.urn));
                Some(self.state().targets(&instance, Kind::Nic).next().ok_or_else(no_nic)?)
            }
            (None, None) => None,
        };
        let from = self.state().referrers(urn).next().cloned();
        if from.as_ref().map(|nic| &nic.urn) == to.as_ref() {
            return Ok(());
        }
        if let Some(from) = from {
            if from.urn.kind() == Kind::NatGateway {
                return Err(Refusal::conflict(format!(
                    "{urn} is the address of NAT gateway {}; give the gateway another public IP, or delete it",
                    from.urn.name()
                )));
            }
            let position = self.state().targets(&from, Kind::PublicIp).position(|held| held == *urn);
            self.update_public_ips(&from.urn, |all| {
                position.into_iter().for_each(|position| _ = all.remove(position))
            })?;
        }
        if let Some(to) = to {
            self.update_public_ips(&to, |all| all.push(Reference::to_urn(urn)))?;
        }
        self.disown(&address)
    }

    /// Keeps a part that was taken off its instance from being deleted with that instance.
    fn disown(&mut self, part: &Object) -> Result<(), Refusal> {
        if part.owner().is_none() {
            return Ok(());
        }
        self.update(&part.urn, |put| ownership::annotate(&mut put.annotations, part.urn.kind(), Some("")))
    }

    fn update_instance(&mut self, urn: &Urn, edit: impl FnOnce(&mut InstanceSpec)) -> Result<(), Refusal> {
        self.update(urn, |put| {
            if let Spec::Instance(spec) = &mut put.spec {
                edit(Arc::make_mut(spec));
            }
        })
    }

    pub(super) fn update_public_ips(
        &mut self,
        nic: &Urn,
        edit: impl FnOnce(&mut Vec<Reference>),
    ) -> Result<(), Refusal> {
        self.update(nic, |put| {
            let Spec::Nic(spec) = &mut put.spec else { return };
            let spec = Arc::make_mut(spec);
            let mut all = spec.public_ip_refs.take().unwrap_or_default();
            edit(&mut all);
            spec.public_ip_refs = (!all.is_empty()).then_some(all);
        })
    }
}
