use crate::tests::{guest, labels, refusal};
use crate::{Bus, parse};

/// An appliance whose options differ in every way that the standard allows.
const APPLIANCE: &str = r#"<ovf:Envelope>
<References><File ovf:id="a" ovf:href="small%20os.vmdk"/><File id="b" href="os.vmdk" chunkSize="9"/><File id="c" href="logs.vmdk"/></References>
<DiskSection><Disk diskId="small" fileRef="a" capacity="1024"/><Disk diskId="os" fileRef="b"/><Disk diskId="logs" fileRef="c"/>
  <Disk diskId="scratch" fileRef="" capacity="${app.size}" capacityAllocationUnits="byte * 2^30"/></DiskSection>
<DeploymentOptionSection><Configuration id="s"/><Configuration id="m" default="true"/><Configuration id="l"/></DeploymentOptionSection>
<VirtualSystem ovf:id="id"><Name><![CDATA[Mail]]></Name><OperatingSystemSection vmw:osType="darwin64Guest"/>
<ProductSection class="app"><Property key="size" value="2"><Value configuration="l" value="8"/></Property></ProductSection>
<VirtualHardwareSection>
  <Item configuration="l"><InstanceID>1</InstanceID><ResourceType>3</ResourceType><VirtualQuantity>8</VirtualQuantity></Item>
  <Item><InstanceID>1</InstanceID><ResourceType>3</ResourceType><VirtualQuantity>2</VirtualQuantity></Item>
  <Item bound="max"><InstanceID>1</InstanceID><ResourceType>3</ResourceType><VirtualQuantity>64</VirtualQuantity></Item>
  <Item><AllocationUnits>GigaBytes</AllocationUnits><InstanceID>2</InstanceID><ResourceType>4</ResourceType><VirtualQuantity>1</VirtualQuantity></Item>
  <Item configuration="m l"><InstanceID>2</InstanceID><ResourceType>4</ResourceType><VirtualQuantity>4</VirtualQuantity></Item>
  <Item><InstanceID>3</InstanceID><ResourceType>20</ResourceType></Item>
  <Item><AddressOnParent>2</AddressOnParent><HostResource>/disk/logs</HostResource><InstanceID>4</InstanceID><Parent>3</Parent><ResourceType>17</ResourceType></Item>
  <Item><AddressOnParent>1</AddressOnParent><HostResource>ovf:/disk/os</HostResource><InstanceID>5</InstanceID><Parent>3</Parent><ResourceType>17</ResourceType></Item>
  <Item configuration="s"><HostResource>ovf:/disk/small</HostResource><InstanceID>5</InstanceID><ResourceType>17</ResourceType></Item>
  <Item configuration="m l"><HostResource>/disk/scratch</HostResource><InstanceID>6</InstanceID><Parent>3</Parent><ResourceType>17</ResourceType></Item>
  <Item><Address>00-50-56-AA-00-01</Address><Connection>LAN</Connection><InstanceID>7</InstanceID><ResourceType>10</ResourceType></Item>
  <Item><InstanceID>7</InstanceID><ResourceType>10</ResourceType></Item>
  <Item configuration="l"><InstanceID>8</InstanceID><ResourceType>10</ResourceType></Item>
</VirtualHardwareSection></VirtualSystem></ovf:Envelope>"#;

#[test]
fn deployment_option_decides_the_size_the_disks_and_the_nics() {
    let nics = "nic1=00:50:56:aa:00:01@LAN nic2=@";
    for (option, size, devices) in [
        (None, (2, 4096, 2 << 30), format!("disk2=os.vmdk disk1= disk3=logs.vmdk {nics}")),
        (Some("S"), (2, 1024, 0), format!("disk1=small%20os.vmdk disk2=logs.vmdk {nics}")),
        (Some("l"), (8, 4096, 8 << 30), format!("disk2=os.vmdk disk1= disk3=logs.vmdk {nics} nic3=@")),
    ] {
        let mail = parse(APPLIANCE, option).unwrap().guests.remove(0);
        assert_eq!(
            ((mail.vcpus, mail.memory_mib, mail.disks[1].capacity_bytes), labels(&mail)),
            (size, devices)
        );
        assert!(mail.name == "Mail" && mail.disks[0].bus == Bus::Sata && !mail.is_windows && !mail.uefi);
    }
    let first = parse(&APPLIANCE.replace(" default=\"true\"", ""), None).unwrap();
    assert_eq!(first.options, ["s", "m", "l"]);
    assert_eq!(first.guests[0].disks[0].file.as_ref().unwrap().names[1], "small os.vmdk");
    assert!(parse(APPLIANCE, Some("xl")).unwrap_err().ends_with("only s, m, l"));
}

