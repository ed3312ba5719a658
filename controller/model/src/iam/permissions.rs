//! Permissions within a tenant: SECA's roles and role assignments, evaluated from `State` alone.
//!
//! Invariants: access is denied unless an assignment or tenant ownership allows it, or the kind is readable by all members. There are
//! no deny rules. Roles are compiled once ([`Permissions`]); a permission check reads the assignments of two subjects (the caller and
//! `*`) and never a role's spec. See `docs/design/trust.md` for the rationale.

mod assigned;
mod system;
mod writable_name;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use rempart_api::authorization::{RoleAssignmentSpec, RoleScope};
use rempart_api::{Kind, Provider, Urn};

use crate::core::message::Message;
use crate::core::object::Object;
use crate::core::state::State;
use crate::core::state::permissions::{Permissions, VerbSet, names_of};
pub use system::system_roles;
pub(crate) use system::{SYSTEM_PREFIX, WORKSPACE_ADMIN};

/// Maximum number of distinct wildcard resources in one role. Each permission check tries them in turn.
pub(crate) const MAX_PATTERNS: usize = 256;

/// In an assignment: every subject the tenant knows.
pub(crate) const ALL_SUBJECTS: &str = "*";

static NO_PERMISSIONS: Permissions = Permissions { exact: BTreeMap::new(), patterns: BTreeMap::new() };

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
        holds(provider) || provider.granted_with().is_some_and(holds)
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
    ) -> Option<Message> {
        if self.owns(tenant, grantor) {
            return None;
        }
        if let Some(missing) = assignment.roles.iter().find(|role| !self.has_role(tenant, role)) {
            let truncated: String = missing.chars().take(64).collect();
            return Some(message!(
                "role.missing",
                "role {truncated} does not exist and could later grant any permission"
            ));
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
                    return Some(message!("role.missing-permission", "role {role}: {missing}"));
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
    ) -> Option<Message> {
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
                    return Some(message!("role.verb-on-resource", "{} on {resource}", provider.name()));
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
    pub(crate) fn missing_for_account(&self, grantor: &str, tenant: &str, name: &str) -> Option<Message> {
        let account = account_subject(tenant, name);
        if self.owns(tenant, &account) && !self.owns(tenant, grantor) {
            return Some(message!("role.tenant-owner", "{account} owns tenant {tenant}"));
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

    /// Returns the images of a tenant that `subject` may list. A role can name individual ones.
    pub fn visible_images(&self, subject: &str, tenant: &str) -> Visibility {
        if self.is_allowed(subject, &Urn::in_tenant(Kind::Image, tenant, ""), VerbSet::LIST) {
            return Visibility::All;
        }
        let access = AccessScope { tenant, workspace: None, global: false };
        let assignments = self.assignments_of(tenant, subject, Some("")).filter(|assignment| {
            assignment.scopes.iter().any(|scope| covers(scope, access, &self.core.region))
        });
        let roles: BTreeSet<&String> = assignments.flat_map(|assignment| &assignment.roles).collect();
        let permissions = roles.into_iter().flat_map(|role| self.role_permissions(tenant, role).all());
        let names = permissions
            .filter(|(provider, _, verbs)| {
                *provider == Kind::Image.info().provider && verbs.contains(VerbSet::LIST)
            })
            .filter_map(|(_, resource, _)| resource.strip_prefix("images/"))
            .filter(|name| self.get(&Urn::in_tenant(Kind::Image, tenant, name)).is_some());
        Visibility::Only(names.map(str::to_owned).collect())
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

    /// Whether `subject` is one of the tenant's owners.
    pub fn owns(&self, tenant: &str, subject: &str) -> bool {
        self.lookups.tenants_by_owner.contains_entry(subject.into(), Urn::global(Kind::Tenant, tenant))
    }

    /// The resource a path names, looking in the shared catalogue for kinds that alias it.
    pub fn get_visible(&self, urn: &Urn) -> Option<&Arc<Object>> {
        match urn.kind() {
            kind if kind.info().catalogue => self.find_sku(urn),
            Kind::Role => self.find_role(urn),
            _ => self.get(urn),
        }
    }
}

/// The subject of a service account's tokens.
pub(super) fn account_subject(tenant: &str, name: &str) -> String {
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
