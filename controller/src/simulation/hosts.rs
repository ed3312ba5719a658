//! Hosts with simulated agents, which are as truthful as the real ones and subject to network delays. Each keeps the newest desired
//! state by stamp, epoch and generation, reconciles it, and reports the result.

use std::collections::{BTreeMap, BTreeSet};

use rempart_api::fleet::{HostReport, HypervisorHealth, Virtualization};
use rempart_api::migration::MigrationSupport;
use rempart_model::{
    Command, DesiredInstance, DesiredObject, HostSeen, InstanceReport, ObjectReport, OffCause, ReportCommand,
    State, VolumeReport,
};
use uuid::Uuid;

use super::clients::{ClientRequest, Reply};
use super::failover::{Outage, ceph_pool};
use super::ledger::Ledger;
use super::migrations::protocol::{MigratingHost, MigrationOffer, MigrationRecords, offers};
use super::network::{Address, Content, Network, Packet};
use super::rng::Rng;

/// A host's capacity.
pub(super) const VCPUS: u32 = 2;
pub(super) const MEMORY_MIB: u64 = 5 << 10;
pub(super) const DISK_MIB: u64 = 8 << 10;

const ATTEMPT_MS: u64 = 1_500;

/// A host's desired state: the incarnation and log index, its objects, its migrations, and the epochs of its evicted instances.
pub(super) type Desired = ((u64, u64), Vec<DesiredObject>, Vec<MigrationOffer>, BTreeMap<Uuid, u64>);

pub(super) fn desired_state(state: &State, host: &str) -> Desired {
    let stamp = (state.core().incarnation, state.applied_index());
    let objects = state.on_host(host).filter_map(|object| state.desired(object)).collect();
    let evicted = state.fence_of(host).map(|fence| fence.evicted.clone()).unwrap_or_default();
    (stamp, objects, offers(state, host), evicted)
}

/// The hypervisor's view of a guest.
#[derive(Debug, Default)]
pub(super) struct Guest {
    pub(super) running: bool,
    /// Volumes that it holds open while it runs.
    pub(super) disks: Vec<Uuid>,
    /// Newest power generation executed.
    pub(super) executed: u64,
    off_cause: Option<OffCause>,
    /// Whether the host has rebooted since the guest was last started.
    rebooted: bool,
}

/// The desired state that an agent last received for one object.
struct ReceivedDesired {
    desired: DesiredObject,
    reconciled: bool,
}

/// One host.
pub(super) struct Host {
    pub(super) name: String,
    address: Address,
    rng: Rng,
    stamp: (u64, u64),
    received: BTreeMap<Uuid, ReceivedDesired>,
    pub(super) guests: BTreeMap<Uuid, Guest>,
    pub(super) volumes: BTreeSet<Uuid>,
    /// The newest generation of each object that it realised.
    pub(super) observed_generations: BTreeMap<Uuid, u64>,
    /// The newest power generation of each instance that it executed, including instances that have left.
    pub(super) executed_generations: BTreeMap<Uuid, u64>,
    migrations: MigrationRecords,
    supports_migrations: bool,
    pub(super) has_ceph: bool,
    /// Whether its last check of Ceph has failed.
    has_lost_ceph: bool,
    pub(super) outage: Option<Outage>,
    /// Whether Ceph refuses the host, so that its guests cannot write.
    pub(super) is_blocklisted: bool,
    /// Whether it has booted with guests that can fail over, and has not received its desired state since.
    pub(super) awaits_confirmation: bool,
    /// The instances that have failed over, with the epoch under which to remove them.
    evicted: BTreeMap<Uuid, u64>,
    is_known: bool,
    leader_hint: u64,
    call: u64,
    waits_until_ms: Option<u64>,
    next_ms: u64,
    turn: u64,
}

impl Host {
    pub(super) fn new(address: Address, seed: u64, name: String) -> Host {
        Host {
            name,
            address,
            rng: Rng::of(seed, ("host", address)),
            stamp: (0, 0),
            received: BTreeMap::new(),
            guests: BTreeMap::new(),
            volumes: BTreeSet::new(),
            observed_generations: BTreeMap::new(),
            executed_generations: BTreeMap::new(),
            migrations: MigrationRecords::default(),
            supports_migrations: false,
            has_ceph: false,
            has_lost_ceph: false,
            outage: None,
            is_blocklisted: false,
            awaits_confirmation: false,
            evicted: BTreeMap::new(),
            is_known: false,
            leader_hint: 1,
            call: 0,
            waits_until_ms: None,
            next_ms: 0,
            turn: 0,
        }
    }

