//! The model's trace agrees with real packets while instances start and stop and the configuration changes at random.
//!
//! `TRACE_SEEDS` and `TRACE_STEPS` set the size of the test; `TRACE_SEED` is the first seed.

mod cloud;
mod guests;

use std::net::IpAddr;

use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;
use rand::{RngExt as _, SeedableRng as _};
use rempart_api::Kind;
use rempart_api::network::Protocol;
use rempart_api::trace::{Connection, Trace};
use rempart_model::{Detail, PowerAction};
use serde_json::{Value, json};

use self::cloud::{Cloud, in_network, in_workspace};
use self::guests::{Guests, PORTS, Probe, WORLD};
use crate::lab::Lab;

const INSTANCES: [&str; 4] = ["vm0", "vm1", "vm2", "vm3"];
const GROUPS: [&str; 3] = ["g0", "g1", "g2"];
const PUBLIC_IPS: [(&str, &str); 5] =
    [("p0", "IPv4"), ("p1", "IPv4"), ("p2", "IPv4"), ("p3", "IPv6"), ("p4", "IPv6")];

/// Network, name and the digits of its blocks. Network `c` has the same addresses as `a`.
const SUBNETS: [(&str, &str, u8, u8); 5] =
    [("a", "s", 0, 1), ("a", "t", 0, 2), ("b", "s", 1, 1), ("b", "t", 1, 2), ("c", "s", 0, 1)];

const PROBES_PER_STEP: usize = 60;

fn setting(name: &str, default: u64) -> u64 {
    std::env::var(name).map_or(default, |value| value.parse().unwrap())
}

#[test]
fn trace_verdict_matches_real_packets() {
    let first = setting("TRACE_SEED", 1);
    let mut outcomes = [0; 2];
    for seed in first..first + setting("TRACE_SEEDS", 2) {
        let lab = Lab::with_provider();
        let mut scenario = Scenario::new(seed);
        let mut guests = Guests::new(&lab);
        for step in 0..setting("TRACE_STEPS", 8) {
            guests.follow(&scenario.cloud);
            let cases: Vec<_> = (0..PROBES_PER_STEP).filter_map(|_| scenario.case(&guests)).collect();
            let answers = guests.probe(cases.iter().map(|case| (&case.probe, case.trace.passes)));
            for (Case { probe, target, trace }, answer) in cases.iter().zip(answers) {
                let arrived =
                    answer.as_deref().is_some_and(|name| target.is_none_or(|target| target == name));
                assert_eq!(
                    trace.passes, arrived,
                    "seed {seed}, step {step}: {probe:?}, answered by {answer:?}: {trace:#?}"
                );
                outcomes[usize::from(arrived)] += 1;
            }
            scenario.change();
        }
    }
    println!("{} connections were blocked and {} passed", outcomes[0], outcomes[1]);
    assert!(outcomes.iter().all(|count| count * 10 > outcomes.iter().sum()), "{outcomes:?}");
}

/// Traces a connection with the external host, and asserts that the trace for any address predicts the same for it.
fn with_world(world: IpAddr, trace: impl Fn(String) -> Trace) -> Trace {
    let own = trace(world.to_string());
    let any = trace(if world.is_ipv4() { "0.0.0.0" } else { "::" }.to_owned());
    let includes_world = |block: &str| block.parse::<ipnet::IpNet>().unwrap().contains(&world);
    let is_exception = any.steps.iter().any(|step| {
        let listed = step.message.split_once("trace them separately: ");
        listed.is_some_and(|(_, blocks)| blocks.split(", ").any(includes_world))
    });
    let is_listed = any.steps.last().unwrap().only_for.iter().any(|block| includes_world(block));
    assert!(is_exception || any.is_unknown() || own.passes == (any.passes || is_listed), "{own:#?} {any:#?}");
    own
}

/// A connection and its prediction.
struct Case {
    probe: Probe,
    /// The instance that has to answer, if the trace named one.
    target: Option<&'static str>,
    trace: Trace,
}

