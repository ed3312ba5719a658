//! SSH keys: the resource of provider `rempart.identity`, and the validation of public keys in `authorized_keys` format.
//!
//! Errors name the format found and the fix, and never quote the input. Private keys matter most, because they must never leave the
//! user's computer.

use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, STANDARD_NO_PAD};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

use crate::Status;

/// Maximum length of a public key in characters, including its comment.
const MAX_CHARACTERS: usize = 4096;

/// A named SSH public key of a tenant. A launch copies it into the instance, so deleting it does not affect existing instances.
#[field_rules]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct SshKeySpec {
    /// One public key in OpenSSH format, as in a `.pub` file; immutable, up to 4096 characters.
    #[schemars(length(min = 1, max = 4096), extend("x-immutable" = true))]
    pub public_key: String,
}

/// Status of an SSH key.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct SshKeyStatus {
    /// State and history.
    #[serde(flatten)]
    pub status: Status,
    /// Fingerprint as printed by `ssh-keygen -l`: `SHA256:...`.
    pub fingerprint: String,
}

/// The reason why text is not exactly one usable public key.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum InvalidPublicKey {
    /// Another format.
    #[error(transparent)]
    Format(#[from] NotPublicKey),
    /// More than 4096 characters.
    #[error("is too long; an SSH public key has at most 4096 characters")]
    TooLong,
    /// Several keys.
    #[error("contains several keys; create one SSH key for each")]
    Several,
    /// DSA, a certificate, an unknown type, or options before the type.
    #[error("must start with a supported key type: Ed25519, ECDSA or RSA, without options or a certificate")]
    Unsupported,
    /// An RSA key that OpenSSH refuses.
    #[error("is an RSA key of fewer than 1024 bits; create a new key: ssh-keygen -t ed25519")]
    TooWeak,
    /// Invalid base64, or data that does not match the key type.
    #[error("is damaged or incomplete; copy the whole line from the .pub file again")]
    Damaged,
}

impl SshKeySpec {
    /// Returns the key as a line for `authorized_keys`, without the byte order mark, line ending and comment lines of its file.
    pub fn line(&self) -> &str {
        public_keys(self.text()).next().unwrap_or_default()
    }

    fn text(&self) -> &str {
        self.public_key.trim_start_matches('\u{feff}')
    }

    /// Validates the key and returns its fingerprint.
    ///
    /// Controllers replay the log with this check, so a change to the accepted keys requires a new cluster version.
    ///
    /// # Errors
    /// The text is not exactly one well-formed public key of a supported type.
    pub fn fingerprint(&self) -> Result<String, InvalidPublicKey> {
        match check_public_keys(self.text()) {
            // A key that was wrapped onto several lines.
            Err(NotPublicKey::Other) if is_key(self.line()) => return Err(InvalidPublicKey::Damaged),
            checked => checked?,
        }
        if public_keys(self.text()).count() > 1 {
            return Err(InvalidPublicKey::Several);
        } else if self.public_key.chars().count() > MAX_CHARACTERS {
            return Err(InvalidPublicKey::TooLong);
        } else if self.line().chars().any(|character| character.is_control() && character != '\t') {
            return Err(InvalidPublicKey::Damaged);
        }
        let mut words = self.line().split_ascii_whitespace();
        let (key_type, encoded) = words.next().zip(words.next()).ok_or(InvalidPublicKey::Damaged)?;
        let blob = STANDARD.decode(encoded).unwrap_or_default();
        check_blob(key_type, &blob)?;
        Ok(format!("SHA256:{}", STANDARD_NO_PAD.encode(Sha256::digest(blob))))
    }
}

/// Checks the lines of an `authorized_keys` file, and that the data of each key is complete.
///
/// Unlike a stored key, a line may have options, and a type that only the guest may know, such as that of a certificate.
///
/// # Errors
/// The text has no key, or a key with which nobody could log in.
pub fn check_authorized_keys(text: &str) -> Result<(), InvalidPublicKey> {
    check_public_keys(text)?;
    public_keys(text).try_for_each(|line| {
        let words: Vec<&str> = line.split_whitespace().collect();
        // The data of every key begins with its type, which tells the key from an option or a comment.
        let key = words.windows(2).find_map(|pair| {
            let blob = STANDARD.decode(pair[1]).ok()?;
            blob.get(4..)?.starts_with(pair[0].as_bytes()).then_some((pair[0], blob))
        });
        let (key_type, blob) = key.ok_or(InvalidPublicKey::Damaged)?;
        match check_blob(key_type, &blob) {
            Err(InvalidPublicKey::Unsupported) => Ok(()),
            checked => checked,
        }
    })
}

/// Returns `text` without the lines that [`check_authorized_keys`] refuses; `None` if no key remains.
///
/// Earlier releases accepted damaged keys. They let nobody in, and must not prevent a restore or an import.
pub fn without_damaged_keys(text: &str) -> Option<String> {
    if check_authorized_keys(text).is_ok() {
        return Some(text.to_owned());
    }
    let usable: Vec<_> = public_keys(text).filter(|line| check_authorized_keys(line).is_ok()).collect();
    (!usable.is_empty()).then(|| usable.join("\n"))
}

