//! The stored parts of a `State`: a row of every kind with every type of detail, the recorded answers, and the core.

use std::collections::BTreeMap;
use std::sync::Arc;

use rempart_api::backup::BackedUpInstance;
use rempart_api::compute::PowerState;
use rempart_api::fleet::{HostPool, VolumePool};
use rempart_api::network::Cidr;
use rempart_api::storage::{BlobFormat, BootMode};
use rempart_api::{Condition, Kind, Phase, ProblemSource, Status, Urn};
use rempart_model::{
    BackupDetail, BackupDisk, BlocksDetail, ClusterVersion, CopiedFrom, CoreState, CpuFeatures, CpuModel,
    DesiredPower, DetachingDisk, Detail, Hardware, HardwareDisk, HardwareNic, HostAssignment, HostCredential,
    HostDetail, ImageDetail, InstanceDetail, InventoryComparison, Layout, LocationConflict, MachineType,
    NicDetail, Object, ObservedState, OffCause, OrphanAction, Overdue, PublicIpDetail, RecordedAnswer,
    Refusal, RefusalClass, ReplicaIntent, RestoreState, RestoredFrom, SnapshotDetail, SnapshotState,
    SnapshotVolume, Step, UnknownObject, VolumeBackups, VolumeDetail,
};

use crate::entries::{
    SPECS, blob, connected_report, equipped_report, failure, held_back, host_report, measured_report,
    report_with_last_desired, spec_label, specs, untidy_report,
};
use crate::{labels, map, reference, time, uuid};

labels!(detail_label, DETAILS, Detail {
    None => "none",
    Instance => "instance",
    Volume => "volume",
    WorkspaceKey => "workspace-key",
    Image => "image",
    Host => "host",
    Blocks => "blocks",
    Nic => "nic",
    PublicIp => "public-ip",
    Snapshot => "snapshot",
    Backup => "backup",
    BackupTarget => "backup-target",
    Migration => "migration",
    Model => "model",
    User => "user",
    LoadBalancer => "load-balancer",
    Certificate => "certificate",
    NatGateway => "nat-gateway",
    Session => "session",
    Channel => "channel",
    Gateway => "gateway",
    Account => "account",
    Endpoint => "endpoint",
    BackupSchedule => "backup-schedule",
    Tenant => "tenant",
});

labels!(answer_label, ANSWERS, RecordedAnswer {
    Put => "put",
    Accepted => "accepted",
    Refused => "refused",
});

labels!(class_label, CLASSES, RefusalClass {
    NotFound => "not-found",
    ParentNotFound => "parent-not-found",
    Conflict => "conflict",
    PreconditionFailed => "precondition-failed",
    Invalid => "invalid",
    Forbidden => "forbidden",
});

labels!(phase_label, PHASES, Phase {
    Pending => "pending",
    Creating => "creating",
    Active => "active",
    Updating => "updating",
    Deleting => "deleting",
    Error => "error",
} except Unknown);

#[test]
fn golden_rows_round_trip() {
    let label = |object: &Object| spec_label(&object.spec).to_owned();
    crate::check("rows", objects(), label, &SPECS.iter().map(|kind| (*kind).to_owned()).collect::<Vec<_>>());
    let labels: Vec<_> = objects().iter().map(|object| detail_label(&object.detail)).collect();
    assert!(DETAILS.iter().all(|detail| labels.contains(detail)), "a detail without a row: {labels:?}");
    let labels: Vec<_> =
        objects()[0].status.conditions.iter().map(|entry| phase_label(&entry.state)).collect();
    assert!(PHASES.iter().all(|phase| labels.contains(phase)), "a state without a row: {labels:?}");
}

#[test]
fn golden_answers_round_trip() {
    let label = |recorded: &RecordedAnswer| match recorded {
        RecordedAnswer::Refused(refusal) => format!("refused-{}", class_label(&refusal.class)),
        other => answer_label(other).to_owned(),
    };
    let accepted = ANSWERS.iter().filter(|answer| **answer != "refused").map(|answer| (*answer).to_owned());
    let refused = CLASSES.iter().map(|class| format!("refused-{class}"));
    crate::check("answers", answers(), label, &accepted.chain(refused).collect::<Vec<_>>());
}

