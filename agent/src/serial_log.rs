//! A guest's serial log: reads its tail, marks a new first boot, and rotates it.
//!
//! The hypervisor itself writes all serial output to `serial.log`, even with no agent running and no viewer. Where libvirt uses
//! virtlogd (its default), virtlogd writes and rotates the log. Where QEMU writes it (as under `scripts/hypervisor`) it would grow
//! without bound, so [`rotate_all`] copies its tail to `serial.log.0`, as virtlogd would, and truncates it. QEMU appends, so it
//! continues at the new end. Output between the copy and the truncation is lost: a few bytes, from a guest that writes megabytes.

use crate::durable;
use crate::layout::DataDir;
use rustix::fs::OFlags;
use std::fs::{File, OpenOptions};
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use uuid::Uuid;

pub(crate) mod encrypted;
#[cfg(test)]
mod tests;

/// Rotation keeps 1/N of the size limit.
const KEEP_DIVISOR: u64 = 4;
/// Maximum size of one read, in bytes.
pub(crate) const MAX_TAIL_BYTES: usize = 1 << 20;

/// Returns the directory with the log of an instance.
pub(crate) fn directory(data: &DataDir, instance: Uuid) -> PathBuf {
    if is_encrypted(data, instance) { data.serial_log_in_memory(instance) } else { data.run_dir(instance) }
}

/// Returns whether a guest's log is kept in memory, and saved encrypted.
pub(crate) fn is_encrypted(data: &DataDir, instance: Uuid) -> bool {
    encrypted::saved_copy(data, instance).exists()
}

/// Returns the uids that name the entries of a directory.
fn instances_in(directory: &Path) -> impl Iterator<Item = Uuid> + use<> {
    let entries = std::fs::read_dir(directory).into_iter().flatten().flatten();
    entries.filter_map(|entry| Uuid::parse_str(entry.file_name().to_str()?).ok())
}

pub(crate) fn current(directory: &Path) -> PathBuf {
    directory.join("serial.log")
}

/// Returns the path of the rotated log; virtlogd uses the same numbering.
pub(crate) fn previous(directory: &Path) -> PathBuf {
    directory.join("serial.log.0")
}

/// Returns the last `bytes` of the log, at most [`MAX_TAIL_BYTES`]; empty if the guest never ran. Blocks.
pub(crate) fn tail(directory: &Path, bytes: usize) -> io::Result<Vec<u8>> {
    let wanted = bytes.min(MAX_TAIL_BYTES);
    let mut newest = end_of(&current(directory), wanted)?;
    if newest.len() < wanted {
        let mut all = end_of(&previous(directory), wanted - newest.len())?;
        all.append(&mut newest);
        return Ok(all);
    }
    Ok(newest)
}

fn end_of(path: &Path, bytes: usize) -> io::Result<Vec<u8>> {
    let mut file = match open(path, false) {
        Ok(file) => file,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
        Err(error) => return Err(error),
    };
    let size = file.metadata()?.len();
    file.seek(SeekFrom::Start(size.saturating_sub(bytes as u64)))?;
    let mut end = Vec::new();
    // The file may still be growing.
    file.take(bytes as u64).read_to_end(&mut end)?;
    Ok(end)
}

/// Opens a regular file in a directory that QEMU can write to. A link or FIFO there is refused.
pub(crate) fn open(path: &Path, write: bool) -> io::Result<File> {
    let flags = OFlags::NOFOLLOW | OFlags::NONBLOCK;
    let flags = i32::try_from(flags.bits()).map_err(io::Error::other)?;
    let file = OpenOptions::new().read(true).write(write).custom_flags(flags).open(path)?;
    if file.metadata()?.is_file() { Ok(file) } else { Err(io::Error::other("not a regular file")) }
}

/// Appends a line that marks the guest's next boot as a first boot again, `with` a new instance-id or boot volume. `rempart ssh`
/// treats host keys above this line as outdated. The guest must be off, so that there is no other writer. Blocks.
pub(crate) fn mark_first_boot(directory: &Path, description: &str) -> io::Result<()> {
    append(directory, format!("\r\nrempart: first boot with {description}\r\n").as_bytes())
}

/// Appends a line that begins or ends the output of a rescue system, whose host keys are not the guest's own. The guest must be off.
/// Blocks.
pub(crate) fn mark_rescue(directory: &Path, begins: bool) -> io::Result<()> {
    let event = if begins { "begins" } else { "ends" };
    append(directory, format!("\r\nrempart: rescue mode {event}\r\n").as_bytes())
}

/// Returns the output from `offset` on, at most [`MAX_TAIL_BYTES`] of its end. Blocks.
pub(crate) fn since(directory: &Path, offset: u64) -> io::Result<Vec<u8>> {
    let new_bytes = current(directory).symlink_metadata()?.len().saturating_sub(offset);
    tail(directory, usize::try_from(new_bytes).unwrap_or(usize::MAX))
}

/// Appends to the log of a guest that is off or paused, if it has one. Blocks.
pub(crate) fn append(directory: &Path, output: &[u8]) -> io::Result<()> {
    let mut file = match open(&current(directory), true) {
        Ok(file) => file,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        Err(error) => return Err(error),
    };
    file.seek(SeekFrom::End(0))?;
    file.write_all(output)
}

/// Rotates every serial log that has grown beyond `at_bytes`. Blocks.
pub(crate) fn rotate_all(data: &DataDir, at_bytes: u64) {
    for uid in instances_in(&data.guests_dir()) {
        if let Err(error) = rotate(&directory(data, uid), at_bytes, at_bytes / KEEP_DIVISOR) {
            tracing::warn!(instance = %uid, %error, "cannot truncate the serial log; it keeps growing");
        }
    }
}

fn rotate(directory: &Path, at_bytes: u64, keep_bytes: u64) -> io::Result<()> {
    let path = current(directory);
    match path.symlink_metadata() {
        Ok(found) if found.len() > at_bytes => {}
        Ok(_) => return Ok(()),
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        Err(error) => return Err(error),
    }
    let mut file = open(&path, true)?;
    let size = file.metadata()?.len();
    file.seek(SeekFrom::Start(size.saturating_sub(keep_bytes)))?;
    let mut end = Vec::new();
    // Include output appended meanwhile, up to the same amount again.
    (&file).take(2 * keep_bytes).read_to_end(&mut end)?;
    durable::replace(&previous(directory), &end)?;
    file.set_len(0)
}
