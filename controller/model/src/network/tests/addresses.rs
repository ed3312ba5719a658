//! NIC, MAC and public addresses: each has one owner, is stable for its lifetime, and is released afterwards.

use rempart_api::{Kind, Urn};
use serde_json::json;
use uuid::Uuid;

use crate::core::command::*;
use crate::core::refusal::RefusalClass;
use crate::fixture::*;

const NIC: Kind = Kind::Nic;
const PUBLIC: Kind = Kind::PublicIp;

fn addresses(world: &World, nic: &str) -> Vec<String> {
    serde_json::from_value(world.status(&in_workspace(NIC, nic))["addresses"].clone()).unwrap()
}

fn public(world: &World, name: &str) -> String {
    world.status(&in_workspace(PUBLIC, name))["ipAddress"].as_str().unwrap().to_owned()
}

fn pool(name: &str) -> Urn {
    Urn::global(Kind::AddressPool, name)
}

/// Returns a world with address pool `p`, which has four addresses of each IP version.
fn with_pool() -> World {
    let mut world = World::with_subnet();
    world.created(&pool("p"), json!({"blocks": ["203.0.113.4/30", "2001:db8::/126"]}));
    world
}

#[test]
fn nic_gets_one_address_per_family_by_default() {
    let mut world = World::with_subnet();
    for (name, requested) in [("a", json!(null)), ("b", json!([])), ("c", json!(["0.0.0.0", "::"]))] {
        world.created(
            &in_workspace(NIC, name),
            json!({"subnetRef": "networks/net/subnets/s", "addresses": requested}),
        );
    }
    world.created(&in_workspace(NIC, "d"), json!({"subnetRef": "networks/net/subnets/s"}));
    assert_eq!(addresses(&world, "a"), ["10.0.1.2", "fd00::1"], "the router has the first address");
    assert_eq!(addresses(&world, "b"), ["10.0.1.3", "fd00::2"]);
    assert_eq!(addresses(&world, "c"), ["10.0.1.4", "fd00::3"]);
    assert_eq!(addresses(&world, "d"), ["10.0.1.5", "fd00::4"]);
    let spec = world.get(&in_workspace(NIC, "d")).spec.to_json();
    assert!(spec.get("addresses").is_none(), "omitted fields are not added to the spec");
    assert_eq!(world.history(&in_workspace(NIC, "a")), "active creating pending");
}

#[test]
fn address_has_one_owner_and_is_released_on_delete() {
    let mut world = World::with_subnet();
    world.created(&in_workspace(NIC, "a"), nic_spec(&["10.0.1.3", "fd00::99"]));
    let again = world.put(&in_workspace(NIC, "b"), nic_spec(&["10.0.1.1", "fd00::99"]));
    refused(again, RefusalClass::Conflict, "/spec/addresses/1: fd00::99 is in use by");
    assert!(world.is_gone(&in_workspace(NIC, "b")));
    world.updated(&in_workspace(NIC, "a"), nic_spec(&["10.0.1.3", "fd00::99"]));
    world.deleted(&in_workspace(NIC, "a"));
    assert!(world.is_gone(&in_workspace(NIC, "a")), "nothing holds it");
    world.created(&in_workspace(NIC, "b"), nic_spec(&["10.0.1.1", "fd00::99"]));
}

#[test]
fn nic_update_keeps_existing_addresses() {
    let mut world = World::with_subnet();
    world.created(&in_workspace(NIC, "first"), nic_spec(&["0.0.0.0"]));
    world.created(&in_workspace(NIC, "a"), nic_spec(&["0.0.0.0", "::", "10.0.1.5"]));
    assert_eq!(addresses(&world, "a"), ["10.0.1.3", "fd00::1", "10.0.1.5"]);
    world.deleted(&in_workspace(NIC, "first"));
    world.updated(&in_workspace(NIC, "a"), nic_spec(&["0.0.0.0", "::"]));
    assert_eq!(addresses(&world, "a"), ["10.0.1.3", "fd00::1"], "not the lowest that is free by now");
    world.updated(&in_workspace(NIC, "a"), nic_spec(&["10.0.1.3", "0.0.0.0"]));
    assert_eq!(addresses(&world, "a"), ["10.0.1.3", "10.0.1.2"], "never twice the same");
    let mac = world.status(&in_workspace(NIC, "a"))["macAddress"].clone();
    world.updated(&in_workspace(NIC, "a"), nic_spec(&["0.0.0.0", "0.0.0.0", "0.0.0.0"]));
    assert_eq!(addresses(&world, "a"), ["10.0.1.3", "10.0.1.2", "10.0.1.4"]);
    assert_eq!(world.status(&in_workspace(NIC, "a"))["macAddress"], mac);
}

