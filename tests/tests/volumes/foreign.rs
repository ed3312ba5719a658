//! Imports the guests of VMware and Proxmox, and checks from inside that they are the same.

use std::path::Path;

use rempart_tests::{built_image, tenant_command};

use super::export::{fails, succeeds};
use super::rescue::{ssh, wait_for_field};
use super::*;
use crate::migration::scenario::rempart;
use crate::traffic::fixture::Fixture;

#[path = "../../../cli/foreign-vm/src/vma/writer.rs"]
pub(super) mod vma;

const VMX: &str = r#"config.version = "8"
virtualHW.version = "19"
displayName = "Web"
memSize = "1024"
uuid.bios = "42 1f 24 5c 7f a8 60 fa-6a f6 a4 63 51 ce d0 eb"
scsi0:0.present = "TRUE"
scsi0:0.fileName = "web.vmdk"
scsi0:1.present = "TRUE"
scsi0:1.fileName = "/vmfs/volumes/other/web/web_1-000001.vmdk"
ethernet0.present = "TRUE"
ethernet0.virtualDev = "vmxnet3"
ethernet0.networkName = "VM Network"
ethernet0.generatedAddress = "00:50:56:AA:00:02"
ethernet1.present = "TRUE"
ethernet1.networkName = "Back"
ethernet1.generatedAddress = "00:50:56:aa:00:01"
"#;

/// Prints the UUID, the MAC addresses, the SATA disk, and a word from each layer of the data disk.
const IDENTITY: &str = "echo $(cat /sys/class/dmi/id/product_uuid /sys/class/net/e*/address; ls /sys/block | grep sd) \
    $(for word in 0 262144; do dd if=/dev/$(grep -lx 4194304 /sys/block/vd*/size /dev/null | cut -d/ -f4) bs=4 skip=$word count=1; done 2>/dev/null)";
const ORIGINAL: &str =
    "5c241f42-a87f-fa60-6af6-a46351ced0eb 00:50:56:aa:00:02 00:50:56:aa:00:01 sda NNNNOOOO";

