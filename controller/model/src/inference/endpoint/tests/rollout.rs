use super::*;

fn spec(world: &World) -> Value {
    world.get(&endpoint()).spec.to_json()
}

/// Returns a world whose endpoint serves the model `small`, and whose catalogue also has `other`.
fn serving_world() -> World {
    let mut world = World::with_endpoint();
    world.add_model("other", "c", 512);
    world
}

fn fail(world: &mut World, state: ServiceState) {
    world.reconcile_parts();
    world.report_service(state, "out of memory");
    world.reconcile_parts();
}

#[test]
fn a_failed_change_is_rolled_back_and_can_be_repeated() {
    for (change, state, cause) in [
        (json!({"contextTokens": 512}), ServiceState::Failed, "out of memory"),
        (
            json!({"model": "other", "sku": "big", "parallelRequests": 1}),
            ServiceState::Unresponsive,
            "does not answer",
        ),
    ] {
        let mut world = serving_world();
        let before = (spec(&world), configuration(&world), world.status(&endpoint())["url"].take());
        serve(&mut world, change.clone()).unwrap();
        fail(&mut world, state);
        world.report_service(ServiceState::Starting, "");
        assert_eq!(shown(&world), "error RollingBack");
        world.run_endpoint();
        let mut status = world.status(&endpoint());
        assert_eq!((spec(&world), configuration(&world), status["url"].take()), before);
        assert!(shown(&world) == "active" && status["rollbackReason"].as_str().unwrap().contains(cause));
        assert_eq!(
            world.delete(&Urn::global(Kind::Model, "small")).unwrap_err().code,
            Some(ErrorCode::UsedBy)
        );

        serve(&mut world, change.clone()).unwrap();
        world.run_endpoint();
        assert!(shown(&world) == "active" && world.status(&endpoint())["rollbackReason"].is_null());
        // The change has succeeded, so a later failure has another cause.
        fail(&mut world, state);
        assert_ne!(spec(&world), before.0);
    }
}

#[test]
fn a_rollback_skips_untried_settings_and_revives_no_key() {
    let mut world = serving_world();
    serve(&mut world, json!({"contextTokens": 512})).unwrap();
    serve(&mut world, json!({"model": "other"})).unwrap();
    world.workflow(&endpoint(), "revoke-key", json!({"name": "first"})).unwrap();
    // The old guest accepts the configuration before it is replaced.
    world.report_service(ServiceState::Ready, "");
    fail(&mut world, ServiceState::Failed);
    let restored = configuration(&world);
    assert!(restored.api_keys.is_empty() && restored.serving.context_tokens.is_none());
    fail(&mut world, ServiceState::Failed);
    assert!(shown(&world) == "error ServiceFailed" && spec(&world)["modelRef"].to_string().contains("small"));
}

#[test]
fn the_working_settings_are_remembered_after_their_guest_is_gone() {
    let mut world = serving_world();
    for model in ["other", "small", "other"] {
        serve(&mut world, json!({"model": model})).unwrap();
        world.reconcile_parts();
    }
    fail(&mut world, ServiceState::Failed);
    assert_eq!(shown(&world), "error RollingBack");
}

#[test]
fn a_change_stays_if_there_is_nothing_to_return_to() {
    let obstacles: [fn(&mut World); 3] = [
        |world| {
            fail(world, ServiceState::Failed);
            serve(world, json!({"model": "other"})).unwrap();
        },
        |world| {
            serve(world, json!({"model": "other"})).unwrap();
            world.deleted(&Urn::global(Kind::Model, "small"));
        },
        // The image is the tenant's own, so its next guest may not get the private key.
        |world| serve(world, json!({"model": "other", "certificate": "c", "privateKey": "k"})).unwrap(),
    ];
    for change in obstacles {
        let mut world = serving_world();
        change(&mut world);
        fail(&mut world, ServiceState::Failed);
        assert!(
            shown(&world) == "error ServiceFailed" && spec(&world)["modelRef"].to_string().contains("other")
        );
    }
}

