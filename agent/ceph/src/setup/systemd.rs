//! Starts Ceph's daemons through Debian's units, and the S3 guard through ours.

use std::time::Duration;

use crate::CephError;
use crate::tool::ToolCall;

/// Longer than systemd's own start timeout, so that its message is the one reported. Enabling a unit reloads systemd, which can
/// take as long on a busy server.
const START_TIMEOUT: Duration = Duration::from_secs(180);

/// Starts the daemon `ceph-KIND@ID` now and at every boot, and returns its unit. A running daemon is left alone.
pub(super) fn enable(kind: &str, id: &str) -> Result<String, CephError> {
    let (unit, target) = (format!("ceph-{kind}@{id}.service"), format!("ceph-{kind}.target"));
    ToolCall::new("systemctl", &["enable", "--quiet", "ceph.target", &target])
        .timeout(START_TIMEOUT)
        .run()?;
    enable_unit(&unit)?;
    Ok(unit)
}

/// Starts a unit now and at every boot.
pub(super) fn enable_unit(unit: &str) -> Result<(), CephError> {
    // Ceph's units allow only a few starts in 30 minutes. This fails for a unit that is not loaded yet.
    let _ = ToolCall::new("systemctl", &["reset-failed", unit]).run();
    ToolCall::new("systemctl", &["enable", "--quiet", unit]).timeout(START_TIMEOUT).run()?;
    ToolCall::new("systemctl", &["start", unit]).timeout(START_TIMEOUT).run().map(drop)
}

/// Stops the daemon `ceph-KIND@ID`, if it runs.
pub(super) fn stop(kind: &str, id: &str) -> Result<(), CephError> {
    stop_unit(&format!("ceph-{kind}@{id}.service"))
}

pub(super) fn stop_unit(unit: &str) -> Result<(), CephError> {
    ToolCall::new("systemctl", &["stop", unit]).timeout(START_TIMEOUT).run().map(drop)
}

/// Returns whether systemd has given up restarting a unit.
pub(super) fn has_failed(unit: &str) -> bool {
    ToolCall::new("systemctl", &["is-failed", "--quiet", unit]).run().is_ok()
}
