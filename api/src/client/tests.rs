use std::sync::{Arc, Mutex};

use serde_json::json;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpListener;

use super::*;
use crate::Kind;
use uuid::Uuid;

/// A mock server that returns scripted responses in order and records the requests.
pub(super) struct MockServer {
    url: String,
    asked: Arc<Mutex<Vec<String>>>,
}

impl MockServer {
    pub(super) async fn start(answers: Vec<(u16, Value)>) -> MockServer {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        let requests = Arc::new(Mutex::new(Vec::new()));
        let recorded = requests.clone();
        tokio::spawn(async move {
            for (status, body) in answers {
                let (mut stream, _) = listener.accept().await.unwrap();
                let mut text = Vec::new();
                let mut piece = [0; 65536];
                // Read the headers, then `content-length` bytes of body.
                loop {
                    let count = stream.read(&mut piece).await.unwrap();
                    text.extend_from_slice(&piece[..count]);
                    let request_text = String::from_utf8_lossy(&text).to_lowercase();
                    let Some(head) = request_text.find("\r\n\r\n") else { continue };
                    let length = request_text.split("content-length: ").nth(1);
                    let length: usize =
                        length.and_then(|rest| rest.lines().next()?.parse().ok()).unwrap_or_default();
                    if text.len() >= head + 4 + length {
                        break;
                    }
                }
                recorded.lock().unwrap().push(String::from_utf8_lossy(&text).into_owned());
                let body = body.to_string();
                let answer = format!(
                    "HTTP/1.1 {status} X\r\nconnection: close\r\nx-request-id: r-1\r\nlocation: http://127.0.0.1:1/\r\n\
                     content-type: application/json\r\ncontent-length: {}\r\n\r\n{body}",
                    body.len()
                );
                stream.write_all(answer.as_bytes()).await.unwrap();
            }
        });
        MockServer { url, asked: requests }
    }

    pub(super) fn client(&self) -> Client {
        Client::new(&self.url, "secret").unwrap()
    }

    fn request_count(&self) -> usize {
        self.asked.lock().unwrap().len()
    }
}

pub(super) fn problem(status: u16) -> (u16, Value) {
    let body = json!({
        "type": "http://secapi.cloud/errors/internal-server-error", "title": "x", "status": status, "detail": "busy",
        "instance": "/", "sources": [],
    });
    (status, body)
}

fn tenant() -> Urn {
    Urn::global(Kind::Tenant, "acme")
}

fn view(name: &str) -> Value {
    let metadata = json!({
        "name": name, "apiVersion": "v1", "kind": "tenant", "provider": "p", "resource": "r", "ref": "f", "verb": "GET",
    });
    json!({ "metadata": metadata, "spec": {} })
}

const RETRY_PERIOD: Duration = Duration::from_secs(20);

#[tokio::test]
async fn retries_are_opt_in_and_only_for_idempotent_calls() {
    let busy = || vec![problem(503), problem(503), (200, view("acme"))];
    let server = MockServer::start(busy()).await;
    let error = server.client().get(&tenant()).await.unwrap_err();
    assert_eq!((error.status(), server.request_count()), (Some(503), 1));
    assert!(error.to_string().contains("x-request-id r-1"), "{error}");

    let server = MockServer::start(busy()).await;
    server.client().with_retries(RETRY_PERIOD).get(&tenant()).await.unwrap();
    assert_eq!(server.request_count(), 3);
    let server = MockServer::start(busy()).await;
    server.client().with_retries(RETRY_PERIOD).put(&tenant(), &json!({})).await.unwrap();
    assert_eq!(server.request_count(), 3);

    let server = MockServer::start(busy()).await;
    let put = server.client().with_retries(RETRY_PERIOD).put_if(&tenant(), &json!({}), Some(1)).await;
    assert_eq!((put.unwrap_err().status(), server.request_count()), (Some(503), 1));
    let server = MockServer::start(busy()).await;
    let act = server.client().with_retries(RETRY_PERIOD).act(&tenant(), "start").await;
    assert_eq!((act.unwrap_err().status(), server.request_count()), (Some(503), 1));

    // The first attempt succeeded, but its response was lost.
    let server = MockServer::start(vec![problem(503), problem(404)]).await;
    server.client().with_retries(RETRY_PERIOD).delete(&tenant()).await.unwrap();
    let server = MockServer::start(vec![problem(404)]).await;
    assert!(server.client().with_retries(RETRY_PERIOD).delete(&tenant()).await.is_err());
}

