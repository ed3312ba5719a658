//! The indexes of compiled roles and of role assignments. `iam::permissions` evaluates them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use rempart_api::authorization::{RoleAssignmentSpec, RoleScope, RoleSpec};
use rempart_api::{Kind, Provider, Scope, Urn};

use super::{Name, State};
use crate::core::object::Object;
use crate::core::spec::Spec;

/// An assignment for more workspaces than this is indexed as tenant-wide. It may name 65,536 workspaces for 256 subjects.
const MAX_INDEXED_WORKSPACES: usize = 16;

/// A set of verbs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct VerbSet(u8);

impl VerbSet {
    /// GET of an item.
    pub const GET: VerbSet = VerbSet(1);

    /// GET of a collection.
    pub const LIST: VerbSet = VerbSet(2);

    /// `GET` and `LIST`.
    pub const READ: VerbSet = VerbSet(1 + 2);

    /// PUT.
    pub const PUT: VerbSet = VerbSet(4);

    /// DELETE.
    pub const DELETE: VerbSet = VerbSet(8);

    /// POST `start`.
    pub const START: VerbSet = VerbSet(16);

    /// POST `stop`.
    pub const STOP: VerbSet = VerbSet(32);

    /// POST `restart`.
    pub const RESTART: VerbSet = VerbSet(64);

    /// Every other POST.
    pub const ACT: VerbSet = VerbSet(128);

    /// Every POST.
    pub const POST: VerbSet = VerbSet(16 + 32 + 64 + 128);

    /// All verbs.
    pub const ALL: VerbSet = VerbSet(255);

    /// Parses a verb of a permission. Case-insensitive, because SECA's specification and its SDK differ.
    pub fn read(text: &str) -> Option<VerbSet> {
        Some(match text.to_ascii_lowercase().as_str() {
            "get" => VerbSet::GET,
            "list" => VerbSet::LIST,
            "put" => VerbSet::PUT,
            "delete" => VerbSet::DELETE,
            "post" => VerbSet::POST,
            "post.start" => VerbSet::START,
            "post.stop" => VerbSet::STOP,
            "post.restart" => VerbSet::RESTART,
            "*" => VerbSet::ALL,
            _ => return None,
        })
    }

    /// Returns whether this set contains all of `asked`.
    pub fn contains(self, requested: VerbSet) -> bool {
        self.0 & requested.0 == requested.0
    }

    /// Returns the verbs of `asked` that are not in this set.
    pub(crate) fn missing(self, requested: VerbSet) -> VerbSet {
        VerbSet(requested.0 & !self.0)
    }

    /// Returns the intersection with `others`.
    pub(crate) fn intersection(self, others: VerbSet) -> VerbSet {
        VerbSet(self.0 & others.0)
    }

    pub(crate) fn union(self, other: VerbSet) -> VerbSet {
        VerbSet(self.0 | other.0)
    }

    pub(crate) fn is_empty(self) -> bool {
        self.0 == 0
    }
}

/// A compiled role: verbs by provider and resource. Exact names are looked up; wildcard patterns are tried in turn.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct Permissions {
    pub(crate) exact: BTreeMap<(Provider, String), VerbSet>,
    pub(crate) patterns: BTreeMap<(Provider, String), VerbSet>,
}

impl Permissions {
    /// Compiles a role. Unknown providers and verbs are ignored.
    pub(crate) fn compile(role: &RoleSpec) -> Permissions {
        let mut permissions = Permissions::default();
        for permission in &role.permissions {
            let Some(provider) = provider_of(&permission.provider) else { continue };
            let verbs = permission.verb.iter().filter_map(|verb| VerbSet::read(verb));
            let verbs = verbs.fold(VerbSet::default(), VerbSet::union);
            for resource in &permission.resources {
                permissions.add(provider, resource, verbs);
            }
        }
        permissions
    }

    fn add(&mut self, provider: Provider, resource: &str, verbs: VerbSet) {
        let map = if is_pattern(resource) { &mut self.patterns } else { &mut self.exact };
        let held = map.entry((provider, resource.to_owned())).or_default();
        *held = held.union(verbs);
    }

    /// Returns the number of distinct wildcard resources.
    pub(crate) fn patterns(&self) -> usize {
        self.patterns.len()
    }

    /// Returns the verbs granted on a resource with these names.
    pub(crate) fn on(&self, provider: Provider, names: &[String]) -> VerbSet {
        let exact = names.iter().filter_map(|name| self.exact.get(&(provider, name.clone()))).copied();
        let mut verbs = exact.fold(VerbSet::default(), VerbSet::union);
        for ((_, pattern), more) in
            self.patterns.range((provider, String::new())..).take_while(|((key, _), _)| *key == provider)
        {
            if !verbs.contains(*more) && names.iter().any(|name| matches(pattern, name)) {
                verbs = verbs.union(*more);
            }
        }
        verbs
    }

