//! The agent's hypervisor against a real libvirtd and real QEMUs. No guest has an operating system: the firmware finds
//! nothing to boot, which is all this needs.
//!
//! Needs root and what `scripts/setup` installs.

#![allow(clippy::unwrap_used)]

mod crash;
mod private_host;

use private_host::PrivateHost;
use rempart_agent::desired::VolumeLimits;
use rempart_agent::disk::source::DiskSource;
use rempart_agent::disk::volume;
use rempart_agent::disk::volume_path::VolumePath;
use rempart_agent::keys::VolumeKey;
use rempart_agent::layout::DataDir;
use rempart_agent::vm::definition::SLOTS;
use rempart_agent::vm::libvirt::Libvirt;
use rempart_agent::vm::pci_function::PciFunction;
use rempart_agent::vm::{
    Acceleration, AttachedDevices, Domain, Firmware, Guest, GuestDisk, GuestGpu, Hypervisor, HypervisorError,
    OffCause,
};
use rustix::process::{
    Pid, PidfdFlags, PidfdGetfdFlags, Signal, getpid, kill_process, pidfd_getfd, pidfd_open,
};
use std::fs;
use std::os::unix::net::{SocketAddr, UnixStream};
use std::time::{Duration, Instant};
use tokio::sync::watch;
use uuid::Uuid;

/// All cases share one test, because a private libvirtd takes ten seconds to start.
#[test]
fn guest_lifecycle_survives_libvirtd_restarts() {
    let host = PrivateHost::start();
    let libvirt = timed("connect", || Libvirt::connect(&host.uri()).unwrap());
    let bench = Fixture { changes: libvirt.changes(), host, libvirt };
    let survey = timed("survey", || bench.libvirt.survey().unwrap());
    eprintln!("{survey:?}");
    assert_eq!(survey.acceleration == Acceleration::Kvm, survey.reason.contains("run on the CPU"));
    assert!(survey.libvirt_version.split('.').count() == 3);
    // "QEMU 7.2.22" has the machine type pc-q35-7.2.
    let machine =
        survey.hypervisor_version.replace("QEMU ", "pc-q35-").rsplit_once('.').unwrap().0.to_owned();

    bench.lifecycle(&bench.guest("bios", &machine, Firmware::Bios));
    if survey.uefi {
        bench.lifecycle(&bench.guest("uefi", &machine, Firmware::Uefi));
        bench.large_bar(&machine);
    }
    bench.all_slots_used(&machine);
    bench.hostile_names(&machine);
    bench.refusals(&machine);
    bench.foreign_domain();
    bench.crashes(&machine);
    bench.libvirtd_restarts(&machine);
    bench.libvirtd_hangs();
    bench.tear_down();
}

struct Fixture {
    host: PrivateHost,
    libvirt: Libvirt,
    changes: watch::Receiver<u64>,
}

impl Fixture {
    /// Returns a guest with a blank disk, and creates its files.
    fn guest(&self, name: &str, machine: &str, firmware: Firmware) -> Guest {
        let files = self.host.files().join(name);
        fs::create_dir_all(&files).unwrap();
        let guest = Guest {
            uuid: Uuid::now_v7(),
            machine: machine.into(),
            cpu_model: "qemu64".into(),
            cpu_features: Vec::new(),
            firmware,
            vcpus: 1,
            memory_mib: 64,
            disks: vec![GuestDisk {
                limits: VolumeLimits { iops: 1000, bytes_per_second: 0 },
                ..blank_disk(&files, 0)
            }],
            nics: vec![],
            gpus: Vec::new(),
            cd_drives: Vec::new(),
            emulated_devices: false,
            is_tuned: true,
            watchdog: true,
            smbios_uuid: Some(uuid::Uuid::from_u128(1)),
            windows: false,
            is_rescue: false,
            is_seed_encrypted: false,
            serial_log_dir: None,
            seed: files.join("seed.img"),
            run_dir: files.clone(),
        };
        fs::write(&guest.seed, vec![0; 1 << 20]).unwrap();
        guest
    }

    /// Looks up a domain in the hypervisor's list.
    fn domain(&self, uuid: Uuid) -> Option<Domain> {
        self.libvirt.domains().unwrap().into_iter().find(|domain| domain.uuid == uuid)
    }

    /// Returns the domain's state according to virsh.
    fn state(&self, uuid: Uuid) -> String {
        self.host.virsh(&["domstate", &uuid.to_string()]).trim().to_owned()
    }

