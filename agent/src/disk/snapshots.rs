//! qcow2 internal snapshots in a volume's file, named by the snapshot's uid.
//!
//! While a guest has the file open, QEMU takes and deletes them (`vm`); this module uses qemu-img on closed files. A snapshot can be
//! read at any time, because its data is immutable whatever the guest does.

use super::DiskError;
use super::volume::{self, ToolLimits};
use super::volume_path::VolumePath;
use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::path::Path;
use uuid::Uuid;

/// Offset in the qcow2 header of the snapshot count and the snapshot table's offset.
const HEADER_FIELDS: u64 = 60;
/// Size of the fixed part of a table entry, before its strings.
const ENTRY_BYTES: usize = 40;
/// Maximum number of entries read; Rempart creates far fewer.
const MAX_SNAPSHOTS: u32 = 1024;
/// Attempts to read the table, which QEMU may replace concurrently.
const ATTEMPTS: usize = 10;

/// Returns the snapshots that are named by a uid, with their times in Unix milliseconds. Works while QEMU has the file open.
pub(super) fn read(file: &File) -> io::Result<BTreeMap<Uuid, i64>> {
    Ok(read_entries(file)?.into_iter().map(|(uid, entry)| (uid, entry.taken_unix_ms)).collect())
}

/// Returns the size that the disk had in a snapshot. QEMU's tools show a snapshot with the disk's present size instead.
pub(super) fn size_bytes(path: &Path, snapshot: Uuid) -> io::Result<Option<u64>> {
    Ok(read_entries(&File::open(path)?)?.get(&snapshot).and_then(|entry| entry.size_bytes))
}

/// An entry of the snapshot table.
struct TableEntry {
    taken_unix_ms: i64,
    /// Optional before version 3 of qcow2.
    size_bytes: Option<u64>,
}

fn read_entries(file: &File) -> io::Result<BTreeMap<Uuid, TableEntry>> {
    for _ in 0..ATTEMPTS {
        let before = table(file)?;
        let found = entries(file, before);
        if table(file)? == before {
            return found;
        }
    }
    Err(io::Error::other("its snapshot table changes faster than it can be read"))
}

fn table(file: &File) -> io::Result<(u32, u64)> {
    let mut fields = [0; 12];
    exactly(file, HEADER_FIELDS, &mut fields)?;
    Ok((u32::from_be_bytes(part(&fields, 0)), u64::from_be_bytes(part(&fields, 4))))
}

fn entries(file: &File, (count, mut at): (u32, u64)) -> io::Result<BTreeMap<Uuid, TableEntry>> {
    let mut found = BTreeMap::new();
    for _ in 0..count.min(MAX_SNAPSHOTS) {
        let mut entry = [0; ENTRY_BYTES];
        exactly(file, at, &mut entry)?;
        let [id, name] = [12, 14].map(|field| u16::from_be_bytes(part(&entry, field)));
        let [seconds, nanoseconds, extra] = [16, 20, 36].map(|field| u32::from_be_bytes(part(&entry, field)));
        let texts = at + ENTRY_BYTES as u64 + u64::from(extra);
        let mut text = vec![0; name.into()];
        exactly(file, texts + u64::from(id), &mut text)?;
        if let Ok(uid) = Uuid::try_parse_ascii(&text) {
            // The second field of the extra data.
            let mut size = [0; 8];
            exactly(file, at + ENTRY_BYTES as u64 + 8, &mut size)?;
            let taken_unix_ms = i64::from(seconds) * 1000 + i64::from(nanoseconds / 1_000_000);
            let size_bytes = (extra >= 16).then_some(u64::from_be_bytes(size));
            found.insert(uid, TableEntry { taken_unix_ms, size_bytes });
        }
        at = (texts + u64::from(id) + u64::from(name)).next_multiple_of(8);
    }
    Ok(found)
}

/// Returns the `COUNT` bytes at offset `at`.
fn part<const COUNT: usize>(bytes: &[u8], at: usize) -> [u8; COUNT] {
    std::array::from_fn(|position| bytes[at + position])
}

fn exactly(file: &File, at: u64, buffer: &mut [u8]) -> io::Result<()> {
    let filled = super::read_at(file, at, buffer)?;
    if filled == buffer.len() { Ok(()) } else { Err(io::ErrorKind::UnexpectedEof.into()) }
}

/// Takes a snapshot of a file that is not in use.
pub fn take<'a>(target: impl Into<VolumePath<'a>>, snapshot: Uuid) -> Result<(), DiskError> {
    change("-c", target.into(), snapshot)
}

/// Deletes a snapshot from a file that is not in use.
pub fn drop<'a>(target: impl Into<VolumePath<'a>>, snapshot: Uuid) -> Result<(), DiskError> {
    change("-d", target.into(), snapshot)
}

/// Rolls a file that is not in use back to a snapshot. A volume that has grown since returns to its earlier size.
pub fn restore<'a>(target: impl Into<VolumePath<'a>>, snapshot: Uuid) -> Result<(), DiskError> {
    change("-a", target.into(), snapshot)
}

fn change(flag: &str, target: VolumePath<'_>, snapshot: Uuid) -> Result<(), DiskError> {
    let mut command = volume::qemu_img("snapshot");
    command.args([flag, &snapshot.hyphenated().to_string()]);
    let _key_guard = target.open(&mut command, "")?;
    volume::run("snapshot", &mut command, ToolLimits::TABLES)?;
    volume::sync(target.path).map_err(DiskError::at(target.path))
}
