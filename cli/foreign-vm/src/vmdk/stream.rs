//! Reads a stream-optimised VMDK in one pass, for the sources in which QEMU cannot seek: compressed or chunked files, and downloads.
//!
//! The header and the descriptor are followed by compressed grains, each with its offset. VMware puts the tables and a footer after the
//! grains, so a file is complete if it has that footer. QEMU puts the tables first, so a file is complete if it has every listed grain.

use std::io::{Error, ErrorKind, Read, Result};

use flate2::{Decompress, FlushDecompress, Status};

use super::{Descriptor, SECTOR_BYTES, SPARSE_MAGIC};
use crate::{MAX_DISK_BYTES, MAX_TEXT_BYTES};

/// The only size of grains that hypervisors write.
const GRAIN_BYTES: usize = 64 << 10;
/// The header's flags for compressed grains with markers.
const STREAM_FLAGS: u64 = 3 << 16;
/// Types of markers.
const END_OF_STREAM: u64 = 0;
const FOOTER: u64 = 3;

/// The first sector of a stream-optimised VMDK.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StreamHeader {
    /// Size of the disk.
    pub capacity_bytes: u64,
    /// The offset and the length of the descriptor.
    descriptor: (u64, u64),
    /// The offset of the grain tables, if they precede the grains.
    tables: Option<u64>,
    /// The offset of the first grain.
    grains: u64,
}

fn number(bytes: &[u8], offset: usize, length: usize) -> u64 {
    bytes[offset..offset + length].iter().rev().fold(0, |value, byte| value << 8 | u64::from(*byte))
}

fn corrupt(why: &str) -> Error {
    Error::new(ErrorKind::InvalidData, format!("it is corrupt: {why}"))
}

fn incomplete() -> Error {
    Error::new(ErrorKind::UnexpectedEof, "it is truncated")
}

/// Reads the next `length` bytes into `bytes`. Returns false if the file ends before.
fn read_next(file: &mut impl Read, length: u64, bytes: &mut Vec<u8>) -> Result<bool> {
    Ok(file.take(length).read_to_end(bytes)? as u64 == length)
}

fn skip(file: &mut impl Read, length: u64) -> Result<()> {
    if std::io::copy(&mut file.take(length), &mut std::io::sink())? == length {
        Ok(())
    } else {
        Err(incomplete())
    }
}

impl StreamHeader {
    /// Returns the header of a file that begins with these bytes, unless it is of another format or layout.
    pub fn parse(beginning: &[u8]) -> Option<StreamHeader> {
        let sector = beginning.get(..512).filter(|sector| sector.starts_with(SPARSE_MAGIC))?;
        let bytes_at = |offset| number(sector, offset, 8).checked_mul(SECTOR_BYTES);
        let (capacity_bytes, descriptor, grains) =
            (bytes_at(12)?, (bytes_at(28)?, bytes_at(36)?), bytes_at(64)?);
        // The directory has 4 bytes for each table, which has 512 grains.
        let directory_bytes =
            (capacity_bytes.div_ceil(512 * GRAIN_BYTES as u64) * 4).next_multiple_of(SECTOR_BYTES);
        let tables = bytes_at(56).map(|directory| directory.saturating_add(directory_bytes));
        let is_supported = number(sector, 8, 4) & STREAM_FLAGS == STREAM_FLAGS
            && bytes_at(20)? == GRAIN_BYTES as u64
            && number(sector, 44, 4) == 512
            && (1..=MAX_DISK_BYTES).contains(&capacity_bytes)
            && descriptor.0 >= SECTOR_BYTES
            && descriptor.1 <= MAX_TEXT_BYTES
            && [descriptor.0.checked_add(descriptor.1)?, tables.unwrap_or(grains), grains].is_sorted();
        is_supported.then_some(StreamHeader { capacity_bytes, descriptor, tables, grains })
    }

    /// Reads the whole file, and passes its grains to `write` in order, each with its offset. Everything else is zero.
    pub fn read_grains(
        &self,
        file: impl Read,
        mut write: impl FnMut(u64, &[u8]) -> Result<()>,
    ) -> Result<()> {
        // A small compressed file could otherwise keep the reader busy for days.
        let mut file = file.take(2 * self.capacity_bytes + (64 << 20));
        let listed = self.read_metadata(&mut file)?;
        let (mut marker, mut grain, mut inflater) = (Vec::new(), vec![0; GRAIN_BYTES], Decompress::new(true));
        let (mut count, mut next_offset, mut last_type) = (0, 0, None);
        let has_end = loop {
            marker.clear();
            if !read_next(&mut file, SECTOR_BYTES, &mut marker)? {
                break false;
            }
            let (value, length) = (number(&marker, 0, 8).saturating_mul(SECTOR_BYTES), number(&marker, 8, 4));
            if length == 0 {
                match number(&marker, 12, 4) {
                    END_OF_STREAM => break true,
                    other => last_type = Some(other),
                }
                skip(&mut file, value)?;
                continue;
            }
            if length > 2 * GRAIN_BYTES as u64
                || value >= self.capacity_bytes
                || !value.is_multiple_of(GRAIN_BYTES as u64)
            {
                return Err(corrupt("it has an invalid grain"));
            }
            if value < next_offset {
                return Err(Error::other(
                    "its grains are not in order, so it must be decompressed and joined first",
                ));
            }
            if !read_next(
                &mut file,
                (12 + length).next_multiple_of(SECTOR_BYTES) - SECTOR_BYTES,
                &mut marker,
            )? {
                return Err(incomplete());
            }
            inflater.reset(true);
            let status = inflater.decompress(&marker[12..], &mut grain, FlushDecompress::Finish);
            let wanted = (self.capacity_bytes - value).min(GRAIN_BYTES as u64);
            if !matches!(status, Ok(Status::StreamEnd)) || inflater.total_out() < wanted {
                return Err(corrupt("a grain cannot be decompressed"));
            }
            grain[usize::try_from(wanted).unwrap_or(GRAIN_BYTES)..].fill(0);
            write(value, &grain)?;
            (count, next_offset) = (count + 1, value + GRAIN_BYTES as u64);
        };
        // The checksum of a compressed file is at its end.
        std::io::copy(&mut file, &mut std::io::sink())?;
        let is_complete = match (last_type, listed) {
            _ if file.limit() == 0 => return Err(Error::other("it is far larger than its disk")),
            (None, Some(listed)) => count == listed,
            (last_type, None) => has_end && last_type == Some(FOOTER),
            // Old versions of VirtualBox put only the directory first.
            (Some(_), Some(_)) => has_end,
        };
        if is_complete { Ok(()) } else { Err(incomplete()) }
    }

