//! A small simulated cloud that turns operations into commands and simulates the hosts.

use std::collections::BTreeMap;

use rempart_api::action::{InstanceAction, Resize};
use rempart_api::fleet::{HostPool, HostReport, HypervisorHealth, Leftover, LeftoverPart, Virtualization};
use rempart_api::migration::MigrationSupport;
use rempart_api::{Kind, Reference, StringMap, Timestamp, Urn};
use rempart_model::{
    BackupCommand, BackupEvent, BackupTask, CaptureCommand, ClusterVersion, Command, CurrentStep,
    DeleteCommand, DigestCommand, DownloadCommand, DownloadEvent, DownloadProgress, DueMigration,
    EnrolCommand, ExpireCommand, ExpiredObject, Failure, FillCommand, FoundCommand, HostAction, HostCommand,
    HostName, HostSeen, InstanceCommand, InstanceReport, Object, ObjectReport, OffCause, OrphanAction,
    OrphanCommand, Outcome, PlaceCommand, PowerAction, PowerCommand, PutCommand, RedeemCommand,
    ReleaseCommand, ReplicaCommand, ReplicaIntent, ReportCommand, Spec, TimeoutPolicy, TokenUse,
    UpgradeCommand, VolumeReport, WindDownCommand, backup_task, current_step, placement,
};
use serde_json::{Value, json};
use uuid::Uuid;

use crate::failover::{FailoverMessage, ceph_pool};
use crate::host::SimulatedHost;
use crate::log::Log;
use crate::migration::protocol::PeerLink;
use crate::operation::Operation;
use crate::spec::{blob, name_of_host, spec, storage_sku, urn};
use crate::workflow::PlannedWorkflow;

/// The name of a storage pool of files.
pub(crate) const SHARED_DIRECTORY: &str = "nas";

/// The log and the simulated hosts of one scenario.
#[derive(Clone)]
pub(crate) struct World {
    pub(crate) log: Log,
    pub(crate) hosts: BTreeMap<String, SimulatedHost>,
    pub(crate) id_counter: u128,
    /// Workflows that were planned, but not proposed yet.
    pub(crate) deferred: Vec<PlannedWorkflow>,
    /// Whether the hosts support migrations.
    pub(crate) has_migrations: bool,
    /// The leader's entries for migrations that were due, but not proposed yet.
    pub(crate) due: Vec<DueMigration>,
    /// Whether the hosts have a Ceph pool, and can lose their sessions.
    pub(crate) has_failovers: bool,
    /// Whether the hosts also have the storage pool [`SHARED_DIRECTORY`].
    pub(crate) has_shared_directory: bool,
    /// Whether the agent of host `h1` is of release 0.3.0.
    pub(crate) has_outdated_agent: bool,
    /// Whether the hosts have GPUs.
    pub(crate) has_gpus: bool,
    /// The messages of failovers that are under way, each with the host that it concerns.
    pub(crate) delayed: Vec<(u8, FailoverMessage)>,
    /// Expiry time of each token.
    tokens: BTreeMap<u8, Timestamp>,
    /// Overdue objects, as they were when the leader noticed them.
    overdue: Vec<ExpiredObject>,
}

/// Reports that `object` has missed the deadline of its current step.
pub(crate) fn expired(object: &Object, current: &CurrentStep) -> ExpiredObject {
    ExpiredObject {
        uid: object.uid,
        resource_version: object.resource_version,
        host_generation: object.host_generation(),
        step: current.step,
        since: current.since,
        after_s: 1,
    }
}

