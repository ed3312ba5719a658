//! Tests that a fence covers every Ceph client of a host, and that a guest which outlives a fence is still seen as a client.

use rempart_tests::{StorageNetwork, WAIT_TIMEOUT, until};
use rustix::process::Signal;
use serde_json::json;

use super::site::{CEPH_SKU, Site};
use crate::migration::scenario::{NAME, rempart};

const NEW_ADDRESS: &str = "192.168.71.50";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn fence_covers_a_guest_that_started_at_a_former_address() {
    let mut site = Site::open(2, 1, CEPH_SKU, None).await;
    let failed = site.scenario.guest.host;
    site.write_records(5);
    let both = [format!("192.168.71.{}", failed + 1), NEW_ADDRESS.to_owned()];
    site.ip(failed, &format!("addr add {NEW_ADDRESS}/24 dev storage"));
    site.ip(failed, &format!("route add {} dev storage src {NEW_ADDRESS}", StorageNetwork::CEPH_ADDRESS));
    site.restart_agent(failed).await;
    let status = site.wait_for_host(failed, |status| status.to_string().contains(NEW_ADDRESS)).await;
    assert_eq!(status["host"]["pools"][1]["clientAddresses"], json!(both));

    let write = "echo | dd of=/dev/vda seek=499000 conv=fsync";
    site.scenario.connection().run(&format!("(while :; do {write}; done) >/dev/null 2>&1 </dev/null & echo"));
    site.scenario.allow_stale_copy();
    let stopped = site.freeze();
    site.wait_for_restart(stopped).await;
    assert_eq!(site.blocklist(), both);
    site.set_links(failed, true);
    site.signal(failed, Signal::CONT);
    site.wait_for_halt(failed).await;

    // The host returns without its second address, whose entry must not stay behind.
    site.signal(failed, Signal::KILL);
    site.ip(failed, &format!("addr del {NEW_ADDRESS}/24 dev storage"));
    site.boot(failed);
    site.readmit(failed).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn image_of_a_guest_that_outlives_a_blocklist_entry_stays_watched() {
    let mut site = Site::open(2, 1, CEPH_SKU, None).await;
    let own = site.scenario.guest.host;
    let images = site.run("rbd", "ls");
    let image = images.lines().find(|name| name.starts_with("volume-")).expect("the boot volume");
    let address = format!("192.168.71.{}:0/", own + 1);
    let is_watched = |site: &Site| site.run("rbd", &format!("status {image}")).contains(&address);
    site.run("ceph", &format!("osd blocklist add {address}0"));
    site.wait_for_host(own, |status| status.to_string().contains("is on Ceph's blocklist")).await;
    until("Ceph to drop the guest's watch", WAIT_TIMEOUT, || !is_watched(&site)).await;
    site.run("ceph", &format!("osd blocklist rm {address}0"));
    until("the image to be watched again", WAIT_TIMEOUT, || is_watched(&site)).await;
    site.scenario.wait_until_settled("on").await;
    site.write_records(5);

    // A snapshot must freeze the data although its QEMU gets no notifications any more.
    rempart(&site.scenario.fixture, &format!("snapshot create before --instance {NAME} --timeout 120"));
    site.write_records(1);
    rempart(&site.scenario.fixture, &format!("stop {NAME} --timeout 120"));
    until("the watch to end with the guest", WAIT_TIMEOUT, || !is_watched(&site)).await;
    rempart(&site.scenario.fixture, "snapshot restore before --yes --timeout 120");
    rempart(&site.scenario.fixture, &format!("start {NAME} --timeout 120"));
    site.scenario.records = 5;
    site.scenario.reconnect().await;
    let sixth_record = "echo $(dd if=/dev/vda skip=500005 count=1 2>/dev/null | tr -d '\\0')";
    assert_eq!(site.scenario.connection().run(sixth_record), "");
}
