//! Tests `migrate`, `host drain` and `host update` with two hosts and a running guest.

use std::process::{Command, Stdio};

use rempart_api::{Kind, Urn};
use rempart_tests::{Agent, Hypervisor, Lab, WAIT_TIMEOUT, binary, instance, until, until_some};

use super::networks::json_of;
use super::{CliUser, NOT_FOUND, REFUSED, UNREACHABLE, USAGE};

const FAILED: i32 = 1;

/// An update command that records its hosts, and fails for those that have a file `HOST.broken`.
const PATCH_SCRIPT: &str = "#!/bin/sh\necho \"patching $1\"\necho \"$1\" >>patched\n[ ! -e \"$1.broken\" ]\n";

#[tokio::test(flavor = "multi_thread")]
async fn operator_migrates_drains_and_updates() {
    // The path must be short, because it contains the guests' unix sockets.
    let dir = tempfile::Builder::new().prefix("rm").tempdir_in("/tmp").expect("a temporary directory");
    let hypervisor_dir = dir.path().join("hv");
    let starting = std::thread::spawn(move || Hypervisor::start(&hypervisor_dir));
    let mut lab = Lab::open(1).await;
    let hypervisor = starting.join().expect("no panic").expect("a hypervisor");
    let [operator, alice] = ["operator", "alice"].map(|name| {
        let (user, layout) = (CliUser::at(&dir.path().join(name)), &lab.cluster.layout);
        let line =
            format!("context add lab --server {} -t acme -w w --token-file - --no-check", layout.url(1));
        assert_eq!(user.pipes(&layout.token(name).expect("a token"), &line).code, Some(0));
        user
    });
    alice.succeeds("run web --image tiny --sku d2xs --no-network");
    check_refusals(&operator, &alice);
    check_blocked_drain(&operator);

    let agent = Agent::new(dir.path(), "h2", &lab.cluster.layout, &hypervisor.uri()).expect("an agent");
    let _daemon = agent.start().expect("it starts");
    until_some("h2 to be ready", WAIT_TIMEOUT, || async {
        let host =
            lab.operator.get(&Urn::global(Kind::Host, "h2")).await.map_err(|error| error.to_string())?;
        let status = host.status.unwrap_or_default();
        if status["hostState"] == "ready" { Ok(()) } else { Err(status.to_string()) }
    })
    .await;
    check_cancellation(&operator);
    check_migration(&operator);
    check_update(&operator);
    check_update_with_reboot(&operator, &mut lab).await;
    let migrations = json_of(&operator, "migration list");
    assert!(
        migrations
            .as_array()
            .expect("a list")
            .iter()
            .rev()
            .is_sorted_by_key(|one| one["metadata"]["createdAt"].to_string())
    );
    assert_eq!(json_of(&alice, "get vm web")["status"]["powerState"], "on");
}

fn host_of_guest(operator: &CliUser) -> String {
    json_of(operator, "fleet instances")[0]["host"].as_str().expect("a host").to_owned()
}

fn is_cordoned(operator: &CliUser, host: &str) -> bool {
    json_of(operator, &format!("host show {host}"))["spec"]["cordoned"] == true
}

fn check_refusals(operator: &CliUser, alice: &CliUser) {
    for line in
        ["migrate web", "migrate web --dry-run", "host drain h1", "host drain h1 --dry-run", "migration list"]
    {
        alice.fails(REFUSED, line, &["operator permissions"]);
    }
    let uid = json_of(operator, "fleet instances")[0]["uid"].as_str().expect("a UID").to_owned();
    for resource in ["web", "acme/w/web", &instance("web").to_string(), &uid] {
        let reason = "cannot migrate instance \"web\" in acme/w: there is no other host";
        operator.fails(REFUSED, &format!("migrate {resource} --dry-run"), &[reason]);
    }
    operator.fails(REFUSED, "migrate web --to h1", &["already there"]);
    operator.fails(NOT_FOUND, "migrate web-boot", &["instance \"web-boot\" in acme/w not found", "--volume"]);
    operator.fails(NOT_FOUND, "migrate 00000000-0000-0000-0000-000000000007", &["fleet instances"]);
    operator.fails(USAGE, "migrate web --bandwidth 0", &["from 1 to 1000000"]);
    operator.fails(NOT_FOUND, "migration cancel nothing", &["\"nothing\""]);
    operator.fails(NOT_FOUND, "host drain h9", &["\"h9\""]);
    operator.fails(NOT_FOUND, "host drain h9 --dry-run", &["\"h9\""]);
    operator.fails(FAILED, "host drain h1 --dry-run", &["there is no other host", "would still run 1 guest"]);
    assert_eq!(
        json_of(operator, "host drain h1 --dry-run --fallback shutdown")["moves"][0]["action"],
        "shutdown"
    );
    operator.fails(USAGE, "host update h1 --run true", &["must contain {host}"]);
    operator.fails(USAGE, "host update --run true-{host}", &["h1", "--yes"]);
    operator.fails(NOT_FOUND, "host update h1 h9 --run true-{host}", &["Nothing was changed"]);
    assert_eq!(operator.succeeds("migration list -o json"), "[]\n");
    assert!(!is_cordoned(operator, "h1"));
}

