//! The login of the CLI (`rempart_api::session::device`).
//!
//! ```text
//!   CLI:      begin ──> code and secret ──> poll, poll, ... ─────────────────> token, once
//!   browser:            code ──> describe ──> approve: the log starts a session ──┘
//! ```
//!
//! Invariants: nothing is written before a user decides, and the log accepts one decision. The code alone never yields the token.

use axum::http::{HeaderMap, StatusCode};
use axum::response::IntoResponse;
use rempart_api::ProblemType;
use rempart_api::session::device::{
    BeginLogin, LoginDecision, LoginResult, PendingLogin, PollLogin, StartedLogin,
};
use rempart_api::session::{SessionClient, SessionSpec};
use rempart_api::user::Confirmed;
use rempart_model::{Message, NewSession, SessionCommand, TokenUse, message};
use uuid::Uuid;

use super::{console_url, device, not_signed, redeem, region, timestamp};
use crate::auth::{LoginRequest, Proof, unix_s};
use crate::http::middleware::{HttpRequest, HttpResult, RequestContext, path_parameters};
use crate::http::problem::ApiError;
use crate::http::users::{confirmation, forbidden, read_json, secrets};
use crate::http::{call_as, caller, uncached};
use crate::service::{Call, Caller, LoginCall, Reply};

const POLL_INTERVAL_SECONDS: u64 = 2;
const COLLECTED: Message = message!(
    "login.collected",
    "the token of this login was already sent, so the login has been cancelled; run rempart login again"
);
const UNKNOWN_CODE: &str = "no login is waiting with this code; check the code, or run rempart login again";

async fn ask_leader(context: &RequestContext, call: LoginCall) -> Result<Option<LoginRequest>, ApiError> {
    let anonymous = Caller { subject: String::new(), proof: Proof::Foreign, operates: false, address: None };
    match call_as(context, anonymous, Call::Login(region(&context.settings), call)).await? {
        Reply::Document(found) => serde_json::from_slice(&found.bytes()).map_err(|_| ApiError::internal()),
        _ => Err(ApiError::internal()),
    }
}

/// Returns a code as it is shown, such as `4F7KQ-M2X9D`, however it was typed.
fn canonical(code: &str) -> String {
    let code = secrets::normalise(code).to_ascii_uppercase();
    let (first, second) = code.split_at(code.len() / 2);
    format!("{first}-{second}")
}

pub(in crate::http) async fn begin(context: RequestContext, request: HttpRequest) -> HttpResult {
    let (head, body) = request.into_parts();
    let BeginLogin { device } = read_json(&head.headers, body).await?;
    let code = canonical(&secrets::generate(2)?);
    let login = LoginRequest {
        id: Uuid::now_v7(),
        collection_id: Uuid::now_v7(),
        code: code.clone(),
        device: device::printable(&device),
        address: context.peer,
        requested_unix_s: unix_s(),
    };
    ask_leader(&context, LoginCall::Announce(Box::new(login.clone()))).await?;
    let url = format!("{}/login?code={code}", console_url(&context, &head.headers));
    let secret = context.settings.authenticator.issue_login(login).map_err(not_signed)?;
    Ok(uncached(StartedLogin { code, url, secret, interval_seconds: POLL_INTERVAL_SECONDS }))
}

