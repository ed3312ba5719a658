//! The CLI says what it leaves out, or leaves as it is.

use std::convert::Infallible;

use bytes::Bytes;
use http_body_util::{BodyExt as _, Full};
use hyper::body::Incoming;
use hyper::service::service_fn;
use hyper::{Request, Response};
use hyper_util::rt::TokioIo;
use rempart_tests::tenant_command;
use serde_json::{Value, json};
use tokio::net::TcpListener;

use crate::terraform::client::{Fixture, fixture};

const TAPES: &str = "/providers/rempart.later/v1/tenants/acme/workspaces/w/tapes";

/// Runs the CLI against `server`, and returns whether it succeeded, and all its output.
fn rempart(fixture: &Fixture, server: &str, line: &str) -> (bool, String) {
    let mut command = tenant_command(&fixture.cluster, fixture.dir.path(), line);
    let output =
        command.env("REMPART_SERVER", server).env("REMPART_WORKSPACE", "w").output().expect("it runs");
    (output.status.success(), String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned())
}

/// Responds as the next release might: with new enum values, and tapes, which look like the SSH keys of `server`.
async fn respond_as_later_release(
    server: String,
    request: Request<Incoming>,
) -> Result<Response<Full<Bytes>>, Infallible> {
    let (head, body) = request.into_parts();
    let target = head.uri.to_string().replace(TAPES, "/providers/rempart.identity/v1/tenants/acme/ssh-keys");
    let forwarded =
        reqwest::Client::new().request(head.method, format!("{server}{target}")).headers(head.headers);
    let response =
        forwarded.body(body.collect().await.expect("a body").to_bytes()).send().await.expect("a response");
    let head_of_response = Response::builder().status(response.status());
    let mut body = response.bytes().await.expect("a body");
    if target.starts_with("/openapi.json") {
        let mut document: Value = serde_json::from_slice(&body).expect("JSON");
        let path = "/providers/rempart.later/v1/tenants/{tenant}/workspaces/{workspace}/tapes/{name}";
        document["paths"][path] = json!({ "put": {} });
        body = document.to_string().into();
    } else if head.uri.path() == TAPES {
        body = String::from_utf8_lossy(&body).replace("ssh-keys/", "tapes/").into();
    }
    if head.uri.path().ends_with("/status") || head.uri.path().contains("rempart.explain") {
        let text = String::from_utf8_lossy(&body).replace(r#""urgency":"note""#, r#""urgency":"critical""#);
        body = text.replace(r#""state":"active""#, r#""state":"frozen""#).into();
    }
    Ok(head_of_response.header("content-type", "application/json").body(Full::new(body)).expect("a response"))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn export_import_and_apply_omit_nothing_silently() {
    let fixture = fixture().await;
    let server = fixture.cluster.layout.url(1);
    let succeeds = |line: &str| {
        let (is_done, said) = rempart(&fixture, &server, line);
        assert!(is_done, "rempart {line}: {said}");
        said
    };
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let (later, upstream) =
        (format!("http://{}", listener.local_addr().expect("an address")), server.clone());
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            let upstream = upstream.clone();
            let service = service_fn(move |request| respond_as_later_release(upstream.clone(), request));
            tokio::spawn(
                hyper::server::conn::http1::Builder::new().serve_connection(TokioIo::new(stream), service),
            );
        }
    });

    succeeds("network create default");
    succeeds("network add-route default 192.168.0.0/16 --via 10.0.0.77");
    let findings = fixture.operator.installation().await.expect("a status").findings;
    assert!(
        findings.iter().any(|one| one.symptom == "pending-routes" && one.message.contains("192.168.0.0/16"))
    );

    let token = fixture.cluster.layout.token("operator").expect("a token");
    let mut status = tenant_command(&fixture.cluster, fixture.dir.path(), "status");
    let said = rempart_tests::stdout_of(status.env("REMPART_SERVER", &later).env("REMPART_TOKEN", token));
    assert!(said.contains("192.168.0.0/16"), "a finding of an unknown urgency is shown: {said}");
    let (_, said) = rempart(&fixture, &later, "explain network default");
    assert!(said.contains("in a state that this version") && said.contains("Upgrade rempart"), "{said}");

    let (is_done, said) = rempart(&fixture, &later, "export out -w w");
    assert!(is_done, "an unknown kind without resources is no omission: {said}");
    std::fs::write(fixture.dir.path().join("key.pub"), crate::terraform::samples::SSH_KEY).expect("written");
    succeeds("ssh-key add monday key.pub");
    let (is_done, said) = rempart(&fixture, &later, "export out -w w");
    assert!(!is_done && said.contains("tapes/monday") && said.contains("Upgrade rempart"), "{said}");
    // A program that knows every kind completes the export.
    succeeds("export out -w w");

    let plan = succeeds("import out -w copy --dry-run");
    assert!(
        plan.contains("the route to 192.168.0.0/16") && plan.contains("has the address 10.0.0.77"),
        "{plan}"
    );

    std::fs::remove_file(fixture.dir.path().join("out/SHA256SUMS")).expect("removed");
    assert!(succeeds("import out -w copy --dry-run").contains("the export was not finished"));

    succeeds("backup-schedule set nightly --all-instances --keep-daily 7");
    let file = json!({ "metadata": { "kind": "backup-schedule", "name": "nightly" }, "spec": { "allInstances": true } });
    std::fs::write(fixture.dir.path().join("file.json"), file.to_string()).expect("written");
    let said = succeeds("apply -f file.json");
    assert!(said.contains("will keep what the file omits") && said.contains("spec.keepDaily"), "{said}");
}
