//! Onboarding, and the invitations of tenants. Each command combines writes of an account, a tenant and role assignments.
//!
//! Invariant: a tenant never changes the credentials of an existing account, and deletes only accounts that it has created.

use std::sync::Arc;

use rempart_api::authorization::{Permission, RoleAssignmentSpec, RoleScope, RoleSpec};
use rempart_api::member::{DISPLAY_NAME, IMAGE_USER};
use rempart_api::tenancy::{Quota, TenantSpec};
use rempart_api::user::{SUBJECT_PREFIX, UserSpec};
use rempart_api::{ErrorCode, Kind, Urn};
use uuid::Uuid;

use crate::core::answer::{Answer, Outcome};
use crate::core::command::PutCommand;
use crate::core::command::members::{ImageAccess, InvitedAccount, MemberCommand, MemberEvent};
use crate::core::object::{Detail, Object, UserDetail};
use crate::core::refusal::{Refusal, RefusalClass};
use crate::core::spec::Spec;
use crate::core::state::canonical_tenant;
use crate::core::tx::Tx;
use crate::iam::grants::image_assignment;
use crate::iam::users::SecretKind;

impl Tx {
    pub(super) fn change_tenant_members(
        &mut self,
        MemberCommand { tenant, event }: &MemberCommand,
    ) -> Outcome {
        match event {
            MemberEvent::Onboard { account, tenant_uid, quota } => {
                self.onboard(account, tenant.name(), *tenant_uid, quota)?
            }
            MemberEvent::Invite { account, assignment_uid, role, workspaces, limit, image_access } => {
                let tenant = self.tenant_open_to_members(tenant)?;
                self.check_invitation(&tenant, role, workspaces, *limit)?;
                self.create_invited(account, Some(tenant.uid))?;
                let assignment = Urn::in_tenant(Kind::RoleAssignment, tenant.urn.name(), &account.name);
                let for_images = image_assignment(&assignment);
                self.assign_invited(account, assignment, *assignment_uid, role, workspaces)?;
                match image_access {
                    Some(access) if access.images.is_empty() => {
                        self.grant_all_images(account, for_images, access)?
                    }
                    Some(access) => self.grant_images(account, for_images, access)?,
                    None => {}
                }
            }
            MemberEvent::Join { user, digest } => {
                self.join_tenant(&*self.tenant_open_to_members(tenant)?, *user, digest)?
            }
            MemberEvent::Remove { subject, is_operator } => {
                self.remove_member(&*self.expect(tenant)?, subject, *is_operator)?
            }
        }
        Ok(Answer::Accepted)
    }

    fn onboard(
        &mut self,
        account: &InvitedAccount,
        tenant: &str,
        uid: Uuid,
        quota: &Quota,
    ) -> Result<(), Refusal> {
        let tenant = Urn::global(Kind::Tenant, canonical_tenant(tenant));
        let name = &account.name;
        for (urn, why) in [
            (
                &Urn::global(Kind::User, name),
                message!(
                    "invitation.user-exists",
                    "user {name} already exists, so nothing was created; choose another name"
                ),
            ),
            (
                &tenant,
                message!(
                    "invitation.tenant-exists",
                    "tenant {} already exists, so nothing was created; choose another name",
                    tenant.name()
                ),
            ),
        ] {
            if self.state.get(urn).is_some() {
                return Err(Refusal::conflict(why).with_code(ErrorCode::AlreadyExists, [urn.clone()]));
            }
        }
        self.create_invited(account, None)?;
        let spec = TenantSpec {
            owners: vec![account.subject()],
            subjects: None,
            suspended: false,
            quota: quota.clone(),
        };
        self.create(&PutCommand::new(tenant, uid, spec), None).map(drop)
    }

    fn create_invited(&mut self, account: &InvitedAccount, invited_by: Option<Uuid>) -> Result<(), Refusal> {
        let spec = UserSpec { display_name: account.display_name.clone() };
        self.create(&PutCommand::new(Urn::global(Kind::User, &account.name), account.uid, spec), None)?;
        let detail = UserDetail {
            invitation: Some((account.digest.clone(), self.now)),
            invited_by,
            ..UserDetail::default()
        };
        self.change_object(account.uid, |_, user| user.detail = Detail::User(Box::new(detail)));
        Ok(())
    }

