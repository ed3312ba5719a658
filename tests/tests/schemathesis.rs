//! Fuzzes the API with requests generated from the server's OpenAPI document: `make schemathesis`.

use std::path::Path;
use std::process::Command;

use rempart_api::{Kind, Urn};
use rempart_tests::Cluster;
use serde_json::json;

/// The fuzzer's configuration. It names existing resources, so that requests get past 404, and lists the refusals that are
/// acceptable for a schema-valid request, whose references may be missing or in use.
const CONFIG: &str = r#"
[parameters]
"path.tenant" = "acme"
"path.workspace" = "w"
"path.network" = "n"
"path.instance" = "web"
# A month must have begun.
"path.month" = "current"
# Opaque, and a grammar of its own: tests/tests/api.rs and docs/reference/lists.md.
"query.skipToken" = ""
"query.labels" = "env=prod"

[checks]
positive_data_acceptance.expected-statuses = ["2xx", "401", "403", "404", "409", "412", "422"]
negative_data_rejection.expected-statuses = ["400", "401", "403", "404", "405", "406", "409", "412", "413", "415", "422", "428"]

# These operations also answer 400 to requests that break a rule which their schemas do not state:
#   workflows           dryRun and plan exclude each other, and a write's path must be that of a resource
#   events, moves       the grammar of references and of host names
#   network, onboarding integers must fit their types, and have no decimal point
#   tenants, quotas     unknown items of extendedQuota must be integers too
#   session, assistant  a sign-in must be in progress; MCP's own protocol, which also answers 406
[[operations]]
include-path-regex = '^/session/(callback|sign-in/)|/rempart\.(workflow|events|assistant)/|/(moves|v1/network|onboarding)$|/rempart\.tenancy/.*(tenants|quotas)/\{name\}$'
checks.positive_data_acceptance.expected-statuses = ["2xx", "400", "401", "403", "404", "406", "409", "412", "422"]
"#;

#[tokio::test]
#[ignore = "takes minutes: make soak PART=schemathesis"]
async fn generated_requests_conform_to_the_openapi_document() {
    if !rempart_tests::require_program("schemathesis") {
        return;
    }
    let seconds = std::env::var("SCHEMATHESIS_SECONDS").unwrap_or_else(|_| "300".to_owned());
    let dir = tempfile::tempdir().expect("a temporary directory");
    let settings = [("REMPART_STATUS_TABLE", "spec")];
    let cluster = Cluster::start_with(&dir.path().join("c"), 1, &settings).await.expect("a cluster");
    let operator = cluster.client(1, "operator").expect("a client");
    // One caller has all permissions, so that every operation is exercised.
    let tenant = json!({ "spec": { "owners": ["operator"] } });
    operator.put(&Urn::global(Kind::Tenant, "acme"), &tenant).await.expect("a tenant");
    operator.put(&Urn::in_tenant(Kind::Workspace, "acme", "w"), &json!({})).await.expect("a workspace");
    let network = json!({ "spec": { "cidr": { "ipv4": "10.0.0.0/16" }, "skuRef": "skus/n1k" } });
    operator.put(&Urn::in_workspace(Kind::Network, "acme", "w", "n"), &network).await.expect("a network");
    let config = dir.path().join("schemathesis.toml");
    std::fs::write(&config, CONFIG).expect("a file");
    let token = cluster.layout.token("operator").expect("a token");
    let report = Path::new(env!("CARGO_TARGET_TMPDIR")).join("schemathesis");
    let status = Command::new("schemathesis")
        .current_dir(dir.path())
        .arg("--config-file")
        .arg(&config)
        .args(["run", &format!("{}/openapi.json", cluster.layout.url(1))])
        .args(["--header", &format!("Authorization: Bearer {}", token.trim())])
        // Use one worker: several would read their own source concurrently, which crashes some releases of Python 3.11 and 3.12.
        .args(["--checks", "all", "--continue-on-failure", "--max-time", &seconds, "--workers", "1"])
        .args(["--report", "junit", "--report-dir"])
        .arg(&report)
        .env("NO_PROXY", "*")
        .status()
        .expect("it runs");
    assert!(status.success(), "{status}; see above, and {}", report.display());
    assert!(operator.get(&Urn::global(Kind::Tenant, "public")).await.is_ok(), "it still serves");
}
