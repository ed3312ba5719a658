//! Tests the audit trail: refused requests, SECA's activity log, and checkpoints against a database that is tampered with.

mod stream;

use rempart_api::audit::{AuditEntry, AuditQuery};
use rempart_api::client::Client;
use rempart_api::{Kind, Urn};
use rempart_tests::database::query;
use rempart_tests::{Cluster, WAIT_TIMEOUT, tenant_command, until_some};
use serde_json::{Value, json};

struct Fixture {
    cluster: Cluster,
    operator: Client,
    alice: Client,
    dir: tempfile::TempDir,
}

fn workspace(name: &str) -> Urn {
    Urn::in_tenant(Kind::Workspace, "acme", name)
}

impl Fixture {
    async fn start(dir: tempfile::TempDir, controllers: usize, settings: &[(&'static str, &str)]) -> Fixture {
        let cluster =
            Cluster::start_with(&dir.path().join("c"), controllers, settings).await.expect("a cluster");
        cluster.settled_version().await;
        let [operator, alice] =
            ["operator", "alice"].map(|subject| cluster.client(1, subject).expect("a client"));
        for (tenant, owner) in [("acme", "alice"), ("globex", "bob")] {
            operator
                .put(&Urn::global(Kind::Tenant, tenant), &json!({ "spec": { "owners": [owner] } }))
                .await
                .expect("a tenant");
        }
        Fixture { cluster, operator, alice, dir }
    }

    /// Runs the CLI, as an operator if the line has `--all-tenants`. Returns its standard output, or else its error.
    fn rempart(&self, line: &str) -> Result<String, String> {
        self.rempart_at(1, line)
    }

    fn rempart_at(&self, controller: usize, line: &str) -> Result<String, String> {
        let mut command = tenant_command(&self.cluster, self.dir.path(), line);
        command.env("REMPART_SERVER", self.cluster.layout.url(controller));
        if line.contains("--all-tenants") || line.starts_with("sovereignty") {
            command.env("REMPART_TOKEN", self.cluster.layout.token("operator").expect("a token"));
        }
        let output = command.output().expect("it runs");
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
        if output.status.success() { Ok(text(&output.stdout)) } else { Err(text(&output.stderr)) }
    }

    /// Creates a workspace, and saves a checkpoint under its name.
    async fn write_and_sign(&self, name: &str) {
        self.alice.put(&workspace(name), &json!({})).await.expect("a workspace");
        let note = self.rempart("audit checkpoint --all-tenants").expect("a checkpoint");
        std::fs::write(self.dir.path().join(name), note).expect("written");
    }

    fn sql(&self, sql: &str) {
        query(&self.cluster.layout, 1, sql).expect("it runs");
    }

    async fn refusals(&self, count: usize) -> Vec<AuditEntry> {
        until_some("the refusals", WAIT_TIMEOUT, || async {
            let mut entries =
                self.alice.audit(Some("acme"), &AuditQuery::default()).await.expect("a page").items;
            entries.retain(|entry| !entry.accepted);
            if entries.len() >= count { Ok(entries) } else { Err(format!("{entries:?}")) }
        })
        .await
    }

    /// Reads the activity log of a workspace in pages of one, as `SUBJECT VERB NAME CODE`.
    async fn activity(&self, name: &str) -> Vec<String> {
        let base = self.cluster.layout.url(1);
        let url = format!(
            "{base}/providers/seca.activitylog/v1beta1/tenants/acme/workspaces/{name}/activity-logs?limit=1"
        );
        let (http, mut entries, mut token) =
            (reqwest::Client::builder().no_proxy().build().expect("a client"), Vec::new(), String::new());
        loop {
            let request = http
                .get(format!("{url}&skipToken={token}"))
                .bearer_auth(self.cluster.layout.token("alice").expect("a token"));
            let page: Value = request.send().await.expect("an answer").json().await.expect("JSON");
            entries.extend(page["items"].as_array().expect("items").iter().map(|item| {
                let (spec, resource) =
                    (&item["spec"], item["spec"]["request"]["resource"].as_str().expect("a resource"));
                let name = resource.rsplit('/').next().unwrap_or_default();
                format!("{} {} {name} {}", spec["subject"], spec["request"]["verb"], spec["response"]["code"])
                    .replace('"', "")
            }));
            let Some(next) = page["metadata"]["skipToken"].as_str() else { return entries };
            token = next.to_owned();
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn refusals_are_shown_and_tampering_is_detected() {
    let fixture = Fixture::start(tempfile::tempdir().expect("a directory"), 1, &[]).await;
    assert!(fixture.rempart("audit checkpoint").unwrap_err().contains("no checkpoint yet"));
    fixture.write_and_sign("prod").await;
    fixture
        .cluster
        .client(1, "bob")
        .expect("a client")
        .delete(&workspace("prod"))
        .await
        .expect_err("forbidden");
    let group = |name| Urn::in_workspace(Kind::SecurityGroup, "acme", "prod", name);
    fixture.alice.put(&group("bad"), &json!({ "spec": { "rules": 1 } })).await.expect_err("malformed");
    assert!(fixture.refusals(2).await[1].reason.as_ref().is_some_and(|reason| reason.contains("permission")));
    let write = |name| json!({ "path": format!("/providers/{}", group(name)), "body": { "spec": {} } });
    let batch = serde_json::from_value(json!({ "writes": [write("a"), write("b")] })).expect("a batch");
    fixture.alice.batch(&batch, &rempart_api::workflow::Mode::Run).await.expect("accepted");
    fixture.write_and_sign("prod-2").await;
    let expected = [
        "alice PUT b 201",
        "alice PUT a 201",
        "alice PUT bad 400",
        "bob DELETE prod 403",
        "alice PUT prod 201",
    ];
    assert_eq!(fixture.activity("prod").await, expected);

    assert!(
        fixture.rempart("audit checkpoint -t globex").unwrap_err().contains("Operators pass --all-tenants")
    );
    let leaves = json!(fixture.alice.audit_leaves(Some("acme"), 0).await.expect("leaves")).to_string();
    assert!(leaves.contains("workspaces/prod") && !leaves.contains("globex"), "{leaves}");
    assert!(fixture.rempart("audit verify prod prod-2").expect("intact").contains("matches"));
    fixture.sql("CREATE TABLE original AS SELECT * FROM audit");
    for change in [
        "UPDATE audit SET actor = 'carol' WHERE actor = 'bob'",
        r#"UPDATE audit SET outcome = '{"accepted":true}' WHERE actor = 'bob'"#,
        "DELETE FROM audit WHERE subject LIKE '%globex'",
        "DELETE FROM audit WHERE action = 'sign-checkpoint' OR subject LIKE '%prod-2'",
    ] {
        fixture.sql(change);
        assert!(fixture.rempart("audit verify prod").unwrap_err().contains("does not match"), "{change}");
        fixture.sql("DELETE FROM audit; INSERT INTO audit SELECT * FROM original");
    }

    fixture.sql("INSERT INTO audit SELECT 0, 0, at_ms, request_id, actor, action, subject, outcome FROM audit WHERE actor = 'bob'");
    assert!(fixture.rempart("audit verify prod").unwrap_err().contains("before the first"));

    // This is what the retention does, and what an intruder could imitate.
    fixture.sql(
        "UPDATE audit SET action = 'trimmed' WHERE subject LIKE '%globex'; \
         DELETE FROM audit WHERE log_index < (SELECT log_index FROM audit WHERE action = 'trimmed')",
    );
    assert!(fixture.rempart("audit verify prod-2").unwrap_err().contains("--allow-trimmed"));
    assert!(fixture.rempart("audit verify prod --allow-trimmed").unwrap_err().contains("newer checkpoint"));
    let report = fixture
        .rempart("audit verify prod prod-2 --allow-trimmed --all-tenants")
        .expect("the rest is intact");
    assert!(report.contains("cover 5 entries") && report.contains("older entries"), "{report}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn successor_of_a_tenant_sees_nothing_of_its_trail() {
    let fixture = Fixture::start(tempfile::tempdir().expect("a directory"), 1, &[]).await;
    let (tenant, operator) = (Urn::global(Kind::Tenant, "acme"), &fixture.operator);
    fixture.write_and_sign("secret").await;
    operator
        .put(&tenant, &json!({ "spec": { "owners": ["alice"], "suspended": true } }))
        .await
        .expect("suspended");
    operator.delete(&tenant).await.expect("deleted");
    until_some("the tenant to be gone", WAIT_TIMEOUT, || async {
        operator.get(&tenant).await.err().ok_or_else(String::new)
    })
    .await;
    operator.put(&tenant, &json!({ "spec": { "owners": ["alice"] } })).await.expect("a tenant");
    let leaves = json!(fixture.alice.audit_leaves(Some("acme"), 0).await.expect("leaves")).to_string();
    assert!(!(leaves + &fixture.rempart("audit").expect("a table")).contains("secret"));
    let report = fixture.rempart("sovereignty").expect("a report");
    assert!(report.contains("rempart audit verify"), "{report}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn restore_keeps_the_checkpoints_before_its_backup_and_explains_later_ones() {
    let mut fixture = Fixture::start(tempfile::tempdir().expect("a directory"), 1, &[]).await;
    fixture.write_and_sign("kept").await;
    fixture.alice.put(&workspace("unsigned"), &json!({})).await.expect("a workspace");
    let keys = crate::restore::Operator::with_backup(&fixture.cluster.layout, 1);
    fixture.write_and_sign("lost").await;
    (fixture.operator, fixture.alice) = keys.replace_controllers(&mut fixture.cluster).await;
    fixture.write_and_sign("new").await;
    assert!(fixture.rempart("audit verify kept new").expect("intact").contains("matches"));
    let error = fixture.rempart("audit verify kept lost new").unwrap_err();
    assert!(error.contains("was restored since") && !error.contains("was changed"), "{error}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn values_of_a_tenant_reach_only_its_readers_and_are_still_signed() {
    let settings = [("REMPART_TRUSTED_PROXIES", "127.0.0.1/32")];
    let fixture = Fixture::start(tempfile::tempdir().expect("a directory"), 1, &settings).await;
    let alice = &fixture.alice;
    alice.put(&workspace("prod"), &json!({})).await.expect("a workspace");
    let grant = json!({ "spec": { "subs": ["canary-sub"], "roles": ["seca.workspace-viewer"], "scopes": [{ "workspaces": ["gone"] }] } });
    alice.put(&workspace("gone"), &json!({})).await.expect("a workspace");
    alice.put(&Urn::in_tenant(Kind::RoleAssignment, "acme", "viewer"), &grant).await.expect("a role");
    alice.delete(&workspace("gone")).await.expect("deleted");
    let group = Urn::in_workspace(Kind::SecurityGroup, "acme", "prod", "web");
    let body = json!({ "spec": { "rules": [{ "direction": "ingress", "sourceRef": ["canary-peer"] }] } });
    let request = reqwest::Client::builder().no_proxy().build().expect("a client");
    let request = request.put(format!("{}/providers/{group}", fixture.cluster.layout.url(1))).json(&body);
    let request = request.bearer_auth(fixture.cluster.layout.token("alice").expect("a token"));
    let response =
        request.header("x-forwarded-for", "198.51.100.1, 192.0.2.7").send().await.expect("an answer");
    assert!(response.status().is_client_error());
    assert_eq!(fixture.refusals(1).await[0].address, "192.0.2.7".parse().ok());
    fixture.write_and_sign("signed").await;

    let own = fixture.rempart("audit").expect("a table");
    for expected in ["added canary-sub to spec.subs", "removed canary-sub from spec.subs", "canary-peer"] {
        assert!(own.contains(expected), "{expected}: {own}");
    }
    let leaves = json!(fixture.operator.audit_leaves(None, 0).await.expect("leaves")).to_string();
    let all = fixture.rempart("audit --all-tenants -o json").expect("entries") + &leaves;
    assert!(all.contains("tenantDigest") && all.contains("spec.owners") && !all.contains("canary"), "{all}");
    fixture.rempart("audit verify signed").expect("intact");
    fixture.sql("UPDATE audit SET outcome = replace(outcome::text, 'canary-sub', 'other')::json");
    assert!(fixture.rempart("audit verify signed").unwrap_err().contains("does not match"));
}