#[test]
fn golden_cores_round_trip() {
    let core = CoreState {
        cluster_id: Some(uuid(3)),
        incarnation: 1,
        region: "eu-1".into(),
        zones: vec!["a".into(), "b".into()].into(),
        clock: time(0),
        redeemed: Arc::default(),
        replicas: Arc::default(),
        version: ClusterVersion::FIRST,
        restored: None,
        default_skus: Arc::default(),
        network: Arc::default(),
        metered: None,
        audit: Arc::default(),
        recovery: Arc::default(),
        ceph_revocations: Arc::default(),
        revoked_tokens: Arc::default(),
        access: Arc::default(),
    };
    let redeemed = Arc::new([(uuid(6), time(600))].into());
    let used = CoreState { redeemed, ..core.clone() };
    let join = ReplicaIntent::Join { address: "10.0.0.4:7080".into() };
    let replicas = Arc::new([(1, ReplicaIntent::Leave), (4, join)].into());
    let changed = CoreState { replicas, ..core.clone() };
    let raised = CoreState { version: ClusterVersion(2), ..core.clone() };
    let restored = CoreState { incarnation: 2, restored: Some(Arc::new(restored())), ..core.clone() };
    let opened = RestoreState { opened_at: Some(time(9)), hosts: BTreeMap::new(), ..self::restored() };
    let opened = CoreState { restored: Some(Arc::new(opened)), ..restored.clone() };
    let default_skus = Arc::new([Urn::in_tenant(Kind::StorageSku, "public", "le500")].into());
    let defaults = CoreState { version: ClusterVersion(4), default_skus, ..core.clone() };
    let revocation = rempart_model::CephRevocation {
        id: 12,
        is_distrusted: true,
        pools: [(uuid(9), vec![[192, 0, 2, 7].into()])].into(),
        trouble: Some("it is a monitor".into()),
    };
    let revocations = CoreState {
        ceph_revocations: Arc::new([("h2".into(), revocation)].into()),
        revoked_tokens: Arc::new([("alice".into(), time(4))].into()),
        ..core.clone()
    };
    let label = |core: &CoreState| match core {
        CoreState { access, .. } if access.recorded_since.is_some() => "access".to_owned(),
        CoreState { revoked_tokens, .. } if !revoked_tokens.is_empty() => "revocations".to_owned(),
        CoreState { recovery, .. } if recovery.kit.is_some() => "recovery".to_owned(),
        CoreState { audit, .. } if audit.checkpoint.is_some() => "audit".to_owned(),
        CoreState { metered: Some(_), .. } => "metered".to_owned(),
        CoreState { network, .. } if network.policy.is_some() => "network".to_owned(),
        CoreState { default_skus, .. } if !default_skus.is_empty() => "default-skus".to_owned(),
        CoreState { restored: Some(restored), .. } if restored.opened_at.is_some() => "opened".to_owned(),
        CoreState { restored: Some(_), .. } => "restored".to_owned(),
        CoreState { cluster_id: None, .. } => "blank".to_owned(),
        CoreState { version, .. } if *version > ClusterVersion::FIRST => "raised".to_owned(),
        CoreState { replicas, .. } if !replicas.is_empty() => "replicas".to_owned(),
        CoreState { redeemed, .. } if redeemed.is_empty() => "founded".to_owned(),
        _ => "redeemed".to_owned(),
    };
    let labels = ["blank", "founded", "redeemed", "replicas", "raised", "restored", "opened", "default-skus"]
        .map(str::to_owned);
    crate::check(
        "core",
        vec![
            CoreState::default(),
            core,
            used,
            changed,
            raised,
            restored,
            opened,
            defaults,
            crate::fleet_network::core_row(),
            crate::metering::core(),
            crate::metering::closed_core(),
            crate::audit::core(),
            crate::recovery::core(),
            revocations,
            crate::grants::core_with_access(),
        ],
        label,
        &labels,
    );
}

