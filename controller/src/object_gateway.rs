//! The client of the Ceph Object Gateway (RGW): its admin API, and the few S3 calls that Rempart makes.
//!
//! Invariant: no error contains the query of a request or the body of a response, because both can hold secret keys.
//! Deliberately absent: objects. The controllers are not in the data path.

mod accounts;
mod buckets;
mod endpoint;
mod keys;
mod probe;
mod purges;

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use rempart_api::object_storage::ObjectGatewaySpec;
use rempart_model::{Spec, State};
use reqwest::Method;
use serde::de::DeserializeOwned;

use crate::pki::Sealer;
pub(crate) use buckets::GatewayBucket;
use endpoint::{Endpoint, KeyPair, SignedRequest};
use purges::Purges;

/// The time that the gateway has for a request, unless that deletes the objects of a bucket.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(20);

/// A failed call. The messages are for operators.
#[derive(Debug, Clone, thiserror::Error)]
pub(crate) enum GatewayError {
    #[error("no object gateway is connected")]
    NotConnected,
    #[error("its settings cannot be used: {0}")]
    InvalidSettings(String),
    #[error("{0}")]
    Unreachable(String),
    #[error("it answered {call} with status {status} {code}")]
    Refused { call: String, status: u16, code: String },
    #[error("its answer to {0} is not that of a Ceph Object Gateway")]
    Unreadable(String),
    #[error("S3 at {0} has no guard")]
    Unguarded(String),
    #[error("it cannot read the index of the bucket {0}; check it with radosgw-admin bucket stats")]
    UnreadableBucket(String),
}

impl GatewayError {
    /// Returns the error code of S3 or of the admin API, such as `NoSuchUser`; empty for other failures.
    pub(crate) fn code(&self) -> &str {
        if let GatewayError::Refused { code, .. } = self { code } else { "" }
    }
}

/// Treats the error with this code as a success without a result.
fn unless<T>(code: &str, result: Result<T, GatewayError>) -> Result<Option<T>, GatewayError> {
    result.map(Some).or_else(|error| if error.code() == code { Ok(None) } else { Err(error) })
}

/// Keeps the client for the gateway's current settings, and so its connections.
pub(crate) struct GatewayClients {
    sealer: Arc<Sealer>,
    /// The client, with the stored spec that it was made from.
    cached: Mutex<Option<(Spec, Arc<ObjectGateway>)>>,
}

impl GatewayClients {
    pub(crate) fn new(sealer: Arc<Sealer>) -> GatewayClients {
        GatewayClients { sealer, cached: Mutex::default() }
    }

    /// Returns the client for the gateway of `state`.
    pub(crate) fn get(&self, state: &State) -> Result<Arc<ObjectGateway>, GatewayError> {
        let (object, _) = state.object_gateway().ok_or(GatewayError::NotConnected)?;
        let mut cached = self.cached.lock();
        if let Some((_, client)) = cached.as_ref().filter(|(spec, _)| *spec == object.spec) {
            return Ok(client.clone());
        }
        let opened =
            self.sealer.open(object).map_err(|error| GatewayError::InvalidSettings(error.to_string()))?;
        let Spec::ObjectGateway(spec) = &opened.spec else { return Err(GatewayError::NotConnected) };
        let client = Arc::new(ObjectGateway::new(spec, self.sealer.clone())?);
        *cached = Some((object.spec.clone(), client.clone()));
        Ok(client)
    }
}

/// A connection to the gateway.
pub(crate) struct ObjectGateway {
    sealer: Arc<Sealer>,
    admin_key: KeyPair,
    /// The URL that tenants use.
    public_url: reqwest::Url,
    /// The same daemons, as this controller reaches them.
    s3: Endpoint,
    admin: Vec<Endpoint>,
    /// The position in `admin` of the endpoint that answered last.
    preferred: AtomicUsize,
    pub(crate) purges: Purges,
}

impl ObjectGateway {
    fn new(spec: &ObjectGatewaySpec, sealer: Arc<Sealer>) -> Result<ObjectGateway, GatewayError> {
        let s3 = spec.internal_endpoint.as_ref().unwrap_or(&spec.endpoint);
        let admin = spec.admin_endpoints.iter();
        let admin = admin.map(|url| Endpoint::new(url, spec.admin_ca_certificate.as_deref(), spec.region()));
        Ok(ObjectGateway {
            sealer,
            admin_key: KeyPair::new(
                &spec.access_key_id,
                spec.secret_access_key.as_deref().unwrap_or_default(),
            ),
            public_url: endpoint::parse_url(&spec.endpoint)?,
            s3: Endpoint::new(s3, spec.ca_certificate.as_deref(), spec.region())?,
            admin: admin.collect::<Result<_, _>>()?,
            preferred: AtomicUsize::new(0),
            purges: Purges::default(),
        })
    }

    fn admin_request<'a>(
        &'a self,
        method: Method,
        path: &'a str,
        query: &'a [(&'a str, &'a str)],
    ) -> SignedRequest<'a> {
        SignedRequest { method, path, query, headers: &[], key: &self.admin_key, timeout: REQUEST_TIMEOUT }
    }

    /// Sends a request to the first admin endpoint that answers. Every request that is sent here is safe to repeat.
    async fn send_to_admin(&self, request: &SignedRequest<'_>) -> Result<Bytes, GatewayError> {
        let first = self.preferred.load(Ordering::Relaxed);
        let mut outcome = Err(GatewayError::NotConnected);
        for position in (first..self.admin.len()).chain(0..first) {
            outcome = self.admin[position].send(request).await.map(|reply| reply.body);
            if !matches!(
                outcome,
                Err(GatewayError::Unreachable(_) | GatewayError::Refused { status: 502.., .. })
            ) {
                self.preferred.store(position, Ordering::Relaxed);
                break;
            }
        }
        outcome
    }

    async fn change(&self, method: Method, path: &str, query: &[(&str, &str)]) -> Result<(), GatewayError> {
        self.send_to_admin(&self.admin_request(method, path, query)).await.map(drop)
    }

    async fn read<T: DeserializeOwned>(&self, path: &str, query: &[(&str, &str)]) -> Result<T, GatewayError> {
        let body = self.send_to_admin(&self.admin_request(Method::GET, path, query)).await?;
        serde_json::from_slice(&body).map_err(|_| GatewayError::Unreadable(format!("GET {path}")))
    }
}
