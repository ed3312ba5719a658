//! Snapshots of frozen file systems, with the real qemu-guest-agent.

use super::backups::{backup, verified};
use super::*;

/// The guest agent runs this before it freezes and after it thaws. It holds up a freeze while `/run/hold` is there.
const HOOK: &str = r"#!/bin/sh\necho hook-$1 >/dev/console\nwhile [ -e /run/hold ]; do sleep 0.1; done\n";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn guest_is_frozen_for_a_snapshot_and_thawed_after_crashes() {
    let mut lab = Lab::open(1).await;
    let uid = start_guest(&lab, "web").await;
    let data = new_volume(&lab, "web", "data").await;
    let write = "echo 0 >/proc/sys/vm/dirty_writeback_centisecs; mke2fs $d 8192 >/dev/null; mkdir /m; mount -t ext4 $d /m && \
                 echo in-memory-$((1+1)) | tee /m/f";
    Shell::open(&lab, &uid).run(&data, write, "in-memory-2").await;
    let is_on_disk = |lab: &Lab| {
        let file = std::fs::read(path_of(lab, &data)).expect("its file");
        String::from_utf8_lossy(&file).contains("in-memory-2")
    };

    let quiesced = json!({ "spec": { "instanceRef": "instances/web", "quiesce": true } });
    lab.alice.put(&snapshot("frozen"), &quiesced).await.expect("accepted");
    lab.wait_for_status(&snapshot("frozen"), "to say what it lacks", |status| {
        reason(status) == "GuestAgentMissing"
    })
    .await;
    take_snapshot(&mut lab, "plain", json!({ "instanceRef": "instances/web" }), None).await;
    assert!(!is_on_disk(&lab), "the guest was not frozen");

    // The volume grows while a backup waits for the guest agent.
    let backup_dir = create_backup_target(&lab.operator, "main").await;
    let of_data = json!({ "spec": { "blockStorageRef": "block-storages/data", "quiesce": true } });
    lab.alice.put(&backup("grown"), &of_data).await.expect("accepted");
    let larger = json!({ "spec": { "sizeGB": 2, "skuRef": "skus/le500" } });
    lab.alice.put(&volume("data"), &larger).await.expect("it may grow");
    let write_far = "until [ $(cat /sys/block/${d#/dev/}/size) = 4194304 ]; do sleep 0.1; done; \
               echo far-out | dd of=$d bs=1M seek=1500 conv=sync oflag=direct";
    Shell::open(&lab, &uid).run(&data, write_far, "1+0 records out").await;

    let start = format!(
        "printf '{HOOK}' >/run/hook; chmod +x /run/hook; qemu-ga -d -p /dev/vport*p1 -t /run -f /run/qga.pid -F/run/hook"
    );
    Shell::open(&lab, &uid).run(&data, &start, "").await;
    lab.wait_until_active(&snapshot("frozen")).await;
    assert!(is_on_disk(&lab));
    check_backup_of_grown_volume(&lab, backup_dir.path()).await;
    let writes = "echo more >/m/g && sync && echo writes-$((1+1))";
    Shell::open(&lab, &uid).run(&data, &format!("{writes}; touch /run/hold"), "writes-2").await;

    // The agent dies in the middle of a freeze, and the next one does not take that snapshot.
    let freezes = |lab: &Lab| console(&lab.agent, &uid).matches("hook-freeze").count();
    let before = freezes(&lab);
    lab.alice.put(&snapshot("torn"), &quiesced).await.expect("accepted");
    until_some("the freeze to begin", WAIT_TIMEOUT, || async {
        (freezes(&lab) > before).then_some(()).ok_or(String::new())
    })
    .await;
    lab.kill_agent();
    lab.hypervisor.stop_daemon().expect("it stops");
    let frozen = "rm /run/hold; until [ -e /run/qga.state.isfrozen ]; do sleep 0.1; done";
    Shell::open(&lab, &uid).run(&data, frozen, "").await;
    lab.alice.delete(&snapshot("torn")).await.expect("accepted");
    lab.start_agent();
    until_some("the agent to hear of it", WAIT_TIMEOUT, || async {
        let record = lab.agent.ledger("volume", &data).unwrap_or_default().to_string();
        if record.contains("absent") || record.matches("quiesce").count() == 1 { Ok(()) } else { Err(record) }
    })
    .await;
    lab.hypervisor.start_daemon().expect("it starts");
    Shell::open(&lab, &uid).run(&data, writes, "writes-2").await;

    // A guest that refuses both freeze and thaw is not treated as frozen, so disks can still be attached.
    let refusing = "kill $(cat /run/qga.pid); while [ -e /run/qga.pid ]; do sleep 0.1; done; \
                    qemu-ga -d -p /dev/vport*p1 -t /run -f /run/qga.pid -b guest-fsfreeze-freeze,guest-fsfreeze-thaw";
    Shell::open(&lab, &uid).run(&data, refusing, "").await;
    lab.alice.put(&snapshot("refused"), &quiesced).await.expect("accepted");
    lab.wait_for_status(&snapshot("refused"), "to say so", |status| reason(status) == "FreezeFailed").await;
    delete(&lab, &snapshot("refused")).await;
    lab.wait_until_active(&instance("web")).await;
}

async fn check_backup_of_grown_volume(lab: &Lab, backup_dir: &std::path::Path) {
    use std::os::unix::fs::FileExt as _;
    verified(lab, "grown").await;
    assert_eq!(lab.wait_for_status(&backup("grown"), "to be there", |_| true).await["sizeGB"], 2);
    let [key, image] = ["key", "restored"].map(|name| lab.agent.data_dir.join(name).display().to_string());
    std::fs::write(&key, workspace_key(lab, backup_dir)).expect("a file");
    let backup_dir = backup_dir.display().to_string();
    run(
        "rempart-restore",
        &["restore", &backup_dir, "--key-file", &key, "--format", "raw", "--output", &image],
    );
    let mut word = [0; 7];
    std::fs::File::open(image)
        .and_then(|file| file.read_exact_at(&mut word, 1500 << 20))
        .expect("it is large enough");
    assert_eq!(&word, b"far-out");
}