#[test]
fn a_dead_host_rolls_nothing_back_and_a_deletion_supersedes_a_rollback() {
    let mut world = serving_world();
    serve(&mut world, json!({"contextTokens": 512})).unwrap();
    world.disconnect("h1");
    world.reconcile_parts();
    world.host_action("h1", HostAction::Fence).unwrap();
    world.host_action("h1", HostAction::Recover).unwrap();
    world.evacuate("h1");
    world.reconcile_parts();
    assert_eq!(spec(&world)["contextTokens"], 512);
    world.report_service(ServiceState::Failed, "");
    world.deleted(&endpoint());
    world.reconcile_parts();
    assert!(world.is_gone(&endpoint()));
}

#[test]
fn a_working_guest_is_not_replaced_by_one_that_no_host_can_take() {
    let mut world = serving_world();
    let (uid, mut changed) = (world.get(&guest()).uid, spec(&world));
    for host in ["h1", "h2"] {
        world.host_action(host, HostAction::Cordon).unwrap();
    }
    assert!(serve(&mut world, json!({"sku": "big"})).unwrap_err().detail.contains("no host has capacity"));
    changed["skuRef"] = json!("big");
    world.updated(&endpoint(), changed);
    world.run_endpoint();
    assert_eq!((world.get(&guest()).uid, shown(&world).as_str()), (uid, "active"));
}

/// Reports as a guest does that can run neither the model `other` nor three parallel requests.
fn answer_truthfully(world: &mut World) {
    let Some(guest) = world.state.get(&guest()).filter(|guest| !guest.is_deleting()) else { return };
    let fails = guest.annotations[crate::core::ownership::REVISION_ANNOTATION].starts_with("other")
        || spec(world)["parallelRequests"] == 3;
    world.report_service(if fails { ServiceState::Failed } else { ServiceState::Ready }, "");
}

#[test]
fn the_endpoint_serves_again_after_any_sequence_of_changes() {
    let cases: u64 = std::env::var("PROPTEST_CASES").map_or(3, |count| count.parse().unwrap());
    for seed in 0..cases {
        let (mut world, mut random) = (serving_world(), seed);
        for _ in 0..25 {
            random = random.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
            let (operation, choice) = ((random >> 33) % 10, usize::from(random >> 63 == 1));
            match operation {
                0 => _ = serve(&mut world, json!({"model": (["small", "other"][choice])})),
                1 => _ = serve(&mut world, json!({"parallelRequests": 2 + choice})),
                2 => _ = serve(&mut world, json!({"requestsPerMinute": 2 + choice})),
                3 => world.settle(),
                4 => {
                    _ = world.host_action(
                        "h1",
                        [HostAction::Drain(DrainFallback::Shutdown), HostAction::Uncordon][choice],
                    )
                }
                5 | 6 => answer_truthfully(&mut world),
                _ => _ = world.reconcile_once(),
            }
        }
        _ = world.host_action("h1", HostAction::Uncordon);
        for _ in 0..3 {
            world.reconcile_parts();
            answer_truthfully(&mut world);
        }
        assert_eq!(shown(&world), "active", "seed {seed}");
    }
}

#[test]
fn a_restored_control_plane_rolls_back_once_it_accepts_writes() {
    let mut world = serving_world();
    serve(&mut world, json!({"contextTokens": 512})).unwrap();
    world.report_service(ServiceState::Failed, "out of memory");
    world.restore(&world.state.clone());
    assert!(!world.reconcile_once());
    let volume = |name| in_workspace(Kind::BlockStorage, name);
    world.inventory("h1", &[guest(), volume("endpoint-chat-boot"), volume("endpoint-chat-model")]);
    world.inventory("h2", &[]);
    world.resume().unwrap();
    fail(&mut world, ServiceState::Failed);
    assert!(spec(&world)["contextTokens"].is_null());
}
