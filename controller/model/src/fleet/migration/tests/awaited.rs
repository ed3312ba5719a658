//! Attachments and resizes that need a migration, and changes of the storage pool.

use rempart_api::migration::MigrationCause;

use super::*;
use crate::desired::DesiredObject;

impl World {
    fn attach(&mut self, names: &[&str]) -> Outcome {
        self.put(&vm(), instance_with("boot", data_volumes(names)))
    }

    /// Returns the number of disks that the host of `vm` is to give its guest.
    fn desired_disks(&self) -> usize {
        match self.state.desired(self.get(&vm())) {
            Some(DesiredObject::Instance(desired)) => desired.hardware.disks.len(),
            other => panic!("{other:?}"),
        }
    }

    /// Like `for_migrations`, after a resize of `vm` to 2 GiB, which `h1` does not have.
    fn outgrown() -> World {
        let mut world = World::for_migrations();
        world.change_host("h1", |host| host.memory_mib = 1536);
        world.workflow(&vm(), "resize", json!({"sku": "big"})).unwrap();
        world
    }

    fn memory_mib(&self) -> u64 {
        self.detail(&vm()).hardware.as_ref().unwrap().memory_mib
    }
}

#[test]
fn remote_volume_reaches_the_guest_when_it_has_arrived() {
    let mut world = World::for_migrations();
    let data = world.volume_on("h2", "data");
    world.host_action("h1", HostAction::Cordon).unwrap();
    world.attach(&["data"]).unwrap();
    world.report("h1");
    assert_eq!((world.desired_disks(), world.get(&vm()).status.state), (1, Phase::Updating));
    assert_eq!(world.explanation(&vm()).unwrap().reason, "AwaitingMigration");
    let snapshot = world.put(&in_workspace(Kind::Snapshot, "s"), json!({"instanceRef": "instances/vm"}));
    assert_eq!(code(snapshot), Some(ErrorCode::Migrating));
    refused(world.migrate("m", &vm(), json!({})), RefusalClass::Conflict, "waits for a volume");
    world.settle();
    world.assert_runs_on(&vm(), "h1");
    assert_eq!((world.desired_disks(), world.host_of(&data)), (2, "h1"));
    assert_eq!(world.migrations()[0].cause, MigrationCause::Attachment);
}

#[test]
fn volume_that_cannot_move_is_not_attached() {
    let mut world = World::for_migrations();
    world.volume_on("h2", "data");
    world.limit_disk("h1", 1);
    refused(world.attach(&["data"]), RefusalClass::Conflict, "has its data where this instance does not run");
}

#[test]
fn copy_on_another_host_is_attached_once_it_is_complete() {
    let mut world = World::for_migrations();
    world.volume_on("h2", "data");
    world.created(&in_workspace(Kind::Snapshot, "s"), json!({"blockStorageRef": "block-storages/data"}));
    world.settle();
    let mut put = world.put_command(&volume("copy"), volume_spec(1));
    put.extensions.insert(rempart_api::snapshot::COPIED_FROM.to_owned(), "s".to_owned());
    world.apply(Command::Put(put.into())).unwrap();
    refused(world.attach(&["copy"]), RefusalClass::Conflict, "still being copied");
    world.settle();
    world.attach(&["copy"]).unwrap();
    world.settle();
    assert_eq!((world.desired_disks(), world.host_of(&volume("copy"))), (2, "h1"));
}

#[test]
fn attachment_can_be_withdrawn_during_the_move() {
    let withdrawals: [fn(&mut World); 2] =
        [|world| _ = world.attach(&[]).unwrap(), |world| world.deleted(&vm())];
    for withdraw in withdrawals {
        let mut world = World::for_migrations();
        let data = world.volume_on("h2", "data");
        world.attach(&["data"]).unwrap();
        world.lead();
        withdraw(&mut world);
        world.settle();
        assert_eq!(world.state.in_flight().count(), 0);
        world.deleted(&data);
        world.settle();
        assert!(world.is_gone(&data));
    }
}

