//! The transit API of OpenBao and Vault.

use std::error::Error;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use ipnet::IpNet;
use rempart_tls_verifier::Verifier;
use reqwest::{Client, Method, StatusCode, Url};
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::{Fault, KeyService};

const TIMEOUT: Duration = Duration::from_secs(10);
/// The limits on an answer, and on a value that is taken from it. The server may be a tenant's.
const MAX_ANSWER_BYTES: usize = 1 << 20;
const MAX_TEXT_BYTES: usize = 4096;
const FORBIDDEN_ADDRESS: &str = "its name must resolve to a public address";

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
    /// Set for a tenant's server: the networks in which it may be, in addition to public addresses.
    #[serde(skip)]
    allowed_networks: Option<Vec<IpNet>>,
}

/// A key in a tenant's transit server. Calls to it cannot be directed into the operator's network, and follow no redirect.
#[allow(missing_docs, reason = "the fields are the settings of the same names")]
pub struct TenantTransit {
    pub address: String,
    pub key: String,
    pub mount: Option<String>,
    pub namespace: Option<String>,
    pub auth_mount: Option<String>,
    pub role_id: String,
    pub secret_id: String,
    pub ca_certificate: Option<String>,
    /// The networks in which the server may be, in addition to public addresses.
    pub allowed_networks: Vec<IpNet>,
}

impl From<TenantTransit> for KeyService {
    fn from(settings: TenantTransit) -> KeyService {
        KeyService::Transit(Transit {
            address: settings.address,
            key: settings.key,
            mount: settings.mount,
            namespace: settings.namespace,
            auth_mount: settings.auth_mount,
            role_id: Some(settings.role_id),
            secret_id: Some(settings.secret_id),
            ca_certificate: settings.ca_certificate,
            client_certificate: None,
            client_key: None,
            allowed_networks: Some(settings.allowed_networks),
        })
    }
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

    pub(crate) fn with_key(self, key: String) -> Transit {
        Transit { key, ..self }
    }

    pub(crate) async fn create(&self) -> Result<(), Fault> {
        self.logged_in(async |session| {
            session.send(Method::POST, "create", self.name(), json!({})).await?.check()
        })
        .await
    }

    pub(crate) async fn rotate(&self) -> Result<(), Fault> {
        let url = format!("{}/rotate", self.name());
        self.logged_in(async |session| session.send(Method::POST, "rotate", url, json!({})).await?.check())
            .await
    }

    pub(crate) async fn destroy(&self) -> Result<(), Fault> {
        let destroy = async |session: &Session<'_>| {
            if !session.has_key().await? {
                return Ok(());
            }
            let config = format!("{}/config", self.name());
            session
                .send(Method::POST, "allow deletion", config, json!({ "deletion_allowed": true }))
                .await?
                .check()?;
            session.send(Method::DELETE, "delete", self.name(), Value::Null).await?.check()?;
            if session.has_key().await? {
                Err(Fault::Unavailable("the key still exists".to_owned()))
            } else {
                Ok(())
            }
        };
        self.logged_in(destroy).await
    }

    fn url(&self, path: &str) -> String {
        format!("{}/v1/{path}", self.address.trim_end_matches('/'))
    }

    fn key_url(&self, operation: &str) -> String {
        let mount = self.mount.as_deref().unwrap_or("transit").trim_matches('/');
        self.url(&format!("{mount}/{operation}/{}", self.key))
    }

    /// Runs an operation with the key. Returns the text at the JSON pointer `field` of the answer.
    async fn call(&self, operation: &str, body: Value, field: &str) -> Result<String, Fault> {
        self.logged_in(async |session| {
            session.send(Method::POST, operation, self.key_url(operation), body).await?.text(field)
        })
        .await
    }

    /// Logs in, does some work, and logs out.
    async fn logged_in<T>(
        &self,
        work: impl AsyncFnOnce(&Session<'_>) -> Result<T, Fault>,
    ) -> Result<T, Fault> {
        let mut session =
            Session { transit: self, client: self.client().map_err(Fault::Refused)?, token: None };
        let (method, credentials) = match &self.role_id {
            Some(role) => ("approle", json!({ "role_id": role, "secret_id": self.secret_id })),
            None => ("cert", json!({})),
        };
        let mount = self.auth_mount.as_deref().unwrap_or(method).trim_matches('/');
        let login = session
            .send(Method::POST, "login", self.url(&format!("auth/{mount}/login")), credentials)
            .await?;
        session.token = Some(login.text("/auth/client_token")?);
        let outcome = work(&session).await;
        // The server would otherwise keep each token for a month.
        _ = session.send(Method::POST, "logout", self.url("auth/token/revoke-self"), json!({})).await;
        outcome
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
        let url = Url::parse(&self.address).map_err(|error| format!("the address is invalid: {error}"))?;
        let builder = match &self.allowed_networks {
            Some(allowed) => rempart_outbound::client_for(&url, allowed, FORBIDDEN_ADDRESS)?,
            None => Client::builder().no_proxy(),
        };
        let builder = builder.https_only(url.scheme() == "https").timeout(TIMEOUT);
        builder.tls_backend_preconfigured(tls).build().map_err(|error| error.to_string())
    }
}