/// Checks a drain while there is no other host.
fn check_blocked_drain(operator: &CliUser) {
    let blocked = "instance \"web\" in acme/w is blocked: there is no other host";
    operator.fails(FAILED, "host drain h1 -o json", &[blocked, "still runs 1 guest", "--fallback shutdown"]);
    assert!(operator.succeeds("host list").trim_end().ends_with(" blocked"));
    assert!(operator.succeeds("host show h1").contains(blocked));
    operator.fails(FAILED, "host update h1 --run >ran-{host}", &[blocked, "--from h1"]);
    assert!(!operator.home.join("ran-h1").exists(), "the command must not run while a guest does");
    operator.succeeds("host uncordon h1");
    assert!(operator.succeeds("host list").trim_end().ends_with(" -"));
}

fn check_cancellation(operator: &CliUser) {
    assert_eq!(json_of(operator, "migrate web --dry-run")["ref"], instance("web").to_string());
    assert_eq!(json_of(operator, "migrate web --dry-run")["target"], "h2");
    let started = json_of(operator, "migrate web --bandwidth 1 --no-wait");
    let name = started["metadata"]["name"].as_str().expect("a name");
    operator.fails(REFUSED, "migrate web", &["already being migrated"]);
    operator.fails(REFUSED, &format!("migration delete {name} --yes"), &["has not finished"]);
    assert_eq!(json_of(operator, &format!("migration cancel {name}"))["status"]["outcome"], "cancelled");
    operator.succeeds(&format!("migration delete {name} --yes"));
    assert_eq!(host_of_guest(operator), "h1");
}

fn check_migration(operator: &CliUser) {
    let output = operator.run("migrate acme/w/web --to h2 --timeout 120");
    let moved = "Migrated instance \"web\" in acme/w from host h1 to host h2.";
    assert!(output.code == Some(0) && output.stderr.contains(moved), "{output:?}");
    let table = operator.succeeds("migration list");
    let row: Vec<&str> = table.lines().nth(1).expect("a row").split_whitespace().collect();
    assert_eq!(
        row[1..9],
        ["instance", "acme/w/web", "h1", "h2", "live", "operator", "finished", "succeeded"]
    );
    operator.fails(REFUSED, &format!("migration cancel {}", row[0]), &["has taken over"]);
}

/// Checks that an update stops at a failed command, and resumes there. The guest starts on h2.
fn check_update(operator: &CliUser) {
    let patch = operator.home.join("patch");
    std::fs::write(&patch, PATCH_SCRIPT).expect("written");
    std::fs::write(operator.home.join("h2.broken"), "").expect("written");
    // The test's command lines are split at blanks, so the shell has to supply its own.
    let update = "host update --yes --run /bin/sh${IFS}patch${IFS}{host}";
    operator.fails(FAILED, update, &["patching h1", "the command for host \"h2\" failed", "--resume h2"]);
    assert!(!is_cordoned(operator, "h1") && is_cordoned(operator, "h2"));
    assert_eq!(host_of_guest(operator), "h1");

    std::fs::remove_file(operator.home.join("h2.broken")).expect("removed");
    let updated = json_of(operator, &format!("{update} --resume h2"));
    assert_eq!(updated, serde_json::json!([{ "host": "h2", "rebooted": false, "cordoned": false }]));
    assert_eq!(std::fs::read_to_string(operator.home.join("patched")).expect("it ran"), "h1\nh2\nh2\n");
    assert!(!is_cordoned(operator, "h2"));
}

/// Checks that an update waits for the reboot, and leaves a cordoned host cordoned. The guest starts on h1.
async fn check_update_with_reboot(operator: &CliUser, lab: &mut Lab) {
    let drained = json_of(operator, "host drain h1 --timeout 120");
    assert_eq!(drained["status"]["drain"]["remaining"], serde_json::json!([]));
    assert_eq!(host_of_guest(operator), "h2");
    let update = "host update h1 --expect-reboot --run";
    operator.fails(
        UNREACHABLE,
        &format!("{update} :>{{host}} --timeout 0"),
        &["waiting for it to reboot", "--from h1"],
    );

    let mut command = Command::new(binary("rempart").expect("it is built"));
    command.args(update.split(' ')).args([": >{host}.rebooting; exit 255", "-o", "json"]);
    command.current_dir(&operator.home).env_clear().env("HOME", &operator.home);
    let updating = command.stdin(Stdio::null()).stdout(Stdio::piped()).spawn().expect("it starts");
    until("the command to run", WAIT_TIMEOUT, || operator.home.join("h1.rebooting").exists()).await;
    lab.cut_host_power();
    lab.boot_host();
    let output = updating.wait_with_output().expect("it ends");
    let updated: serde_json::Value = serde_json::from_slice(&output.stdout).expect("JSON");
    assert_eq!(updated, serde_json::json!([{ "host": "h1", "rebooted": true, "cordoned": true }]));
    assert!(is_cordoned(operator, "h1"));
}
