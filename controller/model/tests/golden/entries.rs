//! One log entry of every command, and a PUT of every kind, with every optional field.

use rempart_api::action::{InstanceAction, Resize};
use rempart_api::authorization::{Permission, RoleAssignmentSpec, RoleScope, RoleSpec};
use rempart_api::backup::{BackupBucketSpec, BackupSpec, BackupTargetSpec, ScheduleSpec};
use rempart_api::catalogue::AddressPoolSpec;
use rempart_api::compute::{InstanceSkuSpec, InstanceSpec, VolumeBus, VolumeReference};
use rempart_api::fleet::{
    Acceleration, DiskUsage, GuestHardware, HostNetwork, HostReport, HostSpec, HypervisorHealth, LastDesired,
    LastDisk, LastInstance, LastObject, LastVolume, Leftover, LeftoverPart, Overcommit, UnexpectedDomain,
    Virtualization,
};
use rempart_api::identity::{AccountKey, ServiceAccountSpec, TokenRevocationSpec};
use rempart_api::network::{
    Cidr, Direction, Icmp, InternetGatewaySpec, IpVersion, NetworkSkuSpec, NetworkSpec, NicSpec, Ports,
    Protocol, PublicIpSpec, Route, RouteTableSpec, SecurityGroupRuleSpec, SecurityGroupSpec, SubnetSpec,
};
use rempart_api::region::{RegionProvider, RegionSpec};
use rempart_api::snapshot::SnapshotSpec;
use rempart_api::storage::{
    BlobFormat, BlobSpec, BlockStorageSpec, BootMode, CpuArchitecture, ImageSpec, Initializer, StorageClass,
    StorageSkuSpec,
};
use rempart_api::tenancy::{Countable, Quota, TenantSpec, WorkspaceQuotaSpec};
use rempart_api::workspace::WorkspaceSpec;
use rempart_api::{Beside, Kind, Reference, StringMap, Urn};
use rempart_model::{
    AdoptCommand, AgreedDigest, BackupCommand, BackupEvent, CaptureCommand, ClusterVersion, Command,
    CompareCommand, CustomerKey, DeleteCommand, DigestCommand, ENVELOPE_FORMAT, EnrolCommand, Envelope,
    ExpireCommand, ExpiredObject, Failure, FillCommand, FoundCommand, HostAction, HostCommand, HostName,
    HostSeen, InstanceCommand, InstanceReport, InventoryItem, InventoryKind, ObjectReport, OffCause,
    OrphanAction, OrphanCommand, PlaceCommand, PowerAction, PowerCommand, PutCommand, RedeemCommand,
    ReleaseCommand, ReplicaCommand, ReplicaIntent, ReportCommand, ResumeCommand, RevertCommand, STEPS,
    SnapshotsReport, Spec, TakenSnapshot, TokenUse, UnlockCommand, UpgradeCommand, VolumeReport,
    WindDownCommand,
};
use serde_json::json;

use crate::{labels, map, reference, time, uuid};

labels!(command_label, COMMANDS, Command {
    Found => "found",
    Batch => "batch",
    Put => "put",
    Delete => "delete",
    Power => "power",
    Fill => "fill",
    Place => "place",
    HostSeen => "host-seen",
    HostUnreachable => "host-unreachable",
    Network => "network",
    HostAddresses => "host-addresses",
    Report => "report",
    Enrol => "enrol",
    Redeem => "redeem",
    Host => "host",
    Capture => "capture",
    WindDown => "wind-down",
    Replica => "replica",
    Expire => "expire",
    Orphan => "leftover",
    Adopt => "adopt",
    Release => "release",
    Upgrade => "upgrade",
    Digest => "digest",
    Compare => "compare",
    Resume => "resume",
    Create => "create",
    Instance => "instance",
    Revert => "revert",
    Unlock => "unlock",
    Backup => "backup",
    Failover => "failover", Migration => "migration",
    User => "user",
    Session => "session",
    Billing => "billing",
    Audit => "audit",
    Recovery => "recovery",
    Schedule => "schedule",
    Access => "access",
    WorkspaceKey => "workspace-key",
    Notification => "notification",
    ObjectStorage => "object-storage",
    Member => "member",
    Download => "download",
    Model => "model",
});