#[test]
fn extensions_of_each_producer_are_read() {
    let with = |inside: &str, after: &str| {
        guest(
            &APPLIANCE
                .replace("</VirtualHardwareSection>", &format!("{inside}</VirtualHardwareSection>{after}")),
        )
    };
    let configs = "<vmw:Config vmw:key='firmware' vmw:value='efi'/><Config key='bootOptions.efiSecureBootEnabled' value='true'/>
        <Item><ResourceSubType>vmware.vtpm</ResourceSubType><ResourceType>1</ResourceType></Item>";
    let vmware =
        with(configs, "<vmw:BootOrderSection vmw:instanceId='7'/><vmw:BootOrderSection vmw:instanceId='4'/>");
    assert!(vmware.uefi && vmware.secure_boot && vmware.has_tpm && vmware.disks[0].label == "disk3");
    assert_eq!(with("<ExtraConfig key='bios.hddOrder' value='sata0:2'/>", "").disks[0].label, "disk3");
    let adapters = "<Adapter enabled='true'/><Adapter enabled='false' MACAddress='080027000001'/><Adapter enabled='true' MACAddress='0800270000AB'/>";
    let virtualbox = with("", &format!("<vbox:Machine><Firmware type='EFI'/>{adapters}</vbox:Machine>"));
    assert!(virtualbox.uefi && virtualbox.nics[1].mac.as_deref() == Some("08:00:27:00:00:ab"));
    let old = APPLIANCE
        .replace("<VirtualSystem ", "<Content xsi:type='ovf:VirtualSystem_Type' ")
        .replace("<VirtualHardwareSection>", "<Section xsi:type='VirtualHardwareSection_Type'>")
        .replace("</VirtualHardwareSection></VirtualSystem>", "</Section></Content>");
    assert_eq!(guest(&old.replace("InstanceID", "InstanceId")), guest(APPLIANCE));
}

#[test]
fn what_cannot_be_understood_is_never_guessed() {
    for (from, to, word) in [
        ("GigaBytes", "words", "unit \"words\""),
        ("/disk/logs", "/disk/other", "\"other\""),
        (">2</VirtualQuantity", ">two</VirtualQuantity", "number of CPUs"),
        ("value=\"2\"", "value=\"65537\"", "larger than 64 TiB"),
        ("</VirtualSystem>", &format!("</VirtualSystem>{}", "<VirtualSystem/>".repeat(100)), "1 to 100"),
        (
            "</VirtualHardwareSection>",
            &format!(
                "{}</VirtualHardwareSection>",
                "<Item><ResourceType>10</ResourceType></Item>".repeat(255)
            ),
            "256",
        ),
    ] {
        let why = refusal(&APPLIANCE.replace(from, to));
        assert!(why.contains(word), "{why}");
    }
    for (from, to) in [
        ("value=\"2\"", "value=\"\""),
        ("logs.vmdk", "https://example.org/a"),
        ("fileRef=\"c\"", "fileRef='c' parentRef='os'"),
    ] {
        assert_eq!(labels(&guest(&APPLIANCE.replace(from, to))).matches('!').count(), 1, "{to}");
    }
}

#[test]
fn no_disk_is_dropped_silently() {
    let unused = APPLIANCE.replace("</DiskSection>", "<Disk diskId='spare' fileRef='c'/></DiskSection>");
    assert!(guest(&unused).dropped.contains(&"the disk spare, which no guest uses".to_owned()));
    let memory = "<Item><Caption>NVDIMM</Caption><HostResource>/disk/spare</HostResource><ResourceType>20</ResourceType></Item>";
    let used =
        guest(&unused.replace("</VirtualHardwareSection>", &format!("{memory}</VirtualHardwareSection>")));
    assert_eq!((&*used.dropped[0], used.dropped.len()), ("its device NVDIMM, with its data", 2));
}
