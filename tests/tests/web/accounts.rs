//! The way from an invitation to the CLI on real controllers: passkeys, sessions, logins and colleagues.

use std::fs::Permissions;
use std::os::unix::fs::PermissionsExt as _;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use rempart_api::audit::AuditQuery;
use rempart_api::client::Client;
use rempart_api::{Kind, Urn};
use rempart_tests::{Browser, Cluster, Layout, WAIT_TIMEOUT, stdout_of, until_some};
use serde_json::{Value, json};

use super::WORKSPACES;
use super::authenticator::{Authenticator, PRESENT, SYNCHRONISED, VERIFIED};
use super::terminal::Terminal;

struct Fixture {
    cluster: Cluster,
    origin: String,
    _dir: tempfile::TempDir,
}

fn secret_of(link: &str) -> Value {
    let (user, secret) =
        link.trim().split_once('=').and_then(|(_, rest)| rest.split_once(':')).expect("an invitation");
    json!({ "purpose": "register", "user": user, "secret": secret })
}

impl Fixture {
    async fn start(replicas: usize) -> Fixture {
        let dir = tempfile::tempdir().expect("a directory");
        let layout = Layout::new(&dir.path().join("c"), replicas).expect("ports");
        let origin = layout.url(1).replace("127.0.0.1", "localhost");
        let settings = [("REMPART_PUBLIC_URL", &*origin), ("REMPART_INVITATIONS_PER_TENANT", "2")];
        let cluster = Cluster::start_layout(layout, &settings).await.expect("a cluster");
        cluster.settled_version().await;
        Fixture { cluster, origin, _dir: dir }
    }

    fn browser(&self) -> Browser {
        Browser::new(&self.cluster.layout.url(1))
    }

    fn servers(&self) -> String {
        self.cluster
            .controllers
            .iter()
            .map(|one| self.cluster.layout.url(one.id))
            .collect::<Vec<_>>()
            .join(",")
    }

    fn operate(&self, line: &str) -> String {
        let token = self.cluster.layout.token("operator").expect("a token");
        stdout_of(
            Terminal::new().command(line).env("REMPART_SERVER", self.servers()).env("REMPART_TOKEN", token),
        )
    }

    async fn accept(&self, link: &str, flags: u8) -> (Browser, Authenticator) {
        let (mut browser, mut key) = (self.browser(), Authenticator::new(&self.origin, flags));
        let ceremony = browser.post("/session/ceremonies", &secret_of(link)).await.body;
        let answer = key.register(&mut browser, &ceremony).await;
        assert_eq!(answer.status, 200, "{answer:?}");
        (browser, key)
    }

    async fn carol(&self) -> (Browser, Authenticator) {
        self.accept(
            &self.operate(
                "user invite carol --display-name Carol --new-tenant acme --quota instances=2,VCPU=4",
            ),
            VERIFIED,
        )
        .await
    }

    /// Asserts that every controller refuses a browser's cookie.
    async fn assert_ended(&self, browser: &mut Browser) {
        for server in self.servers().split(',') {
            browser.switch_controller(server);
            assert_eq!(browser.get("/session").await.body["subject"], Value::Null);
            assert_eq!(browser.get(WORKSPACES).await.status, 401);
            assert_eq!(browser.get(rempart_api::image::DISTRIBUTIONS).await.status, 401);
            assert_eq!(browser.post("/session/links", &json!({})).await.status, 401);
        }
    }
}

async fn approve(browser: &mut Browser, key: &Authenticator, path: &str) {
    let approval = key.confirm(browser, json!({ "approve": true })).await;
    let answer = browser.post(path, &approval).await;
    assert_eq!(answer.status, 204, "{answer:?}");
}

