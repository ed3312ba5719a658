//! Sealing: secrets in files, the log, rows and backups are encrypted, and useless without the root key.
//!
//! A separate key is derived from the root key for each use, such as files, secrets, marks (MACs), volumes, and their
//! backups. A secret's nonce is derived from its name and text, so sealing is deterministic and a repeated PUT changes nothing. A
//! secret does not open under another name.
//!
//! Invariants: sealed text and plaintext are never confused because of their prefix (client text with that prefix is refused
//! earlier), and text that fails to open is never shown.

pub(super) mod certificates;
mod guests;

use std::borrow::Cow;

use aws_lc_rs::aead::{AES_256_GCM, Aad, LessSafeKey, Nonce, UnboundKey};
use aws_lc_rs::{hkdf, hmac};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use rempart_api::Urn;
use rempart_backup_repository::key::Identity;
use rempart_backup_repository::seal::HostKeys;
use rempart_model::{CustomerKey, Object, SEALED_PREFIX, Spec};
use uuid::Uuid;

/// Bytes of the root key.
pub const ROOT_BYTES: usize = 32;
const NONCE_BYTES: usize = 12;
const FILE_MAGIC: &[u8] = b"rempart sealed file 1\n";

/// A failure to decrypt sealed data.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("cannot decrypt {name} with this root key; check that root.key belongs to this cluster")]
pub struct UnsealError {
    /// The name of the sealed item.
    pub name: String,
}

/// Seals and opens. Its Debug shows nothing.
pub struct Sealer {
    files: LessSafeKey,
    secrets: LessSafeKey,
    nonces: hmac::Key,
    macs: hmac::Key,
    backups: hmac::Key,
    volumes: hmac::Key,
    acme_accounts: hmac::Key,
    passwords: hmac::Key,
    tpms: hmac::Key,
    s3_keys: hmac::Key,
    audited_values: hmac::Key,
    checkpoints: [u8; ROOT_BYTES],
    recovery: [u8; ROOT_BYTES],
}

impl std::fmt::Debug for Sealer {
    fn fmt(&self, to: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        to.write_str("Sealer")
    }
}

struct HkdfLength;

impl hkdf::KeyType for HkdfLength {
    fn len(&self) -> usize {
        ROOT_BYTES
    }
}

/// A key for `purpose`, from key material that is secret and random.
pub(super) fn derive(material: &[u8], salt: &[u8], purpose: &str) -> Option<[u8; ROOT_BYTES]> {
    let mut key = [0; ROOT_BYTES];
    let prk = hkdf::Salt::new(hkdf::HKDF_SHA256, salt).extract(material);
    prk.expand(&[purpose.as_bytes()], HkdfLength).ok()?.fill(&mut key).ok()?;
    Some(key)
}

pub(super) fn aes(key: &[u8; ROOT_BYTES]) -> Option<LessSafeKey> {
    Some(LessSafeKey::new(UnboundKey::new(&AES_256_GCM, key).ok()?))
}

impl Sealer {
    /// Derives the keys from a root key.
    ///
    /// # Errors
    /// When its length is not [`ROOT_BYTES`].
    pub fn new(root: &[u8]) -> Result<Sealer, String> {
        if root.len() != ROOT_BYTES {
            return Err(format!("the root key has {} bytes instead of {ROOT_BYTES}", root.len()));
        }
        let derived = |purpose| derive(root, b"rempart root key 1", purpose);
        let keys = || {
            let nonces = hmac::Key::new(hmac::HMAC_SHA256, &derived("nonces of secrets")?);
            let marks = hmac::Key::new(hmac::HMAC_SHA256, &derived("marks")?);
            let backups = hmac::Key::new(hmac::HMAC_SHA256, &derived("backups of volumes")?);
            let volumes = hmac::Key::new(hmac::HMAC_SHA256, &derived("encrypted volumes")?);
            Some(Sealer {
                files: aes(&derived("files")?)?,
                secrets: aes(&derived("secrets")?)?,
                nonces,
                macs: marks,
                backups,
                volumes,
                acme_accounts: hmac::Key::new(hmac::HMAC_SHA256, &derived("ACME accounts")?),
                passwords: hmac::Key::new(hmac::HMAC_SHA256, &derived("initial passwords")?),
                tpms: hmac::Key::new(hmac::HMAC_SHA256, &derived("TPM states")?),
                s3_keys: hmac::Key::new(hmac::HMAC_SHA256, &derived("S3 secret keys")?),
                audited_values: hmac::Key::new(hmac::HMAC_SHA256, &derived("audited values")?),
                checkpoints: derived("audit checkpoints")?,
                recovery: derived("recovery key")?,
            })
        };
        keys().ok_or_else(|| "cannot derive keys from the root key".to_owned())
    }