impl World {
    /// Creates a founded region with a catalogue, two tenants with two workspaces each, some volumes, and two hosts.
    pub(crate) fn new() -> World {
        let mut world = World {
            log: Log::default(),
            hosts: BTreeMap::new(),
            id_counter: 0,
            deferred: Vec::new(),
            has_migrations: false,
            due: Vec::new(),
            has_failovers: false,
            has_shared_directory: false,
            has_outdated_agent: false,
            has_gpus: false,
            delayed: Vec::new(),
            tokens: BTreeMap::new(),
            overdue: Vec::new(),
        };
        let catalogue = [
            (Urn::global(Kind::Tenant, "public"), json!({"owners": ["operator"]})),
            (Urn::in_tenant(Kind::InstanceSku, "public", "s0"), json!({"vCPU": 1, "ram": 1})),
            (Urn::in_tenant(Kind::InstanceSku, "public", "s1"), json!({"vCPU": 4, "ram": 4})),
            (Urn::in_tenant(Kind::StorageSku, "public", "s0"), storage_sku()),
            (Urn::in_tenant(Kind::NetworkSku, "public", "s0"), json!({"bandwidth": 1, "packets": 1})),
        ];
        let catalogue = catalogue.into_iter().map(|(urn, spec)| world.put_command(urn, spec)).collect();
        let zones = vec!["a".to_owned(), "b".to_owned()];
        let founding =
            FoundCommand { cluster_id: world.mint(), region: "eu-1".into(), zones, catalogue, version: None };
        world.propose(Command::Found(founding)).unwrap();
        for tenant in ["t1", "t2"] {
            world.put(Urn::global(Kind::Tenant, tenant), json!({"owners": ["alice"]}));
            for workspace in ["w1", "w2"] {
                world.put(Urn::in_tenant(Kind::Workspace, tenant, workspace), json!({}));
            }
        }
        for volume in ["v0", "v1", "v2", "v3"] {
            let urn = Urn::in_workspace(Kind::BlockStorage, "t1", "w1", volume);
            world.put(urn, json!({"sizeGB": 1, "skuRef": "s0"}));
        }
        let in_w1 = |kind, name| Urn::in_workspace(kind, "t1", "w1", name);
        let nested = |kind, name| Urn::in_network(kind, "t1", "w1", "n0", name);
        world.put(in_w1(Kind::Network, "n0"), json!({"cidr": {"ipv4": "10.0.0.0/16"}, "skuRef": "s0"}));
        let route = json!({"destinationCidrBlock": "0.0.0.0/0", "targetRef": "instances/i0"});
        world.put(nested(Kind::RouteTable, "r0"), json!({"routes": [route]}));
        let subnet = json!({"cidr": {"ipv4": "10.0.1.0/30"}, "zone": "a", "routeTableRef": "r0"});
        world.put(nested(Kind::Subnet, "s0"), subnet);
        world.put(Urn::global(Kind::AddressPool, "p0"), json!({"blocks": ["203.0.113.0/31"]}));
        for host in ["h0", "h1"] {
            world.announce_host(host, "a", 8, true, None);
        }
        world
    }

    pub(crate) fn mint(&mut self) -> Uuid {
        self.id_counter += 1;
        Uuid::from_u128(self.id_counter)
    }

    pub(crate) fn propose(&mut self, command: Command) -> Outcome {
        let envelope = self.log.envelope(10, command);
        self.log.apply(&envelope)
    }

    pub(crate) fn put_command(&mut self, urn: Urn, spec: Value) -> PutCommand {
        use rempart_api::portability::{INSTANCE_ID, MAC_ADDRESS, SERIAL};
        // Every third new resource is imported, all with one identity.
        let identity = match urn.kind() {
            Kind::BlockStorage => Some((SERIAL, "7abc8def0123456789ab")),
            Kind::Nic => Some((MAC_ADDRESS, "52:54:00:12:34:56")),
            Kind::Instance => Some((INSTANCE_ID, "i-1")),
            _ => None,
        };
        let is_imported = self.id_counter.is_multiple_of(3)
            && self.log.state.core().version >= rempart_model::ClusterVersion::WITH_GUEST_IDENTITY
            && self.log.state.get(&urn).is_none();
        let extensions =
            identity.filter(|_| is_imported).map(|(name, text)| (name.to_owned(), text.to_owned()));
        PutCommand {
            spec: Spec::parse(urn.kind(), &spec).unwrap(),
            urn,
            if_unmodified_since: None,
            labels: StringMap::new(),
            annotations: StringMap::new(),
            extensions: extensions.into_iter().collect(),
            uid: self.mint(),
            host: None,
        }
    }

