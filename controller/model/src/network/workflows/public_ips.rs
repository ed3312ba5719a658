//! Creates the public IPs of other workflows, and plans `move`.

use std::sync::Arc;

use rempart_api::fleet_network::{GROUP_HINT, ZONE_HINT};
use rempart_api::network::PublicIpSpec;
use rempart_api::workflow::MoveAddress;
use rempart_api::{Kind, Reference, Urn};
use serde_json::json;

use crate::core::command::PutCommand;
use crate::core::planner::lookup::named;
use crate::core::planner::{Plan, Planner};
use crate::core::refusal::Refusal;
use crate::core::spec::Spec;

impl Plan<MoveAddress, PublicIpSpec> for Planner<'_> {
    fn plan(&mut self, urn: &Urn, request: &MoveAddress) -> Result<(), Refusal> {
        let address = self.existing(urn)?;
        let to = match (&request.instance, &request.nic) {
            (Some(_), Some(_)) => {
                return Err(Refusal::invalid_at(
                    "/nic",
                    message!("move.nic-and-instance", "cannot be combined with instance"),
                ));
            }
            (None, Some(name)) => Some(named(urn, Kind::Nic, "/nic", name)?),
            (Some(name), None) => {
                let instance = self.read(&named(urn, Kind::Instance, "/instance", name)?)?;
                let no_nic = || {
                    Refusal::conflict(message!(
                        "move.no-nic",
                        "{} has no NIC; attach one first",
                        instance.urn
                    ))
                };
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
                return Err(Refusal::conflict(message!(
                    "nat.address-in-use",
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
}

impl Planner<'_> {
    /// Creates a public IPv4 address for `instance`, called `name` or a free variant of it.
    pub(crate) fn create_public_ip(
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
    pub(crate) fn put_public_ip(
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

    pub(crate) fn update_public_ips(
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
