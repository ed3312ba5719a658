//! Browser sessions over HTTP (`rempart_api::session`): the current user, sign-in by link, and sign-out.
//!
//! Invariant: the cookie is inaccessible to scripts and is not sent with cross-site requests; if the public URL is HTTPS, it is sent
//! only over HTTPS.

mod device;
pub(super) mod list;
pub(super) mod logins;

use std::time::Duration;

use axum::http::{HeaderMap, HeaderName, StatusCode, header};
use axum::response::IntoResponse;
use rempart_api::session::{Session, SessionClient, SessionSpec, SignIn, SignInIssuer, SignInLink};
use rempart_api::{Kind, ProblemSource, ProblemType, Timestamp, Urn};
use rempart_model::{NewSession, RefusalClass, SessionCommand, TokenUse, message};
use uuid::Uuid;

use super::credential::{Credential, check_same_origin, cookie_value};
use super::middleware::{HttpRequest, HttpResult, RequestContext};
use super::problem::ApiError;
use super::{HttpSettings, Interface, authenticate, call_as, caller_of, check_served, read, uncached};
use crate::auth::{AuthError, Principal, Proof, unix_s};
use crate::service::{Call, Caller, ServiceError};

/// The time for which a GET of the session waits for the leader. Then the local state answers, so that the console opens during an outage.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(2);

/// A cookie of ours.
pub(super) struct Cookie {
    over_http: &'static str,
    /// Browsers accept `__Host-` cookies only over HTTPS and only from this exact host.
    over_https: &'static str,
    same_site: &'static str,
}

/// The session cookie.
pub(super) const SESSION: Cookie =
    Cookie { over_http: "rempart-session", over_https: "__Host-rempart-session", same_site: "Strict" };
/// Sign-in state that must survive the identity provider's redirect back here.
pub(super) const SIGN_IN: Cookie =
    Cookie { over_http: "rempart-sign-in", over_https: "__Host-rempart-sign-in", same_site: "Lax" };

impl Cookie {
    pub(super) fn name(&self, settings: &HttpSettings) -> &'static str {
        if is_https(&settings.public_url) { self.over_https } else { self.over_http }
    }

    /// Returns the header that sets the cookie for `seconds`; 0 deletes it.
    pub(super) fn set(&self, settings: &HttpSettings, value: &str, seconds: u64) -> (HeaderName, String) {
        let secure = if is_https(&settings.public_url) { "; Secure" } else { "" };
        let Cookie { same_site, .. } = self;
        let name = self.name(settings);
        let text =
            format!("{name}={value}; Path=/; Max-Age={seconds}; HttpOnly; SameSite={same_site}{secure}");
        (header::SET_COOKIE, text)
    }
}

fn is_https(public_url: &str) -> bool {
    public_url.starts_with("https://")
}

pub(super) fn timestamp(unix_s: u64) -> Timestamp {
    Timestamp::from_unix_ms(i64::try_from(unix_s.saturating_mul(1000)).unwrap_or(i64::MAX))
}

pub(super) fn now() -> Timestamp {
    timestamp(unix_s())
}

pub(super) async fn show(context: RequestContext, request: HttpRequest) -> HttpResult {
    let view = match authenticate(&context, request.headers()).await {
        Ok(proven) => signed_in(&context, &proven).await,
        Err(ApiError::Unauthenticated(_)) => None,
        Err(failure) => return Err(failure),
    };
    let issuers = context.settings.authenticator.sign_in_issuers();
    let to_view = |(prefix, title): (&str, &str)| SignInIssuer { prefix: prefix.into(), title: title.into() };
    let view = view.unwrap_or_else(|| Session::SignedOut { issuers: issuers.map(to_view).collect() });
    Ok(uncached(view))
}

