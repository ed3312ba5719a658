use super::*;
use crate::disk::source::DiskSource;
use crate::layout::DataDir;
use crate::vm::Firmware;
use crate::vm::definition::tests::{facts, guest, rbd_source};
use crate::vm::definition::{with_disk_source, with_link_up, write, write_disk, write_nic};

#[test]
fn attached_devices_round_trip() {
    let mut guest = guest(Firmware::Bios);
    guest.disks[0].source = DiskSource::File(DataDir::new("/data").volume_file(guest.disks[0].volume));
    guest.disks[1].source = rbd_source("host-1");
    guest.disks[1].limits.iops = 500;
    let document = write(&guest, &facts()).unwrap();
    let attached = AttachedDevices::read(&document).unwrap();
    assert_eq!(attached, AttachedDevices::from_guest(&guest));
}

#[test]
fn disk_in_ceph_gets_the_user_of_another_host() {
    let disk = |user| GuestDisk { encrypted: true, ..GuestDisk::new(Uuid::nil(), rbd_source(user), 1) };
    let first = "<disk type='file'><source file='/a'></source><target dev='vda'/></disk>";
    let document = |user| format!("{first}{}", write_disk(&disk(user), "").unwrap()).replace('"', "'");
    let moved = with_disk_source(&document("host-1"), &disk("host-2")).unwrap().replace('"', "'");
    assert!(moved.split_whitespace().eq(document("host-2").split_whitespace()), "{moved}");
}

#[test]
fn overlay_and_its_backing_chain_are_replaced_by_the_volume() {
    let document = |chain: &str| format!("<disk type='file'><driver/>{chain} <target dev='vda'/></disk>");
    let overlaid =
        document("<source file='/v.overlay'/><backingStore><source file='/v'></source></backingStore>");
    let disk = GuestDisk::new(Uuid::nil(), DiskSource::File("/new/v".into()), 0);
    let replaced = with_disk_source(&overlaid, &disk).unwrap();
    assert!(
        replaced.split_whitespace().eq(document(r#"<source file="/new/v"/>"#).split_whitespace()),
        "{replaced}"
    );
}

#[test]
fn backing_chains_and_foreign_devices_are_ignored() {
    let document = r"<domain type='kvm' id='1'><name>x</name><devices>
        <emulator>/usr/bin/qemu</emulator>
        <disk type='file' device='disk'><source file='/d/volumes/00000000-0000-0000-0000-000000000000.qcow2.overlay' index='2'/>
          <backingStore type='file' index='3'><source file='/i/base.qcow2'/><backingStore/></backingStore>
          <target dev='vda' bus='virtio'/><address type='pci' domain='0x0000' bus='0x04' slot='0x00' function='0x0'/></disk>
        <disk type='block' device='cdrom'><target dev='sda' bus='sata'/><address type='drive' controller='0' bus='0'/></disk>
        <disk type='file'><source file='/volumes/by-hand.qcow2'/><address type='pci' bus='0x06'/></disk>
        <controller type='usb' model='none'/><controller type='pci' index='0' model='pcie-root'/>
        <controller type='pci' index='11' model='pcie-root-port'/>
        <interface type='ethernet'><mac address='52:54:00:00:00:01'/><target dev='t1'/>
          <address type='pci' domain='0x0000' bus='0x05' slot='0x00' function='0x0'/></interface>
        <interface type='user'/></devices></domain>";
    let attached = AttachedDevices::read(document).unwrap();
    assert_eq!((attached.disks, attached.overlaid), ([(Uuid::nil(), 0)].into(), [Uuid::nil()].into()));
    assert_eq!(attached.foreign_disks, [2].into());
    assert_eq!(attached.nic_slots, [1].into());
    assert_eq!((attached.taps, attached.slots), (["t1".to_owned()].into(), 8));
    assert_eq!(AttachedDevices::read("<domain/>"), None);
    assert_eq!(AttachedDevices::read("<domain><devices/></domain>"), Some(AttachedDevices::default()));
}

fn devices_of(elements: &str) -> AttachedDevices {
    AttachedDevices::read(&format!("<domain><devices>{elements}</devices></domain>")).unwrap()
}

#[test]
fn hot_plugged_nic_has_its_link_down_and_the_address_of_its_next_start() {
    let nic = GuestNic {
        tap: "nic1".into(),
        mac: "02:00:00:00:00:01".into(),
        mtu: 1450,
        slot: 3,
        is_emulated: false,
        queues: 2,
    };
    let element = write_nic(&nic).unwrap();
    let mut expected = AttachedDevices::default();
    expected.add_nic(&nic);
    assert_eq!(devices_of(&element), expected);

    let defined = write(&Guest { nics: vec![nic], ..guest(Firmware::Bios) }, &facts()).unwrap();
    let address = element.lines().find(|line| line.contains("<address ")).unwrap();
    assert!(defined.contains(address.trim()), "{address}");
    assert_eq!(AttachedDevices::read(&defined).unwrap().links_down, BTreeSet::new());
}

#[test]
fn link_update_repeats_the_live_element_of_one_interface() {
    let interface = |tap: &str, state: &str| {
        format!(
            "<interface type='ethernet'>\n<target dev='{tap}'/><mtu size='1450'/><link state='{state}'/><alias name='net1'/></interface>"
        )
    };
    let live = [interface("t1", "up"), interface("t22", "down"), interface("t2", "down")].concat();
    assert_eq!(devices_of(&live).links_down, ["t2".to_owned(), "t22".to_owned()].into());
    assert_eq!(with_link_up(&live, "t2"), Some(interface("t2", "up")));
    assert_eq!([with_link_up(&live, "t1"), with_link_up(&live, "t3")], [None, None]);
}
