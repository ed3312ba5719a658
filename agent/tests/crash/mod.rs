//! Kills an agent at every step of creating, changing and removing a guest, against a real libvirtd. Afterwards each object must
//! exist exactly once, or not at all.
//!
//! The steps come from the plan, and an undisturbed agent counts them first. Then, for each step, an agent either aborts right after
//! it or is killed during it; with `AGENT_DIES=twice`, both cases run. Agents are separate processes (this program, re-executed), so
//! they leave the same state as a real crash. The test asserts that every kind of step is covered. `plan::tests::crash` tests the
//! pure plan at every pair of crash points.

mod backup;
mod blob_service;

use crate::private_host::PrivateHost;
use rempart_agent::backups::Backups;
use rempart_agent::config::namespace_prefix;
use rempart_agent::desired::network::DesiredNetwork;
use rempart_agent::desired::wire::Desired;
use rempart_agent::desired::{
    Blob, CopySource, Digest, Disk, Hardware, ImageFormat, Instance, Nic, Power, Presence, Restore, Seed,
    Snapshot, Stamp, Upload, Volume, VolumeLimits, VolumePool,
};
use rempart_agent::disk::fetch::ImageSource;
use rempart_agent::disk::image::ImageStore;
use rempart_agent::disk::local::LocalDisks;
use rempart_agent::disk::volume;
use rempart_agent::disk::volumes::Volumes;
use rempart_agent::execute::Executor;
use rempart_agent::identity::Controllers;
use rempart_agent::layout::DataDir;
use rempart_agent::ledger::{Ledger, SharedLedger};
use rempart_agent::networks::Networks;
use rempart_agent::plan::{self, Action, ButtonPress, PlanInput};
use rempart_agent::stop::StopSender;
use rempart_agent::vm::libvirt::Libvirt;
use rempart_agent::world::HostContext;
use rempart_mutual_tls::Identity;
use rempart_net::{DataPlane, LocalNic, Mac, Network, NetworkSpec, Subnet};
use rustix::process::{Pid, Signal, kill_process};
use sha2::{Digest as _, Sha256};
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io::{BufRead as _, BufReader, Write as _};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::Arc;
use std::time::Duration;
use uuid::Uuid;

const MIB: u64 = 1 << 20;
const POOL: Uuid = Uuid::from_u128(0x6e_6173);
const TENANT_NETWORK: Uuid = Uuid::from_u128(0x6e65_7431);

/// Environment variables that configure the agent process.
const DIRECTORY: &str = "CRASH_DIRECTORY";
const URI: &str = "CRASH_URI";
const NETWORK: &str = "CRASH_NETWORK";
const END_AFTER: &str = "CRASH_END_AFTER";

/// Address of the controller that serves images.
const CONTROLLER: &str = "CRASH_CONTROLLER";

/// The desired changes, in order.
const STAGES: [Phase; 23] = [
    Phase::Create,
    Phase::GrowRunning,
    Phase::Limit,
    Phase::Snapshot,
    Phase::Attach,
    Phase::AttachRestored,
    Phase::AttachNic,
    Phase::InsertCd,
    Phase::Detach,
    Phase::Stop,
    Phase::Thaw,
    Phase::Restore,
    Phase::DropSnapshot,
    Phase::GrowOff,
    Phase::Verify,
    Phase::Verified,
    Phase::Upload,
    Phase::Capture,
    Phase::Captured,
    Phase::Encrypt,
    Phase::Rebuild,
    Phase::Rescue,
    Phase::Remove,
];

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Phase {
    Create,
    GrowRunning,
    Limit,
    /// Snapshots both volumes.
    Snapshot,
    /// Attaches a copy of the second volume from the snapshot.
    Attach,
    /// Attaches an encrypted volume restored from a backup.
    AttachRestored,
    /// Hot-plugs a second NIC.
    AttachNic,
    InsertCd,
    /// The guest has no operating system to acknowledge the hot-unplug, so the disk stays attached until power-off.
    Detach,
    Stop,
    /// Recovers from an agent crash during a freeze. `tests/tests/volumes/quiesce.rs` covers thawing a running, responsive guest.
    Thaw,
    Restore,
    DropSnapshot,
    GrowOff,
    /// Compares the blank volume with the checksum of a streamed upload of zeros.
    Verify,
    Verified,
    /// Attaches an encrypted volume created from an upload in a LUKS container.
    Upload,
    Capture,
    Captured,
    /// Encrypts the boot volume, which has a base image.
    Encrypt,
    /// Replaces the boot volume with a new one from the image.
    Rebuild,
    Rescue,
    Remove,
}

