//! Tests backups of a writing guest: across an agent crash, with damaged data, restored into a guest, and restored without a
//! cluster.

use std::path::{Path, PathBuf};

use super::*;

const RATE_LIMIT_VARIABLE: &str = "REMPART_AGENT_BACKUP_MIB_PER_SECOND";

pub(super) fn backup(name: &str) -> Urn {
    Urn::in_workspace(Kind::Backup, "acme", "w", name)
}

pub(super) async fn verified(lab: &Lab, name: &str) {
    lab.wait_for_status(&backup(name), "to be verified", |status| status["verifiedAt"].is_string()).await;
}

/// Every stored chunk.
fn chunks(below: &Path) -> Vec<PathBuf> {
    let entries = std::fs::read_dir(below).expect("a directory").map(|entry| entry.expect("an entry").path());
    let (directories, files): (Vec<_>, Vec<_>) = entries.partition(|path| path.is_dir());
    let is_chunk = |path: &PathBuf| path.iter().any(|part| part == "chunks") && path.extension().is_none();
    directories.iter().flat_map(|path| chunks(path)).chain(files.into_iter().filter(is_chunk)).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_backup_outlives_its_volume_and_its_cluster() {
    let mut lab = Lab::open_with(1, &[(RATE_LIMIT_VARIABLE, "1")]).await;
    let backup_dir = create_backup_target(&lab.operator, "main").await;
    let uid = start_guest(&lab, "web").await;
    let spec = json!({ "spec": { "blockStorageRef": "block-storages/web" } });
    check_interrupted_backup_resumes(&mut lab, &uid, backup_dir.path(), &spec).await;
    let status =
        lab.wait_for_status(&volume("web"), "to say so", |status| status["backedUpAt"].is_string()).await;
    assert_eq!(status["state"], "active", "{status}");

    // A backup in another target is not searched for in this one.
    let second = create_backup_target(&lab.operator, "second").await;
    let other_target = json!({ "spec": { "blockStorageRef": "block-storages/web", "target": "second" } });
    lab.alice.put(&backup("elsewhere"), &other_target).await.expect("accepted");
    verified(&lab, "elsewhere").await;
    delete(&lab, &backup("elsewhere")).await;
    assert_eq!(chunks(second.path()), Vec::<PathBuf>::new(), "its data went with it");
    assert_eq!(reason(&lab.wait_for_status(&backup("one"), "to be there", |_| true).await), "");

    // One chunk is damaged and the others are lost. The next backup rewrites the lost ones, and then verifies all backups in full.
    let stored = chunks(backup_dir.path());
    let mut bytes = std::fs::read(&stored[0]).expect("a chunk");
    bytes[200] ^= 4;
    std::fs::write(&stored[0], bytes).expect("it is changed");
    stored[1..].iter().for_each(|chunk| std::fs::remove_file(chunk).expect("it is deleted"));
    lab.alice.put(&backup("two"), &spec).await.expect("accepted");
    let status = lab
        .wait_for_status(&backup("one"), "to be found damaged", |status| reason(status) == "BackupDamaged")
        .await;
    assert!(status["verifiedAt"].is_null(), "{status}");
    lab.alice.put(&backup("three"), &spec).await.expect("accepted");
    lab.wait_for_status(&backup("one"), "to be whole again", |status| reason(status).is_empty()).await;

    // Boot another guest from the backup.
    let body = json!({
        "spec": { "sizeGB": 2, "skuRef": "skus/le500" },
        "extensions": { "rempart.storage/backup": "one" },
    });
    lab.alice.put(&volume("back"), &body).await.expect("a volume");
    let before = lab.domains();
    let boots = json!({ "bootVolume": { "deviceRef": "block-storages/back" } });
    lab.alice.put(&instance("heir"), &lab.instance_body("heir", boots)).await.expect("accepted");
    lab.wait_until_active(&instance("heir")).await;
    let restored_uid = lab.new_domain(&before).await;
    let restored = volume_uid(&lab, "back").await;
    check_restore_without_a_cluster(&lab, backup_dir.path(), &restored);
    lab.alice.act(&instance("heir"), "start").await.expect("accepted");
    lab.wait_for_console(&restored_uid, "tiny: ready").await;
    for name in ["one", "two", "three"] {
        delete(&lab, &backup(name)).await;
    }
    assert_eq!(chunks(backup_dir.path()), Vec::<PathBuf>::new(), "nothing of them is left");
}

/// At 1 MiB a second, kills the agent after the first chunk is stored. The next agent stores only the missing chunks.
async fn check_interrupted_backup_resumes(lab: &mut Lab, guest: &str, backup_dir: &Path, spec: &Value) {
    let scatter = "for i in 0 1 2 3 4 5 6 7; do echo $i | dd of=$d bs=1M seek=$((400+4*i)) conv=fsync 2>/dev/null; done";
    Shell::open(lab, guest).run(&volume_uid(lab, "web").await, scatter, "").await;
    lab.alice.put(&backup("one"), spec).await.expect("accepted");
    until_some("a chunk", WAIT_TIMEOUT, || async { chunks(backup_dir).pop().ok_or(String::new()) }).await;
    lab.kill_agent();
    let written = |path: &PathBuf| std::fs::metadata(path).and_then(|file| file.modified()).expect("a chunk");
    let first: Vec<_> = chunks(backup_dir).into_iter().map(|path| (written(&path), path)).collect();
    let status = lab.wait_for_status(&backup("one"), "to be there", |_| true).await;
    assert!(status["storedMB"].is_null(), "it was done before the agent died: {status}");

    lab.agent.environment.retain(|(name, _)| *name != RATE_LIMIT_VARIABLE);
    lab.start_agent();
    lab.wait_until_active(&backup("one")).await;
    verified(lab, "one").await;
    assert!(chunks(backup_dir).len() > first.len(), "{first:?}");
    assert!(first.iter().all(|(written_at, path)| written(path) == *written_at), "a chunk was stored twice");
}

/// Restores with only the root key and the directory, and compares the result with the volume restored by the cluster.
fn check_restore_without_a_cluster(lab: &Lab, backup_dir: &Path, volume: &str) {
    let text = |path: &Path| path.to_str().expect("a path").to_owned();
    let key = workspace_key(lab, backup_dir);
    let (key_file, image) = (lab.agent.data_dir.join("key"), lab.agent.data_dir.join("restored"));
    std::fs::write(&key_file, key).expect("a file");
    let (backup_dir, key_file, output) = (text(backup_dir), text(&key_file), text(&image));
    assert!(run("rempart-restore", &["list", &backup_dir]).contains("block-storages/web"));
    run("rempart-restore", &["verify", &backup_dir, "--key-file", &key_file]);
    let time = run("rempart-restore", &["list", &backup_dir]);
    let time = time.lines().nth(1).and_then(|line| line.split_whitespace().nth(1)).expect("the oldest");
    let restore = ["restore", &*backup_dir, "--key-file", &key_file, "--time", time, "--output", &output];
    run("rempart-restore", &restore);
    let volume_file = lab.agent.data_dir.join("volumes").join(format!("{volume}.qcow2"));
    // The volume is larger, but the excess is all zeroes.
    qemu_img(&["compare", "-f", "qcow2", "-F", "qcow2", &output, &text(&volume_file)]);
}
