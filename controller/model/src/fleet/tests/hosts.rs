//! Hosts, placement, and explanations of failed placement.

use rempart_api::fleet::{HostReport, HypervisorHealth};
use rempart_api::{Kind, Timestamp, Urn};
use serde_json::json;
use uuid::Uuid;

use crate::core::answer::Answer;
use crate::core::command::*;
use crate::core::refusal::RefusalClass;
use crate::fixture::*;

const VM: fn() -> Urn = || instance("vm");

#[test]
fn pending_instance_explains_missing_host() {
    let mut world = World::hostless();
    world.created(&volume("boot"), volume_spec(1));
    world.created(&VM(), instance_spec("boot"));
    assert_eq!(world.history(&VM()), "pending");
    assert_eq!(world.state.waiting().map(|object| object.urn.name()).collect::<Vec<_>>(), ["vm"]);
    let why = world.explanation(&VM()).unwrap();
    assert_eq!(why.reason, "NoHost");
    assert!(why.tenant.starts_with("No host has joined"), "{}", why.tenant);
    world.updated(&VM(), instance_spec("boot"));
    assert_eq!(world.history(&VM()), "pending", "a PUT joins");

    world.join("h1", "a", host_report());
    assert!(world.explanation(&VM()).unwrap().tenant.starts_with("A suitable host was found"));
    assert_eq!(world.place(&VM(), "h1"), Ok(Answer::Done));
    assert_eq!(world.history(&VM()), "creating pending");
    assert_eq!(world.state.waiting().count(), 0);
    world.report("h1");
    assert_eq!(world.history(&VM()), "active creating pending");
    assert_eq!(world.version(&VM()), 2, "one PUT more than the creation");
}

#[test]
fn rejected_hosts_are_counted_but_not_named() {
    let mut world = World::hostless();
    let report = host_report;
    world.join("secret-1", "b", report());
    world.join("secret-2", "b", report());
    world.join("secret-3", "a", report());
    world.disconnect("secret-3");
    let mut down = report();
    down.hypervisor.available = false;
    world.join("secret-4", "a", down);
    let mut legacy = report();
    legacy.virtualization.uefi = false;
    world.join("secret-5", "a", legacy);
    world.join("secret-6", "a", HostReport { vcpus: 0, ..report() });
    world.join("secret-7", "a", HostReport { memory_mib: 1023, ..report() });
    world.created(&volume("boot"), volume_spec(1));
    world.created(&VM(), instance_spec("boot"));
    let why = world.explanation(&VM()).unwrap();
    for message in [
        "2 in another zone",
        "1 unreachable",
        "1 with an unavailable hypervisor",
        "1 without UEFI firmware",
        "1 with insufficient vCPUs",
        "1 smaller than the instance",
    ] {
        assert!(why.tenant.contains(message), "{message}: {}", why.tenant);
    }
    assert!(
        !why.tenant.contains("secret") && why.operator.contains("secret-6 with insufficient vCPUs"),
        "{why:?}"
    );
}

#[test]
fn stale_placement_proposal_leaves_instance_pending() {
    let mut world = World::new();
    for name in ["one", "two"] {
        world.created(&volume(name), volume_spec(1));
    }
    world.created(&Urn::in_tenant(Kind::InstanceSku, "t1", "big"), json!({"vCPU": 1, "ram": 16}));
    let big = |boot: &str| instance_with(boot, json!({"skuRef": "skus/big"}));
    for host in ["h1", "nobody"] {
        let name = format!("vm-{host}");
        let boot = if host == "h1" { "one" } else { "two" };
        let put = PutCommand { host: Some(host.into()), ..world.put_command(&instance(&name), big(boot)) };
        world.apply(Command::Put(Box::new(put))).unwrap();
    }
    assert_eq!(world.history(&instance("vm-h1")), "creating pending");
    assert_eq!(world.history(&instance("vm-nobody")), "pending");
    refused(
        world.place(&instance("vm-nobody"), "h1"),
        RefusalClass::Conflict,
        "cannot run the instance: Memory",
    );
    refused(
        world.place(&instance("vm-h1"), "h1"),
        RefusalClass::Conflict,
        "no longer exists or is already placed",
    );
    world.deleted(&instance("vm-h1"));
    refused(
        world.place(&instance("vm-nobody"), "h1"),
        RefusalClass::Conflict,
        "cannot run the instance: Memory",
    );
    world.report("h1");
    let volume = crate::Allocation { disk_mib: 1 << 10, volumes: 1, ..crate::Allocation::default() };
    assert_eq!(world.state.allocated("h1"), volume, "its volume keeps its place");
    assert_eq!(world.place(&instance("vm-nobody"), "h1"), Ok(Answer::Done));
    assert_eq!(
        world.state.allocated("h1"),
        crate::Allocation { vcpus: 1, memory_mib: 16 << 10, disk_mib: 2 << 10, instances: 1, volumes: 2 }
    );
}