#[test]
fn plain_http_is_refused_off_loopback() {
    for server in ["http://127.0.0.1:8081", "http://localhost", "http://[::1]:1", "https://cloud.example"] {
        assert!(check_encrypted(server).is_ok(), "{server}");
    }
    for server in ["http://10.0.0.1", "HTTP://127.0.0.1.example", "http://localhost@h", "https://a, http://b"]
    {
        assert!(matches!(Client::new(server, "secret"), Err(SetupError::PlainHttp(_))), "{server}");
    }
}

#[tokio::test]
async fn any_call_is_repeated_after_the_rate_limit() {
    let server = MockServer::start(vec![problem(429), (202, json!(null))]).await;
    server.client().with_retries(RETRY_PERIOD).act(&tenant(), "restart").await.unwrap();
    assert_eq!(server.request_count(), 2);
}

#[tokio::test]
async fn client_fails_over_between_controllers() {
    // A port that is bound but not listening.
    let unreachable_url = || {
        let socket = Box::leak(Box::new(tokio::net::TcpSocket::new_v4().unwrap()));
        socket.bind("127.0.0.1:0".parse().unwrap()).unwrap();
        format!("http://{}", socket.local_addr().unwrap())
    };
    let client_for = |servers: &[&str]| Client::new(&servers.join(", "), "secret").unwrap();
    // Nothing was sent to the first server, so even a non-idempotent call fails over, and later calls start at the second.
    let server = MockServer::start(vec![(204, json!(null)), (200, view("acme"))]).await;
    let client = client_for(&[&unreachable_url(), &server.url]);
    client.act(&tenant(), "start").await.unwrap();
    client.clone().get(&tenant()).await.unwrap();
    assert_eq!(server.request_count(), 2);

    // A partitioned controller cannot know the outcome, so a non-idempotent call is not retried.
    let (cut_off, server) =
        (MockServer::start(vec![problem(503)]).await, MockServer::start(vec![(200, view("acme"))]).await);
    client_for(&[&cut_off.url, &server.url]).get(&tenant()).await.unwrap();
    let (cut_off, server) =
        (MockServer::start(vec![problem(503)]).await, MockServer::start(Vec::new()).await);
    let act = client_for(&[&cut_off.url, &server.url]).act(&tenant(), "start").await;
    assert_eq!((act.unwrap_err().status(), server.request_count()), (Some(503), 0));

    let (one, other) = (unreachable_url(), unreachable_url());
    let error = client_for(&[&one, &other]).get(&tenant()).await.unwrap_err().to_string();
    assert!(error.contains(&format!("no response from {one}, {other}")), "{error}");
}

#[tokio::test]
async fn create_is_conditional_and_reports_a_possible_earlier_success() {
    let exists = || {
        let (status, mut body) = problem(412);
        body["type"] = json!("http://secapi.cloud/errors/precondition-failed");
        body["detail"] = json!("it exists");
        (status, body)
    };
    let detail = |error: ClientError| error.problem().unwrap().detail.clone();
    let server = MockServer::start(vec![(201, view("acme")), exists()]).await;
    server.client().create(&tenant(), &json!({})).await.unwrap();
    let request = server.asked.lock().unwrap()[0].clone();
    assert!(request.starts_with("PUT ") && request.contains("if-none-match: *"), "{request}");
    assert_eq!(detail(server.client().create(&tenant(), &json!({})).await.unwrap_err()), "it exists");

    let server = MockServer::start(vec![problem(503), exists()]).await;
    let error = server.client().with_retries(RETRY_PERIOD).create(&tenant(), &json!({})).await.unwrap_err();
    assert!(detail(error).ends_with("may have created it"));
}