#[test]
fn agent_killed_at_every_step_creates_no_duplicates() {
    let fixture = Fixture::new();
    let mut log_index = 0;
    let mut tried: [BTreeSet<String>; 2] = Default::default();
    let mut guests = 0;
    let dies_twice = std::env::var_os("AGENT_DIES").is_some();
    // An image is fetched, or only verified: both are steps of making a volume.
    for fetched in [true, false] {
        let mut steps = [0; STAGES.len()];
        let mut turn = 0_usize;
        // The first turn is undisturbed and counts the steps. A cached image affects only the first step.
        while turn == 0 || turn <= 2 * if fetched { *steps.iter().max().unwrap() } else { 1 } {
            // Without `AGENT_DIES`, crash only during odd steps and after even ones.
            if !dies_twice && turn > 0 && turn % 2 == turn.div_ceil(2) % 2 {
                turn += 1;
                continue;
            }
            // Once all crash points of the intermediate stages are covered, run only creation and removal.
            let changes = turn == 0 || turn.div_ceil(2) <= *steps[1..STAGES.len() - 1].iter().max().unwrap();
            let mut wanted = DesiredGuest::new(&fixture.blob);
            fixture.forget_images(fetched);
            for (position, now) in STAGES.into_iter().enumerate() {
                if !changes && !matches!(now, Phase::Create | Phase::Remove) {
                    continue;
                }
                // This stage takes seconds. By now the crashes at its two steps are covered, as is one for a guest that lacks a
                // volume.
                if now == Phase::Detach && turn > 4 {
                    continue;
                }
                // Stages with fewer steps have no crash points left.
                let has_step = turn > 0 && turn.div_ceil(2) <= steps[position];
                // Without the intermediate stages, a guest has three fewer volumes to delete, and has to be powered off.
                let at = turn.div_ceil(2) - 2 * usize::from(!changes && now == Phase::Remove);
                let death = match turn {
                    _ if !has_step => CrashPoint::None,
                    _ if turn % 2 == 1 => CrashPoint::After(at),
                    _ => CrashPoint::During(at),
                };
                wanted.next(now, &fixture.upload);
                log_index += 1;
                fixture.desire(&wanted, log_index);
                if now == Phase::Thaw {
                    fs::write(host(&fixture.directory).data.frozen_file(wanted.instance.uid), []).unwrap();
                }
                let (count, killed) = fixture.agents(death);
                if turn == 0 {
                    steps[position] = count;
                }
                match death {
                    CrashPoint::None => {}
                    CrashPoint::After(_) => tried[0].extend(killed),
                    CrashPoint::During(_) => tried[1].extend(killed),
                }
                fixture.expect(&wanted, now, turn);
            }
            turn += 1;
            guests += 1;
        }
        eprintln!("steps of each stage: {steps:?}");
    }
    let mut all = kinds_of_steps();
    // Needs a full disk: `tests/tests/full_disk.rs` replaces the agent while a guest waits for free space.
    assert!(all.remove("resume after full disk"));
    // Needs a second host: `tests/tests/migration/faults.rs` kills the agent and libvirtd while overlays are merged.
    assert!(all.remove("merge overlay"));
    assert!(all.len() >= 20, "{all:?}");
    assert_eq!(all, &tried[0] | &tried[1], "an agent died at each kind of step");
    for (when, tried) in ["after", "during"].iter().zip(&tried).filter(|_| dies_twice) {
        assert_eq!(&all, tried, "an agent died {when} each kind of step");
    }
    eprintln!("{guests} guests");
}

/// Returns all values of `Action::name`, parsed from its source. The compiler keeps that match exhaustive.
fn kinds_of_steps() -> BTreeSet<String> {
    let source = include_str!("../../src/plan.rs");
    let names = source.split_once("fn name(&self)").unwrap().1;
    let names = names.split_once("impl SharedSeed").unwrap().0;
    let arms = names.lines().filter_map(|line| line.trim().strip_prefix("Self::")?.split_once("=> \""));
    arms.map(|(_, name)| name.split('"').next().unwrap().to_owned()).collect()
}

/// The point at which the first of two agents crashes.
#[derive(Debug, Clone, Copy)]
enum CrashPoint {
    None,
    After(usize),
    During(usize),
}

/// The desired state of one guest.
struct DesiredGuest {
    instance: Instance,
    volumes: Vec<Volume>,
    /// The boot volume from before the rebuild.
    replaced: Option<Volume>,
    image: Uuid,
    snapshot: Uuid,
}

