//! Owners and their parts, and deletion protection.
//!
//! A workflow records the instance, network service, network or workspace that it creates a resource for. Only the `delete` workflow acts on that:
//! a plain DELETE keeps the parts, and a later resource of the owner's name does not inherit them. `core/tx/owners.rs` records the
//! uids. The parts of a composite resource are *managed* instead (`composite.rs`).

use std::sync::Arc;

use rempart_api::workflow::{NETWORK_OWNER_ANNOTATION, OWNER_ANNOTATION};
use rempart_api::{ErrorCode, Kind, Parts, Provider, StringMap, Urn, protection};
use uuid::Uuid;

use super::object::{Detail, InstanceDetail, Object, ServiceReport};
use super::refusal::Refusal;
use super::spec::Spec;
use super::state::State;

/// Returns the annotation that a workflow gives the parts of `owner`, if they get one.
pub(crate) fn annotation_for(owner: &Urn) -> Option<String> {
    match owner.kind().parts() {
        Parts::OwnedByName => Some(owner.name().to_owned()),
        // Networks had parts before annotations could name a collection, so only exports annotate those.
        Parts::Owned if owner.kind() != Kind::Network => {
            Some(format!("{}/{}", owner.kind().info().collection, owner.name()))
        }
        _ => None,
    }
}

/// Replaces the owner in the annotations of a resource of `kind`. An empty name disowns it.
pub(crate) fn annotate(annotations: &mut StringMap, kind: Kind, owner: Option<&str>) {
    annotations.remove(OWNER_ANNOTATION);
    annotations.remove(NETWORK_OWNER_ANNOTATION);
    let Some(owner) = owner else { return };
    let is_network_part = kind.info().provider == Provider::Network && !owner.is_empty();
    let key = if is_network_part { NETWORK_OWNER_ANNOTATION } else { OWNER_ANNOTATION };
    annotations.insert(key.to_owned(), owner.to_owned());
}

impl Object {
    /// Returns the resource that this one is a part of.
    ///
    /// The annotation takes precedence: it is all that released clients and imports leave, and users empty it to keep a part.
    pub(crate) fn owner(&self) -> Option<Urn> {
        let annotated =
            self.annotations.get(OWNER_ANNOTATION).or_else(|| self.annotations.get(NETWORK_OWNER_ANNOTATION));
        let Some(name) = annotated.filter(|_| self.manager().is_none() && !self.urn.workspace().is_empty())
        else {
            return self.owner.as_ref().map(|owner| owner.urn.clone());
        };
        if let Some((collection, name)) = name.split_once('/') {
            let kind = Kind::stored()
                .find(|kind| kind.parts() == Parts::Owned && kind.info().collection == collection)?;
            return rempart_api::check_name(name).ok().map(|()| self.urn.sibling(kind, name));
        }
        rempart_api::check_name(name).ok()?;
        Some(match self.urn.kind() {
            Kind::BlockStorage | Kind::Nic | Kind::PublicIp => self.urn.sibling(Kind::Instance, name),
            _ => Urn::in_tenant(Kind::Workspace, self.urn.tenant(), name),
        })
    }

    /// Returns whether this resource, which names `owner`, was created for it and not for an earlier resource of that name. Without a
    /// `recorded` uid, only the order of their creation tells.
    pub(crate) fn was_created_for(&self, recorded: Option<Uuid>, owner: &Object) -> bool {
        recorded.map_or(self.created_at >= owner.created_at, |uid| uid == owner.uid)
    }

    /// Returns whether this is a part of `owner`. `is_attached` says whether that owner uses it.
    pub(crate) fn is_part_of(&self, owner: &Object, is_attached: bool) -> bool {
        // Before cluster version 5, imports and the CLI of 0.2.0 left only an annotation, and created the parts first.
        let is_annotated_only = self.owner.as_ref().is_none_or(|recorded| recorded.urn != owner.urn);
        self.owner().as_ref() == Some(&owner.urn)
            && (self.was_created_for(self.owner_uid(), owner) || is_annotated_only && is_attached)
    }

    pub(crate) fn owner_uid(&self) -> Option<Uuid> {
        self.owner.as_ref()?.uid
    }

    /// Returns the composite resource that manages this one.
    pub fn manager(&self) -> Option<&Urn> {
        self.owner.as_ref().filter(|owner| owner.manages).map(|owner| &owner.urn)
    }

    /// Returns whether deletion protection is on.
    pub(crate) fn is_protected(&self) -> bool {
        protection::KINDS.contains(&self.urn.kind()) && protection::is_protected(&self.extensions)
    }

    /// Refuses a request that would change or use this resource, if it is a part of a managed service.
    pub(crate) fn check_unmanaged(&self) -> Result<(), Refusal> {
        let Some(manager) = self.manager() else { return Ok(()) };
        let why = message!(
            "composite.managed",
            "{} is managed by {manager}; change or delete that resource instead",
            self.urn
        );
        Err(Refusal::conflict(why).with_code(ErrorCode::Managed, [manager.clone()]))
    }

    pub(crate) fn check_not_protected(&self) -> Result<(), Refusal> {
        if !self.is_protected() {
            return Ok(());
        }
        let why = message!(
            "workflow.protected",
            "{} has deletion protection; turn it off first (rempart unprotect)",
            self.urn
        );
        Err(Refusal::conflict(why).with_code(ErrorCode::Protected, [self.urn.clone()]))
    }
}