#[test]
fn reserved_or_foreign_address_is_refused() {
    let mut world = World::with_subnet();
    for (address, message) in [
        ("10.0.1.0", "reserved"),
        ("10.0.1.7", "reserved"),
        ("10.0.1.8", "is not a usable address of 10.0.1.0/29"),
        ("fd00::", "reserved"),
        ("fd00::ffff:ffff:ffff:ffff", "reserved"),
        ("fd00:0:0:1::1", "is not a usable address of fd00::/64"),
    ] {
        let put = world.put(&in_workspace(NIC, "a"), nic_spec(&[address]));
        assert_eq!(refused(put, RefusalClass::Invalid, message), "/spec/addresses/0", "{address}");
    }
    world.created(&in_net(Kind::Subnet, "v4"), subnet_spec(json!({"ipv4": "10.0.2.0/29"})));
    let spec = json!({"subnetRef": "networks/net/subnets/v4", "addresses": ["::"]});
    refused(world.put(&in_workspace(NIC, "a"), spec), RefusalClass::Invalid, "has no IPv6 CIDR block");
}

#[test]
fn exhausted_subnet_error_gives_its_size() {
    let mut world = World::with_subnet();
    for number in 1..=6 {
        world.created(&in_workspace(NIC, &format!("n{number}")), nic_spec(&["0.0.0.0"]));
    }
    let message = "subnets/s (10.0.1.0/29): all 6 are in use";
    refused(world.put(&in_workspace(NIC, "more"), nic_spec(&["0.0.0.0"])), RefusalClass::Conflict, message);
    world.created(&in_workspace(NIC, "other-family"), nic_spec(&["::"]));
    world.deleted(&in_workspace(NIC, "n4"));
    world.created(&in_workspace(NIC, "more"), nic_spec(&["0.0.0.0"]));
    assert_eq!(addresses(&world, "more"), ["10.0.1.5"]);
}

#[test]
fn macs_are_locally_administered_and_unique() {
    let mut world = World::with_subnet();
    let mut put = world.put_command(&in_workspace(NIC, "a"), nic_spec(&[]));
    put.uid = Uuid::from_u128(0xff_ffff_ffff);
    world.apply(Command::Put(Box::new(put))).unwrap();
    let mut put = world.put_command(&in_workspace(NIC, "b"), nic_spec(&[]));
    put.uid = Uuid::from_u128((1 << 100) + 0xff_ffff_ffff);
    world.apply(Command::Put(Box::new(put))).unwrap();
    assert_eq!(world.status(&in_workspace(NIC, "a"))["macAddress"], "02:ff:ff:ff:ff:ff");
    assert_eq!(
        world.status(&in_workspace(NIC, "b"))["macAddress"],
        "02:00:00:00:00:00",
        "the next that is free"
    );
}

#[test]
fn unambiguous_subnet_resolves_without_network() {
    let mut world = World::with_subnet();
    let spec = json!({"subnetRef": "subnets/s"});
    world.created(&in_workspace(NIC, "a"), spec.clone());
    world.created(&network("other"), network_spec("10.0.0.0/16"));
    let table = Urn::in_network(Kind::RouteTable, "t1", "w1", "other", "rt");
    let twin = Urn::in_network(Kind::Subnet, "t1", "w1", "other", "s");
    world.created(&table, routes_to("instances/later"));
    world.created(&twin, subnet_spec(json!({"ipv4": "10.0.1.0/29"})));
    let put = world.put(&in_workspace(NIC, "b"), spec.clone());
    assert_eq!(refused(put, RefusalClass::Invalid, "does not specify a network"), "/spec/subnetRef");
    world.updated(&in_workspace(NIC, "a"), spec.clone());
    world.updated(&in_workspace(NIC, "a"), json!({"subnetRef": "networks/net/subnets/s"}));
    refused(world.delete(&in_net(Kind::Subnet, "s")), RefusalClass::Conflict, "is used by");
    world.deleted(&twin);
    let moved = json!({"subnetRef": "networks/other/subnets/s"});
    refused(world.put(&in_workspace(NIC, "a"), moved), RefusalClass::Invalid, "cannot be changed");
}

