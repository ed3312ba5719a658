//! The members of a tenant, and the accounts that its invitations have created.
//!
//! Invariant: the list says nothing about an account that the tenant has merely named in a role assignment, not even that it exists.

use std::collections::BTreeMap;

use rempart_api::member::{DISPLAY_NAME, TenantMember, TenantMemberList};
use rempart_api::user::SUBJECT_PREFIX;
use rempart_api::{Kind, Urn};
use uuid::Uuid;

use super::grants::account_of;
use super::permissions::{ALL_SUBJECTS, account_subject};
use crate::core::object::{Object, UserDetail};
use crate::core::spec::Spec;
use crate::core::state::State;

impl UserDetail {
    /// Returns the uid of the tenant that invited the account, if nobody has ever accepted that invitation.
    pub fn inviting_tenant(&self) -> Option<Uuid> {
        self.invited_by.filter(|_| self.passkeys.is_empty() && self.resets.is_empty())
    }
}

impl Object {
    /// Returns the name of the person who has this account.
    pub fn display_name(&self) -> Option<String> {
        if let Spec::User(spec) = &self.spec { spec.display_name.clone() } else { None }
    }
}

fn entry<'a>(members: &'a mut BTreeMap<String, TenantMember>, subject: &str) -> &'a mut TenantMember {
    members
        .entry(subject.to_owned())
        .or_insert_with(|| TenantMember { subject: subject.to_owned(), ..TenantMember::default() })
}

impl State {
    /// Returns the members of a tenant that may create `limit` accounts; `None` if it does not exist.
    pub fn tenant_members(&self, tenant: &str, limit: u32) -> Option<TenantMemberList> {
        let object = self.get(&Urn::global(Kind::Tenant, tenant))?;
        let Spec::Tenant(spec) = &object.spec else { return None };
        let mut members = BTreeMap::new();
        for assignment in self.of_tenant(Kind::RoleAssignment, tenant) {
            let Spec::RoleAssignment(assigned) = &assignment.spec else { continue };
            for subject in assigned.subs.iter().filter(|subject| *subject != ALL_SUBJECTS) {
                let member = entry(&mut members, subject);
                member.roles.extend(assigned.roles.iter().cloned());
                if let Some(name) =
                    assignment.annotations.get(DISPLAY_NAME).filter(|_| assigned.subs.len() == 1)
                {
                    member.display_name = Some(name.clone());
                }
            }
        }
        for account in self.of_tenant(Kind::ServiceAccount, tenant) {
            entry(&mut members, &account_subject(tenant, account.urn.name()));
        }
        // An invited account without roles stays listed, so that an owner can remove it and regain the invitation.
        for (user, credentials) in self.accounts_invited_by(object.uid) {
            let subject = format!("{SUBJECT_PREFIX}{}", user.urn.name());
            if members.contains_key(&subject) || self.check_user_deletable(&user.urn).is_ok() {
                let member = entry(&mut members, &subject);
                member.display_name = user.display_name();
                member.invitation_expires_at =
                    credentials.inviting_tenant().and(self.invitation_expiry(credentials));
            }
        }
        for owner in &spec.owners {
            entry(&mut members, owner).owner = true;
        }
        // Only operators write these two lists.
        for subject in spec.owners.iter().chain(spec.subjects.iter().flatten()) {
            if let (Some(member), Some(user)) = (members.get_mut(subject), self.user_of(subject)) {
                member.display_name = user.display_name();
            }
        }
        for member in members.values_mut() {
            member.roles.sort();
            member.roles.dedup();
        }
        let invitations_left =
            if spec.subjects.is_some() { 0 } else { self.invitations_left(object.uid, limit) };
        Some(TenantMemberList { items: members.into_values().collect(), invitations_left })
    }

    /// Returns the tenant that answers for a request of `subject`: the `addressed` one if they belong to it, or else the one that has
    /// created their account, while they belong to it.
    pub fn accountable_tenant(&self, subject: &str, addressed: Option<&str>) -> Option<String> {
        if let Some(tenant) = addressed.filter(|tenant| self.knows(tenant, subject)) {
            return Some(tenant.to_owned());
        }
        let account = account_of(subject)?;
        if account.kind() == Kind::ServiceAccount {
            return Some(account.tenant().to_owned());
        }
        let inviter = self.by_uid(self.get(&account)?.credentials()?.invited_by?)?;
        self.knows(inviter.urn.name(), subject).then(|| inviter.urn.name().to_owned())
    }

    pub(crate) fn invitations_left(&self, tenant: Uuid, limit: u32) -> u32 {
        limit.saturating_sub(u32::try_from(self.accounts_invited_by(tenant).count()).unwrap_or(u32::MAX))
    }

    fn accounts_invited_by(&self, tenant: Uuid) -> impl Iterator<Item = (&Object, &UserDetail)> {
        let accounts = self.of_kind(Kind::User).filter_map(|user| Some((&**user, user.credentials()?)));
        accounts.filter(move |(_, credentials)| credentials.invited_by == Some(tenant))
    }
}
