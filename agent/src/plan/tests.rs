use super::*;
use crate::desired::{Disk, Hardware, ImageFormat, Instance, Power, Presence, Stamp, Volume};
use crate::disk::image::{ImageState, ImageStore};
use crate::disk::seed;
use crate::disk::volume::VolumeMetadata;
use crate::layout::DataDir;
use crate::ledger::VolumeRecord;
use crate::ledger::power::PowerStep;
use crate::vm::{AttachedDevices, Domain, OffCause};
use crate::world::VolumeState;

mod cd;
mod crash;
mod nics;
mod rebuild;
mod rules;
mod uploads;

pub(crate) const VOLUME: Uuid = Uuid::from_u128(0xa);
pub(crate) const INSTANCE: Uuid = Uuid::from_u128(0xb);
const GIB: u64 = 1 << 30;

pub(crate) fn stamp() -> Stamp {
    Stamp { cluster_id: "cluster".into(), incarnation: 1, restored_unix_ms: 0, applied_index: 1 }
}

pub(crate) fn blob() -> Blob {
    let sha256 = Digest::parse(&"ab".repeat(32)).unwrap();
    Blob { sha256, format: ImageFormat::Qcow2, size_bytes: 4096, virtual_size_bytes: GIB }
}

pub(crate) fn volume() -> Volume {
    Volume {
        upload: None,
        tpm: Default::default(),
        uid: VOLUME,
        generation: 1,
        epoch: 1,
        presence: Presence::Present,
        size_bytes: GIB,
        source: Some(blob()),
        capture: None,
        snapshots: vec![],
        restore: None,
        copied_from: None,
        from_backup: false,
        encrypted_source: None,
        encrypting: false,
        encrypted: false,
        limits: Default::default(),
        request_id: None,
        origin: None,
        customer_key: None,
        workspace_key: None,
        pool: None,
    }
}

pub(crate) fn instance() -> Instance {
    Instance {
        uid: INSTANCE,
        generation: 1,
        epoch: 1,
        presence: Presence::Present,
        hardware: Some(Hardware {
            gpus: None,
            cd_drives: Vec::new(),
            emulated_devices: false,
            ignition: false,
            revision: 0,
            watchdog: false,
            smbios_uuid: None,
            windows: false,
            machine: "pc-q35-7.2".into(),
            cpu_model: "Nehalem".into(),
            cpu_features: Vec::new(),
            uefi: false,
            vcpus: 1,
            memory_mib: 256,
            disks: vec![Disk { volume: VOLUME, slot: 0, serial: "root".into() }],
            nics: vec![],
        }),
        seed: Seed { hostname: "web-1".into(), ..Seed::default() },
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
    }
}

/// The instance as accepted.
pub(crate) fn record() -> InstanceRecord {
    InstanceRecord {
        stamp: stamp(),
        listed: true,
        former_volumes: BTreeSet::new(),
        kept_volumes: BTreeSet::new(),
        instance: instance(),
        seed_fingerprint: String::new(),
    }
}

/// Returns a power record in which the desired generation is settled.
pub(crate) fn settled() -> PowerRecord {
    let generation = instance().power.generation;
    PowerRecord {
        incarnation: stamp().incarnation,
        generation,
        boot_id: "boot".into(),
        step: PowerStep::Settled,
        settled_generation: generation,
        ended: None,
    }
}

/// A host without disks or hypervisor: steps modify a [`ObservedHost`], and assert the invariants as they run.
#[derive(Clone)]
pub(super) struct Fixture {
    pub(super) ledger: LedgerSnapshot,
    pub(super) world: ObservedHost,
    pub(super) host: HostContext,
    pub(super) pressed: BTreeMap<Uuid, ButtonPress>,
    /// The guest shuts itself down as soon as it executes.
    pub(super) exits_at_once: bool,
    /// The guest heeds its power button.
    pub(super) obeys_power_button: bool,
    pub(super) starts: usize,
    /// Number of hot-unplug requests that the guest misses.
    pub(super) missed_unplugs: usize,
    /// Counts snapshots.
    pub(super) snapshot_clock: i64,
    /// The guest's devices at its next start.
    pub(super) defined: AttachedDevices,
    /// Copies the controllers were given.
    pub(super) sent: Vec<Uuid>,
    /// Taps that are in their network.
    pub(super) wired: BTreeSet<String>,
    /// The latest steps, if the world does not show their effect. A worker goes on to the next step; a restarted agent repeats them.
    unobserved: Vec<Action>,
}

