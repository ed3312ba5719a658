//! Reads the descriptor of a VMDK disk, which names the files with its data and the disk that it is a snapshot of.
//!
//! QEMU opens any path that a descriptor names, and silently skips the lines that it does not understand. So it gets only descriptors
//! that [`Descriptor::rewritten`] has written.

use std::fmt::Write as _;

use crate::guest::RAW_DEVICE;
use crate::vmx::Settings;
use crate::{MAX_DISK_BYTES, MAX_TEXT_BYTES, Result};

mod stream;
#[cfg(test)]
mod tests;

pub use stream::StreamHeader;

/// Maximum number of extents of a disk, with those of its snapshots. QEMU keeps them all open.
pub const MAX_EXTENTS: usize = 960;
/// Maximum number of snapshots of a disk, which is VMware's limit.
pub const MAX_SNAPSHOTS: usize = 32;

const SECTOR_BYTES: u64 = 512;
const SPARSE_MAGIC: &[u8] = b"KDMV";
const NO_PARENT: u32 = u32::MAX;

/// One layer of a disk: its base, or the changes since a snapshot.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Descriptor {
    /// A number that changes whenever the layer is written.
    pub content_id: u32,
    /// The path of the layer below, and the content id that it must have.
    pub parent: Option<(String, u32)>,
    /// The files with the data, in order.
    pub extents: Vec<Extent>,
}

/// A file with a part of a layer.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Extent {
    /// The file name, which may be any text.
    pub file: String,
    /// Size of the part.
    pub size_bytes: u64,
    /// The offset of the data in a flat file; `None` for a sparse one.
    pub flat_offset: Option<u64>,
    /// The keyword for a sparse file. QEMU tells all formats but ESXi's newest apart by their headers.
    sparse_kind: &'static str,
}

/// Returns whether a file that begins with these bytes is a descriptor.
pub fn is_descriptor(beginning: &[u8]) -> bool {
    let text = beginning.strip_prefix(b"\xef\xbb\xbf").unwrap_or(beginning).trim_ascii_start();
    text.get(..21).is_some_and(|first| first.eq_ignore_ascii_case(b"# Disk DescriptorFile"))
}

/// Returns the offset and length of the descriptor in a sparse file that begins with these bytes, if it is one.
///
/// Refuses a file without a capacity, because QEMU would open the files that its embedded descriptor names.
pub fn embedded_descriptor(beginning: &[u8]) -> Result<Option<(u64, u64)>> {
    if !beginning.starts_with(SPARSE_MAGIC) {
        return Ok(None);
    }
    let bytes_at = |at: usize| {
        Some(u64::from_le_bytes(*beginning.get(at..)?.first_chunk()?).saturating_mul(SECTOR_BYTES))
    };
    match [12, 28, 36].map(bytes_at) {
        [Some(0), ..] => Err("it is a VMDK whose data is in other files".to_owned()),
        [_, Some(offset), Some(length)] => Ok(Some((offset, length.min(MAX_TEXT_BYTES)))),
        _ => Err("it is truncated".to_owned()),
    }
}

impl Descriptor {
    /// Parses a descriptor, which may be padded with zeros.
    pub fn parse(bytes: &[u8]) -> Result<Descriptor> {
        let bytes = bytes.split(|byte| *byte == 0).next().unwrap_or(bytes);
        let declared = || {
            crate::decode_as_declared(bytes).unwrap_or_else(|| String::from_utf8_lossy(bytes).into_owned())
        };
        let text = String::from_utf8(bytes.to_vec()).unwrap_or_else(|_| declared());
        let settings = Settings::of_lines(&text);
        let kind = settings.get("createtype").to_lowercase();
        if ["rawdevicemap", "fulldevice", "partitioneddevice", "vmfsraw"].iter().any(|raw| kind.contains(raw))
        {
            return Err(RAW_DEVICE.to_owned());
        }
        if ["encryptionkeys", "encryption.keysafe", "keyid"].iter().any(|key| settings.has(key)) {
            return Err("it is encrypted; remove the encryption in VMware first".to_owned());
        }
        let id = |key| u32::from_str_radix(settings.get(key), 16).unwrap_or(NO_PARENT);
        let parent = match (settings.get("parentfilenamehint"), id("parentcid")) {
            // Some programs write 0 instead.
            ("", NO_PARENT | 0) => None,
            ("", _) => return Err("it is a snapshot that does not name its parent".to_owned()),
            (path, id) => Some((path.to_owned(), id)),
        };
        let lines = text
            .lines()
            .filter(|line| matches!(line.split_whitespace().next(), Some("RW" | "RDONLY" | "NOACCESS")));
        let extents: Vec<Extent> = lines.take(MAX_EXTENTS + 1).map(Extent::parse).collect::<Result<_>>()?;
        let descriptor = Descriptor { content_id: id("cid"), parent, extents };
        if descriptor.size_bytes() > MAX_DISK_BYTES {
            return Err(format!("it is larger than {} TiB", MAX_DISK_BYTES >> 40));
        }
        Ok(descriptor)
    }

    /// Returns the size of the disk.
    pub fn size_bytes(&self) -> u64 {
        self.extents.iter().fold(0, |sum, extent| sum.saturating_add(extent.size_bytes))
    }

    /// Returns a descriptor for QEMU that names no parent, and whose extents are the files that `name` returns for their positions.
    pub fn rewritten(&self, name: impl Fn(usize) -> String) -> String {
        let parent_id = self.parent.as_ref().map_or(NO_PARENT, |(_, id)| *id);
        let mut text = format!(
            "# Disk DescriptorFile\nversion=1\nCID={:08x}\nparentCID={parent_id:08x}\ncreateType=\"vmfs\"\n",
            self.content_id
        );
        for (position, extent) in self.extents.iter().enumerate() {
            let (sectors, file) = (extent.size_bytes / SECTOR_BYTES, name(position));
            _ = match extent.flat_offset {
                Some(offset) => writeln!(text, "RW {sectors} FLAT \"{file}\" {}", offset / SECTOR_BYTES),
                None => writeln!(text, "RW {sectors} {} \"{file}\"", extent.sparse_kind),
            };
        }
        text
    }
}

impl Extent {
    /// Parses `RW 2048 FLAT "disk-flat.vmdk" 0`.
    fn parse(line: &str) -> Result<Extent> {
        let unsupported =
            || format!("its extent is not supported: {}", line.chars().take(80).collect::<String>());
        let [before, file, after] = line.splitn(3, '"').collect::<Vec<_>>()[..] else {
            return Err(unsupported());
        };
        let ["RW" | "RDONLY", sectors, kind] = before.split_whitespace().collect::<Vec<_>>()[..] else {
            return Err(unsupported());
        };
        let bytes = |sectors: &str| {
            sectors
                .parse::<u64>()
                .ok()
                .and_then(|count| count.checked_mul(SECTOR_BYTES))
                .ok_or_else(unsupported)
        };
        let flat_offset = match kind {
            "FLAT" | "VMFS" => Some(bytes(after.split_whitespace().next().unwrap_or("0"))?),
            "SPARSE" | "VMFSSPARSE" | "SESPARSE" => None,
            "VMFSRAW" | "VMFSRDM" => return Err(RAW_DEVICE.to_owned()),
            _ => return Err(unsupported()),
        };
        let sparse_kind = if kind == "SESPARSE" { "SESPARSE" } else { "SPARSE" };
        Ok(Extent { file: file.to_owned(), size_bytes: bytes(sectors)?, flat_offset, sparse_kind })
    }
}
