//! The real model with one workspace and two hosts, and its desired networks in the data plane's types.

use std::str::FromStr;

use rempart_api::fleet::{Acceleration, HostNetwork, HostReport, HypervisorHealth, Virtualization};
use rempart_api::network::{Direction, IpVersion};
use rempart_api::{Kind, StringMap, Timestamp, Urn};
use rempart_model::{
    ClusterVersion, Command, DesiredInstance, DesiredNetwork, DesiredObject, DesiredRule, ENVELOPE_FORMAT,
    Envelope, FoundCommand, HostSeen, InstanceReport, NetworkCommand, ObjectReport, Outcome, Peers,
    PowerAction, PowerCommand, PutCommand, ReportCommand, Spec, State,
};
use rempart_net as net;
use serde_json::{Value, json};
use uuid::Uuid;

use crate::lab::tunnel_address;

pub fn in_workspace(kind: Kind, name: &str) -> Urn {
    Urn::in_workspace(kind, "t", "w", name)
}

pub fn in_network(kind: Kind, network: &str, name: &str) -> Urn {
    Urn::in_network(kind, "t", "w", network, name)
}

#[derive(Default)]
pub struct Cloud {
    pub state: State,
}

impl Cloud {
    pub fn new() -> Cloud {
        let mut cloud = Cloud::default();
        let catalogue = vec![put(Urn::global(Kind::Tenant, "public"), json!({"owners": ["operator"]}))];
        let founding = FoundCommand {
            cluster_id: Uuid::new_v4(),
            region: "eu-1".into(),
            zones: vec!["a".into()],
            catalogue,
            version: Some(ClusterVersion::NEWEST),
        };
        cloud.apply(Command::Found(founding)).unwrap();
        let shared = |kind, name| Urn::in_tenant(kind, "public", name);
        let resources = [
            (shared(Kind::InstanceSku, "small"), json!({"vCPU": 1, "ram": 1})),
            (
                shared(Kind::StorageSku, "disk"),
                json!({"iops": 100, "minVolumeSize": 1, "type": "local-durable"}),
            ),
            (shared(Kind::NetworkSku, "fast"), json!({"bandwidth": 1000, "packets": 100_000})),
            (
                Urn::global(Kind::AddressPool, "pool"),
                json!({"blocks": ["203.0.113.64/26", "2001:db8::100/120"]}),
            ),
            (Urn::global(Kind::Tenant, "t"), json!({"owners": ["alice"]})),
            (Urn::in_tenant(Kind::Workspace, "t", "w"), json!({})),
        ];
        for (urn, spec) in resources {
            cloud.put(urn, spec).unwrap();
        }
        for number in [1, 2] {
            let report = HostReport {
                vcpus: 16,
                memory_mib: 64 << 10,
                disk_mib: 100 << 10,
                virtualization: Virtualization {
                    acceleration: Acceleration::Kvm,
                    uefi: true,
                    ..Virtualization::default()
                },
                hypervisor: HypervisorHealth { available: true, ..HypervisorHealth::default() },
                boot_id: "boot".into(),
                network: Some(HostNetwork { tunnel_address: tunnel_address(number), outside: number == 1 }),
                ..HostReport::default()
            };
            let host = format!("h{number}");
            let host_seen = HostSeen {
                host,
                uid: Uuid::new_v4(),
                zone: "a".into(),
                report,
                at: None,
                key_sha256: None,
                traits: Default::default(),
            };
            cloud.apply(Command::HostSeen(Box::new(host_seen))).unwrap();
        }
        cloud
    }

    fn apply(&mut self, command: Command) -> Outcome {
        let index = self.state.applied_index() + 1;
        let time = Timestamp::from_unix_ms(1_800_000_000_000 + index.cast_signed());
        let (request_id, actor) = (Uuid::new_v4(), "alice".into());
        self.state
            .apply(
                index,
                &Envelope {
                    format: ENVELOPE_FORMAT,
                    request_id,
                    actor,
                    trace: None,
                    address: None,
                    time,
                    command,
                },
            )
            .outcome
    }

    pub fn put(&mut self, urn: Urn, spec: Value) -> Outcome {
        self.apply(Command::Put(Box::new(put(urn, spec))))
    }

    /// Adds a NAT gateway on the host that has the external network.
    pub fn add_nat_gateway(&mut self, name: &str, version: &str, group: Option<&str>) {
        let urn = in_workspace(Kind::NatGateway, name);
        self.put(in_workspace(Kind::Nic, name), json!({"subnetRef": "networks/a/subnets/t"})).unwrap();
        self.put(in_workspace(Kind::PublicIp, name), json!({"version": version})).unwrap();
        self.put(
            urn.clone(),
            json!({"nicRef": name, "publicIpRef": name, "zone": "a", "securityGroupRef": group}),
        )
        .unwrap();
        let command = NetworkCommand::NatHost(self.state.get(&urn).unwrap().uid, Some("h1".into()));
        self.apply(Command::Network(Box::new(command))).unwrap();
    }

    pub fn add_instance(&mut self, name: &str, host: u8, nics: &[String]) {
        self.put(in_workspace(Kind::BlockStorage, name), json!({"sizeGB": 1, "skuRef": "disk"})).unwrap();
        let spec = json!({
            "skuRef": "small",
            "zone": "a",
            "bootVolume": {"deviceRef": name},
            "primaryNicRef": nics[0],
            "additionalNicRefs": nics[1..],
        });
        let command =
            PutCommand { host: Some(format!("h{host}")), ..put(in_workspace(Kind::Instance, name), spec) };
        self.apply(Command::Put(Box::new(command))).unwrap();
        self.report();
    }

