//! External token issuers, configured in a separate file because each has several settings.
//!
//! Invariants: the file is validated as a whole, and errors name the file, the issuer and the setting. Secrets are in separate files
//! that this one references.

use std::fs;
use std::path::PathBuf;
use std::time::Duration;

use jsonwebtoken::Algorithm;
use reqwest::Url;
use serde::Deserialize;

use super::account::PREFIX;

/// The configured issuers.
#[derive(Debug, Clone, Default)]
pub struct Issuers(Vec<IssuerSettings>);

/// One `[[issuer]]`.
#[derive(Debug, Clone, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct IssuerSettings {
    /// Identity of the issuer, exactly as `iss` has it, and where its discovery document is found.
    pub url: IssuerUrl,
    /// The value that `aud` must equal or contain.
    pub audience: String,
    /// The client that tokens have to be issued to (`azp`, `client_id` or `appid`); any when absent.
    pub client_id: Option<String>,
    /// Algorithms it may sign with.
    pub algorithms: Vec<Algorithm>,
    /// Prefix of its subjects, followed by a colon.
    pub prefix: String,
    /// Claim that is the subject.
    #[serde(default = "sub")]
    pub subject_claim: String,
    /// Values of the claim `acr` that mean a sign-in with a second factor. The web console asks for them.
    #[serde(default)]
    pub second_factor_acr: Vec<String>,
    /// JWKS URL; overrides the discovery document.
    pub jwks_url: Option<IssuerUrl>,
    /// Display name on the sign-in page; defaults to the prefix.
    pub title: Option<String>,
    /// Client id for web console sign-in; sign-in is disabled when absent.
    pub web_client_id: Option<String>,
    /// File with that client's secret; it has none when absent.
    pub web_secret_file: Option<PathBuf>,
    /// Token endpoint; overrides the discovery document.
    pub token_url: Option<IssuerUrl>,
    /// PEM file with the only CA trusted for the issuer's server; defaults to the system's CAs.
    pub ca_file: Option<PathBuf>,
    /// Key refresh interval, in seconds.
    #[serde(default = "ten_minutes")]
    pub refresh_seconds: u64,
    /// Maximum time that keys are used after the last successful fetch, in seconds.
    #[serde(default = "a_day")]
    pub keys_max_age_seconds: u64,
}

/// An issuer URL: https, or http to a loopback address.
#[derive(Debug, Clone, Deserialize)]
#[serde(try_from = "String")]
pub struct IssuerUrl {
    /// The URL as written in the file.
    pub text: String,
    /// The parsed URL.
    pub url: Url,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct IssuersFile {
    #[serde(default)]
    issuer: Vec<toml::Spanned<toml::Value>>,
}

fn sub() -> String {
    "sub".to_owned()
}

fn ten_minutes() -> u64 {
    600
}

fn a_day() -> u64 {
    86_400
}

/// Asymmetric algorithms only: with a shared secret, the published key would be the secret.
const ALGORITHMS: [Algorithm; 9] = [
    Algorithm::RS256,
    Algorithm::RS384,
    Algorithm::RS512,
    Algorithm::PS256,
    Algorithm::PS384,
    Algorithm::PS512,
    Algorithm::ES256,
    Algorithm::ES384,
    Algorithm::EdDSA,
];

impl Issuers {
    /// Reads the file at `path`.
    ///
    /// # Errors
    /// A message with the problem and its location.
    pub fn read(path: &str) -> Result<Issuers, String> {
        let text = fs::read_to_string(path).map_err(|error| format!("reading {path}: {error}"))?;
        Issuers::parse(&text).map_err(|why| format!("{path}: {why}"))
    }

