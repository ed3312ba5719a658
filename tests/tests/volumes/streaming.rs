//! Streams disks into volumes: through the API, and by an import that is interrupted in every way.

use std::os::unix::fs::FileExt as _;
use std::path::Path;

use rempart_api::upload::{UPLOAD, UploadCheckpoint, VolumeUpload};
use rempart_api::workflow::{Mode, Workflow};
use rempart_block_stream::{Checksum, Encoder};
use rempart_tests::{Daemon, tenant_command, tiny_image};

use super::ceph::CephStorage;
use super::export::{fails, succeeds};
use super::foreign::shell;
use super::*;

pub(super) fn checksum_of(disk: &[u8]) -> String {
    let mut checksum = Checksum::default();
    checksum.add(0, disk);
    checksum.to_string()
}

/// Runs an import that must succeed, and returns its notes.
pub(super) fn import(lab: &Lab, home: &Path, arguments: &str) -> String {
    let output =
        tenant_command(&lab.cluster, home, &format!("import {arguments} -w w")).output().expect("it runs");
    assert!(output.status.success(), "{output:?}");
    String::from_utf8_lossy(&output.stderr).into_owned()
}

async fn finish(lab: &Lab, name: &str, disk: &[u8], expected: &str) {
    let last = Workflow::CheckpointUpload(UploadCheckpoint::new(1 << 30, checksum_of(disk), String::new()));
    lab.alice.workflow(&volume(name), &last, &Mode::Run).await.expect("accepted");
    lab.wait_for_status(&volume(name), expected, |status| status["upload"]["state"] == expected).await;
}