    /// Makes the host report support for migrations, and twice the capacity, so that they find a target.
    pub(super) fn enable_migrations(&mut self) {
        (self.supports_migrations, self.is_known, self.waits_until_ms) = (true, false, None);
    }

    /// Makes the host report that its checks of Ceph fail, or that they succeed again.
    pub(super) fn set_ceph_lost(&mut self, is_lost: bool) {
        (self.has_lost_ceph, self.is_known, self.waits_until_ms) = (is_lost, false, None);
    }

    /// Returns whether the agent runs, with or without the controllers.
    pub(super) fn is_working(&self) -> bool {
        !matches!(self.outage, Some(Outage::PowerCut | Outage::Frozen))
    }

    /// Returns the host's introduction. `uid` is used if the host is new.
    pub(super) fn hello(&self, uid: Uuid, now_ms: u64) -> HostSeen {
        let pools = self.has_ceph.then(|| ceph_pool(&self.name, self.has_lost_ceph)).into_iter().collect();
        HostSeen {
            host: self.name.clone(),
            uid,
            zone: "a".to_owned(),
            report: HostReport { pools, ..observed(self.supports_migrations) },
            at: Some(rempart_api::Timestamp::from_unix_ms(
                1_800_000_000_000 + i64::try_from(now_ms).unwrap_or_default(),
            )),
            key_sha256: None,
            traits: Default::default(),
        }
    }

    pub(super) fn step(&mut self, now_ms: u64, members: &[u64], network: &Network, ledger: &Ledger) {
        let arrived = network.arrived(self.address);
        if self.outage.is_some() {
            if self.is_working() && now_ms.is_multiple_of(500) {
                self.reconcile(ledger);
            }
            return;
        }
        for packet in arrived {
            if let Content::Response { call, reply } = packet.content {
                self.receive(packet.from, call, reply, ledger);
            }
        }
        if let Some(until_ms) = self.waits_until_ms {
            if now_ms < until_ms {
                return;
            }
            self.leader_hint = self.rng.pick(members).copied().unwrap_or(1);
            self.waits_until_ms = None;
        }
        if now_ms < self.next_ms {
            return;
        }
        self.next_ms = now_ms + self.rng.between(50, 400);
        let question = self.next_request(now_ms, ledger);
        if let Some(question) = question {
            self.call += 1;
            self.waits_until_ms = Some(now_ms + ATTEMPT_MS);
            let content = Content::Request { call: self.call, request: question };
            network.send(Packet { from: self.address, to: self.leader_hint, content });
        }
    }

    fn next_request(&mut self, now_ms: u64, ledger: &Ledger) -> Option<ClientRequest> {
        if !self.is_known {
            let uid = Uuid::from_u64_pair(self.rng.draw(), self.rng.draw());
            let seen = self.hello(uid, now_ms);
            return Some(ClientRequest::Propose(Box::new(Command::HostSeen(Box::new(seen)))));
        }
        self.turn += 1;
        match self.turn % 3 {
            0 => Some(ClientRequest::Desired { host: self.name.clone() }),
            1 => {
                self.reconcile(ledger);
                None
            }
            _ => {
                let objects = self.report();
                let report = ReportCommand { host: self.name.clone(), objects };
                let migrations = self.migrations.reports();
                let is_empty = report.objects.is_empty() && migrations.is_empty();
                (!is_empty).then_some(ClientRequest::Report(report, migrations))
            }
        }
    }

    fn receive(&mut self, from: u64, call: u64, reply: Reply, ledger: &Ledger) {
        // Accept a desired state even if it arrives late: the stamp determines which is newer.
        if let Reply::Desired(desired) = &reply {
            self.accept(desired, ledger);
        }
        if call != self.call || self.waits_until_ms.is_none() {
            return;
        }
        match reply {
            Reply::NotLeader | Reply::OutcomeUnknown => self.waits_until_ms = Some(0),
            Reply::Done(_) => {
                self.is_known = true;
                ledger.count("host heard");
                (self.leader_hint, self.waits_until_ms) = (from, None);
            }
            Reply::Refused(_) | Reply::Index(_) | Reply::Read(_) | Reply::Ballot(_) | Reply::Desired(_) => {
                (self.leader_hint, self.waits_until_ms) = (from, None);
            }
        }
    }