#[test]
fn place_refuses_other_kinds() {
    let mut world = World::new();
    world.created(&volume("data"), volume_spec(1));
    refused(world.place(&volume("data"), "h1"), RefusalClass::Conflict, "cannot run the instance");
    let place = PlaceCommand { uid: Uuid::from_u128(99 << 90), host: "h1".into() };
    refused(
        world.apply(Command::Place(place)),
        RefusalClass::Conflict,
        "no longer exists or is already placed",
    );
}

#[test]
fn unreachable_host_is_explained_until_it_returns() {
    let mut world = World::with_running_instance();
    world.disconnect("h1");
    let since = world.state.core().clock.to_string().replace(".000Z", "Z");
    let why = world.explanation(&VM()).unwrap();
    assert_eq!(why.reason, "HostUnreachable");
    assert!(!why.tenant.contains("h1") && why.tenant.contains(&since), "{}", why.tenant);
    assert!(why.operator.contains("host h1") && why.operator.contains("rempart-agent"), "{}", why.operator);
    assert!(world.history(&VM()).starts_with("active"), "its guest may well be running");
    let host = Urn::global(Kind::Host, "h1");
    assert_eq!(world.history(&host), "error active creating pending");
    assert_eq!(world.explanation(&host).unwrap().reason, "Unreachable");
    let rows = world.stored_objects();
    world.disconnect("h1");
    assert_eq!(world.stored_objects(), rows);
    world.join("h1", "a", host_report());
    assert_eq!(world.history(&host), "active updating error active creating pending");
    assert_eq!((world.explanation(&VM()), world.explanation(&host)), (None, None));
}

#[test]
fn stale_unreachable_verdict_is_ignored() {
    let mut world = World::with_running_instance();
    let host = Urn::global(Kind::Host, "h1");
    let changed_index = Some(world.get(&host).changed_index);
    let verdict = || Command::HostUnreachable(HostName { host: "h1".into(), changed_index });
    world.join("h1", "a", host_report());
    world.done(verdict());
    assert_eq!(world.history(&host), "active creating pending");
    let changed_index = Some(world.get(&host).changed_index);
    world.done(Command::HostUnreachable(HostName { host: "h1".into(), changed_index }));
    assert_eq!(world.history(&host), "error active creating pending");
}

#[test]
fn unavailable_hypervisor_is_explained_until_it_recovers() {
    let mut world = World::with_running_instance();
    let mut report = host_report();
    report.hypervisor = HypervisorHealth {
        available: false,
        reason: "qemu:///system: Connection refused".into(),
        since: Some(Timestamp::from_unix_ms(START)),
    };
    world.join("h1", "a", report);
    let why = world.explanation(&VM()).unwrap();
    assert_eq!(why.reason, "HypervisorUnavailable");
    assert!(!why.tenant.contains("h1") && !why.tenant.contains("qemu") && why.tenant.contains("2027-01-15T"));
    assert!(why.operator.contains("libvirtd on host h1") && why.operator.contains("Connection refused"));
    world.join("h1", "a", host_report());
    assert_eq!(world.explanation(&VM()), None);
}

#[test]
fn host_seen_validates_zone_and_name() {
    let mut world = World::new();
    let uid = world.get(&Urn::global(Kind::Host, "h1")).uid;
    let seen = |host: &str, zone: &str, uid| {
        Command::HostSeen(Box::new(HostSeen {
            host: host.into(),
            uid,
            zone: zone.into(),
            report: host_report(),
            at: None,
            key_sha256: None,
            traits: Default::default(),
        }))
    };
    let fresh = Uuid::from_u128(50 << 90);
    refused(world.apply(seen("h2", "c", fresh)), RefusalClass::Conflict, "available zones: a, b");
    refused(world.apply(seen("h/2", "a", fresh)), RefusalClass::Conflict, "host name");
    refused(world.apply(seen("h2", "a", uid)), RefusalClass::Conflict, "in use");
    world.done(seen("h1", "a", fresh));
    assert_eq!(world.get(&Urn::global(Kind::Host, "h1")).uid, uid, "a known host keeps its identity");
    refused(
        world.apply(Command::HostUnreachable(HostName { host: "h2".into(), changed_index: None })),
        RefusalClass::NotFound,
        "hosts/h2 does not exist",
    );
}

