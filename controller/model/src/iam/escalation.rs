//! Prevents privilege escalation: no subject can grant permissions that it lacks, whether through roles, assignments, keys or
//! references.

use std::collections::BTreeSet;

use rempart_api::authorization::{RoleAssignmentSpec, RoleScope};
use rempart_api::tenancy::TenantSpec;
use rempart_api::{Kind, Urn};
use uuid::Uuid;

use super::permissions::{ALL_SUBJECTS, SYSTEM_PREFIX, WORKSPACE_ADMIN};
use crate::core::command::PutCommand;
use crate::core::object::Object;
use crate::core::ownership::creators_assignment;
use crate::core::refusal::{Faults as _, Refusal};
use crate::core::spec::references::ResolvedReference;
use crate::core::spec::{LinkStrength, Spec};
use crate::core::state::SHARED_TENANT;
use crate::core::state::permissions::{Permissions, VerbSet};
use crate::core::tx::{CREATED_PHASES, Tx};

/// Refuses writes to system roles, which are the same in every tenant.
pub(crate) fn check_no_system_role(urn: &Urn) -> Result<(), Refusal> {
    if urn.kind() == Kind::Role && urn.name().starts_with(SYSTEM_PREFIX) {
        return Err(Refusal::forbidden(message!(
            "role.reserved-prefix",
            "{urn}: role names that start with {SYSTEM_PREFIX} are reserved for built-in roles; choose another name"
        )));
    }
    Ok(())
}

/// Refuses scopes that name another tenant, without revealing whether that tenant exists.
fn check_own_tenant(tenant: &str, assignment: &RoleAssignmentSpec) -> Result<(), Refusal> {
    let mut faults = Vec::new();
    for (position, scope) in assignment.scopes.iter().enumerate() {
        for (index, name) in scope.tenants.iter().flatten().enumerate() {
            if name != tenant {
                let truncated: String = name.chars().take(64).collect();
                let why = message!(
                    "role.scope-outside-tenant",
                    "a role assignment can apply only to its own tenant, {tenant}; got {truncated:?}"
                );
                faults.add(format!("/spec/scopes/{position}/tenants/{index}"), why);
            }
        }
    }
    faults.into_result()
}

