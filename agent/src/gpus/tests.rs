//! Tests on a directory that imitates sysfs. `make soak PART=stock-gpus` has a real kernel, and devices that are in use.

use super::*;
use std::fs;
use std::os::unix::fs::symlink;

struct Host(tempfile::TempDir);

impl Host {
    fn new() -> Self {
        let host = Self(tempfile::tempdir().unwrap());
        fs::create_dir_all(host.0.path().join("dev/vfio")).unwrap();
        host
    }

    fn path(&self, address: &str, name: &str) -> PathBuf {
        self.0.path().join(format!("sys/bus/pci/devices/0000:{address}/{name}"))
    }

    fn write(&self, address: &str, name: &str, content: impl AsRef<[u8]>) {
        fs::write(self.path(address, name), content).unwrap();
    }

    fn add(&self, address: &str, group: Option<u32>, driver: Option<&str>) -> &Self {
        fs::create_dir_all(self.path(address, "")).unwrap();
        let resource = "0xfe000000 0xfeffffff 0x40200\n0x200000000 0x2ffffffff 0x14220c\n";
        let attributes = [
            ("vendor", "0x10de\n"),
            ("device", "0x26b9\n"),
            ("class", "0x030200\n"),
            ("reset_method", "flr bus\n"),
        ];
        for (name, content) in
            attributes.into_iter().chain([("resource", resource), ("reset", ""), ("config", "ok")])
        {
            self.write(address, name, content);
        }
        if let Some(group) = group {
            let directory = self.0.path().join(format!("sys/kernel/iommu_groups/{group}"));
            fs::create_dir_all(directory.join(format!("devices/0000:{address}"))).unwrap();
            symlink(directory, self.path(address, "iommu_group")).unwrap();
            fs::write(self.0.path().join(format!("dev/vfio/{group}")), "").unwrap();
        }
        if let Some(driver) = driver {
            symlink(format!("../drivers/{driver}"), self.path(address, "driver")).unwrap();
        }
        self
    }

    fn offer(&self, entries: &[&str]) -> Gpus {
        let gpus = Gpus::new(
            entries.iter().map(|entry| entry.parse().unwrap()).collect(),
            self.0.path().into(),
            self.0.path().join("gpus"),
        );
        survey(&gpus, Duration::ZERO);
        gpus
    }

    /// Returns whether the device was reset since the last call.
    fn take_reset(&self, address: &str) -> bool {
        let was_reset = fs::read(self.path(address, "reset")).unwrap() == b"1";
        self.write(address, "reset", "");
        was_reset
    }
}

const VFIO: Option<&str> = Some("vfio-pci");

fn survey(gpus: &Gpus, later: Duration) {
    gpus.survey(Instant::now() + later, |_, _| None);
}

fn states(gpus: &Gpus) -> Vec<wire::GpuState> {
    gpus.report().iter().map(wire::Gpu::state).collect()
}

fn start(gpus: &Gpus, model: &str, count: u32) -> Result<Vec<GuestGpu>, GpuShortage> {
    let mut given = Vec::new();
    gpus.assign(Uuid::max(), &GuestGpus { model: model.into(), count }, |devices| {
        given = devices;
        Ok(())
    })?;
    Ok(given)
}

#[test]
fn setting_accepts_addresses_as_lspci_prints_them() {
    for text in ["l40s=0000:c1:00.0", "l40s=C1:00.0", " l40s = c1:00.0 "] {
        let gpu: OfferedGpu = text.parse().unwrap();
        assert_eq!((gpu.model.as_str(), gpu.address.to_string().as_str()), ("l40s", "0000:c1:00.0"));
    }
    for (text, expected) in [
        ("0000:41:00.0", "MODEL=ADDRESS"),
        ("L40S=41:00.0", "lower-case"),
        ("l40s=10de:26b9", "lspci -D"),
        ("l40s=../41:00.0", "lspci -D"),
        ("l40s=41:20.0", "lspci -D"),
        ("l40s=41:00.0@nvidia", "lspci -Dnn"),
        ("l40s=41:00.1", "name 0000:41:00.0 instead"),
    ] {
        let error = text.parse::<OfferedGpu>().unwrap_err();
        assert!(error.contains(expected), "{text}: {error}");
    }
    let twice = ["a=41:00.0", "b=0000:41:00.0"].map(|text| text.parse().unwrap());
    assert!(check_distinct(&twice).unwrap_err().contains("0000:41:00.0 is listed twice"));
}

