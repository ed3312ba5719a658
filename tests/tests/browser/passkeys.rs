//! Built-in accounts, with Chromium's virtual authenticators. No guest boots here.

use rempart_api::audit::AuditQuery;
use rempart_api::client::Client;
use rempart_api::{Kind, Urn};
use rempart_tests::{Cluster, Layout, stdout_of, tenant_command};
use serde_json::{Value, json};

use super::chromium::{Browser, run_web_script};
use super::forms::CLOSED;

mod team;

struct Fixture {
    browser: Browser,
    operator: Client,
    origin: String,
    cluster: Cluster,
    dir: tempfile::TempDir,
}

impl Fixture {
    async fn start() -> Fixture {
        run_web_script(&[]);
        let dir = tempfile::Builder::new().prefix("rp").tempdir_in("/tmp").expect("a directory");
        let layout = Layout::new(&dir.path().join("c"), 3).expect("ports");
        let origin = layout.url(2).replace("127.0.0.1", "localhost");
        let cluster =
            Cluster::start_layout(layout, &[("REMPART_PUBLIC_URL", &origin)]).await.expect("a cluster");
        let operator = cluster.client(1, "operator").expect("a client");
        Fixture { browser: Browser::open("en").await, operator, origin, cluster, dir }
    }

    /// Runs `rempart user` as the operator, and returns the link that it prints.
    fn link(&self, line: &str) -> String {
        let mut command = tenant_command(&self.cluster, self.dir.path(), &format!("user {line}"));
        stdout_of(command.env("REMPART_TOKEN", self.cluster.layout.token("operator").expect("a token")))
            .trim()
            .to_owned()
    }

    /// Opens a link in a page of its own, because a change of the fragment alone loads nothing.
    async fn open(&self, url: &str) {
        self.browser.go("about:blank").await;
        self.browser.go(url).await;
    }

    /// Sends a request from the page, and returns its status.
    async fn fetch(&self, method: &str, path: &str, body: Value) -> Value {
        let script = "const [method, path, body] = arguments;
            const headers = { 'x-rempart-web': '1', 'content-type': 'application/json' };
            return fetch(path, { method, headers, body: body && JSON.stringify(body) }).then((response) => response.status)";
        self.browser.run(script, json!([method, path, body])).await.expect("a response")
    }

    async fn sign_out(&self) {
        self.fetch("DELETE", "/session", Value::Null).await;
        self.open(&self.origin).await;
    }

    /// Accepts an invitation, and returns the recovery codes.
    async fn accept(&self, link: &str) -> Vec<String> {
        self.open(link).await;
        self.browser.sees("Welcome, carol").await;
        self.browser.fill("Name of the passkey", "<b>Laptop").await;
        self.browser.click("Create a passkey").await;
        self.browser.sees("Save your recovery codes").await;
        let codes = self
            .browser
            .run("return document.querySelector('pre').textContent.split('\\n')", json!([]))
            .await;
        self.browser.click("I have saved them").await;
        serde_json::from_value(codes.expect("codes")).expect("a list")
    }

