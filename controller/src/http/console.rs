//! Consoles over HTTP: token requests, the WebSocket, and the serial log.
//!
//! ```text
//!   POST .../instances/N/serial          201 {url, token, expiresAt}; the caller's own token, as everywhere
//!   GET  .../instances/N/serial          WebSocket; the console's token in Sec-WebSocket-Protocol (or ?token=)
//!   GET  .../instances/N/serial/log      text/plain
//!   GET  .../instances/N/guest/identity  200 {instanceId, firmware, uefiVariables}
//!   GET  .../instances/N/guest/password  200 {password}
//! ```
//!
//! A refusal is a problem response sent before the WebSocket upgrade; an open console ends with a close frame that has a code
//! (`rempart_api::console::CloseCode`) and a reason. Query strings are never logged: they may hold a token.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use axum::extract::FromRequestParts as _;
use axum::extract::ws::{CloseFrame, Message, WebSocket, WebSocketUpgrade};
use axum::http::{HeaderMap, StatusCode, header};
use axum::response::IntoResponse;
use futures_util::{SinkExt as _, StreamExt as _};
use rempart_api::console::{CloseCode, MAX_LOG_BYTES, SUBPROTOCOL, SUBPROTOCOL_BINARY, TOKEN_PREFIX};
use rempart_api::{ErrorCode, Kind, ProblemType, Urn};
use rempart_model::canonical_tenant;
use rempart_proto::console::close;
use rempart_proto::console::v1::{Close, Reason};
use tokio::sync::watch;
use tokio::time::{Instant, MissedTickBehavior, interval, timeout};
use tracing::Instrument as _;

use super::middleware::{HttpRequest, HttpResult, RequestContext, path_parameters};
use super::problem::ApiError;
use super::{caller, uncached};
use crate::auth::AuthError;
use crate::console::{ConsoleError, ConsoleKind, ConsoleStream};

/// Path of a console of one kind.
pub(super) const CONSOLE: &str =
    "/providers/rempart.console/v1/tenants/{tenant}/workspaces/{workspace}/instances/{instance}/{kind}";
/// Path of the serial log.
pub(super) const LOG: &str =
    "/providers/rempart.console/v1/tenants/{tenant}/workspaces/{workspace}/instances/{instance}/serial/log";
/// Path of the guest's identity.
pub(super) const IDENTITY: &str = "/providers/rempart.console/v1/tenants/{tenant}/workspaces/{workspace}/instances/{instance}/guest/identity";
/// Path of a Windows guest's initial password.
pub(super) const PASSWORD: &str = "/providers/rempart.console/v1/tenants/{tenant}/workspaces/{workspace}/instances/{instance}/guest/password";

/// Interval between pings to the client.
const PING_INTERVAL: Duration = Duration::from_secs(20);
/// A client that sends nothing for this long is considered gone.
const CLIENT_TIMEOUT: Duration = Duration::from_secs(60);
/// A console on which nothing is typed and nothing shown for this long is closed.
const IDLE_TIMEOUT: Duration = Duration::from_secs(30 * 60);
/// A client that does not take a message within this time is gone.
const SEND_TIMEOUT: Duration = Duration::from_secs(60);
/// Timeout for the closing handshake.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(2);
/// The largest message a client may send, in bytes.
const MAX_MESSAGE_BYTES: usize = 64 * 1024;
/// Maximum length of a close reason, in bytes: a control frame holds 125, including the code.
const MAX_REASON_BYTES: usize = 120;

#[derive(serde::Deserialize)]
struct PathParams {
    tenant: String,
    workspace: String,
    instance: String,
    kind: Option<String>,
}

pub(super) async fn read_identity(context: RequestContext, mut request: HttpRequest) -> HttpResult {
    let (urn, _) = target(&mut request).await?;
    let caller = caller(&context, request.headers()).await?;
    let identity = context.settings.consoles.identity(caller, &urn).await?;
    Ok(uncached(identity))
}

pub(super) async fn read_password(context: RequestContext, mut request: HttpRequest) -> HttpResult {
    let (urn, _) = target(&mut request).await?;
    let caller = caller(&context, request.headers()).await?;
    Ok(uncached(context.settings.service.initial_password(context.id, caller, &urn).await?))
}