/// Returns the signed-in user's session, unless their credential was revoked.
async fn signed_in(context: &RequestContext, proven: &Principal) -> Option<Session> {
    let settings = &context.settings;
    let caller = caller_of(context, proven);
    let _ = tokio::time::timeout(CATCH_UP_TIMEOUT, settings.service.state_for_sign_in()).await;
    settings.service.reauthorise(&caller, &Call::Get { urn: region(settings) }).ok()?;
    Some(view(settings, caller, proven.expires_unix_s).await)
}

async fn view(settings: &HttpSettings, caller: Caller, expires_unix_s: u64) -> Session {
    Session::SignedIn {
        tenants: settings.service.tenants_of(&caller.subject).await,
        subject: caller.subject,
        operator: caller.operates,
        expires_at: timestamp(expires_unix_s),
    }
}

pub(super) fn region(settings: &HttpSettings) -> Urn {
    Urn::global(Kind::Region, &settings.service.region())
}

pub(super) async fn sign_in(context: RequestContext, request: HttpRequest) -> HttpResult {
    let (head, body) = request.into_parts();
    let bytes = read(&head.headers, body).await?;
    let SignIn { link } = serde_json::from_slice(&bytes).map_err(|error| {
        let at = ProblemSource { pointer: "/link".to_owned(), parameter: String::new() };
        ApiError::Malformed(vec![at], format!("the body must be {{\"link\": \"...\"}}: {error}").into())
    })?;
    // Prevents login CSRF: another site could sign the user in to the attacker's account.
    check_same_origin(&head.headers, false)?;
    let link = context.settings.authenticator.verify_link(&link).map_err(ApiError::Unauthenticated)?;
    let principal = link.principal;
    context.set_subject(&principal.subject);
    let token = TokenUse { id: link.id, expires_at: timestamp(link.expires_unix_s) };
    match begin(&context, &head.headers, &principal, SignInMethod::Link(token)).await {
        Ok((cookie, expires_unix_s)) => {
            let view = view(&context.settings, caller_of(&context, &principal), expires_unix_s).await;
            Ok(([cookie], uncached(view)).into_response())
        }
        Err(ApiError::Service(ServiceError::Refused(refusal))) => {
            let why = message!(
                "auth.link-rejected",
                "this sign-in link is not valid: {} (`rempart web`)",
                refusal.detail
            );
            Err(ApiError::Custom(StatusCode::CONFLICT, ProblemType::ResourceConflict, why))
        }
        Err(error) => Err(error),
    }
}

/// The way in which a browser signs in.
pub(super) enum SignInMethod {
    /// With a link, which the sign-in uses up.
    Link(TokenUse),
    /// With a passkey or an identity provider. A passkey's ceremony is used up, unless an earlier write has done so.
    Direct(Option<TokenUse>),
}

/// Starts the session of a browser. Returns its cookie and its expiry in Unix seconds.
pub(super) async fn begin(
    context: &RequestContext,
    headers: &HeaderMap,
    principal: &Principal,
    method: SignInMethod,
) -> Result<((HeaderName, String), u64), ApiError> {
    let settings = &context.settings;
    let (token, is_direct) = match method {
        SignInMethod::Link(token) => (Some(token), false),
        SignInMethod::Direct(token) => (token, true),
    };
    let (mut session, caller) =
        (principal.for_session(settings.session_lifetime), caller_of(context, principal));
    let spec = SessionSpec {
        subject: caller.subject.clone(),
        client: SessionClient::Browser,
        device: device::of_browser(headers),
        address: context.peer,
        expires_at: timestamp(session.expires_unix_s),
    };
    let replaces = of_cookie(settings, headers).and_then(|earlier| earlier.proof.session_id());
    let id = Uuid::now_v7();
    let proof = std::mem::replace(&mut session.proof, Proof::Session { id });
    let start = SessionCommand::Start(Box::new(NewSession { id, spec, proof, is_direct, token, replaces }));
    call_as(context, caller, Call::Session(region(settings), start)).await?;
    let (signed, expires_unix_s) = settings.authenticator.issue_session(&session).map_err(not_signed)?;
    tracing::info!(request_id = %context.id, subject = &*principal.subject, "signed in to the web console");
    Ok((SESSION.set(settings, &signed, expires_unix_s.saturating_sub(unix_s())), expires_unix_s))
}

