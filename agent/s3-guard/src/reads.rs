//! The calls that only read. The gateway compares a condition with one entity tag, and ignores `If-Range`.

use bytes::Bytes;
use http::{HeaderValue, Method, Response, StatusCode, header};
use hyper::body::Body as _;

use crate::error::Result;
use crate::gateway::{self, Body, Gateway, GatewayRequest, header_text, header_value, whole};
use crate::payload::SMALL_BYTES;

/// Passes a read on. `if_range` is the client's header of that name.
pub(crate) async fn read(
    gateway: &Gateway,
    mut request: GatewayRequest,
    if_range: Option<&HeaderValue>,
) -> Result<Response<Body>> {
    for name in [header::IF_MATCH, header::IF_NONE_MATCH] {
        let tags = header_text(&request.headers, name.as_str());
        if !tags.contains([',', '*', '/']) {
            continue;
        }
        // Replace a list, a wildcard or a weak tag by the object's tag if it stands for that.
        let mut head = GatewayRequest { method: Method::HEAD, ..request.clone() };
        for condition in ["if-match", "if-modified-since", "if-none-match", "if-unmodified-since", "range"] {
            head.headers.remove(condition);
        }
        let object = gateway.call(&head, "").await?;
        let current = header_text(object.headers(), "etag");
        let is_weak_match =
            |tag: &str| name == header::IF_NONE_MATCH && tag.strip_prefix("W/") == Some(current);
        if !current.is_empty()
            && tags.split(',').map(str::trim).any(|tag| tag == "*" || tag == current || is_weak_match(tag))
        {
            request.headers.insert(name, header_value(current)?);
        }
    }
    let response = gateway.relay(&request, Bytes::new()).await?;
    let is_same_object = |known| {
        [header::ETAG, header::LAST_MODIFIED].iter().any(|name| response.headers().get(name) == Some(known))
    };
    let is_partial =
        matches!(response.status(), StatusCode::PARTIAL_CONTENT | StatusCode::RANGE_NOT_SATISFIABLE);
    if !is_partial || if_range.is_none_or(is_same_object) {
        return in_one_piece(response).await;
    }
    // The client holds the beginning of another object, so it needs all of this one.
    request.headers.remove(header::RANGE);
    gateway.relay(&request, Bytes::new()).await
}

/// Waits for the body of a small response. The gateway sends it after the headers, which would cost a second TLS record and packet.
async fn in_one_piece(response: Response<Body>) -> Result<Response<Body>> {
    if response.body().size_hint().exact().is_some_and(|length| (1..=SMALL_BYTES).contains(&length)) {
        return Ok(gateway::read(response).await?.map(whole));
    }
    Ok(response)
}
