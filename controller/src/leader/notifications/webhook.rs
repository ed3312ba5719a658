//! Sends webhooks, signed as the Standard Webhooks specification describes.
//!
//! Invariants: the address is checked for each attempt, a redirect is a failure, and the body of the response is never read. A tenant can
//! therefore neither reach nor read anything in the operator's network.

use std::error::Error;

use aws_lc_rs::hmac;
use base64::Engine as _;
use base64::engine::general_purpose::{GeneralPurpose, PAD, STANDARD};
use ipnet::IpNet;
use rempart_api::notification::{SECRET_PREFIX, SigningSecret};
use rempart_outbound::Proxy;
use reqwest::header::{HeaderMap, HeaderName, HeaderValue};
use reqwest::{StatusCode, Url};
use serde_json::json;

use super::DeliveryError;
use super::text::MessageText;
use crate::replica::now;

const REFUSED: &str = "it must use https:// and resolve to a public address";
const MAX_CAUSE_CHARS: usize = 200;
/// People make up secrets by hand, whose last character may have bits to spare. The libraries for receivers ignore those.
const LENIENT_BASE64: GeneralPurpose =
    GeneralPurpose::new(&base64::alphabet::STANDARD, PAD.with_decode_allow_trailing_bits(true));

pub(crate) struct WebhookClient {
    /// The networks that may be reached in addition to public addresses.
    pub(crate) allowed: Vec<IpNet>,
    pub(crate) proxy: Option<Proxy>,
}

/// Returns the value of the header `webhook-signature`.
fn signature(secret: &SigningSecret, id: &str, unix_seconds: i64, body: &str) -> Option<String> {
    let key = LENIENT_BASE64.decode(secret.0.strip_prefix(SECRET_PREFIX)?).ok()?;
    let tag = hmac::sign(
        &hmac::Key::new(hmac::HMAC_SHA256, &key),
        format!("{id}.{unix_seconds}.{body}").as_bytes(),
    );
    Some(format!("v1,{}", STANDARD.encode(tag)))
}

/// Describes the innermost cause. The outer ones repeat the URL, which may hold a credential and would reach the log.
fn unreachable(error: &(dyn Error + 'static)) -> DeliveryError {
    let cause = std::iter::successors(Some(error), |error| (*error).source()).last().map(ToString::to_string);
    // These are the words of rustls for a server that answers in plain HTTP.
    let cause = match cause.unwrap_or_default() {
        cause if cause.contains("corrupt message") => "it does not use HTTPS on that port".to_owned(),
        cause => cause,
    };
    DeliveryError::Unreachable(cause.chars().take(MAX_CAUSE_CHARS).collect())
}

impl WebhookClient {
    pub(super) async fn send(
        &self,
        url: &str,
        secret: &SigningSecret,
        text: &MessageText<'_>,
    ) -> Result<(), DeliveryError> {
        let MessageText { channel, notification, .. } = text;
        let data = json!({ "tenant": channel.tenant(), "channel": channel.name(), "resources": notification.resources });
        // Chat services show the field `text`.
        let body = json!({ "type": notification.event_type, "timestamp": notification.at, "data": data, "text": text.summary() });
        let (body, sent_at) = (body.to_string(), now().unix_ms() / 1000);
        let signature =
            signature(secret, &notification.id, sent_at, &body).ok_or(DeliveryError::InvalidChannel)?;
        let mut headers = HeaderMap::new();
        for (name, value) in [
            ("content-type", "application/json"),
            ("user-agent", "rempart"),
            ("webhook-id", &notification.id),
            ("webhook-timestamp", &sent_at.to_string()),
            ("webhook-signature", &signature),
        ] {
            let value = HeaderValue::from_str(value).map_err(|_| DeliveryError::InvalidChannel)?;
            headers.insert(HeaderName::from_static(name), value);
        }
        let url = Url::parse(url).map_err(|error| unreachable(&error))?;
        let status = self.post(url, headers, body).await?;
        if status.is_success() { Ok(()) } else { Err(DeliveryError::Status(status.as_u16())) }
    }

    async fn post(&self, url: Url, headers: HeaderMap, body: String) -> Result<StatusCode, DeliveryError> {
        if let Some(proxy) = &self.proxy
            && let Some(result) =
                Box::pin(proxy.send(&url, &self.allowed, headers.clone(), Some(body.clone()))).await
        {
            return result.map(|response| response.status()).map_err(|error| unreachable(&error));
        }
        let client = rempart_outbound::client_for(&url, &self.allowed, REFUSED)
            .map_err(|why| DeliveryError::Unreachable(why.to_owned()))?;
        let response = async { client.build()?.post(url).headers(headers).body(body).send().await };
        response.await.map(|response| response.status()).map_err(|error| unreachable(&error.without_url()))
    }
}
