//! Watches over HTTP (`rempart_api::events`), as an endless stream of server-sent events.
//!
//! Invariant: the stream ends when the caller's token expires, a permission is revoked, or this controller stops. A client that
//! reconnects gets the reason, or resumes on another controller from `last-event-id`.

use std::convert::Infallible;
use std::fmt::Write as _;
use std::sync::Arc;
use std::time::{Duration, Instant};

use axum::body::Body;
use axum::http::{HeaderMap, header};
use axum::response::IntoResponse;
use bytes::Bytes;
use rempart_api::Urn;
use rempart_api::events::{Current, Gone};
use rempart_model::{Message, message};
use tokio::sync::watch;

use super::credential::Credential;
use super::middleware::{HttpRequest, HttpResult, RequestContext};
use super::problem::ApiError;
use super::query::decode;
use super::session::SESSION;
use super::shares::Permit;
use super::{HttpSettings, caller};
use crate::service::{Event, Selector, Watch, WatchScope};

/// Maximum number of resources and collections in one watch.
const MAX_WATCHED: usize = 64;
/// Interval at which the token is verified again.
const REAUTHENTICATE_INTERVAL: Duration = Duration::from_secs(10);

/// An open event stream.
struct EventStream {
    settings: Arc<HttpSettings>,
    watch: Watch,
    stopping: watch::Receiver<bool>,
    credential: Credential,
    authenticated_at: Instant,
    _permit: Permit,
}

pub(super) async fn begin(context: RequestContext, request: HttpRequest) -> HttpResult {
    let settings = &context.settings;
    let headers = request.headers();
    let caller = caller(&context, headers).await?;
    let watched = parse_watch(request.uri().query().unwrap_or_default(), headers)?;
    let permit = settings.shares.watch(&context.party(), &caller.subject)?;
    let credential = Credential::from_headers(headers, context.reads, SESSION.name(settings))?;
    let sending = EventStream {
        settings: settings.clone(),
        watch: settings.service.watch(caller, watched).await?,
        stopping: settings.consoles.stopping(),
        credential,
        authenticated_at: Instant::now(),
        _permit: permit,
    };
    let headers = [
        (header::CONTENT_TYPE, "text/event-stream"),
        (header::CACHE_CONTROL, "no-store"),
        // A buffering proxy would deliver nothing.
        (header::HeaderName::from_static("x-accel-buffering"), "no"),
    ];
    let events = futures_util::stream::unfold(sending, |mut sending| async move {
        Some((Ok::<_, Infallible>(sending.next().await?), sending))
    });
    Ok((headers, Body::from_stream(events)).into_response())
}

impl EventStream {
    /// Returns the next chunk, or `None` when the stream ends.
    async fn next(&mut self) -> Option<Bytes> {
        let events = tokio::select! {
            events = self.watch.next() => events,
            _ = self.stopping.wait_for(|stopping| *stopping) => return None,
        };
        let events = events.inspect_err(|why| tracing::debug!(%why, "watch ended")).ok()?;
        if self.authenticated_at.elapsed() > REAUTHENTICATE_INTERVAL {
            self.credential.authenticate(&self.settings.authenticator).await.ok()?;
            self.authenticated_at = Instant::now();
        }
        let mut text = Vec::new();
        events.into_iter().for_each(|event| write(event, &mut text));
        Some(text.into())
    }
}

/// Writes an event in server-sent events format. Our JSON contains no line breaks.
fn write(event: Event, to: &mut Vec<u8>) {
    let mut head = String::new();
    let data = match event {
        // An empty id makes a client that disconnects before the next id start over.
        Event::Reset => {
            head.push_str("id\nevent: reset");
            Bytes::from_static(b"{}")
        }
        Event::Changed(view) => {
            head.push_str("event: changed");
            view.bytes()
        }
        Event::Gone(urn) => {
            head.push_str("event: gone");
            json(&Gone { reference: urn.to_string() })
        }
        Event::Current(index) => {
            let _ = write!(head, "id: {index}\nevent: current");
            json(&Current { index })
        }
    };
    for part in [head.as_bytes(), b"\ndata: ", &data, b"\n\n"] {
        to.extend_from_slice(part);
    }
}

fn json(value: &impl serde::Serialize) -> Bytes {
    serde_json::to_vec(value).unwrap_or_default().into()
}

