//! The members of a tenant over HTTP (`rempart_api::member`).
//!
//! Invariant: the name of an invited account is partly random, so no request of an owner depends on which accounts exist.

use axum::extract::Query;
use axum::http::{HeaderMap, StatusCode};
use axum::response::IntoResponse;
use rempart_api::check_name;
use rempart_api::member::{InviteMember, MemberInvitation};
use rempart_model::{ImageAccess, MemberEvent, State, message};
use serde::Deserialize;
use uuid::Uuid;

use super::invitations::{invalid, member_call, new_account, parse};
use super::secrets;
use crate::http::middleware::{HttpRequest, HttpResult, RequestContext, path_parameters};
use crate::http::problem::ApiError;
use crate::http::{call_as, caller, read, uncached};
use crate::service::{Caller, ServiceError};

/// Returns the caller if they own the tenant. Anyone else is refused before their request is read.
pub(super) async fn owner(
    context: &RequestContext,
    headers: &HeaderMap,
    tenant: &str,
) -> Result<Caller, ApiError> {
    let caller = caller(context, headers).await?;
    let owns = |state: &State| state.owns(tenant, &caller.subject);
    context.settings.service.sync_as(&caller, Some(tenant), owns).await?;
    Ok(caller)
}

/// Returns the readable part of an account's name: the person's first name, if it can be written in ASCII.
fn name_stem(display_name: &str) -> String {
    const PLAIN: [(&str, char); 8] = [
        ("àáâãäå", 'a'),
        ("ç", 'c'),
        ("èéêë", 'e'),
        ("ìíîï", 'i'),
        ("ñ", 'n'),
        ("òóôõöø", 'o'),
        ("ùúûü", 'u'),
        ("ýÿ", 'y'),
    ];
    let plain = |letter: char| {
        PLAIN.iter().find(|(accented, _)| accented.contains(letter)).map_or(letter, |(_, plain)| *plain)
    };
    let first: String = display_name
        .trim()
        .to_lowercase()
        .chars()
        .take_while(|one| one.is_alphabetic())
        .take(20)
        .map(plain)
        .collect();
    if first.is_ascii() && !first.is_empty() { first } else { "member".to_owned() }
}

pub(in crate::http) async fn list(context: RequestContext, mut request: HttpRequest) -> HttpResult {
    let tenant: String = path_parameters(&mut request).await?;
    let caller = caller(&context, request.headers()).await?;
    let state = context.settings.service.sync_as_administrator(&caller, &tenant).await?;
    let members = state.tenant_members(&tenant, context.settings.invitations_per_tenant);
    Ok(uncached(members.ok_or(ApiError::Service(ServiceError::Forbidden))?))
}

pub(in crate::http) async fn invite(context: RequestContext, mut request: HttpRequest) -> HttpResult {
    let tenant: String = path_parameters(&mut request).await?;
    let (head, body) = request.into_parts();
    let caller = owner(&context, &head.headers, &tenant).await?;
    let InviteMember { display_name, role, workspaces, images, no_images } =
        parse(&read(&head.headers, body).await?)?;
    check_name(&role).map_err(|why| invalid("/role", why))?;
    workspaces.iter().try_for_each(|name| check_name(name)).map_err(|why| invalid("/workspaces", why))?;
    images.iter().try_for_each(|name| check_name(name)).map_err(|why| invalid("/images", why))?;
    // A role in the whole tenant would include the images that the owner wants to withhold.
    if (no_images || !images.is_empty()) && workspaces.is_empty() {
        return Err(invalid("/workspaces", message!("field.required", "is required")));
    }
    if no_images && !images.is_empty() {
        return Err(invalid(
            "/images",
            message!("invitation.images-withheld", "must be empty with noImages"),
        ));
    }
    let name = format!("{}-{}", name_stem(&display_name), &secrets::normalise(&secrets::generate(2)?)[..8]);
    let (account, link) = new_account(&context.settings, name, Some(&display_name))?;
    let (subject, limit) = (account.subject(), context.settings.invitations_per_tenant);
    let image_access = (!images.is_empty()).then(|| ImageAccess {
        role_uid: Uuid::now_v7(),
        assignment_uid: Uuid::now_v7(),
        images,
    });
    let event = MemberEvent::Invite {
        account,
        assignment_uid: Uuid::now_v7(),
        role,
        workspaces,
        limit,
        image_access,
    };
    call_as(&context, caller, member_call(&tenant, event)).await?;
    Ok((StatusCode::CREATED, uncached(MemberInvitation { subject, link })).into_response())
}

#[derive(Deserialize)]
struct RemovalQuery {
    subject: String,
}

pub(in crate::http) async fn remove(context: RequestContext, mut request: HttpRequest) -> HttpResult {
    let tenant: String = path_parameters(&mut request).await?;
    let (head, _) = request.into_parts();
    let caller = owner(&context, &head.headers, &tenant).await?;
    let Ok(Query(RemovalQuery { subject })) = Query::try_from_uri(&head.uri) else {
        return Err(ApiError::InvalidParameter(
            "subject".to_owned(),
            message!("field.required", "is required"),
        ));
    };
    let event = MemberEvent::Remove { is_operator: context.settings.service.is_operator(&subject), subject };
    call_as(&context, caller, member_call(&tenant, event)).await?;
    Ok(StatusCode::NO_CONTENT.into_response())
}

#[test]
fn any_display_name_gives_a_valid_stem() {
    for (name, stem) in
        [(" Éloïse Durand", "eloise"), ("bob@example.org", "bob"), ("李雷", "member"), ("<b>", "member")]
    {
        assert_eq!(name_stem(name), stem);
    }
}