    fn check(&self, guest: &Guest, running: bool, off_cause: Option<OffCause>) {
        let domain = self.domain(guest.uuid).unwrap();
        assert_eq!(domain.name, format!("rempart-{}", guest.uuid));
        assert_eq!(domain.definition, Some(guest.digest()));
        assert_eq!((domain.running, domain.off_cause), (running, off_cause));
    }

    /// Runs `act`, and waits for the change notification that it must cause.
    fn expect_notification<T>(&self, description: &str, act: impl FnOnce() -> T) -> T {
        let mut changes = self.changes.clone();
        changes.borrow_and_update();
        let outcome = act();
        wait_until(description, || changes.has_changed().unwrap().then_some(()));
        outcome
    }

    fn lifecycle(&self, guest: &Guest) {
        let uuid = guest.uuid;
        self.expect_notification("define", || timed("define", || self.libvirt.define(guest).unwrap()));
        self.check(guest, false, None);
        timed("define again", || self.libvirt.define(guest).unwrap());
        self.expect_notification("start", || timed("start", || self.libvirt.start(uuid).unwrap()));
        self.check(guest, true, None);
        self.libvirt.start(uuid).unwrap();
        assert_eq!(self.state(uuid), "paused", "it executes nothing yet");
        self.expect_notification("resume", || self.libvirt.resume(uuid).unwrap());
        assert_eq!(self.state(uuid), "running");
        self.libvirt.resume(uuid).unwrap();
        let disk = guest.disks[0].volume;
        self.libvirt.grow_disk(uuid, disk, 64 << 20).unwrap();
        self.libvirt.grow_disk(uuid, disk, 64 << 20).unwrap();
        let other = refusal(self.libvirt.grow_disk(uuid, Uuid::max(), 64 << 20));
        assert!(other.contains("not found"), "{other}");
        self.hot_plug_disks(guest);
        for file in ["serial.sock", "serial.log"] {
            assert!(guest.run_dir.join(file).exists(), "{file}");
        }
        // The guest has no operating system to react to the button.
        self.libvirt.press_power_button(uuid).unwrap();
        self.check(guest, true, None);
        assert!(refusal(self.libvirt.undefine(uuid)).contains("running"));
        self.check(guest, true, None);
        self.expect_notification("power off", || {
            timed("power off", || self.libvirt.power_off(uuid).unwrap())
        });
        self.check(guest, false, Some(OffCause::Destroyed));
        self.libvirt.power_off(uuid).unwrap();
        self.libvirt.press_power_button(uuid).unwrap();

        let mut larger = guest.clone();
        larger.memory_mib *= 2;
        self.libvirt.define(&larger).unwrap();
        self.check(&larger, false, Some(OffCause::Destroyed));
        assert_ne!(larger.digest(), guest.digest());

        let nvram = guest.run_dir.join("nvram.fd");
        assert_eq!(nvram.exists(), guest.firmware == Firmware::Uefi);
        self.expect_notification("undefine", || timed("undefine", || self.libvirt.undefine(uuid).unwrap()));
        assert_eq!(self.domain(uuid), None);
        assert!(!nvram.exists());
        self.libvirt.undefine(uuid).unwrap();
        self.libvirt.power_off(uuid).unwrap();
    }

    /// Hot-plugs disks and requests their removal. Without an operating system, the guest never releases them.
    fn hot_plug_disks(&self, guest: &Guest) {
        let attached = || self.domain(guest.uuid).unwrap().attached;
        assert_eq!(attached(), AttachedDevices::from_guest(guest));
        let disk = blank_disk(&guest.run_dir, 5);
        self.encrypted_disk(guest);
        timed("attach a disk", || self.libvirt.attach_disk(guest.uuid, &disk).unwrap());
        self.libvirt.attach_disk(guest.uuid, &disk).unwrap();
        assert_eq!(attached().disks.get(&disk.volume), Some(&5));
        let late = blank_disk(&guest.run_dir, 8);
        refusal(self.libvirt.attach_disk(guest.uuid, &late));
        let limited =
            GuestDisk { limits: VolumeLimits { iops: 500, bytes_per_second: 9 << 20 }, ..disk.clone() };
        timed("limit a disk", || self.libvirt.limit_disk(guest.uuid, &limited).unwrap());
        assert_eq!(attached().limits.get(&disk.volume), Some(&limited.limits));
        self.libvirt.limit_disk(guest.uuid, &disk).unwrap();
        assert_eq!(attached().limits, AttachedDevices::from_guest(guest).limits);
        timed("ask for a disk", || self.libvirt.detach_disk(guest.uuid, disk.volume).unwrap());
        timed("ask again", || self.libvirt.detach_disk(guest.uuid, disk.volume).unwrap());
        assert_eq!(attached().disks.get(&disk.volume), Some(&5), "it is the guest's until that lets go");
        self.libvirt.detach_disk(guest.uuid, late.volume).unwrap();
    }

