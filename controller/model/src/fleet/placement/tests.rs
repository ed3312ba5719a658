use rempart_api::fleet::{DiskUsage, HostNetwork, HostReport};
use serde_json::json;

use super::*;
use crate::core::command::{Command, HostAction};
use crate::core::version::ClusterVersion;
use crate::fixture::*;

/// A world with instance `vm` (1 CPU, 1 GB, zone `a`, UEFI) waiting, and no host.
fn waiting() -> World {
    let mut world = World::hostless();
    world.created(&volume("boot"), volume_spec(1));
    world.created(&instance("vm"), instance_spec("boot"));
    world
}

/// Asserts the rule, if any, by which `h1` rejects `vm`.
fn check(world: &World, expected: Result<(), PlacementRule>) {
    let vm = world.get(&instance("vm"));
    assert_eq!(fits(&world.state, vm, "h1").map(drop), expected);
    chosen(world, expected.map(|()| "h1").map_err(|rule| [(rule, 1)].into()));
}

/// Asserts the host chosen for `vm`, or the rejection counts by rule.
fn chosen(world: &World, expected: Result<&str, BTreeMap<PlacementRule, usize>>) {
    let vm = world.get(&instance("vm"));
    let verdict = verdict(&world.state, vm);
    assert_eq!(choose(&world.state, vm), verdict.host, "the index agrees with a full scan");
    assert_eq!(verdict.host.as_deref().ok_or(verdict.refusals), expected);
}

fn with_host(zone: &str, change: impl FnOnce(&mut HostReport)) -> World {
    let mut world = waiting();
    let mut report = host_report();
    change(&mut report);
    world.join("h1", zone, report);
    world
}

#[test]
fn a_host_that_meets_every_rule_is_chosen() {
    check(&with_host("a", |_| {}), Ok(()));
}

#[test]
fn physical_memory_limits_size_despite_overcommit() {
    let mut world = with_host("a", |report| report.memory_mib = 1023);
    overcommit(&mut world, 400, 1000, 100);
    chosen(&world, Err([(PlacementRule::PhysicalSize, 1)].into()));
    // Log entries that predate this rule still apply.
    assert_eq!(fits(&world.state, world.get(&instance("vm")), "h1").map(drop), Ok(()));
}

#[test]
fn no_hosts_gives_no_refusals() {
    let world = waiting();
    let vm = world.get(&instance("vm"));
    chosen(&world, Err(BTreeMap::new()));
    assert_eq!(fits(&world.state, vm, "h1"), Err(PlacementRule::Unknown));
}

#[test]
fn host_in_another_zone_is_rejected() {
    check(&with_host("b", |_| {}), Err(PlacementRule::Zone));
}

#[test]
fn unreachable_host_is_rejected() {
    let mut world = with_host("a", |_| {});
    world.disconnect("h1");
    check(&world, Err(PlacementRule::Unreachable));
}

#[test]
fn host_without_hypervisor_is_rejected() {
    check(&with_host("a", |report| report.hypervisor.available = false), Err(PlacementRule::Hypervisor));
}

#[test]
fn uefi_instance_rejects_host_without_firmware() {
    check(&with_host("a", |report| report.virtualization.uefi = false), Err(PlacementRule::Firmware));
}

#[test]
fn bios_instance_needs_no_uefi() {
    let mut world = World::hostless();
    world.created(&volume("source"), volume_spec(1));
    let source = "workspaces/w1/block-storages/source";
    let image = json!({"blockStorageRef": source, "cpuArchitecture": "amd64", "boot": "BIOS"});
    world.created(&Urn::in_tenant(Kind::Image, "t1", "i"), image);
    world.created(&volume("boot"), json!({"sizeGB": 1, "skuRef": "rd100", "sourceImageRef": "i"}));
    world.created(&instance("vm"), instance_spec("boot"));
    let mut report = host_report();
    report.virtualization.uefi = false;
    world.join("h1", "a", report);
    check(&world, Ok(()));
}

#[test]
fn host_without_the_volume_is_rejected() {
    let mut world = World::hostless();
    world.join("h2", "a", host_report());
    world.created(&volume("boot"), volume_spec(1));
    world.created(&instance("first"), instance_spec("boot"));
    world.deleted(&instance("first"));
    world.report("h2");
    world.disconnect("h2");
    world.created(&instance("vm"), instance_spec("boot"));
    world.join("h1", "a", host_report());
    let vm = world.get(&instance("vm"));
    assert_eq!(fits(&world.state, vm, "h1"), Err(PlacementRule::VolumeReach));
    chosen(&world, Err([(PlacementRule::Unreachable, 1), (PlacementRule::VolumeReach, 1)].into()));
}

