use rempart_api::storage::{BANDWIDTH, LIMITS, VolumeLimits};
use rempart_api::{Kind, Urn};
use serde_json::json;

use crate::core::command::Command;
use crate::desired::DesiredObject;
use crate::fixture::*;

/// Puts the SKU of all volumes with these extensions, and returns the affected volumes.
fn put(world: &mut World, iops: u32, extensions: &[(&str, &str)]) -> Result<Vec<String>, String> {
    let urn = Urn::in_tenant(Kind::StorageSku, "public", "rd100");
    let spec = json!({"iops": iops, "minVolumeSize": 1, "type": "local-ephemeral"});
    let mut command = world.put_command(&urn, spec);
    command.extensions =
        extensions.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect();
    let envelope = world.envelope(Command::Put(command.into()));
    let applied = world.apply_envelope(&envelope);
    applied.outcome.as_ref().as_ref().map_err(|refusal| format!("{refusal:?}"))?;
    let affected = applied.changes.iter().flat_map(|change| world.state.volumes_affected_by_sku(change));
    Ok(affected.map(|volume| volume.urn.name().to_owned()).collect())
}

fn limits(world: &World) -> Option<VolumeLimits> {
    match world.state.desired(world.get(&volume("boot"))) {
        Some(DesiredObject::Volume(volume)) => volume.limits,
        other => panic!("{other:?}"),
    }
}

#[test]
fn sku_limits_apply_once_enabled() {
    let mut world = World::with_active_instance();
    assert_eq!(put(&mut world, 100, &[]), Ok(vec![]));
    assert_eq!(limits(&world), None);
    assert_eq!(put(&mut world, 100, &[(LIMITS, "on")]), Ok(vec!["boot".to_owned()]));
    assert_eq!(limits(&world), Some(VolumeLimits { iops: 100, bandwidth_mb: None }));
    assert_eq!(world.status(&volume("boot"))["limits"], json!({"iops": 100}));
    let both = [(LIMITS, "on"), (BANDWIDTH, "60")];
    assert_eq!(put(&mut world, 200, &both), Ok(vec!["boot".to_owned()]));
    assert_eq!(put(&mut world, 200, &both), Ok(vec![]), "nothing new");
    assert_eq!(limits(&world), Some(VolumeLimits { iops: 200, bandwidth_mb: Some(60) }));
    assert_eq!(put(&mut world, 200, &[(LIMITS, "off"), (BANDWIDTH, "60")]), Ok(vec!["boot".to_owned()]));
    assert_eq!(limits(&world), None);
}

#[test]
fn invalid_limit_is_refused_once_limits_are_supported() {
    let mut world = World::at(1).with_active_instance();
    let invalid = [(LIMITS, "yes"), (BANDWIDTH, "60 MB")];
    assert_eq!(put(&mut world, 100, &invalid[..1]), Ok(vec![]), "an operator's note");
    world.upgrade(3);
    let refused = put(&mut world, 100, &invalid).unwrap_err();
    assert!(refused.contains("or") && refused.contains("between 1 and 100000"), "{refused}");
}

#[test]
fn misspelt_extension_is_refused_but_free_form_is_not() {
    let mut world = World::at(1).with_active_instance();
    let invalid = ("rempart.storage/bandwith", "60");
    assert_eq!(put(&mut world, 100, &[invalid]), Ok(vec![]), "as it was before");
    world.upgrade(3);
    assert_eq!(put(&mut world, 200, &[invalid]), Ok(vec![]), "an existing value is accepted");
    assert_eq!(put(&mut world, 200, &[("example.org/shelf", "7")]), Ok(vec![]));
    for name in [invalid.0, "Rempart.storage/bandwidth", "rempart.compute/limits"] {
        let refused = put(&mut world, 200, &[(name, "60")]).unwrap_err();
        assert!(
            refused
                .contains("is not supported on this resource; supported extensions: rempart.storage/limits"),
            "{refused}"
        );
    }
}
