//! Tests mixed-release clusters and rolling upgrades under load.
//!
//! The tests with a released program are skipped unless `scripts/released` has provided it. The others limit the
//! current program to an earlier cluster version.

mod omissions;

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use rempart_api::client::Client;
use rempart_api::cluster::{Replica, ReplicaRole};
use rempart_api::{ErrorCode, Kind, Urn};
use rempart_model::ClusterVersion;
use rempart_tests::{Cluster, Lab, Layout, WAIT_TIMEOUT, released_programs, until_accepted, until_some};
use serde_json::json;

fn workspace(name: &str) -> Urn {
    Urn::in_tenant(Kind::Workspace, "acme", name)
}

fn client(cluster: &Cluster, id: usize, subject: &str) -> Client {
    cluster.client(id, subject).expect("a client").with_retries(WAIT_TIMEOUT)
}

async fn version(operator: &Client) -> u32 {
    operator.replicas().await.expect("a list").cluster_version
}

/// Writes through the controllers in turn until `stop` is set. Returns the accepted names, and the most attempts that any write
/// needed.
async fn write(clients: Vec<Client>, stop: Arc<AtomicBool>) -> (Vec<String>, usize) {
    let (mut accepted, mut most_tries) = (Vec::new(), 0);
    while !stop.load(Ordering::Relaxed) {
        let name = format!("w{}", accepted.len());
        // Whichever controller is just being restarted, another one answers.
        for (tries, client) in (1..=20).zip(clients.iter().cycle().skip(accepted.len() % clients.len())) {
            most_tries = most_tries.max(tries);
            match client.put(&workspace(&name), &json!({})).await {
                Ok(_) => {
                    accepted.push(name);
                    break;
                }
                Err(error) => eprintln!("{name}, try {tries}: {error}"),
            }
        }
    }
    (accepted, most_tries)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn last_release_runs_beside_todays_controllers() {
    let Some(programs) = released_programs() else { return };
    upgrade(Some(programs.join("rempart-controller")), &[]).await;
}

/// Upgrades one controller after the other, with one rollback, and the agent in between.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn last_release_is_upgraded_under_a_running_guest() {
    let Some(programs) = released_programs() else { return };
    let mut lab = Lab::open_released(3, 1, &programs).await;
    let before = lab.domains();
    let web = lab.create("web", json!({})).await;
    lab.wait_until_active(&web).await;
    let uid = lab.new_domain(&before).await;
    lab.alice.act(&web, "start").await.expect("accepted");
    lab.wait_for_console(&uid, "tiny: boot 1").await;
    // The domain id changes whenever libvirt starts a new QEMU.
    let qemu = lab.hypervisor.virsh(&["domid", &uid]).expect("it runs");
    let shown = lab.wait_for_status(&web, "to be on", |status| status["powerState"] == "on").await;

    let stop = Arc::new(AtomicBool::new(false));
    let clients = [1, 2].map(|id| lab.cluster.client(id, "alice").expect("a client")).to_vec();
    let writing = tokio::spawn(write(clients, stop.clone()));

    lab.cluster.layout.program = None;
    restart_upgraded(&mut lab.cluster, 3).await;
    // Roll back to the old program, using a new controller with empty directories.
    lab.cluster.layout.program = Some(programs.join("rempart-controller"));
    let address = lab.cluster.layout.internal_address(4);
    lab.cluster.start_controller(4).expect("it starts");
    lab.operator.join_replica(4, &address).await.expect("accepted");
    lab.cluster.ready(4).await.expect("it serves");
    wait_for_voters(&lab.operator, &[1, 2, 3, 4]).await;
    until_accepted("the removal", || lab.operator.remove_replica(3)).await;
    wait_for_voters(&lab.operator, &[1, 2, 4]).await;
    drop(lab.cluster.take(3));

    lab.cluster.layout.program = None;
    restart_upgraded(&mut lab.cluster, 4).await;
    restart_upgraded(&mut lab.cluster, 1).await;
    lab.daemon.take().expect("it runs").terminate();
    lab.agent.program = None;
    lab.start_agent();
    lab.wait_for_host("to be back", |status| status["reachable"] == true).await;
    restart_upgraded(&mut lab.cluster, 2).await;
    lab.cluster.wait_for_version(ClusterVersion::NEWEST.0).await;
    let offer = "/host/virtualization/guestHardware/machines";
    lab.wait_for_host("to say what it offers", |status| status.pointer(offer).is_some()).await;
    stop.store(true, Ordering::Relaxed);
    let (accepted, most_tries) = writing.await.expect("it ends");

    assert!(accepted.len() > 20, "{} writes are no load", accepted.len());
    assert!(most_tries <= 2, "a write had to be tried {most_tries} times");
    assert_eq!(lab.hypervisor.virsh(&["domid", &uid]).expect("it runs"), qemu);
    assert_eq!(lab.boot_count(&uid), 1);
    let status = lab.view(&web).await.expect("it exists").status.expect("a status");
    assert_eq!(status["powerStateSince"], shown["powerStateSince"]);
    for id in [1, 2, 4] {
        let listed = client(&lab.cluster, id, "alice").list_all(&workspace(""), None).await.expect("a list");
        // The extra workspace is the lab's own.
        assert_eq!(listed.len(), accepted.len() + 1, "at controller {id}");
    }
    lab.alice.act(&web, "restart").await.expect("accepted");
    lab.wait_for_console(&uid, "tiny: boot 2").await;
}

