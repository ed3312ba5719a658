//! Creates encrypted disks without `qemu-img create`, which takes two seconds of CPU for each LUKS header.

use crate::desired::ImageFormat;
use crate::keys::VolumeKey;
use rempart_luks::{Cipher, Header, SECTOR_BYTES};
use std::fs::File;
use std::io;
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::FileExt as _;
use std::path::Path;

/// The size of the header before the data of a raw disk. It is one object in Ceph, so that the guest's blocks stay aligned.
pub(super) const HEADER_BYTES: u32 = 4 << 20;

const CLUSTER_BITS: u32 = 16;
const CLUSTER_BYTES: u64 = 1 << CLUSTER_BITS;
/// The part of the disk that one entry of the L1 table maps.
const L1_ENTRY_BYTES: u64 = CLUSTER_BYTES * (CLUSTER_BYTES / 8);
/// The clusters of a new qcow2 file. Its header is cluster 0, and the L1 table follows the LUKS header.
const REFCOUNT_TABLE: u64 = 1;
const REFCOUNT_BLOCK: u64 = 2;
const LUKS_HEADER: u64 = 3;
const QCOW2_HEADER_BYTES: u32 = 104;
const LUKS_METHOD: u32 = 2;
/// Reference counts have 2 to this power bits.
const REFCOUNT_ORDER: u32 = 4;
const LUKS_EXTENSION: u32 = 0x0537_be77;
const BACKING_FORMAT_EXTENSION: u32 = 0xe279_2aca;

/// Returns the beginning of a raw disk with a new master key, which `key` opens. Its data begins at [`HEADER_BYTES`].
pub(super) fn raw_header(key: &VolumeKey) -> io::Result<Vec<u8>> {
    header(key, HEADER_BYTES / 512)
}

fn header(key: &VolumeKey, payload_sector: u32) -> io::Result<Vec<u8>> {
    let bytes =
        Header::random(Cipher::Xts, payload_sector).and_then(|header| header.to_bytes(key.text().as_bytes()));
    bytes.map_err(|_| io::Error::other("the system's random number generator failed"))
}

/// Makes the empty `file` an encrypted qcow2 disk of version 3 that has no data of its own.
pub(super) fn write_qcow2(
    file: &File,
    key: &VolumeKey,
    size_bytes: u64,
    backing: Option<(&Path, ImageFormat)>,
) -> io::Result<()> {
    let luks_sectors = Cipher::Xts.header_sectors();
    let luks_bytes = u64::from(luks_sectors) * SECTOR_BYTES as u64;
    let l1_entries = size_bytes.div_ceil(L1_ENTRY_BYTES);
    let l1_table = LUKS_HEADER + luks_bytes.div_ceil(CLUSTER_BYTES);
    let clusters = l1_table + (l1_entries * 8).div_ceil(CLUSTER_BYTES);

    let mut extensions = Vec::new();
    let luks_location = [LUKS_HEADER * CLUSTER_BYTES, luks_bytes].map(u64::to_be_bytes);
    add_extension(&mut extensions, LUKS_EXTENSION, luks_location.as_flattened())?;
    let mut backing_name: &[u8] = &[];
    if let Some((path, format)) = backing {
        backing_name = path.as_os_str().as_bytes();
        add_extension(&mut extensions, BACKING_FORMAT_EXTENSION, format.name().as_bytes())?;
    }
    // An empty extension ends the list.
    add_extension(&mut extensions, 0, &[])?;
    let name_offset = backing.map_or(0, |_| u64::from(QCOW2_HEADER_BYTES) + extensions.len() as u64);

    let mut qcow2 = b"QFI\xfb\0\0\0\x03".to_vec();
    qcow2.extend(name_offset.to_be_bytes());
    qcow2.extend(field(backing_name.len() as u64)?);
    qcow2.extend(CLUSTER_BITS.to_be_bytes());
    qcow2.extend(size_bytes.to_be_bytes());
    qcow2.extend(LUKS_METHOD.to_be_bytes());
    qcow2.extend(field(l1_entries)?);
    qcow2.extend((l1_table * CLUSTER_BYTES).to_be_bytes());
    qcow2.extend((REFCOUNT_TABLE * CLUSTER_BYTES).to_be_bytes());
    qcow2.extend(field(1)?);
    // The disk has no snapshots, and uses no optional features.
    qcow2.extend([0; 36]);
    qcow2.extend(REFCOUNT_ORDER.to_be_bytes());
    qcow2.extend(QCOW2_HEADER_BYTES.to_be_bytes());
    qcow2.extend(extensions);
    qcow2.extend(backing_name);

    let refcounts = Vec::from_iter((0..clusters).flat_map(|_| 1_u16.to_be_bytes()));
    file.set_len(clusters * CLUSTER_BYTES)?;
    file.write_all_at(&qcow2, 0)?;
    file.write_all_at(&(REFCOUNT_BLOCK * CLUSTER_BYTES).to_be_bytes(), REFCOUNT_TABLE * CLUSTER_BYTES)?;
    file.write_all_at(&refcounts, REFCOUNT_BLOCK * CLUSTER_BYTES)?;
    file.write_all_at(&header(key, luks_sectors)?, LUKS_HEADER * CLUSTER_BYTES)
}

