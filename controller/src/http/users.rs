//! User accounts over HTTP (`rempart_api::user`): invitations, and changes to the signed-in user's credentials.
//!
//! Secrets exist only in requests and responses. This module hashes them, so neither the leader nor the log sees one.

pub(super) mod access;
pub(super) mod ceremonies;
pub(super) mod confirmation;
pub(super) mod invitations;
pub(super) mod members;
pub(super) mod secrets;

use axum::body::Body;
use axum::http::{HeaderMap, StatusCode};
use axum::response::IntoResponse;
use rempart_api::user::{ChangeCredentials, Confirmed, CredentialsResult, SUBJECT_PREFIX};
use rempart_api::{Kind, ProblemType, Urn};
use rempart_model::{Message, Object, UserCommand, UserEvent, message};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::middleware::{HttpRequest, HttpResult, RequestContext};
use super::problem::ApiError;
use super::session::{self, SignInMethod};
use super::{HttpSettings, call_as, caller, caller_of, read, uncached};
use crate::auth::{Principal, Proof, RelyingParty, unix_s};
use crate::service::Call;

pub(super) fn forbidden(why: impl Into<Message>) -> ApiError {
    ApiError::Custom(StatusCode::FORBIDDEN, ProblemType::Forbidden, why.into())
}

pub(super) async fn read_json<T: DeserializeOwned>(headers: &HeaderMap, body: Body) -> Result<T, ApiError> {
    let bytes = read(headers, body).await?;
    // The parser's message could repeat a secret.
    serde_json::from_slice(&bytes)
        .map_err(|_| ApiError::BadRequest("the body does not match its schema in /openapi.json".into()))
}

fn relying_party(settings: &HttpSettings) -> Result<&RelyingParty, ApiError> {
    let why = message!(
        "passkey.unavailable",
        "passkeys need a host name with a trusted certificate; an operator must set the controllers' public-url to an https:// URL with one"
    );
    settings
        .relying_party
        .as_ref()
        .ok_or_else(|| ApiError::Custom(StatusCode::CONFLICT, ProblemType::ResourceConflict, why.to_owned()))
}

/// An account at one generation. Whatever is granted for it lapses with that generation.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Account {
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

    /// Returns the user as one who has just presented a passkey.
    fn principal(&self) -> Principal {
        Principal {
            subject: format!("{SUBJECT_PREFIX}{}", self.name).into(),
            proof: Proof::Passkey { uid: self.uid, generation: self.generation, issued_unix_s: unix_s() },
            expires_unix_s: u64::MAX,
        }
    }

    fn call(&self, event: UserEvent) -> Call {
        let urn = Urn::global(Kind::User, &self.name);
        Call::User(Box::new(UserCommand { urn, uid: self.uid, generation: self.generation, event }))
    }

    /// Changes the credentials of a user who has just presented a passkey, and starts a session if the change leaves them without one.
    async fn change(
        &self,
        context: &RequestContext,
        headers: &HeaderMap,
        event: UserEvent,
        recovery_codes: Vec<String>,
    ) -> HttpResult {
        let needs_session = event.ends_sessions() || matches!(event, UserEvent::Accept { .. });
        let after = Account {
            generation: self.generation.wrapping_add(event.ends_sessions().into()),
            ..self.clone()
        };
        let principal = self.principal();
        context.set_subject(&principal.subject);
        call_as(context, caller_of(context, &principal), self.call(event)).await?;
        let result = uncached(CredentialsResult { recovery_codes });
        if !needs_session {
            return Ok(result);
        }
        let begun = session::begin(
            &context.for_further_write(),
            headers,
            &after.principal(),
            SignInMethod::Direct(None),
        )
        .await;
        // The old recovery codes are void, so the new ones must arrive even without a session. The user can sign in afterwards.
        Ok((begun.ok().map(|(cookie, _)| [cookie]), result).into_response())
    }
}

pub(super) async fn change_credentials(context: RequestContext, request: HttpRequest) -> HttpResult {
    let (head, body) = request.into_parts();
    let Confirmed { request: change, confirmation } = read_json(&head.headers, body).await?;
    let caller = caller(&context, &head.headers).await?;
    let account = confirmation::verify(&context, &caller, confirmation).await?;
    let (event, recovery_codes) = match change {
        ChangeCredentials::RemovePasskey { id } if id.len() > 2048 => {
            return Err(ApiError::BadRequest("the id is too long".into()));
        }
        ChangeCredentials::RemovePasskey { id } => (UserEvent::RemovePasskey(id), Vec::new()),
        ChangeCredentials::ReplaceRecoveryCodes => {
            let (codes, digests) = secrets::recovery_codes(account.uid)?;
            (UserEvent::ReplaceRecoveryCodes(digests), codes)
        }
    };
    account.change(&context, &head.headers, event, recovery_codes).await
}
