//! Tests the operator's view of a healthy cluster and of one that has lost a controller and hosts: `rempart status`, resource
//! ownership, the audit trail, and the alerts, which promtool evaluates on the controllers' metrics.

use std::fmt::Write as _;
use std::path::Path;
use std::process::Command;

use rempart_api::{Kind, Urn};
use rempart_tests::{
    Cluster, SimulatedFleet, WAIT_TIMEOUT, binary, fleet_directory, instance, metrics, until_some, volume,
};
use serde_json::{Value, json};

use crate::operate::repository;

/// Runs `rempart` as `subject`, and returns its standard output or its error.
pub(crate) fn rempart(cluster: &Cluster, id: usize, subject: &str, command: &str) -> Result<String, String> {
    let mut program = Command::new(binary("rempart").expect("it is built"));
    program.args(command.split(' ')).env_clear().env("HOME", "/nowhere");
    program.env("REMPART_SERVER", cluster.layout.url(id));
    program.env("REMPART_TOKEN", cluster.layout.token(subject).expect("a token"));
    let output = program.output().expect("it runs");
    let [out, err] = [output.stdout, output.stderr].map(|text| String::from_utf8_lossy(&text).into_owned());
    if output.status.success() { Ok(out) } else { Err(err) }
}

pub(crate) fn json_of(cluster: &Cluster, subject: &str, command: &str) -> Value {
    let text = rempart(cluster, 1, subject, &format!("{command} -o json")).expect(command);
    serde_json::from_str(&text).expect(command)
}

pub(crate) fn symptoms(status: &Value) -> Vec<&str> {
    let findings = status["findings"].as_array().into_iter().flatten();
    findings.filter(|one| one["urgency"] != "note").filter_map(|one| one["symptom"].as_str()).collect()
}

