//! Adding zones, and removing empty ones.

use rempart_api::{Kind, Urn};
use serde_json::{Value, json};
use uuid::Uuid;

use crate::core::answer::Answer;
use crate::core::command::*;
use crate::core::refusal::RefusalClass;
use crate::fixture::*;

fn region() -> Urn {
    Urn::global(Kind::Region, "eu-1")
}

fn zones(zones: &[&str]) -> Value {
    json!({"availableZones": zones, "providers": []})
}

/// Region `eu-1` with zones `a` and `b` and no host, of the cluster version at which they may change.
#[test]
fn added_zone_is_usable() {
    let mut world = World::hostless();
    let seen = |world: &mut World| {
        let report = host_report();
        let (host, zone, uid) = ("h1".to_owned(), "c".to_owned(), Uuid::from_u128(77));
        world.apply(Command::HostSeen(Box::new(HostSeen {
            host,
            uid,
            zone,
            report,
            at: None,
            key_sha256: None,
            traits: Default::default(),
        })))
    };
    refused(seen(&mut world), RefusalClass::Conflict, "available zones: a, b");
    world.updated(&region(), zones(&["a", "b", "c"]));
    assert_eq!(world.state.zones(), ["a", "b", "c"]);
    assert_eq!(seen(&mut world), Ok(Answer::Done));
    assert_eq!(
        (world.version(&region()), world.history(&region()).as_str()),
        (2, "active updating active creating pending")
    );
    // An unchanged PUT is accepted, as for every kind.
    world.updated(&region(), zones(&["a", "b", "c"]));
    assert_eq!(world.version(&region()), 3);
}

#[test]
fn providers_in_region_spec_are_not_stored() {
    let mut world = World::hostless();
    let provider = json!({"name": "seca.compute", "version": "v1", "url": "http://x"});
    world.updated(&region(), json!({"availableZones": ["a", "b"], "providers": [provider]}));
    assert_eq!(world.get(&region()).spec.to_json(), zones(&["a", "b"]));
}

#[test]
fn non_empty_zone_cannot_be_removed() {
    let mut world = World::hostless();
    let without = zones(&["a"]);
    let held = |world: &mut World, holder: &str| {
        refused(
            world.put(&region(), zones(&["a"])),
            RefusalClass::Conflict,
            &format!("because it contains {holder}; empty the zone"),
        );
        assert_eq!(world.state.zones(), ["a", "b"]);
    };
    world.join("h1", "b", host_report());
    held(&mut world, "rempart.fleet/v1/hosts/h1");
    world.deleted(&Urn::global(Kind::Host, "h1"));
    world.created(&volume("boot"), volume_spec(1));
    world.created(&instance("vm"), instance_with("boot", json!({"zone": "b"})));
    held(&mut world, "seca.compute/v1/tenants/t1/workspaces/w1/instances/vm");
    world.deleted(&instance("vm"));
    world.created(&network("net"), json!({"cidr": {"ipv4": "10.0.0.0/16"}, "skuRef": "n1k"}));
    world.created(&in_net(Kind::RouteTable, "rt"), routes_to("instances/later"));
    let mut spec = subnet_spec(json!({"ipv4": "10.0.1.0/29"}));
    spec["zone"] = json!("b");
    world.created(&in_net(Kind::Subnet, "s"), spec);
    held(&mut world, "seca.network/v1/tenants/t1/workspaces/w1/networks/net/subnets/s");
    world.deleted(&in_net(Kind::Subnet, "s"));
    world.updated(&region(), without);
    let outcome = world.put(&instance("vm"), instance_with("boot", json!({"zone": "b"})));
    assert_eq!(refused(outcome, RefusalClass::Invalid, "available zones: a"), "/spec/zone");
}

#[test]
fn resource_being_deleted_blocks_zone_removal() {
    let mut world = World::hostless();
    world.join("h1", "b", host_report());
    world.created(&volume("boot"), volume_spec(1));
    world.created(&instance("vm"), instance_with("boot", json!({"zone": "b"})));
    world.report("h1");
    world.deleted(&instance("vm"));
    let both = "rempart.fleet/v1/hosts/h1, seca.compute/v1/tenants/t1/workspaces/w1/instances/vm";
    refused(world.put(&region(), zones(&["a"])), RefusalClass::Conflict, both);
}

#[test]
fn zone_removal_refusal_truncates_its_list() {
    let mut world = World::hostless();
    for number in 1..=6 {
        world.join(&format!("h{number}"), "b", host_report());
    }
    refused(
        world.put(&region(), zones(&["a"])),
        RefusalClass::Conflict,
        "hosts/h5 and others; empty the zone",
    );
}

#[test]
fn invalid_region_put_is_refused() {
    let mut world = World::hostless();
    let pointer = |world: &mut World, spec| refused(world.put(&region(), spec), RefusalClass::Invalid, "");
    assert_eq!(pointer(&mut world, zones(&[])), "/spec/availableZones");
    assert_eq!(pointer(&mut world, zones(&["a", ""])), "/spec/availableZones/1");
    assert_eq!(pointer(&mut world, zones(&["a", "b", "a"])), "/spec/availableZones/2");
    let many: Vec<String> = (0..33).map(|number| format!("z{number}")).collect();
    assert_eq!(pointer(&mut world, json!({"availableZones": many, "providers": []})), "/spec/availableZones");
    let other = world.put(&Urn::global(Kind::Region, "eu-2"), zones(&["a"]));
    assert_eq!(refused(other, RefusalClass::Invalid, "must be eu-1, the only region"), "/metadata/name");
    let labels = [("tier".to_owned(), "gold".to_owned())].into();
    let put = PutCommand { labels, ..world.put_command(&region(), zones(&["a", "b"])) };
    assert_eq!(
        refused(world.apply(Command::Put(Box::new(put))), RefusalClass::Invalid, "not supported on a region"),
        "/labels"
    );
    refused(world.put_at_version(&region(), zones(&["a"]), 7), RefusalClass::PreconditionFailed, "version 1");
    assert_eq!(world.state.zones(), ["a", "b"]);
}

#[test]
fn zone_changes_require_their_cluster_version() {
    let mut world = World::at(1).hostless();
    refused(world.put(&region(), zones(&["a", "b", "c"])), RefusalClass::Conflict, "needs cluster version 2");
}
