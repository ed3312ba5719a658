//! A simulated host that is as truthful as the real agent, but subject to network delays. It stores the desired state that it
//! receives, works towards it, and reports the result.

use std::collections::{BTreeMap, BTreeSet};

use rempart_api::Timestamp;
use rempart_model::{
    DesiredInstance, DesiredObject, DesiredUpload, DesiredVolume, Failure, InstanceReport, InventoryItem,
    InventoryKind, MovedVolume, ObjectReport, OffCause, SnapshotsReport, State, TakenSnapshot, VolumeReport,
    is_epoch_of_a_move,
};
use uuid::Uuid;

use crate::migration::protocol::{MigratingHost, MigrationRecords, offers};

/// The hypervisor's state of a guest.
#[derive(Debug, Default, Clone)]
struct Guest {
    running: bool,
    /// Newest power generation executed.
    executed: u64,
    /// The cause, if the guest stopped by itself.
    ended: Option<OffCause>,
    /// The host has rebooted since the guest was last started.
    rebooted: bool,
    /// The volumes that it has open while it runs.
    disks: Vec<Uuid>,
}

/// The state of a simulated host.
#[derive(Debug, Default, Clone)]
pub(crate) struct SimulatedHost {
    /// The last desired state of each object by uid, and whether the host has processed it.
    ledger: BTreeMap<Uuid, (DesiredObject, bool)>,
    guests: BTreeMap<Uuid, Guest>,
    volumes: BTreeSet<Uuid>,
    /// The last desired state of the volumes that have left without a migration.
    pub(crate) left_behind: BTreeMap<Uuid, DesiredObject>,
    /// Objects that the host fails to realise.
    pub(crate) broken: BTreeSet<Uuid>,
    /// Objects whose desired state predates a restore of the cluster. Their generations may decrease until they are resynchronised.
    of_before: BTreeSet<Uuid>,
    migrations: MigrationRecords,
    /// The instances that have failed over to other hosts, with the epoch under which to remove them.
    evicted: BTreeMap<Uuid, u64>,
    /// The host does not reach the controllers.
    pub(crate) is_silent: bool,
    pub(crate) is_off: bool,
    /// Ceph refuses the host, so its guests cannot write.
    pub(crate) is_blocklisted: bool,
    /// The fences for which it has left the blocklist.
    pub(crate) lifted: BTreeSet<u64>,
}

