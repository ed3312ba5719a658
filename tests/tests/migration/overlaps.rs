//! Tests migrations together with other operations, a busy guest, an older agent and a restored control plane.

use rempart_api::{Kind, Urn};
use rempart_tests::{
    WAIT_TIMEOUT, create_backup_target, instance, released_programs, until, until_some, volume,
};
use serde_json::json;

use super::faults::{Phase, wait_for};
use super::scenario::{NAME, Scenario, files, host, rempart, with_pool};
use crate::traffic::fixture::Fixture;

/// Starts a migration that is too slow to end by itself, and waits until it transfers memory.
async fn crawl(scenario: &Scenario) -> Urn {
    let migration = scenario.request(json!({ "bandwidthMiB": 2 })).await;
    wait_for(scenario, Phase::Memory);
    migration
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn other_operations_end_a_migration_or_follow_it() {
    let mut scenario = Scenario::open(Fixture::open().await, "le500", Some("safe")).await;
    let _backup_dir = create_backup_target(&scenario.fixture.operator, "main").await;
    rempart(&scenario.fixture, "backup create first --volume data --timeout 120");

    // A snapshot, a backup and growth wait for the end.
    scenario.start_writing();
    let migration = scenario.request(json!({ "bandwidthMiB": 30 })).await;
    wait_for(&scenario, Phase::Memory);
    rempart(&scenario.fixture, &format!("snapshot create during --instance {NAME} --no-wait"));
    rempart(&scenario.fixture, "backup create second --volume data --no-wait");
    scenario.fixture.put(&volume("data"), json!({ "sizeGB": 2, "skuRef": "skus/safe" })).await;
    assert_eq!(scenario.finished(&migration).await["outcome"], "succeeded");
    let fixture = &scenario.fixture;
    for (kind, name) in [(Kind::Snapshot, "during"), (Kind::Backup, "first"), (Kind::Backup, "second")] {
        let is_done = |status: &serde_json::Value| status["state"] == "active";
        fixture.wait_for_status(&fixture.in_workspace(kind, name), "to be taken", is_done).await;
    }
    fixture.wait_for_status(&volume("data"), "to have grown", |status| status["sizeGB"] == 2).await;
    scenario.assert_undisturbed().await;
    assert_eq!(scenario.connection().run("cat /sys/block/vd*/size | grep -c 4194304"), "1");
    scenario.fixture.log_progress("a snapshot, a backup and growth have followed a migration");

    scenario.start_writing();
    let migration = crawl(&scenario).await;
    scenario.wait_for_operator(&migration, |status| status["sentBytes"].as_u64() > Some(0)).await;
    let incoming = files(&scenario.fixture.hosts[1 - scenario.guest.host].agent.data_dir.join("volumes"));
    assert!(!incoming.concat().contains("overlay"), "AppArmor would forbid its commit: {incoming:?}");
    scenario.fixture.operator.act(&migration, "cancel").await.expect("accepted");
    assert_eq!(scenario.finished(&migration).await["outcome"], "cancelled");
    scenario.assert_undisturbed().await;
    scenario.fixture.log_progress("a migration was cancelled");

    let migration = crawl(&scenario).await;
    scenario.start_writing();
    assert!(scenario.stop_writing(), "the overlay has the newest record");
    rempart(&scenario.fixture, &format!("stop {NAME} --timeout 120"));
    assert_eq!(scenario.finished(&migration).await["outcome"], "superseded");
    scenario.assert_on_one_host().await;
    let migration = scenario.request(json!({})).await;
    assert_eq!(scenario.finished(&migration).await["outcome"], "succeeded");
    scenario.fixture.alice.act(&instance(NAME), "start").await.expect("accepted");
    scenario.reconnect().await;
    scenario.fixture.log_progress("a stop has ended a migration");

    for name in ["snapshot during", "backup first", "backup second"] {
        rempart(&scenario.fixture, &format!("delete {name} --yes"));
    }
    let migration = crawl(&scenario).await;
    scenario.fixture.remove(NAME).await;
    rempart(&scenario.fixture, "delete volume data --yes");
    assert_eq!(scenario.finished(&migration).await["outcome"], "superseded");
    for host in &scenario.fixture.hosts {
        until("no volume to be left", WAIT_TIMEOUT, || {
            files(&host.agent.data_dir.join("volumes")).is_empty()
        })
        .await;
        assert!(host.hypervisor.domains().expect("virsh answers").is_empty());
    }
    scenario.fixture.wait_for_network_cleanup().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn guest_that_dirties_memory_quickly_arrives() {
    let mut scenario = Scenario::open(Fixture::open().await, "le500", None).await;
    scenario.connection().fill(100, "cat >/run/kept");
    let dirty = "while :; do dd if=/run/kept of=/run/copy bs=1M conv=notrunc; done >/dev/null 2>&1 & md5sum /run/kept";
    let sum = scenario.connection().run(dirty);
    scenario.migrate(json!({ "bandwidthMiB": 20 })).await;
    assert_eq!(scenario.connection().run("md5sum /run/kept"), sum);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_agent_of_the_last_release_sends_and_receives_a_guest() {
    let Some(programs) = released_programs() else { return };
    let released = |agent: &mut rempart_tests::Agent, _: &std::path::Path| {
        agent.program = (agent.host == "h1").then(|| programs.join("rempart-agent"))
    };
    let mut scenario = Scenario::open(Fixture::open_with(1, released).await, "le500", Some("safe")).await;
    for _ in 0..2 {
        scenario.migrate(json!({})).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn restored_control_plane_follows_a_guest_that_has_moved() {
    let mut scenario = Scenario::open(Fixture::open_with(1, with_pool).await, "le500", None).await;
    let keys = scenario.fixture.back_up_control_plane();
    scenario.migrate(json!({})).await;

    // The backup knows neither that migration nor this one.
    scenario.start_writing();
    scenario.request(json!({ "bandwidthMiB": 2, "pool": "nas" })).await;
    wait_for(&scenario, Phase::Memory);
    scenario.fixture.restore_control_plane(&keys).await;
    scenario.wait_until_settled("on").await;
    assert!(scenario.stop_writing(), "the connection was lost");
    let found = scenario.fixture.operator.explain(&instance(NAME)).await.expect("it exists");
    assert_eq!(found.host.as_deref(), Some(host(scenario.guest.host).name()), "{found:?}");

    // Once the instance is gone, only the interrupted copy is left, and it must not pass for the tenant's data.
    scenario.fixture.remove(NAME).await;
    let operator = &scenario.fixture.operator;
    let orphan = format!("{}:{}", host(1 - scenario.guest.host).name(), scenario.guest.uid);
    until_some("the adoption to be refused with its reason", WAIT_TIMEOUT, || async {
        let refusal = operator.adopt(&orphan, None).await.expect_err("an incomplete copy").to_string();
        if refusal.contains("interrupted live migration") { Ok(()) } else { Err(refusal) }
    })
    .await;
    let orphans = operator.orphans().await.expect("a list").items;
    assert!(orphans.len() >= 2 && orphans.iter().all(|orphan| !orphan.adoptable), "{orphans:?}");

    // The volume in the storage pool stays withheld when the instance is gone, and the agent has had a restart to forget it.
    operator.repair(&orphan, rempart_api::fleet::Repair::Quarantine).await.expect("accepted");
    let target = &mut scenario.fixture.hosts[1 - scenario.guest.host];
    until("the quarantine", WAIT_TIMEOUT, || target.hypervisor.domains().is_ok_and(|all| all.is_empty()))
        .await;
    for state in ["unreachable", "ready"] {
        let target = &mut scenario.fixture.hosts[1 - scenario.guest.host];
        match target.daemon.take() {
            Some(daemon) => daemon.kill(),
            None => target.daemon = Some(target.agent.start().expect("it starts")),
        }
        scenario
            .wait_for_operator(&host(1 - scenario.guest.host), |status| status["hostState"] == state)
            .await;
    }
    let orphans = scenario.fixture.operator.orphans().await.expect("a list").items;
    assert!(orphans.iter().all(|orphan| !orphan.adoptable), "{orphans:?}");
}