#[tokio::test]
async fn unreachable_server_is_retried_only_briefly() {
    let start = Instant::now();
    let client = Client::new("http://127.0.0.1:1", "secret").unwrap().with_retries(Duration::from_secs(600));
    assert!(matches!(client.get(&tenant()).await, Err(ClientError::Transport { .. })));
    assert!(start.elapsed() < Duration::from_secs(10), "timed out waiting for the client to give up");
}

#[tokio::test]
async fn redirects_are_not_followed_and_debug_hides_the_token() {
    let server = MockServer::start(vec![(302, json!({}))]).await;
    let client = server.client();
    assert_eq!(client.get(&tenant()).await.unwrap_err().status(), Some(302));
    assert!(!format!("{client:?}").contains("secret"));
}

#[tokio::test]
async fn each_call_fetches_a_fresh_token() {
    let server = MockServer::start(vec![(200, view("acme")), (200, view("acme"))]).await;
    let count = std::sync::atomic::AtomicUsize::new(1);
    let next = move || format!("t{}", count.fetch_add(1, std::sync::atomic::Ordering::Relaxed));
    let client = server.client().with_tokens(next);
    client.get(&tenant()).await.unwrap();
    client.clone().get(&tenant()).await.unwrap();
    let requests = server.asked.lock().unwrap().clone();
    assert!(requests[0].contains("Bearer t1") && requests[1].contains("Bearer t2"), "{requests:?}");
}

#[tokio::test]
async fn list_follows_all_pages() {
    let page = |name: &str, next: Option<&str>| {
        let mut metadata = json!({ "provider": "p", "resource": "tenants", "verb": "GET" });
        if let Some(next) = next {
            metadata["skipToken"] = json!(next);
        }
        (200, json!({ "items": [view(name)], "metadata": metadata }))
    };
    let server = MockServer::start(vec![page("a", Some("a")), page("b", None)]).await;
    let all = server.client().list_all(&tenant(), Some("tier=web&x")).await.unwrap();
    let names: Vec<&str> = all.iter().map(|one| one.metadata.name.as_str()).collect();
    assert_eq!(names, ["a", "b"]);
    let requests = server.asked.lock().unwrap().clone();
    assert!(requests[1].starts_with("GET /providers/rempart.tenancy/v1/tenants?"), "{}", requests[1]);
    assert!(
        requests[1].contains("skipToken=a") && requests[1].contains("labels=tier%3Dweb%26x"),
        "{}",
        requests[1]
    );

    let server = MockServer::start(vec![page("a", Some("a")), page("a", Some("a"))]).await;
    assert!(server.client().list_all(&tenant(), None).await.is_err(), "a list without an end has one here");
}

#[tokio::test]
async fn list_parameters_and_preconditions_are_sent() {
    let empty = json!({ "items": [], "metadata": { "provider": "p", "resource": "tenants", "verb": "GET" } });
    let server = MockServer::start(vec![(200, empty), (202, json!({})), (202, json!({}))]).await;
    let client = server.client();
    let page = Page { labels: Some("a=b"), limit: Some(7), skip_token: Some("t+t"), deleted: Deleted::Only };
    client.list_page(&tenant(), page).await.unwrap();
    client.delete_if(&tenant(), Some(3)).await.unwrap();
    client.act_if(&tenant(), "start", Some(4)).await.unwrap();
    let requests = server.asked.lock().unwrap().clone();
    for part in ["labels=a%3Db", "limit=7", "skipToken=t%2Bt", "accept: application/json; deleted=only"] {
        assert!(requests[0].contains(part), "{part}: {}", requests[0]);
    }
    assert!(
        requests[1].starts_with("DELETE ") && requests[1].contains("if-unmodified-since: 3"),
        "{}",
        requests[1]
    );
    assert!(requests[2].starts_with("POST ") && requests[2].contains("/start "), "{}", requests[2]);
    assert!(requests[2].contains("if-unmodified-since: 4"), "{}", requests[2]);
}

#[tokio::test]
async fn discovery_sends_no_token() {
    let document = json!({ "version": "v1", "endpoints": [{ "provider": "seca.region/v1", "url": "u" }] });
    let server = MockServer::start(vec![(200, document)]).await;
    assert_eq!(server.client().discover().await.unwrap().endpoints[0].url, "u");
    let request = server.asked.lock().unwrap()[0].clone();
    assert!(request.starts_with("GET /.wellknown/secapi ") && !request.contains("secret"), "{request}");
}

