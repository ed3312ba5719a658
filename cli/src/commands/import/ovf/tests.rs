use super::*;

fn item(id: u32, kind: u32, more: &str) -> String {
    format!(
        "<Item><rasd:InstanceID>{id}</rasd:InstanceID><rasd:ResourceType>{kind}</rasd:ResourceType>{more}</Item>"
    )
}

fn envelope(href: &str, in_hardware: &str, in_system: &str) -> String {
    let items = [
        item(1, 3, "<rasd:VirtualQuantity>2</rasd:VirtualQuantity>"),
        item(
            2,
            4,
            "<rasd:AllocationUnits>byte * 2^20</rasd:AllocationUnits><rasd:VirtualQuantity>3072</rasd:VirtualQuantity>",
        ),
        item(3, 20, "<rasd:ResourceSubType>AHCI</rasd:ResourceSubType>"),
        item(4, 17, "<rasd:HostResource>ovf:/disk/d1</rasd:HostResource><rasd:Parent>3</rasd:Parent>"),
        item(5, 17, "<rasd:HostResource>/disk/d2</rasd:HostResource>"),
        item(6, 10, "<rasd:ResourceSubType>VmxNet3</rasd:ResourceSubType>"),
    ];
    format!(
        "<ovf:Envelope><References><File ovf:id='f1' ovf:href='{href}'/></References>
         <DiskSection><Disk ovf:diskId='d1' ovf:fileRef='f1'/><Disk ovf:diskId='d2'/></DiskSection>
         <VirtualSystem ovf:id='Mail'><VirtualHardwareSection>{}{in_hardware}</VirtualHardwareSection>{in_system}</VirtualSystem>
         </ovf:Envelope>",
        items.concat()
    )
}

fn read(xml: &str) -> Result<ForeignVm, String> {
    parse_vm(&Element::parse(xml)?)
}

#[test]
fn an_appliance_keeps_its_size_and_disks_and_lists_the_rest() {
    let plain = read(&envelope("a.vmdk", "", "")).unwrap();
    assert_eq!(
        (&*plain.name, plain.vcpus, plain.memory_gb, plain.uefi, plain.nics),
        ("Mail", 2, 3, false, 1)
    );
    assert_eq!(plain.disks, [ForeignDisk { path: "a.vmdk".into(), ..ForeignDisk::default() }]);
    let config = "<vmw:Config vmw:key='firmware' vmw:value='efi'/><vmw:Config vmw:key='bootOptions.efiSecureBootEnabled' vmw:value='true'/>";
    let vmware =
        read(&envelope("a.vmdk", config, "<OperatingSystemSection vmw:osType='windows9_64Guest'/>")).unwrap();
    let dropped = vmware.dropped.join("; ");
    for word in ["SATA bus", "empty disk d2", "VmxNet3", "Secure Boot", "UEFI variables", "clock"] {
        assert!(vmware.uefi && dropped.contains(word), "{word}: {dropped}");
    }
    let virtualbox = read(&envelope(
        "a.vmdk",
        "",
        "<vbox:Machine><Firmware type='EFI'/><RTC localOrUTC='local'/></vbox:Machine>",
    ));
    assert!(virtualbox.is_ok_and(|vm| vm.uefi && vm.dropped.contains(&LOCAL_CLOCK.to_owned())));
    assert!(read(&envelope("../a.vmdk", "", "")).unwrap_err().contains("next to"));
    assert!(read("<Envelope/>").unwrap_err().contains("exactly one"));
}