    /// Checks that an encrypted disk attaches only after libvirt has received the right key.
    fn encrypted_disk(&self, guest: &Guest) {
        let disk = GuestDisk { encrypted: true, ..blank_disk(&guest.run_dir, 6) };
        let (volume, key) = (disk.volume, VolumeKey::new(&[1; 32]).unwrap());
        let path = DataDir::new(&guest.run_dir).volume_file(volume);
        fs::remove_file(&path).unwrap();
        volume::create(VolumePath { path: &path, key: Some(&key) }, 1 << 20, None).unwrap();
        refusal(self.libvirt.attach_disk(guest.uuid, &disk));
        self.libvirt.set_key(volume, &VolumeKey::new(&[2; 32]).unwrap()).unwrap();
        refusal(self.libvirt.attach_disk(guest.uuid, &disk));
        self.libvirt.set_key(volume, &key).unwrap();
        timed("attach an encrypted disk", || self.libvirt.attach_disk(guest.uuid, &disk).unwrap());
        let listed = self.host.virsh(&["secret-list"]);
        assert!(listed.contains(&volume.to_string()), "{listed}");
        for _ in 0..2 {
            self.libvirt.forget_key(volume).unwrap();
        }
        assert_eq!(self.host.virsh(&["secret-list"]).trim(), "");
    }

    /// Checks that libvirt and QEMU accept a disk in every slot.
    fn all_slots_used(&self, machine: &str) {
        let mut guest = self.guest("full", machine, Firmware::Bios);
        guest.disks.extend((1..SLOTS).map(|slot| blank_disk(&guest.run_dir, slot)));
        timed("define with 88 disks", || self.libvirt.define(&guest).unwrap());
        timed("start with 88 disks", || self.libvirt.start(guest.uuid).unwrap());
        self.check(&guest, true, None);
        self.remove(&guest);
    }

    /// Checks that libvirt and QEMU treat special characters in file names as data.
    fn hostile_names(&self, machine: &str) {
        let mut guest = self.guest("hostile", machine, Firmware::Bios);
        for (slot, name) in (1..).zip(["<source>&lt;'\",x=y", "a,format=raw", "\u{e9} ]]> \t%s"]) {
            guest.disks.push(blank_disk(&guest.run_dir.join(name), slot));
        }
        self.libvirt.define(&guest).unwrap();
        self.libvirt.start(guest.uuid).unwrap();
        self.libvirt.resume(guest.uuid).unwrap();
        self.check(&guest, true, None);
        self.remove(&guest);
    }

    fn refusals(&self, machine: &str) {
        let guest = self.guest("refused", machine, Firmware::Bios);
        assert!(refusal(self.libvirt.start(guest.uuid)).contains("not defined"));
        let nul = Guest { cpu_model: "a\0b".into(), ..guest.clone() };
        assert!(refusal(self.libvirt.define(&nul)).contains("character"));
        let unknown = Guest { cpu_model: "NoSuchCpu".into(), ..guest.clone() };
        self.libvirt.define(&unknown).unwrap();
        assert!(refusal(self.libvirt.start(guest.uuid)).contains("NoSuchCpu"));
        self.check(&unknown, false, Some(OffCause::Crashed));
        self.libvirt.define(&guest).unwrap();
        fs::remove_file(DataDir::new(&guest.run_dir).volume_file(guest.disks[0].volume)).unwrap();
        assert!(refusal(self.libvirt.start(guest.uuid)).contains(&guest.disks[0].volume.to_string()));
        self.remove(&guest);
    }

