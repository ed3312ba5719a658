//! `rempart.dry-run`: reads and judges each write of a list as a PUT of its own.

use std::sync::Arc;

use axum::body::Body;
use axum::extract::State as Shared;
use axum::http::{HeaderMap, Method, Request as HttpRequest};
use axum::response::{IntoResponse as _, Response};
use axum::routing::{MethodRouter, post};
use rempart_api::dry_run::{DryRun, DryRunAnswer, MAX_WRITES, Verdict, Write};
use rempart_api::json;

use super::cluster::no_method;
use super::middleware::with_context;
use super::problem::Failure;
use super::route::{Route, no_route};
use super::{Settings, body, caller, headers, read};
use crate::service::{self, Call, Caller, ServiceError};

pub(super) fn writes() -> MethodRouter<Arc<Settings>> {
    post(answer).fallback(|request| no_method(request, "POST"))
}

async fn answer(Shared(settings): Shared<Arc<Settings>>, request: HttpRequest<Body>) -> Response {
    let settings = &*settings;
    with_context(settings, settings.statuses, None, request, |asked, request| async move {
        let (head, body) = request.into_parts();
        let caller = caller(settings, &asked, &head.headers).await?;
        let writes = parse(&read(&head.headers, body).await?)?.writes;
        let mut run = settings.service.dry_run().await.map_err(Failure::Service)?;
        let region = settings.service.region();
        let mut answers = Vec::with_capacity(writes.len());
        for write in writes {
            let refused = judge(&mut run, &region, (&caller, &head.headers), &write).err();
            let problem = refused.map(|failure| failure.into_problem(&write.path, settings.statuses));
            answers.push(Verdict { path: write.path, problem });
            // Others are to be answered meanwhile.
            tokio::task::consume_budget().await;
        }
        Ok(axum::Json(DryRunAnswer { answers }).into_response())
    })
    .await
}

fn parse(bytes: &[u8]) -> Result<DryRun, Failure> {
    let read = json::read(bytes).map_err(|error| error.to_string());
    let run: DryRun = read
        .and_then(|json| serde_json::from_value(json).map_err(|error| error.to_string()))
        .map_err(|error| {
        Failure::BadRequest(format!(
            "the body must be {{\"writes\": [{{\"path\": \"/providers/...\", \"body\": {{...}}}}]}}: {error}"
        ))
    })?;
    if run.writes.len() > MAX_WRITES {
        let count = run.writes.len();
        return Err(Failure::BadRequest(format!(
            "a dry run takes at most {MAX_WRITES} writes, not {count}; ask about fewer at a time"
        )));
    }
    Ok(run)
}

fn judge(
    run: &mut service::DryRun,
    region: &str,
    (caller, sent): (&Caller, &HeaderMap),
    write: &Write,
) -> Result<(), Failure> {
    let route = Route::parse(&write.path).ok_or_else(no_route)?;
    if route.is_operators() && !caller.operates {
        return Err(Failure::Service(ServiceError::Forbidden));
    }
    let meant =
        if route.is_shared_tenant_by_alias { headers::check_shared_tenant_is_meant(sent) } else { Ok(()) };
    let mut call = route.place.call(&Method::PUT)?;
    let Call::Put { urn, .. } = &call else {
        return Err(Failure::BadRequest("a dry run takes writes of resources, and this is none".to_owned()));
    };
    match meant.and_then(|()| body::read_put(urn, region, &write.body)) {
        Ok((parsed, _)) => call.set_body(parsed),
        // Rights come before the content, as in a real write.
        Err(failure) => {
            run.check_right(caller, &call).map_err(Failure::Service)?;
            return Err(failure);
        }
    }
    run.write(caller, call).map_err(Failure::Service)
}