    pub(crate) fn put(&mut self, urn: Urn, spec: Value) {
        let put = self.put_command(urn, spec);
        self.propose(Command::Put(Box::new(put))).unwrap();
    }

    /// Winds down suspended or deleted tenants, as the leader does. Returns whether any such command was accepted.
    pub(crate) fn wind_down(&mut self) -> bool {
        let tenants: Vec<_> = self.log.state.winding_down().map(str::to_owned).collect();
        let mut done = false;
        for tenant in tenants {
            done |= self.propose(Command::WindDown(WindDownCommand { tenant })).is_ok();
        }
        done
    }

    /// Performs one operation.
    pub(crate) fn perform(&mut self, operation: &Operation) {
        match *operation {
            Operation::Put { resource, choice, version, host } => {
                let mut put = self.put_command(urn(resource), spec(resource, choice));
                put.if_unmodified_since = version.map(u64::from);
                put.host = host.map(name_of_host);
                // Occasionally reuse the uid of an existing resource. Never reuse that of a deleted one, because hosts remember
                // those.
                let used_uid = Uuid::from_u128(u128::from(choice % 40));
                if choice.is_multiple_of(61) && self.log.state.by_uid(used_uid).is_some() {
                    put.uid = used_uid;
                }
                if choice.is_multiple_of(3) {
                    put.labels.insert("choice".into(), choice.to_string());
                }
                let put = Box::new(put);
                let only_creates = choice.is_multiple_of(5);
                let _ = self.propose(if only_creates { Command::Create(put) } else { Command::Put(put) });
            }
            Operation::WindDown => _ = self.wind_down(),
            Operation::Replica { id, leave } => {
                let replica_id = u64::from(id);
                let intent = match leave {
                    true => ReplicaIntent::Leave,
                    false => ReplicaIntent::Join { address: format!("c{id}:7080") },
                };
                let _ = self.propose(Command::Replica(ReplicaCommand { replica_id, intent }));
            }
            Operation::Upgrade { version } => {
                let version = ClusterVersion(version.into());
                let _ = self.propose(Command::Upgrade(UpgradeCommand { version }));
            }
            Operation::Zones { pick, upgraded } => self.zones(pick, upgraded),
            Operation::Digest => _ = self.propose(Command::Digest(DigestCommand { agreed: None })),
            Operation::Delete { resource, version } => {
                let if_unmodified_since = version.map(u64::from);
                let _ =
                    self.propose(Command::Delete(DeleteCommand { urn: urn(resource), if_unmodified_since }));
            }
            Operation::DeleteAny { pick } => {
                let Some(urn) = self.any_object(pick).map(|object| object.urn.clone()) else {
                    return;
                };
                let _ = self.propose(Command::Delete(DeleteCommand { urn, if_unmodified_since: None }));
            }
            Operation::Power { pick, action } => {
                let Some(urn) = self.any_instance(pick) else { return };
                let action =
                    [PowerAction::Start, PowerAction::Stop, PowerAction::Restart][usize::from(action)];
                let _ = self.propose(Command::Power(PowerCommand { urn, if_unmodified_since: None, action }));
            }
            Operation::InstanceAction { pick, action } => {
                let Some(urn) = self.any_instance(pick) else { return };
                let sku = |name: &str| {
                    InstanceAction::Resize(Resize { sku_ref: Reference::new(format!("skus/{name}")) })
                };
                let action = match action {
                    0 => InstanceAction::Start,
                    1 => InstanceAction::Stop,
                    2 => InstanceAction::Restart,
                    3 => InstanceAction::Reinitialize,
                    4 => sku("s0"),
                    _ => sku("s1"),
                };
                let want = InstanceCommand { urn, if_unmodified_since: None, action };
                let _ = self.propose(Command::Instance(Box::new(want)));
            }
            Operation::Fill { resource, content } => {
                let _ = self.propose(Command::Fill(FillCommand {
                    urn: urn(resource),
                    content: blob(content),
                    encrypted: None,
                }));
            }
            Operation::PlaceWaiting => self.place_waiting(),
            Operation::PlaceAnything { pick, host } => {
                let Some(uid) = self.any_object(pick).map(|object| object.uid) else { return };
                let _ = self.propose(Command::Place(PlaceCommand { uid, host: name_of_host(host) }));
            }
            Operation::HostSeen { host, zone, size, healthy, key } => {
                let zone = ["a", "a", "a", "a", "a", "a", "b", "c"][usize::from(zone)];
                let foreign = (key == 0).then(|| "f".repeat(64));
                self.announce_host(
                    &name_of_host(host),
                    zone,
                    [1, 4, 8, 16][usize::from(size)],
                    healthy,
                    foreign,
                );
                // Some of them are in the address pools.
                let address = |last| std::net::IpAddr::from([203, 0, 113, last]);
                let _ = self.propose(Command::HostAddresses(Box::new(rempart_model::HostAddressesCommand {
                    host: name_of_host(host),
                    own: [address(3 + host)].into(),
                    reserved: [address(255)].into(),
                    public: healthy.then(|| [address(key)].into()),
                })));
                let uplink = json!({"addresses": [address(9 + host)], "forwardsIpv4": healthy, "routedBlocks": [format!("{}/32", address(key))]});
                for command in [
                    json!({"change": {"hostUplink": healthy}}),
                    json!({"host": [name_of_host(host), uplink]}),
                    json!("check"),
                ] {
                    let _ = self.propose(Command::Network(serde_json::from_value(command).unwrap()));
                }
            }
            Operation::Enrol { host, key, zone, token, seconds } => {
                let zone = [None, Some("a"), Some("b")].get(usize::from(zone)).copied().flatten();
                let token = self.token(token, seconds);
                self.enrol(&name_of_host(host), key, zone, token);
            }
            Operation::Redeem { token, seconds, pick } => {
                let urn = pick.and_then(|pick| self.any_object(pick)).map(|object| object.urn.clone());
                let token = self.token(token, seconds);
                let _ =
                    self.propose(Command::Redeem(RedeemCommand { token, purpose: "console".into(), urn }));
            }
            Operation::HostAction { host, action } => {
                use HostAction::{Cordon, Revoke, Uncordon};
                let action = [Cordon, Uncordon, Uncordon, Revoke][usize::from(action)];
                self.host_action(&name_of_host(host), action);
            }
            Operation::HostUnreachable { host, lag } => {
                let host = name_of_host(host);
                let known =
                    self.log.state.get(&Urn::global(Kind::Host, &host)).map(|host| host.changed_index);
                let changed_index = lag.and_then(|back| Some(known?.saturating_sub(u64::from(back))));
                let _ = self.propose(Command::HostUnreachable(HostName { host, changed_index }));
            }
            Operation::Receive { host, mask } => {
                self.receive(host, |position| mask >> (position % 32) & 1 == 1)
            }
            Operation::Reconcile { host } => self.host(host).work(),
            Operation::Report { host, mask } => {
                self.report(host, |position| mask >> (position % 32) & 1 == 1)
            }
            Operation::UploadCaptures { host } => self.deposit(host),
            Operation::Image { pick } => self.image(pick),
            Operation::Sync { host } => self.drive(host, |_| true),
            Operation::PartialSync { host, mask } => {
                self.drive(host, |position| mask >> (position % 32) & 1 == 1)
            }
            Operation::Break { host, pick } => {
                let Some(uid) = self.any_object(pick).map(|object| object.uid) else { return };
                self.host(host).broken.insert(uid);
            }
            Operation::Recover { host } => self.host(host).broken.clear(),
            Operation::EndGuest { host, pick, crashed } => {
                let cause = if crashed { OffCause::Crashed } else { OffCause::Guest };
                if self.host(host).end_guest(usize::from(pick), cause) {
                    self.log.note("guest shut down");
                }
            }
            Operation::Reboot { host } => {
                if self.host(host).reboot() {
                    self.log.note("host rebooted");
                }
            }
            Operation::Forge { host, pick, bits, offset } => self.forge(host, pick, bits, offset),
            Operation::Repeat { distance } => {
                if let Some(envelope) = self.log.earlier(usize::from(distance)) {
                    let _ = self.log.apply(&envelope);
                }
            }
            Operation::NoticeOverdue { pick } => self.expire_step(pick),
            Operation::Expire => {
                let objects = std::mem::take(&mut self.overdue);
                self.propose(Command::Expire(ExpireCommand { objects })).unwrap();
            }
            Operation::Release { pick } => self.release(pick),
            Operation::OrderLeftover { host, pick, remove } => {
                let object = self.any_object(pick).map(|object| object.uid).filter(|_| pick % 4 == 0);
                let uid = object.unwrap_or_else(|| stray(pick));
                let action = if remove { OrphanAction::Remove } else { OrphanAction::Quarantine };
                let host = name_of_host(host);
                let outcome = self.propose(Command::Orphan(OrphanCommand { host, uid, action }));
                assert!(object.is_none() || outcome.is_err(), "something with a row is touched");
            }
            Operation::Workflow(ref operation) => self.perform_workflow(operation),
            Operation::Migration(ref operation) => self.perform_migration(operation),
            Operation::Failover(ref operation) => self.perform_failover(operation),
            Operation::Blank => self.log.skip(),
            Operation::Clock { milliseconds } => self.log.pass(i64::from(milliseconds)),
        }
    }

