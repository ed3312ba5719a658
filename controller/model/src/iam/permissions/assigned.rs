//! Index of role assignments by subject and workspace, so that a permission check reads only the relevant ones. The creator of a
//! workspace is assigned a role in it, and may create ten thousand.

use rempart_api::authorization::RoleAssignmentSpec;
use rempart_api::{Kind, Urn};

use super::ALL_SUBJECTS;
use crate::core::spec::Spec;
use crate::core::state::{Name, State};

impl State {
    /// Returns the assignments that name `subject`, or `*` if the tenant knows the subject. `place` restricts them to one workspace
    /// (empty: the tenant level).
    pub(super) fn assignments_of(
        &self,
        tenant: &str,
        subject: &str,
        scope: Option<&str>,
    ) -> impl Iterator<Item = &RoleAssignmentSpec> {
        let (first, more) = match scope {
            None | Some("") => (scope, None),
            workspace => (Some(""), workspace),
        };
        let assignments_for = |subject| {
            let in_workspace = more.map(|_| self.direct_assignments(tenant, subject, more));
            self.direct_assignments(tenant, subject, first).chain(in_workspace.into_iter().flatten())
        };
        let wildcard = assignments_for(ALL_SUBJECTS);
        // `*` covers only subjects that the tenant knows.
        let wildcard = self.knows(tenant, subject).then_some(wildcard).into_iter().flatten();
        // A subject that is literally `*` has no assignments of its own.
        let own = (subject != ALL_SUBJECTS).then(|| assignments_for(subject)).into_iter().flatten();
        own.chain(wildcard)
    }

    /// Returns the assignments that name `subject` for one workspace (empty: tenant-wide). With `None`, returns those for any
    /// workspace, possibly with duplicates.
    pub(super) fn direct_assignments(
        &self,
        tenant: &str,
        subject: &str,
        workspace: Option<&str>,
    ) -> impl Iterator<Item = &RoleAssignmentSpec> + use<'_> {
        let (tenant, subject) = (Name::from(tenant), Name::from(subject));
        let workspace = workspace.map(Name::from);
        let from = workspace.clone().unwrap_or_default();
        let first = (subject.clone(), tenant.clone(), from, Urn::global(Kind::Region, ""));
        let all = self.assigned.range(first..).take_while(move |(key_subject, key_tenant, at, _)| {
            *key_tenant == tenant
                && *key_subject == subject
                && workspace.as_ref().is_none_or(|workspace| at == workspace)
        });
        all.filter_map(|(.., urn)| match &self.objects.get(urn)?.spec {
            Spec::RoleAssignment(assignment) => Some(&**assignment),
            _ => None,
        })
    }
}
