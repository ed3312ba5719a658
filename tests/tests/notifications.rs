//! Tests notifications against a real mail server and an independent webhook receiver, in a network namespace without a way out.

mod mail_servers;
mod outages;
pub(crate) mod receivers;

use std::process::Command;

use rempart_api::client::Client;
use rempart_api::{Kind, Urn};
use rempart_tests::{Cluster, WAIT_TIMEOUT, has_own_network, run, stdout_of, tenant_command, until_some};
use serde_json::{Value, json};

use receivers::{Receivers, certificate};

struct Fixture {
    cluster: Cluster,
    receivers: Receivers,
    alice: Client,
    dir: tempfile::TempDir,
}

impl Fixture {
    async fn start(controllers: usize) -> Fixture {
        let dir = tempfile::tempdir().expect("a directory");
        for arguments in ["link set lo up", "address add 169.254.169.254/32 dev lo"] {
            run(Command::new("ip").args(arguments.split(' '))).expect("a network");
        }
        let receivers = Receivers::start("0.0.0.0").await;
        let settings = receivers.settings();
        let settings = settings.each_ref().map(|(name, value)| (*name, value.as_str()));
        let cluster =
            Cluster::start_with(&dir.path().join("c"), controllers, &settings).await.expect("a cluster");
        cluster.settled_version().await;
        let [operator, alice] =
            ["operator", "alice"].map(|subject| cluster.client(1, subject).expect("a client"));
        let tenant = json!({ "spec": { "owners": ["alice"] } });
        operator.put(&Urn::global(Kind::Tenant, "acme"), &tenant).await.expect("a tenant");
        Fixture { cluster, receivers, alice, dir }
    }

    fn rempart(&self, line: &str) -> String {
        stdout_of(&mut tenant_command(&self.cluster, self.dir.path(), line))
    }

    #[track_caller]
    fn fails(&self, line: &str, expected: &str) -> String {
        let output = tenant_command(&self.cluster, self.dir.path(), line).output().expect("it runs");
        let stderr = String::from_utf8_lossy(&output.stderr).into_owned();
        assert!(!output.status.success() && stderr.contains(expected), "{line}: {stderr}");
        stderr
    }

    /// Creates a webhook, and gives its secret to the receiver.
    fn create_webhook(&self, name: &str, host: &str) -> String {
        let line = format!("channel create {name} --url {host}:{}/{name} -o json", self.receivers.http_port);
        let view: Value = serde_json::from_str(&self.rempart(&line)).expect("JSON");
        let secret = view["spec"]["signingSecret"].as_str().expect("a secret");
        self.receivers.verify_with(secret);
        secret.to_owned()
    }

    async fn add_key(&self) {
        let key = json!({ "kid": "k", "kty": "OKP", "crv": "Ed25519", "x": "A".repeat(43) });
        let account = Urn::in_tenant(Kind::ServiceAccount, "acme", "robot");
        self.alice.put(&account, &json!({ "spec": { "keys": [key] } })).await.expect("an account");
    }
}