struct Scenario {
    rng: StdRng,
    cloud: Cloud,
    /// Names and specs of the NICs.
    nics: Vec<(String, Value)>,
}

impl Scenario {
    fn new(seed: u64) -> Scenario {
        let mut scenario =
            Scenario { rng: StdRng::seed_from_u64(seed), cloud: Cloud::new(), nics: Vec::new() };
        let cloud = &mut scenario.cloud;
        cloud.put(in_workspace(Kind::InternetGateway, "both"), json!({})).unwrap();
        cloud.put(in_workspace(Kind::InternetGateway, "out"), json!({"egressOnly": true})).unwrap();
        for (name, version) in PUBLIC_IPS {
            cloud.put(in_workspace(Kind::PublicIp, name), json!({"version": version})).unwrap();
        }
        for group in GROUPS {
            cloud.put(in_workspace(Kind::SecurityGroup, group), json!({})).unwrap();
            cloud.put(in_workspace(Kind::SecurityGroupRule, group), json!({"direction": "egress"})).unwrap();
        }
        for (network, name, block, subnet) in SUBNETS {
            let cidr = json!({"ipv4": format!("10.{block}.0.0/16"), "ipv6": format!("fd1{block}::/48")});
            scenario
                .cloud
                .put(in_workspace(Kind::Network, network), json!({"cidr": cidr, "skuRef": "fast"}))
                .unwrap();
            scenario.set_routes(network, name);
            let cidr = json!({"ipv4": format!("10.{block}.{subnet}.0/24"), "ipv6": format!("fd1{block}:0:0:{subnet}::/64")});
            let spec = json!({"cidr": cidr, "routeTableRef": name, "zone": "a"});
            scenario.cloud.put(in_network(Kind::Subnet, network, name), spec).unwrap();
        }
        for name in INSTANCES {
            scenario.add_instance(name);
        }
        for (name, version) in [("nat4", "IPv4"), ("nat6", "IPv6")] {
            let group = scenario.pick(&[None, Some("g1")]);
            scenario.cloud.add_nat_gateway(name, version, group);
        }
        for group in GROUPS {
            scenario.set_rules(group);
        }
        for _ in PUBLIC_IPS {
            scenario.move_public_ip();
        }
        scenario
    }

    fn pick<T: Clone>(&mut self, from: &[T]) -> T {
        from.choose(&mut self.rng).unwrap().clone()
    }

    /// Adds a running instance. The first one has the router's address.
    fn add_instance(&mut self, name: &str) {
        let mut nics = Vec::new();
        for number in 0..self.pick(&[1, 1, 2]) {
            let is_first = self.nics.is_empty();
            let subnet = if is_first || (number == 0 && self.rng.random_bool(0.6)) {
                SUBNETS[0]
            } else {
                self.pick(&SUBNETS)
            };
            let addresses = match is_first {
                true => json!(["10.0.1.1", "::"]),
                false => self.pick(&[
                    json!([]),
                    json!([]),
                    json!(["0.0.0.0"]),
                    json!(["0.0.0.0", "0.0.0.0", "::"]),
                ]),
            };
            let groups =
                self.pick(&[&GROUPS[..], &GROUPS[..2], &GROUPS[1..], &GROUPS[..1], &GROUPS[2..], &[]]);
            let subnet = format!("networks/{}/subnets/{}", subnet.0, subnet.1);
            let spec = json!({"subnetRef": subnet, "addresses": addresses, "securityGroupRefs": groups, "publicIpRefs": []});
            let nic = format!("{name}-{number}");
            self.cloud.put(in_workspace(Kind::Nic, &nic), spec.clone()).unwrap();
            self.nics.push((nic.clone(), spec));
            nics.push(nic);
        }
        // Only the first host has an external network.
        let host = self.pick(&[1, 1, 1, 2]);
        self.cloud.add_instance(name, host, &nics);
        self.cloud.power(name, PowerAction::Start);
    }

