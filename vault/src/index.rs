//! The index of a backup: what it is of, and the names of all its chunks in order. Each backup is whole, whatever other ones there are.
//!
//! ```text
//!   rempart backup 1 \n  head as JSON \n  32 bytes for each chunk  mark (32 bytes)
//! ```

use serde::{Deserialize, Serialize};
use time::OffsetDateTime;
use time::format_description::BorrowedFormatItem;
use time::macros::format_description;
use uuid::Uuid;

use crate::seal::{Marker, NAME_BYTES, Name};
use crate::{CHUNK_BYTES, VaultError};

/// First line.
const MAGIC: &[u8] = b"rempart backup 1\n";
/// Its head is within so many bytes.
pub(crate) const HEAD_WITHIN: u64 = 8 << 10;
const TIME: &[BorrowedFormatItem<'_>] =
    format_description!("[year]-[month]-[day]T[hour]-[minute]-[second].[subsecond digits:3]Z");

/// What a backup is of. Fields may be added.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Head {
    /// The volume.
    pub volume: Uuid,
    /// What people call it.
    pub name: String,
    /// The moment that it shows, in Unix milliseconds.
    pub taken_unix_ms: i64,
    /// Size of the disk.
    pub size_bytes: u64,
    /// The machine whose disks were backed up together.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub machine: Option<Machine>,
}

/// What it takes to start a machine again.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Machine {
    /// What people call it.
    pub name: String,
    /// Virtual CPUs.
    pub vcpus: u32,
    /// Memory in MiB.
    #[serde(rename = "memoryMiB")]
    pub memory_mib: u64,
    /// It boots with UEFI, and not with a BIOS.
    pub uefi: bool,
    /// Its volumes, the boot volume first. Each has a backup of this moment.
    pub volumes: Vec<Uuid>,
}

impl Head {
    /// Name of the backup: its moment in UTC. Later ones sort behind it.
    #[must_use]
    pub fn time(&self) -> String {
        time_name(self.taken_unix_ms)
    }

    /// How many chunks the disk has.
    #[must_use]
    pub fn chunks(&self) -> u64 {
        self.size_bytes.div_ceil(CHUNK_BYTES as u64)
    }
}

/// The name of a backup of this moment.
#[must_use]
pub fn time_name(unix_ms: i64) -> String {
    let at = OffsetDateTime::from_unix_timestamp_nanos(i128::from(unix_ms) * 1_000_000);
    at.unwrap_or(OffsetDateTime::UNIX_EPOCH).format(TIME).unwrap_or_default()
}

/// A backup.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Index {
    /// What it is of.
    pub head: Head,
    /// Its chunks in order.
    pub chunks: Vec<Name>,
}

/// Head and what follows it.
pub(crate) fn split(stored: &[u8]) -> Result<(Head, &[u8]), &'static str> {
    let rest = stored.strip_prefix(MAGIC).ok_or("it does not begin as an index does")?;
    let end = rest.iter().position(|byte| *byte == b'\n').ok_or("it is cut short")?;
    let head = serde_json::from_slice(&rest[..end]).map_err(|_| "its head is none")?;
    Ok((head, &rest[end + 1..]))
}

impl Index {
    pub(crate) fn encode(&self, marker: &Marker, path: &str) -> Result<Vec<u8>, VaultError> {
        let head = serde_json::to_vec(&self.head).map_err(|_| VaultError::Failed("a head is no JSON"))?;
        let mut stored = [MAGIC, &head, b"\n"].concat();
        stored.reserve((self.chunks.len() + 1) * NAME_BYTES);
        self.chunks.iter().for_each(|name| stored.extend_from_slice(&name.0));
        let mark = marker.mark(path.as_bytes(), &stored);
        stored.extend_from_slice(&mark);
        Ok(stored)
    }

    pub(crate) fn decode(marker: &Marker, path: &str, stored: &[u8]) -> Result<Index, &'static str> {
        let bytes = marker.unmarked(path.as_bytes(), stored).ok_or("its mark is wrong")?;
        let (head, names) = split(bytes)?;
        let (names, rest) = names.as_chunks::<NAME_BYTES>();
        if !rest.is_empty() || names.len() as u64 != head.chunks() {
            return Err("it has another number of chunks than its disk");
        }
        Ok(Index { head, chunks: names.iter().copied().map(Name).collect() })
    }
}
