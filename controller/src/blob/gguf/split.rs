//! Joins the parts of a split model, which arrive concatenated, into the file that `llama-gguf-split --merge` would write.
//!
//! ```text
//!   metadata, descriptions 1 | data 1 | descriptions 2 | data 2   ──>   metadata, descriptions 1 and 2 | data 1 | data 2
//! ```
//!
//! Every model is thus stored as one file, so neither hosts nor the images of endpoints know about parts.

use std::collections::VecDeque;
use std::fs::File;
use std::io::{self, BufReader, Read as _, Seek as _, SeekFrom};
use std::ops::Range;
use std::os::unix::fs::FileExt as _;

use rustix::fs::{FallocateFlags, fallocate};

use super::{GgufError, Header, MAX_HEADER_BYTES};

const CHUNK_BYTES: u64 = 4 << 20;
const MAX_ALIGNMENT: u64 = 1 << 20;
/// The position of the number of tensors in a header.
const TENSOR_COUNT: Range<u64> = 8..16;
/// The signature and the version with which a part begins. Splitting is newer than version 2 of the format.
const PART_START: u64 = u64::from_be_bytes(*b"GGUF\x03\0\0\0");

/// The metadata that every part has.
#[derive(Default)]
pub(super) struct SplitEntries {
    pub(super) index: u64,
    pub(super) count: u64,
    pub(super) count_position: Range<u64>,
    /// The number of tensors in all parts together.
    pub(super) tensors: u64,
}

/// An iterator over the bytes of a joined model. It consumes the file with the parts.
pub(in crate::blob) struct JoinedModel<'a> {
    parts: &'a File,
    header: Vec<u8>,
    /// The position of each part's data that has not been read yet, and the length of the padding that the part lacks.
    data: VecDeque<(Range<u64>, u64)>,
}

/// Validates the parts in `file`, and returns the joined model; `None` if the file is not split.
pub(in crate::blob) fn join(mut file: &File, size_bytes: u64) -> Result<Option<JoinedModel<'_>>, GgufError> {
    file.rewind()?;
    let first = Header::read(file, MAX_HEADER_BYTES)?;
    let SplitEntries { count: count @ 2.., .. } = first.split else { return Ok(None) };
    let (mut header, mut data) = (read_range(file, 0..first.descriptions.start)?, VecDeque::new());
    let (mut start, mut data_bytes, mut tensors) = (0, 0, 0);
    for index in 0..count {
        file.seek(SeekFrom::Start(start))?;
        let limit_bytes = MAX_HEADER_BYTES.saturating_sub(header.len() as u64);
        let part = (start < size_bytes).then(|| Header::read(file, limit_bytes)).transpose()?;
        let Some(part) = part.filter(|part| part.split.index == index) else {
            // A part that is cut short seems to extend into the next one, whose start is then overlooked.
            return Err(match data.back() {
                Some((Range { start: from, end }, _))
                    if find_part(file, *from)?.is_some_and(|next| next < *end) =>
                {
                    GgufError::Truncated
                }
                _ => GgufError::MissingPart { number: index + 1, count },
            });
        };
        if part.alignment != first.alignment.min(MAX_ALIGNMENT) {
            return Err(GgufError::MixedAlignments);
        }
        if part.split.count != count {
            return Err(GgufError::MixedParts);
        }
        // A part without tensors may end before its padding.
        let data_start = start + if part.data_bytes == 0 { part.descriptions.end } else { part.data_start };
        let least_end = data_start.saturating_add(part.data_bytes);
        if least_end > size_bytes {
            return Err(GgufError::Truncated);
        }
        header.extend(shifted_descriptions(file, start, &part, data_bytes)?);
        tensors += part.offset_positions.len() as u64;
        start = find_part(file, least_end)?.unwrap_or(size_bytes);
        if part.data_bytes > 0 {
            let length = start - data_start;
            let padded = length.next_multiple_of(first.alignment);
            data.push_back((data_start..start, padded - length));
            data_bytes += padded;
        }
    }
    if tensors != first.split.tensors || start != size_bytes {
        return Err(GgufError::MixedParts);
    }
    slice(&mut header, TENSOR_COUNT).copy_from_slice(&tensors.to_le_bytes());
    // With a count of parts, the engine would look for their files.
    slice(&mut header, first.split.count_position).fill(0);
    header.resize(header.len().next_multiple_of(in_memory(first.alignment)), 0);
    Ok(Some(JoinedModel { parts: file, header, data }))
}

/// Returns the descriptions of the tensors in the part at `start`, with `shift` added to their offsets.
fn shifted_descriptions(file: &File, start: u64, part: &Header, shift: u64) -> io::Result<Vec<u8>> {
    let mut bytes = read_range(file, start..start + part.descriptions.end)?;
    for &position in &part.offset_positions {
        let field = slice(&mut bytes, position..position + 8);
        let offset = u64::from_le_bytes(std::array::from_fn(|index| field[index]));
        field.copy_from_slice(&(offset + shift).to_le_bytes());
    }
    Ok(bytes.split_off(in_memory(part.descriptions.start)))
}