impl Fixture {
    pub(super) fn empty() -> Self {
        let mut world = ObservedHost {
            boot_id: "boot-1".into(),
            domains: Some(BTreeMap::new()),
            ..ObservedHost::default()
        };
        world.images.insert(blob(), ImageState::Unverified);
        let host = HostContext {
            boot_id: "boot-1".into(),
            data: DataDir::new("/data"),
            images: ImageStore::new("/images", "/data/image-records"),
        };
        let (ledger, pressed) = (LedgerSnapshot::default(), BTreeMap::new());
        Self {
            ledger,
            world,
            host,
            pressed,
            exits_at_once: false,
            obeys_power_button: true,
            starts: 0,
            missed_unplugs: 0,
            snapshot_clock: 0,
            defined: AttachedDevices::default(),
            sent: Vec::new(),
            wired: BTreeSet::new(),
            unobserved: Vec::new(),
        }
    }

    /// With the volume and the instance desired.
    pub(super) fn desired() -> Self {
        let mut fixture = Self::empty();
        fixture.want_volume(|_| {});
        fixture.want(|_| {});
        fixture
    }

    /// Desired, and everything done.
    pub(super) fn settled() -> Self {
        let mut fixture = Self::desired();
        fixture.drive();
        fixture
    }

    pub(super) fn want_volume(&mut self, change: impl FnOnce(&mut Volume)) {
        let mut volume = self.ledger.volumes.get(&VOLUME).map_or_else(volume, |held| held.volume.clone());
        change(&mut volume);
        let record = VolumeRecord { stamp: stamp(), listed: true, restored: None, volume };
        self.ledger.volumes.insert(VOLUME, Arc::new(record));
    }

    pub(super) fn want(&mut self, change: impl FnOnce(&mut Instance)) {
        let held = self.ledger.instances.get(&INSTANCE);
        let mut instance = held.map_or_else(instance, |held| held.instance.clone());
        let mut former_volumes: BTreeSet<Uuid> =
            held.map(|held| held.instance.volumes().collect()).unwrap_or_default();
        change(&mut instance);
        instance.volumes().for_each(|volume| _ = former_volumes.remove(&volume));
        let seed_fingerprint = seed::fingerprint(&instance.seed);
        let record = InstanceRecord { former_volumes, instance, seed_fingerprint, ..self::record() };
        self.ledger.put_instance(record);
    }

    /// Desires another volume.
    fn add_volume(&mut self, volume: Volume) {
        let record = VolumeRecord { stamp: stamp(), listed: true, restored: None, volume };
        self.ledger.volumes.insert(record.volume.uid, Arc::new(record));
    }

    fn want_hardware(&mut self, change: impl FnOnce(&mut Hardware)) {
        self.want(|instance| change(instance.hardware.as_mut().unwrap()));
    }

    /// Desires another NIC.
    fn add_nic(&mut self, slot: u32) {
        let (uid, network) = (Uuid::from_u128(0x100 + u128::from(slot)), Some(Uuid::from_u128(0x99)));
        let nic =
            crate::desired::Nic { uid, mac: format!("02:00:00:00:00:{slot:02x}"), slot, network, mtu: 1450 };
        self.want_hardware(|hardware| hardware.nics.push(nic));
    }

    /// Loses the agent's in-memory state.
    fn crash(&mut self) {
        self.pressed.clear();
        self.unobserved.clear();
    }

    pub(super) fn power(&mut self, on: bool, generation: u64, restart: bool) {
        self.want(|instance| instance.power = Power { on, generation, restart });
    }

    pub(super) fn plan(&self) -> BTreeMap<Object, ObjectPlan> {
        let Self { ledger, world, host, pressed, .. } = self;
        plan(PlanInput { ledger, world, host, pressed })
    }

    pub(super) fn file(&mut self, volume: Uuid) -> &mut VolumeMetadata {
        match self.world.volumes.get_mut(&volume) {
            Some(VolumeState::Exists(file)) => file,
            other => panic!("{volume}: {other:?}"),
        }
    }

    pub(super) fn domain(&mut self) -> &mut Domain {
        self.world.domains.as_mut().unwrap().get_mut(&INSTANCE).unwrap()
    }

