//! The HTTP API. No path or header of a client reaches the engine, and no body is read before its key is admitted.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::{Duration, Instant};

use axum::body::{Body, Bytes, HttpBody as _};
use axum::extract::{FromRequestParts, Path, State};
use axum::http::request::Parts;
use axum::http::{StatusCode, header};
use axum::response::sse::{Event, KeepAlive, Sse};
use axum::response::{IntoResponse as _, Response};
use axum::routing::{get, post};
use axum::{Json, Router};
use futures::{StreamExt as _, stream};
use http_body_util::{BodyExt as _, LengthLimitError, Limited};
use serde_json::{Value, json};
use tokio::time::timeout;

use crate::answer;
use crate::error::ApiError;
use crate::gateway::Gateway;
use crate::keys::ApiKey;
use crate::relay::{Chunks, usage_json};
use crate::request::{InferenceRequest, Task};

const BODY_TIMEOUT: Duration = Duration::from_secs(60);
/// The longest silence in a stream. Proxies close idle connections, and a long prompt can take minutes.
const KEEP_ALIVE: Duration = Duration::from_secs(15);

pub(crate) fn router(gateway: Arc<Gateway>) -> Router {
    let tasks: &[Task] =
        if gateway.serves_embeddings { &[Task::Embedding] } else { &[Task::Chat, Task::Completion] };
    let mut router = Router::new()
        .route("/health", get(health))
        .route("/v1/models", get(list_models))
        .route("/v1/models/{*name}", get(get_model))
        .route("/v1/usage", get(usage));
    for &task in tasks {
        router =
            router.route(task.path(), post(move |State(gateway), key, body| infer(gateway, key, task, body)));
    }
    let served = tasks[0].path();
    let unknown = move |_: ApiKey| async move { ApiError::UnknownRoute { served } };
    router.method_not_allowed_fallback(unknown).fallback(unknown).with_state(gateway)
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

async fn infer(gateway: Arc<Gateway>, key: ApiKey, task: Task, body: Body) -> Result<Response, ApiError> {
    gateway.engine.check_ready()?;
    let permit = gateway.accounts.admit(&key.name, Instant::now())?;
    let limits = gateway.limits;
    let body = read_body(body, limits.max_request_bytes.get() as usize).await?;
    let request = InferenceRequest::parse(task, &body, &gateway.name, limits.max_output_tokens.get().into())?;
    let is_streamed = request.is_streamed;
    let mut chunks = gateway.relay(key, permit, request);
    if is_streamed {
        return event_stream(chunks).await;
    }
    let mut merged = Value::Null;
    while let Some(chunk) = chunks.next().await {
        answer::merge(&mut merged, chunk?);
    }
    Ok(Json(answer::finish(task, merged)).into_response())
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

async fn event_stream(mut chunks: Chunks) -> Result<Response, ApiError> {
    // Waiting for the first chunk lets an early failure have its own HTTP status.
    let first = timeout(KEEP_ALIVE, chunks.next()).await.ok().flatten().transpose()?;
    let rest = stream::unfold(Some(chunks), async |chunks| {
        let mut chunks = chunks?;
        Some(match chunks.next().await {
            Some(Ok(chunk)) => (chunk.to_string(), Some(chunks)),
            Some(Err(error)) => (error.to_json().to_string(), None),
            None => ("[DONE]".to_owned(), None),
        })
    });
    let events = stream::iter(first.map(|chunk| chunk.to_string())).chain(rest);
    let events = events.map(|data| Ok::<_, Infallible>(Event::default().data(data)));
    // Without this header, nginx would hold the tokens back.
    Ok(([("x-accel-buffering", "no")], Sse::new(events).keep_alive(KeepAlive::new().interval(KEEP_ALIVE)))
        .into_response())
}