/// Returns the position of the next part. It has to be searched for, because a header does not state the length of its last tensor.
fn find_part(mut file: &File, from: u64) -> io::Result<Option<u64>> {
    file.seek(SeekFrom::Start(from))?;
    let mut last_bytes = 0_u64;
    for (position, byte) in (from..).zip(BufReader::new(file).bytes()) {
        last_bytes = last_bytes << 8 | u64::from(byte?);
        if last_bytes == PART_START {
            return Ok(Some(position - 7));
        }
    }
    Ok(None)
}

fn read_range(file: &File, range: Range<u64>) -> io::Result<Vec<u8>> {
    let mut bytes = vec![0; in_memory(range.end - range.start)];
    file.read_exact_at(&mut bytes, range.start).map(|()| bytes)
}

fn slice(bytes: &mut [u8], range: Range<u64>) -> &mut [u8] {
    &mut bytes[in_memory(range.start)..in_memory(range.end)]
}

#[allow(clippy::cast_possible_truncation)] // No length here exceeds `MAX_HEADER_BYTES`.
fn in_memory(length: u64) -> usize {
    length as usize
}

impl Iterator for JoinedModel<'_> {
    type Item = io::Result<Vec<u8>>;

    fn next(&mut self) -> Option<Self::Item> {
        if !self.header.is_empty() {
            return Some(Ok(std::mem::take(&mut self.header)));
        }
        let (Range { start, end }, padding) = self.data.pop_front()?;
        let length = CHUNK_BYTES.min(end - start);
        if length == 0 {
            return Some(Ok(vec![0; in_memory(padding)]));
        }
        self.data.push_front((start + length..end, padding));
        let chunk = read_range(self.parts, start..start + length);
        // This frees the space of what has been read. On a file system without holes, the model needs twice its size for a while.
        let _ = fallocate(self.parts, FallocateFlags::PUNCH_HOLE | FallocateFlags::KEEP_SIZE, start, length);
        Some(chunk)
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;

    use super::*;

    /// Returns a part of a model of two tensors. Each has 40 bytes, of a type whose size is not known.
    fn part(index: u8, count: u8, tensors: &[u8]) -> Vec<u8> {
        let long = |number: usize| number.to_le_bytes().to_vec();
        let mut file = [PART_START.to_be_bytes().into(), long(tensors.len()), long(3)].concat();
        for (key, value) in [("split.no", index), ("split.count", count), ("split.tensors.count", 2)] {
            file.extend([long(key.len()), key.into(), vec![0, 0, 0, 0, value]].concat());
        }
        for (position, name) in tensors.iter().enumerate() {
            file.extend(
                [long(1), vec![*name, 1, 0, 0, 0], long(32), vec![99, 0, 0, 0], long(64 * position)].concat(),
            );
        }
        for name in tensors {
            file = [padded(file), vec![*name; 40]].concat();
        }
        file
    }

    fn padded(mut file: Vec<u8>) -> Vec<u8> {
        file.resize(file.len().next_multiple_of(32), 0);
        file
    }

    fn joined(bytes: &[u8]) -> Result<Vec<u8>, GgufError> {
        let mut file =
            File::from(rustix::fs::memfd_create("parts", rustix::fs::MemfdFlags::CLOEXEC).unwrap());
        file.write_all(bytes).unwrap();
        Ok(join(&file, bytes.len() as u64)?.into_iter().flatten().flat_map(Result::unwrap).collect())
    }

    #[test]
    fn parts_are_joined_with_or_without_their_padding() {
        let parts = [part(0, 3, b""), part(1, 3, b"a"), part(2, 3, b"b")];
        for bytes in [parts.concat(), parts.map(padded).concat()] {
            assert_eq!(joined(&bytes).unwrap(), padded(part(0, 0, b"ab")));
        }
    }

    #[test]
    fn missing_or_foreign_parts_are_refused_and_no_damaged_byte_panics() {
        let (one, two) = (&part(0, 2, b"a")[..], &part(1, 2, b"b")[..]);
        assert!(matches!(joined(one), Err(GgufError::MissingPart { number: 2, count: 2 })));
        assert!(matches!(joined(&[two, one].concat()), Err(GgufError::MissingPart { number: 1, .. })));
        for rest in [part(1, 3, b"b"), part(1, 2, b"bc"), two.repeat(2)] {
            assert!(matches!(joined(&[one, &rest].concat()), Err(GgufError::MixedParts)));
        }
        for position in 0..one.len() + two.len() {
            let mut damaged = [one, two].concat();
            damaged[position] = 0xff;
            assert!(joined(&damaged).is_err() || position >= 8);
        }
    }
}