    /// Starts or stops an instance, unless it is in that state already.
    pub fn power(&mut self, name: &str, action: PowerAction) {
        let on = matches!(action, PowerAction::Start);
        if self.instances().iter().any(|(_, instance)| instance.hostname == name && instance.power.on != on) {
            let urn = in_workspace(Kind::Instance, name);
            self.apply(Command::Power(PowerCommand { urn, if_unmodified_since: None, action })).unwrap();
            self.report();
        }
    }

    /// Reports every instance as its host should have it.
    fn report(&mut self) {
        for (host, instance) in self.instances() {
            let report = InstanceReport {
                uid: instance.uid,
                generation: instance.generation,
                epoch: instance.epoch,
                present: true,
                failure: None,
                running: instance.power.on,
                power_generation: instance.power.generation,
                off_cause: None,
                awaits_restart: None,
                silent: None,
                service: None,
            };
            let objects = vec![ObjectReport::Instance(report)];
            self.apply(Command::Report(ReportCommand { host: format!("h{host}"), objects })).unwrap();
        }
    }

    /// Returns the instances with the numbers of their hosts.
    pub fn instances(&self) -> Vec<(u8, Box<DesiredInstance>)> {
        let instances = self.state.of_kind(Kind::Instance).map(|object| match self.state.desired(object) {
            Some(DesiredObject::Instance(instance)) => {
                (object.placement().unwrap().host[1..].parse().unwrap(), instance)
            }
            _ => panic!("{} has no host", object.urn),
        });
        instances.collect()
    }

    pub fn networks(&self, host: u8) -> Vec<net::Network> {
        let host = format!("h{host}");
        let networks = self.state.networks_on(&host).into_keys();
        networks.map(|urn| network(self.state.desired_network(&host, &urn).unwrap())).collect()
    }
}

fn put(urn: Urn, spec: Value) -> PutCommand {
    PutCommand {
        spec: Spec::parse(urn.kind(), &spec).unwrap(),
        urn,
        if_unmodified_since: None,
        labels: StringMap::new(),
        annotations: StringMap::new(),
        extensions: StringMap::new(),
        uid: Uuid::new_v4(),
        host: None,
    }
}

fn parsed<T: FromStr<Err: std::fmt::Debug>>(texts: &[String]) -> Vec<T> {
    texts.iter().map(|text| text.parse().unwrap()).collect()
}

fn network(desired: DesiredNetwork) -> net::Network {
    let subnets = desired.subnets.into_iter().map(|subnet| {
        let routes = subnet.routes.into_iter().map(|(destination, egress_only)| net::Route {
            destination: destination.parse().unwrap(),
            gateway: net::Gateway { egress_only },
        });
        let custom = subnet.custom_routes.into_iter().map(|(destination, router)| net::CustomRoute {
            destination: destination.parse().unwrap(),
            router,
        });
        net::Subnet {
            blocks: parsed(&subnet.blocks),
            routes: routes.collect(),
            custom_routes: custom.collect(),
        }
    });
    let routers = desired.routers.into_iter().map(|router| net::Router {
        uid: router.uid,
        addresses: router.addresses,
        host: router.host,
        nat: router.nat.map(|nat| net::NatGateway {
            public_address: nat.public_address,
            groups: nat.groups,
            is_local: nat.is_local,
        }),
    });
    let remote_nics = desired.remote_nics.into_iter();
    let remote_nics = remote_nics.map(|nic| net::RemoteNic {
        addresses: nic.addresses,
        host: nic.host,
        hostname: nic.hostname,
    });
    let groups = desired.groups.into_iter().map(|group| net::SecurityGroup {
        uid: group.uid,
        rules: group.rules.into_iter().map(rule).collect(),
        members: group.members,
    });
    let nics = desired.nics.into_iter().map(|nic| net::LocalNic {
        migration_peer: None,
        standby: false,
        uid: nic.uid,
        mac: nic.mac.to_string().parse().unwrap(),
        addresses: nic.addresses,
        hostname: nic.hostname,
        groups: nic.groups,
        public_addresses: nic
            .public_addresses
            .into_iter()
            .map(|(public, private)| net::PublicAddress { public, private })
            .collect(),
        mbit_per_second: 0,
        packets_per_second: 0,
    });
    let spec = net::NetworkSpec {
        bridging: None,
        uid: desired.uid,
        vni: desired.vni,
        mtu: desired.mtu,
        balancers: Vec::new(),
        routers: routers.collect(),
        blocks_smtp: desired.blocks_smtp,
        blocks: parsed(&desired.blocks),
        subnets: subnets.collect(),
        remote_nics: remote_nics.collect(),
        groups: groups.collect(),
        nics: nics.collect(),
    };
    spec.try_into().unwrap()
}

fn rule(rule: DesiredRule) -> net::Rule {
    let byte = |number: u32| u8::try_from(number).unwrap();
    net::Rule {
        direction: if rule.direction == Direction::Egress {
            net::Direction::Egress
        } else {
            net::Direction::Ingress
        },
        version: rule
            .version
            .map(|version| if version == IpVersion::V4 { net::IpVersion::V4 } else { net::IpVersion::V6 }),
        protocols: rule.protocols.into_iter().map(byte).collect(),
        ports: rule.ports.into_iter().map(|(first, last)| net::PortRange { first, last }).collect(),
        icmp: rule.icmp.map(|(kind, code)| net::IcmpType { kind: byte(kind), code: byte(code) }),
        peers: match rule.peers {
            Peers::Any => net::Peers::Any,
            Peers::Listed { blocks, groups } => net::Peers::Listed { blocks: parsed(&blocks), groups },
        },
    }
}
