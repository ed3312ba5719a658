//! The plain HTTP port of an endpoint that serves HTTPS. It answers the challenges of certificate authorities, and refuses the API.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::time::{SystemTime, UNIX_EPOCH};

use axum::extract::{Request, State};
use axum::middleware::Next;
use axum::response::{IntoResponse as _, Response};
use rempart_api::inference::gateway::AcmeResponses;
use rempart_daemon::http::PeerAddress;
use tokio::sync::watch;

use crate::error::ApiError;

/// The addresses that the host has in every tenant network. No guest can send from them.
const HOST_ADDRESSES: [IpAddr; 2] = [
    IpAddr::V4(Ipv4Addr::new(169, 254, 0, 1)),
    IpAddr::V6(Ipv6Addr::new(0xfd72, 0x656d, 0x7061, 0x7274, 1, 0, 0, 1)),
];

/// The current responses to challenges, if the endpoint has an automatic certificate. Clones share them.
pub(super) type Challenges = watch::Sender<Option<AcmeResponses>>;

pub(super) async fn require_https(
    State(challenges): State<Challenges>,
    request: Request,
    next: Next,
) -> Response {
    // The host is exempt: it relays the web console's chat, which is encrypted up to there.
    if request.extensions().get().is_some_and(|PeerAddress(peer)| HOST_ADDRESSES.contains(peer)) {
        return next.run(request).await;
    }
    let answer =
        challenges.borrow().as_ref().and_then(|responses| key_authorization(responses, request.uri().path()));
    answer.ok_or(ApiError::HttpsRequired).into_response()
}

fn key_authorization(responses: &AcmeResponses, path: &str) -> Option<String> {
    let is_base64url =
        |token: &&str| token.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte));
    let token = path.strip_prefix("/.well-known/acme-challenge/").filter(is_base64url)?;
    let now_ms = i64::try_from(SystemTime::now().duration_since(UNIX_EPOCH).ok()?.as_millis()).ok()?;
    // Answering any token for the shared account would let other tenants obtain certificates for this endpoint's domains.
    let is_shared = responses.shared_tokens.get(token).is_some_and(|expiry| now_ms < expiry.unix_ms());
    Some(format!(
        "{token}.{}",
        if is_shared { &responses.shared_thumbprint } else { &responses.own_thumbprint }
    ))
}
