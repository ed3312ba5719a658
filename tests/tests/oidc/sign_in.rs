//! Tests sign-in to the web console through an identity provider, including a user's first sign-in.

use rempart_api::{Kind, Urn};
use rempart_tests::{Browser, BrowserResponse, Cluster, WAIT_TIMEOUT, until_some};
use serde_json::{Value, json};

use crate::browser::chromium;
use crate::oidc::provider::{CLIENT, Provider, SECRET};

pub(super) struct Fixture {
    _dir: tempfile::TempDir,
    pub(super) cluster: Cluster,
    provider: Provider,
}

pub(super) async fn fixture(settings: &[(&'static str, &str)]) -> Fixture {
    let (dir, provider) = (tempfile::tempdir().expect("a directory"), Provider::start().await);
    let (file, secret) = (dir.path().join("issuers.toml"), dir.path().join("secret"));
    std::fs::write(&secret, format!("{SECRET}\n")).expect("written");
    let text = format!(
        "[[issuer]]\nurl = {:?}\naudience = \"rempart\"\nalgorithms = [\"ES256\"]\nprefix = \"corp\"\ntitle = \"Example & Co\"\n\
         web-client-id = {CLIENT:?}\nweb-secret-file = {secret:?}\nsecond-factor-acr = [\"gold\"]\n",
        provider.url
    );
    std::fs::write(&file, text).expect("written");
    let settings = [&[("REMPART_OIDC_ISSUERS", file.to_str().expect("UTF-8"))], settings].concat();
    let cluster = Cluster::start_with(&dir.path().join("c"), 1, &settings).await.expect("a cluster");
    Fixture { _dir: dir, cluster, provider }
}

impl Fixture {
    pub(super) fn browser(&self) -> Browser {
        Browser::new(&self.cluster.layout.url(1))
    }

    /// Starts a sign-in, and returns the URL of the provider's page.
    pub(super) async fn begin(&self, browser: &mut Browser, next: &str) -> String {
        let path = format!("/session/sign-in/corp?next={next}");
        // The provider's keys and addresses are fetched while the controller starts.
        until_some("the provider to be known", WAIT_TIMEOUT, || async {
            let answer = self.browser().get(&path).await;
            if answer.status == 303 { Ok(()) } else { Err(format!("{answer:?}")) }
        })
        .await;
        let answer = browser.send("GET", &path, &[], None).await;
        assert!(answer.status == 303 && answer.cookies[0].contains("SameSite=Lax"), "{answer:?}");
        answer.location
    }

    /// Performs a complete sign-in as a browser would.
    pub(super) async fn sign_in(&self, subject: &str, claims: Value) -> (Browser, BrowserResponse) {
        let mut browser = self.browser();
        let page = self.begin(&mut browser, "/t/acme?x=1").await;
        let callback = self.provider.authorise(&page, subject, claims);
        let answer = browser.send("GET", &callback, &[("sec-fetch-site", "cross-site")], None).await;
        (browser, answer)
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn provider_sign_in_returns_to_the_requested_page() {
    let lab = fixture(&[]).await;
    let issuers = lab.browser().get("/session").await.body;
    assert_eq!(issuers, json!({ "issuers": [{ "prefix": "corp", "title": "Example & Co" }] }));
    let (browser, answer) = lab.sign_in("alice", json!({})).await;
    assert_eq!((answer.status, answer.location.as_str()), (303, "/t/acme?x=1"), "{answer:?}");
    let session = browser.get("/session").await.body;
    assert_eq!((&session["subject"], &session["tenants"]), (&json!("corp:alice"), &json!([])));
    // Self-service tenants are not enabled.
    let (mut browser, foreign_url) = (lab.browser(), "https://example.org/");
    let page = lab.begin(&mut browser, foreign_url).await;
    let callback = lab.provider.authorise(&page, "bob", json!({}));
    assert_eq!(browser.send("GET", &callback, &[], None).await.location, "/");
    // A code is single-use, and a completed sign-in is forgotten.
    let again = browser.send("GET", &callback, &[], None).await;
    assert!(again.status == 400 && again.body.to_string().contains("Sign in again"), "{again:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_provider_user_logs_the_cli_in_until_the_subject_is_revoked() {
    let lab = fixture(&[("REMPART_SELF_SERVICE_QUOTA", "instances=2")]).await;
    let (mut browser, _) = lab.sign_in("alice", json!({})).await;
    let terminal = crate::web::terminal::Terminal::new();
    let login = terminal.login(&lab.cluster.layout.url(1));
    assert_eq!(browser.post(&login.path, &json!({ "approve": true })).await.status, 204);
    assert!(login.finish().contains("Signed in as corp:alice for 12 hours"));
    terminal.succeeds("create workspace shop");
    let (operator, revocation) = (
        lab.cluster.client(1, "operator").expect("a client"),
        json!({ "spec": { "subject": "corp:alice" } }),
    );
    operator.put(&Urn::global(Kind::TokenRevocation, "left"), &revocation).await.expect("a revocation");
    terminal.fails("list workspaces", "rempart login");
}

/// Only a real browser withholds cookies on cross-site navigation.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn chromium_signs_in_through_the_provider() {
    chromium::run_web_script(&[]);
    let lab = fixture(&[("REMPART_SELF_SERVICE_QUOTA", "instances=2")]).await;
    lab.begin(&mut lab.browser(), "/").await;
    let browser = chromium::Browser::open("en").await;
    let cli = lab.cluster.client(1, "operator").expect("a client");
    let login = cli.begin_login("laptop").await.expect("a login");
    browser.go(&login.url).await;
    browser.click("Sign in with Example & Co").await;
    browser.click("I am alice").await;
    browser.sees(&login.code).await;
    browser.click("Approve").await;
    browser.sees("The login is approved").await;
    assert!(cli.poll_login(&login).await.expect("it is approved").token.is_some());
    browser.go(&format!("{}/t/alice/members", lab.cluster.layout.url(1))).await;
    browser.sees("Owners have full access to this tenant.").await;
    assert_eq!(browser.run("return document.cookie", json!([])).await, Ok(json!("")));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn failed_sign_in_explains_the_next_step() {
    let lab = fixture(&[]).await;
    for (claims, expected) in [
        (json!({ "nonce": "another" }), "nonce"),
        (json!({ "aud": "another" }), "another audience"),
        (json!({ "azp": "another" }), "azp"),
        (json!({ "exp": 1 }), "expired"),
        (json!({ "sub": null }), "is missing"),
        (json!({ "sub": "a".repeat(300) }), "longer than"),
    ] {
        let (browser, answer) = lab.sign_in("alice", claims.clone()).await;
        let text = answer.body.as_str().unwrap_or_default();
        assert!(answer.status == 400 && text.contains(expected), "{claims}: {answer:?}");
        assert!(browser.get("/session").await.body["issuers"].is_array(), "{claims}");
    }
    let mut browser = lab.browser();
    let page = lab.begin(&mut browser, "/").await;
    let callback = lab.provider.authorise(&page, "alice", json!({}));
    // Try the callback from another browser, and with another attempt's state.
    for outsider in [&mut lab.browser(), &mut browser] {
        let other = callback.replace("state=", "state=x");
        let answer = outsider.send("GET", &other, &[], None).await;
        assert!(answer.status == 400 && answer.body.to_string().contains("Sign in again"), "{answer:?}");
    }
    let (address, query) = callback.split_once('?').expect("a query");
    let state = query.split_once("state=").expect("a state").1;
    let refused = format!("{address}?error=access_denied&error_description=%3Cb%3Eno%3C/b%3E&state={state}");
    let answer = browser.send("GET", &refused, &[], None).await;
    let text = answer.body.as_str().unwrap_or_default();
    assert!(text.contains("Example &amp; Co did not sign you in: &lt;b&gt;no&lt;/b&gt;"), "{text}");
    let unknown = browser.send("GET", "/session/sign-in/nobody", &[], None).await;
    assert!(unknown.status == 400 && unknown.body.to_string().contains("web-client-id"), "{unknown:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn first_sign_in_creates_a_tenant_and_never_takes_an_existing_one() {
    let lab = fixture(&[
        ("REMPART_SELF_SERVICE_QUOTA", "instances=2,vcpu=4"),
        ("REMPART_SELF_SERVICE_EXCEPT", "corp:eve"),
    ])
    .await;
    let operator = lab.cluster.client(1, "operator").expect("a client");
    let taken = json!({ "spec": { "owners": ["somebody"] } });
    operator.put(&Urn::global(Kind::Tenant, "bob"), &taken).await.expect("a tenant");
    let named = json!({ "preferred_username": "Alice.Smith@example.org" });
    for (subject, claims, tenants) in [
        ("1", named.clone(), json!(["alice-smith"])),
        ("1", named, json!(["alice-smith"])),
        ("2", json!({ "preferred_username": "bob" }), json!(["bob-2"])),
        ("3", json!({ "preferred_username": "public", "email": "zoe@example.org" }), json!(["zoe"])),
        ("eve", json!({}), json!([])),
    ] {
        let (browser, answer) = lab.sign_in(subject, claims).await;
        assert_eq!(answer.status, 303, "{answer:?}");
        assert_eq!(browser.get("/session").await.body["tenants"], tenants, "{subject}");
    }
    let view = operator.get(&Urn::global(Kind::Tenant, "alice-smith")).await.expect("it exists");
    assert_eq!(view.spec["owners"], json!(["corp:1"]));
    assert_eq!(view.spec["quota"], json!({ "instances": 2, "vCPU": 4 }));
    let others = operator.get(&Urn::global(Kind::Tenant, "bob")).await.expect("it exists");
    assert_eq!(others.spec["owners"], json!(["somebody"]));
}
