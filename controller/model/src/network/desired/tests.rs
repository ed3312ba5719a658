mod any_peer;
mod policy;

use std::collections::BTreeSet;

use rempart_api::fleet::{HostNetwork, HostReport};
use rempart_api::trace::{Connection, Trace, address_in_path, name_in_path};
use rempart_api::{Kind, Urn};
use serde_json::json;

use super::*;
use crate::core::command::{Command, HostAction};
use crate::core::refusal::RefusalClass;
use crate::fixture::*;
use crate::network::trace::{trace, trace_to_public_address};

fn carries(host: u8) -> HostReport {
    let network = HostNetwork { tunnel_address: [192, 168, 70, host].into(), outside: true };
    HostReport { network: Some(network), ..host_report() }
}

/// Returns a world with two hosts in one zone and a guest on each, in a subnet with egress. The first has a public address.
fn world() -> World {
    let mut world = World::at(3).with_subnet();
    world.created(&Urn::global(Kind::AddressPool, "pool"), json!({"blocks": ["203.0.113.0/24"]}));
    world.created(&in_workspace(Kind::PublicIp, "ip"), json!({"version": "IPv4"}));
    let rules = json!({"rules": [
        {"direction": "ingress", "protocol": "tcp", "ports": {"from": 80, "list": [443]}, "sourceRef": ["security-groups/peers", "192.0.2.1"]},
        {"direction": "egress"},
    ]});
    world.created(&in_workspace(Kind::SecurityGroup, "peers"), json!({}));
    world.created(&in_workspace(Kind::SecurityGroup, "web"), rules);
    for (number, name) in [(1, "one"), (2, "two")] {
        let host = format!("h{number}");
        world.join(&host, "a", carries(number));
        let mut nic = nic_spec(&[]);
        if number == 1 {
            nic["publicIpRefs"] = json!(["public-ips/ip"]);
            nic["securityGroupRefs"] = json!(["security-groups/web"]);
        }
        world.created(&in_workspace(Kind::Nic, name), nic);
        world.created(&volume(name), volume_spec(1));
        let group = json!({"primaryNicRef": name, "securityGroupRef": "peers", "antiAffinityGroup": "apart"});
        world.created(&instance(name), instance_with(name, group));
        if world.get(&instance(name)).placement().is_none() {
            world.place(&instance(name), &host).unwrap();
        }
        world.report(&host);
        world.start(&instance(name)).unwrap();
        world.report(&host);
    }
    world
}

fn on(world: &World, host: &str) -> DesiredNetwork {
    world.state.desired_network(host, &network("net")).unwrap()
}

#[test]
fn host_gets_its_local_and_remote_nics() {
    let world = world();
    let [one, two] = ["h1", "h2"].map(|host| on(&world, host));
    assert_eq!((one.uid, one.vni), (two.uid, two.vni));
    let nic = |name| &world.get(&in_workspace(Kind::Nic, name)).detail;
    let addresses = |name| match nic(name) {
        Detail::Nic(nic) => nic.addresses.clone(),
        other => panic!("{other:?}"),
    };
    assert_eq!(one.nics[0].addresses, addresses("one"));
    assert_eq!(one.nics[0].public_addresses, [("203.0.113.0".parse().unwrap(), addresses("one")[0])]);
    let (host, hostname) = ([192, 168, 70, 2].into(), "two".to_owned());
    assert_eq!(one.remote_nics, [RemoteNic { addresses: addresses("two"), host, hostname }]);
    assert_eq!(two.remote_nics[0].host, IpAddr::from([192, 168, 70, 1]));
    assert_eq!((one.nics[0].mbit_per_second, &*one.nics[0].hostname), (1000, "one"));

    let uid = |name| world.get(&in_workspace(Kind::SecurityGroup, name)).uid;
    let [web, peers] = ["web", "peers"].map(|name| one.groups.iter().find(|group| group.uid == uid(name)));
    let rule = &web.unwrap().rules[0];
    assert_eq!((&*rule.protocols, &*rule.ports), (&[6][..], &[(80, 80), (443, 443)][..]));
    let listed = Peers::Listed { blocks: vec!["192.0.2.1/32".into()], groups: vec![uid("peers")] };
    assert_eq!(rule.peers, listed);
    let all: Vec<_> = ["one", "two"].into_iter().flat_map(addresses).collect();
    assert_eq!(peers.unwrap().members, all, "by the group of their instances");
    assert!(two.groups.iter().all(|group| group.uid != uid("web")), "nobody there is in it");
}