    /// Seals the content of a file; it opens under this `name` only.
    pub fn seal_file(&self, name: &str, content: &[u8]) -> Vec<u8> {
        let mut nonce = [0; NONCE_BYTES];
        aws_lc_rs::rand::fill(&mut nonce)
            .unwrap_or_else(|_| unreachable!("the system's random number generator does not fail"));
        [FILE_MAGIC, &seal(&self.files, nonce, name, content)].concat()
    }

    /// Opens what [`seal_file`](Self::seal_file) sealed.
    ///
    /// # Errors
    /// When it is something else, or sealed under another root key.
    pub fn open_file(&self, name: &str, sealed: &[u8]) -> Result<Vec<u8>, UnsealError> {
        let body = sealed.strip_prefix(FILE_MAGIC);
        body.and_then(|body| open(&self.files, name, body))
            .ok_or_else(|| UnsealError { name: name.to_owned() })
    }

    /// Returns a MAC of `text` that any controller of this cluster can verify.
    pub fn mac(&self, text: &[u8]) -> Vec<u8> {
        hmac::sign(&self.macs, text).as_ref().to_vec()
    }

    /// Verifies the MAC of `text` in constant time.
    pub fn is_mark(&self, text: &[u8], mark: &[u8]) -> bool {
        hmac::verify(&self.macs, text, mark).is_ok()
    }

    /// Returns the seed of the key that signs the checkpoints of the audit trail.
    pub fn checkpoint_seed(&self) -> &[u8; ROOT_BYTES] {
        &self.checkpoints
    }

    /// Returns the key under which the audit trail's leaves have the digests of tenants' values.
    pub fn audited_values_key(&self) -> hmac::Key {
        self.audited_values.clone()
    }

    /// Returns the key in the recovery kit, which decrypts the backups of the control plane in the backup targets.
    pub fn recovery_key(&self) -> Identity {
        Identity::from_bytes(self.recovery)
    }

    /// Derives the code that confirms the address of a notification channel. Its 64 bits are too many to guess through the API.
    pub fn confirmation_code(&self, channel: Uuid) -> String {
        let mac = self.mac(format!("confirmation code {channel}").as_bytes());
        Vec::from_iter(mac.chunks(2).take(4).map(hex::encode)).join("-")
    }

    /// Derives the secret of an S3 account's access key, so that the log need not hold it. Its 40 characters need no quoting.
    pub fn s3_secret_key(&self, account: Uuid, access_key: &str) -> String {
        let mac = hmac::sign(&self.s3_keys, &[account.as_bytes(), access_key.as_bytes()].concat());
        hex::encode(&mac.as_ref()[..20])
    }

    /// Derives the private key of a workspace's backups. The root key yields those of all workspaces.
    pub fn backup_key(&self, workspace: Uuid) -> [u8; ROOT_BYTES] {
        key_of(&self.backups, workspace)
    }

    /// The key of an encrypted volume, for its host.
    pub fn volume_key(&self, volume: Uuid) -> [u8; ROOT_BYTES] {
        key_of(&self.volumes, volume)
    }

    /// Seals the host keys of a tenant-held key for storage in State.
    pub fn seal_host_keys(&self, keys: &HostKeys) -> CustomerKey {
        let recipient = keys.recipient.to_string();
        CustomerKey { secret: self.seal_secret(&recipient, &STANDARD.encode(keys.secret)), recipient }
    }

