//! A complete log and the resulting `State`, which pin the semantics of entries as well as their encoding.
//!
//! A difference here is a semantic change. If it is intended, gate it on the cluster version and add a second history beside this
//! one (CONTRIBUTING.md, "Changing a log entry").

use rempart_api::fleet::HostReport;
use rempart_api::storage::{BlobFormat, BlobSpec};
use rempart_api::{Kind, Urn};
use rempart_model::{
    ClusterVersion, Command, DeleteCommand, DesiredObject, ENVELOPE_FORMAT, Envelope, FillCommand,
    FoundCommand, HostName, HostSeen, InstanceReport, ObjectReport, OffCause, PlaceCommand, PowerAction,
    PowerCommand, PutCommand, ReportCommand, Spec, State, UpgradeCommand, VolumeReport,
};
use serde_json::{Value, json};

use crate::entries::{connected_report, failure, host_report, put};
use crate::{directory, may_write, time, uuid};

#[test]
fn golden_log_replays_to_the_same_state() {
    check("log.jsonl", "state.jsonl", Script::play);
}

/// Covers the operator commands that cluster version 2 enabled.
#[test]
fn golden_region_log_replays_to_the_same_state() {
    check("region-log.jsonl", "region-state.jsonl", Script::play_region);
}

/// Covers networking as enabled by cluster version 3: existing networks get VNIs, and guests get their NICs at the next start.
#[test]
fn golden_network_log_replays_to_the_same_state() {
    check("network-log.jsonl", "network-state.jsonl", Script::play_networks);
}

fn check(log: &str, state: &str, play: fn() -> Vec<String>) {
    let (log, state) = (directory("history").join(log), directory("history").join(state));
    if may_write() && !log.exists() {
        std::fs::create_dir_all(directory("history")).unwrap();
        let entries = play();
        std::fs::write(&log, entries.join("\n") + "\n").unwrap();
        std::fs::write(&state, replay(&entries.join("\n")).join("\n") + "\n").unwrap();
    }
    let log = std::fs::read_to_string(log).expect("GOLDEN_WRITE_NEW=1 writes it");
    let expected = std::fs::read_to_string(&state).unwrap();
    for (number, (recorded, replayed)) in expected.lines().zip(replay(&log)).enumerate() {
        assert_eq!(recorded, replayed, "line {} of {}", number + 1, state.display());
    }
    assert_eq!(expected.lines().count(), replay(&log).len());
}

/// Replays a log, and returns the outcome of each entry followed by the final core and objects.
fn replay(log: &str) -> Vec<String> {
    let mut state = State::default();
    let mut lines = Vec::new();
    for (position, line) in log.lines().enumerate() {
        let envelope = Envelope::decode(line.as_bytes()).unwrap();
        assert_eq!(String::from_utf8(envelope.encode()).unwrap(), line);
        let applied = state.apply(position as u64 + 1, &envelope);
        state.check();
        let changed: Vec<String> = applied.changes.iter().map(|change| change.urn.to_string()).collect();
        // Messages may improve, so only the refusal's class and offending fields are pinned.
        let refused =
            applied.outcome.err().map(|refusal| json!({"class": refusal.class, "sources": refusal.sources}));
        let answer = applied.recorded.filter(|_| refused.is_none());
        let answer =
            json!({"answer": answer, "refused": refused, "changed": changed, "repeated": applied.repeated});
        lines.push(answer.to_string());
    }
    lines.push(serde_json::to_string(state.core()).unwrap());
    lines.extend(state.objects().map(|object| serde_json::to_string(&**object).unwrap()));
    lines
}

/// The scenario that generated the recorded logs.
#[derive(Default)]
struct Script {
    state: State,
    entries: Vec<String>,
    /// The host on which new resources are placed.
    host: &'static str,
}

impl Script {
    fn play() -> Vec<String> {
        let mut script = Script::default();
        script.found_cluster();
        script.build();
        script.run();
        script.end();
        script.entries
    }

    /// Adds and removes zones. A zone cannot be removed while it is in use.
    fn play_region() -> Vec<String> {
        let mut script = Script::default();
        let region = || Urn::global(Kind::Region, "eu-1");
        let zones = |zones: &[&str]| json!({"availableZones": zones, "providers": []});
        script.found_cluster();
        script.put(region(), zones(&["a", "b", "c"]));
        script.propose(Command::Upgrade(UpgradeCommand { version: ClusterVersion(2) }));
        script.put(region(), zones(&["a", "b", "c"]));
        script.put(region(), zones(&["b", "c"]));
        script.put(region(), zones(&["a", "a"]));
        script.put(Urn::global(Kind::Region, "eu-2"), zones(&["a"]));
        script.put(region(), zones(&["c", "a"]));
        script.entries
    }