impl DesiredGuest {
    /// Creates a guest with a boot volume from the image, and a blank volume in a storage pool.
    fn new(blob: &Blob) -> Self {
        let volume = |source: Option<Blob>| Volume {
            tpm: Default::default(),
            upload: None,
            uid: Uuid::now_v7(),
            generation: 1,
            epoch: 1,
            presence: Presence::Present,
            size_bytes: 16 * MIB,
            encrypted_source: None,
            encrypting: false,
            source,
            capture: None,
            snapshots: vec![],
            restore: None,
            copied_from: None,
            from_backup: false,
            encrypted: false,
            limits: Default::default(),
            request_id: None,
            origin: None,
            customer_key: None,
            workspace_key: None,
            pool: None,
        };
        let pool = Some(VolumePool { name: "nas".into(), id: POOL, made: false });
        let volumes = vec![volume(Some(blob.clone())), Volume { pool, ..volume(None) }];
        let hardware = Hardware {
            gpus: None,
            cd_drives: vec![None],
            emulated_devices: false,
            ignition: false,
            revision: 1,
            watchdog: false,
            smbios_uuid: None,
            windows: false,
            machine: "pc-q35-7.2".into(),
            cpu_model: "qemu64".into(),
            cpu_features: Vec::new(),
            uefi: false,
            vcpus: 1,
            memory_mib: 64,
            disks: vec![disk(&volumes, 0), disk(&volumes, 1)],
            nics: vec![nic(4)],
        };
        let instance = Instance {
            uid: Uuid::now_v7(),
            generation: 1,
            epoch: 1,
            presence: Presence::Present,
            hardware: Some(hardware),
            seed: Seed { hostname: "torn".into(), ..Seed::default() },
            power: Power { on: true, generation: 1, restart: false },
            request_id: None,
            origin: None,
            keep_seed: false,
            is_encrypted: false,
            key: None,
            fails_over: false,
            rescue: None,
            service: None,
            uefi_variables: String::new(),
        };
        Self { instance, volumes, replaced: None, image: Uuid::now_v7(), snapshot: Uuid::now_v7() }
    }

    fn want_snapshot(&mut self, presence: Presence) {
        let volumes: Vec<_> = self.volumes[..2].iter().map(|volume| volume.uid).collect();
        let snapshot = Snapshot {
            uid: self.snapshot,
            presence,
            volumes,
            taken: false,
            quiesce: false,
            track_changes: true,
        };
        for volume in &mut self.volumes[..2] {
            volume.snapshots = vec![snapshot.clone()];
        }
    }

    fn disks(&mut self) -> &mut Vec<Disk> {
        &mut self.instance.hardware.as_mut().unwrap().disks
    }

    fn nics(&self) -> &[Nic] {
        &self.instance.hardware.as_ref().unwrap().nics
    }