labels!(spec_label, SPECS, Spec {
    Region => "region",
    Workspace => "workspace",
    InstanceSku => "instance-sku",
    Instance => "instance",
    StorageSku => "storage-sku",
    BlockStorage => "block-storage",
    Image => "image",
    NetworkSku => "network-sku",
    Network => "network",
    Subnet => "subnet",
    RouteTable => "route-table",
    InternetGateway => "internet-gateway",
    Tenant => "tenant",
    Host => "host",
    ServiceAccount => "service-account",
    TokenRevocation => "token-revocation",
    Nic => "nic",
    PublicIp => "public-ip",
    SecurityGroup => "security-group",
    SecurityGroupRule => "security-group-rule",
    AddressPool => "address-pool",
    Role => "role",
    RoleAssignment => "role-assignment",
    WorkspaceQuota => "workspace-quota",
    Snapshot => "snapshot",
    BackupTarget => "backup-target",
    Backup => "backup",
    BackupSchedule => "backup-schedule",
    BackupBucket => "backup-bucket",
    SshKey => "ssh-key",
    Migration => "migration",
    Model => "model",
    ModelEndpoint => "model-endpoint",
    User => "user",
    LoadBalancer => "load-balancer",
    Certificate => "certificate",
    NatGateway => "nat-gateway",
    ProviderNetwork => "provider-network",
    PriceList => "price-list",
    Budget => "budget",
    NotificationChannel => "notification-channel",
    ObjectGateway => "object-gateway",
    ObjectStorageAccount => "object-storage-account",
    Session => "session",
    WorkspaceKey => "workspace-key",
});

fn label(envelope: &Envelope) -> String {
    match &envelope.command {
        Command::Put(put) => format!("put-{}", spec_label(&put.spec)),
        other => command_label(other).to_owned(),
    }
}

#[test]
fn golden_entries_round_trip() {
    // No PUT writes a session.
    let puts = SPECS.iter().filter(|kind| **kind != "session").map(|kind| format!("put-{kind}"));
    let others = COMMANDS.iter().filter(|command| **command != "put").map(|command| (*command).to_owned());
    crate::check("", samples(), label, &puts.chain(others).collect::<Vec<_>>());
}

fn envelope(command: Command) -> Envelope {
    Envelope {
        format: ENVELOPE_FORMAT,
        request_id: uuid(1),
        actor: "alice@example.eu".into(),
        trace: Some("00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01".into()),
        address: None,
        time: time(0),
        command,
    }
}

pub(crate) fn put(urn: Urn, spec: Spec) -> PutCommand {
    PutCommand {
        urn,
        if_unmodified_since: None,
        labels: StringMap::new(),
        annotations: StringMap::new(),
        extensions: StringMap::new(),
        spec,
        uid: uuid(2),
        host: None,
    }
}