    pub(super) fn is_running(&self) -> bool {
        let domains = self.world.domains.as_ref().unwrap();
        domains.get(&INSTANCE).is_some_and(|domain| domain.running)
    }

    /// The next step of any object, the order of objects being the map's.
    pub(super) fn next(&self) -> Option<Action> {
        self.plan()
            .into_values()
            .flat_map(|plan| plan.actions)
            .find(|action| !self.unobserved.contains(action))
    }

    /// Takes steps, planning anew after each, until there is nothing left to do; waits out graces.
    pub(super) fn drive(&mut self) -> usize {
        self.drive_for(1000)
    }

    /// Takes at most `steps` steps and returns how many it took.
    pub(super) fn drive_for(&mut self, steps: usize) -> usize {
        for taken in 0..steps {
            while self.next().is_none() {
                let Some(grace) = self.plan().values().filter_map(|plan| plan.wake_after).min() else {
                    return taken;
                };
                for pressed in self.pressed.values_mut() {
                    pressed.ago += grace;
                    pressed.last_ago += grace;
                }
            }
            let action = self.next().unwrap();
            self.take(&action);
        }
        assert!(steps < 1000, "it never ends");
        steps
    }

    pub(super) fn take(&mut self, action: &Action) {
        match action {
            Action::AttachNic { .. } | Action::MarkFirstBoot { .. } | Action::MarkRescue(..) => {
                self.unobserved.push(action.clone());
            }
            _ => self.unobserved.clear(),
        }
        match action {
            Action::FetchImage(blob) => {
                let before = self.world.images.insert(blob.clone(), ImageState::Verified);
                let wanted = [ImageState::Missing, ImageState::Refused].map(Some).contains(&before);
                assert!(wanted, "fetched over {before:?}");
            }
            Action::MergeOverlay { volume, .. } => assert!(self.world.overlays.remove(volume), "no overlay"),
            // Every volume here is empty.
            Action::VerifyUpload { volume, .. } => {
                _ = self.world.checksums.insert(*volume, Default::default())
            }
            Action::VerifyBase(blob) => _ = self.world.images.insert(blob.clone(), ImageState::Verified),
            Action::CreateVolume { volume, size_bytes, base } => {
                let base = base.as_ref().map(|blob| {
                    assert_eq!(self.world.images[blob], ImageState::Verified, "made from unverified bytes");
                    (self.host.images.file(blob), blob.format.name().to_owned())
                });
                let file = VolumeMetadata {
                    virtual_size_bytes: *size_bytes,
                    base,
                    encrypted: self.ledger.volumes[volume].volume.encrypted,
                    is_encrypted_by_librbd: false,
                    snapshots: Default::default(),
                };
                let former = self.world.volumes.insert(*volume, VolumeState::Exists(file));
                assert_eq!(former, None, "overwritten");
            }
            Action::RestoreBackup { volume, size_bytes } | Action::CopyUpload { volume, size_bytes, .. } => {
                let file = VolumeMetadata {
                    virtual_size_bytes: *size_bytes,
                    base: None,
                    encrypted: self.ledger.volumes[volume].volume.encrypted,
                    is_encrypted_by_librbd: false,
                    snapshots: Default::default(),
                };
                let former = self.world.volumes.insert(*volume, VolumeState::Exists(file));
                assert_eq!(former, None, "overwritten");
            }
            Action::CopySnapshot { from, volume, size_bytes, .. } => {
                let source = self.file(from.volume).clone();
                assert!(source.snapshots.contains_key(&from.snapshot), "copied before it was taken");
                let file = VolumeMetadata {
                    virtual_size_bytes: *size_bytes,
                    base: source.base,
                    encrypted: false,
                    is_encrypted_by_librbd: false,
                    snapshots: Default::default(),
                };
                let former = self.world.volumes.insert(*volume, VolumeState::Exists(file));
                assert_eq!(former, None, "overwritten");
            }
            Action::LinkVolume(uid, _) => _ = self.world.volumes.remove(uid),
            Action::Thaw(uid) => _ = self.world.frozen.remove(uid),
            Action::TakeSnapshot { snapshot, volumes, .. } => {
                self.snapshot_clock += 1;
                let (moment, running) = (self.snapshot_clock, self.is_running());
                for (volume, guest) in volumes {
                    assert_eq!(guest.is_some(), running, "asked the wrong one");
                    self.file(*volume).snapshots.insert(*snapshot, moment);
                }
            }
            Action::DropSnapshot { snapshot, volumes } => {
                for (volume, _) in volumes {
                    self.file(*volume).snapshots.remove(snapshot).expect("it was there");
                }
            }
            Action::RestoreVolume { volume, restore } => {
                assert!(!self.is_running(), "restored under a guest");
                assert!(self.file(*volume).snapshots.contains_key(&restore.snapshot));
                let record = self.ledger.volumes.get_mut(volume).map(Arc::make_mut).unwrap();
                record.restored = Some(restore.id);
            }
            Action::EncryptVolume(volume) => {
                assert!(!self.is_running(), "replaced under a guest");
                let file = self.file(*volume);
                (file.encrypted, file.base) = (true, None);
            }
            Action::GrowVolume { volume, size_bytes } => {
                assert!(!self.is_running(), "resized under a guest");
                let Some(VolumeState::Exists(file)) = self.world.volumes.get_mut(volume) else { panic!() };
                file.virtual_size_bytes = *size_bytes;
            }
            Action::GrowRunning { instance, volume, size_bytes } => {
                assert!(self.is_running() && *instance == INSTANCE, "no running guest");
                let Some(VolumeState::Exists(file)) = self.world.volumes.get_mut(volume) else { panic!() };
                file.virtual_size_bytes = *size_bytes;
            }
            Action::DeleteVolume(volume) => {
                let mut domains = self.world.domains.iter().flatten();
                assert!(
                    domains.all(|(_, domain)| !domain.attached.disks.contains_key(volume)),
                    "deleted under a domain"
                );
                self.world.volumes.remove(volume);
            }
            Action::CaptureVolume { volume, image } => {
                assert!(!self.is_running(), "copied under a guest");
                self.world.captures.entry(*volume).or_default().insert(*image);
            }
            Action::SendCapture { volume, image, .. } => {
                assert!(self.world.captures[volume].contains(image), "sent before it was made");
                self.sent.push(*image);
            }
            Action::DropCapture { volume, image } => {
                let captures = self.world.captures.get_mut(volume).unwrap();
                captures.remove(image);
                if captures.is_empty() {
                    self.world.captures.remove(volume);
                }
            }
            Action::CreateRunDir(uid) => _ = self.world.run_dirs.insert(*uid),
            Action::MarkFirstBoot { .. } | Action::MarkRescue(..) => assert!(!self.is_running()),
            Action::WriteSeed(uid, shared) => {
                assert!(!self.is_running());
                self.world.seeds.insert(*uid, seed::fingerprint(shared.seed()));
            }
            Action::Define(guest) => self.define(guest),
            Action::RecordPower(uid, record) => _ = self.ledger.power.insert(*uid, record.clone()),
            Action::HotPlugNic { nic, .. } => {
                let Domain { running, attached, .. } = self.domain();
                let taken =
                    attached.nic_slots.iter().chain(attached.disks.values()).any(|slot| *slot == nic.slot);
                assert!(*running && !taken && nic.slot < attached.slots && !attached.taps.contains(&nic.tap));
                attached.add_nic(nic);
            }
            Action::AttachNic { nic, .. } => {
                let (tap, domain) = (rempart_net::tap(*nic), self.domain());
                assert!(domain.running && domain.attached.taps.contains(&tap), "it has no tap");
                assert!(domain.paused || domain.attached.links_down.contains(&tap), "it sends already");
                self.wired.insert(tap);
            }
            Action::EnableLink(_, tap) => assert!(self.domain().attached.links_down.remove(tap), "it was up"),
            Action::AttachDisk(_, disk) => {
                assert!(self.world.volumes.len() > self.domain().attached.disks.len(), "it has no file");
                let taken = self.domain().attached.disks.values().any(|slot| *slot == disk.slot);
                let taken = taken || self.domain().attached.nic_slots.contains(&disk.slot);
                assert!(self.is_running() && !taken && disk.slot < self.domain().attached.slots);
                self.domain().attached.disks.insert(disk.volume, disk.slot);
                self.domain().attached.limit(disk);
            }
            Action::ChangeCd { drive, cd, .. } => self.domain().attached.change_cd(*drive, cd.as_ref()),
            Action::LimitDisk(_, disk) => {
                assert!(self.domain().attached.disks.contains_key(&disk.volume), "it does not have it");
                self.domain().attached.limit(disk);
            }
            Action::DetachDisk { volume, .. } => {
                assert!(self.is_running(), "no running guest");
                if self.missed_unplugs == 0 {
                    self.domain().attached.disks.remove(volume).expect("it had it");
                }
                self.missed_unplugs = self.missed_unplugs.saturating_sub(1);
            }
            Action::GiveKey(volume) => assert!(!self.world.missing_keys.contains(volume), "there is none"),
            Action::Start(_) | Action::StartWithGpus(..) => {
                if !self.is_running() {
                    self.starts += 1;
                    let mut volumes = self.ledger.instances[&INSTANCE].instance.volumes();
                    let ready = volumes.all(|uid| self.world.volumes.contains_key(&uid))
                        && self.world.seeds.contains_key(&INSTANCE);
                    assert!(ready, "started without its disk or seed");
                }
                let domain = self.domain();
                (domain.paused, domain.running) = (!domain.running || domain.paused, true);
                domain.off_cause = None;
            }
            Action::Resume(_) => {
                let step = self.step();
                assert_eq!(step, Some(PowerStep::Started), "executes before that is written");
                self.domain().paused = false;
                if self.exits_at_once {
                    self.go_off(OffCause::Shutdown);
                }
            }
            Action::ResumeAfterFullDisk(_) => {
                let domain = self.domain();
                assert!(!domain.full_disks.is_empty(), "only a pause for a full disk is resumed");
                domain.paused = false;
                domain.full_disks.clear();
            }
            Action::PressPowerButton(uid, generation) => {
                let ago = Duration::ZERO;
                let first = ButtonPress { generation: *generation, ago, last_ago: ago };
                let pressed = self.pressed.entry(*uid).or_insert(first);
                *pressed = if pressed.generation == *generation {
                    ButtonPress { last_ago: ago, ..*pressed }
                } else {
                    first
                };
                if self.obeys_power_button {
                    self.go_off(OffCause::Shutdown);
                }
            }
            Action::PowerOff(_) => self.go_off(OffCause::Destroyed),
            Action::Undefine(uid) => {
                assert!(!self.is_running());
                self.world.domains.as_mut().unwrap().remove(uid);
            }
            Action::RemoveSeed(uid) => _ = self.world.seeds.remove(uid),
            Action::RemoveRunDir(uid) => _ = self.world.run_dirs.remove(uid),
        }
        let domains = self.world.domains.iter().flatten().map(|(_, domain)| domain);
        for Domain { attached, .. } in domains.filter(|domain| domain.running && !domain.paused) {
            let mut sending = attached.taps.difference(&attached.links_down);
            assert!(
                sending.all(|tap| self.wired.contains(tap)),
                "a NIC sends outside its network after {action:?}"
            );
        }
    }

