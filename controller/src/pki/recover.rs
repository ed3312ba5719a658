//! Recovers the cluster's keys from a backup, using the root key.

use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use rempart_mutual_tls::certificate::from_pem;
use rempart_mutual_tls::{Ca, Identity, Key};
use serde::{Deserialize, Serialize};

use super::PkiError;
use super::cluster_dir::{CA_KEY, ClusterDir, ClusterIdentity, ISSUER_KEY, SharedKeys};
use super::root_key::RootKey;
use super::seal::Sealer;
use crate::auth::TokenAuthority;

/// Keys as stored in a cluster directory, sealed under the root key.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct SealedKeys {
    /// PEM.
    pub ca_certificate: String,
    /// Sealed, base64.
    pub ca_key: String,
    /// Sealed, base64.
    pub issuer_key: String,
}

/// Keys that were opened, and belong together.
pub struct RecoveredKeys {
    ca: Ca,
    shared: SharedKeys,
    /// A sealer with the cluster's root key.
    pub sealer: Sealer,
}

/// Opens the keys of `cluster`.
///
/// # Errors
/// When the root key belongs to another cluster.
pub fn recover(
    cluster: ClusterIdentity,
    sealed: &SealedKeys,
    root: &RootKey,
) -> Result<RecoveredKeys, PkiError> {
    let root_key = root.to_text();
    let sealer = root.sealer();
    let open = |name: &str, text: &str| {
        let sealed = STANDARD.decode(text).unwrap_or_default();
        sealer.open_file(name, &sealed)
    };
    let ca_key = Key::from_pkcs8(&open(CA_KEY, &sealed.ca_key)?)?;
    let ca = Ca::open(from_pem(&sealed.ca_certificate)?, ca_key)?;
    TokenAuthority::from_pkcs8(&open(ISSUER_KEY, &sealed.issuer_key)?)?;
    let SealedKeys { ca_certificate, ca_key, issuer_key } = sealed.clone();
    Ok(RecoveredKeys {
        ca,
        shared: SharedKeys { cluster, ca_certificate, ca_key, issuer_key, root_key, service_key: None },
        sealer,
    })
}

impl RecoveredKeys {
    /// Writes `dir` as the cluster directory of controller `replica_id`, with a certificate valid for `lifetime`.
    ///
    /// # Errors
    /// When the directory is in use or cannot be written.
    pub fn write(&self, dir: &ClusterDir, replica_id: u64, lifetime: Duration) -> Result<(), PkiError> {
        dir.check_empty()?;
        let key = Key::generate()?;
        let certificate = self.ca.sign_own(&Identity::Controller(replica_id), &key, lifetime)?;
        dir.write(&self.shared, &key, &certificate)
    }
}
