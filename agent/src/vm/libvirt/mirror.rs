//! Chooses how a running QEMU mirrors disks in a live migration. Many releases mishandle a write at the start of a mirror.

use super::failure::CallFailure;
use super::monitor;
use serde_json::json;
use virt::domain::Domain;

/// The treatment of a guest's writes while its disks are mirrored.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum MirrorMode {
    /// A write waits for the target, so the copy converges however fast the guest writes.
    Synchronous,
    /// A write is copied later.
    Background,
}

/// Returns the mode for a guest, or refuses if it has no safe one. Its QEMU may be older than the installed one.
pub(super) fn mode(domain: &Domain) -> Result<MirrorMode, CallFailure> {
    let reply = monitor::execute(domain, "query-version", &json!({}))?;
    let version = ["major", "minor", "micro"].map(|part| reply["qemu"][part].as_u64().unwrap_or_default());
    let [major, minor, micro] = version;
    mode_of_release(version).ok_or_else(|| {
        CallFailure::refused(format!(
            "the guest runs in QEMU {major}.{minor}.{micro}, which can lose writes while it copies a volume; migrate cold, or \
             install the latest update of QEMU, and then stop and start the instance"
        ))
    })
}

fn mode_of_release(version: [u64; 3]) -> Option<MirrorMode> {
    match version {
        // In the synchronous mode, a write reaches the job before that has its bitmaps, and QEMU crashes.
        [0..8, ..] | [8, 0..2, _] => Some(MirrorMode::Background),
        // In either mode, a write is not tracked while the job looks for the clusters to copy (QEMU's commit 0f51f9c3).
        [8 | 9, ..] | [10, 0, 0..9] | [10, 1, 0..5] | [10, 2, 0..2] => None,
        _ => Some(MirrorMode::Synchronous),
    }
}

#[test]
fn only_fixed_releases_mirror_synchronously() {
    let (background, synchronous) = (Some(MirrorMode::Background), Some(MirrorMode::Synchronous));
    let releases = [[7, 2, 22], [9, 2, 4], [10, 0, 8], [10, 0, 9], [10, 1, 4], [10, 2, 2], [11, 0, 0]];
    assert_eq!(
        releases.map(mode_of_release),
        [background, None, None, synchronous, None, synchronous, synchronous]
    );
}
