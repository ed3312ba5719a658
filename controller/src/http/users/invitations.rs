//! Invitation links: how operators create them, and what their holders can do besides registering a passkey.

use axum::http::StatusCode;
use axum::response::IntoResponse;
use rempart_api::member::{InvitationInfo, InvitationSecret};
use rempart_api::session::SignInLink;
use rempart_api::user::{Invite, Onboarding, SUBJECT_PREFIX};
use rempart_api::{Kind, ProblemType, Timestamp, Urn, check_name, check_short_name};
use rempart_model::{
    FieldError, INVITATION_LIFETIME_MS, InvitedAccount, MemberCommand, MemberEvent, Message, Refusal,
    SecretKind, State, UserEvent, message,
};
use uuid::Uuid;

use super::{Account, forbidden, read_json, relying_party, secrets};
use crate::http::middleware::{HttpRequest, HttpResult, RequestContext, path_parameters};
use crate::http::problem::ApiError;
use crate::http::session::now;
use crate::http::{HttpSettings, call_as, caller, read, uncached};
use crate::service::{Call, ServiceError};

/// The same answer for an unknown account, so that nobody can find out which ones exist.
const UNKNOWN_SECRET: Message = message!(
    "passkey.unknown-secret",
    "this invitation or recovery code is wrong, has expired or has already been used; if you did not use it \
                              yourself, tell your operator"
);

/// Creates the link for an account, and returns it with the digest of its secret.
fn new_link(settings: &HttpSettings, name: &str, uid: Uuid) -> Result<(SignInLink, String), ApiError> {
    if settings.authenticator.is_foreign(&format!("{SUBJECT_PREFIX}{name}")) {
        let why = message!(
            "passkey.prefix-taken",
            "an identity provider has the prefix user, which accounts need; give it another prefix first"
        );
        return Err(ApiError::Custom(StatusCode::CONFLICT, ProblemType::ResourceConflict, why.to_owned()));
    }
    let (origin, secret) = (&relying_party(settings)?.origin, secrets::generate(6)?);
    let expires_at = Timestamp::from_unix_ms(now().unix_ms() + INVITATION_LIFETIME_MS);
    Ok((
        SignInLink { url: format!("{origin}/sign-in#invitation={name}:{secret}"), expires_at },
        secrets::digest_of(uid, &secret),
    ))
}

/// Prepares a new account and its link.
pub(super) fn new_account(
    settings: &HttpSettings,
    name: String,
    display_name: Option<&str>,
) -> Result<(InvitedAccount, SignInLink), ApiError> {
    let display_name = display_name.map(|text| text.split_whitespace().collect::<Vec<_>>().join(" "));
    if let Some(length) =
        display_name.as_ref().map(|text| text.chars().count()).filter(|length| !(1..=128).contains(length))
    {
        return Err(invalid(
            "/displayName",
            message!("invitation.name-length", "must have 1 to 128 characters; got {length}"),
        ));
    }
    let uid = Uuid::now_v7();
    let (link, digest) = new_link(settings, &name, uid)?;
    Ok((InvitedAccount { name, uid, display_name, digest }, link))
}

pub(super) fn invalid(pointer: &str, why: impl std::fmt::Display) -> ApiError {
    ApiError::Service(Refusal::invalid(vec![FieldError::new(pointer, why.to_string())]).into())
}

/// Parses a body that holds no secret, so that the refusal can name the mistake.
pub(super) fn parse<T: serde::de::DeserializeOwned>(bytes: &[u8]) -> Result<T, ApiError> {
    serde_json::from_slice(bytes).map_err(|error| {
        ApiError::BadRequest(message!("request.body-unreadable", "cannot read the body: {error}"))
    })
}

pub(super) fn member_call(tenant: &str, event: MemberEvent) -> Call {
    Call::Member(Box::new(MemberCommand { tenant: Urn::global(Kind::Tenant, tenant), event }))
}