    /// Reads up to the first grain. Returns the number of grains, if the tables come before them.
    fn read_metadata(&self, file: &mut impl Read) -> Result<Option<u64>> {
        let ((offset, length), mut bytes) = (self.descriptor, Vec::new());
        skip(file, offset)?;
        if !read_next(file, length, &mut bytes)? {
            return Err(incomplete());
        }
        if Descriptor::parse(&bytes).map_err(Error::other)?.parent.is_some() {
            return Err(Error::other("it is a snapshot, so it must be decompressed and joined first"));
        }
        let tables = self.tables.unwrap_or(self.grains);
        skip(file, tables - offset - length)?;
        let mut listed = 0;
        for _ in 0..(self.grains - tables) / SECTOR_BYTES {
            bytes.clear();
            if !read_next(file, SECTOR_BYTES, &mut bytes)? {
                return Err(incomplete());
            }
            // The entries 0 and 1 stand for zeros.
            listed += bytes.as_chunks::<4>().0.iter().filter(|entry| u32::from_le_bytes(**entry) > 1).count()
                as u64;
        }
        Ok(self.tables.map(|_| listed))
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;

    use super::*;

    /// Returns a disk of three grains and a sector in VMware's layout, whose second grain is missing.
    fn exported() -> Vec<u8> {
        let sector = |parts: &[&[u8]]| {
            let mut bytes = parts.concat();
            bytes.resize(bytes.len().next_multiple_of(512), 0);
            bytes
        };
        let numbers = [385_u64, 128, 1, 1].map(u64::to_le_bytes).concat();
        let rest = [0, u64::MAX, 2].map(u64::to_le_bytes).concat();
        let header = sector(&[b"KDMV", &[3, 0, 0, 0, 1, 0, 3, 0], &numbers, &512_u32.to_le_bytes(), &rest]);
        let grain = |number: u8, length: usize| {
            let mut encoder = flate2::write::ZlibEncoder::new(Vec::new(), flate2::Compression::fast());
            encoder.write_all(&vec![number + 1; length]).unwrap();
            let data = encoder.finish().unwrap();
            sector(&[
                &(u64::from(number) * 128).to_le_bytes(),
                &u32::try_from(data.len()).unwrap().to_le_bytes(),
                &data,
            ])
        };
        let metadata =
            |kind: u8| [sector(&[&1_u64.to_le_bytes(), &[0, 0, 0, 0, kind]]), header.clone()].concat();
        let descriptor = sector(&[b"# Disk DescriptorFile\nRW 385 SPARSE \"a.vmdk\"\n"]);
        let grains = [grain(0, GRAIN_BYTES), grain(2, GRAIN_BYTES), grain(3, 512)].concat();
        [header.clone(), descriptor, grains, metadata(1), metadata(2), metadata(3), vec![0; 512]].concat()
    }

    fn read(file: &[u8]) -> Result<Vec<(u64, u8, u8)>> {
        let mut grains = Vec::new();
        StreamHeader::parse(file).ok_or_else(incomplete)?.read_grains(file, |offset, grain| {
            grains.push((offset >> 16, grain[0], grain[GRAIN_BYTES - 1]));
            Ok(())
        })?;
        Ok(grains)
    }

    #[test]
    fn stream_is_read_whole_or_refused() {
        let file = exported();
        assert_eq!(read(&file).unwrap(), [(0, 1, 1), (2, 3, 3), (3, 4, 0)]);
        for length in (0..file.len()).step_by(256) {
            assert!(read(&file[..length]).is_err(), "{length}");
        }
    }

    #[test]
    fn no_damaged_field_causes_a_panic_or_a_grain_outside_the_disk() {
        let file = exported();
        for (offset, byte) in (0..file.len()).filter(|at| at % 512 < 80).flat_map(|at| [(at, 1), (at, 0xff)])
        {
            let mut damaged = file.clone();
            damaged[offset] ^= byte;
            if let (Ok(grains), Some(header)) = (read(&damaged), StreamHeader::parse(&damaged)) {
                assert!(grains.iter().all(|(number, ..)| number << 16 < header.capacity_bytes), "{offset}");
            }
        }
    }
}