/// Filters out the symptoms of the test machine's disk, and those of a cluster whose simulated hosts reach no backup target.
fn unexpected(mut symptoms: Vec<&str>) -> Vec<&str> {
    symptoms.retain(|symptom| !["controller-disk", "control-plane-backup"].contains(symptom));
    symptoms
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn status_shows_failures_and_affected_tenants() {
    let (dir, memory) = (tempfile::tempdir().expect("a temporary directory"), fleet_directory());
    let mut cluster = Cluster::start(&dir.path().join("c"), 3).await.expect("a cluster");
    let addresses = cluster.layout.internal_addresses();
    let fleet = SimulatedFleet::start(memory.path(), &cluster.layout, 0..2, &addresses, &[]);
    let fleet = fleet.await.expect("a fleet");
    let client = |subject| cluster.client(1, subject).expect("a client").with_retries(WAIT_TIMEOUT);
    let (operator, alice) = (client("operator"), client("alice"));
    let tenant = json!({ "spec": { "owners": ["alice"] } });
    operator.put(&Urn::global(Kind::Tenant, "acme"), &tenant).await.expect("a tenant");
    alice.put(&Urn::in_tenant(Kind::Workspace, "acme", "w"), &json!({})).await.expect("a workspace");
    let disk = json!({ "spec": { "sizeGB": 1, "skuRef": "skus/le500" } });
    alice.put(&volume("web"), &disk).await.expect("a volume");
    let spec = |zone| json!({ "spec": { "skuRef": "skus/d2xs", "zone": zone, "bootVolume": { "deviceRef": "block-storages/web" } } });
    alice.put(&instance("web"), &spec("a")).await.expect("an instance");

    operator.recovery_kit().await.expect("a kit");
    until_some("the installation to be well", WAIT_TIMEOUT, || async {
        let status = json_of(&cluster, "operator", "status");
        let placed = status["instances"] == 1;
        if placed && unexpected(symptoms(&status)).is_empty() { Ok(()) } else { Err(status.to_string()) }
    })
    .await;
    let screen = rempart(&cluster, 2, "operator", "status").expect("a screen");
    assert!(screen.contains("3 of 3 reachable") && screen.contains("2 of 2 accept instances"), "{screen}");
    assert!(rempart(&cluster, 1, "alice", "status").unwrap_err().contains("operator permissions"));

    // Find an instance's owner from its domain name in `virsh list`, and from its host.
    let found = json_of(&cluster, "operator", "fleet instances");
    let [web] = &found.as_array().expect("a list")[..] else { panic!("{found}") };
    let (uid, host) = (web["uid"].as_str().expect("a uid"), web["host"].as_str().expect("a host"));
    let details = rempart(&cluster, 1, "operator", &format!("fleet find rempart-{uid}")).expect("it exists");
    assert!(
        details.contains("tenants/acme/workspaces/w/instances/web") && details.contains(host),
        "{details}"
    );
    let on_host =
        rempart(&cluster, 1, "operator", &format!("fleet instances --host {host}")).expect("a table");
    assert!(on_host.contains("acme") && on_host.contains(uid), "{on_host}");
    assert!(rempart(&cluster, 1, "operator", "fleet instances --host h99").unwrap_err().contains("h99"));

    // A tenant sees only its own audit entries.
    alice.delete(&volume("web")).await.expect_err("it is in use");
    let tenant_audit = json_of(&cluster, "alice", "audit -t acme");
    let tenant_audit = tenant_audit.as_array().expect("a list");
    assert!(
        tenant_audit
            .iter()
            .all(|one| one["subject"].as_str().is_some_and(|object| object.contains("/tenants/acme")))
    );
    assert!(
        tenant_audit.iter().any(|one| one["actor"] == "alice" && one["action"] == "put"),
        "{tenant_audit:?}"
    );
    assert!(rempart(&cluster, 1, "mallory", "audit -t acme").is_err());
    assert!(rempart(&cluster, 1, "alice", "audit --all-tenants").is_err());
    let all = json_of(&cluster, "operator", "audit --all-tenants --about h0 -n 5");
    assert!(all.as_array().is_some_and(|all| all.iter().any(|one| one["action"] == "enrol")), "{all}");

    let well = alerts(&cluster, dir.path(), 3).await;
    fleet.stop().expect("it ends");
    let operators: Vec<_> = (1..=3).map(|id| cluster.client(id, "operator").expect("a client")).collect();
    let leader = cluster.leader(&operators).await;
    let killed = if leader == 3 { 2 } else { 3 };
    cluster.kill(killed);
    until_some("the failures to be reported", WAIT_TIMEOUT, || async {
        let status = json_of(&cluster, "operator", "status");
        let reported =
            ["controller-down", "host-unreachable"].iter().all(|one| symptoms(&status).contains(one));
        if reported { Ok(()) } else { Err(status.to_string()) }
    })
    .await;
    assert_eq!(well, ["RempartControlPlaneBackupMissing"], "nothing else is wrong yet");
    assert_eq!(
        alerts(&cluster, dir.path(), killed).await,
        ["RempartControlPlaneBackupMissing", "RempartControllerDown", "RempartHostUnreachable"]
    );
}

/// Returns the alerts that promtool fires if the current metrics persist for half an hour. Scrapes the first controller, and
/// `watched` if it is running.
async fn alerts(cluster: &Cluster, dir: &Path, watched: usize) -> Vec<String> {
    let rules = repository().join("packaging/monitoring/alerts.yml").canonicalize().expect("the alerts");
    let promtool = |arguments: &[&Path]| Command::new("promtool").args(arguments).output();
    let mut series = String::new();
    for id in [1, watched] {
        let runs = cluster.controllers.iter().any(|controller| controller.id == id);
        let up = format!("up{{job=\"rempart-controller\",instance=\"c{id}\"}} {}", u8::from(runs));
        let log = std::fs::read_to_string(cluster.layout.log(id)).unwrap_or_default();
        let scraped = if runs { metrics(&log).await } else { String::new() };
        for line in scraped.lines().chain([up.as_str()]).filter(|line| !line.starts_with('#')) {
            let Some((name, value)) = line.rsplit_once(' ') else { continue };
            let name = match name.strip_suffix('}') {
                Some(_) if name.contains("instance=") => name.to_owned(),
                Some(labelled) => format!("{labelled},instance=\"c{id}\"}}"),
                None => format!("{name}{{instance=\"c{id}\"}}"),
            };
            let _ = writeln!(series, "      - {{ series: '{name}', values: '{value}+0x40' }}");
        }
    }
    // Ignore the alerts that depend on this machine's disk and clock.
    let firing = "count by (alertname) (ALERTS{alertstate=\"firing\",alertname!~\"RempartControllerDisk|RempartCertificateEnds\"})";
    let scene = format!(
        "rule_files: [{}]\nevaluation_interval: 1m\ntests:\n  - interval: 1m\n    input_series:\n{series}    promql_expr_test:\n      \
         - {{ expr: '{firing}', eval_time: 30m, exp_samples: [{{ labels: '{{to_be=\"told\"}}', value: 0 }}] }}\n",
        rules.display()
    );
    let file = dir.join("alerts.test.yml");
    std::fs::write(&file, scene).expect("the scene");
    let output =
        promtool(&["test".as_ref(), "rules".as_ref(), &file]).expect("scripts/setup installs promtool");
    let promtool_output =
        String::from_utf8_lossy(&output.stderr).into_owned() + &String::from_utf8_lossy(&output.stdout);
    // The expectation fails on purpose, so that promtool prints the actual alerts.
    let got = promtool_output
        .split("got:")
        .nth(1)
        .unwrap_or_else(|| panic!("promtool says something else: {promtool_output}"));
    let names = got.split("alertname=\"").skip(1).filter_map(|rest| rest.split('"').next());
    let mut names: Vec<String> = names.map(str::to_owned).collect();
    names.sort();
    names
}

/// Every metric in the alerts and the dashboard is in the manual, which `follow` checks against the daemons. Every alert links to a
/// heading.
#[test]
fn alerts_and_dashboard_use_only_documented_metrics() {
    let read = |path: &str| std::fs::read_to_string(repository().join(path)).expect(path);
    let (alerts, dashboard) =
        (read("packaging/monitoring/alerts.yml"), read("packaging/monitoring/dashboard.json"));
    serde_json::from_str::<Value>(&dashboard).expect("JSON");
    let manual = read("docs/operating/metrics.md");
    let is_name = |one: char| one.is_ascii_lowercase() || one == '_';
    for text in [&alerts, &dashboard] {
        for (at, _) in text.match_indices("rempart_") {
            let name: String = text[at..].chars().take_while(|one| is_name(*one)).collect();
            let name = name.trim_end_matches("_bucket");
            assert!(manual.contains(&format!("`{name}`")), "{name} is not in docs/operating/metrics.md");
        }
    }
    let symptoms = read("docs/operating/symptoms.md").to_lowercase();
    let leads: Vec<&str> = alerts.lines().filter_map(|line| line.split("symptoms.md#").nth(1)).collect();
    assert_eq!(leads.len(), alerts.matches("- alert:").count(), "an alert leads nowhere");
    for symptom in leads {
        let heading = format!("\n## {}\n", symptom.replace('-', " "));
        let anchor = format!("<a id=\"{symptom}\"></a>");
        assert!(symptoms.contains(&heading) || symptoms.contains(&anchor), "{symptom}");
    }
}

#[test]
fn migration_alerts_fire_only_for_their_symptoms() {
    assert_alert_tests_pass("migration-alerts.yml");
}

#[test]
fn failover_alerts_fire_only_for_their_symptoms() {
    assert_alert_tests_pass("failover-alerts.yml");
}

fn assert_alert_tests_pass(file: &str) {
    let cases = repository().join("tests/tests/operate").join(file);
    let output = Command::new("promtool").args(["test", "rules"]).arg(cases).output();
    let output = output.expect("scripts/setup installs promtool");
    let [out, err] = [&output.stdout, &output.stderr].map(|text| String::from_utf8_lossy(text));
    assert!(output.status.success(), "{out}{err}");
}
