//! Begins each activity of the table of conflicts, and makes each of its requests, on the instance `i0` or on one volume.
//!
//! Any request may be refused. `conflicts.rs` finds out which pairs have really met.

use rempart_api::action::InstanceAction;
use rempart_api::snapshot::COPIED_FROM;
use rempart_api::{Kind, Urn};
use rempart_model::conflicts::{Activity, Operation as Request, coverage};
use rempart_model::{
    Command, ExpireCommand, InstanceCommand, RevertCommand, Spec, choose_target, current_step,
};
use serde_json::{Value, json};

use crate::changes::pending;
use crate::failover::FailoverOperation;
use crate::spec::name_of_host;
use crate::workflow::{deletion, in_w1};
use crate::world::{SHARED_DIRECTORY, World, expired};

pub(crate) const BOOT_VOLUME: &str = "i0-boot";
pub(crate) const DATA_VOLUME: &str = "i0-data";
/// A volume without an instance, on another host than `i0`.
pub(crate) const SPARE_VOLUME: &str = "v1";

/// The address that is routed to the host of `i0`.
const ROUTED_ADDRESS: &str = "198.51.100.1";

/// The maximum number of steps of the leader and the hosts until an activity has begun.
const MAX_STEPS: u8 = 16;

fn instance() -> Urn {
    in_w1(Kind::Instance, "i0")
}

fn volume(name: &str) -> Urn {
    in_w1(Kind::BlockStorage, name)
}

fn snapshot_of(volume: &str) -> Urn {
    in_w1(Kind::Snapshot, &format!("of-{volume}"))
}

fn other_snapshot() -> Urn {
    in_w1(Kind::Snapshot, "other")
}

impl World {
    /// Like [`World::with_failovers`], with `i0` in the given power state, and two snapshots of the volume `disk`.
    pub(crate) fn before_overlap(is_running: bool, disk: &str) -> World {
        let mut world = World::with_failovers();
        for snapshot in [snapshot_of(disk), other_snapshot()] {
            world.put(snapshot, json!({"blockStorageRef": disk}));
        }
        if !is_running {
            world.act(InstanceAction::Stop);
        }
        world.settle();
        world
    }

    /// Prepares what `request` needs before an activity begins.
    pub(crate) fn prepare_for(&mut self, request: Request) {
        let host = self.host_of(&instance());
        match request {
            Request::AddRoutedAddress => {
                let block = format!("{ROUTED_ADDRESS}/32");
                let uplink =
                    json!({"addresses": ["192.0.2.1"], "forwardsIpv4": true, "routedBlocks": [block]});
                let command = serde_json::from_value(json!({"host": [name_of_host(host), uplink]})).unwrap();
                self.propose(Command::Network(command)).unwrap();
                self.put(Urn::global(Kind::AddressPool, "routed"), json!({"blocks": [block]}));
                self.put(
                    in_w1(Kind::PublicIp, "routed"),
                    json!({"version": "IPv4", "address": ROUTED_ADDRESS}),
                );
            }
            // The host dies, is recovered from backups, and returns with its old files.
            Request::UndoRecovery => {
                self.perform_failover(&FailoverOperation::Fail { host, is_off: true });
                self.perform_failover(&FailoverOperation::Confirm { host, recovers: true });
                self.settle();
                self.perform_failover(&FailoverOperation::Return { host });
                self.settle();
            }
            _ => {}
        }
    }

    /// Begins `activity` on the volume `disk` or on `i0`, and returns whether it is under way.
    pub(crate) fn begin(&mut self, activity: Activity, disk: &str) -> bool {
        let migration = if disk == SPARE_VOLUME { Request::MigrateVolume } else { Request::MigrateLive };
        let mut request = |request| self.request(request, disk, "first");
        match activity {
            Activity::Detaching => self.set(&instance(), "dataVolumes", json!([])),
            Activity::DetachingOverdue => {
                self.set(&instance(), "dataVolumes", json!([]));
                self.expire(&instance());
            }
            Activity::Attaching => {
                let volumes = json!([{"deviceRef": DATA_VOLUME}, {"deviceRef": SPARE_VOLUME}]);
                self.set(&instance(), "dataVolumes", volumes);
            }
            Activity::EnteringPool => {
                // A volume with snapshots cannot leave its image behind.
                [snapshot_of(disk), other_snapshot()].into_iter().for_each(|urn| self.delete(urn));
                self.settle();
                self.has_shared_directory = true;
                (0..3).for_each(|host| self.announce_host(&name_of_host(host), "a", 20, true, None));
                self.migrate("first", json!({"resource": instance(), "pool": SHARED_DIRECTORY}));
            }
            Activity::PreparingMigration | Activity::Transferring => request(migration),
            Activity::StoppedForMigration => request(Request::MigrateCold),
            Activity::AwaitingCapacity => {
                self.announce_host(&name_of_host(self.host_of(&instance())), "a", 2, true, None);
                self.request(Request::Resize, disk, "first");
            }
            Activity::Resizing => request(Request::Resize),
            Activity::Rebuilding => request(Request::Rebuild),
            Activity::RestoringInPlace => request(Request::RestoreInPlace),
            Activity::Changing => request(Request::GrowDataVolume),
            Activity::RestoringSnapshot => request(Request::RestoreSnapshot),
            Activity::CreatingImage => request(Request::CreateImage),
            Activity::ImageAwaitingStop => {
                [Request::CreateImage, Request::Start].into_iter().for_each(request)
            }
            Activity::TakingSnapshot => request(Request::TakeSnapshot),
            Activity::CopyingSnapshot => request(Request::CopySnapshot),
            Activity::BackingUp => {
                self.try_put(in_w1(Kind::Backup, "first"), json!({"blockStorageRef": disk}))
            }
            Activity::Uploading => self.begin_upload(disk),
            Activity::RestoringBackup => {
                self.run_workflow(in_w1(Kind::Instance, "first"), "restore", json!({"backup": "b"}));
            }
        }
        // Only the later stages of a migration need the leader and the hosts.
        if matches!(activity, Activity::Transferring | Activity::StoppedForMigration) {
            for step in 0..MAX_STEPS {
                if self.is_under_way(activity, disk) {
                    break;
                }
                match step % 4 {
                    3 => self.lead_migrations(),
                    host => self.drive(host, |_| true),
                }
            }
        }
        self.is_under_way(activity, disk)
    }