    /// Creates a guest with a NIC before the data plane existed, and a guest with two NICs afterwards.
    fn play_networks() -> Vec<String> {
        let mut script = Script::default();
        script.found_cluster();
        script.build();
        let nic = |name| Urn::in_workspace(Kind::Nic, "t1", "w1", name);
        for name in ["old", "first", "second"] {
            script.put(nic(name), json!({"subnetRef": "networks/net/subnets/s"}));
        }
        let vm = |boot: &str, nics: Value| {
            let mut spec = json!({"skuRef": "DXS", "zone": "b", "bootVolume": {"deviceRef": boot}});
            spec.as_object_mut().unwrap().extend(nics.as_object().unwrap().clone());
            spec
        };
        script.host = "h2";
        script.host_seen_in("h2", "b", host_report());
        script.put(instance("vm"), vm("boot", json!({"primaryNicRef": "nics/old"})));
        script.report(|_| {});
        for version in [2, 3] {
            script.propose(Command::Upgrade(UpgradeCommand { version: ClusterVersion(version) }));
        }
        script.host_seen_in("h2", "b", connected_report());
        script.power(PowerAction::Start);
        script.report(|_| {});
        script.put(
            Urn::in_workspace(Kind::Network, "t1", "w1", "later"),
            json!({"cidr": {"ipv4": "0.0.0.0/16"}, "skuRef": "N1K"}),
        );
        let two = json!({"primaryNicRef": "nics/first", "additionalNicRefs": ["nics/second"]});
        script.put(instance("two"), vm("data", two));
        script.put(instance("vm"), vm("boot", json!({})));
        script.power(PowerAction::Stop);
        script.report(|_| {});
        script.put(instance("vm"), vm("boot", json!({})));
        script.entries
    }

    fn propose(&mut self, command: Command) {
        let number = self.entries.len() as i64 + 1;
        let envelope = Envelope {
            format: ENVELOPE_FORMAT,
            request_id: uuid(1000 + number as u128),
            actor: "alice@example.eu".into(),
            trace: None,
            address: None,
            time: time(number),
            command,
        };
        self.entries.push(String::from_utf8(envelope.encode()).unwrap());
        self.state.apply(number as u64, &envelope);
    }

    fn put_command(&self, urn: Urn, spec: Value) -> PutCommand {
        let spec = Spec::parse(urn.kind(), &spec).unwrap();
        PutCommand { uid: uuid(2000 + self.entries.len() as u128), ..put(urn, spec) }
    }

    fn put(&mut self, urn: Urn, spec: Value) {
        let put = PutCommand { host: Some(self.host().into()), ..self.put_command(urn, spec) };
        self.propose(Command::Put(Box::new(put)));
    }

    fn delete(&mut self, urn: Urn) {
        self.propose(Command::Delete(DeleteCommand { urn, if_unmodified_since: None }));
    }

    fn power(&mut self, action: PowerAction) {
        self.propose(Command::Power(PowerCommand { urn: instance("vm"), if_unmodified_since: None, action }));
    }

