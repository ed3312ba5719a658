//! Sets `noout` on the OSDs of a drained host, so that Ceph does not rebuild their replicas elsewhere during a long reboot.
//!
//! A marker file in the connection's directory records that the flag may be set, so it is removed after a crash or reboot too. A
//! host that is not drained never touches a flag that an administrator has set.

use rustix::io::Errno;

use crate::{CephError, CephPool, files};

const MARKER_FILE: &str = "noout";
/// The monitor capabilities that this needs.
pub(crate) const GRANTS: [&str; 2] = [
    r#"allow command "osd set-group" with flags=noout"#,
    r#"allow command "osd unset-group" with flags=noout"#,
];

impl CephPool {
    /// Sets or clears `noout` for the CRUSH bucket `host`. Does nothing if Ceph has no such bucket, or does not permit it.
    pub fn set_maintenance(&self, host: &str, is_drained: bool) -> Result<(), CephError> {
        let marker = self.config_file().with_file_name(MARKER_FILE);
        if is_drained {
            files::replace(&marker, "", 0o600)?;
        } else if !marker.exists() {
            return Ok(());
        }
        let verb = if is_drained { "set-group" } else { "unset-group" };
        match self.access().ceph(&["osd", verb, "noout", host]) {
            Err(error) if !error.has_errno(Errno::INVAL) && !error.has_errno(Errno::ACCESS) => Err(error),
            _ if is_drained => Ok(()),
            _ => std::fs::remove_file(&marker).map_err(CephError::at(&marker)),
        }
    }
}
