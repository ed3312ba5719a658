//! Black-box tests of repositories in a directory and in a bucket: a restore returns the data that was backed up, whatever happened in
//! between.

#![allow(clippy::unwrap_used)] // a test: what cannot be unwrapped fails it

mod bucket;
mod changed_ranges;
mod collection;
mod control_plane;
mod faulty;
mod golden;
mod program;
mod random;
mod simulation;
mod uefi_variables;

use std::io;
use std::path::Path;
use std::time::Duration;

use rempart_backup_repository::index::IndexHeader;
use rempart_backup_repository::key::Identity;
use rempart_backup_repository::location::Location;
use rempart_backup_repository::{
    Archive, BackupId, BackupOutcome, CHUNK_BYTES, DiskImageWriter, Format, GcOutcome, Generation, Lineage,
    Repository, Retention, SourceDisk, Store, seal,
};
use uuid::Uuid;

const WORKSPACE: &str = "workspace";
const VOLUME: Uuid = Uuid::from_u128(0x0193_a1b2_c3d4_7000_8000_0000_0000_0001);
/// No grace period: unused chunks are deleted at once.
const NOW: Duration = Duration::ZERO;

/// A disk in memory, which may fail to be read from some offset on.
#[derive(Clone)]
struct MemoryDisk {
    bytes: Vec<u8>,
    fails_at: Option<u64>,
}

impl SourceDisk for MemoryDisk {
    fn read(&mut self, offset: u64, buffer: &mut [u8]) -> io::Result<()> {
        if self.fails_at.is_some_and(|at| offset >= at) {
            return Err(io::Error::other("the agent was killed"));
        }
        let at = usize::try_from(offset).unwrap();
        buffer.copy_from_slice(&self.bytes[at..at + buffer.len()]);
        Ok(())
    }
}

fn directory(path: &Path) -> Store {
    Store::open(&Location::Directory(path.to_owned())).unwrap()
}

async fn repository(store: &Store, owner: &Identity) -> Repository {
    let keys = seal::host_keys(owner, VOLUME).unwrap();
    Repository::open(store.subtree(&format!("{WORKSPACE}/{VOLUME}")), VOLUME, &keys).await.unwrap()
}

/// Returns the generation of the backup started at this time.
fn generation(started_unix_ms: i64) -> Generation {
    Generation { started_unix_ms, backup: Uuid::from_u128(0xbac) }
}

/// Stores a backup in format 2, optionally based on the backup taken at `base`.
async fn take(repository: &Repository, bytes: &[u8], taken_unix_ms: i64, base: Option<i64>) -> BackupOutcome {
    let disk = MemoryDisk { bytes: bytes.to_vec(), fails_at: None };
    let lineage = Lineage { generation: generation(taken_unix_ms), base: base.map(generation) };
    repository.take(head(bytes.len(), taken_unix_ms), Some(lineage), disk, None).await.unwrap()
}

async fn take_format_1(repository: &Repository, bytes: &[u8], taken_unix_ms: i64) -> BackupOutcome {
    let disk = MemoryDisk { bytes: bytes.to_vec(), fails_at: None };
    repository.take(head(bytes.len(), taken_unix_ms), None, disk, None).await.unwrap()
}

/// Returns the controllers' view of backups taken at these times, with none being written.
fn retention(live: &[i64], doomed: &[i64]) -> Retention {
    let [live, doomed] = [live, doomed].map(|moments| moments.iter().copied().map(generation).collect());
    Retention { live, protected: Vec::new(), doomed, horizon_unix_ms: i64::MAX }
}

fn head(bytes: usize, taken_unix_ms: i64) -> IndexHeader {
    IndexHeader {
        volume: VOLUME,
        name: "data".to_owned(),
        taken_unix_ms,
        size_bytes: bytes as u64,
        machine: None,
        has_uefi_variables: false,
        tpm_state: None,
        recipient: None,
        record: None,
    }
}

/// Restores the disk of a backup using only the private key.
async fn restored(store: &Store, owner: &Identity, id: &BackupId) -> Result<Vec<u8>, String> {
    let archive = Archive::open(store.subtree(&format!("{WORKSPACE}/{VOLUME}")), VOLUME, owner).await;
    let archive = archive.map_err(|error| error.to_string())?;
    let index =
        archive.repository().index(id).await.map_err(|error| error.to_string())?.ok_or("no such backup")?;
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("disk");
    let mut output = DiskImageWriter::create(&path, Format::Raw, index.head.size_bytes).unwrap();
    archive.restore(&index, &mut output).await.map_err(|error| error.to_string())?;
    output.finish().unwrap();
    Ok(std::fs::read(path).unwrap())
}

/// Returns disk contents that differ from chunk to chunk. Every third chunk is all zeroes.
fn disk(chunks: usize, rest: usize, salt: u8) -> Vec<u8> {
    let byte = |at: usize| match at / CHUNK_BYTES {
        chunk if chunk % 3 == 2 => 0,
        chunk => u8::try_from((at + chunk) % 253).unwrap() ^ salt,
    };
    (0..chunks * CHUNK_BYTES + rest).map(byte).collect()
}

/// Returns every chunk below `path`.
fn chunks(path: &Path) -> Vec<std::path::PathBuf> {
    let mut found = Vec::new();
    for entry in std::fs::read_dir(path).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            found.extend(chunks(&path));
        } else if path.iter().any(|part| part == "chunks") {
            found.push(path);
        }
    }
    found.sort();
    found
}
