//! The sources of the CLI's credential: a token, or the key of a service account. Errors never quote either.

use std::path::{Path, PathBuf};

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use rempart_api::client::{Client, TokenSigner};
use uuid::Uuid;

use crate::plumbing::config::{Context, Secret, read_private};
use crate::plumbing::failure::{Failure, Result};

/// The source of the token.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum TokenSource {
    Environment(Secret),
    Context(Secret),
    File(PathBuf),
    ServiceAccount { account: String, key_id: String, key: PrivateKey },
    Missing,
}

/// The private key of a service account.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum PrivateKey {
    Text(Secret),
    File(PathBuf),
}

impl TokenSource {
    /// Returns the service account that the environment names, with the same variables as for Terraform.
    pub(crate) fn account_in_environment(env: impl Fn(&str) -> Option<String>) -> Result<TokenSource> {
        let Some(account) = env("REMPART_SERVICE_ACCOUNT") else { return Ok(TokenSource::Missing) };
        let text = env("REMPART_PRIVATE_KEY").map(|text| PrivateKey::Text(Secret(text)));
        let key = text.xor(env("REMPART_PRIVATE_KEY_FILE").map(|path| PrivateKey::File(path.into())));
        let (key_id, key) = env("REMPART_PRIVATE_KEY_ID").zip(key).ok_or_else(|| {
            Failure::usage("REMPART_SERVICE_ACCOUNT needs exactly one key").next(
                "Set REMPART_PRIVATE_KEY_ID, and either REMPART_PRIVATE_KEY or REMPART_PRIVATE_KEY_FILE",
            )
        })?;
        Ok(TokenSource::ServiceAccount { account, key_id, key })
    }

    pub(crate) fn of_context(context: &Context) -> TokenSource {
        match context.clone() {
            Context { token: Some(token), .. } => TokenSource::Context(token),
            Context { token_file: Some(path), .. } => TokenSource::File(path),
            Context {
                service_account: Some(account),
                private_key_id: Some(key_id),
                private_key_file: Some(path),
                ..
            } => TokenSource::ServiceAccount { account, key_id, key: PrivateKey::File(path) },
            _ => TokenSource::Missing,
        }
    }

    /// Returns a client that sends this credential.
    pub(crate) fn authenticate(&self, client: Client) -> Result<Client> {
        let token = match self {
            TokenSource::Environment(token) | TokenSource::Context(token) => token.0.clone(),
            TokenSource::File(path) => read_private(path, "it contains a token")?.ok_or_else(|| {
                Failure::usage(format!("the context's token file {} does not exist", path.display()))
            })?,
            TokenSource::ServiceAccount { account, key_id, key } => {
                let signer = signer(account, key_id, key)?;
                return Ok(client.with_tokens(move || signer.token()));
            }
            TokenSource::Missing => {
                return Err(Failure::usage("no token is configured").next(
                    "Sign in: rempart login; or add one to the context: rempart context add NAME --replace --token-file FILE; or set \
                     REMPART_TOKEN",
                ));
            }
        };
        let token = check_token(&token)?.to_owned();
        Ok(client.with_tokens(move || token.clone()))
    }

    /// Returns the session of a context's token, if `rempart login` has obtained it.
    pub(crate) fn login_session(&self) -> Option<Uuid> {
        let TokenSource::Context(token) = self else { return None };
        let claims =
            rempart_api::json::read(&URL_SAFE_NO_PAD.decode(token.0.split('.').nth(1)?).ok()?).ok()?;
        // Identity providers use the same claim for their own sessions.
        claims["sid"].as_str().filter(|_| claims["iss"] == "rempart")?.parse().ok()
    }

    /// Returns the next step after the server has refused this credential.
    pub(crate) fn renewal_advice(&self, context: &str) -> String {
        match self {
            _ if self.login_session().is_some() => "Run: rempart login".to_owned(),
            TokenSource::Environment(_) => {
                "The token comes from REMPART_TOKEN: set it to a new one".to_owned()
            }
            TokenSource::File(path) => {
                format!("The token comes from {}: replace it with a new one", path.display())
            }
            TokenSource::ServiceAccount { account, key_id, .. } => {
                format!(
                    "Check that service account {account} has this key under the ID {key_id:?}, and that this computer's clock is right"
                )
            }
            TokenSource::Context(_) | TokenSource::Missing => {
                format!("Update the context's token: rempart context add {context} --replace --token-file -")
            }
        }
    }
}

/// Reads and validates the key of a service account.
pub(crate) fn signer(account: &str, key_id: &str, key: &PrivateKey) -> Result<TokenSigner> {
    let missing = |path: &Path| Failure::usage(format!("file {} not found", path.display()));
    let pem = match key {
        PrivateKey::Text(text) => text.0.clone(),
        PrivateKey::File(path) => {
            read_private(path, "it contains a private key")?.ok_or_else(|| missing(path))?
        }
    };
    TokenSigner::new(account, key_id, &pem).map_err(|why| {
        Failure::usage(format!("cannot sign in as service account {account:?}")).next(why.to_string())
    })
}

/// Validates a token for use in a header, and returns it trimmed. Errors never include the token.
pub(crate) fn check_token(text: &str) -> Result<&str> {
    let token = text.trim();
    if token.is_empty() {
        return Err(Failure::usage("the token is empty"));
    }
    if token.contains("PRIVATE KEY-----") {
        return Err(Failure::usage("this is a private key, not a token")
            .next("For a service account, pass --service-account TENANT/NAME --private-key-id ID --private-key-file FILE"));
    }
    if token.len() > 16_384 || !token.bytes().all(|byte| byte.is_ascii_graphic()) {
        return Err(Failure::usage("invalid token: it is too long or contains invalid characters"));
    }
    Ok(token)
}
