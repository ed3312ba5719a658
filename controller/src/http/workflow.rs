//! `rempart.workflow`: parses the requests of workflows and batches.

use axum::body::Body;
use axum::http::{HeaderMap, Method, StatusCode, header};
use axum::response::{IntoResponse as _, Response};
use rempart_api::workflow::{Batch, BatchWrite, MAX_WRITES, Mode, Plan, Workflow};
use rempart_api::{Kind, ProblemSource, Urn, json};
use rempart_model::{Message, message, read_shape};
use serde_json::{Value, json};

use super::body::{self, MAX_LABELS};
use super::middleware::{HttpRequest, HttpResult, RequestContext};
use super::problem::ApiError;
use super::route::{Route, RouteTarget};
use super::{caller, headers, query, read};
use crate::service::sizes::check_metadata;
use crate::service::{Call, Caller, Reply, Request, ServiceError, traceparent};

/// Parses the body of the workflow `name`. An empty body stands for `{}`.
pub(super) fn parse(name: &str, body: &Value) -> Result<Workflow, ApiError> {
    macro_rules! read_body {
        ($($workflow:ident($name:literal, $kinds:tt)),+) => {
            match name {
                $($name => read_shape("", body).map(Workflow::$workflow),)+
                _ => return Err(super::route::no_route()),
            }
        };
    }
    let workflow = rempart_api::with_workflows!(read_body);
    match workflow.map_err(body::malformed)? {
        Workflow::Launch(launch) if launch.labels.len() > MAX_LABELS => {
            Err(body::too_many_labels(launch.labels.len()))
        }
        Workflow::Launch(launch) => {
            check_metadata(&launch.labels, &launch.annotations, None).map_err(ServiceError::Refused)?;
            Ok(Workflow::Launch(launch))
        }
        workflow => Ok(workflow),
    }
}

/// Returns the workflow `name` with a body that stands in until the real one is read.
pub(super) fn placeholder(name: &str) -> Result<Workflow, ApiError> {
    Workflow::named(name).map(|row| (row.blank)()).ok_or_else(super::route::no_route)
}

/// Reads a workflow's body and mode.
pub(super) async fn read_request(
    name: &str,
    head: &axum::http::request::Parts,
    body: Body,
) -> Result<(Workflow, Mode), ApiError> {
    let mode = mode(head.uri.query().unwrap_or_default())?;
    if head.headers.contains_key(header::IF_UNMODIFIED_SINCE) {
        return Err(ApiError::BadRequest(
            "a workflow takes no if-unmodified-since; pass the id of its dry run as ?plan=".into(),
        ));
    }
    let has_body =
        head.headers.contains_key(header::CONTENT_TYPE) || !axum::body::HttpBody::is_end_stream(&body);
    let bytes = if has_body { read(&head.headers, body).await? } else { bytes::Bytes::new() };
    let json = if bytes.is_empty() { json!({}) } else { read_json(&bytes)? };
    Ok((parse(name, &json)?, mode))
}

fn read_json(bytes: &[u8]) -> Result<Value, ApiError> {
    json::read(bytes).map_err(|error| {
        ApiError::BadRequest(message!("request.body-not-json", "the body is not valid JSON: {error}"))
    })
}

/// Parses the query. Unlike elsewhere, an unknown parameter is refused: a misspelt `dryRun` would carry the request out.
fn mode(query: &str) -> Result<Mode, ApiError> {
    let mut mode = Mode::Run;
    for pair in query.split('&').filter(|pair| !pair.is_empty()) {
        let (name, value) = pair.split_once('=').unwrap_or((pair, ""));
        let refuse = |why: Message| ApiError::InvalidParameter(name.chars().take(64).collect(), why);
        mode = match (name, &*query::decode(value, true).unwrap_or_default()) {
            ("dryRun", "false") => mode,
            ("dryRun" | "plan", _) if mode != Mode::Run => {
                return Err(refuse("give dryRun or plan only once".into()));
            }
            ("dryRun", "true") => Mode::DryRun,
            ("dryRun", _) => {
                return Err(refuse(message!("request.must-be-boolean", "must be true or false")));
            }
            ("plan", id) => Mode::Confirmed(id.to_owned()),
            _ => return Err(refuse("is unknown; the parameters are dryRun and plan".into())),
        };
    }
    Ok(mode)
}

pub(super) fn respond(plan: Plan, is_write: bool) -> Response {
    (if is_write { StatusCode::ACCEPTED } else { StatusCode::OK }, axum::Json(plan)).into_response()
}

