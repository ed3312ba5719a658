//! The token with which a server joins the cluster. It contains the administrator's key, and does not expire.

use std::io::{self, IsTerminal as _, Write as _};
use std::net::SocketAddr;
use std::path::Path;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::server::ADMIN_KEYRING;
use crate::error::refuse;
use crate::keyring::CephxKey;
use crate::monitors::{self, MonitorMap};
use crate::tool::ClusterAccess;
use crate::{CephError, files};

const PREFIX: &str = "rempart-ceph-1.";

#[derive(Serialize, Deserialize)]
pub(super) struct JoinToken {
    pub(super) fsid: Uuid,
    monitors: Vec<SocketAddr>,
    admin_key: String,
}

/// Returns a token that names the current monitors.
pub(crate) fn join_token() -> Result<String, CephError> {
    if !Path::new(ADMIN_KEYRING).exists() {
        refuse!(
            "{ADMIN_KEYRING} does not exist; run this on a server that has a Ceph monitor, such as the first one"
        );
    }
    let admin_key = CephxKey::read(Path::new(ADMIN_KEYRING))?.secret;
    let map: MonitorMap = super::local_admin().query(&["mon", "dump"])?;
    let token = JoinToken { fsid: map.fsid, monitors: map.addresses(), admin_key };
    Ok(format!("{PREFIX}{}", URL_SAFE_NO_PAD.encode(serde_json::json!(token).to_string())))
}

impl JoinToken {
    /// Reads a token from a file, or from one line of standard input if `source` is `-`.
    pub(super) fn read(source: &Path) -> Result<Self, CephError> {
        let mut text = String::new();
        if source == Path::new("-") {
            if io::stdin().is_terminal() {
                let _ = write!(io::stderr(), "Ceph token: ");
            }
            io::stdin().read_line(&mut text).map_err(CephError::at("standard input"))?;
        } else if source.to_string_lossy().starts_with(PREFIX) {
            refuse!(
                "--join takes a file, because other users can read command lines; use --join - and paste the token"
            );
        } else {
            text = files::read(source)?;
        }
        let json = text.trim().strip_prefix(PREFIX).and_then(|encoded| URL_SAFE_NO_PAD.decode(encoded).ok());
        match json.and_then(|json| serde_json::from_slice(&json).ok()) {
            Some(token) => Ok(token),
            None => refuse!(
                "the token is incomplete or not a Ceph token; copy the whole output of rempart-agent ceph token"
            ),
        }
    }

    /// Writes the administrator's configuration and keyring into `scratch`.
    pub(super) fn access(&self, scratch: &Path) -> Result<ClusterAccess, CephError> {
        let (config, keyring) = (scratch.join("ceph.conf"), scratch.join("admin.keyring"));
        let monitors = monitors::config_line(&self.monitors);
        files::replace(&config, &format!("[global]\nfsid = {}\n{monitors}\n", self.fsid), 0o600)?;
        let key = CephxKey { entity: "client.admin".to_owned(), secret: self.admin_key.clone() };
        files::replace(&keyring, &key.to_keyring(), 0o600)?;
        Ok(ClusterAccess { config, user: "admin".to_owned(), keyring: Some(keyring) })
    }
}
