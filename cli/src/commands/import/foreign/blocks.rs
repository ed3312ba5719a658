//! Reads the blocks of a disk in local files, for an upload that streams into its volume.

use std::io::Read;
use std::os::unix::fs::MetadataExt as _;
use std::path::PathBuf;

use rempart_block_stream::BLOCK_BYTES;
use rempart_decompress::CompressionFormat;
use rempart_foreign_vm::vmdk::StreamHeader;
use sha2::{Digest as _, Sha256};
use tempfile::TempPath;

use crate::commands::image::{QemuImage, Segment, open_segments, temporary_directory, truncated};
use crate::commands::import::stream::{BlockSource, BlockWriter};
use crate::plumbing::failure::{Failure, Result};
use crate::plumbing::untrusted::sanitise;

/// The way in which a disk is read.
pub(super) enum DiskReader {
    /// In one pass, as a raw disk.
    Raw,
    /// In one pass, as a stream-optimised VMDK.
    Vmdk(StreamHeader),
    /// Through QEMU, which skips holes and can resume anywhere. The image may be in a temporary file.
    Qemu { image: QemuImage, _staged: Option<TempPath> },
}

/// A disk in local files.
pub(super) struct LocalDisk {
    pub(super) name: String,
    pub(super) chunks: Vec<Segment>,
    pub(super) compression: Option<CompressionFormat>,
    /// The size below which a raw disk is truncated.
    pub(super) min_raw_bytes: u64,
    pub(super) reader: DiskReader,
}

/// Returns a digest of the sizes and modification times of these files; nothing if one is a device, whose time means nothing.
pub(super) fn version_of_files(label: &str, mut files: Vec<PathBuf>) -> String {
    files.sort();
    let mut digest = Sha256::new_with_prefix(label);
    for file in files {
        let Some(metadata) = file.metadata().ok().filter(std::fs::Metadata::is_file) else {
            return String::new();
        };
        digest.update(format!("{file:?} {} {}.{}", metadata.size(), metadata.mtime(), metadata.mtime_nsec()));
    }
    hex::encode(digest.finalize())
}

/// Delivers a raw disk that is read from `offset` to its end.
pub(super) fn read_raw(
    mut disk: impl Read,
    mut offset: u64,
    writer: &mut BlockWriter,
) -> std::io::Result<()> {
    let mut piece = Vec::new();
    while disk.by_ref().take(16 * BLOCK_BYTES as u64).read_to_end(&mut piece)? > 0 {
        piece.resize(piece.len().next_multiple_of(BLOCK_BYTES), 0);
        writer.append(offset, &piece)?;
        offset += piece.len() as u64;
        piece.clear();
    }
    Ok(())
}

impl BlockSource for LocalDisk {
    fn version(&self) -> Result<String> {
        let mut files: Vec<PathBuf> = self.chunks.iter().map(|chunk| chunk.path.clone()).collect();
        if let DiskReader::Qemu { image, .. } = &self.reader {
            files.extend(image.data_files());
        }
        Ok(version_of_files(&self.name, files))
    }

    fn can_change_unnoticed(&self) -> bool {
        self.chunks.iter().any(|chunk| !chunk.path.is_file())
    }

    fn read(&self, writers: &mut [BlockWriter]) -> Result<()> {
        let (writer, stream) = (&mut writers[0], || open_segments(&self.chunks, self.compression, |_| {}));
        let read = match &self.reader {
            DiskReader::Raw => {
                let mut disk = stream().take(u64::MAX);
                let read = read_raw(&mut disk, 0, writer);
                let missing = self.min_raw_bytes.saturating_sub(u64::MAX - disk.limit());
                if read.is_ok() && missing > 0 {
                    return Err(truncated(&self.name, missing));
                }
                read
            }
            DiskReader::Vmdk(header) => header
                .read_grains(std::io::BufReader::with_capacity(1 << 20, stream()), |offset, grain| {
                    writer.append(offset, grain)
                }),
            DiskReader::Qemu { image, .. } => {
                let (directory, start) = (temporary_directory()?, writer.skip_uploaded());
                image.export(&directory.path().join("nbd")).and_then(|mut export| {
                    export.read_data(start..u64::MAX, BLOCK_BYTES as u64, |offset, blocks| {
                        writer.append(offset, blocks)
                    })
                })
            }
        };
        read.and_then(|()| writer.finish()).map_err(|error| {
            let why =
                error.to_string().lines().next().unwrap_or_default().chars().take(300).collect::<String>();
            Failure::usage(sanitise(&format!("cannot read {}: {why}", self.name)))
                .next("Check that the file is complete and not in use")
        })
    }
}
