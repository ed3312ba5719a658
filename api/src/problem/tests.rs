use serde_json::json;

use super::*;
use crate::Kind;

fn wire(detail: &str) -> serde_json::Value {
    json!({
        "type": "http://secapi.cloud/errors/resource-conflict", "title": "Conflict", "status": 412, "detail": detail,
        "instance": "/path", "sources": [],
    })
}

#[test]
fn code_and_resources_are_members_on_the_wire() {
    let user = Urn::in_workspace(Kind::Instance, "acme", "prod", "web");
    let mut sent = wire("reworded");
    (sent["code"], sent["resources"]) = (json!("used-by"), json!([user]));
    let plain: Problem = serde_json::from_value(sent.clone()).unwrap();
    assert_eq!(plain.instance, "/path", "released programs compare it with their request's path");
    let problem = plain.with_code_of(&sent);
    assert_eq!((problem.code(), problem.resources()), (Some(ErrorCode::UsedBy), vec![user]));
    assert_eq!(serde_json::to_value(&problem).unwrap(), sent);
}

#[test]
fn code_of_a_later_release_is_ignored() {
    let mut sent = wire("new cause");
    sent["code"] = json!("invented-later");
    let problem = serde_json::from_value::<Problem>(sent.clone()).unwrap().with_code_of(&sent);
    assert_eq!((problem.code(), problem.instance.as_str()), (None, "/path"));
}

#[test]
fn errors_of_released_servers_get_codes() {
    let volume = Urn::in_workspace(Kind::BlockStorage, "acme", "prod", "data");
    let holder = volume.sibling(Kind::Instance, "db");
    let sent =
        wire(&format!("/spec/dataVolumes/0/deviceRef: {volume} is attached to {holder}; detach it first"));
    let problem: Problem = serde_json::from_value(sent.clone()).unwrap();
    assert_eq!((problem.code(), problem.resources()), (Some(ErrorCode::Attached), vec![volume, holder]));
    assert_eq!(serde_json::to_value(&problem).unwrap(), sent);
}
