use crate::tests::{guest, labels, refusal};
use crate::{Bus, DiskFormat};

/// XML as `virsh dumpxml` and virt-manager write it.
const DOMAIN: &str = r#"<?xml version="1.0"?><!-- by hand -->
<domain type='kvm' id='3'>
  <name>Web &amp; Mail_1</name><uuid>0e9a6b2c-1111-4222-8333-444455556666</uuid>
  <memory unit='KiB'>2097153</memory><currentMemory unit='KiB'>1</currentMemory>
  <vcpu placement='static'>2</vcpu>
  <os><type arch='x86_64' machine='pc-q35-7.2'>hvm</type>
    <loader readonly='yes' type='pflash'>/usr/share/OVMF/OVMF_CODE_4M.fd</loader><nvram>/n.fd</nvram></os>
  <clock offset='utc'/>
  <devices>
    <disk type='file' device='cdrom'><target dev='sda' bus='sata'/></disk>
    <disk type='file'><driver name='qemu' type='raw'/><source file='/d/data &lt;1&gt;.img'/><target dev='hdb'/><boot order='2'/></disk>
    <interface type='network'><mac address='52:54:00:00:00:01'/><source network='lan'/></interface>
    <disk type='block'><source dev='/dev/vg/web'/><target dev='vda'/><boot order='1'/><serial>s</serial></disk>
    <disk type='network'><source protocol='rbd' name='a'/><target dev='vdc'/></disk>
    <interface type='bridge'/><tpm model='tpm-crb'><backend type='emulator'/></tpm><hostdev mode='subsystem'/>
  </devices>
</domain>"#;

#[test]
fn supported_settings_are_kept_and_the_rest_listed() {
    let web = guest(DOMAIN);
    assert_eq!(
        (&*web.name, web.vcpus, web.memory_mib, web.uefi, web.is_windows),
        ("Web & Mail_1", 2, 2049, true, false)
    );
    assert_eq!(labels(&web), "vda=/dev/vg/web hdb=/d/data <1>.img vdc=! nic1=52:54:00:00:00:01@lan nic2=@");
    assert_eq!((&*web.disks[0].serial, web.disks[1].bus), ("s", Bus::Ide));
    assert_eq!(web.disks[1].file.as_ref().unwrap().format, DiskFormat::Raw);
    assert!(web.tpm_state.unwrap().location.contains(&web.smbios_uuid.unwrap().to_string()));
    assert_eq!(web.uefi_variables.unwrap().names, ["/n.fd", "n.fd"]);
    assert_eq!(web.dropped, ["the cdrom sda", "its device hostdev"]);
    let other = guest(
        &DOMAIN
            .replace("'utc'/>", "'localtime'/><hyperv/>")
            .replace("q35", "i440fx")
            .replace("readonly", "secure"),
    );
    assert!(other.secure_boot && other.is_windows && other.dropped.len() == 4, "{other:?}");
}

#[test]
fn invalid_domain_reports_the_cause() {
    let attributes: String = (0..300).map(|number| format!(" a{number}=''")).collect();
    for (xml, word) in [
        ("<network/>", "<network>"),
        ("<domain", "syntax"),
        ("<domain><os>", "truncated"),
        (&DOMAIN.replace("x86_64", "aarch64"), "aarch64"),
        (&"<a>".repeat(1000), "deep"),
        (&format!("<a{attributes}/>"), "attributes"),
        ("<!DOCTYPE a [<!ENTITY x SYSTEM 'file:///x'>]><domain>&x;</domain>", "entity"),
    ] {
        assert!(refusal(xml).contains(word), "{xml}: {}", refusal(xml));
    }
}

#[test]
fn vlans_and_port_groups_are_separate_networks() {
    let interfaces = "<interface><source bridge='br0'/><vlan><tag id='20'/></vlan></interface>
        <interface><source bridge='br0'/><vlan><tag id='30'/></vlan></interface>
        <interface><source network='ovs' portgroup='dmz'/></interface>";
    let nics = guest(&DOMAIN.replace("<interface type='bridge'/>", interfaces)).nics;
    let networks = Vec::from_iter(nics.iter().map(|nic| (&*nic.network, nic.is_in_vlan())));
    assert_eq!(networks, [("lan", false), ("br0.20", true), ("br0.30", true), ("ovs.dmz", false)]);
}