    /// Accepts a desired state like the agent's ledger: rejects all of it if the stamp is older, and an object if its epoch or
    /// generation is.
    fn accept(&mut self, (stamp, desired, offers, evicted): &Desired, ledger: &Ledger) {
        if *stamp < self.stamp {
            ledger.count("stale order refused");
            return;
        }
        self.stamp = *stamp;
        self.migrations.accept(offers);
        (self.evicted, self.awaits_confirmation) = (evicted.clone(), false);
        if self.has_ceph {
            // Volumes that have failed over are unlinked. A stale guest keeps them open.
            let is_listed = |uid: &Uuid| desired.iter().any(|object| identity(object).0 == *uid);
            self.received.retain(|uid, _| is_listed(uid));
            self.volumes.retain(is_listed);
        }
        for new in desired.iter().chain(offers.iter().flat_map(|offer| &offer.incoming)) {
            let (uid, epoch, generation) = identity(new);
            let known = self.received.get(&uid);
            if let Some(known) = known {
                let (_, old_epoch, old_generation) = identity(&known.desired);
                ledger.check(epoch >= old_epoch && generation >= old_generation, || {
                    let old = (old_epoch, old_generation);
                    format!("{uid} on {}: epoch and generation ran back from {old:?}", self.name)
                });
                if epoch < old_epoch || generation < old_generation || known.desired == *new {
                    continue;
                }
            }
            self.received.insert(uid, ReceivedDesired { desired: new.clone(), reconciled: false });
        }
    }

    /// Reconciles the whole desired state. Guests are removed before volumes, and volumes are created before guests.
    fn reconcile(&mut self, ledger: &Ledger) {
        if self.awaits_confirmation {
            return;
        }
        // A guest that waits for Ceph is slow to stop.
        if !self.evicted.is_empty() && self.rng.permille(80) {
            self.guests.retain(|uid, _| !self.evicted.contains_key(uid));
        }
        let mut received = std::mem::take(&mut self.received);
        for pass in ["guests go", "volumes", "guests come"] {
            for ReceivedDesired { desired, reconciled } in received.values_mut() {
                let (uid, epoch, generation) = identity(desired);
                match (&*desired, pass) {
                    _ if self.migrations.holds(uid, epoch) => continue,
                    (DesiredObject::Instance(instance), "guests go") if !instance.present => {
                        self.guests.remove(&uid);
                    }
                    (DesiredObject::Instance(instance), "guests come") if instance.present => {
                        self.run(instance, ledger);
                    }
                    (DesiredObject::Volume(volume), "volumes") if volume.present => {
                        self.volumes.insert(uid);
                    }
                    (DesiredObject::Volume(_), "volumes") => {
                        let used =
                            self.guests.values().any(|guest| guest.running && guest.disks.contains(&uid));
                        ledger.check(!used, || format!("the disk {uid} of a guest that runs is to go"));
                        self.volumes.remove(&uid);
                    }
                    _ => continue,
                }
                *reconciled = true;
                self.observed_generations.insert(uid, generation);
            }
        }
        self.received = received;
    }

    fn run(&mut self, instance: &DesiredInstance, ledger: &Ledger) {
        let guest = self.guests.entry(instance.uid).or_default();
        guest.disks = instance.hardware.disks.iter().map(|disk| disk.volume).collect();
        if instance.power.generation > guest.executed {
            // At most once per generation, as the agent's ledger guarantees.
            ledger.count("power switched");
            let disks = std::mem::take(&mut guest.disks);
            let (running, executed) = (instance.power.on, instance.power.generation);
            *guest = Guest { running, executed, disks, ..Guest::default() };
            self.executed_generations.insert(instance.uid, executed);
        } else if instance.power.on && guest.rebooted {
            (guest.running, guest.rebooted) = (true, false);
        }
        let missing = guest.disks.iter().find(|disk| !self.volumes.contains(disk)).copied();
        if let Some(disk) = missing.filter(|_| guest.running) {
            ledger.violated(|| format!("a guest of {} runs without its disk {disk}", self.name));
        }
    }

    /// Makes a random running guest shut itself down.
    pub(super) fn end_guest(&mut self, ledger: &Ledger) {
        let mut running: Vec<&mut Guest> = self.guests.values_mut().filter(|guest| guest.running).collect();
        let guest_index = usize::try_from(self.rng.draw() % 8).unwrap_or_default();
        let count = running.len().max(1);
        if let Some(guest) = running.get_mut(guest_index % count) {
            (guest.running, guest.off_cause) = (false, Some(OffCause::Guest));
            ledger.count("guest shut down");
        }
    }