fn restored() -> RestoreState {
    let conflict = LocationConflict { uid: uuid(2), why: "vm is bound to host h1, and h2 has it".into() };
    let unknown = [true, false].map(|running| UnknownObject { uid: uuid(5), running });
    let compared =
        InventoryComparison { at: time(8), gone: 1, conflicts: vec![conflict], strangers: unknown.to_vec() };
    let clean =
        InventoryComparison { gone: 0, conflicts: Vec::new(), strangers: Vec::new(), ..compared.clone() };
    RestoreState {
        backup_id: uuid(8),
        taken_at: time(5),
        taken_index: 1234,
        restored_at: time(7),
        first_replica_id: 4,
        opened_at: None,
        hosts: [("h1".into(), clean), ("h2".into(), compared)].into(),
    }
}

fn answers() -> Vec<RecordedAnswer> {
    let refused = |class| {
        RecordedAnswer::Refused(Refusal {
            class,
            code: None,
            resources: Vec::new(),
            detail: "/spec/sizeGB: a volume only grows".into(),
            sources: vec![ProblemSource { pointer: "/spec/sizeGB".into(), parameter: "sizeGB".into() }],
        })
    };
    use RefusalClass as Class;
    let classes = [
        Class::NotFound,
        Class::ParentNotFound,
        Class::Conflict,
        Class::PreconditionFailed,
        Class::Invalid,
        Class::Forbidden,
    ];
    let urn = Urn::in_workspace(Kind::Instance, "t1", "w1", "vm");
    let mut answers =
        vec![RecordedAnswer::Put { created: true, urn, uid: uuid(2) }, RecordedAnswer::Accepted];
    answers.extend(classes.map(refused));
    answers.push(RecordedAnswer::Refused(Refusal::not_found(&a_volume())));
    answers
}