fn samples() -> Vec<Envelope> {
    let if_unmodified_since = Some(7);
    let vm = Urn::in_workspace(Kind::Instance, "t1", "w1", "vm");
    let puts = specs().into_iter().map(|spec| {
        Command::Put(Box::new(PutCommand {
            urn: Urn::in_network(spec.kind(), "t1", "w1", "n1", "x").sibling(spec.kind(), "x"),
            if_unmodified_since,
            labels: map(&[("env", "prod"), ("tier:web", "é\u{1f600}")]),
            annotations: map(&[("note", "line\nbreak \"quoted\"")]),
            extensions: map(&[("rempart.protect", "true")]),
            spec,
            uid: uuid(2),
            host: Some("h1".into()),
        }))
    });
    let urn = vm.clone();
    let mut commands = vec![
        Command::Found(FoundCommand {
            cluster_id: uuid(3),
            region: "eu-1".into(),
            zones: vec!["a".into(), "b".into()],
            catalogue: vec![put(Urn::global(Kind::Tenant, "public"), tenant())],
            version: None,
        }),
        Command::Put(Box::new(put(
            Urn::global(Kind::Region, "eu-1"),
            Spec::from(RegionSpec { available_zones: vec!["a".into(), "b".into()], providers: Vec::new() }),
        ))),
        Command::Delete(DeleteCommand { urn: vm.clone(), if_unmodified_since }),
        Command::Fill(FillCommand {
            encrypted: None,
            urn: Urn::in_workspace(Kind::BlockStorage, "t1", "w1", "v"),
            content: blob(BlobFormat::Qcow2),
        }),
        Command::Fill(FillCommand {
            encrypted: None,
            urn: Urn::in_workspace(Kind::BlockStorage, "t1", "w1", "v"),
            content: blob(BlobFormat::Raw),
        }),
        Command::Fill(FillCommand {
            urn: Urn::in_workspace(Kind::BlockStorage, "t1", "w1", "v"),
            content: blob(BlobFormat::Raw),
            encrypted: Some(encrypted_upload()),
        }),
        Command::Place(PlaceCommand { uid: uuid(2), host: "h1".into() }),
        Command::HostSeen(Box::new(HostSeen {
            host: "h1".into(),
            uid: uuid(4),
            zone: "a".into(),
            report: host_report(),
            at: None,
            key_sha256: None,
            traits: Default::default(),
        })),
        Command::HostSeen(Box::new(HostSeen {
            host: "h1".into(),
            uid: uuid(4),
            zone: "a".into(),
            report: host_report(),
            at: Some(time(1)),
            key_sha256: Some("cd".repeat(32)),
            traits: Default::default(),
        })),
        Command::Enrol(EnrolCommand {
            host: "h1".into(),
            uid: uuid(4),
            zone: Some("a".into()),
            key_sha256: "cd".repeat(32),
            token: token(),
        }),
        Command::Redeem(RedeemCommand {
            token: token(),
            purpose: "console serial".into(),
            urn: Some(vm.clone()),
        }),
        Command::HostUnreachable(HostName { host: "h1".into(), changed_index: None }),
        Command::HostUnreachable(HostName { host: "h1".into(), changed_index: Some(1234) }),
        Command::HostAddresses(Box::new(rempart_model::HostAddressesCommand {
            host: "h1".into(),
            own: [[203, 0, 113, 11].into()].into(),
            reserved: [[203, 0, 113, 1].into()].into(),
            public: Some([[203, 0, 113, 7].into()].into()),
        })),
        Command::Report(ReportCommand { host: "h1".into(), objects: reports() }),
    ];
    let actions = [PowerAction::Start, PowerAction::Stop, PowerAction::Restart];
    commands.extend(
        actions.map(|action| Command::Power(PowerCommand { urn: urn.clone(), if_unmodified_since, action })),
    );
    let actions = [HostAction::Cordon, HostAction::Uncordon, HostAction::Revoke];
    let host = Urn::global(Kind::Host, "h1");
    commands.extend(
        actions.map(|action| Command::Host(HostCommand { urn: host.clone(), if_unmodified_since, action })),
    );
    // Later additions go at the end, so that existing golden files keep their numbers.
    let later = [
        Command::WindDown(WindDownCommand { tenant: "t1".into() }),
        Command::Orphan(OrphanCommand { host: "h1".into(), uid: uuid(2), action: OrphanAction::Quarantine }),
        Command::Orphan(OrphanCommand { host: "h1".into(), uid: uuid(2), action: OrphanAction::Remove }),
        Command::HostSeen(Box::new(HostSeen {
            host: "h1".into(),
            uid: uuid(4),
            zone: "a".into(),
            report: untidy_report(),
            at: None,
            key_sha256: None,
            traits: Default::default(),
        })),
        Command::Release(ReleaseCommand { host: "h1".into(), uid: uuid(2) }),
        // Covers every step, and one entry without the optional fields.
        Command::Expire(ExpireCommand {
            objects: STEPS
                .iter()
                .zip(0..)
                .map(|(info, host_generation)| ExpiredObject {
                    uid: uuid(2),
                    resource_version: 7,
                    host_generation,
                    step: info.step,
                    since: time(3),
                    after_s: 600,
                })
                .collect(),
        }),
        Command::Capture(CaptureCommand {
            host: "h1".into(),
            volume: uuid(5),
            epoch: 1,
            image: uuid(7),
            content: blob(BlobFormat::Qcow2),
            encrypted: None,
        }),
        Command::Report(ReportCommand { host: "h1".into(), objects: vec![failed_capture()] }),
        Command::Replica(ReplicaCommand {
            replica_id: 4,
            intent: ReplicaIntent::Join { address: "10.0.0.4:7080".into() },
        }),
        Command::Replica(ReplicaCommand { replica_id: 1, intent: ReplicaIntent::Leave }),
        Command::Upgrade(UpgradeCommand { version: ClusterVersion(2) }),
        Command::Digest(DigestCommand { agreed: None }),
        Command::Digest(DigestCommand { agreed: Some(AgreedDigest { index: 42, digest: "0f".repeat(16) }) }),
        Command::Compare(Box::new(CompareCommand { host: "h1".into(), things: inventory() })),
        Command::Resume(ResumeCommand { without: vec!["h2".into()] }),
        Command::Resume(ResumeCommand::default()),
        Command::Adopt(Box::new(AdoptCommand {
            host: "h1".into(),
            uid: uuid(2),
            urn: None,
            workspace_uid: uuid(8),
        })),
        Command::Adopt(Box::new(AdoptCommand {
            host: "h1".into(),
            uid: uuid(2),
            urn: Some(vm),
            workspace_uid: uuid(8),
        })),
        Command::HostSeen(Box::new(HostSeen {
            host: "h1".into(),
            uid: uuid(4),
            zone: "a".into(),
            report: report_with_last_desired(),
            at: None,
            key_sha256: None,
            traits: Default::default(),
        })),
        Command::HostSeen(Box::new(HostSeen {
            host: "h1".into(),
            uid: uuid(4),
            zone: "a".into(),
            report: measured_report(),
            at: Some(time(1)),
            key_sha256: Some("cd".repeat(32)),
            traits: Default::default(),
        })),
        Command::HostSeen(Box::new(HostSeen {
            host: "h1".into(),
            uid: uuid(4),
            zone: "a".into(),
            report: connected_report(),
            at: Some(time(1)),
            key_sha256: Some("cd".repeat(32)),
            traits: Default::default(),
        })),
        Command::Create(Box::new(put(
            Urn::in_tenant(Kind::Workspace, "t1", "w1"),
            Spec::from(WorkspaceSpec::default()),
        ))),
        Command::HostSeen(Box::new(HostSeen {
            host: "h1".into(),
            uid: uuid(4),
            zone: "a".into(),
            report: equipped_report(),
            at: Some(time(1)),
            key_sha256: Some("cd".repeat(32)),
            traits: Default::default(),
        })),
        Command::Instance(Box::new(InstanceCommand {
            urn: urn.clone(),
            if_unmodified_since: None,
            action: InstanceAction::UpgradeHardware,
        })),
        Command::Put(Box::new(put(Urn::global(Kind::Host, "h1"), held_back().into()))),
    ];
    let actions = [
        InstanceAction::Start,
        InstanceAction::Stop,
        InstanceAction::Restart,
        InstanceAction::Resize(Resize { sku_ref: reference("skus/large") }),
        InstanceAction::Reinitialize,
    ];
    let later = later.into_iter().chain(actions.map(|action| {
        Command::Instance(Box::new(InstanceCommand { urn: urn.clone(), if_unmodified_since, action }))
    }));
    let of_disks = [
        Command::Unlock(Box::new(UnlockCommand {
            urn: Urn::in_workspace(Kind::BlockStorage, "t1", "w1", "v"),
            uid: uuid(5),
            key: customer_key(),
        })),
        Command::Revert(RevertCommand {
            urn: Urn::in_workspace(Kind::Snapshot, "t1", "w1", "s"),
            if_unmodified_since,
            id: uuid(9),
        }),
        Command::Report(ReportCommand { host: "h1".into(), objects: reports_of_disks() }),
        Command::Report(ReportCommand { host: "h1".into(), objects: report_of_silence() }),
    ];
    let events = [
        BackupEvent::Stored(7 << 20),
        BackupEvent::Checked(true),
        BackupEvent::Removed,
        BackupEvent::Failed(failure()),
    ];
    let backups = events
        .into_iter()
        .chain(events_of_format_2())
        .map(|event| Command::Backup(BackupCommand { host: "h1".into(), backup: uuid(9), event }));
    commands
        .into_iter()
        .chain(puts)
        .chain(later)
        .chain(of_disks)
        .chain(backups)
        .chain(crate::workflows::batches())
        .chain(crate::migrations::commands())
        .chain(crate::failover::commands())
        .chain(crate::migrations::commands_of_version_5())
        .chain(crate::inference::commands())
        .chain([crate::inference::report()])
        .chain(crate::fleet_network::commands())
        .chain(crate::fleet_network::tunnel_commands())
        .chain(crate::gpus::commands())
        .chain(crate::images::commands())
        .chain(crate::users::commands())
        .chain([crate::workflows::restore_in_place(), crate::workflows::rescue(), crate::tpms::report()])
        .chain(crate::balancers::commands())
        .chain(crate::proxies::commands())
        .chain(crate::nat_gateways::commands())
        .chain(crate::balancer_routes::commands())
        .chain(crate::sessions::commands())
        .chain(crate::inference::commands_of_version_6())
        .chain([crate::backups::report()])
        .chain(crate::provider_networks::commands())
        .chain(crate::uploads::commands())
        .chain(crate::metering::commands())
        .chain([crate::metering::put_budget()])
        .chain(crate::notifications::commands())
        .chain(crate::object_storage::commands())
        .chain(crate::audit::commands())
        .chain(crate::recovery::commands())
        .chain(crate::schedules::commands())
        .chain(crate::grants::commands())
        .chain([Command::Found(FoundCommand {
            cluster_id: uuid(3),
            region: "eu-1".into(),
            zones: vec!["a".into()],
            catalogue: Vec::new(),
            version: Some(ClusterVersion(7)),
        })])
        .chain([crate::audit::bucket(None)])
        .chain(crate::object_storage::limited_keys())
        .chain([crate::images::encrypted_capture()])
        .chain(crate::workspace_keys::commands())
        .chain(crate::grants::access_commands())
        .map(envelope)
        .chain(
            crate::audit::commands_with_address()
                .map(|command| Envelope { address: crate::audit::ADDRESS, ..envelope(command) }),
        )
        .collect()
}