#[test]
fn anti_affinity_applies_within_a_workspace() {
    let group = json!({"antiAffinityGroup": "apart"});
    let mut world = with_host("a", |_| {});
    world.created(&workspace("w2"), json!({}));
    let in_w2 = |kind, name| Urn::in_workspace(kind, "t1", "w2", name);
    world.created(&in_w2(Kind::BlockStorage, "boot"), volume_spec(1));
    world.created(&in_w2(Kind::Instance, "other"), instance_with("boot", group.clone()));
    world.updated(&instance("vm"), instance_with("boot", group.clone()));
    check(&world, Ok(()));
    world.created(&volume("boot2"), volume_spec(1));
    world.created(&instance("second"), instance_with("boot2", group.clone()));
    check(&world, Err(PlacementRule::AntiAffinity));
    world.updated(&instance("vm"), instance_with("boot", json!({"antiAffinityGroup": "other"})));
    check(&world, Ok(()));
}

#[test]
fn vcpus_are_overcommitted_fourfold() {
    let mut world = with_host("a", |report| report.vcpus = 1);
    world.created(&Urn::in_tenant(Kind::InstanceSku, "t1", "three"), json!({"vCPU": 3, "ram": 1}));
    world.created(&volume("boot2"), volume_spec(1));
    world.created(&instance("big"), instance_with("boot2", json!({"skuRef": "three"})));
    check(&world, Ok(()));
    world.created(&volume("boot3"), volume_spec(1));
    world.created(&instance("last"), instance_spec("boot3"));
    check(&world, Err(PlacementRule::Vcpus));
}

#[test]
fn memory_is_not_overcommitted() {
    let mut world = with_host("a", |report| report.memory_mib = 1024);
    check(&world, Ok(()));
    world.created(&volume("boot2"), volume_spec(1));
    world.created(&instance("first"), instance_spec("boot2"));
    check(&world, Err(PlacementRule::Memory));
}

#[test]
fn instance_with_deleted_sku_fits_nowhere() {
    let mut world = with_host("a", |_| {});
    world.deleted(&Urn::in_tenant(Kind::InstanceSku, "public", "seca.dxs"));
    check(&world, Err(PlacementRule::InstanceSize));
}

/// Adds an enrolled host, which limits volumes to its disk: 4 CPUs, 16 GB, `disk_gb`.
fn enrolled(world: &mut World, host: &str, disk_gb: u64) {
    world.enrol(host, 'a', Some("a")).unwrap();
    world.connect(host, 'a', "a").unwrap();
    let report = HostReport { disk_mib: disk_gb << 10, ..host_report() };
    world.join(host, "a", report);
}

fn overcommit(world: &mut World, vcpu: u32, memory: u32, disk: u32) {
    let overcommit = json!({"vcpuPercent": vcpu, "memoryPercent": memory, "diskPercent": disk});
    world.updated(&Urn::global(Kind::Host, "h1"), json!({"zone": "a", "overcommit": overcommit}));
}

#[test]
fn joining_host_is_rejected() {
    let mut world = waiting();
    world.created(&Urn::global(Kind::Host, "h1"), json!({"zone": "a"}));
    check(&world, Err(PlacementRule::Joining));
    world.enrol("h1", 'a', None).unwrap();
    check(&world, Err(PlacementRule::Joining));
}

#[test]
fn revoked_host_is_rejected_until_it_enrols_again() {
    let mut world = waiting();
    enrolled(&mut world, "h1", 1);
    check(&world, Ok(()));
    world.host_action("h1", HostAction::Revoke).unwrap();
    check(&world, Err(PlacementRule::Revoked));
    world.enrol("h1", 'b', None).unwrap();
    check(&world, Err(PlacementRule::Unreachable));
    world.connect("h1", 'b', "a").unwrap();
    check(&world, Ok(()));
}

#[test]
fn cordoned_host_is_rejected_but_keeps_instances() {
    let mut world = with_host("a", |_| {});
    world.created(&volume("boot2"), volume_spec(1));
    world.created(&instance("before"), instance_spec("boot2"));
    world.host_action("h1", HostAction::Cordon).unwrap();
    check(&world, Err(PlacementRule::Cordoned));
    assert_eq!(world.place(&instance("vm"), "h1").unwrap_err().class, crate::RefusalClass::Conflict);
    world.report("h1");
    world.start(&instance("before")).unwrap();
    world.host_action("h1", HostAction::Uncordon).unwrap();
    check(&world, Ok(()));
}

