//! User accounts and their credentials.
//!
//! ```text
//!   PUT ──> no credentials ── invite, accept ──> passkeys and recovery codes ── reset ──> no credentials, and a record of it
//! ```
//!
//! Invariants: whoever held an account before cannot keep a credential beside those of its user, because an invitation and a recovery each
//! replace all of them. The record of resets lasts as long as the account has permissions. Invitations and recovery codes work once.

use rempart_api::user::{AccountReset, PasskeyInfo, SUBJECT_PREFIX, UserSpec};
use rempart_api::{Kind, Timestamp, Urn};
use uuid::Uuid;

use crate::core::answer::{Answer, Outcome};
use crate::core::command::users::{UserCommand, UserEvent};
use crate::core::object::{Detail, EventType, Object, StoredPasskey, UserDetail};
use crate::core::refusal::{Faults as _, FieldError, Refusal};
use crate::core::spec::{Admission, Admitted, SpecRules, StatusFields, check_text, without};
use crate::core::state::State;
use crate::core::tx::Tx;
use crate::core::version::ClusterVersion;
use crate::notifications::queue::affected;

/// The time for which an invitation is valid.
pub const INVITATION_LIFETIME_MS: i64 = 7 * 24 * 3_600_000;
const MAX_PASSKEYS: usize = 10;
const MAX_RESETS_KEPT: usize = 10;

impl SpecRules for UserSpec {
    without!(zone, usage, meters, explain, dependents);

    fn admit(&self, tx: &mut Tx, object: Object, put: Admission<'_, Self>) -> Admitted {
        if put.old.is_none() && tx.state.core.version >= ClusterVersion::WITH_REVOKED_GRANTS {
            let subject = format!("{SUBJECT_PREFIX}{}", object.urn.name());
            let mut tenants = tx.state.tenants_of_user(&object.urn);
            if let Some(tenant) = tenants.find(|tenant| tx.state.owns(tenant.name(), &subject)) {
                return Err(Refusal::conflict(message!(
                    "user.earlier-owner",
                    "tenant {} already names {subject} as an owner; remove that owner first, or choose another name",
                    tenant.name()
                )));
            }
            drop(tenants);
            // A tenant can assign roles to any name. Refusing here would let it block names.
            tx.revoke_roles_of(&subject);
        }
        Ok(put.activate(tx, object))
    }

    fn check(&self, _state: &State, faults: &mut Vec<FieldError>) {
        if let Some(name) = &self.display_name {
            check_text(faults, "/spec/displayName", name, 128);
        }
    }

    fn new_detail(&self) -> Detail {
        Detail::User(Box::default())
    }

    fn status(&self, state: &State, object: &Object, fields: &mut StatusFields) {
        let Detail::User(detail) = &object.detail else { return };
        let info = |(passkey, created_at): &(StoredPasskey, Timestamp)| PasskeyInfo {
            id: passkey.id.clone(),
            name: passkey.name.clone(),
            created_at: *created_at,
        };
        fields.set("subject", format!("{SUBJECT_PREFIX}{}", object.urn.name()));
        fields.set("passkeys", detail.passkeys.iter().map(info).collect::<Vec<_>>());
        fields.set("recoveryCodes", detail.recovery_codes.len());
        fields.set("resets", &detail.resets);
        fields.set_some("invitationExpiresAt", state.invitation_expiry(detail));
        fields.set_some(
            "restoredAt",
            state.restored_since(detail.passkeys.first().map_or(object.created_at, |(_, at)| *at)),
        );
        if let Some(tenant) = detail.invited_by.and_then(|uid| state.by_uid(uid)) {
            fields.set("invitedBy", tenant.urn.name());
        }
        fields.set_some("recoveredAt", detail.recovered_at);
    }

    fn check_deletion(&self, tx: &Tx, object: &Object) -> Result<(), Refusal> {
        tx.state.check_user_deletable(&object.urn)
    }
}

/// What a secret entitles its holder to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SecretKind {
    /// The account's first passkey.
    Invitation,
    /// A passkey that replaces the earlier ones.
    RecoveryCode,
}