    fn define(&mut self, guest: &Guest) {
        assert!(!self.is_running(), "redefined while running");
        self.defined = AttachedDevices::from_guest(guest);
        let domains = self.world.domains.as_mut().unwrap();
        let off_cause = domains.get(&guest.uuid).and_then(|domain| domain.off_cause);
        let (name, definition) = (guest.uuid.to_string(), Some(guest.digest()));
        domains.insert(
            guest.uuid,
            Domain {
                uuid: guest.uuid,
                name,
                running: false,
                paused: false,
                full_disks: Vec::new(),
                off_cause,
                definition,
                attached: AttachedDevices::from_guest(guest),
            },
        );
    }

    pub(super) fn go_off(&mut self, cause: OffCause) {
        if self.is_running() {
            let attached = self.defined.clone();
            let domain = self.domain();
            (domain.running, domain.paused, domain.off_cause) = (false, false, Some(cause));
            domain.attached = attached;
            self.wired.clear();
            self.unobserved.clear();
        }
    }

    /// The host went down and came up again.
    pub(super) fn reboot(&mut self, boot_id: &str) {
        for domain in self.world.domains.as_mut().unwrap().values_mut() {
            (domain.running, domain.paused, domain.off_cause) = (false, false, None);
            domain.attached = self.defined.clone();
        }
        self.crash();
        self.wired.clear();
        self.world.boot_id = boot_id.into();
        self.host.boot_id = boot_id.into();
    }

    pub(super) fn step(&self) -> Option<PowerStep> {
        self.ledger.power.get(&INSTANCE).map(|record| record.step)
    }
}
