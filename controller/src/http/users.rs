//! User accounts over HTTP (`rempart_api::user`): invitations, and changes to the signed-in user's credentials.
//!
//! Secrets exist only in requests and responses. This module hashes them, so neither the leader nor the log sees one.

mod ceremonies;
mod secrets;

use std::sync::Arc;

use axum::body::Body;
use axum::extract::{Path, State as Shared};
use axum::http::{HeaderMap, Request as HttpRequest, StatusCode, header};
use axum::response::{IntoResponse, Response};
use axum::routing::{MethodRouter, post};
use rempart_api::session::SignInLink;
use rempart_api::user::{ChangeCredentials, CredentialsResult, Invite, SUBJECT_PREFIX};
use rempart_api::{Kind, ProblemType, Timestamp, Urn};
use rempart_model::{INVITATION_LIFETIME_MS, Object, UserCommand, UserEvent};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::cluster::method_not_allowed;
use super::middleware::{RequestContext, with_context};
use super::problem::{ApiError, StatusTable};
use super::{HttpSettings, authenticate, caller, caller_of, read, session};
use crate::auth::{Principal, Proof, RelyingParty, unix_s};
use crate::service::{Call, Request, ServiceError};
pub(super) use ceremonies::{ceremonies, passkeys};

/// The time after a sign-in during which credentials may be changed. A stolen cookie must not become a permanent credential.
const RECENT_SIGN_IN_SECONDS: u64 = 600;

pub(super) fn invitation() -> MethodRouter<Arc<HttpSettings>> {
    post(invite).fallback(|request| method_not_allowed(request, "POST"))
}

pub(super) fn credentials() -> MethodRouter<Arc<HttpSettings>> {
    post(change_credentials).fallback(|request| method_not_allowed(request, "POST"))
}

fn forbidden(why: impl Into<String>) -> ApiError {
    ApiError::Custom(StatusCode::FORBIDDEN, ProblemType::Forbidden, why.into())
}

async fn read_json<T: DeserializeOwned>(headers: &HeaderMap, body: Body) -> Result<T, ApiError> {
    let bytes = read(headers, body).await?;
    // The parser's message could repeat a secret.
    serde_json::from_slice(&bytes)
        .map_err(|_| ApiError::BadRequest("the body does not match its schema in /openapi.json".to_owned()))
}

fn relying_party(settings: &HttpSettings) -> Result<&RelyingParty, ApiError> {
    let why = "passkeys need a host name with a trusted certificate; an operator must set the controllers' public-url to an https:// URL with one";
    settings
        .relying_party
        .as_ref()
        .ok_or_else(|| ApiError::Custom(StatusCode::CONFLICT, ProblemType::ResourceConflict, why.to_owned()))
}

/// An account at one generation. Whatever is granted for it lapses with that generation.
#[derive(Clone, Serialize, Deserialize)]
struct Account {
    name: String,
    uid: Uuid,
    generation: u32,
}

impl Account {
    fn of(user: &Object) -> Option<Account> {
        Some(Account {
            name: user.urn.name().to_owned(),
            uid: user.uid,
            generation: user.credentials()?.generation,
        })
    }

    /// Returns the user as one who presented a passkey at `issued_unix_s`.
    fn principal(&self, issued_unix_s: u64, settings: &HttpSettings) -> Principal {
        Principal {
            subject: format!("{SUBJECT_PREFIX}{}", self.name).into(),
            proof: Proof::Passkey { uid: self.uid, generation: self.generation, issued_unix_s },
            expires_unix_s: issued_unix_s.saturating_add(settings.session_lifetime.as_secs()),
        }
    }

    fn call(&self, event: UserEvent) -> Call {
        let urn = Urn::global(Kind::User, &self.name);
        Call::User(Box::new(UserCommand { urn, uid: self.uid, generation: self.generation, event }))
    }

    /// Makes a call as the user, and responds with a session that outlasts it.
    async fn call_and_sign_in(
        &self,
        (settings, context): (&HttpSettings, &RequestContext),
        issued_unix_s: u64,
        call: Call,
        result: CredentialsResult,
    ) -> Result<Response, ApiError> {
        let ends_sessions = matches!(&call, Call::User(command) if command.event.ends_sessions());
        let principal = self.principal(issued_unix_s, settings);
        context.set_subject(&principal.subject);
        let request = Request::new(context.id, caller_of(settings, context, &principal), call);
        Box::pin(settings.service.call(request)).await.map_err(ApiError::Service)?;
        // The browser's next request must find the new generation on this controller.
        settings.service.state_for_sign_in().await.ok();
        let after =
            Account { generation: self.generation.wrapping_add(ends_sessions.into()), ..self.clone() };
        let (cookie, _) = session::begin(settings, context, &after.principal(issued_unix_s, settings))?;
        Ok(([cookie, (header::CACHE_CONTROL, "no-store".to_owned())], axum::Json(result)).into_response())
    }
}

