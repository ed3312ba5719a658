//! WebAuthn ceremonies; the only user of webauthn-rs.
//!
//! The state of a ceremony travels in a token that this cluster has signed, so any controller can finish it. The token does not prevent a
//! replay: the caller must spend its id, its invitation or its recovery code through the log.
//!
//! Deliberately absent: attestation, signature counters and backup flags. The last two change when a passkey is synchronised, or moves to
//! another password manager.

use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use rempart_api::user as api;
use rempart_model::{Message, message};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use uuid::Uuid;
use webauthn_rs::prelude::{
    DiscoverableAuthentication, DiscoverableKey, Passkey, PasskeyRegistration, PublicKeyCredential, Url,
    Webauthn, WebauthnBuilder, WebauthnError,
};

use super::{Authenticator, ExtendedToken, Proof, TokenAudience};

/// The time in which a ceremony must be finished.
pub const CEREMONY_LIFETIME: Duration = Duration::from_secs(300);
/// The limit on a stored credential. An RSA key with the longest credential ID has a third of it.
const MAX_CREDENTIAL_BYTES: usize = 8 << 10;
/// The position of the flags in authenticator data, and the flag "backup eligible".
const FLAGS_OFFSET: usize = 32;
const BACKUP_ELIGIBLE: u8 = 1 << 3;

/// A failed ceremony.
#[derive(Debug)]
pub enum PasskeyError {
    /// The token is invalid or has expired.
    Expired,
    /// The browser's response did not pass verification, for this reason.
    Rejected(String),
    /// The authenticator has checked only that someone is present.
    UserNotVerified,
}

impl PasskeyError {
    /// Returns the message for the user.
    pub fn message(&self) -> Message {
        match self {
            Self::Expired => message!("passkey.expired", "this attempt has expired; start again"),
            Self::Rejected(_) => message!(
                "passkey.rejected",
                "the passkey could not be verified; try again, or use another passkey"
            ),
            Self::UserNotVerified => message!(
                "passkey.unverified",
                "the passkey did not verify who you are; give the security key a PIN, or turn on the device's screen lock, and try again"
            ),
        }
    }
}

impl From<WebauthnError> for PasskeyError {
    fn from(error: WebauthnError) -> PasskeyError {
        if matches!(error, WebauthnError::UserNotVerified) {
            PasskeyError::UserNotVerified
        } else {
            rejected(error)
        }
    }
}

fn rejected(error: impl std::fmt::Display) -> PasskeyError {
    PasskeyError::Rejected(error.to_string())
}

fn parse<T: DeserializeOwned>(credential: &Value) -> Result<T, PasskeyError> {
    T::deserialize(credential).map_err(rejected)
}

/// A ceremony that has begun. `G` is what the caller has granted to a registration.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
enum Ceremony<G> {
    /// A sign-in, with the id that makes it single-use.
    SignIn(Uuid, DiscoverableAuthentication),
    /// A confirmation by the session with this proof.
    Confirm(Uuid, DiscoverableAuthentication, Proof),
    /// A registration.
    Register(G, PasskeyRegistration),
}

#[derive(Serialize, Deserialize)]
struct CeremonyClaims<G> {
    ceremony: Ceremony<G>,
}

/// A ceremony whose token is valid, with the browser's response.
pub enum Finished<G> {
    /// A sign-in whose signature has yet to be verified with the account's passkey.
    SignIn(Box<Assertion>),
    /// A confirmation by the session with this proof. Its signature has yet to be verified too.
    Confirmation(Box<Assertion>, Proof),
    /// A verified registration.
    Registered {
        /// The authorisation that was checked at the start of the ceremony.
        grant: G,
        /// The credential ID, in base64url.
        id: String,
        /// The credential to store.
        credential: String,
    },
}

/// A claim to own a passkey of an account.
pub struct Assertion {
    /// The id that the caller must spend.
    pub id: Uuid,
    /// Expiry of the ceremony, in Unix seconds.
    pub expires_unix_s: u64,
    /// The uid of the account. An authenticator may omit it in a confirmation.
    pub user: Option<Uuid>,
    /// The credential ID, in base64url.
    pub passkey_id: String,
    response: PublicKeyCredential,
    state: DiscoverableAuthentication,
}

/// This installation as passkeys know it: the host name of its public URL.
pub struct RelyingParty {
    webauthn: Webauthn,
    /// The only origin from which ceremonies are accepted.
    pub origin: String,
}

impl RelyingParty {
    /// Returns `None` unless browsers offer passkeys at this URL, which takes a host name, and HTTPS except for `localhost`.
    pub fn at(public_url: &str) -> Option<RelyingParty> {
        let origin = Url::parse(public_url).ok()?.origin().ascii_serialization();
        let url = Url::parse(&origin).ok()?;
        let host = url.domain().filter(|host| url.scheme() == "https" || *host == "localhost")?;
        let webauthn = WebauthnBuilder::new(host, &url).ok()?.rp_name("Rempart").build().ok()?;
        Some(RelyingParty { webauthn, origin })
    }

    /// Begins a sign-in with any passkey of this installation.
    pub fn begin_sign_in(&self, tokens: &Authenticator) -> Result<api::Ceremony, PasskeyError> {
        let (challenge, state) = self.webauthn.start_discoverable_authentication().map_err(rejected)?;
        issue(tokens, json!(challenge.public_key), Ceremony::<()>::SignIn(Uuid::now_v7(), state))
    }

