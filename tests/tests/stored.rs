//! Tests that the data of earlier releases loads completely. `tests/released` holds their on-disk data with a listing that they
//! produced themselves; `tests/released/make` generated it.
//!
//! A controller's state can be loaded in three ways, and each must recover all of it: from the rows in Postgres, from the snapshot
//! and the log after it, and from a backup. Expired certificates do not matter: a controller signs its own at each start, and the
//! agent joins again.

mod ceph;

use std::fs;
use std::os::unix::fs::FileExt as _;
use std::path::Path;
use std::process::Command;

use rempart_api::Urn;
use rempart_api::client::Client;
use rempart_model::ClusterVersion;
use rempart_tests::{
    Agent, Cluster, Daemon, Hypervisor, Layout, ReleaseData, WAIT_TIMEOUT, binary, console, database,
    lab_host, run, stdout_of, tenant_command, until_some,
};
use serde_json::Value;
use uuid::Uuid;

/// Data that is built into each binary rather than stored: providers and system roles.
const BUILT_IN: [&str; 2] = ["/spec/providers", "/roles/seca."];

/// Computed messages that have been reworded since a release, with their present text.
const REWORDED: [(&str, &str); 2] = [
    (
        "Its NICs and their addresses are reserved for it; the machine that it is on carries no networks.",
        "The instance's NICs and addresses are reserved, but networking is not enabled on its host.",
    ),
    (
        "Its public address leads nowhere: the machine that it is on has no way to the outside.",
        "The instance's public IP is unreachable because its host has no external connectivity.",
    ),
];

fn all() -> Vec<ReleaseData> {
    let names = ReleaseData::names().expect("data of releases");
    names.iter().map(|name| ReleaseData::unpack(name).expect("it is unpacked")).collect()
}

fn read(stored: &ReleaseData, name: &str) -> String {
    fs::read_to_string(stored.path(name)).expect("it is packed")
}

/// Returns the list responses of the release's own controller, by path.
fn listing(stored: &ReleaseData) -> serde_json::Map<String, Value> {
    let listing: Value = serde_json::from_str(&read(stored, "listing.json")).expect("JSON");
    let listing = listing.as_object().expect("lists by their paths").clone();
    assert!(listing.len() > 40, "{}: {} lists", stored.name, listing.len());
    listing
}

/// Asserts that controller `id` has everything that the release's controller listed. Differences in `passed_over` are ignored.
async fn compare(stored: &ReleaseData, layout: &Layout, id: usize, passed_over: &[&str]) {
    let http = reqwest::Client::builder().no_proxy().build().expect("a client");
    let [alice, operator] = ["alice", "operator"].map(|subject| layout.token(subject).expect("a token"));
    let mut differences = Vec::new();
    for (path, expected) in listing(stored) {
        // Other lists, such as placements and prices, are computed from the resources or from the audit trail.
        if expected[0]["metadata"].is_null() && !expected[0].is_null() {
            continue;
        }
        let owned = ["/acme/", "/globex/"].iter().any(|tenant| path.contains(tenant));
        let url = format!("{}{path}?limit=1000", layout.url(id));
        let request = http.get(url).bearer_auth(if owned { &alice } else { &operator });
        let answer = request.send().await.expect("an answer").text().await.expect("a body");
        let actual: Value = serde_json::from_str(&answer).unwrap_or_default();
        let items = actual["items"].as_array().unwrap_or_else(|| panic!("{}: {path}: {answer}", stored.name));
        for expected in expected.as_array().expect("a list") {
            let actual = items.iter().find(|item| name(item) == name(expected)).unwrap_or(&Value::Null);
            let expected = &without_effects_of_absent_host(expected, actual);
            collect_differences(&format!("{path}/{}", name(expected)), actual, expected, &mut differences);
        }
    }
    differences.retain(|line| !passed_over.iter().chain(&BUILT_IN).any(|part| line.contains(part)));
    differences.retain(|line| {
        !REWORDED.iter().any(|(old, new)| line.ends_with(&format!("was {old:?} and is {new:?}")))
    });
    assert!(differences.is_empty(), "{} has changed:\n{}", stored.name, differences.join("\n"));
}

/// Removes the state and conditions from `expected` if `actual` reports an unreachable host and `expected` does not. No agent runs
/// during a listing, so that depends only on how long the controller has been running.
fn without_effects_of_absent_host(expected: &Value, actual: &Value) -> Value {
    let is_unreachable = |item: &Value| {
        item["status"]["conditions"][0]["reason"]
            .as_str()
            .is_some_and(|reason| ["Unreachable", "HostUnreachable"].contains(&reason))
    };
    let is_affected = is_unreachable(actual) && !is_unreachable(expected);
    let mut expected = expected.clone();
    if let Some(status) = expected.get_mut("status").and_then(Value::as_object_mut).filter(|_| is_affected) {
        status.retain(|field, _| field != "state" && field != "conditions");
    }
    expected
}