    pub(crate) fn host(&mut self, host: u8) -> &mut SimulatedHost {
        self.hosts.entry(name_of_host(host)).or_default()
    }

    fn receive(&mut self, host: u8, selected: impl Fn(usize) -> bool) {
        let (state, name) = (self.log.state.clone(), name_of_host(host));
        if !self.has_session(&name) {
            return;
        }
        self.host(host).receive(&state, &name, selected);
        if self.has_failovers {
            self.host(host).drop_moved_objects(&state, &name);
        }
    }

    fn report(&mut self, host: u8, selected: impl Fn(usize) -> bool) {
        if !self.has_session(&name_of_host(host)) {
            return;
        }
        self.report_migrations(&name_of_host(host));
        let objects = self.host(host).report(selected);
        if objects.is_empty() {
            return;
        }
        self.send_report(ReportCommand { host: name_of_host(host), objects });
    }

    /// Proposes a report, and asserts that it is refused exactly if the host's identity is revoked.
    fn send_report(&mut self, mut report: ReportCommand) {
        // Half of the hosts change the disks of running guests.
        let changes_disks = report.host.ends_with(['0', '2', '4'])
            && self.log.state.core().version >= ClusterVersion::WITH_HOT_UNPLUG;
        for object in &mut report.objects {
            if let ObjectReport::Instance(instance) = object {
                instance.awaits_restart = changes_disks.then_some(false);
            }
        }
        let identity = self.log.state.host_identity(&report.host);
        let revoked = identity.is_some_and(|identity| identity.revoked_at.is_some());
        assert_eq!(self.propose(Command::Report(report)).is_err(), revoked);
    }