pub(in crate::http) async fn poll(context: RequestContext, request: HttpRequest) -> HttpResult {
    let settings = &context.settings;
    let (head, body) = request.into_parts();
    let PollLogin { secret } = read_json(&head.headers, body).await?;
    let state = settings.service.state_for_sign_in().await?;
    let login = settings.authenticator.verify_login(&secret);
    let login = login.filter(|login| state.restored_since(timestamp(login.requested_unix_s)).is_none());
    let login =
        login.ok_or_else(|| forbidden("the login was not approved in time; run rempart login again"))?;
    let is_collected = state.core().redeemed.contains_key(&login.collection_id);
    let Some((session, _)) = state.by_uid(login.id).and_then(|session| session.session()) else {
        // A decision uses up the login's id, and only an approval also starts a session.
        if state.core().redeemed.contains_key(&login.id) {
            return Err(forbidden(if is_collected {
                COLLECTED
            } else {
                "the login was denied in the web console".into()
            }));
        }
        ask_leader(&context, LoginCall::Announce(Box::new(login))).await?;
        return Ok(uncached(LoginResult { token: None }));
    };
    let caller = Caller {
        subject: session.subject.clone(),
        proof: Proof::Session { id: login.id },
        operates: false,
        address: context.audited_address(),
    };
    if is_collected {
        // Either the first response was lost, or someone else has the secret. In both cases the session must not remain.
        call_as(&context, caller, Call::Session(region(settings), SessionCommand::End(login.id))).await?;
        return Err(forbidden(COLLECTED));
    }
    let once = TokenUse { id: login.collection_id, expires_at: timestamp(login.expires_unix_s()) };
    redeem(&context, caller, "login", once).await?;
    let expires_unix_s = session.expires_at.unix_ms().unsigned_abs() / 1000;
    let token = settings.authenticator.issue_session_token(&session.subject, login.id, expires_unix_s);
    Ok(uncached(LoginResult { token: Some(token.map_err(not_signed)?) }))
}

/// A login that a signed-in browser may decide.
struct OpenLogin {
    caller: Caller,
    login: LoginRequest,
    /// The session that an approval would start.
    spec: SessionSpec,
    needs_confirmation: bool,
}

async fn find(context: &RequestContext, headers: &HeaderMap, code: &str) -> Result<OpenLogin, ApiError> {
    let caller = caller(context, headers).await?;
    let state = context.settings.service.state_for(&caller).await?;
    let login = ask_leader(context, LoginCall::Find(canonical(code))).await?;
    let login = login.filter(|login| !state.core().redeemed.contains_key(&login.id));
    let login = login.ok_or_else(|| {
        ApiError::Custom(StatusCode::NOT_FOUND, ProblemType::ResourceNotFound, UNKNOWN_CODE.into())
    })?;
    let own = caller.proof.session_id().and_then(|id| state.by_uid(id)?.session());
    let (own, detail) = own
        .filter(|(own, _)| own.client == SessionClient::Browser)
        .ok_or_else(|| forbidden("only a signed-in browser can decide a login; open its address in one"))?;
    // Without this limit, a token could renew itself for ever through links and logins.
    let expires_at = if detail.is_direct {
        timestamp(unix_s() + context.settings.session_lifetime.as_secs())
    } else {
        own.expires_at
    };
    let spec = SessionSpec {
        subject: caller.subject.clone(),
        client: SessionClient::Cli,
        device: login.device.clone(),
        address: login.address,
        expires_at,
    };
    Ok(OpenLogin { needs_confirmation: state.user_of(&caller.subject).is_some(), caller, login, spec })
}

pub(in crate::http) async fn describe(context: RequestContext, mut request: HttpRequest) -> HttpResult {
    let code: String = path_parameters(&mut request).await?;
    let OpenLogin { login, spec, .. } = find(&context, request.headers(), &code).await?;
    let LoginRequest { code, device, address, requested_unix_s, .. } = login;
    Ok(uncached(PendingLogin {
        code,
        device,
        address,
        requested_at: timestamp(requested_unix_s),
        session_expires_at: spec.expires_at,
    }))
}

pub(in crate::http) async fn decide(context: RequestContext, mut request: HttpRequest) -> HttpResult {
    let code: String = path_parameters(&mut request).await?;
    let (head, body) = request.into_parts();
    let OpenLogin { caller, login, spec, needs_confirmation } = find(&context, &head.headers, &code).await?;
    let decision: Confirmed<LoginDecision> = read_json(&head.headers, body).await?;
    let token = TokenUse { id: login.id, expires_at: timestamp(login.expires_unix_s()) };
    if decision.request.approve {
        if needs_confirmation {
            confirmation::verify(&context, &caller, decision.confirmation).await?;
        }
        let new = NewSession {
            id: login.id,
            spec,
            proof: caller.proof.clone(),
            is_direct: false,
            token: Some(token),
            replaces: None,
        };
        call_as(
            &context,
            caller,
            Call::Session(region(&context.settings), SessionCommand::Start(Box::new(new))),
        )
        .await?;
    } else {
        redeem(&context, caller, "denied login", token).await?;
    }
    Ok(StatusCode::NO_CONTENT.into_response())
}
