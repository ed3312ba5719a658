//! `rempart.dry-run`: validates each write of a list as a separate request, checks permissions for a list of requests, and previews
//! migrations and drains.

use axum::http::{HeaderMap, Method};
use axum::response::IntoResponse as _;
use rempart_api::dry_run::{
    DryRun, DryRunAnswer, DryRunReport, MAX_WRITES, PlannedRequest, RightsQuery, Verdict, Write,
};
use rempart_api::fields::UnknownField;
use rempart_api::migration::{MoveRequest, name_for};
use rempart_api::{Kind, Urn, abridge, json};
use rempart_model::{HostAction, message, preview_drain, preview_migration};
use serde::de::DeserializeOwned;

use super::middleware::{HttpRequest, HttpResult, RequestContext};
use super::problem::ApiError;
use super::route::{Route, RouteTarget};
use super::{body, caller, headers, operator, read};
use crate::service::{self, Call, Caller, ServiceError};

pub(super) async fn answer_moves(context: RequestContext, request: HttpRequest) -> HttpResult {
    let (head, body) = request.into_parts();
    let caller = operator(&context, &head.headers).await?;
    let shape = r#"{"drain": {"host": "..."}} or {"migration": {"resource": "..."}}"#;
    let request = parse(&read(&head.headers, body).await?, shape)?;
    let run = context.settings.service.dry_run().await?;
    Ok(axum::Json(preview(run, &context.settings.service.region(), &caller, request)?).into_response())
}

/// Makes the request on a copy of the state, where it is refused as the real one would be, and describes its effects.
fn preview(
    mut run: service::DryRun,
    region: &str,
    caller: &Caller,
    request: MoveRequest,
) -> Result<rempart_api::migration::MovePreview, ApiError> {
    let preview = match request {
        MoveRequest::Drain { host, fallback } => {
            rempart_api::check_short_name(&host)
                .map_err(|error| ApiError::BadRequest(format!("host name: {error}").into()))?;
            let urn = Urn::global(Kind::Host, &host);
            let call = Call::Host { urn, if_unmodified_since: None, action: HostAction::Drain(fallback) };
            run.write(caller, call)?;
            preview_drain(run.state(), &host)
        }
        MoveRequest::Migration(spec) => {
            let urn = Urn::global(Kind::Migration, &name_for("preview", uuid::Uuid::now_v7()));
            let mut call = RouteTarget::Item(urn.clone()).call(&Method::PUT)?;
            call.set_body(body::read_put(&urn, region, &serde_json::json!({ "spec": spec }))?.0);
            run.write(caller, call)?;
            preview_migration(run.state(), &urn)
        }
    };
    let missing = || service::Fault::Internal("the previewed request left no record".to_owned());
    Ok(preview.ok_or_else(|| ServiceError::Fault(missing()))?)
}

pub(super) async fn answer_writes(context: RequestContext, request: HttpRequest) -> HttpResult {
    let settings = &context.settings;
    let (head, body) = request.into_parts();
    let caller = caller(&context, &head.headers).await?;
    let shape = r#"{"writes": [{"path": "/providers/...", "body": {...}}]}"#;
    let DryRun { writes } = parse(&read(&head.headers, body).await?, shape)?;
    check_count(writes.len(), "writes")?;
    let mut run = settings.service.dry_run().await?;
    let region = settings.service.region();
    let mut answers = Vec::with_capacity(writes.len());
    for write in writes {
        let mut unknown_fields = Vec::new();
        let refused =
            validate_write(&mut run, &region, (&caller, &head.headers), &write, &mut unknown_fields).err();
        let problem = refused.map(|failure| failure.into_problem(&write.path, settings.statuses));
        answers.push(Verdict { path: abridge::value(&write.path).into_owned(), problem, unknown_fields });
        // Yield to other requests.
        tokio::task::consume_budget().await;
    }
    let mut report = DryRunReport { answers, monthly_cost: run.monthly_cost(), ..DryRunReport::default() };
    let warnings = run.warnings(&caller);
    report.warning_ids = warnings.iter().map(rempart_model::Message::id).collect();
    report.warnings = warnings.into_iter().map(String::from).collect();
    Ok(axum::Json(report).into_response())
}

