//! The two requests of a WebAuthn ceremony: signing in, and registering a passkey.
//!
//! Anyone may send them, so nothing is written before a signature or a secret has been verified.

use std::sync::Arc;

use axum::body::Body;
use axum::extract::State as Shared;
use axum::http::{HeaderMap, Request as HttpRequest, header};
use axum::response::{IntoResponse, Response};
use axum::routing::{MethodRouter, get, post};
use rempart_api::user::{
    BeginCeremony, Ceremony, CredentialsResult, FinishCeremony, PasskeySupport, SUBJECT_PREFIX,
};
use rempart_api::{Kind, Urn};
use rempart_model::{SecretKind, StoredPasskey, TokenUse, UserEvent};
use serde::{Deserialize, Serialize};

use super::{Account, forbidden, read_json, recently_signed_in, relying_party, secrets};
use crate::auth::{Assertion, Finished, PasskeyError, unix_s};
use crate::http::HttpSettings;
use crate::http::cluster::method_not_allowed;
use crate::http::credential::check_same_origin;
use crate::http::middleware::{RequestContext, with_context};
use crate::http::problem::{ApiError, StatusTable};
use crate::http::session::{region, timestamp};
use crate::service::Call;

/// The same answer for an unknown account, so that nobody can find out which ones exist.
const UNKNOWN_SECRET: &str = "this invitation or recovery code is wrong, has expired or has already been used; if you did not use it \
                              yourself, tell your operator";

pub(in crate::http) fn ceremonies() -> MethodRouter<Arc<HttpSettings>> {
    get(show_support).post(begin).fallback(|request| method_not_allowed(request, "GET, POST"))
}

pub(in crate::http) fn passkeys() -> MethodRouter<Arc<HttpSettings>> {
    post(finish).fallback(|request| method_not_allowed(request, "POST"))
}

/// The reason why a browser may register a passkey for an account.
#[derive(Serialize, Deserialize)]
enum Entitlement {
    /// It has the invitation with this digest.
    Invitation(String),
    /// It has the recovery code with this digest.
    RecoveryCode(String),
    /// Its user signed in at this Unix time.
    Session(u64),
}

fn refused(error: PasskeyError) -> ApiError {
    if let PasskeyError::Rejected(why) = &error {
        tracing::info!(why, "rejected a passkey");
    }
    forbidden(error.to_string())
}

async fn show_support(Shared(settings): Shared<Arc<HttpSettings>>) -> Response {
    axum::Json(PasskeySupport { origin: settings.relying_party.as_ref().map(|party| party.origin.clone()) })
        .into_response()
}

async fn begin(Shared(settings): Shared<Arc<HttpSettings>>, request: HttpRequest<Body>) -> Response {
    let settings = &*settings;
    with_context(settings, StatusTable::Spec, None, request, |context, request| async move {
        let (head, body) = request.into_parts();
        let request = read_json(&head.headers, body).await?;
        let ceremony = begin_ceremony((settings, &context), &head.headers, request).await?;
        Ok(([(header::CACHE_CONTROL, "no-store")], axum::Json(ceremony)).into_response())
    })
    .await
}

async fn begin_ceremony(
    (settings, context): (&HttpSettings, &RequestContext),
    headers: &HeaderMap,
    request: BeginCeremony,
) -> Result<Ceremony, ApiError> {
    let (party, tokens) = (relying_party(settings)?, &*settings.authenticator);
    let read_state = async || settings.service.state_for_sign_in().await.map_err(ApiError::Service);
    let (account, entitlement, excluded) = match request {
        BeginCeremony::SignIn => return party.begin_sign_in(tokens).map_err(refused),
        BeginCeremony::Register { user, secret } => {
            let (state, name) = (read_state().await?, user.trim().to_lowercase());
            let user =
                state.get(&Urn::global(Kind::User, name.strip_prefix(SUBJECT_PREFIX).unwrap_or(&name)));
            let entitled = user.and_then(|user| {
                let digest = secrets::digest_of(user.uid, &secret);
                let entitlement =
                    match state.secret_kind(user.credentials()?, &digest, timestamp(unix_s()))? {
                        SecretKind::Invitation => Entitlement::Invitation(digest),
                        SecretKind::RecoveryCode => Entitlement::RecoveryCode(digest),
                    };
                // A recovery excludes no authenticator, because the passkey that it holds may be the broken one.
                Some((Account::of(user)?, entitlement, Vec::new()))
            });
            entitled.ok_or_else(|| forbidden(UNKNOWN_SECRET))?
        }
        BeginCeremony::AddPasskey => {
            let (account, issued_unix_s) = recently_signed_in(settings, context, headers).await?;
            let state = read_state().await?;
            let passkeys =
                state.by_uid(account.uid).and_then(|user| user.credentials()).map(|known| &known.passkeys);
            let excluded = passkeys.into_iter().flatten().map(|(passkey, _)| passkey.id.clone()).collect();
            (account, Entitlement::Session(issued_unix_s), excluded)
        }
    };
    party
        .begin_registration(tokens, (account.uid, &account.name), &excluded, (&account, entitlement))
        .map_err(refused)
}

