//! Restores an instance whose parts set every field of their schemas, so that a new setting cannot be forgotten.

use rempart_api::failover::FAILOVER;
use rempart_api::fields::inlined_schema;
use rempart_api::protection::DELETION_PROTECTION;

use super::*;
use crate::core::planner::first_difference;
use crate::core::spec::Spec;

/// User data is secret, and the image of a restored volume is in an annotation.
const NOT_RESTORED: [&str; 2] = ["userData", "sourceImageRef"];

#[test]
fn every_setting_survives_a_restore() {
    let mut world = World::for_workflows();
    world.workflow(&network("net"), "create-network", json!({})).unwrap();
    world.created(&group("db"), json!({}));
    let (subnet, sku) =
        ("networks/net/subnets/net", world.get(&network("net")).spec.to_json()["skuRef"].take());
    world.created(&nic("second"), json!({"subnetRef": subnet}));
    let disk = |name| json!({"deviceRef": name, "type": "virtio"});
    let more = json!({
        "bootVolume": disk("root"), "dataVolumes": [disk("data")], "primaryNicRef": "front", "additionalNicRefs": ["second"],
        "securityGroupRef": "db", "sshKeys": ["ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIEYwoPhjPYv0GMhyOWGcTzhYQnAT8jdvyYmNV7bpKcjM"], "antiAffinityGroup": "db",
    });
    let front = json!({"subnetRef": subnet, "addresses": ["10.0.0.9"], "publicIpRefs": ["www"], "securityGroupRefs": ["db"], "skuRef": sku});
    let (db, protected) = (instance("db"), json!({DELETION_PROTECTION: "on"}));
    let parts = [
        (volume("root"), volume_spec(1), protected.clone()),
        (volume("data"), volume_spec(2), json!({})),
        (public_ip("www"), json!({"version": "IPv4", "address": "203.0.113.9"}), protected),
        (nic("front"), front, json!({})),
        (db.clone(), instance_with("root", more), json!({DELETION_PROTECTION: "on", FAILOVER: "high"})),
    ];
    for (urn, spec, extensions) in &parts {
        for field in inlined_schema(urn.kind()).unwrap()["properties"].as_object().unwrap().keys() {
            assert!(
                spec.get(field).is_some() || NOT_RESTORED.contains(&field.as_str()),
                "{urn}: set {field} in this test, save it in backups/settings.rs, and restore it in workflow/restore.rs"
            );
        }
        world.created(urn, spec.clone());
        world.edit(urn, |put| put.extensions = serde_json::from_value(extensions.clone()).unwrap()).unwrap();
    }
    world.converge();
    back_up(&mut world, "b", &db);
    for (urn, spec, _) in parts.iter().rev() {
        world.updated(urn, spec.clone());
        world.deleted(urn);
    }
    world.converge();

    world.workflow(&db, "restore", json!({"backup": "b"})).unwrap();
    for (urn, spec, extensions) in &parts {
        let (original, restored) = (Spec::parse(urn.kind(), spec).unwrap(), world.get(urn));
        assert_eq!(first_difference(&world.state, urn, &original, &restored.spec), None, "{urn}");
        let mut settings = (*restored.extensions).clone();
        settings.retain(|key, _| !rempart_api::settings::is_creation_only(key));
        assert_eq!(json!(settings), *extensions, "{urn}");
    }
    assert_eq!(world.get(&db).spec.to_json()["dataVolumes"][0]["type"], "virtio");
}
