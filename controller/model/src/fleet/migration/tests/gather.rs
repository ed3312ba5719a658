//! New instances whose volumes are not all on a host that can run them.

use super::*;

fn new() -> Urn {
    instance("new")
}

impl World {
    /// Like `for_migrations`, with the volume `small` on `h1` and the volume `large` on `h2`.
    fn scattered() -> World {
        let mut world = World::for_migrations();
        world.volume_on("h1", "small");
        let large = world.volume_on("h2", "large");
        world.updated(&large, volume_spec(5));
        world.report("h2");
        world
    }

    fn request_instance(&mut self, boot: &str, data: &[&str]) {
        self.created(&new(), instance_with(boot, data_volumes(data)));
        self.instance_action(&new(), InstanceAction::Start).unwrap();
    }

    /// Like `settle`, with the leader's placement loop.
    fn settle_and_place(&mut self) {
        self.settle();
        for waiting in self.state.clone().waiting() {
            if let Some(host) = crate::fleet::placement::choose(&self.state, waiting) {
                self.done(Command::Place(crate::PlaceCommand { uid: waiting.uid, host }));
            }
        }
        self.settle();
    }

    #[track_caller]
    fn assert_tenant_reads(&self, reason: &str, text: &str) {
        let why = self.explanation(&new()).unwrap();
        assert!(why.reason == reason && why.tenant.contains(text), "{why:?}");
        assert!(["h1", "h2", "h3"].iter().all(|host| !why.tenant.contains(host)), "{why:?}");
    }
}

#[test]
fn smaller_volume_moves_to_the_larger_one() {
    for (boot, data) in [("small", "large"), ("large", "small")] {
        let mut world = World::scattered();
        world.request_instance(boot, &[data]);
        world.assert_tenant_reads("AwaitingMigration", "Volume small is being moved");
        world.lead();
        let current = crate::current_step(&world.state, world.get(&new())).unwrap();
        assert_eq!(current.step, crate::Step::AwaitingMigration);
        world.assert_tenant_reads("AwaitingMigration", "Volume small is being moved");
        world.settle_and_place();
        world.assert_runs_on(&new(), "h2");
        assert_eq!(world.migrations().len(), 1);
    }
}

#[test]
fn volumes_leave_hosts_that_cannot_run_the_instance() {
    let obstacles: [fn(&mut World, &str); 3] = [
        |world, host| _ = world.host_action(host, HostAction::Cordon).unwrap(),
        |world, host| world.change_host(host, |report| report.memory_mib = 512),
        |world, host| world.change_host(host, |report| report.vcpus = 0),
    ];
    for (obstacle, data) in obstacles.into_iter().flat_map(|one| [(one, &[][..]), (one, &["large"][..])]) {
        let mut world = World::scattered();
        world.join("h3", "a", migrating_host());
        obstacle(&mut world, "h1");
        obstacle(&mut world, "h2");
        world.request_instance("small", data);
        world.settle_and_place();
        world.assert_runs_on(&new(), "h3");
        assert_eq!(world.migrations().len(), 1 + data.len());
    }
}

#[test]
fn clone_leaves_the_full_host_of_its_snapshot() {
    let mut world = World::for_migrations();
    world.host_action("h2", HostAction::Cordon).unwrap();
    world.launched("web", json!({}));
    world.host_action("h2", HostAction::Uncordon).unwrap();
    world.created(&in_workspace(Kind::Snapshot, "s"), json!({"instanceRef": "instances/web"}));
    world.settle();
    world.change_host("h1", |report| report.memory_mib = 2048);
    let answer =
        world.workflow(&new(), "launch", json!({"snapshot": "s", "sku": "seca.dxs", "zone": "a"})).unwrap();
    assert!(!format!("{answer:?}").contains("smaller SKU"));
    world.assert_tenant_reads("AwaitingMigration", "is being moved");
    world.settle_and_place();
    world.assert_runs_on(&new(), "h2");
}

#[test]
fn nothing_moves_until_a_host_has_room_for_all_volumes() {
    let mut world = World::scattered();
    world.join("h3", "a", migrating_host());
    ["h1", "h2", "h3"].into_iter().for_each(|host| world.limit_disk(host, 5));
    world.request_instance("small", &["large"]);
    assert_eq!(world.lead(), 0);
    world.assert_tenant_reads("NoHost", "3 with insufficient disk space");
    world.limit_disk("h3", 6);
    world.settle_and_place();
    world.assert_runs_on(&new(), "h3");
}

#[test]
fn volume_that_cannot_move_is_named() {
    let mut world = World::scattered();
    world.disconnect("h2");
    world.request_instance("small", &["large"]);
    assert_eq!(world.lead(), 0);
    world.assert_tenant_reads("NoHost", "Volume large cannot be moved");
    assert!(world.explanation(&new()).unwrap().operator.contains("h2 is unreachable"));
    world.change_host("h2", |_| ());
    world.settle_and_place();
    world.assert_runs_on(&new(), "h2");
}