impl Object {
    /// Returns the credentials of an account, unless it is being deleted.
    pub fn credentials(&self) -> Option<&UserDetail> {
        match &self.detail {
            Detail::User(detail) if !self.is_deleting() => Some(detail),
            _ => None,
        }
    }
}

impl UserDetail {
    fn add_passkey(&mut self, passkey: &StoredPasskey, now: Timestamp) -> Result<(), Refusal> {
        let mut faults = Vec::new();
        check_text(&mut faults, "/name", &passkey.name, 64);
        faults.into_result()?;
        if self.passkeys.iter().any(|(known, _)| known.id == passkey.id) {
            return Err(Refusal::conflict(message!(
                "passkey.duplicate",
                "this passkey is already registered; sign in with it"
            )));
        }
        self.passkeys.push((passkey.clone(), now));
        Ok(())
    }
}

impl State {
    /// Returns the account that a subject names, if there is one.
    pub fn user_of(&self, subject: &str) -> Option<&Object> {
        self.get(&Urn::global(Kind::User, subject.strip_prefix(SUBJECT_PREFIX)?)).map(|user| &**user)
    }

    /// Returns the tenants in which an account is an owner or has a role.
    pub fn tenants_of_user(&self, user: &Urn) -> impl Iterator<Item = &Urn> {
        let subject = format!("{SUBJECT_PREFIX}{}", user.name());
        self.of_kind(Kind::Tenant)
            .map(|tenant| &tenant.urn)
            .filter(move |tenant| self.knows(tenant.name(), &subject))
    }

    /// Refuses to delete an account that has permissions. A new one of the same name would inherit them, but not the record of resets.
    pub(crate) fn check_user_deletable(&self, user: &Urn) -> Result<(), Refusal> {
        self.tenants_of_user(user).next().map_or(Ok(()), |tenant| {
            Err(Refusal::conflict(message!(
                "passkey.member",
                "user {} is an owner or a member of tenant {}; remove them there first, or reset the account to lock it",
                user.name(),
                tenant.name()
            )))
        })
    }

    /// Returns the time at which the account's invitation ends or has ended.
    pub(crate) fn invitation_expiry(&self, credentials: &UserDetail) -> Option<Timestamp> {
        let (_, created_at) = credentials.invitation.as_ref()?;
        // The invitation of a deleted tenant would only create an account without permissions.
        if credentials.inviting_tenant().is_some_and(|tenant| self.by_uid(tenant).is_none()) {
            return Some(*created_at);
        }
        let expiry = Timestamp::from_unix_ms(created_at.unix_ms() + INVITATION_LIFETIME_MS);
        // An invitation in a backup may have been accepted since.
        Some(self.restored_since(*created_at).map_or(expiry, |restored_at| expiry.min(restored_at)))
    }

    /// Returns the time of the control plane's restore from a backup, if that was after `time`.
    pub fn restored_since(&self, time: Timestamp) -> Option<Timestamp> {
        self.core.restored.as_ref().map(|restored| restored.restored_at).filter(|at| *at > time)
    }

    /// Returns what the secret with this digest is at `now`; `None` if it is unknown, used or expired.
    pub fn secret_kind(&self, credentials: &UserDetail, digest: &str, now: Timestamp) -> Option<SecretKind> {
        let is_open = self.invitation_expiry(credentials).is_some_and(|expiry| now < expiry);
        if is_open && credentials.invitation.as_ref().is_some_and(|(known, _)| known == digest) {
            return Some(SecretKind::Invitation);
        }
        credentials.recovery_codes.iter().any(|known| known == digest).then_some(SecretKind::RecoveryCode)
    }
}

