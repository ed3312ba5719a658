//! Ends permissions together with the account, role or workspace that they name.
//!
//! SECA's role assignments hold names, and a name can be reused once its resource is deleted. Invariant: no permission passes to a
//! later holder of a name. The resources in a tenant's own role are patterns, which are meant to cover later resources too.

use std::collections::BTreeSet;
use std::sync::Arc;

use rempart_api::authorization::{RoleAssignmentSpec, RoleScope};
use rempart_api::member::{DISPLAY_NAME, IMAGE_USER};
use rempart_api::user::SUBJECT_PREFIX;
use rempart_api::{Kind, Urn};

use super::permissions::account_subject;
use crate::core::object::Object;
use crate::core::spec::Spec;
use crate::core::state::{Name, State};
use crate::core::tx::Tx;
use crate::core::version::ClusterVersion;

/// A name in a role assignment.
#[derive(Clone, Copy)]
enum GrantedName<'a> {
    Subject(&'a str),
    Role(&'a str),
    Workspace(&'a str),
}

impl GrantedName<'_> {
    fn is_in(self, assignment: &RoleAssignmentSpec) -> bool {
        match self {
            Self::Subject(name) => assignment.subs.iter().any(|subject| subject == name),
            Self::Role(name) => assignment.roles.iter().any(|role| role == name),
            Self::Workspace(name) => workspaces_of(assignment).any(|workspace| workspace == name),
        }
    }

    fn remove_from(self, assignment: &mut RoleAssignmentSpec) {
        match self {
            Self::Subject(name) => assignment.subs.retain(|subject| subject != name),
            Self::Role(name) => assignment.roles.retain(|role| role != name),
            Self::Workspace(name) => assignment.scopes.retain_mut(|scope| remove_workspace(scope, name)),
        }
    }
}

fn workspaces_of(assignment: &RoleAssignmentSpec) -> impl Iterator<Item = &String> {
    assignment.scopes.iter().flat_map(|scope| scope.workspaces.iter().flatten())
}

/// Removes a workspace from a scope, and returns whether to keep the scope. Without any workspace, it would cover the whole tenant.
fn remove_workspace(scope: &mut RoleScope, name: &str) -> bool {
    match &mut scope.workspaces {
        Some(workspaces) if !workspaces.is_empty() => {
            workspaces.retain(|workspace| workspace != name);
            !workspaces.is_empty()
        }
        _ => true,
    }
}

/// Returns the subject of a user account or a service account.
fn subject_of(account: &Urn) -> Option<String> {
    match account.kind() {
        Kind::User => Some(format!("{SUBJECT_PREFIX}{}", account.name())),
        Kind::ServiceAccount => Some(account_subject(account.tenant(), account.name())),
        _ => None,
    }
}

/// Returns the user account or service account that has a subject, whether or not it exists.
pub fn account_of(subject: &str) -> Option<Urn> {
    if let Some(name) = subject.strip_prefix(SUBJECT_PREFIX) {
        return Some(Urn::global(Kind::User, name));
    }
    let (tenant, name) = subject.strip_prefix("sa:")?.split_once('/')?;
    Some(Urn::in_tenant(Kind::ServiceAccount, tenant, name))
}

/// Returns the assignment that grants images beside the one that gives an invited member their role.
pub(crate) fn image_assignment(role_assignment: &Urn) -> Urn {
    let name = format!("{}-images", role_assignment.name());
    Urn::in_tenant(Kind::RoleAssignment, role_assignment.tenant(), &name)
}

fn is_from_invitation(object: &Object) -> bool {
    object.annotations.contains_key(DISPLAY_NAME)
}

impl State {
    /// Returns the assignments with which invitations of cluster version 6 granted all images of a tenant.
    pub fn grants_of_all_images(&self) -> impl Iterator<Item = &Urn> {
        let grants_all = |object: &&Arc<Object>| {
            is_from_invitation(object)
                && matches!(&object.spec, Spec::RoleAssignment(spec) if GrantedName::Role(IMAGE_USER).is_in(spec))
        };
        self.of_kind(Kind::RoleAssignment).filter(grants_all).map(|object| &object.urn)
    }

    fn assignments_naming(&self, tenant: &str, name: GrantedName<'_>) -> Vec<Urn> {
        let names_it =
            |object: &&Arc<Object>| matches!(&object.spec, Spec::RoleAssignment(spec) if name.is_in(spec));
        self.of_tenant(Kind::RoleAssignment, tenant)
            .filter(names_it)
            .map(|object| object.urn.clone())
            .collect()
    }
}

impl Tx {
    /// Revokes the permissions that name a resource whose deletion has begun.
    pub(crate) fn revoke_grants(&mut self, deleted: &Urn) {
        if self.state.core.version < ClusterVersion::WITH_REVOKED_GRANTS {
            return;
        }
        if let Some(subject) = subject_of(deleted) {
            self.revoke_roles_of(&subject);
            return self.remove_from_tenants(&subject);
        }
        if deleted.kind() == Kind::Tenant {
            return self.revoke_accounts_of(deleted.name());
        }
        // The assignments of a deleted tenant are deleted anyway, and searching them for each workspace would take quadratic time.
        if self
            .state
            .get(&Urn::global(Kind::Tenant, deleted.tenant()))
            .is_none_or(|tenant| tenant.is_deleting())
        {
            return;
        }
        let name = match deleted.kind() {
            Kind::Role => GrantedName::Role(deleted.name()),
            Kind::Workspace => GrantedName::Workspace(deleted.name()),
            Kind::Image => return self.revoke_image(deleted),
            Kind::RoleAssignment => return self.remove_image_role(deleted),
            _ => return,
        };
        for assignment in self.state.assignments_naming(deleted.tenant(), name) {
            self.revoke(&assignment, name);
        }
    }

    /// Revokes what the deletions of earlier cluster versions have left. Only an invitation proves that its workspaces once existed;
    /// any other assignment may be waiting for them.
    pub(crate) fn revoke_leftover_grants(&mut self) {
        let state = self.state.clone();
        let is_missing = |subject: &&String| {
            account_of(subject).is_some_and(|account| {
                account.kind() == Kind::ServiceAccount && state.get(&account).is_none()
            })
        };
        for tenant in state.of_kind(Kind::Tenant) {
            let Spec::Tenant(spec) = &tenant.spec else { continue };
            // A tenant may be waiting for its own account.
            let own = account_subject(tenant.urn.name(), "");
            for owner in spec.owners.iter().filter(is_missing).filter(|owner| !owner.starts_with(&own)) {
                self.remove_from_tenants(owner);
            }
        }
        for object in state.of_kind(Kind::RoleAssignment) {
            let Spec::RoleAssignment(assignment) = &object.spec else { continue };
            for subject in assignment.subs.iter().filter(is_missing) {
                self.revoke(&object.urn, GrantedName::Subject(subject));
            }
            for workspace in workspaces_of(assignment) {
                let urn = Urn::in_tenant(Kind::Workspace, object.urn.tenant(), workspace);
                if is_from_invitation(object) && state.get(&urn).is_none() {
                    self.revoke(&object.urn, GrantedName::Workspace(workspace));
                }
            }
        }
    }

    /// Revokes the permissions of all service accounts of a tenant, including those that it has never created.
    fn revoke_accounts_of(&mut self, tenant: &str) {
        let prefix = account_subject(tenant, "");
        let first = (Name::from(&*prefix), Name::default(), Name::default(), Urn::global(Kind::Region, ""));
        let entries = self.state.assigned.range(first..).take_while(|(named, ..)| named.starts_with(&prefix));
        let subjects: BTreeSet<Name> = entries.map(|(subject, ..)| subject.clone()).collect();
        for subject in subjects {
            self.revoke_roles_of(&subject);
        }
    }

    /// Removes a subject from the role assignments of all tenants.
    pub(super) fn revoke_roles_of(&mut self, subject: &str) {
        let first = (Name::from(subject), Name::default(), Name::default(), Urn::global(Kind::Region, ""));
        let entries = self.state.assigned.range(first..).take_while(|(named, ..)| **named == *subject);
        let assignments: Vec<Urn> = entries.map(|(.., urn)| urn.clone()).collect();
        for assignment in assignments {
            self.revoke(&assignment, GrantedName::Subject(subject));
        }
    }

    /// Removes a subject from the owners and the allowed subjects of all tenants, even if that leaves one without an owner.
    fn remove_from_tenants(&mut self, subject: &str) {
        let state = self.state.clone();
        for tenant in state.of_kind(Kind::Tenant) {
            let Spec::Tenant(old) = &tenant.spec else { continue };
            if old.owners.iter().chain(old.subjects.iter().flatten()).any(|named| named == subject) {
                let mut spec = (**old).clone();
                spec.owners.retain(|owner| owner != subject);
                if let Some(subjects) = &mut spec.subjects {
                    subjects.retain(|allowed| allowed != subject);
                }
                self.replace_spec(tenant, spec.into());
            }
        }
    }

    /// Removes a name from an assignment, and deletes an assignment that then grants nothing.
    fn revoke(&mut self, urn: &Urn, name: GrantedName<'_>) {
        let Some(object) = self.state.get(urn).cloned() else { return };
        let Spec::RoleAssignment(old) = &object.spec else { return };
        let mut spec = (**old).clone();
        name.remove_from(&mut spec);
        if spec.subs.is_empty() || spec.roles.is_empty() || spec.scopes.is_empty() {
            self.remove_assignment(urn);
        } else if spec != **old {
            self.replace_spec(&object, spec.into());
        }
        // A member was given images for use in these workspaces.
        let images = image_assignment(urn);
        if matches!(name, GrantedName::Workspace(_))
            && self.state.get(urn).is_none()
            && self.state.get(&images).is_some_and(|images| is_from_invitation(images))
        {
            self.remove_assignment(&images);
        }
    }

    /// Removes an assignment, and the role that an invitation has created for it.
    pub(crate) fn remove_assignment(&mut self, urn: &Urn) {
        self.remove(urn);
        if self.state.core.version >= ClusterVersion::WITH_REVOKED_GRANTS {
            self.remove_image_role(urn);
        }
    }

    fn remove_image_role(&mut self, assignment: &Urn) {
        let role = Urn::in_tenant(Kind::Role, assignment.tenant(), assignment.name());
        if self.state.get(&role).is_some_and(|role| is_from_invitation(role)) {
            self.remove(&role);
            self.revoke_grants(&role);
        }
    }

    /// Removes an image from the roles that invitations have created.
    fn revoke_image(&mut self, image: &Urn) {
        let resource = format!("images/{}", image.name());
        let state = self.state.clone();
        for object in state.of_tenant(Kind::Role, image.tenant()).filter(|role| is_from_invitation(role)) {
            let Spec::Role(old) = &object.spec else { continue };
            let mut role = (**old).clone();
            role.permissions.retain_mut(|permission| {
                permission.resources.retain(|named| *named != resource);
                !permission.resources.is_empty()
            });
            if role.permissions.is_empty() {
                self.remove(&object.urn);
                self.revoke_grants(&object.urn);
            } else if role != **old {
                self.replace_spec(object, role.into());
            }
        }
    }

    fn replace_spec(&mut self, old: &Object, spec: Spec) {
        let mut object = Object { spec, ..old.clone() };
        object.count_request(self.now);
        self.write(object);
    }
}

#[cfg(test)]
mod tests;