    async fn recover(&self, code: &str) {
        self.browser.click("Lost your passkey?").await;
        self.browser.fill("User name", "Carol ").await;
        self.browser.fill("Recovery code", &code.to_uppercase()).await;
        self.browser.fill("Name of the passkey", "Phone").await;
        self.browser.click("Create a passkey").await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_invited_user_signs_in_recovers_and_notices_a_reset() {
    let fixture = Fixture::start().await;
    let browser = &fixture.browser;
    browser.go(&fixture.cluster.layout.url(1)).await;
    browser.sees(&format!("Passkeys work only at this address: {}", fixture.origin)).await;

    let (replaced, link) = (fixture.link("invite carol"), fixture.link("invite carol"));
    let tenant = json!({ "spec": { "owners": ["user:carol", "alice"] } });
    fixture.operator.put(&Urn::global(Kind::Tenant, "acme"), &tenant).await.expect("a tenant");
    let laptop = browser.add_authenticator().await;
    fixture.open(&replaced).await;
    browser.sees("has expired or has already been used").await;
    let codes = fixture.accept(&link).await;
    browser.sees("Workspaces").await;
    assert_eq!(codes.len(), 8);
    let by_token = fixture.cluster.client(1, "user:carol").expect("a client");
    let refusal = by_token
        .get(&Urn::global(Kind::Tenant, "acme"))
        .await
        .expect_err("only a passkey proves the subject");
    assert_eq!(refusal.status(), Some(401));

    let log = "/providers/rempart.console/v1/tenants/acme/workspaces/w/instances/absent/serial/log";
    assert_eq!(fixture.fetch("GET", log, Value::Null).await, 404, "the consoles accept the session");

    // The page records its last request, which must not work twice.
    fixture.sign_out().await;
    let record = "const real = fetch; window.fetch = (path, sent) => {
        if (path === '/session/passkeys') window.sent = JSON.parse(sent.body);
        return real(path, sent) }";
    browser.run(record, json!([])).await.expect("it runs");
    browser.click("Sign in with a passkey").await;
    browser.sees("Workspaces").await;
    let mut sent = browser.run("return window.sent", json!([])).await.expect("a request");
    assert!(fixture.fetch("POST", "/session/passkeys", sent.clone()).await.as_u64() >= Some(400));
    sent["credential"]["response"]["signature"] = sent["credential"]["rawId"].clone();
    assert_eq!(fixture.fetch("POST", "/session/passkeys", sent).await, 403);

    recovery_replaces_all_credentials(&fixture, &laptop, &codes).await;
    a_reset_is_visible_to_the_user_and_the_tenant(&fixture).await;
    fixture.operator.delete(&Urn::global(Kind::User, "carol")).await.expect_err("she owns a tenant");
    fixture
        .operator
        .put(&Urn::global(Kind::Tenant, "acme"), &json!({ "spec": { "owners": ["alice"] } }))
        .await
        .expect("accepted");
    fixture.operator.delete(&Urn::global(Kind::User, "carol")).await.expect("it is deleted");
    assert_eq!(fixture.fetch("GET", TENANT, Value::Null).await, 401);
}

const TENANT: &str = "/providers/rempart.tenancy/v1/tenants/acme";

async fn recovery_replaces_all_credentials(fixture: &Fixture, laptop: &str, codes: &[String]) {
    let browser = &fixture.browser;
    // The session ends while a page is in use, so the recovery starts in the dialog, which polls for a session.
    fixture.fetch("DELETE", "/session", Value::Null).await;
    browser.run("document.querySelector('.side [href$=images]').click()", json!([])).await.expect("it runs");
    browser.sees("Sign in again").await;
    let lost = browser.remove_authenticator(laptop).await;
    let other = browser.add_authenticator().await;
    fixture.recover(&codes[0]).await;
    browser.wait_until("the poll to find the session", "return !document.querySelector('.sign-in')").await;
    browser.types("\u{e00c}\u{e00c}").await; // Escape, twice.
    browser.run("history.back()", json!([])).await.expect("it runs");
    browser.sees("your user name: carol").await;
    browser.click("I have saved them").await;
    browser.sees("A recovery code was used").await;

    browser.click("Add a passkey").await;
    browser.fill("Name of the passkey", "<b>Key").await;
    browser.click("Create a passkey").await;
    browser.sees("already has a passkey for your account").await;
    // The existing passkey confirms, and the user then changes to another authenticator.
    let pause = "const create = navigator.credentials.create.bind(navigator.credentials);
        navigator.credentials.create = (options) => new Promise((go) => (window.resume = go)).then(() => create(options))";
    browser.run(pause, json!([])).await.expect("it runs");
    browser.click("Create a passkey").await;
    browser.wait_until("the confirmation", "return Boolean(window.resume)").await;
    browser.remove_authenticator(&other).await;
    let key = browser.add_authenticator().await;
    browser.run("window.resume()", json!([])).await.expect("it runs");
    browser.wait_until("the dialog to close", CLOSED).await;
    browser.sees("<b>Key").await;
    browser
        .wait_until("the first passkey", "document.querySelector('tbody button').click(); return true")
        .await;
    browser.sees("Remove the passkey Phone?").await;
    browser.click("Remove").await;
    browser.wait_until("one passkey", "return document.querySelector('tbody').rows.length === 1").await;

    // Whoever held the account before is locked out, and is told why.
    fixture.sign_out().await;
    fixture.recover(&codes[1]).await;
    browser.sees("has already been used").await;
    let current = browser.remove_authenticator(&key).await;
    let laptop = browser.restore_authenticator(&lost).await;
    browser.click("Back to sign-in").await;
    browser.click("Sign in with a passkey").await;
    browser.sees("A recovery code was used at").await;
    browser.remove_authenticator(&laptop).await;
    browser.restore_authenticator(&current).await;
    browser.click("Sign in with a passkey").await;
    browser.sees("Workspaces").await;
    browser.go(&format!("{}/account", fixture.origin)).await;
    browser.click("Create new codes").await;
    browser.sees("will stop working").await;
    browser.click("Create new codes").await;
    browser.click("I have saved them").await;
    browser.sees("You have 8 unused codes.").await;
}

async fn a_reset_is_visible_to_the_user_and_the_tenant(fixture: &Fixture) {
    let browser = &fixture.browser;
    let refusal = fixture.operator.invite("carol", &Default::default()).await.expect_err("she has passkeys");
    assert!(refusal.to_string().contains("reset the account"), "{refusal}");
    let link = fixture.link("reset carol --yes");
    assert_eq!(fixture.fetch("GET", TENANT, Value::Null).await, 401);
    fixture.sign_out().await;
    browser.click("Sign in with a passkey").await;
    browser.sees("An operator reset the account").await;
    fixture.accept(&link).await;
    browser.sees("The operator operator reset this account").await;
    let alice = fixture.cluster.client(3, "alice").expect("a client");
    let trail = alice.audit(Some("acme"), &AuditQuery::default()).await.expect("a trail").items;
    let actions: Vec<&str> = trail.iter().map(|entry| entry.action.as_str()).collect();
    assert_eq!(actions, ["accept-invitation", "reset", "use-recovery-code", "accept-invitation", "put"]);
    browser.go(&format!("{}/t/acme/activity", fixture.origin)).await;
    browser.sees("operator reset the account of user carol").await;
    let stored = fixture.cluster.layout.data_dir(1).join("log");
    let secret = link.rsplit(':').next().expect("a secret");
    let found =
        std::process::Command::new("grep").args(["-rqF", secret]).arg(stored).status().expect("grep runs");
    assert_eq!(found.code(), Some(1), "the log has only digests");
}
