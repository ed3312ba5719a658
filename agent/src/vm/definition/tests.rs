use super::*;
use crate::disk::source::{DiskSource, RbdAccess};
use crate::vm::GuestDisk;
use proptest::prelude::*;
use quick_xml::events::Event;
use uuid::Uuid;

/// An element as a reader of the document finds it. Parsed with the event reader, which shares no code with the
/// serialiser.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
struct Element {
    name: String,
    attributes: Vec<(String, String)>,
    text: String,
    children: Vec<Element>,
}

fn parse(xml: &str) -> Element {
    let mut reader = quick_xml::Reader::from_str(xml);
    let open = |start: &quick_xml::events::BytesStart<'_>| Element {
        name: start.name().into_inner().to_owned(),
        attributes: start
            .attributes()
            .map(|attribute| {
                let attribute = attribute.unwrap();
                let key = attribute.key.into_inner().to_owned();
                (key, quick_xml::escape::unescape(&attribute.value).unwrap().into_owned())
            })
            .collect(),
        ..Element::default()
    };
    let mut stack = vec![Element::default()];
    loop {
        match reader.read_event().unwrap() {
            Event::Start(start) => stack.push(open(&start)),
            Event::Empty(start) => stack.last_mut().unwrap().children.push(open(&start)),
            Event::End(_) => {
                let mut done = stack.pop().unwrap();
                if !done.children.is_empty() {
                    // Only indentation.
                    assert_eq!(done.text.trim(), "");
                    done.text.clear();
                }
                stack.last_mut().unwrap().children.push(done);
            }
            Event::Text(text) => stack.last_mut().unwrap().text.push_str(&text),
            Event::GeneralRef(reference) => {
                let reference = format!("&{};", &*reference);
                let text = quick_xml::escape::unescape(&reference).unwrap().into_owned();
                stack.last_mut().unwrap().text.push_str(&text);
            }
            Event::Eof => break,
            other => panic!("a domain has no {other:?}"),
        }
    }
    assert_eq!(stack.len(), 1);
    stack.pop().unwrap().children.pop().unwrap()
}

impl Element {
    fn at(&self, path: &str) -> &Element {
        path.split('/').fold(self, |element, step| {
            let (name, position) =
                step.split_once('#').map_or((step, 0), |(name, n)| (name, n.parse().unwrap()));
            element.children.iter().filter(|child| child.name == name).nth(position).unwrap()
        })
    }

    fn attribute(&self, name: &str) -> &str {
        &self.attributes.iter().find(|(key, _)| key == name).unwrap().1
    }

    /// Returns the same tree with its values blanked.
    fn shape(&self) -> Element {
        let blank = |(key, _): &(String, String)| (key.clone(), String::new());
        Element {
            name: self.name.clone(),
            attributes: self.attributes.iter().map(blank).collect(),
            text: String::new(),
            children: self.children.iter().map(Element::shape).collect(),
        }
    }
}

fn file_disk(path: &str, slot: u32) -> GuestDisk {
    GuestDisk::new(Uuid::from_u128(slot.into()), DiskSource::File(path.into()), slot)
}

pub(super) fn rbd_source(user: &str) -> DiskSource {
    let monitors = ["192.0.2.1:3300", "[2001:db8::1]:3300"].map(|address| address.parse().unwrap()).into();
    DiskSource::Rbd(RbdAccess {
        pool_id: Uuid::max(),
        pool: "rbd".into(),
        user: user.into(),
        monitors,
        has_config: false,
        is_encrypted_by_librbd: false,
    })
}

