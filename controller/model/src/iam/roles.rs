//! Rules for roles and role assignments: bounds, and rejection of entries that could never grant anything.

use rempart_api::Provider;
use rempart_api::authorization::{Permission, RoleAssignmentSpec, RoleScope, RoleSpec};

use super::permissions::MAX_PATTERNS;
use crate::core::explanation::Explanation;
use crate::core::object::Object;
use crate::core::refusal::{Faults as _, FieldError};
use crate::core::spec::{SpecRules, check_count, check_text, max_subject_length, without};
use crate::core::state::State;
use crate::core::state::permissions::{Permissions, VerbSet, is_pattern, provider_of, tenant_providers};

const MAX_PERMISSIONS: usize = 256;
const MAX_RESOURCES: usize = 256;
const MAX_VERBS: usize = 16;

impl SpecRules for RoleSpec {
    without!(zone, admit, usage, meters, status, explain, dependents);

    fn check(&self, state: &State, faults: &mut Vec<FieldError>) {
        check_count(faults, "/spec/permissions", self.permissions.len(), 1, MAX_PERMISSIONS);
        for (position, permission) in self.permissions.iter().enumerate() {
            check_permission(state, faults, &format!("/spec/permissions/{position}"), permission);
        }
        let patterns = Permissions::compile(self).patterns();
        if patterns > MAX_PATTERNS {
            let why = message!(
                "role.too-many-wildcards",
                "must have at most {MAX_PATTERNS} distinct resources that contain *; got {patterns}"
            );
            faults.add("/spec/permissions", why);
        }
    }
}

fn check_permission(state: &State, faults: &mut Vec<FieldError>, pointer: &str, permission: &Permission) {
    let at = format!("{pointer}/provider");
    check_text(faults, &*at, &permission.provider, 64);
    let is_offered = |provider: &Provider| state.core.version.0 >= provider.since();
    if provider_of(&permission.provider).filter(is_offered).is_none() {
        let offered: Vec<_> = tenant_providers().filter(is_offered).map(Provider::name).collect();
        let truncated: String = permission.provider.chars().take(64).collect();
        faults.add(
            at,
            message!(
                "role.unknown-provider",
                "{truncated:?} is not a supported provider; supported providers: {}",
                offered.join(", ")
            ),
        );
    }
    let at = format!("{pointer}/resources");
    check_count(faults, &at, permission.resources.len(), 1, MAX_RESOURCES);
    for (position, resource) in permission.resources.iter().enumerate() {
        check_text(faults, format!("{at}/{position}"), resource, 256);
    }
    let at = format!("{pointer}/verb");
    check_count(faults, &at, permission.verb.len(), 1, MAX_VERBS);
    for (position, verb) in permission.verb.iter().enumerate() {
        if VerbSet::read(verb).is_none() {
            let truncated: String = verb.chars().take(16).collect();
            let why = message!(
                "role.unknown-verb",
                "{truncated:?} is not a valid verb; use get, list, put, delete, post, post.start, post.stop, post.restart or *"
            );
            faults.add(format!("{at}/{position}"), why);
        }
    }
}

impl SpecRules for RoleAssignmentSpec {
    without!(zone, admit, usage, meters, status, dependents);

    fn check(&self, state: &State, faults: &mut Vec<FieldError>) {
        check_count(faults, "/spec/roles", self.roles.len(), 1, 32);
        for (position, role) in self.roles.iter().enumerate() {
            check_text(faults, format!("/spec/roles/{position}"), role, 64);
        }
        check_count(faults, "/spec/subs", self.subs.len(), 1, 256);
        for (position, subject) in self.subs.iter().enumerate() {
            check_text(faults, format!("/spec/subs/{position}"), subject, max_subject_length(state));
            if subject != "*" && is_pattern(subject) {
                let why = message!(
                    "role.partial-subject",
                    "must be an exact subject, or * for all subjects known to the tenant"
                );
                faults.add(format!("/spec/subs/{position}"), why);
            }
        }
        check_count(faults, "/spec/scopes", self.scopes.len(), 1, 256);
        for (position, scope) in self.scopes.iter().enumerate() {
            check_scope(state, faults, &format!("/spec/scopes/{position}"), scope);
        }
    }

    fn explain(&self, state: &State, object: &Object) -> Option<Explanation> {
        // An assignment may name missing roles. It grants nothing until they exist, which is reported nowhere else.
        let missing: Vec<&str> = self
            .roles
            .iter()
            .map(String::as_str)
            .filter(|role| !state.has_role(object.urn.tenant(), role))
            .collect();
        let names = missing.join(", ");
        let message = match missing.len() {
            0 => return None,
            1 => message!(
                "status.role-missing",
                "Role {names} does not exist, so it grants no permissions until it is created. To see the existing roles, run: \
        rempart list roles"
            ),
            _ => message!(
                "status.roles-missing",
                "Roles {names} do not exist, so they grant no permissions until they are created. To see the existing roles, run: \
        rempart list roles"
            ),
        };
        Some(Explanation::shared("RoleMissing", message))
    }
}

fn check_scope(state: &State, faults: &mut Vec<FieldError>, pointer: &str, scope: &RoleScope) {
    for (field, names, most) in [
        ("tenants", &scope.tenants, 64),
        ("regions", &scope.regions, 64),
        ("workspaces", &scope.workspaces, 256),
    ] {
        let Some(names) = names else { continue };
        check_count(faults, &format!("{pointer}/{field}"), names.len(), 0, most);
        for (position, name) in names.iter().enumerate() {
            let at = format!("{pointer}/{field}/{position}");
            check_text(faults, &*at, name, 64);
            if field == "regions" && *state.core().region != **name {
                let truncated: String = name.chars().take(64).collect();
                faults.add(at, message!("role.unknown-region", "region {truncated:?} does not exist"));
            }
        }
    }
}

#[cfg(test)]
mod tests;
