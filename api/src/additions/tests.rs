use serde_json::json;

use super::*;

/// Returns the body that the server stores for a client of this cluster version.
fn written(version: u32, kind: Kind, stored: &Value, sent: &Value) -> Value {
    let mut body = sent.clone();
    // Parsing drops null and false.
    body["spec"].as_object_mut().unwrap().retain(|_, value| settings::is_chosen(value));
    OlderClient::new(version, kind, sent).keep_additions(kind, stored, &mut body);
    body
}

#[test]
fn quota_items_are_cleared_only_by_clients_that_know_them() {
    let stored =
        json!({"spec": {"owners": ["a"], "quota": {"instances": 20, "gpus": 0, "loadBalancers": 2}}});
    let quota = |version, sent| {
        written(version, Kind::Tenant, &stored, &json!({"spec": sent}))["spec"]["quota"].take()
    };
    assert_eq!(quota(4, json!({"quota": {"vCPU": 1}})), json!({"vCPU": 1, "gpus": 0, "loadBalancers": 2}));
    assert_eq!(quota(4, json!({})), json!({"gpus": 0, "loadBalancers": 2}));
    assert_eq!(quota(4, json!({"quota": {"gpus": 3}})), json!({"gpus": 3, "loadBalancers": 2}));
    assert_eq!(quota(5, json!({"quota": {"vCPU": 1}})), json!({"vCPU": 1}));
}

#[test]
fn a_stated_addition_or_its_alternative_replaces_the_stored_one() {
    let stored = json!({"spec": {"allInstances": true, "keepDaily": 7, "quiesce": true}});
    let spec = |sent| written(3, Kind::BackupSchedule, &stored, &json!({"spec": sent}))["spec"].take();
    assert_eq!(spec(json!({"keep": 2})), json!({"keep": 2, "allInstances": true, "keepDaily": 7}));
    assert_eq!(spec(json!({"allInstances": false, "keepDaily": null})), json!({}));
    assert_eq!(spec(json!({"instanceRefs": ["a"]})), json!({"instanceRefs": ["a"], "keepDaily": 7}));
}

#[test]
fn only_newer_extensions_are_kept() {
    let (smtp, protected) = (fleet_network::SMTP, protection::DELETION_PROTECTION);
    let stored =
        json!({"extensions": {smtp: "allowed", protected: "on", "rempart.later/x": "1", "own": "1"}});
    let kept = |version| written(version, Kind::Tenant, &stored, &json!({"spec": {}}))["extensions"].take();
    assert_eq!(kept(3), json!({smtp: "allowed", protected: "on", "rempart.later/x": "1"}));
    assert_eq!(kept(4), json!({smtp: "allowed", "rempart.later/x": "1"}));
    assert_eq!(kept(5), json!({"rempart.later/x": "1"}));
}

#[test]
fn additions_stay_with_their_items_of_a_list() {
    let schema = json!({"items": {"properties": {"port": {}, "limit": {SINCE: 6}}}});
    let stored = json!([{"port": 1, "limit": 10}, {"port": 2, "limit": 20}]);
    let limits = |ports: &[u16]| {
        let mut sent: Value = ports.iter().map(|port| json!({"port": port})).collect();
        OlderClient { version: 5, stated: Vec::new() }.keep(&schema, &stored, &mut sent, "");
        Vec::from_iter(sent.as_array().unwrap().iter().map(|item| item["limit"].as_u64()))
    };
    assert_eq!(limits(&[2, 1]), [Some(20), Some(10)]);
    assert_eq!(limits(&[1, 3]), [Some(10), Some(20)]);
    assert_eq!(limits(&[3, 1, 2]), [None, Some(10), Some(20)]);
    assert_eq!(limits(&[2]), [Some(20)]);
}
