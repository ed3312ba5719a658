//! Tests the failover of real guests between hosts that share a real Ceph cluster, with checks inside the guest.

mod bmc;
mod clients;
mod dead_host_time;
mod figures;
mod notifications;
mod partitions;
mod recovery;
mod second_failure;
pub(crate) mod site;
mod uefi;

use std::time::Duration;

use rempart_tests::{StorageNetwork, WAIT_TIMEOUT, until};

use site::{CEPH_SKU, Site};

/// Three times the target, because tests share their server.
const MAX_OUTAGE: Duration = Duration::from_secs(90);

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn guest_restarts_elsewhere_after_a_power_failure() {
    let mut site = Site::open(2, 1, CEPH_SKU, None).await;
    let failed = site.scenario.guest.host;
    site.write_records(5);
    site.scenario.start_writing();
    let cut = site.cut_power();
    let outage = site.wait_for_restart(cut).await;
    assert!(outage < MAX_OUTAGE, "{outage:?}");
    site.assert_fenced(failed).await;
    let history = site.scenario.history().await;
    assert!(history.contains("FailedOver"), "{history}");

    // libvirt logs every start of a QEMU, even one that the blocklist ends at once.
    let starts = |site: &Site| {
        let log = site.scenario.fixture.hosts[failed].hypervisor.log(&site.scenario.guest.uid);
        log.unwrap_or_default().matches("starting up").count()
    };
    let before = starts(&site);
    site.scenario.start_writing();
    site.boot(failed);
    site.readmit(failed).await;
    assert!(starts(&site) <= before, "the host started its stale guest");
    site.scenario.assert_undisturbed().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn failover_survives_the_loss_of_the_leader_and_spares_ceph_daemons() {
    let mut site = Site::open(2, 3, CEPH_SKU, None).await;
    let fixture = &mut site.scenario.fixture;
    let operators: Vec<_> =
        (1..=3).map(|id| fixture.cluster.client(id, "operator").expect("a client")).collect();
    let leader = fixture.cluster.leader(&operators).await;
    let survivor = leader % 3 + 1;
    fixture.operator = fixture.cluster.client(survivor, "operator").expect("a client");
    fixture.alice = fixture.cluster.client(survivor, "alice").expect("a client");

    let failed = site.scenario.guest.host;
    site.write_records(5);
    site.scenario.start_writing();
    let cut = site.cut_power();
    site.scenario.fixture.cluster.kill(leader);
    let outage = site.wait_for_restart(cut).await;
    assert!(outage < MAX_OUTAGE, "{outage:?}");
    site.assert_fenced(failed).await;

    // A fenced host may also run a monitor and OSDs. Only its clients are refused.
    assert!(site.administrator_can_read());
    site.run("ceph", &format!("osd blocklist add {}:0/0", StorageNetwork::CEPH_ADDRESS));
    until("the OSD to refuse clients on its own server", WAIT_TIMEOUT, || !site.administrator_can_read())
        .await;
    site.write_records(5);
    site.scenario.start_writing();
    assert!(site.scenario.stop_writing(), "the guest lost its connection");
}
