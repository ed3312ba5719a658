//! Public balancers: their addresses, and the hosts of their fronts.

use rempart_api::Timestamp;
use rempart_api::migration::{DrainFallback, DrainItemState};

use super::*;
use crate::core::command::network::HostUplink;
use crate::core::command::{HostAction, HostAddressesCommand};
use crate::network::trace::trace_to_public_address;

/// Joins host `hN` with a provider interface and an agent of this release.
pub(crate) fn join(world: &mut World, number: u8) {
    let (host, network) =
        (format!("h{number}"), HostNetwork { tunnel_address: [192, 168, 70, number].into(), outside: true });
    world.join(&host, "a", HostReport { network: Some(network), ..migrating_host() });
    let uplink =
        HostUplink { migration_address: Some(([192, 168, 70, number], 1).into()), ..HostUplink::default() };
    world.done(Command::Network(Box::new(NetworkCommand::Host(host, uplink))));
}

/// Runs the leader's rounds at a time that is `later_ms` ahead, and returns the balancer's hosts. No host reports its front.
pub(super) fn choose(world: &mut World, later_ms: i64) -> String {
    for _ in 0..4 {
        let changes = world.state.front_changes(Timestamp::from_unix_ms(world.clock + later_ms));
        if changes.is_empty() {
            return world.get(&balancer()).service_hosts().join(" ");
        }
        changes.into_iter().for_each(|change| world.done(Command::Network(Box::new(change))));
    }
    panic!("the choice does not settle");
}

/// Like [`choose`], but the hosts report their fronts.
pub(super) fn settle(world: &mut World) -> String {
    for host in choose(world, 0).split_whitespace() {
        let public = Some([[203, 0, 113, 8].into(), [203, 0, 113, 9].into()].into());
        let report =
            HostAddressesCommand { host: host.to_owned(), own: [].into(), reserved: [].into(), public };
        world.done(Command::HostAddresses(Box::new(report)));
    }
    choose(world, 0)
}

fn public(hosts: &[u8]) -> World {
    let mut world = world();
    hosts.iter().for_each(|number| join(&mut world, *number));
    configure(&mut world, json!({"publicIp": true})).unwrap();
    world
}

#[test]
fn fronts_stay_until_a_better_host_exists() {
    let mut world = public(&[]);
    assert_eq!(
        (settle(&mut world), world.explanation(&balancer()).unwrap().reason),
        (String::new(), "PublicIpUnreachable".to_owned())
    );
    [2, 3].into_iter().for_each(|number| join(&mut world, number));
    assert_eq!(
        (settle(&mut world), &world.status(&balancer())["hasStandby"]),
        ("h2 h3".to_owned(), &json!(true))
    );
    world.disconnect("h2");
    assert_eq!(
        (settle(&mut world), &world.status(&balancer())["hasStandby"]),
        ("h3 h2".to_owned(), &json!(false))
    );
    world.disconnect("h3");
    assert_eq!(settle(&mut world), "h3 h2");
    [3, 2, 4].into_iter().for_each(|number| join(&mut world, number));
    assert_eq!(settle(&mut world), "h3 h2");
    world.host_action("h3", HostAction::Drain(DrainFallback::default())).unwrap();
    assert_eq!(
        crate::fleet::migration::drain_status(&world.state, "h3").unwrap().remaining[0].state,
        DrainItemState::Waiting
    );
    assert_eq!(settle(&mut world), "h2 h4");
    assert_eq!(crate::fleet::migration::drain_status(&world.state, "h3").unwrap().remaining, []);
}

#[test]
fn the_only_host_of_a_balancer_cannot_be_drained() {
    let mut world = public(&[2]);
    settle(&mut world);
    world.host_action("h2", HostAction::Drain(DrainFallback::default())).unwrap();
    assert_eq!(settle(&mut world), "h2");
    assert!(
        crate::preview::preview_drain(&world.state, "h2")
            .unwrap()
            .warnings
            .concat()
            .contains("network-load-balancers/web")
    );
    assert_eq!(
        crate::fleet::migration::drain_status(&world.state, "h2").unwrap().remaining[0].state,
        DrainItemState::Blocked
    );
}

