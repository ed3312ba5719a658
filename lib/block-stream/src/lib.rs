//! The body of a request that writes blocks into a volume, and the checksum of a volume (`docs/reference/volume-uploads.md`).
//!
//! ```text
//!   body     record, record, ...
//!   record   'D' offset length data     the range gets these bytes
//!            'Z' offset length          the range reads as zeroes
//! ```
//!
//! Offsets and lengths are big-endian 64-bit numbers of bytes, and multiples of [`BLOCK_BYTES`]. Records may come in any order, because
//! some backups store their blocks that way. Deliberately absent: disk formats and compression, so that hosts parse nothing else.

use std::fmt;
use std::ops::Range;
use std::str::FromStr;

#[cfg(test)]
mod tests;

/// Size of a block.
pub const BLOCK_BYTES: usize = 64 << 10;
/// Maximum sum of the lengths of a body's records. It bounds the work that one request causes.
pub const MAX_SPAN_BYTES: u64 = 16 << 30;
/// Size of a record without its data.
pub const HEADER_BYTES: usize = 17;

const DATA: u8 = b'D';
const ZEROES: u8 = b'Z';
static ZERO_BLOCK: [u8; BLOCK_BYTES] = [0; BLOCK_BYTES];

/// Returns whether a block has only zeroes.
pub fn is_zero(block: &[u8]) -> bool {
    block == ZERO_BLOCK
}

/// The checksum of a disk: the exclusive or of the 128-bit XXH3 hashes of its non-zero blocks, each seeded with the block's offset.
///
/// It depends neither on the order of the blocks nor on the size of the disk, and holes cost nothing. It detects accidents, not forgery.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Checksum(u128);

impl Checksum {
    /// Adds the whole blocks that begin at `offset`. Each block of a disk must be added at most once.
    pub fn add(&mut self, offset: u64, blocks: &[u8]) {
        for (offset, block) in (offset..).step_by(BLOCK_BYTES).zip(blocks.as_chunks::<BLOCK_BYTES>().0) {
            if !is_zero(block) {
                self.0 ^= xxhash_rust::xxh3::xxh3_128_with_seed(block, offset);
            }
        }
    }
}

impl fmt::Display for Checksum {
    fn fmt(&self, to: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(to, "{:032x}", self.0)
    }
}

impl FromStr for Checksum {
    type Err = std::num::ParseIntError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        u128::from_str_radix(text, 16).map(Self)
    }
}

/// The header of a record.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Record {
    /// The bytes of this range follow.
    Data(Range<u64>),
    /// This range reads as zeroes.
    Zeroes(Range<u64>),
}

/// A body under construction. It joins adjacent ranges of the same type into one record.
#[derive(Debug, Default)]
pub struct Encoder {
    bytes: Vec<u8>,
    /// The position of the last header in `bytes`, and its range.
    last: Option<(usize, Range<u64>)>,
    span_bytes: u64,
}

impl Encoder {
    /// Adds whole blocks.
    pub fn push_data(&mut self, offset: u64, blocks: &[u8]) {
        self.push(DATA, offset..offset + blocks.len() as u64);
        self.bytes.extend_from_slice(blocks);
    }

    /// Adds a range of whole blocks that read as zeroes.
    pub fn push_zeroes(&mut self, range: Range<u64>) {
        self.push(ZEROES, range);
    }

    fn push(&mut self, kind: u8, range: Range<u64>) {
        self.span_bytes += range.end - range.start;
        let (at, whole) = match self.last.take() {
            Some((at, last)) if self.bytes[at] == kind && last.end == range.start => {
                (at, last.start..range.end)
            }
            _ => {
                let at = self.bytes.len();
                self.bytes.extend([kind].into_iter().chain(range.start.to_be_bytes()).chain([0; 8]));
                (at, range)
            }
        };
        self.bytes[at + 9..at + HEADER_BYTES].copy_from_slice(&(whole.end - whole.start).to_be_bytes());
        self.last = Some((at, whole));
    }

    /// Returns the size of the body.
    pub fn size_bytes(&self) -> usize {
        self.bytes.len()
    }

    /// Returns the sum of the lengths of the records.
    pub fn span_bytes(&self) -> u64 {
        self.span_bytes
    }

    /// Returns the body.
    pub fn into_bytes(self) -> Vec<u8> {
        self.bytes
    }
}

/// The reason that a body is invalid.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum FormatError {
    /// A record has an unknown type.
    #[error("a record begins with neither D nor Z")]
    UnknownType,
    /// A range is empty, or does not consist of whole blocks.
    #[error(
        "the offset and length of a record must be multiples of {BLOCK_BYTES}, and its length must not be 0"
    )]
    Unaligned,
    /// A range ends after the volume.
    #[error("a record extends beyond the end of the volume")]
    OutOfRange,
    /// The records exceed [`MAX_SPAN_BYTES`].
    #[error("the records of one request cover more than {} GiB", MAX_SPAN_BYTES >> 30)]
    TooLong,
    /// The body ends within a record.
    #[error("the body ends in the middle of a record")]
    Truncated,
}

/// A checker of the headers in an untrusted body.
#[derive(Debug)]
pub struct Decoder {
    volume_bytes: u64,
    /// The bytes of the body that the records so far do not account for.
    unread_bytes: u64,
    span_bytes: u64,
}

impl Decoder {
    /// Starts on a body for a volume.
    pub fn new(body_bytes: u64, volume_bytes: u64) -> Self {
        Self { volume_bytes, unread_bytes: body_bytes, span_bytes: 0 }
    }

    /// Returns whether another header follows.
    pub fn has_record(&self) -> Result<bool, FormatError> {
        match self.unread_bytes {
            0 => Ok(false),
            unread if unread < HEADER_BYTES as u64 => Err(FormatError::Truncated),
            _ => Ok(true),
        }
    }

    /// Checks the next header. The caller then reads the record's data, if it has any.
    pub fn decode(&mut self, header: [u8; HEADER_BYTES]) -> Result<Record, FormatError> {
        let number = |at: usize| u64::from_be_bytes(std::array::from_fn(|index| header[at + index]));
        let (kind, offset, length) = (header[0], number(1), number(9));
        if kind != DATA && kind != ZEROES {
            return Err(FormatError::UnknownType);
        }
        if length == 0 || !(offset | length).is_multiple_of(BLOCK_BYTES as u64) {
            return Err(FormatError::Unaligned);
        }
        let end = offset
            .checked_add(length)
            .filter(|end| *end <= self.volume_bytes)
            .ok_or(FormatError::OutOfRange)?;
        self.span_bytes = self.span_bytes.saturating_add(length);
        if self.span_bytes > MAX_SPAN_BYTES {
            return Err(FormatError::TooLong);
        }
        let record_bytes = HEADER_BYTES as u64 + if kind == DATA { length } else { 0 };
        self.unread_bytes = self.unread_bytes.checked_sub(record_bytes).ok_or(FormatError::Truncated)?;
        Ok(if kind == DATA { Record::Data(offset..end) } else { Record::Zeroes(offset..end) })
    }
}
