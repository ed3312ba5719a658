//! Permissions within a tenant: SECA's roles and role assignments, evaluated from `State` alone.
//!
//! Invariants: access is denied unless an assignment or tenant ownership allows it, or the kind is readable by all members. There are
//! no deny rules. Roles are compiled once ([`Permissions`]); a permission check reads the assignments of two subjects (the caller and
//! `*`) and never a role's spec. See `docs/design/0006-roles.md` for the rationale.

mod assigned;
mod system;
mod writable_name;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use rempart_api::authorization::{RoleAssignmentSpec, RoleScope, RoleSpec};
use rempart_api::{Kind, Provider, Scope, Urn};

use crate::kinds::{Spec, provider_of};
use crate::object::Object;
use crate::state::State;

use assigned::entries;
pub use system::system_roles;
pub(crate) use system::{SYSTEM_PREFIX, WORKSPACE_ADMIN};

/// Maximum number of distinct wildcard resources in one role. Each permission check tries them in turn.
pub(crate) const MAX_PATTERNS: usize = 256;

/// In an assignment: every subject the tenant knows.
pub(crate) const ALL_SUBJECTS: &str = "*";

static NO_PERMISSIONS: Permissions = Permissions { exact: BTreeMap::new(), patterns: BTreeMap::new() };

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
    fn missing(self, requested: VerbSet) -> VerbSet {
        VerbSet(requested.0 & !self.0)
    }

    /// Returns the intersection with `others`.
    fn intersection(self, others: VerbSet) -> VerbSet {
        VerbSet(self.0 & others.0)
    }

    fn union(self, other: VerbSet) -> VerbSet {
        VerbSet(self.0 | other.0)
    }

    fn is_empty(self) -> bool {
        self.0 == 0
    }
}

/// A compiled role: verbs by provider and resource. Exact names are looked up; wildcard patterns are tried in turn.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct Permissions {
    exact: BTreeMap<(Provider, String), VerbSet>,
    patterns: BTreeMap<(Provider, String), VerbSet>,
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
    fn on(&self, provider: Provider, names: &[String]) -> VerbSet {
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
    fn all(&self) -> impl Iterator<Item = (Provider, &str, VerbSet)> {
        let all = self.exact.iter().chain(&self.patterns);
        all.map(|((provider, resource), verbs)| (*provider, resource.as_str(), *verbs))
    }
}

/// Returns whether a resource name contains a wildcard.
pub(crate) fn is_pattern(text: &str) -> bool {
    text.contains('*')
}

