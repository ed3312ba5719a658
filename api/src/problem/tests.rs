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
    let problem: Problem = serde_json::from_value(sent.clone()).unwrap();
    assert_eq!((problem.code, &problem.resources), (Some(ErrorCode::UsedBy), &vec![user]));
    assert_eq!(serde_json::to_value(&problem).unwrap(), sent);
}

#[test]
fn code_of_a_later_release_is_ignored() {
    let mut sent = wire("new cause");
    sent["code"] = json!("invented-later");
    sent["resources"] = json!(["later/v1/tapes/a"]);
    let problem: Problem = serde_json::from_value(sent).unwrap();
    assert_eq!((problem.code, problem.resources), (None, Vec::new()));
}
