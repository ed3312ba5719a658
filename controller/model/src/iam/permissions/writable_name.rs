//! Checks whether a subject may create a resource in a collection before its name is chosen.

use rempart_api::{Provider, Urn};

use super::{AccessScope, MAX_PATTERNS, covers, is_global};
use crate::core::state::State;
use crate::core::state::permissions::{Permissions, VerbSet, matches, names_of};

impl State {
    /// Returns a URN in `collection` that `subject` may write, if there is any: a role can grant just `instances/web-*`.
    pub fn writable_in(&self, subject: &str, collection: &Urn) -> Urn {
        let any = collection.with_name("x");
        if self.is_allowed(subject, &any, VerbSet::PUT) {
            return any;
        }
        let (tenant, workspace) = (collection.tenant(), collection.workspace());
        let workspace_scope = Some(workspace).filter(|name| !name.is_empty());
        let access = AccessScope { tenant, workspace: workspace_scope, global: is_global(collection.kind()) };
        let own = collection.kind().info().provider;
        let providers = [Some(own), own.granted_with()];
        let prefixes = names_of(&any);
        self.assignments_of(tenant, subject, Some(workspace))
            .filter(|assignment| {
                assignment.scopes.iter().any(|scope| covers(scope, access, &self.core.region))
            })
            .flat_map(|assignment| &assignment.roles)
            .map(|role| self.role_permissions(tenant, role))
            .flat_map(|permissions| providers.iter().flatten().map(move |provider| (permissions, *provider)))
            .find_map(|(permissions, provider)| {
                prefixes.iter().find_map(|name| permissions.writable(provider, name.trim_end_matches('x')))
            })
            .map_or(any, |name| collection.with_name(&name))
    }
}

impl Permissions {
    /// Returns a writable name under `prefix` (`instances/`). Inspects only the first exact names, so it costs no more than any
    /// other permission check.
    fn writable(&self, provider: Provider, prefix: &str) -> Option<String> {
        let exact = self.exact.range((provider, prefix.to_owned())..).take(MAX_PATTERNS);
        let mut text = prefix.to_owned();
        exact.chain(&self.patterns).find_map(|((key, resource), verbs)| {
            if *key != provider || !verbs.contains(VerbSet::PUT) {
                return None;
            }
            text.truncate(prefix.len());
            text.extend(resource.rsplit('/').next()?.chars().map(|one| if one == '*' { 'x' } else { one }));
            (text.len() > prefix.len() && matches(resource, &text)).then(|| text[prefix.len()..].to_owned())
        })
    }
}
