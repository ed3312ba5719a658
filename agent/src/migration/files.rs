//! Sends sparse files over a channel, byte for byte. Snapshots and encryption are part of a volume's file, so this needs no key.
//!
//! A file is a [`FileHead`], then extents of an offset, a length and the data, and last an extent of length 0. The target confirms it.

use super::Result;
use super::channel::Channel;
use crate::desired::Blob;
use rustix::fs::{SeekFrom, seek};
use serde::{Deserialize, Serialize};
use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt as _;
use std::time::{Duration, Instant};
use uuid::Uuid;

const MAX_EXTENT_BYTES: usize = 1 << 20;
/// Size of an extent's offset and length.
const EXTENT_HEADER_BYTES: usize = 12;
/// Bytes between two syncs, which keeps a volume from filling the page cache.
const SYNC_INTERVAL_BYTES: u64 = 64 << 20;

/// The identity of a file. Each host derives its own path from it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum FileRole {
    Image(Blob),
    Volume(Uuid),
    /// The UEFI variables that are saved with a volume: those of a snapshot, or else its initial ones.
    SavedVariables(Uuid, Option<Uuid>),
    /// The TPM state that is saved with a volume: that of a snapshot, or else the latest one.
    SavedTpm(Uuid, Option<Uuid>),
    Seed,
    UefiVariables,
    /// The working copy of the TPM. QEMU updates it at the end of a live migration.
    TpmState,
    TpmLease,
    /// The saved copy of an encrypted serial log. It comes before the log, which then goes to memory.
    EncryptedSerialLog,
    SerialLog,
    PreviousSerialLog,
}

/// The message before a file's content. `None` in its place ends the files.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct FileHead {
    pub(super) role: FileRole,
    pub(super) size_bytes: u64,
    /// The file's allocated size.
    pub(super) allocated_bytes: u64,
}

/// Sends the first `size_bytes` of a file, without its holes. Calls `sent` with the size of each extent.
pub(super) fn send(
    channel: &mut Channel,
    file: &File,
    size_bytes: u64,
    sent: &mut impl FnMut(u64) -> Result<()>,
) -> Result<()> {
    let mut buffer = vec![0; EXTENT_HEADER_BYTES + MAX_EXTENT_BYTES];
    let mut offset = 0;
    while offset < size_bytes {
        offset = match seek(file, SeekFrom::Data(offset)) {
            Err(rustix::io::Errno::NXIO) => break,
            found => found.map_err(io::Error::from)?,
        };
        let end = seek(file, SeekFrom::Hole(offset)).map_err(io::Error::from)?.min(size_bytes);
        while offset < end {
            let length =
                u32::try_from((end - offset).min(MAX_EXTENT_BYTES as u64)).map_err(io::Error::other)?;
            let extent = &mut buffer[..EXTENT_HEADER_BYTES + length as usize];
            extent[..8].copy_from_slice(&offset.to_be_bytes());
            extent[8..EXTENT_HEADER_BYTES].copy_from_slice(&length.to_be_bytes());
            file.read_exact_at(&mut extent[EXTENT_HEADER_BYTES..], offset)?;
            channel.write(extent)?;
            offset += u64::from(length);
            sent(length.into())?;
        }
    }
    Ok(channel.write(&[0; EXTENT_HEADER_BYTES])?)
}

/// Receives the content of a file into an empty one, and syncs it.
pub(super) fn receive(channel: &mut Channel, file: &File, size_bytes: u64) -> io::Result<()> {
    file.set_len(size_bytes)?;
    let mut buffer = vec![0; MAX_EXTENT_BYTES];
    let mut unsynced = 0;
    loop {
        let (mut offset, mut length) = ([0; 8], [0; 4]);
        channel.read(&mut offset)?;
        channel.read(&mut length)?;
        let (offset, length) = (u64::from_be_bytes(offset), u32::from_be_bytes(length));
        if length == 0 {
            return file.sync_all();
        }
        let data =
            buffer.get_mut(..length as usize).filter(|_| offset.saturating_add(length.into()) <= size_bytes);
        let data = data.ok_or_else(|| io::Error::other("an extent exceeds its file"))?;
        channel.read(data)?;
        file.write_all_at(data, offset)?;
        unsynced += u64::from(length);
        if unsynced >= SYNC_INTERVAL_BYTES {
            file.sync_data()?;
            unsynced = 0;
        }
    }
}

/// A bandwidth limit. It allows no bursts after an idle period.
pub(super) struct Throttle {
    mib_per_second: Option<u32>,
    next: Instant,
}

impl Throttle {
    pub(super) fn new(mib_per_second: Option<u32>) -> Self {
        Self { mib_per_second, next: Instant::now() }
    }

    /// Sleeps for as long as `bytes` take at the limit.
    pub(super) fn pace(&mut self, bytes: u64) {
        let Some(limit) = self.mib_per_second else { return };
        let cost = Duration::from_nanos(bytes * 1_000_000_000 / (u64::from(limit) << 20));
        self.next = (self.next + cost).max(Instant::now());
        std::thread::sleep(self.next.saturating_duration_since(Instant::now()));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::fs::MetadataExt as _;
    use std::sync::Arc;

    #[test]
    fn a_copy_has_the_same_bytes_and_the_same_holes() {
        let runtime = tokio::runtime::Runtime::new().unwrap();
        let (near, far) = tokio::io::duplex(4096);
        let [mut near, mut far] =
            [near, far].map(|end| Channel::new(end, runtime.handle().clone(), Arc::new(|| false)));
        let [original, copy] = [(); 2].map(|()| tempfile::tempfile().unwrap());
        let size_bytes = 64 << 20;
        original.set_len(size_bytes).unwrap();
        let data: Vec<u8> = (1..=u8::MAX).cycle().take(MAX_EXTENT_BYTES + 5000).collect();
        for offset in [0, 40 << 20] {
            original.write_all_at(&data, offset).unwrap();
        }
        let mut sent = 0;
        std::thread::scope(|scope| {
            scope.spawn(|| receive(&mut far, &copy, size_bytes).unwrap());
            send(&mut near, &original, size_bytes, &mut |bytes| {
                sent += bytes;
                Ok(())
            })
            .unwrap();
        });
        let content = |file: &File| {
            let mut bytes = vec![0; usize::try_from(size_bytes).unwrap()];
            file.read_exact_at(&mut bytes, 0).unwrap();
            bytes
        };
        assert!(content(&copy) == content(&original));
        assert!(sent < 3 << 20 && copy.metadata().unwrap().blocks() * 512 < 4 << 20, "{sent}");
    }
}