pub(super) fn guest(firmware: Firmware) -> Guest {
    Guest {
        uuid: Uuid::parse_str("0198f0e4-7d3c-7a51-9c1b-2f6f1a6a0001").unwrap(),
        machine: "pc-q35-7.2".into(),
        cpu_model: "Nehalem".into(),
        cpu_features: Vec::new(),
        firmware,
        vcpus: 2,
        memory_mib: 512,
        disks: vec![
            GuestDisk {
                serial: "0198f0e47d3c7a519c1b".into(),
                ..file_disk("/var/lib/rempart/volumes/boot.qcow2", 0)
            },
            GuestDisk { serial: "data".into(), ..file_disk("/var/lib/rempart/volumes/data.qcow2", 9) },
        ],
        nics: vec![],
        gpus: Vec::new(),
        cd_drives: Vec::new(),
        emulated_devices: false,
        windows: false,
        is_tuned: false,
        watchdog: false,
        smbios_uuid: None,
        is_rescue: false,
        is_seed_encrypted: false,
        serial_log_dir: None,
        seed: "/var/lib/rempart/seeds/a.img".into(),
        run_dir: "/run/rempart/guests/a".into(),
    }
}

pub(super) fn facts() -> DefinitionFacts {
    let uefi = UefiImage {
        code: "/usr/share/OVMF/OVMF_CODE_4M.fd".into(),
        variables_template: "/usr/share/OVMF/OVMF_VARS_4M.fd".into(),
    };
    DefinitionFacts {
        acceleration: Acceleration::Emulation,
        secure_uefi: Some(UefiImage { code: "/secure.fd".into(), ..uefi.clone() }),
        uefi: Some(uefi),
    }
}

fn golden(name: &str, written: &str, expected: &str) {
    if written == expected.trim_end() {
        return;
    }
    let fresh = std::env::temp_dir().join(name);
    std::fs::write(&fresh, format!("{written}\n")).unwrap();
    panic!(
        "the definition of an unchanged guest changed. If that is meant: raise LAYOUT in definition/digest.rs and \
         copy {} to src/vm/testdata/",
        fresh.display()
    );
}

#[test]
fn bios_domain_matches_the_golden_file() {
    let xml = write(&guest(Firmware::Bios), &facts()).unwrap();
    golden("domain-bios.xml", &xml, include_str!("../testdata/domain-bios.xml"));
}

#[test]
fn uefi_domain_matches_the_golden_file() {
    let kvm = DefinitionFacts { acceleration: Acceleration::Kvm, ..facts() };
    let xml = write(&guest(Firmware::Uefi), &kvm).unwrap();
    golden("domain-uefi.xml", &xml, include_str!("../testdata/domain-uefi.xml"));
}

#[test]
fn windows_gets_secure_boot_and_is_enlightened_only_with_kvm() {
    let windows = Guest { windows: true, cd_drives: vec![None; 2], ..guest(Firmware::Uefi) };
    assert!(!write(&windows, &facts()).unwrap().contains("hyperv"));
    let xml = write(&windows, &DefinitionFacts { acceleration: Acceleration::Kvm, ..facts() }).unwrap();
    assert_eq!(parse(&xml).at("os/loader").text, "/secure.fd");
    assert_eq!(parse(&xml).at("features/hyperv").children.len(), 9);
    assert_eq!(
        AttachedDevices::read(&xml).unwrap().cd_drives,
        [None, None],
        "the config drive is never ejected"
    );
    let without = DefinitionFacts { secure_uefi: None, ..facts() };
    assert_eq!(write(&windows, &without), Err(DefinitionError::NoSecureBoot));
}

