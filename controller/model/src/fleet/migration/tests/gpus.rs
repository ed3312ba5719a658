//! Instances with GPUs: placement, quotas, resizes and moves.

use rempart_api::gpu::GpuState::{self, Idle, InUse, Quarantined, Unavailable};
use rempart_api::migration::{DrainFallback, DrainItemState};

use super::*;
use crate::core::command::AdoptCommand;
use crate::fleet::placement::{choose, verdict};

impl World {
    /// Like `for_migrations`, with two GPUs on `h1` and the running instance `gpu` that has one of them.
    fn for_gpus() -> World {
        let mut world = World::for_migrations();
        world.add_gpu_skus();
        world.offer("h1", &[Idle, Idle]);
        world.run_on("h1", "gpu", json!({"skuRef": "l4-1"}));
        world
    }

    fn offer(&mut self, host: &str, states: &[GpuState]) {
        self.join(host, "a", with_gpus(migrating_host(), states));
    }

    fn request(&mut self, name: &str, sku: &str) -> Outcome {
        self.created(&volume(name), volume_spec(1));
        self.put(&instance(name), instance_with(name, json!({"skuRef": sku})))
    }

    fn resize_to(&mut self, sku: &str) -> Result<(), crate::Refusal> {
        self.workflow(&gpu(), "resize", json!({"sku": sku})).map(drop)
    }

    fn stop_gpu(&mut self) {
        self.stop(&gpu()).unwrap();
        self.settle();
    }
}

fn gpu() -> Urn {
    instance("gpu")
}

#[test]
fn sku_needs_a_valid_gpu_and_cluster_version_5() {
    let urn = Urn::in_tenant(Kind::InstanceSku, "public", "new");
    let spec = |gpu: Value| json!({"vCPU": 1, "ram": 1, "gpu": gpu});
    let mut world = World::for_workflows();
    for (gpu, field) in [
        (json!({"count": 0, "model": "l4"}), "/spec/gpu/count"),
        (json!({"count": 9, "model": "l4"}), "/spec/gpu/count"),
        (json!({"count": 1, "model": "Tesla L4"}), "/spec/gpu/model"),
    ] {
        assert!(format!("{:?}", world.put(&urn, spec(gpu)).unwrap_err()).contains(field));
    }
    let mut old = World::for_workflows_at(4);
    assert_eq!(
        code(old.put(&urn, spec(json!({"count": 1, "model": "l4"})))),
        Some(ErrorCode::ClusterVersion)
    );
    let quota = json!({"owners": ["alice"], "quota": {"gpus": 1}});
    assert_eq!(code(old.put(&Urn::global(Kind::Tenant, "t1"), quota)), Some(ErrorCode::ClusterVersion));
}

#[test]
fn instance_waits_for_usable_gpus_of_its_model_which_a_stop_does_not_free() {
    let mut world = World::for_gpus();
    world.stop_gpu();
    world.offer("h2", &[Idle, Quarantined, Unavailable]);
    for (name, sku) in [("two", "l4-2"), ("other", "h100-1")] {
        world.request(name, sku).unwrap();
        let why = world.explanation(&instance(name)).unwrap().tenant;
        assert!(why.contains("2 without enough free GPUs of the required model"), "{why}");
        world.place(&instance(name), "h1").unwrap_err();
    }
    let before = world.state.capacity_changed();
    world.offer("h2", &[Idle, Idle, Unavailable]);
    assert!(world.state.capacity_changed() > before);
    assert_eq!(choose(&world.state, world.get(&instance("two"))).as_deref(), Some("h2"));
    world.deleted(&gpu());
    world.place(&instance("two"), "h1").unwrap_err();
    world.report("h1");
    world.place(&instance("two"), "h1").unwrap();
    assert_eq!(world.status(&instance("two"))["gpu"], json!({"count": 2, "model": "l4"}));
}

