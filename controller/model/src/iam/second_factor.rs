//! The requirement of a second factor, for the members of a tenant or for the whole installation.
//!
//! Invariant: no rule locks out the last administrator. Whoever makes a rule stricter already complies with it, every tenant under a
//! rule has an owner who can comply, and root on a controller can always act as an operator.

use std::sync::Arc;

use rempart_api::access::{CredentialKind, SecondFactorRule};
use rempart_api::{ErrorCode, Kind, Urn};

use super::grants::account_of;
use super::permissions::account_subject;
use crate::core::answer::{Answer, Outcome};
use crate::core::command::AccessCommand;
use crate::core::object::{AccessState, Detail, Object, Proof};
use crate::core::refusal::{FieldError, Refusal};
use crate::core::spec::Spec;
use crate::core::state::{SHARED_TENANT, State};
use crate::core::tx::Tx;

/// The number of tenants that a refusal names.
const MAX_NAMED: usize = 5;

/// Returns the tenant whose rule a URN names; `None` for the region, which has the rule of the installation.
fn tenant_named_by(urn: &Urn) -> Option<&str> {
    (urn.kind() == Kind::Tenant).then(|| urn.name())
}

impl State {
    /// Returns the way in which the holder of a proof has authenticated; `None` if a controller vouches for them.
    pub(super) fn credential_of(&self, proof: &Proof) -> Option<CredentialKind> {
        Some(match self.origin_of(proof) {
            Proof::Passkey { .. } => CredentialKind::Passkey,
            Proof::Provider { has_second_factor: true, .. } => CredentialKind::ProviderWithSecondFactor,
            Proof::Provider { .. } | Proof::Foreign => CredentialKind::Provider,
            Proof::Own { .. } => CredentialKind::Token,
            Proof::Emergency { .. } => CredentialKind::EmergencyToken,
            Proof::Account { .. } => CredentialKind::ServiceAccount,
            Proof::Session { .. } => CredentialKind::Unknown,
            Proof::Vouched => return None,
        })
    }

    /// Returns the proof that has started a session, or else `proof` itself.
    fn origin_of<'a>(&'a self, proof: &'a Proof) -> &'a Proof {
        let session = proof.session_id().and_then(|id| self.by_uid(id)?.session());
        session.map_or(proof, |(_, detail)| &detail.proof)
    }

    /// Returns whether the service accounts of the tenant `home` are accepted under the rule of `tenant`, or of the operators.
    /// Without a rule in `home`, someone with a single factor could give such an account a new key.
    pub(super) fn trusts_accounts_of(&self, tenant: Option<&str>, home: &str) -> bool {
        tenant == Some(home) || self.members_need_second_factor(home)
    }

    fn complies(&self, tenant: Option<&str>, proof: &Proof) -> bool {
        match self.origin_of(proof) {
            Proof::Account { tenant: home, .. } => self.trusts_accounts_of(tenant, home),
            origin => self.credential_of(origin).is_none_or(CredentialKind::satisfies_second_factor),
        }
    }

    /// Returns the access to a tenant, or without one to the installation.
    pub(super) fn access_to(&self, tenant: Option<&str>) -> Option<&AccessState> {
        let Some(tenant) = tenant else { return Some(&self.core.access) };
        match &self.get(&Urn::global(Kind::Tenant, tenant))?.detail {
            Detail::Tenant(detail) => Some(&detail.access),
            _ => None,
        }
    }

    pub(super) fn rule_of(&self, tenant: Option<&str>) -> SecondFactorRule {
        self.access_to(tenant).map(|access| access.second_factor).unwrap_or_default()
    }

    pub(super) fn members_need_second_factor(&self, tenant: &str) -> bool {
        [None, Some(tenant)].into_iter().any(|scope| self.rule_of(scope) == SecondFactorRule::Everyone)
    }

