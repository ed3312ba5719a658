use super::*;
use crate::{ModelCommand, ModelFootprint};

/// Gives the model `small` its footprint, as the leader does after an upgrade.
fn add_footprint(world: &mut World, footprint: ModelFootprint) {
    let (model, stored) = world.state.models_without_footprint().next().unwrap();
    let detail = ModelDetail::Stored(Box::new(StoredModel { footprint: Some(footprint), ..stored.clone() }));
    let command = ModelCommand { urn: model.urn.clone(), uid: model.uid, detail };
    world.apply(Command::Model(Box::new(command))).unwrap();
    assert_eq!(world.state.models_without_footprint().count(), 0);
}

fn typical() -> ModelFootprint {
    ModelFootprint { token_bytes: 112 << 10, ..ModelFootprint::default() }
}

#[test]
fn the_default_sku_holds_the_context_of_every_parallel_request() {
    let mut world = World::for_workflows();
    world.add_model("small", "b", 512);
    add_footprint(&mut world, typical());
    let request = |tokens: u32| json!({"model": "small", "image": "debian-12", "contextTokens": tokens});
    let refusal = serve(&mut world, request(1 << 20)).unwrap_err();
    assert!(refusal.detail.contains("needs 235 GB of memory with 2 × 1048576 tokens"), "{refusal:?}");
    serve(&mut world, request(4096)).unwrap();
    assert!(world.get(&endpoint()).spec.to_json()["skuRef"].to_string().contains("big"));
}

#[test]
fn an_update_that_needs_more_memory_than_the_sku_has_is_refused() {
    let mut world = World::with_endpoint();
    add_footprint(&mut world, typical());
    // The endpoint is already too small, which must not prevent these.
    world.workflow(&endpoint(), "revoke-key", json!({"name": "first"})).unwrap();
    let working = world.get(&endpoint()).spec.to_json();
    serve(&mut world, json!({"parallelRequests": 1})).unwrap();
    world.updated(&endpoint(), working);
    serve(&mut world, json!({"contextTokens": 1024})).unwrap();
    for (field, value) in [("contextTokens", 4096), ("parallelRequests", 8)] {
        let mut spec = world.get(&endpoint()).spec.to_json();
        spec[field] = json!(value);
        for refusal in
            [serve(&mut world, json!({field: value})).unwrap_err(), world.put(&endpoint(), spec).unwrap_err()]
        {
            assert!(
                refusal.detail.contains("needs 2 GB") && refusal.detail.contains("such as big"),
                "{refusal:?}"
            );
        }
    }
    serve(&mut world, json!({"contextTokens": 4096, "sku": "big"})).unwrap();
}

#[test]
fn a_sliding_window_counts_with_its_checkpoints_and_not_with_the_context() {
    let ModelDetail::Stored(mut model) = stored_model("b") else { panic!() };
    model.footprint =
        Some(ModelFootprint { window_token_bytes: 1 << 20, window_tokens: 512, ..ModelFootprint::default() });
    assert_eq!(
        [4096, 32768].map(|tokens| model.memory_demand(Some(tokens), None).ram_gb_without_gpus),
        [7, 7]
    );
    model.footprint = Some(ModelFootprint { token_bytes: u64::MAX, state_bytes: u64::MAX, ..typical() });
    assert!(model.memory_demand(Some(u32::MAX), Some(u32::MAX)).ram_gb_without_gpus > u64::MAX.into());
}