fn objects() -> Vec<Object> {
    let mut objects: Vec<Object> = specs()
        .into_iter()
        .map(|spec| {
            let kind = spec.kind();
            let detail = match kind {
                Kind::Instance => Detail::Instance(Box::new(instance(OffCause::Guest))),
                Kind::BlockStorage => Detail::Volume(Box::new(VolumeDetail {
                    encrypting: false,
                    has_tpm: false,
                    imported_tpm: None,
                    upload: None,
                    content: Some(Arc::new(blob(BlobFormat::Qcow2))),
                    boot: Some(BootMode::Bios),
                    work: work(),
                    realised_size_gb: None,
                    capture: None,
                    encrypted: false,
                    gone: false,
                    snapshots_gb: 0,
                    copied_from: None,
                    backups: None,
                    customer_key: None,
                    workspace_key: None,
                    pool: None,
                    encrypted_upload: None,
                    locked: false,
                })),
                Kind::Image => Detail::Image(Box::new(ImageDetail {
                    encrypted: None,
                    download: None,
                    content: Some(Arc::new(blob(BlobFormat::Raw))),
                    size_gb: 10,
                    source: None,
                })),
                Kind::Host => Detail::Host(Box::new(HostDetail {
                    uplink: Default::default(),
                    network_check: None,
                    drain: None,
                    fence: None,
                    bmc: None,
                    report: host_report(),
                    reachable: false,
                    since: Some(time(3)),
                    reported_at: Some(time(2)),
                    identity: Some(HostCredential {
                        key_sha256: "cd".repeat(32),
                        enrolled_at: time(1),
                        revoked_at: Some(time(4)),
                    }),
                    orders: BTreeMap::new(),
                    addresses: Default::default(),
                    traits: Default::default(),
                    fence_obstacle: None,
                })),
                Kind::Nic => Detail::Nic(Box::new(NicDetail {
                    health: Default::default(),
                    mac_requested: false,
                    provider_network: None,
                    subnet: Urn::in_network(Kind::Subnet, "t1", "w1", "n1", "s"),
                    addresses: vec!["10.0.0.1".parse().unwrap(), "fd00:1::5".parse().unwrap()],
                    mac: serde_json::from_str("\"02:00:00:00:00:01\"").unwrap(),
                })),
                Kind::PublicIp => {
                    Detail::PublicIp(Box::new(PublicIpDetail { address: "203.0.113.7".parse().unwrap() }))
                }
                Kind::Snapshot => Detail::Snapshot(Box::new(snapshot())),
                Kind::Backup => Detail::Backup(Box::new(backup())),
                Kind::User => crate::users::detail(),
                Kind::Model => Detail::Model(Box::new(rempart_model::ModelDetail::Awaited { percent: 0 })),
                Kind::Migration => Detail::Migration(Box::default()),
                _ => Detail::None,
            };
            Object {
                schema: Layout,
                urn: Urn::in_network(kind, "t1", "w1", "n1", "x").sibling(kind, "x"),
                uid: uuid(2),
                labels: map(&[("env", "prod")]).into(),
                annotations: map(&[("note", "text")]).into(),
                extensions: map(&[("rempart.protect", "true")]).into(),
                created_at: time(0),
                modified_at: time(2),
                deleted_at: Some(time(2)),
                resource_version: 7,
                changed_index: 1234,
                spec,
                status: status(),
                detail,
                overdue: None,
                owner: None,
                interval: None,
            }
        })
        .collect();
    let template = objects.iter().find(|object| object.spec.kind() == Kind::Instance).unwrap().clone();
    let network = objects.iter().find(|object| object.spec.kind() == Kind::Network).unwrap().clone();
    let cidr = |v4: &str, v6: &str| Cidr { ipv4: Some(v4.into()), ipv6: Some(v6.into()) };
    let blocks = BlocksDetail {
        cidr: cidr("10.0.0.0/16", "fd19:1::/56"),
        additional: vec![cidr("10.1.0.0/16", "fd19:1:0:100::/56")],
        vni: None,
    };
    objects.push(Object { detail: Detail::Blocks(Box::new(blocks.clone())), ..network.clone() });
    objects.extend(
        [OffCause::Requested, OffCause::Crashed]
            .map(|cause| Object { detail: Detail::Instance(Box::new(instance(cause))), ..template.clone() }),
    );
    let volume = objects.iter().find(|object| object.spec.kind() == Kind::BlockStorage).unwrap().clone();
    for mut object in [template, volume] {
        match &mut object.detail {
            Detail::Instance(detail) => detail.work.note_request(uuid(9)),
            Detail::Volume(detail) => detail.work.note_request(uuid(9)),
            _ => unreachable!("one of these two"),
        }
        objects.push(object);
    }
    let mut overdue = objects.last().unwrap().clone();
    overdue.overdue = Some(Box::new(Overdue {
        step: Step::RemovingVolume,
        since: time(2),
        at: time(700),
        after_s: 600,
        resource_version: 7,
        host_generation: 7,
    }));
    objects.push(overdue);
    let mut host = objects.iter().find(|object| object.spec.kind() == Kind::Host).unwrap().clone();
    if let Detail::Host(detail) = &mut host.detail {
        detail.report = untidy_report();
        detail.orders = [(uuid(77), OrphanAction::Quarantine), (uuid(78), OrphanAction::Remove)].into();
    }
    objects.push(host.clone());
    if let Detail::Host(detail) = &mut host.detail {
        detail.report = measured_report();
    }
    let mut gone = objects.iter().find(|object| object.spec.kind() == Kind::BlockStorage).unwrap().clone();
    if let Detail::Volume(detail) = &mut gone.detail {
        detail.gone = true;
    }
    objects.push(gone);
    objects.push(host);
    let mut addressed = objects.iter().find(|object| object.spec.kind() == Kind::Host).unwrap().clone();
    if let Detail::Host(host) = &mut addressed.detail {
        host.addresses.own.insert([203, 0, 113, 11].into());
        host.addresses.reserved.insert([203, 0, 113, 1].into());
        host.addresses.public.insert([203, 0, 113, 7].into(), "t1".into());
    }
    objects.push(addressed);
    let mut host = objects.iter().find(|object| object.spec.kind() == Kind::Host).unwrap().clone();
    let mut adopted = objects.iter().find(|object| object.spec.kind() == Kind::Instance).unwrap().clone();
    if let (Detail::Host(host), Detail::Instance(adopted)) = (&mut host.detail, &mut adopted.detail) {
        host.report = report_with_last_desired();
        adopted.adopted = true;
    }
    objects.extend([host, adopted]);
    let mut host = objects.iter().find(|object| object.spec.kind() == Kind::Host).unwrap().clone();
    let mut connected = objects.iter().find(|object| object.spec.kind() == Kind::Instance).unwrap().clone();
    if let (Detail::Host(host), Detail::Instance(connected)) = (&mut host.detail, &mut connected.detail) {
        host.report = connected_report();
        connected.hardware = instance(OffCause::Guest).hardware;
        let nics = &mut connected.hardware.as_mut().unwrap().nics;
        nics.extend([HardwareNic { nic: uuid(6), slot: 1 }, HardwareNic { nic: uuid(7), slot: 2 }]);
    }
    let blocks = BlocksDetail { vni: Some(4711), ..blocks };
    objects.extend([host, connected, Object { detail: Detail::Blocks(Box::new(blocks)), ..network }]);
    let mut host = objects.iter().find(|object| object.spec.kind() == Kind::Host).unwrap().clone();
    let mut newer = objects.iter().find(|object| object.spec.kind() == Kind::Instance).unwrap().clone();
    host.spec = held_back().into();
    if let (Detail::Host(host), Detail::Instance(newer)) = (&mut host.detail, &mut newer.detail) {
        host.report = equipped_report();
        let hardware = newer.hardware.as_mut().unwrap();
        hardware.machine = MachineType::Q35V10_0;
        hardware.cpu_model = CpuModel::EpycRome;
        hardware.cpu_features = CpuFeatures::among(&["stibp".into(), "virt-ssbd".into()]);
    }
    let mut with_cd = newer.clone();
    with_cd.extensions = crate::map(&[(rempart_api::cd::CD, "public/installer")]).into();
    if let Detail::Instance(instance) = &mut with_cd.detail {
        instance.cd = Some(Arc::new(blob(BlobFormat::Raw).into()));
    }
    let mut rescued = newer.clone();
    if let Detail::Instance(instance) = &mut rescued.detail {
        let (system, content) = (crate::workflows::rescue_system(), Arc::new(blob(BlobFormat::Raw).into()));
        instance.rescue = Some(Box::new(rempart_model::RescueMode { system, content, was_on: true }));
    }
    let mut revised = newer.clone();
    revised.extensions = crate::map(&[(rempart_api::hardware::WATCHDOG, "on")]).into();
    if let Detail::Instance(instance) = &mut revised.detail {
        instance.hardware.as_mut().unwrap().revision = 1;
    }
    objects.extend([host, newer, with_cd, rescued, revised]);
    let mut snapshotted =
        objects.iter().find(|object| object.spec.kind() == Kind::BlockStorage).unwrap().clone();
    let mut releasing = objects.iter().find(|object| object.spec.kind() == Kind::Instance).unwrap().clone();
    if let (Detail::Volume(snapshotted), Detail::Instance(releasing)) =
        (&mut snapshotted.detail, &mut releasing.detail)
    {
        snapshotted.snapshots_gb = 20;
        snapshotted.copied_from = Some(CopiedFrom { volume: uuid(5), snapshot: uuid(7) });
        let disk = HardwareDisk { volume: uuid(6), slot: 1 };
        releasing.leaving.push(DetachingDisk { volume: a_volume(), disk });
    }
    objects.extend([snapshotted, releasing]);
    let mut restored =
        objects.iter().find(|object| object.spec.kind() == Kind::BlockStorage).unwrap().clone();
    if let Detail::Volume(detail) = &mut restored.detail {
        let restored_from = Some(RestoredFrom { backup: uuid(7), size_gb: 10, volume: None });
        detail.backups = Some(Box::new(VolumeBackups { restored_from, backed_up_at: Some(time(1)) }));
    }
    let mut encrypted = restored.clone();
    if let Detail::Volume(detail) = &mut encrypted.detail {
        detail.encrypted = true;
    }
    objects.extend([restored, encrypted]);
    let mut silent = objects.iter().find(|object| object.spec.kind() == Kind::Instance).unwrap().clone();
    if let Detail::Instance(detail) = &mut silent.detail {
        detail.silent = true;
    }
    objects.push(silent);
    let of_kind = |kind| objects.iter().find(|object| object.spec.kind() == kind).unwrap().clone();
    let mut later = [Kind::Host, Kind::BlockStorage, Kind::Backup].map(of_kind);
    if let [Detail::Host(host), Detail::Volume(volume), Detail::Backup(backup)] =
        later.each_mut().map(|object| &mut object.detail)
    {
        let (name, id, key) =
            ("nas".to_owned(), Some(uuid(8)), Some(Box::new(crate::entries::customer_key())));
        host.report.pools = vec![HostPool {
            name: name.clone(),
            id,
            trouble: "why".into(),
            disk: Default::default(),
            ceph: None,
            client_addresses: Vec::new(),
        }];
        (volume.pool, volume.customer_key) =
            (Some(Box::new(VolumePool { name, id, made: true })), key.clone());
        volume.backups.get_or_insert_default().restored_from =
            Some(RestoredFrom { backup: uuid(7), volume: id, size_gb: 1 });
        backup.others = vec![BackupDisk { customer_key: key, ..backup.first.clone() }];
        backup.bucket = Some(a_volume().sibling(Kind::BackupBucket, "b"));
        backup.instance = Some(BackedUpInstance {
            name: "vm".into(),
            sku_ref: crate::reference("skus/s"),
            vcpus: 1,
            memory_mib: 1024,
            boot: Default::default(),
            connected: true,
            ssh_keys: vec!["ssh-ed25519 AAAA".into()],
            annotations: map(&[("a", "b")]),
        });
    }
    let target = rempart_model::TargetDetail { probed: true, failure: Some(failure()), unlisted: Some(2) };
    let of_format_2 = [
        Object { detail: Detail::Backup(Box::new(backup_with_generation())), ..of_kind(Kind::Backup) },
        Object { detail: Detail::BackupTarget(Box::new(target)), ..of_kind(Kind::BackupTarget) },
    ];
    objects.extend(later);
    objects.extend(imported(&objects));
    objects.extend(of_format_2);
    objects.extend(crate::workflows::rows(&objects));
    objects.extend(crate::migrations::rows(&objects));
    objects.extend(crate::failover::rows(&objects));
    objects.extend(crate::migrations::rows_of_version_5(&objects));
    objects.extend(crate::inference::rows(&objects));
    objects.push(crate::inference::serving_instance(&objects));
    objects.extend(crate::workflows::rows_with_uids(&objects));
    objects.extend(crate::workflows::rows_of_restores(&objects));
    objects.push(crate::fleet_network::host_row(&objects));
    objects.push(crate::gpus::instance(&objects));
    objects.extend(crate::images::rows(&objects));
    objects.extend(crate::balancers::rows(&objects));
    objects.extend(crate::proxies::rows(&objects));
    objects.push(crate::nat_gateways::row(&objects));
    objects.extend(crate::balancer_routes::rows(&objects));
    objects.extend(crate::sessions::rows(&objects));
    objects.extend(crate::inference::rollouts(&objects));
    objects.extend(crate::inference::rows_of_version_6(&objects));
    objects.push(crate::backups::row(&objects));
    objects.extend(crate::tpms::rows(&objects));
    objects.extend(crate::provider_networks::rows(&objects));
    objects.extend(crate::uploads::rows(&objects));
    objects.push(crate::metering::row(&objects));
    objects.push(crate::metering::price_list(&objects));
    objects.push(crate::metering::budget_row(&objects));
    objects.push(crate::notifications::row(&objects));
    objects.extend(crate::object_storage::rows(&objects));
    objects.push(crate::grants::tenant(&objects));
    objects.push(crate::object_storage::row_with_a_limited_key(&objects));
    objects.push(crate::images::encrypted_row(&objects));
    objects.push(crate::uploads::encrypting_row(&objects));
    objects.push(crate::images::instance_with_encrypted_cd(&objects));
    objects.extend(crate::workspace_keys::rows(&objects));
    objects
}

