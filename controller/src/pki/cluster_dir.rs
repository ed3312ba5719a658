//! The cluster directory: a controller's identity and the cluster's keys.
//!
//! ```text
//!   cluster.json     identity, region, zones                              the same on all controllers
//!   ca.crt           the CA's certificate; its digest is in join tokens
//!   ca.key           sealed under the root key
//!   issuer.key       signs API tokens; sealed under the root key
//!   root.key         in clear, 0600: copied by `join`, and backed up only under the recovery key
//!   controller.crt   this controller's certificate                        its own
//!   controller.key   in clear, 0600
//!   past.json        whether it took part, and with which data: `rollback_guard.rs`
//!   controllers.json where the controllers are, as this one heard last: for join tokens
//! ```
//!
//! Invariants: a file readable by others is refused; `init` and `join` never overwrite anything; `cluster.json` is written last, so
//! a directory that has it is complete.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use rempart_mutual_tls::certificate::{from_pem, sha256_hex, to_pem};
use rempart_mutual_tls::file::{read_secret, write_public, write_secret};
use rempart_mutual_tls::{Ca, Certificate, Credentials, Identity, IdentityError, Key};
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::recover::{RootKey, SealedKeys};
use super::rollback_guard::GUARD_FILE;
use super::seal::{ROOT_BYTES, Sealer, UnsealError};
use crate::auth::{AuthorityError, TokenAuthority};

const CLUSTER: &str = "cluster.json";
const CA_CERTIFICATE: &str = "ca.crt";
pub(super) const CA_KEY: &str = "ca.key";
pub(super) const ISSUER_KEY: &str = "issuer.key";
pub(super) const ROOT_KEY: &str = "root.key";
const CERTIFICATE: &str = "controller.crt";
const CONTROLLERS: &str = "controllers.json";
const KEY: &str = "controller.key";

/// The content of `cluster.json`, fixed by `init`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ClusterIdentity {
    /// Identity of the cluster.
    pub cluster_id: Uuid,
    /// Name of its region.
    pub region: String,
    /// Zones of the region.
    pub zones: Vec<String>,
    /// The network policy that the installation starts with. Those created before release 0.4.0 have none.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub network_policy: Option<rempart_api::fleet_network::NetworkPolicy>,
}