/// Returns the caller's account and the time of the sign-in, which must be recent.
async fn recently_signed_in(
    settings: &HttpSettings,
    context: &RequestContext,
    headers: &HeaderMap,
) -> Result<(Account, u64), ApiError> {
    let principal = authenticate(settings, context, headers).await?;
    match (principal.subject.strip_prefix(SUBJECT_PREFIX), principal.proof) {
        (Some(name), Proof::Passkey { uid, generation, issued_unix_s })
            if unix_s() < issued_unix_s + RECENT_SIGN_IN_SECONDS =>
        {
            Ok((Account { name: name.to_owned(), uid, generation }, issued_unix_s))
        }
        _ => Err(forbidden("to change credentials, first sign in again with a passkey")),
    }
}

async fn invite(
    Shared(settings): Shared<Arc<HttpSettings>>,
    Path(name): Path<String>,
    request: HttpRequest<Body>,
) -> Response {
    let settings = &*settings;
    with_context(settings, StatusTable::Spec, None, request, |context, request| async move {
        let (head, body) = request.into_parts();
        let caller = caller(settings, &context, &head.headers).await?;
        settings.service.sync_as_operator(&caller).await.map_err(ApiError::Service)?;
        let Invite { reset } = read_json(&head.headers, body).await?;
        if settings.authenticator.is_foreign(&format!("{SUBJECT_PREFIX}{name}")) {
            let why =
                "an identity provider has the prefix user, which accounts need; give it another prefix first";
            return Err(ApiError::Custom(
                StatusCode::CONFLICT,
                ProblemType::ResourceConflict,
                why.to_owned(),
            ));
        }
        let origin = &relying_party(settings)?.origin;
        let (state, urn) = (
            settings.service.state_for_sign_in().await.map_err(ApiError::Service)?,
            Urn::global(Kind::User, &name),
        );
        let account = state.get(&urn).and_then(|user| Account::of(user));
        let account = account.ok_or_else(|| ApiError::Service(ServiceError::not_found(&urn)))?;
        let secret = secrets::generate(6)?;
        let call =
            account.call(UserEvent::Invite { digest: secrets::digest_of(account.uid, &secret), reset });
        Box::pin(settings.service.call(Request::new(context.id, caller, call)))
            .await
            .map_err(ApiError::Service)?;
        let expires_at =
            Timestamp::from_unix_ms(session::timestamp(unix_s()).unix_ms() + INVITATION_LIFETIME_MS);
        let link = SignInLink { url: format!("{origin}/sign-in#invitation={name}:{secret}"), expires_at };
        Ok((StatusCode::CREATED, [(header::CACHE_CONTROL, "no-store")], axum::Json(link)).into_response())
    })
    .await
}

async fn change_credentials(
    Shared(settings): Shared<Arc<HttpSettings>>,
    request: HttpRequest<Body>,
) -> Response {
    let settings = &*settings;
    with_context(settings, StatusTable::Spec, None, request, |context, request| async move {
        let (head, body) = request.into_parts();
        let change = read_json(&head.headers, body).await?;
        let (account, issued_unix_s) = recently_signed_in(settings, &context, &head.headers).await?;
        let (event, recovery_codes) = match change {
            ChangeCredentials::RemovePasskey { id } if id.len() > 2048 => {
                return Err(ApiError::BadRequest("the id is too long".to_owned()));
            }
            ChangeCredentials::RemovePasskey { id } => (UserEvent::RemovePasskey(id), Vec::new()),
            ChangeCredentials::ReplaceRecoveryCodes => {
                let (codes, digests) = secrets::recovery_codes(account.uid)?;
                (UserEvent::ReplaceRecoveryCodes(digests), codes)
            }
        };
        let result = CredentialsResult { recovery_codes };
        account.call_and_sign_in((settings, &context), issued_unix_s, account.call(event), result).await
    })
    .await
}
