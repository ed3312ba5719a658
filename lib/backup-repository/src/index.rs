//! The index of a backup: its metadata and the names of all its chunks in order. Each index describes a complete disk, independently
//! of other backups.
//!
//! ```text
//!   rempart backup 1 \n  head as JSON \n  32 bytes for each chunk  mark (32 bytes)
//!   rempart backup 2 \n  head as JSON \n  count, table of generations  36 bytes for each chunk  mark (32 bytes)
//! ```
//!
//! In format 2, the chunks of a boot disk may be followed by one more, which holds the guest's UEFI variable store.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use time::OffsetDateTime;
use time::format_description::BorrowedFormatItem;
use time::macros::format_description;
use uuid::Uuid;

use crate::generation::Generation;
use crate::layout::{BackupId, ChunkRef};
use crate::seal::{ChunkMac, ChunkName, NAME_BYTES};
use crate::{CHUNK_BYTES, RepositoryError};

/// First line of each format.
const MAGIC_1: &[u8] = b"rempart backup 1\n";
const MAGIC_2: &[u8] = b"rempart backup 2\n";
/// Start time and uid.
const GENERATION_BYTES: usize = 8 + 16;
/// Name, and position of the generation in the table.
const ENTRY_BYTES: usize = NAME_BYTES + 4;
/// Almost every head ends within this many bytes.
pub(crate) const MAX_HEADER_BYTES: u64 = 32 << 10;
const TIME: &[BorrowedFormatItem<'_>] =
    format_description!("[year]-[month]-[day]T[hour]-[minute]-[second].[subsecond digits:3]Z");

/// The metadata of a backup. Fields may be added.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct IndexHeader {
    /// Uid of the volume.
    pub volume: Uuid,
    /// Name of the volume.
    pub name: String,
    /// Time of the snapshot, in Unix milliseconds.
    pub taken_unix_ms: i64,
    /// Size of the disk.
    pub size_bytes: u64,
    /// The instance whose disks were backed up together.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub machine: Option<InstanceConfig>,
    /// Whether the backup includes a UEFI variable store. The repository sets it in format 2.
    #[serde(skip_serializing_if = "std::ops::Not::not", default)]
    pub has_uefi_variables: bool,
    /// The encrypted state of the disk's TPM. The repository sets it in format 2. Earlier releases would reject one more chunk.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub tpm_state: Option<String>,
    /// The public key that the chunks are sealed to. The repository sets it in format 2.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub recipient: Option<String>,
    /// The controllers' encrypted record of the backup, from which a restored control plane lists it again.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub record: Option<String>,
}

/// The configuration needed to recreate an instance.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct InstanceConfig {
    /// Name of the instance.
    pub name: String,
    /// Virtual CPUs.
    pub vcpus: u32,
    /// Memory in MiB.
    #[serde(rename = "memoryMiB")]
    pub memory_mib: u64,
    /// True if the instance boots with UEFI rather than BIOS.
    pub uefi: bool,
    /// Whether the boot disk is on SATA and the NICs are e1000e.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub emulated_devices: bool,
    /// Whether the instance has a hardware profile for Windows.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub windows: bool,
    /// The instance's volumes, boot volume first. Each has a backup from the same point in time.
    pub volumes: Vec<Uuid>,
}

impl IndexHeader {
    /// Returns the name of the backup: its time in UTC, which sorts chronologically.
    #[must_use]
    pub fn time(&self) -> String {
        time_name(self.taken_unix_ms)
    }

    /// Returns the number of chunks of the disk.
    #[must_use]
    pub fn chunks(&self) -> u64 {
        self.size_bytes.div_ceil(CHUNK_BYTES as u64)
    }
}

/// Returns the name of a backup taken at `unix_ms`.
#[must_use]
pub fn time_name(unix_ms: i64) -> String {
    let at = OffsetDateTime::from_unix_timestamp_nanos(i128::from(unix_ms) * 1_000_000);
    at.unwrap_or(OffsetDateTime::UNIX_EPOCH).format(TIME).unwrap_or_default()
}

/// The decoded index of a backup.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Index {
    /// The backup's metadata.
    pub head: IndexHeader,
    /// The chunks in disk order.
    pub(crate) chunks: Vec<ChunkRef>,
    /// The chunk that holds the UEFI variable store.
    pub(crate) uefi_variables: Option<ChunkRef>,
}