/// Whether `pattern` matches `text`; `*` stands for any run of characters, slashes included. Linear in both but for
/// backing up to the last `*`.
fn matches(pattern: &str, text: &str) -> bool {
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
fn names_of(urn: &Urn) -> Vec<String> {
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

impl State {
    /// Whether `subject` may do all of `verbs` to `urn` (a collection, if its name is empty) of a tenant.
    pub fn is_allowed(&self, subject: &str, urn: &Urn, verbs: VerbSet) -> bool {
        let tenant = if urn.kind() == Kind::Tenant { urn.name() } else { urn.tenant() };
        // Fast path: most callers own the tenant, so skip building the names.
        if self.owns(tenant, subject) {
            return true;
        }
        if urn.kind().is_readable_by_members() && VerbSet::READ.contains(verbs) && self.knows(tenant, subject)
        {
            return true;
        }
        let access_in = |workspace| AccessScope { tenant, workspace, global: is_global(urn.kind()) };
        let (provider, names) = (urn.kind().info().provider, names_of(urn));
        if urn.kind() == Kind::Workspace && !urn.name().is_empty() {
            // SECA checks reads of a workspace in that workspace's scope, and all other verbs in the tenant's scope.
            let (read, rest) = (verbs.intersection(VerbSet::READ), VerbSet::READ.missing(verbs));
            return self.holds(subject, access_in(Some(urn.name())), provider, &names, read)
                && self.holds(subject, access_in(None), provider, &names, rest);
        }
        let workspace = (!urn.workspace().is_empty()).then_some(urn.workspace());
        let holds = |provider| self.holds(subject, access_in(workspace), provider, &names, verbs);
        // Storage permissions also apply to snapshots, because SECA's roles know no snapshot provider.
        holds(provider) || provider == Provider::Snapshots && holds(Provider::Storage)
    }

    /// Returns whether `subject` holds `verbs` in the scope `asked`. The lookups do not depend on whether the resource exists.
    fn holds(
        &self,
        subject: &str,
        access: AccessScope<'_>,
        provider: Provider,
        names: &[String],
        verbs: VerbSet,
    ) -> bool {
        let mut missing = verbs;
        if self.owns(access.tenant, subject) {
            return true;
        }
        // The creator of ten thousand workspaces has an assignment for each; skip those for other workspaces.
        for assignment in
            self.assignments_of(access.tenant, subject, Some(access.workspace.unwrap_or_default()))
        {
            if missing.is_empty() {
                break;
            }
            if assignment.scopes.iter().any(|scope| covers(scope, access, &self.core.region)) {
                for role in &assignment.roles {
                    missing = self.role_permissions(access.tenant, role).on(provider, names).missing(missing);
                }
            }
        }
        missing.is_empty()
    }

    /// Returns the first permission that an assignment would grant in `tenant` and that `giver` lacks. Only owners may assign a role
    /// that does not exist yet, since it could later grant anything.
    pub(crate) fn missing_for_assignment(
        &self,
        grantor: &str,
        tenant: &str,
        assignment: &RoleAssignmentSpec,
    ) -> Option<String> {
        if self.owns(tenant, grantor) {
            return None;
        }
        if let Some(missing) = assignment.roles.iter().find(|role| !self.has_role(tenant, role)) {
            let truncated: String = missing.chars().take(64).collect();
            return Some(format!("role {truncated} does not exist and could later grant any permission"));
        }
        let everywhere = [None];
        for scope in &assignment.scopes {
            let workspaces: Vec<Option<&str>> = match scope.workspaces.as_deref() {
                Some(names) if !names.is_empty() => names.iter().map(|name| Some(name.as_str())).collect(),
                _ => everywhere.to_vec(),
            };
            for role in &assignment.roles {
                if let Some(missing) =
                    self.missing_permission(grantor, tenant, &workspaces, self.role_permissions(tenant, role))
                {
                    return Some(format!("role {role}: {missing}"));
                }
            }
        }
        None
    }

    /// Returns the first of `rights` that `giver` lacks in any of `workspaces` (`None` means the whole tenant).
    pub(crate) fn missing_permission(
        &self,
        grantor: &str,
        tenant: &str,
        workspaces: &[Option<&str>],
        permissions: &Permissions,
    ) -> Option<String> {
        for (provider, resource, verbs) in permissions.all() {
            for workspace in workspaces {
                let global = provider == Provider::Authorization;
                let access = AccessScope { tenant, workspace: *workspace, global };
                // If a held pattern matches another pattern as text, it matches everything that the other does. Granting a
                // collection includes its items.
                let mut names = vec![resource.to_owned()];
                if !resource.contains('/') {
                    names.push(format!("{resource}/*"));
                }
                if !self.holds(grantor, access, provider, &names, verbs) {
                    return Some(format!("{} on {resource}", provider.name()));
                }
            }
        }
        None
    }

    /// Returns whether `subject` holds all permissions of `role` in a workspace.
    pub(crate) fn holds_role(&self, subject: &str, workspace: &Urn, role: &str) -> bool {
        let tenant = workspace.tenant();
        if self.owns(tenant, subject) {
            return true;
        }
        let permissions = self.role_permissions(tenant, role);
        self.missing_permission(subject, tenant, &[Some(workspace.name())], permissions).is_none()
    }

    /// Returns the first permission that the named service account holds and `giver` lacks. Setting an account's keys allows
    /// impersonating it.
    pub(crate) fn missing_for_account(&self, grantor: &str, tenant: &str, name: &str) -> Option<String> {
        let account = account_subject(tenant, name);
        if self.owns(tenant, &account) && !self.owns(tenant, grantor) {
            return Some(format!("{account} owns tenant {tenant}"));
        }
        self.direct_assignments(tenant, &account, None)
            .find_map(|assignment| self.missing_for_assignment(grantor, tenant, assignment))
    }

    /// Returns the workspaces of a tenant that `subject` may see. A subject unknown to the tenant sees none.
    pub fn visible_workspaces(&self, subject: &str, tenant: &str) -> Visibility {
        let all = Urn::in_tenant(Kind::Workspace, tenant, "");
        if self.is_allowed(subject, &all, VerbSet::LIST) {
            return Visibility::All;
        }
        let assignments = self.assignments_of(tenant, subject, None);
        let scopes = assignments.flat_map(|assignment| &assignment.scopes);
        let candidates: BTreeSet<&String> =
            scopes.filter_map(|scope| scope.workspaces.as_ref()).flatten().collect();
        let visible = candidates.into_iter().filter(|name| {
            let access = AccessScope { tenant, workspace: Some(name), global: false };
            self.holds(subject, access, Provider::Workspace, &names_of(&all), VerbSet::LIST)
        });
        Visibility::Only(visible.cloned().collect())
    }

    /// Returns whether `subject` is an owner, a service account of the tenant, or named in an assignment.
    pub fn knows(&self, tenant: &str, subject: &str) -> bool {
        self.owns(tenant, subject)
            || subject.starts_with(&account_subject(tenant, ""))
            || (subject != ALL_SUBJECTS && self.direct_assignments(tenant, subject, None).next().is_some())
    }

    /// Whether `subject` is one of the tenant's service accounts.
    pub(crate) fn is_account(&self, tenant: &str, subject: &str) -> bool {
        let name = subject.strip_prefix(&account_subject(tenant, ""));
        name.is_some_and(|name| self.get(&Urn::in_tenant(Kind::ServiceAccount, tenant, name)).is_some())
    }

    /// A role as the tenant sees it: its own, or the system's.
    pub(crate) fn find_role(&self, urn: &Urn) -> Option<&Arc<Object>> {
        system::by_name(urn.name()).or_else(|| self.get(urn))
    }

    fn role_permissions(&self, tenant: &str, name: &str) -> &Permissions {
        if let Some(permissions) = system::permissions(name) {
            return permissions;
        }
        self.permissions
            .get(&Urn::in_tenant(Kind::Role, tenant, name))
            .map_or(&NO_PERMISSIONS, |permissions| permissions)
    }

    pub(crate) fn has_role(&self, tenant: &str, name: &str) -> bool {
        system::permissions(name).is_some()
            || self.permissions.contains_key(&Urn::in_tenant(Kind::Role, tenant, name))
    }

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

    /// Whether `subject` is one of the tenant's owners.
    pub fn owns(&self, tenant: &str, subject: &str) -> bool {
        match self.get(&Urn::global(Kind::Tenant, tenant)).map(|tenant| &tenant.spec) {
            Some(Spec::Tenant(tenant)) => tenant.owners.iter().any(|owner| owner == subject),
            _ => false,
        }
    }
}

/// The subject of a service account's tokens.
fn account_subject(tenant: &str, name: &str) -> String {
    format!("sa:{tenant}/{name}")
}

/// The part of a collection that a subject may see.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Visibility {
    /// Every item.
    All,
    /// Only the items with these names.
    Only(BTreeSet<String>),
}

/// The scope of a permission check.
#[derive(Debug, Clone, Copy)]
struct AccessScope<'a> {
    tenant: &'a str,
    /// `None` for the tenant level.
    workspace: Option<&'a str>,
    /// The resource belongs to no region.
    global: bool,
}

fn is_global(kind: Kind) -> bool {
    kind.info().provider == Provider::Authorization
}

fn covers(scope: &RoleScope, access: AccessScope<'_>, region: &str) -> bool {
    // Clients without optional lists send empty ones.
    let among = |names: &Option<Vec<String>>, name: Option<&str>| match names.as_deref() {
        None | Some([]) => true,
        Some(names) => name.is_some_and(|name| names.iter().any(|known| known == name)),
    };
    among(&scope.tenants, Some(access.tenant))
        && (access.global || among(&scope.regions, Some(region)))
        && among(&scope.workspaces, access.workspace)
}

#[cfg(test)]
mod tests;
