//! Kills controllers, `terraform` and the provider in the middle of an apply. The next apply must finish the job, with nothing
//! duplicated or lost.

use std::path::Path;
use std::time::Duration;

use rempart_api::{Kind, Urn};
use rempart_tests::{Daemon, SeededRng, process_tree, until, until_some};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::json;

use crate::terraform::client::{Fixture, fixture_with, object};
use crate::terraform::driver::{TerraformCli, has_terraform};

const TIMEOUT: Duration = Duration::from_secs(120);

const VOLUME: &str = "rempart_block_storage";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn provider_fails_over_to_another_controller() {
    let mut fixture = fixture_with(3).await;
    let mut provider = fixture.provider_of("alice", &servers(&fixture)).await;
    let disk = |name: &str| object(json!({ "name": name, "size_gb": 1, "sku_ref": "skus/LE500" }));
    provider.create(VOLUME, &disk("before")).await;
    // Kill the controller that the provider is using.
    fixture.cluster.kill(1);
    let created = provider.create(VOLUME, &disk("after")).await;
    assert_eq!(provider.read(VOLUME, &created).await, Some(created));
}

fn servers(fixture: &Fixture) -> String {
    (1..=3).map(|id| fixture.cluster.layout.url(id)).collect::<Vec<_>>().join(",")
}

/// Returns a configuration with a workspace, `volumes` volumes and a network.
pub(crate) fn configuration(volumes: usize) -> String {
    format!(
        r#"
terraform {{
  required_providers {{
    rempart = {{ source = "terraform.local/rempart/rempart" }}
  }}
}}
resource "rempart_workspace" "all" {{
  name = "many"
}}
resource "rempart_block_storage" "all" {{
  count     = {volumes}
  workspace = rempart_workspace.all.name
  name      = "disk-${{count.index}}"
  size_gb   = 1
  sku_ref   = "skus/LE500"
}}
resource "rempart_network" "all" {{
  workspace = rempart_workspace.all.name
  name      = "all"
  cidr      = {{ ipv4 = "10.0.0.0/16" }}
  sku_ref   = "skus/n1k"
}}
resource "rempart_route_table" "all" {{
  workspace = rempart_workspace.all.name
  network   = rempart_network.all.name
  name      = "all"
  routes    = [{{ destination_cidr_block = "0.0.0.0/0", target_ref = rempart_internet_gateway.all.id }}]
}}
resource "rempart_internet_gateway" "all" {{
  workspace = rempart_workspace.all.name
  name      = "all"
}}
resource "rempart_subnet" "all" {{
  workspace       = rempart_workspace.all.name
  network         = rempart_network.all.name
  name            = "all"
  cidr            = {{ ipv4 = "10.0.1.0/24" }}
  route_table_ref = rempart_route_table.all.id
  zone            = "a"
}}
"#
    )
}

fn terraform_cli(fixture: &Fixture, dir: &Path, volumes: usize) -> TerraformCli {
    let (servers, token) = (servers(fixture), fixture.cluster.layout.token("alice").expect("a token"));
    let environment =
        [("REMPART_SERVER", servers.as_str()), ("REMPART_TOKEN", &token), ("REMPART_TENANT", "acme")];
    let cli = TerraformCli::with_configuration(dir, &configuration(volumes), &environment);
    cli.succeeds("init");
    cli
}

/// Returns the number of volumes, from the last controller, which stays alive.
async fn volumes(fixture: &Fixture) -> usize {
    let alice = fixture.cluster.client(3, "alice").expect("a client").with_retries(TIMEOUT);
    let all = alice.list_all(&Urn::in_workspace(Kind::BlockStorage, "acme", "many", ""), None).await;
    all.map_or(0, |all| all.len())
}

/// Waits until the volume count satisfies `is_enough`, or `terraform` has exited.
async fn wait_for_volumes(fixture: &Fixture, terraform: &mut Daemon, is_enough: impl Fn(usize) -> bool) {
    until_some("enough volumes", TIMEOUT, || {
        let ended = terraform.exited().is_some();
        let is_enough = &is_enough;
        async move {
            let count = volumes(fixture).await;
            if ended || is_enough(count) { Ok(()) } else { Err(format!("{count} volumes")) }
        }
    })
    .await;
}