#[test]
fn only_virtio_disks_of_a_guest_with_an_io_thread_use_it() {
    let tuned = Guest { is_tuned: true, watchdog: true, emulated_devices: true, ..guest(Firmware::Bios) };
    let xml = write(&tuned, &facts()).unwrap();
    assert_eq!(xml.matches(r#" iothread="1""#).count(), 1, "{xml}");
    assert_eq!(parse(&xml).at("devices/memballoon").attribute("freePageReporting"), "on");
    assert!(AttachedDevices::read(&xml).unwrap().watchdog);
    let earlier = write(&guest(Firmware::Bios), &facts()).unwrap();
    for (document, has_thread) in [(xml, true), (earlier, false)] {
        assert_eq!(write_disk(&tuned.disks[1], &document).unwrap().contains("iothread"), has_thread);
    }
    let chipset = "<domain><devices><watchdog model='itco' action='reset'/></devices></domain>";
    assert!(!AttachedDevices::read(chipset).unwrap().watchdog);
}

#[test]
fn unsafe_defaults_are_overridden() {
    let tree = parse(&write(&guest(Firmware::Uefi), &facts()).unwrap());
    assert_eq!(tree.attribute("type"), "qemu");
    let disks: Vec<&Element> =
        tree.at("devices").children.iter().filter(|child| child.name == "disk").collect();
    assert_eq!(disks.len(), 3);
    for disk in &disks {
        assert!(["qcow2", "raw"].contains(&disk.at("driver").attribute("type")), "a format is probed");
    }
    assert_eq!(disks[0].at("boot").attribute("order"), "1");
    assert!(disks[1].children.iter().all(|child| child.name != "boot"));
    assert_eq!(disks[2].at("driver").attribute("type"), "raw");
    assert!(disks[2].children.iter().any(|child| child.name == "readonly"));
    assert_eq!(tree.at("devices/graphics").attributes, [("type".into(), "vnc".into())]);
    assert_eq!(tree.at("devices/graphics/listen").attributes, [("type".into(), "socket".into())]);
    assert_eq!(tree.at("devices/serial").attribute("type"), "unix");
    assert!(tree.at("devices").children.iter().all(|child| child.name != "interface"), "a default network");
}

#[test]
fn no_two_devices_share_an_address() {
    let mut guest = guest(Firmware::Bios);
    guest.disks = (0..SLOTS).map(|slot| file_disk("/disk", slot)).collect();
    let tree = parse(&write(&guest, &facts()).unwrap());
    let devices = &tree.at("devices").children;
    let addresses: Vec<_> = devices
        .iter()
        .flat_map(|device| device.children.iter().filter(|child| child.name == "address"))
        .map(|address| ["bus", "slot", "function"].map(|part| address.attribute(part).to_owned()))
        .collect();
    let distinct: BTreeSet<_> = addresses.iter().collect();
    assert_eq!(addresses.len(), distinct.len());
    // Ports, disks, seed, VGA, rng, balloon, the guest agent's controller.
    assert_eq!(addresses.len(), RootPort::all(SLOTS - 1).count() + SLOTS as usize + 5);
    // Beyond 1a are q35's own devices.
    let last = RootPort::all(SLOTS - 1).last().unwrap();
    assert!(last.number() >> 3 < 0x1b, "{last:?}");
    let names: BTreeSet<_> = devices
        .iter()
        .filter(|device| device.name == "disk")
        .map(|disk| disk.at("target").attribute("dev"))
        .collect();
    assert_eq!(names.len(), SLOTS as usize + 1);
}

#[test]
fn root_ports_are_stable_and_leave_a_hot_plug_reserve() {
    let count = |highest| RootPort::all(highest).count() - 3;
    for (highest, ports) in [(0, 8), (3, 8), (4, 16), (11, 16), (12, 24), (83, 88), (87, 88), (u32::MAX, 88)]
    {
        assert_eq!(count(highest), ports, "slots up to {highest}");
    }
    let every: Vec<RootPort> = RootPort::all(SLOTS).collect();
    for highest in 0..SLOTS {
        let ports: Vec<RootPort> = RootPort::all(highest).collect();
        assert!(every.starts_with(&ports));
        assert!(ports.contains(&RootPort::of_slot(highest).unwrap()));
    }
    assert_eq!(RootPort::of_slot(SLOTS), None);
}

#[test]
fn target_names_follow_linux_numbering() {
    for (slot, name) in [(0, "vda"), (25, "vdz"), (26, "vdaa"), (51, "vdaz"), (52, "vdba"), (88, "vdck")] {
        assert_eq!(target_name(slot), name);
    }
}

#[test]
fn invalid_guest_reports_the_cause() {
    let check = |change: fn(&mut Guest), expected: DefinitionError| {
        let mut guest = guest(Firmware::Bios);
        change(&mut guest);
        assert_eq!(write(&guest, &facts()), Err(expected));
    };
    check(|guest| guest.machine = "q35".into(), DefinitionError::Machine("q35".into()));
    check(|guest| guest.disks[1].slot = SLOTS, DefinitionError::Slot(SLOTS));
    check(|guest| guest.disks[1].slot = 0, DefinitionError::SlotTaken(0));
    check(|guest| guest.disks[0].serial = "x".repeat(21), DefinitionError::Serial("x".repeat(21)));
    check(|guest| guest.cpu_model = "a\0b".into(), DefinitionError::Unwritable { field: "cpu_model" });
    check(|guest| guest.cpu_model = "\u{ffff}".into(), DefinitionError::Unwritable { field: "cpu_model" });
    let long = format!("/{}", "x".repeat(100));
    let path = PathBuf::from(&long).join("serial.sock");
    let mut guest = guest(Firmware::Bios);
    guest.run_dir = long.into();
    assert_eq!(write(&guest, &facts()), Err(DefinitionError::SocketPath { path }));
}

#[test]
fn uefi_guest_requires_firmware() {
    let facts = DefinitionFacts { uefi: None, ..facts() };
    assert_eq!(write(&guest(Firmware::Uefi), &facts), Err(DefinitionError::NoUefi));
    assert!(write(&guest(Firmware::Bios), &facts).is_ok());
}

#[test]
fn digest_covers_every_field() {
    let changes: [fn(&mut Guest); 17] = [
        |guest| guest.uuid = Uuid::nil(),
        |guest| guest.machine.push('1'),
        |guest| guest.cpu_model.push('1'),
        |guest| guest.firmware = Firmware::Uefi,
        |guest| guest.vcpus += 1,
        |guest| guest.memory_mib += 1,
        |guest| guest.seed.push("x"),
        |guest| guest.run_dir.push("x"),
        |guest| guest.is_seed_encrypted = true,
        |guest| guest.serial_log_dir = Some("/x".into()),
        |guest| guest.disks.truncate(1),
        |guest| guest.disks.swap(0, 1),
        |guest| guest.disks[0].source = rbd_source("host-1"),
        |guest| guest.disks[0].slot += 1,
        |guest| guest.disks[0].serial.clear(),
        |guest| guest.disks[0].limits.iops = 1,
        |guest| guest.disks[1].limits.bytes_per_second = 1,
    ];
    let original = guest(Firmware::Bios);
    let mut digests = BTreeSet::from([original.digest()]);
    for (position, change) in changes.iter().enumerate() {
        let mut guest = original.clone();
        change(&mut guest);
        assert!(digests.insert(guest.digest()), "change {position} goes unnoticed");
    }
    assert_eq!(original.digest(), guest(Firmware::Bios).digest());
}

#[test]
fn definition_from_another_host_is_not_current() {
    let guest = guest(Firmware::Bios);
    let tree = parse(&write(&guest, &facts()).unwrap());
    let ours = tree.at("metadata/rempart:domain");
    assert_eq!(ours.attribute("xmlns:rempart"), NAMESPACE);
    // As libvirt gives it back: the element alone, without the prefix.
    let element = format!(
        "<domain xmlns=\"{NAMESPACE}\" definition=\"{}\" host=\"{}\"/>",
        ours.attribute("definition"),
        ours.attribute("host")
    );
    let origin = DefinedFrom::read(&element).unwrap();
    assert_eq!(origin.clone().digest_for(&facts()), guest.digest());
    let elsewhere = DefinitionFacts { acceleration: Acceleration::Kvm, ..facts() };
    assert_ne!(origin.digest_for(&elsewhere), guest.digest());
    assert_eq!(DefinedFrom::read("<domain/>"), None);
    assert_eq!(DefinedFrom::read("<domain"), None);
}

/// Puts `text` into every field of the kind and asks for it where it belongs.
fn check_hostile(text: &str) {
    let mut guest = guest(Firmware::Uefi);
    guest.machine = format!("pc-q35-{text}");
    guest.cpu_model = text.into();
    // The serial is short; cut at a character.
    let serial: String = text
        .chars()
        .scan(0, |length, c| {
            *length += c.len_utf8();
            (*length <= DISK_SERIAL_MAX_BYTES).then_some(c)
        })
        .collect();
    guest.disks[0].serial = serial.clone();
    guest.disks[0].source = DiskSource::File(format!("/volumes/{text}").into());
    guest.seed = format!("/seeds/{text}").into();
    let mut facts = facts();
    facts.uefi.as_mut().unwrap().code = format!("/code/{text}").into();
    facts.uefi.as_mut().unwrap().variables_template = format!("/vars/{text}").into();
    let harmless = parse(&write(&super::tests::guest(Firmware::Uefi), &super::tests::facts()).unwrap());

    let tree = parse(&write(&guest, &facts).unwrap());
    assert_eq!(tree.shape(), harmless.shape());
    assert_eq!(tree.at("os/type").attribute("machine"), guest.machine);
    assert_eq!(tree.at("cpu/model").text, text);
    assert_eq!(tree.at("os/loader").text, format!("/code/{text}"));
    assert_eq!(tree.at("os/nvram").attribute("template"), format!("/vars/{text}"));
    assert_eq!(tree.at("devices/disk#0/serial").text, serial);
    assert_eq!(tree.at("devices/disk#0/source").attribute("file"), format!("/volumes/{text}"));
    assert_eq!(tree.at("devices/disk#2/source").attribute("file"), format!("/seeds/{text}"));
}

#[test]
fn hostile_text_is_escaped() {
    for text in [
        "</name><qemu:commandline><qemu:arg value='-chardev'/></qemu:commandline>",
        "</serial><boot order='1'/>",
        "' type='raw",
        "\" type=\"raw",
        "]]>",
        "<![CDATA[x]]>",
        "<!-- -->",
        "<?xml?>",
        "&lt;&amp;&#60;&entity;",
        "%26lt;",
        "\r\n\t x \r\n",
        "é\u{202e}\u{1f600}",
        "${IFS};|`id`",
    ] {
        check_hostile(text);
    }
}

#[test]
fn hostile_run_dir_is_escaped() {
    let mut guest = guest(Firmware::Uefi);
    guest.run_dir = "/run/'><x y=\"&\r\n\t]]>".into();
    let tree = parse(&write(&guest, &facts()).unwrap());
    let run_dir = guest.run_dir.to_str().unwrap();
    assert_eq!(tree.at("os/nvram").text, format!("{run_dir}/nvram.fd"));
    assert_eq!(tree.at("devices/serial/source").attribute("path"), format!("{run_dir}/serial.sock"));
    assert_eq!(tree.at("devices/serial/log").attribute("file"), format!("{run_dir}/serial.log"));
}

proptest! {
    #[test]
    fn any_valid_text_is_escaped(text in "[\\t\\n\\r -\u{d7ff}\u{e000}-\u{fffd}\u{10000}-\u{10ffff}]{1,30}") {
        check_hostile(&text);
    }

    #[test]
    fn invalid_text_is_rejected(before in "[a-z<&]{0,5}", c in "[\u{0}-\u{8}\u{b}\u{c}\u{e}-\u{1f}\u{fffe}\u{ffff}]") {
        let mut guest = guest(Firmware::Bios);
        guest.seed = format!("/{before}{c}").into();
        prop_assert_eq!(write(&guest, &facts()), Err(DefinitionError::Unwritable { field: "seed path" }));
    }
}