    /// Checks that a credential suffices to act in a tenant, or without one as an operator.
    ///
    /// # Errors
    /// [`ErrorCode::SecondFactorRequired`].
    pub fn check_second_factor(&self, tenant: Option<&str>, proof: &Proof) -> Result<(), Refusal> {
        let is_required = match tenant {
            Some(tenant) => self.members_need_second_factor(tenant),
            None => self.rule_of(None) != SecondFactorRule::Nobody,
        };
        if !is_required || self.complies(tenant, proof) {
            return Ok(());
        }
        let why = match (self.origin_of(proof), tenant) {
            (Proof::Emergency { .. }, None) => return Ok(()),
            (Proof::Account { tenant: home, .. }, _) => message!(
                "access.foreign-service-account",
                "a second factor is required here, so the service accounts of tenant {home} are accepted only if that tenant requires one too"
            ),
            (_, Some(tenant)) => message!(
                "access.tenant-needs-second-factor",
                "tenant {tenant} requires a second factor; sign in again with a passkey, or with a second factor at your identity provider, or use a service account"
            ),
            (_, None) => message!(
                "access.operators-need-second-factor",
                "operators need a second factor; sign in again with a passkey, or with a second factor at your identity provider. In an emergency, run rempart-controller token --emergency on a controller"
            ),
        };
        Err(Refusal::forbidden(why).with_code(ErrorCode::SecondFactorRequired, []))
    }

    /// Checks that the caller who sets the rule of a tenant or of the region would still have access under it.
    ///
    /// # Errors
    /// A conflict if the rule gets stricter and the caller has no second factor.
    pub fn check_caller_complies(
        &self,
        urn: &Urn,
        rule: SecondFactorRule,
        proof: &Proof,
    ) -> Result<(), Refusal> {
        let tenant = tenant_named_by(urn);
        if rule <= self.rule_of(tenant) || self.complies(tenant, proof) {
            return Ok(());
        }
        Err(Refusal::conflict(message!(
            "access.would-lock-out-caller",
            "you have signed in without a second factor, so this rule could lock you out; sign in with a passkey, or with a second factor at your identity provider, and try again"
        )))
    }

    /// Checks that an operator who could give someone access to a tenant under a rule has a second factor, as its members do.
    ///
    /// # Errors
    /// [`ErrorCode::SecondFactorRequired`].
    pub fn check_may_admit_to(&self, tenant: &str, proof: &Proof) -> Result<(), Refusal> {
        let is_root = matches!(self.origin_of(proof), Proof::Emergency { .. });
        if is_root || !self.members_need_second_factor(tenant) || self.complies(Some(tenant), proof) {
            return Ok(());
        }
        let why = message!(
            "access.admission-needs-second-factor",
            "tenant {tenant} requires a second factor, so you need one to add an owner or to reset the account of a member; sign in again with one, or run rempart-controller token --emergency on a controller"
        );
        Err(Refusal::forbidden(why).with_code(ErrorCode::SecondFactorRequired, []))
    }

    /// Returns whether an owner can comply with the rule of a tenant. A subject without an account or a prefix only has built-in tokens.
    fn can_comply(&self, tenant: &str, owner: &str) -> bool {
        let Some(account) = account_of(owner) else { return owner.contains(':') };
        // Another tenant may lift its own rule at any time, and its service accounts are then refused here.
        let is_foreign = account.kind() == Kind::ServiceAccount && account.tenant() != tenant;
        let is_revocable = is_foreign && self.rule_of(Some(tenant)) == SecondFactorRule::Everyone;
        !is_revocable && self.get(&account).is_some()
    }

    fn would_lock_out(&self, tenant: &str, owners: &[String]) -> bool {
        tenant != SHARED_TENANT && !owners.iter().any(|owner| self.can_comply(tenant, owner))
    }

    /// Refuses a list of owners of whom none could comply with the tenant's rule.
    pub(super) fn check_an_owner_can_sign_in(&self, tenant: &str, owners: &[String]) -> Result<(), Refusal> {
        if !self.members_need_second_factor(tenant) || !self.would_lock_out(tenant, owners) {
            return Ok(());
        }
        let why = message!(
            "access.no-owner-with-second-factor",
            "must include a user, one of the tenant's service accounts or a subject of an identity provider, because the tenant requires a second factor"
        );
        Err(Refusal::invalid(vec![FieldError::new("/spec/owners", why)]))
    }