fn uid_and_epoch(desired: &DesiredObject) -> (Uuid, u64) {
    match desired {
        DesiredObject::Volume(volume) => (volume.uid, volume.epoch),
        DesiredObject::Instance(instance) => (instance.uid, instance.epoch),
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

impl MigratingHost for SimulatedHost {
    fn records(&mut self) -> &mut MigrationRecords {
        &mut self.migrations
    }

    fn epoch(&self, uid: Uuid) -> Option<u64> {
        self.ledger.get(&uid).map(|(desired, _)| uid_and_epoch(desired).1)
    }

    fn has_copy(&self, uid: Uuid) -> bool {
        self.volumes.contains(&uid) || self.guests.contains_key(&uid)
    }

    fn is_running(&self, uid: Uuid) -> bool {
        self.runs(uid) == Some(true)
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
        self.ledger.remove(&uid);
        self.guests.remove(&uid);
        self.volumes.remove(&uid);
    }
}

impl SimulatedHost {
    /// Receives the desired state of the objects that `heard` selects.
    pub(crate) fn receive(&mut self, state: &State, host: &str, selected: impl Fn(usize) -> bool) {
        self.evicted = state.fence_of(host).map(|fence| fence.evicted.clone()).unwrap_or_default();
        for (uid, epoch) in &self.evicted {
            let last = self.ledger.remove(uid).map(|(desired, _)| uid_and_epoch(&desired).1);
            assert!(last < Some(*epoch), "the agent would ignore the eviction of {uid} as outdated");
        }
        // The migrations arrive in one message with their members.
        let offers = offers(state, host);
        self.migrations.accept(&offers);
        for desired in offers.into_iter().flat_map(|offer| offer.incoming) {
            self.ledger.insert(uid_and_epoch(&desired).0, (desired, false));
        }
        let members: Vec<_> = state.migrations_of(host).flat_map(|(_, detail)| &detail.members).collect();
        for (position, object) in state.on_host(host).enumerate() {
            let is_sent = selected(position) || members.iter().any(|member| member.uid == object.uid);
            let Some(desired) = state.desired(object).filter(|_| is_sent) else { continue };
            if let (Some((DesiredObject::Instance(old), _)), DesiredObject::Instance(new)) =
                (self.ledger.get(&object.uid), &desired)
                && !self.of_before.contains(&object.uid)
            {
                assert!(old.power.generation <= new.power.generation, "a power generation ran back");
                assert!(old.generation <= new.generation, "a generation ran back");
            }
            let same = self.ledger.get(&object.uid).is_some_and(|(known, _)| *known == desired);
            if !same {
                self.ledger.insert(object.uid, (desired, false));
            }
        }
    }

    /// Forgets the objects that have left the host, and removes their volumes, as an operator does with orphans. Guests stay.
    pub(crate) fn drop_moved_objects(&mut self, state: &State, host: &str) {
        let is_own = |uid: &Uuid| {
            state.on_host(host).any(|object| object.uid == *uid) || state.is_in_unfinished_migration(*uid)
        };
        let files = self.ledger.iter().filter(|(uid, _)| self.volumes.contains(uid) && !is_own(uid));
        self.left_behind.extend(files.map(|(uid, (desired, _))| (*uid, desired.clone())));
        self.left_behind.retain(|uid, _| !is_own(uid));
        self.ledger.retain(|uid, _| is_own(uid));
        self.volumes.retain(is_own);
    }

    /// Removes a guest that an undone recovery has taken away. Returns whether it ran here, or was about to.
    pub(crate) fn remove_guest(&mut self, uid: Uuid) -> bool {
        self.work();
        let was_running = self.is_running(uid);
        self.discard(uid);
        was_running
    }

    /// Checks that no finished migration holds an object that is placed on the host. The agent would never run it.
    pub(crate) fn check_nothing_is_stranded(&self, state: &State, host: &str) {
        for object in state.on_host(host).filter(|object| !state.is_in_unfinished_migration(object.uid)) {
            let Some((uid, epoch)) = state.desired(object).as_ref().map(uid_and_epoch) else { continue };
            let is_held = self.migrations.holds_indefinitely(uid, epoch);
            assert!(!is_held, "{} is held on {host} by a migration that has finished", object.urn);
        }
    }

    /// Realises the desired state as far as possible.
    pub(crate) fn work(&mut self) {
        if self.is_off {
            return;
        }
        self.guests.retain(|uid, _| !self.evicted.contains_key(uid));
        let mut ledger = std::mem::take(&mut self.ledger);
        // Remove guests before volumes, and create volumes before guests.
        for pass in ["remove guests", "volumes", "guests"] {
            for (desired, reconciled) in ledger.values_mut() {
                match (&*desired, pass) {
                    _ if self.is_held(desired) => {}
                    (DesiredObject::Instance(instance), "remove guests") if !instance.present => {
                        self.guests.remove(&instance.uid);
                        *reconciled = true;
                    }
                    (DesiredObject::Instance(instance), "guests") if instance.present => {
                        *reconciled = true;
                        if !self.broken.contains(&instance.uid) {
                            self.run(instance);
                        }
                    }
                    (DesiredObject::Volume(volume), "volumes") => {
                        *reconciled = true;
                        if !volume.present {
                            self.volumes.remove(&volume.uid);
                        } else if !self.broken.contains(&volume.uid) {
                            self.volumes.insert(volume.uid);
                        }
                    }
                    _ => {}
                }
            }
        }
        self.ledger = ledger;
    }

    fn is_held(&self, desired: &DesiredObject) -> bool {
        let (uid, epoch) = uid_and_epoch(desired);
        self.migrations.holds(uid, epoch)
    }

    pub(crate) fn running_guests(&self) -> impl Iterator<Item = Uuid> {
        self.guests.iter().filter(|(_, guest)| guest.running).map(|(uid, _)| *uid)
    }

    pub(crate) fn open_volumes(&self) -> impl Iterator<Item = Uuid> {
        self.guests.values().filter(|guest| guest.running).flat_map(|guest| guest.disks.iter().copied())
    }

    fn run(&mut self, instance: &DesiredInstance) {
        assert!(instance.hardware.disks.iter().all(|disk| disk.serial().len() == 20));
        let guest = self.guests.entry(instance.uid).or_default();
        if self.of_before.remove(&instance.uid) {
            // After a restore, the guest is taken over as it is, unless the desired power state differs.
            let (running, executed) = (instance.power.on, instance.power.generation);
            *guest = Guest { running, executed, ..Guest::default() };
        } else if instance.power.generation > guest.executed {
            *guest =
                Guest { running: instance.power.on, executed: instance.power.generation, ..Guest::default() };
        } else if instance.power.on && guest.rebooted {
            (guest.running, guest.rebooted) = (true, false);
        }
        guest.disks = instance.hardware.disks.iter().map(|disk| disk.volume).collect();
    }

    /// Records that the cluster was restored from a backup.
    pub(crate) fn outlive(&mut self) {
        self.of_before = self.ledger.keys().copied().collect();
        self.evicted.clear();
    }

    /// Returns whether an instance's guest is running, or `None` if there is no such guest.
    pub(crate) fn runs(&self, uid: Uuid) -> Option<bool> {
        self.guests.get(&uid).map(|guest| guest.running)
    }

    /// Returns the last desired state of each object that exists on the host.
    pub(crate) fn last_desired(&self) -> impl Iterator<Item = (&Uuid, &DesiredObject)> {
        let recorded = self.ledger.iter().map(|(uid, (desired, _))| (uid, desired));
        recorded.filter(|(uid, _)| self.volumes.contains(uid) || self.guests.contains_key(uid))
    }

    /// Returns the host's inventory: all objects that exist on it or are in its ledger.
    pub(crate) fn inventory(&self) -> Vec<InventoryItem> {
        let mut items = BTreeMap::new();
        let item = |uid: Uuid, kind, here, going| InventoryItem {
            uploaded: None,
            moved: None,
            uid,
            sort: kind,
            here,
            going,
            running: self.runs(uid) == Some(true),
            off_cause: None,
        };
        for uid in &self.volumes {
            items.insert(*uid, item(*uid, InventoryKind::Volume, true, false));
        }
        for uid in self.guests.keys() {
            items.insert(*uid, item(*uid, InventoryKind::Instance, true, false));
        }
        for (uid, (desired, _)) in &self.ledger {
            let (kind, here, present) = match desired {
                DesiredObject::Volume(volume) => {
                    (InventoryKind::Volume, self.volumes.contains(uid), volume.present)
                }
                DesiredObject::Instance(instance) => {
                    (InventoryKind::Instance, self.guests.contains_key(uid), instance.present)
                }
            };
            let mut known = item(*uid, kind, here, !present);
            if let DesiredObject::Volume(volume) = desired {
                known.moved =
                    is_epoch_of_a_move(volume.epoch).then(|| MovedVolume { pool: volume.pool.clone() });
                if let Some(DesiredUpload::Complete(checksum)) = &volume.upload {
                    known.uploaded = Some(checksum.clone());
                }
            }
            if let (DesiredObject::Instance(instance), Some(guest)) = (desired, self.guests.get(uid))
                && !guest.running
            {
                known.off_cause = guest.ended.or((!instance.power.on).then_some(OffCause::Requested));
            }
            items.insert(*uid, known);
        }
        items.into_values().collect()
    }

    /// Makes the running guest chosen by `which` stop by itself. Returns true if there was one.
    pub(crate) fn end_guest(&mut self, index: usize, cause: OffCause) -> bool {
        let mut running: Vec<&mut Guest> = self.guests.values_mut().filter(|guest| guest.running).collect();
        let count = running.len();
        let Some(guest) = running.get_mut(index % count.max(1)) else { return false };
        (guest.running, guest.ended) = (false, Some(cause));
        true
    }

    /// Simulates a power cycle of the host. Returns true if a guest was running.
    pub(crate) fn reboot(&mut self) -> bool {
        self.migrations.interrupt();
        let mut any = false;
        for guest in self.guests.values_mut() {
            any |= guest.running;
            *guest = Guest { executed: guest.executed, rebooted: true, ..Guest::default() };
        }
        any
    }

    pub(crate) fn power_off(&mut self) {
        self.reboot();
        (self.is_off, self.is_silent) = (true, true);
    }

    /// Returns reports for the processed objects that `said` selects.
    pub(crate) fn report(&self, selected: impl Fn(usize) -> bool) -> Vec<ObjectReport> {
        let reconciled = self
            .ledger
            .iter()
            .filter(|(_, (desired, reconciled))| *reconciled && !self.is_held(desired))
            .enumerate();
        let removed = self.evicted.iter().filter(|(uid, _)| !self.guests.contains_key(uid));
        reconciled
            .filter(|(position, _)| selected(*position))
            .map(|(_, (uid, (desired, _)))| match desired {
                DesiredObject::Volume(volume) => ObjectReport::Volume(VolumeReport {
                    has_tpm: volume.has_tpm,
                    uid: *uid,
                    generation: volume.generation,
                    epoch: volume.epoch,
                    present: self.volumes.contains(uid),
                    failure: self.failure(*uid, volume.present),
                    capture_failure: None,
                    snapshots: self.snapshots(volume),
                    locked: false,
                }),
                DesiredObject::Instance(instance) => ObjectReport::Instance(self.instance(instance)),
            })
            .chain(removed.map(|(uid, epoch)| removal_report(*uid, *epoch)))
            .collect()
    }

    /// Returns the requested captures of existing volumes, as volume, epoch and image.
    pub(crate) fn copies(&self) -> Vec<(Uuid, u64, Uuid)> {
        let volumes = self.ledger.values().filter_map(|(desired, reconciled)| match desired {
            DesiredObject::Volume(volume) if *reconciled && self.volumes.contains(&volume.uid) => {
                Some(volume)
            }
            _ => None,
        });
        volumes.filter_map(|volume| Some((volume.uid, volume.epoch, volume.capture?))).collect()
    }

    /// Reports the snapshots of a volume. A healthy volume has exactly the desired ones.
    fn snapshots(&self, desired: &DesiredVolume) -> Option<SnapshotsReport> {
        let is_healthy = self.volumes.contains(&desired.uid) && !self.broken.contains(&desired.uid);
        let present = desired.snapshots.iter().filter(|snapshot| snapshot.present);
        let at = Timestamp::from_unix_ms(1_800_000_000_000);
        let taken = present.map(|snapshot| TakenSnapshot { uid: snapshot.uid, at }).collect();
        (is_healthy && !desired.snapshots.is_empty()).then_some(SnapshotsReport {
            taken,
            restored: desired.restore.map(|(id, _)| id),
            failure: None,
        })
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
            failure: self.failure(desired.uid, desired.present),
            running,
            power_generation: executed,
            off_cause: guest.and_then(|guest| guest.ended).filter(|_| settled && !running),
            awaits_restart: None,
            silent: None,
            service: None,
        }
    }

    fn failure(&self, uid: Uuid, wanted: bool) -> Option<Failure> {
        (wanted && self.broken.contains(&uid)).then(|| Failure {
            reason: "Broken".into(),
            message: "Something is broken".into(),
            detail: "/dev/sdb".into(),
        })
    }
}
