//! Tests what a migration does with each kind of volume, and the requests that depend on one.

use rempart_api::{Kind, Urn};
use rempart_tests::{
    FIND_VARIABLE, SmallDisk, WAIT_TIMEOUT, has_own_mounts, instance, until, until_some, volume,
};
use serde_json::{Value, json};

use super::scenario::{NAME, Scenario, files, host, prepare, rempart, with_pool};
use crate::traffic::fixture::{Fixture, UNSAFE_LIVE_MIGRATION};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn volumes_enter_a_storage_pool_and_leave_it() {
    let mut scenario = Scenario::open(Fixture::open_with(1, with_pool).await, "le500", Some("safe")).await;
    let pool = scenario.fixture.dir.path().join("nas/volumes");
    let pooled = || files(&pool).iter().filter(|name| name.contains(".qcow2")).count();
    scenario.migrate(json!({ "pool": "nas" })).await;
    assert_eq!(pooled(), 2);
    scenario.migrate(json!({})).await;
    assert_eq!(pooled(), 2);
    scenario.migrate(json!({ "pool": "local" })).await;
    assert_eq!(pooled(), 0);
    rempart(&scenario.fixture, &format!("restart {NAME} --timeout 120"));
    scenario.reconnect().await;
}

/// QEMU 7.2 crashes if a write arrives just as a synchronous mirror starts.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn guest_that_never_stops_writing_survives_the_start_of_the_mirrors() {
    let mut scenario = Scenario::open(Fixture::open().await, "le500", Some("le500")).await;
    let writer = "while :; do dd if=/dev/zero of=$d bs=4k seek=100000 count=2000 oflag=direct; done";
    scenario.connection().run(&format!(
        "for d in /dev/vda /dev/vdb; do ( ({writer}) >/dev/null 2>&1 </dev/null &); done; echo started"
    ));
    for _ in 0..3 {
        scenario.migrate(json!({})).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn uefi_guest_of_a_deleted_image_moves_live_and_cold() {
    let fixture = Fixture::open().await;
    prepare(&fixture).await;
    let source =
        json!({ "sizeGB": 1, "skuRef": "skus/le500", "sourceImageRef": "tenants/public/images/tiny" });
    fixture.put(&volume("source"), source).await;
    let image = Urn::in_tenant(Kind::Image, "acme", "uefi");
    let spec = json!({ "blockStorageRef": "workspaces/w/block-storages/source", "cpuArchitecture": "amd64", "boot": "UEFI" });
    fixture.put(&image, spec).await;
    let mut scenario = Scenario::start(fixture, "images/uefi", "le500", None).await;
    for urn in [&image, &volume("source")] {
        scenario.fixture.alice.delete(urn).await.expect("nothing needs it");
    }
    let write = |value: &str| {
        format!(
            "{FIND_VARIABLE}; printf '\\007\\000\\000\\000{value}' >/run/v; dd if=/run/v of=$v conv=notrunc 2>/dev/null; echo $?"
        )
    };
    assert_eq!(scenario.connection().run(&write("kept")), "0");
    scenario.migrate(json!({})).await;

    let migration = scenario.request(json!({ "cold": true })).await;
    let status = scenario.finished(&migration).await;
    assert_eq!((&status["outcome"], &status["live"]), (&json!("succeeded"), &json!(false)), "{status}");
    scenario.reconnect().await;
    scenario.assert_on_one_host().await;
    assert_eq!(scenario.connection().run(&format!("{FIND_VARIABLE}; echo $(tail -c +5 $v)")), "kept");
    assert!(scenario.history().await.contains("StoppedForMigration"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn customer_held_key_follows_the_guest_and_reaches_no_disk() {
    let mut scenario = Scenario::open(Fixture::open().await, "le500", None).await;
    let mut generate =
        std::process::Command::new(rempart_tests::binary("rempart-controller").expect("it is built"));
    let generated =
        generate.args(["backup-key", "--to", "key"]).current_dir(scenario.fixture.dir.path()).output();
    assert!(generated.expect("it runs").status.success());
    scenario.fixture.put(&volume("data"), json!({ "sizeGB": 1, "skuRef": "skus/own" })).await;
    rempart(&scenario.fixture, &format!("volume attach {NAME} data --key-file key --timeout 300"));
    let wants_key = |status: &Value| status["conditions"][0]["message"].to_string().contains("volume unlock");
    scenario.wait_for_disks(2).await;

    scenario.migrate(json!({})).await;
    rempart(&scenario.fixture, &format!("snapshot create s --instance {NAME} --timeout 120"));
    let log = scenario.fixture.hosts[scenario.guest.host].hypervisor.log(&scenario.guest.uid).expect("a log");
    let values: Vec<&str> = log.split("\"data\":\"").skip(1).collect();
    assert!(!values.is_empty() && values.iter().all(|value| value.starts_with("---")), "{log}");

    // An agent forgets the key when it restarts.
    scenario.fixture.hosts[scenario.guest.host].restart_agent();
    scenario.fixture.wait_for_status(&volume("data"), "to ask for its key again", wants_key).await;
    rempart(&scenario.fixture, "volume unlock data --key-file key");
    scenario.migrate(json!({})).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn guest_stays_when_the_target_disk_is_full() {
    if !has_own_mounts() {
        return;
    }
    let dir = tempfile::tempdir().expect("a directory");
    let small = dir.path().join("small");
    let _disk = SmallDisk::mount(&small, 96).expect("a small disk");
    // The disk offers more than it has, so that only the copy finds out.
    let fixture = Fixture::open_with(1, |agent, _| {
        if agent.host == "h2" {
            agent.data_dir = small.join("h2");
        }
    })
    .await;
    fixture.operator.act(&host(1), "cordon").await.expect("accepted");
    let mut scenario = Scenario::open(fixture, "le500", None).await;
    scenario.fixture.operator.act(&host(1), "uncordon").await.expect("accepted");
    scenario.connection().fill(100, "dd of=/dev/vda bs=1M seek=400 conv=fsync 2>/dev/null");
    for cold in [false, true] {
        scenario.start_writing();
        let migration = scenario.request(json!({ "cold": cold })).await;
        let status = scenario.finished(&migration).await;
        assert!(status["outcome"] == "failed" && status["failure"].to_string().contains("space"), "{status}");
        scenario.assert_undisturbed().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn attachments_and_resizes_move_what_they_need() {
    let mut scenario = Scenario::open(Fixture::open().await, "le500", Some("le500")).await;
    scenario.start_writing();
    scenario.assert_undisturbed().await;

    // The volume stays behind, and returns to the guest with its records.
    rempart(&scenario.fixture, &format!("volume detach {NAME} data --timeout 120"));
    let migration = scenario.request(json!({})).await;
    assert_eq!(scenario.finished(&migration).await["outcome"], "succeeded");
    rempart(&scenario.fixture, &format!("volume attach {NAME} data --timeout 120"));
    scenario.wait_for_disks(2).await;
    scenario.start_writing();
    scenario.assert_undisturbed().await;

    // A stopped neighbour leaves no room for the larger size.
    let (fixture, other) = (&scenario.fixture, host(1 - scenario.guest.host));
    for (name, memory_gib) in [("most", 12), ("larger", 6)] {
        let sku = json!({ "spec": { "vCPU": 1, "ram": memory_gib } });
        fixture.operator.put(&Urn::in_tenant(Kind::InstanceSku, "public", name), &sku).await.expect("a SKU");
    }
    fixture.operator.act(&other, "cordon").await.expect("accepted");
    fixture.put(&volume("neighbour"), json!({ "sizeGB": 1, "skuRef": "skus/le500" })).await;
    let spec = json!({ "skuRef": "skus/most", "zone": "a", "bootVolume": { "deviceRef": "block-storages/neighbour" } });
    fixture.put(&instance("neighbour"), spec).await;
    fixture
        .wait_for_status(&instance("neighbour"), "to be placed", |status| status["state"] == "active")
        .await;
    fixture.operator.act(&other, "uncordon").await.expect("accepted");
    rempart(fixture, &format!("resize {NAME} --sku larger --yes --timeout 120"));
    scenario.follow();
    scenario.reconnect().await;
    assert_eq!(scenario.connection().run("awk '/MemTotal/ { print ($2 > 5000000) }' /proc/meminfo"), "1");
    let left = &scenario.fixture.hosts[1 - scenario.guest.host];
    until("the old host to keep only the neighbour", WAIT_TIMEOUT, || {
        files(&left.agent.data_dir.join("volumes")).len() == 1
    })
    .await;
    until_some("the migrations to finish", WAIT_TIMEOUT, || async {
        let all = scenario.fixture.operator.list_all(&Urn::global(Kind::Migration, "all"), None).await;
        let statuses = all.map_err(|error| error.to_string())?.into_iter().filter_map(|view| view.status);
        let mut causes: Vec<String> =
            statuses.map(|status| format!("{} {}", status["cause"], status["outcome"])).collect();
        causes.sort();
        let expected = ["attachment", "operator", "resize"].map(|cause| format!("\"{cause}\" \"succeeded\""));
        if causes == expected { Ok(()) } else { Err(format!("{causes:?}")) }
    })
    .await;
}

/// Debian 12's QEMU can miss the writes of an emulated guest to memory that it has sent already.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn emulated_guest_is_paused_while_its_memory_is_sent() {
    let fixture = Fixture::open_with(1, |agent, _| {
        agent.environment.retain(|(name, _)| *name != UNSAFE_LIVE_MIGRATION)
    });
    let mut scenario = Scenario::open(fixture.await, "le500", Some("safe")).await;
    let migration = scenario.request(json!({ "bandwidthMiB": 2 })).await;
    let source = &scenario.fixture.hosts[scenario.guest.host].hypervisor;
    rempart_tests::until("memory to be sent", rempart_tests::WAIT_TIMEOUT, || {
        let job = source.virsh(&["domjobinfo", &scenario.guest.uid]).unwrap_or_default();
        job.lines().any(|line| line.starts_with("Memory processed") && line.ends_with("MiB"))
    })
    .await;
    assert_eq!(source.virsh(&["domstate", &scenario.guest.uid]).expect("it exists").trim(), "paused");

    // A cancelled migration resumes the guest.
    scenario.fixture.operator.act(&migration, "cancel").await.expect("accepted");
    assert_eq!(scenario.finished(&migration).await["outcome"], "cancelled");
    assert_eq!(scenario.connection().run("echo alive"), "alive");
    scenario.migrate(json!({})).await;
}