    /// Assigns a role in `workspaces`, or in the whole tenant if there are none.
    fn assign_invited(
        &mut self,
        account: &InvitedAccount,
        assignment: Urn,
        uid: Uuid,
        role: &str,
        workspaces: &[String],
    ) -> Result<(), Refusal> {
        let scope = match workspaces {
            [] => RoleScope { tenants: Some(vec![assignment.tenant().to_owned()]), ..RoleScope::default() },
            _ => RoleScope { workspaces: Some(workspaces.to_vec()), ..RoleScope::default() },
        };
        let spec = RoleAssignmentSpec {
            roles: vec![role.to_owned()],
            subs: vec![account.subject()],
            scopes: vec![scope],
        };
        let mut put = PutCommand::new(assignment, uid, spec);
        put.annotations.extend(account.display_name.clone().map(|text| (DISPLAY_NAME.to_owned(), text)));
        self.create(&put, None).map(drop)
    }

    /// Lets an account read the named images. They are outside every workspace, so a role in workspaces does not cover them.
    fn grant_images(
        &mut self,
        account: &InvitedAccount,
        assignment: Urn,
        access: &ImageAccess,
    ) -> Result<(), Refusal> {
        for name in &access.images {
            let image = Urn::in_tenant(Kind::Image, assignment.tenant(), name);
            if self.expect(&image)?.is_deleting() {
                return Err(Refusal::not_found(&image));
            }
        }
        let urn = Urn::in_tenant(Kind::Role, assignment.tenant(), assignment.name());
        let mut role = PutCommand::new(urn, access.role_uid, image_role(&access.images));
        role.annotations.extend(account.display_name.clone().map(|text| (DISPLAY_NAME.to_owned(), text)));
        self.create(&role, None)?;
        self.assign_invited(account, assignment, access.assignment_uid, role.urn.name(), &[])
    }

    /// Replays an invitation of cluster version 6, which let an account read all of the tenant's images.
    fn grant_all_images(
        &mut self,
        account: &InvitedAccount,
        assignment: Urn,
        access: &ImageAccess,
    ) -> Result<(), Refusal> {
        let urn = Urn::in_tenant(Kind::Role, assignment.tenant(), IMAGE_USER);
        let role = PutCommand::new(urn, access.role_uid, image_role(&["*".to_owned()]));
        match self.state.get(&role.urn) {
            None => drop(self.create(&role, None)?),
            Some(existing) if existing.spec == role.spec => {}
            // The owner has not chosen this role, so it must grant nothing that they would not expect.
            Some(_) => {
                return Err(Refusal::conflict(message!(
                    "invitation.image-role",
                    "the tenant has its own version of the role {IMAGE_USER}; invite without access to images, and then assign that role yourself"
                )));
            }
        }
        self.assign_invited(account, assignment, access.assignment_uid, IMAGE_USER, &[])
    }

    /// Returns a tenant, unless it is being deleted or only the operator chooses its members.
    fn tenant_open_to_members(&self, urn: &Urn) -> Result<Arc<Object>, Refusal> {
        self.check_parent(&Urn::in_tenant(Kind::RoleAssignment, urn.name(), ""))?;
        let tenant = self.expect(urn)?;
        if matches!(&tenant.spec, Spec::Tenant(spec) if spec.subjects.is_some()) {
            return Err(Refusal::conflict(message!(
                "invitation.operator-chooses",
                "the operator chooses who can join tenant {}; ask the operator for an invitation",
                urn.name()
            )));
        }
        Ok(tenant)
    }

    fn check_invitation(
        &self,
        tenant: &Object,
        role: &str,
        workspaces: &[String],
        limit: u32,
    ) -> Result<(), Refusal> {
        let name = tenant.urn.name();
        if limit == 0 {
            return Err(Refusal::conflict(message!(
                "invitation.disabled",
                "tenants cannot invite people in this installation; ask the operator for an invitation"
            )));
        }
        if self.state.invitations_left(tenant.uid, limit) == 0 {
            return Err(Refusal::conflict(message!(
                "invitation.limit",
                "tenant {name} has reached its limit of invited accounts ({limit}), which includes former members who belong to another tenant; remove a member or an unused invitation, or ask the operator"
            )));
        }
        // An ordinary assignment may name what does not exist yet. Here that is a typing error, which the invited person would pay for.
        if !self.state.has_role(name, role) {
            return Err(Refusal::not_found(&Urn::in_tenant(Kind::Role, name, role)));
        }
        workspaces.iter().try_for_each(|workspace| {
            self.expect(&Urn::in_tenant(Kind::Workspace, name, workspace)).map(drop)
        })
    }

