//! Reports who can do what in a tenant or in the installation, and when they last did.
//!
//! Invariant: like the list of members, a tenant's report says nothing about what a subject is or does outside that tenant.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use rempart_api::access::{
    AccessReport, CredentialKind, CredentialUse, Grant, SecondFactorRule, SubjectAccess, TenantCounts,
};
use rempart_api::authorization::{Permission, RoleAssignmentSpec};
use rempart_api::{Kind, Urn};

use super::grants::account_of;
use super::permissions::ALL_SUBJECTS;
use crate::core::spec::Spec;
use crate::core::state::permissions::VerbSet;
use crate::core::state::{SHARED_TENANT, State};

impl State {
    /// Returns the report on a tenant for one of its administrators; `None` if the tenant does not exist.
    pub fn tenant_access(&self, tenant: &str, reader: &str) -> Option<AccessReport> {
        let mut subjects = BTreeMap::new();
        for member in self.tenant_members(tenant, 0)?.items {
            let access = self.subject_access(Some(tenant), &member.subject);
            let access =
                SubjectAccess { display_name: member.display_name, has_full_access: member.owner, ..access };
            subjects.insert(member.subject, access);
        }
        let mut grants = BTreeMap::new();
        for object in self.of_tenant(Kind::RoleAssignment, tenant) {
            let Spec::RoleAssignment(assignment) = &object.spec else { continue };
            for subject in BTreeSet::from_iter(&assignment.subs) {
                let access = subjects
                    .entry(subject.clone())
                    .or_insert_with(|| self.subject_access(Some(tenant), subject));
                access.grants.push(object.urn.name().to_owned());
            }
            grants.insert(object.urn.name().to_owned(), grant(assignment));
        }
        let may_list_roles = self.is_allowed(reader, &Urn::in_tenant(Kind::Role, tenant, ""), VerbSet::LIST);
        Some(AccessReport {
            required_by_operator: self.rule_of(None) == SecondFactorRule::Everyone,
            roles: if may_list_roles { self.granted_roles(tenant, &grants) } else { BTreeMap::new() },
            grants,
            ..self.report_on(Some(tenant), subjects.into_values().collect())
        })
    }

    /// Returns the report on the installation, whose operators are a setting of the controllers.
    pub fn installation_access(&self, operators: &[String]) -> AccessReport {
        let operators = BTreeSet::from_iter(operators).into_iter().map(|subject| SubjectAccess {
            display_name: self.user_of(subject).and_then(|user| user.display_name()),
            has_full_access: true,
            ..self.subject_access(None, subject)
        });
        let tenants = self.of_kind(Kind::Tenant).map(|tenant| tenant.urn.name());
        let tenants: Vec<&str> = tenants.filter(|name| *name != SHARED_TENANT).collect();
        let with_second_factor =
            tenants.iter().filter(|tenant| self.members_need_second_factor(tenant)).count();
        AccessReport {
            tenants: Some(TenantCounts { total: tenants.len(), with_second_factor }),
            ..self.report_on(None, operators.collect())
        }
    }

    fn report_on(&self, tenant: Option<&str>, subjects: Vec<SubjectAccess>) -> AccessReport {
        AccessReport {
            second_factor: Some(self.rule_of(tenant)),
            required_by_operator: false,
            recorded_since: self.access_to(tenant).and_then(|access| access.recorded_since),
            subjects,
            grants: BTreeMap::new(),
            roles: BTreeMap::new(),
            tenants: None,
        }
    }

    fn subject_access(&self, tenant: Option<&str>, subject: &str) -> SubjectAccess {
        let recorded = self.access_to(tenant).and_then(|access| access.last_uses.get(subject));
        // An earlier use is that of a deleted account with the same name.
        let created_at = account_of(subject).and_then(|account| Some(self.get(&account)?.created_at));
        let mut last_uses: Vec<CredentialUse> = recorded
            .into_iter()
            .flatten()
            .filter(|(_, at)| Some(**at) >= created_at)
            .map(|(credential, at)| CredentialUse { credential: *credential, at: *at })
            .collect();
        last_uses.sort_by_key(|used| Reverse(used.at));
        let lacks_second_factor = match last_uses.first() {
            Some(CredentialUse { credential: CredentialKind::ServiceAccount, .. }) => {
                account_of(subject).is_some_and(|account| !self.trusts_accounts_of(tenant, account.tenant()))
            }
            Some(used) => !used.credential.satisfies_second_factor(),
            // A subject without a prefix can only use built-in tokens.
            None => subject != ALL_SUBJECTS && !subject.contains(':'),
        };
        SubjectAccess {
            subject: subject.to_owned(),
            display_name: None,
            has_full_access: false,
            grants: Vec::new(),
            last_uses,
            lacks_second_factor,
        }
    }

    fn granted_roles(
        &self,
        tenant: &str,
        grants: &BTreeMap<String, Grant>,
    ) -> BTreeMap<String, Vec<Permission>> {
        let names: BTreeSet<&String> = grants.values().flat_map(|grant| &grant.roles).collect();
        let permissions =
            |name: &String| match &self.find_role(&Urn::in_tenant(Kind::Role, tenant, name))?.spec {
                Spec::Role(role) => Some((name.clone(), role.permissions.clone())),
                _ => None,
            };
        names.into_iter().filter_map(permissions).collect()
    }
}

/// Summarises an assignment. Scopes for other regions are included, because they still cover roles and role assignments.
fn grant(assignment: &RoleAssignmentSpec) -> Grant {
    let mut workspaces = BTreeSet::new();
    for scope in &assignment.scopes {
        match scope.workspaces.as_deref() {
            None | Some([]) => return Grant { roles: assignment.roles.clone(), workspaces: None },
            Some(names) => workspaces.extend(names.iter().cloned()),
        }
    }
    Grant { roles: assignment.roles.clone(), workspaces: Some(workspaces.into_iter().collect()) }
}
