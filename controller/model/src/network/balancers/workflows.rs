//! The workflows of load balancers: `configure`, which creates or changes one, and `delete`.

mod admission;
mod certificates;
mod frontends;
mod targets;

use std::collections::BTreeSet;

use rempart_api::load_balancer::LoadBalancerSpec;
use rempart_api::load_balancer::MAX_FRONTENDS;
use rempart_api::workflow::{ConfigureBalancer, Delete};
use rempart_api::{ErrorCode, Kind, Reference, Urn};
use serde_json::json;

use super::members::MAX_MEMBERS;
use crate::core::command::PutCommand;
use crate::core::object::{Detail, Object};
use crate::core::planner::lookup::{absolute, named, workspace_of};
use crate::core::planner::{Plan, Planner};
use crate::core::refusal::{Refusal, RefusalClass, list_names};
use crate::core::spec::Spec;
use crate::core::state::permissions::VerbSet;
use crate::network::balancers::backends::backends;
use frontends::{edit_ports, edit_proxy};

impl Plan<Box<ConfigureBalancer>, LoadBalancerSpec> for Planner<'_> {
    fn plan(&mut self, urn: &Urn, request: &Box<ConfigureBalancer>) -> Result<(), Refusal> {
        for (pointer, count, max) in [
            ("/addPorts", request.add_ports.len(), MAX_FRONTENDS),
            ("/removePorts", request.remove_ports.len(), MAX_FRONTENDS),
            ("/removeRoutes", request.remove_routes.len(), 50),
            ("/addMembers", request.add_members.len(), MAX_MEMBERS),
            ("/removeMembers", request.remove_members.len(), MAX_MEMBERS),
            ("/certificates", request.certificates.as_ref().map_or(0, Vec::len), 20),
        ] {
            if count > max {
                return Err(Refusal::invalid_at(
                    pointer,
                    message!("route.too-many-items", "must have at most {max} items; got {count}"),
                ));
            }
        }
        self.authorise(urn, VerbSet::PUT, if request.create { "create" } else { "change" })?;
        if request.create {
            return self.create_balancer(urn, request);
        }
        let old = self.read(urn)?;
        let Some((mut spec, network)) =
            self.state().balancer(&old).map(|old| (old.spec.clone(), old.network))
        else {
            return Err(Refusal::not_found(urn));
        };
        if request.network.as_ref().is_some_and(|name| name != network.name()) {
            return Err(Refusal::invalid_at(
                "/network",
                message!("balancer.network-fixed", "cannot be changed; create another load balancer instead"),
            ));
        }
        self.edit_balancer(urn, &network, &mut spec, request)?;
        self.update(urn, |put| put.spec = Spec::from(spec))?;
        request.public_ip.map_or(Ok(()), |is_public| self.set_public(urn, is_public))?;
        self.edit_admission(urn, request.admit)?;
        self.check_removed(urn, request)
    }
}

impl Plan<Delete, LoadBalancerSpec> for Planner<'_> {
    /// Deletes a balancer, with the NIC, the public IPs, the certificate and the security group rule that were created for it.
    fn plan(&mut self, urn: &Urn, _request: &Delete) -> Result<(), Refusal> {
        let balancer = self.existing(urn)?;
        let state = self.state().clone();
        let nic = state.balancer_nic(&balancer).map(|nic| &**nic);
        let addresses = nic.into_iter().flat_map(|nic| state.linked(nic, Kind::PublicIp));
        let certificates =
            state.parts_of(urn).filter(|part| part.urn.kind() == Kind::Certificate).map(|part| &**part);
        self.withdraw_admission(&balancer)?;
        self.delete(urn)?;
        self.release(
            &balancer,
            &Vec::from_iter(nic.into_iter().chain(addresses).chain(certificates).cloned()),
        )
    }
}

