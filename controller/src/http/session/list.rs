//! The caller's own sessions: listing them, and ending one or all others.

use axum::http::StatusCode;
use axum::response::IntoResponse;
use rempart_api::session::{SessionInfo, SessionList};
use rempart_model::{Object, SessionCommand};

use super::{now, region};
use crate::http::middleware::{HttpRequest, HttpResult, RequestContext, path_parameters};
use crate::http::{call_as, caller, uncached};
use crate::service::Call;

pub(in crate::http) async fn list(context: RequestContext, request: HttpRequest) -> HttpResult {
    let caller = caller(&context, request.headers()).await?;
    let state = context.settings.service.state_for(&caller).await?;
    let info = |session: &Object| {
        Some(SessionInfo {
            id: session.uid.to_string(),
            spec: session.session()?.0.clone(),
            created_at: session.created_at,
            current: caller.proof.session_id() == Some(session.uid),
        })
    };
    let mut items: Vec<_> = state.sessions_of(&caller.subject, now()).filter_map(info).collect();
    items.reverse();
    Ok(uncached(SessionList { items }))
}

pub(in crate::http) async fn end_others(context: RequestContext, request: HttpRequest) -> HttpResult {
    let caller = caller(&context, request.headers()).await?;
    let command = SessionCommand::EndOthers(caller.proof.session_id());
    call_as(&context, caller, Call::Session(region(&context.settings), command)).await?;
    Ok(StatusCode::NO_CONTENT.into_response())
}

pub(in crate::http) async fn end(context: RequestContext, mut request: HttpRequest) -> HttpResult {
    let id: String = path_parameters(&mut request).await?;
    let caller = caller(&context, request.headers()).await?;
    // No session has the nil id, so a malformed id is refused like an unknown one.
    let command = SessionCommand::End(id.parse().unwrap_or_default());
    call_as(&context, caller, Call::Session(region(&context.settings), command)).await?;
    Ok(StatusCode::NO_CONTENT.into_response())
}
