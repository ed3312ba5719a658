//! `rempart` as a person and a script use it, against a real controller.

mod assistant;
mod changes;
mod creation;
mod documented;
mod enforced;
mod everyday;
mod https;
mod limits;
mod migration;
mod networks;
mod nouns;
mod prompts;
mod rebuild;
mod uploads;
mod usage_errors;
mod workflows;

use std::io::{Read as _, Write as _};
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use rempart_api::{Kind, Urn};
use rempart_tests::{Cluster, Lab, WAIT_TIMEOUT, binary};
use serde_json::{Value, json};

/// Exit codes that docs/using/cli.md promises.
const USAGE: i32 = 2;
const NOT_FOUND: i32 = 3;
const REFUSED: i32 = 4;
const UNREACHABLE: i32 = 5;

/// A CLI user with a separate home directory.
struct CliUser {
    home: PathBuf,
}

/// A command's exit code and output.
#[derive(Debug)]
struct CliOutput {
    code: Option<i32>,
    stdout: String,
    stderr: String,
}

impl CliUser {
    fn at(home: &Path) -> CliUser {
        std::fs::create_dir(home).expect("a home");
        CliUser { home: home.to_owned() }
    }

    fn config(&self) -> PathBuf {
        self.home.join(".config/rempart/config.toml")
    }

    fn run(&self, line: &str) -> CliOutput {
        self.pipes("", line)
    }

    /// Runs `rempart` with the words of `line`, and `input` on its standard input.
    fn pipes(&self, input: &str, line: &str) -> CliOutput {
        self.run_with_env(&[], input, line)
    }

    fn run_with_env(&self, env: &[(&str, &str)], input: &str, line: &str) -> CliOutput {
        let mut command = Command::new(binary("rempart").expect("it is built"));
        command.args(line.split_whitespace()).current_dir(&self.home);
        command.env_clear().env("HOME", &self.home).envs(env.iter().copied());
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut child = command.spawn().expect("it starts");
        // A command that ignores its input closes the pipe, which is not a test failure.
        let _ = child.stdin.take().expect("a pipe").write_all(input.as_bytes());
        let output = child.wait_with_output().expect("it ends");
        let text = |bytes: Vec<u8>| String::from_utf8(bytes).expect("text");
        let result = CliOutput {
            code: output.status.code(),
            stdout: text(output.stdout),
            stderr: text(output.stderr),
        };
        assert!(!result.stderr.contains("panicked"), "{line}: {result:?}");
        result
    }

    fn succeeds(&self, line: &str) -> String {
        let output = self.run(line);
        assert_eq!(output.code, Some(0), "{line}: {output:?}");
        output.stdout
    }

    fn fails(&self, code: i32, line: &str, expected: &[&str]) {
        check_failure(&self.run(line), code, line, expected);
    }
}

/// Asserts that a command failed with `code`, printed nothing on standard output, and ended standard error with an error containing
/// `words`.
fn check_failure(output: &CliOutput, code: i32, line: &str, expected: &[&str]) {
    assert_eq!(output.code, Some(code), "{line}: {output:?}");
    assert_eq!(output.stdout, "", "{line}");
    let (last, clap) =
        (output.stderr.lines().last().unwrap_or_default(), output.stderr.starts_with("error: "));
    assert!(last.starts_with("error: ") || clap, "{line}: {}", output.stderr);
    for word in expected {
        assert!(output.stderr.contains(word), "{line}: {word:?} is missing in: {}", output.stderr);
    }
}

fn mode(path: &Path) -> u32 {
    std::fs::metadata(path).expect("it exists").permissions().mode() & 0o777
}

struct Fixture {
    dir: tempfile::TempDir,
    cluster: Cluster,
}

impl Fixture {
    /// Starts one controller with tenant `acme`, owned by alice.
    async fn open() -> Fixture {
        Fixture::open_with(&[]).await
    }