/// Applies a command, and returns the hosts that must be notified, with the network.
fn notified(world: &mut World, command: Command) -> BTreeSet<String> {
    let envelope = world.envelope(command);
    let applied = world.apply_envelope(&envelope);
    assert!(applied.outcome.is_ok(), "{:?}", applied.outcome);
    let notified = applied.changes.iter().flat_map(|change| world.state.hosts_to_notify(change));
    notified.map(|(host, _)| host.to_string()).collect()
}

#[test]
fn change_notifies_only_affected_hosts() {
    let mut world = world();
    world.join("h3", "a", carries(3));
    let both = BTreeSet::from(["h1".to_owned(), "h2".to_owned()]);
    let sku = |name| Urn::in_tenant(Kind::NetworkSku, "public", name);
    let put = |world: &mut World, urn: &Urn, spec| {
        let command = world.put_command(urn, spec);
        notified(world, Command::Put(Box::new(command)))
    };
    let closed = json!({"rules": [{"direction": "egress"}]});
    assert_eq!(put(&mut world, &in_workspace(Kind::SecurityGroup, "web"), closed), both);
    assert_eq!(put(&mut world, &in_workspace(Kind::SecurityGroup, "nobodys"), json!({})), BTreeSet::new());
    assert_eq!(put(&mut world, &network("other"), network_spec("10.0.0.0/16")), BTreeSet::new());
    assert_eq!(put(&mut world, &volume("loose"), volume_spec(1)), BTreeSet::new());
    assert_eq!(put(&mut world, &sku("n1k"), json!({"bandwidth": 2000, "packets": 1})), both);
    assert_eq!(put(&mut world, &sku("nobodys"), json!({"bandwidth": 1, "packets": 1})), BTreeSet::new());
    assert!(world.host_action("h3", HostAction::Cordon).is_ok());
    // A removed guest's own host is notified too, so that it can tear down the network.
    world.deleted(&instance("two"));
    let objects = world.converged_reports("h2");
    let report = crate::core::command::ReportCommand { host: "h2".into(), objects };
    assert_eq!(notified(&mut world, Command::Report(report)), both);
    assert_eq!(world.state.networks_on("h2").len(), 0);
    assert!(world.state.desired_network("h2", &network("net")).is_none());
    assert!(on(&world, "h1").remote_nics.is_empty());
}

