//! The two requests of a WebAuthn ceremony: signing in, and registering a passkey.
//!
//! Anyone may send them, so nothing is written before a signature or a secret has been verified.

use std::sync::Arc;

use axum::extract::State as Shared;
use axum::http::HeaderMap;
use axum::response::{IntoResponse, Response};
use rempart_api::Timestamp;
use rempart_api::user::{
    BeginCeremony, Ceremony, Confirmed, CredentialsResult, FinishCeremony, PasskeySupport,
};
use rempart_model::{Message, SecretKind, State, StoredPasskey, TokenUse, UserDetail, UserEvent, message};
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::invitations::find_secret;
use super::{Account, confirmation, forbidden, read_json, relying_party, secrets};
use crate::auth::{Assertion, CEREMONY_LIFETIME, Finished, PasskeyError, Proof, unix_s};
use crate::http::credential::check_same_origin;
use crate::http::middleware::{HttpRequest, HttpResult, RequestContext};
use crate::http::problem::ApiError;
use crate::http::session::{self, SignInMethod, timestamp};
use crate::http::{HttpSettings, caller, uncached};
use crate::service::Caller;

/// The authorisation to register a passkey for an account.
#[derive(Serialize, Deserialize)]
enum Entitlement {
    /// The digest of an invitation.
    Invitation(String),
    /// The digest of a recovery code.
    RecoveryCode(String),
    /// A session's proof, and its single-use confirmation.
    Confirmation(Proof, TokenUse),
}

pub(super) fn refused(error: PasskeyError) -> ApiError {
    if let PasskeyError::Rejected(why) = &error {
        tracing::info!(why, "rejected a passkey");
    }
    forbidden(error.message())
}

pub(in crate::http) async fn show_support(Shared(settings): Shared<Arc<HttpSettings>>) -> Response {
    axum::Json(PasskeySupport { origin: settings.relying_party.as_ref().map(|party| party.origin.clone()) })
        .into_response()
}

pub(in crate::http) async fn begin(context: RequestContext, request: HttpRequest) -> HttpResult {
    let (head, body) = request.into_parts();
    let request = read_json(&head.headers, body).await?;
    let ceremony = begin_ceremony(&context, &head.headers, request).await?;
    Ok(uncached(ceremony))
}

async fn begin_ceremony(
    context: &RequestContext,
    headers: &HeaderMap,
    Confirmed { request, confirmation }: Confirmed<BeginCeremony>,
) -> Result<Ceremony, ApiError> {
    let settings = &context.settings;
    let (party, tokens) = (relying_party(settings)?, &*settings.authenticator);
    let (account, entitlement, excluded) = match request {
        BeginCeremony::SignIn => return party.begin_sign_in(tokens).map_err(refused),
        BeginCeremony::Register { user, secret } => {
            let state = settings.service.state_for_sign_in().await?;
            let (account, kind, digest) = find_secret(&state, &user, &secret)?;
            let entitlement = match kind {
                SecretKind::Invitation => Entitlement::Invitation(digest),
                SecretKind::RecoveryCode => Entitlement::RecoveryCode(digest),
            };
            // A recovery excludes no authenticator, because the passkey that it holds may be the broken one.
            (account, entitlement, Vec::new())
        }
        BeginCeremony::AddPasskey => {
            let caller = caller(context, headers).await?;
            let account = confirmation::verify(context, &caller, confirmation).await?;
            let excluded = confirmation::passkeys_of(settings, &caller).await?;
            let once = TokenUse {
                id: Uuid::now_v7(),
                expires_at: timestamp(unix_s() + CEREMONY_LIFETIME.as_secs()),
            };
            (account, Entitlement::Confirmation(caller.proof, once), excluded)
        }
    };
    party
        .begin_registration(tokens, (account.uid, &account.name), &excluded, (&account, entitlement))
        .map_err(refused)
}

pub(in crate::http) async fn finish(context: RequestContext, request: HttpRequest) -> HttpResult {
    let (head, body) = request.into_parts();
    let request: FinishCeremony = read_json(&head.headers, body).await?;
    // Prevents login CSRF: another site could sign the user in to the attacker's account.
    check_same_origin(&head.headers, false)?;
    match relying_party(&context.settings)?
        .finish(&context.settings.authenticator, &request)
        .map_err(refused)?
    {
        Finished::SignIn(assertion) => sign_in(&context, &head.headers, &assertion).await,
        Finished::Confirmation(..) => Err(refused(PasskeyError::Expired)),
        Finished::Registered { grant: (account, entitlement), id, credential } => {
            let name =
                request.name.as_deref().map(str::trim).filter(|name| !name.is_empty()).unwrap_or("Passkey");
            let passkey = StoredPasskey { id, name: name.to_owned(), credential };
            register(&context, &head.headers, &account, entitlement, passkey).await
        }
    }
}

