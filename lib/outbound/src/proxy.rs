//! Requests to public addresses through an operator's HTTP proxy.
//!
//! Invariant: the `CONNECT` request names the validated IP address, which prevents DNS rebinding. It names the host instead only if the
//! operator has declared that the proxy refuses internal addresses itself.

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use base64::Engine as _;
use hyper::header::{HOST, HeaderMap, HeaderValue};
use hyper::{Method, Uri};
use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::client::legacy::connect::proxy::Tunnel;
use hyper_util::rt::TokioIo;
use ipnet::IpNet;
use percent_encoding::percent_decode_str;
use reqwest::{Body, Response, Url};
use rustls::pki_types::ServerName;
use tokio::net::TcpStream;
use tower::ServiceExt as _;

use crate::is_public;

const TUNNEL_TIMEOUT: Duration = Duration::from_secs(30);

type BoxError = Box<dyn std::error::Error + Send + Sync>;

/// A failed request. The messages never contain the proxy's address or credentials.
#[derive(Debug, thiserror::Error)]
pub enum ProxyError {
    /// The proxy is unreachable, or has refused the tunnel.
    #[error("the operator's proxy opened no connection to it ({0})")]
    Tunnel(String),
    /// The server behind the tunnel has failed.
    #[error("{0}")]
    Server(BoxError),
}

/// An HTTP proxy that supports `CONNECT`.
#[derive(Debug, Clone)]
pub struct Proxy {
    address: Uri,
    authorization: Option<HeaderValue>,
    resolves_names: bool,
}

impl std::str::FromStr for Proxy {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Proxy, &'static str> {
        const FORM: &str = "must be http://HOST:PORT, or http://USER:PASSWORD@HOST:PORT";
        let url =
            Url::parse(text).ok().filter(|url| url.scheme() == "http" && url.path() == "/").ok_or(FORM)?;
        let credentials: Vec<u8> =
            percent_decode_str(&format!("{}:{}", url.username(), url.password().unwrap_or_default()))
                .collect();
        let mut basic = HeaderValue::try_from(format!(
            "Basic {}",
            base64::engine::general_purpose::STANDARD.encode(credentials)
        ))
        .map_err(|_| FORM)?;
        basic.set_sensitive(true);
        let address = url.origin().ascii_serialization().parse().map_err(|_| FORM)?;
        Ok(Proxy {
            address,
            authorization: (!url.username().is_empty()).then_some(basic),
            resolves_names: false,
        })
    }
}

impl Proxy {
    /// Chooses whether the proxy gets host names instead of addresses. It must then refuse internal destinations itself.
    #[must_use]
    pub fn resolving_names(self, resolves_names: bool) -> Proxy {
        Proxy { resolves_names, ..self }
    }

    /// Sends a POST request if there is a `body`, and else a GET. Returns `None` if the URL is not for the proxy: [`crate::client_for`] then reaches or refuses it.
    pub async fn send(
        &self,
        url: &Url,
        allowed: &[IpNet],
        headers: HeaderMap,
        body: Option<String>,
    ) -> Option<Result<Response, ProxyError>> {
        let mut failure = None;
        for target in self.targets(url, allowed).await? {
            match self.tunnel(&target).await {
                Ok(stream) => {
                    return Some(request(stream, url, headers, body).await.map_err(ProxyError::Server));
                }
                Err(error) => _ = failure.get_or_insert(ProxyError::Tunnel(error.to_string())),
            }
        }
        failure.map(Err)
    }

    /// Returns the destinations that the proxy may be asked for, in the order in which to try them.
    async fn targets(&self, url: &Url, allowed: &[IpNet]) -> Option<Vec<String>> {
        let authority = format!(
            "{}:{}",
            url.host_str().filter(|_| url.scheme() == "https")?,
            url.port_or_known_default()?
        );
        let mut found: Vec<SocketAddr> =
            tokio::net::lookup_host(&authority).await.into_iter().flatten().collect();
        let is_direct = |address: IpAddr| allowed.iter().any(|network| network.contains(&address));
        if found.iter().any(|address| is_direct(address.ip())) {
            return None;
        }
        // Behind such a proxy, the local resolver often knows no external name at all.
        if self.resolves_names && found.iter().all(|address| is_public(address.ip())) {
            return Some(vec![authority]);
        }
        found.sort_by_key(SocketAddr::is_ipv6);
        Some(found.iter().filter(|address| is_public(address.ip())).map(ToString::to_string).collect())
    }

    async fn tunnel(&self, target: &str) -> Result<TcpStream, BoxError> {
        let tunnel = self
            .authorization
            .iter()
            .cloned()
            .fold(Tunnel::new(self.address.clone(), HttpConnector::new()), Tunnel::with_auth);
        Ok(tokio::time::timeout(TUNNEL_TIMEOUT, tunnel.oneshot(format!("https://{target}").parse::<Uri>()?))
            .await??
            .into_inner())
    }
}

/// Sends a request through a tunnel. The server's certificate must be valid for the URL's host, whatever the tunnel's destination.
async fn request(
    stream: TcpStream,
    url: &Url,
    mut headers: HeaderMap,
    body: Option<String>,
) -> Result<Response, BoxError> {
    let mut roots = rustls::RootCertStore::empty();
    roots.add_parsable_certificates(
        tokio::task::spawn_blocking(rustls_native_certs::load_native_certs).await?.certs,
    );
    let config =
        rustls::ClientConfig::builder_with_provider(Arc::new(rustls::crypto::aws_lc_rs::default_provider()));
    let config =
        config.with_safe_default_protocol_versions()?.with_root_certificates(roots).with_no_client_auth();
    let host = url.host_str().unwrap_or_default();
    let name = ServerName::try_from(host.trim_matches(['[', ']']).to_owned())?;
    let stream = tokio_rustls::TlsConnector::from(Arc::new(config)).connect(name, stream).await?;
    let (mut sender, connection) = hyper::client::conn::http1::handshake(TokioIo::new(stream)).await?;
    // The task ends when the response is dropped.
    tokio::spawn(connection);
    headers.insert(
        HOST,
        url.port().map_or_else(|| host.to_owned(), |port| format!("{host}:{port}")).try_into()?,
    );
    let target = url.query().map_or_else(|| url.path().to_owned(), |query| format!("{}?{query}", url.path()));
    let method = if body.is_some() { Method::POST } else { Method::GET };
    let mut request = hyper::Request::builder().method(method).uri(target).body(body.unwrap_or_default())?;
    *request.headers_mut() = headers;
    Ok(sender.send_request(request).await?.map(Body::wrap).into())
}
