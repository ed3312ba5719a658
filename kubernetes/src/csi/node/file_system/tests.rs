//! Formats sparse files with the real tools.

use sha2::{Digest as _, Sha256};
use tempfile::NamedTempFile;

use super::*;

const ALL_ORIGINS: [Origin; 3] = [Origin::Empty, Origin::EmptyEncrypted, Origin::Unknown];
const MIB: u64 = 1 << 20;

fn new_disk() -> NamedTempFile {
    let disk = NamedTempFile::new().expect("a file");
    disk.as_file().set_len(1024 * MIB).expect("a sparse file");
    disk
}

fn write(disk: &NamedTempFile, offset: u64, bytes: &[u8]) {
    disk.as_file().write_all_at(bytes, offset).expect("written");
}

fn prepare(
    disk: &NamedTempFile,
    origin: Origin,
    file_system: Option<FileSystem>,
) -> Result<FileSystem, Status> {
    super::prepare(disk.path(), origin, &MountOptions { file_system, flags: Vec::new(), is_read_only: false })
}

fn uuid(disk: &NamedTempFile) -> Vec<u8> {
    run("blkid", &["--probe", "--match-tag", "UUID"], &[disk.path()], &[0]).expect("it has one").stdout
}

fn assert_refused(disk: &NamedTempFile, origin: Origin, file_system: Option<FileSystem>, cause: &str) {
    let modified = || disk.as_file().metadata().and_then(|file| file.modified()).expect("a time");
    disk.as_file().set_modified(std::time::UNIX_EPOCH).expect("set");
    let refusal = prepare(disk, origin, file_system).expect_err(cause);
    assert!(refusal.message().contains(cause), "{origin:?}: {refusal}");
    assert_eq!(modified(), std::time::UNIX_EPOCH, "{origin:?}: nothing is written");
}

#[test]
fn blank_disk_is_formatted_once() {
    for (origin, wanted) in
        [(Origin::Empty, None), (Origin::EmptyEncrypted, Some(FileSystem::Xfs)), (Origin::Unknown, None)]
    {
        let disk = new_disk();
        let created = prepare(&disk, origin, wanted).expect("formatted");
        assert_eq!(created, wanted.unwrap_or(FileSystem::Ext4));
        let first = uuid(&disk);
        assert_eq!(prepare(&disk, origin, None).expect("accepted"), created);
        assert_eq!(uuid(&disk), first);
    }
}

#[test]
fn other_or_damaged_file_system_is_left_alone() {
    for (own, other) in [(FileSystem::Ext4, FileSystem::Xfs), (FileSystem::Xfs, FileSystem::Ext4)] {
        let disk = new_disk();
        prepare(&disk, Origin::Empty, Some(own)).expect("formatted");
        assert_refused(&disk, Origin::Empty, Some(other), "instead of");
        write(&disk, 0, &vec![0; 16 << 20]);
        ALL_ORIGINS.into_iter().for_each(|origin| assert_refused(&disk, origin, Some(own), "has data"));
    }
}

#[test]
fn one_byte_anywhere_protects_a_volume_of_unknown_origin() {
    let disk = new_disk();
    write(&disk, 77 * MIB + 12_345, b"x");
    assert_refused(&disk, Origin::Unknown, None, "has data");
}

#[test]
fn partitioned_disk_is_left_alone() {
    let disk = new_disk();
    write(&disk, 510, &[0x55, 0xaa]);
    assert_refused(&disk, Origin::Empty, None, "partition table");
}

#[test]
fn random_bytes_are_blank_only_on_a_new_encrypted_volume() {
    let disk = new_disk();
    let noise: Vec<u8> = (0_u32..1 << 18).flat_map(|index| Sha256::digest(index.to_le_bytes())).collect();
    // Only the parts that are read, to keep the file small.
    write(&disk, 0, &noise);
    (1..32)
        .map(|index| index * 32 * MIB)
        .chain([1024 * MIB - (1 << 18)])
        .for_each(|offset| write(&disk, offset, &noise[..1 << 18]));
    assert_refused(&disk, Origin::Empty, None, "has data");
    assert_refused(&disk, Origin::Unknown, None, "has data");
    prepare(&disk, Origin::EmptyEncrypted, None).expect("formatted");
    write(&disk, 0, &noise[..1 << 20]);
    assert_refused(&disk, Origin::EmptyEncrypted, None, "has data");
}

#[test]
fn only_unfinished_formatting_is_repeated() {
    let unfinished: [(_, _, &[u8]); 3] = [
        (FileSystem::Ext4, 0, &[0; 4096]),
        (FileSystem::Xfs, 0, &[0; 4096]),
        (FileSystem::Xfs, XFS_IN_PROGRESS_OFFSET as u64, &[1]),
    ];
    for (file_system, offset, superblock) in unfinished {
        let disk = new_disk();
        prepare(&disk, Origin::Empty, Some(file_system)).expect("formatted");
        let first = uuid(&disk);
        // The driver was killed after mkfs had finished.
        write(&disk, MARKER_OFFSET, MARKER);
        prepare(&disk, Origin::Empty, Some(file_system)).expect("accepted");
        assert_eq!(uuid(&disk), first);
        assert!(!has_marker(disk.as_file()).expect("readable"));

        write(&disk, MARKER_OFFSET, MARKER);
        write(&disk, offset, superblock);
        prepare(&disk, Origin::Empty, Some(file_system)).expect("formatted again");
        assert_ne!(uuid(&disk), first);
        assert!(!has_marker(disk.as_file()).expect("readable"));
    }
}