#[test]
fn instances_without_gpus_avoid_hosts_that_have_some() {
    let mut world = World::for_gpus();
    world.join("h2", "a", with_gpus(HostReport { memory_mib: 1 << 20, ..migrating_host() }, &[Idle]));
    world.join("h3", "a", migrating_host());
    world.request("plain", "seca.dxs").unwrap();
    assert_eq!(world.host_of(&instance("plain")), "h3");
    assert_eq!(verdict(&world.state, world.get(&instance("plain"))).host.as_deref(), Some("h3"));
    world.migrate("m", &vm(), json!({})).unwrap();
    assert_eq!(world.progress("m").target, "h3");
    world.host_action("h3", HostAction::Cordon).unwrap();
    world.request("last-resort", "seca.dxs").unwrap();
    assert_eq!(world.host_of(&instance("last-resort")), "h2");
}

#[test]
fn quota_counts_waiting_instances_and_is_shown_only_where_it_matters() {
    let tenant = Urn::global(Kind::Tenant, "t1");
    assert!(World::for_migrations().status(&tenant)["usage"].get("gpus").is_none());
    let mut world = World::for_gpus();
    world.updated(&tenant, json!({"owners": ["alice"], "quota": {"gpus": 3}}));
    world.request("waiting", "l4-2").unwrap();
    assert_eq!(world.status(&tenant)["usage"]["gpus"], json!({"used": 3, "limit": 3}));
    refused(world.request("more", "l4-1"), RefusalClass::Conflict, "limited to 3 GPUs");
    world.stop_gpu();
    assert_eq!(world.resize_to("l4-2").unwrap_err().code, Some(ErrorCode::QuotaExceeded));
    world.deleted(&instance("waiting"));
    assert_eq!(world.status(&tenant)["usage"]["gpus"]["used"], 1);
}

#[test]
fn resize_changes_gpus_only_of_a_stopped_instance_and_on_its_host() {
    let mut world = World::for_gpus();
    assert!(world.resize_to("l4-2").unwrap_err().detail.contains("stop it first"));
    world.stop_gpu();
    assert_eq!(world.resize_to("h100-1").unwrap_err().code, None);
    world.request("rival", "l4-1").unwrap();
    assert_eq!(world.resize_to("l4-2").unwrap_err().code, Some(ErrorCode::NoCapacity));
    world.deleted(&instance("rival"));
    world.settle();
    world.resize_to("l4-2").unwrap();
    assert_eq!(world.reserved_gpus("h1"), 2);

    world.settle();
    world.offer("h2", &[Idle, Idle]);
    world.migrate("m", &gpu(), json!({})).unwrap();
    world.resize_to("l4-1").unwrap_err();
    world.cancel("m").unwrap();
    world.settle();

    // An instance can give up cards that have failed.
    world.offer("h1", &[Quarantined, Quarantined]);
    let before = world.state.capacity_changed();
    world.resize_to("seca.dxs").unwrap();
    assert!(world.reserved_gpus("h1") == 0 && world.state.capacity_changed() > before);
}

#[test]
fn instance_keeps_its_gpus_through_a_rebuild_and_a_change_of_its_sku() {
    let mut world = World::for_gpus();
    world.updated(&Urn::in_tenant(Kind::InstanceSku, "public", "l4-1"), json!({"vCPU": 1, "ram": 1}));
    world.workflow(&gpu(), "rebuild", json!({"image": "debian-12"})).unwrap();
    world.converge();
    assert_eq!(world.reserved_gpus("h1"), 1);
    world.stop_gpu();
    world.resize_to("l4-1").unwrap();
    assert_eq!(world.reserved_gpus("h1"), 0);
}