    /// Updates the desired state for `phase`.
    fn next(&mut self, phase: Phase, upload: &Blob) {
        match phase {
            Phase::Create | Phase::Thaw => {}
            Phase::Limit => self.volumes[1].limits = VolumeLimits { iops: 123, bytes_per_second: 0 },
            Phase::GrowRunning => self.volumes[1].size_bytes *= 2,
            Phase::Snapshot => self.want_snapshot(Presence::Present),
            Phase::Attach => {
                let source = &self.volumes[1];
                let copied_from = Some(CopySource { volume: source.uid, snapshot: self.snapshot });
                let snapshots = vec![];
                self.volumes.push(Volume { uid: Uuid::now_v7(), copied_from, snapshots, ..source.clone() });
                let disk = disk(&self.volumes, 2);
                self.disks().push(disk);
            }
            Phase::AttachRestored => {
                let restored = Volume {
                    from_backup: true,
                    encrypted: true,
                    size_bytes: 16 * MIB,
                    ..self.volumes[2].clone()
                };
                self.volumes.push(Volume { uid: Uuid::now_v7(), copied_from: None, pool: None, ..restored });
                let disk = disk(&self.volumes, 3);
                self.disks().push(disk);
            }
            Phase::AttachNic => self.instance.hardware.as_mut().unwrap().nics.push(nic(6)),
            Phase::InsertCd => {
                self.instance.hardware.as_mut().unwrap().cd_drives[0] = Some(upload.clone().into())
            }
            Phase::Rescue => self.instance.rescue = Some(Seed::default()),
            Phase::Restore => {
                let restore = Restore { id: Uuid::now_v7(), snapshot: self.snapshot };
                self.volumes[0].restore = Some(restore);
            }
            Phase::DropSnapshot => self.want_snapshot(Presence::Absent),
            Phase::Detach => _ = self.disks().remove(2),
            Phase::Stop => self.instance.power = Power { on: false, generation: 2, restart: false },
            Phase::GrowOff => self.volumes[0].size_bytes *= 2,
            Phase::Verify => self.volumes[1].upload = Some(Upload::Verifying("0".repeat(32))),
            Phase::Verified => self.volumes[1].upload = Some(Upload::Complete("0".repeat(32))),
            Phase::Upload => {
                self.volumes.push(Volume {
                    uid: Uuid::now_v7(),
                    from_backup: false,
                    source: Some(upload.clone()),
                    encrypted_source: Some(ImageFormat::Raw),
                    ..self.volumes[3].clone()
                });
                let disk = Disk { slot: 5, ..disk(&self.volumes, 4) };
                self.disks().push(disk);
            }
            Phase::Capture => self.volumes[0].capture = Some(self.image),
            Phase::Captured => self.volumes[0].capture = None,
            Phase::Encrypt => (self.volumes[0].encrypted, self.volumes[0].encrypting) = (true, true),
            Phase::Rebuild => {
                let old = self.volumes[0].clone();
                let uid = Uuid::now_v7();
                let plain = Volume { encrypted: false, encrypting: false, ..old.clone() };
                self.volumes[0] = Volume { uid, snapshots: vec![], restore: None, ..plain };
                self.replaced = Some(Volume { presence: Presence::Absent, ..old });
                self.disks()[0].volume = uid;
            }
            Phase::Remove => {
                self.instance.presence = Presence::Absent;
                for volume in &mut self.volumes {
                    volume.presence = Presence::Absent;
                }
            }
        }
    }
}

fn disk(volumes: &[Volume], position: usize) -> Disk {
    Disk {
        volume: volumes[position].uid,
        slot: u32::try_from(position).unwrap(),
        serial: format!("disk{position}"),
    }
}

fn nic(slot: u8) -> Nic {
    Nic {
        uid: Uuid::from_u128(0x6e69_6300 + u128::from(slot)),
        mac: Mac([2, 0, 0, 0, 0, slot]).to_string(),
        slot: slot.into(),
        network: Some(TENANT_NETWORK),
        mtu: 1450,
    }
}

/// Returns the guest's network.
fn network(nics: &[Nic]) -> Network {
    let blocks = vec!["10.0.0.0/24".parse().unwrap()];
    let local = |nic: &Nic| LocalNic {
        migration_peer: None,
        standby: false,
        uid: nic.uid,
        mac: nic.mac.parse().unwrap(),
        addresses: vec![format!("10.0.0.{}", nic.slot + 1).parse().unwrap()],
        hostname: "torn".into(),
        groups: vec![],
        public_addresses: vec![],
        mbit_per_second: 100,
        packets_per_second: 1000,
    };
    let spec = NetworkSpec {
        bridging: None,
        balancers: Vec::new(),
        routers: Vec::new(),
        blocks_smtp: false,
        uid: TENANT_NETWORK,
        vni: 4711,
        mtu: 1450,
        blocks: blocks.clone(),
        subnets: vec![Subnet { blocks, routes: vec![], custom_routes: vec![] }],
        remote_nics: vec![],
        groups: vec![],
        nics: nics.iter().map(local).collect(),
    };
    spec.try_into().unwrap()
}

struct Fixture {
    libvirt: PrivateHost,
    directory: PathBuf,
    blob: Blob,
    /// An encrypted upload that is already in the image cache.
    upload: Blob,
    bytes: Vec<u8>,
    controller: blob_service::MockController,
}

impl Fixture {
    fn new() -> Self {
        let libvirt = PrivateHost::start_apart();
        let directory = libvirt.files();
        let base = directory.join("base");
        let status =
            Command::new("qemu-img").args(["create", "-q", "-f", "qcow2"]).arg(&base).arg("16M").status();
        assert!(status.unwrap().success());
        let bytes = fs::read(&base).unwrap();
        let blob = Blob {
            sha256: digest(&bytes),
            format: ImageFormat::Qcow2,
            size_bytes: bytes.len() as u64,
            virtual_size_bytes: 16 * MIB,
        };
        let host = host(&directory);
        host.data.prepare().unwrap();
        fs::create_dir_all(directory.join("images")).unwrap();
        fs::remove_file(base).unwrap();
        fs::create_dir_all(directory.join("nas/volumes")).unwrap();
        fs::write(directory.join("nas/id"), POOL.to_string()).unwrap();
        let controller = blob_service::start(bytes.clone(), &directory);
        let container = backup::encrypted_upload(&directory);
        let size_bytes = container.len() as u64;
        let sha256 = digest(&container);
        let upload = Blob { sha256, format: ImageFormat::Raw, size_bytes, virtual_size_bytes: size_bytes };
        fs::write(host.images.file(&upload), container).unwrap();
        Self { libvirt, directory, blob, upload, bytes, controller }
    }