    fn set_routes(&mut self, network: &str, table: &str) {
        let all = &["0.0.0.0/0", "::/0"][..];
        let destinations = self.pick(&[all, all, all, &["0.0.0.0/0"], &["203.0.113.0/28", "::/0"]]);
        let gateway = format!("internet-gateways/{}", self.pick(&["both", "both", "both", "out"]));
        let mut routes = Vec::new();
        for to in destinations {
            let nat = format!("internet-nat-gateway-instances/nat{}", if to.contains(':') { 6 } else { 4 });
            let uses_nat = self.rng.random_bool(if network == "a" { 0.4 } else { 0.1 });
            routes.push(
                json!({"destinationCidrBlock": to, "targetRef": if uses_nat { &nat } else { &gateway }}),
            );
        }
        if self.rng.random_bool(0.2) {
            let (to, target) = (
                self.pick(&["10.0.1.2/31", "203.0.113.64/31"]),
                self.pick(&["instances/vm1", "instances/missing"]),
            );
            routes.push(json!({"destinationCidrBlock": to, "targetRef": target}));
        }
        self.cloud.put(in_network(Kind::RouteTable, network, table), json!({"routes": routes})).unwrap();
    }

    /// Draws a rule from every kind that the API accepts.
    fn rule(&mut self, direction: &str) -> Value {
        let peers = [
            "10.0.1.0/30",
            "10.0.1.2",
            "fd10::/48",
            "203.0.113.0/29",
            "203.0.113.1",
            "198.51.100.0/24",
            "0.0.0.0/1",
            "128.0.0.0/1",
            "2001:db8::/125",
            "security-groups/g0",
            "instances/vm1",
            "internet-gateways/both",
        ];
        let ports = [
            json!({"from": PORTS[0]}),
            json!({"to": PORTS[1]}),
            json!({"from": 1, "to": PORTS[0]}),
            json!({"from": PORTS[1], "to": 65535}),
            json!({"list": [22, PORTS[1]]}),
            json!({"from": 22, "list": PORTS}),
        ];
        let count = self.pick(&[0, 1, 1, 1, 2, 2, 3, 3]);
        let mut fields = vec![
            ("version", json!(self.pick(&["IPv4", "IPv6"]))),
            ("sourceRef", json!(peers.sample(&mut self.rng, count).collect::<Vec<_>>())),
        ];
        if self.rng.random_bool(0.2) {
            fields.push(("protocol", json!("icmp")));
            fields.push(("icmp", json!({"type": self.pick(&[0, 3, 5, 8, 8]), "code": 0})));
        } else {
            fields.push(("protocol", json!(self.pick(&["tcp", "udp", "tcp+udp"]))));
            fields.push(("ports", self.pick(&ports)));
        }
        let mut rule = json!({"direction": direction});
        for (field, value) in fields {
            if self.rng.random_bool(0.45) {
                rule[field] = value;
            }
        }
        rule
    }

    /// Replaces the rules of a group, and the shared rule of its name, which other groups may use too.
    fn set_rules(&mut self, group: &str) {
        let direction = self.pick(&["ingress", "egress"]);
        let shared = self.rule(direction);
        self.cloud.put(in_workspace(Kind::SecurityGroupRule, group), shared).unwrap();
        let rules = ["ingress", "ingress", "ingress", "egress", "egress", "egress"].map(|way| self.rule(way));
        let references = self.pick(&[&GROUPS[..0], &GROUPS[..1], &GROUPS[1..]]);
        let spec = json!({"rules": rules, "ruleRefs": references});
        self.cloud.put(in_workspace(Kind::SecurityGroup, group), spec).unwrap();
    }