/// Rows with the identity of an import, an encrypted upload, and the instance-id in a snapshot.
fn imported(objects: &[Object]) -> [Object; 4] {
    [Kind::Instance, Kind::BlockStorage, Kind::Nic, Kind::Snapshot].map(|kind| {
        let mut object = objects.iter().find(|object| object.spec.kind() == kind).unwrap().clone();
        match &mut object.detail {
            Detail::Instance(instance) => {
                let (instance_id, uefi_variables) = (Some("i-1".into()), Some("H4sI".into()));
                instance.imported =
                    Some(Box::new(rempart_model::ImportedIdentity { instance_id, uefi_variables }));
            }
            Detail::Volume(volume) => volume.encrypted_upload = Some(crate::entries::encrypted_upload()),
            Detail::Nic(nic) => nic.mac_requested = true,
            Detail::Snapshot(snapshot) => {
                let reinitialized = std::num::NonZeroU16::new(2);
                snapshot.guest =
                    Some(rempart_model::SnapshotGuest { instance: uuid(2), reinitialized, profile: None });
            }
            _ => unreachable!(),
        }
        object
    })
}

fn a_volume() -> Urn {
    Urn::in_workspace(Kind::BlockStorage, "t1", "w1", "data")
}

fn backup() -> BackupDetail {
    BackupDetail {
        kept: vec![SnapshotVolume {
            has_tpm: false,
            volume: a_volume(),
            uid: uuid(5),
            size_gb: 10,
            state: SnapshotState::Asked,
        }],
        first: BackupDisk {
            has_tpm: false,
            encrypted: None,
            lacks_tpm_state: false,
            volume: a_volume(),
            volume_uid: uuid(5),
            size_gb: 10,
            sku: reference("skus/x"),
            boot: Some(BootMode::Uefi),
            customer_key: None,
            workspace_key: None,
            base: None,
            read_bytes: None,
            last_full_read: None,
            may_lack_changes: false,
        },
        others: Vec::new(),
        instance: None,
        target: "main".into(),
        taken_at: Some(time(1)),
        stored_bytes: Some(7 << 20),
        verified_at: Some(time(2)),
        broken: true,
        removed: true,
        failure: Some(failure()),
        bucket: None,
        generation: None,
        abandoned: Vec::new(),
        oldest_read_at: None,
        needs_scrub: false,
        settings: None,
        schedule_uid: None,
        instance_uid: None,
        tracks_changes: false,
    }
}