    /// Resets the image cache, so that each guest has to fetch or verify its image.
    fn forget_images(&self, fetched: bool) {
        let host = host(&self.directory);
        for record in content(&host.data.image_records_dir()) {
            fs::remove_file(record).unwrap();
        }
        let file = host.images.file(&self.blob);
        let _ = fs::remove_file(&file);
        if !fetched {
            fs::write(file, &self.bytes).unwrap();
        }
    }

    /// Writes to the ledger, as a session does.
    fn desire(&self, wanted: &DesiredGuest, applied_index: u64) {
        let generation = applied_index;
        let is_desired = wanted.instance.presence == Presence::Present;
        let volumes = wanted
            .volumes
            .iter()
            .chain(&wanted.replaced)
            .cloned()
            .map(|volume| Volume { generation, ..volume });
        let instance = Instance { generation, ..wanted.instance.clone() };
        let stamp = Stamp { cluster_id: "c".into(), incarnation: 1, restored_unix_ms: 0, applied_index };
        let desired = Desired {
            migrations: None,
            stamp,
            is_full: true,
            volumes: volumes.collect(),
            instances: vec![instance],
            networks: vec![DesiredNetwork {
                uid: TENANT_NETWORK,
                network: is_desired.then(|| Arc::new(network(wanted.nics()))),
            }],
            invalid: vec![],
            orders: None,
        };
        Ledger::open(&host(&self.directory).data.ledger_dir()).unwrap().accept(desired).unwrap();
    }

    /// Runs an agent that crashes at `death`, if any, and then one that finishes the work. Returns the last agent's number of steps,
    /// and the name of the step at which the first crashed.
    fn agents(&self, death: CrashPoint) -> (usize, Option<String>) {
        let mut killed = None;
        match death {
            CrashPoint::None => {}
            CrashPoint::After(step) => {
                let (status, started, ended) = self.agent(Some(step), None);
                assert!(!status.success() && ended == step, "{death:?}: {status}, {ended} steps");
                killed = started.last().cloned();
            }
            CrashPoint::During(step) => {
                let (status, started, ended) = self.agent(None, Some(step));
                assert!(!status.success() && ended + 1 >= step, "{death:?}: {status}, {ended} steps");
                killed = started.get(step - 1).cloned();
            }
        }
        let (status, _, steps) = self.agent(None, None);
        assert!(status.success(), "the agent after {death:?}: {status}");
        (steps, killed)
    }

    /// Runs an agent until it exits. Returns its exit status, the steps that it began, and the number that it completed.
    fn agent(
        &self,
        end_after: Option<usize>,
        kill_during: Option<usize>,
    ) -> (ExitStatus, Vec<String>, usize) {
        let mut command = Command::new(std::env::current_exe().unwrap());
        command.args(["--exact", "crash::an_agent", "--ignored", "--nocapture", "--test-threads=1"]);
        command.env(DIRECTORY, &self.directory).env(URI, self.libvirt.uri());
        command.env(CONTROLLER, &self.controller.address).env(NETWORK, self.libvirt.network());
        if let Some(step) = end_after {
            command.env(END_AFTER, step.to_string());
        }
        let mut child: Child = command.stdout(Stdio::piped()).spawn().unwrap();
        let (mut started, mut ended) = (Vec::new(), 0);
        for line in BufReader::new(child.stdout.take().unwrap()).lines() {
            let line = line.unwrap();
            if let Some(name) = line.strip_prefix("begin ") {
                started.push(name.to_owned());
                if kill_during == Some(started.len()) {
                    child.kill().unwrap();
                    self.kill_libvirtd_at(name);
                }
            } else if line.starts_with("end ") {
                ended += 1;
                if end_after == Some(ended) {
                    self.kill_libvirtd_at(&started[ended - 1]);
                }
            }
        }
        (child.wait().unwrap(), started, ended)
    }