#[test]
fn device_that_cannot_be_passed_through_is_explained_and_never_reset() {
    let host = Host::new();
    host.add("01:00.0", None, Some("nouveau"));
    host.add("02:00.0", Some(2), Some("nouveau"));
    host.add("03:00.0", Some(3), VFIO).add("03:00.1", Some(3), Some("snd_hda_intel"));
    host.add("04:00.0", Some(4), None);
    host.add("05:00.0", Some(5), VFIO).add("06:00.0", Some(5), VFIO);
    host.add("07:00.0", Some(7), VFIO);
    fs::remove_file(host.0.path().join("dev/vfio/7")).unwrap();
    for (address, expected) in [
        ("01:00.0", "no active IOMMU"),
        ("02:00.0", "driver nouveau still uses 0000:02:00.0"),
        ("03:00.0", "driverctl set-override 0000:03:00.1 vfio-pci"),
        ("04:00.0", "not bound to vfio-pci"),
        ("05:00.0", "shares its IOMMU group with 0000:06:00.0"),
        ("07:00.0", "/dev/vfio/7 cannot be opened"),
    ] {
        let gpus = host.offer(&[&format!("l4={address}")]);
        start(&gpus, "l4", 1).unwrap_err();
        let report = gpus.report().remove(0);
        assert!(
            report.state() == wire::GpuState::Unavailable && report.problem.contains(expected),
            "{report:?}"
        );
        assert!(!host.take_reset(address), "{address}");
    }
    assert!(host.offer(&["l4=09:00.0"]).report()[0].problem.contains("no PCI device"));
}

#[test]
fn guest_gets_all_functions_of_a_card_behind_a_bridge() {
    let host = Host::new();
    host.add("00:01.0", Some(1), Some("pcieport")).write("00:01.0", "class", "0x060400");
    host.add("01:00.0", Some(1), VFIO).add("01:00.1", Some(1), VFIO).add("02:00.0", Some(2), VFIO);
    fs::remove_file(host.path("01:00.1", "reset")).unwrap();
    let gpus = host.offer(&["other=02:00.0", "l4=01:00.0"]);
    let functions = ["01:00.0", "01:00.1"].map(|text| PciFunction::parse(text).unwrap()).into();
    assert_eq!(start(&gpus, "l4", 1).unwrap(), [GuestGpu { functions, bar_bytes: 8 << 30 }]);
    let report = gpus.report().remove(1);
    assert_eq!((report.pci_id.as_str(), report.iommu_group), ("10de:26b9", Some(1)));
    assert_eq!(
        (report.reset_methods.join(" "), report.instance_uid),
        ("flr bus".into(), Uuid::max().to_string())
    );
}

#[test]
fn device_is_reset_before_and_after_each_use_but_not_while_idle() {
    let host = Host::new();
    let gpus = host.add("01:00.0", Some(1), VFIO).offer(&["l4=01:00.0"]);
    assert!(host.take_reset("01:00.0"));
    survey(&gpus, QUARANTINE_RETRY);
    assert!(!host.take_reset("01:00.0"));
    start(&gpus, "l4", 1).unwrap();
    assert!(host.take_reset("01:00.0"));
    survey(&gpus, Duration::ZERO);
    assert!(host.take_reset("01:00.0"));
    assert_eq!(states(&gpus), [wire::GpuState::Idle]);
}

#[test]
fn device_is_quarantined_until_a_reset_succeeds() {
    type Fault = fn(&Host);
    let faults: [(Fault, &str); 3] = [
        (|host| host.write("01:00.0", "config", [0xff, 0xff]), "no longer responds"),
        (|host| fs::remove_file(host.path("01:00.0", "reset")).unwrap(), "no method to reset"),
        (
            |host| {
                fs::remove_file(host.path("01:00.0", "reset")).unwrap();
                symlink("/dev/full", host.path("01:00.0", "reset")).unwrap();
            },
            "The reset of 0000:01:00.0 failed",
        ),
    ];
    for (fault, expected) in faults {
        let host = Host::new();
        let gpus = host
            .add("01:00.0", Some(1), VFIO)
            .add("02:00.0", Some(2), VFIO)
            .offer(&["l4=01:00.0", "l4=02:00.0"]);
        fault(&host);
        assert!(start(&gpus, "l4", 2).unwrap_err().to_string().contains("only 1 of the 2 × l4"));
        assert_eq!(start(&gpus, "l4", 1).unwrap()[0].functions[0].bus, 2);
        assert!(gpus.report()[0].problem.contains(expected), "{:?}", gpus.report());

        _ = fs::remove_file(host.path("01:00.0", "reset"));
        host.write("01:00.0", "reset", "");
        host.write("01:00.0", "config", "ok");
        survey(&gpus, Duration::ZERO);
        assert_eq!(states(&gpus), [wire::GpuState::Quarantined, wire::GpuState::Idle]);
        survey(&gpus, QUARANTINE_RETRY);
        assert_eq!(states(&gpus), [wire::GpuState::Idle; 2]);
    }
}

