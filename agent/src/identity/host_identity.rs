//! Enrols this host and stores its identity on disk.
//!
//! The identity is one file, replaced atomically and readable only by its owner. The join key is persisted before it is presented,
//! so an agent that crashes while joining retries with the same key, and succeeds although its token is already redeemed.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use rempart_mutual_tls::certificate::{from_pem, sha256_hex, to_pem};
use rempart_mutual_tls::file::{read_secret, write_secret};
use rempart_mutual_tls::join::{Applicant, JoinError, join};
use rempart_mutual_tls::{Certificate, Credentials, Identity, IdentityError, JoinToken, Key};
use serde::{Deserialize, Serialize};

/// Timeout for joining while no controller responds. The service manager then restarts the agent.
const JOIN_TIMEOUT: Duration = Duration::from_secs(120);

/// A join token, as the operator gives it.
#[derive(Debug, Clone)]
pub enum JoinTokenSource {
    /// The token's text.
    Text(String),
    /// A file that contains the token. It may be missing once the host has joined.
    File(PathBuf),
}

/// Failure to establish this host's identity.
#[derive(Debug, thiserror::Error)]
pub enum EstablishError {
    /// The host has neither an identity nor a join token.
    #[error(
        "this host has not joined a cluster yet: run `rempart-controller token join --host {host}` on a controller, and \
         start the agent with --join-token-file once"
    )]
    NotJoined {
        /// The host's name.
        host: String,
    },
    /// The certificate belongs to another host.
    #[error("{subject} is for {found}, but this host is named {host:?}: create a token with --host {host}")]
    OtherName {
        /// The file or response that held the certificate.
        subject: String,
        /// The identity in the certificate.
        found: Identity,
        /// The expected host name.
        host: String,
    },
    /// Enrolment with the controllers failed.
    #[error("joining: {0}")]
    Join(#[from] JoinError),
    /// A file operation failed.
    #[error(transparent)]
    File(#[from] io::Error),
    /// The identity file is corrupt.
    #[error("{path}: {reason}; restore it, or remove it and join again with a new token", path = path.display())]
    Damaged {
        /// Path of the file.
        path: PathBuf,
        /// Description of the defect.
        reason: String,
    },
    /// A key, certificate or token is invalid.
    #[error(transparent)]
    Identity(#[from] IdentityError),
}

/// `identity.json`.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct IdentityFile {
    /// PKCS#8.
    key: Vec<u8>,
    /// PEM.
    certificate: String,
    /// PEM.
    ca: String,
    /// Hash of the last join token used. A different token means that the operator wants the host to join again.
    token_sha256: String,
}

/// This host's loaded identity.
#[derive(Clone)]
pub struct HostIdentity {
    /// The host's certificate and trusted CA.
    pub credentials: Credentials,
    path: PathBuf,
    record: Arc<IdentityFile>,
    key: Arc<Key>,
}

/// Loads the identity in `dir`. Joins with `token` if there is no identity yet, or if the token differs from the one last used.
///
/// # Errors
/// [`EstablishError`].
pub async fn establish(
    dir: &Path,
    host: &str,
    token: Option<&JoinTokenSource>,
) -> Result<HostIdentity, EstablishError> {
    let path = dir.join("identity.json");
    let known = read(&path)?;
    let text = match token {
        Some(JoinTokenSource::Text(text)) => Some(text.trim().to_owned()),
        Some(JoinTokenSource::File(file)) => match std::fs::read_to_string(file) {
            Ok(text) => Some(text.trim().to_owned()),
            Err(error) if error.kind() == io::ErrorKind::NotFound && known.is_some() => None,
            Err(error) => {
                let message = format!("join token {}: {error}", file.display());
                return Err(io::Error::new(error.kind(), message).into());
            }
        },
        None => None,
    };
    let record = match (known, text) {
        (Some(known), None) => known,
        (Some(known), Some(text)) if known.token_sha256 == sha256_hex(text.as_bytes()) => known,
        (_, Some(text)) => {
            let (record, _) = enrol(dir, host, &text).await?;
            write(&path, &record)?;
            // The key is in the record now.
            let _ = std::fs::remove_file(dir.join(JOINING_KEY));
            record
        }
        (None, None) => return Err(EstablishError::NotJoined { host: host.to_owned() }),
    };
    open(path, record, host)
}

/// Cluster information returned by a join.
#[derive(Debug)]
pub struct Membership {
    /// `host:port` of the controllers' internal listeners.
    pub controllers: Vec<String>,
    /// Zones that the host may be in; exactly one if its zone is already decided.
    pub zones: Vec<String>,
}

/// Joins as `host` with the token `text`, and writes the identity into `dir`. Idempotent for the same token.
///
/// # Errors
/// [`EstablishError`].
pub async fn enter(dir: &Path, host: &str, text: &str) -> Result<Membership, EstablishError> {
    let path = dir.join("identity.json");
    if let Some(known) = read(&path)? {
        // Retry with the key that is already enrolled.
        write_secret(&dir.join(JOINING_KEY), &known.key)?;
    }
    let (record, membership) = enrol(dir, host, text.trim()).await?;
    write(&path, &record)?;
    let _ = std::fs::remove_file(dir.join(JOINING_KEY));
    Ok(membership)
}

const JOINING_KEY: &str = "joining.key";

async fn enrol(dir: &Path, host: &str, text: &str) -> Result<(IdentityFile, Membership), EstablishError> {
    let token = JoinToken::parse(text)?;
    let key_path = dir.join(JOINING_KEY);
    let key = match read_secret(&key_path) {
        Ok(key) => Key::from_pkcs8(&key)?,
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            let key = Key::generate()?;
            write_secret(&key_path, &key.to_pkcs8())?;
            key
        }
        Err(error) => return Err(error.into()),
    };
    tracing::info!(controllers = ?token.controllers, "joining the cluster");
    let applicant = Applicant { host: host.to_owned(), ..Applicant::default() };
    let (_, joined) = join(&token, &key, applicant, JOIN_TIMEOUT).await?;
    check_name("the join token", &joined.certificate, host)?;
    tracing::info!(host, "joined the cluster; the join token is no longer needed");
    let record = IdentityFile {
        key: key.to_pkcs8(),
        certificate: to_pem(&joined.certificate.der),
        ca: to_pem(&joined.ca),
        token_sha256: sha256_hex(text.as_bytes()),
    };
    let known: Vec<String> = joined.controllers.into_values().collect();
    let controllers = if known.is_empty() { token.controllers } else { known };
    Ok((record, Membership { controllers, zones: joined.zones }))
}

