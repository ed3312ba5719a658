//! Traces one request through all logs and checks the metrics, with a real guest.

use rempart_tests::{Cluster, Lab, WAIT_TIMEOUT, metrics, until_some};
use serde_json::{Value, json};

use crate::operate::repository;

/// Sends a request as alice and returns its request id.
async fn request(lab: &Lab, method: reqwest::Method, path: &str, body: Option<Value>) -> String {
    let token = lab.cluster.layout.token("alice").expect("a token");
    let url = format!("{}/providers/{path}", lab.cluster.layout.url(1));
    let http = reqwest::Client::builder().no_proxy().build().expect("a client");
    let mut request = http.request(method, url).bearer_auth(token);
    request = request.header("traceparent", "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01");
    // The server must ignore a client's request id, which could fetch the result of another request.
    request = request.header("x-request-id", "00000000-0000-7000-8000-000000000001");
    if let Some(body) = body {
        request = request.json(&body);
    }
    let answer = request.send().await.expect("an answer");
    let id = answer.headers().get("x-request-id").expect("an id").to_str().expect("text").to_owned();
    assert!(answer.status().is_success(), "{}", answer.text().await.unwrap_or_default());
    assert!(!id.starts_with("00000000"), "{id}");
    id
}

/// Waits until each of `words` appears in a log line with the request id.
async fn wait_for_log(description: &str, log: impl Fn() -> String, id: &str, expected: &[&str]) {
    until_some(description, WAIT_TIMEOUT, || {
        let lines: Vec<String> = log().lines().filter(|line| line.contains(id)).map(str::to_owned).collect();
        let missing: Vec<&str> =
            expected.iter().copied().filter(|word| !lines.iter().any(|line| line.contains(word))).collect();
        let report = format!("{missing:?} missing in\n{}", lines.join("\n"));
        async move { if report.starts_with("[]") { Ok(()) } else { Err(report) } }
    })
    .await;
}