fn certificates(setting: &str, pem: &str) -> Result<Vec<CertificateDer<'static>>, String> {
    let all = Vec::from_iter(CertificateDer::pem_slice_iter(pem.as_bytes()).flatten());
    if all.is_empty() { Err(format!("{setting} has no certificate in PEM")) } else { Ok(all) }
}

/// A connection to a transit server, with a token once it has logged in.
struct Session<'a> {
    transit: &'a Transit,
    client: Client,
    token: Option<String>,
}

/// The server's answer to one step.
struct Answer {
    step: String,
    status: StatusCode,
    body: Value,
}

impl Session<'_> {
    async fn send(&self, method: Method, step: &str, url: String, body: Value) -> Result<Answer, Fault> {
        let unavailable = |error: reqwest::Error| {
            let causes = std::iter::successors(Some(&error as &dyn Error), |error| (*error).source());
            Fault::Unavailable(causes.last().map(ToString::to_string).unwrap_or_default())
        };
        let mut request = self.client.request(method, url);
        for (name, value) in [("x-vault-namespace", &self.transit.namespace), ("x-vault-token", &self.token)]
        {
            if let Some(value) = value {
                request = request.header(name, value);
            }
        }
        let request = if body.is_null() { request } else { request.json(&body) };
        let (mut response, mut bytes) = (request.send().await.map_err(unavailable)?, Vec::new());
        while let Some(chunk) = response.chunk().await.map_err(unavailable)? {
            bytes.extend(chunk);
            if bytes.len() > MAX_ANSWER_BYTES {
                return Err(Fault::Unavailable(format!("{step}: the answer is too long")));
            }
        }
        Ok(Answer {
            step: step.to_owned(),
            status: response.status(),
            body: serde_json::from_slice(&bytes).unwrap_or_default(),
        })
    }

    /// Returns whether the server has the key. It answers a wrong mount with status 404 too, but then names an error.
    async fn has_key(&self) -> Result<bool, Fault> {
        let answer = self.send(Method::GET, "read", self.transit.key_url("keys"), Value::Null).await?;
        if answer.status == StatusCode::NOT_FOUND && answer.body["errors"] == json!([]) {
            return Ok(false);
        }
        answer.text("/data/name").map(|_| true)
    }
}

impl Answer {
    fn text(&self, field: &str) -> Result<String, Fault> {
        let text =
            self.body.pointer(field).and_then(Value::as_str).filter(|text| text.len() <= MAX_TEXT_BYTES);
        text.map(str::to_owned).ok_or_else(|| self.fault())
    }

    fn check(&self) -> Result<(), Fault> {
        if self.status.is_success() { Ok(()) } else { Err(self.fault()) }
    }

    fn fault(&self) -> Fault {
        let Answer { step, status, body } = self;
        let Some(error) = body["errors"][0].as_str() else {
            // This may be the page of a proxy during maintenance, which must not count as a refusal.
            return Fault::Unavailable(format!(
                "{step}: status {status} without an answer of the transit API"
            ));
        };
        let why = format!("{step}: {}", Vec::from_iter(error.split_whitespace()).join(" "));
        let is_passing = status.is_server_error() || *status == StatusCode::TOO_MANY_REQUESTS;
        if is_passing { Fault::Unavailable(why) } else { Fault::Refused(why) }
    }
}
