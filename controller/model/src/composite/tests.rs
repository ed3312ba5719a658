use rempart_api::{ErrorCode, Kind};
use serde_json::json;

use super::*;
use crate::core::command::Command;
use crate::fixture::*;

/// Makes an internet gateway with the label `disks` composite: an instance, and that many volumes of `size` GB.
pub(crate) fn parts(owner: &Object) -> Option<Vec<Part>> {
    let label = |name: &str| owner.labels.get(name)?.parse::<u32>().ok();
    let (disks, size) =
        (label("disks").filter(|_| owner.urn.kind() == Kind::InternetGateway)?, label("size")?);
    let part = |urn: Urn, spec| Part { spec: Spec::parse(urn.kind(), &spec).unwrap(), urn, revision: None };
    let volumes = (0..disks).map(|number| part(volume(&format!("disk-{number}")), volume_spec(size)));
    Some(volumes.chain([part(instance("engine"), instance_spec("disk-0"))]).collect())
}

fn service() -> Urn {
    in_workspace(Kind::InternetGateway, "service")
}

fn declare(world: &mut World, disks: u32, size: u32) {
    let mut put = world.put_command(&service(), json!({}));
    put.labels = [("disks".to_owned(), disks.to_string()), ("size".to_owned(), size.to_string())].into();
    world.apply(Command::Put(Box::new(put))).unwrap();
}

/// Reconciles once, and returns the number of steps.
fn step(world: &mut World) -> usize {
    let batch =
        world.with_context(|state, context| reconcile(state, state.composites().next()?, context).unwrap());
    let Some(batch) = batch else { return 0 };
    let steps = batch.steps.len();
    world.apply(Command::Batch(Box::new(batch))).unwrap();
    steps
}

fn state(world: &World) -> String {
    world.status(&service())["state"].as_str().unwrap().to_owned()
}

#[test]
fn parts_follow_the_owner_and_give_it_its_state() {
    let mut world = World::for_workflows();
    declare(&mut world, 3, 1);
    assert_eq!((state(&world), step(&mut world), state(&world)), ("creating".into(), 5, "creating".into()));
    world.converge();
    assert_eq!(
        (state(&world), step(&mut world), world.power_state(&instance("engine"))),
        ("active".into(), 0, "on".into())
    );

    declare(&mut world, 2, 2);
    assert_eq!((state(&world), step(&mut world)), ("updating".into(), 3));
    world.converge();
    assert!(world.is_gone(&volume("disk-2")) && state(&world) == "active");
    assert_eq!(world.status(&volume("disk-0"))["sizeGB"], 2);
}

#[test]
fn refused_parts_fail_the_owner_and_create_nothing() {
    let mut world = World::for_workflows();
    world.created(&volume("disk-1"), volume_spec(1));
    declare(&mut world, 2, 1);
    let status = world.status(&service());
    assert!(
        status["state"] == "error"
            && status["conditions"][0]["message"].to_string().contains("already exists"),
        "{status}"
    );
    world.deleted(&volume("disk-1"));
    assert_eq!(step(&mut world), 4);
}

#[test]
fn managed_parts_refuse_direct_changes() {
    let mut world = World::for_workflows();
    declare(&mut world, 2, 1);
    step(&mut world);
    world.converge();
    let engine = instance("engine");
    let outcomes =
        [world.put(&volume("disk-1"), volume_spec(5)), world.delete(&volume("disk-1")), world.stop(&engine)];
    assert!(outcomes.into_iter().all(|outcome| outcome.unwrap_err().code == Some(ErrorCode::Managed)));
    for (name, body) in [("delete", json!({})), ("resize", json!({"sku": "big"}))] {
        assert_eq!(world.plan(&engine, name, body).unwrap_err().code, Some(ErrorCode::Managed));
    }
}

#[test]
fn deletion_cascades_in_bounded_steps() {
    let mut world = World::for_workflows();
    declare(&mut world, u32::try_from(MAX_DELETIONS).unwrap() + 2, 1);
    step(&mut world);
    world.deleted(&service());
    assert_eq!([step(&mut world), step(&mut world), step(&mut world)], [MAX_DELETIONS, 3, 0]);
    assert_eq!(state(&world), "deleting");
    world.converge();
    assert!(world.is_gone(&service()) && world.is_gone(&volume("disk-0")));
}
