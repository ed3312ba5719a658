//! Calls the controller service as the sidecars do: repeatedly, concurrently, and while its resources change behind its back.

use futures::future::join_all;
use rempart_api::{Kind, Urn};
use rempart_kubernetes::csi::wire;
use rempart_tests::{Lab, instance, volume};
use rustix::process::{Signal, kill_process};
use serde_json::json;
use tonic::Code;

use super::create_account;
use super::driver::{Driver, GIB, assert_refused, claim};

/// The instances stay off, so that this test is quick.
#[tokio::test]
async fn calls_are_repeatable_and_delete_only_their_own_resources() {
    let (lab, dir) = (Lab::open(1).await, tempfile::tempdir().expect("a directory"));
    let (server, dir) = (lab.cluster.layout.url(1), dir.path());
    create_account(&lab.cluster.layout, dir);
    let driver = Driver::start(&server, dir, "w", "shop").await;
    lab.create("n1", json!({ "userData": "#kept" })).await;
    lab.create("n2", json!({})).await;

    let claims = ["a", "a", "b", "c"].map(|name| claim(name, "a", None));
    let created = join_all(claims.iter().map(|claim| driver.create(claim))).await;
    assert!(
        created.iter().all(|volume| volume.as_ref().is_ok_and(|volume| volume.size_bytes == GIB)),
        "{created:?}"
    );
    assert_refused(driver.create(&claim("a", "b", None)).await, Code::AlreadyExists, "another");
    assert_refused(driver.create(&claim("n1", "a", None)).await, Code::AlreadyExists, "did not create");
    for (key, value, cause) in [("skuu", "le500", "unknown parameter"), ("sku", "gold", "list storage-skus")]
    {
        let request = wire::CreateVolumeRequest {
            parameters: [(key.to_owned(), value.to_owned())].into(),
            ..claim("d", "a", None)
        };
        assert_refused(driver.create(&request).await, Code::InvalidArgument, cause);
    }

    // A snapshot from before the first attachment is blank, and so is its copy.
    let blank = driver.snapshot("blank", "a").await.expect("a snapshot");
    driver.create(&claim("from-blank", "a", Some("blank"))).await.expect("a copy");
    for context in join_all(["a", "a", "b", "from-blank"].map(|id| driver.attach(id, "n1"))).await {
        assert_eq!(context.expect("attached")["origin"], "empty");
    }
    assert_eq!(driver.snapshot("blank", "a").await.expect("the same snapshot"), blank);
    assert_eq!(driver.list().await, ["a:n1", "b:n1", "c:", "from-blank:n1", "n1:n1", "n2:n2"]);
    assert_eq!(lab.view(&instance("n1")).await.expect("it exists").spec["userData"], "#kept");
    assert_refused(driver.attach("a", "n2").await, Code::FailedPrecondition, "n1");
    assert_refused(driver.delete("a").await, Code::FailedPrecondition, "n1");
    driver.detach("a", "n2").await;

    driver.snapshot("taken", "a").await.expect("a snapshot");
    assert_refused(driver.snapshot("taken", "b").await, Code::AlreadyExists, "another");
    assert_refused(
        driver.create(&claim("copy", "b", Some("taken"))).await,
        Code::ResourceExhausted,
        "zone a",
    );
    driver.create(&claim("copy", "a", Some("taken"))).await.expect("a copy");
    assert_eq!(driver.attach("copy", "n2").await.expect("attached")["origin"], "unknown");
    join_all(["a", "a", "b"].map(|id| driver.detach(id, "n1"))).await;
    assert_refused(driver.delete("a").await, Code::FailedPrecondition, "taken");

    // A volume from an image that no instance has used cannot be snapshotted yet, and must not pass for blank.
    let from_image =
        json!({ "sizeGB": 1, "skuRef": "skus/le500", "sourceImageRef": "tenants/public/images/tiny" });
    lab.alice.put(&volume("unused"), &json!({ "spec": from_image })).await.expect("a volume");
    assert_refused(driver.snapshot("too-early", "unused").await, Code::FailedPrecondition, "no data");

    // Neither another cluster, nor a user's volume, nor one that has merely inherited the marks is the driver's own.
    let other = Driver::start(&server, dir, "w", "other").await;
    assert_refused(other.delete("b").await, Code::FailedPrecondition, "did not create");
    assert_refused(other.delete_snapshot("taken").await, Code::FailedPrecondition, "did not create");
    let marked = lab.view(&volume("b")).await.expect("it exists");
    let heir = json!({ "labels": marked.labels, "annotations": marked.annotations, "spec": marked.spec });
    lab.alice.put(&volume("heir"), &heir).await.expect("a volume");
    assert_refused(driver.delete("heir").await, Code::FailedPrecondition, "did not create");
    driver.delete_snapshot("c").await.expect("there is no such snapshot");

    // With a wrong workspace, the driver must not report that the volume is gone or detached.
    let misconfigured = Driver::start(&server, dir, "elsewhere", "lost").await;
    misconfigured.delete("b").await.expect_err("no permission");
    misconfigured.try_detach("copy", "n2").await.expect_err("no permission");

    lab.alice.delete(&instance("n2")).await.expect("accepted");
    driver.detach("copy", "n2").await;
    for _ in 0..2 {
        for id in ["taken", "blank"] {
            driver.delete_snapshot(id).await.expect("deleted");
        }
        for id in ["a", "b", "copy"] {
            driver.delete(id).await.expect("deleted");
        }
    }
    assert_eq!(driver.list().await, ["c:", "from-blank:n1", "heir:", "n1:n1", "n2:", "unused:"]);

    let tenant = json!({ "spec": { "owners": ["alice"], "quota": { "storageGB": 1 } } });
    lab.operator.put(&Urn::global(Kind::Tenant, "acme"), &tenant).await.expect("a quota");
    assert_refused(driver.create(&claim("d", "a", None)).await, Code::ResourceExhausted, "quota");
    assert_refused(driver.snapshot("late", "from-blank").await, Code::FailedPrecondition, "quota");
}

#[tokio::test]
async fn volume_leaves_a_frozen_guest_only_once_that_is_off() {
    let (mut lab, dir) = (Lab::open(3).await, tempfile::tempdir().expect("a directory"));
    create_account(&lab.cluster.layout, dir.path());
    let servers = [2, 3].map(|id| lab.cluster.layout.url(id)).join(",");
    let driver = Driver::start(&servers, dir.path(), "w", "shop").await;
    lab.wait_until_active(&lab.create("n1", json!({})).await).await;
    let uid = lab.new_domain(&Default::default()).await;
    lab.alice.act(&instance("n1"), "start").await.expect("accepted");
    lab.create("n2", json!({})).await;
    lab.wait_for_console(&uid, "tiny: ready").await;
    driver.create(&claim("a", "a", None)).await.expect("a volume");
    driver.attach("a", "n1").await.expect("attached");

    lab.hypervisor.virsh(&["suspend", &uid]).expect("frozen");
    // The leader dies meanwhile.
    lab.cluster.kill(1);
    assert_refused(driver.try_detach("a", "n1").await, Code::Aborted, "stop the instance");
    driver.try_attach("a", "n2").await.expect_err("the guest still has it");
    assert!(driver.list().await.contains(&"a:n1".to_owned()));

    kill_process(lab.hypervisor.qemu(&uid).pid().expect("it runs"), Signal::KILL).expect("killed");
    driver.detach("a", "n1").await;
    driver.attach("a", "n2").await.expect("attached");
}
