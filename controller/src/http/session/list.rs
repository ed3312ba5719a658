//! The caller's own sessions: listing them, and ending one or all others.

use std::sync::Arc;

use axum::body::Body;
use axum::extract::{Path, State as Shared};
use axum::http::{Request as HttpRequest, StatusCode};
use axum::response::{IntoResponse, Response};
use axum::routing::{MethodRouter, delete, get};
use rempart_api::session::{SessionInfo, SessionList};
use rempart_model::{Object, SessionCommand};

use super::{now, region};
use crate::http::cluster::method_not_allowed;
use crate::http::middleware::with_context;
use crate::http::problem::{ApiError, StatusTable};
use crate::http::{HttpSettings, call_as, caller, uncached};
use crate::service::Call;

pub(in crate::http) fn sessions() -> MethodRouter<Arc<HttpSettings>> {
    get(list).delete(end_others).fallback(|request| method_not_allowed(request, "GET, DELETE"))
}

pub(in crate::http) fn session_by_id() -> MethodRouter<Arc<HttpSettings>> {
    delete(end).fallback(|request| method_not_allowed(request, "DELETE"))
}

async fn list(Shared(settings): Shared<Arc<HttpSettings>>, request: HttpRequest<Body>) -> Response {
    let settings = &*settings;
    with_context(settings, StatusTable::Spec, None, request, |context, request| async move {
        let caller = caller(settings, &context, request.headers()).await?;
        let state = settings.service.state_for(&caller).await.map_err(ApiError::Service)?;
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
    })
    .await
}

async fn end_others(Shared(settings): Shared<Arc<HttpSettings>>, request: HttpRequest<Body>) -> Response {
    let settings = &*settings;
    with_context(settings, StatusTable::Spec, None, request, |context, request| async move {
        let caller = caller(settings, &context, request.headers()).await?;
        let command = SessionCommand::EndOthers(caller.proof.session_id());
        call_as(settings, &context, caller, Call::Session(region(settings), command)).await?;
        Ok(StatusCode::NO_CONTENT.into_response())
    })
    .await
}

async fn end(
    Shared(settings): Shared<Arc<HttpSettings>>,
    Path(id): Path<String>,
    request: HttpRequest<Body>,
) -> Response {
    let settings = &*settings;
    with_context(settings, StatusTable::Spec, None, request, |context, request| async move {
        let caller = caller(settings, &context, request.headers()).await?;
        // No session has the nil id, so a malformed id is refused like an unknown one.
        let command = SessionCommand::End(id.parse().unwrap_or_default());
        call_as(settings, &context, caller, Call::Session(region(settings), command)).await?;
        Ok(StatusCode::NO_CONTENT.into_response())
    })
    .await
}