    /// Returns token number `token`. It expires `seconds` after its first use here.
    fn token(&mut self, token: u8, seconds: i8) -> TokenUse {
        let expires_at = Timestamp::from_unix_ms(self.log.now().unix_ms() + i64::from(seconds) * 1000);
        let expires_at = *self.tokens.entry(token).or_insert(expires_at);
        TokenUse { id: Uuid::from_u128(u128::from(token) + (7 << 100)), expires_at }
    }

    pub(crate) fn enrol(&mut self, host: &str, key: u8, zone: Option<&str>, token: TokenUse) {
        let uid = self.mint();
        let _ = self.propose(Command::Enrol(EnrolCommand {
            host: host.to_owned(),
            uid,
            zone: zone.map(str::to_owned),
            key_sha256: key.to_string().repeat(64),
            token,
        }));
    }

    pub(crate) fn host_action(&mut self, host: &str, action: HostAction) {
        let urn = Urn::global(Kind::Host, host);
        let _ = self.propose(Command::Host(HostCommand { urn, if_unmodified_since: None, action }));
    }

    /// Returns an unused token.
    pub(crate) fn fresh_token(&mut self) -> TokenUse {
        TokenUse { id: self.mint(), expires_at: Timestamp::MAX }
    }

    /// Brings a host fully up to date, and reports the objects that `said` selects.
    pub(crate) fn drive(&mut self, host: u8, selected: impl Fn(usize) -> bool) {
        self.receive(host, |_| true);
        self.step_migrations(&name_of_host(host), PeerLink::Working);
        self.host(host).work();
        self.report(host, selected);
        if self.has_session(&name_of_host(host)) {
            self.deposit(host);
            self.run_backup_tasks(&name_of_host(host));
        }
    }

