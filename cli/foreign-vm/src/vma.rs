//! Reads a Proxmox backup in the format VMA, in one pass, because it is usually compressed.
//!
//! A header with the guest's configuration and its devices is followed by extents. Each has up to 59 clusters of 64 KiB, of any
//! devices and in any order, without their blocks of zeros. Nothing marks the end, so a backup is complete only if it has every
//! cluster. Checksums cover the headers but not the data.

use std::collections::{BTreeMap, HashMap};
use std::io::{Error, ErrorKind, Read, Result};

use md5::{Digest as _, Md5};

use crate::MAX_DISK_BYTES;

#[cfg(test)]
mod tests;
#[cfg(test)]
mod writer;

/// The first bytes of a backup.
pub const MAGIC: &[u8] = b"VMA\0";

const BLOCK_BYTES: usize = 4096;
/// Size of a cluster.
pub const CLUSTER_BYTES: u64 = 16 * BLOCK_BYTES as u64;
const EXTENT_HEADER_BYTES: usize = 512;
/// Offsets of the header's tables, which have 256 entries each.
const CONFIG_NAMES: usize = 2044;
const CONFIG_DATA: usize = 3068;
const DEVICES: usize = 4096;
/// The limits of the header's size. After the tables, it has the strings that they point to.
const HEADER_BYTES: std::ops::RangeInclusive<usize> = 12288..=(16 << 20);

/// A disk in a backup.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Device {
    /// The device name, such as `drive-scsi0`.
    pub name: String,
    /// The capacity of the disk.
    pub size_bytes: u64,
}

/// The header of a backup.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Header {
    /// The configuration of the guest.
    pub config: String,
    /// The disks, by their ids.
    pub devices: BTreeMap<u8, Device>,
    /// The id of the backup, which every extent repeats.
    id: Vec<u8>,
}

fn corrupt(why: &str) -> Error {
    Error::new(ErrorKind::InvalidInput, format!("it is corrupt: {why}"))
}

/// Returns the big-endian number in `length` bytes at `offset`; 0 if those do not exist.
fn number(bytes: &[u8], offset: usize, length: usize) -> u64 {
    bytes.iter().skip(offset).take(length).fold(0, |value, byte| value << 8 | u64::from(*byte))
}

fn index(bytes: &[u8], offset: usize) -> usize {
    usize::try_from(number(bytes, offset, 4)).unwrap_or(usize::MAX)
}

/// Returns whether the 16 bytes at `offset` are the digest of a header in which they are zero.
fn has_valid_checksum(header: &[u8], offset: usize) -> bool {
    let digest =
        Md5::new_with_prefix(&header[..offset]).chain_update([0; 16]).chain_update(&header[offset + 16..]);
    digest.finalize()[..] == header[offset..offset + 16]
}

/// Appends up to `length` bytes to `buffer`, and returns whether there were that many.
fn read_more(backup: &mut impl Read, length: usize, buffer: &mut Vec<u8>) -> Result<bool> {
    Ok(backup.take(length as u64).read_to_end(buffer)? == length)
}

