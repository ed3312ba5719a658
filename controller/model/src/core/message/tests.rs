use serde_json::json;

use super::*;
use crate::fixture::*;
use crate::{Command, RecordedAnswer, Refusal};

#[test]
fn arguments_are_listed_in_the_order_of_the_template() {
    let (name, inner) = ("a {b} \"c\"", message!("inner", "it is off"));
    let outer = message!("outer", "{name:?} has {:.1} GB, because {inner}; {name}", 1.25);
    assert_eq!(outer, format!("{name:?} has {:.1} GB, because it is off; {name}", 1.25));
    assert_eq!(
        json!(outer.id()),
        json!({"id": "outer", "args": [format!("{name:?}"), "1.2", {"id": "inner"}, name]})
    );
}

#[test]
fn joined_messages_keep_their_ids_and_separators() {
    let (first, advice) = (message!("a", "One."), message!("b", "Two."));
    assert_eq!(json!(message!(_, "{first} {advice}").id())["args"], json!([{"id": "a"}, " ", {"id": "b"}]));
    assert_eq!(json!(first.followed_by("Stored.").id())["args"], json!([{"id": "a"}, " ", "Stored."]));
    assert_eq!(first.followed_by("").id(), first.id());
    assert_eq!(Message::join(["x", "y"], ", ").id(), None);
}

#[test]
fn the_id_of_a_refusal_is_forwarded_but_not_stored() {
    let mut world = World::new();
    let put = world.put_command(&volume("data"), volume_spec(0));
    let envelope = world.envelope(Command::Put(Box::new(put)));
    let applied = world.apply_envelope(&envelope);
    let mut sent = json!(applied.outcome.unwrap_err());
    assert_eq!(sent["detailId"]["args"][0], "/spec/sizeGB");
    assert_eq!(json!(serde_json::from_value::<Refusal>(sent.clone()).unwrap()), sent);
    let Some(RecordedAnswer::Refused(stored)) = applied.recorded else {
        panic!("the refusal is not recorded")
    };
    sent.as_object_mut().unwrap().remove("detailId");
    assert_eq!(json!(stored), sent);
}

#[test]
fn a_status_has_the_id_of_its_readers_explanation() {
    let mut world = World::for_workflows();
    world.created(
        &rempart_api::Urn::in_tenant(rempart_api::Kind::InstanceSku, "public", "huge"),
        json!({"vCPU": 60, "ram": 1}),
    );
    let waiting = world.launched("web", json!({"sku": "huge"}));
    let without_host_names =
        json!({"id": "placement.no-fit", "args": [{"id": "placement.no-cpu", "args": ["1"]}]});
    assert_eq!(world.status(&waiting)["messageId"], without_host_names);
}
