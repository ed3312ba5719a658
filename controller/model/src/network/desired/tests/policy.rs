//! Tests of the installation's network policy.

use rempart_api::fleet_network::{NetworkPolicy, SMTP};
use serde_json::Value;

use super::*;

fn command(body: Value) -> Command {
    Command::Network(serde_json::from_value(body).unwrap())
}

/// Joins a host without a provider interface, which reports `uplink`.
fn join(world: &mut World, host: u8, uplink: &Value) {
    let mut report = carries(host);
    report.network.as_mut().unwrap().outside = false;
    world.join(&format!("h{host}"), "a", report);
    world.done(command(json!({"host": [format!("h{host}"), uplink]})));
}

fn new_installation() -> World {
    let mut world = open_world();
    world.upgrade(4);
    world.upgrade(5);
    assert_eq!(world.state.network_policy(), NetworkPolicy::default(), "an upgrade changes nothing");
    world.done(command(json!({"initialise": NetworkPolicy::initial(true)})));
    world
}

#[test]
fn the_uplink_requires_closed_servers_and_an_operators_choice_stays() {
    let mut world = new_installation();
    let envelope = world.envelope(command(json!({"change": {"closeServers": false}})));
    refused(world.apply_envelope(&envelope).outcome, RefusalClass::Invalid, "must stay on");
    world.done(command(json!({"change": {"hostUplink": false, "closeServers": false}})));
    world.done(command(json!({"initialise": NetworkPolicy::initial(true)})));
    assert!(!world.state.network_policy().host_uplink);
    world.done(command(json!({"change": {"hostUplink": true}})));
    assert!(world.state.network_policy().close_servers);
}

#[test]
fn a_trace_ends_at_every_server_except_for_the_api() {
    let mut world = new_installation();
    assert!(traced(&world, "two", "192.0.2.3", Some(22)).passes);
    join(&mut world, 3, &json!({"addresses": ["192.0.2.3"]}));
    world.disconnect("h3");
    world.done(command(
        json!({"controllers": {"1": {"public": ["192.0.2.9"], "api": ["192.0.2.9:8443", "10.9.0.1:8443"]}}}),
    ));
    for server in ["192.0.2.3", "192.0.2.9"] {
        assert_ends(traced(&world, "two", server, Some(22)), "is closed to instances");
    }
    assert!(["192.0.2.9", "10.9.0.1"].iter().all(|api| traced(&world, "two", api, Some(8443)).passes));
}

#[test]
fn a_trace_follows_the_uplink_of_the_host() {
    let mut world = new_installation();
    for (uplink, message) in [
        (json!({}), "has no external connectivity"),
        (json!({"forwardsIpv6": true}), "has no IPv4 connectivity"),
        (
            json!({"forwardsIpv4": true, "problems": ["Docker"]}),
            "unknown: the rules allow it, but the instance's host",
        ),
    ] {
        join(&mut world, 1, &uplink);
        assert_ends(traced(&world, "one", "192.0.2.7", Some(80)), message);
    }
    join(&mut world, 1, &json!({"forwardsIpv4": true}));
    assert!(traced(&world, "one", "192.0.2.7", Some(80)).passes);
    let (_, vxlan) =
        Connection::between("one", "192.0.2.7", Some(rempart_api::network::Protocol::Udp), Some(4789));
    assert_ends(
        trace(&world.state, world.get(&instance("one")), &vxlan).unwrap(),
        "reserved for the tunnels",
    );
    assert_ends(traced(&world, "0.0.0.0", "one", Some(80)), "is not routed to the instance's host");
}

#[test]
fn port_25_is_blocked_until_the_tenant_is_exempt() {
    let (mut world, tenant) = (new_installation(), Urn::global(Kind::Tenant, "t1"));
    assert_ends(traced(&world, "one", "192.0.2.7", Some(25)), "port 25 is blocked");
    assert!(traced(&world, "one", "192.0.2.7", None).passes && traced(&world, "one", "two", Some(25)).passes);
    refused(
        world.edit(&tenant, |put| _ = put.extensions.insert(SMTP.into(), "yes".into())),
        RefusalClass::Invalid,
        "allowed or default",
    );
    for (value, is_open) in [("allowed", true), ("default", false)] {
        let mut put = world.put_command(&tenant, world.get(&tenant).spec.to_json());
        put.extensions.insert(SMTP.into(), value.into());
        assert_eq!(notified(&mut world, Command::Put(Box::new(put))).len(), 2);
        assert_eq!(
            (traced(&world, "one", "192.0.2.7", Some(25)).passes, on(&world, "h1").blocks_smtp),
            (is_open, !is_open)
        );
    }
}

#[test]
fn guests_get_the_underlay_mtu_without_the_tunnel_headers() {
    let mut world = new_installation();
    for (underlay, guests) in [(1400, 1350), (9000, 8950)] {
        world.done(command(json!({"change": {"underlayMtu": underlay}})));
        assert_eq!(on(&world, "h1").mtu, guests);
    }
    for underlay in [0, 1349, 9001] {
        refused(
            world.apply(command(json!({"change": {"underlayMtu": underlay}}))),
            RefusalClass::Invalid,
            "from 1350 to 9000",
        );
    }
}

#[test]
fn a_check_blames_no_path_to_a_host_that_has_not_reported() {
    let mut world = new_installation();
    (1..=4)
        .for_each(|host| join(&mut world, host, &json!({"migrationAddress": format!("10.0.0.{host}:7445")})));
    world.disconnect("h4");
    world.done(command(json!("check")));
    let (round, peers) = world.state.check_order("h1", world.state.core().clock).unwrap();
    assert_eq!(peers.iter().map(|peer| peer.name).collect::<Vec<_>>(), ["h2", "h3"]);
    let later = rempart_api::Timestamp::from_unix_ms(round.unix_ms() + 60_000);
    for (host, round, peers) in
        [("h1", round, json!(["h2", "h3"])), ("h2", round, json!(["h3"])), ("h3", later, json!([]))]
    {
        world.done(command(json!({"checked": [host, {"round": round, "failures": [{"test": "tunnel", "peers": peers, "message": ""}]}]})));
    }
    for (now, third) in [(round, "running"), (later, "not-checked")] {
        let hosts = world.state.fleet_network(now).hosts;
        assert_eq!(
            json!(hosts.iter().map(|host| host.check).collect::<Vec<_>>()),
            json!(["failed", "passed", third, "not-checked"])
        );
        assert_eq!(hosts[0].failures[0].peers, ["h2"]);
        assert_eq!(world.state.check_order("h1", now).is_some(), now == round);
    }
}
