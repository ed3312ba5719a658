//! Tests that a create never overwrites an existing resource or the shared tenant.

use rempart_api::{Kind, Urn};
use serde_json::json;

use super::{Fixture, REFUSED, check_failure};

#[tokio::test(flavor = "multi_thread")]
async fn create_only_never_overwrites() {
    let fixture = Fixture::open().await;
    let (alice, operator) = (fixture.user("alice"), fixture.user("operator"));
    assert_eq!(alice.pipes("metadata: {kind: workspace, name: demo}", "apply -f -").code, Some(0));

    let group = |tier: &str| {
        format!("metadata: {{kind: security-group, name: web}}\nlabels: {{tier: {tier}}}\nspec: {{}}\n")
    };
    let output = alice.pipes(&group("gold"), "apply -f - --create-only");
    assert!(output.code == Some(0) && output.stdout.contains("created"), "{output:?}");
    let output = alice.pipes(&group("iron"), "apply -f - --create-only");
    check_failure(
        &output,
        REFUSED,
        "it exists",
        &["security group \"web\"", "already exists and was not changed"],
    );
    assert!(!output.stderr.contains("modified since you read it"), "{output:?}");
    assert!(alice.succeeds("get security-group web -o json").contains("gold"));
    assert_eq!(alice.pipes(&group("iron"), "apply -f -").code, Some(0), "without it, the file wins");

    // `seca` looks like a free name, but is an alias of the shared tenant.
    let tenant = |name: &str| format!("metadata: {{kind: tenant, name: {name}}}\nspec: {{owners: [bob]}}\n");
    let expected = ["an alias of the shared tenant \"public\"", "choose another name"];
    for line in ["apply -f -", "apply -f - --create-only"] {
        check_failure(&operator.pipes(&tenant("seca"), line), REFUSED, line, &expected);
    }
    operator.fails(REFUSED, "delete tenant seca --yes", &expected);
    let client = fixture.cluster.client(1, "operator").expect("a client");
    let public = client.get(&Urn::global(Kind::Tenant, "public")).await.expect("it is there");
    assert_ne!(public.spec["owners"], json!(["bob"]));
    assert_eq!(operator.pipes(&tenant("public"), "apply -f -").code, Some(0), "by its own name, as ever");
}
