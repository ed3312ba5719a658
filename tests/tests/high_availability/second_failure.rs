//! Tests the loss of a second host: the one that is taking over the guest of the first.

use std::time::Instant;

use super::site::{CEPH_SKU, Site};
use crate::migration::scenario::host;

/// Cuts the power of the guest's host, and then that of its new one. Returns the time of the second cut.
async fn lose_two_hosts(site: &mut Site) -> Instant {
    site.write_records(5);
    site.scenario.start_writing();
    site.cut_power();
    site.wait_for_new_host().await;
    site.cut_power()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn failover_completes_with_five_hosts() {
    let mut site = Site::open(5, 1, CEPH_SKU, None).await;
    let cut = lose_two_hosts(&mut site).await;
    site.wait_for_restart(cut).await;
    assert_eq!(site.blocklist().len(), 2);
    site.scenario.start_writing();
    assert!(site.scenario.stop_writing(), "the guest lost its connection");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn failover_halts_with_three_hosts_until_the_operator_confirms() {
    let mut site = Site::open(3, 1, CEPH_SKU, None).await;
    lose_two_hosts(&mut site).await;
    let second = site.scenario.guest.host;
    site.wait_for_host(second, |status| status["failover"]["hold"] == "many-hosts-silent").await;
    site.assert_stays_unfenced(second).await;
    assert_eq!(site.blocklist().len(), 1);

    site.scenario.fixture.operator.act(&host(second), "fence").await.expect("accepted");
    site.wait_for_restart(Instant::now()).await;
    site.scenario.start_writing();
    assert!(site.scenario.stop_writing(), "the guest lost its connection");
}