/// Parses the watch parameters: `of` (repeatable), `labels`, and the resume position from `last-event-id` or `after`.
fn parse_watch(query: &str, headers: &HeaderMap) -> Result<WatchScope, ApiError> {
    let (mut urns, mut selector, mut after) = (Vec::new(), None, None);
    for pair in query.split('&').filter(|pair| !pair.is_empty()) {
        let (name, value) = pair.split_once('=').unwrap_or((pair, ""));
        let Some(name) = decode(name, true) else { continue };
        let refuse = |why: Message| ApiError::InvalidParameter(name.to_string(), why);
        let value = || {
            decode(value, true).ok_or_else(|| {
                refuse(message!("field.invalid-encoding", "is not valid percent-encoded UTF-8"))
            })
        };
        match &*name {
            "of" => {
                let value = value()?;
                let urn = parse_reference(&value).ok_or_else(|| {
                    refuse(
                        format!("{value:?} is neither a resource nor a collection; {REFERENCE_HINT}").into(),
                    )
                })?;
                urns.push(urn);
            }
            "labels" if !value()?.is_empty() => {
                selector = Some(Selector::parse(&value()?).map_err(|error| refuse(error.into()))?);
            }
            "after" if !value()?.is_empty() => {
                after = Some(value()?.parse().map_err(|_| refuse("must be the index of an event".into()))?);
            }
            _ => {}
        }
    }
    if urns.is_empty() || urns.len() > MAX_WATCHED {
        let why = format!(
            "must be specified once per resource or collection, at most {MAX_WATCHED} times; {REFERENCE_HINT}"
        );
        return Err(ApiError::InvalidParameter("of".to_owned(), why.into()));
    }
    // Browsers send this header on reconnect. An id that is not ours is treated as absent.
    let last = headers.get("last-event-id").and_then(|value| value.to_str().ok());
    let after = last.and_then(|last| last.parse().ok()).or(after);
    Ok(WatchScope { urns, selector, after })
}

const REFERENCE_HINT: &str = "use the format of metadata.ref, such as \
    seca.compute/v1/tenants/TENANT/workspaces/WORKSPACE/instances/NAME, or omit the name for the whole collection";

/// Parses a resource reference, or a collection: a reference without its last segment.
fn parse_reference(text: &str) -> Option<Urn> {
    let text = text.strip_prefix("/providers/").unwrap_or(text).trim_end_matches('/');
    // Any name will do to parse a collection.
    text.parse().ok().or_else(|| Some(format!("{text}/x").parse::<Urn>().ok()?.with_name("")))
}

#[cfg(test)]
mod tests {
    use super::*;

    const WEB: &str = "seca.compute/v1/tenants/t/workspaces/w/instances/web";

    #[test]
    fn query_selects_resources_and_collections() {
        let read = |query: &str, last: &'static str| {
            let headers = HeaderMap::from_iter([(
                header::HeaderName::from_static("last-event-id"),
                header::HeaderValue::from_static(last),
            )]);
            let watched = parse_watch(query, &headers).map_err(|failure| match failure {
                ApiError::InvalidParameter(name, why) => format!("{name} {why}"),
                _ => "another failure".to_owned(),
            })?;
            let urns: Vec<_> = watched.urns.iter().map(Urn::to_string).collect();
            Ok::<_, String>((urns.join(" "), watched.selector.is_some(), watched.after))
        };
        let all = WEB.trim_end_matches("web");
        assert_eq!(read(&format!("of={WEB}"), ""), Ok((WEB.to_owned(), false, None)));
        let two = format!("of=/providers/{}&of={all}&labels=a%3Db&after=7&x=%zz", WEB.replace('/', "%2F"));
        assert_eq!(read(&two, ""), Ok((format!("{WEB} {all}"), true, Some(7))));
        assert_eq!(read(&two, "9"), Ok((format!("{WEB} {all}"), true, Some(9))), "a browser's word is newer");
        for (query, expected) in [
            ("", "of must be specified once"),
            ("of=web", "of \"web\" is neither"),
            ("of=%zz", "of is not valid percent"),
            (&format!("of={WEB}&after=x"), "after must be"),
            (&format!("of={WEB}&labels=a%3D1%2C%2Cb"), "labels at character"),
            (&format!("of={WEB}&").repeat(65), "at most 64 times"),
        ] {
            let refused = read(query, "").expect_err(query);
            assert!(refused.contains(expected), "{refused}");
        }
    }
}