#[test]
fn resize_beyond_the_host_moves_the_running_guest_first() {
    let mut world = World::outgrown();
    world.report("h1");
    world.lead();
    assert_eq!((world.detail(&vm()).power.on, world.memory_mib()), (true, 1024));
    assert_eq!(world.state.allocated("h2").memory_mib, 2048);
    world.settle();
    world.assert_runs_on(&vm(), "h2");
    let progress = &world.migrations()[0];
    assert_eq!((progress.cause, progress.live, world.memory_mib()), (MigrationCause::Resize, true, 2048));
}

#[test]
fn resize_that_fits_nowhere_is_refused() {
    let mut world = World::for_migrations();
    for host in ["h1", "h2"] {
        world.change_host(host, |host| host.memory_mib = 1536);
    }
    let refusal = world.workflow(&vm(), "resize", json!({"sku": "big"})).unwrap_err();
    assert_eq!(refusal.code, Some(ErrorCode::NoCapacity));
}

#[test]
fn waiting_resize_uses_capacity_that_its_own_host_gains() {
    let mut world = World::outgrown();
    world.host_action("h2", HostAction::Cordon).unwrap();
    world.settle();
    assert_eq!(world.explanation(&vm()).unwrap().reason, "AwaitingMigration");
    world.change_host("h1", |host| host.memory_mib = 4096);
    world.settle();
    world.assert_runs_on(&vm(), "h1");
    assert_eq!((world.memory_mib(), world.migrations()), (2048, Vec::new()));
}

#[test]
fn waiting_resize_continues_after_an_overdue_step() {
    let mut world = World::outgrown();
    world.expire(&vm());
    assert_eq!(world.get(&vm()).status.state, Phase::Error);
    world.settle();
    world.assert_runs_on(&vm(), "h2");
}

#[test]
fn volume_moves_into_a_storage_pool_and_out_again() {
    let mut world = World::for_migrations();
    let pool = world.state.pool_of("h1", "nfs");
    for (name, options, is_shared, pooled_mib) in [
        ("in", json!({"pool": "nfs"}), false, 1024),
        ("within", json!({}), true, 1024),
        ("out", json!({"pool": "local"}), false, 0),
    ] {
        world.migrate(name, &volume("boot"), options).unwrap();
        assert_eq!(world.get(&migration(name)).migration().unwrap().members[1].shared, is_shared, "{name}");
        assert_eq!(world.state.pooled_mib(pool), 1024, "{name}");
        world.settle();
        assert_eq!(world.state.pooled_mib(pool), pooled_mib, "{name}");
        assert_eq!(world.state.allocated(world.host_of(&vm())).disk_mib, 1024 - pooled_mib, "{name}");
    }
}

#[test]
fn volume_with_an_image_enters_a_storage_pool_only_without_snapshots() {
    let mut world = World::for_migrations();
    world.host_action("h2", HostAction::Cordon).unwrap();
    let web = world.launched("web", json!({}));
    world.host_action("h2", HostAction::Uncordon).unwrap();
    let (snapshot, spec) = (in_workspace(Kind::Snapshot, "s"), json!({"instanceRef": "instances/web"}));
    world.migrate("m", &web, json!({"pool": "nfs"})).unwrap();
    assert_eq!(code(world.put(&snapshot, spec.clone())), Some(ErrorCode::Migrating));
    world.cancel("m").unwrap();
    world.created(&snapshot, spec);
    world.settle();
    refused(
        world.migrate("again", &web, json!({"pool": "nfs"})),
        RefusalClass::Conflict,
        "depend on its image",
    );
}

#[test]
fn pooled_volume_is_not_bound_to_a_host_with_its_old_copy() {
    for phase in [Confirming, CleaningUp] {
        let mut world = World::for_migrations();
        let data = world.volume_on("h1", "data");
        world.migrate("m", &data, json!({"pool": "nfs"})).unwrap();
        world.advance_to(phase);
        world.attach(&["data"]).unwrap_err();
        world.settle();
        world.attach(&["data"]).unwrap();
        assert_eq!((world.host_of(&data), world.migrations().len()), ("h1", 1));
    }
}