impl Tx {
    pub(crate) fn change_credentials(&mut self, command: &UserCommand) -> Outcome {
        let found = self.state.get(&command.urn).filter(|user| user.uid == command.uid);
        let (user, old) = found
            .and_then(|user| Some((user, user.credentials()?)))
            .ok_or_else(|| Refusal::not_found(&command.urn))?;
        if old.generation != command.generation {
            return Err(Refusal::conflict(message!(
                "passkey.changed",
                "the account's credentials have just changed; start again"
            )));
        }
        let (mut user, mut new, now) = ((**user).clone(), old.clone(), self.now);
        let require = |kind: SecretKind, digest: &str| match self.state.secret_kind(old, digest, now) {
            Some(found) if found == kind => Ok(()),
            _ => Err(Refusal::conflict(message!(
                "passkey.spent",
                "the invitation or recovery code has just been used or replaced"
            ))),
        };
        match &command.event {
            UserEvent::Invite { reset: false, .. } if !old.passkeys.is_empty() => {
                return Err(Refusal::conflict(message!(
                    "passkey.has-one",
                    "user {} already has a passkey; if all passkeys and recovery codes are lost, reset the account",
                    command.urn.name()
                )));
            }
            UserEvent::Invite { digest, .. } => {
                // Otherwise the new invitation would count as one of a deleted tenant.
                new.invited_by = old.invited_by.filter(|tenant| self.state.by_uid(*tenant).is_some());
                if !old.passkeys.is_empty() {
                    new.resets.push(AccountReset { at: now, by: self.actor.to_string() });
                    new.resets.drain(..new.resets.len().saturating_sub(MAX_RESETS_KEPT));
                }
                (new.passkeys, new.recovery_codes, new.invitation) =
                    (Vec::new(), Vec::new(), Some((digest.clone(), now)));
            }
            UserEvent::Accept { digest, passkey, recovery_codes } => {
                require(SecretKind::Invitation, digest)?;
                new.add_passkey(passkey, now)?;
                (new.invitation, new.recovery_codes) = (None, recovery_codes.clone());
            }
            UserEvent::Recover { digest, passkey, recovery_codes } => {
                require(SecretKind::RecoveryCode, digest)?;
                new.passkeys.clear();
                new.add_passkey(passkey, now)?;
                (new.recovery_codes, new.recovered_at) = (recovery_codes.clone(), Some(now));
            }
            UserEvent::AddPasskey(_) | UserEvent::ReplaceRecoveryCodes(_) if old.passkeys.is_empty() => {
                return Err(Refusal::conflict(message!(
                    "user.invitation-not-accepted",
                    "the account's invitation has not been accepted yet"
                )));
            }
            UserEvent::AddPasskey(_) if old.passkeys.len() >= MAX_PASSKEYS => {
                return Err(Refusal::conflict(message!(
                    "passkey.limit",
                    "an account has at most {MAX_PASSKEYS} passkeys; remove one first"
                )));
            }
            UserEvent::AddPasskey(passkey) => new.add_passkey(passkey, now)?,
            UserEvent::RemovePasskey(id) => {
                new.passkeys.retain(|(passkey, _)| passkey.id != *id);
                if new.passkeys.is_empty() {
                    return Err(Refusal::conflict(message!(
                        "passkey.last",
                        "the last passkey cannot be removed; add another one first"
                    )));
                }
            }
            UserEvent::ReplaceRecoveryCodes(codes) => new.recovery_codes.clone_from(codes),
        }
        new.generation = old.generation.wrapping_add(command.event.ends_sessions().into());
        self.notify_of_credentials(command, new.invited_by);
        user.detail = Detail::User(Box::new(new));
        self.write(user);
        Ok(Answer::Accepted)
    }

    /// Notifies the tenants that an account owns or was invited by. A role is not enough, because a tenant can give one to any account.
    fn notify_of_credentials(&mut self, command: &UserCommand, invited_by: Option<Uuid>) {
        let (subject, state) = (format!("{SUBJECT_PREFIX}{}", command.urn.name()), &self.state);
        let tenants = state.of_kind(Kind::Tenant).filter(|tenant| {
            let name = tenant.urn.name();
            state.owns(name, &subject) || invited_by == Some(tenant.uid) && state.knows(name, &subject)
        });
        let account = affected(&command.urn, Some(command.event.name().to_owned()));
        for tenant in Vec::from_iter(tenants.map(|tenant| tenant.urn.clone())) {
            self.notify(tenant.name(), EventType::CredentialsChanged, &account);
        }
    }
}

#[cfg(test)]
mod tests;
