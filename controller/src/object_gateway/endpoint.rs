//! One URL of the gateway, and requests to it with AWS Signature Version 4.

use std::net::SocketAddr;
use std::time::Duration;

use bytes::Bytes;
use object_store::aws::{AwsAuthorizer, AwsCredential};
use object_store::client::HttpRequestBody;
use rempart_api::Timestamp;
use reqwest::tls::TlsInfo;
use reqwest::{Certificate, Client, Method, Url};

use super::GatewayError;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);

/// An access key with its secret.
pub(super) struct KeyPair(AwsCredential);

impl KeyPair {
    pub(super) fn new(access_key: &str, secret_key: &str) -> KeyPair {
        KeyPair(AwsCredential {
            key_id: access_key.to_owned(),
            secret_key: secret_key.to_owned(),
            token: None,
        })
    }
}

/// A request without a body.
pub(super) struct SignedRequest<'a> {
    pub(super) method: Method,
    pub(super) path: &'a str,
    pub(super) query: &'a [(&'a str, &'a str)],
    pub(super) headers: &'a [(&'a str, &'a str)],
    pub(super) key: &'a KeyPair,
    pub(super) timeout: Duration,
}

/// A successful response.
pub(super) struct GatewayReply {
    pub(super) body: Bytes,
    pub(super) certificate_expires_at: Option<Timestamp>,
}

#[derive(Clone)]
pub(super) struct Endpoint {
    pub(super) url: Url,
    /// The private authorities; empty to trust those of the system.
    authorities: Vec<Certificate>,
    region: String,
    client: Client,
}

fn invalid(error: impl std::fmt::Display) -> GatewayError {
    GatewayError::InvalidSettings(error.to_string())
}

pub(super) fn parse_url(url: &str) -> Result<Url, GatewayError> {
    Url::parse(url).map_err(|error| invalid(format!("{url}: {error}")))
}

/// Returns the addresses of the host and port of a URL.
pub(super) async fn resolve(url: &Url) -> Result<Vec<SocketAddr>, GatewayError> {
    let host = url.host_str().unwrap_or_default().trim_matches(['[', ']']);
    let found = tokio::net::lookup_host((host, url.port_or_known_default().unwrap_or_default())).await;
    let found = found.map_err(|_| GatewayError::Unreachable(format!("the name {host} does not resolve")))?;
    Ok(found.take(32).collect())
}

impl Endpoint {
    pub(super) fn new(url: &str, authority: Option<&str>, region: &str) -> Result<Endpoint, GatewayError> {
        let bundle = authority.map(rempart_model::normalise_pem).unwrap_or_default();
        let (url, authorities) =
            (parse_url(url)?, Certificate::from_pem_bundle(bundle.as_bytes()).map_err(invalid)?);
        let client = builder(&url, &authorities).build().map_err(invalid)?;
        Ok(Endpoint { url, authorities, region: region.to_owned(), client })
    }

    /// Returns the same endpoint, but connected to only one of its addresses.
    pub(super) fn at(&self, address: SocketAddr) -> Result<Endpoint, GatewayError> {
        let pinned =
            builder(&self.url, &self.authorities).resolve(self.url.host_str().unwrap_or_default(), address);
        Ok(Endpoint { client: pinned.build().map_err(invalid)?, ..self.clone() })
    }

    pub(super) async fn send(&self, request: &SignedRequest<'_>) -> Result<GatewayReply, GatewayError> {
        let mut url = self.url.clone();
        url.set_path(request.path);
        if !request.query.is_empty() {
            url.query_pairs_mut().extend_pairs(request.query);
        }
        let signed = axum::http::Request::builder().method(request.method.clone()).uri(url.as_str());
        let signed =
            request.headers.iter().fold(signed, |signed, (name, value)| signed.header(*name, *value));
        let mut signed = signed.body(HttpRequestBody::empty()).map_err(invalid)?;
        AwsAuthorizer::new(&request.key.0, "s3", &self.region)
            .try_authorize(&mut signed, None)
            .map_err(invalid)?;

        let sending = self.client.request(request.method.clone(), url).headers(signed.into_parts().0.headers);
        // RGW wants a length for every PUT, also without a body.
        let sending = sending.header(reqwest::header::CONTENT_LENGTH, 0).timeout(request.timeout);
        let response = sending.send().await.map_err(unreachable)?;
        let (status, certificate_expires_at) = (response.status(), expiry(&response));
        let body = response.bytes().await.map_err(unreachable)?;
        if status.is_success() {
            return Ok(GatewayReply { body, certificate_expires_at });
        }
        let call = format!("{} {}", request.method, request.path);
        Err(GatewayError::Refused { call, status: status.as_u16(), code: error_code(&body) })
    }
}

fn builder(url: &Url, authorities: &[Certificate]) -> reqwest::ClientBuilder {
    let builder = Client::builder().no_proxy().redirect(reqwest::redirect::Policy::none());
    let builder = builder.connect_timeout(CONNECT_TIMEOUT).tls_info(true);
    // Plain HTTP must work on a system without CA certificates.
    let uses_system = url.scheme() == "https" && authorities.is_empty();
    if uses_system { builder } else { builder.tls_certs_only(authorities.to_vec()) }
}

/// Describes a failure by its innermost cause. The outer ones name the URL, with its query.
fn unreachable(error: reqwest::Error) -> GatewayError {
    if error.is_timeout() {
        return GatewayError::Unreachable("it did not answer in time".to_owned());
    }
    let error = error.without_url();
    let causes = std::iter::successors(Some(&error as &dyn std::error::Error), |error| error.source());
    GatewayError::Unreachable(causes.last().map(ToString::to_string).unwrap_or_default())
}

fn expiry(response: &reqwest::Response) -> Option<Timestamp> {
    let der = response.extensions().get::<TlsInfo>()?.peer_certificate()?;
    let (_, certificate) = x509_parser::parse_x509_certificate(der).ok()?;
    Some(Timestamp::from_unix_ms(certificate.validity().not_after.timestamp().saturating_mul(1000)))
}

/// Returns the code of an error, which S3 sends in XML and the admin API in JSON; empty if there is none.
fn error_code(body: &[u8]) -> String {
    let body = String::from_utf8_lossy(body);
    let rest = ["<Code>", "\"Code\":\""].into_iter().find_map(|start| Some(body.split_once(start)?.1));
    rest.unwrap_or_default().chars().take_while(char::is_ascii_alphanumeric).take(64).collect()
}
