//! Console tokens: signed by the built-in issuer, for one console of one incarnation of one instance.
//!
//! Tokens are self-contained, so any replica can issue them and nothing is stored. The log enforces single use (`Command::Redeem`)
//! across all replicas. Expiry has no leeway.

use std::time::Duration;

use rempart_api::{Kind, Timestamp, Urn};
use rempart_model::TokenUse;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::ConsoleKind;
use crate::auth::{Proof, TokenAudience, TokenAuthority};
use crate::replica::now;
use crate::service::Caller;

/// The claims of a console token.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct ConsoleClaims {
    /// The token's id.
    jti: Uuid,
    tenant: String,
    workspace: String,
    instance: String,
    /// Incarnation of the instance.
    pub(super) uid: Uuid,
    pub(super) kind: ConsoleKind,
    /// The requester's credential; revoking it invalidates the token.
    #[serde(default)]
    proof: Proof,
    /// Whether the requester acted as an operator.
    #[serde(default)]
    operates: bool,
    /// The requester's address, for the audit trail.
    #[serde(default)]
    address: Option<std::net::IpAddr>,
}

/// A verified token. It has not been checked for reuse yet.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct VerifiedToken {
    subject: String,
    pub(super) claims: ConsoleClaims,
    pub(super) expires_at: Timestamp,
}

impl ConsoleClaims {
    pub(super) fn urn(&self) -> Urn {
        Urn::in_workspace(Kind::Instance, &self.tenant, &self.workspace, &self.instance)
    }
}

impl VerifiedToken {
    /// Returns the caller that the token was issued to.
    pub(super) fn caller(&self) -> Caller {
        Caller {
            subject: self.subject.clone(),
            proof: self.claims.proof.clone(),
            operates: self.claims.operates,
            address: self.claims.address,
        }
    }

    pub(super) fn to_use(&self) -> TokenUse {
        TokenUse { id: self.claims.jti, expires_at: self.expires_at }
    }
}

/// Issues a token for `caller`, and returns it with its expiry.
pub(super) fn issue(
    authority: &TokenAuthority,
    caller: &Caller,
    instance: &Urn,
    uid: Uuid,
    kind: ConsoleKind,
    lifetime: Duration,
) -> Result<(String, Timestamp), String> {
    let claims = ConsoleClaims {
        jti: Uuid::new_v4(),
        tenant: instance.tenant().to_owned(),
        workspace: instance.workspace().to_owned(),
        instance: instance.name().to_owned(),
        uid,
        kind,
        proof: caller.proof.clone(),
        operates: caller.operates,
        address: caller.address,
    };
    let (token, expires_unix_s) = authority
        .issue_for(TokenAudience::Console, &caller.subject, lifetime, &claims)
        .map_err(|error| format!("signing a console token: {error}"))?;
    Ok((token, timestamp(expires_unix_s)))
}

/// Verifies a console token and returns its claims.
pub(super) fn verify(authority: &TokenAuthority, token: &str) -> Result<VerifiedToken, String> {
    let verified = authority.verify_for::<ConsoleClaims>(TokenAudience::Console, token)?;
    let expires_at = timestamp(verified.expires_unix_s);
    // JWT validation would accept the token for another second.
    if expires_at <= now() {
        return Err("the token has expired; request a new one".to_owned());
    }
    Ok(VerifiedToken { subject: verified.subject, claims: verified.extra, expires_at })
}

fn timestamp(unix_s: u64) -> Timestamp {
    Timestamp::from_unix_ms(i64::try_from(unix_s.saturating_mul(1000)).unwrap_or(i64::MAX))
}