#[test]
fn trace_ends_at_the_deciding_rule_or_route() {
    let mut world = world();
    let run_trace = |world: &World, from: &str, to: &str, port: u16| {
        let (from, connection) = Connection::between(from, to, None, Some(port));
        let trace = trace(&world.state, world.get(&instance(from)), &connection).unwrap();
        let last = trace.steps.last().unwrap().clone();
        assert_eq!(trace.passes, last.passes);
        (trace.passes, last.message)
    };
    let assert_blocked = |answer: (bool, String), message: &str| {
        assert!(!answer.0 && answer.1.contains(message), "{answer:?}")
    };
    assert_blocked(
        run_trace(&world, "two", "one", 80),
        "no rule in security group peers allows this traffic from two",
    );
    world.updated(&in_workspace(Kind::SecurityGroup, "peers"), json!({"rules": [{"direction": "egress"}]}));
    assert!(run_trace(&world, "two", "one", 80).0);
    let address = on(&world, "h1").nics[0].addresses[0].to_string();
    assert!(run_trace(&world, "two", &address, 443).0, "by its address");
    assert_blocked(
        run_trace(&world, "two", "one", 81),
        "no rule in security group peers, web allows this traffic to one",
    );
    assert_blocked(
        run_trace(&world, "one", "two", 80),
        "no rule in security group peers allows this traffic to two",
    );
    assert_blocked(run_trace(&world, "one", "10.0.1.6", 80), "no instance in the network has the address");
    world.updated(
        &in_net(Kind::RouteTable, "rt"),
        json!({"routes": [{"destinationCidrBlock": "::/0", "targetRef": "instances/later"}]}),
    );
    assert_blocked(run_trace(&world, "one", "192.168.1.1", 80), "is a private address");
    assert_blocked(run_trace(&world, "one", "192.0.2.7", 80), "no route to 192.0.2.7");
    world.created(&in_workspace(Kind::InternetGateway, "gate"), json!({}));
    world.updated(&in_net(Kind::RouteTable, "rt"), routes_to("internet-gateways/gate"));
    let outbound = run_trace(&world, "one", "192.0.2.7", 80);
    assert!(outbound.0 && outbound.1.contains("are not checked"), "{outbound:?}");

    let deleted = world.delete(&in_workspace(Kind::InternetGateway, "gate"));
    refused(
        deleted,
        RefusalClass::Conflict,
        "routes the public IPs of seca.network/v1/tenants/t1/workspaces/w1/nics/one",
    );

    assert_blocked(run_trace(&world, "one", "127.0.0.1", 80), "not a valid destination address");
    // Through a public address to an instance of the same workspace.
    let public = in_workspace(Kind::PublicIp, "ip");
    let public = world.get(&public).detail.clone();
    let Detail::PublicIp(public) = public else { panic!("{public:?}") };
    let around = public.address.to_string();
    assert_blocked(run_trace(&world, "two", &around, 80), "and the sender has no public IP");
    let open = json!({"rules": [{"direction": "ingress", "ports": {"from": 80}}, {"direction": "egress"}]});
    world.updated(&in_workspace(Kind::SecurityGroup, "web"), open);
    assert!(run_trace(&world, "two", &around, 80).0);
    assert_blocked(run_trace(&world, "two", &around, 81), "allows this traffic to one");

    for closed in ["169.254.1.1", "100.64.0.1"] {
        assert_blocked(run_trace(&world, "one", closed, 80), "is not routable");
    }

    // From outside.
    assert_blocked(run_trace(&world, "10.0.0.77", "one", 80), "not accepted as an external source address");
    assert!(run_trace(&world, "0.0.0.0", "one", 80).0);
    assert_blocked(run_trace(&world, "192.0.2.7", "one", 81), "allows this traffic to one");
    assert_blocked(run_trace(&world, "192.0.2.7", "two", 80), "two has no public IPv4 address");
    world.updated(&in_workspace(Kind::InternetGateway, "gate"), json!({"egressOnly": true}));
    assert_blocked(run_trace(&world, "0.0.0.0", "one", 80), "gateway that allows inbound connections");
    assert_blocked(run_trace(&world, "two", &around, 80), "gateway that allows inbound connections");
    world.updated(&in_workspace(Kind::InternetGateway, "gate"), json!({}));

    // Another network that reuses the same addresses.
    world.created(&network("apart"), network_spec("10.0.0.0/16"));
    let in_network = |kind, name| Urn::in_network(kind, "t1", "w1", "apart", name);
    world.created(&in_network(Kind::RouteTable, "rt"), routes_to("instances/later"));
    world.created(&in_network(Kind::Subnet, "s"), subnet_spec(json!({"ipv4": "10.0.1.0/29"})));
    world.created(&in_workspace(Kind::Nic, "far"), json!({"subnetRef": "networks/apart/subnets/s"}));
    world.created(&volume("far"), volume_spec(1));
    world.created(&instance("far"), instance_with("far", json!({"primaryNicRef": "far"})));
    assert_blocked(
        run_trace(&world, "one", "far", 80),
        "far shares no network with one and has no public IP",
    );

    // A host whose tunnel uses the other IP version.
    let tunnel_address = "fd70::2".parse().unwrap();
    let network = HostNetwork { tunnel_address, outside: true };
    world.join("h2", "a", HostReport { network: Some(network), ..host_report() });
    assert_blocked(run_trace(&world, "two", &address, 80), "no tunnel between the hosts");
    assert_eq!(on(&world, "h2").mtu, 1430);

    let unknown_peer = Connection { to: "nobody".into(), protocol: None, port: None, inbound: false };
    let refusal = trace(&world.state, world.get(&instance("one")), &unknown_peer).unwrap_err();
    assert!(refusal.detail.contains("neither an IP address nor an instance"), "{refusal:?}");
}

/// Returns `world()` with a gateway, and with everything allowed between its two running instances.
fn open_world() -> World {
    let mut world = world();
    world.created(&in_workspace(Kind::InternetGateway, "gate"), json!({}));
    world.updated(&in_net(Kind::RouteTable, "rt"), routes_to("internet-gateways/gate"));
    let rules = json!({"rules": [{"direction": "ingress"}, {"direction": "egress"}]});
    world.updated(&in_workspace(Kind::SecurityGroup, "peers"), rules);
    world
}