async fn finish(Shared(settings): Shared<Arc<HttpSettings>>, request: HttpRequest<Body>) -> Response {
    let settings = &*settings;
    with_context(settings, StatusTable::Spec, None, request, |context, request| async move {
        let (head, body) = request.into_parts();
        let request: FinishCeremony = read_json(&head.headers, body).await?;
        // Prevents login CSRF: another site could sign the user in to the attacker's account.
        check_same_origin(&head.headers, false)?;
        match relying_party(settings)?.finish(&settings.authenticator, &request).map_err(refused)? {
            Finished::SignIn(assertion) => sign_in((settings, &context), &assertion).await,
            Finished::Registered { grant: (account, entitlement), id, credential } => {
                let name = request
                    .name
                    .as_deref()
                    .map(str::trim)
                    .filter(|name| !name.is_empty())
                    .unwrap_or("Passkey");
                let passkey = StoredPasskey { id, name: name.to_owned(), credential };
                register((settings, &context), &account, entitlement, passkey).await
            }
        }
    })
    .await
}

async fn sign_in(
    (settings, context): (&HttpSettings, &RequestContext),
    assertion: &Assertion,
) -> Result<Response, ApiError> {
    let state = settings.service.state_for_sign_in().await.map_err(ApiError::Service)?;
    let found = state.by_uid(assertion.user).and_then(|user| Some((Account::of(user)?, user.credentials()?)));
    let (account, credentials) = found
        .ok_or_else(|| forbidden("The account of this passkey has been deleted. Contact your operator."))?;
    let Some((passkey, _)) =
        credentials.passkeys.iter().find(|(passkey, _)| passkey.id == assertion.passkey_id)
    else {
        // Only the account's passkeys know its uid, so this tells a stranger nothing.
        let reset_at = credentials.resets.last().map(|reset| reset.at);
        return Err(forbidden(match reset_at.max(credentials.recovered_at) {
            Some(at) if Some(at) == reset_at => format!(
                "This passkey no longer belongs to its account. An operator reset the account at {at}. If you did not ask for that, contact your operator."
            ),
            Some(at) => format!(
                "This passkey no longer belongs to its account. A recovery code was used at {at}. If that was not you, contact your operator."
            ),
            None => "This passkey no longer belongs to its account. If you did not remove it, contact your operator.".to_owned(),
        }));
    };
    relying_party(settings)?.verify(assertion, &passkey.credential).map_err(refused)?;
    let link = TokenUse { id: assertion.id, expires_at: timestamp(assertion.expires_unix_s) };
    let result = CredentialsResult::default();
    account
        .call_and_sign_in(
            (settings, context),
            unix_s(),
            Call::SignIn { region: region(settings), link },
            result,
        )
        .await
}

async fn register(
    request: (&HttpSettings, &RequestContext),
    account: &Account,
    entitlement: Entitlement,
    passkey: StoredPasskey,
) -> Result<Response, ApiError> {
    let (codes, recovery_codes) = secrets::recovery_codes(account.uid)?;
    let (event, issued_unix_s, codes) = match entitlement {
        Entitlement::Invitation(digest) => {
            (UserEvent::Accept { digest, passkey, recovery_codes }, unix_s(), codes)
        }
        Entitlement::RecoveryCode(digest) => {
            (UserEvent::Recover { digest, passkey, recovery_codes }, unix_s(), codes)
        }
        Entitlement::Session(issued_unix_s) => (UserEvent::AddPasskey(passkey), issued_unix_s, Vec::new()),
    };
    let result = CredentialsResult { recovery_codes: codes };
    account.call_and_sign_in(request, issued_unix_s, account.call(event), result).await
}