/// Splits an index into its parsed head and the remaining bytes.
pub(crate) fn split(stored: &[u8]) -> Result<(IndexHeader, &[u8]), &'static str> {
    let rest = stored.strip_prefix(MAGIC_1).or_else(|| stored.strip_prefix(MAGIC_2));
    let rest = rest.ok_or("it does not start with an index header")?;
    let end = rest.iter().position(|byte| *byte == b'\n').ok_or("it is truncated")?;
    let head = serde_json::from_slice(&rest[..end]).map_err(|_| "its header is invalid")?;
    Ok((head, &rest[end + 1..]))
}

impl Index {
    /// Returns the chunks of the disk, then that of the UEFI variables.
    fn entries(&self) -> impl Iterator<Item = ChunkRef> {
        self.chunks.iter().copied().chain(self.uefi_variables)
    }

    /// Returns all chunks that verification reads and garbage collection keeps: every entry except those of zeroes.
    pub(crate) fn stored_chunks(&self) -> impl Iterator<Item = ChunkRef> {
        self.entries().filter(|chunk| *chunk != ChunkRef::ZEROES)
    }

    pub(crate) fn encode(&self, marker: &ChunkMac, id: &BackupId) -> Result<Vec<u8>, RepositoryError> {
        let head = serde_json::to_vec(&self.head)
            .map_err(|_| RepositoryError::Failed("cannot serialise an index header"))?;
        let is_format_2 = matches!(id, BackupId::Generation(_));
        let mut stored = [if is_format_2 { MAGIC_2 } else { MAGIC_1 }, &head, b"\n"].concat();
        let table: BTreeSet<_> = self.entries().filter_map(|chunk| chunk.generation).collect();
        let table = Vec::from_iter(table);
        let number = |number: usize| u32::try_from(number).unwrap_or(u32::MAX).to_be_bytes();
        if is_format_2 {
            stored.extend(number(table.len()));
            for generation in &table {
                stored.extend(generation.started_unix_ms.to_be_bytes());
                stored.extend(generation.backup.as_bytes());
            }
        }
        for chunk in self.entries() {
            stored.extend_from_slice(&chunk.name.0);
            if is_format_2 {
                stored.extend(number(table.partition_point(|other| Some(*other) < chunk.generation)));
            }
        }
        let mark = marker.append_tag(id.path().as_bytes(), &stored);
        stored.extend_from_slice(&mark);
        Ok(stored)
    }

    pub(crate) fn decode(marker: &ChunkMac, path: &str, stored: &[u8]) -> Result<Index, &'static str> {
        let bytes = marker.verify_tag(path.as_bytes(), stored).ok_or("its authentication tag is invalid")?;
        let (head, body) = split(bytes)?;
        let chunks =
            if bytes.starts_with(MAGIC_2) { chunks_of_format_2(body) } else { chunks_of_format_1(body) };
        let count = head.chunks() + u64::from(head.has_uefi_variables);
        let chunks = chunks.filter(|chunks| chunks.len() as u64 == count);
        let mut chunks = chunks.ok_or("its chunk count does not match the disk size")?;
        let uefi_variables = chunks.pop_if(|_| head.has_uefi_variables);
        Ok(Index { head, chunks, uefi_variables })
    }
}

fn chunks_of_format_1(body: &[u8]) -> Option<Vec<ChunkRef>> {
    let (names, []) = body.as_chunks::<NAME_BYTES>() else { return None };
    Some(names.iter().map(|name| ChunkRef { generation: None, name: ChunkName(*name) }).collect())
}

fn chunks_of_format_2(body: &[u8]) -> Option<Vec<ChunkRef>> {
    let number = |bytes: &[u8; 4]| usize::try_from(u32::from_be_bytes(*bytes)).ok();
    let (count, body) = body.split_first_chunk()?;
    let (table, entries) = body.split_at_checked(number(count)?.checked_mul(GENERATION_BYTES)?)?;
    let (table, _) = table.as_chunks::<GENERATION_BYTES>();
    let (entries, []) = entries.as_chunks::<ENTRY_BYTES>() else { return None };
    let chunk = |entry: &[u8; ENTRY_BYTES]| {
        let name = ChunkName(*entry.first_chunk()?);
        if name == ChunkName::ZEROES {
            return Some(ChunkRef::ZEROES);
        }
        let row = table.get(number(entry.last_chunk()?)?)?;
        let started_unix_ms = i64::from_be_bytes(*row.first_chunk()?);
        let backup = Uuid::from_bytes(*row.last_chunk()?);
        Some(ChunkRef { generation: Some(Generation { started_unix_ms, backup }), name })
    };
    entries.iter().map(chunk).collect()
}
