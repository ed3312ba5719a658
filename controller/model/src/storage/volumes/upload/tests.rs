use rempart_api::fleet::HostReport;
use serde_json::{Value, json};

use super::*;
use crate::fixture::*;
use crate::{Command, DesiredObject, DesiredUpload, ObjectReport};

const CHECKSUM: &str = "0123456789abcdef0123456789abcdef";

/// Returns the stopped instance `vm` on `h1`, whose volume `boot` awaits its blocks.
fn importing() -> World {
    let mut world = World::for_workflows();
    world.await_upload("boot");
    world.created(&instance("vm"), instance_spec("boot"));
    world.converge();
    world
}

fn checkpoint(world: &mut World, position: u64) -> Result<(), Refusal> {
    let body = json!({"positionBytes": position, "checksum": CHECKSUM});
    world.workflow(&volume("boot"), "checkpoint-upload", body).map(drop)
}

fn state(world: &World) -> Value {
    world.status(&volume("boot"))["upload"]["state"].clone()
}

fn desired(world: &World) -> Option<DesiredUpload> {
    let Some(DesiredObject::Volume(own)) = world.state.desired(world.get(&volume("boot"))) else { panic!() };
    own.upload
}

#[test]
fn only_the_hosts_verification_lets_an_instance_start() {
    let mut world = importing();
    assert!(!world.get(&volume("boot")).extensions.contains_key(UPLOAD));
    let stale = world.converged_reports("h1");
    for (position, expected) in [(1 << 29, "receiving"), (1 << 30, "verifying")] {
        checkpoint(&mut world, position).unwrap();
        world.send_report("h1", stale.clone());
        assert_eq!(state(&world), expected);
        assert!(world.start(&instance("vm")).unwrap_err().detail.contains("is not complete"));
    }
    assert_eq!(desired(&world), Some(DesiredUpload::Verifying(CHECKSUM.into())));
    assert!(checkpoint(&mut world, 0).unwrap_err().detail.contains("accepts no blocks"));
    world.converge();
    assert_eq!(desired(&world), Some(DesiredUpload::Complete(CHECKSUM.into())));
    checkpoint(&mut world, 1 << 30).expect("a repeated request changes nothing");
    assert_eq!(state(&world), "complete");
    world.start(&instance("vm")).unwrap();
}

#[test]
fn a_mismatch_reopens_the_upload_and_other_failures_decide_nothing() {
    let mut world = importing();
    checkpoint(&mut world, 1 << 30).unwrap();
    for (reason, expected) in [("StorageFailed", "verifying"), (MISMATCH, "mismatch")] {
        let mut reports = world.converged_reports("h1");
        for report in &mut reports {
            if let ObjectReport::Volume(own) = report {
                (own.present, own.failure) = (false, failure(reason));
            }
        }
        world.send_report("h1", reports);
        assert_eq!(state(&world), expected);
    }
    world.converge();
    assert_eq!((state(&world), desired(&world)), (json!("mismatch"), Some(DesiredUpload::Open)));
    assert!(world.start(&instance("vm")).is_err());
    checkpoint(&mut world, 1 << 30).unwrap();
    world.converge();
    assert_eq!(state(&world), "complete");
}

#[test]
fn no_request_gives_an_incomplete_volume_to_a_running_guest() {
    let mut world = World::for_workflows();
    world.launched("vm", json!({}));
    world.await_upload("boot");
    assert!(checkpoint(&mut world, 0).unwrap_err().detail.contains("has no host yet"));
    let mut spec = world.get(&instance("vm")).spec.to_json();
    spec["dataVolumes"] = json!([{"deviceRef": "boot"}]);
    let launch = world.workflow(&instance("new"), "launch", json!({"bootVolume": "boot"}));
    for refusal in [world.put(&instance("vm"), spec).unwrap_err(), launch.unwrap_err()] {
        assert!(refusal.detail.contains("is not complete"), "{refusal:?}");
    }
}

#[test]
fn invalid_announcements_and_checkpoints_are_refused() {
    let mut world = importing();
    assert!(checkpoint(&mut world, (1 << 30) + 1).unwrap_err().detail.contains("must not exceed"));
    let body = json!({"positionBytes": 0, "checksum": CHECKSUM.to_uppercase()});
    assert!(
        world.workflow(&volume("boot"), "checkpoint-upload", body).unwrap_err().detail.contains("lower-case")
    );
    world.created(&volume("blank"), volume_spec(1));
    let announce = |put: &mut PutCommand| _ = put.extensions.insert(UPLOAD.into(), "on".into());
    assert!(world.edit(&volume("blank"), announce).is_err());
    world.edit(&volume("boot"), announce).unwrap();

    let mut world = World::for_workflows_at(5);
    let mut put = world.put_command(&volume("boot"), volume_spec(1));
    announce(&mut put);
    assert!(world.apply(Command::Put(Box::new(put))).is_err());
}

#[test]
fn an_older_agent_gets_no_incomplete_volume() {
    let mut world = World::for_workflows();
    world.join("h1", "a", HostReport { agent_version: "0.4.0".into(), ..host_report() });
    world.await_upload("boot");
    world.created(&instance("vm"), instance_spec("boot"));
    assert_eq!(crate::fleet::placement::choose(&world.state, world.get(&instance("vm"))), None);
}

#[test]
fn a_host_completes_the_upload_that_a_restored_control_plane_has_forgotten() {
    let mut world = importing();
    let mut reports = world.converged_reports("h1");
    for report in &mut reports {
        if let ObjectReport::Volume(own) = report {
            (own.present, own.failure) =
                (false, failure(FORGOTTEN).map(|own| crate::Failure { detail: CHECKSUM.into(), ..own }));
        }
    }
    world.send_report("h1", reports);
    assert_eq!(desired(&world), Some(DesiredUpload::Complete(CHECKSUM.into())));
    assert!(checkpoint(&mut world, 0).is_err());
}
