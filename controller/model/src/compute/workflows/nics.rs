//! The workflows `attach-nic` and `detach-nic`.

use std::sync::Arc;

use rempart_api::compute::InstanceSpec;
use rempart_api::workflow::{AttachNic, DetachNic, NetworkOptions};
use rempart_api::{Kind, Reference, Urn};
use serde_json::{Value, json};

use super::launch::{asks_for_nic, requested_addresses};
use crate::core::object::Object;
use crate::core::planner::lookup::{absolute, named};
use crate::core::planner::{Plan, Planner};
use crate::core::refusal::Refusal;
use crate::core::spec::Spec;
use crate::network::overlap::explain_overlap;

impl Plan<AttachNic, InstanceSpec> for Planner<'_> {
    fn plan(&mut self, urn: &Urn, request: &AttachNic) -> Result<(), Refusal> {
        if request.network.none {
            return Err(Refusal::invalid_at(
                "/network/none",
                message!("attach-nic.existing-nic", "does not apply to a NIC"),
            ));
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
}

impl Plan<DetachNic, InstanceSpec> for Planner<'_> {
    fn plan(&mut self, urn: &Urn, request: &DetachNic) -> Result<(), Refusal> {
        let instance = self.existing(urn)?;
        let nic = self.existing(&named(urn, Kind::Nic, "/nic", &request.nic)?)?;
        let Some(position) =
            self.state().targets(&instance, Kind::Nic).position(|attached| attached == nic.urn)
        else {
            return Err(Refusal::conflict(message!(
                "detach-nic.not-attached",
                "{} is not attached to {urn}",
                nic.urn
            )));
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
}

impl Planner<'_> {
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
        let mut spec = json!({ "subnetRef": absolute(&subnet), "securityGroupRefs": groups, "addresses": requested_addresses(options) });
        if options.public_ip {
            spec["publicIpRefs"] = json!([absolute(&self.create_public_ip(urn, nic.name(), zone)?)]);
        }
        self.create(self.put(nic, &spec)?, Some(urn))
    }

    fn update_instance(&mut self, urn: &Urn, edit: impl FnOnce(&mut InstanceSpec)) -> Result<(), Refusal> {
        self.update(urn, |put| {
            if let Spec::Instance(spec) = &mut put.spec {
                edit(Arc::make_mut(spec));
            }
        })
    }
}
