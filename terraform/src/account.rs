//! The provider's arguments for a service account, which signs its own tokens.

use std::path::Path;

use rempart_api::client::TokenSigner;

use crate::diagnostics::{at, error};
use crate::protocol::Diagnostic;
use crate::session::read_private;

/// Provider arguments that select the service account and its key.
pub const ARGUMENTS: [&str; 4] = ["service_account", "private_key_id", "private_key", "private_key_file"];

/// Creates a signer from the provider's arguments.
///
/// # Errors
/// A diagnostic on the missing or invalid argument. It never quotes a key.
pub fn signer(argument_of: &impl Fn(&str) -> Option<String>) -> Result<TokenSigner, Diagnostic> {
    let missing = |name: &str, detail: &str| {
        at(name, error(format!("Service account authentication requires {name}"), detail))
    };
    let name = argument_of("service_account")
        .ok_or_else(|| missing("service_account", "Specify the account: sa:TENANT/NAME"))?;
    TokenSigner::tenant_of(&name).map_err(|why| {
        at("service_account", error(format!("Invalid service account {name:?}"), why.to_string()))
    })?;
    let key_id = argument_of("private_key_id")
        .ok_or_else(|| missing("private_key_id", "Specify the key ID: kid in the account's keys."))?;
    let (argument, pem) = match (argument_of("private_key"), argument_of("private_key_file")) {
        (Some(_), Some(_)) => {
            let detail = "Unset either private_key or private_key_file, including its environment variable.";
            return Err(at("private_key", error("The private key is specified twice", detail)));
        }
        (Some(text), None) => ("private_key", text),
        (None, Some(path)) => {
            let text = read_private(Path::new(&path));
            let unread = |why| at("private_key_file", error("Cannot read the private key", why));
            ("private_key_file", text.map_err(unread)?)
        }
        (None, None) => {
            let detail = "Set private_key_file to the key's path, or REMPART_PRIVATE_KEY to its content.";
            return Err(missing("private_key", detail));
        }
    };
    TokenSigner::new(&name, &key_id, &pem)
        .map_err(|why| at(argument, error("Invalid Ed25519 private key", why.to_string())))
}