fn events_of_format_2() -> [BackupEvent; 4] {
    use rempart_model::{BackupRecord, FoundBackup, ProbedTarget, StoredGeneration};
    let detail = crate::rows::backup_with_generation();
    let generation = detail.generation.unwrap();
    let spec = serde_json::from_str(r#"{"blockStorageRef":"block-storages/data"}"#).unwrap();
    let found = FoundBackup {
        uid: uuid(7),
        workspace: uuid(6),
        taken_at: time(1),
        sizes_gb: [(uuid(5), 10)].into(),
        generation: Some(generation),
        record: Some(BackupRecord { urn: detail.first.volume.sibling(Kind::Backup, "b"), spec, detail }),
    };
    [
        BackupEvent::StoredGeneration(StoredGeneration {
            generation,
            bytes: 7,
            sizes_gb: vec![10],
            found_damage: true,
            reads: Vec::new(),
        }),
        BackupEvent::CheckedIncrement,
        BackupEvent::Probed(ProbedTarget { version: 2, failure: Some(failure()), unlisted: Some(1) }),
        BackupEvent::Found(Box::new(found)),
    ]
}

/// Returns the reports of a host that supports disk hot-plug and snapshots.
fn reports_of_disks() -> Vec<ObjectReport> {
    let snapshots = SnapshotsReport {
        taken: vec![TakenSnapshot { uid: uuid(7), at: time(1) }],
        restored: Some(uuid(9)),
        failure: Some(failure()),
    };
    let mut objects = vec![failed_capture(), reports().pop().unwrap()];
    for object in &mut objects {
        match object {
            ObjectReport::Volume(volume) => volume.snapshots = Some(snapshots.clone()),
            ObjectReport::Instance(instance) => instance.awaits_restart = Some(true),
        }
    }
    objects
}

fn report_of_silence() -> Vec<ObjectReport> {
    let mut objects = vec![reports().pop().unwrap()];
    if let ObjectReport::Instance(instance) = &mut objects[0] {
        instance.silent = Some(true);
    }
    objects
}

fn token() -> TokenUse {
    TokenUse { id: uuid(6), expires_at: time(600) }
}

pub(crate) fn encrypted_upload() -> Box<rempart_model::EncryptedUpload> {
    Box::new(rempart_model::EncryptedUpload {
        key_id: uuid(5),
        workspace_key: None,
        plaintext: blob(BlobFormat::Qcow2),
    })
}

pub(crate) fn blob(format: BlobFormat) -> BlobSpec {
    BlobSpec { sha256: "ab".repeat(32), format, size_bytes: 5_242_880, virtual_size_bytes: 2_147_483_648 }
}

pub(crate) fn failure() -> Failure {
    Failure {
        reason: "ImageMissing".into(),
        message: "Its image is not there yet.".into(),
        detail: "h1: /var/x".into(),
    }
}

fn reports() -> Vec<ObjectReport> {
    let instance = |off_cause| {
        ObjectReport::Instance(InstanceReport {
            uid: uuid(2),
            generation: 3,
            epoch: 1,
            present: true,
            failure: Some(failure()),
            running: false,
            power_generation: 2,
            off_cause,
            awaits_restart: None,
            silent: None,
            service: None,
        })
    };
    let mut reports = vec![ObjectReport::Volume(VolumeReport {
        has_tpm: false,
        uid: uuid(5),
        generation: 2,
        epoch: 1,
        present: false,
        failure: Some(failure()),
        capture_failure: None,
        snapshots: None,
        locked: false,
    })];
    reports
        .extend([OffCause::Guest, OffCause::Requested, OffCause::Crashed].map(|cause| instance(Some(cause))));
    reports.push(instance(None));
    reports
}

fn inventory() -> Vec<InventoryItem> {
    let item = |kind| InventoryItem {
        uploaded: None,
        moved: None,
        uid: uuid(2),
        sort: kind,
        here: true,
        going: true,
        running: true,
        off_cause: Some(OffCause::Guest),
    };
    let absent =
        |kind| InventoryItem { here: false, going: false, running: false, off_cause: None, ..item(kind) };
    vec![item(InventoryKind::Volume), item(InventoryKind::Instance), absent(InventoryKind::Volume)]
}

fn failed_capture() -> ObjectReport {
    ObjectReport::Volume(VolumeReport {
        has_tpm: false,
        uid: uuid(5),
        generation: 3,
        epoch: 1,
        present: true,
        failure: None,
        capture_failure: Some(failure()),
        snapshots: None,
        locked: false,
    })
}

pub(crate) fn host_report() -> HostReport {
    HostReport {
        supports_grpc: false,
        system_uuid: None,
        gpus: Vec::new(),
        migration: None,
        vcpus: 16,
        memory_mib: 65_536,
        disk_mib: 1_048_576,
        virtualization: Virtualization {
            acceleration: Acceleration::Kvm,
            reason: "/dev/kvm opens".into(),
            hypervisor_version: "QEMU 7.2.22".into(),
            libvirt_version: "9.0.0".into(),
            uefi: true,
            guest_hardware: None,
        },
        boot_id: "11111111-2222-3333-4444-555555555555".into(),
        agent_version: "0.1.0".into(),
        hypervisor: HypervisorHealth {
            available: false,
            reason: "Connection refused".into(),
            since: Some(time(-60)),
        },
        unexpected_domains: vec![UnexpectedDomain {
            uuid: "u".into(),
            name: "by-hand".into(),
            running: true,
        }],
        leftovers: Vec::new(),
        leftover_hardware: Default::default(),
        disk: None,
        network: None,
        pools: Vec::new(),
    }
}

/// Returns a host report with disk usage.
pub(crate) fn measured_report() -> HostReport {
    let disk = DiskUsage {
        size_mib: 1_000_000,
        free_mib: 150_000,
        reserve_mib: 50_000,
        warning_mib: 150_000,
        volumes_mib: 700_000,
        growth_mib: 200_000,
        images_mib: 50_000,
        copies_mib: 1_000,
    };
    HostReport { disk: Some(disk), ..host_report() }
}

/// Returns a host report with a network data plane.
pub(crate) fn connected_report() -> HostReport {
    let network = HostNetwork { tunnel_address: [192, 168, 70, 1].into(), outside: true };
    HostReport { network: Some(network), ..measured_report() }
}

/// Returns a host report with the supported guest hardware.
pub(crate) fn equipped_report() -> HostReport {
    let mut report = connected_report();
    report.virtualization.guest_hardware = Some(Box::new(GuestHardware {
        machines: vec!["pc-q35-10.0".into(), "pc-q35-7.2".into()],
        cpu_models: vec!["EPYC-Rome".into(), "Westmere".into()],
        cpu_features: vec!["stibp".into(), "virt-ssbd".into()],
    }));
    report
}

/// Returns the spec of a host whose CPU model is capped.
pub(crate) fn held_back() -> HostSpec {
    HostSpec { zone: "a".into(), cpu_model: Some("EPYC-Rome".into()), ..HostSpec::default() }
}

/// Returns a host report with every kind of leftover.
pub(crate) fn untidy_report() -> HostReport {
    use LeftoverPart::{Capture, Domain, GuestDirectory, Quarantined, Seed, Volume};
    let leftover = Leftover {
        uid: uuid(77),
        parts: vec![Domain, Volume, Seed, GuestDirectory, Capture, Quarantined],
        bytes: 4096,
        running: true,
        trouble: "Read-only file system".into(),
        last_desired: None,
    };
    HostReport { leftovers: vec![leftover], ..host_report() }
}

/// Returns a host report whose leftovers include their last desired state.
pub(crate) fn report_with_last_desired() -> HostReport {
    let last = |name: &str, object| LastDesired {
        reference: Some(name.into()),
        sku_ref: Some(reference("skus/x")),
        epoch: 3,
        object,
    };
    let volume = LastVolume {
        size_gb: 10,
        source_image_ref: Some(reference("images/debian")),
        boot: Some(BootMode::Bios),
        encrypted: false,
        content: Some(blob(BlobFormat::Qcow2)),
        customer_key: None,
        workspace_key: None,
        pool: None,
    };
    let instance = LastInstance {
        gpus: None,
        machine: "pc-q35-7.2".into(),
        cpu_model: "Westmere".into(),
        cpu_features: Vec::new(),
        boot: BootMode::Bios,
        vcpus: 2,
        memory_mib: 2048,
        disks: vec![LastDisk { volume: uuid(5), slot: 0 }],
        power_generation: 4,
    };
    let unnamed = LastDesired {
        reference: None,
        sku_ref: None,
        ..last(
            "",
            LastObject::Volume(LastVolume {
                source_image_ref: None,
                boot: None,
                content: None,
                ..volume.clone()
            }),
        )
    };
    let known = [
        last("seca.storage/v1/tenants/t1/workspaces/w1/block-storages/v", LastObject::Volume(volume)),
        last("seca.compute/v1/tenants/t1/workspaces/w1/instances/vm", LastObject::Instance(instance)),
        unnamed,
    ];
    let leftovers = known.into_iter().map(|last| Leftover {
        uid: uuid(77),
        parts: vec![LeftoverPart::Domain],
        bytes: 4096,
        running: true,
        trouble: String::new(),
        last_desired: Some(Box::new(last)),
    });
    HostReport { leftovers: leftovers.collect(), ..host_report() }
}

fn tenant() -> Spec {
    Spec::from(TenantSpec {
        owners: vec!["alice@example.eu".into()],
        subjects: None,
        suspended: false,
        quota: Quota::new(),
    })
}

/// Returns a spec of every kind, with every field.
pub(crate) fn specs() -> Vec<Spec> {
    let full = Reference {
        resource: "skus/x".into(),
        beside: Some(Box::new(Beside {
            provider: Some("seca.compute/v1".into()),
            region: Some("eu-1".into()),
            tenant: Some("t1".into()),
            workspace: Some("w1".into()),
        })),
    };
    let disk = |name: &str| VolumeReference { device_ref: reference(name), bus: Some(VolumeBus::Virtio) };
    let cidr = || Cidr { ipv4: Some("10.0.0.0/16".into()), ipv6: Some("fd00:1::/56".into()) };
    let storage_sku = |class| Spec::from(StorageSkuSpec { iops: 500, min_volume_size: 50, class });
    let image = |cpu_architecture, boot, initializer| {
        Spec::from(ImageSpec {
            block_storage_ref: reference("workspaces/w1/block-storages/v"),
            cpu_architecture,
            source: None,
            boot: Some(boot),
            initializer: Some(initializer),
        })
    };
    vec![
        Spec::from(RegionSpec {
            available_zones: vec!["a".into()],
            providers: vec![RegionProvider {
                name: "seca.compute".into(),
                version: "v1".into(),
                url: "https://x".into(),
            }],
        }),
        Spec::from(WorkspaceSpec(
            json!({"a": [1, -1, 0.5, null, true, {"b": "c"}]}).as_object().unwrap().clone(),
        )),
        Spec::from(InstanceSkuSpec { vcpu: 4, ram: 16, gpu: None }),
        Spec::from(InstanceSpec {
            sku_ref: full,
            zone: "a".into(),
            boot_volume: disk("boot"),
            data_volumes: Some([disk("data")].into()),
            primary_nic_ref: Some(Box::new(reference("nics/n0"))),
            additional_nic_refs: Some([reference("nics/n1")].into()),
            security_group_ref: Some(Box::new(reference("security-groups/g"))),
            ssh_keys: Some(["ssh-ed25519 AAAA alice".into()].into()),
            user_data: Some("#cloud-config\n".into()),
            anti_affinity_group: Some("apart".into()),
        }),
        storage_sku(StorageClass::LocalEphemeral),
        storage_sku(StorageClass::LocalDurable),
        storage_sku(StorageClass::RemoteDurable),
        Spec::from(BlockStorageSpec {
            size_gb: 10,
            sku_ref: reference("rd500"),
            source_image_ref: Some(Box::new(reference("tenants/public/images/debian"))),
        }),
        image(CpuArchitecture::Amd64, BootMode::Uefi, Initializer::CloudInit22),
        image(CpuArchitecture::Arm64, BootMode::Bios, Initializer::None),
        Spec::from(NetworkSkuSpec { bandwidth: 1000, packets: 10_000 }),
        Spec::from(NetworkSpec {
            cidr: cidr(),
            additional_cidrs: Some(vec![cidr()]),
            sku_ref: reference("n1k"),
        }),
        Spec::from(SubnetSpec {
            cidr: cidr(),
            route_table_ref: reference("route-tables/rt"),
            zone: "a".into(),
            sku_ref: Some(reference("n5k")),
        }),
        Spec::from(RouteTableSpec {
            routes: vec![Route {
                destination_cidr_block: "0.0.0.0/0".into(),
                target_ref: reference("internet-gateways/g"),
            }],
        }),
        Spec::from(InternetGatewaySpec { egress_only: Some(true) }),
        tenant(),
        Spec::from(HostSpec {
            zone: "a".into(),
            cordoned: true,
            overcommit: Some(Overcommit { vcpu_percent: 800, memory_percent: 90, disk_percent: 150 }),
            ..HostSpec::default()
        }),
        Spec::from(ServiceAccountSpec {
            keys: vec![AccountKey {
                kid: "2026-11".into(),
                kty: "OKP".into(),
                crv: "Ed25519".into(),
                x: "11qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURo".into(),
            }],
        }),
        Spec::from(TokenRevocationSpec { subject: "alice@example.eu".into() }),
        Spec::from(NicSpec {
            addresses: Some(vec!["0.0.0.0".into(), "fd00:1::5".into()]),
            subnet_ref: reference("networks/n1/subnets/s"),
            public_ip_refs: Some(vec![reference("public-ips/p")]),
            security_group_refs: Some(vec![reference("security-groups/g")]),
            sku_ref: Some(reference("n5k")),
        }),
        Spec::from(PublicIpSpec { version: IpVersion::V4, address: Some("203.0.113.7".into()) }),
        Spec::from(PublicIpSpec { version: IpVersion::V6, address: None }),
        Spec::from(SecurityGroupSpec {
            rules: Some(vec![rule(Protocol::TcpAndUdp), rule(Protocol::Udp)]),
            rule_refs: Some(vec![reference("security-group-rules/r")]),
        }),
        Spec::from(rule(Protocol::Tcp)),
        Spec::from(SecurityGroupRuleSpec {
            direction: Direction::Egress,
            version: Some(IpVersion::V6),
            ports: None,
            icmp: Some(Icmp { kind: 8, code: 0 }),
            ..rule(Protocol::Icmp)
        }),
        Spec::from(AddressPoolSpec { blocks: vec!["203.0.113.0/24".into(), "2001:db8::/64".into()] }),
        Spec::from(TenantSpec {
            owners: vec!["alice@example.eu".into()],
            subjects: None,
            suspended: true,
            quota: Countable::all().filter(|item| item.since() == 1).zip(1..).collect(),
        }),
        Spec::from(TenantSpec {
            owners: vec!["alice@example.eu".into()],
            subjects: Some(vec!["bob@example.eu".into()]),
            suspended: false,
            quota: Quota::new(),
        }),
        Spec::from(WorkspaceQuotaSpec { quota: [(Countable::Vcpu, 8)].into() }),
        Spec::from(RoleSpec {
            permissions: vec![Permission {
                provider: "seca.compute/v1".into(),
                resources: vec!["instances/*".into()],
                verb: vec!["get".into(), "post.start".into()],
            }],
        }),
        Spec::from(RoleAssignmentSpec {
            roles: vec!["seca.workspace-viewer".into()],
            subs: vec!["*".into()],
            scopes: vec![
                RoleScope::default(),
                RoleScope {
                    tenants: Some(vec!["t1".into()]),
                    regions: Some(vec!["eu-1".into()]),
                    workspaces: Some(vec!["w1".into()]),
                },
            ],
        }),
        Spec::from(SnapshotSpec {
            block_storage_ref: Some(reference("block-storages/v")),
            instance_ref: Some(reference("instances/vm")),
            quiesce: false,
        }),
        Spec::from(BackupTargetSpec {
            place: "s3://backups/site-1".into(),
            endpoint: Some("https://s3.example".into()),
            region: Some("eu-1".into()),
            access_key_id: Some("AKIA1".into()),
            secret_access_key: Some("sealed:v1:AAAA".into()),
            same_disk: true,
        }),
        Spec::from(BackupSpec {
            block_storage_ref: Some(reference("block-storages/v")),
            target: Some("main".into()),
            schedule: None,
            instance_ref: None,
            quiesce: false,
            bucket_ref: None,
        }),
        Spec::from(BackupSpec {
            block_storage_ref: Some(reference("block-storages/v")),
            target: None,
            schedule: Some("nightly".into()),
            instance_ref: None,
            quiesce: false,
            bucket_ref: None,
        }),
        Spec::parse(Kind::SshKey, &json!({"publicKey": "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIAABAgMEBQYHCAkKCwwNDg8QERITFBUWFxgZGhscHR4f"})).unwrap(),
        Spec::parse(Kind::BackupSchedule, &json!({
            "keep": 1, "at": "02:30", "timeZone": "Europe/Paris", "keepDaily": 7, "keepWeekly": 4, "keepMonthly": 6, "allInstances": true,
        })).unwrap(),
        Spec::from(BackupBucketSpec {
            place: "s3://mine/a".into(),
            endpoint: "https://s3.example.eu".into(),
            region: Some("fr".into()),
            access_key_id: "id".into(),
            secret_access_key: Some("sealed:v1:AAAA".into()),
            same_disk: false,
        }),
        Spec::from(BackupSpec {
            block_storage_ref: None,
            instance_ref: Some(reference("instances/vm")),
            quiesce: true,
            target: None,
            bucket_ref: Some(reference("backup-buckets/b")),
            schedule: None,
        }),
        Spec::from(SnapshotSpec {
            block_storage_ref: None,
            instance_ref: Some(reference("instances/vm")),
            quiesce: true,
        }),
        Spec::from(ScheduleSpec {
            every_hours: 1,
            keep: 1,
            block_storage_refs: vec![],
            instance_refs: vec![reference("instances/vm")],
            quiesce: true,
            target: None,
            bucket_ref: Some(reference("backup-buckets/b")),
         ..ScheduleSpec::default() }),
        Spec::from(ScheduleSpec {
            every_hours: 24,
            keep: 14,
            block_storage_refs: vec![reference("block-storages/v")],
            target: Some("main".into()),
            instance_refs: Vec::new(),
            quiesce: false,
            bucket_ref: None,
         ..ScheduleSpec::default() }),
        crate::migrations::spec(),
        crate::inference::spec(),
        crate::inference::endpoint_spec(),
        Spec::parse(Kind::User, &json!({"displayName": "Alice"})).unwrap(),
    ]
}

fn rule(protocol: Protocol) -> SecurityGroupRuleSpec {
    SecurityGroupRuleSpec {
        direction: Direction::Ingress,
        version: Some(IpVersion::V4),
        protocol: Some(protocol),
        ports: Some(Ports { from: Some(80), to: Some(90), list: Some(vec![443]) }),
        icmp: None,
        source_ref: Some(vec![reference("10.0.0.0/8"), reference("security-groups/g")]),
        annotations: Some(map(&[("note", "why")])),
    }
}

pub(crate) fn customer_key() -> CustomerKey {
    CustomerKey { recipient: "age1x".into(), secret: "sealed:v1:AAAA".into() }
}