/// Runs a shell script in a directory.
pub(super) fn shell(directory: &Path, script: &str) {
    stdout_of(std::process::Command::new("sh").args(["-ec", script]).current_dir(directory));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn vmware_guest_keeps_its_disks_and_its_identity() {
    let fixture = Fixture::open().await;
    let home = fixture.dir.path();
    std::fs::write(home.join("web.vmx"), VMX).expect("written");
    let image = built_image("signed").expect("an image with drivers for SATA and e1000e");
    shell(
        home,
        &format!(
            "ssh-keygen -q -t ed25519 -N '' -f key; qemu-img convert -O vmdk -o subformat=monolithicFlat {} web.vmdk
             qemu-img create -f vmdk web_1.vmdk 1500M; qemu-io -c 'write -P 79 0 2M' web_1.vmdk
             qemu-img create -f vmdk -b web_1.vmdk -F vmdk web_1-000001.vmdk; qemu-io -c 'write -P 78 0 512' web_1-000001.vmdk",
            image.display()
        ),
    );
    rempart(&fixture, "create network back");
    for line in ["import web.vmx -w w", "import web.vmx -w w --map-network Back=back"] {
        let refused = tenant_command(&fixture.cluster, home, line).output().expect("it runs");
        assert!(String::from_utf8_lossy(&refused.stderr).contains("needs --map-network"), "{refused:?}");
    }
    let plan = rempart(
        &fixture,
        "import web.vmx --map-network Back=back --map-network ethernet0=default --map-network Unused=back",
    );
    assert!(
        plan.contains("profile compatible") && plan.contains("the NIC model vmxnet3 of ethernet0"),
        "{plan}"
    );
    let twin =
        tenant_command(&fixture.cluster, home, "import web.vmx --name twin --network default --dry-run -w w")
            .output()
            .expect("it runs");
    assert!(String::from_utf8_lossy(&twin.stderr).contains("--new-identity"), "{twin:?}");
    rempart(&fixture, "import web.vmx --name twin --network default --new-identity --dry-run");

    // A client that knows nothing of the SMBIOS UUID does not remove it.
    let mut spec = fixture.alice.get(&instance("web")).await.expect("imported").spec;
    spec["sshKeys"] = json!([std::fs::read_to_string(home.join("key.pub")).expect("a key").trim()]);
    fixture.put(&instance("web"), spec).await;
    rempart(&fixture, "start web --timeout 120");
    assert_eq!(ssh(&fixture, "key", IDENTITY).await, ORIGINAL);

    let (migration, (uid, _)) =
        (Urn::global(Kind::Migration, "m"), fixture.domain("web").expect("its domain"));
    fixture.operator.put(&migration, &json!({ "spec": { "resource": uid } })).await.expect("accepted");
    assert_eq!(wait_for_field(&fixture, &migration, "outcome").await, "succeeded");
    // The kernel reads the UUID when it boots, so only a reboot shows that of the target's QEMU.
    ssh(&fixture, "key", "setsid sh -c 'sleep 1; reboot -f' >/dev/null 2>&1 </dev/null &").await;
    rempart_tests::until("the reboot", 3 * WAIT_TIMEOUT, || {
        rempart(&fixture, "logs web").contains("boot 2 of this disk")
    })
    .await;
    assert_eq!(ssh(&fixture, "key", IDENTITY).await, ORIGINAL);

    rempart(&fixture, "export copy");
    rempart(&fixture, "import copy -w other");
    assert!(rempart(&fixture, "get instance web -w other -o json").contains(&ORIGINAL[..36]));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn proxmox_guest_keeps_its_uefi_variables_without_secure_boot() {
    let (lab, home) = (Lab::open(1).await, tempfile::tempdir().expect("a home"));
    let config = "name: web\nbios: ovmf\nscsihw: virtio-scsi-single\nscsi0: lvm:vm-7-disk-1
        efidisk0: local:7/vm-7-disk-0.qcow2,efitype=4m,pre-enrolled-keys=1";
    std::fs::write(home.path().join("7.conf"), config).expect("written");
    let unsigned = rempart_tests::tiny_image().expect("the image tiny").file;
    shell(
        home.path(),
        &format!(
            "qemu-img convert -O raw {} drive-scsi0.img
             qemu-img convert -f raw -O qcow2 /usr/share/OVMF/OVMF_VARS_4M.ms.fd vm-7-disk-0.qcow2; qemu-img resize vm-7-disk-0.qcow2 4M",
            unsigned.display()
        ),
    );
    assert!(succeeds(&lab, home.path(), "import 7.conf -w w").contains("without Secure Boot"));
    succeeds(&lab, home.path(), "start web -w w --timeout 120");
    let variables = "mount -t efivarfs none /sys/firmware/efi/efivars; echo $d $(ls /sys/firmware/efi/efivars | grep -Eo '^(KEK|PK)-').";
    cd::in_guest(&lab, variables, "/dev/vda KEK-.").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn appliance_with_several_guests_resumes_and_a_damaged_source_never_boots() {
    let (lab, dir) = (Lab::open(1).await, tempfile::tempdir().expect("a home"));
    let home = dir.path();
    let guest = |name: &str, disk: &str| {
        let item = |id| {
            format!("<Item><ResourceType>17</ResourceType><HostResource>ovf:/disk/{id}</HostResource></Item>")
        };
        let items =
            [item("empty"), item(disk), "<Item><ResourceType>10</ResourceType></Item>".to_owned()].concat();
        format!(
            "<VirtualSystem id='{name}'><VirtualHardwareSection>{items}</VirtualHardwareSection></VirtualSystem>"
        )
    };
    let disks = "<File id='a' href='a.vmdk'/><File id='b' href='b.vmdk.gz'/><Disk diskId='a' fileRef='a'/>
        <Disk diskId='b' fileRef='b' capacity='1048576'/><Disk diskId='empty' capacity='3' capacityAllocationUnits='byte * 2^30'/>";
    let descriptor = format!("<Envelope>{disks}{}{}</Envelope>", guest("Mail", "a"), guest("Données", "b"));
    std::fs::write(home.join("app.ovf"), descriptor).expect("written");
    shell(
        home,
        "qemu-img create -f vmdk a.vmdk 1500M; qemu-img create -f vmdk b.vmdk 1M; gzip <b.vmdk | head -c -9 >b.vmdk.gz",
    );
    let config = "name: db\nmemory: 512\nscsi0: a:vm-1-disk-0,size=1M\nscsi1: b:vm-1-disk-0,size=1M\n";
    std::fs::write(home.join("1.conf"), config).expect("written");
    let backup = vma::backup(config, &[("drive-scsi0", &[1; 1 << 20])]);
    std::fs::write(home.join("cut.vma"), &backup[..backup.len() / 2]).expect("written");
    let domain = "<domain><memory>1</memory><os/><devices><disk><source file='/etc/hostname'/></disk></devices></domain>";
    std::fs::write(home.join("domain.ovf"), domain).expect("written");
    shell(home, "truncate -s 1M vm-1-disk-0");
    for (line, word) in [
        ("cut.vma", "disk scsi1 of db: it is not in the backup"),
        ("cut.vma --omit scsi1 --dry-run", "incomplete"),
        ("1.conf", "the same file as scsi0"),
        ("1.conf --omit scsi2", "Choose one of \"scsi0\", \"scsi1\""),
        ("domain.ovf", "ends in .xml"),
        ("a.vmdk", "it is a disk"),
        ("app.ovf --name one", "--guest with one of mail, donnees"),
        ("app.ovf --network missing", "does not exist"),
    ] {
        fails(&lab, home, &format!("import {line} -w w"), word);
    }
    assert_eq!(succeeds(&lab, home, "list volumes -w w"), "");

    // Only the end of a backup or of a compressed file shows that it is incomplete.
    fails(&lab, home, "import cut.vma --omit scsi1 -w w", "incomplete");
    fails(&lab, home, "import app.ovf -w w", "cannot decompress b.vmdk.gz");
    for name in ["db", "donnees"] {
        fails(&lab, home, &format!("start {name} -w w"), "is not complete");
    }
    std::fs::write(home.join("cut.vma"), &backup).expect("written");
    assert!(
        super::streaming::import(&lab, home, "cut.vma --omit scsi1")
            .contains(&super::streaming::checksum_of(&[1; 1 << 20]))
    );
    shell(home, "gzip -f b.vmdk; tar -cf app.ova app.ovf a.vmdk b.vmdk.gz");
    assert!(
        succeeds(&lab, home, "import app.ova -w w").contains("\"mail\" in acme/w has already been imported")
    );
    for (name, size_gb) in [("mail-boot", 2), ("mail-data-1", 3), ("donnees-boot", 1)] {
        assert_eq!(lab.view(&volume(name)).await.expect(name).spec["sizeGB"], size_gb);
    }
    for name in ["mail", "donnees"] {
        lab.wait_until_active(&instance(name)).await;
    }
    let identity = lab.alice.guest_identity(&instance("mail")).await.expect("its identity");
    assert_eq!(identity.firmware, Some(rempart_api::storage::BootMode::Bios));
}