/// Uses up a one-time token through the log, beside the request's own call.
pub(super) async fn redeem(
    context: &RequestContext,
    caller: Caller,
    purpose: &str,
    link: TokenUse,
) -> Result<(), ApiError> {
    let call = Call::SignIn { region: region(&context.settings), link, purpose: Some(purpose.to_owned()) };
    call_as(&context.for_further_write(), caller, call).await.map(drop)
}

fn not_signed(error: impl std::fmt::Display) -> ApiError {
    tracing::error!(%error, "failed to sign a token");
    ApiError::internal()
}

fn of_cookie(settings: &HttpSettings, headers: &HeaderMap) -> Option<Principal> {
    settings.authenticator.authenticate_session(cookie_value(headers, SESSION.name(settings))?).ok()
}

/// Refuses the credential of a session that has ended. So has a cookie without a recorded session, because nobody could end it later.
pub(super) async fn check_not_ended(
    settings: &HttpSettings,
    credential: &Credential,
    proven: &Principal,
) -> Result<(), ApiError> {
    let holds = match (&proven.proof, credential) {
        (Proof::Session { .. }, _) => {
            Box::pin(settings.service.knows_session(&proven.subject, &proven.proof)).await?
        }
        (_, Credential::Session(_)) => false,
        (_, Credential::Header(_)) => true,
    };
    if holds {
        Ok(())
    } else {
        Err(ApiError::Unauthenticated(AuthError::invalid(message!(
            "auth.session-ended",
            "the session has ended; sign in again"
        ))))
    }
}

pub(super) async fn sign_out(context: RequestContext, request: HttpRequest) -> HttpResult {
    let settings = &context.settings;
    // The rate limit does not apply, or whoever has stolen the session could keep its user from ending it.
    let credential = Credential::from_headers(request.headers(), false, SESSION.name(settings))?;
    if let Ok(proven) = credential.authenticate(&settings.authenticator).await
        && let Some(id) = proven.proof.session_id()
    {
        context.set_subject(&proven.subject);
        let call = Call::Session(region(settings), SessionCommand::End(id));
        match call_as(&context, caller_of(&context, &proven), call).await {
            Ok(_) | Err(ApiError::Service(ServiceError::Revoked)) => {}
            Err(ApiError::Service(ServiceError::Refused(refusal)))
                if refusal.class == RefusalClass::NotFound => {}
            // The browser keeps its cookie, so that the user can try again.
            Err(error) => return Err(error),
        }
    }
    Ok((StatusCode::NO_CONTENT, [SESSION.set(settings, "", 0)]).into_response())
}

/// Returns the address of the web console for the client of a request.
fn console_url(context: &RequestContext, headers: &HeaderMap) -> String {
    match (context.interface, headers.get(header::HOST).and_then(|host| host.to_str().ok())) {
        // The operator listener has its own address, which this request used.
        (Interface::Operators, Some(host)) => {
            format!("{}://{host}", if is_https(&context.settings.public_url) { "https" } else { "http" })
        }
        _ => context.settings.public_url.clone(),
    }
}

pub(super) async fn link(context: RequestContext, request: HttpRequest) -> HttpResult {
    let proven = authenticate(&context, request.headers()).await?;
    let caller = caller_of(&context, &proven);
    check_served(&context, &caller)?;
    context.settings.service.state_for(&caller).await?;
    let (link, expires_unix_s) = context.settings.authenticator.issue_link(&proven).map_err(not_signed)?;
    let base = console_url(&context, request.headers());
    let access =
        SignInLink { url: format!("{base}/sign-in#link={link}"), expires_at: timestamp(expires_unix_s) };
    Ok((StatusCode::CREATED, uncached(access)).into_response())
}
