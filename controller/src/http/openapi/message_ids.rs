//! Describes the members that `MessageIds` adds to released types.

use rempart_api::message::MessageId;
use schemars::SchemaGenerator;

pub(super) fn add(schemas: &mut SchemaGenerator) {
    let one = schemas.subschema_for::<MessageId>();
    let list = schemas.subschema_for::<Vec<Option<MessageId>>>();
    for (name, member, schema) in [
        ("Condition", "messageId", &one),
        ("PlannedMove", "reasonId", &one),
        ("MovePreview", "warningIds", &list),
    ] {
        schemas.definitions_mut()[name]["properties"][member] = schema.clone().into();
    }
}