#[test]
fn disk_allocation_follows_overcommit() {
    let mut world = waiting();
    enrolled(&mut world, "h1", 3);
    world.created(&volume("boot2"), volume_spec(3));
    world.created(&instance("big"), instance_spec("boot2"));
    check(&world, Err(PlacementRule::Disk));
    overcommit(&mut world, 400, 100, 150);
    check(&world, Ok(()));
    overcommit(&mut world, 400, 100, 100);
    world.place(&instance("vm"), "h1").unwrap_err();
    world.deleted(&instance("big"));
    world.report("h1");
    check(&world, Err(PlacementRule::Disk));
    world.deleted(&volume("boot2"));
    check(&world, Err(PlacementRule::Disk));
    world.report("h1");
    check(&world, Ok(()));
}

/// Reports the free space of `h1`, whose 100 GiB disk has a reserve of 10 GiB.
fn free_gib(world: &mut World, free_gib: u64) {
    let disk = DiskUsage {
        size_mib: 100 << 10,
        free_mib: free_gib << 10,
        reserve_mib: 10 << 10,
        ..DiskUsage::default()
    };
    world.join("h1", "a", HostReport { disk: Some(disk), ..host_report() });
}

#[test]
fn nearly_full_disk_takes_no_new_volumes() {
    let mut world = with_host("a", |_| {});
    world.state.core.version = ClusterVersion::NEWEST;
    overcommit(&mut world, 400, 100, 1000);
    free_gib(&mut world, 10);
    check(&world, Ok(()));
    free_gib(&mut world, 9);
    check(&world, Err(PlacementRule::DiskNearlyFull));
    let why = world.explanation(&instance("vm")).unwrap();
    assert!(why.tenant.contains("1 with a nearly full disk") && !why.tenant.contains("h1"), "{}", why.tenant);
    assert!(why.operator.contains("h1 with a nearly full disk"), "{}", why.operator);
    let waited = world.state.capacity_changed();
    free_gib(&mut world, 50);
    assert!(world.state.capacity_changed() > waited, "who waits is looked at again");
    world.place(&instance("vm"), "h1").unwrap();
    // An instance that needs no new disk space is still placed there, but no volume grows.
    free_gib(&mut world, 9);
    refused(
        world.put(&volume("boot"), volume_spec(2)),
        crate::RefusalClass::Conflict,
        "not enough free space for another 1 GB",
    );
    world.deleted(&instance("vm"));
    world.report("h1");
    world.created(&instance("vm"), instance_spec("boot"));
    check(&world, Ok(()));
}

#[test]
fn only_unplaced_volumes_need_space() {
    let mut world = World::hostless();
    for name in ["boot", "data", "more"] {
        world.created(&volume(name), volume_spec(1));
    }
    world.created(&instance("vm"), instance_with("boot", data_volumes(&["data", "more"])));
    enrolled(&mut world, "h1", 2);
    check(&world, Err(PlacementRule::Disk));
    enrolled(&mut world, "h1", 3);
    check(&world, Ok(()));
    world.place(&instance("vm"), "h1").unwrap();
    assert_eq!(world.state.allocated("h1").disk_mib, 3 << 10);
    assert_eq!(world.state.allocated("h1").volumes, 3);
    world.deleted(&instance("vm"));
    world.report("h1");
    world.created(&instance("vm"), instance_with("boot", data_volumes(&["data", "more"])));
    check(&world, Ok(()));
}

#[test]
fn volumes_attached_or_grown_later_need_space_too() {
    let mut world = waiting();
    enrolled(&mut world, "h1", 2);
    world.place(&instance("vm"), "h1").unwrap();
    world.report("h1");
    for name in ["small", "large"] {
        world.created(&volume(name), volume_spec(if name == "small" { 1 } else { 2 }));
    }
    let attach =
        |world: &mut World, name| world.put(&instance("vm"), instance_with("boot", data_volumes(&[name])));
    refused(attach(&mut world, "large"), crate::RefusalClass::Conflict, "not enough free space for 2 GB");
    refused(
        world.put(&volume("boot"), volume_spec(3)),
        crate::RefusalClass::Conflict,
        "not enough free space for another 2 GB",
    );
    attach(&mut world, "small").unwrap();
    refused(
        world.put(&volume("boot"), volume_spec(2)),
        crate::RefusalClass::Conflict,
        "not enough free space for another 1 GB",
    );
    overcommit(&mut world, 400, 100, 200);
    world.updated(&volume("boot"), volume_spec(2));
    assert_eq!(world.state.allocated("h1").disk_mib, 3 << 10);
}

