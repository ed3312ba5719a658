//! Clients and controllers of different releases.

use rempart_api::fleet_network::SMTP;
use rempart_api::{Kind, Urn};
use serde_json::{Value, json};

use crate::terraform::client::{Fixture, fixture};

/// Sends a request as a program with this `User-Agent`, and returns the response.
async fn send(
    fixture: &Fixture,
    request: reqwest::RequestBuilder,
    subject: &str,
    agent: &str,
    body: Value,
) -> Value {
    let token = fixture.cluster.layout.token(subject).expect("a token");
    let request = request.bearer_auth(token).header("user-agent", agent).json(&body);
    let response = request.send().await.expect("a response");
    let (status, body) = (response.status(), response.json::<Value>().await.expect("JSON"));
    assert!(status.is_success(), "{body}");
    body
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_a_client_that_knows_a_quota_item_clears_it() {
    let (fixture, tenant) = (fixture().await, Urn::global(Kind::Tenant, "acme"));
    let spec = |quota: Value| json!({ "owners": ["alice"], "quota": quota });
    for (agent, keeps) in [("rempart/0.3.0", true), ("rempart/0.4.0", false), ("curl/0.3.0", false)] {
        let limited =
            json!({ "extensions": { SMTP: "allowed" }, "spec": spec(json!({ "instances": 20, "gpus": 0 })) });
        fixture.operator.put(&tenant, &limited).await.expect("accepted");
        let put = reqwest::Client::new().put(fixture.operator.url(&tenant));
        let written =
            send(&fixture, put, "operator", agent, json!({ "spec": spec(json!({ "vCPU": 4 })) })).await;
        let expected = if keeps { json!({ "vCPU": 4, "gpus": 0 }) } else { json!({ "vCPU": 4 }) };
        assert_eq!(
            (&written["spec"]["quota"], written["extensions"][SMTP] == "allowed"),
            (&expected, keeps),
            "{agent}"
        );
    }
}
