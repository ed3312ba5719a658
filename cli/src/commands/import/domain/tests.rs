use super::*;
use crate::commands::import::foreign::sanitise_name;

fn parse_vm(xml: &str) -> Result<ForeignVm, String> {
    super::parse_vm(&Element::parse(xml)?)
}

#[test]
fn windows_guest_losses_are_listed() {
    let xml = |os: &str, rest: &str, disk: &str| {
        format!(
            "<domain><name>a</name><memory>1</memory><os firmware='efi'>{os}<nvram>/n.fd</nvram></os>{rest}<devices>
             <disk><source file='/d'/>{disk}</disk><interface><model type='virtio'/></interface></devices></domain>"
        )
    };
    let plain =
        parse_vm(&xml("", "<clock offset='utc'/>", "<target dev='vda' bus='virtio'/><serial>s</serial>"))
            .unwrap();
    assert_eq!((plain.dropped.len(), plain.nvram, &*plain.disks[0].serial), (0, Some("/n.fd".into()), "s"));
    for (os, rest, disk, word) in [
        ("<loader secure='yes'/>", "", "", "Secure Boot"),
        ("<firmware><feature enabled='yes' name='secure-boot'/></firmware>", "", "", "UEFI variables"),
        ("<type machine='pc-i440fx-7.2'/>", "", "", "q35"),
        ("", "<clock offset='localtime'/>", "", "clock"),
        ("", "<features><hyperv/></features>", "", "Hyper-V"),
        ("", "", "<target dev='sda' bus='sata'/>", "sata bus"),
        ("", "", "<target dev='hda'/>", "ide bus"),
    ] {
        let dropped = parse_vm(&xml(os, rest, disk)).unwrap().dropped.join("; ");
        assert!(dropped.contains(word), "{word}: {dropped}");
    }
}

/// Uses XML as `virsh dumpxml` and virt-manager write it.
#[test]
fn supported_settings_are_kept_and_the_rest_listed() {
    let xml = r#"<?xml version="1.0"?><!-- by hand -->
<domain type='kvm' id='3'>
  <name>Web &amp; Mail_1</name>
  <memory unit='KiB'>2097153</memory><currentMemory unit='KiB'>1</currentMemory>
  <vcpu placement='static'>2</vcpu>
  <os><type arch='x86_64' machine='pc-q35-7.2'>hvm</type>
    <loader readonly='yes' type='pflash'>/usr/share/OVMF/OVMF_CODE_4M.fd</loader></os>
  <devices>
    <emulator>/usr/bin/qemu-system-x86_64</emulator>
    <disk type='file' device='cdrom'><target dev='sda' bus='sata'/></disk>
    <disk type='file' device='disk'><driver name='qemu' type='raw'/><source file='/d/data &lt;1&gt;.img'/><target dev='vdb'/><boot order='2'/></disk>
    <interface type='network'><mac address='52:54:00:00:00:01'/></interface>
    <disk type='block'><source dev='/dev/vg/web'/><target dev='vda'/><boot order='1'/></disk>
    <interface type='bridge'/><tpm model='tpm-crb'/><hostdev mode='subsystem'/>
  </devices>
</domain>"#;
    let vm = parse_vm(xml).unwrap();
    assert_eq!((sanitise_name(&vm.name).as_str(), vm.vcpus, vm.memory_gb), ("web-mail-1", 2, 3));
    assert!(vm.uefi && vm.nics == 2);
    let disks = [("/dev/vg/web", ""), ("/d/data <1>.img", "raw")];
    let disk = |(path, format): (&str, &str)| ForeignDisk {
        path: path.into(),
        format: format.into(),
        ..ForeignDisk::default()
    };
    assert_eq!(vm.disks, disks.map(disk));
    let dropped = vm.dropped.join("; ");
    for word in ["cdrom sda", "TPM", "hostdev"] {
        assert!(dropped.contains(word), "{dropped}");
    }
}

#[test]
fn invalid_domain_reports_the_cause() {
    let domain = |os: &str, devices: &str| {
        format!(
            "<domain><name>a</name><memory>1</memory><vcpu>1</vcpu><os>{os}</os><devices>{devices}</devices></domain>"
        )
    };
    let arm = domain("<type arch='aarch64'/>", "");
    let remote =
        domain("", "<disk type='network'><source protocol='rbd' name='a'/><target dev='vda'/></disk>");
    for (xml, word) in [
        ("<network/>", "<network>"),
        ("<domain", "syntax"),
        ("<domain><os>", "truncated"),
        ("hello", "truncated"),
        (&arm, "aarch64"),
        (&remote, "vda"),
        (&domain("", ""), "no disk"),
    ] {
        let why = parse_vm(xml).unwrap_err();
        assert!(why.contains(word), "{xml}: {why}");
    }
    let deep = "<a>".repeat(1000);
    assert!(parse_vm(&deep).unwrap_err().contains("deep"));
}