/// Kills the provider that `terraform` started, and waits for `terraform` to exit.
async fn kill_provider(terraform: &mut Daemon) {
    let family = process_tree(terraform.pid());
    if let Some(provider) = family[1..].last().and_then(|pid| Pid::from_raw(i32::try_from(*pid).ok()?)) {
        let _ = kill_process(provider, Signal::KILL);
    }
    until("terraform to end", TIMEOUT, || terraform.exited().is_some()).await;
}

/// Kills `terraform` at a moment when its state file is complete. Terraform truncates a local state file before it rewrites it, so a
/// kill in between loses the whole state, whatever the provider does.
async fn kill_between_state_writes(mut terraform: Daemon, state: &Path) {
    let is_complete = || match std::fs::read(state) {
        Ok(bytes) => serde_json::from_slice::<serde_json::Value>(&bytes).is_ok(),
        Err(_) => true,
    };
    while terraform.exited().is_none() {
        terraform.signal(Signal::STOP);
        until("terraform to stop", TIMEOUT, || is_stopped(terraform.pid())).await;
        if is_complete() {
            break;
        }
        eprintln!("terraform is rewriting its state");
        terraform.signal(Signal::CONT);
        until("a complete state file", TIMEOUT, || is_complete() || terraform.exited().is_some()).await;
    }
    terraform.kill();
}

/// Returns whether no thread of a process runs.
fn is_stopped(pid: u32) -> bool {
    let threads = std::fs::read_dir(format!("/proc/{pid}/task")).into_iter().flatten().flatten();
    let mut statuses =
        threads.filter_map(|thread| std::fs::read_to_string(thread.path().join("status")).ok());
    statuses.all(|status| status.contains("(stopped)") || status.contains("(zombie)"))
}

/// Kills `terraform` or its provider `TERRAFORM_KILLS` times, at random points of applies and destroys. A final apply must then
/// converge.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn killed_apply_is_resumed() {
    if !has_terraform() {
        return;
    }
    let kills = std::env::var("TERRAFORM_KILLS").ok().and_then(|kills| kills.parse().ok()).unwrap_or(3);
    let volumes_wanted = 8 + kills;
    let fixture = fixture_with(3).await;
    let dir = tempfile::tempdir().expect("a directory");
    let cli = terraform_cli(&fixture, dir.path(), volumes_wanted);
    let mut rng = SeededRng::new(rempart_tests::test_seed());
    let state = cli.dir.join("terraform.tfstate");
    for number in 0..kills {
        let count = rng.below(volumes_wanted);
        let is_apply = rng.below(3) > 0;
        let command = if is_apply { "apply" } else { "destroy" };
        let log = dir.path().join(format!("{number}.log"));
        let mut terraform = cli.spawn(&format!("{command} -auto-approve"), &log);
        wait_for_volumes(&fixture, &mut terraform, |existing| {
            if is_apply { existing > count } else { existing <= count }
        })
        .await;
        eprintln!("{command} is killed at {count} volumes");
        if rng.one_in(2) {
            kill_provider(&mut terraform).await;
        } else {
            kill_between_state_writes(terraform, &state).await;
        }
    }
    cli.succeeds("apply -auto-approve");
    assert!(state.exists(), "the kills watched the wrong file");
    cli.assert_empty_plan();
    assert_eq!(volumes(&fixture).await, volumes_wanted);
    cli.succeeds("destroy -auto-approve");
    let workspace = Urn::in_tenant(Kind::Workspace, "acme", "many");
    assert_eq!(fixture.alice.get(&workspace).await.map_err(|error| error.status()).err(), Some(Some(404)));
}

/// Two hundred resources, fifty at a time, while the leader dies.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn two_hundred_resources_are_created_despite_a_leader_crash() {
    if !has_terraform() {
        return;
    }
    let mut fixture = fixture_with(3).await;
    let dir = tempfile::tempdir().expect("a directory");
    let cli = terraform_cli(&fixture, dir.path(), 195);
    let mut terraform = cli.spawn("apply -auto-approve -parallelism=50", &dir.path().join("log"));
    wait_for_volumes(&fixture, &mut terraform, |existing| existing > 60).await;
    let operator = |id| fixture.cluster.client(id, "operator").expect("a client");
    let leader = fixture.cluster.leader(&[1, 2, 3].map(operator)).await;
    fixture.cluster.kill(leader);
    until("terraform to end", TIMEOUT, || terraform.exited().is_some()).await;
    let apply_log = terraform.log();
    assert!(apply_log.contains("200 added"), "{apply_log}");
    cli.assert_empty_plan();
    cli.succeeds("destroy -auto-approve -parallelism=50");
}
