//! Tests workflows and batches over HTTP, against one controller. It has no hosts, so instances stay pending.

use std::collections::BTreeSet;

use rempart_api::audit::{AuditEntry, AuditQuery};
use rempart_api::client::Client;
use rempart_api::workflow::{BATCHES, PROVIDER};
use rempart_api::{Kind, Urn};
use rempart_tests::{Cluster, WAIT_TIMEOUT, instance, until_some, volume};
use serde_json::{Value, json};

use crate::secrets::canary::{Canaries, random_text};
use crate::secrets::search;

/// A caller that sends raw requests.
#[derive(Clone)]
struct Caller {
    http: reqwest::Client,
    token: String,
    client: Client,
}

#[derive(Debug)]
struct Response {
    status: u16,
    request_id: String,
    body: Value,
}

impl Caller {
    fn new(cluster: &Cluster, subject: &str) -> Caller {
        Caller {
            http: reqwest::Client::builder().no_proxy().build().expect("a client"),
            token: cluster.layout.token(subject).expect("a token").trim().to_owned(),
            client: cluster.client(1, subject).expect("a client"),
        }
    }

    async fn post(&self, path: &str, body: &Value) -> Response {
        let request = self.http.post(format!("{}{path}", self.client.base_url())).bearer_auth(&self.token);
        let response = request.json(body).send().await.expect("a response");
        let request_id = response.headers()["x-request-id"].to_str().expect("text").to_owned();
        Response {
            status: response.status().as_u16(),
            request_id,
            body: response.json().await.expect("JSON"),
        }
    }

    /// Calls a workflow. `action` is its name, with any query.
    async fn workflow(&self, urn: &Urn, action: &str, body: &Value) -> Response {
        self.post(&format!("/providers/{PROVIDER}/v1/{}/{action}", urn.path()), body).await
    }

    async fn batch(&self, query: &str, writes: &[Value]) -> Response {
        self.post(&format!("{BATCHES}{query}"), &json!({ "writes": writes })).await
    }

    /// Returns the name and version of each resource in workspace `w`, of the kinds that a launch creates there.
    async fn inventory(&self) -> BTreeSet<(String, Option<u64>)> {
        use Kind::{BlockStorage, Instance, InternetGateway, Network, Nic, PublicIp, SecurityGroup};
        let mut all = BTreeSet::new();
        for kind in [Instance, BlockStorage, Nic, PublicIp, Network, InternetGateway, SecurityGroup] {
            let collection = Urn::in_workspace(kind, "acme", "w", "");
            for view in self.client.list_all(&collection, None).await.expect("a list") {
                all.insert((format!("{kind}/{}", view.metadata.name), view.metadata.resource_version));
            }
        }
        all
    }
}

impl Response {
    #[track_caller]
    fn assert_status(self, status: u16) -> Response {
        assert_eq!(self.status, status, "{self:?}");
        self
    }

    #[track_caller]
    fn assert_refused(self, status: u16, code: &str) -> Response {
        assert_eq!((self.status, self.body["code"].as_str()), (status, Some(code)), "{self:?}");
        self
    }

    /// Returns the plan's changes as action and URN.
    fn changes(&self) -> Vec<(&str, &str)> {
        let changes = self.body["changes"].as_array().expect("a plan").iter();
        changes.map(|change| (text(&change["action"]), text(&change["ref"]))).collect()
    }
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_else(|| panic!("{value} is not a string"))
}

fn path(urn: &Urn) -> String {
    format!("/providers/{}/v1/{}", urn.kind().info().provider.name(), urn.path())
}

fn volume_write(name: &str, size_gb: u32) -> Value {
    json!({ "path": path(&volume(name)), "body": { "spec": { "sizeGB": size_gb, "skuRef": "skus/le500" } } })
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn workflows_and_batches_happen_completely_or_not_at_all() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let cluster = Cluster::start(&dir.path().join("c"), 1).await.expect("a cluster");
    let alice = Caller::new(&cluster, "alice");
    set_up(&cluster, &alice.client).await;

    let launch = dry_run_lists_the_launch_and_changes_nothing(&alice).await;
    plan_is_refused_after_a_change(&alice).await;
    concurrent_first_launches_share_one_network(&alice).await;
    let batch = batch_is_atomic_and_names_the_failing_write(&alice).await;
    audit_trail_has_a_row_per_step(&alice.client, &launch, &batch).await;
    user_data_is_stored_sealed(&cluster, &alice).await;

    let protected = json!({ "image": "blank", "deletionProtection": true });
    alice.workflow(&instance("protected"), "launch", &protected).await.assert_status(202);
    let before = alice.inventory().await;
    refusals_have_codes(&alice).await;
    viewer_can_neither_run_nor_plan(&Caller::new(&cluster, "vic")).await;
    unknown_fields_and_parameters_are_refused(&alice).await;
    assert_eq!(alice.inventory().await, before, "a refused request changed something");
}

