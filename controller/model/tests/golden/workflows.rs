//! Samples of batches, and of the stored data that workflows added.

use rempart_api::{Kind, Urn};
use rempart_model::{
    BatchCommand, BatchOrigin, BatchStep, Command, DeleteCommand, Detail, ExpectedVersion, Object, Owner,
    PendingBootVolume, PendingChange, PendingSize, RescueSystem, ScheduleDetail,
};
use serde_json::json;

use crate::entries::{put, specs};
use crate::{reference, uuid};

fn urn(kind: Kind) -> Urn {
    Urn::in_network(kind, "t1", "w1", "n1", "x").sibling(kind, "x")
}

pub(crate) fn batches() -> [Command; 3] {
    let (instance, volume) = (urn(Kind::Instance), urn(Kind::BlockStorage));
    let spec = specs().into_iter().find(|spec| spec.kind() == Kind::BlockStorage).unwrap();
    let put = Box::new(put(volume.clone(), spec));
    let steps = vec![
        BatchStep::Create { put: put.clone(), owner: Some(instance.clone()) },
        BatchStep::Put(put),
        BatchStep::Start(instance.clone()),
        BatchStep::Resize { urn: instance.clone(), sku_ref: reference("skus/large") },
        BatchStep::ReplaceBootVolume { urn: instance.clone(), volume: volume.clone(), delete_old: true },
    ];
    let delete = || vec![BatchStep::Delete(DeleteCommand { urn: volume.clone(), if_unmodified_since: None })];
    [
        (BatchOrigin::Workflow { name: "rebuild".into(), urn: instance.clone() }, steps),
        (BatchOrigin::Client, delete()),
        (BatchOrigin::Composite(instance), delete()),
    ]
    .map(|(origin, steps)| {
        let expected = vec![ExpectedVersion { uid: uuid(2), resource_version: 7 }];
        Command::Batch(Box::new(BatchCommand { origin, expected, steps }))
    })
}

/// Returns a managed instance with a pending change, and a backup with settings.
pub(crate) fn rows(objects: &[Object]) -> [Object; 2] {
    let group = urn(Kind::SecurityGroup);
    let metadata = json!({"labels": {"env": "prod"}, "annotations": {"note": "text"}, "protected": true});
    let settings = json!({
        "metadata": metadata, "zone": "a", "instanceId": "i-1", "antiAffinityGroup": "db", "securityGroup": group, "volumes": [metadata],
        "nics": [{
            "urn": urn(Kind::Nic), "metadata": {}, "subnet": urn(Kind::Subnet), "networkCidr": {"ipv4": "10.0.0.0/16"},
            "subnetCidr": {"ipv4": "10.0.0.0/20"}, "internet": {"destinations": ["0.0.0.0/0"], "egressOnly": true}, "addresses": ["10.0.0.2"], "mac": "02:00:5e:00:53:01",
            "skuRef": "skus/n1k", "groups": [group], "publicIps": [{"name": "x", "metadata": {}, "address": "203.0.113.8"}],
        }],
        "groups": [{"urn": group, "uid": uuid(4), "rules": [{"direction": "egress"}]}],
    });
    [Kind::Instance, Kind::Backup].map(|kind| {
        let mut object = objects.iter().find(|object| object.spec.kind() == kind).unwrap().clone();
        match &mut object.detail {
            Detail::Instance(instance) => {
                let boot_volume = Some(PendingBootVolume::new(urn(Kind::BlockStorage), true));
                let size = Some(PendingSize { vcpus: 2, memory_mib: 2048 });
                instance.pending =
                    Some(Box::new(PendingChange { migration: false, start: true, size, boot_volume }));
                instance.replaced = [uuid(5)].into();
                object.owner =
                    Some(Box::new(Owner { urn: urn(Kind::InternetGateway), manages: true, uid: None }));
            }
            Detail::Backup(backup) => {
                backup.settings = Some(serde_json::from_value(settings.clone()).unwrap())
            }
            _ => unreachable!(),
        }
        object
    })
}

/// Returns a part and a backup with the uids of their owners, and a schedule in its grace period.
pub(crate) fn rows_with_uids(objects: &[Object]) -> [Object; 3] {
    let [mut part, mut backup, mut schedule] = [Kind::Subnet, Kind::Backup, Kind::BackupSchedule]
        .map(|kind| objects.iter().find(|object| object.spec.kind() == kind).unwrap().clone());
    part.owner = Some(Box::new(Owner { urn: urn(Kind::Network), manages: false, uid: Some(uuid(3)) }));
    if let Detail::Backup(backup) = &mut backup.detail {
        (backup.schedule_uid, backup.instance_uid) = (Some(uuid(6)), Some(uuid(2)));
    }
    schedule.detail = Detail::BackupSchedule(Box::new(ScheduleDetail {
        shortened_at: Some(schedule.created_at),
        refused: None,
    }));
    [part, backup, schedule]
}

fn restored_volumes() -> PendingBootVolume {
    let volume = urn(Kind::BlockStorage);
    let data = json!([{"volume": volume, "replaces": uuid(5), "deleteOld": true}, {"volume": volume, "deleteOld": false}]);
    let guest = json!({"instance": uuid(2), "reinitialized": 1});
    serde_json::from_value(json!({"volume": volume, "deleteOld": true, "dataVolumes": data, "guest": guest}))
        .unwrap()
}

pub(crate) fn restore_in_place() -> Command {
    let steps =
        vec![BatchStep::RollBack { urn: urn(Kind::Instance), boot_volume: Box::new(restored_volumes()) }];
    Command::Batch(Box::new(BatchCommand { origin: BatchOrigin::Client, expected: Vec::new(), steps }))
}

/// Returns an instance with a pending restore, and a backup with extensions and buses.
pub(crate) fn rows_of_restores(objects: &[Object]) -> [Object; 2] {
    let [mut instance, mut backup] = rows(objects);
    if let (Detail::Instance(instance), Detail::Backup(backup)) = (&mut instance.detail, &mut backup.detail) {
        instance.pending.as_mut().unwrap().boot_volume = Some(restored_volumes());
        let settings = std::sync::Arc::make_mut(backup.settings.as_mut().unwrap());
        settings.metadata.extensions.insert("rempart.compute/failover".into(), "high".into());
        settings.buses = serde_json::from_value(json!(["virtio", null])).unwrap();
    }
    [instance, backup]
}

pub(crate) fn rescue_system() -> RescueSystem {
    RescueSystem {
        image: "public/rescue".into(),
        login_name: "root".into(),
        ssh_keys: vec!["ssh-ed25519 AAAA".into()],
    }
}

pub(crate) fn rescue() -> Command {
    let urn = urn(Kind::Instance);
    let steps = vec![
        BatchStep::Rescue { urn: urn.clone(), system: rescue_system().into() },
        BatchStep::Unrescue(urn.clone()),
    ];
    let origin = BatchOrigin::Workflow { name: "rescue".into(), urn };
    Command::Batch(Box::new(BatchCommand { origin, expected: Vec::new(), steps }))
}