pub(super) async fn create_token(context: RequestContext, mut request: HttpRequest) -> HttpResult {
    let (urn, kind) = target(&mut request).await?;
    let caller = caller(&context, request.headers()).await?;
    let subject = caller.subject.clone();
    let access = context.settings.consoles.grant(caller, &urn, kind).await?;
    tracing::info!(request_id = %context.id, instance = %urn, %kind, subject, "console requested");
    Ok((StatusCode::CREATED, uncached(access)).into_response())
}

pub(super) async fn open(context: RequestContext, mut request: HttpRequest) -> HttpResult {
    let (urn, kind) = target(&mut request).await?;
    let (mut head, _) = request.into_parts();
    let token = presented_token(&head.headers, head.uri.query().unwrap_or_default()).ok_or_else(|| {
        let message = format!(
            "a console token is required; get one with a POST to this path, then offer the subprotocols \"{SUBPROTOCOL}\" \
             and \"{TOKEN_PREFIX}TOKEN\""
        );
        ApiError::Unauthenticated(AuthError::missing(&message))
    })?;
    let upgrade = WebSocketUpgrade::from_request_parts(&mut head, &()).await;
    let upgrade = upgrade.map_err(|error| {
        ApiError::BadRequest(format!("this path requires a WebSocket upgrade: {}", error.body_text()).into())
    })?;
    let line = context.settings.consoles.open(&urn, kind, &token).await?;
    let stopping = context.settings.consoles.stopping();
    let span = tracing::info_span!("console", request_id = %context.id, instance = %urn, %kind);
    let upgrade = upgrade
        .protocols([SUBPROTOCOL, SUBPROTOCOL_BINARY])
        .max_message_size(MAX_MESSAGE_BYTES)
        .max_frame_size(MAX_MESSAGE_BYTES);
    Ok(upgrade.on_upgrade(|socket| relay(socket, line, stopping).instrument(span)))
}

pub(super) async fn read_log(context: RequestContext, mut request: HttpRequest) -> HttpResult {
    let (urn, _) = target(&mut request).await?;
    let caller = caller(&context, request.headers()).await?;
    let tail_bytes = tail_bytes(request.uri().query().unwrap_or_default())?;
    let log = context.settings.consoles.log(caller, &urn, tail_bytes).await?;
    // Guest output is untrusted: invalid UTF-8 is replaced, and content sniffing is disabled.
    let headers = [
        (header::CONTENT_TYPE, "text/plain; charset=utf-8"),
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
        (header::CACHE_CONTROL, "no-store"),
    ];
    Ok((headers, String::from_utf8_lossy(&log).into_owned()).into_response())
}

async fn target(request: &mut HttpRequest) -> Result<(Urn, ConsoleKind), ApiError> {
    let no_route = |why: String| ApiError::NoRoute(why.into());
    let PathParams { tenant, workspace, instance, kind } = path_parameters(request).await?;
    for name in [&tenant, &workspace, &instance] {
        rempart_api::check_name(name).map_err(|error| no_route(format!("{name:?}: {error}")))?;
    }
    let kind = kind.map_or(Ok(ConsoleKind::Serial), |kind| kind.parse()).map_err(no_route)?;
    Ok((Urn::in_workspace(Kind::Instance, canonical_tenant(&tenant), &workspace, &instance), kind))
}

/// Returns the console token from the subprotocol header or the query.
fn presented_token(headers: &HeaderMap, query: &str) -> Option<String> {
    let offered = headers.get_all(header::SEC_WEBSOCKET_PROTOCOL).iter();
    let mut offered = offered.filter_map(|value| value.to_str().ok()).flat_map(|value| value.split(','));
    let from_protocol = offered.find_map(|protocol| protocol.trim().strip_prefix(TOKEN_PREFIX));
    let from_query = || query.split('&').find_map(|pair| pair.strip_prefix("token="));
    from_protocol.or_else(from_query).filter(|token| !token.is_empty()).map(str::to_owned)
}

