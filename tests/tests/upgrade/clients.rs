//! Clients and controllers of different releases.

use rempart_api::fleet_network::SMTP;
use rempart_api::{Kind, Urn};
use rempart_tests::{Cluster, Layout, tenant_command};
use serde_json::{Value, json};

use crate::terraform::client::{Fixture, Provider, fixture, object};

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

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_cluster_at_an_older_version_gets_no_field_that_it_would_drop() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let layout = Layout::new(&dir.path().join("c"), 1).expect("ports");
    let limit = [("REMPART_CLUSTER_VERSION_LIMIT", "4")];
    let cluster = Cluster::start_layout(layout, &limit).await.expect("a cluster");
    cluster.wait_for_version(4).await;
    let (token, operator) = (
        cluster.layout.token("operator").expect("a token"),
        cluster.client(1, "operator").expect("a client"),
    );
    let sku = |name: &str, spec: Value| json!({ "metadata": { "kind": "sku", "tenant": "public", "name": name }, "spec": spec });
    let gpu = json!({ "model": "l40s", "count": 1 });
    let file = json!([
        sku("plain", json!({ "vCPU": 1, "ram": 1 })),
        sku("gpu", json!({ "vCPU": 1, "ram": 1, "gpu": gpu }))
    ]);
    std::fs::write(dir.path().join("skus.json"), file.to_string()).expect("written");
    for options in ["", "--dry-run", "--atomic"] {
        let mut apply = tenant_command(&cluster, dir.path(), &format!("apply -f skus.json {options}"));
        let output = apply.env("REMPART_TOKEN", &token).output().expect("it runs");
        let said = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
        assert!(
            !output.status.success() && said.contains("spec.gpu needs cluster version 5"),
            "{options}: {said}"
        );
    }
    let config = json!({ "server": cluster.layout.url(1), "token": token, "tenant": "public" });
    let mut provider = Provider::start(dir.path(), config).await;
    let (kind, config) =
        ("rempart_instance_sku", object(json!({ "name": "gpu", "vcpu": 1, "ram": 1, "gpu": gpu })));
    let refusals = match provider.plan(kind, None, &config).await {
        Ok((planned, _)) => provider.apply_with(kind, None, Some(planned), &config).await.1,
        Err(refusals) => refusals,
    };
    assert!(format!("{refusals:?}").contains("needs cluster version 5"), "{refusals:?}");
    for name in ["plain", "gpu"] {
        let found = operator.get(&Urn::in_tenant(Kind::InstanceSku, "public", name)).await;
        assert_eq!(found.err().and_then(|error| error.status()), Some(404), "{name}");
    }

    // The cluster still gets the additions that it knows.
    let host = json!({ "spec": { "zone": "a", "cpuModel": "EPYC-Rome" } });
    operator.refusing_dropped_fields().put(&Urn::global(Kind::Host, "h"), &host).await.expect("accepted");
}