#[test]
fn public_ips_are_allocated_from_and_returned_to_pools() {
    let mut world = World::with_subnet();
    let any = |version: &str| json!({"version": version});
    refused(
        world.put(&in_workspace(PUBLIC, "a"), any("IPv4")),
        RefusalClass::Conflict,
        "no address pool for public IPv4 addresses",
    );
    world.created(&pool("p"), json!({"blocks": ["203.0.113.4/31"]}));
    world.created(&in_workspace(PUBLIC, "a"), any("IPv4"));
    world.created(&in_workspace(PUBLIC, "b"), any("IPv4"));
    assert_eq!([public(&world, "a"), public(&world, "b")], ["203.0.113.4", "203.0.113.5"], "all are usable");
    let message =
        "no public IPv4 address is available: all addresses in p (203.0.113.4/31, 2 addresses) are allocated";
    refused(world.put(&in_workspace(PUBLIC, "c"), any("IPv4")), RefusalClass::Conflict, message);
    world.updated(&pool("p"), json!({"blocks": ["203.0.113.4/31", "2001:db8::/64"]}));
    world.created(&in_workspace(PUBLIC, "six"), any("IPv6"));
    assert_eq!(public(&world, "six"), "2001:db8::");
    world.deleted(&in_workspace(PUBLIC, "a"));
    world.created(&in_workspace(PUBLIC, "c"), json!({"version": "IPv4", "address": "203.0.113.4"}));
    world.updated(&in_workspace(PUBLIC, "c"), any("IPv4"));
    assert_eq!(public(&world, "c"), "203.0.113.4", "kept for life");
}

#[test]
fn requested_public_ip_is_granted_or_refused() {
    let mut world = with_pool();
    let requesting = |address: &str| json!({"version": "IPv4", "address": address});
    world.created(&in_workspace(PUBLIC, "a"), requesting("203.0.113.6"));
    refused(
        world.put(&in_workspace(PUBLIC, "b"), requesting("203.0.113.6")),
        RefusalClass::Conflict,
        "203.0.113.6 is in use",
    );
    let outside = world.put(&in_workspace(PUBLIC, "b"), requesting("198.51.100.1"));
    assert_eq!(refused(outside, RefusalClass::Invalid, "not in any address pool"), "/spec/address");
    world.updated(&in_workspace(PUBLIC, "a"), requesting("203.0.113.7"));
    world.created(&in_workspace(PUBLIC, "b"), requesting("203.0.113.6"));
    let spec = json!({"subnetRef": "subnets/s", "publicIpRefs": ["a"]});
    world.created(&in_workspace(NIC, "n"), spec);
    let moved = world.put(&in_workspace(PUBLIC, "a"), requesting("203.0.113.4"));
    assert_eq!(refused(moved, RefusalClass::Conflict, "while a NIC uses it"), "/spec/address");
    let other = world.put(&in_workspace(PUBLIC, "a"), json!({"version": "IPv6"}));
    assert_eq!(refused(other, RefusalClass::Invalid, "cannot be changed"), "/spec/version");
}

#[test]
fn address_pool_keeps_allocated_blocks() {
    let mut world = with_pool();
    let blocks = |blocks: &[&str]| json!({ "blocks": blocks });
    world.created(&in_workspace(PUBLIC, "a"), json!({"version": "IPv4", "address": "203.0.113.6"}));
    refused(world.put(&pool("q"), blocks(&["203.0.113.0/24"])), RefusalClass::Conflict, "overlaps with");
    let less = world.put(&pool("p"), blocks(&["203.0.113.4/31"]));
    refused(less, RefusalClass::Conflict, "public-ips/a uses 203.0.113.6");
    refused(world.delete(&pool("p")), RefusalClass::Conflict, "public-ips/a uses 203.0.113.6");
    world.updated(&pool("p"), blocks(&["203.0.113.6/31"]));
    world.deleted(&in_workspace(PUBLIC, "a"));
    world.deleted(&pool("p"));
    assert!(world.is_gone(&pool("p")));
    for bad in ["224.0.0.0/4", "127.0.0.1/32", "0.0.0.0/0", "::1/128", "ff00::/8", "10.0.0.1/8", "x"] {
        let put = world.put(&pool("q"), blocks(&[bad]));
        assert_eq!(refused(put, RefusalClass::Invalid, ""), "/spec/blocks/0", "{bad}");
    }
    refused(world.put(&pool("q"), blocks(&[])), RefusalClass::Invalid, "1 to 64");
}

#[test]
fn the_router_address_is_assigned_last_or_on_request() {
    let mut world = World::with_subnet();
    for last in [2, 3, 4, 5, 6, 1] {
        let name = format!("nic-{last}");
        world.created(&in_workspace(NIC, &name), nic_spec(&["0.0.0.0"]));
        assert_eq!(addresses(&world, &name), [format!("10.0.1.{last}")]);
    }
    for name in ["nic-1", "nic-2"] {
        world.deleted(&in_workspace(NIC, name));
    }
    world.created(&in_workspace(NIC, "asks"), nic_spec(&["10.0.1.1"]));
}
