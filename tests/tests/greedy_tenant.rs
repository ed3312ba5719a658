//! One tenant exhausts every limit at once, while another tenant and the operator go on working.

use aws_lc_rs::signature::{Ed25519KeyPair, KeyPair as _};
use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use rempart_api::client::{Client, TokenSigner};
use rempart_api::cluster::ReplicaRole;
use rempart_api::{Kind, Urn};
use rempart_tests::{Cluster, Layout, WAIT_TIMEOUT, until_some};
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

const CONNECTIONS: usize = 64;
const WORKSPACES: &str = "/providers/seca.workspace/v1/tenants/greedy/workspaces";

/// Returns `count` labels or annotations whose values have `length` characters.
fn map(count: usize, length: usize) -> Value {
    Value::from_iter((0..count).map(|key| (format!("key-{key:03}"), "v".repeat(length))))
}

/// Creates service accounts with all permissions, and returns a token for each.
async fn service_accounts(owner: &Client) -> Vec<String> {
    let key = Ed25519KeyPair::generate().expect("a key");
    let der = STANDARD.encode(key.to_pkcs8v1().expect("its bytes"));
    let pem = format!("-----BEGIN PRIVATE KEY-----\n{der}\n-----END PRIVATE KEY-----\n");
    let public =
        json!({ "kid": "k", "kty": "OKP", "crv": "Ed25519", "x": URL_SAFE_NO_PAD.encode(key.public_key()) });
    let assignment = json!({ "spec": { "roles": ["seca.admin"], "subs": ["*"], "scopes": [{}] } });
    owner.put(&Urn::in_tenant(Kind::RoleAssignment, "greedy", "all"), &assignment).await.expect("a role");
    let mut tokens = Vec::new();
    for name in ["a", "b", "c", "d"] {
        let account = Urn::in_tenant(Kind::ServiceAccount, "greedy", name);
        owner.put(&account, &json!({ "spec": { "keys": [public] } })).await.expect("an account");
        tokens.push(TokenSigner::new(&format!("greedy/{name}"), "k", &pem).expect("a signer").token());
    }
    tokens
}

/// Sends the head of a request. Returns the connection if the first response has this status, and expects 429 otherwise.
async fn begin(address: &str, token: &str, line: &str, headers: &str, status: &str) -> Option<TcpStream> {
    let mut stream = TcpStream::connect(address).await.expect("a connection");
    let head = format!("{line} HTTP/1.1\r\nhost: x\r\nauthorization: Bearer {token}\r\n{headers}\r\n");
    stream.write_all(head.as_bytes()).await.expect("sent");
    let mut answer = [0; 12];
    stream.read_exact(&mut answer).await.expect("a response");
    assert!(
        answer.ends_with(status.as_bytes()) || answer.ends_with(b"429"),
        "{}",
        String::from_utf8_lossy(&answer)
    );
    answer.ends_with(status.as_bytes()).then_some(stream)
}