    /// Reports that a host has stored or removed the backups that wait for it.
    fn run_backup_tasks(&mut self, host: &str) {
        let state = self.log.state.clone();
        for backup in state.of_kind(Kind::Backup) {
            let event = match backup_task(&state, backup).filter(|(_, on)| on.is_none_or(|on| on == host)) {
                Some((BackupTask::Store, _)) => BackupEvent::Stored(1),
                Some((BackupTask::Remove, _)) => BackupEvent::Removed,
                // A recovery restores only verified backups.
                Some((BackupTask::Check, _)) if self.has_failovers => BackupEvent::Checked(true),
                Some((BackupTask::Check, _)) | None => continue,
            };
            let _ = self.propose(Command::Backup(BackupCommand {
                host: host.to_owned(),
                backup: backup.uid,
                event,
            }));
        }
    }

    fn image(&mut self, pick: u8) {
        if pick >= 192 && self.log.state.core().version >= rempart_model::ClusterVersion::WITH_IMAGE_DOWNLOADS
        {
            let source = json!({"url": "https://example.org/a", "checksum": "a".repeat(64), "trigger": pick.to_string()});
            let spec = json!({"cpuArchitecture": "amd64", "boot": "BIOS", "source": source});
            let put = self.put_command(Urn::in_tenant(Kind::Image, "t1", &format!("m{}", pick % 2)), spec);
            let _ = self.propose(Command::Put(Box::new(put)));
            return;
        }
        let volumes =
            self.log.state.of_kind(Kind::BlockStorage).filter(|volume| volume.placement().is_some());
        let volumes: Vec<Urn> = volumes.map(|volume| volume.urn.clone()).collect();
        if volumes.is_empty() {
            return;
        }
        let volume = &volumes[usize::from(pick) % volumes.len()];
        let source = format!("workspaces/{}/block-storages/{}", volume.workspace(), volume.name());
        let spec = json!({"blockStorageRef": source, "cpuArchitecture": "amd64", "boot": "BIOS"});
        let put =
            self.put_command(Urn::in_tenant(Kind::Image, volume.tenant(), &format!("m{}", pick % 2)), spec);
        let _ = self.propose(Command::Put(Box::new(put)));
    }

    /// Uploads a host's requested captures to a controller, and ends all downloads. The requests may be outdated.
    fn deposit(&mut self, host: u8) {
        let downloads: Vec<_> = self.log.state.of_kind(Kind::Image).cloned().collect();
        for image in downloads {
            let Some((_, download)) = image.image_download() else { continue };
            let event = match download.progress {
                DownloadProgress::Running(_) if download.stored.is_some() && download.attempt % 3 == 0 => {
                    DownloadEvent::Failed("f".into())
                }
                DownloadProgress::Running(_) => DownloadEvent::Stored {
                    content: blob(u8::from(download.attempt % 2 == 0)),
                    checksum: "a".repeat(64),
                },
                _ => continue,
            };
            let command =
                DownloadCommand { urn: image.urn.clone(), uid: image.uid, attempt: download.attempt, event };
            let _ = self.propose(Command::Download(Box::new(command)));
        }
        for (volume, epoch, image) in self.host(host).copies() {
            let content = blob(0);
            let host = name_of_host(host);
            let is_encrypted = self.log.state.by_uid(volume).is_some_and(
                |own| matches!(&own.detail, rempart_model::Detail::Volume(own) if own.encrypted),
            );
            let encrypted = is_encrypted.then(|| {
                Box::new(rempart_model::EncryptedUpload {
                    key_id: image,
                    workspace_key: None,
                    plaintext: content.clone(),
                })
            });
            let _ = self.propose(Command::Capture(CaptureCommand {
                host,
                volume,
                epoch,
                image,
                content,
                encrypted,
            }));
        }
    }

