//! Ends another host's access to Ceph.
//!
//! Removing its user keeps it from authenticating again, but its sessions and tickets stay valid. Only the blocklist ends those.

use std::net::IpAddr;
use std::path::Path;

use rustix::io::Errno;

use crate::error::refuse;
use crate::monitors::MonitorMap;
use crate::setup::server::ADMIN_KEYRING;
use crate::tool::ClusterAccess;
use crate::{CephError, CephPool};

/// The monitor capability for removing the users of hosts. A host that can blocklist the others and overwrite their volumes gains
/// no power by it.
pub(crate) const GRANT: &str = r#"allow command "auth rm" with entity prefix client.rempart-"#;

impl CephPool {
    /// Removes the cephx user of `host`. Uses the administrator's key if this host has that, but lacks the capability.
    pub fn remove_user_of(&self, host: &str) -> Result<(), CephError> {
        let entity = format!("client.rempart-{host}");
        let remove = |access: &ClusterAccess| access.ceph(&["auth", "rm", &entity]).map(drop);
        match remove(&self.access()) {
            Err(error) if error.has_errno(Errno::ACCESS) => {
                if !Path::new(ADMIN_KEYRING).exists() {
                    refuse!(
                        "no host may remove {entity}; repeat rempart-agent ceph connect on one, which grants that"
                    );
                }
                remove(&ClusterAccess {
                    user: "admin".to_owned(),
                    keyring: Some(ADMIN_KEYRING.into()),
                    ..self.access()
                })
            }
            outcome => outcome,
        }
    }

    /// Locks out a host that is no longer trusted, and that connects from `addresses`. Fails as long as it is a monitor, which has every key.
    pub fn revoke(&self, host: &str, addresses: &[IpAddr]) -> Result<(), CephError> {
        self.blocklist(addresses)?;
        self.remove_user_of(host)?;
        let map: MonitorMap = self.access().query(&["mon", "dump"])?;
        if map.mons.iter().any(|monitor| monitor.name == host) {
            refuse!(
                "it is a Ceph monitor, and has all of Ceph's keys; switch it off, and remove it from Ceph"
            );
        }
        Ok(())
    }
}
