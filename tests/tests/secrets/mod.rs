//! Tests that no secret appears in plaintext in a file, database, log, command line, environment, metric, or response to an
//! unauthorised caller.
//!
//! The test uses real controllers, a real agent and a real guest. Each secret is random, so any match is a leak. There are positive
//! controls too: a tenant's SSH key, which is not secret, must appear wherever user data would, and plaintext that is allowed on a
//! host must be exactly where it belongs.

pub(crate) mod canary;
pub(crate) mod search;

use std::collections::BTreeMap;
use std::fs::File;
use std::path::{Path, PathBuf};
use std::time::Duration;

use rempart_api::Urn;
use rempart_api::console::ConsoleKind;
use rempart_mutual_tls::join::{Applicant, JoinError, join};
use rempart_mutual_tls::{JoinToken, Key};
use rempart_tests::{Lab, WAIT_TIMEOUT, console, instance, metrics, until_some};
use serde_json::{Value, json};

use canary::{Canaries, decrypt_sealed, private_part, random_text, root_key};
use search::Matches;

/// Bytes of the larger user data: more than fits a page of Postgres.
const LARGE: usize = 50_000;
const CONTROL: &str = "the SSH key, which is no secret";

struct Fixture {
    lab: Lab,
    urn: Urn,
    canaries: Canaries,
    /// The server's responses to refused calls, and its metrics.
    answers: Vec<String>,
    /// User data of the guest, first and second.
    user_data: [String; 2],
    control: String,
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn secrets_never_appear_in_plaintext() {
    // The agent purges obsolete ledger entries on each full scan of the host.
    let agent = [("REMPART_LOG", "debug"), ("REMPART_AGENT_LOOK_EVERY_SECONDS", "1")];
    let mut lab = Lab::open_with(3, &agent).await;
    // Log at debug level, as an operator would when troubleshooting.
    lab.cluster.environment.push(("REMPART_LOG", "debug".to_owned()));
    restart_controllers(&mut lab).await;
    let secrets = [random_text(300), random_text(LARGE)];
    // Pad the secret beyond the forty lines that `tiny` prints: a guest's own console output is out of scope.
    let user_data = secrets.each_ref().map(|secret| format!("{}{secret}\n", "#\n".repeat(41)));
    let urn = instance("vault");
    let control = format!("ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIA{}", random_text(42));
    let mut fixture =
        Fixture { lab, urn, canaries: Canaries::default(), answers: Vec::new(), user_data, control };
    fixture.canaries.text(CONTROL, &fixture.control);
    fixture.canaries.text("first user data", &secrets[0]);
    fixture.canaries.text("second user data", &secrets[1]);
    add_key_canaries(&mut fixture);

    let uid = check_guest_receives_secrets(&fixture).await;
    refusals(&mut fixture).await;
    one_time_tokens(&mut fixture).await;
    let journals = ["log", "postgres/data/pg_wal"];
    check(&mut fixture, &uid, true, &journals).await;

    restart_controllers(&mut fixture.lab).await;
    fixture.lab.kill_agent();
    fixture.lab.start_agent();
    fixture.lab.wait_for_host("to be back", |status| status["reachable"] == true).await;
    let view =
        fixture.lab.cluster.client(3, "alice").expect("a client").get(&fixture.urn).await.expect("it exists");
    assert_eq!(view.spec["userData"], fixture.user_data[1], "its owner sees it, after a restart as well");
    // On shutdown, Postgres has also flushed its tables.
    check(&mut fixture, &uid, true, &["log", "postgres/data/pg_wal", "postgres/data/base"]).await;

    fixture.lab.delete("vault").await;
    check(&mut fixture, &uid, false, &journals).await;
}

async fn restart_controllers(lab: &mut Lab) {
    for id in 1..=3 {
        assert!(lab.cluster.take(id).terminate().is_some_and(|status| status.success()));
        lab.cluster.start_controller(id).expect("it starts");
        lab.cluster.ready(id).await.expect("it is ready");
    }
}

/// Adds the keys of the controllers, the agent and the cluster as canaries.
fn add_key_canaries(fixture: &mut Fixture) {
    let layout = &fixture.lab.cluster.layout;
    fixture.canaries.bytes("root key", &root_key(&layout.cluster_dir()));
    for (name, file) in [("CA key", "ca.key"), ("issuer key", "issuer.key")] {
        fixture.canaries.bytes(name, private_part(&decrypt_sealed(&layout.cluster_dir(), file)));
    }
    for id in 1..=3 {
        let key = std::fs::read(layout.identity_dir(id).join("controller.key")).expect("its key");
        fixture.canaries.bytes(&format!("key of controller {id}"), private_part(&key));
    }
    let identity = std::fs::read(fixture.lab.agent.data_dir.join("identity/identity.json")).expect("its key");
    let identity: Value = serde_json::from_slice(&identity).expect("JSON");
    let key: Vec<u8> = serde_json::from_value(identity["key"].clone()).expect("a key");
    fixture.canaries.bytes("key of the agent", private_part(&key));
    let used = std::fs::read_to_string(&fixture.lab.agent.join_token_file).expect("its token");
    fixture.canaries.text("join token of the agent", token_tail(&used));
    for (name, token) in [("alice", &layout.token("alice")), ("mallory", &layout.token("mallory"))] {
        let token = token.as_ref().expect("a token");
        fixture.canaries.text(&format!("token of {name}"), token_tail(token));
    }
}

/// Returns the end of a token, which is all or part of its signature. The rest is useless without it.
fn token_tail(token: &str) -> &str {
    let token = token.trim();
    &token[token.len() - 40..]
}

/// Creates a guest with one user data, replaces it before the first start, and boots with the second.
async fn check_guest_receives_secrets(fixture: &Fixture) -> String {
    let lab = &fixture.lab;
    let follower = lab.cluster.client(2, "alice").expect("a client");
    let more = |text: &str| json!({ "userData": text, "sshKeys": [fixture.control] });
    lab.create("vault", more(&fixture.user_data[0])).await;
    lab.wait_until_active(&fixture.urn).await;
    let body = lab.instance_body("vault", more(&fixture.user_data[1]));
    // The second PUT has the same text, and changes nothing.
    for _ in 0..2 {
        follower.put(&fixture.urn, &body).await.expect("accepted");
    }
    lab.wait_until_active(&fixture.urn).await;
    let uid = lab.new_domain(&std::collections::BTreeSet::new()).await;
    follower.act(&fixture.urn, "start").await.expect("accepted");
    lab.wait_for_console(&uid, "tiny: ready").await;
    let digest = digest_of(&fixture.user_data[1]);
    let console_log = console(&lab.agent, &uid);
    assert!(console_log.contains(&format!("tiny: user-data sha256 {digest}")), "{console_log}");
    uid
}

fn digest_of(text: &str) -> String {
    use sha2::Digest as _;
    sha2::Sha256::digest(text).iter().map(|byte| format!("{byte:02x}")).collect()
}

/// Makes calls that are refused, each containing a different secret.
async fn refusals(fixture: &mut Fixture) {
    let http = reqwest::Client::builder().no_proxy().build().expect("a client");
    let layout = &fixture.lab.cluster.layout;
    let path = format!("/providers/seca.compute/v1/{}", fixture.urn.path());
    let (alice, mallory) =
        (layout.token("alice").expect("a token"), layout.token("mallory").expect("a token"));
    let body = |data: Value| fixture.lab.instance_body("vault", json!({ "userData": data })).to_string();
    let spec = |text: &str, field: &str, value: Value| {
        let mut body = fixture.lab.instance_body("vault", json!({ "userData": text }));
        body["spec"][field] = value;
        body.to_string()
    };
    let subject = |token: &str| if token == mallory { "mallory" } else { "alice" };
    let fresh = |number: usize| format!("{number}{}", random_text(60));
    let secrets: Vec<String> = (0..14).map(fresh).collect();
    let long = format!("{}{}", secrets[3], "x".repeat(70_000));
    // Each call has a description, body, token, version and expected status.
    let calls = [
        ("a list", body(json!([secrets[0]])), &alice, None, 400),
        ("an object", body(json!({ "x": secrets[1] })), &alice, None, 400),
        ("cut off", body(json!(secrets[2])).trim_end_matches('}').to_owned(), &alice, None, 400),
        ("too long", body(json!(long)), &alice, None, 412),
        ("sealed already", body(json!(format!("sealed:v1:{}", secrets[4]))), &alice, None, 412),
        ("a wrong zone", spec(&secrets[5], "zone", json!("nowhere")), &alice, None, 412),
        ("no SKU", spec(&secrets[6], "skuRef", Value::Null), &alice, None, 412),
        ("a changed volume", spec(&secrets[7], "bootVolume", json!({})), &alice, None, 412),
        ("a stale version", body(json!(secrets[8])), &alice, Some("1"), 412),
        ("a stranger", body(json!(secrets[9])), &mallory, None, 403),
        ("no token", body(json!(secrets[10])), &secrets[11], None, 401),
        ("a bare text", json!(secrets[12]).to_string(), &alice, None, 400),
    ];
    for (number, secret) in secrets.iter().enumerate() {
        fixture.canaries.text(&format!("secret {number} of a refused call"), secret);
    }
    for (case, body, token, version, status) in calls {
        for id in 1..=3 {
            let request = http.put(format!("{}{path}", layout.url(id)));
            let request = request.bearer_auth(token).header("content-type", "application/json");
            let request = match version {
                Some(version) => request.header("if-unmodified-since", version),
                None => request,
            };
            let response = request.body(body.clone()).send().await.expect("an answer");
            let request_id = response.headers()["x-request-id"].to_str().expect("text").to_owned();
            let (actual, reply) = (response.status(), response.text().await.expect("a text"));
            assert_eq!(actual, status, "{case}: {reply}");
            assert_audited(
                &layout.data_dir(id),
                &request_id,
                status,
                if status == 401 { "" } else { subject(token) },
            );
            fixture.answers.push(format!("{case}: {reply}"));
        }
    }
    // Put a secret in a URL, which tends to be logged.
    let address = format!(
        "{}/providers/rempart.console/v1/{}/serial?token={}",
        layout.url(1),
        fixture.urn.path(),
        secrets[13]
    );
    let response = http.get(address).header("upgrade", "websocket").send().await.expect("an answer");
    assert!(response.status().is_client_error(), "{response:?}");
    fixture.answers.push(response.text().await.expect("a text"));
}

/// Asserts that the refusing controller recorded the call's subject and status.
fn assert_audited(data_dir: &Path, request_id: &str, status: u16, subject: &str) {
    let journal = std::fs::read_to_string(data_dir.join("audit/refused.jsonl")).expect("a journal");
    let line = journal.lines().find(|line| line.contains(request_id)).expect("a line of this request");
    let line: Value = serde_json::from_str(line).expect("JSON");
    assert_eq!((&line["status"], &line["subject"]), (&json!(status), &json!(subject)), "{line}");
    assert_eq!(line["method"], "PUT");
}

async fn one_time_tokens(fixture: &mut Fixture) {
    let text = fixture.lab.cluster.layout.join_token(&["--host", "h2"]).expect("a token");
    fixture.canaries.text("another join token", token_tail(&text));
    let redeem = async || -> Result<(), JoinError> {
        let (token, key) = (JoinToken::parse(&text)?, Key::generate()?);
        join(&token, &key, Applicant::default(), Duration::from_secs(20)).await.map(drop)
    };
    redeem().await.expect("it is good once");
    fixture.answers.push(redeem().await.expect_err("it was used").to_string());
    // During an election, a console is refused, and its token is used up.
    let access = until_some("a console", WAIT_TIMEOUT, || async {
        let access = fixture.lab.alice.console(&fixture.urn, ConsoleKind::Serial).await.expect("a token");
        fixture.lab.alice.open_console(&access).await.map_err(|error| error.to_string())?;
        Ok(access)
    })
    .await;
    fixture.canaries.text("console token", token_tail(&access.token));
    let again = fixture.lab.alice.open_console(&access).await.expect_err("it was used");
    fixture.answers.push(again.to_string());
}

/// Searches everywhere. `there` is whether the guest still exists, and `parts` are the parts of a controller's data that must
/// contain the control text.
async fn check(fixture: &mut Fixture, uid: &str, exists: bool, parts: &[&str]) {
    let ledger = fixture.lab.agent.data_dir.join("ledger/journal");
    until_some("the ledger to keep no secrets but those in force", WAIT_TIMEOUT, || async {
        let held =
            fixture.canaries.found_in(File::open(&ledger).expect("a journal")).expect("it can be read");
        let in_force: &[&str] = if exists { &[CONTROL, "second user data"] } else { &[] };
        if held.iter().all(|name| in_force.contains(name)) { Ok(()) } else { Err(format!("{held:?}")) }
    })
    .await;
    let layout = &fixture.lab.cluster.layout;
    let root = layout.dir.parent().expect("the lab's directory").to_owned();
    let (mut found, bytes) = search::files(&root, &fixture.canaries);
    assert!(bytes > 100 << 20, "three databases, logs and images are more than {bytes} bytes");
    let control = found.remove(CONTROL).unwrap_or_default();
    assert_eq!(
        readable(&found),
        readable(&allowed(fixture, uid, exists)),
        "in clear, and where, and readable for whom"
    );

    // Positive control: the log, the database and its dump must contain the non-secret text stored beside the secret.
    for id in 1..=3 {
        // Applied entries reach Postgres asynchronously.
        let dump = until_some("the database to hold what is there", WAIT_TIMEOUT, || async {
            let dump = search::dump(&layout.data_dir(id));
            let held = fixture.canaries.found_in(dump.as_bytes()).expect("it can be read");
            if held.iter().eq(exists.then_some(&CONTROL)) { Ok(dump) } else { Err(format!("{held:?}")) }
        })
        .await;
        assert!(dump.contains("COPY public.audit") && dump.contains("COPY public.answer"), "all tables");
        let below = |part: &str| {
            let part = layout.data_dir(id).join(part);
            let part = part.strip_prefix(&root).expect("it is below").to_owned();
            control.keys().any(|path| path.starts_with(&part))
        };
        for part in parts {
            assert!(below(part), "{part} of controller {id} is not where it was looked at: {control:?}");
        }
    }
    let (in_processes, searched) = search::processes(&fixture.canaries);
    assert!(in_processes.is_empty(), "{in_processes:#?}");
    let daemons = fixture.lab.cluster.controllers.iter().map(|one| &one.daemon).chain(&fixture.lab.daemon);
    for daemon in daemons {
        assert!(searched.contains(&daemon.pid()));
        fixture.answers.push(metrics(&daemon.log()).await);
    }
    for answer in &fixture.answers {
        let in_answer = fixture.canaries.found_in(answer.as_bytes()).expect("it can be read");
        assert!(in_answer.is_empty(), "{in_answer:?} in {answer}");
    }
}

/// Returns the plaintext allowed on disk: each machine's own key, the root key, an operator's token file, and the data that a host
/// needs to start guests without controllers.
fn allowed(fixture: &Fixture, uid: &str, exists: bool) -> Matches {
    let mut allowed = Matches::new();
    let mut allow = |name: &str, paths: &[String]| {
        let paths = paths.iter().map(|path| (PathBuf::from(path), 0o600)).collect();
        allowed.insert(name.to_owned(), paths);
    };
    let of_controllers: Vec<String> = (1..=3).map(|id| format!("c/k{id}/root.key")).collect();
    allow("root key", &of_controllers);
    for id in 1..=3 {
        allow(&format!("key of controller {id}"), &[format!("c/k{id}/controller.key")]);
    }
    allow("key of the agent", &["h1/identity/identity.json".to_owned()]);
    allow("join token of the agent", &["h1.token".to_owned()]);
    if exists {
        let seed = format!("h1/seeds/{uid}.img");
        allow("second user data", &["h1/ledger/journal".to_owned(), seed]);
    }
    assert!(fixture.lab.agent.data_dir.ends_with("h1"));
    allowed
}

fn readable(found: &Matches) -> BTreeMap<&str, Vec<String>> {
    let modes = |paths: &BTreeMap<PathBuf, u32>| {
        paths.iter().map(|(path, mode)| format!("{mode:o} {}", path.display())).collect()
    };
    found.iter().map(|(name, paths)| (name.as_str(), modes(paths))).collect()
}
