//! The test fixture: three replicas, their callers and their databases.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use rempart_api::{Kind, Urn};
use rempart_mutual_tls::ExpectedPeer;
use rempart_proto::raft::v1::ReadIndexRequest;
use rempart_proto::raft::v1::leader_client::LeaderClient;
use rempart_tests::database::{AuditRow, audit_trail};
use rempart_tests::identity::{connection, controller_credentials};
use rempart_tests::{Cluster, Layout, WAIT_TIMEOUT, until_some};
use reqwest::Method;
use serde_json::{Value, json};
use tonic::transport::Channel;
use uuid::Uuid;

/// The bound on every call: the service's 12 s timeout, doubled for a busy machine.
pub(crate) const RESPONSE_TIMEOUT: Duration = Duration::from_secs(24);

pub(crate) struct Fixture {
    pub(crate) cluster: Cluster,
    pub(crate) http: reqwest::Client,
    pub(crate) tokens: BTreeMap<&'static str, String>,
    pub(crate) started: Instant,
    /// Declared last, so that it is removed after the processes that use it.
    pub(crate) dir: tempfile::TempDir,
}

/// A replica's response.
#[derive(Debug, Clone)]
pub(crate) struct Reply {
    pub(crate) status: u16,
    pub(crate) request_id: Option<Uuid>,
    pub(crate) retry_after: Option<String>,
    pub(crate) media_type: String,
    pub(crate) body: Value,
}

impl Reply {
    pub(crate) fn version(&self) -> u64 {
        self.body["metadata"]["resourceVersion"].as_u64().unwrap_or_else(|| panic!("no version in {self:?}"))
    }

    /// Returns `createdAt`, which distinguishes the incarnations of a name.
    pub(crate) fn created_at(&self) -> String {
        self.body["metadata"]["createdAt"].to_string()
    }

    pub(crate) fn detail(&self) -> &str {
        self.body["detail"].as_str().unwrap_or_default()
    }
}

/// One subject's client for all replicas.
#[derive(Clone)]
pub(crate) struct Caller {
    pub(crate) http: reqwest::Client,
    pub(crate) urls: Vec<String>,
    pub(crate) token: String,
}

impl Caller {
    pub(crate) async fn call(
        &self,
        replica: usize,
        method: Method,
        urn: &Urn,
        body: Option<&Value>,
        version: Option<u64>,
    ) -> Result<Reply, reqwest::Error> {
        let base = &self.urls[replica - 1];
        let url = format!("{base}/providers/{}/v1/{}", urn.kind().info().provider.name(), urn.path());
        let mut request = self.http.request(method, url).bearer_auth(&self.token);
        if let Some(body) = body {
            request = request.json(body);
        }
        if let Some(version) = version {
            request = request.header("if-unmodified-since", version);
        }
        read(request.send().await?).await
    }

    pub(crate) async fn put(&self, replica: usize, urn: &Urn, body: &Value) -> Result<Reply, reqwest::Error> {
        self.call(replica, Method::PUT, urn, Some(body), None).await
    }

    pub(crate) async fn get(&self, replica: usize, urn: &Urn) -> Result<Reply, reqwest::Error> {
        self.call(replica, Method::GET, urn, None, None).await
    }

    /// Makes a stale read.
    pub(crate) async fn get_stale(&self, replica: usize, urn: &Urn) -> reqwest::Response {
        let base = &self.urls[replica - 1];
        let url = format!("{base}/providers/{}/v1/{}", urn.kind().info().provider.name(), urn.path());
        let request = self.http.get(url).bearer_auth(&self.token).header("rempart-consistency", "stale");
        request.send().await.expect("an answer")
    }

    /// Retries at the next replica after a 503 or no response, until one responds.
    pub(crate) async fn call_with_failover(
        &self,
        first: usize,
        method: Method,
        urn: &Urn,
        body: Option<&Value>,
    ) -> Reply {
        let replica = AtomicUsize::new(first - 1);
        until_some(&format!("{method} {urn} to be answered"), WAIT_TIMEOUT, || async {
            let replica = replica.fetch_add(1, Ordering::Relaxed) % self.urls.len() + 1;
            match self.call(replica, method.clone(), urn, body, None).await {
                Ok(answer) if answer.status != 503 => Ok(answer),
                other => Err(format!("{other:?}")),
            }
        })
        .await
    }
}

pub(crate) async fn read(response: reqwest::Response) -> Result<Reply, reqwest::Error> {
    let header =
        |name: &str| response.headers().get(name).and_then(|value| value.to_str().ok()).map(str::to_owned);
    let (status, request_id) =
        (response.status().as_u16(), header("x-request-id").and_then(|id| id.parse().ok()));
    let (retry_after, media) = (header("retry-after"), header("content-type").unwrap_or_default());
    let body = serde_json::from_slice(&response.bytes().await?).unwrap_or_default();
    Ok(Reply { status, request_id, retry_after, media_type: media, body })
}