pub(super) async fn answer_permissions(context: RequestContext, request: HttpRequest) -> HttpResult {
    let (head, body) = request.into_parts();
    let caller = caller(&context, &head.headers).await?;
    let shape = r#"{"requests": [{"method": "DELETE", "path": "/providers/..."}]}"#;
    let RightsQuery { requests } = parse(&read(&head.headers, body).await?, shape)?;
    check_count(requests.len(), "requests")?;
    let run = context.settings.service.dry_run().await?;
    let mut answers = Vec::with_capacity(requests.len());
    for request in requests {
        let refused = check_right(&run, &caller, &request).err();
        let problem = refused.map(|failure| failure.into_problem(&request.path, context.settings.statuses));
        let path = abridge::value(&request.path).into_owned();
        answers.push(Verdict { path, problem, unknown_fields: Vec::new() });
        tokio::task::yield_now().await;
    }
    Ok(axum::Json(DryRunAnswer { answers }).into_response())
}

fn parse<T: DeserializeOwned>(bytes: &[u8], shape: &str) -> Result<T, ApiError> {
    let read = json::read(bytes).map_err(|error| error.to_string());
    read.and_then(|json| serde_json::from_value(json).map_err(|error| error.to_string()))
        .map_err(|error| ApiError::BadRequest(format!("the body must be {shape}: {error}").into()))
}

fn check_count(count: usize, noun: &str) -> Result<(), ApiError> {
    if count <= MAX_WRITES {
        return Ok(());
    }
    Err(ApiError::BadRequest(
        format!("a dry run accepts at most {MAX_WRITES} {noun}, not {count}; split the request").into(),
    ))
}

/// Parses a path, refusing routes that the caller may not use at all.
fn route(caller: &Caller, path: &str) -> Result<Route, ApiError> {
    let other = || {
        ApiError::NoRoute(message!(
            "request.dry-run-path",
            "a dry run accepts only the paths of resources, collections and actions"
        ))
    };
    let route = Route::parse(path.split_once('?').map_or(path, |(path, _)| path)).ok_or_else(other)?;
    if route.is_operators() && !caller.operates {
        return Err(ApiError::Service(ServiceError::Forbidden));
    }
    Ok(route)
}

fn parse_method(name: &str) -> Result<Method, ApiError> {
    name.to_ascii_uppercase().parse().map_err(|_| ApiError::MethodNotAllowed("GET, PUT, POST, DELETE"))
}

fn check_right(run: &service::DryRun, caller: &Caller, request: &PlannedRequest) -> Result<(), ApiError> {
    let method = parse_method(&request.method)?;
    let target = match route(caller, &request.path)?.target {
        RouteTarget::Collection(all) if method == Method::PUT => {
            RouteTarget::Item(run.writable_in(caller, &all))
        }
        RouteTarget::OperatorManaged(all) if method == Method::PUT && all.name().is_empty() => {
            RouteTarget::OperatorManaged(run.writable_in(caller, &all))
        }
        target => target,
    };
    run.check_right(caller, &target.call(&method)?).map_err(ApiError::Service)
}

fn validate_write(
    run: &mut service::DryRun,
    region: &str,
    (caller, sent): (&Caller, &HeaderMap),
    write: &Write,
    unknown_fields: &mut Vec<UnknownField>,
) -> Result<(), ApiError> {
    let route = route(caller, &write.path)?;
    let confirmed =
        if route.is_shared_tenant_by_alias { headers::check_shared_tenant_confirmed(sent) } else { Ok(()) };
    let mut call = route.target.call(&parse_method(write.method.as_deref().unwrap_or("PUT"))?)?;
    let urn = match &call {
        Call::Put { urn, .. } => urn,
        Call::Delete { .. } | Call::Power { .. } | Call::Instance { .. } => {
            run.check_right(caller, &call)?;
            confirmed?;
            return run.write(caller, call).map_err(ApiError::Service);
        }
        _ => return Err(ApiError::BadRequest("a dry run accepts only writes to resources".into())),
    };
    match confirmed.and_then(|()| body::read_put(urn, region, &write.body)) {
        Ok((parsed, unknown)) => {
            call.set_body(parsed);
            *unknown_fields = unknown;
        }
        // Permission errors take precedence over body errors, as in a real write.
        Err(failure) => {
            run.check_right(caller, &call)?;
            return Err(failure);
        }
    }
    run.write(caller, call).map_err(ApiError::Service)
}