    fn parse(text: &str) -> Result<Issuers, String> {
        let line = |at: usize| 1 + text.bytes().take(at).filter(|byte| *byte == b'\n').count();
        let file: IssuersFile = toml::from_str(text).map_err(|error| {
            format!("line {}: {}", error.span().map_or(1, |span| line(span.start)), error.message())
        })?;
        let mut issuers: Vec<IssuerSettings> = Vec::new();
        for entry in file.issuer {
            let at = line(entry.span().start);
            let invalid = |why: String| format!("issuer at line {at}: {why}");
            let issuer = IssuerSettings::deserialize(entry.into_inner());
            let issuer = issuer.map_err(|error| invalid(error.message().to_owned()))?;
            issuer.check().map_err(invalid)?;
            for other in &issuers {
                if other.url.text == issuer.url.text {
                    return Err(invalid(format!("{} is listed twice", issuer.url.text)));
                }
                if other.prefix == issuer.prefix {
                    return Err(invalid(format!(
                        "prefix {:?} is already used by {}",
                        issuer.prefix, other.url.text
                    )));
                }
            }
            issuers.push(issuer);
        }
        Ok(Issuers(issuers))
    }
}

impl IntoIterator for Issuers {
    type Item = IssuerSettings;
    type IntoIter = std::vec::IntoIter<IssuerSettings>;

    fn into_iter(self) -> Self::IntoIter {
        self.0.into_iter()
    }
}

impl IssuerSettings {
    fn check(&self) -> Result<(), String> {
        if self.audience.is_empty() {
            return Err("audience must not be empty: it is needed to reject tokens meant for other services"
                .to_owned());
        }
        if self.audience == "account" && self.client_id.is_none() {
            let why = "every client of a Keycloak realm gets tokens with the audience \"account\": set client-id to the client \
                to accept, or give the client its own audience";
            return Err(why.to_owned());
        }
        if self.algorithms.is_empty() || !self.algorithms.iter().all(|one| ALGORITHMS.contains(one)) {
            return Err(format!("algorithms must be a non-empty subset of {ALGORITHMS:?}"));
        }
        let bytes = self.prefix.as_bytes();
        let legal =
            |byte: &u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || matches!(byte, b'-' | b'.');
        if !(1..=32).contains(&bytes.len()) || !bytes.iter().all(legal) {
            return Err("prefix must be 1 to 32 lower-case letters, digits, '-' and '.'".to_owned());
        }
        if self.prefix == PREFIX {
            return Err(format!("prefix {PREFIX:?} is reserved for service accounts"));
        }
        if self.web_client_id.as_ref().is_some_and(|client| client.trim().is_empty()) {
            return Err("web-client-id must be the client ID assigned by the issuer".to_owned());
        }
        if self.web_client_id.is_none() && self.web_secret_file.is_some() {
            return Err("web-secret-file requires web-client-id".to_owned());
        }
        self.web_secret()?;
        if !(1..=64).contains(&self.subject_claim.len()) {
            return Err("subject-claim must be the name of a claim".to_owned());
        }
        if self.second_factor_acr.iter().any(|level| level.is_empty() || level.contains(char::is_whitespace))
        {
            return Err(
                "second-factor-acr must be a list of values of the claim acr, each without spaces".to_owned()
            );
        }
        if !(1..=86_400).contains(&self.refresh_seconds) {
            return Err("refresh-seconds must be between 1 and 86400".to_owned());
        }
        if !(self.refresh_seconds..=604_800).contains(&self.keys_max_age_seconds) {
            return Err("keys-max-age-seconds must be between refresh-seconds and 604800".to_owned());
        }
        Ok(())
    }

    /// Reads the client secret, if configured. It is read each time, so that it can be rotated.
    pub(super) fn web_secret(&self) -> Result<Option<String>, String> {
        let Some(path) = &self.web_secret_file else { return Ok(None) };
        let invalid = |why: String| format!("web-secret-file {}: {why}", path.display());
        let text = fs::read_to_string(path).map_err(|error| invalid(error.to_string()))?;
        match text.trim() {
            "" => Err(invalid("the file is empty".to_owned())),
            secret => Ok(Some(secret.to_owned())),
        }
    }

    pub(super) fn refresh(&self) -> Duration {
        Duration::from_secs(self.refresh_seconds)
    }

    pub(super) fn keys_max_age(&self) -> Duration {
        Duration::from_secs(self.keys_max_age_seconds)
    }
}

impl TryFrom<String> for IssuerUrl {
    type Error = String;