    fn host(&self) -> &'static str {
        if self.host.is_empty() { "h1" } else { self.host }
    }

    fn host_seen(&mut self, host: &str) {
        self.host_seen_in(host, "a", host_report());
    }

    fn host_seen_in(&mut self, host: &str, zone: &str, mut report: HostReport) {
        report.hypervisor.available = true;
        let uid = uuid(3000 + self.entries.len() as u128);
        self.propose(Command::HostSeen(Box::new(HostSeen {
            host: host.into(),
            uid,
            zone: zone.into(),
            report,
            at: None,
            key_sha256: None,
            traits: Default::default(),
        })));
    }

    /// Reports all of the host's desired objects as realised. `change` modifies the instance reports.
    fn report(&mut self, change: impl Fn(&mut InstanceReport)) {
        let desired = self.state.on_host(self.host()).filter_map(|object| self.state.desired(object));
        let objects = desired
            .map(|desired| match desired {
                DesiredObject::Volume(volume) => ObjectReport::Volume(VolumeReport {
                    has_tpm: false,
                    uid: volume.uid,
                    generation: volume.generation,
                    epoch: volume.epoch,
                    present: volume.present,
                    failure: None,
                    capture_failure: None,
                    snapshots: None,
                    locked: false,
                }),
                DesiredObject::Instance(instance) => {
                    let mut report = InstanceReport {
                        uid: instance.uid,
                        generation: instance.generation,
                        epoch: instance.epoch,
                        present: instance.present,
                        failure: None,
                        running: instance.power.on,
                        power_generation: instance.power.generation,
                        off_cause: None,
                        awaits_restart: None,
                        silent: None,
                        service: None,
                    };
                    change(&mut report);
                    ObjectReport::Instance(report)
                }
            })
            .collect();
        self.propose(Command::Report(ReportCommand { host: self.host().into(), objects }));
    }

    fn found_cluster(&mut self) {
        let catalogue = [
            (Urn::global(Kind::Tenant, "public"), json!({"owners": ["operator"]})),
            (Urn::in_tenant(Kind::InstanceSku, "public", "seca.dxs"), json!({"vCPU": 1, "ram": 1})),
            (
                Urn::in_tenant(Kind::StorageSku, "public", "rd100"),
                json!({"iops": 100, "minVolumeSize": 1, "type": "local-durable"}),
            ),
            (
                Urn::in_tenant(Kind::NetworkSku, "public", "n1k"),
                json!({"bandwidth": 1000, "packets": 10_000}),
            ),
        ];
        let mut catalogue: Vec<_> =
            catalogue.into_iter().map(|(urn, spec)| self.put_command(urn, spec)).collect();
        for (number, put) in catalogue.iter_mut().enumerate() {
            put.uid = uuid(100 + number as u128);
        }
        let zones = vec!["a".into(), "b".into()];
        self.propose(Command::Found(FoundCommand {
            cluster_id: uuid(99),
            region: "eu-1".into(),
            zones,
            catalogue,
            version: None,
        }));
        self.host_seen("h1");
        self.put(Urn::global(Kind::Tenant, "t1"), json!({"owners": ["alice@example.eu"]}));
        self.put(Urn::in_tenant(Kind::Workspace, "t1", "w1"), json!({}));
        self.put(Urn::in_tenant(Kind::Workspace, "t1", "w1"), json!({"note": "replaced"}));
    }

    fn build(&mut self) {
        let cidr = json!({"ipv4": "10.0.0.0/16"});
        let nested = |kind, name: &str| Urn::in_network(kind, "t1", "w1", "net", name);
        self.put(Urn::in_workspace(Kind::Network, "t1", "w1", "net"), json!({"cidr": cidr, "skuRef": "N1K"}));
        self.put(Urn::in_workspace(Kind::InternetGateway, "t1", "w1", "gate"), json!({}));
        let route = json!({"destinationCidrBlock": "0.0.0.0/0", "targetRef": "internet-gateways/gate"});
        self.put(nested(Kind::RouteTable, "rt"), json!({"routes": [route]}));
        let cidr = json!({"ipv4": "10.0.1.0/24"});
        self.put(nested(Kind::Subnet, "s"), json!({"cidr": cidr, "routeTableRef": "rt", "zone": "b"}));
        self.put(volume("upload"), json!({"sizeGB": 2, "skuRef": "rd100"}));
        let content = BlobSpec {
            sha256: "cd".repeat(32),
            format: BlobFormat::Raw,
            size_bytes: 9,
            virtual_size_bytes: 9,
        };
        self.propose(Command::Fill(FillCommand { urn: volume("upload"), content, encrypted: None }));
        let image =
            json!({"blockStorageRef": "workspaces/w1/block-storages/upload", "cpuArchitecture": "amd64"});
        self.put(Urn::in_tenant(Kind::Image, "t1", "debian"), image);
        self.put(
            volume("boot"),
            json!({"sizeGB": 1, "skuRef": "skus/RD100", "sourceImageRef": "images/debian"}),
        );
        self.put(volume("data"), json!({"sizeGB": 3, "skuRef": "rd100"}));
    }

    fn run(&mut self) {
        let spec = |more: Value| {
            let mut spec = json!({"skuRef": "DXS", "zone": "a", "bootVolume": {"deviceRef": "boot"}});
            for (field, value) in more.as_object().unwrap() {
                spec[field] = value.clone();
            }
            spec
        };
        self.put(instance("vm"), spec(json!({"zone": "z"})));
        self.put(instance("vm"), spec(json!({"userData": "#cloud-config"})));
        self.report(|report| (report.present, report.failure) = (false, Some(failure())));
        self.report(|_| {});
        self.power(PowerAction::Stop);
        self.power(PowerAction::Start);
        self.report(|_| {});
        self.put(instance("vm"), spec(json!({"dataVolumes": [{"deviceRef": "data", "type": "virtio"}]})));
        self.report(|report| report.generation -= 1);
        self.report(|_| {});
        self.power(PowerAction::Restart);
        self.report(|_| {});
        self.report(|report| (report.running, report.off_cause) = (false, Some(OffCause::Guest)));
        self.propose(Command::HostUnreachable(HostName { host: "h1".into(), changed_index: None }));
        self.power(PowerAction::Start);
        self.host_seen("h1");
        self.report(|_| {});
        self.put(volume("boot2"), json!({"sizeGB": 1, "skuRef": "rd100"}));
        let waiting = json!({"skuRef": "dxs", "zone": "b", "bootVolume": {"deviceRef": "boot2"}});
        self.put(instance("waits"), waiting);
        self.propose(Command::Place(PlaceCommand {
            uid: uuid(2000 + self.entries.len() as u128 - 1),
            host: "h1".into(),
        }));
    }

    fn end(&mut self) {
        self.delete(volume("data"));
        self.delete(instance("vm"));
        self.delete(volume("data"));
        self.delete(Urn::in_tenant(Kind::Workspace, "t1", "w1"));
        self.report(|_| {});
        self.report(|_| {});
        let repeated = Envelope::decode(self.entries[3].as_bytes()).unwrap();
        self.entries.push(String::from_utf8(repeated.encode()).unwrap());
    }
}

fn volume(name: &str) -> Urn {
    Urn::in_workspace(Kind::BlockStorage, "t1", "w1", name)
}

fn instance(name: &str) -> Urn {
    Urn::in_workspace(Kind::Instance, "t1", "w1", name)
}
