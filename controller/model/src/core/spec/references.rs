//! Validates the form of references in a request, beyond whether they resolve.
//!
//! Runs at admission only, not in `apply`: existing log entries were accepted without it, and must replay unchanged. References that
//! a resource already has are exempt.

use std::collections::BTreeSet;

use rempart_api::{Beside, Kind, Reference, ReferenceError, Urn, check_name, check_short_name};

use super::Link;
use crate::core::command::PutCommand;
use crate::core::message::Message;
use crate::core::refusal::{Faults as _, Refusal};
use crate::core::state::{SHARED_TENANT, State, canonical_tenant, is_shared, resolve_in_any_network};

/// Refuses references that exceed SECA's bounds, contradict themselves, or name an impossible target: another region, another tenant
/// (except shared SKUs, images and models), or an invalid name.
///
/// # Errors
/// Names every field at fault.
pub fn check_references(state: &State, put: &PutCommand) -> Result<(), Refusal> {
    let old = state.get(&put.urn).map(|old| &old.spec);
    let links_before: BTreeSet<_> = old.iter().flat_map(|old| old.links()).map(identity).collect();
    let literals_before = old.iter().flat_map(|old| old.rules().literals());
    let literals_before: BTreeSet<_> =
        literals_before.map(|(_, old)| (&*old.resource, old.beside())).collect();
    let region = &state.core().region;
    let mut faults = Vec::new();
    for link in put.spec.links() {
        if links_before.contains(&identity(link.clone())) {
            continue;
        }
        if let Err(why) = check_bounds(link.reference).and_then(|()| check_link(&link, &put.urn, region)) {
            faults.add(link.pointer, why);
        }
    }
    for (pointer, literal) in put.spec.rules().literals() {
        if literals_before.contains(&(&*literal.resource, literal.beside())) {
            continue;
        }
        if let Err(why) = check_bounds(literal).and_then(|()| check_literal(literal, region)) {
            faults.add(pointer, why);
        }
    }
    faults.into_result()
}

fn check_bounds(reference: &Reference) -> Result<(), Message> {
    let resource = ("resource", &*reference.resource, Reference::MAX_RESOURCE);
    let qualifiers = reference.beside().members().map(|(name, text)| (name, text, Reference::MAX_PART));
    for (name, text, max) in std::iter::once(resource).chain(qualifiers) {
        let length = text.chars().count();
        if !(1..=max).contains(&length) {
            return Err(message!(
                "reference.part-length",
                "the reference's {name} must have 1 to {max} characters; got {length}"
            ));
        }
    }
    Ok(())
}

fn check_link(link: &Link<'_>, from: &Urn, region: &str) -> Result<(), Message> {
    let target = match link.reference.resolve(link.kind, from, region) {
        // Check the tenant before the missing network.
        Err(ReferenceError::NetworkMissing(..)) => {
            resolve_in_any_network(link.reference, link.kind, from, region)
        }
        target => target,
    };
    // An unresolvable reference is refused later, along with the other validation errors.
    let Ok(target) = target else { return Ok(()) };
    let info = link.kind.info();
    // The workspace would be silently ignored: this kind is not in a workspace.
    if let Some(workspace_name) = &link.reference.beside().workspace
        && target.workspace().is_empty()
        && *workspace_name != from.workspace()
    {
        return Err(message!(
            "reference.unexpected-workspace",
            "workspace {workspace_name:?} does not apply, because {} resources do not belong to a workspace; omit it",
            info.name
        ));
    }
    let tenant = canonical_tenant(target.tenant());
    let shared = tenant == SHARED_TENANT && is_shared(link.kind) || link.kind == Kind::Model;
    if tenant != from.tenant() && !shared {
        return Err(message!(
            "reference.other-tenant",
            "refers to a resource of tenant {:?}; references to other tenants are not allowed",
            target.tenant()
        ));
    }
    for (field, name) in [("workspace", &target.workspace()), ("network", &target.network())] {
        if !name.is_empty() && check_short_name(name).is_err() {
            return Err(message!("reference.invalid-name", "invalid {field} name {name:?}"));
        }
    }
    // SKU names are case-insensitive.
    if !info.catalogue && check_name(target.name()).is_err() {
        return Err(message!("reference.invalid-name", "invalid {} name {:?}", info.name, target.name()));
    }
    Ok(())
}

/// Checks that a literal address has no qualifiers other than this region.
fn check_literal(literal: &Reference, region: &str) -> Result<(), Message> {
    let qualifiers = literal.beside();
    if let Some(requested) = qualifiers.region.as_ref().filter(|requested| *requested != region) {
        return Err(message!(
            "reference.other-region",
            "region {requested:?} is not available here; this endpoint serves region {region:?}"
        ));
    }
    match qualifiers.members().find(|(name, _)| *name != "region") {
        Some((field, _)) => Err(message!(
            "reference.address-with-field",
            "{} is an address and cannot have a {field}; omit it",
            literal.resource
        )),
        None => Ok(()),
    }
}

/// Returns the references that hold a literal address or block instead of a resource.
pub(crate) fn literals_among<'a>(
    references: impl Iterator<Item = (String, &'a Reference)>,
    kinds: &[Kind],
) -> Vec<(String, &'a Reference)> {
    let is_literal = |reference| {
        super::ReferenceTarget::classify(reference, kinds).is_ok_and(|target| target.kind().is_none())
    };
    references.filter(|(_, reference)| is_literal(*reference)).collect()
}

/// A reference of a new spec.
pub(crate) struct ResolvedReference<'p> {
    pub(crate) link: Link<'p>,
    /// The old spec had the same reference.
    pub(crate) unchanged: bool,
    /// The resolved target, which may not exist.
    pub(crate) target: Result<Urn, ReferenceError>,
}

/// Returns a link's identity, independent of the field that holds it.
pub(crate) fn identity<'a>(link: Link<'a>) -> (Kind, &'a str, &'a Beside) {
    (link.kind, &link.reference.resource, link.reference.beside())
}

#[cfg(test)]
mod tests;