/// Returns the client that the Terraform provider would use on this computer, without any argument.
fn provider_client(terminal: &Terminal) -> Client {
    let env = |name: &str| (name == "HOME").then(|| terminal.0.path().display().to_string());
    rempart_terraform::session::Session::open(&Default::default(), env)
        .expect("a context")
        .client
        .expect("a client")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn passkeys_survive_synchronisation_and_confirm_each_change_once() {
    let fixture = Fixture::start(1).await;
    let (mut browser, mut key) = fixture.carol().await;
    let (_, mut stranger) = fixture.accept(&fixture.operate("user invite dave"), SYNCHRONISED).await;
    for key in [&mut key, &mut stranger] {
        for (flags, counter) in [(SYNCHRONISED, 9), (VERIFIED, 0), (SYNCHRONISED, 7)] {
            (key.flags, key.counter) = (flags, counter);
            assert_eq!(key.sign_in(&mut fixture.browser()).await.status, 200, "{flags:b} {counter}");
        }
    }
    let replace = json!({ "action": "replace-recovery-codes" });
    let mut other = fixture.browser();
    key.sign_in(&mut other).await;
    let valid = key.confirm(&mut browser, replace.clone()).await;
    let mut forged = key.confirm(&mut browser, replace.clone()).await;
    forged["confirmation"]["credential"] = valid["confirmation"]["credential"].clone();
    for (request, status) in [
        (stranger.confirm(&mut browser, replace.clone()).await, 403),
        (key.confirm(&mut other, replace.clone()).await, 403),
        (replace, 403),
        (forged, 403),
        (valid.clone(), 200),
        (valid, 409),
    ] {
        assert_eq!(browser.post("/session/credentials", &request).await.status, status, "{request}");
    }

    let add = json!({ "purpose": "add-passkey" });
    assert_eq!(browser.post("/session/ceremonies", &add).await.status, 403);
    let request = key.confirm(&mut other, add.clone()).await;
    let late = other.post("/session/ceremonies", &request).await.body;
    other.delete("/session").await;
    let request = key.confirm(&mut browser, add).await;
    let ceremony = browser.post("/session/ceremonies", &request).await.body;
    for (ceremony, flags, status) in [
        (&late, VERIFIED, 401),
        (&ceremony, PRESENT, 403),
        (&ceremony, VERIFIED, 200),
        (&ceremony, VERIFIED, 409),
    ] {
        let answer = Authenticator::new(&fixture.origin, flags).register(&mut browser, ceremony).await;
        assert_eq!(
            (answer.status, answer.detail().contains("PIN")),
            (status, flags == PRESENT),
            "{answer:?}"
        );
    }
    let removal = key.confirm(&mut browser, json!({ "action": "remove-passkey", "id": key.id() })).await;
    assert_eq!(browser.post("/session/credentials", &removal).await.status, 200);
    assert_eq!(browser.get("/session/sessions").await.body["items"].as_array().map(Vec::len), Some(1));
    stranger.client["crossOrigin"] = json!(true);
    assert_eq!(stranger.sign_in(&mut fixture.browser()).await.status, 403);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn sessions_end_on_every_controller_and_a_login_survives_a_new_leader() {
    let mut fixture = Fixture::start(3).await;
    let (mut browser, key) = fixture.carol().await;
    let (mut replaced, mut linked) = (browser.clone(), fixture.browser());
    key.sign_in(&mut browser).await;
    let mut copy = browser.clone();
    let link = copy.post("/session/links", &json!({})).await.body;
    assert_eq!(
        linked
            .sign_in(link["url"].as_str().and_then(|url| url.split('=').nth(1)).expect("a link"))
            .await
            .status,
        200
    );
    assert_eq!(browser.delete("/session").await.status, 204);
    for ended in [&mut copy, &mut linked, &mut replaced] {
        fixture.assert_ended(ended).await;
    }

    key.sign_in(&mut browser).await;
    let terminal = Terminal::new();
    let login = terminal.login(&fixture.servers());
    let operators = [1, 2, 3].map(|id| fixture.cluster.client(id, "operator").expect("a client"));
    let leader = fixture.cluster.leader(&operators).await;
    fixture.cluster.kill(leader);
    browser.switch_controller(&fixture.cluster.layout.url(leader % 3 + 1));
    until_some("the new leader to know the login", WAIT_TIMEOUT, || async {
        let answer = browser.get(&login.path).await;
        if answer.body["address"] == "127.0.0.1" { Ok(()) } else { Err(format!("{answer:?}")) }
    })
    .await;
    assert_eq!(browser.post(&login.path, &json!({ "approve": true })).await.status, 403);
    approve(&mut browser, &key, &login.path).await;
    assert!(login.finish().contains("It uses tenant acme"));

    // A restarted controller reads the sessions from Postgres.
    fixture.cluster.start_controller(leader).expect("it starts");
    fixture.cluster.ready(leader).await.expect("it is ready");
    let sessions: Value = serde_json::from_str(&terminal.succeeds("session list -o json")).expect("JSON");
    assert_eq!(
        json!([sessions[0]["client"], sessions[0]["current"], sessions[1]["client"], sessions[2]]),
        json!(["cli", true, "browser", null])
    );
    terminal.succeeds(&format!("session end {}", sessions[1]["id"].as_str().expect("an id")));
    fixture.assert_ended(&mut browser).await;
    terminal.succeeds("create workspace shop");
    fixture.operate("user reset carol --yes");
    terminal.fails("list workspaces", "rempart login");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_login_is_decided_and_collected_once_and_never_outlives_a_token() {
    let fixture = Fixture::start(1).await;
    let alice = fixture.cluster.client(1, "alice").expect("a client");
    let mut browser = fixture.browser();
    let link = alice.sign_in_link().await.expect("a link").url;
    browser.sign_in(link.split('=').nth(1).expect("a secret")).await;
    let expiry = browser.get("/session/sessions").await.body["items"][0]["expiresAt"].clone();
    for approve in [false, true] {
        let login = alice.begin_login("\u{1b}laptop").await.expect("a login");
        let (path, decision) = (format!("/session/logins/{}", login.code), json!({ "approve": approve }));
        let by_token = alice
            .send(reqwest::Method::POST, &format!("{}{path}", alice.base_url()), Some(&decision), None)
            .await;
        assert_eq!(by_token.expect_err("it is no browser").status(), Some(403));
        assert_eq!(alice.poll_login(&login).await.expect("it waits").token, None);
        let shown = browser.get(&path).await.body;
        assert_eq!([&shown["device"], &shown["sessionExpiresAt"]], [&json!("laptop"), &expiry]);
        assert_eq!(browser.post(&path, &decision).await.status, 204);
        assert_eq!(browser.post(&path, &json!({ "approve": true })).await.status, 404);
        assert_eq!(alice.poll_login(&login).await.is_ok_and(|result| result.token.is_some()), approve);
        assert!(alice.poll_login(&login).await.is_err());
        assert_eq!(alice.sessions().await.expect("a list").items.len(), 1, "only the browser remains");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_owner_invites_colleagues_and_automates_without_an_operator() {
    let fixture = Fixture::start(1).await;
    let ((mut carol, key), terminal) = (fixture.carol().await, Terminal::new());
    let login = terminal.login(&fixture.origin);
    approve(&mut carol, &key, &login.path).await;
    assert!(login.finish().contains("Signed in as user:carol"));
    let (client, acme) = (provider_client(&terminal), Urn::global(Kind::Tenant, "acme"));
    assert_eq!(
        client.get(&acme).await.expect("her tenant").spec["quota"],
        json!({ "instances": 2, "vCPU": 4 })
    );

    let invite =
        |name: &str| format!("member invite {name} --role seca.workspace-viewer --in-workspace shop");
    terminal.fails(&invite("Zoé"), "shop");
    terminal.succeeds("create workspace shop");
    terminal.succeeds("create workspace private");
    let unlimited = json!({ "displayName": "Eve", "role": "seca.workspace-viewer", "noImages": true });
    assert_eq!(
        carol.post("/providers/rempart.identity/v1/tenants/acme/members", &unlimited).await.status,
        422
    );
    terminal.fails(&invite("Zoé --image missing"), "missing");
    let [for_zoe, for_dave] = ["Zoé", "Dave --no-images"].map(|name| terminal.succeeds(&invite(name)));
    terminal.fails(&invite("Eve"), "limit");
    terminal.fails(&invite(&"x".repeat(129)), "NAME: must have");
    let shown = fixture.browser().post("/session/invitations", &secret_of(&for_zoe)).await.body;
    assert_eq!(shown, json!({ "displayName": "Zoé", "tenant": "acme" }));
    let (mut zoe, _) = fixture.accept(&for_zoe, VERIFIED).await;
    assert_eq!(zoe.post("/session/memberships", &secret_of(&for_dave)).await.status, 409);
    let (mut dave, _) = fixture.accept(&fixture.operate("user invite dave"), VERIFIED).await;
    assert_eq!(dave.post("/session/memberships", &secret_of(&for_dave)).await.status, 200);
    for (browser, name, afterwards) in [(zoe, "zoé", 401), (dave, "Dave", 403)] {
        assert_eq!(browser.get("/providers/seca.storage/v1/tenants/acme/images").await.status, 403);
        assert_eq!(browser.get(&format!("{WORKSPACES}/shop")).await.status, 200);
        assert_eq!(browser.get(&format!("{WORKSPACES}/private")).await.status, 403);
        terminal.succeeds(&format!("member remove {name} --yes"));
        assert_eq!(browser.get(&format!("{WORKSPACES}/shop")).await.status, afterwards);
    }
    let trail = client.audit(Some("acme"), &AuditQuery::default()).await.expect("a trail").items;
    for action in ["onboard", "invite-member", "accept-invitation", "join-tenant", "remove-member"] {
        assert!(trail.iter().any(|entry| entry.action == action), "{action}: {trail:?}");
    }

    a_service_account_key_works_for_the_cli_and_terraform(&fixture, &client).await;
    let suspended = json!({ "spec": { "owners": ["user:carol"], "suspended": true } });
    fixture.cluster.client(1, "operator").expect("a client").put(&acme, &suspended).await.expect("accepted");
    terminal.fails(&invite("Eve"), "suspended");
    terminal.succeeds("logout");
    assert_eq!(client.get(&acme).await.expect_err("the login has ended").status(), Some(401));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_login_warns_of_a_wrong_tenant_and_ends_with_its_context() {
    let fixture = Fixture::start(1).await;
    let ((mut carol, key), terminal) = (fixture.carol().await, Terminal::new());
    terminal.fails("logout", "not signed in");
    let login = terminal.login(&format!("{} -t acne", fixture.origin));
    approve(&mut carol, &key, &login.path).await;
    assert!(login.finish().contains("you do not belong to tenant acne. Your tenants: acme"));
    terminal.fails("session end 12", "rempart session list");
    let client = provider_client(&terminal);
    terminal.succeeds("context remove localhost --yes");
    assert_eq!(client.sessions().await.expect_err("the login has ended").status(), Some(401));
}

async fn a_service_account_key_works_for_the_cli_and_terraform(fixture: &Fixture, owner: &Client) {
    let (key, job) = (rcgen::KeyPair::generate_for(&rcgen::PKCS_ED25519).expect("a key"), Terminal::new());
    let public = json!({ "kid": "one", "kty": "OKP", "crv": "Ed25519", "x": URL_SAFE_NO_PAD.encode(key.public_key_raw()) });
    owner
        .put(&Urn::in_tenant(Kind::ServiceAccount, "acme", "ci"), &json!({ "spec": { "keys": [public] } }))
        .await
        .expect("an account");
    let (pem, file) = (key.serialize_pem(), job.0.path().join("key.pem"));
    let variables = [
        ("SERVER", &*fixture.origin),
        ("SERVICE_ACCOUNT", "sa:acme/ci"),
        ("PRIVATE_KEY_ID", "one"),
        ("PRIVATE_KEY", &pem),
    ];
    stdout_of(
        job.command("list skus -t acme")
            .envs(variables.map(|(name, value)| (format!("REMPART_{name}"), value))),
    );
    std::fs::write(&file, pem)
        .and_then(|()| std::fs::set_permissions(&file, Permissions::from_mode(0o600)))
        .expect("written");
    let add = format!("context add ci --server {}", fixture.origin);
    job.fails(&format!("{add} --token-file key.pem"), "--service-account");
    job.fails(
        &format!("{add} --service-account acme/ci --private-key-file key.pem --private-key-id two"),
        "Nothing was saved",
    );
    job.succeeds(&format!("{add} --service-account acme/ci --private-key-file key.pem --private-key-id one"));
    job.succeeds("list skus");
    provider_client(&job).sessions().await.expect("the key is accepted");
}
