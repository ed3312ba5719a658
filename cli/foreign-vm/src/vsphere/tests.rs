use super::*;

fn device(kind: &str, key: u32, content: &str) -> String {
    format!("<device xsi:type='{kind}'><key>{key}</key>{content}</device>")
}

fn disk(key: u32, (controller, unit): (u32, u32), backing: &str, content: &str) -> String {
    let place = format!(
        "<controllerKey>{controller}</controllerKey><unitNumber>{unit}</unitNumber><capacityInKB>1024</capacityInKB>"
    );
    let file =
        format!("<fileName>[a b] web/{key}.vmdk</fileName><datastore type='Datastore'>ds-1</datastore>");
    device(
        "VirtualDisk",
        key,
        &format!("<backing xsi:type='VirtualDisk{backing}BackingInfo'>{file}{content}</backing>{place}"),
    )
}

#[test]
fn guest_follows_the_rules_of_its_vmx_file() {
    let nic = |kind, key, backing: &str| {
        device(
            kind,
            key,
            &format!("<backing>{backing}</backing><macAddress>00:50:56:AA:00:0{}</macAddress>", key % 10),
        )
    };
    let devices = [
        device("ParaVirtualSCSIController", 1000, "<busNumber>0</busNumber><sharedBus>noSharing</sharedBus>"),
        device(
            "VirtualLsiLogicSASController",
            1001,
            "<busNumber>1</busNumber><sharedBus>physicalSharing</sharedBus>",
        ),
        device("VirtualAHCIController", 15000, "<busNumber>0</busNumber>"),
        disk(2000, (1000, 0), "FlatVer2", "<backingObjectId/>"),
        disk(2001, (1000, 1), "FlatVer2", "<parent/>"),
        disk(
            2002,
            (1000, 2),
            "FlatVer2",
            "<backingObjectId>52aa</backingObjectId><keyId><keyId>k</keyId></keyId>",
        ),
        disk(2003, (1000, 3), "RawDiskMappingVer1", ""),
        disk(2016, (1001, 0), "FlatVer2", ""),
        device("VirtualCdrom", 16000, "<controllerKey>15000</controllerKey><unitNumber>0</unitNumber>"),
        nic(
            "VirtualVmxnet3",
            4001,
            "<port><switchUuid>50 0a</switchUuid><portgroupKey>dvportgroup-7</portgroupKey></port>",
        ),
        nic("VirtualE1000e", 4000, "<deviceName>VM Network</deviceName>"),
        device("VirtualTPM", 11000, ""),
        device("VirtualPCIPassthrough", 13000, ""),
    ];
    let config = format!(
        "<val><name>50%25 a|41</name><guestId>windows2019srv_64Guest</guestId><version>vmx-19</version><firmware>efi</firmware>
        <uuid>421f245c-7fa8-60fa-6af6-a46351ced0eb</uuid><hardware><numCPU>4</numCPU><memoryMB>8192</memoryMB>{}</hardware>
        <bootOptions><efiSecureBootEnabled>true</efiSecureBootEnabled><bootOrder><deviceKey>4000</deviceKey></bootOrder>
        <bootOrder><deviceKey>2001</deviceKey></bootOrder></bootOptions></val>",
        devices.concat()
    );
    let networks = [("50 0a", "10.0.0.0%2f24"), ("50 0b", "DMZ"), ("", "hidden")]
        .map(|(switch, name)| ((switch.to_owned(), "dvportgroup-7".to_owned()), name.to_owned()))
        .into();
    let (guest, places) = parse(&Element::parse(&config).unwrap(), &networks).unwrap();

    assert_eq!((&*guest.name, guest.vcpus, guest.memory_mib), ("50% a|41", 4, 8192));
    assert!(guest.is_windows && guest.uefi && guest.secure_boot && guest.has_tpm);
    assert_eq!(guest.smbios_uuid.unwrap().to_string(), "5c241f42-a87f-fa60-6af6-a46351ced0eb");
    let describe = |disk: &crate::Disk| {
        let obstacle =
            disk.obstacle.as_deref().and_then(|why| why.split([' ', ';']).find(|word| word.len() > 5));
        format!("{} {} {}", disk.label, places[&disk.label].is_flat, obstacle.unwrap_or("-"))
    };
    assert_eq!(
        Vec::from_iter(guest.disks.iter().map(describe)),
        [
            "scsi0:1 false export,",
            "scsi0:0 true -",
            "scsi0:2 false encrypted",
            "scsi0:3 false physical",
            "scsi1:0 true shared"
        ]
    );
    assert_eq!(
        (guest.disks[0].capacity_bytes, &*places["scsi0:1"].export_key),
        (1 << 20, "/ParaVirtualSCSIController0:1")
    );
    let nics = guest
        .nics
        .iter()
        .map(|nic| format!("{} {} {} {}", nic.label, nic.model, nic.network, nic.mac.as_ref().unwrap()));
    assert_eq!(
        Vec::from_iter(nics),
        ["ethernet0 e1000e VM Network 00:50:56:aa:00:00", "ethernet1 vmxnet3 10.0.0.0/24 00:50:56:aa:00:01"]
    );
    assert_eq!(guest.dropped[..2], ["the CD-ROM drive sata0:0", "the PCI device pcipassthru0"]);
}
