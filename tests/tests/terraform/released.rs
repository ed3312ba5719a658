//! Terraform states that released providers wrote: `tests/released/RELEASE/terraform`.
//!
//! At a release, this command applies `tests/released/terraform.tf` with the programs in `PROGRAMS` and stores the state:
//!
//! ```text
//! REMPART_PROGRAMS=PROGRAMS TERRAFORM_STATE_WRITE=RELEASE cargo test --workspace --test e2e terraform::released
//! ```

use std::fs;
use std::path::Path;

use rempart_api::{Kind, Urn};
use rempart_tests::WAIT_TIMEOUT;
use rempart_tests::{Cluster, SimulatedFleet, fleet_directory, until_some};
use serde_json::Value;

use crate::terraform::driver::{TerraformCli, has_terraform};

const STATE: &str = "terraform.tfstate";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_released_state_plans_no_change_and_is_destroyed() {
    if !has_terraform() {
        return;
    }
    let released = Path::new(env!("CARGO_MANIFEST_DIR")).join("released");
    if let Some(release) = std::env::var_os("TERRAFORM_STATE_WRITE") {
        let target = released.join(release).join("terraform");
        assert!(!target.exists(), "{} exists: the state of a release is never replaced", target.display());
        with_applied(&released.join("terraform.tf"), |cli| {
            fs::create_dir_all(&target).expect("a directory");
            for name in ["main.tf", STATE] {
                fs::copy(cli.dir.join(name), target.join(name)).expect("a copy");
            }
        })
        .await;
    }
    let releases = fs::read_dir(&released).expect("a directory").map(|entry| entry.expect("an entry").path());
    let stored: Vec<_> =
        releases.map(|release| release.join("terraform")).filter(|dir| dir.is_dir()).collect();
    assert!(!stored.is_empty(), "no release has a Terraform state");
    for dir in stored {
        with_applied(&dir.join("main.tf"), |cli| {
            let mut state = read_state(&dir);
            copy_creation_times(&read_state(&cli.dir), &mut state);
            fs::write(cli.dir.join(STATE), state.to_string()).expect("the released state");
            cli.succeeds("plan -detailed-exitcode -refresh=false");
            cli.assert_empty_plan();
        })
        .await;
    }
}

/// Applies `configuration` to a new cluster, runs `check`, and destroys the state that `check` leaves.
async fn with_applied(configuration: &Path, check: impl FnOnce(&TerraformCli)) {
    let (dir, memory) = (tempfile::tempdir().expect("a directory"), fleet_directory());
    let cluster = Cluster::start(&dir.path().join("c"), 1).await.expect("a cluster");
    let operator = cluster.client(1, "operator").expect("a client");
    // The programs may be of a release whose newest cluster version is not this build's.
    until_some("the newest cluster version", WAIT_TIMEOUT, || async {
        let replicas = serde_json::json!(operator.replicas().await.map_err(|error| error.to_string())?);
        let is_newest =
            replicas["clusterVersion"] == replicas["items"][0]["status"]["own"]["newestClusterVersion"];
        if is_newest { Ok(()) } else { Err(replicas.to_string()) }
    })
    .await;
    let addresses = cluster.layout.internal_addresses();
    let _fleet =
        SimulatedFleet::start(memory.path(), &cluster.layout, 1..2, &addresses, &[]).await.expect("a host");
    let tokens = ["alice", "operator"].map(|subject| cluster.layout.token(subject).expect("a token"));
    let server = cluster.layout.url(1);
    let environment = [
        ("REMPART_SERVER", server.as_str()),
        ("REMPART_TOKEN", &tokens[0]),
        ("TF_VAR_operator_token", &tokens[1]),
    ];
    let cli = TerraformCli::with_configuration(
        dir.path(),
        &fs::read_to_string(configuration).expect("a file"),
        &environment,
    );
    fs::write(cli.dir.join("disk.raw"), vec![1; 1 << 20]).expect("an image file");
    cli.succeeds("init");
    cli.succeeds("apply -auto-approve");
    check(&cli);
    cli.succeeds("destroy -auto-approve");
    for urn in [Urn::global(Kind::Tenant, "acme"), Urn::global(Kind::AddressPool, "public")] {
        assert_eq!(operator.get(&urn).await.err().and_then(|error| error.status()), Some(404), "{urn}");
    }
}

fn read_state(dir: &Path) -> Value {
    serde_json::from_slice(&fs::read(dir.join(STATE)).expect("a state")).expect("JSON")
}

/// Points the stored state at this cluster's resources, where it identifies them by their creation time.
fn copy_creation_times(fresh: &Value, stored: &mut Value) {
    for (number, resource) in stored["resources"].as_array_mut().into_iter().flatten().enumerate() {
        for (index, instance) in resource["instances"].as_array_mut().into_iter().flatten().enumerate() {
            if let Some(time) = instance["attributes"].get_mut("created_at") {
                time.clone_from(&fresh["resources"][number]["instances"][index]["attributes"]["created_at"]);
            }
        }
    }
}
