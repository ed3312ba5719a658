//! HTTP client for an issuer: fetches its discovery document (OpenID Connect Discovery 1.0) and JWKS (RFC 7517), and exchanges
//! authorization codes for ID tokens.
//!
//! Invariants: requests go only to the issuer's own origin, `jwks-url` and `token-url`; redirects and proxies are disabled, so an
//! issuer cannot direct this controller elsewhere; time and size are bounded; the discovery document must name the expected issuer.

use std::fs;
use std::time::Duration;

use reqwest::redirect::Policy;
use reqwest::{Certificate, Client, Url};
use serde::Deserialize;

use super::settings::{IssuerSettings, is_loopback};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);
/// Timeout for a complete response.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(5);
/// Largest document, in bytes.
const MAX_BYTES: usize = 256 * 1024;

/// The client for one issuer.
pub(super) struct IssuerClient {
    http: Client,
    issuer: IssuerSettings,
}

#[derive(Deserialize)]
struct DiscoveryDocument {
    issuer: String,
    jwks_uri: String,
    authorization_endpoint: Option<String>,
    token_endpoint: Option<String>,
    token_endpoint_auth_methods_supported: Option<Vec<String>>,
}

/// An issuer's sign-in endpoints.
#[derive(Clone)]
pub(super) struct SignInEndpoints {
    /// The authorization endpoint, to which users are redirected.
    pub(super) authorization: Url,
    token: Url,
    /// Whether the client secret goes in the form instead of a header.
    secret_in_form: bool,
}

#[derive(Deserialize)]
struct TokenResponse {
    id_token: String,
}

#[derive(Deserialize)]
struct TokenErrorResponse {
    error: String,
    error_description: Option<String>,
}

/// Reads the certificate authorities in the file that a setting names.
pub(crate) fn read_ca_file(setting: &str, path: &std::path::Path) -> Result<Vec<Certificate>, String> {
    let refuse = |why: &dyn std::fmt::Display| format!("{setting} {}: {why}", path.display());
    let pem = fs::read(path).map_err(|error| refuse(&error))?;
    let roots = Certificate::from_pem_bundle(&pem).map_err(|error| refuse(&error))?;
    let roots = Some(roots).filter(|roots| !roots.is_empty());
    roots.ok_or_else(|| refuse(&"the file contains no certificate in PEM format"))
}

impl IssuerClient {
    pub(super) fn new(issuer: IssuerSettings) -> Result<IssuerClient, String> {
        let mut http = Client::builder()
            .no_proxy()
            .redirect(Policy::none())
            .connect_timeout(CONNECT_TIMEOUT)
            .timeout(RESPONSE_TIMEOUT)
            // Requests are minutes apart, and the server could close an idle connection just as it is reused.
            .pool_max_idle_per_host(0)
            .https_only(!is_loopback(&issuer.url.url))
            .user_agent(concat!("rempart-controller/", env!("CARGO_PKG_VERSION")));
        if let Some(path) = &issuer.ca_file {
            http = http.tls_certs_only(read_ca_file("ca-file", path)?);
        }
        let http = http.build().map_err(|error| error_chain(&error))?;
        Ok(IssuerClient { http, issuer })
    }

    /// Fetches the current JWKS, and the sign-in endpoints if sign-in is enabled for this issuer.
    pub(super) async fn fetch_jwks(&self) -> Result<(Vec<u8>, Option<SignInEndpoints>), String> {
        let signs_in = self.issuer.web_client_id.is_some();
        if let (Some(keys), false) = (&self.issuer.jwks_url, signs_in) {
            return Ok((self.get(keys.url.clone()).await?, None));
        }
        let document = self.discover().await?;
        let keys = match &self.issuer.jwks_url {
            Some(address) => address.url.clone(),
            None => self.same_origin_url("jwks_uri", &document.jwks_uri, "jwks-url")?,
        };
        let endpoints = if signs_in { Some(self.endpoints(&document)?) } else { None };
        Ok((self.get(keys).await?, endpoints))
    }

    /// Parses a URL from the discovery document, which must have the issuer's origin.
    fn same_origin_url(&self, name: &str, text: &str, setting: &str) -> Result<Url, String> {
        let issuer = &self.issuer.url;
        let url = Url::parse(text)
            .map_err(|error| format!("{}: {name} {:?}: {error}", issuer.text, truncate(text)))?;
        if url.origin() != issuer.url.origin() {
            return Err(format!(
                "the discovery document of {} sets {name} to {:?}, which is not on the issuer's host; if that is correct, \
                 confirm it with {setting}",
                issuer.text,
                truncate(text)
            ));
        }
        Ok(url)
    }