fn name(item: &Value) -> &str {
    item["metadata"]["name"].as_str().expect("a name")
}

/// Collects the values of `was` that are missing or different in `is`. Additions are allowed.
fn collect_differences(at: &str, actual: &Value, expected: &Value, differences: &mut Vec<String>) {
    match (actual, expected) {
        (Value::Object(actual), Value::Object(expected)) => {
            for (name, expected) in expected {
                collect_differences(
                    &format!("{at}/{name}"),
                    actual.get(name).unwrap_or(&Value::Null),
                    expected,
                    differences,
                );
            }
        }
        (Value::Array(actual), Value::Array(expected)) if actual.len() == expected.len() => {
            for (position, (actual, expected)) in actual.iter().zip(expected).enumerate() {
                collect_differences(&format!("{at}/{position}"), actual, expected, differences);
            }
        }
        _ if actual == expected => {}
        _ => differences.push(format!("{at} was {expected} and is {actual}")),
    }
}

/// Waits until controller `id` has the whole stored audit trail.
async fn compare_audit(stored: &ReleaseData, layout: &Layout, id: usize, last: Option<u64>) {
    let number =
        |line: &str| line.split('|').next().and_then(|index| index.parse::<u64>().ok()).expect("an index");
    let expected = read(stored, "audit.txt");
    let expected: Vec<&str> =
        expected.lines().filter(|line| last.is_none_or(|last| number(line) <= last)).collect();
    let last = number(expected.last().expect("rows"));
    let sql = format!(
        "SELECT log_index, ordinal, at_ms, request_id, actor, action, subject, outcome FROM audit \
         WHERE log_index <= {last} ORDER BY log_index, ordinal"
    );
    // Applied entries reach Postgres asynchronously.
    until_some(&format!("{}: the audit trail", stored.name), WAIT_TIMEOUT, || async {
        let actual = database::query(layout, id, &sql)?;
        if actual.lines().eq(expected.iter().copied()) {
            Ok(())
        } else {
            Err(format!("{actual}\ninstead of {expected:#?}"))
        }
    })
    .await;
}

/// Checks that controller `id` has the stored usage records, and that its audit trail matches the stored checkpoints.
fn compare_records(stored: &ReleaseData, cluster: &Cluster, id: usize) {
    if stored.path("usage.txt").exists() {
        let sql = "SELECT log_index, ordinal, tenant_uid, uid, from_ms, to_ms, body FROM usage_record";
        let actual = database::query(&cluster.layout, id, sql).expect("usage records");
        for record in read(stored, "usage.txt").lines() {
            assert!(actual.lines().any(|line| line == record), "{} has lost {record}", stored.name);
        }
    }
    if stored.path("checkpoints.txt").exists() {
        let mut verify = Command::new(binary("rempart").expect("it is built"));
        verify.args(["audit", "verify", "--all-tenants"]).arg(stored.path("checkpoints.txt"));
        verify.env_clear().env("HOME", stored.path("home"));
        verify.env("REMPART_SERVER", cluster.layout.url(id));
        verify.env("REMPART_TOKEN", cluster.layout.token("operator").expect("a token"));
        stdout_of(&mut verify);
    }
}

