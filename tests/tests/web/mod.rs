//! Tests the server side of the web console on real controllers: files, sign-in, sessions and cross-site protection. The pages
//! themselves are tested in a browser.

mod accounts;
mod authenticator;
mod files;
mod manual;
pub(crate) mod terminal;

use std::process::Command;
use std::time::Duration;

use rempart_api::{Kind, Urn};
use rempart_tests::{Browser, Cluster, WAIT_TIMEOUT, binary, until_some};
use serde_json::{Value, json};

/// A collection that only alice may list.
const WORKSPACES: &str = "/providers/seca.workspace/v1/tenants/acme/workspaces";

async fn cluster(dir: &tempfile::TempDir, replicas: usize, settings: &[(&'static str, &str)]) -> Cluster {
    let cluster = Cluster::start_with(&dir.path().join("c"), replicas, settings).await.expect("a cluster");
    let operator = cluster.client(1, "operator").expect("a client");
    let tenant = json!({ "spec": { "owners": ["alice"] } });
    operator.put(&Urn::global(Kind::Tenant, "acme"), &tenant).await.expect("a tenant");
    cluster
}

/// Returns the fragment of the sign-in link that `rempart web` prints for `subject`.
fn link(cluster: &Cluster, id: usize, subject: &str) -> String {
    let mut command = Command::new(binary("rempart").expect("it is built"));
    command.arg("web").env_clear().env("HOME", &cluster.layout.dir);
    command.env("REMPART_SERVER", cluster.layout.url(id));
    command.env("REMPART_TOKEN", cluster.layout.token(subject).expect("a token"));
    let output = command.output().expect("it runs");
    let printed = String::from_utf8(output.stdout).expect("text");
    let (address, link) = printed.trim().split_once("#link=").expect("a fragment");
    assert_eq!(address, format!("{}/sign-in", cluster.layout.url(id)));
    link.to_owned()
}

/// A browser that is signed in.
async fn signed_in(cluster: &Cluster, id: usize, subject: &str) -> Browser {
    let mut browser = Browser::new(&cluster.layout.url(id));
    let answer = browser.sign_in(&link(cluster, id, subject)).await;
    assert_eq!((answer.status, &answer.body["subject"]), (200, &json!(subject)), "{answer:?}");
    browser
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn sign_in_link_works_once_and_its_session_survives_failover() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut cluster = cluster(&dir, 3, &[]).await;
    let link = link(&cluster, 1, "alice");
    let mut browser = Browser::new(&cluster.layout.url(1));
    assert_eq!(browser.get("/session").await.body, json!({ "issuers": [] }));
    assert_eq!(browser.get(WORKSPACES).await.status, 401);
    let answer = browser.sign_in(&link).await;
    assert_eq!(answer.status, 200, "{answer:?}");
    for part in ["rempart-session=", "; Path=/", "; HttpOnly", "; SameSite=Strict", "; Max-Age="] {
        assert!(answer.cookies[0].contains(part), "{part} is not in {answer:?}");
    }
    assert_eq!(browser.get(WORKSPACES).await.status, 200);
    let cookies = format!("city=Zürich; {}", answer.cookies[0].split(';').next().expect("the session"));
    let mut other_browser = Browser::new(&cluster.layout.url(1));
    assert_eq!(other_browser.send("GET", WORKSPACES, &[("cookie", &cookies)], None).await.status, 200);
    for id in 1..=3 {
        let again = Browser::new(&cluster.layout.url(id)).sign_in(&link).await;
        assert_eq!(again.status, 409, "{again:?}");
        assert!(
            again.detail().contains("already been used") && again.detail().contains("rempart web"),
            "{again:?}"
        );
    }

    cluster.kill(1);
    browser.switch_controller(&cluster.layout.url(2));
    let view = until_some("another controller to answer", WAIT_TIMEOUT, || async {
        let answer = browser.get("/session").await;
        let list = browser.get(WORKSPACES).await;
        if list.status == 200 { Ok(answer.body) } else { Err(format!("{list:?}")) }
    })
    .await;
    assert_eq!((&view["subject"], &view["operator"]), (&json!("alice"), &json!(false)));
    assert_eq!(view["tenants"], json!(["acme"]));
    let created = browser.put(&format!("{WORKSPACES}/shop"), &json!({ "spec": {} })).await;
    assert_eq!(created.status, 201, "{created:?}");
    let operator = signed_in(&cluster, 3, "operator").await;
    assert_eq!(operator.get("/session").await.body["operator"], true);
    assert_eq!(operator.get("/providers/rempart.cluster/v1/replicas").await.status, 200);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn cross_site_requests_cannot_use_a_session() {
    let dir = tempfile::tempdir().expect("a directory");
    let cluster = cluster(&dir, 1, &[]).await;
    let mut browser = signed_in(&cluster, 1, "alice").await;
    let shop = format!("{WORKSPACES}/shop");
    let body = json!({ "spec": {} });
    assert_eq!(browser.put(&shop, &body).await.status, 201);
    for (forged, expected) in [
        (&[][..], "requires the header x-rempart-web"),
        (&[("x-rempart-web", "1"), ("sec-fetch-site", "cross-site")], "cross-site requests are not allowed"),
        (&[("x-rempart-web", "1"), ("sec-fetch-site", "same-site")], "cross-site requests are not allowed"),
    ] {
        for (method, path) in
            [("PUT", shop.as_str()), ("DELETE", &shop), ("DELETE", "/session"), ("POST", "/session/links")]
        {
            let answer = browser.send(method, path, forged, Some(&body)).await;
            assert_eq!(answer.status, 403, "{method} {path} {forged:?}: {answer:?}");
            assert!(answer.detail().contains(expected), "{answer:?}");
        }
    }
    let read = browser.send("GET", WORKSPACES, &[("sec-fetch-site", "cross-site")], None).await;
    assert_eq!(read.status, 403, "{read:?}");
    // Nor can another site sign the victim in to the attacker's account.
    let link = link(&cluster, 1, "mallory");
    let mut victim = Browser::new(&cluster.layout.url(1));
    let forged = json!({ "link": link });
    assert_eq!(
        victim.send("POST", "/session", &[("sec-fetch-site", "cross-site")], Some(&forged)).await.status,
        403
    );
    assert_eq!(victim.send("POST", "/session", &[], Some(&forged)).await.status, 403);

    assert_eq!(browser.get(&shop).await.status, 200, "something of it was done");
    let left = browser.send("DELETE", "/session", &[("x-rempart-web", "1")], None).await;
    assert!(left.status == 204 && left.cookies[0].contains("Max-Age=0"), "{left:?}");
    assert_eq!(browser.get(WORKSPACES).await.status, 401);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn session_ends_on_timeout_token_expiry_and_revocation() {
    let dir = tempfile::tempdir().expect("a directory");
    let cluster = cluster(&dir, 1, &[("REMPART_SESSION_SECONDS", "3")]).await;
    let browser = signed_in(&cluster, 1, "alice").await;
    let ended = until_some("the session to end", Duration::from_secs(20), || async {
        let answer = browser.get(WORKSPACES).await;
        if answer.status == 401 { Ok(answer) } else { Err(format!("{answer:?}")) }
    });
    assert!(ended.await.detail().contains("sign in again"));
    assert_eq!(browser.get("/session").await.body, json!({ "issuers": [] }));

    let (browser, waiting) = (signed_in(&cluster, 1, "alice").await, link(&cluster, 1, "alice"));
    let operator = cluster.client(1, "operator").expect("a client");
    let revocation = json!({ "spec": { "subject": "alice" } });
    operator.put(&Urn::global(Kind::TokenRevocation, "lost"), &revocation).await.expect("a revocation");
    let answer = browser.get(WORKSPACES).await;
    assert!(answer.status == 401, "{answer:?}");
    assert_eq!(browser.get("/session").await.body["subject"], Value::Null);
    let refused = Browser::new(&cluster.layout.url(1)).sign_in(&waiting).await;
    assert_eq!(refused.status, 401, "a link of before the revocation: {refused:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn events_uploads_and_consoles_accept_the_cookie() {
    let dir = tempfile::tempdir().expect("a directory");
    let cluster = cluster(&dir, 1, &[]).await;
    let mut browser = signed_in(&cluster, 1, "alice").await;
    assert_eq!(browser.put(&format!("{WORKSPACES}/ws"), &json!({ "spec": {} })).await.status, 201);
    let events = "/providers/rempart.events/v1/events?of=seca.workspace/v1/tenants/acme/workspaces";
    let events_text = browser.first_events(events).await;
    assert!(events_text.contains("event: changed") && events_text.contains("\"ws\""), "{events_text}");
    let volume = "/providers/seca.storage/v1/tenants/acme/workspaces/ws/block-storages/disk";
    let spec = json!({ "spec": { "sizeGB": 1, "skuRef": "skus/seca.le5k" } });
    assert_eq!(browser.put(volume, &spec).await.status, 201);
    let sent = browser.upload(&format!("{volume}/content"), &[0; 4096]).await;
    assert!([200, 202].contains(&sent.status), "{sent:?}");
    // The instance does not exist, so a 404 shows that the session was accepted.
    let console = "/providers/rempart.console/v1/tenants/acme/workspaces/ws/instances/web-1/serial";
    let answer = browser.send("POST", console, &[("x-rempart-web", "1")], None).await;
    assert_eq!(answer.status, 404, "{answer:?}");
    assert_eq!(browser.send("POST", console, &[], None).await.status, 403);
}