    /// Refuses to delete a service account that is the last owner who can comply with the rule of its tenant.
    pub(super) fn check_not_last_owner(&self, account: &Urn) -> Result<(), Refusal> {
        let name = account.tenant();
        let Some(tenant) = self.get(&Urn::global(Kind::Tenant, name)) else { return Ok(()) };
        let Spec::Tenant(spec) = &tenant.spec else { return Ok(()) };
        let subject = account_subject(name, account.name());
        let others: Vec<String> = spec.owners.iter().filter(|owner| **owner != subject).cloned().collect();
        let is_last = others.len() < spec.owners.len() && self.would_lock_out(name, &others);
        if !is_last || tenant.is_deleting() || !self.members_need_second_factor(name) {
            return Ok(());
        }
        Err(Refusal::conflict(message!(
            "access.last-owner",
            "{subject} is the only owner of tenant {name} who can sign in while a second factor is required; ask the operator for another owner first"
        )))
    }

    fn check_no_tenant_locked_out(&self) -> Result<(), Refusal> {
        let is_locked_out = |tenant: &&Arc<Object>| {
            !tenant.is_deleting()
                && matches!(&tenant.spec, Spec::Tenant(spec) if self.would_lock_out(tenant.urn.name(), &spec.owners))
        };
        let names: Vec<&str> =
            self.of_kind(Kind::Tenant).filter(is_locked_out).map(|tenant| tenant.urn.name()).collect();
        if names.is_empty() {
            return Ok(());
        }
        let more = if names.len() > MAX_NAMED { ", ..." } else { "" };
        let named = format!("{}{more}", names[..names.len().min(MAX_NAMED)].join(", "));
        Err(Refusal::conflict(message!(
            "access.would-lock-out-tenants",
            "this rule would lock out the tenants whose owners only have built-in tokens ({named}); first give each an owner with a passkey or an identity provider"
        )))
    }
}

impl Tx {
    pub(crate) fn change_access(&mut self, command: &AccessCommand) -> Outcome {
        match command {
            AccessCommand::Require { urn, rule } => self.require_second_factor(urn, *rule)?,
            AccessCommand::Used(uses) => self.record_uses(uses),
        }
        Ok(Answer::Accepted)
    }

    fn require_second_factor(&mut self, urn: &Urn, rule: SecondFactorRule) -> Result<(), Refusal> {
        let object = self.expect(urn)?;
        let tenant = tenant_named_by(urn);
        match (tenant, rule) {
            (Some(_), SecondFactorRule::Operators) => {
                let why = message!("access.invalid-tenant-rule", "must be everyone or nobody for a tenant");
                return Err(Refusal::invalid(vec![FieldError::new("/secondFactor", why)]));
            }
            (None, SecondFactorRule::Everyone) => self.state.check_no_tenant_locked_out()?,
            _ => {}
        }
        self.update_access(tenant, |access| access.second_factor = rule);
        if let (Spec::Tenant(spec), SecondFactorRule::Everyone) = (&object.spec, rule)
            && self.state.would_lock_out(urn.name(), &spec.owners)
        {
            return Err(Refusal::conflict(message!(
                "access.would-lock-out-owners",
                "this rule could lock out the owners of tenant {}; first ask the operator for an owner who has a passkey or an identity provider, or is one of its service accounts",
                urn.name()
            )));
        }
        Ok(())
    }

    /// Changes the access to a tenant, if it exists, or without one to the installation.
    pub(super) fn update_access(&mut self, tenant: Option<&str>, change: impl FnOnce(&mut AccessState)) {
        let Some(tenant) = tenant else { return change(Arc::make_mut(&mut self.state.core.access)) };
        let Some(uid) = self.state.get(&Urn::global(Kind::Tenant, tenant)).map(|tenant| tenant.uid) else {
            return;
        };
        self.change_object(uid, |_, object| {
            let mut detail = match std::mem::take(&mut object.detail) {
                Detail::Tenant(detail) => detail,
                _ => Box::default(),
            };
            change(&mut detail.access);
            object.detail = Detail::Tenant(detail);
        });
    }
}

#[cfg(test)]
mod tests;
