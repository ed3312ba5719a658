//! Confirmations by passkey, which keep a stolen session from creating or removing credentials.
//!
//! Invariant: a confirmation is valid for one request of the session that began it, and only with a passkey of that session's account.

use rempart_api::user::FinishCeremony;
use rempart_model::{State, TokenUse, UserDetail, message};
use serde::de::IgnoredAny;

use super::ceremonies::refused;
use super::{Account, forbidden, relying_party};
use crate::auth::{Finished, PasskeyError};
use crate::http::middleware::{HttpRequest, HttpResult, RequestContext};
use crate::http::problem::ApiError;
use crate::http::session::{redeem, timestamp};
use crate::http::{HttpSettings, caller, uncached};
use crate::service::Caller;

fn account_of<'a>(state: &'a State, caller: &Caller) -> Result<(Account, &'a UserDetail), ApiError> {
    let found =
        state.user_of(&caller.subject).and_then(|user| Some((Account::of(user)?, user.credentials()?)));
    found.ok_or_else(|| {
        forbidden(message!(
            "passkey.no-account",
            "you did not sign in with a passkey, so you have no passkeys here"
        ))
    })
}

/// Returns the credential IDs of the caller's passkeys.
pub(super) async fn passkeys_of(settings: &HttpSettings, caller: &Caller) -> Result<Vec<String>, ApiError> {
    let state = settings.service.state_for(caller).await?;
    Ok(account_of(&state, caller)?.1.passkeys.iter().map(|(passkey, _)| passkey.id.clone()).collect())
}

pub(in crate::http) async fn begin(context: RequestContext, request: HttpRequest) -> HttpResult {
    let settings = &context.settings;
    let caller = caller(&context, request.headers()).await?;
    let (allowed, party) = (passkeys_of(settings, &caller).await?, relying_party(settings)?);
    Ok(uncached(party.begin_confirmation(&settings.authenticator, &allowed, caller.proof).map_err(refused)?))
}

/// Verifies and uses up the confirmation of a request, and returns the caller's account.
pub(in crate::http) async fn verify(
    context: &RequestContext,
    caller: &Caller,
    confirmation: Option<FinishCeremony>,
) -> Result<Account, ApiError> {
    let settings = &context.settings;
    let state = settings.service.state_for(caller).await?;
    let (account, credentials) = account_of(&state, caller)?;
    let confirmation = confirmation.ok_or_else(|| {
        forbidden(message!(
            "passkey.unconfirmed",
            "this request must be confirmed with a passkey; reload the page and try again"
        ))
    })?;
    let party = relying_party(settings)?;
    let assertion =
        match party.finish::<IgnoredAny>(&settings.authenticator, &confirmation).map_err(refused)? {
            Finished::Confirmation(assertion, session) if session == caller.proof => assertion,
            _ => return Err(refused(PasskeyError::Expired)),
        };
    let passkey = credentials.passkeys.iter().find(|(passkey, _)| passkey.id == assertion.passkey_id);
    let (passkey, _) = passkey.ok_or_else(|| {
        forbidden(message!(
            "passkey.other-account",
            "this passkey does not belong to your account; use another one"
        ))
    })?;
    party.verify(&assertion, &passkey.credential).map_err(refused)?;
    let once = TokenUse { id: assertion.id, expires_at: timestamp(assertion.expires_unix_s) };
    redeem(context, caller.clone(), "confirmation", once).await?;
    Ok(account)
}