fn tail_bytes(query: &str) -> Result<u32, ApiError> {
    let Some(value) = query.split('&').find_map(|pair| pair.strip_prefix("tailBytes=")) else {
        return Ok(64 * 1024);
    };
    value.parse().ok().filter(|bytes| (1..=MAX_LOG_BYTES).contains(bytes)).ok_or_else(|| {
        let why = format!("must be an integer from 1 to {MAX_LOG_BYTES}");
        ApiError::InvalidParameter("tailBytes".to_owned(), why.into())
    })
}

impl From<ConsoleError> for ApiError {
    fn from(refused: ConsoleError) -> ApiError {
        use ProblemType as P;
        use StatusCode as S;
        let (status, class, why) = match refused {
            ConsoleError::Token(why) => return ApiError::Unauthenticated(AuthError::invalid(why)),
            ConsoleError::Forbidden(why) => {
                return ApiError::Coded(ErrorCode::PermissionDenied, Box::new(super::users::forbidden(why)));
            }
            ConsoleError::NotFound(why) => (S::NOT_FOUND, P::ResourceNotFound, why),
            ConsoleError::Conflict(why) => (S::CONFLICT, P::ResourceConflict, why),
            ConsoleError::TooMany(why) => (S::TOO_MANY_REQUESTS, P::ResourceConflict, why),
            ConsoleError::Unavailable(why) => (S::SERVICE_UNAVAILABLE, P::InternalServerError, why),
            ConsoleError::Internal(error) => {
                tracing::error!(error, "failed to open a console");
                return ApiError::internal();
            }
        };
        ApiError::Custom(status, class, why)
    }
}

/// Times of the last client message and the last data transfer, in milliseconds since the start.
struct ActivityClock {
    start: Instant,
    last_message_ms: AtomicU64,
    moved_ms: AtomicU64,
    /// Set while the guest applies backpressure: the client is not read, so its silence means nothing.
    held_up: AtomicBool,
}

impl ActivityClock {
    fn now_ms(&self) -> u64 {
        u64::try_from(self.start.elapsed().as_millis()).unwrap_or(u64::MAX)
    }

    fn record_message(&self) {
        self.last_message_ms.store(self.now_ms(), Ordering::Relaxed);
    }

    fn record_transfer(&self) {
        self.moved_ms.store(self.now_ms(), Ordering::Relaxed);
    }

    fn since(&self, timestamp: &AtomicU64) -> Duration {
        Duration::from_millis(self.now_ms().saturating_sub(timestamp.load(Ordering::Relaxed)))
    }
}

