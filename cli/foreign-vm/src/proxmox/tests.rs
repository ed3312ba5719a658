use crate::Bus;
use crate::tests::{guest, labels, refusal};

const CONFIG: &str = "#memory: 1
bios: ovmf
boot: order=ide2;scsi10;net0
cores: 3
efidisk0: local:7/vm-7-disk-0.qcow2,efitype=4m,pre-enrolled-keys=1,size=528K
ide0: local:7/vm-7-cloudinit.qcow2,media=cdrom
ide2: none,media=cdrom
machine: q35
memory: current=3072
name: db
net0: virtio=BC:24:11:00:00:01,bridge=vmbr0,tag=20
net1: model=e1000,macaddr=BC:24:11:00:00:02,bridge=vmbr1,link_down=1
ostype: win11
sata0: /dev/disk/by-id/ata-1,size=1T
scsi10: nfs-cloudinit:vm-7-disk-1,size=32G
scsi2: size=512M,file=local:7/vm-7-disk-2.raw,backup=no
scsihw: virtio-scsi-single
smbios1: uuid=0e9a6b2c-1111-4222-8333-444455556666
sockets: 2
tpmstate0: tank:vm-7-disk-3,size=4M,version=v2.0
unused0: tank:vm-7-disk-4

[PENDING]
cores: 8
scsi3: tank:vm-7-disk-5,size=1G
";

#[test]
fn current_settings_are_read_without_those_of_snapshots() {
    let db = guest(CONFIG);
    assert_eq!((&*db.name, db.vcpus, db.memory_mib), ("db", 6, 3072));
    assert!(
        db.uefi && db.secure_boot && db.is_windows && db.smbios_uuid.is_some() && db.nics[1].is_disconnected
    );
    let disks =
        "scsi10=nfs-cloudinit:vm-7-disk-1 scsi2=local:7/vm-7-disk-2.raw! sata0=/dev/disk/by-id/ata-1!";
    assert_eq!(labels(&db), format!("{disks} net0=bc:24:11:00:00:01@vmbr0.20 net1=bc:24:11:00:00:02@vmbr1"));
    assert_eq!(
        (db.disks[0].bus, db.disks[0].capacity_bytes, db.disks[1].capacity_bytes),
        (Bus::VirtioScsi, 32 << 30, 512 << 20)
    );
    assert!(db.uefi_variables.unwrap().names.contains(&"vm-7-disk-0.qcow2".to_owned()));
    assert_eq!(db.tpm_state.unwrap().backup_device.unwrap(), "drive-tpmstate0-backup");
    for word in ["cloud-init drive ide0", "CD-ROM drive ide2", "unused0"] {
        assert!(db.dropped.join("; ").contains(word), "{word}: {:?}", db.dropped);
    }
    let old = guest(
        "bootdisk: virtio0\nboot: cdn\nide0: a:b\nvirtio0: a:c\ncores: 4\nvcpus: 2\nefidisk0: a:d\ntpmstate0: a:e",
    );
    assert_eq!((&*labels(&old), old.vcpus, old.memory_mib), ("virtio0=a:c ide0=a:b", 2, 512));
    assert!(old.has_tpm && old.tpm_state.is_none() && old.uefi_variables.is_none());
    for (text, word) in [
        ("rootfs: a:b\nmemory: 512", "container"),
        ("cores: two", "cores"),
        ("cores: 1\narch: aarch64", "aarch64"),
    ] {
        assert!(refusal(text).contains(word), "{}", refusal(text));
    }
}
