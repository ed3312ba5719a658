use rempart_api::gpu::GpuState;

use super::*;

/// Adds two hosts with two GPUs each, the SKUs `one` and `two` for them, and the model `large`, which needs both.
fn gpu_world() -> World {
    let mut world = World::with_endpoint();
    for (host, sku, count) in [("g1", "one", 1), ("g2", "two", 2)] {
        world.join(host, "a", with_gpus(migrating_host(), &[GpuState::Idle; 2]));
        let spec = json!({"vCPU": 1, "ram": 2, "gpu": {"count": count, "model": "l4", "ram": 4}});
        world.created(&Urn::in_tenant(Kind::InstanceSku, "public", sku), spec);
    }
    world.add_gpu_skus();
    world.add_model("large", "c", 2 << 30);
    world
}

fn required_gpus(world: &World) -> u32 {
    world.state.desired_model_gateway(world.get(&endpoint())).unwrap().required.gpus.map_or(0, u32::from)
}

#[test]
fn an_endpoint_on_gpus_is_sized_by_their_memory() {
    let mut world = gpu_world();
    world.add_model("huge", "d", 9 << 30);
    for (request, expected) in [
        (
            json!({"model": "large", "sku": "one"}),
            "has 2 GB of usable video memory, but the model needs 3 GB",
        ),
        (json!({"model": "huge", "gpu": true}), "needs 12 GB of usable video memory and 3 GB of memory"),
        (json!({"sku": "l4-1"}), "does not state the memory of its GPUs"),
        (json!({"sku": "big", "gpu": true}), "omit one of the two"),
    ] {
        let refusal = serve(&mut world, request).unwrap_err();
        assert!(refusal.detail.contains(expected), "{refusal:?}");
    }
    for (model, gpus) in [("small", 1), ("large", 2)] {
        serve(&mut world, json!({"model": model, "gpu": true})).unwrap();
        assert_eq!(required_gpus(&world), gpus - 1, "the previous guest serves until it is replaced");
        world.run_endpoint();
        assert_eq!(required_gpus(&world), gpus);
        assert_eq!((world.reserved_gpus(world.host_of(&guest())), shown(&world).as_str()), (gpus, "active"));
    }
}

#[test]
fn an_endpoint_that_finds_no_gpu_returns_to_its_cpus() {
    let mut world = gpu_world();
    serve(&mut world, json!({"gpu": true})).unwrap();
    world.reconcile_parts();
    world.report_service(ServiceState::Failed, "it found 0 of 1 GPUs");
    world.run_endpoint();
    assert_eq!((required_gpus(&world), world.reserved_gpus("g1") + world.reserved_gpus("g2")), (0, 0));
}

#[test]
fn an_endpoint_on_gpus_moves_cold_and_is_replaced_on_the_only_cards() {
    let mut world = gpu_world();
    serve(&mut world, json!({"sku": "two"})).unwrap();
    world.run_endpoint();
    let source = world.host_of(&guest()).to_owned();
    world.host_action(&source, HostAction::Drain(DrainFallback::Cold)).unwrap();
    world.run_endpoint();
    assert!(world.host_of(&guest()) != source && shown(&world) == "active");
    serve(&mut world, json!({"model": "large"})).unwrap();
    world.run_endpoint();
    assert!(shown(&world) == "active" && world.status(&endpoint())["rollbackReason"].is_null());
}
