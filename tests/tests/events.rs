//! Tests watches: they deliver the current state and every change, at any controller, to authorised readers only.

use rempart_api::client::{Client, Event, Watch};
use rempart_api::{Kind, Urn};
use rempart_tests::{Cluster, WAIT_TIMEOUT};
use serde_json::{Value, json};

fn volume(name: &str) -> Urn {
    Urn::in_workspace(Kind::BlockStorage, "acme", "w", name)
}

fn sized(gb: u32, tier: &str) -> Value {
    json!({ "labels": { "tier": tier }, "spec": { "sizeGB": gb, "skuRef": "skus/LE500" } })
}

async fn with_timeout<T>(description: &str, future: impl Future<Output = T>) -> T {
    tokio::time::timeout(WAIT_TIMEOUT, future)
        .await
        .unwrap_or_else(|_| panic!("timed out waiting for {description}"))
}

/// Collects events (`reset`, `NAME SIZE`, `NAME gone`) until the watch is current, and returns them with the log index.
async fn collect_events(watch: &mut Watch) -> (Vec<String>, u64) {
    let mut received = Vec::new();
    loop {
        let event = with_timeout("an event", watch.next()).await.expect("a watch that goes on");
        received.push(match event {
            Event::Current(index) => return (received, index),
            Event::Reset => "reset".to_owned(),
            Event::Gone(urn) => format!("{} gone", urn.name()),
            Event::Changed(view) => format!("{} {}", view.metadata.name, view.spec["sizeGB"]),
        });
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn watch_streams_state_and_changes_at_any_controller() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let cluster = Cluster::start(&dir.path().join("c"), 3).await.expect("a cluster");
    let operator = cluster.client(1, "operator").expect("a client");
    let [alice, other, third] = [1, 2, 3].map(|id| cluster.client(id, "alice").expect("a client"));
    let tenant = Urn::global(Kind::Tenant, "acme");
    operator.put(&tenant, &json!({ "spec": { "owners": ["alice"] } })).await.expect("a tenant");
    alice.put(&Urn::in_tenant(Kind::Workspace, "acme", "w"), &json!({})).await.expect("a workspace");
    alice.put(&volume("a"), &sized(1, "gold")).await.expect("a volume");

    let all = [volume("")];
    let mut watch = other.watch(&all, None);
    assert_eq!(collect_events(&mut watch).await.0, ["reset", "a 1"]);
    alice.put(&volume("b"), &sized(2, "tin")).await.expect("a volume");
    let (received, index) = collect_events(&mut watch).await;
    assert_eq!(received, ["b 2"]);
    alice.delete(&volume("a")).await.expect("accepted");
    while !collect_events(&mut watch).await.0.contains(&"a gone".to_owned()) {}

    // Resuming at another controller delivers only later changes.
    let url = format!("{}{}?of={}&after={index}", third.base_url(), rempart_api::events::PATH, volume(""));
    let http = reqwest::Client::builder().no_proxy().build().expect("a client");
    let token = cluster.layout.token("alice").expect("a token");
    let mut response = http.get(&url).bearer_auth(&token).send().await.expect("an answer");
    assert_eq!(response.headers()["content-type"], "text/event-stream");
    let first = with_timeout("events", response.chunk()).await.expect("bytes").expect("some");
    let first = String::from_utf8_lossy(&first).into_owned();
    assert!(first.starts_with("event: gone\ndata: {\"ref\":"), "{first}");
    assert!(first.contains("/block-storages/a\"}") && !first.contains("/block-storages/b"), "{first}");

    labels(&alice, &all).await;
    derived_fields(&alice).await;
    hidden_names(&cluster, &alice).await;
    permissions(&cluster, &operator, &all).await;
}

/// A resource that stops matching the selector is reported as gone.
async fn labels(alice: &Client, all: &[Urn]) {
    let mut gold = alice.watch(all, Some("tier=gold"));
    assert_eq!(collect_events(&mut gold).await.0, ["reset"]);
    alice.put(&volume("b"), &sized(2, "gold")).await.expect("changed");
    assert_eq!(collect_events(&mut gold).await.0, ["b 2"]);
    alice.put(&volume("b"), &sized(2, "tin")).await.expect("changed");
    assert_eq!(collect_events(&mut gold).await.0, ["b gone"]);
}

/// Derived fields also cause events: a volume's attached instance, and a workspace's resource counts.
async fn derived_fields(alice: &Client) {
    let workspace = Urn::in_tenant(Kind::Workspace, "acme", "w");
    let mut watch = alice.watch(&[volume("b"), workspace], None);
    let instance = Urn::in_workspace(Kind::Instance, "acme", "w", "web");
    collect_events(&mut watch).await;
    let spec = json!({ "skuRef": "skus/DXS", "zone": "a", "bootVolume": { "deviceRef": "b" } });
    alice.put(&instance, &json!({ "spec": spec })).await.expect("an instance");
    let updated = async {
        let (mut attached, mut counted) = (false, false);
        while !(attached && counted) {
            if let Event::Changed(view) = watch.next().await.expect("a watch that goes on") {
                let status = view.status.unwrap_or_default();
                attached |= !status["attachedTo"].is_null();
                counted |= status["resourceCount"] == 2;
            }
        }
    };
    with_timeout("the volume to be attached, and the workspace to count", updated).await;
}

/// A member of one workspace learns nothing of the others.
async fn hidden_names(cluster: &Cluster, alice: &Client) {
    let workspace = |name: &str| Urn::in_tenant(Kind::Workspace, "acme", name);
    let empty = json!({ "spec": {} });
    alice.put(&workspace("shared"), &empty).await.expect("a workspace");
    let scopes = json!([{ "workspaces": ["shared"] }]);
    let viewer =
        json!({ "spec": { "roles": ["seca.workspace-viewer"], "subs": ["dave"], "scopes": scopes } });
    alice.put(&Urn::in_tenant(Kind::RoleAssignment, "acme", "dave"), &viewer).await.expect("a role");
    let mut watch = cluster.client(1, "dave").expect("a client").watch(&[workspace("")], None);
    assert_eq!(collect_events(&mut watch).await.0, ["reset", "shared null"]);
    alice.put(&workspace("merger"), &empty).await.expect("a workspace");
    alice.put(&workspace("shared"), &json!({ "labels": { "a": "b" }, "spec": {} })).await.expect("a label");
    let mut events = Vec::new();
    while events.is_empty() {
        events = collect_events(&mut watch).await.0;
    }
    assert_eq!(events, ["shared null"]);
}

/// A watch needs read permission, and ends when that is revoked.
async fn permissions(cluster: &Cluster, operator: &Client, all: &[Urn]) {
    let refused = async |subject: &str| {
        let client = cluster.client(1, subject).expect("a client");
        client.watch(all, None).next().await.expect_err("no right").status()
    };
    assert_eq!(refused("mallory").await, Some(403));
    assert_eq!(refused("operator").await, Some(403), "operators hold nothing in a tenant");
    let alice = cluster.client(1, "alice").expect("a client");
    let nowhere = [Urn::in_workspace(Kind::Instance, "acme", "other", "")];
    assert_eq!(alice.watch(&nowhere, None).next().await.expect_err("nowhere").status(), Some(404));
    let mut watch = alice.watch(all, None);
    collect_events(&mut watch).await;
    let tenant = json!({ "spec": { "owners": ["bob"] } });
    operator.put(&Urn::global(Kind::Tenant, "acme"), &tenant).await.expect("another owner");
    let end = async {
        loop {
            if let Err(error) = watch.next().await {
                return error;
            }
        }
    };
    assert_eq!(with_timeout("the end of the watch", end).await.status(), Some(403));
}