    /// This host has no IOMMU, so an emulated device with the same BAR takes the place of the GPU in the guest's definition.
    fn large_bar(&self, machine: &str) {
        const BAR_BYTES: u64 = 128 << 30;
        let gpu = GuestGpu { functions: vec![PciFunction::parse("41:00.0").unwrap()], bar_bytes: BAR_BYTES };
        let guest = Guest { gpus: vec![gpu], memory_mib: 256, ..self.guest("gpu", machine, Firmware::Uefi) };
        self.libvirt.define(&guest).unwrap();
        let name = guest.uuid.to_string();
        let defined = self.host.virsh(&["dumpxml", &name]);
        assert_eq!(rempart_agent::vm::definition::passed_through(&defined), guest.gpus[0].functions);
        assert_eq!(self.domain(guest.uuid).unwrap().attached, AttachedDevices::from_guest(&guest));
        let (head, rest) = defined.split_once("<hostdev ").unwrap();
        let (hostdev, tail) = rest.split_once("</hostdev>").unwrap();
        let bus = u8::from_str_radix(&hostdev.rsplit_once("bus='0x").unwrap().1[..2], 16).unwrap();
        // Like libvirt's own devices it is in JSON, because QEMU creates those last.
        let device = format!(r#"{{"driver":"pci-testdev","membar":{BAR_BYTES},"bus":"pci.{bus}"}}"#);
        let device = format!("<qemu:arg value='-device'/><qemu:arg value='{device}'/></qemu:commandline>");
        let document = guest.run_dir.join("domain.xml");
        fs::write(&document, format!("{head}{}", tail.replace("</qemu:commandline>", &device))).unwrap();
        self.host.virsh(&["create", document.to_str().unwrap()]);
        // The firmware opens the window of the device's root port only if the BAR fits.
        wait_until("a window for the BAR", || {
            let buses = self.host.virsh(&["qemu-monitor-command", &name, "--hmp", "info pci"]);
            let window = |line: &str| {
                let (start, end) = line
                    .trim()
                    .strip_prefix("prefetchable memory range [0x")?
                    .strip_suffix(']')?
                    .split_once(", 0x")?;
                u64::from_str_radix(end, 16).ok()?.checked_sub(u64::from_str_radix(start, 16).ok()?)
            };
            buses.lines().filter_map(window).find(|bytes| bytes + 1 >= BAR_BYTES)
        });
        self.libvirt.power_off(guest.uuid).unwrap();
        self.libvirt.undefine(guest.uuid).unwrap();
    }

    fn foreign_domain(&self) {
        let document = self.host.files().join("foreign.xml");
        let uuid = Uuid::now_v7();
        let xml = format!(
            "<domain type='qemu'><name>foreign</name><uuid>{uuid}</uuid><memory>65536</memory><os><type>hvm</type></os>\
             <metadata><x:y xmlns:x='urn:x' definition='z'/></metadata></domain>"
        );
        fs::write(&document, xml).unwrap();
        self.expect_notification("someone defines", || {
            self.host.virsh(&["define", document.to_str().unwrap()])
        });
        let domain = self.domain(uuid).unwrap();
        assert_eq!((domain.name.as_str(), domain.running, domain.definition), ("foreign", false, None));
        self.host.virsh(&["undefine", "foreign"]);
    }

    fn crashes(&self, machine: &str) {
        let guest = self.guest("crash", machine, Firmware::Bios);
        self.libvirt.define(&guest).unwrap();
        self.libvirt.start(guest.uuid).unwrap();
        self.libvirt.resume(guest.uuid).unwrap();
        let qemu = self.host.guest_pid(&format!("rempart-{}", guest.uuid));
        self.expect_notification("crash", || signal(qemu, Signal::KILL));
        wait_until("crash", || (!self.domain(guest.uuid)?.running).then_some(()));
        self.check(&guest, false, Some(OffCause::Crashed));
        self.libvirt.start(guest.uuid).unwrap();
        self.libvirt.resume(guest.uuid).unwrap();
        self.check(&guest, true, None);
        self.remove(&guest);
    }

    fn libvirtd_restarts(&self, machine: &str) {
        let guest = self.guest("survivor", machine, Firmware::Bios);
        let crashed = self.guest("crashed", machine, Firmware::Bios);
        for guest in [&guest, &crashed] {
            self.libvirt.define(guest).unwrap();
            self.libvirt.start(guest.uuid).unwrap();
            self.libvirt.resume(guest.uuid).unwrap();
        }
        for round in 0..3 {
            self.expect_notification("loss", || self.host.stop_daemon());
            let lost = timed("call without libvirtd", || self.libvirt.domains());
            assert!(
                matches!(&lost, Err(HypervisorError::Unavailable(reason)) if reason.contains("libvirtd at"))
            );
            eprintln!("{}", lost.unwrap_err());
            assert!(matches!(self.libvirt.start(guest.uuid), Err(HypervisorError::Unavailable(_))));
            if round == 0 {
                signal(self.host.guest_pid(&format!("rempart-{}", crashed.uuid)), Signal::KILL);
            }
            self.expect_notification("return", || self.host.start_daemon());
            timed("usable again after", || self.await_return());
            self.check(&guest, true, None);
            self.check(&crashed, false, (round == 0).then_some(OffCause::Crashed));
            // Events come over the new connection too.
            self.expect_notification("an event", || {
                self.host.virsh(&["reset", &format!("rempart-{}", guest.uuid)])
            });
        }
        self.expect_notification("power off", || self.libvirt.power_off(guest.uuid).unwrap());
        await_use(ResourceUsage { connections: 1, threads: 1 });
        self.remove(&guest);
        self.remove(&crashed);
    }

    fn libvirtd_hangs(&self) {
        let daemon = self.host.daemon_pid();
        signal(daemon, Signal::STOP);
        let hung = timed("call to a stopped libvirtd", || self.libvirt.domains());
        assert!(matches!(hung, Err(HypervisorError::Unavailable(_))), "{hung:?}");
        let again = timed("next call", || self.libvirt.domains());
        assert!(matches!(again, Err(HypervisorError::Unavailable(_))), "{again:?}");
        self.expect_notification("return", || signal(daemon, Signal::CONT));
        self.await_return();
    }

    /// A dropped hypervisor leaves nothing behind.
    fn tear_down(self) {
        drop(self.libvirt);
        await_use(ResourceUsage { connections: 0, threads: 0 });
    }

    fn await_return(&self) {
        wait_until("libvirt again", || self.libvirt.domains().ok());
    }

    fn remove(&self, guest: &Guest) {
        self.libvirt.power_off(guest.uuid).unwrap();
        self.libvirt.undefine(guest.uuid).unwrap();
    }
}

/// The resources that a hypervisor uses in this process: one connection, and the thread that maintains it. A concurrent test has its
/// own.
#[derive(Debug, PartialEq, Eq)]
struct ResourceUsage {
    connections: usize,
    threads: usize,
}

impl ResourceUsage {
    fn now() -> Self {
        // The peer address is the path that libvirtd bound, inside its own mount namespace.
        let is_libvirtd =
            |peer: &SocketAddr| peer.as_pathname().is_some_and(|path| path.ends_with("libvirt-sock"));
        let this = pidfd_open(getpid(), PidfdFlags::empty()).unwrap();
        let fds = fs::read_dir("/proc/self/fd").unwrap().filter_map(Result::ok);
        let fds = fds.filter_map(|fd| fd.file_name().to_str()?.parse::<i32>().ok());
        // Skip descriptors that have been closed in the meantime.
        let files = fds.filter_map(|fd| pidfd_getfd(&this, fd, PidfdGetfdFlags::empty()).ok());
        let peers = files.filter_map(|file| UnixStream::from(file).peer_addr().ok());
        let tasks = fs::read_dir("/proc/self/task").unwrap().filter_map(Result::ok);
        let names = tasks.filter_map(|task| fs::read_to_string(task.path().join("comm")).ok());
        let ours = ["libvirt-link", "libvirt-call"];
        Self {
            connections: peers.filter(is_libvirtd).count(),
            threads: names.filter(|name| ours.contains(&name.trim())).count(),
        }
    }
}

/// Waits for the expected usage, because a call's thread may still be exiting.
fn await_use(expected: ResourceUsage) {
    wait_until(&format!("{expected:?}"), || (ResourceUsage::now() == expected).then_some(()));
}

fn refusal(outcome: Result<(), HypervisorError>) -> String {
    match outcome {
        Err(HypervisorError::Refused { cause, .. }) => cause,
        other => panic!("not refused: {other:?}"),
    }
}

/// Creates a blank volume in the data directory `directory`.
fn blank_disk(directory: &std::path::Path, slot: u32) -> GuestDisk {
    let (data, volume) = (DataDir::new(directory), Uuid::now_v7());
    fs::create_dir_all(data.volumes_dir()).unwrap();
    volume::create(&data.volume_file(volume), 1 << 20, None).unwrap();
    GuestDisk {
        serial: slot.to_string(),
        ..GuestDisk::new(volume, DiskSource::File(data.volume_file(volume)), slot)
    }
}

fn signal(pid: i32, signal: Signal) {
    kill_process(Pid::from_raw(pid).unwrap(), signal).unwrap();
}

/// Polls `look` until it returns a value, with a timeout that suits a loaded test host.
fn wait_until<T>(description: &str, mut poll: impl FnMut() -> Option<T>) -> T {
    let timeout = Duration::from_secs(120);
    let deadline = Instant::now() + timeout;
    loop {
        if let Some(found) = poll() {
            return found;
        }
        assert!(Instant::now() < deadline, "timed out waiting {timeout:?} for: {description}");
        std::thread::sleep(Duration::from_millis(20));
    }
}

fn timed<T>(description: &str, act: impl FnOnce() -> T) -> T {
    let begin = Instant::now();
    let outcome = act();
    eprintln!("{description}: {:.3} s", begin.elapsed().as_secs_f64());
    outcome
}
