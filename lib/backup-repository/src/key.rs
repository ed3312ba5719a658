//! X25519 keys in age's format: Bech32 (BIP 173) of 32 bytes, `age1...` for public and `AGE-SECRET-KEY-1...` for private keys.
//! Backups of the control plane use the same format.

use std::fmt;
use std::io;
use std::str::FromStr;

use aws_lc_rs::agreement::{PrivateKey, X25519};
use bech32::primitives::decode::{CheckedHrpstring, CheckedHrpstringError};
use bech32::{Bech32, Hrp};

/// Size of a public or private key.
pub const KEY_BYTES: usize = 32;
const PUBLIC: Hrp = Hrp::parse_unchecked("age");
const PRIVATE: Hrp = Hrp::parse_unchecked("age-secret-key-");

/// An error in parsing a key.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct InvalidKey(String);

/// A public key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Recipient(pub [u8; KEY_BYTES]);

impl FromStr for Recipient {
    type Err = InvalidKey;

    fn from_str(text: &str) -> Result<Self, InvalidKey> {
        let bad = |why: &str| InvalidKey(format!("{text:?} is not an age public key (age1...): {why}"));
        if text.to_lowercase().starts_with(PRIVATE.as_str()) {
            // Do not quote the input, which is a secret.
            return Err(InvalidKey(
                "this is a private key; specify the matching public key (age1...)".to_owned(),
            ));
        }
        decode(PUBLIC, text).map(Recipient).map_err(bad)
    }
}

impl fmt::Display for Recipient {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&encode(PUBLIC, &self.0))
    }
}

/// A private key. Its `Debug` output is redacted.
pub struct Identity([u8; KEY_BYTES]);

impl fmt::Debug for Identity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Identity")
    }
}

impl Identity {
    /// Generates a key.
    ///
    /// # Errors
    /// When the system's random number generator fails.
    pub fn generate() -> io::Result<Identity> {
        let mut bytes = [0; KEY_BYTES];
        aws_lc_rs::rand::fill(&mut bytes)
            .map_err(|_| io::Error::other("the system's random number generator failed"))?;
        Ok(Identity(bytes))
    }

    /// Creates a key from `bytes`, which must be secret and random.
    #[must_use]
    pub fn from_bytes(bytes: [u8; KEY_BYTES]) -> Identity {
        Identity(bytes)
    }

    /// Returns the raw private key.
    #[must_use]
    pub fn bytes(&self) -> &[u8; KEY_BYTES] {
        &self.0
    }

    /// Returns the matching public key.
    ///
    /// # Errors
    /// When the crypto library rejects the key.
    pub fn recipient(&self) -> io::Result<Recipient> {
        Ok(Recipient(self.public()?))
    }

    /// Formats the key as a line of an identity file.
    #[must_use]
    pub fn to_text(&self) -> String {
        encode(PRIVATE, &self.0).to_uppercase()
    }

    /// Converts the key to the crypto library's type.
    ///
    /// # Errors
    /// When the crypto library rejects the key.
    pub fn private(&self) -> io::Result<PrivateKey> {
        PrivateKey::from_private_key(&X25519, &self.0).map_err(|_| io::Error::other("invalid private key"))
    }

    /// Returns the raw public key.
    ///
    /// # Errors
    /// When the crypto library rejects the key.
    pub fn public(&self) -> io::Result<[u8; KEY_BYTES]> {
        public(&self.private()?)
    }
}

fn public(private: &PrivateKey) -> io::Result<[u8; KEY_BYTES]> {
    let public = private.compute_public_key().ok().and_then(|key| key.as_ref().try_into().ok());
    public.ok_or_else(|| io::Error::other("a public key could not be computed"))
}

/// Generates an ephemeral key pair.
///
/// # Errors
/// When the system's random number generator fails.
pub fn generate() -> io::Result<(PrivateKey, [u8; KEY_BYTES])> {
    let private = PrivateKey::generate(&X25519)
        .map_err(|_| io::Error::other("the system's random number generator failed"))?;
    let public = public(&private)?;
    Ok((private, public))
}

/// Parses an identity file: one private key per line, with `#` starting a comment line.
///
/// # Errors
/// When a line is not a valid key, or the file has no key.
pub fn identities(text: &str) -> Result<Vec<Identity>, InvalidKey> {
    let lines = text.lines().map(str::trim).filter(|line| !line.is_empty() && !line.starts_with('#'));
    let keys = lines.map(|line| {
        // Do not quote the line, which may be a secret.
        decode(PRIVATE, line).map(Identity).map_err(|why| {
            InvalidKey(format!("a line is not an age private key (AGE-SECRET-KEY-1...): {why}"))
        })
    });
    let keys = keys.collect::<Result<Vec<_>, _>>()?;
    if keys.is_empty() { Err(InvalidKey("it contains no private key".to_owned())) } else { Ok(keys) }
}

fn encode(prefix: Hrp, key: &[u8; KEY_BYTES]) -> String {
    // Encoding fails only for data that is far longer than a key.
    bech32::encode::<Bech32>(prefix, key).unwrap_or_default()
}

fn decode(prefix: Hrp, text: &str) -> Result<[u8; KEY_BYTES], &'static str> {
    let checked = CheckedHrpstring::new::<Bech32>(text).map_err(|error| match error {
        CheckedHrpstringError::Checksum(_) => "its checksum is wrong; check that it was copied completely",
        _ => "it contains an invalid character, or mixes upper and lower case",
    })?;
    if checked.hrp() != prefix {
        return Err("it has the wrong prefix");
    }
    Vec::from_iter(checked.byte_iter()).try_into().map_err(|_| "it has the wrong length")
}
