//! The transit API of OpenBao and Vault.

use std::error::Error;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use rempart_tls_verifier::Verifier;
use reqwest::{Client, RequestBuilder, StatusCode, Url};
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::Fault;

const TIMEOUT: Duration = Duration::from_secs(10);
const TOKEN_HEADER: &str = "x-vault-token";

/// A transit key, and the means to log in: an AppRole, or else a client certificate.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct Transit {
    address: String,
    key: String,
    mount: Option<String>,
    namespace: Option<String>,
    auth_mount: Option<String>,
    role_id: Option<String>,
    secret_id: Option<String>,
    /// This field and the next two are paths in the operator's file, and PEM afterwards.
    ca_certificate: Option<String>,
    client_certificate: Option<String>,
    client_key: Option<String>,
}

impl Transit {
    pub(crate) fn files(&mut self) -> impl Iterator<Item = &mut String> {
        [&mut self.ca_certificate, &mut self.client_certificate, &mut self.client_key].into_iter().flatten()
    }

    /// Returns the fault in the settings, if any.
    pub(crate) fn check(&self) -> Result<(), String> {
        let is_loopback = |url: &Url| {
            let host = url.host_str().unwrap_or_default().trim_matches(['[', ']']);
            host == "localhost" || host.parse().is_ok_and(|address: IpAddr| address.is_loopback())
        };
        let is_safe = |url: Url| url.scheme() == "https" || url.scheme() == "http" && is_loopback(&url);
        if !Url::parse(&self.address).is_ok_and(is_safe) {
            return Err("address must begin with https://, because the root key travels there".to_owned());
        }
        let has_role = self.role_id.is_some() && self.secret_id.is_some();
        if !has_role && (self.role_id.is_some() || self.client_certificate.is_none()) {
            return Err("it needs role-id and secret-id, or client-certificate and client-key".to_owned());
        }
        self.client().map(drop)
    }

    pub(crate) fn name(&self) -> String {
        self.key_url("keys")
    }

    pub(crate) fn endpoint(&self) -> Option<String> {
        let url = Url::parse(&self.address).ok()?;
        Some(format!("{}:{}", url.host_str()?, url.port_or_known_default()?))
    }

    pub(crate) async fn wrap(&self, key: &[u8]) -> Result<String, Fault> {
        self.call("encrypt", json!({ "plaintext": STANDARD.encode(key) }), "/data/ciphertext").await
    }

    pub(crate) async fn unwrap(&self, wrapped: &str) -> Result<Vec<u8>, Fault> {
        let text = self.call("decrypt", json!({ "ciphertext": wrapped }), "/data/plaintext").await?;
        STANDARD.decode(text).map_err(|error| Fault::Refused(error.to_string()))
    }

    fn url(&self, path: &str) -> String {
        format!("{}/v1/{path}", self.address.trim_end_matches('/'))
    }

    fn key_url(&self, operation: &str) -> String {
        let mount = self.mount.as_deref().unwrap_or("transit").trim_matches('/');
        self.url(&format!("{mount}/{operation}/{}", self.key))
    }

    /// Logs in, runs an operation with the key, and logs out. Returns the text at the JSON pointer `field` of the answer.
    async fn call(&self, operation: &str, body: Value, field: &str) -> Result<String, Fault> {
        let client = self.client().map_err(Fault::Refused)?;
        let post = |url: String| match &self.namespace {
            Some(namespace) => client.post(url).header("x-vault-namespace", namespace),
            None => client.post(url),
        };
        let (method, credentials) = match &self.role_id {
            Some(role) => ("approle", json!({ "role_id": role, "secret_id": self.secret_id })),
            None => ("cert", json!({})),
        };
        let mount = self.auth_mount.as_deref().unwrap_or(method).trim_matches('/');
        let login = post(self.url(&format!("auth/{mount}/login"))).json(&credentials);
        let token = send("login", login, "/auth/client_token").await?;
        let request = post(self.key_url(operation)).header(TOKEN_HEADER, &token).json(&body);
        let answer = send(operation, request, field).await;
        // The server would otherwise keep each token for a month.
        _ = post(self.url("auth/token/revoke-self")).header(TOKEN_HEADER, &token).send().await;
        answer
    }

    fn client(&self) -> Result<Client, String> {
        let trusted = match &self.ca_certificate {
            Some(pem) => certificates("ca-certificate", pem)?,
            None => rustls_native_certs::load_native_certs().certs,
        };
        let mut tls =
            Verifier::for_servers_of(trusted).into_client_config().map_err(|error| error.to_string())?;
        if let Some(pem) = &self.client_certificate {
            let key = PrivateKeyDer::from_pem_slice(self.client_key.as_ref().unwrap_or(pem).as_bytes());
            let key = key.map_err(|_| "client-key has no unencrypted private key in PEM")?;
            let own =
                CertifiedKey::from_der(certificates("client-certificate", pem)?, key, tls.crypto_provider());
            let own = own.map_err(|error| format!("client-key does not fit client-certificate: {error}"))?;
            tls.client_auth_cert_resolver = Arc::new(SingleCertAndKey::from(own));
        }
        // A standby server redirects to the active one, which must not lead to clear text.
        let is_https = Url::parse(&self.address).is_ok_and(|url| url.scheme() == "https");
        let builder = Client::builder().no_proxy().https_only(is_https).timeout(TIMEOUT);
        builder.tls_backend_preconfigured(tls).build().map_err(|error| error.to_string())
    }
}

fn certificates(setting: &str, pem: &str) -> Result<Vec<CertificateDer<'static>>, String> {
    let all = Vec::from_iter(CertificateDer::pem_slice_iter(pem.as_bytes()).flatten());
    if all.is_empty() { Err(format!("{setting} has no certificate in PEM")) } else { Ok(all) }
}

async fn send(step: &str, request: RequestBuilder, field: &str) -> Result<String, Fault> {
    let unavailable = |error: reqwest::Error| {
        let causes = std::iter::successors(Some(&error as &dyn Error), |error| (*error).source());
        Fault::Unavailable(causes.last().map(ToString::to_string).unwrap_or_default())
    };
    let response = request.send().await.map_err(unavailable)?;
    let status = response.status();
    let answer: Value =
        serde_json::from_slice(&response.bytes().await.map_err(unavailable)?).unwrap_or_default();
    if let Some(text) = answer.pointer(field).and_then(Value::as_str) {
        return Ok(text.to_owned());
    }
    let why = match answer["errors"][0].as_str() {
        Some(error) => format!("{step}: {}", Vec::from_iter(error.split_whitespace()).join(" ")),
        None => format!("{step}: status {status} without an answer of the transit API"),
    };
    let is_passing = status.is_server_error() || status == StatusCode::TOO_MANY_REQUESTS;
    Err(if is_passing { Fault::Unavailable(why) } else { Fault::Refused(why) })
}