/// The names in the table of `docs/operating/metrics.md` under a heading.
fn documented_metrics(heading: &str) -> Vec<String> {
    let path = repository().join("docs/operating/metrics.md");
    let page = std::fs::read_to_string(path).expect("docs/operating/metrics.md");
    let section = page.split("\n## ").find(|section| section.starts_with(heading)).expect("the section");
    let names = section.lines().filter_map(|line| line.strip_prefix("| `rempart_"));
    names.filter_map(|rest| rest.split(['`', '{']).next()).map(|name| format!("rempart_{name}")).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn request_id_appears_in_all_logs_down_to_libvirt() {
    let lab = Lab::open(1).await;
    let workspace = "tenants/acme/workspaces/w";
    let disk = json!({ "sizeGB": 1, "skuRef": "skus/le500", "sourceImageRef": "tenants/public/images/tiny" });
    let volume = format!("seca.storage/v1/{workspace}/block-storages/web");
    request(&lab, reqwest::Method::PUT, &volume, Some(json!({ "spec": disk }))).await;
    let mut body = lab.instance_body("web", json!({ "userData": "#canary-5c1d" }));
    body["spec"]["sshKeys"] = json!([
        "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIEYwoPhjPYv0GMhyOWGcTzhYQnAT8jdvyYmNV7bpKcjM canary-5c1d"
    ]);
    let path = format!("seca.compute/v1/{workspace}/instances/web");
    let put = request(&lab, reqwest::Method::PUT, &path, Some(body)).await;
    lab.wait_until_active(&rempart_tests::instance("web")).await;
    let start = request(&lab, reqwest::Method::POST, &format!("{path}/start"), None).await;

    let controller = || std::fs::read_to_string(lab.cluster.layout.log(1)).unwrap_or_default();
    let agent = || lab.daemon.as_ref().expect("it runs").log();
    let expected = ["answered", "applied", "sent to the agent"];
    wait_for_log("the PUT in the controller's log", controller, &put, &expected).await;
    wait_for_log("the start in the controller's log", controller, &start, &expected).await;
    let expected = ["create volume", "define", "libvirt"];
    wait_for_log("the PUT in the agent's log", agent, &put, &expected).await;
    wait_for_log("the start in the agent's log", agent, &start, &["action=\"start\"", "libvirt"]).await;
    for log in [controller(), agent()] {
        assert!(!log.contains("canary-5c1d"), "a log contains tenant data");
    }

    // The exported metrics and the documented ones must match.
    for (heading, log) in [("Metrics of a controller", controller()), ("Metrics of an agent", agent())] {
        let (exported, documented) = (metrics(&log).await, documented_metrics(heading));
        assert!(documented.len() >= 8, "{documented:?}");
        for name in &documented {
            let rare = [
                "_refused_total",
                "_ended_total",
                "rempart_refusals_",
                "rempart_oidc_fetches_",
                "_backup_",
                "_pool_",
                "rempart_agent_migration_",
            ];
            let is_rare = rare.iter().any(|part| name.contains(part));
            assert!(
                is_rare || exported.contains(name.as_str()),
                "{name} is documented and not there:\n{exported}"
            );
        }
        for name in exported.lines().filter_map(|line| line.strip_prefix("# TYPE ")?.split(' ').next()) {
            assert!(
                documented.iter().any(|known| known == name),
                "{name} is not in docs/operating/metrics.md"
            );
        }
        assert!(!exported.contains("acme"), "a tenant's name is a label:\n{exported}");
    }
    // The instance is active again once its host has reported that it was started.
    let lines = [
        "rempart_raft_is_leader 1",
        "rempart_postgres_up 1",
        "rempart_hosts{state=\"ready\"} 1",
        "rempart_agent_sessions 1",
        "rempart_objects{kind=\"instance\",state=\"active\"}",
        "route=\"tenants/-/workspaces/-/instances/-\"",
    ];
    until_some("the controller's metrics", WAIT_TIMEOUT, || async {
        let exported = metrics(&controller()).await;
        let missing = lines.iter().find(|line| !exported.contains(**line));
        missing.map_or(Ok(()), |line| Err(format!("{line} is not in\n{exported}")))
    })
    .await;

    // The agent shuts down gracefully without affecting the guest.
    let uid = lab.domains().into_iter().next().expect("a domain");
    let mut lab = lab;
    lab.wait_for_console(&uid, "tiny: ready").await;
    let status = lab.daemon.take().expect("it runs").terminate().expect("it ends");
    assert_eq!(status.code(), Some(0));
    assert!(lab.is_qemu_running(&uid), "the guest runs on");
    lab.start_agent();
    lab.delete("web").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn forwarded_request_id_appears_in_the_leaders_log() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let cluster = Cluster::start(&dir.path().join("c"), 3).await.expect("a cluster");
    let operators: Vec<_> = (1..=3)
        .map(|id| cluster.client(id, "operator").expect("a client").with_retries(WAIT_TIMEOUT))
        .collect();
    let leader = cluster.leader(&operators).await;
    let follower = leader % 3 + 1;
    until_some("its metrics to say that it leads", WAIT_TIMEOUT, || async {
        let log = std::fs::read_to_string(cluster.layout.log(leader)).unwrap_or_default();
        let exported = metrics(&log).await;
        if exported.contains("rempart_raft_is_leader 1") { Ok(()) } else { Err(exported) }
    })
    .await;
    let token = cluster.layout.token("operator").expect("a token");
    let url = format!("{}/providers/rempart.tenancy/v1/tenants/acme", cluster.layout.url(follower));
    let http = reqwest::Client::builder().no_proxy().build().expect("a client");
    let put = http.put(url).bearer_auth(token).json(&json!({ "spec": { "owners": ["alice"] } }));
    let answer = put.send().await.expect("an answer");
    let id = answer.headers().get("x-request-id").expect("an id").to_str().expect("text").to_owned();
    assert!(answer.status().is_success(), "{}", answer.text().await.unwrap_or_default());
    let log = |replica| {
        let path = cluster.layout.log(replica);
        move || std::fs::read_to_string(&path).unwrap_or_default()
    };
    wait_for_log("the follower's log", log(follower), &id, &["answered", "applied"]).await;
    wait_for_log("the leader's log", log(leader), &id, &["responded to a forwarded request", "applied"])
        .await;

    // A denied request is logged with its request id and subject.
    let token = cluster.layout.token("mallory").expect("a token");
    let url = format!("{}/providers/rempart.tenancy/v1/tenants/acme", cluster.layout.url(follower));
    let answer = http.delete(url).bearer_auth(token).send().await.expect("an answer");
    let id = answer.headers().get("x-request-id").expect("an id").to_str().expect("text").to_owned();
    assert_eq!(answer.status().as_u16(), 403);
    wait_for_log(
        "the refusal",
        log(follower),
        &id,
        &["audit", "mallory", "forbidden", "do not have permission to do this"],
    )
    .await;
}
