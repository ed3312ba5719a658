//! The reasons that a dry run gives, and the choice of the target.

use rempart_api::fleet::{Acceleration, GuestHardware};
use rempart_api::migration::DrainFallback;

use super::*;

#[track_caller]
fn assert_cannot_move(world: &mut World, options: Value, reason: &str) {
    let outcome = world.migrate("refused", &vm(), options);
    assert_eq!(code(outcome.clone()), Some(ErrorCode::CannotMigrate));
    refused(outcome, RefusalClass::Conflict, reason);
}

fn hardware(machine: &str, cpu_model: &str) -> Box<GuestHardware> {
    let (machines, cpu_models) = (vec![machine.into()], vec![cpu_model.into()]);
    Box::new(GuestHardware { machines, cpu_models, cpu_features: Vec::new() })
}

#[test]
fn guest_can_move_to_a_host_like_its_own_whatever_else_the_zone_has() {
    let offers = [("pc-q35-7.2", "486"), ("pc-q35-7.2", "EPYC"), ("pc-q35-10.0", "Haswell-noTSX")];
    for (twin, third) in offers.into_iter().flat_map(|twin| offers.map(|third| (twin, third))) {
        let mut world = World::for_migrations();
        world.join("h3", "a", migrating_host());
        for (name, (machine, model)) in [("h1", twin), ("h2", twin), ("h3", third)] {
            world.change_host(name, |host| {
                host.virtualization.guest_hardware = Some(hardware(machine, model))
            });
        }
        let new = world.run_on("h1", "new", json!({}));
        world.migrate("m", &new, json!({"host": "h2"})).unwrap();
    }
}

#[test]
fn target_needs_the_cpu_model() {
    let mut world = World::for_migrations();
    for name in ["h1", "h2"] {
        world.change_host(name, |host| {
            host.virtualization.guest_hardware = Some(hardware("pc-q35-7.2", "EPYC"))
        });
    }
    let new = world.run_on("h1", "new", json!({}));
    world.join("h2", "a", migrating_host());
    refused(world.migrate("m", &new, json!({})), RefusalClass::Conflict, "no support for CPU model EPYC");
}

#[test]
fn guest_moves_between_cpu_vendors_only_cold() {
    let mut world = World::for_migrations();
    for (name, vendor) in [("h1", "GenuineIntel"), ("h2", "AuthenticAMD")] {
        world.done(Command::HostSeen(Box::new(crate::HostSeen {
            host: name.into(),
            uid: world.get(&host(name)).uid,
            zone: "a".into(),
            report: migrating_host(),
            at: None,
            key_sha256: None,
            traits: crate::MigrationTraits { preflight: true, cpu_vendor: Some(vendor.into()) },
        })));
    }
    assert_cannot_move(&mut world, json!({}), "its CPU vendor is AuthenticAMD instead of GenuineIntel");
    for (fallback, host) in [(DrainFallback::None, "h1"), (DrainFallback::Cold, "h2")] {
        world.host_action("h1", HostAction::Drain(fallback)).unwrap();
        world.settle();
        world.assert_runs_on(&vm(), host);
    }
    assert!(world.migrations().iter().all(|progress| !progress.live));
}

#[test]
fn refusal_names_the_property_that_the_target_lacks() {
    type Change = fn(&mut HostReport);
    let cases: [(Change, &str); 7] = [
        (
            |host| host.virtualization.guest_hardware = Some(hardware("pc-q35-2.4", "Westmere")),
            "no support for machine type",
        ),
        (|host| host.virtualization.acceleration = Acceleration::Emulation, "emulates guests"),
        (|host| host.memory_mib = 512, "is smaller than the instance"),
        (|host| host.vcpus = 0, "has insufficient vCPUs"),
        (|host| host.hypervisor.available = false, "hypervisor"),
        (|host| host.migration = None, "its agent is too old"),
        (
            |host| host.migration = Some(MigrationSupport { max_parallel: 1, receives: false }),
            "no migration-address",
        ),
    ];
    for (change, reason) in cases {
        let mut world = World::for_migrations();
        world.change_host("h2", change);
        assert_cannot_move(&mut world, json!({}), reason);
        assert_cannot_move(&mut world, json!({"host": "h2"}), reason);
    }
}

