//! Address pools and the addresses that hosts use on the external network.

use std::collections::BTreeSet;
use std::net::IpAddr;

use rempart_api::fleet::{HostNetwork, HostReport};
use rempart_api::{Kind, Urn};
use serde_json::{Value, json};

use crate::core::answer::Outcome;
use crate::core::command::*;
use crate::core::refusal::RefusalClass;
use crate::fixture::*;

fn addresses(last_octets: &[u8]) -> BTreeSet<IpAddr> {
    last_octets.iter().map(|last| IpAddr::from([192, 0, 2, *last])).collect()
}

fn report(host: &str, own: u8, public: Option<&[u8]>) -> HostAddressesCommand {
    let (own, reserved) = (addresses(&[own]), addresses(&[0, 1, 7]));
    HostAddressesCommand { host: host.into(), own, reserved, public: public.map(addresses) }
}

fn send(world: &mut World, command: HostAddressesCommand) {
    world.done(Command::HostAddresses(Box::new(command)));
}

/// Two tenants, and a pool that covers the whole external network 192.0.2.0/29.
fn world(version: u32) -> World {
    let mut world = World::at(version).with_host();
    world.created(&Urn::global(Kind::Tenant, "t2"), json!({"owners": ["alice"]}));
    world.created(&Urn::in_tenant(Kind::Workspace, "t2", "w1"), json!({}));
    world.created(&Urn::global(Kind::AddressPool, "p"), json!({"blocks": ["192.0.2.0/29"]}));
    world
}

fn public_ip(tenant: &str, name: &str) -> Urn {
    Urn::in_workspace(Kind::PublicIp, tenant, "w1", name)
}

fn allocate(world: &mut World, urn: &Urn) -> Value {
    world.created(urn, json!({"version": "IPv4"}));
    world.status(urn)["ipAddress"].clone()
}

fn request(world: &mut World, urn: &Urn, last: u8) -> Outcome {
    world.put(urn, json!({"version": "IPv4", "address": format!("192.0.2.{last}")}))
}

#[test]
fn pools_skip_addresses_of_hosts_and_of_the_provider_network() {
    let mut world = world(4);
    send(&mut world, report("h1", 2, None));
    assert_eq!(allocate(&mut world, &public_ip("t1", "a")), "192.0.2.3");
    // A host that joins later, with its tunnel endpoint in the pool as well.
    let network = HostNetwork { tunnel_address: [192, 0, 2, 5].into(), outside: true };
    world.join("h2", "a", HostReport { network: Some(network), ..host_report() });
    send(&mut world, report("h2", 4, None));
    for last in [0, 1, 2, 4, 5, 7] {
        refused(request(&mut world, &public_ip("t1", "b"), last), RefusalClass::Conflict, "is reserved");
    }
    assert_eq!(allocate(&mut world, &public_ip("t1", "b")), "192.0.2.6");
    let exhausted = world.put(&public_ip("t1", "c"), json!({"version": "IPv4"}));
    refused(exhausted, RefusalClass::Conflict, "no public IPv4 address is available");
    let why = world.state.check_own_addresses(&report("h3", 3, None)).unwrap_err();
    assert!(why.contains("192.0.2.3") && why.contains("public-ips/a"), "{why}");
}

#[test]
fn reserved_address_allocated_by_an_earlier_version_is_kept_and_flagged() {
    let (mut world, urn) = (world(3), public_ip("t1", "a"));
    let early = world.apply(Command::HostAddresses(Box::new(report("h1", 2, None))));
    refused(early, RefusalClass::Conflict, "needs cluster version 4");
    assert_eq!(allocate(&mut world, &urn), "192.0.2.0");
    world.upgrade(4);
    send(&mut world, report("h1", 2, None));
    request(&mut world, &urn, 0).unwrap();
    for flagged in [urn, Urn::global(Kind::Host, "h1")] {
        assert_eq!(world.explanation(&flagged).unwrap().reason, "AddressConflict");
    }
}

#[test]
fn released_address_waits_for_its_host_before_another_tenant_gets_it() {
    for host_is_removed in [false, true] {
        let (mut world, first, other) = (world(4), public_ip("t1", "a"), public_ip("t2", "a"));
        request(&mut world, &first, 3).unwrap();
        send(&mut world, report("h1", 2, Some(&[3])));
        world.deleted(&first);
        // Neither a restarted agent nor a repeated report confirms the withdrawal.
        send(&mut world, report("h1", 6, None));
        send(&mut world, report("h1", 2, Some(&[3])));
        refused(request(&mut world, &other, 3), RefusalClass::Conflict, "not available yet");
        assert_eq!(allocate(&mut world, &public_ip("t2", "b")), "192.0.2.4");
        assert_eq!(allocate(&mut world, &first), "192.0.2.3", "the same tenant need not wait");
        world.deleted(&first);
        if host_is_removed {
            world.deleted(&Urn::global(Kind::Host, "h1"));
        } else {
            send(&mut world, report("h1", 2, Some(&[])));
        }
        request(&mut world, &other, 3).unwrap();
    }
}