    /// Opens sealed host keys; `None` if they were sealed under another root key.
    pub fn open_host_keys(&self, customer_key: &CustomerKey) -> Option<HostKeys> {
        let secret =
            STANDARD.decode(self.open_secret(&customer_key.recipient, &customer_key.secret).ok()?).ok()?;
        Some(HostKeys { recipient: customer_key.recipient.parse().ok()?, secret: secret.try_into().ok()? })
    }

    fn seal_secret(&self, name: &str, text: &str) -> String {
        let mut to_digest = hmac::Context::with_key(&self.nonces);
        // The length keeps name and text apart.
        to_digest.update(&(name.len() as u64).to_be_bytes());
        to_digest.update(name.as_bytes());
        to_digest.update(text.as_bytes());
        let mut nonce = [0; NONCE_BYTES];
        nonce.copy_from_slice(&to_digest.sign().as_ref()[..NONCE_BYTES]);
        let sealed = seal(&self.secrets, nonce, name, text.as_bytes());
        format!("{SEALED_PREFIX}{}", STANDARD.encode(sealed))
    }

    fn open_secret(&self, name: &str, text: &str) -> Result<String, UnsealError> {
        // Plaintext from a log that predates sealing.
        let Some(body) = text.strip_prefix(SEALED_PREFIX) else { return Ok(text.to_owned()) };
        let bytes = STANDARD.decode(body).ok().and_then(|sealed| open(&self.secrets, name, &sealed));
        let clear = bytes.and_then(|bytes| String::from_utf8(bytes).ok());
        clear.ok_or_else(|| UnsealError { name: name.to_owned() })
    }

    /// Seals the secrets of a spec that a client sent for `urn`. Call only once: the input must be plaintext.
    pub fn seal(&self, urn: &Urn, spec: &mut Spec) {
        for (field, text) in spec.secrets_mut() {
            *text = self.seal_secret(&name_of(urn, field), text).into();
        }
    }

    /// The object with its secrets in clear: for those who may see them, and for its host.
    ///
    /// # Errors
    /// When one does not open.
    pub fn open<'a>(&self, object: &'a Object) -> Result<Cow<'a, Object>, UnsealError> {
        // Most objects have no secrets, and need no copy.
        if !object.spec.has_secrets() {
            return Ok(Cow::Borrowed(object));
        }
        let mut clear = object.clone();
        for (field, text) in clear.spec.secrets_mut() {
            *text = self.open_secret(&name_of(&object.urn, field), text)?.into();
        }
        Ok(Cow::Owned(clear))
    }
}

/// Returns whether `content` is a result of [`Sealer::seal_file`].
pub(super) fn is_sealed_file(content: &[u8]) -> bool {
    content.starts_with(FILE_MAGIC)
}

fn key_of(all: &hmac::Key, one: Uuid) -> [u8; ROOT_BYTES] {
    let mut key = [0; ROOT_BYTES];
    key.copy_from_slice(hmac::sign(all, one.as_bytes()).as_ref());
    key
}

fn name_of(urn: &Urn, field: &str) -> String {
    format!("{urn}#{field}")
}

/// Encrypts `content` and returns nonce, ciphertext and tag.
fn seal(key: &LessSafeKey, nonce: [u8; NONCE_BYTES], name: &str, content: &[u8]) -> Vec<u8> {
    let mut sealed = content.to_vec();
    key.seal_in_place_append_tag(
        Nonce::assume_unique_for_key(nonce),
        Aad::from(name.as_bytes()),
        &mut sealed,
    )
    .unwrap_or_else(|_| unreachable!("AES-GCM seals anything below 64 GiB"));
    [&nonce[..], &sealed].concat()
}

fn open(key: &LessSafeKey, name: &str, sealed: &[u8]) -> Option<Vec<u8>> {
    let (nonce, body) = sealed.split_at_checked(NONCE_BYTES)?;
    let mut body = body.to_vec();
    let nonce = Nonce::try_assume_unique_for_key(nonce).ok()?;
    let clear = key.open_in_place(nonce, Aad::from(name.as_bytes()), &mut body).ok()?.len();
    body.truncate(clear);
    Some(body)
}

#[cfg(test)]
mod tests;