#[test]
fn refusal_lists_the_reason_of_each_host() {
    let mut world = World::for_migrations();
    world.join("h3", "b", migrating_host());
    world.join("h4", "a", migrating_host());
    world.join("h5", "a", migrating_host());
    world.host_action("h2", HostAction::Cordon).unwrap();
    world.disconnect("h4");
    world.limit_disk("h5", 0);
    for reason in
        ["h2: is ", "h3: is in another zone", "h4: is unreachable", "h5: has insufficient disk space"]
    {
        assert_cannot_move(&mut world, json!({}), reason);
    }
    assert_cannot_move(&mut world, json!({"host": "h1"}), "already there");
    assert_cannot_move(&mut world, json!({"host": "h9"}), "no such host");
}

#[test]
fn target_needs_the_storage_pool() {
    let mut world = World::for_migrations();
    assert_cannot_move(&mut world, json!({"pool": "ceph"}), "lacks the storage pool");
    world.change_host("h2", |host| host.pools[0].disk.size_mib = 512);
    assert_cannot_move(&mut world, json!({"pool": "nfs"}), "insufficient space in the storage pool");
}

#[test]
fn anti_affinity_counts_instances_that_are_still_arriving() {
    let mut world = World::for_migrations();
    world.join("h3", "a", migrating_host());
    let group = json!({"antiAffinityGroup": "db"});
    world.updated(&vm(), instance_with("boot", group.clone()));
    let other = world.run_on("h3", "other", group);
    assert_cannot_move(&mut world, json!({"host": "h3"}), "anti-affinity");
    world.migrate("m", &other, json!({"host": "h2"})).unwrap();
    assert_cannot_move(&mut world, json!({"host": "h2"}), "anti-affinity");
    world.settle();
    world.migrate("next", &vm(), json!({})).unwrap();
    assert_eq!(world.progress("next").target, "h3");
}

#[test]
fn refusal_names_the_problem_of_the_source() {
    let check = |change: &dyn Fn(&mut World), reason: &str| {
        let mut world = World::for_migrations();
        change(&mut world);
        assert_cannot_move(&mut world, json!({}), reason);
    };
    check(&|world| world.change_host("h1", |host| host.migration = None), "too old for migrations");
    check(&|world| world.disconnect("h1"), "its host h1 is unreachable");
    check(&|world| world.deleted(&vm()), "is being deleted");
    check(&|world| world.report_instance(&vm(), |report| report.failure = failure("Broken")), "Broken");
    check(&|world| _ = world.migrate("m", &volume("boot"), json!({})), "is already being migrated");
    check(&|world| _ = world.workflow(&vm(), "resize", json!({"sku": "big"})), "is being resized");
}

#[test]
fn only_placed_instances_and_volumes_can_move() {
    let mut world = World::for_migrations();
    for resource in [instance("missing"), workspace("w1")] {
        let pointer = refused(world.migrate("m", &resource, json!({})), RefusalClass::Invalid, "names no");
        assert_eq!(pointer, "/spec/resource");
    }
    world.created(&volume("new"), volume_spec(1));
    refused(world.migrate("m", &volume("new"), json!({})), RefusalClass::Conflict, "not on any host");
}

#[test]
fn target_is_the_host_with_the_most_free_memory() {
    let mut world = World::for_migrations();
    world.join("h3", "a", migrating_host());
    world.run_on("h2", "other", json!({}));
    world.migrate("m", &vm(), json!({})).unwrap();
    assert_eq!(world.progress("m").target, "h3");
}

#[test]
fn outdated_target_is_refused_when_applied() {
    let mut world = World::for_migrations();
    let mut put = world.put_command(&migration("m"), json!({"resource": vm().to_string()}));
    put.host = Some("h2".into());
    world.host_action("h2", HostAction::Cordon).unwrap();
    assert_eq!(code(world.apply(Command::Put(Box::new(put)))), Some(ErrorCode::CannotMigrate));
}

#[test]
fn resource_returns_only_after_its_old_copy_is_gone() {
    for phase in [Confirming, CleaningUp] {
        let mut world = World::migrating(phase);
        world.join("h3", "a", migrating_host());
        assert_cannot_move(&mut world, json!({"host": "h1"}), "migration m has not finished");
        assert_eq!(world.migrate("on", &vm(), json!({"host": "h3"})).is_ok(), phase == CleaningUp);
        world.settle();
        world.migrate("back", &vm(), json!({"host": "h1"})).unwrap();
        world.settle();
        world.assert_runs_on(&vm(), "h1");
    }
}
