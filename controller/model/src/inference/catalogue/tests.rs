use rempart_api::Urn;
use serde_json::{Value, json};

use super::*;
use crate::fixture::*;
use crate::{Command, ResumeCommand};

fn model() -> Urn {
    Urn::global(Kind::Model, "m")
}

fn in_hub() -> Value {
    json!({"hub": "https://hub.example", "repository": "lab/m"})
}

fn downloading() -> World {
    let mut world = World::hostless();
    world.created(&model(), in_hub());
    world
}

fn report(world: &World, detail: ModelDetail) -> Command {
    Command::Model(Box::new(ModelCommand { urn: model(), uid: world.get(&model()).uid, detail }))
}

#[test]
fn an_invalid_source_is_refused_with_its_field() {
    let mut world = downloading();
    let digest = "a".repeat(64);
    for (field, spec) in [
        ("license", json!({"sha256": digest})),
        ("license", json!({"sha256": digest, "license": " "})),
        ("sha256", json!({"license": "mit"})),
        ("repository", json!({"sha256": digest, "license": "mit", "repository": "lab/m"})),
        ("repository", json!({"hub": "https://hub.example", "repository": "../m"})),
        ("hub", json!({"hub": "https://me:secret@hub.example", "repository": "lab/m"})),
        ("hub", json!({"hub": "file:///models", "repository": "lab/m"})),
    ] {
        let refusal = world.put(&model().with_name("other"), spec).unwrap_err();
        assert_eq!(refusal.sources[0].pointer, format!("/spec/{field}"));
    }
}

#[test]
fn models_need_cluster_version_5() {
    let mut world = World::at(4).hostless();
    assert_eq!(world.put(&model(), in_hub()).unwrap_err().code, Some(rempart_api::ErrorCode::ClusterVersion));
}

#[test]
fn a_put_repeats_a_failed_download_and_a_stored_file_never_changes() {
    let mut world = downloading();
    world.apply(report(&world, ModelDetail::Failed("10.0.0.1 is down".into()))).unwrap();
    assert!(!world.explanation(&model()).unwrap().tenant.contains("10.0.0.1"));
    assert_eq!(world.state.models_to_download().count(), 0);
    world.updated(&model(), in_hub());
    assert_eq!(world.state.models_to_download().count(), 1);
    for (detail, is_accepted) in [
        (stored_model("a"), true),
        (stored_model("a"), true),
        (stored_model("b"), false),
        (NOT_STARTED, false),
    ] {
        assert_eq!(world.apply(report(&world, detail)).is_ok(), is_accepted);
    }
    assert_eq!(world.status(&model())["license"], "mit");
    let mut corrected = in_hub();
    corrected["license"] = json!("Apache-2.0");
    world.updated(&model(), corrected);
    let status = world.status(&model());
    assert_eq!([&status["state"], &status["license"]], ["active", "Apache-2.0"]);
}

#[test]
fn a_late_file_does_not_fill_a_new_model_of_the_same_name() {
    let mut world = downloading();
    let late = report(&world, stored_model("a"));
    world.deleted(&model());
    world.created(&model(), in_hub());
    world.apply(late).unwrap_err();
}

#[test]
fn a_restored_control_plane_downloads_once_it_accepts_writes() {
    let mut world = downloading();
    world.restore(&world.state.clone());
    assert_eq!(world.state.models_to_download().count(), 0);
    world.apply(Command::Resume(ResumeCommand { without: Vec::new() })).unwrap();
    assert_eq!(world.state.models_to_download().count(), 1);
}

#[test]
fn a_token_is_kept_for_retries_until_the_file_is_stored() {
    let mut world = World::at(5).hostless();
    world.created(&model(), in_hub());
    let mut gated = in_hub();
    gated["hubToken"] = json!("secret");
    assert_eq!(
        world.put(&model(), gated.clone()).unwrap_err().code,
        Some(rempart_api::ErrorCode::ClusterVersion)
    );
    world.upgrade(6);
    world.updated(&model(), gated.clone());
    world.apply(report(&world, ModelDetail::Failed("refused".into()))).unwrap();
    world.updated(&model(), in_hub());
    assert_eq!(world.get(&model()).spec.to_json(), gated);
    world.apply(report(&world, stored_model("a"))).unwrap();
    assert_eq!(world.get(&model()).spec.to_json(), in_hub());
    world.updated(&model(), gated);
    assert_eq!(world.get(&model()).spec.to_json(), in_hub());
}

#[test]
fn a_reranker_of_an_earlier_release_is_reclassified_unless_it_is_in_use() {
    let mut world = World::with_endpoint();
    world.add_model("unused", "c", 512);
    for name in ["small", "unused"] {
        let urn = model().with_name(name);
        let mut stored = world.get(&urn).stored_model().unwrap().clone();
        (stored.footprint, stored.file.reranker) = (Some(Default::default()), true);
        let command = ModelCommand {
            uid: world.get(&urn).uid,
            urn: urn.clone(),
            detail: ModelDetail::Stored(stored.into()),
        };
        world.apply(Command::Model(command.into())).unwrap();
        assert_eq!(world.status(&urn)["file"]["reranker"] == true, name == "unused");
    }
    assert_eq!(world.state.models_without_footprint().count(), 0);
}