    /// Runs the placement loop once: places the first waiting instance that fits on a host.
    pub(crate) fn place_waiting(&mut self) {
        // The leader's reconciler does not start until a restored cluster accepts changes.
        if self.log.state.read_only().is_some() {
            return;
        }
        let state = self.log.state.clone();
        let found =
            state.waiting().find_map(|waiting| Some((waiting.uid, placement::choose(&state, waiting)?)));
        if let Some((uid, host)) = found {
            self.propose(Command::Place(PlaceCommand { uid, host })).unwrap();
        }
    }

    /// Reports a host with `size` CPUs, `size` GiB of memory and half as much disk. Uses the `foreign` key if given, otherwise the
    /// host's own.
    pub(crate) fn announce_host(
        &mut self,
        host: &str,
        zone: &str,
        size: u32,
        healthy: bool,
        foreign: Option<String>,
    ) {
        let own = self.log.state.host_identity(host).map(|identity| identity.key_sha256.clone());
        let ceph = self.has_failovers.then(|| ceph_pool(host));
        let directory = self.has_shared_directory.then(|| HostPool {
            name: SHARED_DIRECTORY.into(),
            id: Some(Uuid::from_u128(12 << 100)),
            ceph: None,
            client_addresses: Vec::new(),
            ..ceph_pool(host)
        });
        let report = HostReport {
            vcpus: size,
            memory_mib: u64::from(size) << 10,
            disk_mib: u64::from(size) << 9,
            virtualization: Virtualization { uefi: true, ..Virtualization::default() },
            hypervisor: HypervisorHealth { available: healthy, ..HypervisorHealth::default() },
            leftovers: leftovers(size),
            leftover_hardware: Default::default(),
            migration: self.has_migrations.then_some(MigrationSupport { max_parallel: 1, receives: true }),
            pools: ceph.into_iter().chain(directory).collect(),
            agent_version: if self.has_outdated_agent && host == "h1" { "0.3.0" } else { "0.5.0" }.to_owned(),
            gpus: if self.has_gpus { crate::gpus::of_host(size) } else { Vec::new() },
            ..HostReport::default()
        };
        let uid = self.mint();
        let seen = HostSeen {
            host: host.to_owned(),
            uid,
            zone: zone.to_owned(),
            report,
            at: Some(self.log.now()),
            key_sha256: foreign.or(own),
            // One host has an agent of 0.3.0.
            traits: rempart_model::MigrationTraits {
                preflight: self.has_migrations && host != "h2",
                cpu_vendor: None,
            },
        };
        if self.propose(Command::HostSeen(Box::new(seen))).is_ok() && self.has_failovers {
            self.connect(host);
        }
    }

    fn release(&mut self, pick: u8) {
        let state = &self.log.state;
        let bound = state.objects().filter_map(|object| Some((object, object.placement()?)));
        let revoked =
            |host: &str| state.host_identity(host).is_some_and(|identity| identity.revoked_at.is_some());
        let mut bound: Vec<_> = bound.collect();
        // Prefer objects whose release may be allowed.
        bound.sort_by_key(|(object, placement)| !(object.is_deleting() && revoked(&placement.host)));
        let Some((object, placement)) = bound.get(usize::from(pick % 3) % bound.len().max(1)) else {
            return;
        };
        let (deleting, host, uid) = (object.is_deleting(), placement.host.clone(), object.uid);
        let allowed = deleting && revoked(&host);
        let outcome = self.propose(Command::Release(ReleaseCommand { host: host.to_string(), uid }));
        assert!(allowed || outcome.is_err(), "released against the rules");
    }

    fn expire_step(&mut self, pick: u8) {
        let state = &self.log.state;
        let stood = state.in_flight().filter_map(|object| Some((object, current_step(state, object)?)));
        let mut stood: Vec<_> = stood.collect();
        if pick.is_multiple_of(2) {
            // Prefer steps whose expiry causes a failure rather than only a message.
            stood.sort_by_key(|(_, current)| current.step.info().on_timeout != TimeoutPolicy::Fail);
        }
        let Some((object, current)) = stood.get(usize::from(pick / 2) % stood.len().max(1)) else { return };
        self.overdue.push(expired(object, current));
    }