impl Header {
    /// Reads the header from the start of a backup.
    pub fn read(backup: &mut impl Read) -> Result<Header> {
        let (mut header, truncated) =
            (Vec::new(), || Error::new(ErrorKind::UnexpectedEof, "it is incomplete: it ends in its header"));
        if !read_more(backup, 60, &mut header)? {
            return Err(truncated());
        }
        if !header.starts_with(MAGIC) || number(&header, 4, 4) != 1 {
            return Err(Error::new(ErrorKind::InvalidInput, "it is not a VMA backup of version 1"));
        }
        let size = Some(index(&header, 56)).filter(|size| HEADER_BYTES.contains(size));
        if !read_more(
            backup,
            size.ok_or_else(|| corrupt("its header has an invalid size"))? - 60,
            &mut header,
        )? {
            return Err(truncated());
        }
        if !has_valid_checksum(&header, 32) {
            return Err(corrupt("the checksum of its header does not match"));
        }
        let strings = header.get(index(&header, 48)..).unwrap_or_default();
        let text = |pointer_offset: usize| {
            // The length of a string is the only little-endian number in the format.
            let (length, rest) = strings
                .get(Some(index(&header, pointer_offset)).filter(|at| *at > 0)?..)?
                .split_first_chunk()?;
            let bytes = rest.get(..u16::from_le_bytes(*length).into())?;
            Some(String::from_utf8_lossy(bytes).trim_end_matches('\0').to_owned())
        };
        let position = (0..256).find(|position| {
            text(CONFIG_NAMES + 4 * position).is_some_and(|name| name == "qemu-server.conf")
        });
        let config = position.and_then(|position| text(CONFIG_DATA + 4 * position));
        let device = |id: u8| {
            let entry = DEVICES + 32 * usize::from(id);
            Some((id, Device { name: text(entry)?, size_bytes: number(&header, entry + 8, 8) }))
        };
        let devices: BTreeMap<u8, Device> = (1..=u8::MAX).filter_map(device).collect();
        if devices.values().any(|device| device.size_bytes > MAX_DISK_BYTES) {
            return Err(Error::new(
                ErrorKind::InvalidInput,
                format!("it has a disk of more than {} TiB", MAX_DISK_BYTES >> 40),
            ));
        }
        let config = config.ok_or_else(|| corrupt("it has no qemu-server.conf"))?;
        Ok(Header { config, devices, id: header[8..24].to_vec() })
    }

    /// Reads the rest of the backup, and passes each cluster to `write` once, with the id of its device and its offset. A cluster of zeros
    /// is empty, and the last one of a device is padded with zeros.
    pub fn read_data(
        &self,
        backup: &mut impl Read,
        mut write: impl FnMut(u8, u64, &[u8]) -> Result<()>,
    ) -> Result<()> {
        // Each entry has the bits of 64 clusters, so that memory grows with the data that was read and not with a declared size.
        let mut seen: HashMap<(u8, u64), u64> = HashMap::new();
        let (mut counts, mut header, mut data) = ([0_u64; 256], Vec::new(), Vec::new());
        'extents: loop {
            header.clear();
            if !read_more(backup, EXTENT_HEADER_BYTES, &mut header)? {
                break;
            }
            if !header.starts_with(b"VMAE") || header[8..24] != self.id || !has_valid_checksum(&header, 24) {
                return Err(corrupt("the checksum of an extent does not match"));
            }
            for entry in header[40..].as_chunks::<8>().0.iter().filter(|entry| entry[3] != 0) {
                let (mask, id, cluster) = (number(entry, 0, 2), entry[3], number(entry, 4, 4));
                let device =
                    self.devices.get(&id).filter(|device| cluster * CLUSTER_BYTES < device.size_bytes);
                let size_bytes = device.ok_or_else(|| corrupt("it has data outside its disks"))?.size_bytes;
                let bits = seen.entry((id, cluster / 64)).or_default();
                if std::mem::replace(bits, *bits | 1 << (cluster % 64)) == *bits {
                    return Err(corrupt("it has the same data twice"));
                }
                data.clear();
                for block in (0..16).filter(|block| mask >> block & 1 == 1) {
                    data.resize(block * BLOCK_BYTES, 0);
                    if !read_more(backup, BLOCK_BYTES, &mut data)? {
                        break 'extents;
                    }
                }
                counts[usize::from(id)] += 1;
                if mask != 0 {
                    // The last blocks may be beyond the end of the disk.
                    data.truncate(
                        usize::try_from(size_bytes - cluster * CLUSTER_BYTES).unwrap_or(usize::MAX),
                    );
                    data.resize(16 * BLOCK_BYTES, 0);
                }
                write(id, cluster * CLUSTER_BYTES, &data)?;
            }
        }
        for (id, device) in &self.devices {
            let (count, total) = (counts[usize::from(*id)], device.size_bytes.div_ceil(CLUSTER_BYTES));
            if count < total {
                let why =
                    format!("it is incomplete: it has only {} % of {}", count * 100 / total, device.name);
                return Err(Error::new(ErrorKind::UnexpectedEof, why));
            }
        }
        Ok(())
    }
}