/// Starts three replicas with tenant `acme`, owned by alice, and workspace `w`.
pub(crate) async fn set_up() -> Fixture {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let started = Instant::now();
    let cluster = Cluster::start(&dir.path().join("c"), 3).await.expect("a cluster");
    eprintln!("three replicas ready after {:?}", started.elapsed());
    let http = reqwest::Client::builder().timeout(WAIT_TIMEOUT).no_proxy().build().expect("a client");
    let token = |subject| (subject, cluster.layout.token(subject).expect("a token"));
    let tokens = ["operator", "alice", "mallory"].map(token).into();
    let bench = Fixture { cluster, http, tokens, started, dir };
    let tenant = Urn::global(Kind::Tenant, "acme");
    let body = json!({ "spec": { "owners": ["alice"] } });
    assert_eq!(
        bench.caller("operator").call_with_failover(1, Method::PUT, &tenant, Some(&body)).await.status,
        201
    );
    let workspace =
        bench.caller("alice").call_with_failover(2, Method::PUT, &workspace("w"), Some(&json!({}))).await;
    assert_eq!(workspace.status, 201, "{workspace:?}");
    bench
}

impl Fixture {
    /// Logs the next stage with the elapsed time.
    pub(crate) fn log_step(&self, step: &str) {
        eprintln!("{:>6.1} s  {}", self.started.elapsed().as_secs_f64(), step.replace('_', " "));
    }

    pub(crate) fn caller(&self, subject: &str) -> Caller {
        let urls = (1..=3).map(|id| self.cluster.layout.url(id)).collect();
        Caller { http: self.http.clone(), urls, token: self.tokens[subject].clone() }
    }

    /// Returns the leader, confirmed by a quorum.
    pub(crate) async fn leader(&self) -> usize {
        let running: Vec<usize> = self.cluster.controllers.iter().map(|controller| controller.id).collect();
        until_some("a leader", WAIT_TIMEOUT, || async {
            for id in &running {
                let mut client = LeaderClient::new(channel(&self.cluster.layout, *id));
                let request = ReadIndexRequest::default();
                if tokio::time::timeout(Duration::from_secs(2), client.read_index(request))
                    .await
                    .is_ok_and(|answer| answer.is_ok())
                {
                    return Ok(*id);
                }
            }
            Err("none of them".to_owned())
        })
        .await
    }

    pub(crate) async fn restart(&mut self, id: usize) {
        self.cluster.start_controller(id).expect("it starts");
        self.cluster.ready(id).await.expect("an address");
    }

    pub(crate) async fn wait_until_ready(&self, id: usize, timeout: Duration) {
        until_some("the replica to be ready again", timeout, || async {
            match self.readiness(id).await {
                (true, _) => Ok(()),
                (false, why) => Err(why),
            }
        })
        .await;
    }

    /// Returns whether replica `id` reports ready, and its message.
    pub(crate) async fn readiness(&self, id: usize) -> (bool, String) {
        match self.http.get(format!("{}/readyz", self.cluster.layout.url(id))).send().await {
            Ok(answer) => (answer.status().is_success(), answer.text().await.unwrap_or_default()),
            Err(error) => (false, error.to_string()),
        }
    }
}

/// Connects to replica `id` with the first controller's credentials.
pub(crate) fn channel(layout: &Layout, id: usize) -> Channel {
    let credentials = controller_credentials(&layout.cluster_dir()).expect("its keys");
    let address = format!("127.0.0.1:{}", layout.ports[id - 1].1);
    connection(&credentials, ExpectedPeer::AnyController, &address).expect("an address")
}

pub(crate) fn workspace(name: &str) -> Urn {
    Urn::in_tenant(Kind::Workspace, "acme", name)
}

pub(crate) fn volume(name: &str) -> Urn {
    Urn::in_workspace(Kind::BlockStorage, "acme", "w", name)
}

pub(crate) fn volume_body(mark: &str) -> Value {
    json!({ "annotations": { "mark": mark }, "spec": { "sizeGB": 5, "skuRef": "skus/le500" } })
}

/// Returns the audit trail, once it contains `last` and is identical on all replicas.
pub(crate) async fn converged_audit_trail(bench: &Fixture, last: Uuid) -> Vec<AuditRow> {
    audit_trail(&bench.cluster.layout, last).await
}

/// Warnings that are expected on a busy machine: a peer is slow to start or respond, or the leader has changed.
const EXPECTED_WARNINGS: [&str; 4] = [
    "this replica is not the leader",
    "cluster bootstrap is not complete yet",
    "replica is unreachable",
    "failed to initialise the cluster; retrying",
];

/// Asserts that no replica logged an unexpected warning or error.
pub(crate) fn assert_no_warnings(bench: &Fixture) {
    for controller in &bench.cluster.controllers {
        let log = controller.daemon.log();
        let loud: Vec<&str> = log
            .lines()
            .filter(|line| line.contains(" WARN ") || line.contains(" ERROR "))
            .filter(|line| !EXPECTED_WARNINGS.iter().any(|slow| line.contains(slow)))
            .collect();
        assert!(loud.is_empty(), "replica {} logged warnings in normal operation: {loud:#?}", controller.id);
    }
}

pub(crate) fn assert_no_panics(bench: &Fixture) {
    for id in 1..=3 {
        let log = std::fs::read_to_string(bench.cluster.layout.log(id)).unwrap_or_default();
        for word in ["panicked", "panic at", "backtrace"] {
            assert!(!log.contains(word), "{word} in the log of replica {id}:\n{log}");
        }
    }
}