pub(super) async fn answer_batch(context: RequestContext, request: HttpRequest) -> HttpResult {
    let (head, body) = request.into_parts();
    let caller = caller(&context, &head.headers).await?;
    let mode = mode(head.uri.query().unwrap_or_default())?;
    let batch: Batch =
        read_shape("", &read_json(&read(&head.headers, body).await?)?).map_err(body::malformed)?;
    if !(1..=MAX_WRITES).contains(&batch.writes.len()) {
        let count = batch.writes.len();
        return Err(ApiError::BadRequest(
            format!("a batch must have 1 to {MAX_WRITES} writes; got {count}").into(),
        ));
    }
    let region = context.settings.service.region();
    let mut warnings = HeaderMap::new();
    let mut writes = Vec::with_capacity(batch.writes.len());
    for (position, write) in batch.writes.iter().enumerate() {
        let call = parse_write(write, &region, &caller, &head.headers, &mut warnings);
        writes.push(call.map_err(|error| in_write(error, position))?);
    }
    let call = Call::Batch { region: Urn::global(Kind::Region, &region), writes, mode };
    let is_write = call.is_write();
    let trace =
        Some(traceparent(head.headers.get("traceparent").and_then(|value| value.to_str().ok()), context.id));
    match context.settings.service.call(Request { trace, ..Request::new(context.id, caller, call) }).await {
        Ok(Reply::Plan(plan)) => Ok((warnings, respond(*plan, is_write)).into_response()),
        Ok(_) => Err(ApiError::internal()),
        Err(error) => Err(ApiError::Service(error)),
    }
}

fn parse_write(
    write: &BatchWrite,
    region: &str,
    caller: &Caller,
    sent: &HeaderMap,
    warnings: &mut HeaderMap,
) -> Result<Call, ApiError> {
    let is_resource =
        |route: &Route| matches!(route.target, RouteTarget::Item(_) | RouteTarget::OperatorManaged(_));
    let route = Route::parse(&write.path).filter(is_resource);
    let route = route.ok_or_else(|| ApiError::BadRequest("its path is not that of a resource".into()))?;
    if route.is_operators() && !caller.operates {
        return Err(ApiError::Service(ServiceError::Forbidden));
    }
    if route.is_shared_tenant_by_alias {
        headers::check_shared_tenant_confirmed(sent)?;
    }
    let mut call = route.target.call(if write.delete { &Method::DELETE } else { &Method::PUT })?;
    match (&write.body, write.delete) {
        _ if write.create_only && (write.delete || write.if_unmodified_since.is_some()) => {
            return Err(ApiError::BadRequest(
                "createOnly cannot be combined with delete or ifUnmodifiedSince".into(),
            ));
        }
        (Some(json), false) => {
            let (parsed, unknown) = body::read_put(call.urn(), region, json)?;
            call.set_body(parsed);
            if warnings.is_empty() {
                *warnings = headers::warnings(&unknown);
            }
        }
        (None, true) => {}
        _ => return Err(ApiError::BadRequest("it needs either a body or delete".into())),
    }
    call.set_version(write.if_unmodified_since);
    Ok(if write.create_only { call.create_only() } else { call })
}

/// Names the write that an error is about.
fn in_write(error: ApiError, position: usize) -> ApiError {
    let about = |why: Message| message!(_, "write {}: {why}", position + 1);
    let within = |sources: Vec<ProblemSource>| {
        let moved = |source: ProblemSource| ProblemSource {
            pointer: format!("/writes/{position}/body{}", source.pointer),
            ..source
        };
        sources.into_iter().map(moved).collect()
    };
    match error {
        ApiError::BadRequest(why) => {
            let source =
                ProblemSource { pointer: format!("/writes/{position}"), parameter: "writes".to_owned() };
            ApiError::Malformed(vec![source], about(why))
        }
        ApiError::MethodNotAllowed(_) => {
            in_write(ApiError::BadRequest("its resource cannot be changed this way".into()), position)
        }
        ApiError::Malformed(sources, why) => ApiError::Malformed(within(sources), about(why)),
        ApiError::Invalid(sources, why) => ApiError::Invalid(within(sources), about(why)),
        other => other,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn doubtful_query_never_carries_a_request_out() {
        for query in
            ["dryrun=true", "dry-run=true", "dryRun", "dryRun=1", "dryRun=true&plan=x", "plan=x&dryRun=true"]
        {
            assert!(mode(query).is_err(), "{query}");
        }
        assert_eq!(mode("dryRun=true&dryRun=false").ok(), Some(Mode::DryRun));
    }
}