/// A backup of format 2.
pub(crate) fn backup_with_generation() -> BackupDetail {
    let generation = |second| rempart_model::BackupGeneration { started_at: time(second), backup: uuid(9) };
    BackupDetail {
        first: BackupDisk { base: Some(uuid(8)), ..backup().first },
        generation: Some(generation(2)),
        abandoned: vec![generation(1)],
        oldest_read_at: Some(time(0)),
        needs_scrub: true,
        ..backup()
    }
}

/// Returns a snapshot with a volume in each state.
fn snapshot() -> SnapshotDetail {
    let states = [SnapshotState::Asked, SnapshotState::There, SnapshotState::Restoring, SnapshotState::Gone];
    let member =
        |state| SnapshotVolume { has_tpm: false, volume: a_volume(), uid: uuid(5), size_gb: 10, state };
    SnapshotDetail {
        volumes: states.map(member).into(),
        taken_at: Some(time(1)),
        restore: Some(uuid(9)),
        guest: None,
        failure: Some(failure()),
    }
}

fn work() -> HostAssignment {
    let mut work = HostAssignment::default();
    work.bind("h1".into(), 1);
    work.change(7);
    work.report(ObservedState { generation: 6, failure: Some(Box::new(failure())), failing_since: None });
    work
}

fn instance(off_cause: OffCause) -> InstanceDetail {
    InstanceDetail {
        awaited: None,
        work: work(),
        epoch: 1,
        power: DesiredPower { on: true, generation: 3, restart: true },
        executed_power_generation: 2,
        power_state: PowerState::On,
        power_state_since: Some(time(1)),
        off_cause: Some(off_cause),
        hardware: Some(Hardware {
            revision: 0,
            gpus: None,
            machine: MachineType::Q35V7_2,
            cpu_model: CpuModel::Westmere,
            cpu_features: CpuFeatures::NONE,
            firmware: BootMode::Uefi,
            vcpus: 4,
            memory_mib: 16_384,
            disks: vec![HardwareDisk { volume: uuid(5), slot: 0 }],
            nics: Default::default(),
        }),
        adopted: false,
        reinitialized: None,
        seed_unread: false,
        silent: false,
        service: None,
        cd: None,
        driver_cd: None,
        rescue: None,
        imported: None,
        pending: None,
        replaced: Default::default(),
        changed_while_on: true,
        leaving: Default::default(),
    }
}

fn status() -> Status {
    let entry = |state| Condition::new(state, time(0)).because("ImageMissing", "Its image is not there yet.");
    use Phase::{Active, Creating, Deleting, Error, Pending, Updating};
    Status {
        state: Deleting,
        conditions: [Deleting, Error, Updating, Active, Creating, Pending].map(entry).into(),
    }
}
