use rempart_api::Condition;
use rempart_api::compute::InstanceSpec;

use super::*;
use crate::fixture::*;

#[test]
fn unknown_layout_is_rejected() {
    let world = World::with_instance();
    let text = serde_json::to_string(world.get(&instance("vm"))).unwrap();
    assert_eq!(&Object::read(&text).unwrap(), world.get(&instance("vm")));
    for (schema, text) in [
        (2, text.replacen("\"schema\":1", "\"schema\":2", 1)),
        (0, text.replacen("\"schema\":1", "\"schema\":0", 1)),
        (3, "{\"schema\":3,\"nothing\":\"else\"}".to_owned()),
    ] {
        let error = Object::read(&text).unwrap_err();
        assert!(matches!(error, ReadError::Schema(found) if found == schema), "{error}");
    }
    assert!(matches!(Object::read("{\"schema\":1}"), Err(ReadError::Malformed(_))));
    assert!(matches!(Object::read("{}"), Err(ReadError::Malformed(_))));
}

#[test]
fn common_objects_stay_small() {
    // In bytes. Arc adds 16, and the allocator rounds up to 112, 128, 160, 192, 224.
    let sizes = [
        size_of::<Object>(),
        size_of::<InstanceSpec>(),
        size_of::<InstanceDetail>(),
        size_of::<VolumeDetail>(),
        size_of::<Condition>(),
    ];
    assert_eq!(sizes, [160, 168, 272, 224, 16]);
}