/// Restarts a controller with the cluster's current program.
async fn restart_upgraded(cluster: &mut Cluster, id: usize) {
    cluster.take(id).terminate();
    cluster.start_controller(id).expect("it starts");
    cluster.ready(id).await.expect("it serves");
}

/// Waits until exactly these controllers vote.
async fn wait_for_voters(operator: &Client, ids: &[u64]) {
    until_some(&format!("controllers {ids:?} to vote"), WAIT_TIMEOUT, || async {
        let list = operator.replicas().await.map_err(|error| error.to_string())?;
        let votes = |one: &&Replica| matches!(one.status.role, ReplicaRole::Leader | ReplicaRole::Voter);
        let voters: Vec<u64> = list.items.iter().filter(votes).map(|one| one.id).collect();
        if voters == ids { Ok(()) } else { Err(format!("{voters:?}")) }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn mixed_releases_coexist_until_all_are_upgraded() {
    let limit = ClusterVersion::OLDEST_SERVED.to_string();
    upgrade(None, &[("REMPART_CLUSTER_VERSION_LIMIT", &limit)]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_older_controller_does_not_vote_until_it_is_upgraded() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let layout = Layout::with_spares(&dir.path().join("c"), 1, 1).expect("ports");
    let mut cluster = Cluster::start_layout(layout, &[]).await.expect("a cluster");
    let operator = client(&cluster, 1, "operator");
    assert_eq!(version(&operator).await, ClusterVersion::NEWEST.0, "a new cluster needs no upgrade");
    cluster.environment.push(("REMPART_CLUSTER_VERSION_LIMIT", (ClusterVersion::NEWEST.0 - 1).to_string()));
    cluster.start_controller(2).expect("it starts");
    operator.join_replica(2, &cluster.layout.internal_address(2)).await.expect("accepted");
    until_some("the newcomer to have the log, and to wait for its upgrade", WAIT_TIMEOUT, || async {
        let list = operator.replicas().await.map_err(|error| error.to_string())?;
        let [leader, newcomer] = [0, 1].map(|position| &list.items[position].status);
        let waits = newcomer.waiting_for.as_ref().is_some_and(|why| why.contains("upgrade it"));
        if waits && newcomer.matched_index == leader.matched_index {
            Ok(())
        } else {
            Err(format!("{list:?}"))
        }
    })
    .await;

    // An older release stops at this point, which would cost a cluster of two voters its quorum.
    cluster.kill(2);
    let tenant = json!({ "spec": { "owners": ["alice"] } });
    operator.put(&Urn::global(Kind::Tenant, "acme"), &tenant).await.expect("a quorum");
    wait_for_voters(&operator, &[1]).await;
    cluster.environment.clear();
    cluster.start_controller(2).expect("it starts");
    wait_for_voters(&operator, &[1, 2]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_cluster_below_the_served_version_only_manages_its_controllers() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let layout = Layout::new(&dir.path().join("c"), 1).expect("ports");
    std::fs::create_dir_all(&layout.dir).expect("a directory");
    layout.init().expect("a cluster directory");
    let limit = (ClusterVersion::OLDEST_SERVED.0 - 1).to_string();
    let environment = vec![("REMPART_CLUSTER_VERSION_LIMIT", limit)];
    let mut cluster = Cluster { layout, controllers: Vec::new(), environment };
    cluster.start_controller(1).expect("it starts");
    cluster.wait_for_version(ClusterVersion::OLDEST_SERVED.0 - 1).await;

    let operator = cluster.client(1, "operator").expect("a client");
    let tenant = Urn::global(Kind::Tenant, "acme");
    let body = json!({ "spec": { "owners": ["alice"] } });
    let refusals = [operator.get(&tenant).await.err(), operator.put(&tenant, &body).await.err()];
    for refusal in refusals.map(|refusal| refusal.expect("refused")) {
        assert_eq!(refusal.status(), Some(503));
        assert!(refusal.to_string().contains("is being upgraded"), "{refusal}");
    }
    let readiness = reqwest::get(format!("{}/readyz", cluster.layout.url(1))).await.expect("a response");
    assert_eq!(readiness.status(), 503);

    cluster.environment.clear();
    restart_upgraded(&mut cluster, 1).await;
    operator.put(&tenant, &body).await.expect("accepted");
}

/// From controllers of `program`, or today's, started with `limit`, to today's without.
async fn upgrade(program: Option<PathBuf>, limit: &[(&'static str, &str)]) {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let layout = Layout { program, ..Layout::new(&dir.path().join("c"), 3).expect("ports") };
    let mut cluster = Cluster::start_layout(layout, limit).await.expect("a cluster");
    let operator = client(&cluster, 1, "operator");
    let tenant = json!({ "spec": { "owners": ["alice"] } });
    operator.put(&Urn::global(Kind::Tenant, "acme"), &tenant).await.expect("a tenant");
    let old = cluster.settled_version().await;

    let stop = Arc::new(AtomicBool::new(false));
    let clients = (1..=3).map(|id| cluster.client(id, "alice").expect("a client")).collect();
    let writing = tokio::spawn(write(clients, stop.clone()));

    cluster.layout.program = None;
    cluster.environment.retain(|(name, _)| *name != "REMPART_CLUSTER_VERSION_LIMIT");
    for id in 1..=3 {
        assert_eq!(version(&operator).await, old, "{} of 3 are new", id - 1);
        restart_upgraded(&mut cluster, id).await;
        if id < 3 {
            // A leader of the last release would drop the field.
            let schedule = Urn::in_workspace(Kind::BackupSchedule, "acme", "w0", "early");
            let body = json!({ "spec": { "allInstances": true, "allVolumes": true } });
            let early = client(&cluster, id, "alice").put(&schedule, &body).await;
            assert_eq!(
                early.expect_err("refused").code(),
                Some(ErrorCode::ClusterVersion),
                "controller {id}"
            );
        }
    }
    until_some("the cluster to be at the new version", WAIT_TIMEOUT, || async {
        let now = version(&operator).await;
        if now == ClusterVersion::NEWEST.0 { Ok(()) } else { Err(now.to_string()) }
    })
    .await;
    for id in 1..=3 {
        until_some(
            &format!("controller {id} to purge the entries of the old version"),
            WAIT_TIMEOUT,
            || async {
                let log = cluster.controllers.iter().find(|one| one.id == id).expect("it runs").daemon.log();
                if log.contains("purging the log") { Ok(()) } else { Err(log) }
            },
        )
        .await;
    }
    // The new version's features are now active.
    until_some("all controllers to have compared", WAIT_TIMEOUT, || async {
        let list = operator.replicas().await.map_err(|error| error.to_string())?;
        let compared: Vec<_> = list
            .items
            .iter()
            .map(|one| one.status.own.as_ref().and_then(|own| own.state_digest.clone()))
            .collect();
        if compared[0].is_some() && compared.iter().all(|one| *one == compared[0]) {
            return Ok(());
        }
        Err(format!("{compared:?}"))
    })
    .await;
    stop.store(true, Ordering::Relaxed);
    let (accepted, _) = writing.await.expect("it ends");
    assert!(accepted.len() > 20, "{} writes are no load", accepted.len());
    for id in 1..=3 {
        let listed = client(&cluster, id, "alice").list_all(&workspace(""), None).await.expect("a list");
        assert_eq!(listed.len(), accepted.len(), "at controller {id}");
    }
}
