//! The members of a tenant over HTTP (`rempart_api::member`).
//!
//! Invariant: the name of an invited account is partly random, so no request of an owner depends on which accounts exist.

use std::sync::Arc;

use axum::body::Body;
use axum::extract::{Path, Query, State as Shared};
use axum::http::{HeaderMap, Request as HttpRequest, StatusCode};
use axum::response::{IntoResponse, Response};
use axum::routing::{MethodRouter, get};
use rempart_api::check_name;
use rempart_api::member::{InviteMember, MemberInvitation};
use rempart_model::{ImageAccess, MemberEvent, State, message};
use serde::Deserialize;
use uuid::Uuid;

use super::invitations::{invalid, member_call, new_account, parse};
use super::secrets;
use crate::http::cluster::method_not_allowed;
use crate::http::middleware::{RequestContext, with_context};
use crate::http::problem::{ApiError, StatusTable};
use crate::http::{HttpSettings, call_as, caller, read, uncached};
use crate::service::{Caller, ServiceError};

pub(in crate::http) fn members() -> MethodRouter<Arc<HttpSettings>> {
    get(list).post(invite).delete(remove).fallback(|request| method_not_allowed(request, "GET, POST, DELETE"))
}

/// Returns the caller if they own the tenant. Anyone else is refused before their request is read.
async fn owner(
    settings: &HttpSettings,
    context: &RequestContext,
    headers: &HeaderMap,
    tenant: &str,
) -> Result<Caller, ApiError> {
    let caller = caller(settings, context, headers).await?;
    let owns = |state: &State| state.owns(tenant, &caller.subject);
    settings.service.sync_as(&caller, owns).await.map_err(ApiError::Service)?;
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

async fn list(
    Shared(settings): Shared<Arc<HttpSettings>>,
    Path(tenant): Path<String>,
    request: HttpRequest<Body>,
) -> Response {
    let settings = &*settings;
    with_context(settings, StatusTable::Spec, None, request, |context, request| async move {
        let caller = caller(settings, &context, request.headers()).await?;
        let state =
            settings.service.sync_as_administrator(&caller, &tenant).await.map_err(ApiError::Service)?;
        let members = state.tenant_members(&tenant, settings.invitations_per_tenant);
        Ok(uncached(members.ok_or(ApiError::Service(ServiceError::Forbidden))?))
    })
    .await
}

async fn invite(
    Shared(settings): Shared<Arc<HttpSettings>>,
    Path(tenant): Path<String>,
    request: HttpRequest<Body>,
) -> Response {
    let settings = &*settings;
    with_context(settings, StatusTable::Spec, None, request, |context, request| async move {
        let (head, body) = request.into_parts();
        let caller = owner(settings, &context, &head.headers, &tenant).await?;
        let InviteMember { display_name, role, workspaces, no_images } =
            parse(&read(&head.headers, body).await?)?;
        check_name(&role).map_err(|why| invalid("/role", why))?;
        workspaces.iter().try_for_each(|name| check_name(name)).map_err(|why| invalid("/workspaces", why))?;
        // A role in the whole tenant would include the images that the owner wants to withhold.
        if no_images && workspaces.is_empty() {
            return Err(invalid("/workspaces", message!("field.required", "is required")));
        }
        let name =
            format!("{}-{}", name_stem(&display_name), &secrets::normalise(&secrets::generate(2)?)[..8]);
        let (account, link) = new_account(settings, name, Some(&display_name))?;
        let (subject, limit) = (account.subject(), settings.invitations_per_tenant);
        let image_access = (!workspaces.is_empty() && !no_images)
            .then(|| ImageAccess { role_uid: Uuid::now_v7(), assignment_uid: Uuid::now_v7() });
        let event = MemberEvent::Invite {
            account,
            assignment_uid: Uuid::now_v7(),
            role,
            workspaces,
            limit,
            image_access,
        };
        call_as(settings, &context, caller, member_call(&tenant, event)).await?;
        Ok((StatusCode::CREATED, uncached(MemberInvitation { subject, link })).into_response())
    })
    .await
}

#[derive(Deserialize)]
struct RemovalQuery {
    subject: String,
}

async fn remove(
    Shared(settings): Shared<Arc<HttpSettings>>,
    Path(tenant): Path<String>,
    request: HttpRequest<Body>,
) -> Response {
    let settings = &*settings;
    with_context(settings, StatusTable::Spec, None, request, |context, request| async move {
        let (head, _) = request.into_parts();
        let caller = owner(settings, &context, &head.headers, &tenant).await?;
        let Ok(Query(RemovalQuery { subject })) = Query::try_from_uri(&head.uri) else {
            return Err(ApiError::InvalidParameter(
                "subject".to_owned(),
                message!("field.required", "is required"),
            ));
        };
        let event = MemberEvent::Remove { is_operator: settings.service.is_operator(&subject), subject };
        call_as(settings, &context, caller, member_call(&tenant, event)).await?;
        Ok(StatusCode::NO_CONTENT.into_response())
    })
    .await
}

#[test]
fn any_display_name_gives_a_valid_stem() {
    for (name, stem) in
        [(" Éloïse Durand", "eloise"), ("bob@example.org", "bob"), ("李雷", "member"), ("<b>", "member")]
    {
        assert_eq!(name_stem(name), stem);
    }
}