    fn move_public_ip(&mut self) {
        let (public, owner) = (self.pick(&PUBLIC_IPS).0, self.rng.random_range(0..self.nics.len()));
        for (name, spec) in &mut self.nics {
            spec["publicIpRefs"].as_array_mut().unwrap().retain(|other| other != public);
            self.cloud.put(in_workspace(Kind::Nic, name), spec.clone()).unwrap();
        }
        let (name, spec) = &mut self.nics[owner];
        spec["publicIpRefs"].as_array_mut().unwrap().push(json!(public));
        self.cloud.put(in_workspace(Kind::Nic, name), spec.clone()).unwrap();
    }

    /// Changes the addresses of a NIC, unless the model refuses.
    fn renumber(&mut self) {
        let (nic, addresses) = (
            self.rng.random_range(0..self.nics.len()),
            self.pick(&[json!(["::"]), json!(["0.0.0.0"]), json!([])]),
        );
        let (name, spec) = &mut self.nics[nic];
        let mut changed = spec.clone();
        changed["addresses"] = addresses;
        if self.cloud.put(in_workspace(Kind::Nic, name), changed.clone()).is_ok() {
            *spec = changed;
        }
    }

    fn change(&mut self) {
        // One instance is off, or none. It is often the one with the router's address.
        let stopped = self.pick(&["vm0", "vm0", "vm1", "vm2", "vm3", "none"]);
        self.renumber();
        for name in INSTANCES {
            self.cloud.power(name, if name == stopped { PowerAction::Stop } else { PowerAction::Start });
        }
        let (group, subnet) = (self.pick(&GROUPS), self.pick(&SUBNETS));
        self.set_rules(group);
        self.set_routes(subnet.0, subnet.1);
        self.move_public_ip();
    }

    /// Draws a connection. Returns `None` if the trace makes no prediction.
    fn case(&mut self, guests: &Guests<'_>) -> Option<Case> {
        let details = self.cloud.state.objects().map(|object| &object.detail);
        let (mut private, mut public) = (Vec::new(), Vec::new());
        for detail in details {
            match detail {
                Detail::Nic(nic) => private.extend(&nic.addresses),
                Detail::PublicIp(ip) => public.push(ip.address),
                _ => {}
            }
        }
        let (protocol, port) =
            (self.pick(&[Protocol::Tcp, Protocol::Udp, Protocol::Icmp]), self.pick(&PORTS));
        let connection = |to: String, inbound| Connection {
            to,
            protocol: Some(protocol),
            port: (protocol != Protocol::Icmp).then_some(port),
            inbound,
        };
        let (from, peer) = (self.pick(&INSTANCES), self.pick(&INSTANCES));
        let instance = in_workspace(Kind::Instance, from);
        let (private, public, world): (IpAddr, _, _) =
            (self.pick(&private), self.pick(&public), self.pick(&WORLD));
        let (kind, state) = (self.rng.random_range(0..6), &self.cloud.state);
        let trace = |to: String| {
            rempart_model::trace(state, state.get(&instance).unwrap(), &connection(to, false)).unwrap()
        };
        let (from, to, target, trace) = match kind {
            0 => {
                let inbound = |source: String| {
                    rempart_model::trace_to_public_address(
                        state,
                        &instance,
                        public,
                        &connection(source, true),
                    )
                    .unwrap()
                };
                (None, public, None, with_world(WORLD[usize::from(public.is_ipv6())], inbound))
            }
            1 | 2 => {
                let trace = trace(peer.to_owned());
                let to =
                    trace.steps[0].message.split_once(" sends from ")?.1.rsplit(' ').next()?.parse().unwrap();
                // An echo reply does not say who sent it.
                (Some(from), to, (protocol != Protocol::Icmp).then_some(peer), trace)
            }
            3 => (Some(from), world, None, with_world(world, trace)),
            _ => {
                let to = [private, public][kind - 4];
                (Some(from), to, None, trace(to.to_string()))
            }
        };
        if from.is_some_and(|from| !guests.is_running(from)) {
            assert!(!trace.passes, "{from:?} is stopped: {trace:#?}");
            return None;
        }
        (!trace.is_unknown()).then_some(Case { probe: Probe { from, to, protocol, port }, target, trace })
    }
}