    /// Power-cycles the host.
    pub(super) fn reboot(&mut self, ledger: &Ledger) {
        for guest in self.guests.values_mut() {
            let (executed, disks) = (guest.executed, std::mem::take(&mut guest.disks));
            *guest = Guest { running: false, executed, disks, off_cause: None, rebooted: true };
        }
        for received in self.received.values_mut() {
            received.reconciled = false;
        }
        self.migrations.interrupt();
        self.awaits_confirmation = self.has_ceph;
        ledger.count("host rebooted");
    }

    fn report(&self) -> Vec<ObjectReport> {
        let reconciled = self.received.iter().filter(|(uid, received)| {
            received.reconciled && !self.migrations.holds(**uid, identity(&received.desired).1)
        });
        let removed = self.evicted.iter().filter(|(uid, _)| !self.guests.contains_key(uid));
        reconciled
            .map(|(uid, received)| match &received.desired {
                DesiredObject::Volume(volume) => ObjectReport::Volume(VolumeReport {
                    has_tpm: false,
                    uid: *uid,
                    generation: volume.generation,
                    epoch: volume.epoch,
                    present: self.volumes.contains(uid),
                    failure: None,
                    capture_failure: None,
                    snapshots: None,
                    locked: false,
                }),
                DesiredObject::Instance(instance) => ObjectReport::Instance(self.instance(instance)),
            })
            .chain(removed.map(|(uid, epoch)| removal_report(*uid, *epoch)))
            .collect()
    }

    fn instance(&self, desired: &DesiredInstance) -> InstanceReport {
        let guest = self.guests.get(&desired.uid);
        let running = guest.is_some_and(|guest| guest.running);
        let executed = guest.map_or(0, |guest| guest.executed);
        let settled = desired.power.on && executed == desired.power.generation;
        InstanceReport {
            uid: desired.uid,
            generation: desired.generation,
            epoch: desired.epoch,
            present: guest.is_some(),
            failure: None,
            running,
            power_generation: executed,
            off_cause: guest.and_then(|guest| guest.off_cause).filter(|_| settled && !running),
            awaits_restart: None,
            silent: None,
            service: None,
        }
    }
}

impl MigratingHost for Host {
    fn records(&mut self) -> &mut MigrationRecords {
        &mut self.migrations
    }

    fn epoch(&self, uid: Uuid) -> Option<u64> {
        self.received.get(&uid).map(|received| identity(&received.desired).1)
    }

    fn has_copy(&self, uid: Uuid) -> bool {
        self.volumes.contains(&uid) || self.guests.contains_key(&uid)
    }

    fn is_running(&self, uid: Uuid) -> bool {
        self.guests.get(&uid).is_some_and(|guest| guest.running)
    }

    fn store_volume(&mut self, uid: Uuid) {
        self.volumes.insert(uid);
    }

    fn kill_guest(&mut self, uid: Uuid) {
        self.guests.entry(uid).and_modify(|guest| guest.running = false);
    }

    fn resume_guest(&mut self, uid: Uuid, power_generation: u64) {
        self.guests.insert(uid, Guest { running: true, executed: power_generation, ..Guest::default() });
    }

    fn discard(&mut self, uid: Uuid) {
        self.received.remove(&uid);
        self.guests.remove(&uid);
        self.volumes.remove(&uid);
    }
}

/// Returns the report that the stale copy of an evicted instance is gone.
fn removal_report(uid: Uuid, epoch: u64) -> ObjectReport {
    ObjectReport::Instance(InstanceReport {
        uid,
        generation: 1,
        epoch,
        present: false,
        failure: None,
        running: false,
        power_generation: 0,
        off_cause: None,
        awaits_restart: None,
        silent: None,
        service: None,
    })
}

fn identity(desired: &DesiredObject) -> (Uuid, u64, u64) {
    match desired {
        DesiredObject::Volume(volume) => (volume.uid, volume.epoch, volume.generation),
        DesiredObject::Instance(instance) => (instance.uid, instance.epoch, instance.generation),
    }
}

fn observed(supports_migrations: bool) -> HostReport {
    let scale = if supports_migrations { 2 } else { 1 };
    HostReport {
        vcpus: VCPUS * scale,
        memory_mib: MEMORY_MIB * u64::from(scale),
        disk_mib: DISK_MIB * u64::from(scale),
        migration: supports_migrations.then_some(MigrationSupport { max_parallel: 2, receives: true }),
        virtualization: Virtualization { uefi: true, ..Virtualization::default() },
        hypervisor: HypervisorHealth { available: true, ..HypervisorHealth::default() },
        ..HostReport::default()
    }
}