    /// Requires https or loopback: anyone on the path could replace keys fetched over plain HTTP.
    fn try_from(text: String) -> Result<IssuerUrl, String> {
        let legal = |url: &Url| {
            let no_credentials = url.username().is_empty() && url.password().is_none();
            let no_suffix = url.query().is_none() && url.fragment().is_none();
            no_credentials && no_suffix && (url.scheme() == "https" || is_loopback(url))
        };
        match Url::parse(&text) {
            Ok(url) if legal(&url) => Ok(IssuerUrl { text, url }),
            _ => Err(
                "the URL must be https://HOST[:PORT][/PATH]; http:// is allowed only for loopback addresses"
                    .to_owned(),
            ),
        }
    }
}

/// Returns whether the URL is plain HTTP to a loopback address.
pub(super) fn is_loopback(url: &Url) -> bool {
    let host = url.host_str().unwrap_or_default().trim_matches(['[', ']']);
    url.scheme() == "http" && host.parse::<std::net::IpAddr>().is_ok_and(|address| address.is_loopback())
}

#[cfg(test)]
mod tests {
    use super::*;

    const VALID: &str = "[[issuer]]\nurl = \"https://id.example.org/realms/main\"\naudience = \"rempart\"\n\
                        algorithms = [\"RS256\", \"ES256\"]\nprefix = \"corp\"\n";

    #[test]
    fn issuer_requires_four_settings_and_defaults_the_rest() {
        let issuers = Issuers::parse(VALID).unwrap();
        let issuer = issuers.into_iter().next().unwrap();
        assert_eq!(issuer.url.text, "https://id.example.org/realms/main");
        assert_eq!((issuer.refresh_seconds, issuer.keys_max_age_seconds), (600, 86_400));
        assert_eq!((issuer.subject_claim.as_str(), issuer.algorithms.len()), ("sub", 2));
        assert_eq!(Issuers::parse("").unwrap().into_iter().count(), 0);
        let local = VALID.replace("https://id.example.org", "http://127.0.0.1:5556");
        assert!(Issuers::parse(&local).is_ok());
    }

    #[test]
    fn invalid_settings_are_reported_with_their_location() {
        for (from, to, expected) in [
            ("https://", "http://", "line 1: the URL must be https://"),
            ("https://", "http://127.0.0.1.example.org/", "must be https://"),
            ("https://", "http://user:secret@127.0.0.1/", "must be https://"),
            ("https://", "ftp://", "must be https://"),
            ("https://id", "id", "line 1"),
            ("/main\"", "/main?x=1\"", "must be https://"),
            ("\"rempart\"", "\"\"", "audience"),
            ("\"rempart\"", "\"account\"", "client-id"),
            ("\"ES256\"", "\"HS256\"", "algorithms must be a non-empty subset of [RS256"),
            ("\"ES256\"", "\"none\"", "none"),
            ("[\"RS256\", \"ES256\"]", "[]", "algorithms"),
            ("\"corp\"", "\"corp:x\"", "prefix"),
            ("\"corp\"", "\"\"", "prefix"),
            ("\"corp\"", "\"sa\"", "service accounts"),
            ("prefix", "prefx", "prefx"),
            ("prefix = \"corp\"", "", "prefix"),
            ("prefix", "refresh-seconds = 0\nprefix", "refresh-seconds"),
            ("prefix", "keys-max-age-seconds = 5\nprefix", "keys-max-age-seconds"),
            ("prefix", "web-client-id = \" \"\nprefix", "web-client-id"),
            ("prefix", "web-secret-file = \"/x\"\nprefix", "web-client-id"),
            ("prefix", "web-client-id = \"x\"\nweb-secret-file = \"/no/secret\"\nprefix", "/no/secret"),
            ("[[issuer]]", "[issuer", "line 1"),
        ] {
            let text = VALID.replacen(from, to, 1);
            let why = Issuers::parse(&text).expect_err(&text);
            assert!(why.contains(expected), "{expected:?} is not in {why:?}");
        }
        let duplicated = format!("{VALID}\n{}", VALID.replace("corp", "other"));
        assert!(Issuers::parse(&duplicated).unwrap_err().contains("twice"));
        let prefix = format!("{VALID}\n{}", VALID.replace("main", "other"));
        assert!(Issuers::parse(&prefix).unwrap_err().contains("prefix"));
        assert!(Issuers::read("/nowhere/issuers.toml").unwrap_err().contains("/nowhere/issuers.toml"));
    }
}
