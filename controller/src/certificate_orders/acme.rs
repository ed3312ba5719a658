//! One order at an ACME certificate authority (RFC 8555), validated by HTTP; the only user of instant-acme.
//!
//! No challenge has to be installed, because the proxies compute their answers from the account's thumbprint. The controller itself
//! never connects to a tenant's domain.

use std::collections::BTreeSet;
use std::path::Path;
use std::time::Duration;

use axum::http::{Request, Response};
use bytes::Bytes;
use futures_util::future::BoxFuture;
use http_body_util::{BodyExt as _, Limited};
use instant_acme::{
    Account, AuthorizationStatus, BodyWrapper, BytesResponse, ChallengeType, Error, HttpClient, Identifier,
    Key, NewOrder, Order, OrderStatus, Problem, RetryPolicy,
};
use reqwest::{Body, Certificate, Url};
use rustls::pki_types::PrivatePkcs8KeyDer;

const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);
const POLLING: RetryPolicy = RetryPolicy::new().backoff(1.5).timeout(Duration::from_secs(120));
/// The limit for any response, and therefore for a chain.
const MAX_RESPONSE_BYTES: usize = 64 << 10;
const MAX_DETAIL_CHARACTERS: usize = 400;

/// A failed order. The certificate's owner reads the message.
#[derive(Debug, thiserror::Error)]
pub(super) enum OrderError {
    #[error(
        "This cloud has no certificate authority. Ask the operator to set acme-directory, or upload a certificate."
    )]
    NotConfigured,
    #[error(
        "The certificate authority could not validate {domain}: {detail}. Check that the name resolves only to the load balancer, and that port 80 admits every client."
    )]
    NotValidated { domain: String, detail: String },
    #[error("The certificate authority has refused the order: {0}.")]
    Refused(String),
    #[error("The certificate authority did not finish in time.")]
    TooSlow,
    #[error("The certificate authority's answer is unusable. Contact the operator if this persists.")]
    Unusable,
    /// The cause can name the operator's own servers, so only the log has it.
    #[error("The certificate authority cannot be reached. Contact the operator if this persists.")]
    Unreachable(#[source] Box<Error>),
}

impl From<Error> for OrderError {
    fn from(error: Error) -> OrderError {
        match error {
            Error::Api(problem) => OrderError::Refused(detail_of(&problem)),
            Error::Timeout(_) => OrderError::TooSlow,
            other => OrderError::Unreachable(Box::new(other)),
        }
    }
}

/// Returns the authority's explanation as part of one line. It can quote a foreign server.
fn detail_of(problem: &Problem) -> String {
    let detail =
        problem.detail.as_deref().or(problem.r#type.as_deref()).unwrap_or_default().trim_end_matches('.');
    detail.chars().map(|c| if c.is_control() { ' ' } else { c }).take(MAX_DETAIL_CHARACTERS).collect()
}

/// A client for one certificate authority.
#[derive(Clone)]
pub(crate) struct AcmeClient {
    directory: Url,
    http: reqwest::Client,
}

impl AcmeClient {
    /// Creates a client that trusts the certificates in `ca_file`, or else those of the system.
    pub(crate) fn new(directory: Url, ca_file: Option<&Path>) -> Result<AcmeClient, String> {
        let mut http = reqwest::Client::builder().https_only(true).timeout(REQUEST_TIMEOUT);
        if let Some(path) = ca_file {
            let refuse = |why: &dyn std::fmt::Display| format!("acme-ca-file {}: {why}", path.display());
            let pem = std::fs::read(path).map_err(|error| refuse(&error))?;
            let roots = Certificate::from_pem_bundle(&pem).ok().filter(|roots| !roots.is_empty());
            http = http.tls_certs_only(
                roots.ok_or_else(|| refuse(&"the file contains no certificate in PEM format"))?,
            );
        }
        let http = http.user_agent(concat!("rempart/", env!("CARGO_PKG_VERSION"))).build();
        Ok(AcmeClient {
            directory,
            http: http.map_err(|error| format!("acme-directory: {error}; install ca-certificates"))?,
        })
    }

    /// Orders a certificate with a new key, and returns the chain and that key in PEM format.
    pub(super) async fn order(
        &self,
        account_key: PrivatePkcs8KeyDer<'static>,
        domains: &[String],
    ) -> Result<(String, String), OrderError> {
        // The authority returns the existing account if it knows the key.
        let key = (Key::from_pkcs8_der(account_key.clone_key())?, account_key.into());
        let (account, _) = Account::builder_with_http(Box::new(self.clone()))
            .create_from_key(key, self.directory.to_string())
            .await?;
        let names: BTreeSet<String> =
            domains.iter().map(|name| name.trim_end_matches('.').to_ascii_lowercase()).collect();
        let names: Vec<Identifier> = names.into_iter().map(Identifier::Dns).collect();
        let mut order = account.new_order(&NewOrder::new(&names)).await?;

        // A name that was validated recently needs no new challenge.
        let mut authorisations = order.authorizations();
        while let Some(mut authorisation) = authorisations.next().await.transpose()? {
            if authorisation.status == AuthorizationStatus::Pending {
                authorisation
                    .challenge(ChallengeType::Http01)
                    .ok_or(OrderError::Unusable)?
                    .set_ready()
                    .await?;
            }
        }
        match order.poll_ready(&POLLING).await {
            Ok(OrderStatus::Ready) => {}
            // The order only says that it is invalid. Its challenges say for which name, and why.
            other => {
                return Err(failed_challenge(&mut order)
                    .await
                    .or(other.err().map(OrderError::from))
                    .unwrap_or(OrderError::Unusable));
            }
        }
        let key = order.finalize().await?;
        Ok((order.poll_certificate(&POLLING).await?, key))
    }
}

async fn failed_challenge(order: &mut Order) -> Option<OrderError> {
    let mut authorisations = order.authorizations();
    loop {
        let mut authorisation = authorisations.next().await?.ok()?;
        let state = authorisation.refresh().await.ok()?;
        if let Some(problem) = state.challenges.iter().find_map(|challenge| challenge.error.as_ref()) {
            return Some(OrderError::NotValidated {
                domain: state.identifier().to_string(),
                detail: detail_of(problem),
            });
        }
    }
}

impl HttpClient for AcmeClient {
    fn request(
        &self,
        request: Request<BodyWrapper<Bytes>>,
    ) -> BoxFuture<'static, Result<BytesResponse, Error>> {
        let (http, (head, body)) = (self.http.clone(), request.into_parts());
        Box::pin(async move {
            let Ok(body) = body.collect().await;
            let request =
                http.request(head.method, head.uri.to_string()).headers(head.headers).body(body.to_bytes());
            let response: Response<Body> =
                request.send().await.map_err(|error| Error::Other(error.into()))?.into();
            Ok(response.map(|body| Limited::new(body, MAX_RESPONSE_BYTES)).into())
        })
    }
}