#[test]
fn guest_moves_only_cold_and_reserves_gpus_on_both_hosts() {
    let mut world = World::for_gpus();
    let cold = || json!({"cold": true});
    refused(world.migrate("m", &gpu(), cold()), RefusalClass::Conflict, "h2: lacks enough free GPUs");
    world.offer("h2", &[Idle]);
    refused(world.migrate("m", &gpu(), json!({})), RefusalClass::Conflict, "can only move cold");
    world.migrate("m", &gpu(), cold()).unwrap();
    assert_eq!((world.reserved_gpus("h1"), world.reserved_gpus("h2")), (1, 1));
    world.settle();
    assert_eq!((world.reserved_gpus("h1"), world.reserved_gpus("h2")), (0, 1));
    assert_eq!(world.power_state(&gpu()), "on");
}

#[test]
fn drain_says_why_a_guest_stays_and_follows_its_fallback() {
    for (fallback, state) in
        [(DrainFallback::None, DrainItemState::Blocked), (DrainFallback::Shutdown, DrainItemState::Stopped)]
    {
        let mut world = World::for_gpus();
        world.offer("h2", &[Idle]);
        world.drain(fallback);
        world.settle();
        let (left, why) = world.left_by_drain();
        assert!(left == state && why.contains("its guest has a GPU"), "{left:?}: {why}");
    }
    let mut world = World::for_gpus();
    world.drain(DrainFallback::Cold);
    world.settle();
    assert!(world.left_by_drain().1.contains("lacks enough free GPUs"));
    assert_eq!(world.power_state(&gpu()), "on");
    world.offer("h2", &[Idle]);
    world.settle();
    assert_eq!((world.host_of(&gpu()), world.power_state(&gpu()).as_str()), ("h2", "on"));
}

#[test]
fn guest_that_cannot_start_on_a_failed_card_can_be_moved_drained_or_resized() {
    let remedies: [fn(&mut World); 3] = [
        |world| _ = world.migrate("m", &gpu(), json!({})).unwrap(),
        |world| world.drain(DrainFallback::None),
        |world| world.resize_to("seca.dxs").unwrap(),
    ];
    for remedy in remedies {
        let mut world = World::for_gpus();
        world.stop_gpu();
        world.offer("h1", &[Quarantined]);
        world.offer("h2", &[Idle]);
        world.start(&gpu()).unwrap();
        world.report_instance(&gpu(), |report| {
            (report.running, report.failure) = (false, failure("GpuUnavailable"));
            report.power_generation -= 1;
        });
        assert_eq!(world.get(&gpu()).status.state, Phase::Error);
        remedy(&mut world);
        world.lead();
        // The host keeps failing until it is told to stop the guest.
        if let Some(migration) = world.get(&gpu()).incoming().map(|incoming| incoming.migration) {
            let name = world.state.by_uid(migration).unwrap().urn.name().to_owned();
            world.migration_event("h2", &name, MigrationEvent::Ready("10.0.0.2:7090".into()));
            world.migration_event("h1", &name, MigrationEvent::PreflightPassed);
        }
        assert!(!world.detail(&gpu()).power.on);
        world.settle();
        assert_eq!((world.reserved_gpus("h1"), world.power_state(&gpu()).as_str()), (0, "on"));
    }
}

#[test]
fn guest_that_is_adopted_after_a_restore_keeps_its_gpus() {
    let mut world = World::for_migrations();
    world.add_gpu_skus();
    world.offer("h1", &[Idle]);
    let backup = world.state.clone();
    world.run_on("h1", "gpu", json!({"skuRef": "l4-1"}));
    let uid = world.get(&gpu()).uid;
    let left = [volume("gpu"), gpu()].map(|urn| leftover_of(world.state.desired(world.get(&urn)).unwrap()));
    world.restore(&backup);
    world.inventory("h1", &[vm(), volume("boot")]);
    world.inventory("h2", &[]);
    world.resume().unwrap();
    world.join("h1", "a", with_gpus(HostReport { leftovers: left.into(), ..migrating_host() }, &[InUse]));
    world
        .apply(Command::Adopt(Box::new(AdoptCommand {
            host: "h1".into(),
            uid,
            urn: None,
            workspace_uid: uid,
        })))
        .unwrap();
    assert_eq!(world.reserved_gpus("h1"), 1);
}