    /// Kills and restarts libvirtd along with the agent, at steps that change a running guest's disks, or at every step with
    /// `LIBVIRTD_DIES`.
    fn kill_libvirtd_at(&self, step: &str) {
        let of_disks =
            ["grow running volume", "limit disk", "take snapshot", "give key", "attach disk", "detach disk"];
        if of_disks.contains(&step) || std::env::var_os("LIBVIRTD_DIES").is_some() {
            kill_process(Pid::from_raw(self.libvirt.daemon_pid()).unwrap(), Signal::KILL).unwrap();
            self.libvirt.stop_daemon();
            self.libvirt.start_daemon();
        }
    }

    /// Asserts the postconditions of a stage, regardless of crashes during it.
    fn expect(&self, wanted: &DesiredGuest, phase: Phase, turn: usize) {
        if phase == Phase::Remove {
            return self.expect_nothing(wanted, turn);
        }
        let running = STAGES.iter().take_while(|part| **part != Phase::Stop).any(|part| *part == phase);
        self.expect_one_of_each(wanted, running, phase == Phase::Detach, turn);
        let data = host(&self.directory).data;
        for volume in &wanted.volumes {
            let file = volume::read(&data.volume_file(volume.uid)).unwrap().unwrap();
            assert_eq!(file.virtual_size_bytes, volume.size_bytes, "turn {turn}, {phase:?}");
            assert_eq!(file.encrypted, volume.encrypted, "turn {turn}, {phase:?}");
            let wanted = volume.snapshots.iter().filter(|snapshot| snapshot.presence == Presence::Present);
            let wanted: Vec<_> = wanted.map(|snapshot| snapshot.uid).collect();
            assert_eq!(Vec::from_iter(file.snapshots.into_keys()), wanted, "turn {turn}, {phase:?}");
        }
        assert!(!data.frozen_file(wanted.instance.uid).exists(), "turn {turn}, {phase:?}");
        if phase == Phase::Limit {
            let definition = self.libvirt.virsh(&["dumpxml", &wanted.instance.uid.to_string()]);
            assert!(definition.contains("<total_iops_sec>123<"), "turn {turn}: {definition}");
        }
        if phase == Phase::AttachRestored {
            backup::expect_content(&data.volume_file(wanted.volumes[3].uid));
        }
        if phase == Phase::Upload {
            backup::expect_content(&data.volume_file(wanted.volumes[4].uid));
        }
        let log = fs::read(data.run_dir(wanted.instance.uid).join("serial.log")).unwrap();
        let is_marked = String::from_utf8_lossy(&log).contains("rempart: first boot with volume");
        assert_eq!(is_marked, matches!(phase, Phase::Rebuild | Phase::Rescue), "turn {turn}, {phase:?}");
        let copies = if phase == Phase::Capture {
            vec![data.capture_file(wanted.volumes[0].uid, wanted.image)]
        } else {
            vec![]
        };
        assert_eq!(content(&data.captures_dir()), copies, "turn {turn}, {phase:?}");
        let uploads = self.controller.upload_count(&wanted.image.to_string());
        assert_eq!(
            uploads >= 1,
            matches!(
                phase,
                Phase::Capture | Phase::Captured | Phase::Encrypt | Phase::Rebuild | Phase::Rescue
            ),
            "turn {turn}, {phase:?}"
        );
    }

    fn expect_one_of_each(&self, wanted: &DesiredGuest, running: bool, holds: bool, turn: usize) {
        let data = host(&self.directory).data;
        let uid = wanted.instance.uid.to_string();
        assert_eq!(self.libvirt.virsh(&["list", "--all", "--uuid"]).trim(), uid, "turn {turn}");
        let runs = if running { uid.as_str() } else { "" };
        assert_eq!(self.libvirt.virsh(&["list", "--uuid"]).trim(), runs, "turn {turn}: whether it runs");
        let definition = self.libvirt.virsh(&["dumpxml", &uid]);
        let mut volumes = Vec::new();
        for volume in &wanted.volumes {
            let file = data.volume_file(volume.uid);
            let is_attached = holds || wanted.instance.volumes().any(|used| used == volume.uid);
            assert_eq!(definition.contains(file.to_str().unwrap()), is_attached, "turn {turn}: {definition}");
            volumes.extend(
                Some(rempart_agent::layout::change_journal_file(&file)).filter(|journal| journal.exists()),
            );
            volumes.push(file);
        }
        volumes.sort();
        assert_eq!(content(&data.volumes_dir()), volumes, "turn {turn}");
        assert_eq!(content(&data.seeds_dir()), [data.seed_file(wanted.instance.uid)], "turn {turn}");
        assert_eq!(
            content(&self.directory.join("guests")),
            [data.run_dir(wanted.instance.uid)],
            "turn {turn}"
        );
        assert_eq!(processes_of(&uid), usize::from(running), "turn {turn}");
        let taps = self.taps();
        for nic in wanted.nics() {
            assert_eq!(taps.contains(&rempart_net::tap(nic.uid)), running, "turn {turn}: {taps}");
            assert_eq!(definition.matches(&nic.mac).count(), 1, "turn {turn}: {definition}");
        }
        let cd = wanted.instance.hardware.as_ref().unwrap().cd_drives[0].as_ref().map(|cd| &cd.image);
        let has_cd = definition.contains(host(&self.directory).images.file(&self.upload).to_str().unwrap());
        assert_eq!(has_cd, cd.is_some(), "turn {turn}: {definition}");
        assert!(!definition.contains("<link state='down'"), "turn {turn}: {definition}");
    }

