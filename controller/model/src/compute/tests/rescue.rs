use rempart_api::fleet::HostReport;
use rempart_api::{ErrorCode, Kind, Urn};
use serde_json::{Value, json};

use crate::BackupEvent;
use crate::fixture::*;

const OWN: &str = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIAABAgMEBQYHCAkKCwwNDg8QERITFBUWFxgZGhscHR4f";
const NEW: &str = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIEYwoPhjPYv0GMhyOWGcTzhYQnAT8jdvyYmNV7bpKcjM";

/// Returns a running instance with the SSH key [`OWN`], in a cluster that shares a rescue image.
fn running() -> (World, Urn) {
    let mut world = World::for_workflows();
    world.add_iso("public", "rescue", 1);
    world.launched("vm", json!({"sshKeys": [OWN]}));
    (world, instance("vm"))
}

fn run(world: &mut World, workflow: &str, body: Value) {
    world.workflow(&instance("vm"), workflow, body).unwrap();
    world.converge();
}

#[test]
fn own_system_returns_only_if_it_was_running_and_nobody_has_stopped_the_rescue() {
    for (stops_before, stops_during) in [(false, false), (true, false), (false, true)] {
        let (mut world, vm) = running();
        let before = world.get(&vm).clone();
        let stop = |world: &mut World| {
            world.stop(&vm).unwrap();
            world.converge();
        };
        stops_before.then(|| stop(&mut world));
        for (body, key) in [(json!({}), OWN), (json!({"sshKeys": [NEW]}), NEW)] {
            run(&mut world, "rescue", body.clone());
            assert_eq!(world.get(&vm).rescue().unwrap().system.ssh_keys, [key]);
            assert!(
                world.plan(&vm, "rescue", body).unwrap().batch.is_none(),
                "a repetition restarts nothing"
            );
        }
        assert_eq!(world.explanation(&vm).unwrap().reason, "RescueMode");
        stops_during.then(|| stop(&mut world));
        let mut rebuilt = world.clone();
        run(&mut rebuilt, "rebuild", json!({}));
        assert_eq!(rebuilt.detail(&vm).power.on, !stops_before && !stops_during);
        run(&mut world, "unrescue", json!({}));
        let after = world.get(&vm);
        assert!(
            after.rescue().is_none() && after.spec == before.spec && after.extensions == before.extensions
        );
        assert_eq!(world.detail(&vm).power.on, !stops_before && !stops_during);
        assert!(world.plan(&vm, "unrescue", json!({})).unwrap().batch.is_none());
    }
}

#[test]
fn only_a_new_system_ends_the_rescue_and_no_backup_has_it() {
    let (mut world, vm) = running();
    run(&mut world, "rescue", json!({}));
    world.deleted(&Urn::in_tenant(Kind::Image, "public", "rescue"));
    world.edit(&vm, |put| _ = put.labels.insert("a".into(), "b".into())).unwrap();
    run(&mut world, "resize", json!({"sku": "big"}));
    let backup = in_workspace(Kind::Backup, "b");
    world.created(&backup, json!({"instanceRef": "vm"}));
    world.converge();
    world.back_up(&backup, BackupEvent::Stored(1));
    world.workflow(&instance("copy"), "restore", json!({"backup": "b"})).unwrap();
    assert!(world.get(&vm).rescue().is_some() && world.get(&instance("copy")).rescue().is_none());
    for (workflow, body) in [("rebuild", json!({})), ("restore", json!({"backup": "b", "inPlace": true}))] {
        let mut world = world.clone();
        run(&mut world, workflow, body);
        assert!(world.get(&vm).rescue().is_none() && world.detail(&vm).power.on, "{workflow}");
    }
}

#[test]
fn refusal_names_the_cause() {
    let (mut world, vm) = running();
    world.add_iso("t1", "live", 2);
    world.deleted(&Urn::in_tenant(Kind::Image, "public", "rescue"));
    for (body, cause) in [
        (json!({}), "ask your operator"),
        (json!({"image": "debian-12"}), "is a disk image"),
        (json!({"image": "live", "sshKeys": ["k".repeat(4097)]}), "4096"),
        (json!({"image": "live", "sshKeys": ["-----BEGIN OPENSSH PRIVATE KEY-----"]}), "private"),
    ] {
        let refusal = world.plan(&vm, "rescue", body).unwrap_err();
        assert!(refusal.detail.contains(cause), "{}", refusal.detail);
    }
    world.join("h1", "a", HostReport { agent_version: "0.4.0".into(), ..migrating_host() });
    let refusal = world.plan(&vm, "rescue", json!({"image": "live"})).unwrap_err();
    assert_eq!(refusal.code, Some(ErrorCode::AgentTooOld));
}