    /// Like [`Fixture::open`], with environment variables for the controller.
    async fn open_with(environment: &[(&'static str, &str)]) -> Fixture {
        let dir = tempfile::tempdir().expect("a directory");
        let cluster = Cluster::start_with(&dir.path().join("c"), 1, environment).await.expect("a cluster");
        let operator = cluster.client(1, "operator").expect("a client");
        let tenant = json!({ "spec": { "owners": ["alice"] } });
        operator.put(&Urn::global(Kind::Tenant, "acme"), &tenant).await.expect("a tenant");
        Fixture { dir, cluster }
    }

    fn token(&self, subject: &str) -> String {
        self.cluster.layout.token(subject).expect("a token")
    }

    /// Creates a user with a context of the same name.
    fn user(&self, name: &str) -> CliUser {
        let user = CliUser::at(&self.dir.path().join(name));
        let line = format!(
            "context add {name} --server {} -t acme -w demo --token-file -",
            self.cluster.layout.url(1)
        );
        let output = user.pipes(&self.token(name), &line);
        assert_eq!(output.code, Some(0), "{output:?}");
        user
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn cli_manages_contexts_and_resources() {
    let fixture = Fixture::open().await;
    let alice = fixture.user("alice");
    contexts(&fixture, &alice);
    resources(&alice);
    versions(&alice);
    uploads(&alice);
    failures(&fixture, &alice);
    operators(&fixture);
}

fn contexts(fixture: &Fixture, alice: &CliUser) {
    let url = fixture.cluster.layout.url(1);
    let token = fixture.token("alice");
    assert_eq!(mode(&alice.config()), 0o600);
    assert_eq!(mode(alice.config().parent().expect("a directory")), 0o700);
    for line in ["context list", "context show", "context list -o json", "context show -o yaml"] {
        let output = alice.run(line);
        assert!(output.stdout.contains("alice") && output.stdout.contains(&url), "{output:?}");
        assert!(!output.stdout.contains(&token) && !output.stderr.contains(&token), "{line} shows the token");
    }
    // The token is verified before it is saved.
    let line = format!("context add bad --server {url} --token-file -");
    check_failure(&alice.pipes("not-a-token", &line), REFUSED, &line, &["not a valid JWT", "--no-check"]);
    assert!(!std::fs::read_to_string(alice.config()).expect("it").contains("bad"));
    alice.fails(USAGE, &format!("context add alice --server {url} --token-file -"), &["--replace"]);
    alice.fails(USAGE, &format!("context add b --server {url}"), &["--token-file"]);

    // A token file that others can read is refused, like a config file.
    let file = alice.home.join("token");
    std::fs::write(&file, &token).expect("written");
    std::fs::set_permissions(&file, std::fs::Permissions::from_mode(0o644)).expect("set");
    let line = format!("context add f --server {url} --token-file token --no-use -t acme");
    alice.fails(USAGE, &line, &["chmod 600"]);
    std::fs::set_permissions(&file, std::fs::Permissions::from_mode(0o600)).expect("set");
    alice.succeeds(&line);
    assert!(alice.succeeds("--context f list skus").contains("seca.d2xs"));
    assert!(alice.succeeds("context list").contains("*        alice"));
    alice.succeeds("context use f");
    alice.fails(USAGE, "context remove f", &["--yes", "context f"]);
    alice.succeeds("context remove f --yes");
    alice.fails(USAGE, "list skus", &["context add"]);
    alice.fails(NOT_FOUND, "context use f", &["alice"]);
    alice.succeeds("context use alice");

    std::fs::set_permissions(alice.config(), std::fs::Permissions::from_mode(0o640)).expect("set");
    alice.fails(USAGE, "list skus", &["0640", "chmod 600"]);
    std::fs::set_permissions(alice.config(), std::fs::Permissions::from_mode(0o600)).expect("set");

    // Environment variables are sufficient, and a context's token is never sent to a server set by them.
    let own = [("REMPART_SERVER", url.as_str()), ("REMPART_TOKEN", &token), ("REMPART_TENANT", "acme")];
    let output = alice.run_with_env(&own, "", "list skus");
    assert!(output.code == Some(0) && output.stdout.contains("seca.d2xs"), "{output:?}");
    let output = alice.run_with_env(&own[..1], "", "list skus -t acme");
    check_failure(&output, USAGE, "without a token", &["no token"]);
}

fn resources(alice: &CliUser) {
    alice.fails(NOT_FOUND, "list volumes", &["workspace \"demo\" in acme", "list workspaces"]);
    let output = alice.pipes("metadata: {kind: workspace, name: demo}\n", "apply -f -");
    assert_eq!(
        (output.code, output.stdout.as_str()),
        (Some(0), "workspace \"demo\" in acme created, active\n"),
        "{output:?}"
    );
    let output = alice.run("list volumes");
    assert_eq!((output.code, output.stdout.as_str()), (Some(0), ""), "{output:?}");
    assert!(output.stderr.contains("No volumes found"), "{output:?}");
    assert_eq!(alice.succeeds("list volumes -o json"), "[]\n");

    std::fs::write(
        alice.home.join("all.yaml"),
        "
metadata: {kind: volume, name: data}
labels: {tier: db}
spec: {sizeGB: 1, skuRef: skus/le500}
---
metadata: {kind: VM, name: web}
spec:
  skuRef: skus/d2xs
  zone: b
  bootVolume: {deviceRef: block-storages/data}
  userData: |
    #cloud-config
    on: no
---
metadata: {kind: network, name: n}
spec: {cidr: {ipv4: 10.0.0.0/16}, skuRef: skus/n1k}
---
metadata: {kind: route-table, name: rt, network: n}
spec: {routes: [{destinationCidrBlock: 192.168.0.0/16, targetRef: 10.0.0.1}]}
",
    )
    .expect("written");
    let output = alice.run("apply -f all.yaml");
    assert!(output.stdout.contains("volume \"data\" in acme/demo created, active"), "{output:?}");
    assert!(output.stdout.contains("instance \"web\" in acme/demo created, pending"), "{output:?}");

    let table = alice.succeeds("list vms");
    let mut lines = table.lines().map(|line| line.split_whitespace().collect::<Vec<_>>());
    assert_eq!(
        lines.next(),
        Some(vec![
            "NAME",
            "STATE",
            "POWER",
            "SKU",
            "ZONE",
            "AGE",
            "REASON",
            "ADDRESSES",
            "PROTECTED",
            "FAILOVER"
        ])
    );
    assert_eq!(lines.next().map(|line| line[..5].to_vec()), Some(vec!["web", "pending", "off", "d2xs", "b"]));
    assert!(!table.contains('\u{1b}'), "no colours where nobody sees them");
    let web: Value = serde_json::from_str(&alice.succeeds("get vm web -o json")).expect("pure JSON");
    assert_eq!(web["spec"]["userData"], "#cloud-config\non: no\n");
    assert!(alice.succeeds("get instance web").contains("No host has joined this region yet"));
    assert!(alice.succeeds("explain vm web").contains("is pending, power off"));
    assert!(alice.succeeds("list vol").contains("1 GB"));
    alice.fails(USAGE, "remove web", &["instance \"web\"", "volume \"data\"", "--yes"]);
}

/// Checks that output can be applied again, but only once, at the version that was read.
fn versions(alice: &CliUser) {
    let read = alice.succeeds("get volume data -o yaml");
    assert!(read.contains("resourceVersion: 1"), "{read}");
    let larger = read.replace("sizeGB: 1", "sizeGB: 2");
    assert_ne!(larger, read);
    let output = alice.pipes(&larger, "apply -f - -o json");
    let views: Value = serde_json::from_str(&output.stdout).expect("pure JSON");
    assert_eq!(views[0]["spec"]["sizeGB"], 2);
    assert!(output.stderr.contains("replaced"), "{output:?}");
    check_failure(&alice.pipes(&larger, "apply -f -"), REFUSED, "a stale version", &["modified since"]);
    let again = alice.pipes(&alice.succeeds("list volumes -o yaml"), "apply -f -");
    assert_eq!(again.code, Some(0), "{again:?}");

    alice.fails(USAGE, "delete volume data", &["volume \"data\" in acme/demo", "no terminal", "--yes"]);
    alice.succeeds("get volume data");
    alice.fails(REFUSED, "delete volume data --yes", &["volume \"data\"", "is used by"]);
    alice.succeeds("delete vm web --yes");
    let output = alice.run("delete volume data --yes");
    assert_eq!((output.code, output.stdout.as_str()), (Some(0), ""), "{output:?}");
    assert!(output.stderr.contains("Deleted "), "{output:?}");
    alice.fails(NOT_FOUND, "get volume data", &["volume \"data\"", "list volumes"]);
    alice.fails(NOT_FOUND, "delete volume data --yes", &[]);
}

/// Checks uploading a file as an image, and repeating the upload.
fn uploads(alice: &CliUser) {
    let disk: Vec<u8> = (0..3_u32 << 20).map(|at| (at % 251).to_le_bytes()[0]).collect();
    for (name, bytes) in [("disk.raw", &disk[..]), ("disk.img", &disk[..]), ("other.raw", &disk[..1 << 20])] {
        std::fs::write(alice.home.join(name), bytes).expect("written");
    }
    alice.fails(USAGE, "image upload disk.img --name disk", &["--format"]);
    alice.fails(USAGE, "image upload disk.img --name disk --format qcow2", &["qcow2"]);
    let output = alice.run("image upload disk.raw --name disk --boot bios --initializer none -o json");
    assert_eq!(output.code, Some(0), "{output:?}");
    let image: Value = serde_json::from_str(&output.stdout).expect("pure JSON");
    assert_eq!(image["status"]["state"], "active");
    assert_eq!(image["status"]["sizeMB"], 3);
    assert_eq!(image["spec"]["boot"], "BIOS");
    assert!(output.stderr.contains("Using format raw, from the file extension"), "{output:?}");
    alice.fails(NOT_FOUND, "get volume disk-upload", &[]);
    // Identical content is recognised, and different content is not mistaken for it.
    let again = alice.run("image upload disk.img --name disk --format raw");
    assert!(again.code == Some(0) && again.stderr.contains("already exists"), "{again:?}");
    let output = alice.run("image upload other.raw --name disk");
    assert!(
        output.code == Some(REFUSED) && output.stderr.contains("not created from this file"),
        "{output:?}"
    );
    // Interrupted before the bytes were sent: the volume waits for them.
    let waiting = "metadata: {kind: volume, name: late-upload}\nannotations: {rempart.image.staging: temporary}\nspec: {sizeGB: 1, skuRef: skus/le500}\n";
    assert_eq!(alice.pipes(waiting, "apply -f -").code, Some(0));
    alice.succeeds("image upload other.raw --name late --keep-volume");
    assert!(alice.succeeds("get image late").contains("active"));
    let deleted = alice.succeeds("delete volume late-upload --yes -o json");
    let deleted: Value = serde_json::from_str(&deleted).expect("pure JSON");
    let late = "seca.storage/v1/tenants/acme/workspaces/demo/block-storages/late-upload";
    assert_eq!(deleted, json!([{ "ref": late, "gone": true }]));
    // One missing name stops the command before it deletes the others.
    alice.fails(NOT_FOUND, "delete image late nope disk --yes", &["image \"nope\"", "Nothing was changed"]);
    alice.succeeds("delete image late disk --yes");
}

fn failures(fixture: &Fixture, alice: &CliUser) {
    alice.fails(USAGE, "list instanec", &["Did you mean \"instance\"?"]);
    alice.fails(USAGE, "get vm ../../x", &["invalid path"]);
    alice.fails(USAGE, "get subnet s", &["--network"]);
    alice.fails(USAGE, "apply -f missing.yaml", &["missing.yaml"]);
    alice.fails(NOT_FOUND, "remove web", &["list instances"]);
    alice.fails(REFUSED, "list vms -t other", &["\"other\"", "-t"]);
    alice.fails(REFUSED, "hosts", &["operator permissions"]);
    alice.fails(NOT_FOUND, "run x --image nope --sku d2xs", &["image \"nope\" not found", "image upload"]);
    let bad = "metadata: {kind: vm, name: x}\nspec: {skuRef: skus/d2xs, zone: nope, bootVolume: {deviceRef: block-storages/nope}}\n";
    check_failure(
        &alice.pipes(bad, "apply -f -"),
        REFUSED,
        "a bad instance",
        &["/spec/zone", "instance \"x\""],
    );

    let url = fixture.cluster.layout.url(1);
    let token = fixture.token("alice");
    let with_server = |server: &str| {
        let env = [("REMPART_SERVER", server), ("REMPART_TOKEN", token.as_str())];
        alice.run_with_env(&env, "", "list regions")
    };
    let start = Instant::now();
    check_failure(
        &with_server("http://127.0.0.1:1"),
        UNREACHABLE,
        "refused",
        &["refused", "http://127.0.0.1:1"],
    );
    assert!(
        start.elapsed() < Duration::from_secs(10),
        "timed out waiting for the CLI to give up on an unreachable server"
    );
    let secure = url.replace("http:", "https:");
    check_failure(&with_server(&secure), UNREACHABLE, "TLS", &["does not serve HTTPS", "http://"]);
    let env = [("REMPART_SERVER", url.as_str()), ("REMPART_TOKEN", "x.y.z")];
    let output = alice.run_with_env(&env, "", "list regions");
    check_failure(&output, REFUSED, "a wrong token", &["JWT", "REMPART_TOKEN"]);
    assert!(!output.stderr.contains("x.y.z"));

    for shell in ["bash", "zsh", "fish"] {
        assert!(alice.succeeds(&format!("completion {shell}")).contains("rempart"));
    }
    assert!(alice.succeeds("version").starts_with("rempart "));
    assert!(alice.succeeds("--help").contains("Exit codes"));
}

fn operators(fixture: &Fixture) {
    let operator = fixture.user("operator");
    let output = operator.run("hosts");
    assert_eq!((output.code, output.stdout.as_str()), (Some(0), ""), "{output:?}");
    assert!(output.stderr.contains("No hosts found"), "{output:?}");
    assert!(operator.succeeds("list tenants").contains("alice"));
    operator.fails(NOT_FOUND, "host remove h1 --yes", &["host \"h1\""]);
    operator.fails(USAGE, "host revoke h1", &["--yes"]);
    assert!(operator.succeeds("cluster status").contains("cluster version"));
    sovereignty(&operator);
    operator.fails(
        USAGE,
        "cluster replace 7 8 127.0.0.1:1 --yes",
        &["controller 7 not found", "the controllers are: 1", "add 8"],
    );
    // The user must finish the replacement, so the error gives the remaining command.
    let rest = "Once controller 2 is a voter: rempart cluster remove 1";
    let replace = "cluster replace 1 2 127.0.0.1:1 --yes --timeout 1";
    operator.fails(
        UNREACHABLE,
        replace,
        &["controller 2 is not voting yet", "to start at 127.0.0.1:1 ", rest],
    );
}

/// Checks that the report cites a source for each known fact, and invents no others.
fn sovereignty(operator: &CliUser) {
    let required = "{metadata: {kind: tenant, name: public}, spec: {owners: [system]}, \
                    extensions: {rempart.storage/require-encryption: \"on\"}}";
    let output = operator.pipes(required, "apply -f -");
    assert_eq!(output.code, Some(0), "{output:?}");
    let page = operator.home.join("report.html");
    let output = operator.run(&format!("sovereignty -o json --page {}", page.display()));
    let report: Value =
        serde_json::from_str(&output.stdout).unwrap_or_else(|error| panic!("{error}: {output:?}"));
    let objectives = report["objectives"].as_array().expect("objectives");
    assert_eq!(objectives.len(), 8);
    let answer = |question: &str| {
        let mut answers = objectives.iter().flat_map(|one| one["answers"].as_array().expect("answers"));
        answers.find(|one| one["question"]["en"] == question).expect(question)
    };
    let answer_to =
        |question: &str| (answer(question)["known"].clone(), answer(question)["answer"]["en"].to_string());
    assert_eq!(answer_to("Who can operate the installation?"), (json!(true), "\"operator\"".to_owned()));
    let (known, text) = answer_to("Which other servers do the controllers connect to?");
    assert!(known == true && text.contains("Only other controllers"), "{text}");
    let (_, paths) = answer_to("Where does data cross the network in clear text?");
    assert!(paths.contains("guests' packets between hosts"), "{paths}");
    assert!(answer_to("Are new disks encrypted?").1.contains("the operator requires it"));
    assert_eq!(answer_to("Who manufactured the servers and their firmware?").0, false);
    let page = std::fs::read_to_string(page).expect("the page");
    assert!(
        page.contains("À qui appartient l&#39;opérateur") && page.contains("Who owns the operator"),
        "{page}"
    );
}

/// A guest that really runs, from `run` to `remove`.
#[tokio::test(flavor = "multi_thread")]
async fn instance_lifecycle_from_run_to_remove() {
    let mut lab = Lab::open(1).await;
    let dir = tempfile::tempdir().expect("a directory");
    let alice = CliUser::at(&dir.path().join("alice"));
    let token = lab.cluster.layout.token("alice").expect("a token");
    let line =
        format!("context add lab --server {} -t acme -w fresh --token-file -", lab.cluster.layout.url(1));
    assert_eq!(alice.pipes(&token, &line).code, Some(0));
    let key =
        "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIDemoDemoDemoDemoDemoDemoDemoDemoDemoDemoDem alice@laptop\n";
    std::fs::write(alice.home.join("id.pub"), key).expect("written");

    // Invalid input is refused before anything is created.
    std::fs::write(alice.home.join("id"), "-----BEGIN OPENSSH PRIVATE KEY-----\n").expect("written");
    alice.fails(
        USAGE,
        "run web --image tiny --sku d2xs --ssh-key id --create-workspace",
        &["private", "id.pub"],
    );
    alice.fails(
        NOT_FOUND,
        "run web --image tiny --sku huge --create-workspace",
        &["instance SKU \"huge\" not found", "seca.d2xs"],
    );
    alice.fails(USAGE, "run Web_1 --image tiny --sku d2xs", &["'Web_1'", "lower-case letters"]);
    alice.fails(NOT_FOUND, "list vms", &[]);
    let run = "run web --image tiny --sku d2xs --create-workspace";
    alice.fails(REFUSED, &format!("{run} --zone nowhere"), &["--zone:", "Nothing was created"]);
    alice.fails(REFUSED, &format!("{run} --public-ip"), &["pool", "Nothing was created"]);
    alice.fails(NOT_FOUND, "list vms", &[]);
    // A refusal leaves nothing behind.
    alice.succeeds("create workspace fresh");
    alice.succeeds("create volume web-data --size-gb 2");
    let other = format!("{run} --data-volume web-data:1");
    alice.fails(REFUSED, &other, &["volume \"web-data\"", "sizeGB", "Nothing was created"]);
    alice.succeeds("delete volume web-data --yes");
    assert_eq!(alice.succeeds("list volumes"), "");

    let pool = json!({ "spec": { "blocks": ["203.0.113.7/32"] } });
    lab.operator.put(&Urn::global(Kind::AddressPool, "public"), &pool).await.expect("a pool");
    let run = "run web --image tiny --sku d2xs --ssh-key id.pub --user-data - --data-volume web-data:1 --zone a \
               --public-ip";
    let output = alice.pipes("#cloud-config\nmessage: bonjour\n", &format!("{run} -o json --timeout 300"));
    assert_eq!(output.code, Some(0), "{output:?}");
    let web: Value = serde_json::from_str(&output.stdout).expect("pure JSON");
    assert_eq!((&web["status"]["state"], &web["status"]["powerState"]), (&json!("active"), &json!("on")));
    assert!(
        output.stderr.contains("instance \"web\" in acme/fresh: "),
        "it says what it waits for: {}",
        output.stderr
    );
    // Repeating the command is idempotent; with different input it is refused.
    let again = alice.pipes("#cloud-config\nmessage: bonjour\n", run);
    assert!(again.code == Some(0) && again.stderr.contains("already exists"), "{again:?}");
    let other = alice.pipes("#cloud-config\nmessage: adieu\n", run);
    check_failure(&other, REFUSED, "another user data", &["userData", "already"]);

    console(&alice);
    ssh_waits_for_an_unreachable_host(&alice, &mut lab);
    ssh(&alice);
    graphical_console(&alice);
    alice.succeeds("stop web --timeout 120");
    assert!(alice.succeeds("list vms").contains(" off "));
    alice.succeeds("start web --timeout 120");
    assert!(alice.succeeds("list vms").contains(" on "));
    let operator = lab.cluster.layout.token("operator").expect("a token");
    let hosts = alice.run_with_env(&[("REMPART_TOKEN", &operator)], "", "hosts");
    assert!(hosts.stdout.contains("h1 ") && hosts.stdout.contains("1 of "), "{hosts:?}");
    alice.succeeds("remove web --yes");
    assert_eq!(alice.succeeds("list volumes"), "");
    assert!(lab.domains().is_empty());
}

/// Checks the VNC console on a private socket, which is removed when the command exits.
fn graphical_console(alice: &CliUser) {
    let socket = alice.home.join("web.vnc");
    let mut command = Command::new(binary("rempart").expect("it is built"));
    command.args(["console", "web", "--vnc-socket"]).arg(&socket);
    command.env_clear().env("HOME", &alice.home).stdin(Stdio::null()).stderr(Stdio::piped());
    let mut child = command.spawn().expect("it starts");
    let mut stderr = std::io::BufReader::new(child.stderr.take().expect("a pipe"));
    let mut line = String::new();
    std::io::BufRead::read_line(&mut stderr, &mut line).expect("it says something");
    assert!(line.contains("web.vnc") && line.contains("Ctrl-C"), "{line}");
    assert_eq!(mode(&socket), 0o600);
    for viewer in 0..2 {
        let mut viewer_end = std::os::unix::net::UnixStream::connect(&socket).expect("it listens");
        viewer_end.set_read_timeout(Some(WAIT_TIMEOUT)).expect("set");
        let mut greeting = [0; 12];
        viewer_end.read_exact(&mut greeting).expect("a greeting");
        assert_eq!(&greeting, b"RFB 003.008\n", "viewer {viewer}");
    }
    let pid = rustix::process::Pid::from_child(&child);
    rustix::process::kill_process(pid, rustix::process::Signal::INT).expect("it is there");
    assert_eq!(child.wait().expect("it ends").code(), Some(130));
    let mut rest = String::new();
    stderr.read_to_string(&mut rest).expect("text");
    assert!(rest.contains("graphical console is closed"), "{rest}");
    assert!(!socket.exists(), "its socket goes with it");
    assert!(alice.succeeds("list vms").contains(" on "), "the guest goes on");
}

/// The command proceeds as far as looking for the `ssh` program.
fn ssh_waits_for_an_unreachable_host(alice: &CliUser, lab: &mut Lab) {
    lab.kill_agent();
    let mut command = Command::new(binary("rempart").expect("it is built"));
    command
        .args(["ssh", "web", "--via-controllers"])
        .env_clear()
        .env("HOME", &alice.home)
        .env("PATH", "/nowhere");
    let mut child = command.stdin(Stdio::null()).stderr(Stdio::piped()).spawn().expect("it starts");
    let mut stderr = std::io::BufReader::new(child.stderr.take().expect("a pipe"));
    let mut text = String::new();
    std::io::BufRead::read_line(&mut stderr, &mut text).expect("it says something");
    lab.start_agent();
    stderr.read_to_string(&mut text).expect("text");
    child.wait().expect("it ends");
    assert!(
        text.contains("waiting for its SSH host keys") && text.contains("ssh is not installed"),
        "{text}"
    );
}

/// Checks the arguments passed to `ssh`: user, destination and the guest's host keys. `tests/tiny.rs` shows that a real `ssh` can
/// log in with them.
fn ssh(alice: &CliUser) {
    let programs = alice.home.join("bin");
    std::fs::create_dir(&programs).expect("a directory");
    std::fs::write(programs.join("ssh"), "#!/bin/sh\nprintf '%s\\n' \"$@\"\nexit 7\n").expect("written");
    std::fs::set_permissions(programs.join("ssh"), std::fs::Permissions::from_mode(0o755)).expect("set");
    let path = programs.display().to_string();
    // Do not connect to the public address from this machine; `traffic/login.rs` tests that in isolated networks.
    let output = alice.run_with_env(&[("PATH", &path)], "", "ssh web -i id --via-controllers -- ls -l");
    assert_eq!(output.code, Some(7), "that of ssh: {output:?}");
    let arguments: Vec<&str> = output.stdout.lines().collect();
    assert!(arguments.ends_with(&["-i", "id", "--", "web.fresh.acme", "ls", "-l"]), "{arguments:?}");
    assert!(arguments.windows(2).any(|pair| pair == ["-l", "root"]), "{arguments:?}");
    for option in ["HostKeyAlias=web.fresh.acme", "StrictHostKeyChecking=yes"] {
        assert!(arguments.contains(&option), "{arguments:?}");
    }
    let file = arguments.iter().find_map(|word| word.strip_prefix("UserKnownHostsFile=")).expect("a file");
    let file = Path::new(file.trim_matches('"'));
    assert!(file.starts_with(alice.home.join(".local/state/rempart")) && mode(file) == 0o600);
    let key = std::fs::read_to_string(file).expect("the keys");
    let key = key.trim().strip_prefix("web.fresh.acme ").expect("its alias");
    assert!(
        key.starts_with("ssh-ed25519 AAAA") && alice.succeeds("console web --log").contains(key),
        "{key}"
    );

    let without_ssh = alice.run_with_env(&[("PATH", "/nowhere")], "", "ssh web --via-controllers");
    check_failure(&without_ssh, 1, "without ssh", &["ssh is not installed", "openssh-client"]);
}

/// Checks the console log, and an interactive console in a real terminal (from `script`) that is left with Ctrl-].
fn console(alice: &CliUser) {
    let line = "console web --log";
    let start = Instant::now();
    while !alice.succeeds(line).contains("tiny: ready") {
        assert!(start.elapsed() < WAIT_TIMEOUT, "timed out waiting for the guest: {}", alice.succeeds(line));
    }
    // The reads below block, so a missing line must end in a closed pipe.
    let mut command = Command::new("timeout");
    command.args(["--foreground", &WAIT_TIMEOUT.as_secs().to_string(), "script"]);
    let rempart = binary("rempart").expect("it is built");
    command.args(["-qec", &format!("{} console web; stty -a", rempart.display()), "/dev/null"]);
    command.env_clear().env("HOME", &alice.home).env("PATH", "/usr/bin:/bin").env("SHELL", "/bin/sh");
    let mut child =
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().expect("script, of bsdutils, is there");
    let mut keys = child.stdin.take().expect("a pipe");
    let mut stdout = child.stdout.take().expect("a pipe");
    let mut text = Vec::new();
    let mut read_until = |expected: &str| {
        let mut piece = [0; 4096];
        while !String::from_utf8_lossy(&text).contains(expected) {
            let count = stdout.read(&mut piece).expect("it is read");
            assert_ne!(count, 0, "{expected:?} is missing in: {}", String::from_utf8_lossy(&text));
            text.extend_from_slice(&piece[..count]);
        }
    };
    read_until("Press Ctrl-] to disconnect");
    // The guest's shell computes the answer, which proves that both input and output work.
    keys.write_all(b"\recho $((6 * 7))00\r").expect("typed");
    read_until("4200");
    keys.write_all(&[0x1d]).expect("typed");
    read_until("Disconnected; the guest keeps running.");
    // The terminal is restored to canonical mode with echo.
    read_until(" icanon ");
    read_until(" echo ");
    assert!(child.wait().expect("it ends").success());
}