    /// Lists the devices in the namespace of the guest's network.
    fn taps(&self) -> String {
        let [namespace] = &self.namespaces()[..] else { panic!("{:?}", self.namespaces()) };
        let output = Command::new("ip").args(["-n", namespace, "link"]).output().unwrap();
        String::from_utf8(output.stdout).unwrap()
    }

    fn namespaces(&self) -> Vec<String> {
        let prefix = namespace_prefix(&self.directory);
        let names = content(Path::new("/run/netns"));
        let names = names.iter().map(|path| path.file_name().unwrap().to_str().unwrap().to_owned());
        names.filter(|name| name.starts_with(&prefix)).collect()
    }

    fn expect_nothing(&self, wanted: &DesiredGuest, turn: usize) {
        let data = host(&self.directory).data;
        assert_eq!(self.libvirt.virsh(&["list", "--all", "--uuid"]).trim(), "", "turn {turn}");
        for directory in [
            data.volumes_dir(),
            data.captures_dir(),
            data.seeds_dir(),
            self.directory.join("guests"),
            self.directory.join("nas/volumes"),
        ] {
            assert_eq!(content(&directory), Vec::<PathBuf>::new(), "turn {turn}");
        }
        assert_eq!(processes_of(&wanted.instance.uid.to_string()), 0, "turn {turn}");
        assert_eq!(self.namespaces(), Vec::<String>::new(), "turn {turn}");
    }
}

fn host(directory: &Path) -> HostContext {
    let data = DataDir::new(directory);
    let images = ImageStore::new(directory.join("images"), data.image_records_dir());
    HostContext { boot_id: "boot".into(), data, images }
}

fn digest(bytes: &[u8]) -> Digest {
    let hex: String = Sha256::digest(bytes).iter().map(|byte| format!("{byte:02x}")).collect();
    Digest::parse(&hex).unwrap()
}

fn content(directory: &Path) -> Vec<PathBuf> {
    let mut content: Vec<PathBuf> =
        fs::read_dir(directory).into_iter().flatten().map(|entry| entry.unwrap().path()).collect();
    content.sort();
    content
}

/// Returns the number of QEMU processes for a guest.
fn processes_of(uid: &str) -> usize {
    let processes = fs::read_dir("/proc").unwrap().flatten();
    processes
        .filter(|entry| {
            let command = fs::read(entry.path().join("cmdline")).unwrap_or_default();
            let command = String::from_utf8_lossy(&command);
            command.contains("qemu-system") && command.contains(uid)
        })
        .count()
}