fn add_extension(extensions: &mut Vec<u8>, kind: u32, data: &[u8]) -> io::Result<()> {
    extensions.extend(kind.to_be_bytes());
    extensions.extend(field(data.len() as u64)?);
    extensions.extend(data);
    extensions.resize(extensions.len().next_multiple_of(8), 0);
    Ok(())
}

/// Encodes a field of 32 bits.
fn field(value: u64) -> io::Result<[u8; 4]> {
    u32::try_from(value).map(u32::to_be_bytes).map_err(io::Error::other)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::disk::volume;
    use crate::disk::volume_path::VolumePath;
    use std::process::Command;

    fn qemu(program: &str, volume: VolumePath<'_>, arguments: &[&str]) -> bool {
        let mut command = Command::new(program);
        let _key = volume.open(command.args(arguments), "").unwrap();
        let output = command.output().unwrap();
        eprintln!("{output:?}");
        output.status.success()
    }

    #[test]
    fn qemu_accepts_files_of_all_sizes_with_their_key_only() {
        let dir = tempfile::tempdir().unwrap();
        let (key, other) = (VolumeKey::new(&[1; 32]), VolumeKey::new(&[2; 32]));
        let base = dir.path().join("base");
        std::fs::write(&base, [7; 4096]).unwrap();
        let mut stored = std::collections::BTreeSet::new();
        for size in [1 << 20, 512 << 20, (512 << 20) + 512, 4 << 40, (4 << 40) + 512, 64 << 40] {
            let path = dir.path().join(size.to_string());
            let file = VolumePath { path: &path, key: key.as_ref() };
            volume::create(file, size, Some((&base, ImageFormat::Raw))).unwrap();
            let metadata = volume::read(&path).unwrap().unwrap();
            assert_eq!((metadata.virtual_size_bytes, metadata.encrypted), (size, true));
            assert_eq!(metadata.base, Some((base.clone(), "raw".to_owned())));

            let last = size - 512;
            let (write, read) = (format!("write -P 9 {last} 512"), format!("read -P 9 {last} 512"));
            let commands = ["-c", &write, "-c", &read, "-c", "read -P 7 0 4k", "-c", "read -P 0 4k 64k"];
            assert!(qemu("qemu-io", file, &commands) && qemu("qemu-img", file, &["check"]));
            assert!(!qemu("qemu-io", VolumePath { key: other.as_ref(), ..file }, &["-c", &read]));
            assert!(stored.insert(std::fs::read(&path).unwrap()[4 << 16..][..32].to_vec()));
        }
    }
}