#[test]
fn legacy_host_has_no_disk_limit() {
    let mut world = World::hostless();
    world.created(&volume("boot"), volume_spec(1000));
    world.created(&instance("vm"), instance_spec("boot"));
    world.join("h1", "a", host_report());
    check(&world, Ok(()));
}

#[test]
fn cpu_and_memory_overcommit_is_configurable() {
    let mut world = waiting();
    enrolled(&mut world, "h1", 100);
    overcommit(&mut world, 10, 100, 100);
    check(&world, Err(PlacementRule::Vcpus));
    overcommit(&mut world, 25, 10, 100);
    check(&world, Ok(()));
    world.join("h1", "a", HostReport { memory_mib: 2047, disk_mib: 1 << 20, ..host_report() });
    overcommit(&mut world, 25, 50, 100);
    check(&world, Err(PlacementRule::Memory));
    overcommit(&mut world, 25, 51, 100);
    check(&world, Ok(()));
}

#[test]
fn foreign_architecture_fits_nowhere() {
    let mut world = World::hostless();
    world.created(&volume("source"), volume_spec(1));
    let image = json!({"blockStorageRef": "workspaces/w1/block-storages/source", "cpuArchitecture": "arm64"});
    world.created(&Urn::in_tenant(Kind::Image, "t1", "i"), image);
    world.created(&volume("boot"), json!({"sizeGB": 1, "skuRef": "rd100", "sourceImageRef": "i"}));
    world.created(&instance("vm"), instance_spec("boot"));
    world.join("h1", "a", host_report());
    chosen(&world, Err([(PlacementRule::Architecture, 1)].into()));
}

/// Checked at admission only: existing log entries were accepted without it.
#[test]
fn sku_and_image_must_share_an_architecture() {
    let mut world = World::hostless();
    world.created(&volume("source"), volume_spec(1));
    let image = json!({"blockStorageRef": "workspaces/w1/block-storages/source", "cpuArchitecture": "arm64"});
    world.created(&Urn::in_tenant(Kind::Image, "t1", "i"), image);
    let boot = json!({"sizeGB": 1, "skuRef": "rd100", "sourceImageRef": "i"});
    world.created(&volume("boot"), boot);
    world.created(&volume("blank"), volume_spec(1));
    let try_put = |world: &mut World, name: &str, boot: &str| {
        let put = world.put_command(&instance(name), instance_spec(boot));
        check_architecture(&world.state, &put).map_err(|refusal| refusal.detail)
    };
    let sized = |world: &mut World, key: &str, value: &str| {
        let urn = Urn::in_tenant(Kind::InstanceSku, "public", "seca.dxs");
        let mut put = world.put_command(&urn, json!({"vCPU": 1, "ram": 1}));
        put.labels.insert(key.to_owned(), value.to_owned());
        world.apply(Command::Put(Box::new(put))).unwrap();
    };
    assert_eq!(try_put(&mut world, "vm", "boot"), Ok(()), "the size does not say");
    for (key, value) in [("Architecture", "amd64"), ("architecture", "AMD64")] {
        sized(&mut world, key, value);
        let why = try_put(&mut world, "vm", "boot").unwrap_err();
        assert!(why.contains("/spec/bootVolume/deviceRef: the image is built for arm64"), "{why}");
        assert_eq!(try_put(&mut world, "vm", "blank"), Ok(()), "there is no image");
    }
    for (key, value) in [("Architecture", "arm64"), ("Architecture", "riscv"), ("arch", "amd64")] {
        sized(&mut world, key, value);
        assert_eq!(try_put(&mut world, "vm", "boot"), Ok(()), "{key}={value}");
    }
    world.created(&instance("vm"), instance_spec("boot"));
    sized(&mut world, "Architecture", "amd64");
    assert_eq!(try_put(&mut world, "vm", "boot"), Ok(()), "what is there already may be changed otherwise");
}