#[test]
fn slow_start_keeps_its_device_and_blocks_no_other() {
    let host = Host::new();
    let gpus =
        host.add("01:00.0", Some(1), VFIO).add("02:00.0", Some(2), VFIO).offer(&["l4=01:00.0", "l4=02:00.0"]);
    let failed = gpus.assign(Uuid::nil(), &GuestGpus { model: "l4".into(), count: 1 }, |_| {
        assert!(host.take_reset("01:00.0"));
        survey(&gpus, Duration::ZERO);
        assert_eq!(start(&gpus, "l4", 1).unwrap()[0].functions[0].bus, 2);
        assert!(!host.take_reset("01:00.0"));
        start(&gpus, "absent", 1).map(drop)
    });
    assert!(failed.is_err());
    assert_eq!(states(&gpus), [wire::GpuState::Idle, wire::GpuState::InUse]);
}

#[test]
fn device_that_is_not_the_configured_card_is_never_reset() {
    let host = Host::new();
    host.add("01:00.0", Some(1), VFIO).write("01:00.0", "class", "0x010802");
    host.add("02:00.0", Some(2), Some("nvme")).write("02:00.0", "class", "0x010802");
    host.add("03:00.0", Some(3), VFIO).add("04:00.0", Some(4), Some("nvgrace_gpu_vfio_pci"));
    let running = host.offer(&["l4=04:00.0"]);
    assert!(host.take_reset("04:00.0"));
    host.write("04:00.0", "device", "0x2330");
    start(&running, "l4", 1).unwrap_err();
    for (entry, expected) in [
        ("01:00.0", "is not a GPU"),
        ("02:00.0", "is not a GPU"),
        ("03:00.0@1002:744c", "is 10de:26b9, not 1002:744c"),
        ("04:00.0", "is 10de:2330, not 10de:26b9"),
    ] {
        let gpus = host.offer(&[&format!("l4={entry}")]);
        start(&gpus, "l4", 1).unwrap_err();
        assert!(
            gpus.report()[0].problem.contains(expected) && !host.take_reset(&entry[..7]),
            "{:?}",
            gpus.report()
        );
    }
    start(&host.offer(&["l4=01:00.0@[10DE:26B9]", "l4=04:00.0@10de:2330"]), "l4", 2).unwrap();
}

#[test]
fn power_management_never_counts_as_a_reset() {
    for (methods, left, is_reset) in
        [("pm bus\n", "bus", true), ("flr pm bus\n", "flr", true), ("pm\n", "pm\n", false)]
    {
        let host = Host::new();
        host.add("01:00.0", Some(1), VFIO).write("01:00.0", "reset_method", methods);
        let gpus = host.offer(&["l4=01:00.0"]);
        assert_eq!(host.take_reset("01:00.0"), is_reset, "{methods}");
        assert_eq!(gpus.report()[0].problem.is_empty(), is_reset, "{methods}");
        assert_eq!(fs::read_to_string(host.path("01:00.0", "reset_method")).unwrap(), left);
    }
}

#[test]
fn bus_is_reset_only_if_the_card_is_alone_on_it() {
    let host = Host::new();
    host.add("01:00.0", Some(1), VFIO).add("01:00.1", Some(1), VFIO);
    fs::remove_file(host.path("01:00.0", "reset")).unwrap();
    for (state, written) in [(wire::GpuState::Idle, "1"), (wire::GpuState::Quarantined, "")] {
        host.write("01:00.0", "../reset_subordinate", "");
        assert_eq!(states(&host.offer(&["l4=01:00.0"])), [state]);
        assert_eq!(fs::read_to_string(host.path("01:00.0", "../reset_subordinate")).unwrap(), written);
        host.add("01:01.0", None, None);
    }
}
