//! Tests authorisation for every documented route, method and kind of caller. Unauthorised callers must get the same response, with
//! the same timing, for existing and missing resources.
//!
//! Routes come from the server's OpenAPI document, which `controller/src/http/{fixed,openapi}/tests.rs` proves to match the router
//! exactly. A route that is not classified here fails the test.

mod classes;
mod fixture;
mod outsiders;

use rempart_api::access::{AccessPolicy, SecondFactorRule};
use rempart_api::client::Client;
use rempart_api::{Kind, Urn};
use rempart_tests::Cluster;
use serde_json::json;

use crate::oidc::issuer::{Issuer, IssuerBehaviour, SigningKey};
use crate::routes::classes::{Caller, access};
use crate::routes::fixture::{Fixture, Operation, operations};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_route_enforces_its_access_class() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let key = SigningKey::ec("k1");
    let issuer = Issuer::start(IssuerBehaviour::Keys(vec![key.public_jwk()])).await;
    let issuers = dir.path().join("issuers.toml");
    std::fs::write(&issuers, crate::oidc::issuer_entry(&issuer, "corp", "")).expect("written");
    let settings = [
        ("REMPART_OIDC_ISSUERS", issuers.to_str().expect("UTF-8")),
        ("REMPART_OPERATORS", "operator,corp:olga"),
    ];
    let cluster = Cluster::start_with(&dir.path().join("c"), 1, &settings).await.expect("a cluster");
    let fixture = Fixture::open(&cluster).await;
    let operations = operations(&fixture).await;
    assert!(operations.len() > 100, "{}", operations.len());
    let mut mismatches = Vec::new();
    for operation in &operations {
        for caller in Caller::ALL {
            let (status, body) =
                fixture.call_without_effect(operation, &fixture::EXISTING, caller.token(&fixture)).await;
            let got = (status != 401, status != 401 && status != 403);
            if got != access(operation, caller) {
                mismatches.push(format!("{caller:?}: {operation:?}: {status} {body}"));
            }
        }
    }
    assert_eq!(mismatches, Vec::<String>::new());
    assert!(fixture.is_intact().await, "a refused or invalid request changed the state");

    let token = key.sign(&issuer.claims("olga", json!({ "amr": ["mfa"] })));
    let operator = Client::new(&cluster.layout.url(1), &token).expect("a client");
    assert_permissions_need_a_second_factor(&fixture, &operations, &operator).await;
}

/// Requires a second factor of everyone, and asserts that the tokens of an owner and an operator then open no route.
async fn assert_permissions_need_a_second_factor(
    fixture: &Fixture,
    operations: &[Operation],
    operator: &Client,
) {
    for (name, owner) in [("acme", Caller::Owner), ("globex", Caller::OtherTenant)] {
        let spec = json!({ "spec": { "owners": [owner.subject(), "corp:olga"] } });
        operator.put(&Urn::global(Kind::Tenant, name), &spec).await.expect("a tenant");
    }
    let policy = AccessPolicy { second_factor: SecondFactorRule::Everyone };
    operator.set_access_policy(None, policy).await.expect("the rule");
    let mut open = Vec::new();
    // The operators' list of regions is the one that everyone can read under another path.
    let needs_permission = |operation: &&Operation| {
        !(access(operation, Caller::OtherTenant).1
            || operation.method == "get" && operation.path.contains("/regions"))
    };
    for operation in operations.iter().filter(needs_permission) {
        for caller in
            [Caller::Owner, Caller::Operator].into_iter().filter(|caller| access(operation, *caller).1)
        {
            let (status, body) =
                fixture.call_without_effect(operation, &fixture::EXISTING, caller.token(fixture)).await;
            if status != 403 || !body.contains("second factor") {
                open.push(format!("{caller:?}: {operation:?}: {status} {body}"));
            }
        }
    }
    assert_eq!(open, Vec::<String>::new());
}