/// Checks the structure of a key in the SSH wire format. Whether a point is on its curve is left to the guest.
fn check_blob(key_type: &str, blob: &[u8]) -> Result<(), InvalidPublicKey> {
    let all = wire_fields(blob).unwrap_or_default();
    let fields = all.strip_prefix(&[key_type.as_bytes()]).unwrap_or_default();
    // An uncompressed point: 4, then both coordinates.
    let is_point = |fields: &[&[u8]], curve: &[u8], bytes: usize| matches!(fields, [name, [4, coordinates @ ..]] if *name == curve && coordinates.len() == 2 * bytes);
    // The key of a hardware authenticator ends with an application name.
    let is_valid = match key_type {
        "ssh-ed25519" => matches!(fields, [key] if key.len() == 32),
        "sk-ssh-ed25519@openssh.com" => matches!(fields, [key, _] if key.len() == 32),
        "ecdsa-sha2-nistp256" => is_point(fields, b"nistp256", 32),
        "ecdsa-sha2-nistp384" => is_point(fields, b"nistp384", 48),
        "ecdsa-sha2-nistp521" => is_point(fields, b"nistp521", 66),
        "sk-ecdsa-sha2-nistp256@openssh.com" => fields.len() == 3 && is_point(&fields[..2], b"nistp256", 32),
        "ssh-rsa" => match fields {
            [exponent, modulus] if bit_length(exponent).is_some() => match bit_length(modulus) {
                Some(..1024) => return Err(InvalidPublicKey::TooWeak),
                bits => bits.is_some(),
            },
            _ => false,
        },
        _ => return Err(InvalidPublicKey::Unsupported),
    };
    if is_valid { Ok(()) } else { Err(InvalidPublicKey::Damaged) }
}

/// Splits a key into its length-prefixed fields; `None` if it is truncated.
fn wire_fields(mut rest: &[u8]) -> Option<Vec<&[u8]>> {
    let mut fields = Vec::new();
    while !rest.is_empty() {
        let (length, after) = rest.split_first_chunk()?;
        let (field, after) = after.split_at_checked(u32::from_be_bytes(*length).try_into().ok()?)?;
        fields.push(field);
        rest = after;
    }
    Some(fields)
}

/// Returns the size of a positive integer in its shortest encoding. OpenSSH would give any other encoding a different fingerprint.
fn bit_length(integer: &[u8]) -> Option<usize> {
    match integer {
        [0, first @ 0x80..=0xff, rest @ ..] | [first @ 1..=0x7f, rest @ ..] => {
            Some(8 * rest.len() + first.ilog2() as usize + 1)
        }
        _ => None,
    }
}

/// The format of input that is not an OpenSSH public key.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum NotPublicKey {
    /// A private key in OpenSSH or PEM format.
    #[error(
        "is a private key and must stay secret; use the public key from the .pub file (or: ssh-keygen -y -f FILE)"
    )]
    Private,
    /// A PuTTY private key (`.ppk`).
    #[error(
        "is a PuTTY private key and must stay secret; use the public key: puttygen FILE -L, or the text that PuTTYgen shows for \
         authorized_keys"
    )]
    PrivateOfPutty,
    /// RFC 4716, as written by PuTTYgen's "Save public key".
    #[error(
        "is a public key in RFC 4716 format (PuTTY, SSH2), not OpenSSH format; convert it: ssh-keygen -i -f FILE"
    )]
    Rfc4716,
    /// A public key in PEM.
    #[error("is a public key in PEM format, not OpenSSH format; convert it: ssh-keygen -i -m PKCS8 -f FILE")]
    Pem,
    /// Anything else.
    #[error("is not an SSH public key; expected a line such as: ssh-ed25519 AAAA... you@laptop")]
    Other,
}

/// Checks that each line is a key, optionally preceded by options. Skips empty lines and comments.
///
/// [`check_authorized_keys`] also validates the key data.
///
/// # Errors
/// The format that was found instead.
pub fn check_public_keys(text: &str) -> Result<(), NotPublicKey> {
    let contains = |needle: &str| text.contains(needle);
    if contains("PuTTY-User-Key-File") {
        return Err(NotPublicKey::PrivateOfPutty);
    } else if contains("PRIVATE KEY") {
        return Err(NotPublicKey::Private);
    } else if contains("BEGIN SSH2 PUBLIC KEY") {
        return Err(NotPublicKey::Rfc4716);
    } else if contains("PUBLIC KEY-----") {
        return Err(NotPublicKey::Pem);
    }
    let mut lines = public_keys(text).peekable();
    if lines.peek().is_some() && lines.all(is_key) { Ok(()) } else { Err(NotPublicKey::Other) }
}

/// Returns the lines that are neither empty nor comments.
pub fn public_keys(text: &str) -> impl Iterator<Item = &str> {
    text.lines().map(str::trim).filter(|line| !line.is_empty() && !line.starts_with('#'))
}

/// Looks for a key type followed by another word, at any position: options precede the type and may contain spaces.
fn is_key(line: &str) -> bool {
    let is_type = |word: &str| ["ssh-", "ecdsa-", "sk-"].iter().any(|start| word.starts_with(start));
    let words: Vec<&str> = line.split_whitespace().collect();
    words.windows(2).any(|pair| is_type(pair[0]))
}

#[cfg(test)]
mod tests;