/// Waits until the cluster has stepped up to the newest cluster version.
async fn upgraded(operator: &Client) {
    until_some("the newest cluster version", WAIT_TIMEOUT, || async {
        let now = operator.replicas().await.map_err(|error| error.to_string())?.cluster_version;
        if now == ClusterVersion::NEWEST.0 { Ok(()) } else { Err(now.to_string()) }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn resources_and_hosts_of_earlier_releases_are_loaded() {
    for stored in all() {
        let layout = stored.layout().expect("ports");
        let cluster = Cluster::start_layout(layout, &[]).await.expect("a cluster");
        compare(&stored, &cluster.layout, 1, &["/status/reachable"]).await;
        compare_audit(&stored, &cluster.layout, 1, None).await;
        compare_records(&stored, &cluster, 1);
        upgraded(&cluster.client(1, "operator").expect("a client")).await;
        let ceph = ceph::start(&stored);
        let (_hypervisor, agent) = rebooted_host(&stored, &cluster);
        let _daemon = check_guests_resume(&stored, &cluster, &agent).await;
        if let Some(ceph) = &ceph {
            ceph::check_s3_account(&stored, &cluster, ceph);
            ceph::check_snapshots_and_deletion(&stored, &cluster, ceph).await;
        }
    }
}

/// Points a volume to its image in `images`, since the data is unpacked at another path than it was written at.
///
/// Edits the qcow2 header, because `qemu-img rebase` needs the key of an encrypted volume.
fn move_backing_file(volume: &Path, images: &Path) -> anyhow::Result<()> {
    const NAME_OFFSET_AT: u64 = 8;
    const NAME_LENGTH_AT: u64 = 16;
    let file = fs::File::options().read(true).write(true).open(volume)?;
    let (mut offset, mut length) = ([0; 8], [0; 4]);
    file.read_exact_at(&mut offset, NAME_OFFSET_AT)?;
    file.read_exact_at(&mut length, NAME_LENGTH_AT)?;
    let offset = u64::from_be_bytes(offset);
    if offset == 0 {
        return Ok(());
    }
    let mut old = vec![0; usize::try_from(u32::from_be_bytes(length))?];
    file.read_exact_at(&mut old, offset)?;
    let old = String::from_utf8(old)?;
    let new = images.join(Path::new(&old).file_name().expect("a name")).display().to_string();
    file.write_all_at(new.as_bytes(), offset)?;
    Ok(file.write_all_at(&u32::try_from(new.len())?.to_be_bytes(), NAME_LENGTH_AT)?)
}

fn files(stored: &ReleaseData, directory: &str) -> impl Iterator<Item = fs::DirEntry> + use<> {
    fs::read_dir(stored.path(directory)).expect("a directory").map(|entry| entry.expect("an entry"))
}

/// Returns the stored host after a reboot: its hypervisor, and its agent, which is not started yet.
fn rebooted_host(stored: &ReleaseData, cluster: &Cluster) -> (Hypervisor, Agent) {
    for file in files(stored, "h1/volumes").map(|entry| entry.path()) {
        if !file.is_symlink() && file.extension().is_some_and(|extension| extension == "qcow2") {
            move_backing_file(&file, &stored.path("h1/images")).expect("a qcow2 header");
        }
    }
    let hypervisor = Hypervisor::start(&stored.path("hv")).expect("a hypervisor");
    let mut agent = Agent::new(&stored.path(""), "h1", &cluster.layout, &hypervisor.uri()).expect("an agent");
    // Simulate a host reboot since the guests last ran.
    fs::write(stored.path("boot-id"), Uuid::new_v4().to_string()).expect("written");
    agent.environment.push(("REMPART_AGENT_BOOT_ID_FILE", stored.path("boot-id").display().to_string()));
    (hypervisor, agent)
}

/// The agent resumes from its ledger: guests that were on when their host stopped boot again from their existing disks.
async fn check_guests_resume(stored: &ReleaseData, cluster: &Cluster, agent: &Agent) -> Daemon {
    let boots = |uid: &str| console(agent, uid).matches("released: boot ").count();
    let guests: Vec<String> =
        files(stored, "h1/guests").map(|entry| entry.file_name().into_string().expect("a uid")).collect();
    let before: Vec<usize> = guests.iter().map(|uid| boots(uid)).collect();
    let instances = listing(stored).into_iter().filter(|(path, _)| path.ends_with("/instances"));
    let instances: Vec<Value> =
        instances.flat_map(|(_, list)| list.as_array().expect("a list").clone()).collect();
    let on = instances.iter().filter(|instance| instance["status"]["powerState"] == "on").count();
    assert!(on > 0, "{}: no guest was on", stored.name);

    let daemon = agent.start().expect("it starts");
    until_some("the guests that were on to boot once more", WAIT_TIMEOUT, || async {
        let restarted = guests.iter().zip(&before).filter(|(uid, before)| {
            // Guests keep a boot counter on their disks.
            console(agent, uid).contains(&format!("released: boot {}", **before + 1))
        });
        let restarted = restarted.count();
        if restarted == on { Ok(()) } else { Err(format!("{restarted} of {on}; {}", daemon.log())) }
    })
    .await;
    let alice = cluster.client(1, "alice").expect("a client");
    until_some("the instances to be as they were", WAIT_TIMEOUT, || async {
        for expected in &instances {
            let urn: Urn = expected["metadata"]["ref"].as_str().expect("a reference").parse().expect("a URN");
            let actual = alice.get(&urn).await.map_err(|error| error.to_string())?.status.unwrap_or_default();
            if ["state", "powerState"].iter().any(|name| actual[name] != expected["status"][name]) {
                return Err(format!("{urn}: {actual}"));
            }
        }
        Ok(())
    })
    .await;
    daemon
}

/// Runs the CLI as the owner of the tenant `acme`, and returns its output.
fn cli(stored: &ReleaseData, cluster: &Cluster, line: &str) -> String {
    stdout_of(tenant_command(cluster, &stored.path(""), line).env("HOME", stored.path("home")))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn snapshots_and_logs_of_earlier_releases_are_replayed() {
    for stored in all() {
        let layout = stored.layout().expect("ports");
        // Force the rows to be rebuilt from the snapshot and the log after it.
        fs::remove_dir_all(layout.data_dir(1).join("postgres")).expect("removed");
        let cluster = Cluster::start_layout(layout, &[]).await.expect("a cluster");
        // A snapshot has no audit trail. Only a peer or a backup could provide its earlier entries.
        compare(&stored, &cluster.layout, 1, &["/status/reachable", "/activity-logs/"]).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn backups_of_earlier_releases_are_restored() {
    for stored in all() {
        let mut layout = stored.layout().expect("ports");
        let mut command = Command::new(binary("rempart-controller").expect("it is built"));
        command.arg("restore").arg("--backup").arg(stored.path("backup.age"));
        command.arg("--identity").arg(stored.path("backup.key"));
        command.arg("--root-key").arg(layout.identity_dir(1).join("root.key"));
        command.arg("--cluster-dir").arg(layout.identity_dir(2)).arg("--data-dir").arg(layout.data_dir(2));
        command.args(["--replica-id", "2", "--address", &layout.internal_address(2)]);
        let stdout = run(&mut command).expect("it is restored").stdout;
        let stdout = String::from_utf8(stdout).expect("text");
        let last =
            stdout.split("entries up to ").nth(1).and_then(|rest| rest.split(',').next()?.parse().ok());
        assert!(last.is_some(), "{stdout}");
        layout.bootstrap_with(2);
        let mut cluster = Cluster { layout, controllers: Vec::new(), environment: Vec::new() };
        cluster.start_controller(2).expect("it starts");
        cluster.ready(2).await.expect("it serves");
        // No host has reported yet.
        compare(&stored, &cluster.layout, 2, &["/status/"]).await;
        compare_audit(&stored, &cluster.layout, 2, last).await;
        compare_records(&stored, &cluster, 2);
    }
}

/// The instance in the volume backup and in the export had booted twice, and counts its boots on its disk.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn volume_backups_and_exports_of_earlier_releases_boot() {
    let mut tried = 0;
    for stored in all().iter().filter(|stored| stored.name.ends_with("/newest-version")) {
        if !(stored.add("volume-backup").expect("unpacked") && stored.add("export").expect("unpacked")) {
            continue;
        }
        tried += 1;
        let mut restore = Command::new(binary("rempart-restore").expect("it is built"));
        restore.current_dir(stored.path("")).args(["restore", "repository", "--key-file", "repository.key"]);
        run(restore.args(["--instance", "web-1", "--output", "standalone"]))
            .expect("restored without a cluster");

        // The place of a target is immutable, so the repository has to appear where it was.
        let targets = &listing(stored)["/providers/rempart.catalogue/v1/backup-targets"];
        let backup_dir = Path::new(targets[0]["spec"]["place"].as_str().expect("a place"));
        let parent = backup_dir.parent().and_then(Path::file_name).expect("a directory in /tmp");
        // A run that was killed has left the directory behind.
        let _ = fs::remove_dir_all(Path::new("/tmp").join(parent));
        let _parent =
            tempfile::Builder::new().prefix(parent).rand_bytes(0).tempdir_in("/tmp").expect("created");
        fs::rename(stored.path("repository"), backup_dir).expect("moved");

        let cluster = Cluster::start_layout(stored.layout().expect("ports"), &[]).await.expect("a cluster");
        cluster.wait_for_version(ClusterVersion::NEWEST.0).await;
        let (_hypervisor, agent) = rebooted_host(stored, &cluster);
        let _daemon = agent.start().expect("it starts");
        let rempart = |line: &str| cli(stored, &cluster, line);
        // The release's own controller last saw the host long ago.
        let operator = cluster.client(1, "operator").expect("a client");
        until_some("the host to connect", WAIT_TIMEOUT, || async {
            let host = operator.get(&lab_host()).await.map_err(|error| error.to_string())?;
            let status = host.status.unwrap_or_default();
            if status["reachable"] == true { Ok(()) } else { Err(status.to_string()) }
        })
        .await;
        // By default, the CLI waits indefinitely for an instance that no host has room for.
        let timeout = WAIT_TIMEOUT.as_secs();
        rempart(&format!("backup restore monday restored -w demo --timeout {timeout}"));
        rempart("import export -w imported");
        for instance in ["restored -w demo", "web-1 -w imported"] {
            rempart(&format!("start {instance} --timeout {timeout}"));
            until_some(&format!("{instance} to boot from its old disk"), WAIT_TIMEOUT, || async {
                let log = rempart(&format!("logs {instance}"));
                if log.contains("released: boot 3") { Ok(()) } else { Err(log) }
            })
            .await;
        }
    }
    assert!(tried > 0, "no release has a volume backup and an export");
}
