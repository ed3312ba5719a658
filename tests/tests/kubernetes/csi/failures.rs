//! Tests the driver with volumes in Ceph, when a host dies and when the control plane is restored from a backup.

use rempart_api::{Kind, Urn};
use rempart_kubernetes::csi::wire::CreateVolumeRequest;
use rempart_tests::{WAIT_TIMEOUT, until, until_some, volume};
use serde_json::json;
use tonic::Code;

use super::disks::Disk;
use super::driver::{Driver, assert_refused, claim};
use super::{create_account, leave_anti_affinity_group};
use crate::high_availability::site::{CEPH_SKU, Site};
use crate::migration::scenario::{NAME, files, host, rempart};
use crate::restore::Operator;
use crate::traffic::fixture::{Fixture, Guest};

/// Starts the nodes [`NAME`] and `other` on two hosts, and the driver. Only the boot volume of the first has the SKU `boot_sku`.
async fn open(boot_sku: &str) -> (Site, Guest, Driver) {
    let site = Site::open(2, 1, boot_sku, None).await;
    let fixture = &site.scenario.fixture;
    let other = fixture.run("other", json!({})).await;
    assert_ne!(other.host, site.scenario.guest.host);
    leave_anti_affinity_group(fixture, "other").await;
    create_account(&fixture.cluster.layout, fixture.dir.path());
    let driver = Driver::start(&fixture.cluster.layout.url(1), fixture.dir.path(), "w", "shop").await;
    (site, other, driver)
}

/// Creates a volume on a node, and writes its name to it.
async fn create_on(driver: &Driver, node: &Guest, name: &str, sku: &str) -> Disk {
    let parameters = [("sku".to_owned(), sku.to_owned())].into();
    driver.create(&CreateVolumeRequest { parameters, ..claim(name, "a", None) }).await.expect("a volume");
    let disk = Disk::of(&driver.attach(name, &node.name).await.expect("attached"));
    disk.write(node, name).await;
    disk
}

async fn move_volume(driver: &Driver, name: &str, from: &Guest, to: &Guest) {
    driver.detach(name, &from.name).await;
    driver.attach(name, &to.name).await.expect("attached");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn volume_leaves_a_node_that_has_failed_over() {
    let (mut site, other, driver) = open(CEPH_SKU).await;
    let disk = create_on(&driver, &site.scenario.guest, "a", CEPH_SKU).await;
    let cut = site.cut_power();
    // Kubernetes gives the node up while Rempart restarts it.
    tokio::join!(driver.detach("a", NAME), site.wait_for_restart(cut));
    driver.attach("a", "other").await.expect("attached");
    disk.check(&other, "a").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn volume_leaves_a_dead_host_once_that_is_recovered() {
    let (mut site, other, driver) = open("le500").await;
    let dead = site.scenario.guest.host;
    let disk = create_on(&driver, &site.scenario.guest, "a", CEPH_SKU).await;
    create_on(&driver, &site.scenario.guest, "local", "le500").await;
    site.cut_power();
    assert_refused(driver.try_detach("a", NAME).await, Code::Aborted, NAME);
    driver.try_attach("a", "other").await.expect_err("the guest may still have it");

    site.wait_for_host(dead, |status| status["failover"].is_object()).await;
    for action in ["fence", "recover"] {
        site.scenario.fixture.operator.act(&host(dead), action).await.expect("accepted");
    }
    move_volume(&driver, "a", &site.scenario.guest, &other).await;
    disk.check(&other, "a").await;

    // The local volume had no backup. It must neither pass for a new one, nor keep other volumes from a healthy node.
    driver.detach("local", NAME).await;
    assert_refused(driver.snapshot("empty", "local").await, Code::FailedPrecondition, "lost");
    assert_refused(driver.try_attach("local", "other").await, Code::FailedPrecondition, "lost");
    create_on(&driver, &other, "b", "le500").await;
    driver.delete("local").await.expect("deleted");
}

/// Waits until a host has refused to give a volume back to its former node.
async fn wait_for_refused_move(fixture: &Fixture) {
    until_some("a move to be refused", WAIT_TIMEOUT, || async {
        let migrations =
            fixture.operator.list_all(&Urn::global(Kind::Migration, ""), None).await.expect("a list");
        let statuses = json!(Vec::from_iter(migrations.iter().map(|view| &view.status))).to_string();
        if statuses.contains("is in use by the guest") { Ok(()) } else { Err(statuses) }
    })
    .await;
}

/// The restored control plane believes that the volumes are still on their first node, while a pod on the other one writes to them.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn volumes_that_moved_after_a_backup_stay_with_their_pods() {
    let (mut site, other, driver) = open("le500").await;
    let (fixture, first) = (&mut site.scenario.fixture, &site.scenario.guest);
    let mut disks = Vec::new();
    for (name, sku) in [("local", "le500"), ("ceph", CEPH_SKU)] {
        disks.push((name, create_on(&driver, first, name, sku).await));
    }
    let backup = Operator::with_backup(&fixture.cluster.layout, 1);
    for (name, _) in &disks {
        move_volume(&driver, name, first, &other).await;
    }
    disks.push(("young", create_on(&driver, &other, "young", "le500").await));
    let left = || files(&fixture.hosts[first.host].agent.data_dir.join("volumes"));
    until("the first host to have only a boot volume", WAIT_TIMEOUT, || left().len() == 1).await;
    (fixture.operator, fixture.alice) = backup.replace_controllers(&mut fixture.cluster).await;

    wait_for_refused_move(fixture).await;
    assert_refused(driver.attach("local", "other").await, Code::FailedPrecondition, NAME);
    assert_refused(driver.attach("young", "other").await, Code::NotFound, "young");
    for (name, disk) in &disks {
        disk.check(&other, name).await;
        disk.write(&other, "later").await;
    }

    // The steps of the guide. The attacher then repeats its calls, because the list of volumes differs from its attachments.
    for name in ["local", "ceph"] {
        rempart(fixture, &format!("volume detach {NAME} {name} --no-wait"));
    }
    let orphan = until_some("the young volume among the orphans", WAIT_TIMEOUT, || async {
        let orphans = fixture.operator.orphans().await.map_err(|error| error.to_string())?.items;
        let young = orphans.iter().find(|orphan| orphan.last_reference == Some(volume("young").to_string()));
        young.map(|orphan| orphan.id.clone()).ok_or_else(|| format!("{orphans:?}"))
    })
    .await;
    fixture.operator.adopt(&orphan, None).await.expect("adopted");
    for (name, disk) in &disks {
        assert_eq!(Disk::of(&driver.attach(name, "other").await.expect("attached")), *disk);
        disk.check(&other, "later").await;
        disk.write(&other, "last").await;
    }
    for (name, disk) in &disks {
        move_volume(&driver, name, &other, first).await;
        disk.check(first, "last").await;
    }
    // An adopted volume has lost its marks.
    driver.detach("young", NAME).await;
    assert_refused(driver.delete("young").await, Code::FailedPrecondition, "did not create");
}
