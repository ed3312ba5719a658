//! Decides whether a disk is blank, and so may be formatted.
//!
//! The absence of a signature proves nothing: a database on a raw disk has none, and neither has a file system whose superblock is
//! damaged. So the contents decide. All that is ever written to a volume that the driver created empty is a file system, whose
//! metadata is at the start and recurs throughout, so samples are enough there. Any other volume is read completely.

use std::fs::File;
use std::io::{self, Seek as _, SeekFrom};
use std::os::unix::fs::FileExt as _;

use crate::csi::attachment::Origin;

const MIB: u64 = 1 << 20;
/// The unit of reads.
const CHUNK_BYTES: usize = 1 << 18;
/// The part at the start of a disk that is always read.
const HEAD_BYTES: u64 = 8 * MIB;
/// The size of a block group of ext4. The second one begins with a backup of the superblock.
const EXT4_GROUP_BYTES: u64 = 128 * MIB;
/// The number of evenly spaced samples. They include the start of each of the four allocation groups that XFS has by default.
const SAMPLES: u64 = 32;
/// A run of zeros that all file system metadata has, and that random bytes never have.
const ZERO_RUN: [u8; 16] = [0; 16];

/// Returns whether nothing has been written to a disk.
pub(super) fn is_blank(mut disk: &File, origin: Origin) -> io::Result<bool> {
    let size = disk.seek(SeekFrom::End(0))?;
    let is_zero = |chunk: &[u8]| chunk == &[0; CHUNK_BYTES][..chunk.len()];
    let is_random = |chunk: &[u8]| !chunk.chunks(ZERO_RUN.len()).any(|run| run == ZERO_RUN);
    let samples = || {
        let spread = (1..SAMPLES).map(move |index| size / SAMPLES * index);
        let others = [EXT4_GROUP_BYTES, size.saturating_sub(CHUNK_BYTES as u64)];
        (0..HEAD_BYTES).step_by(CHUNK_BYTES).chain(spread).chain(others).filter(move |offset| *offset < size)
    };
    match origin {
        Origin::Empty => all_chunks(disk, size, samples(), is_zero),
        Origin::EmptyEncrypted => {
            Ok(all_chunks(disk, size, samples(), is_zero)? || all_chunks(disk, size, samples(), is_random)?)
        }
        Origin::Unknown => all_chunks(disk, size, (0..size).step_by(CHUNK_BYTES), is_zero),
    }
}

fn all_chunks(
    disk: &File,
    size: u64,
    offsets: impl Iterator<Item = u64>,
    test: impl Fn(&[u8]) -> bool,
) -> io::Result<bool> {
    let mut buffer = vec![0; CHUNK_BYTES];
    for offset in offsets {
        let chunk =
            &mut buffer[..usize::try_from(size - offset).map_or(CHUNK_BYTES, |left| left.min(CHUNK_BYTES))];
        disk.read_exact_at(chunk, offset)?;
        if !test(chunk) {
            return Ok(false);
        }
    }
    Ok(true)
}
