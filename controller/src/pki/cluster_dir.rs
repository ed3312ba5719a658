//! The cluster directory: a controller's identity and the cluster's keys.
//!
//! ```text
//!   cluster.json     identity, region, zones                              the same on all controllers
//!   ca.crt           the CA's certificate; its digest is in join tokens
//!   ca.key           sealed under the root key
//!   issuer.key       signs API tokens; sealed under the root key
//!   root.key         in clear, 0600, unless there is root.wrapped
//!   root.wrapped     the root key under a TPM or a key service            its own
//!   controller.crt   this controller's certificate
//!   controller.key   in clear, 0600; sealed beside root.wrapped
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
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use rempart_mutual_tls::certificate::{from_pem, sha256_hex, to_pem};
use rempart_mutual_tls::file::{read_secret, write_public, write_secret};
use rempart_mutual_tls::{Ca, Certificate, Credentials, Identity, Key};
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::PkiError;
use super::recover::SealedKeys;
use super::rollback_guard::GUARD_FILE;
use super::root_key::{Protection, RootKey, ServiceKey, WRAPPED_KEY, block_on};
use super::seal::{self, Sealer};
use crate::auth::TokenAuthority;

const CLUSTER: &str = "cluster.json";
const CA_CERTIFICATE: &str = "ca.crt";
pub(super) const CA_KEY: &str = "ca.key";
pub(super) const ISSUER_KEY: &str = "issuer.key";
pub(super) const ROOT_KEY: &str = "root.key";
const CERTIFICATE: &str = "controller.crt";
const CONTROLLERS: &str = "controllers.json";
pub(super) const KEY: &str = "controller.key";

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
    /// Whether the first storage SKUs encrypt their volumes.
    #[serde(default)]
    pub encrypts_volumes: bool,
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
    /// The root key under the cluster's key service, so that a new controller does not store it with less protection.
    pub(super) service_key: Option<ServiceKey>,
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
pub struct ClusterDir {
    path: PathBuf,
    /// The protection with which a new directory gets the root key.
    protection: Arc<Protection>,
    /// The root key, once it has been unwrapped or a controller has started.
    pub(super) root: Arc<OnceLock<RootKey>>,
}

impl ClusterDir {
    /// Refers to the directory at `path`, without accessing it.
    pub fn new(path: impl Into<PathBuf>) -> ClusterDir {
        ClusterDir { path: path.into(), protection: Arc::default(), root: Arc::default() }
    }

    /// Returns a handle that creates the directory with this protection of the root key, instead of none.
    #[must_use]
    pub fn protected_by(self, protection: Protection) -> ClusterDir {
        ClusterDir { protection: Arc::new(protection), ..self }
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
        &self.path
    }

    pub(super) fn file(&self, name: &str) -> PathBuf {
        self.path.join(name)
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
        let root = RootKey::generate()?;
        let sealer = root.sealer();
        let ca = Ca::create(&cluster.cluster_id.to_string())?;
        let seal = |name, content: &[u8]| STANDARD.encode(sealer.seal_file(name, content));
        let shared = SharedKeys {
            cluster: cluster.clone(),
            ca_certificate: to_pem(ca.certificate()),
            ca_key: seal(CA_KEY, &ca.key().to_pkcs8()),
            issuer_key: seal(ISSUER_KEY, &TokenAuthority::generate()?),
            root_key: root.to_text(),
            service_key: None,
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
        let mut existing = [
            CLUSTER,
            CA_CERTIFICATE,
            CA_KEY,
            ISSUER_KEY,
            ROOT_KEY,
            WRAPPED_KEY,
            CERTIFICATE,
            KEY,
            GUARD_FILE,
        ]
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
        if let Some(parent) = self.path.parent() {
            fs::create_dir_all(parent)?;
        }
        fs::DirBuilder::new().recursive(true).mode(0o700).create(&self.path)
    }

    /// Writes all files, `cluster.json` last.
    pub(super) fn write(
        &self,
        shared: &SharedKeys,
        key: &Key,
        certificate: &Certificate,
    ) -> Result<(), PkiError> {
        let root =
            RootKey::parse(shared.root_key.as_bytes()).map_err(|why| self.invalid_content(ROOT_KEY, why))?;
        let wrapped = block_on(self.protection.wrap(&root, shared.service_key.clone()))?;
        self.create()?;
        let decoded = |name: &str, text: &str| {
            STANDARD
                .decode(text)
                .map_err(|error| self.invalid_content(name, format!("invalid base64: {error}")))
        };
        self.write_root_key(&root, wrapped.as_ref(), &key.to_pkcs8(), self.protection.refuses_tpm)?;
        write_secret(&self.file(CA_KEY), &decoded(CA_KEY, &shared.ca_key)?)?;
        write_secret(&self.file(ISSUER_KEY), &decoded(ISSUER_KEY, &shared.issuer_key)?)?;
        write_public(&self.file(CA_CERTIFICATE), shared.ca_certificate.as_bytes())?;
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

    fn sealer(&self) -> Result<Sealer, PkiError> {
        Ok(self.root_key()?.sealer())
    }

    /// Returns the material that a joining controller needs.
    pub(super) fn shared(&self) -> Result<SharedKeys, PkiError> {
        let SealedKeys { ca_certificate, ca_key, issuer_key } = self.sealed()?;
        let (root_key, service_key) = (self.root_key()?.to_text(), self.service_key()?);
        Ok(SharedKeys { cluster: self.cluster()?, ca_certificate, ca_key, issuer_key, root_key, service_key })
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
        let read = |name| Ok::<_, PkiError>(STANDARD.encode(self.secret(name)?));
        Ok(SealedKeys {
            ca_certificate: self.ca_certificate()?,
            ca_key: read(CA_KEY)?,
            issuer_key: read(ISSUER_KEY)?,
        })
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

    fn read(&self, name: &str) -> Result<String, PkiError> {
        let path = self.file(name);
        match fs::read_to_string(&path) {
            Ok(text) => Ok(text),
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => Err(self.missing(path)),
            Err(error) => Err(self.invalid_content(name, error.to_string())),
        }
    }

    pub(super) fn secret(&self, name: &str) -> Result<Vec<u8>, PkiError> {
        let path = self.file(name);
        match read_secret(&path) {
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => Err(self.missing(path)),
            other => Ok(other?),
        }
    }

    pub(super) fn unsealed(&self, name: &str, sealer: &Sealer) -> Result<Vec<u8>, PkiError> {
        Ok(sealer.open_file(name, &self.secret(name)?)?)
    }

    /// Returns this controller's private key, in PKCS#8.
    pub(super) fn own_key(&self, sealer: &Sealer) -> Result<Vec<u8>, PkiError> {
        let stored = self.secret(KEY)?;
        if seal::is_sealed_file(&stored) { Ok(sealer.open_file(KEY, &stored)?) } else { Ok(stored) }
    }

    fn missing(&self, path: PathBuf) -> PkiError {
        // `cluster.json` is written last, so without it the directory was never set up.
        if path == self.file(CLUSTER) || !self.file(CLUSTER).exists() {
            return PkiError::Missing { path };
        }
        let why = "the file is missing, although this controller's other files exist; restore it from a copy (all controllers \
            have the same ca.key, ca.crt and issuer.key, and `rempart-controller root-key export` prints root.key)";
        PkiError::Content { path, why: why.to_owned() }
    }

    pub(super) fn invalid_content(&self, name: &str, why: String) -> PkiError {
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
        let own = Key::from_pkcs8(&self.own_key(&sealer)?)?;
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