    /// Replaces a volume of a stopped `i0` by one of the same name that awaits an upload.
    fn begin_upload(&mut self, disk: &str) {
        let (field, without, with) = match disk {
            DATA_VOLUME => ("dataVolumes", json!([]), json!([{"deviceRef": disk}])),
            BOOT_VOLUME => ("bootVolume", json!({"deviceRef": "v0"}), json!({"deviceRef": disk})),
            _ => return,
        };
        self.set(&instance(), field, without);
        for urn in [snapshot_of(disk), other_snapshot(), volume(disk)] {
            self.settle();
            self.delete(urn);
        }
        self.settle();
        let mut put = self.put_command(volume(disk), json!({"sizeGB": 2, "skuRef": "s0"}));
        put.extensions.insert(rempart_api::upload::UPLOAD.to_owned(), "on".to_owned());
        let _ = self.propose(Command::Put(Box::new(put)));
        self.set(&instance(), field, with);
        self.settle();
    }

    /// Makes `request` of `i0`, of the volume `disk` or of its snapshot. A new resource gets `name`.
    pub(crate) fn request(&mut self, request: Request, disk: &str, name: &str) {
        match request {
            Request::Start => self.act(InstanceAction::Restart),
            Request::Stop => self.act(InstanceAction::Stop),
            Request::Reinitialize => self.act(InstanceAction::Reinitialize),
            Request::UpgradeHardware => self.act(InstanceAction::UpgradeHardware),
            Request::Resize => {
                let is_resizing = [Activity::Resizing, Activity::AwaitingCapacity]
                    .iter()
                    .any(|one| self.is_under_way(*one, disk));
                let sku = if is_resizing { "s0" } else { "s1" };
                self.run_workflow(instance(), "resize", json!({"sku": sku}));
            }
            Request::Rebuild => self.run_workflow(instance(), "rebuild", json!({})),
            Request::RestoreInPlace => {
                self.run_workflow(instance(), "restore", json!({"backup": "b", "inPlace": true}));
            }
            Request::ChangeNics => self.run_workflow(instance(), "attach-nic", json!({"network": {}})),
            Request::Rescue => self.run_workflow(instance(), "rescue", json!({"image": "installer"})),
            Request::ChangeCd => self.run_workflow(instance(), "attach-cd", json!({"image": "installer"})),
            Request::AddRoutedAddress => {
                self.run_workflow(in_w1(Kind::PublicIp, "routed"), "move", json!({"instance": "i0"}));
            }
            Request::ChangeBootVolume => {
                self.set(&instance(), "bootVolume", json!({"deviceRef": "v0"}));
                // Attaching the volume that is about to become the boot volume counts as such a change too.
                let object = self.log.state.get(&instance()).unwrap();
                if let Some(next) = pending(object).and_then(|change| change.boot_volume.clone()) {
                    self.set(&instance(), "dataVolumes", json!([{"deviceRef": next.volume}]));
                }
            }
            Request::ChangeDataVolumes => self.set(&instance(), "dataVolumes", json!([{"deviceRef": "v0"}])),
            Request::DeleteInstance => self.delete(instance()),
            Request::DeleteVolume => self.delete(volume(disk)),
            Request::DeleteSnapshot => self.delete(snapshot_of(disk)),
            Request::DeleteBackup => self.delete(in_w1(Kind::Backup, "b")),
            Request::AttachVolume => {
                let spec = json!({"skuRef": "s0", "zone": "a", "bootVolume": {"deviceRef": disk}});
                self.try_put(in_w1(Kind::Instance, name), spec);
            }
            Request::GrowBootVolume | Request::GrowDataVolume => {
                self.set(&volume(disk), "sizeGB", json!(if name == "first" { 3 } else { 4 }));
            }
            Request::EncryptVolume => {
                let Some(old) = self.log.state.get(&volume(disk)) else { return };
                let mut put = self.put_command(volume(disk), old.spec.to_json());
                put.extensions.insert(rempart_api::storage::ENCRYPTION.to_owned(), "luks".to_owned());
                let _ = self.propose(Command::Put(Box::new(put)));
            }
            Request::TakeSnapshot => {
                self.try_put(in_w1(Kind::Snapshot, name), json!({"blockStorageRef": disk}))
            }
            Request::RestoreSnapshot => {
                // A snapshot that is being restored is not active, so a second restore needs the other one.
                let urn = if name == "first" { snapshot_of(disk) } else { other_snapshot() };
                let revert = RevertCommand { urn, if_unmodified_since: None, id: self.mint() };
                let _ = self.propose(Command::Revert(revert));
            }
            Request::CopySnapshot => {
                let mut put = self.put_command(volume(name), json!({"sizeGB": 2, "skuRef": "s0"}));
                put.extensions =
                    [(COPIED_FROM.to_owned(), snapshot_of(disk).name().to_owned())].into_iter().collect();
                let _ = self.propose(Command::Put(Box::new(put)));
            }
            Request::CreateImage => {
                let spec = json!({"blockStorageRef": volume(disk), "cpuArchitecture": "amd64"});
                self.try_put(Urn::in_tenant(Kind::Image, "t1", name), spec);
            }
            Request::MigrateLive => {
                if self.is_under_way(Activity::RestoringSnapshot, disk) {
                    self.act(InstanceAction::Start);
                }
                self.migrate(name, json!({"resource": instance()}));
            }
            Request::MigrateCold => self.migrate(name, json!({"resource": instance(), "cold": true})),
            Request::MigrateVolume => self.migrate(name, json!({"resource": volume(disk)})),
            Request::FailOver => {
                let host = self.host_of(&instance());
                self.perform_failover(&FailoverOperation::Fail { host, is_off: true });
                self.perform_failover(&FailoverOperation::Confirm { host, recovers: true });
                self.lead_failovers();
            }
            Request::UndoRecovery => {
                (0..3).for_each(|host| crate::adoption::undo_recoveries(self, &name_of_host(host)));
            }
        }
    }