/// Uploads `content("second")` over other data into a new volume of the stopped instance `off`.
async fn check_upload(lab: &Lab, name: &str, sku: &str) {
    let body =
        json!({ "extensions": { UPLOAD: "on" }, "spec": { "sizeGB": 1, "skuRef": format!("skus/{sku}") } });
    lab.alice.put(&volume(name), &body).await.expect("a volume");
    let write = async |records: Vec<u8>| {
        lab.alice.write_blocks(&volume(name), records).await.map_err(|error| error.status())
    };
    let records = |disk: &[u8], zeroes_until: u64| {
        let mut encoder = Encoder::default();
        encoder.push_data(0, disk);
        encoder.push_zeroes(disk.len() as u64..zeroes_until);
        encoder.into_bytes()
    };
    let (first, second) = (content("first").repeat(2), content("second"));
    assert_eq!(write(records(&first, 1 << 30)).await, Err(Some(409)), "it has no host");
    attach(lab, "off", &[name]).await;
    assert_eq!(write(records(&first, 1 << 30)).await, Ok(()));
    assert_eq!(write(records(&first, 2 << 30)).await, Err(Some(400)));
    assert_eq!(write(records(&first, 1 << 30)[..100].to_vec()).await, Err(Some(400)));
    finish(lab, name, &second, "mismatch").await;
    lab.wait_until_active(&instance("off")).await;
    assert!(
        lab.alice
            .act(&instance("off"), "start")
            .await
            .is_err_and(|error| error.to_string().contains("is not complete"))
    );
    assert_eq!(write(records(&second, first.len() as u64)).await, Ok(()));
    finish(lab, name, &second, "complete").await;
    assert_eq!(write(records(&first, 1 << 30)).await, Err(Some(409)));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_a_matching_checksum_completes_a_volume() {
    let lab = Lab::open(1).await;
    lab.wait_until_active(&lab.create("off", json!({})).await).await;
    create_sku(&lab.operator, "zz-safe", &[("encryption", "luks")]).await;
    check_upload(&lab, "safe", "zz-safe").await;
    assert!(super::export::plaintext_files(&lab, "second\nsecond").is_empty());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn volumes_in_ceph_get_their_blocks() {
    let lab = Lab::open(1).await;
    let _ceph = CephStorage::start(&lab).await;
    lab.wait_until_active(&lab.create("off", json!({})).await).await;
    check_upload(&lab, "plain", "le500").await;
    check_upload(&lab, "safe", "zz-safe").await;
    attach(&lab, "off", &["plain", "safe"]).await;
    lab.wait_until_active(&instance("off")).await;
    lab.alice.act(&instance("off"), "start").await.expect("accepted");
    let mut shell = Shell::open(&lab, &booted(&lab, "off", 1).await);
    for name in ["plain", "safe"] {
        shell.check(&volume_uid(&lab, name).await, "second").await;
    }
}

/// Starts an import, and returns once the data disk has a checkpoint beyond `position`.
async fn import_beyond(lab: &Lab, home: &Path, position: u64) -> (Daemon, u64) {
    let mut command = tenant_command(&lab.cluster, home, "import 1.conf -w w");
    command.env("REMPART_SERVER", [1, 2, 3].map(|id| lab.cluster.layout.url(id)).join(","));
    let import = Daemon::spawn("import", command, &home.join("log")).expect("it starts");
    let reached = until_some("a checkpoint", 3 * WAIT_TIMEOUT, || async {
        let checkpoint =
            VolumeUpload::of(&lab.view(&volume("web-data-1")).await?).and_then(|upload| upload.checkpoint);
        checkpoint.map(|own| own.position_bytes).filter(|own| *own > position).ok_or_else(|| import.log())
    });
    let reached = reached.await;
    (import, reached)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_import_outlasts_its_client_its_leader_and_its_agent_and_notices_a_changed_source() {
    let (mut lab, dir) = (Lab::open(3).await, tempfile::tempdir().expect("a home"));
    let home = dir.path();
    std::fs::write(
        home.join("1.conf"),
        "name: web\nmemory: 512\nbios: ovmf\nvirtio0: a:boot.qcow2\nvirtio1: a:data.raw\n",
    )
    .expect("written");
    let tiny = tiny_image().expect("the image tiny").file;
    shell(
        home,
        &format!(
            "cp {} boot.qcow2; yes data | head -c 600M >data.raw; truncate -s 20G data.raw",
            tiny.display()
        ),
    );
    let data = std::fs::OpenOptions::new().write(true).open(home.join("data.raw")).expect("it exists");
    data.write_all_at(b"far away", 19 << 30).expect("written");

    let (first, _) = import_beyond(&lab, home, 0).await;
    first.kill();
    for line in ["start web", "volume grow web-data-1 30", "snapshot create s --instance web", "export out"] {
        fails(&lab, home, &format!("{line} -w w"), "is not complete");
    }
    assert!(succeeds(&lab, home, "explain instance web -w w").contains("repeat it to resume"));

    // The guest has run again at its source, and has changed a part that was already uploaded.
    data.write_all_at(&[content("changed"), vec![0; 1 << 20]].concat(), 0).expect("written");
    let (second, position) = import_beyond(&lab, home, 0).await;
    rempart_tests::until("the new start", WAIT_TIMEOUT, || second.log().contains("starts again")).await;
    second.kill();

    let (mut third, _) = import_beyond(&lab, home, position).await;
    lab.kill_agent();
    lab.start_agent();
    let operators = [1, 2, 3].map(|id| lab.cluster.client(id, "operator").expect("a client"));
    let leader = lab.cluster.leader(&operators).await;
    lab.cluster.kill(leader);
    lab.cluster.start_controller(leader).expect("it starts");
    rempart_tests::until("the end of the import", 5 * WAIT_TIMEOUT, || third.exited().is_some()).await;
    assert!(third.exited().is_some_and(|status| status.success()), "{}", third.log());
    let large = stdout_of(
        std::process::Command::new("find")
            .arg(&lab.cluster.layout.dir)
            .args(["-path", "*blobs*", "-size", "+100M"]),
    );
    assert_eq!(large, "", "the controllers have no copy");
    fails(&lab, home, "import 1.conf -w w", "already exists");

    succeeds(&lab, home, "start web -w w --timeout 120");
    let (mut shell, uid) =
        (Shell::open(&lab, &booted(&lab, "web", 1).await), volume_uid(&lab, "web-data-1").await);
    shell.check(&uid, "changed").await;
    let words = "echo $(for at in 4 500 19456; do dd if=$d bs=1M skip=$at count=1 2>/dev/null | head -c 4 | tr '\\0' 0; done)";
    shell.run(&uid, words, "0000datafar").await;
}