/// Writes the largest resources that are allowed, until the log has been compacted, and tries larger ones.
async fn fill_history(operator: &Client, greedy: &Client) {
    let pool = json!({ "spec": { "blocks": ["203.0.113.64/26"] } });
    operator.put(&Urn::global(Kind::AddressPool, "public"), &pool).await.expect("an address pool");
    let workspace = Urn::in_tenant(Kind::Workspace, "greedy", "w");
    greedy.put(&workspace, &json!({})).await.expect("a workspace");
    for body in [
        json!({ "labels": map(128, 63) }),
        json!({ "annotations": map(17, 1000) }),
        json!({ "spec": map(17, 1000) }),
    ] {
        let error = greedy.put(&workspace, &body).await.expect_err("too large");
        assert!(error.to_string().contains("the limit is"), "{error}");
    }
    for round in 0..300 {
        let labels = map(58, 62 + round % 2);
        let body = json!({ "labels": labels, "annotations": map(16, 1000), "spec": { "version": "IPv4" } });
        greedy.put(&Urn::in_workspace(Kind::PublicIp, "greedy", "w", "ip"), &body).await.expect("accepted");
    }
    until_some("the log to be compacted", WAIT_TIMEOUT, || async {
        let own = operator.replicas().await.map_err(|error| error.to_string())?.items.remove(0).status.own;
        own.and_then(|own| own.purged_index).filter(|index| *index > 100).ok_or_else(|| "not yet".to_owned())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_greedy_tenant_blocks_neither_another_tenant_nor_a_replacement() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let layout = Layout::with_spares(&dir.path().join("c"), 1, 1).expect("ports");
    let connections = CONNECTIONS.to_string();
    let settings = [("REMPART_HTTP_CONNECTIONS", connections.as_str()), ("REMPART_SNAPSHOT_AFTER_MIB", "1")];
    let mut cluster = Cluster::start_layout(layout, &settings).await.expect("a cluster");
    cluster.settled_version().await;
    let client = |cluster: &Cluster, id, subject| {
        cluster.client(id, subject).expect("a client").with_retries(WAIT_TIMEOUT)
    };
    let operator = client(&cluster, 1, "operator");
    for name in ["greedy", "modest"] {
        let (_, tenant) = operator
            .put(&Urn::global(Kind::Tenant, name), &json!({ "spec": { "owners": [name] } }))
            .await
            .expect("a tenant");
        assert_eq!(tenant.status.expect("a status")["usage"]["resources"]["limit"], 20_000);
    }
    let greedy = client(&cluster, 1, "greedy");
    fill_history(&operator, &greedy).await;

    // It opens watches, and then requests whose bodies never arrive, on more connections than the controller has.
    let tokens = service_accounts(&greedy).await;
    let address = cluster.layout.url(1).replace("http://", "");
    let watch =
        "GET /providers/rempart.events/v1/events?of=seca.workspace/v1/tenants/greedy/workspaces".to_owned();
    let awaited_body = "content-type: application/json\r\ncontent-length: 2\r\nexpect: 100-continue\r\n";
    let mut held = Vec::new();
    for (line, headers, status, share) in
        [(watch, "", "200", 8), (format!("PUT {WORKSPACES}/x"), awaited_body, "100", 4)]
    {
        for token in tokens.iter().cycle().take(2 * CONNECTIONS) {
            held.extend(begin(&address, token, &line, headers, status).await);
        }
        assert_eq!(held.len(), CONNECTIONS / share);
    }

    let modest = cluster.client(1, "modest").expect("a client");
    modest
        .put(&Urn::in_tenant(Kind::Workspace, "modest", "w"), &json!({}))
        .await
        .expect("another tenant is served");
    cluster.start_controller(2).expect("it joins and starts");
    operator.join_replica(2, &cluster.layout.internal_address(2)).await.expect("accepted");
    until_some("the new controller to vote, with the whole history", WAIT_TIMEOUT, || async {
        let new = operator
            .replicas()
            .await
            .map_err(|error| error.to_string())?
            .items
            .pop()
            .expect("a controller")
            .status;
        let is_complete =
            new.own.as_ref().is_some_and(|own| own.missing_history == 0 && own.flushed_index > Some(300));
        (new.role == ReplicaRole::Voter && is_complete).then_some(()).ok_or_else(|| format!("{new:?}"))
    })
    .await;
    until_some("the removal", WAIT_TIMEOUT, || async {
        operator.remove_replica(1).await.map_err(|error| error.to_string())
    })
    .await;
    let month = rempart_api::billing::Month::of(rempart_api::Timestamp::from_unix_ms(
        i64::try_from(std::time::UNIX_EPOCH.elapsed().expect("a time").as_millis()).expect("a time"),
    ));
    let url = format!("{}/providers/rempart.billing/v1/statements/{month}", cluster.layout.url(2));
    client(&cluster, 2, "operator")
        .send(reqwest::Method::GET, &url, None, None)
        .await
        .expect("the new one has the records");
}