    fn endpoints(&self, document: &DiscoveryDocument) -> Result<SignInEndpoints, String> {
        let missing =
            |name: &str| format!("the discovery document of {} has no {name}", self.issuer.url.text);
        let page =
            document.authorization_endpoint.as_deref().ok_or_else(|| missing("authorization_endpoint"))?;
        let authorization = Url::parse(page).ok().filter(|url| url.scheme() == "https" || is_loopback(url));
        let token = match &self.issuer.token_url {
            Some(address) => address.url.clone(),
            None => {
                let text = document.token_endpoint.as_deref().ok_or_else(|| missing("token_endpoint"))?;
                self.same_origin_url("token_endpoint", text, "token-url")?
            }
        };
        // The default is the header (OpenID Connect Discovery 1.0, section 3).
        let methods = document.token_endpoint_auth_methods_supported.as_deref();
        let secret_in_form = methods.is_some_and(|known| {
            !known.iter().any(|method| method == "client_secret_basic")
                && known.iter().any(|method| method == "client_secret_post")
        });
        let authorization = authorization
            .ok_or_else(|| format!("authorization_endpoint {:?} is not an https:// URL", truncate(page)))?;
        Ok(SignInEndpoints { authorization, token, secret_in_form })
    }

    /// Exchanges an authorization code for an ID token.
    pub(super) async fn exchange(
        &self,
        at: &SignInEndpoints,
        form: &[(&str, &str)],
    ) -> Result<String, String> {
        let to_error = |why: String| format!("{}: {why}", at.token);
        let client = self.issuer.web_client_id.as_deref().unwrap_or_default();
        let secret = self.issuer.web_secret()?;
        let mut form = form.to_vec();
        let mut request = self.http.post(at.token.clone()).header("accept", "application/json");
        match &secret {
            Some(secret) if !at.secret_in_form => {
                request =
                    request.basic_auth(form_encode(&[("", client)])?, Some(form_encode(&[("", secret)])?));
            }
            Some(secret) => form.extend([("client_id", client), ("client_secret", secret.as_str())]),
            None => form.push(("client_id", client)),
        }
        let request =
            request.header("content-type", "application/x-www-form-urlencoded").body(form_encode(&form)?);
        let answer = request.send().await.map_err(|error| to_error(error_chain(&error)))?;
        let status = answer.status();
        let bytes = read_body(answer).await.map_err(to_error)?;
        if status == reqwest::StatusCode::OK {
            let exchanged = serde_json::from_slice::<TokenResponse>(&bytes);
            return exchanged
                .map(|exchanged| exchanged.id_token)
                .map_err(|_| to_error("the response contains no ID token".to_owned()));
        }
        Err(to_error(match serde_json::from_slice::<TokenErrorResponse>(&bytes) {
            Ok(TokenErrorResponse { error, error_description }) => {
                let hint =
                    if error == "invalid_client" { "; check web-client-id and web-secret-file" } else { "" };
                format!(
                    "the server responded with {}: {}{hint}",
                    truncate(&error),
                    truncate(&error_description.unwrap_or_default())
                )
            }
            Err(_) => format!("the server responded with {status}"),
        }))
    }

    /// Fetches the discovery document.
    async fn discover(&self) -> Result<DiscoveryDocument, String> {
        let identity = &self.issuer.url.text;
        let location = format!("{}/.well-known/openid-configuration", identity.trim_end_matches('/'));
        let location = Url::parse(&location).map_err(|error| format!("{location}: {error}"))?;
        let document = self.get(location.clone()).await?;
        let document: DiscoveryDocument =
            serde_json::from_slice(&document).map_err(|error| format!("{location}: {error}"))?;
        if document.issuer != *identity {
            return Err(format!(
                "{location} describes the issuer {:?}, but url is {identity:?}; they must match exactly",
                truncate(&document.issuer)
            ));
        }
        Ok(document)
    }

    async fn get(&self, url: Url) -> Result<Vec<u8>, String> {
        let to_error = |why: String| format!("{url}: {why}");
        let request = self.http.get(url.clone()).header("accept", "application/json");
        let answer = request.send().await.map_err(|error| to_error(error_chain(&error)))?;
        if answer.status() != reqwest::StatusCode::OK {
            return Err(to_error(format!(
                "the server responded with {} (redirects are not followed)",
                answer.status()
            )));
        }
        read_body(answer).await.map_err(to_error)
    }
}

/// Reads a whole response body, within the size limit.
async fn read_body(mut answer: reqwest::Response) -> Result<Vec<u8>, String> {
    let mut bytes = Vec::new();
    while let Some(chunk) = answer.chunk().await.map_err(|error| error_chain(&error))? {
        if bytes.len() + chunk.len() > MAX_BYTES {
            return Err(format!("the response is larger than {MAX_BYTES} bytes"));
        }
        bytes.extend_from_slice(&chunk);
    }
    Ok(bytes)
}

/// Form-encodes pairs; a pair with an empty name yields just its value.
fn form_encode(pairs: &[(&str, &str)]) -> Result<String, String> {
    let url = Url::parse_with_params("http://form", pairs).map_err(|error| error.to_string())?;
    Ok(url.query().unwrap_or_default().trim_start_matches('=').to_owned())
}

/// Truncates text from an issuer for logging.
fn truncate(text: &str) -> String {
    text.chars().take(200).collect()
}

/// Formats an error with its causes; the outermost only reports that sending failed.
fn error_chain(error: &dyn std::error::Error) -> String {
    let mut message = error.to_string();
    let mut cause = error.source();
    while let Some(error) = cause {
        message = format!("{message}: {error}");
        cause = error.source();
    }
    message
}