fn traced(world: &World, from: &str, to: &str, port: Option<u16>) -> Trace {
    let (from, connection) = Connection::between(from, to, None, port);
    trace(&world.state, world.get(&instance(from)), &connection).unwrap()
}

#[track_caller]
fn assert_ends(trace: Trace, message: &str) {
    assert!(!trace.passes && trace.steps.last().unwrap().message.contains(message), "{trace:#?}");
    assert_eq!(trace.is_unknown(), message.starts_with("unknown"), "{trace:#?}");
}

#[test]
fn a_trace_does_not_pass_unless_both_guests_are_known_to_run() {
    let mut world = open_world();
    let assert_blocked = |world: &World, message| {
        for (from, to) in [("one", "two"), ("two", "one"), ("one", "192.0.2.7"), ("0.0.0.0", "one")] {
            assert_ends(traced(world, from, to, Some(80)), message);
        }
    };
    world.stop(&instance("one")).unwrap();
    assert_blocked(&world, "one is shutting down");
    world.report("h1");
    assert_blocked(&world, "one is stopped");
    world.disconnect("h2");
    assert_blocked(&world, "one is stopped");
    world.join("h2", "a", carries(2));
    world.start(&instance("one")).unwrap();
    assert_blocked(&world, "one has not started yet");
    world.report("h1");
    assert!(traced(&world, "two", "one", Some(80)).passes);

    world.disconnect("h1");
    assert_blocked(&world, "unknown: the rules allow it, but the host of one is not reporting");
    world.join("h1", "a", carries(1));
    world.report_instance(&instance("one"), |report| report.silent = Some(true));
    assert_blocked(&world, "unknown: the rules allow it, but one has not requested its addresses");
    world.report_instance(&instance("one"), |report| {
        (report.silent, report.awaits_restart) = (Some(false), Some(true))
    });
    assert_blocked(&world, "unknown: the rules allow it, but one has changes that require a restart");
    world.report_instance(&instance("one"), |report| report.failure = failure("PausedForDiskSpace"));
    assert_blocked(&world, "unknown: the rules allow it, but one has a fault");
}

#[test]
fn a_trace_without_a_port_lists_the_ports_that_both_ends_allow() {
    let mut world = open_world();
    let allow = |world: &mut World, group, direction, ports| {
        let rule = json!({"direction": direction, "protocol": "tcp", "ports": ports});
        world.updated(&in_workspace(Kind::SecurityGroup, group), json!({"rules": [rule]}));
    };
    allow(&mut world, "web", "ingress", json!({"from": 80, "to": 90, "list": [22, 91, 443]}));
    allow(&mut world, "peers", "egress", json!({"from": 85, "to": 500}));
    for (from, ports) in
        [("0.0.0.0", "only on these ports: 22, 80-91, 443"), ("two", "only on these ports: 85-91, 443")]
    {
        let trace = traced(&world, from, "one", None);
        assert!(trace.passes && trace.steps.last().unwrap().message.ends_with(ports), "{trace:#?}");
    }
    allow(&mut world, "peers", "egress", json!({"from": 25}));
    assert_ends(
        traced(&world, "two", "one", None),
        "no rule in security group peers, web allows this traffic to one",
    );
}

#[test]
fn a_trace_to_a_public_address_of_the_workspace_notes_that_closed_blocks_are_not_checked() {
    let world = open_world();
    let public = on(&world, "h1").nics[0].public_addresses[0].0.to_string();
    let trace = traced(&world, "two", &public, Some(80));
    let has_note = trace.steps.iter().any(|step| step.message.contains("blocked ranges are not checked"));
    assert!(trace.passes && has_note, "{trace:?}");
}

#[test]
fn trace_accepts_a_public_ip_as_target() {
    let mut world = open_world();
    world.created(
        &in_workspace(Kind::PublicIp, "spare"),
        json!({"version": "IPv4", "address": "203.0.113.9"}),
    );
    let to = |address: &str| {
        let (target, connection) = Connection::between("0.0.0.0", address, None, Some(80));
        let name = name_in_path(target);
        rempart_api::check_name(&name).unwrap();
        trace_to_public_address(&world.state, &instance(&name), address_in_path(&name).unwrap(), &connection)
    };
    let public = on(&world, "h1").nics[0].public_addresses[0].0.to_string();
    assert_eq!(to(&public).unwrap(), traced(&world, "0.0.0.0", "one", Some(80)));
    assert_ends(to("203.0.113.9").unwrap(), "is not attached to an instance that has been placed");
    assert_ends(
        traced(&world, "two", "203.0.113.9", Some(80)),
        "is not attached to an instance that has been placed",
    );
    assert!(
        to("2001:db8::7").unwrap_err().detail.contains("2001:db8::7 is not a public IP of this workspace")
    );
}