async fn sign_in(context: &RequestContext, headers: &HeaderMap, assertion: &Assertion) -> HttpResult {
    let state = context.settings.service.state_for_sign_in().await?;
    let uid =
        assertion.user.ok_or_else(|| refused(PasskeyError::Rejected("it names no account".to_owned())))?;
    let Some((account, credentials)) =
        state.by_uid(uid).and_then(|user| Some((Account::of(user)?, user.credentials()?)))
    else {
        return Err(forbidden(match restore_of(&state, uid) {
            Some(_) => ACCOUNT_NOT_RESTORED,
            None => message!(
                "passkey.deleted",
                "The account of this passkey has been deleted. Contact your operator."
            ),
        }));
    };
    let passkey = credentials.passkeys.iter().find(|(passkey, _)| passkey.id == assertion.passkey_id);
    let (passkey, _) =
        passkey.ok_or_else(|| forbidden(explain_unknown_passkey(credentials, restore_of(&state, uid))))?;
    relying_party(&context.settings)?.verify(assertion, &passkey.credential).map_err(refused)?;
    let (principal, once) =
        (account.principal(), TokenUse { id: assertion.id, expires_at: timestamp(assertion.expires_unix_s) });
    context.set_subject(&principal.subject);
    let (cookie, _) = session::begin(context, headers, &principal, SignInMethod::Direct(Some(once))).await?;
    Ok(([cookie], uncached(CredentialsResult::default())).into_response())
}

const ACCOUNT_NOT_RESTORED: Message = message!(
    "passkey.not-restored",
    "The account of this passkey has been deleted, or is newer than the backup from which this cloud was \
                                    restored. Ask your operator for an invitation."
);

/// Returns the time of a restore of the control plane that came after the creation of an account, which its uid records.
fn restore_of(state: &State, uid: Uuid) -> Option<Timestamp> {
    state.restored_since(timestamp(uid.get_timestamp().map_or(0, |at| at.to_unix().0)))
}

/// Names the latest event that can have removed a passkey. Only the account's passkeys know its uid, so this tells a stranger nothing.
fn explain_unknown_passkey(credentials: &UserDetail, restored_at: Option<Timestamp>) -> Message {
    let reset_at = credentials.resets.last().map(|reset| reset.at);
    match reset_at.max(credentials.recovered_at).max(restored_at) {
        Some(at) if Some(at) == restored_at => message!(
            "passkey.restored",
            "This passkey was removed, or is newer than the backup from which this cloud was restored at {at}. Use an older passkey or recovery code, or contact your operator."
        ),
        Some(at) if Some(at) == reset_at => message!(
            "passkey.reset",
            "This passkey no longer belongs to its account. An operator reset the account at {at}. If you did not ask for that, contact your operator."
        ),
        Some(at) => message!(
            "passkey.recovered",
            "This passkey no longer belongs to its account. A recovery code was used at {at}. If that was not you, contact your operator."
        ),
        None => {
            message!(
                "passkey.removed",
                "This passkey no longer belongs to its account. If you did not remove it, contact your operator."
            )
        }
    }
}

async fn register(
    context: &RequestContext,
    headers: &HeaderMap,
    account: &Account,
    entitlement: Entitlement,
    passkey: StoredPasskey,
) -> HttpResult {
    let (event, codes) = match entitlement {
        Entitlement::Invitation(digest) => {
            let (codes, recovery_codes) = secrets::recovery_codes(account.uid)?;
            (UserEvent::Accept { digest, passkey, recovery_codes }, codes)
        }
        Entitlement::RecoveryCode(digest) => {
            let (codes, recovery_codes) = secrets::recovery_codes(account.uid)?;
            (UserEvent::Recover { digest, passkey, recovery_codes }, codes)
        }
        Entitlement::Confirmation(proof, once) => {
            // This is refused if the session has ended since the ceremony began.
            let caller = Caller {
                subject: account.principal().subject.to_string(),
                proof,
                operates: false,
                address: context.audited_address(),
            };
            session::redeem(context, caller, "confirmation", once).await?;
            (UserEvent::AddPasskey(passkey), Vec::new())
        }
    };
    account.change(context, headers, event, codes).await
}