impl State {
    /// Returns the resources that were created for `owner`, even if their annotation has disowned them since.
    pub(crate) fn parts_of<'a>(&'a self, owner: &'a Urn) -> impl Iterator<Item = &'a Arc<Object>> + 'a {
        let first = (owner.clone(), Urn::global(Kind::Region, ""));
        let entries = self.parts.range(first..).take_while(move |(of, _)| of == owner);
        entries.filter_map(|(_, part)| self.get(part))
    }

    /// Returns the instance of a composite resource, with its detail.
    pub fn guest_of<'a>(&'a self, owner: &'a Object) -> Option<(&'a Object, &'a InstanceDetail)> {
        self.managed_by(&owner.urn).find_map(|part| match &part.detail {
            Detail::Instance(detail) => Some((&**part, &**detail)),
            _ => None,
        })
    }

    /// Returns the report on the service of a composite resource, if its guest has the current configuration.
    pub(crate) fn current_service_report<'a>(&'a self, owner: &'a Object) -> Option<&'a ServiceReport> {
        let report = self.guest_of(owner)?.1.service.as_ref()?.report.as_ref();
        report.filter(|report| report.revision == owner.resource_version)
    }

    /// Returns the owner to show for `part`. That is none if a later resource has taken the name of its owner.
    pub(crate) fn visible_owner(&self, part: &Object) -> Option<Urn> {
        let is_attached = || self.referrers(&part.urn).next().is_some();
        part.owner().filter(|urn| self.get(urn).is_none_or(|owner| part.is_part_of(owner, is_attached())))
    }

    /// Returns the parts that a composite resource manages.
    pub(crate) fn managed_by<'a>(&'a self, owner: &'a Urn) -> impl Iterator<Item = &'a Arc<Object>> + 'a {
        self.parts_of(owner).filter(|part| part.manager().is_some())
    }

    /// Returns the subnet, route table and gateway that have the name of `network` and no owner. The CLI of 0.2.0 and the exports of
    /// 0.3.0 record nothing else about the parts of a network.
    pub(crate) fn unrecorded_parts(&self, network: &Urn) -> Vec<&Object> {
        let name = network.name();
        let inside = |kind| Urn::in_network(kind, network.tenant(), network.workspace(), name, name);
        let gateway = Some(network.sibling(Kind::InternetGateway, name))
            .filter(|gateway| self.routes_through(network, gateway));
        let candidates = [Kind::Subnet, Kind::RouteTable].map(inside).into_iter().chain(gateway);
        candidates
            .filter_map(|urn| self.get(&urn))
            .map(|part| &**part)
            .filter(|part| part.owner().is_none() && !part.annotations.contains_key(OWNER_ANNOTATION))
            .collect()
    }

    /// Returns whether a route of `network` leads to `gateway`.
    pub(crate) fn routes_through(&self, network: &Urn, gateway: &Urn) -> bool {
        let tables =
            Urn::in_network(Kind::RouteTable, network.tenant(), network.workspace(), network.name(), "");
        let mut tables = self.collection(&tables).filter(|table| !table.is_deleting());
        tables.any(|table| self.targets(table, Kind::InternetGateway).any(|target| target == *gateway))
    }

    pub(crate) fn index_ownership(&mut self, old: Option<&Object>, new: Option<&Object>) {
        if old.map(|old| (old.uid, &old.owner)) == new.map(|new| (new.uid, &new.owner)) {
            return;
        }
        let entry = |object: &Object| Some((object.owner.as_ref()?.urn.clone(), object.urn.clone()));
        if let Some(old) = old {
            entry(old).and_then(|entry| self.parts.remove(&entry));
            self.composites.remove(&old.urn);
        }
        if let Some(new) = new {
            self.parts.extend(entry(new));
            if desired_parts(self, new).is_some() {
                self.composites.insert(new.urn.clone());
            }
        }
    }
}

/// A resource that a composite resource consists of. An instance among the parts is kept running.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Part {
    pub(crate) urn: Urn,
    pub(crate) spec: Spec,
    /// Set for the parts that hold nothing of value, and are replaced instead of updated. They are all replaced together, as soon as
    /// one has another revision or has lost its data.
    pub(crate) revision: Option<String>,
}

/// Returns the URN of the assignment that [`Tx::assign_creator`] creates. It is specific to the workspace's uid, not just its name.
pub(crate) fn creators_assignment(workspace: &Object) -> Urn {
    let digits = workspace.uid.simple().to_string();
    let name = format!("{}-creator-{}", workspace.urn.name(), &digits[digits.len() - 12..]);
    Urn::in_tenant(Kind::RoleAssignment, workspace.urn.tenant(), &name)
}

/// Returns the desired parts of `owner` in creation order; `None` if it is not composite.
pub(crate) fn desired_parts(state: &State, owner: &Object) -> Option<Vec<Part>> {
    #[cfg(test)]
    if let Some(parts) = crate::composite::tests::parts(owner) {
        return Some(parts);
    }
    owner.spec.rules().parts(state, owner)
}

/// Annotation that records the revision with which a part was created.
pub(crate) const REVISION_ANNOTATION: &str = "rempart.revision";

impl Part {
    /// Returns whether `actual` is this part in its desired revision.
    pub(crate) fn is_met_by(&self, actual: &Object) -> bool {
        self.urn == actual.urn
            && actual.annotations.get(REVISION_ANNOTATION) == self.revision.as_ref()
            && !actual.is_deleting()
    }
}