impl Tx {
    /// Authorises the permissions that a PUT grants and the resources that it uses, beyond the object it writes. Runs before any
    /// check that could reveal whether a resource exists.
    pub(crate) fn check_permissions(
        &self,
        put: &PutCommand,
        old: Option<&Object>,
        references: &[ResolvedReference<'_>],
    ) -> Result<(), Refusal> {
        check_no_system_role(&put.urn)?;
        // The references of a composite resource were authorised when it was written.
        if self.manager.is_some() {
            return Ok(());
        }
        // Only operators write global resources, and their permissions are not a tenant's.
        if put.urn.tenant().is_empty() {
            return Ok(());
        }
        if put.urn.tenant() == SHARED_TENANT {
            return match put.urn.kind() {
                Kind::Role | Kind::RoleAssignment => Err(Refusal::forbidden(message!(
                    "role.shared-tenant",
                    "tenant {SHARED_TENANT} cannot have roles: its catalogue is readable by everyone and writable by operators"
                ))),
                _ => Ok(()),
            };
        }
        let (grantor, tenant) = (self.actor.as_str(), put.urn.tenant());
        let same = |old: &Object| old.spec == put.spec;
        let missing = match &put.spec {
            // An unchanged spec grants nothing new.
            _ if old.is_some_and(same) => None,
            Spec::Role(role) => {
                self.state.missing_permission(grantor, tenant, &[None], &Permissions::compile(role))
            }
            Spec::RoleAssignment(assignment) => {
                check_own_tenant(tenant, assignment)?;
                self.check_subjects(tenant, assignment)?;
                self.state.missing_for_assignment(grantor, tenant, assignment)
            }
            Spec::ServiceAccount(_) => self.state.missing_for_account(grantor, tenant, put.urn.name()),
            _ => None,
        };
        if let Some(missing) = missing {
            return Err(Refusal::forbidden(message!(
                "role.escalation",
                "{}: you cannot grant permissions that you do not have: {missing}",
                put.urn
            )));
        }
        self.check_link_permissions(put, references)
    }

    /// Enforces the operator's allowlist of subjects for a tenant's role assignments, if there is one.
    fn check_subjects(&self, tenant: &str, assignment: &RoleAssignmentSpec) -> Result<(), Refusal> {
        let tenant_spec = self.state.get(&Urn::global(Kind::Tenant, tenant)).map(|object| &object.spec);
        let Some(Spec::Tenant(tenants)) = tenant_spec else { return Ok(()) };
        let TenantSpec { owners, subjects: Some(subjects), .. } = &**tenants else { return Ok(()) };
        let known: BTreeSet<&String> = owners.iter().chain(subjects).collect();
        let mut faults = Vec::new();
        for (position, subject) in assignment.subs.iter().enumerate() {
            let known = known.contains(subject) || subject == ALL_SUBJECTS;
            if !known && !self.state.is_account(tenant, subject) {
                let truncated: String = subject.chars().take(128).collect();
                let why = message!(
                    "role.unknown-subject",
                    "{truncated:?} is not an allowed subject of tenant {tenant}; ask the operator to add it to the tenant's subjects"
                );
                faults.add(format!("/spec/subs/{position}"), why);
            }
        }
        faults.into_result()
    }

    /// Makes the creator of a workspace its admin, as SECA requires, unless the creator already has those permissions. The
    /// assignment is visible, can be removed by owners, and is deleted with the workspace.
    pub(crate) fn assign_creator(&mut self, workspace: &Object) {
        // Only for entries with a request id: older entries created no assignment, and must replay to the same state.
        if self.request_id().is_none() || workspace.urn.tenant() == SHARED_TENANT {
            return;
        }
        if self.state.holds_role(&self.actor, &workspace.urn, WORKSPACE_ADMIN) {
            return;
        }
        let spec = RoleAssignmentSpec {
            roles: vec![WORKSPACE_ADMIN.to_owned()],
            subs: vec![self.actor.clone()],
            scopes: vec![RoleScope {
                workspaces: Some(vec![workspace.urn.name().to_owned()]),
                ..RoleScope::default()
            }],
        };
        // Derived from the workspace's uid, which is unique.
        let uid = Uuid::from_u128(workspace.uid.as_u128() ^ 1);
        let urn = creators_assignment(workspace);
        if self.state.by_uid(uid).is_none() && self.state.get(&urn).is_none() {
            let object = self.new_object(urn, uid, spec.into(), &CREATED_PHASES);
            self.write(object);
        }
    }

    /// Authorises references to resources outside the object's workspace. Checks by name only, whether or not the target exists.
    fn check_link_permissions(
        &self,
        put: &PutCommand,
        references: &[ResolvedReference<'_>],
    ) -> Result<(), Refusal> {
        for ResolvedReference { link, target, .. } in references.iter().filter(|resolved| !resolved.unchanged)
        {
            let Ok(target) = target else { continue };
            let same_workspace = !put.urn.workspace().is_empty() && target.workspace() == put.urn.workspace();
            // Shared resources are public, and references to other tenants are never valid.
            if target.tenant() != put.urn.tenant() || same_workspace {
                continue;
            }
            let (verbs, verb) = match link.strength {
                LinkStrength::Strong => (VerbSet::PUT, "put"),
                _ => (VerbSet::GET, "get"),
            };
            if !self.state.is_allowed(&self.actor, target, verbs) {
                return Err(Refusal::forbidden(message!(
                    "role.reference-denied",
                    "{}: you do not have permission to use {target} ({verb})",
                    link.pointer
                )));
            }
        }
        Ok(())
    }
}