/// The agent process: executes steps one by one until it has reached the desired state in its ledger.
#[test]
#[ignore = "a process of the test above"]
fn an_agent() {
    let Some(directory) = std::env::var_os(DIRECTORY).map(PathBuf::from) else { return };
    let end_after = std::env::var(END_AFTER).ok().map(|text| text.parse::<usize>().unwrap());
    let host = host(&directory);
    let _lock = host.data.prepare().unwrap();
    host.data.sweep(&directory.join("images")).unwrap();
    let ledger = SharedLedger::new(Ledger::open(&host.data.ledger_dir()).unwrap());
    // As the leader does when a session begins.
    for record in ledger.lock().snapshot().volumes.values().filter(|record| record.volume.encrypted) {
        ledger.keys().learn(record.volume.uid, backup::disk_key());
        ledger.keys().learn_source(record.volume.uid, backup::disk_key());
    }
    let hypervisor = Arc::new(Libvirt::connect(&std::env::var(URI).unwrap()).unwrap());
    let runtime = tokio::runtime::Runtime::new().unwrap();
    // Dropping the stopper would cancel all work in progress.
    let (_stopper, stop) = StopSender::new();
    let directories = vec![format!("nas={}/nas", directory.display()).parse().unwrap()];
    let volumes = Volumes { directories, ..Volumes::new(host.data.clone(), ledger.keys().clone()) };
    let (source, backups) = {
        let _entered = runtime.enter();
        let controller = std::env::var(CONTROLLER).unwrap();
        let own = blob_service::credentials(&directory, &Identity::Host("h1".to_owned()));
        let controllers = Controllers::new(vec![controller.clone()], own);
        controllers.set_leader(Some(controller));
        let backups = Backups::new(controllers.clone(), volumes.clone(), 1, 0, stop.clone());
        (ImageSource::new(controllers, stop), backups)
    };
    let disks = Arc::new(LocalDisks {
        volumes,
        images: host.images.clone(),
        source,
        backups: Arc::new(backups),
        offered_mib: None,
    });
    let plane = DataPlane::new(
        rempart_net::HostConfig {
            uplink: rempart_net::UplinkConfig::default(),
            name: namespace_prefix(&directory),
            namespace: std::env::var(NETWORK).unwrap().into(),
            mounts_of: std::process::id(),
            tunnel_address: [192, 168, 70, 1].into(),
            rulesets_dir: directory.join("network-notes"),
            provider: None,
        },
        runtime.handle().clone(),
    );
    let networks = Networks::new(plane, ledger.clone(), rempart_agent::layout::DataDir::new(""));
    let executor = Executor {
        host,
        hypervisor,
        disks,
        image_grace: Duration::MAX,
        ledger,
        networks: Some(networks.clone()),
        gpus: Default::default(),
        services: Default::default(),
        uploads: Default::default(),
    };
    let (mut steps, mut pressed, mut sent) = (0, BTreeMap::new(), false);
    // Steps whose effect the plan cannot observe. Each kind runs once per sequence.
    let mut taken_once = BTreeSet::new();
    // A guest without an operating system never acknowledges a hot-unplug, so request it only once.
    let mut detach_requested = false;
    loop {
        let ledger = executor.ledger.lock().snapshot();
        let (world, error) = executor.observe(&ledger, true);
        assert!(error.is_none(), "{error:?}");
        let input = PlanInput { ledger: &ledger, world: &world, host: &executor.host, pressed: &pressed };
        let plans = plan::plan(input);
        // A capture is sent until the controllers stop requesting it, which never happens here.
        let first = |plan: &'_ plan::ObjectPlan| {
            plan.actions
                .iter()
                .find(|action| !taken_once.contains(action.name()))
                .filter(|action| !(sent && matches!(action, Action::SendCapture { .. })))
                .filter(|action| !(detach_requested && matches!(action, Action::DetachDisk { .. })))
                .cloned()
        };
        let Some(action) = plans.values().find_map(first) else {
            let awaits_detach =
                |plan: &plan::ObjectPlan| detach_requested && plan.progress == plan::Progress::Working;
            let stuck =
                plans.values().find(|plan| plan.progress != plan::Progress::Reached && !awaits_detach(plan));
            assert!(stuck.is_none(), "{stuck:?}");
            assert!(networks.reconcile(), "its networks are as they should be");
            return;
        };
        steps += 1;
        assert!(steps < 100, "there is no end to it: {}", action.name());
        print_line(&format!("begin {}", action.name()));
        executor.run(&action).unwrap();
        match action {
            // The guest has no operating system to react, so pretend that its grace period has expired.
            Action::PressPowerButton(uid, generation) => {
                let ago = Duration::from_secs(3600);
                pressed.insert(uid, ButtonPress { generation, ago, last_ago: Duration::ZERO });
            }
            Action::SendCapture { .. } => sent = true,
            Action::AttachNic { .. }
            | Action::GiveKey(_)
            | Action::MarkFirstBoot { .. }
            | Action::MarkRescue(..) => {
                taken_once.insert(action.name());
            }
            Action::DetachDisk { .. } => detach_requested = true,
            _ => {}
        }
        print_line(&format!("end {steps}"));
        if end_after == Some(steps) {
            std::process::abort();
        }
    }
}

fn print_line(line: &str) {
    let mut out = std::io::stdout().lock();
    // Start a new line, because the test harness may have left a partial one.
    write!(out, "\n{line}\n").unwrap();
    out.flush().unwrap();
}