fn check_name(subject: &str, certificate: &Certificate, host: &str) -> Result<(), EstablishError> {
    if certificate.identity == Identity::Host(host.to_owned()) {
        return Ok(());
    }
    let found = certificate.identity.clone();
    Err(EstablishError::OtherName { subject: subject.to_owned(), found, host: host.to_owned() })
}

fn read(path: &Path) -> Result<Option<IdentityFile>, EstablishError> {
    match read_secret(path) {
        Ok(bytes) => match serde_json::from_slice(&bytes) {
            Ok(record) => Ok(Some(record)),
            // serde_json's error message could leak the key.
            Err(_) => {
                let why = "not a valid identity file".to_owned();
                Err(EstablishError::Damaged { path: path.to_owned(), reason: why })
            }
        },
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(error.into()),
    }
}

fn write(path: &Path, record: &IdentityFile) -> io::Result<()> {
    write_secret(path, &serde_json::to_vec(record)?)
}

fn open(path: PathBuf, record: IdentityFile, host: &str) -> Result<HostIdentity, EstablishError> {
    let damaged =
        |error: IdentityError| EstablishError::Damaged { path: path.clone(), reason: error.to_string() };
    let certificate =
        from_pem(&record.certificate).and_then(|der| Certificate::read(&der)).map_err(damaged)?;
    check_name(&path.display().to_string(), &certificate, host)?;
    let key = Key::from_pkcs8(&record.key).map_err(damaged)?;
    let ca = from_pem(&record.ca).map_err(damaged)?;
    let credentials = Credentials::new(ca, certificate, &key).map_err(damaged)?;
    Ok(HostIdentity { credentials, path, record: Arc::new(record), key: Arc::new(key) })
}

impl HostIdentity {
    /// Installs a renewed certificate: persists it first, then starts using it. Blocks.
    ///
    /// # Errors
    /// If the certificate is not for this host's key, or cannot be written.
    pub(crate) fn renew(&self, certificate: Certificate) -> Result<(), EstablishError> {
        if certificate.identity != self.credentials.certificate().identity {
            let why = format!("received a certificate for {}", certificate.identity);
            return Err(IdentityError::Certificate(why).into());
        }
        let record = IdentityFile {
            key: self.record.key.clone(),
            certificate: to_pem(&certificate.der),
            ca: self.record.ca.clone(),
            token_sha256: self.record.token_sha256.clone(),
        };
        write(&self.path, &record)?;
        Ok(self.credentials.renew(certificate, &self.key)?)
    }
}
