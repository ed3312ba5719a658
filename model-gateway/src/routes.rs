//! The HTTP API. No path or header of a client reaches the engine, and no body is read before its key is admitted.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::{Duration, Instant};

use axum::body::{Body, Bytes, HttpBody as _};
use axum::extract::{FromRequestParts, Path, Request, State};
use axum::http::request::Parts;
use axum::http::{HeaderValue, Method, StatusCode, header};
use axum::middleware::{self, Next};
use axum::response::sse::{Event, KeepAlive, Sse};
use axum::response::{IntoResponse as _, Response};
use axum::routing::{get, post};
use axum::{Json, Router};
use futures::{StreamExt as _, stream};
use http_body_util::{BodyExt as _, LengthLimitError, Limited};
use serde_json::{Value, json};
use tokio::sync::OwnedSemaphorePermit;
use tokio::time::timeout;

use crate::answer;
use crate::error::ApiError;
use crate::gateway::Gateway;
use crate::keys::ApiKey;
use crate::ordered_json::Members;
use crate::relay::{Chunks, usage_json};
use crate::request::{InferenceRequest, Task, read_fields};
use crate::responses::{self, ResponseBuilder};

const BODY_TIMEOUT: Duration = Duration::from_secs(60);
/// The longest silence in a stream. Proxies close idle connections, and a long prompt can take minutes.
const KEEP_ALIVE: Duration = Duration::from_secs(15);

pub(crate) fn router(gateway: Arc<Gateway>) -> Router {
    let handler = |task| post(move |State(gateway), key, body| infer(gateway, key, task, body));
    let served = gateway.task.path();
    let mut router = Router::new()
        .route("/health", get(health))
        .route("/v1/models", get(list_models))
        .route("/v1/models/{*name}", get(get_model))
        .route("/v1/usage", get(usage))
        .route(served, handler(gateway.task));
    if gateway.task == Task::Chat {
        let responses = async |State(gateway), key, body| {
            respond(gateway, key, body).await.map_err(responses::rename_field)
        };
        router = router
            .route(Task::Completion.path(), handler(Task::Completion))
            .route("/v1/responses", post(responses));
    } else if gateway.task == Task::Rerank {
        // Cohere's current clients use this path.
        router = router.route("/v2/rerank", handler(Task::Rerank));
    }
    let unknown = move |_: ApiKey| async move { ApiError::UnknownRoute { served } };
    router
        .method_not_allowed_fallback(unknown)
        .fallback(unknown)
        .layer(middleware::from_fn(allow_any_origin))
        .with_state(gateway)
}

/// Allows cross-origin requests (CORS). This permits no request forgery, because browsers never send bearer tokens automatically.
async fn allow_any_origin(request: Request, next: Next) -> Response {
    let any = HeaderValue::from_static("*");
    let mut response = if request.method() == Method::OPTIONS {
        // A wildcard would not cover `Authorization`, so the requested names are repeated.
        let names = request.headers().get(header::ACCESS_CONTROL_REQUEST_HEADERS).unwrap_or(&any).clone();
        let fixed =
            [(header::ACCESS_CONTROL_ALLOW_METHODS, "GET, POST"), (header::ACCESS_CONTROL_MAX_AGE, "7200")];
        (StatusCode::NO_CONTENT, fixed, [(header::ACCESS_CONTROL_ALLOW_HEADERS, names)]).into_response()
    } else {
        next.run(request).await
    };
    response.headers_mut().insert(header::ACCESS_CONTROL_ALLOW_ORIGIN, any);
    response.headers_mut().insert(header::ACCESS_CONTROL_EXPOSE_HEADERS, header::RETRY_AFTER.into());
    response
}

impl FromRequestParts<Arc<Gateway>> for ApiKey {
    type Rejection = ApiError;

    async fn from_request_parts(parts: &mut Parts, gateway: &Arc<Gateway>) -> Result<Self, ApiError> {
        let authorization = parts.headers.get(header::AUTHORIZATION).and_then(|value| value.to_str().ok());
        authorization.and_then(|value| gateway.keys.authenticate(value)).ok_or(ApiError::InvalidKey)
    }
}

/// Needs no key, and therefore gives no reason.
async fn health(State(gateway): State<Arc<Gateway>>) -> StatusCode {
    gateway.engine.check_ready().map_or(StatusCode::SERVICE_UNAVAILABLE, |()| StatusCode::OK)
}

fn model_json(gateway: &Gateway) -> Value {
    json!({"id": gateway.name, "object": "model", "created": 0, "owned_by": "rempart"})
}

async fn list_models(State(gateway): State<Arc<Gateway>>, _: ApiKey) -> Json<Value> {
    Json(json!({"object": "list", "data": [model_json(&gateway)]}))
}

