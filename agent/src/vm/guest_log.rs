//! Removes volume keys from libvirt's log of a guest.
//!
//! An incoming QEMU, or one with a SATA disk, needs wrapped keys on its command line. libvirt logs that line, and the key that unwraps
//! them is on the same disk.

use crate::durable::or_missing;
use std::fs::{self, OpenOptions};
use std::io;
use std::os::unix::fs::FileExt as _;
use std::path::Path;
use uuid::Uuid;

/// Overwrites the wrapped keys in the log of a guest, which is below libvirt's `log_dir`.
pub(crate) fn remove_keys(log_dir: &Path, instance: Uuid) -> io::Result<()> {
    // The log may have been rotated during the launch.
    ["log", "log.0"]
        .iter()
        .try_for_each(|ending| overwrite_keys(&log_dir.join(format!("qemu/rempart-{instance}.{ending}"))))
}

fn overwrite_keys(path: &Path) -> io::Result<()> {
    let Some(log) = or_missing(fs::read(path))? else { return Ok(()) };
    let keys = wrapped_keys(&log);
    if keys.is_empty() {
        return Ok(());
    }
    let file = OpenOptions::new().write(true).open(path)?;
    keys.into_iter().try_for_each(|key| file.write_all_at(&vec![b'-'; key.len()], key.start as u64))?;
    file.sync_data()
}

/// Returns the positions of the `data` values of QEMU's secret objects.
fn wrapped_keys(log: &[u8]) -> Vec<std::ops::Range<usize>> {
    const FIELD: &[u8] = b"\",\"data\":\"";
    let starts = log
        .windows(FIELD.len())
        .enumerate()
        .filter(|(_, window)| *window == FIELD)
        .map(|(at, _)| at + FIELD.len());
    let value = |start: usize| Some(start..start + log[start..].iter().position(|byte| *byte == b'"')?);
    starts.filter_map(value).filter(|value| log[value.start] != b'-').collect()
}
