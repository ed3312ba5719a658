//! Tests that a guest's UEFI variables, which hold its boot entries, survive the death of its host.

use rempart_api::{Kind, Urn};
use rempart_tests::{FIND_VARIABLE, WAIT_TIMEOUT, until, volume};
use serde_json::json;

use super::site::{CEPH_SKU, Site};
use crate::migration::scenario::{Scenario, prepare};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn uefi_variables_survive_a_power_failure() {
    let mut site = Site::open_with(2, 1, async |fixture| {
        prepare(&fixture).await;
        let source = json!({ "sizeGB": 1, "skuRef": "skus/le500", "sourceImageRef": "tenants/public/images/tiny" });
        fixture.put(&volume("source"), source).await;
        let spec = json!({ "blockStorageRef": "workspaces/w/block-storages/source", "cpuArchitecture": "amd64", "boot": "UEFI" });
        fixture.put(&Urn::in_tenant(Kind::Image, "acme", "uefi"), spec).await;
        Scenario::start(fixture, "images/uefi", CEPH_SKU, None).await
    })
    .await;
    let objects = site.run("rados", "-p rbd ls");
    let object = objects.lines().find(|name| name.starts_with("rempart.")).expect("the volume's attributes");
    let read_saved = format!("-p rbd getxattr {object} nvram.guest-{}", site.scenario.guest.uid);
    let before = site.run("rados", &read_saved);
    let write = "printf '\\007\\000\\000\\000kept' >/run/v; dd if=/run/v of=$v 2>/dev/null; echo $?";
    assert_eq!(site.scenario.connection().run(&format!("{FIND_VARIABLE}; {write}")), "0");
    let run_dir = site.scenario.fixture.hosts[site.scenario.guest.host]
        .agent
        .data_dir
        .join("guests")
        .join(&site.scenario.guest.uid);
    let current = rempart_agent::disk::uefi_variables::read(&run_dir).expect("a store");
    assert_ne!(current, before);
    until("the variables to be saved", WAIT_TIMEOUT, || site.run("rados", &read_saved).trim() == current)
        .await;

    let cut = site.cut_power();
    site.wait_for_restart(cut).await;
    assert_eq!(site.scenario.connection().run(&format!("{FIND_VARIABLE}; echo $(tail -c +5 $v)")), "kept");
}