async fn get_model(
    State(gateway): State<Arc<Gateway>>,
    _: ApiKey,
    Path(name): Path<String>,
) -> Result<Json<Value>, ApiError> {
    let served = gateway.name.clone();
    if name == served { Ok(Json(model_json(&gateway))) } else { Err(ApiError::UnknownModel { served }) }
}

async fn usage(State(gateway): State<Arc<Gateway>>, key: ApiKey) -> Json<Value> {
    Json(usage_json(gateway.accounts.usage(&key.name)))
}

/// Counts a request towards the limits of its key, and reads its fields.
async fn admit(
    gateway: &Gateway,
    key: &ApiKey,
    body: Body,
) -> Result<(OwnedSemaphorePermit, Members), ApiError> {
    gateway.engine.check_ready()?;
    let permit = gateway.accounts.admit(&key.name, Instant::now())?;
    let body = read_body(body, gateway.limits.max_request_bytes.get() as usize).await?;
    Ok((permit, read_fields(&body, &gateway.name)?))
}

async fn infer(gateway: Arc<Gateway>, key: ApiKey, task: Task, body: Body) -> Result<Response, ApiError> {
    let (permit, fields) = admit(&gateway, &key, body).await?;
    let request = InferenceRequest::new(task, fields, gateway.limits.max_output_tokens.get().into())?;
    let is_streamed = request.is_streamed;
    let mut chunks = gateway.relay(key, permit, request);
    if is_streamed {
        let encode = |next: NextChunk| {
            let data = next.map(|chunk| chunk.unwrap_or_else(|error| error.to_json()).to_string());
            vec![Event::default().data(data.as_deref().unwrap_or("[DONE]"))]
        };
        return event_stream(chunks, encode).await;
    }
    let mut merged = Value::Null;
    while let Some(chunk) = chunks.next().await {
        answer::merge(&mut merged, chunk?);
    }
    Ok(Json(answer::finish(task, merged)).into_response())
}

async fn respond(gateway: Arc<Gateway>, key: ApiKey, body: Body) -> Result<Response, ApiError> {
    let (permit, fields) = admit(&gateway, &key, body).await?;
    let mut builder = ResponseBuilder::new(&gateway.name, &fields);
    let request = responses::to_chat(fields, gateway.limits.max_output_tokens.get().into())?;
    let is_streamed = request.is_streamed;
    let mut chunks = gateway.relay(key, permit, request);
    if is_streamed {
        let encode = move |next: NextChunk| {
            let events = match next {
                Some(Ok(chunk)) => builder.push(&chunk),
                end => builder.finish(end.and_then(Result::err)),
            };
            let named = |event: &Value| Event::default().event(event["type"].as_str().unwrap_or_default());
            events.iter().map(|event| named(event).data(event.to_string())).collect()
        };
        return event_stream(chunks, encode).await;
    }
    while let Some(chunk) = chunks.next().await {
        builder.push(&chunk?);
    }
    Ok(Json(&builder.finish(None).pop().unwrap_or_default()["response"]).into_response())
}

async fn read_body(body: Body, limit: usize) -> Result<Bytes, ApiError> {
    if body.size_hint().lower() > limit as u64 {
        return Err(ApiError::TooLarge { limit });
    }
    match timeout(BODY_TIMEOUT, Limited::new(body, limit).collect()).await {
        Ok(Ok(body)) => Ok(body.to_bytes()),
        Ok(Err(error)) if error.is::<LengthLimitError>() => Err(ApiError::TooLarge { limit }),
        _ => Err(ApiError::Incomplete),
    }
}

/// A chunk of an answer, its failure, or its end.
type NextChunk = Option<Result<Value, ApiError>>;

async fn event_stream(
    mut chunks: Chunks,
    encode: impl FnMut(NextChunk) -> Vec<Event> + Send + 'static,
) -> Result<Response, ApiError> {
    // Waiting for the first chunk lets an early failure have its own HTTP status.
    let first = timeout(KEEP_ALIVE, chunks.next()).await.ok().flatten().transpose()?;
    let rest = stream::unfold(Some(chunks), async |chunks| {
        let mut chunks = chunks?;
        let next = chunks.next().await;
        let remaining = matches!(next, Some(Ok(_))).then_some(chunks);
        Some((next, remaining))
    });
    let all = stream::iter(first.map(|chunk| Some(Ok(chunk)))).chain(rest);
    let events = all.map(encode).flat_map(stream::iter).map(Ok::<_, Infallible>);
    // Without this header, nginx would hold the tokens back.
    Ok(([("x-accel-buffering", "no")], Sse::new(events).keep_alive(KeepAlive::new().interval(KEEP_ALIVE)))
        .into_response())
}
