//! Tests the recovery of an instance with a local volume from a dead host, and the removal of that host.

use std::time::{Duration, Instant};

use rempart_api::Kind;
use rempart_tests::{WAIT_TIMEOUT, create_backup_target, try_until_some, until_some};

use super::site::{CEPH_SKU, Site};
use crate::migration::scenario::{NAME, host, rempart};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn local_volume_is_recovered_from_its_backup() {
    let mut site = Site::open(2, 1, "le500", Some(CEPH_SKU)).await;
    let dead = host(site.scenario.guest.host);
    let _backup_dir = recover_from_backup(&mut site).await;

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
    site.scenario.start_writing();
    assert!(site.scenario.stop_writing(), "the guest lost its connection");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn recovered_host_starts_no_stale_guest_without_controllers() {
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