    fn zones(&mut self, pick: u8, upgraded: bool) {
        if upgraded {
            let _ = self.propose(Command::Upgrade(UpgradeCommand { version: ClusterVersion(2) }));
        }
        // Some lists are invalid, and some contain the zones that hosts report.
        let zones: [&[&str]; 10] = [
            &["a", "b"],
            &["a", "b", "c"],
            &["c", "b", "a"],
            &["a"],
            &["a", "c"],
            &["b"],
            &["d"],
            &["a", "b", "d"],
            &["a", "a"],
            &[],
        ];
        let spec = json!({"availableZones": zones[usize::from(pick)], "providers": []});
        let put = self.put_command(Urn::global(Kind::Region, "eu-1"), spec);
        let before = self.log.state.zones().to_vec();
        if self.propose(Command::Put(Box::new(put))).is_ok() {
            let after = self.log.state.zones().to_vec();
            let has_new = |new: &[String], old: &[String]| new.iter().any(|zone| !old.contains(zone));
            if has_new(&after, &before) {
                self.log.note("zone added");
            }
            if has_new(&before, &after) {
                self.log.note("zone removed");
            }
        }
    }

    fn any_instance(&self, pick: u8) -> Option<Urn> {
        let count = self.log.state.of_kind(Kind::Instance).count();
        let chosen = self.log.state.of_kind(Kind::Instance).nth(usize::from(pick) % count.max(1));
        chosen.map(|instance| instance.urn.clone())
    }

    fn any_object(&self, pick: u8) -> Option<&Object> {
        let mut objects: Vec<_> = self.log.state.of_kind(Kind::Instance).collect();
        objects.extend(self.log.state.of_kind(Kind::BlockStorage));
        (!objects.is_empty()).then(|| &**objects[usize::from(pick) % objects.len()])
    }

    fn forge(&mut self, host: u8, pick: u8, bits: u16, offset: i8) {
        // A host that lies about its copies defeats any migration.
        let Some(object) = self.any_object(pick).filter(|_| !self.has_migrations) else { return };
        let bit = |position: u16| bits >> position & 1 == 1;
        let failure = (bits & 0x0f == 1).then(|| Failure {
            reason: "Forged".into(),
            message: "Forged".into(),
            detail: String::new(),
        });
        let uid = object.uid;
        let generation = object.resource_version.saturating_add_signed(i64::from(offset));
        let epoch = u64::from(bits >> 14 & 3);
        let report = if bit(4) {
            ObjectReport::Volume(VolumeReport {
                has_tpm: false,
                uid,
                generation,
                epoch,
                present: bit(5),
                failure,
                capture_failure: None,
                snapshots: None,
                locked: false,
            })
        } else {
            let off_cause = [None, Some(OffCause::Guest), Some(OffCause::Crashed), Some(OffCause::Requested)];
            ObjectReport::Instance(InstanceReport {
                uid,
                generation,
                epoch,
                present: bit(5),
                failure,
                running: bit(6),
                power_generation: u64::from(bits >> 7 & 3),
                off_cause: off_cause[usize::from(bits >> 9 & 3)],
                awaits_restart: None,
                silent: None,
                service: None,
            })
        };
        self.send_report(ReportCommand { host: name_of_host(host), objects: vec![report] });
    }
}

/// Returns a uid that belongs to no resource.
fn stray(pick: u8) -> Uuid {
    Uuid::from_u128(u128::from(pick % 3) + (9 << 100))
}

/// Returns the leftovers of a host of this size. Some sizes have none.
fn leftovers(size: u32) -> Vec<Leftover> {
    let left = |number: u8| Leftover {
        uid: stray(number),
        parts: vec![if number.is_multiple_of(2) { LeftoverPart::Volume } else { LeftoverPart::Quarantined }],
        bytes: 1,
        running: false,
        trouble: String::new(),
        last_desired: None,
    };
    (0..3).filter(|number| u32::from(*number) < size % 5).map(left).collect()
}