/// Creates tenant `acme` with the image `blank`, and the empty workspace `w`, which vic may view.
async fn set_up(cluster: &Cluster, alice: &Client) {
    let operator = cluster.client(1, "operator").expect("a client");
    let tenant = json!({ "spec": { "owners": ["alice"] } });
    operator.put(&Urn::global(Kind::Tenant, "acme"), &tenant).await.expect("a tenant");
    let in_tenant = |kind, name| Urn::in_tenant(kind, "acme", name);
    let source = Urn::in_workspace(Kind::BlockStorage, "acme", "images", "blank");
    let viewer =
        json!({ "roles": ["seca.workspace-viewer"], "subs": ["vic"], "scopes": [{ "workspaces": ["w"] }] });
    for (urn, spec) in [
        (in_tenant(Kind::Workspace, "w"), json!({})),
        (in_tenant(Kind::Workspace, "images"), json!({})),
        (source.clone(), json!({ "sizeGB": 1, "skuRef": "skus/le500" })),
        (in_tenant(Kind::Image, "blank"), json!({ "blockStorageRef": source, "cpuArchitecture": "amd64" })),
        (in_tenant(Kind::RoleAssignment, "vic"), viewer),
    ] {
        alice.put(&urn, &json!({ "spec": spec })).await.unwrap_or_else(|error| panic!("{urn}: {error}"));
    }
}

/// Launches `web` by confirming a dry run, and returns the response.
async fn dry_run_lists_the_launch_and_changes_nothing(alice: &Caller) -> Response {
    let (web, body) = (instance("web"), json!({ "image": "blank" }));
    let planned = alice.workflow(&web, "launch?dryRun=true", &body).await.assert_status(200);
    let (urn, boot) = (web.to_string(), volume("web-boot").to_string());
    for change in [("create", boot.as_str()), ("create", &urn), ("start", &urn)] {
        assert!(planned.changes().contains(&change), "{change:?}: {planned:?}");
    }
    assert_eq!(alice.inventory().await, BTreeSet::new());

    let confirm = format!("launch?plan={}", text(&planned.body["id"]));
    let launched = alice.workflow(&web, &confirm, &body).await.assert_status(202);
    assert_eq!(launched.body, planned.body);
    for (_, urn) in launched.changes() {
        alice.client.get(&urn.parse().expect("a URN")).await.expect("the launch created it");
    }
    launched
}

async fn plan_is_refused_after_a_change(alice: &Caller) {
    let (web, boot) = (instance("web"), volume("web-boot"));
    let planned = alice.workflow(&web, "delete?dryRun=true", &json!({})).await.assert_status(200);
    let view = alice.client.get(&boot).await.expect("it exists");
    let labelled = json!({ "spec": view.spec, "annotations": view.annotations, "labels": { "keep": "yes" } });
    alice.client.put(&boot, &labelled).await.expect("accepted");
    let before = alice.inventory().await;
    let confirm = format!("delete?plan={}", text(&planned.body["id"]));
    alice.workflow(&web, &confirm, &json!({})).await.assert_refused(412, "plan-changed");
    assert_eq!(alice.inventory().await, before);
}

/// Each launch plans to create the workspace and its default network, but only one can.
async fn concurrent_first_launches_share_one_network(alice: &Caller) {
    const LAUNCHES: usize = 12;
    let in_crowd = |kind, name: &str| Urn::in_workspace(kind, "acme", "crowd", name);
    let mut launches = tokio::task::JoinSet::new();
    for number in 0..LAUNCHES {
        let (alice, urn) = (alice.clone(), in_crowd(Kind::Instance, &format!("i{number}")));
        let body = json!({ "image": "blank", "createWorkspace": true });
        launches.spawn(async move { alice.workflow(&urn, "launch", &body).await });
    }
    let network = in_crowd(Kind::Network, "default").to_string();
    let mut creators = 0;
    for response in launches.join_all().await {
        let response = response.assert_status(202);
        // No host has joined, which is the only thing to warn of.
        let warnings = response.body["warnings"].as_array().map(Vec::as_slice);
        assert!(
            matches!(warnings, Some([only]) if only.to_string().contains("no host can currently run")),
            "{response:?}"
        );
        creators += usize::from(response.changes().contains(&("create", &network)));
    }
    assert_eq!(creators, 1);
    let nics = alice.client.list_all(&in_crowd(Kind::Nic, ""), None).await.expect("a list");
    let addresses =
        nics.into_iter().map(|nic| text(&nic.status.expect("a status")["addresses"][0]).to_owned());
    assert_eq!(addresses.collect::<BTreeSet<_>>().len(), LAUNCHES);
}

