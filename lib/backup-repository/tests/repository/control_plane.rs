//! The controllers' real state machine, with one volume and one backup target, for the simulation of the garbage collector.

use rempart_api::fleet::{Acceleration, HostReport, HypervisorHealth, Virtualization};
use rempart_api::{Kind, Timestamp, Urn};
use rempart_model::{
    BackupCommand, BackupEvent, ClusterVersion, Command, DeleteCommand, DesiredObject, ENVELOPE_FORMAT,
    Envelope, FoundCommand, HostSeen, ObjectReport, PutCommand, ReportCommand, SnapshotsReport, Spec, State,
    TakenSnapshot, VolumeReport,
};
use serde_json::{Value, json};

use super::*;

#[derive(Default)]
pub(super) struct ControlPlane {
    pub(super) state: State,
    minted: u128,
}

pub(super) fn urn(kind: Kind, name: &str) -> Urn {
    Urn::in_workspace(kind, "t", "w", name)
}

impl ControlPlane {
    pub(super) fn new() -> ControlPlane {
        let mut plane = ControlPlane::default();
        let catalogue =
            vec![plane.put_command(Urn::global(Kind::Tenant, "public"), json!({ "owners": ["operator"] }))];
        let (region, zones) = ("r".to_owned(), vec!["a".to_owned()]);
        plane.apply(Command::Found(FoundCommand {
            cluster_id: Uuid::max(),
            region,
            zones,
            catalogue,
            version: Some(ClusterVersion::NEWEST),
        }));
        let report = HostReport {
            vcpus: 4,
            memory_mib: 16 << 10,
            disk_mib: 100 << 10,
            virtualization: Virtualization {
                acceleration: Acceleration::Kvm,
                uefi: true,
                ..Default::default()
            },
            hypervisor: HypervisorHealth { available: true, ..Default::default() },
            boot_id: "boot".into(),
            ..Default::default()
        };
        let host_seen = HostSeen {
            host: "h".into(),
            uid: plane.mint(),
            zone: "a".into(),
            report,
            at: None,
            key_sha256: None,
            traits: Default::default(),
        };
        plane.apply(Command::HostSeen(Box::new(host_seen)));
        let storage = json!({ "iops": 100, "minVolumeSize": 1, "type": "local-durable" });
        plane.put(Urn::in_tenant(Kind::StorageSku, "public", "rd100"), storage);
        plane.put(Urn::in_tenant(Kind::InstanceSku, "public", "small"), json!({ "vCPU": 1, "ram": 1 }));
        plane.put(Urn::global(Kind::BackupTarget, "main"), json!({ "place": "/mnt" }));
        plane.put(Urn::global(Kind::Tenant, "t"), json!({ "owners": ["alice"] }));
        plane.put(Urn::in_tenant(Kind::Workspace, "t", "w"), json!({}));
        let volume = plane
            .put_command(urn(Kind::BlockStorage, "data"), json!({ "sizeGB": 1, "skuRef": "skus/rd100" }));
        plane.apply(Command::Put(Box::new(PutCommand { uid: VOLUME, ..volume })));
        let instance = json!({ "skuRef": "skus/small", "zone": "a", "bootVolume": { "deviceRef": "data" } });
        let instance = plane.put_command(urn(Kind::Instance, "vm"), instance);
        plane.apply(Command::Put(Box::new(PutCommand { host: Some("h".into()), ..instance })));
        plane.report_snapshots();
        plane
    }

    fn mint(&mut self) -> Uuid {
        self.minted += 1;
        Uuid::from_u128(self.minted)
    }

    /// The clock advances by a millisecond in every third entry, so that many events share a timestamp.
    fn apply(&mut self, command: Command) {
        let index = self.state.applied_index() + 1;
        let time = Timestamp::from_unix_ms(1_800_000_000_000 + i64::try_from(index).unwrap() / 3);
        let envelope = Envelope {
            format: ENVELOPE_FORMAT,
            request_id: self.mint(),
            actor: "alice".into(),
            trace: None,
            address: None,
            time,
            command,
        };
        self.state.apply(index, &envelope).outcome.unwrap();
    }

    fn put_command(&mut self, urn: Urn, spec: Value) -> PutCommand {
        PutCommand {
            spec: Spec::parse(urn.kind(), &spec).unwrap(),
            urn,
            if_unmodified_since: None,
            labels: Default::default(),
            annotations: Default::default(),
            extensions: Default::default(),
            uid: self.mint(),
            host: None,
        }
    }

    fn put(&mut self, urn: Urn, spec: Value) -> Uuid {
        let put = self.put_command(urn, spec);
        let uid = put.uid;
        self.apply(Command::Put(Box::new(put)));
        uid
    }

    /// Creates a backup whose snapshot is taken at once.
    pub(super) fn create_backup(&mut self) -> Uuid {
        let name = format!("b{}", self.minted);
        let uid = self.put(urn(Kind::Backup, &name), json!({ "blockStorageRef": "block-storages/data" }));
        self.report_snapshots();
        uid
    }

    pub(super) fn delete(&mut self, urn: Urn) {
        self.apply(Command::Delete(DeleteCommand { urn, if_unmodified_since: None }));
        self.report_snapshots();
    }

    pub(super) fn report(&mut self, backup: Uuid, event: BackupEvent) {
        self.apply(Command::Backup(BackupCommand { host: "h".into(), backup, event }));
        self.report_snapshots();
    }

    /// The host reports that the volume has exactly the desired snapshots.
    fn report_snapshots(&mut self) {
        let Some(DesiredObject::Volume(volume)) = self.state.desired(self.state.by_uid(VOLUME).unwrap())
        else {
            panic!()
        };
        let present = volume.snapshots.iter().filter(|snapshot| snapshot.present);
        let taken = present
            .map(|snapshot| TakenSnapshot { uid: snapshot.uid, at: self.state.core().clock })
            .collect();
        let report = VolumeReport {
            has_tpm: false,
            uid: VOLUME,
            generation: volume.generation,
            epoch: volume.epoch,
            present: true,
            failure: None,
            capture_failure: None,
            snapshots: Some(SnapshotsReport { taken, ..Default::default() }),
            locked: false,
        };
        self.apply(Command::Report(ReportCommand {
            host: "h".into(),
            objects: vec![ObjectReport::Volume(report)],
        }));
    }
}