#[tokio::test]
async fn upload_sends_its_body_and_format() {
    let server = MockServer::start(vec![(200, json!({}))]).await;
    let bytes: Vec<u8> = b"x".repeat(700_000);
    let count = Arc::new(Mutex::new(0));
    let counted = count.clone();
    let sent = move |length| *counted.lock().unwrap() += length;
    let upload = (std::io::Cursor::new(bytes), 700_000);
    server.client().upload(&tenant(), "content", &[("format", "raw")], upload, sent).await.unwrap();
    let request = server.asked.lock().unwrap()[0].clone();
    assert!(request.starts_with("PUT /providers/rempart.tenancy/v1/tenants/acme/content?format=raw "));
    assert!(request.ends_with(&"x".repeat(700_000)) && *count.lock().unwrap() == 700_000);
}

/// Serves one raw response. With `holds`, keeps the connection open until the task is dropped.
async fn serve_raw(answer: String, holds: bool) -> Client {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    tokio::spawn(async move {
        let (mut stream, _) = listener.accept().await.unwrap();
        let mut buffer = vec![0; 65536];
        let _ = stream.read(&mut buffer).await.unwrap();
        stream.write_all(answer.as_bytes()).await.unwrap();
        if holds {
            std::future::pending::<()>().await;
        }
    });
    Client::new(&url, "secret").unwrap()
}

/// Builds the response to a backup request with the given framing.
fn backup_response(framing: &str, body: &str) -> String {
    let summary = json!({
        "backupId": Uuid::nil(), "clusterId": Uuid::nil(), "region": "r", "takenAt": "2026-01-01T00:00:00Z",
        "appliedIndex": 1, "incarnation": 1, "version": "0", "resources": 1, "blobs": 0,
    });
    let name = crate::cluster::BACKUP_HEADER;
    format!("HTTP/1.1 200 OK\r\n{name}: {summary}\r\n{framing}\r\n\r\n{body}")
}

/// Downloads a complete backup, or returns the error that cut it short.
async fn download_backup(client: &Client) -> Result<Vec<u8>, ClientError> {
    let (_, mut download) = client.backup(&["age1x".to_owned()]).await?;
    download.silence = Duration::from_millis(50);
    let mut all = Vec::new();
    while let Some(piece) = download.piece().await? {
        all.extend(piece);
    }
    Ok(all)
}

#[tokio::test]
async fn download_completes_or_reports_truncation() {
    let chunked = "transfer-encoding: chunked";
    let sized = "content-length: 5";
    for (framing, body) in [(chunked, "5\r\nbytes\r\n0\r\n\r\n"), (sized, "bytes")] {
        let client = serve_raw(backup_response(framing, body), false).await;
        assert_eq!(download_backup(&client).await.unwrap(), b"bytes", "{framing}");
    }
    // The connection closes or stalls at any byte. Without the terminating chunk, even a full payload is incomplete.
    let cut = ["", "5", "5\r\n", "5\r\nby", "5\r\nbytes\r\n", "5\r\nbytes\r\n0", "5\r\nbytes\r\n0\r\n"];
    let cut = cut.into_iter().map(|body| (chunked, body)).chain(["", "byte"].map(|body| (sized, body)));
    for (framing, body) in cut {
        for (holds, why) in [(false, ""), (true, "no data received for 0.05 s")] {
            let client = serve_raw(backup_response(framing, body), holds).await;
            let error = download_backup(&client).await.unwrap_err();
            let message = error.to_string();
            assert!(matches!(error, ClientError::Cut { .. }), "{body:?}: {message}");
            assert!(
                message.contains("incomplete response from ") && message.contains(why),
                "{body:?}: {message}"
            );
        }
    }
    // Without framing, truncation would be undetectable.
    let error = download_backup(&serve_raw(backup_response("connection: close", "bytes"), false).await)
        .await
        .unwrap_err();
    assert!(error.to_string().contains("has no Content-Length and is not chunked"), "{error}");
}
