//! Tests the recovery of an instance with a local volume from a dead host, and the removal of that host.

use std::time::{Duration, Instant};

use rempart_api::workflow::{Mode, Rebuild, Workflow};
use rempart_api::{Kind, Urn};
use rempart_tests::{WAIT_TIMEOUT, create_backup_target, try_until_some, until_some, volume};
use serde_json::json;

use super::site::{CEPH_SKU, Site};
use crate::migration::connection::{checksum_command, checksum_of_records};
use crate::migration::scenario::{NAME, host, rempart};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn local_volume_is_recovered_from_its_backup() {
    let mut site = Site::open(2, 1, "le500", Some(CEPH_SKU)).await;
    let dead = host(site.scenario.guest.host);
    let receivers = super::notifications::subscribe(&mut site).await;
    let _backup_dir = recover_from_backup(&mut site).await;
    assert!(receivers.event("failover.data-restored").await.contains(NAME));

    // The record after the backup is lost on the local volume only.
    let mut sixth_record = |disk: &str| {
        let line = format!("echo $(dd if=/dev/{disk} skip=500005 count=1 2>/dev/null | tr -d '\\0')");
        site.scenario.connection().run(&line)
    };
    assert_eq!(sixth_record("vda"), "");
    let others = [sixth_record("vdb"), sixth_record("vdc")];
    assert!(others.contains(&"5".to_owned()), "{others:?}");

    let operator = &site.scenario.fixture.operator;
    operator.act(&dead, "revoke").await.expect("accepted");
    operator.delete(&dead).await.expect("accepted");
    until_some("the host to be gone", WAIT_TIMEOUT, || async {
        match operator.get(&dead).await {
            Err(error) if error.status() == Some(404) => Ok(()),
            other => Err(format!("{other:?}")),
        }
    })
    .await;
    let user = format!("client.rempart-{}", dead.name());
    rempart_tests::until("its cephx user to be removed", WAIT_TIMEOUT, || {
        !site.run("ceph", "auth ls").contains(&user)
    })
    .await;
    site.scenario.start_writing();
    assert!(site.scenario.stop_writing(), "the guest lost its connection");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn recovered_host_starts_no_stale_guest_and_gives_its_newer_data_back() {
    let mut site = Site::open(2, 1, "le500", None).await;
    let failed = site.scenario.guest.host;
    let _backup_dir = recover_from_backup(&mut site).await;
    site.scenario.start_writing();
    site.boot(failed);
    // An agent uses its ledger after 10 s without a leader.
    let stale = site.scenario.fixture.hosts[failed].hypervisor.qemu(&site.scenario.guest.uid);
    let started = try_until_some("a stale guest", Duration::from_secs(25), || async {
        stale.pid().ok_or_else(String::new)
    });
    started.await.expect_err("the host waits for the controllers");
    assert!(site.scenario.stop_writing(), "the guest lost its connection");

    // The restored copy has more records by now, and only the old file ends after the sixth.
    site.write_records(2);
    let restored_records = std::mem::replace(&mut site.scenario.records, 6);
    site.forwarders[failed].set_frozen(false);
    wait_for_orphans(&site, failed, 1).await;
    let operator = &site.scenario.fixture.operator;
    let back = json!({"spec": {"resource": site.scenario.guest.uid, "host": host(failed).name()}});
    let refusal = operator
        .put(&Urn::global(Kind::Migration, "back"), &back)
        .await
        .expect_err("the old file is in the way");
    assert!(refusal.to_string().contains("adopt or quarantine it"), "{refusal}");
    rempart(&site.scenario.fixture, &format!("stop {NAME} --timeout 120"));
    adopt_and_start(&mut site, failed).await;
    let seventh_record = "echo $(dd if=/dev/vda skip=500006 count=1 2>/dev/null | tr -d '\\0')";
    assert_eq!(site.scenario.connection().run(seventh_record), "");

    rempart(&site.scenario.fixture, &format!("stop {NAME} --timeout 120"));
    site.scenario.records = restored_records;
    adopt_and_start(&mut site, 1 - failed).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn lost_encrypted_volume_returns_with_its_host() {
    let mut site = Site::open(2, 1, "safe", Some(CEPH_SKU)).await;
    let failed = site.scenario.guest.host;
    site.write_records(5);
    rempart(&site.scenario.fixture, &format!("volume detach {NAME} data --timeout 120"));
    lose_volumes(&mut site).await;
    // The failed host's link to this volume must not return as an orphan.
    rempart(&site.scenario.fixture, "delete volume data --yes --timeout 120");
    site.boot(failed);
    site.forwarders[failed].set_frozen(false);
    adopt_and_start(&mut site, failed).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn unfinished_rebuild_does_not_delete_an_adopted_volume() {
    let mut site = Site::open(2, 1, "le500", Some("le500")).await;
    let failed = site.scenario.guest.host;
    site.write_records(5);
    lose_volumes(&mut site).await;
    // The lost data volume keeps the rebuild from finishing.
    let fixture = &site.scenario.fixture;
    let instance = fixture.in_workspace(Kind::Instance, NAME);
    fixture
        .alice
        .workflow(&instance, &Workflow::Rebuild(Rebuild::default()), &Mode::Run)
        .await
        .expect("accepted");
    site.boot(failed);
    site.forwarders[failed].set_frozen(false);
    let boot_file = wait_for_orphans(&site, failed, 2).await;
    let fixture = &site.scenario.fixture;
    fixture.operator.adopt(&boot_file, None).await.expect("accepted");
    for line in [
        format!("volume detach {NAME} data"),
        format!("volume attach {NAME} {NAME}"),
        format!("start {NAME}"),
    ] {
        rempart(fixture, &format!("{line} --timeout 120"));
    }
    let records = std::mem::take(&mut site.scenario.records);
    site.scenario.follow_restart(1 - failed);
    site.scenario.reconnect().await;
    let sums = site.scenario.connection().run(&checksum_command(records));
    assert!(sums.contains(&checksum_of_records(records)), "{sums}");
}

/// Cuts the power of the guest's host, and recovers that host although it has no backups.
async fn lose_volumes(site: &mut Site) {
    let failed = site.scenario.guest.host;
    site.cut_power();
    site.wait_for_host(failed, |status| status["failover"].is_object()).await;
    let fixture = &site.scenario.fixture;
    for action in ["fence", "recover"] {
        fixture.operator.act(&host(failed), action).await.expect("accepted");
    }
    fixture.wait_for_status(&volume(NAME), "to be lost", |status| status["state"] == "error").await;
}

/// Waits until a host has exactly `count` orphans, all of them adoptable, and returns the id of the first.
async fn wait_for_orphans(site: &Site, position: usize, count: usize) -> String {
    site.wait_for_host(position, |status| status["hostState"] == "ready").await;
    until_some("the adoptable files", WAIT_TIMEOUT, || async {
        let mut orphans = site.scenario.fixture.operator.orphans().await.expect("a list").items;
        orphans.retain(|orphan| orphan.host == host(position).name());
        let are_ready = orphans.len() == count && orphans.iter().all(|orphan| orphan.adoptable);
        if are_ready { Ok(orphans.remove(0).id) } else { Err(format!("{orphans:?}")) }
    })
    .await
}

/// Adopts the boot volume's file on a host, and checks the records in the guest.
async fn adopt_and_start(site: &mut Site, position: usize) {
    let id = wait_for_orphans(site, position, 1).await;
    let fixture = &site.scenario.fixture;
    fixture.operator.adopt(&id, None).await.expect("accepted");
    site.scenario.wait_until_settled("off").await;
    rempart(fixture, &format!("start {NAME} --timeout 120"));
    site.scenario.follow_restart(position);
    site.scenario.reconnect().await;
}

/// Backs the guest up after five records, cuts the power after a sixth, and recovers the host. Returns the backup target.
async fn recover_from_backup(site: &mut Site) -> tempfile::TempDir {
    let backup_dir = create_backup_target(&site.scenario.fixture.operator, "main").await;
    site.write_records(5);
    let fixture = &site.scenario.fixture;
    rempart(fixture, &format!("backup create nightly --instance {NAME} --timeout 120"));
    let backup = fixture.in_workspace(Kind::Backup, "nightly");
    fixture.wait_for_status(&backup, "to be verified", |status| status["verifiedAt"].is_string()).await;
    site.write_records(1);
    site.scenario.records = 5;

    let (position, dead) = (site.scenario.guest.host, host(site.scenario.guest.host));
    site.cut_power();
    let status = site.wait_for_host(position, |status| status["failover"].is_object()).await;
    let item = &status["failover"]["remaining"][0];
    assert!(item["automatic"] == false && item["localVolumes"][0]["backedUpAt"].is_string(), "{status}");
    let operator = &site.scenario.fixture.operator;
    operator.act(&dead, "fence").await.expect("accepted");
    operator.act(&dead, "recover").await.expect("accepted");
    site.wait_for_restart(Instant::now()).await;
    let history = site.scenario.history().await;
    assert!(history.contains("Recovered"), "{history}");
    backup_dir
}