#[test]
fn hosts_without_guests_carry_the_network_as_long_as_they_have_a_front() {
    let mut world = public(&[2, 3]);
    settle(&mut world);
    let front = |world: &World, host| {
        world.state.desired_network(host, &network("default"))?.balancers.remove(0).front
    };
    let roles =
        ["h1", "h2", "h3"].map(|host| front(&world, host).map(|front| (front.hosts.len(), front.position)));
    assert_eq!(roles, [Some((2, None)), Some((2, Some(0))), Some((2, Some(1)))]);
    assert_eq!(world.status(&balancer())["publicAddresses"], json!(["203.0.113.8"]));

    let batch = world.plan(&balancer(), "delete", json!({})).unwrap().batch.unwrap();
    let deleted = changes(&mut world, Command::Batch(Box::new(batch)));
    let notified: Vec<_> = deleted.iter().flat_map(|change| world.state.hosts_to_notify(change)).collect();
    for host in ["h2", "h3"] {
        assert!(notified.iter().any(|(name, _)| **name == *host) && world.state.networks_on(host).is_empty());
    }
    assert_eq!(world.state.of_kind(Kind::PublicIp).count(), 0);
}

#[test]
fn only_the_address_that_was_allocated_for_a_balancer_is_released() {
    let mut world = public(&[2]);
    let own = in_workspace(Kind::PublicIp, "own");
    world.created(&own, json!({"version": "IPv4"}));
    world.workflow(&own, "move", json!({"nic": "web-lb"})).unwrap();
    configure(&mut world, json!({"publicIp": true})).unwrap();
    assert_eq!(settle(&mut world), "h2");
    configure(&mut world, json!({"publicIp": false})).unwrap();
    assert_eq!(Vec::from_iter(world.state.of_kind(Kind::PublicIp).map(|ip| &ip.urn)), [&own]);
    assert_eq!(settle(&mut world), "");
}

#[test]
fn a_trace_from_outside_needs_a_front_and_a_rule_of_the_members() {
    let mut world = public(&[2]);
    let last_step = |world: &World| {
        let connection =
            Connection { to: "192.0.2.1".to_owned(), protocol: None, port: Some(80), inbound: true };
        let mut trace =
            trace_to_public_address(&world.state, &instance("a"), [203, 0, 113, 8].into(), &connection)
                .unwrap();
        (trace.passes, trace.steps.pop().unwrap().message)
    };
    assert!(last_step(&world).1.contains("no host can receive"));
    settle(&mut world);
    report(&mut world, "h1", &[("a", HealthResult::Healthy)]);
    assert_eq!(
        last_step(&world),
        (false, "no rule in security group default allows this traffic to a".to_owned())
    );
    world.updated(
        &in_workspace(Kind::SecurityGroup, "default"),
        json!({"rules": [{"direction": "ingress", "ports": {"from": 8080}}]}),
    );
    assert!(last_step(&world).0);
}

#[test]
fn the_first_host_to_return_from_an_outage_gets_fronts_only_after_a_minute() {
    let mut world = public(&[2, 3, 4]);
    assert_eq!(settle(&mut world), "h2 h3");
    ["h2", "h3", "h4"].into_iter().for_each(|host| world.disconnect(host));
    join(&mut world, 4);
    assert_eq!(choose(&mut world, 0), "h2 h3");
    assert_eq!(choose(&mut world, 60_000), "h4 h2");
}

#[test]
fn a_drained_holder_waits_until_the_new_standby_has_reported() {
    let mut world = public(&[2]);
    settle(&mut world);
    join(&mut world, 3);
    world.host_action("h2", HostAction::Drain(DrainFallback::default())).unwrap();
    assert!(!crate::fleet::migration::drain_status(&world.state, "h2").unwrap().settled);
    assert_eq!(
        (choose(&mut world, 0), &world.status(&balancer())["hasStandby"]),
        ("h2 h3".to_owned(), &json!(false))
    );
    assert_eq!(settle(&mut world), "h3 h2");
}

#[test]
fn addresses_that_are_routed_to_different_hosts_cannot_share_a_balancer() {
    let mut world = public(&[2]);
    let own = in_workspace(Kind::PublicIp, "own");
    world.created(&own, json!({"version": "IPv4"}));
    let uplink = HostUplink { routed_blocks: vec!["203.0.113.9/32".to_owned()], ..HostUplink::default() };
    world.done(Command::Network(Box::new(NetworkCommand::Host("h1".to_owned(), uplink))));
    refused(
        world.workflow(&own, "move", json!({"nic": "web-lb"})).map(|_| crate::Answer::Done),
        Conflict,
        "no host receives",
    );
}
