use crate::tests::{guest, labels, refusal};

const VMX: &str = "#!/usr/bin/vmware\r
.encoding = \"windows-1252\"\r
virtualHW.version = \"19\"\r
displayName = \"Caf|C3|A9 |22A|22 100%\"\r
MEMSIZE = 6144 # by hand\r
numvcpus = \"4\"\r
guestOS = \"windows2019srv-64\"\r
firmware = \"efi\"\r
uefi.secureBoot.enabled = \"TRUE\"\r
vtpm.present = \"TRUE\"\r
uuid.bios = \"42 1f 24 5c 7f a8 60 fa-6a f6 a4 63 51 ce d0 eb\"\r
ide0:0.present = \"TRUE\"\r
ide0:0.deviceType = \"atapi-cdrom\"\r
sata0:0.present = \"true\"\r
sata0:0.fileName = \"C:\\VMs\\logs.vmdk\"\r
scsi0:10.present = \"TRUE\"\r
scsi0:10.fileName = \"quorum.vmdk\"\r
scsi0:10.sharing = \"multi-writer\"\r
scsi0:2.present = \"TRUE\"\r
scsi0:2.fileName = \"a-000002.vmdk\"\r
scsi0:2.mode = \"independent-nonpersistent\"\r
scsi0:3.present = \"FALSE\"\r
scsi1.present = \"FALSE\"\r
scsi1:0.present = \"TRUE\"\r
ethernet10.present = \"TRUE\"\r
ethernet10.addressType = \"static\"\r
ethernet10.address = \"00:50:56:00:00:0A\"\r
ethernet10.generatedAddress = \"00:0c:29:00:00:01\"\r
ethernet2.present = \"TRUE\"\r
ethernet2.networkName = \"VM Network\"\r
ethernet2.generatedAddress = \"00:0c:29:00:00:02\"\r
ethernet2.startConnected = \"FALSE\"\r
pciPassthru0.present = \"TRUE\"\r
";

#[test]
fn present_devices_are_read_in_the_order_of_their_numbers() {
    let cafe = guest(VMX);
    assert_eq!((&*cafe.name, cafe.vcpus, cafe.memory_mib), ("Café \"A\" 100%", 4, 6144));
    assert!(cafe.uefi && cafe.secure_boot && cafe.has_tpm && cafe.is_windows && cafe.nics[0].is_disconnected);
    let nics = "ethernet2=00:0c:29:00:00:02@VM Network ethernet10=00:50:56:00:00:0a@";
    assert_eq!(
        labels(&cafe),
        format!("scsi0:2=a-000002.vmdk scsi0:10=quorum.vmdk! sata0:0=C:\\VMs\\logs.vmdk {nics}")
    );
    assert_eq!(cafe.disks[2].file.as_ref().unwrap().names[1], "logs.vmdk");
    for word in ["CD-ROM drive ide0:0", "non-persistent", "pcipassthru0", "clock"] {
        assert!(cafe.dropped.join("; ").contains(word), "{word}: {:?}", cafe.dropped);
    }
    assert_eq!(guest(&format!("{VMX}bios.hddOrder = \"nvme0:0,SATA0:0\"")).disks[0].label, "sata0:0");
}

#[test]
fn uuid_is_the_one_that_the_guest_has_seen() {
    let uuid = |text: &str| guest(text).smbios_uuid.unwrap().to_string();
    assert_eq!(uuid(VMX), "5c241f42-a87f-fa60-6af6-a46351ced0eb");
    assert_eq!(uuid(&VMX.replace("\"19\"", "\"11\"")), "421f245c-7fa8-60fa-6af6-a46351ced0eb");
}

#[test]
fn other_files_are_refused_with_the_cause() {
    assert_eq!(
        crate::decode_as_declared(b".encoding = \"windows-1252\"\n\x9c").unwrap().chars().last(),
        Some('œ')
    );
    for (text, word) in [
        ("encryption.keySafe = \"x\"\nencryption.data = \"y\"", "encrypted"),
        (&VMX.replace("6144", "6 GB"), "memSize is not a whole number"),
        (&VMX.replace("windows2019srv-64", "arm-ubuntu-64"), "ARM"),
        ("# Disk DescriptorFile\nversion=1", "only a disk"),
        ("hello", "not an OVF descriptor"),
    ] {
        assert!(refusal(text).contains(word), "{}", refusal(text));
    }
}