/// Returns the response to the batch that is accepted.
async fn batch_is_atomic_and_names_the_failing_write(alice: &Caller) -> Response {
    let before = alice.inventory().await;
    let mut taken = volume_write("web-boot", 1);
    taken["createOnly"] = json!(true);
    let in_use = json!({ "path": path(&volume("web-boot")), "delete": true });
    for (last, status, pointer, code) in [
        (volume_write("c", 0), 412, "/writes/2/body/spec/sizeGB", None),
        (json!({ "path": "/providers/nothing", "delete": true }), 400, "/writes/2", None),
        (taken, 412, "/writes/2", Some("already-exists")),
        (in_use, 412, "/writes/2", Some("used-by")),
    ] {
        let refused =
            alice.batch("", &[volume_write("a", 1), volume_write("b", 1), last]).await.assert_status(status);
        assert!(text(&refused.body["detail"]).starts_with("write 3"), "{refused:?}");
        assert_eq!(
            (text(&refused.body["sources"][0]["pointer"]), refused.body["code"].as_str()),
            (pointer, code)
        );
    }

    // The last write refers to the resources of the preceding ones.
    let data = json!([{ "deviceRef": "b" }, { "deviceRef": "c" }]);
    let spec = json!({ "skuRef": "skus/d2xs", "zone": "a", "bootVolume": { "deviceRef": "a" }, "dataVolumes": data });
    let mut writes = Vec::from(["a", "b", "c"].map(|name| volume_write(name, 1)));
    writes.push(json!({ "path": path(&instance("db")), "body": { "spec": spec } }));
    alice.batch("?dryRun=true", &writes).await.assert_status(200);
    assert_eq!(alice.inventory().await, before);
    let accepted = alice.batch("", &writes).await.assert_status(202);
    assert_eq!(alice.inventory().await.difference(&before).count(), writes.len());
    accepted
}

/// Reads the tenant's whole audit trail, newest first.
async fn audit_trail(alice: &Client, limit: u32) -> Vec<AuditEntry> {
    let mut query = AuditQuery { limit: Some(limit), ..AuditQuery::default() };
    let mut entries = Vec::new();
    loop {
        let page = alice.audit(Some("acme"), &query).await.expect("a page");
        entries.extend(page.items);
        query.before = page.before;
        if query.before.is_none() {
            return entries;
        }
    }
}

/// `batch` is the newest request that changed anything.
async fn audit_trail_has_a_row_per_step(alice: &Client, launch: &Response, batch: &Response) {
    // Applied entries reach Postgres asynchronously.
    let trail = until_some("the batch to be audited", WAIT_TIMEOUT, || async {
        let trail = audit_trail(alice, 1000).await;
        let is_audited = trail.iter().any(|entry| entry.request_id.to_string() == batch.request_id);
        if is_audited { Ok(trail) } else { Err(format!("{:?}", trail.first())) }
    })
    .await;
    let web = instance("web").to_string();
    for (response, workflow) in [(launch, Some(("launch", web.as_str()))), (batch, None)] {
        let rows = trail.iter().rev().filter(|entry| entry.request_id.to_string() == response.request_id);
        let rows: Vec<_> = rows.map(|entry| (entry.action.as_str(), entry.subject.as_str())).collect();
        let steps = response
            .changes()
            .into_iter()
            .map(|(action, urn)| (if action == "create" { "put" } else { action }, urn));
        assert_eq!(rows, Vec::from_iter(workflow.into_iter().chain(steps)));
    }
    assert!(trail.iter().all(|entry| entry.accepted), "a plan that lost a race is not audited: {trail:?}");
    assert_eq!(audit_trail(alice, 3).await, trail, "pages that are smaller than a batch");
}