#[test]
fn unmanaged_domains_are_shown_to_operators() {
    let mut world = World::new();
    let mut report = host_report();
    report.unexpected_domains = vec![rempart_api::fleet::UnexpectedDomain {
        uuid: "u".into(),
        name: "by-hand".into(),
        running: true,
    }];
    world.join("h1", "a", report);
    let why = world.explanation(&Urn::global(Kind::Host, "h1")).unwrap();
    assert!(why.reason == "UnexpectedDomains" && why.operator.contains("by-hand"));
}

#[test]
fn placement_is_stable_and_pins_later_instances() {
    let mut world = World::with_active_instance();
    world.join("h2", "a", HostReport { memory_mib: 64 << 10, ..host_report() });
    world.created(&volume("boot2"), volume_spec(1));
    world.created(&instance("vm2"), instance_spec("boot2"));
    assert_eq!(&*world.get(&instance("vm2")).placement().unwrap().host, "h2", "most free memory");
    world.created(&volume("data"), volume_spec(1));
    world.updated(&instance("vm2"), instance_with("boot2", data_volumes(&["data"])));
    world.report("h2");
    world.updated(&instance("vm2"), instance_spec("boot2"));
    world.report("h2");
    let moved = world.put(&VM(), instance_with("boot", data_volumes(&["data"])));
    refused(moved, RefusalClass::Conflict, "has its data where this instance does not run");
    world.created(&volume("boot3"), volume_spec(1));
    world.created(&instance("vm3"), instance_with("boot3", data_volumes(&["data"])));
    assert_eq!(&*world.get(&instance("vm3")).placement().unwrap().host, "h2");
    world.disconnect("h2");
    world.deleted(&instance("vm3"));
    assert_eq!(world.explanation(&instance("vm3")).unwrap().reason, "HostUnreachable");
}

/// A repeated self-report needs no log entry; a new or unconfirmed one does.
#[test]
fn unchanged_host_report_is_detected() {
    let mut world = World::hostless();
    assert!(world.enrol("h1", '1', Some("a")).is_ok());
    let seen = HostSeen {
        host: "h1".into(),
        uid: Uuid::from_u128(0x5eef),
        zone: "a".into(),
        report: host_report(),
        at: None,
        key_sha256: Some("1".repeat(64)),
        traits: Default::default(),
    };
    assert!(!world.state.knows_host(&seen), "it has not introduced itself yet");
    world.done(Command::HostSeen(Box::new(seen.clone())));
    assert!(world.state.knows_host(&seen));
    let other = |change: fn(&mut HostSeen)| {
        let mut seen = seen.clone();
        change(&mut seen);
        seen
    };
    for changed in [
        other(|seen| seen.host = "h2".into()),
        other(|seen| seen.zone = "b".into()),
        other(|seen| seen.report.memory_mib += 1),
        other(|seen| seen.key_sha256 = Some("2".repeat(64))),
        other(|seen| seen.key_sha256 = None),
    ] {
        assert!(!world.state.knows_host(&changed), "{changed:?}");
    }
    world.disconnect("h1");
    assert!(!world.state.knows_host(&seen), "it is back, which is news");
}

#[test]
fn host_reboot_is_recorded_in_the_history_of_running_instances() {
    for (version, expected) in [(3, 0), (4, 1)] {
        let mut world = World::at(version).with_running_instance();
        let urn = world.state.of_kind(Kind::Instance).next().unwrap().urn.clone();
        world.disconnect("h1");
        let message = world.explanation(&urn).unwrap().tenant;
        assert!(
            message.contains("may be running or down") && message.contains("contact your operator"),
            "{message}"
        );
        for _ in 0..2 {
            world.join("h1", "a", HostReport { boot_id: "next boot".into(), ..host_report() });
        }
        world.report("h1");
        let status = world.status(&urn);
        let conditions = status["conditions"].as_array().unwrap().iter();
        assert_eq!(
            conditions.filter(|entry| entry["reason"] == "HostRebooted").count(),
            expected,
            "{status}"
        );
        assert_eq!(status["state"], "active");
    }
}