/// Returns the account to which a valid invitation or recovery code belongs, with the secret's kind and digest.
pub(super) fn find_secret(
    state: &State,
    user: &str,
    secret: &str,
) -> Result<(Account, SecretKind, String), ApiError> {
    let name = user.trim().to_lowercase();
    let user = state.get(&Urn::global(Kind::User, name.strip_prefix(SUBJECT_PREFIX).unwrap_or(&name)));
    let found = user.and_then(|user| {
        let digest = secrets::digest_of(user.uid, secret);
        Some((Account::of(user)?, state.secret_kind(user.credentials()?, &digest, now())?, digest))
    });
    found.ok_or_else(|| forbidden(UNKNOWN_SECRET))
}

/// Returns what a link invites to, and the event with which an existing user would accept it.
async fn open(
    settings: &HttpSettings,
    link: &InvitationSecret,
) -> Result<(InvitationInfo, MemberEvent), ApiError> {
    let state = settings.service.state_for_sign_in().await?;
    let (account, _, digest) = find_secret(&state, &link.user, &link.secret)?;
    let user = state.by_uid(account.uid);
    let tenant = user.and_then(|user| state.by_uid(user.credentials()?.inviting_tenant()?));
    let info = InvitationInfo {
        display_name: user.and_then(|user| user.display_name()),
        tenant: tenant.map(|tenant| tenant.urn.name().to_owned()),
    };
    Ok((info, MemberEvent::Join { user: account.uid, digest }))
}

pub(in crate::http) async fn invite(context: RequestContext, mut request: HttpRequest) -> HttpResult {
    let name: String = path_parameters(&mut request).await?;
    let (head, body) = request.into_parts();
    let caller = caller(&context, &head.headers).await?;
    let state = context.settings.service.sync_as_operator(&caller).await?;
    let Invite { reset } = read_json(&head.headers, body).await?;
    let urn = Urn::global(Kind::User, &name);
    let account = state.get(&urn).and_then(|user| Account::of(user));
    let account = account.ok_or_else(|| ApiError::Service(ServiceError::not_found(&urn)))?;
    let (link, digest) = new_link(&context.settings, &name, account.uid)?;
    call_as(&context, caller, account.call(UserEvent::Invite { digest, reset })).await?;
    Ok((StatusCode::CREATED, uncached(link)).into_response())
}

pub(in crate::http) async fn onboard(context: RequestContext, request: HttpRequest) -> HttpResult {
    let (head, body) = request.into_parts();
    let caller = caller(&context, &head.headers).await?;
    context.settings.service.sync_as_operator(&caller).await?;
    let Onboarding { user, display_name, tenant, quota } = parse(&read(&head.headers, body).await?)?;
    check_name(&user).map_err(|why| invalid("/user", why))?;
    check_short_name(&tenant).map_err(|why| invalid("/tenant", why))?;
    let (account, link) = new_account(&context.settings, user, display_name.as_deref())?;
    call_as(
        &context,
        caller,
        member_call(&tenant, MemberEvent::Onboard { account, tenant_uid: Uuid::now_v7(), quota }),
    )
    .await?;
    Ok((StatusCode::CREATED, uncached(link)).into_response())
}

pub(in crate::http) async fn describe(context: RequestContext, request: HttpRequest) -> HttpResult {
    let (head, body) = request.into_parts();
    let link = read_json(&head.headers, body).await?;
    Ok(uncached(open(&context.settings, &link).await?.0))
}

pub(in crate::http) async fn join(context: RequestContext, request: HttpRequest) -> HttpResult {
    let (head, body) = request.into_parts();
    let caller = caller(&context, &head.headers).await?;
    let link = read_json(&head.headers, body).await?;
    let (info, event) = open(&context.settings, &link).await?;
    let tenant = info.tenant.as_ref().ok_or_else(|| {
        forbidden(message!(
            "invitation.new-account-only",
            "this invitation is for a new account; create a passkey with it"
        ))
    })?;
    call_as(&context, caller, member_call(tenant, event)).await?;
    Ok(uncached(info))
}