/// Relays bytes between a WebSocket and a console line until either ends, then closes both.
async fn relay(socket: WebSocket, line: ConsoleStream, mut stopping: watch::Receiver<bool>) {
    let (mut to_client, mut from_client) = socket.split();
    let (sender, mut receiver, reader) = line.start();
    let mut reader = tokio::spawn(reader);
    let clock = ActivityClock {
        start: Instant::now(),
        last_message_ms: AtomicU64::new(0),
        moved_ms: AtomicU64::new(0),
        held_up: AtomicBool::new(false),
    };
    let showing = async {
        let mut pings = interval(PING_INTERVAL);
        pings.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            let message = tokio::select! {
                bytes = receiver.next() => match bytes {
                    Some(bytes) => {
                        clock.record_transfer();
                        Message::Binary(bytes)
                    }
                    None => return close_reason((&mut reader).await),
                },
                _ = pings.tick() => {
                    if clock.since(&clock.moved_ms) > IDLE_TIMEOUT {
                        let detail = format!("no input or output for {} minutes", IDLE_TIMEOUT.as_secs() / 60);
                        return (CloseCode::Idle, detail);
                    }
                    if clock.since(&clock.last_message_ms) > CLIENT_TIMEOUT && !clock.held_up.load(Ordering::Relaxed) {
                        return (CloseCode::ClientLost, "the client is not responding".to_owned());
                    }
                    Message::Ping(bytes::Bytes::new())
                }
                () = async { drop(stopping.wait_for(|stopping| *stopping).await) } => {
                    return (CloseCode::Restart, "this controller is shutting down; open a new console".to_owned());
                }
            };
            match timeout(SEND_TIMEOUT, to_client.send(message)).await {
                Ok(Ok(())) => {}
                Ok(Err(_)) => {
                    return (CloseCode::ClientLost, "the connection to the client was lost".to_owned());
                }
                Err(_) => return (CloseCode::ClientLost, "the client stopped reading".to_owned()),
            }
        }
    };
    let typing = async {
        while let Some(Ok(message)) = from_client.next().await {
            clock.record_message();
            let bytes = match message {
                Message::Binary(bytes) => bytes,
                Message::Text(text) => text.into(),
                Message::Ping(_) | Message::Pong(_) => continue,
                Message::Close(_) => break,
            };
            clock.record_transfer();
            clock.held_up.store(true, Ordering::Relaxed);
            let sent = sender.send(bytes).await;
            clock.held_up.store(false, Ordering::Relaxed);
            clock.record_message();
            if !sent {
                // The other direction receives the reason.
                std::future::pending::<()>().await;
            }
        }
        (CloseCode::Normal, "the client disconnected".to_owned())
    };
    let ((code, detail), left) = tokio::select! {
        ended = showing => (ended, false),
        ended = typing => (ended, true),
    };
    if left {
        // The agent receives the close after the last input, and acknowledges it.
        sender.close(close(Reason::Done, detail.clone())).await;
        let _ = timeout(CLOSE_TIMEOUT, &mut reader).await;
    }
    reader.abort();
    tracing::debug!(code = code.number(), detail, "console closed");
    let reason: String = detail
        .chars()
        .scan(0, |bytes, one| {
            *bytes += one.len_utf8();
            (*bytes <= MAX_REASON_BYTES).then_some(one)
        })
        .collect();
    let last = Message::Close(Some(CloseFrame { code: code.number(), reason: reason.into() }));
    let _ = timeout(CLOSE_TIMEOUT, async {
        // If the client closed first, this send fails and its close frame is answered automatically.
        let _ = to_client.send(last).await;
        let _ = to_client.flush().await;
        // Drain the client's messages, so that the connection is not reset before it has read the close reason.
        while let Some(Ok(_)) = from_client.next().await {}
    })
    .await;
}

fn close_reason(closed: Result<Close, tokio::task::JoinError>) -> (CloseCode, String) {
    let Ok(why) = closed else { return (CloseCode::Internal, "internal error".to_owned()) };
    let code = match why.reason() {
        Reason::Done => CloseCode::Normal,
        Reason::GuestOff => CloseCode::GuestOff,
        Reason::LeaderChanged => CloseCode::LeaderChanged,
        Reason::Revoked => CloseCode::Revoked,
        Reason::HostLost => CloseCode::HostLost,
        Reason::Failed | Reason::Invalid | Reason::Busy | Reason::Unspecified => CloseCode::Internal,
    };
    (code, why.detail)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn token_is_read_from_subprotocol_or_query() {
        let check = |protocols: &[&'static str], query: &str, expected: Option<&str>| {
            let mut headers = HeaderMap::new();
            for value in protocols {
                headers.append(header::SEC_WEBSOCKET_PROTOCOL, header::HeaderValue::from_static(value));
            }
            assert_eq!(presented_token(&headers, query).as_deref(), expected, "{protocols:?} {query}");
        };
        check(&["rempart.console.v1, token.a.b-c_d"], "", Some("a.b-c_d"));
        check(&["binary", "token.x"], "token=y", Some("x"));
        check(&["binary"], "a=b&token=y", Some("y"));
        check(&["binary"], "token=", None);
        check(&["token."], "tokens=1", None);
        check(&[], "", None);
    }

    #[test]
    fn tail_bytes_is_bounded() {
        assert_eq!(tail_bytes("").ok(), Some(65_536));
        assert_eq!(tail_bytes("tailBytes=1048576").ok(), Some(MAX_LOG_BYTES));
        for bad in ["tailBytes=0", "tailBytes=1048577", "tailBytes=-1", "tailBytes=x"] {
            assert!(tail_bytes(bad).is_err(), "{bad}");
        }
    }
}
