use super::*;
use crate::core::command::{BatchCommand, BatchOrigin, BatchStep, Command};
use crate::core::refusal::RefusalClass;

fn volumes(world: &mut World, sizes: &[u32]) -> Command {
    let put = |(position, size): (usize, &u32)| {
        BatchStep::Put(Box::new(world.put_command(&volume(&format!("v{position}")), volume_spec(*size))))
    };
    let steps = sizes.iter().enumerate().map(put).collect();
    Command::Batch(Box::new(BatchCommand { origin: BatchOrigin::Client, expected: Vec::new(), steps }))
}

#[test]
fn batch_is_applied_completely_or_not_at_all() {
    let mut world = World::for_workflows();
    set_quota(&mut world, json!({"storageGB": 5}));
    for (sizes, class, why) in
        [([1, 0], RefusalClass::Invalid, "sizeGB"), ([2, 2], RefusalClass::Conflict, "quota exceeded")]
    {
        let batch = volumes(&mut world, &sizes);
        refused(world.apply(batch), class, why);
        assert!(world.is_gone(&volume("v0")));
    }
    let batch = volumes(&mut world, &[1, 2]);
    world.apply(batch).unwrap();
    assert!(!world.is_gone(&volume("v1")));
}

#[test]
fn batches_and_protection_need_cluster_version_4() {
    let mut world = World::at(3).with_instance();
    let batch = volumes(&mut world, &[1]);
    assert_eq!(world.apply(batch).unwrap_err().code, Some(ErrorCode::ClusterVersion));
    assert_eq!(world.protect(&instance("vm"), "on").unwrap_err().code, Some(ErrorCode::UnknownExtension));
}

#[test]
fn stale_plan_is_refused_and_its_request_id_stays_usable() {
    let mut world = World::for_workflows();
    let web = world.launched("web", json!({}));
    let stale = world.plan(&web, "delete", json!({})).unwrap().batch.unwrap();
    world.protect(&volume("web-boot"), "on").unwrap();
    let mut envelope = world.envelope(Command::Batch(Box::new(stale)));
    assert_eq!(world.apply_envelope(&envelope).outcome.unwrap_err().code, Some(ErrorCode::PlanChanged));

    envelope.command =
        Command::Batch(Box::new(world.plan(&web, "delete", json!({})).unwrap().batch.unwrap()));
    assert!(!world.apply_envelope(&envelope).repeated && world.get(&web).is_deleting());
    assert!(world.apply_envelope(&envelope).repeated);
}

#[test]
fn every_change_needs_its_own_permission() {
    let mut world = World::for_workflows();
    let web = world.launched("web", json!({}));
    let only_instances = json!({"permissions": [{"provider": "seca.compute/v1", "resources": ["*"], "verb": ["get", "put", "delete", "post"]}]});
    world.created(&Urn::in_tenant(Kind::Role, "t1", "compute"), only_instances);
    assign(&mut world, "compute", "w1");
    world.actor = "bob".into();
    for (name, body) in [("delete", json!({})), ("rebuild", json!({})), ("attach-nic", json!({}))] {
        assert_eq!(code(world.plan(&web, name, body)), Some(ErrorCode::PermissionDenied), "{name}");
    }
    world.workflow(&web, "resize", json!({"sku": "big"})).unwrap();
}

#[test]
fn protected_resources_survive_everything_but_their_tenant() {
    let mut world = World::for_workflows();
    let web = world.launched("web", json!({"deletionProtection": true, "network": {"publicIp": true}}));
    for urn in [&web, &volume("web-boot"), &public_ip("web")] {
        assert_eq!(world.delete(urn).unwrap_err().code, Some(ErrorCode::Protected));
    }
    for name in ["delete", "rebuild"] {
        assert_eq!(code(world.plan(&web, name, json!({}))), Some(ErrorCode::Protected));
    }
    refused(world.protect(&web, "yes"), RefusalClass::Invalid, "must be on or off");
    refused(world.protect(&nic("web"), "on"), RefusalClass::Invalid, "is not known here");

    let tenant = Urn::global(Kind::Tenant, "t1");
    world.updated(&tenant, json!({"owners": ["alice"], "suspended": true}));
    world.deleted(&tenant);
    while world.apply(Command::WindDown(crate::WindDownCommand { tenant: "t1".into() })).is_ok() {}
    world.converge();
    assert!(world.is_gone(&tenant));
}
