//! Tests a host with a full disk: guests that write are paused and reported as such, and resume automatically once space is freed.
//! So do snapshots and backups.

use std::fs;
use std::io::Write as _;
use std::os::unix::fs::FileExt as _;
use std::os::unix::net::UnixStream;
use std::process::Command;

use rempart_api::{Kind, Urn};
use rempart_tests::{Lab, console, has_own_mounts, instance, sha256_of, volume};
use serde_json::{Value, json};

/// The amount that the guest writes, which exceeds the space left by the ballast.
const WRITTEN_MIB: usize = 64;
/// The size of an unrelated file that fills the disk.
const BALLAST_MIB: usize = 310;

#[test]
fn guest_survives_a_full_disk() {
    if has_own_mounts() {
        let runtime = tokio::runtime::Runtime::new().expect("a runtime");
        runtime.block_on(fill_and_free_disk());
    }
}

/// Starts a guest and returns its domain's uid.
async fn start_guest(lab: &Lab, name: &str) -> String {
    let before = lab.domains();
    let urn = lab.create(name, json!({})).await;
    lab.wait_until_active(&urn).await;
    let uid = lab.new_domain(&before).await;
    lab.alice.act(&urn, "start").await.expect("accepted");
    lab.wait_for_console(&uid, "tiny: ready").await;
    uid
}

/// Connects to the shell on a guest's serial port. Closing the connection discards input that the guest has not read yet.
fn serial_port(lab: &Lab, uid: &str) -> UnixStream {
    let socket = lab.agent.data_dir.join("guests").join(uid).join("serial.sock");
    let serial = UnixStream::connect(socket).expect("its serial port");
    // Drain the output, or the guest would block on its console.
    let mut reader = serial.try_clone().expect("the same port");
    std::thread::spawn(move || std::io::copy(&mut reader, &mut std::io::sink()));
    serial
}

fn state(lab: &Lab, uid: &str) -> String {
    lab.hypervisor.virsh(&["domstate", "--reason", uid]).expect("it is there").trim().to_owned()
}

fn reason(status: &Value) -> &str {
    status["conditions"][0]["reason"].as_str().unwrap_or_default()
}

/// Requests a snapshot or a backup of an instance.
async fn request_copy(lab: &Lab, kind: Kind, name: &str, instance_name: &str) -> Result<Urn, String> {
    let urn = Urn::in_workspace(kind, "acme", "w", name);
    let body = json!({ "spec": { "instanceRef": format!("instances/{instance_name}") } });
    lab.alice.put(&urn, &body).await.map(|_| urn.clone()).map_err(|error| error.to_string())
}

async fn fill_and_free_disk() {
    let settings = [("REMPART_AGENT_DISK_MIB", "10240"), ("REMPART_AGENT_LOOK_EVERY_SECONDS", "1")];
    let mut lab = Lab::open_on_disk(420, &settings).await;
    let writer = start_guest(&lab, "writer").await;
    let sleeper = start_guest(&lab, "sleeper").await;
    lab.create("idle", json!({})).await;
    lab.wait_until_active(&instance("idle")).await;
    lab.hypervisor.virsh(&["suspend", &sleeper]).expect("the domain is paused manually");
    let before = request_copy(&lab, Kind::Snapshot, "before", "writer").await.expect("accepted");
    lab.wait_until_active(&before).await;
    let ballast = lab.agent.data_dir.join("ballast");
    fs::write(&ballast, vec![1; BALLAST_MIB << 20]).expect("the ballast fits on the disk");

    let mut serial = serial_port(&lab, &writer);
    // Write in chunks beyond the image's data, then read them back from disk.
    let piece = "sh -c 'yes rempart | head -c 1048576' >/run/piece";
    let write = "dd if=/run/piece of=/dev/vda bs=1M seek=$((400+i)) conv=fsync 2>/dev/null";
    let all = format!("i=0; while [ $i -lt {WRITTEN_MIB} ]; do {write}; i=$((i+1)); done");
    let read = format!("dd if=/dev/vda bs=1M skip=400 count={WRITTEN_MIB} 2>/dev/null | sha256sum");
    let line = format!("{piece}; {all}; echo written-$((40+2)); echo 3 >/proc/sys/vm/drop_caches; {read}");
    writeln!(serial, "{line}").expect("it is typed");
    let paused = |status: &Value| reason(status) == "PausedForDiskSpace";
    let status = lab.wait_for_status(&instance("writer"), "to report that it is paused", paused).await;
    assert_eq!((&status["state"], &status["powerState"]), (&json!("active"), &json!("on")), "{status}");
    let message = status["conditions"][0]["message"].as_str().expect("words");
    assert!(message.contains("out of disk space") && !message.contains("h1"), "{message}");
    assert_eq!(state(&lab, &writer), "paused (I/O error)");
    let message = lab.operator.explain(&instance("writer")).await.expect("why").message.unwrap_or_default();
    assert!(message.contains("on host h1") && message.contains("vda"), "{message}");

    // Nothing new is placed on the host, and its status gives the reason.
    let host = lab
        .wait_for_host("to report that its disk is full", |status| reason(status) == "DiskNearlyFull")
        .await;
    assert!(host["host"]["disk"]["freeMiB"].as_u64() < host["host"]["disk"]["reserveMiB"].as_u64(), "{host}");
    lab.create("late", json!({})).await;
    let pending =
        lab.wait_for_status(&instance("late"), "to wait", |status| reason(status) == "NoHost").await;
    assert!(pending.to_string().contains("1 with a nearly full disk"), "{pending}");

    let refused =
        request_copy(&lab, Kind::Snapshot, "late", "writer").await.expect_err("it would fill the disk");
    assert!(refused.contains("not enough free space"), "{refused}");

    // After a restart of the agent and libvirtd, it is still known which guests the full disk paused.
    lab.kill_agent();
    lab.hypervisor.stop_daemon().expect("it stops");
    lab.hypervisor.start_daemon().expect("it starts");
    lab.start_agent();
    lab.wait_for_host("to be in touch again", |status| status["reachable"] == true).await;
    // Deletion must work on a full disk, so that users can free space.
    lab.delete("idle").await;
    assert_eq!(state(&lab, &writer), "paused (I/O error)", "it stays paused while the disk is full");

    fs::remove_file(&ballast).expect("the ballast is removed");
    lab.wait_for_console(&writer, "written-42").await;
    lab.wait_for_status(&instance("writer"), "to be fine", |status| reason(status).is_empty()).await;
    let digest = sha256_of(&b"rempart\n".repeat(WRITTEN_MIB << 17));
    lab.wait_for_console(&writer, &digest).await;
    assert_eq!(console(&lab.agent, &writer).matches("tiny: ready").count(), 1, "it was never restarted");
    assert_eq!(state(&lab, &sleeper), "paused (user)", "a manually paused guest must not be resumed");

    lab.wait_until_active(&instance("late")).await;
    lab.wait_for_host("to be fine", |status| reason(status) != "DiskNearlyFull").await;

    snapshot_and_backup_survive_a_full_disk(&mut lab, &writer).await;
}

