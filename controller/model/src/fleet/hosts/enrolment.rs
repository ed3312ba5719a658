//! One-time tokens, and host enrolment.
//!
//! The log entry that uses a token consumes it, permanently and on every replica. Its id is kept until it expires on the monotonic
//! clock of `State`; from then on it is refused as expired. Authenticity is not checked here: the holder of the issuer's key
//! verifies the token before proposing.

use std::collections::BTreeMap;
use std::sync::Arc;

use rempart_api::fleet::{HostSpec, Overcommit};
use rempart_api::{Kind, Phase, Urn};
use uuid::Uuid;

use crate::core::answer::{Answer, Outcome};
use crate::core::command::{EnrolCommand, TokenUse};
use crate::core::object::{Detail, HostCredential};
use crate::core::refusal::{Faults as _, Refusal};
use crate::core::spec::{Spec, check_digest, check_zone};
use crate::core::tx::Tx;

/// Maximum number of redeemed tokens kept, which bounds the size of `State`. Join tokens, which only operators issue, may exceed it.
const MAX_REDEEMED: usize = 4096;

impl Tx {
    /// Enrols a host as `enrol.host`, replacing any earlier identity. A token for that exact name is the operator's authorisation.
    pub(crate) fn enrol(&mut self, enrol: &EnrolCommand) -> Outcome {
        let mut faults = Vec::new();
        if let Err(error) = rempart_api::check_short_name(&enrol.host) {
            faults.add("/host", error.to_string());
        }
        check_digest(&mut faults, "/keySha256", &enrol.key_sha256);
        if let Some(zone) = &enrol.zone {
            check_zone(&self.state, &mut faults, "/zone", zone);
        }
        faults.into_result()?;
        self.consume_token(&enrol.token)?;
        let urn = Urn::global(Kind::Host, &enrol.host);
        let mut object = match self.state.get(&urn) {
            Some(known) if known.is_deleting() => {
                return Err(Refusal::conflict(format!(
                    "{urn} is being deleted; enrol it after the deletion has finished"
                )));
            }
            Some(known) => (**known).clone(),
            None => {
                self.check_fresh(enrol.uid)?;
                let zone = enrol.zone.clone().unwrap_or_default();
                let spec = HostSpec { zone, overcommit: Some(Overcommit::default()), ..HostSpec::default() };
                self.new_object(urn.clone(), enrol.uid, spec.into(), &[Phase::Pending, Phase::Creating])
            }
        };
        let (Spec::Host(spec), Detail::Host(detail)) = (&mut object.spec, &mut object.detail) else {
            return Err(Refusal::conflict(format!("{urn} is not a host")));
        };
        if let Some(zone) = &enrol.zone
            && *zone != spec.zone
        {
            if detail.was_seen() || !spec.zone.is_empty() {
                return Err(Refusal::conflict(format!(
                    "{urn} is in zone {:?}, but the token specifies zone {zone:?}; create a token for the host's zone or \
                     without a zone, or delete the host first",
                    spec.zone
                )));
            }
            Arc::make_mut(spec).zone.clone_from(zone);
        }
        detail.identity = Some(HostCredential {
            key_sha256: enrol.key_sha256.clone(),
            enrolled_at: self.now,
            revoked_at: None,
        });
        self.write(object);
        Ok(Answer::Accepted)
    }

    /// Uses up any other one-time token. The resource that it is for, if any, must still exist.
    pub(crate) fn redeem_for(&mut self, urn: Option<&Urn>, token: &TokenUse) -> Outcome {
        if self.state.core.redeemed.len() >= MAX_REDEEMED {
            self.forget_expired();
        }
        if self.state.core.redeemed.len() >= MAX_REDEEMED {
            return Err(Refusal::conflict(message!(
                "auth.too-many-one-time-tokens",
                "too many one-time tokens were used recently; try again in a minute"
            )));
        }
        if let Some(urn) = urn {
            let object = self.expect(urn)?;
            if object.is_deleting() {
                return Err(Refusal::conflict(message!("resource.deleting", "{urn} is being deleted")));
            }
        }
        self.consume_token(token)?;
        Ok(Answer::Accepted)
    }

    fn consume_token(&mut self, token: &TokenUse) -> Result<(), Refusal> {
        if token.expires_at <= self.now {
            let at = token.expires_at;
            return Err(Refusal::conflict(message!(
                "auth.token-expired-at",
                "this token expired at {at}; request a new one"
            )));
        }
        if let Some(restored) = &self.state.core.restored
            && minted_ms(token.id).is_some_and(|minted| minted <= restored.restored_at.unix_ms())
        {
            return Err(Refusal::conflict(message!(
                "auth.token-predates-restore",
                "this token was issued before the installation was restored from a backup and may already have been used; \
                 request a new one"
            )));
        }
        self.forget_expired();
        if self.state.core.redeemed.contains_key(&token.id) {
            return Err(Refusal::conflict(message!(
                "auth.token-used",
                "this one-time token has already been used; request a new one"
            )));
        }
        Arc::make_mut(&mut self.state.core.redeemed).insert(token.id, token.expires_at);
        Ok(())
    }

    fn forget_expired(&mut self) {
        if self.state.core.redeemed.values().any(|expires_at| *expires_at <= self.now) {
            let alive: BTreeMap<_, _> = self
                .state
                .core
                .redeemed
                .iter()
                .filter(|(_, expires_at)| **expires_at > self.now)
                .map(|(id, expires_at)| (*id, *expires_at))
                .collect();
            self.state.core.redeemed = Arc::new(alive);
        }
    }
}

/// Returns a token's creation time in Unix milliseconds, if its id is a UUIDv7. Tokens with other ids are valid for only a minute.
fn minted_ms(id: Uuid) -> Option<i64> {
    let (seconds, nanoseconds) = id.get_timestamp().filter(|_| id.get_version_num() == 7)?.to_unix();
    i64::try_from(seconds.saturating_mul(1000) + u64::from(nanoseconds) / 1_000_000).ok()
}