/// Waits until the newest notification of a channel is delivered, and returns it.
async fn delivered(client: &Client, name: &str) -> Value {
    until_some("the delivery", WAIT_TIMEOUT, || async {
        let view = client.get(&Urn::in_tenant(Kind::NotificationChannel, "acme", name)).await;
        let newest =
            view.map_err(|error| error.to_string())?.status.unwrap_or_default()["notifications"][0].take();
        if newest["delivery"] == "delivered" { Ok(newest) } else { Err(newest.to_string()) }
    })
    .await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn event_reaches_a_confirmed_address_and_a_signed_webhook() {
    if !has_own_network(|| ()) {
        return;
    }
    let fixture = Fixture::start(1).await;
    fixture.rempart("channel create ops --email ops@example.eu --language fr");
    fixture.rempart("channel create unconfirmed --email other@example.eu");
    let mail = fixture.receivers.received("ops@example.eu", 1).await.remove(0);
    let code =
        mail["body"].as_str().and_then(|body| body.split("confirm ops ").nth(1)?.get(..19)).expect("a code");
    fixture.fails(&format!("channel confirm unconfirmed {code}"), "is not the code");
    fixture.rempart(&format!("channel confirm ops {}", code.replace('-', "").to_uppercase()));
    let secret = fixture.create_webhook("flaky", "http://127.0.0.2");

    fixture.add_key().await;
    let mail = fixture.receivers.received("ops@example.eu", 2).await.remove(1);
    assert_eq!(mail["subject"], "[acme] Des identifiants ont été modifiés");
    assert!(mail["body"].as_str().is_some_and(|body| body.contains("- robot (add-key)")), "{mail}");
    let requests = fixture.receivers.received("/flaky", 2).await;
    assert_eq!(requests[0], requests[1], "a repeated request has the same id and body");
    assert_eq!(
        (&requests[0]["signed"], &requests[0]["body"]["type"]),
        (&json!(true), &json!("credentials.changed"))
    );
    assert_eq!(requests[0]["recent"], true);
    assert_eq!(delivered(&fixture.alice, "flaky").await["attempts"], 2);
    assert!(fixture.rempart("channel history flaky").contains("credentials.changed"));
    assert_eq!(fixture.receivers.received("other@example.eu", 1).await.len(), 1);
    let stored = rempart_tests::database::query(&fixture.cluster.layout, 1, "SELECT body FROM resource")
        .expect("rows");
    assert!(!(stored + &fixture.cluster.running(1).log()).contains(&secret["whsec_".len()..]));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn internal_addresses_are_refused_and_failures_reveal_nothing() {
    if !has_own_network(|| ()) {
        return;
    }
    let fixture = Fixture::start(1).await;
    for host in [
        "http://169.254.169.254",
        "https://169.254.169.254",
        "http://2130706433",
        "https://localhost",
        "http://[::ffff:7f00:1]",
    ] {
        fixture.create_webhook("forbidden", host);
        fixture.fails("channel test forbidden", "public address");
        fixture.rempart("channel delete forbidden --yes");
    }
    fixture.create_webhook("redirect", "http://127.0.0.2");
    fixture.fails("channel test redirect", "status 307");
    assert!(!fixture.receivers.log().contains("/forbidden"));
    assert!(
        !fixture
            .fails("channel create typo --email nobody@example.eu", "code 550")
            .contains("internal-mail-host")
    );
    assert!(fixture.rempart("channel history typo").contains("failed"));
    // A refusal that concerns the operator's relay is retried.
    fixture.fails("channel create relayed --email relayed@example.eu", "mail server is unavailable");
    assert!(!fixture.rempart("channel history relayed").contains("failed"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn new_leader_repeats_an_unfinished_delivery() {
    if !has_own_network(|| ()) {
        return;
    }
    let mut fixture = Fixture::start(3).await;
    fixture.create_webhook("hang", "http://127.0.0.2");
    fixture.add_key().await;
    fixture.receivers.received("/hang", 1).await;
    let operators = [1, 2, 3].map(|id| fixture.cluster.client(id, "operator").expect("a client"));
    let leader = fixture.cluster.leader(&operators).await;
    fixture.cluster.kill(leader);
    let requests = fixture.receivers.received("/hang", 2).await;
    assert_eq!(requests[0], requests[1]);
    let survivor = fixture.cluster.client(leader % 3 + 1, "alice").expect("a client");
    assert_eq!(delivered(&survivor, "hang").await["id"], requests[0]["id"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn certificate_is_reported_before_and_after_it_expires() {
    if !has_own_network(|| ()) {
        return;
    }
    let fixture = Fixture::start(1).await;
    fixture.create_webhook("ok", "http://127.0.0.2");
    fixture.receivers.subscribe_by_mail(&fixture.cluster, &fixture.alice).await;
    fixture.alice.put(&Urn::in_tenant(Kind::Workspace, "acme", "w"), &json!({})).await.expect("a workspace");
    let mut parameters = rcgen::CertificateParams::new(["a.example".to_owned()]).expect("a name");
    parameters.not_after = (std::time::SystemTime::now() + std::time::Duration::from_secs(40)).into();
    let key = rcgen::KeyPair::generate().expect("a key");
    let short = (parameters.self_signed(&key).expect("a certificate").pem(), key.serialize_pem());
    for (name, (chain, key)) in [("short", short), ("long", certificate(2100))] {
        let body = json!({ "spec": { "certificate": chain, "privateKey": key } });
        fixture
            .alice
            .put(&Urn::in_workspace(Kind::Certificate, "acme", "w", name), &body)
            .await
            .expect("a certificate");
    }
    let requests = fixture.receivers.received("certificate.expir", 2).await;
    assert_eq!(
        [0, 1].map(|index| &requests[index]["body"]["type"]),
        ["certificate.expiring", "certificate.expired"]
    );
    let mails = fixture.receivers.received("ops@example.eu", 3).await;
    assert!(mails[1..].iter().all(|mail| mail["body"].to_string().contains("short")), "{mails:?}");
    assert!(!fixture.receivers.log().contains("certificates/long"));
}
