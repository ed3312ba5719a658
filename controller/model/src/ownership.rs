//! Owners and their parts.
//!
//! A workflow records the instance, network or workspace that it creates a resource for. Only the `delete` workflow acts on that:
//! a plain DELETE keeps the parts, and they belong to the next resource of the owner's name. The parts of a composite resource are
//! *managed* instead (`composite.rs`).

use std::sync::Arc;

use rempart_api::workflow::{NETWORK_OWNER_ANNOTATION, OWNER_ANNOTATION};
use rempart_api::{Kind, Provider, StringMap, Urn};

use crate::object::Object;
use crate::state::State;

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
        rempart_api::check_name(name).ok()?;
        Some(match self.urn.kind() {
            Kind::BlockStorage | Kind::Nic | Kind::PublicIp => self.urn.sibling(Kind::Instance, name),
            _ => Urn::in_tenant(Kind::Workspace, self.urn.tenant(), name),
        })
    }

    /// Returns the composite resource that manages this one.
    pub(crate) fn manager(&self) -> Option<&Urn> {
        self.owner.as_ref().filter(|owner| owner.manages).map(|owner| &owner.urn)
    }
}

impl State {
    /// Returns the resources that were created for `owner`, even if their annotation has disowned them since.
    pub(crate) fn parts_of<'a>(&'a self, owner: &'a Urn) -> impl Iterator<Item = &'a Arc<Object>> + 'a {
        let first = (owner.clone(), Urn::global(Kind::Region, ""));
        let entries = self.parts.range(first..).take_while(move |(of, _)| of == owner);
        entries.filter_map(|(_, part)| self.get(part))
    }

    /// Returns the parts that a composite resource manages.
    pub(crate) fn managed_by<'a>(&'a self, owner: &'a Urn) -> impl Iterator<Item = &'a Arc<Object>> + 'a {
        self.parts_of(owner).filter(|part| part.manager().is_some())
    }

    pub(crate) fn index_ownership(&mut self, old: Option<&Object>, new: Option<&Object>) {
        // An object keeps its kind and its recorded owner for life.
        if old.map(|old| old.uid) == new.map(|new| new.uid) {
            return;
        }
        let entry = |object: &Object| Some((object.owner.as_ref()?.urn.clone(), object.urn.clone()));
        if let Some(old) = old {
            entry(old).and_then(|entry| self.parts.remove(&entry));
            self.composites.remove(&old.urn);
        }
        if let Some(new) = new {
            self.parts.extend(entry(new));
            if crate::composite::desired_parts(self, new).is_some() {
                self.composites.insert(new.urn.clone());
            }
        }
    }
}
