//! Instance actions, which are accepted in any state.

use rempart_api::action::{InstanceAction, Resize};
use rempart_api::{Kind, Reference, Urn};
use serde_json::json;

use crate::core::answer::{Answer, Outcome};
use crate::core::refusal::RefusalClass;
use crate::desired::DesiredObject;
use crate::fixture::*;

const VM: fn() -> Urn = || instance("vm");

fn resize(world: &mut World, sku: &str) -> Outcome {
    world.instance_action(
        &VM(),
        InstanceAction::Resize(Resize { sku_ref: Reference::new(format!("skus/{sku}")) }),
    )
}

#[test]
fn start_is_accepted_before_provisioning() {
    let mut world = World::with_instance();
    assert_eq!(world.instance_action(&VM(), InstanceAction::Start), Ok(Answer::Accepted));
    assert_eq!(world.history(&VM()), "creating pending");
    assert_eq!(world.explanation(&VM()).unwrap().reason, "Preparing", "its volumes come first");
    world.report("h1");
    assert_eq!(
        (world.history(&VM()).as_str(), world.power_state(&VM()).as_str()),
        ("active creating pending", "on")
    );

    // Also before the instance is placed.
    let mut world = World::hostless();
    world.created(&volume("boot"), volume_spec(1));
    world.created(&VM(), instance_spec("boot"));
    assert_eq!(world.instance_action(&VM(), InstanceAction::Start), Ok(Answer::Accepted));
    assert_eq!(world.history(&VM()), "pending");
    world.join("h1", "a", host_report());
    assert_eq!(world.place(&VM(), "h1"), Ok(Answer::Done));
    world.report("h1");
    assert_eq!(world.power_state(&VM()), "on");
}

#[test]
fn redundant_action_is_a_no_op() {
    let mut world = World::with_running_instance();
    let version = world.version(&VM());
    assert_eq!(world.instance_action(&VM(), InstanceAction::Start), Ok(Answer::Accepted));
    assert_eq!(world.version(&VM()), version);
    for (action, power) in [
        (InstanceAction::Restart, "on"),
        (InstanceAction::Stop, "off"),
        (InstanceAction::Stop, "off"),
        (InstanceAction::Restart, "on"),
    ] {
        assert_eq!(world.instance_action(&VM(), action), Ok(Answer::Accepted));
        world.report("h1");
        assert_eq!(world.power_state(&VM()), power);
    }
    assert_eq!(world.version(&VM()), version + 3);
    // While it is being changed, which SECA's own action refuses.
    let mut spec = instance_spec("boot");
    spec["userData"] = json!("#cloud-config");
    world.updated(&VM(), spec);
    refused(world.restart(&VM()), RefusalClass::Conflict, "is updating");
    assert_eq!(world.instance_action(&VM(), InstanceAction::Restart), Ok(Answer::Accepted));
    world.report("h1");
    assert!(world.history(&VM()).starts_with("active updating") && world.power_state(&VM()) == "on");
    world.deleted(&VM());
    refused(world.instance_action(&VM(), InstanceAction::Start), RefusalClass::Conflict, "being deleted");
    refused(
        world.instance_action(&volume("boot"), InstanceAction::Start),
        RefusalClass::Conflict,
        "not an instance",
    );
    refused(
        world.instance_action(&instance("none"), InstanceAction::Start),
        RefusalClass::NotFound,
        "does not exist",
    );
}

#[test]
fn stopped_instance_can_be_resized() {
    let mut world = World::with_running_instance();
    world.actor = "operator".into();
    for (name, vcpus, ram) in [("large", 2, 3), ("vast", 60, 4000)] {
        let sku = Urn::in_tenant(Kind::InstanceSku, "public", name);
        world.created(&sku, json!({"vCPU": vcpus, "ram": ram}));
    }
    world.actor = "alice".into();
    refused(resize(&mut world, "large"), RefusalClass::Conflict, "stop it first");
    world.stop(&VM()).unwrap();
    world.report("h1");
    refused(resize(&mut world, "none"), RefusalClass::Invalid, "does not exist");
    refused(
        resize(&mut world, "vast"),
        RefusalClass::Conflict,
        "not enough capacity for 60 vCPUs and 4000 GB",
    );
    assert_eq!(resize(&mut world, "large"), Ok(Answer::Accepted));
    let hardware = world.detail(&VM()).hardware.clone().unwrap();
    assert_eq!((hardware.vcpus, hardware.memory_mib), (2, 3 << 10));
    assert!(world.history(&VM()).starts_with("updating active"));
    world.report("h1");
    assert!(world.history(&VM()).starts_with("active updating"));
    assert_eq!(world.get(&VM()).spec.to_json()["skuRef"]["resource"], "skus/large");
    assert_eq!(world.state.usage("t1", "w1")[&rempart_api::tenancy::Countable::Vcpu].used, 2);
    // A PUT still refuses to change the SKU.
    refused(world.put(&VM(), instance_spec("boot")), RefusalClass::Invalid, "cannot be changed");
    // Quotas hold.
    world.actor = "operator".into();
    world.updated(&Urn::global(Kind::Tenant, "t1"), json!({"owners": ["alice"], "quota": {"vCPU": 2}}));
    world.created(&Urn::in_tenant(Kind::InstanceSku, "public", "three"), json!({"vCPU": 3, "ram": 1}));
    world.actor = "alice".into();
    refused(resize(&mut world, "three"), RefusalClass::Conflict, "is limited to 2 vCPUs");
}

#[test]
fn reinitialize_reruns_cloud_init() {
    let mut world = World::with_running_instance();
    let id = |world: &World| match world.state.desired(world.get(&VM())) {
        Some(DesiredObject::Instance(desired)) => desired.instance_id,
        other => panic!("{other:?}"),
    };
    let uid = world.get(&VM()).uid.to_string();
    assert_eq!((id(&world), world.explanation(&VM())), (uid.clone(), None));
    let mut spec = instance_spec("boot");
    spec["userData"] = json!("#cloud-config");
    world.updated(&VM(), spec.clone());
    world.report("h1");
    assert_eq!(world.explanation(&VM()).unwrap().reason, "UserDataNotRead");
    assert_eq!(world.instance_action(&VM(), InstanceAction::Reinitialize), Ok(Answer::Accepted));
    world.report("h1");
    assert_eq!(
        (id(&world), world.explanation(&VM()).unwrap().reason.as_str()),
        (format!("{uid}-1"), "TakesEffectAtNextStart")
    );
    world.restart(&VM()).unwrap();
    world.report("h1");
    assert_eq!(world.explanation(&VM()), None);
    // The guest configured its network before it had a NIC.
    world.report_instance(&VM(), |report| report.silent = Some(true));
    assert_eq!(world.explanation(&VM()).unwrap().reason, "AsksForNoAddress");
    world.restart(&VM()).unwrap();
    world.report("h1");
    assert_eq!(world.explanation(&VM()), None);
    // A new boot volume means a first boot, whatever the guest read on the old one.
    world.stop(&VM()).unwrap();
    world.report("h1");
    world.created(&volume("new"), volume_spec(1));
    spec["userData"] = json!("#cloud-config other");
    spec["bootVolume"] = instance_spec("new")["bootVolume"].clone();
    world.updated(&VM(), spec);
    world.report("h1");
    assert_eq!(world.explanation(&VM()), None);
}
