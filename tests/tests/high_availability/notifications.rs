//! Tests that a tenant's webhook learns of a real failover.

use super::site::{CEPH_SKU, Site};
use crate::migration::scenario::NAME;
use crate::notifications::receivers::{Receivers, WEBHOOK_ADDRESS};

/// Restarts the controllers with the settings for a webhook receiver, and subscribes it.
pub(super) async fn subscribe(site: &mut Site) -> Receivers {
    let receivers = Receivers::start(WEBHOOK_ADDRESS).await;
    let [.., webhook_networks] = receivers.settings();
    site.configure((webhook_networks.0, &webhook_networks.1)).await;
    receivers.subscribe(&site.scenario.fixture.alice).await;
    receivers
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn completed_failover_is_reported_without_naming_a_host() {
    let mut site = Site::open(2, 1, CEPH_SKU, None).await;
    let receivers = subscribe(&mut site).await;
    let failed = site.scenario.fixture.hosts[site.scenario.guest.host].agent.host.clone();
    let cut = site.cut_power();
    site.wait_for_restart(cut).await;
    let resources = receivers.event("failover.completed").await;
    assert!(resources.contains(&format!("instances/{NAME}")), "{resources}");
    let body = receivers.received("failover.completed", 1).await[0]["body"].to_string();
    assert!(!body.contains(&failed) && !receivers.log().contains("failover.data-"), "{body}");
}