/// A snapshot and a backup are accepted while there is space, and start when there is none. The backup target is on the same disk.
async fn snapshot_and_backup_survive_a_full_disk(lab: &mut Lab, writer: &str) {
    let (backup_dir, ballast) = (lab.agent.data_dir.join("backups"), lab.agent.data_dir.join("ballast"));
    fs::create_dir(&backup_dir).expect("a directory");
    let target = json!({ "spec": { "place": backup_dir, "sameDisk": true } });
    lab.operator.put(&Urn::global(Kind::BackupTarget, "main"), &target).await.expect("a target");
    lab.kill_agent();
    let snapshot = request_copy(lab, Kind::Snapshot, "during", "writer").await.expect("accepted");
    let backup = request_copy(lab, Kind::Backup, "copy", "writer").await.expect("accepted");
    let mut file = fs::File::create(&ballast).expect("a file");
    for size in [1 << 20, 512] {
        while file.write_all(&vec![1; size]).is_ok() {}
    }
    drop(file);
    lab.start_agent();
    let status = lab
        .wait_for_status(&backup, "to report why it is blocked", |status| {
            ["SnapshotFailed", "PoolFull", "BackupTargetUnavailable"].contains(&reason(status))
        })
        .await;
    assert!(status["storedMB"].is_null(), "{status}");

    fs::remove_file(&ballast).expect("the ballast is removed");
    lab.wait_until_active(&snapshot).await;
    lab.wait_for_status(&backup, "to be verified", |status| status["verifiedAt"].is_string()).await;
    lab.hypervisor.virsh(&["destroy", writer]).expect("it is turned off");
    let uid = lab.operator.explain(&volume("writer")).await.expect("it is there").uid.expect("its uid");
    let file = lab.agent.data_dir.join("volumes").join(format!("{uid}.qcow2"));
    let checked = Command::new("qemu-img").args(["check", "-U"]).arg(&file).output().expect("it runs");
    // Exit code 3 means clusters leaked by failed writes, which waste space but lose no data.
    assert!(matches!(checked.status.code(), Some(0 | 3)), "{checked:?}");
    let name = lab.operator.explain(&snapshot).await.expect("it is there").uid.expect("its uid");
    let raw = tempfile::NamedTempFile::new().expect("a file");
    let mut convert = Command::new("qemu-img");
    convert
        .args(["convert", "-U", "-l", &format!("snapshot.name={name}"), "-O", "raw"])
        .arg(file)
        .arg(raw.path());
    assert!(convert.status().expect("it runs").success());
    let mut written = vec![0; WRITTEN_MIB << 20];
    raw.as_file().read_exact_at(&mut written, 400 << 20).expect("it is as large as the volume");
    assert!(
        written == b"rempart\n".repeat(WRITTEN_MIB << 17),
        "the snapshot must contain the guest's writes"
    );
}
