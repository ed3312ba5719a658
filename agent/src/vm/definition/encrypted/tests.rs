use super::*;
use crate::vm::definition::tests::{facts, guest};
use crate::vm::definition::write;
use crate::vm::{AttachedDevices, Firmware};

#[test]
fn split_extracts_only_encrypted_disks() {
    let mut guest = guest(Firmware::Bios);
    let plain = write(&guest, &facts()).unwrap();
    assert_eq!(split(&plain), SplitDomain { document: plain.clone(), encrypted: vec![] });
    guest.disks[0].encrypted = true;
    let parted = split(&write(&guest, &facts()).unwrap());
    let left = AttachedDevices::read(&parted.document).unwrap();
    assert_eq!(left.foreign_disks, [guest.disks[1].slot].into());
    let [disk] = &parted.encrypted[..] else { panic!("{parted:?}") };
    assert!(disk.contains("boot.qcow2") && disk.contains(&guest.disks[0].volume.to_string()), "{disk}");
    assert!(parted.document.contains("order='2'") && !parted.document.contains("<encryption"));
}