#[test]
fn the_leased_addresses_of_a_running_guest_cannot_change() {
    let mut world = open_world();
    let nic = in_workspace(Kind::Nic, "two");
    world.updated(&nic, nic_spec(&["10.0.1.5"]));
    world.upgrade(4);
    for addresses in [&["10.0.1.6"][..], &["10.0.1.6", "10.0.1.5"], &["10.0.1.5", "::"], &["::"]] {
        refused(world.put(&nic, nic_spec(addresses)), RefusalClass::Conflict, "instance two is running");
    }
    world.updated(&nic, nic_spec(&["0.0.0.0", "10.0.1.6"]));
    assert_ends(traced(&world, "one", "10.0.1.6", Some(80)), "only if you add it in the guest");
    world.stop(&instance("two")).unwrap();
    refused(world.put(&nic, nic_spec(&["10.0.1.6"])), RefusalClass::Conflict, "instance two is running");
    world.report("h2");
    world.updated(&nic, nic_spec(&["10.0.1.6"]));
}

#[test]
fn secondary_addresses_cannot_move_the_router_of_a_running_guest() {
    let mut world = open_world();
    let nic = in_workspace(Kind::Nic, "one");
    world.updated(&nic, nic_spec(&["10.0.1.6"]));
    let nic = in_workspace(Kind::Nic, "two");
    world.updated(&nic, nic_spec(&["10.0.1.1", "10.0.1.2"]));
    world.upgrade(7);
    // Its router is 10.0.1.3.
    for addresses in [&["10.0.1.1"][..], &["10.0.1.1", "10.0.1.2", "10.0.1.3"]] {
        refused(world.put(&nic, nic_spec(addresses)), RefusalClass::Conflict, "instance two is running");
    }
    world.updated(&nic, nic_spec(&["10.0.1.1", "10.0.1.2", "10.0.1.4"]));
    world.updated(&nic, nic_spec(&["10.0.1.1", "10.0.1.2"]));
}

/// Gives `two` a second NIC with a public address, in a network of its own with this /24, and restarts it.
fn with_second_nic(prefix: &str) -> World {
    let mut world = open_world();
    let in_network = |kind, name| Urn::in_network(kind, "t1", "w1", "front", name);
    world.created(&network("front"), network_spec(&format!("{prefix}.0.0/16")));
    world.created(&in_network(Kind::RouteTable, "rt"), routes_to("internet-gateways/gate"));
    world.created(&in_network(Kind::Subnet, "s"), subnet_spec(json!({"ipv4": format!("{prefix}.1.0/24")})));
    world.created(&in_workspace(Kind::PublicIp, "front"), json!({"version": "IPv4"}));
    let nic = json!({"subnetRef": "networks/front/subnets/s", "addresses": [format!("{prefix}.1.77")], "publicIpRefs": ["front"]});
    world.created(&in_workspace(Kind::Nic, "front"), nic);
    let nics = json!({"primaryNicRef": "two", "additionalNicRefs": ["front"], "securityGroupRef": "peers", "antiAffinityGroup": "apart"});
    world.updated(&instance("two"), instance_with("two", nics));
    world.report("h2");
    world.restart(&instance("two")).unwrap();
    world.report("h2");
    world
}

#[test]
fn nics_that_need_routes_in_the_guest_are_explained() {
    let world = with_second_nic("10.77");
    assert_ends(
        traced(&world, "0.0.0.0", "two", Some(80)),
        "receives it on NIC front but replies through NIC two",
    );
    assert_ends(traced(&world, "two", "10.77.2.5", Some(80)), "add a route through NIC front");
    assert!(traced(&world, "one", "two", Some(80)).passes);
    assert_eq!(world.explanation(&instance("two")).unwrap().reason, "NeedsSourceRouting");

    let world = with_second_nic("10.0");
    assert_ends(
        traced(&world, "one", "two", Some(80)),
        "unknown: the rules allow it, but NICs two and front",
    );
    assert_eq!(world.explanation(&instance("two")).unwrap().reason, "OverlappingSubnets");
}