    fn join_tenant(&mut self, tenant: &Object, user: Uuid, digest: &str) -> Result<(), Refusal> {
        let is_open = |credentials: &UserDetail| {
            credentials.inviting_tenant() == Some(tenant.uid)
                && self.state.secret_kind(credentials, digest, self.now) == Some(SecretKind::Invitation)
        };
        let user = self.state.by_uid(user).filter(|user| user.credentials().is_some_and(is_open)).cloned();
        let user = user.ok_or_else(|| {
            Refusal::conflict(message!(
                "passkey.spent",
                "the invitation or recovery code has just been used or replaced"
            ))
        })?;
        let (name, actor) = (tenant.urn.name(), self.actor.clone());
        // A member who opens a colleague's link would otherwise use it up, and take that colleague's name and role.
        if self.state.knows(name, &actor) {
            return Err(Refusal::conflict(message!(
                "invitation.already-member",
                "you already belong to tenant {name}; send the link to the person whom it invites"
            )));
        }
        self.replace_subject(name, &format!("{SUBJECT_PREFIX}{}", user.urn.name()), Some(&actor));
        self.remove(&user.urn);
        Ok(())
    }

    fn remove_member(&mut self, tenant: &Object, subject: &str, is_operator: bool) -> Result<(), Refusal> {
        let name = tenant.urn.name();
        if self.state.owns(name, subject) {
            return Err(Refusal::conflict(message!(
                "membership.owner",
                "{subject} owns tenant {name}; only an operator can change its owners"
            )));
        }
        let had_roles = self.replace_subject(name, subject, None);
        let created =
            self.state.user_of(subject).and_then(|user| Some((user.urn.clone(), user.credentials()?)));
        match created.filter(|(_, credentials)| credentials.invited_by == Some(tenant.uid)) {
            // An account that nobody has accepted always goes, or its link would stay valid.
            Some((urn, credentials))
                if credentials.inviting_tenant().is_some()
                    || !is_operator && self.state.check_user_deletable(&urn).is_ok() =>
            {
                self.remove(&urn)
            }
            _ if had_roles => {}
            _ => {
                return Err(Refusal::new(
                    RefusalClass::NotFound,
                    message!("membership.no-role", "{subject} has no role in tenant {name}"),
                ));
            }
        }
        Ok(())
    }

    /// Replaces or removes a subject in all role assignments of a tenant, and returns whether there were any.
    fn replace_subject(&mut self, tenant: &str, subject: &str, successor: Option<&str>) -> bool {
        let names_it = |object: &&Arc<Object>| matches!(&object.spec, Spec::RoleAssignment(spec) if spec.subs.iter().any(|named| named == subject));
        let assignments: Vec<_> =
            self.state.of_tenant(Kind::RoleAssignment, tenant).filter(names_it).cloned().collect();
        for assignment in &assignments {
            let mut assignment = (**assignment).clone();
            let Spec::RoleAssignment(spec) = &mut assignment.spec else { continue };
            let subjects = &mut Arc::make_mut(spec).subs;
            subjects.retain(|named| named != subject);
            subjects.extend(successor.map(str::to_owned));
            if subjects.is_empty() {
                self.remove_assignment(&assignment.urn);
            } else {
                assignment.count_request(self.now);
                self.write(assignment);
            }
        }
        !assignments.is_empty()
    }
}

fn image_role(images: &[String]) -> RoleSpec {
    let permission = Permission {
        provider: "seca.storage/v1".to_owned(),
        resources: images.iter().map(|name| format!("images/{name}")).collect(),
        verb: vec!["get".to_owned(), "list".to_owned()],
    };
    RoleSpec { permissions: vec![permission] }
}

#[cfg(test)]
mod tests;
