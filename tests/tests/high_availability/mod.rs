//! Tests the failover of real guests between two hosts that share a real Ceph cluster, with checks inside the guest.

mod site;

use std::time::Duration;

use site::{CEPH_SKU, Site};

/// Three times the target, because tests share their server.
const MAX_OUTAGE: Duration = Duration::from_secs(90);

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn guest_restarts_elsewhere_after_a_power_failure() {
    let mut site = Site::open(1, CEPH_SKU, None).await;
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