#[test]
fn volume_that_needs_its_key_to_move_asks_for_it() {
    let mut world = World::scattered();
    world.host_action("h2", HostAction::Cordon).unwrap();
    world.updated(&volume("large"), volume_spec(6));
    let mut reports = world.converged_reports("h2");
    for report in &mut reports {
        if let crate::ObjectReport::Volume(volume) = report {
            volume.failure = failure("VolumeLocked");
        }
    }
    world.send_report("h2", reports);
    world.request_instance("large", &[]);
    world.assert_tenant_reads("VolumeLocked", "rempart volume unlock large");
}

#[test]
fn volume_in_another_zone_is_named() {
    let mut world = World::scattered();
    world.join("h3", "b", migrating_host());
    world.created(&new(), instance_with("small", json!({"zone": "b"})));
    assert_eq!(world.lead(), 0);
    world.assert_tenant_reads("NoHost", "Volume small is stored in zone a");
}

#[test]
fn failed_move_is_shown_and_the_other_direction_is_tried() {
    let mut world = World::scattered();
    world.request_instance("small", &["large"]);
    world.settle_with(&aborted());
    let targets: Vec<_> = world.migrations().into_iter().map(|progress| progress.target).collect();
    assert_eq!(targets[..2], ["h2", "h1"]);
    world.assert_tenant_reads("AwaitingMigration", "An earlier attempt failed");
    world.clock += 600_000;
    world.settle_and_place();
    assert_eq!(world.detail(&new()).power_state, PowerState::On);
}

#[test]
fn volumes_of_two_instances_are_not_copied_to_a_host_with_room_for_one() {
    let mut world = World::scattered();
    world.join("h3", "a", HostReport { memory_mib: 1536, ..migrating_host() });
    ["h1", "h2"].into_iter().for_each(|host| _ = world.host_action(host, HostAction::Cordon).unwrap());
    world.request_instance("small", &[]);
    world.created(&instance("other"), instance_with("large", json!({})));
    assert_eq!((world.lead(), world.lead()), (1, 0));
}

#[test]
fn other_operations_overlap_with_the_move() {
    type Operation = fn(&mut World);
    let operations: [(Operation, Option<&str>); 7] = [
        (|world| world.deleted(&new()), None),
        (|world| _ = world.instance_action(&new(), InstanceAction::Stop).unwrap(), Some("h2")),
        (|world| world.updated(&new(), instance_with("large", json!({}))), Some("h2")),
        (|world| world.updated(&volume("small"), volume_spec(9)), Some("h2")),
        (
            |world| {
                let spec = json!({"blockStorageRef": "block-storages/small"});
                world.created(&in_workspace(Kind::Snapshot, "s"), spec);
            },
            Some("h2"),
        ),
        (|world| _ = world.host_action("h2", HostAction::Drain(Default::default())).unwrap(), Some("h1")),
        (|world| world.change_host("h2", |report| report.memory_mib = 512), Some("h1")),
    ];
    for (number, (operation, host)) in operations.into_iter().enumerate() {
        let mut world = World::scattered();
        world.request_instance("large", &["small"]);
        assert_eq!(world.lead(), 1);
        operation(&mut world);
        world.settle_and_place();
        assert_eq!((!world.is_gone(&new())).then(|| world.host_of(&new())), host, "{number}");
        assert!(world.state.in_flight().all(|object| object.urn.kind() == Kind::Host), "{number}");
    }
}

#[test]
fn restored_control_plane_continues_wherever_the_volumes_are() {
    // The backup is taken during the move. By the restore, `h2` has one volume, both, or also the guest.
    let arrivals = [volume("large"), volume("small"), new()];
    for (count, order) in (1..=3).flat_map(|count| [(count, ["h1", "h2"]), (count, ["h2", "h1"])]) {
        let mut world = World::scattered();
        world.request_instance("small", &["large"]);
        world.lead();
        world.restore_now();
        let left: Vec<Urn> =
            [vm(), volume("boot")].into_iter().chain((count == 1).then(|| volume("small"))).collect();
        for host in order {
            world.inventory(host, if host == "h2" { &arrivals[..count] } else { &left });
        }
        world.resume().unwrap();
        world.clock += 600_000;
        world.settle_and_place();
        assert_eq!(world.get(&new()).status.state, Phase::Active, "{count} {order:?}");
        assert!(arrivals.iter().all(|urn| world.host_of(urn) == world.host_of(&new())), "{count} {order:?}");
        if count == 3 {
            world.assert_runs_on(&new(), "h2");
        }
    }
}

#[test]
fn target_that_fails_is_replaced() {
    let mut world = World::scattered();
    world.join("h3", "a", migrating_host());
    world.host_action("h1", HostAction::Cordon).unwrap();
    world.request_instance("small", &[]);
    world.lead();
    world.disconnect("h2");
    world.settle();
    world.clock += 600_000;
    world.settle_and_place();
    world.assert_runs_on(&new(), "h3");
    assert_eq!(world.migrations()[0].target, "h2");
}