#[test]
fn capacity_changed_tracks_only_relevant_changes() {
    let mut world = waiting();
    world.join("h1", "a", host_report());
    world.place(&instance("vm"), "h1").unwrap();
    let index = |world: &World| world.state.applied_index();
    let mut quiet = world.state.capacity_changed();
    let mut check = |world: &World, changed: bool, description: &str| {
        assert_eq!(
            world.state.capacity_changed(),
            if changed { index(world) } else { quiet },
            "{description}"
        );
        quiet = world.state.capacity_changed();
    };
    world.report("h1");
    check(&world, false, "a report");
    world.start(&instance("vm")).unwrap();
    check(&world, false, "a start");
    world.created(&volume("boot2"), volume_spec(1));
    check(&world, false, "a volume");
    world.join("h1", "a", HostReport { boot_id: "2".into(), ..host_report() });
    check(&world, false, "the same host once more");
    world.join("h1", "a", HostReport { memory_mib: 1 << 20, ..host_report() });
    check(&world, true, "a larger host");
    world.created(&instance("second"), instance_spec("boot2"));
    assert!(world.get(&instance("second")).placement().is_some());
    check(&world, false, "an instance that did not wait");
    world.disconnect("h1");
    check(&world, true, "a host that changed");
    world.deleted(&instance("second"));
    check(&world, false, "a deletion that was asked for");
    world.report("h1");
    check(&world, true, "an instance that went");
    world.created(&instance("third"), instance_spec("boot2"));
    check(&world, true, "an instance that waits");
    world.created(&Urn::in_tenant(Kind::InstanceSku, "t1", "new"), json!({"vCPU": 1, "ram": 1}));
    check(&world, true, "a new size");
}

#[test]
fn waiting_after_resumes_from_the_cursor() {
    let mut world = World::hostless();
    for name in ["a", "b", "c"] {
        world.created(&volume(name), volume_spec(1));
        world.created(&instance(name), instance_spec(name));
    }
    let after = |name: &str| -> Vec<String> {
        let last = world.get(&instance(name)).urn.clone();
        world.state.waiting_after(&last).map(|object| object.urn.name().to_owned()).collect()
    };
    assert_eq!(after("b"), ["c", "a", "b"]);
    assert_eq!(after("c"), ["a", "b", "c"]);
}

#[test]
fn verdicts_are_cached_by_demand() {
    let mut world = waiting();
    world.created(&volume("boot2"), volume_spec(1));
    world.created(&instance("vm2"), instance_spec("boot2"));
    let verdicts = VerdictCache::default();
    let verdict_of = |name| verdicts.of(&world.state, world.get(&instance(name)));
    assert!(Rc::ptr_eq(&verdict_of("vm"), &verdict_of("vm2")));
}

#[test]
fn most_free_memory_wins_then_first_name() {
    let mut world = waiting();
    for host in ["h3", "h2", "h4"] {
        world.join(host, "a", host_report());
    }
    chosen(&world, Ok("h2"));
    world.created(&volume("boot2"), volume_spec(1));
    world.created(&instance("other"), instance_spec("boot2"));
    assert_eq!(world.get(&instance("other")).placement().map(|placement| &*placement.host), Some("h2"));
    chosen(&world, Ok("h3"));
}

#[test]
fn rule_descriptions_are_distinct_phrases() {
    let rules = [
        PlacementRule::Unknown,
        PlacementRule::InstanceSize,
        PlacementRule::Zone,
        PlacementRule::Joining,
        PlacementRule::Revoked,
        PlacementRule::Unreachable,
        PlacementRule::Hypervisor,
        PlacementRule::Cordoned,
        PlacementRule::Architecture,
        PlacementRule::Firmware,
        PlacementRule::VolumeReach,
        PlacementRule::AntiAffinity,
        PlacementRule::Vcpus,
        PlacementRule::Memory,
        PlacementRule::Disk,
    ];
    let descriptions: std::collections::BTreeSet<_> =
        rules.iter().map(|rule| rule.tenant_description()).collect();
    assert_eq!(descriptions.len(), rules.len());
}

#[test]
fn external_connectivity_restricts_placement() {
    let mut world = World::with_subnet();
    world.created(&Urn::global(Kind::AddressPool, "pool"), json!({"blocks": ["203.0.113.0/24"]}));
    world.created(&in_workspace(Kind::PublicIp, "ip"), json!({"version": "IPv4"}));
    let nic = json!({"subnetRef": "networks/net/subnets/s", "publicIpRefs": ["public-ips/ip"]});
    world.created(&in_workspace(Kind::Nic, "nic"), nic);
    world.created(&volume("boot"), volume_spec(1));
    world.created(&instance("vm"), instance_with("boot", json!({"primaryNicRef": "nic"})));
    let connected = |external| {
        let tunnel_address = [192, 168, 70, 1].into();
        Some(HostNetwork { tunnel_address, outside: external })
    };
    chosen(&world, Err(BTreeMap::new()));
    // Each is smaller than the one before.
    for (name, network) in [("h1", None), ("h2", connected(false)), ("h3", connected(true))] {
        let mut report = HostReport { network, ..host_report() };
        report.memory_mib -= u64::from(name.as_bytes()[1]) * 64;
        world.join(name, "a", report);
        chosen(&world, Ok(name));
    }
}