    /// Returns every grant as provider, resource and verbs.
    pub(crate) fn all(&self) -> impl Iterator<Item = (Provider, &str, VerbSet)> {
        let all = self.exact.iter().chain(&self.patterns);
        all.map(|((provider, resource), verbs)| (*provider, resource.as_str(), *verbs))
    }
}

impl State {
    /// Adds `object` to the permission indexes.
    pub(crate) fn index_permissions(&mut self, object: &Object) {
        match &object.spec {
            Spec::Role(role) if !object.is_deleting() => {
                self.permissions.insert(object.urn.clone(), Arc::new(Permissions::compile(role)));
            }
            Spec::RoleAssignment(assignment) if !object.is_deleting() => {
                for entry in entries(&object.urn, assignment) {
                    self.assigned.insert(entry);
                }
            }
            _ => {}
        }
    }

    /// Removes `old` from the permission indexes.
    pub(crate) fn unindex_permissions(&mut self, old: &Object) {
        match &old.spec {
            Spec::Role(_) => {
                self.permissions.remove(&old.urn);
            }
            Spec::RoleAssignment(assignment) => {
                for entry in entries(&old.urn, assignment) {
                    self.assigned.remove(&entry);
                }
            }
            _ => {}
        }
    }
}

/// Returns whether a resource name contains a wildcard.
pub(crate) fn is_pattern(text: &str) -> bool {
    text.contains('*')
}

/// Whether `pattern` matches `text`; `*` stands for any run of characters, slashes included. Linear in both but for
/// backing up to the last `*`.
pub(crate) fn matches(pattern: &str, text: &str) -> bool {
    let (pattern, text) = (pattern.as_bytes(), text.as_bytes());
    let (mut p, mut t) = (0, 0);
    let mut last: Option<(usize, usize)> = None;
    while t < text.len() {
        match pattern.get(p) {
            Some(b'*') => {
                last = Some((p, t));
                p += 1;
            }
            Some(byte) if *byte == text[t] => {
                p += 1;
                t += 1;
            }
            _ => match last {
                Some((star, from)) => {
                    last = Some((star, from + 1));
                    p = star + 1;
                    t = from + 1;
                }
                None => return false,
            },
        }
    }
    pattern[p..].iter().all(|byte| *byte == b'*')
}

/// Returns the names by which permissions may refer to a resource: SECA's system roles, reference implementation and metadata each
/// use a different one. A collection (empty name) also matches the wildcard for its items.
pub(crate) fn names_of(urn: &Urn) -> Vec<String> {
    let info = urn.kind().info();
    let mut names = vec![info.collection.to_owned()];
    if info.scope == Scope::Network {
        names.push(format!("networks/{}", info.collection));
        names.push(format!("networks/{}/{}", urn.network(), info.collection));
    }
    if !urn.name().is_empty() {
        return names.into_iter().map(|name| format!("{name}/{}", urn.name())).collect();
    }
    let items: Vec<_> = names.iter().map(|name| format!("{name}/*")).collect();
    names.into_iter().chain(items).collect()
}

/// Returns the index entries of an assignment: one for each subject and workspace that it may apply to.
pub(super) fn entries<'a>(
    urn: &'a Urn,
    assignment: &'a RoleAssignmentSpec,
) -> impl Iterator<Item = (Name, Name, Name, Urn)> + 'a {
    let tenant = Name::from(urn.tenant());
    let mut places: BTreeSet<&str> = assignment.scopes.iter().flat_map(workspaces_of).collect();
    if places.contains("") || places.len() > MAX_INDEXED_WORKSPACES {
        places = BTreeSet::from([""]);
    }
    assignment.subs.iter().flat_map(move |subject| {
        let (tenant, subject) = (tenant.clone(), Name::from(subject.as_str()));
        let entry = move |workspace: &str| (subject.clone(), tenant.clone(), workspace.into(), urn.clone());
        places.clone().into_iter().map(entry)
    })
}

/// The workspaces that a scope is for; an empty name if it is for all of the tenant.
fn workspaces_of(scope: &RoleScope) -> impl Iterator<Item = &str> {
    // Clients without optional lists send empty ones.
    let listed = scope.workspaces.as_deref().filter(|names| !names.is_empty());
    let all = listed.is_none().then_some("");
    all.into_iter().chain(listed.into_iter().flatten().map(String::as_str))
}

/// Providers with resources inside tenants.
pub(crate) fn tenant_providers() -> impl Iterator<Item = Provider> {
    let is_tenant_scoped = |provider: &Provider| {
        Kind::table().iter().any(|row| row.provider == *provider && row.scope != rempart_api::Scope::Global)
    };
    // Regions are public, but SECA's system roles name their provider anyway.
    Provider::all().filter(move |provider| *provider == Provider::Region || is_tenant_scoped(provider))
}

/// The provider that a permission names, with or without its version.
pub(crate) fn provider_of(text: &str) -> Option<Provider> {
    tenant_providers().find(|provider| text == provider.name() || text == provider.id())
}
