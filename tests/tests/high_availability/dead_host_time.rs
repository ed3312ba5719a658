//! Tests the setting `dead-host-seconds`.

use std::time::Duration;

use rempart_tests::{WAIT_TIMEOUT, until};
use rustix::process::Signal;

use super::site::{CEPH_SKU, FASTEST_FAILOVER, Site};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn lowest_value_fences_only_a_dead_host() {
    let mut site = Site::open(2, 3, CEPH_SKU, None).await;
    let own = site.scenario.guest.host;
    site.scenario.start_writing();
    site.configure(FASTEST_FAILOVER).await;
    let cluster = &site.scenario.fixture.cluster;
    let operators = [1, 2, 3].map(|id| cluster.client(id, "operator").expect("a client"));

    // The host is so busy that its agent gets no CPU time at all.
    let agent = site.scenario.fixture.hosts[own].daemon.as_ref().expect("it runs");
    agent.signal(Signal::STOP);
    site.assert_stays_unfenced(own).await;
    agent.signal(Signal::CONT);
    site.scenario.fixture.wait_until_connected().await;

    // A frozen leader closes no session, so this is the election that agents notice last.
    let leader = cluster.leader(&operators).await;
    let fixture = &mut site.scenario.fixture;
    fixture.operator = operators[leader % 3].clone().with_retries(WAIT_TIMEOUT);
    fixture.cluster.running(leader).signal(Signal::STOP);
    site.assert_stays_unfenced(own).await;
    site.scenario.fixture.cluster.running(leader).signal(Signal::CONT);
    site.scenario.assert_undisturbed().await;
    assert!(!has_fenced(&site));

    site.scenario.start_writing();
    let cut = site.cut_power();
    until("the fence", WAIT_TIMEOUT, || has_fenced(&site)).await;
    // With the default, the host's last heartbeat is at most 5 s old, so the fence takes at least 10 s.
    assert!(cut.elapsed() < Duration::from_secs(10), "{:?}", cut.elapsed());
    site.wait_for_restart(cut).await;
    site.assert_fenced(own).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn high_value_delays_the_fence() {
    let mut site = Site::open(2, 1, CEPH_SKU, None).await;
    let own = site.scenario.guest.host;
    site.configure((FASTEST_FAILOVER.0, "60")).await;
    site.scenario.start_writing();
    let cut = site.cut_power();
    site.assert_stays_unfenced(own).await;
    let outage = site.wait_for_restart(cut).await;
    assert!(outage > Duration::from_secs(50), "{outage:?}");
    site.assert_fenced(own).await;
}

fn has_fenced(site: &Site) -> bool {
    site.scenario
        .fixture
        .cluster
        .controllers
        .iter()
        .any(|controller| controller.daemon.log().contains("fencing it"))
}
