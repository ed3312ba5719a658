//! A PUT that only creates.

use super::*;

/// Upgrades to the cluster version that adds `Command::Create`.
fn create(world: &mut World, urn: &Urn, spec: Value) -> Outcome {
    let put = world.put_command(urn, spec);
    world.apply(Command::Create(Box::new(put)))
}

#[test]
fn create_never_replaces() {
    let mut world = World::new();
    let group = Urn::in_workspace(Kind::SecurityGroup, "t1", "w1", "web");
    assert!(matches!(create(&mut world, &group, json!({})), Ok(Answer::Put { created: true, .. })));
    let rows = world.stored_objects();
    let again = create(&mut world, &group, json!({}));
    refused(again, RefusalClass::PreconditionFailed, "already exists and was not changed");
    assert_eq!(world.stored_objects(), rows);
    world.updated(&group, json!({}));
}

#[test]
fn create_refuses_existing_resources_of_any_kind() {
    let mut world = World::with_subnet();
    let all: Vec<(Urn, Value)> =
        world.state.objects().map(|object| (object.urn.clone(), object.spec.to_json())).collect();
    for (urn, spec) in all {
        refused(create(&mut world, &urn, spec), RefusalClass::PreconditionFailed, "was not changed");
    }
}

#[test]
fn create_refuses_an_alias_of_an_existing_resource() {
    let mut world = World::new();
    let size = Urn::in_tenant(Kind::InstanceSku, "public", "dxs");
    let outcome = create(&mut world, &size, json!({"vCPU": 1, "ram": 1}));
    refused(outcome, RefusalClass::PreconditionFailed, "is an alias of");
    let role = Urn::in_tenant(Kind::Role, "t1", "seca.admin");
    let permission = json!({"provider": "seca.compute", "resources": ["instances/*"], "verb": ["get"]});
    let outcome = create(&mut world, &role, json!({"permissions": [permission]}));
    refused(outcome, RefusalClass::PreconditionFailed, "already exists");
}

#[test]
fn create_refuses_a_name_being_deleted() {
    let mut world = World::with_active_instance();
    world.deleted(&instance("vm"));
    let outcome = create(&mut world, &instance("vm"), instance_spec("boot"));
    refused(outcome, RefusalClass::PreconditionFailed, "its name can be reused once a GET returns 404");
    world.report("h1");
    let outcome = create(&mut world, &instance("vm"), instance_spec("boot"));
    assert!(matches!(outcome, Ok(Answer::Put { created: true, .. })), "{outcome:?}");
}

#[test]
fn create_is_idempotent_by_request_id() {
    let mut world = World::new();
    let put = world.put_command(&workspace("w2"), json!({}));
    let envelope = world.envelope(Command::Create(Box::new(put)));
    let first = world.apply_envelope(&envelope);
    let second = world.apply_envelope(&envelope);
    assert!(second.repeated && matches!(second.outcome, Ok(Answer::Put { created: true, .. })));
    assert_eq!(second.outcome, first.outcome);
}

#[test]
fn create_enforces_quotas() {
    let mut world = World::new();
    world.updated(&Urn::global(Kind::Tenant, "t1"), json!({"owners": ["alice"], "quota": {"volumes": 0}}));
    refused(create(&mut world, &volume("v"), volume_spec(1)), RefusalClass::Conflict, "quota");
}

#[test]
fn create_requires_its_cluster_version() {
    let mut world = World::at(2).with_host();
    refused(
        create(&mut world, &workspace("w2"), json!({})),
        RefusalClass::Conflict,
        "needs cluster version 3",
    );
}