async fn user_data_is_stored_sealed(cluster: &Cluster, alice: &Caller) {
    const CONTROL: &str = "the label, which is not secret";
    let mut canaries = Canaries::default();
    let [control, launched, rebuilt, batched] = [CONTROL, "launch", "rebuild", "batch"].map(|name| {
        let text = random_text(40);
        canaries.text(name, &text);
        text
    });
    let urn = instance("vault");
    let spec = async || alice.client.get(&urn).await.expect("it exists").spec;
    alice
        .workflow(&urn, "launch", &json!({ "image": "blank", "userData": launched }))
        .await
        .assert_status(202);
    assert_eq!(spec().await["userData"], launched);
    alice.workflow(&urn, "rebuild", &json!({ "userData": rebuilt })).await.assert_status(202);
    let mut changed = spec().await;
    assert_eq!(changed["userData"], rebuilt);
    changed["userData"] = json!(batched);
    let write = json!({ "path": path(&urn), "body": { "spec": changed, "labels": { "control": control } } });
    alice.batch("", &[write]).await.assert_status(202);
    assert_eq!(spec().await["userData"], batched);

    let data_dir = cluster.layout.data_dir(1);
    let in_postgres = until_some("Postgres to hold the last write", WAIT_TIMEOUT, || async {
        let found = canaries.found_in(search::dump(&data_dir).as_bytes()).expect("it can be read");
        if found.contains(CONTROL) { Ok(found) } else { Err(format!("{found:?}")) }
    })
    .await;
    assert_eq!(Vec::from_iter(in_postgres), [CONTROL]);
    let (in_log, _) = search::files(&data_dir.join("log"), &canaries);
    assert_eq!(Vec::from_iter(in_log.keys()), [CONTROL]);
}

async fn refusals_have_codes(alice: &Caller) {
    let (web, new, protected) = (instance("web"), instance("new"), instance("protected"));
    let (image, boot) = (Urn::in_tenant(Kind::Image, "acme", "none"), volume("web-boot"));
    for (urn, action, body, status, code, resources) in [
        (&web, "launch", json!({ "image": "blank" }), 412, "already-exists", vec![&web]),
        (&new, "launch", json!({ "image": "none" }), 404, "not-found", vec![&image]),
        (&new, "launch", json!({ "bootVolume": "web-boot" }), 412, "attached", vec![&boot, &web]),
        (
            &new,
            "launch",
            json!({ "image": "blank", "network": { "publicIp": true } }),
            412,
            "no-public-address",
            vec![],
        ),
        (&new, "resize", json!({ "sku": "dxs" }), 404, "not-found", vec![&new]),
        (&protected, "delete", json!({}), 412, "protected", vec![&protected]),
        (&protected, "rebuild?dryRun=true", json!({}), 412, "protected", vec![&protected]),
        (&web, "move", json!({}), 404, "unknown-route", vec![]),
    ] {
        let refused = alice.workflow(urn, action, &body).await.assert_refused(status, code);
        assert_eq!(
            refused.body["resources"],
            json!(Some(resources).filter(|all| !all.is_empty())),
            "{refused:?}"
        );
    }
}

async fn viewer_can_neither_run_nor_plan(vic: &Caller) {
    vic.client.get(&instance("web")).await.expect("a viewer may read it");
    for query in ["", "?dryRun=true"] {
        for (name, workflow, body) in [
            ("new", "launch", json!({ "image": "blank" })),
            ("new", "launch", json!({ "image": "blank", "createWorkspace": true })),
            ("web", "resize", json!({ "sku": "dxs" })),
            ("web", "delete", json!({})),
        ] {
            let refused = vic.workflow(&instance(name), &format!("{workflow}{query}"), &body).await;
            refused.assert_refused(403, "permission-denied");
        }
        vic.batch(query, &[volume_write("new", 1)]).await.assert_refused(403, "permission-denied");
    }
}

async fn unknown_fields_and_parameters_are_refused(alice: &Caller) {
    let refused = alice.workflow(&instance("web"), "delete?dryrun=true", &json!({})).await.assert_status(400);
    assert_eq!(refused.body["sources"][0]["parameter"], "dryrun", "{refused:?}");
    alice.batch("?dry-run=true", &[volume_write("new", 1)]).await.assert_status(400);
    let mut write = volume_write("new", 1);
    write["createonly"] = json!(true);
    alice.batch("", &[write]).await.assert_status(400);

    let secret = random_text(20);
    let misspelt = json!({ "image": "blank", "userdata": secret });
    let refused = alice.workflow(&instance("new"), "launch", &misspelt).await.assert_status(400);
    assert_eq!(refused.body["sources"][0]["pointer"], "/userdata", "{refused:?}");
    // The message of a refusal is also logged.
    assert!(
        !refused.body.to_string().contains(&secret),
        "the value of an unknown field is echoed: {refused:?}"
    );
}