    fn is_under_way(&self, activity: Activity, disk: &str) -> bool {
        let state = &self.log.state;
        let subjects = [instance(), volume(disk), in_w1(Kind::Backup, "b")];
        subjects
            .iter()
            .filter_map(|urn| state.get(urn))
            .any(|subject| coverage::is_under_way(state, activity, subject))
    }

    fn host_of(&self, urn: &Urn) -> u8 {
        self.log.state.get(urn).unwrap().placement().unwrap().host[1..].parse().unwrap()
    }

    /// Lets the leader and the hosts act until nothing changes any more.
    fn settle(&mut self) {
        for _ in 0..MAX_STEPS {
            let before = self.log.state.clone();
            self.perform_failover(&FailoverOperation::Round);
            if self.log.state.objects().eq(before.objects()) {
                break;
            }
        }
    }

    fn act(&mut self, action: InstanceAction) {
        let command = InstanceCommand { urn: instance(), if_unmodified_since: None, action };
        let _ = self.propose(Command::Instance(Box::new(command)));
    }

    fn try_put(&mut self, urn: Urn, spec: Value) {
        let mut put = self.put_command(urn, spec);
        // Without the identity that some new resources get, which may be taken.
        put.extensions.clear();
        let _ = self.propose(Command::Put(Box::new(put)));
    }

    fn set(&mut self, urn: &Urn, field: &str, value: Value) {
        if self.log.state.get(urn).is_some() {
            let put = self.edited(urn, |spec| spec[field] = value);
            let _ = self.propose(Command::Put(put));
        }
    }

    fn delete(&mut self, urn: Urn) {
        let _ = self.propose(Command::Delete(deletion(urn)));
    }

    fn migrate(&mut self, name: &str, spec: Value) {
        let mut put = self.put_command(Urn::global(Kind::Migration, name), spec);
        let Spec::Migration(spec) = &put.spec else { panic!("{} is no migration", put.urn) };
        put.host = choose_target(&self.log.state, spec).ok();
        let _ = self.propose(Command::Put(Box::new(put)));
    }

    /// Lets the current step of a resource miss its deadline.
    fn expire(&mut self, urn: &Urn) {
        let object = self.log.state.get(urn).unwrap();
        let Some(current) = current_step(&self.log.state, object) else { return };
        self.propose(Command::Expire(ExpireCommand { objects: vec![expired(object, &current)] })).unwrap();
    }
}