    /// Begins a confirmation with one of the passkeys `allowed`, which only the session with this proof can use.
    pub fn begin_confirmation(
        &self,
        tokens: &Authenticator,
        allowed: &[String],
        session: Proof,
    ) -> Result<api::Ceremony, PasskeyError> {
        let (challenge, state) = self.webauthn.start_discoverable_authentication()?;
        let mut options = json!(challenge.public_key);
        options["allowCredentials"] =
            allowed.iter().map(|id| json!({ "type": "public-key", "id": id })).collect();
        issue(tokens, options, Ceremony::<()>::Confirm(Uuid::now_v7(), state, session))
    }

    /// Begins the registration of a passkey for an account, on an authenticator that has none of the passkeys `excluded`.
    pub fn begin_registration<G: Serialize>(
        &self,
        tokens: &Authenticator,
        (uid, name): (Uuid, &str),
        excluded: &[String],
        grant: G,
    ) -> Result<api::Ceremony, PasskeyError> {
        let excluded = excluded.iter().filter_map(|id| URL_SAFE_NO_PAD.decode(id).ok()).collect();
        let (challenge, state) =
            self.webauthn.start_passkey_registration(uid, name, name, Some(excluded)).map_err(rejected)?;
        let mut options = json!(challenge.public_key);
        // A sign-in asks for no name, so the authenticator has to remember the account.
        options["authenticatorSelection"]["residentKey"] = json!("required");
        options["authenticatorSelection"]["requireResidentKey"] = json!(true);
        issue(tokens, options, Ceremony::Register(grant, state))
    }

    /// Reads the browser's response to a ceremony.
    pub fn finish<G: DeserializeOwned>(
        &self,
        tokens: &Authenticator,
        request: &api::FinishCeremony,
    ) -> Result<Finished<G>, PasskeyError> {
        let token: ExtendedToken<CeremonyClaims<G>> = tokens
            .authority
            .verify_for(TokenAudience::Ceremony, &request.token)
            .map_err(|_| PasskeyError::Expired)?;
        let assertion = |id, state| -> Result<Box<Assertion>, PasskeyError> {
            let response: PublicKeyCredential = parse(&request.credential)?;
            let user = response.get_user_unique_id().and_then(|bytes| Uuid::from_slice(bytes).ok());
            let passkey_id = URL_SAFE_NO_PAD.encode(response.get_credential_id());
            Ok(Box::new(Assertion {
                id,
                expires_unix_s: token.expires_unix_s,
                user,
                passkey_id,
                response,
                state,
            }))
        };
        match token.extra.ceremony {
            Ceremony::SignIn(id, state) => Ok(Finished::SignIn(assertion(id, state)?)),
            Ceremony::Confirm(id, state, session) => {
                Ok(Finished::Confirmation(assertion(id, state)?, session))
            }
            Ceremony::Register(grant, state) => {
                let passkey =
                    self.webauthn.finish_passkey_registration(&parse(&request.credential)?, &state)?;
                let credential = serde_json::to_string(&passkey).map_err(rejected)?;
                if credential.len() > MAX_CREDENTIAL_BYTES {
                    return Err(rejected("the credential is too large"));
                }
                Ok(Finished::Registered { grant, id: URL_SAFE_NO_PAD.encode(passkey.cred_id()), credential })
            }
        }
    }

    /// Verifies the signature of a sign-in or a confirmation with the stored credential.
    pub fn verify(&self, assertion: &Assertion, credential: &str) -> Result<(), PasskeyError> {
        let signed = &assertion.response.response;
        // The library refuses a page that another site has embedded only during registration.
        let client = rempart_api::json::read(&signed.client_data_json)
            .map_err(|_| rejected("the client data is not JSON"))?;
        if client["crossOrigin"] == true || !client["topOrigin"].is_null() {
            return Err(rejected("the page is embedded in another site"));
        }
        // The library insists on comparing the counter and the backup flag with those of the registration, so they are made to agree.
        let mut stored: Value = serde_json::from_str(credential).map_err(rejected)?;
        let flags = signed.authenticator_data.get(FLAGS_OFFSET).copied().unwrap_or_default();
        stored["cred"]["counter"] = json!(0);
        stored["cred"]["backup_eligible"] = json!(flags & BACKUP_ELIGIBLE != 0);
        let key = DiscoverableKey::from(parse::<Passkey>(&stored)?);
        let verified = self.webauthn.finish_discoverable_authentication_v2(
            &assertion.response,
            assertion.state.clone(),
            &key,
        );
        Ok(verified.map(drop)?)
    }
}

fn issue<G: Serialize>(
    tokens: &Authenticator,
    options: Value,
    ceremony: Ceremony<G>,
) -> Result<api::Ceremony, PasskeyError> {
    let issued = tokens.authority.issue_for(
        TokenAudience::Ceremony,
        "browser",
        CEREMONY_LIFETIME,
        &CeremonyClaims { ceremony },
    );
    Ok(api::Ceremony { options, token: issued.map_err(rejected)?.0 })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn passkeys_need_a_host_name_with_https() {
        for (url, origin) in [
            ("https://Cloud.example:443/rempart", Some("https://cloud.example")),
            ("http://localhost:8080", Some("http://localhost:8080")),
            ("http://cloud.example", None),
            ("https://192.0.2.1", None),
        ] {
            assert_eq!(RelyingParty::at(url).map(|party| party.origin).as_deref(), origin, "{url}");
        }
    }

    /// The library defines the stored form, so an upgrade of it must keep reading this sample.
    #[test]
    fn a_stored_credential_stays_readable() {
        serde_json::from_str::<Passkey>(include_str!("passkey/stored.json")).unwrap();
    }
}
