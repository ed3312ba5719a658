//! Sends requests to the gateway's daemon on this server.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;
use http::{HeaderMap, HeaderValue, Method, Request, Response, header};
use http_body_util::combinators::UnsyncBoxBody;
use http_body_util::{BodyExt as _, Full};
use hyper_util::client::legacy::Client;
use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::rt::{TokioExecutor, TokioTimer};
use tokio::net::TcpStream;
use tokio::sync::Notify;

use crate::error::{Result, S3Error};
use crate::signature::{self, Credential};
use crate::target::{Target, encode_query};

const SCHEME: &str = "http://";
/// Less than the 65 seconds after which the gateway closes an idle connection.
const IDLE_TIMEOUT: Duration = Duration::from_secs(30);

/// The body of a request to the gateway, or of a response to a client.
pub(crate) type Body = UnsyncBoxBody<Bytes, std::io::Error>;

pub(crate) fn whole(bytes: Bytes) -> Body {
    Full::new(bytes).map_err(|never| match never {}).boxed_unsync()
}

/// A request to the gateway, without its body.
#[derive(Clone)]
pub(crate) struct GatewayRequest {
    pub(crate) method: Method,
    pub(crate) target: Target,
    pub(crate) headers: HeaderMap,
    /// The key to sign with; none for an anonymous request.
    pub(crate) caller: Option<Arc<Credential>>,
}

impl GatewayRequest {
    pub(crate) fn new(method: Method, target: Target, caller: Option<Arc<Credential>>) -> GatewayRequest {
        GatewayRequest { method, target, headers: HeaderMap::new(), caller }
    }

    /// Returns the bucket as `TENANT:BUCKET`, if it is in the caller's account.
    pub(crate) fn own_bucket(&self) -> Option<String> {
        let tenant = &self.caller.as_ref()?.tenant;
        Some(self.target.full_bucket(tenant)).filter(|bucket| bucket.starts_with(&format!("{tenant}:")))
    }

    /// Returns another request by the same caller. It has the headers that bucket policies can depend on.
    pub(crate) fn related(&self, method: Method, target: Target) -> GatewayRequest {
        let mut related = GatewayRequest::new(method, target, self.caller.clone());
        for name in ["referer", "user-agent", "x-forwarded-for"] {
            if let Some(value) = self.headers.get(name) {
                related.headers.insert(name, value.clone());
            }
        }
        related
    }
}

/// The connections to the gateway.
pub(crate) struct Gateway {
    address: SocketAddr,
    /// The address as a URL.
    origin: String,
    client: Client<HttpConnector, Body>,
    own_key: Arc<Credential>,
    is_ceph_16: AtomicBool,
    connection_failed: Notify,
}

impl Gateway {
    pub(crate) fn new(address: SocketAddr, own_key: Credential) -> Gateway {
        let mut connector = HttpConnector::new();
        connector.set_nodelay(true);
        let client = Client::builder(TokioExecutor::new())
            .pool_timer(TokioTimer::new())
            .pool_idle_timeout(IDLE_TIMEOUT)
            .http1_preserve_header_case(true)
            .build(connector);
        Gateway {
            address,
            origin: format!("{SCHEME}{address}"),
            client,
            own_key: Arc::new(own_key),
            is_ceph_16: AtomicBool::new(false),
            connection_failed: Notify::new(),
        }
    }

    pub(crate) fn origin(&self) -> &str {
        &self.origin
    }

    /// Waits until the gateway accepts connections.
    pub(crate) async fn until_up(&self) {
        while TcpStream::connect(self.address).await.is_err() {
            tokio::time::sleep(Duration::from_millis(200)).await;
        }
    }

    /// Waits until a request cannot connect to the gateway.
    pub(crate) async fn until_down(&self) {
        self.connection_failed.notified().await;
    }

    /// Returns the key of the guard's own user, which may read users and owns the leases.
    pub(crate) fn own_key(&self) -> Arc<Credential> {
        self.own_key.clone()
    }

    /// Returns whether the last response came from Ceph 16. The daemon can be upgraded while the guard runs.
    pub(crate) fn is_ceph_16(&self) -> bool {
        self.is_ceph_16.load(Ordering::Relaxed)
    }

    /// Signs a request whose body has `length` bytes.
    pub(crate) fn prepare(&self, request: &GatewayRequest, length: u64, body: Body) -> Result<Request<Body>> {
        let path = request.target.path();
        let query = encode_query(&request.target.query);
        let mut headers = request.headers.clone();
        // A gateway with `rgw_dns_name` would look for a bucket in any host name.
        headers.insert(header::HOST, header_value(&self.origin[SCHEME.len()..])?);
        if matches!(request.method, Method::PUT | Method::POST) {
            headers.insert(header::CONTENT_LENGTH, length.into());
        }
        // The gateway accepts customers' encryption keys only over TLS, and policies can require it.
        headers.insert("x-forwarded-proto", HeaderValue::from_static("https"));
        if let Some(caller) = &request.caller {
            signature::v4::sign(caller, &request.method, &path, &query, &mut headers)?;
        }
        let separator = if query.is_empty() { "" } else { "?" };
        let uri = format!("{}{path}{separator}{query}", self.origin);
        let prepared = Request::builder().method(&request.method).uri(uri).body(body);
        let mut prepared = prepared.map_err(|_| S3Error::invalid("InvalidURI", "The URL is too long."))?;
        *prepared.headers_mut() = headers;
        Ok(prepared)
    }

    /// Sends a prepared request, and returns once the head of the response has arrived.
    pub(crate) async fn send(&self, request: Request<Body>) -> Result<Response<Body>> {
        let response = self.client.request(request).await;
        if response.as_ref().is_err_and(|error| error.is_connect()) {
            self.connection_failed.notify_waiters();
        }
        let response = response.map_err(S3Error::unavailable)?;
        // Later releases name themselves.
        self.is_ceph_16.store(!response.headers().contains_key(header::SERVER), Ordering::Relaxed);
        Ok(response.map(|body| body.map_err(std::io::Error::other).boxed_unsync()))
    }

    /// Sends a request, and returns a response whose body is passed on as it arrives.
    pub(crate) async fn relay(&self, request: &GatewayRequest, body: Bytes) -> Result<Response<Body>> {
        self.send(self.prepare(request, body.len() as u64, whole(body))?).await
    }

    /// Sends a request whose response is small, and reads that.
    pub(crate) async fn call(
        &self,
        request: &GatewayRequest,
        body: impl Into<Bytes>,
    ) -> Result<Response<Bytes>> {
        read(self.relay(request, body.into()).await?).await
    }
}

pub(crate) async fn read(response: Response<Body>) -> Result<Response<Bytes>> {
    let (head, body) = response.into_parts();
    Ok(Response::from_parts(head, body.collect().await.map_err(S3Error::unavailable)?.to_bytes()))
}

/// Returns the text of a header; empty if it is missing or not ASCII.
pub(crate) fn header_text<'a>(headers: &'a HeaderMap, name: &str) -> &'a str {
    headers.get(name).and_then(|value| value.to_str().ok()).unwrap_or_default()
}

pub(crate) fn header_value(text: &str) -> Result<HeaderValue> {
    HeaderValue::from_bytes(text.as_bytes())
        .map_err(|_| S3Error::invalid("InvalidArgument", "A header has a control character."))
}