/// An error in the cluster directory.
#[derive(Debug, thiserror::Error)]
pub enum PkiError {
    /// A file error.
    #[error("{0}")]
    File(#[from] std::io::Error),
    /// The directory is already in use.
    #[error("{path} exists: {hint}; choose another directory", path = path.display())]
    Exists {
        /// The existing file.
        path: PathBuf,
        /// An explanation for the operator.
        hint: &'static str,
    },
    /// Not made by `init` or `join`.
    #[error(
        "{path} is missing: this directory holds no controller identity; create a cluster with `rempart-controller init`, or \
         join one with `rempart-controller join`", path = path.display()
    )]
    Missing {
        /// The missing file.
        path: PathBuf,
    },
    /// A file has invalid content.
    #[error("{path}: {why}", path = path.display())]
    Content {
        /// The file.
        path: PathBuf,
        /// The reason.
        why: String,
    },
    /// Keys and certificates.
    #[error(transparent)]
    Identity(#[from] IdentityError),
    /// Sealed under another root key.
    #[error(transparent)]
    Unseal(#[from] UnsealError),
    /// The issuer's key.
    #[error(transparent)]
    Authority(#[from] AuthorityError),
    /// Signing a token.
    #[error("signing a token: {0}")]
    Token(#[from] jsonwebtoken::errors::Error),
}

/// The material shared by all controllers. Everything but `cluster` and `ca_certificate` is secret.
#[derive(Serialize, Deserialize)]
pub(super) struct SharedKeys {
    pub(super) cluster: ClusterIdentity,
    /// PEM.
    pub(super) ca_certificate: String,
    /// Sealed, base64.
    pub(super) ca_key: String,
    /// Sealed, base64.
    pub(super) issuer_key: String,
    /// Base64.
    pub(super) root_key: String,
}

/// A controller's decrypted keys.
pub struct ControllerKeys {
    /// The cluster.
    pub cluster: ClusterIdentity,
    /// The replica that owns the directory.
    pub replica_id: u64,
    /// Signs the certificates of controllers and hosts.
    pub ca: Ca,
    /// Signs and verifies tokens.
    pub issuer: Arc<TokenAuthority>,
    /// Seals secrets.
    pub sealer: Arc<Sealer>,
    /// This controller's own certificate, fresh.
    pub credentials: Credentials,
    /// Lifetime of certificates.
    pub lifetime: Duration,
    private_key: Key,
}

/// The owner of a cluster directory.
pub struct DirOwner {
    /// The cluster.
    pub cluster: ClusterIdentity,
    /// The replica's id.
    pub replica_id: u64,
    /// A sealer with the cluster's root key.
    pub sealer: Arc<Sealer>,
}

/// The directory; see the module. Cheap to clone.
#[derive(Debug, Clone)]
pub struct ClusterDir(PathBuf);

impl ClusterDir {
    /// Refers to the directory at `path`, without accessing it.
    pub fn new(path: impl Into<PathBuf>) -> ClusterDir {
        ClusterDir(path.into())
    }

    /// The CA's certificate, in PEM.
    ///
    /// # Errors
    /// As [`open`](Self::open).
    pub fn ca_certificate(&self) -> Result<String, PkiError> {
        self.read(CA_CERTIFICATE)
    }

    /// Returns the directory's path.
    pub fn path(&self) -> &Path {
        &self.0
    }

    fn file(&self, name: &str) -> PathBuf {
        self.0.join(name)
    }

    /// Creates a cluster whose first controller is `replica_id`.
    ///
    /// # Errors
    /// The directory already holds a cluster, or cannot be written.
    pub fn init(
        &self,
        cluster: &ClusterIdentity,
        replica_id: u64,
        lifetime: Duration,
    ) -> Result<(), PkiError> {
        self.check_empty()?;
        let mut root = [0; ROOT_BYTES];
        aws_lc_rs::rand::fill(&mut root).map_err(|_| IdentityError::NoRandomness)?;
        let sealer = Sealer::new(&root).map_err(|why| self.invalid_content(ROOT_KEY, why))?;
        let ca = Ca::create(&cluster.cluster_id.to_string())?;
        let seal = |name, content: &[u8]| STANDARD.encode(sealer.seal_file(name, content));
        let shared = SharedKeys {
            cluster: cluster.clone(),
            ca_certificate: to_pem(ca.certificate()),
            ca_key: seal(CA_KEY, &ca.key().to_pkcs8()),
            issuer_key: seal(ISSUER_KEY, &TokenAuthority::generate()?),
            root_key: STANDARD.encode(root),
        };
        let key = Key::generate()?;
        let certificate = ca.sign_own(&Identity::Controller(replica_id), &key, lifetime)?;
        self.write(&shared, &key, &certificate)
    }

    /// Checks that the directory holds no cluster files.
    ///
    /// # Errors
    /// The file that already exists.
    pub fn check_empty(&self) -> Result<(), PkiError> {
        let mut existing =
            [CLUSTER, CA_CERTIFICATE, CA_KEY, ISSUER_KEY, ROOT_KEY, CERTIFICATE, KEY, GUARD_FILE]
                .into_iter()
                .map(|name| self.file(name))
                .filter(|path| path.exists());
        match existing.next() {
            None => Ok(()),
            Some(path) if path == self.file(CLUSTER) => {
                Err(PkiError::Exists { path, hint: "this controller already belongs to a cluster" })
            }
            Some(path) => {
                let hint = "an earlier attempt was interrupted, or the directory holds other keys; check the files and remove them";
                Err(PkiError::Exists { path, hint })
            }
        }
    }

    /// Makes the directory itself.
    pub(super) fn create(&self) -> std::io::Result<()> {
        // Only this directory is private: Postgres runs as another user, and may need to traverse its parents.
        if let Some(parent) = self.0.parent() {
            fs::create_dir_all(parent)?;
        }
        fs::DirBuilder::new().recursive(true).mode(0o700).create(&self.0)
    }

    /// Writes all files, `cluster.json` last.
    pub(super) fn write(
        &self,
        shared: &SharedKeys,
        key: &Key,
        certificate: &Certificate,
    ) -> Result<(), PkiError> {
        self.create()?;
        let decoded = |name: &str, text: &str| {
            STANDARD
                .decode(text)
                .map_err(|error| self.invalid_content(name, format!("invalid base64: {error}")))
        };
        write_secret(&self.file(ROOT_KEY), format!("{}\n", shared.root_key).as_bytes())?;
        write_secret(&self.file(CA_KEY), &decoded(CA_KEY, &shared.ca_key)?)?;
        write_secret(&self.file(ISSUER_KEY), &decoded(ISSUER_KEY, &shared.issuer_key)?)?;
        write_public(&self.file(CA_CERTIFICATE), shared.ca_certificate.as_bytes())?;
        write_secret(&self.file(KEY), &key.to_pkcs8())?;
        write_public(&self.file(CERTIFICATE), to_pem(&certificate.der).as_bytes())?;
        let mut json = serde_json::to_vec_pretty(&shared.cluster)
            .map_err(|error| self.invalid_content(CLUSTER, error.to_string()))?;
        json.push(b'\n');
        Ok(write_public(&self.file(CLUSTER), &json)?)
    }

    /// Records the controllers' addresses (`host:port` of their internal listeners, by id).
    ///
    /// # Errors
    /// When the file cannot be written.
    pub fn record_controllers(&self, controllers: &BTreeMap<u64, String>) -> std::io::Result<()> {
        write_public(&self.file(CONTROLLERS), &serde_json::to_vec(controllers)?)
    }

    /// Returns the last recorded controller addresses; empty if none were recorded.
    ///
    /// # Errors
    /// When the file cannot be read.
    pub fn controllers(&self) -> Result<BTreeMap<u64, String>, PkiError> {
        let path = self.file(CONTROLLERS);
        if !path.exists() {
            return Ok(BTreeMap::new());
        }
        serde_json::from_str(&self.read(CONTROLLERS)?)
            .map_err(|error| self.invalid_content(CONTROLLERS, error.to_string()))
    }

    /// Opens the token issuer.
    ///
    /// # Errors
    /// As [`open`](Self::open).
    pub fn issuer(&self) -> Result<TokenAuthority, PkiError> {
        Ok(TokenAuthority::from_pkcs8(&self.unsealed(ISSUER_KEY, &self.sealer()?)?)?)
    }

    /// Returns the CA certificate's digest, which join tokens pin.
    ///
    /// # Errors
    /// As [`open`](Self::open).
    pub fn ca_sha256(&self) -> Result<String, PkiError> {
        Ok(sha256_hex(&from_pem(&self.read(CA_CERTIFICATE)?)?))
    }

    /// Reads the root key.
    ///
    /// # Errors
    /// As [`open`](Self::open).
    pub fn root_key(&self) -> Result<RootKey, PkiError> {
        RootKey::parse(&self.secret(ROOT_KEY)?).map_err(|why| self.invalid_content(ROOT_KEY, why))
    }

    fn sealer(&self) -> Result<Sealer, PkiError> {
        Sealer::new(&self.root()?).map_err(|why| self.invalid_content(ROOT_KEY, why))
    }

    /// Returns the material that a joining controller needs.
    pub(super) fn shared(&self) -> Result<SharedKeys, PkiError> {
        let read = |name| Ok::<_, PkiError>(STANDARD.encode(self.secret(name)?));
        Ok(SharedKeys {
            cluster: self.cluster()?,
            ca_certificate: fs::read_to_string(self.file(CA_CERTIFICATE))?,
            ca_key: read(CA_KEY)?,
            issuer_key: read(ISSUER_KEY)?,
            root_key: STANDARD.encode(self.root()?),
        })
    }

    /// Returns the cluster's keys, sealed as stored. They are useless without the root key, which is not included.
    ///
    /// # Errors
    /// As [`open`](Self::open), also when the local root key does not open them.
    pub fn sealed(&self) -> Result<SealedKeys, PkiError> {
        let sealer = self.sealer()?;
        for name in [CA_KEY, ISSUER_KEY] {
            self.unsealed(name, &sealer)?;
        }
        let SharedKeys { ca_certificate, ca_key, issuer_key, .. } = self.shared()?;
        Ok(SealedKeys { ca_certificate, ca_key, issuer_key })
    }

    /// Reads the cluster's identity.
    ///
    /// # Errors
    /// If its file is missing or invalid.
    pub fn cluster(&self) -> Result<ClusterIdentity, PkiError> {
        let text = self.read(CLUSTER)?;
        serde_json::from_str(&text).map_err(|error| {
            self.invalid_content(CLUSTER, format!("not a valid file from `init` or `join`: {error}"))
        })
    }

    fn root(&self) -> Result<Vec<u8>, PkiError> {
        let text = self.secret(ROOT_KEY)?;
        STANDARD
            .decode(text.trim_ascii())
            .map_err(|_| self.invalid_content(ROOT_KEY, "invalid base64".to_owned()))
    }

    fn read(&self, name: &str) -> Result<String, PkiError> {
        let path = self.file(name);
        match fs::read_to_string(&path) {
            Ok(text) => Ok(text),
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => Err(self.missing(path)),
            Err(error) => Err(self.invalid_content(name, error.to_string())),
        }
    }

    fn secret(&self, name: &str) -> Result<Vec<u8>, PkiError> {
        let path = self.file(name);
        match read_secret(&path) {
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => Err(self.missing(path)),
            other => Ok(other?),
        }
    }

    fn unsealed(&self, name: &str, sealer: &Sealer) -> Result<Vec<u8>, PkiError> {
        Ok(sealer.open_file(name, &self.secret(name)?)?)
    }

    fn missing(&self, path: PathBuf) -> PkiError {
        // `cluster.json` is written last, so without it the directory was never set up.
        if path == self.file(CLUSTER) || !self.file(CLUSTER).exists() {
            return PkiError::Missing { path };
        }
        let why = "the file is missing, although this controller's other files exist; restore it from a copy (all controllers \
            have the same root.key, ca.key, ca.crt and issuer.key)";
        PkiError::Content { path, why: why.to_owned() }
    }

    fn invalid_content(&self, name: &str, why: String) -> PkiError {
        PkiError::Content { path: self.file(name), why }
    }

    /// Returns the directory's owner. Writes nothing.
    ///
    /// # Errors
    /// As [`open`](Self::open).
    pub fn owner(&self) -> Result<DirOwner, PkiError> {
        let cluster = self.cluster()?;
        let last = Certificate::read(&from_pem(&self.read(CERTIFICATE)?)?)?;
        let Identity::Controller(replica_id) = last.identity else {
            return Err(self.invalid_content(
                CERTIFICATE,
                format!("the certificate belongs to {}, not to a controller", last.identity),
            ));
        };
        Ok(DirOwner { cluster, replica_id, sealer: Arc::new(self.sealer()?) })
    }

    /// Opens all keys, and signs this controller a fresh certificate: its last one may have expired long ago.
    ///
    /// # Errors
    /// When something is missing, readable by others, or does not belong together.
    pub fn open(&self, lifetime: Duration) -> Result<ControllerKeys, PkiError> {
        let DirOwner { cluster, replica_id, sealer } = self.owner()?;
        let ca_key = Key::from_pkcs8(&self.unsealed(CA_KEY, &sealer)?)?;
        let ca = Ca::open(from_pem(&self.read(CA_CERTIFICATE)?)?, ca_key)?;
        let issuer = TokenAuthority::from_pkcs8(&self.unsealed(ISSUER_KEY, &sealer)?)?;
        let own = Key::from_pkcs8(&self.secret(KEY)?)?;
        let certificate = ca.sign_own(&Identity::Controller(replica_id), &own, lifetime)?;
        write_public(&self.file(CERTIFICATE), to_pem(&certificate.der).as_bytes())?;
        let credentials = Credentials::new(ca.certificate().clone(), certificate, &own)?;
        Ok(ControllerKeys {
            cluster,
            replica_id,
            ca,
            issuer: Arc::new(issuer),
            sealer,
            credentials,
            lifetime,
            private_key: own,
        })
    }

    /// Signs this controller its next certificate.
    pub(super) fn renew(&self, keys: &ControllerKeys) -> Result<(), PkiError> {
        let certificate =
            keys.ca.sign_own(&Identity::Controller(keys.replica_id), &keys.private_key, keys.lifetime)?;
        write_public(&self.file(CERTIFICATE), to_pem(&certificate.der).as_bytes())?;
        Ok(keys.credentials.renew(certificate, &keys.private_key)?)
    }
}

#[cfg(test)]
mod tests;