impl Planner<'_> {
    fn create_balancer(&mut self, urn: &Urn, request: &ConfigureBalancer) -> Result<(), Refusal> {
        self.existing(&workspace_of(urn))?;
        self.check_free(urn)?;
        if request.add_ports.is_empty() {
            return Err(Refusal::invalid_at(
                "/addPorts",
                message!("balancer.needs-port", "must have at least one port for a new load balancer"),
            ));
        }
        let subnet = match request.add_members.first().filter(|_| request.network.is_none()) {
            Some(member) => {
                self.nics_named(urn, "/addMembers/0", member)?.first().and_then(|nic| self.subnet_of(nic))
            }
            None => None,
        };
        let subnet = match subnet {
            Some(subnet) => subnet,
            None => self.subnet_for(urn, request.network.as_deref(), &self.default_zone(&[]))?,
        };
        // Not `NAME`, which the NIC of a future instance may need.
        let nic = self.free_name(&urn.sibling(Kind::Nic, &format!("{}-lb", urn.name())));
        self.create(self.put(&nic, &json!({ "subnetRef": absolute(&subnet) }))?, Some(urn))?;
        let mut spec = LoadBalancerSpec { nic_ref: Reference::to_urn(&nic), ..LoadBalancerSpec::default() };
        self.edit_balancer(
            urn,
            &subnet.parent().ok_or_else(|| Refusal::not_found(&subnet))?,
            &mut spec,
            request,
        )?;
        self.create(self.put_spec(urn, spec.into()), None)?;
        self.edit_admission(urn, request.admit)?;
        request.public_ip.map_or(Ok(()), |is_public| self.set_public(urn, is_public))
    }

    /// Gives a balancer a public IP unless it has one, or takes all of them away.
    fn set_public(&mut self, urn: &Urn, is_public: bool) -> Result<(), Refusal> {
        let balancer = self.existing(urn)?;
        let nic = self.state().balancer_nic(&balancer).cloned().ok_or_else(|| Refusal::not_found(urn))?;
        let addresses: Vec<Object> = self.state().linked(&nic, Kind::PublicIp).cloned().collect();
        if is_public && addresses.is_empty() {
            let address = self.create_public_ip(urn, nic.urn.name(), &self.default_zone(&[]))?;
            self.update_public_ips(&nic.urn, |all| all.push(Reference::to_urn(&address)))?;
        } else if !is_public && !addresses.is_empty() {
            self.update_public_ips(&nic.urn, Vec::clear)?;
            self.release(&balancer, &addresses)?;
        }
        Ok(())
    }

    fn subnet_of(&self, nic: &Urn) -> Option<Urn> {
        if let Detail::Nic(detail) = &self.state().get(nic)?.detail {
            Some(detail.subnet.clone())
        } else {
            None
        }
    }

    /// Applies the request to the spec of the balancer `urn` in `network`.
    fn edit_balancer(
        &mut self,
        urn: &Urn,
        network: &Urn,
        spec: &mut LoadBalancerSpec,
        request: &ConfigureBalancer,
    ) -> Result<(), Refusal> {
        if let Some(name) = &request.security_group {
            let group = (!name.is_empty())
                .then(|| named(urn, Kind::SecurityGroup, "/securityGroup", name))
                .transpose()?;
            group.iter().try_for_each(|group| self.existing(group).map(drop))?;
            spec.security_group_ref = group.as_ref().map(Reference::to_urn);
        }
        edit_ports(spec, request)?;
        edit_proxy(spec, request)?;
        self.edit_certificates(urn, spec, request)?;
        self.edit_targets(urn, network, spec, request)
    }

    /// Returns the NICs of the instance called `name`, or else the NIC of that name.
    fn nics_named(&self, balancer: &Urn, pointer: &str, name: &str) -> Result<Vec<Urn>, Refusal> {
        let urn = named(balancer, Kind::Instance, pointer, name)?;
        self.authorise(&urn, VerbSet::GET, "read")?;
        match (self.live(&urn), self.live(&urn.sibling(Kind::Nic, name))) {
            (Some(instance), _) => Ok(self.state().targets(&instance, Kind::Nic).collect()),
            (None, Some(nic)) => Ok(vec![nic.urn.clone()]),
            (None, None) => Err(Refusal::new(
                RefusalClass::NotFound,
                message!("balancer.member-not-found", "{urn} does not exist, nor does a NIC of that name"),
            )
            .with_code(ErrorCode::NotFound, [urn.clone()])),
        }
    }

    /// Warns about removed members that the labels still select.
    fn check_removed(&mut self, urn: &Urn, request: &ConfigureBalancer) -> Result<(), Refusal> {
        if request.remove_members.is_empty() {
            return Ok(());
        }
        let balancer = self.existing(urn)?;
        let mut members = self.state().member_statuses(&balancer);
        if let (Some(route), Spec::LoadBalancer(spec)) = (&request.route, &balancer.spec) {
            let name = targets::parse_route(route).name();
            members.retain(|member| {
                member.route.is_some_and(|at| spec.frontends[member.frontend].routes()[at].name() == name)
            });
        }
        for name in &request.remove_members {
            if members.iter().any(|member| member.by_label && member.instance.as_ref() == Some(name)) {
                self.warn(message!(
                    "balancer.stays-by-label",
                    "{name} stays a member, because it has the member labels; remove them from the instance"
                ));
            }
        }
        Ok(())
    }

    /// Removes the labels by which load balancers would select a restored copy, because their clients would be served its older
    /// data. An instance that replaces its lost original keeps them, with a warning.
    pub(crate) fn withhold_member_labels(&mut self, put: &mut PutCommand, has_original: bool) {
        let state = self.state().clone();
        let (name, mut withheld) = (put.urn.name(), BTreeSet::new());
        for balancer in state.collection(&put.urn.sibling(Kind::LoadBalancer, "")) {
            let Spec::LoadBalancer(spec) = &balancer.spec else { continue };
            let selectors = backends(spec).filter_map(|backend| backend.target.member_labels.as_ref());
            let matching = selectors
                .filter(|labels| labels.iter().all(|(key, value)| put.labels.get(key) == Some(value)));
            let keys: BTreeSet<String> = matching.flat_map(|labels| labels.keys().cloned()).collect();
            if keys.is_empty() {
                continue;
            }
            let balancer = balancer.urn.name();
            if has_original {
                let labels = list_names(keys.iter().map(|key| format!("{key}={}", put.labels[key])));
                self.warn(message!(
                    "balancer.labels-withheld",
                    "{name} does not get the labels {labels}, because its original exists; add them to make it a member of load balancer {balancer}"
                ));
                withheld.extend(keys);
            } else {
                self.warn(message!(
                    "balancer.restored-member",
                    "{name} has the member labels of load balancer {balancer}, and gets its connections once started; remove the labels to keep it out"
                ));
            }
        }
        put.labels.retain(|key, _| !withheld.contains(key));
    }
}
