//! Whether somebody may make something in a collection, before they have chosen its name.

use rempart_api::{Provider, Urn};

use super::{Asked, VerbSet, covers, is_global, matches, names_of};
use crate::state::State;

impl State {
    /// A resource of `collection` that `subject` may write if they may write any: roles can give `instances/web-*` alone.
    pub fn writable_in(&self, subject: &str, collection: &Urn) -> Urn {
        let (tenant, workspace, own) =
            (collection.tenant(), collection.workspace(), collection.kind().info().provider);
        let asked = Asked {
            tenant,
            workspace: Some(workspace).filter(|name| !name.is_empty()),
            global: is_global(collection.kind()),
        };
        let counts =
            |provider| provider == own || (own, provider) == (Provider::Snapshots, Provider::Storage);
        self.assignments_of(tenant, subject, Some(workspace))
            .filter(|assignment| {
                assignment.scopes.iter().any(|scope| covers(scope, asked, &self.core.region))
            })
            .flat_map(|assignment| &assignment.roles)
            .flat_map(|role| self.role_rights(tenant, role).all())
            .filter(|(provider, _, verbs)| counts(*provider) && verbs.hold(VerbSet::PUT))
            .find_map(|(_, resource, _)| {
                let named = collection.with_name(&resource.rsplit('/').next()?.replace('*', "x"));
                let is_meant =
                    !named.name().is_empty() && names_of(&named).iter().any(|name| matches(resource, name));
                is_meant.then_some(named)
            })
            .unwrap_or_else(|| collection.with_name("x"))
    }
}
