//! A pool that is really full: a tmpfs of a few pages under the volumes, in a mount namespace of the test's own.

use super::*;
use crate::disk::driver::file::FileVolume;
use crate::disk::driver::{VolumeContent, VolumeDriver as _};
use std::process::Command;

/// Set inside of the namespace.
const IN_NAMESPACE: &str = "REMPART_TEST_OWN_MOUNTS";

fn run(program: &str, arguments: &[&str]) {
    let output = Command::new(program).args(arguments).output().unwrap();
    assert!(output.status.success(), "{program} {arguments:?}: {}", String::from_utf8_lossy(&output.stderr));
}

/// Returns whether this process has its own mounts. Otherwise runs the current test in such a process.
fn has_own_mounts() -> bool {
    if std::env::var_os(IN_NAMESPACE).is_some() {
        return true;
    }
    // A namespace is a process's, and so this test runs itself again; its mounts end with it.
    let temp = tempfile::tempdir().unwrap();
    let output = Command::new("unshare")
        .args(["--map-root-user", "--mount"])
        .arg(std::env::current_exe().unwrap())
        .args(["--exact", std::thread::current().name().unwrap(), "--nocapture"])
        .env(IN_NAMESPACE, "1")
        .env("TMPDIR", temp.path())
        .output()
        .unwrap();
    let (stdout_text, why) =
        (String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
    assert!(output.status.success() && stdout_text.contains("1 passed"), "{stdout_text}{why}");
    false
}

#[test]
fn two_bitmaps_on_a_full_disk_do_not_block_a_rollback() {
    if !has_own_mounts() {
        return;
    }
    let (temp, snapshot) = (tempfile::tempdir().unwrap(), Uuid::from_u128(1));
    let directory = temp.path().to_str().unwrap();
    run("mount", &["-t", "tmpfs", "-o", "size=8m", "tmpfs", directory]);
    let path = temp.path().join("v.qcow2");
    let (file, driver) = (path.to_str().unwrap(), FileVolume::new(path.clone(), None));
    driver.create(1 << 30, VolumeContent::Blank).unwrap();
    run("qemu-io", &["-f", "qcow2", "-c", "write -P 1 0 1M", file]);
    driver.take_snapshot(snapshot).unwrap();
    // The agent crashed during a checkpoint. The guest then used up the file's free clusters, and was killed.
    ["rempart-a", "rempart-b"].into_iter().for_each(|name| driver.bitmaps().unwrap().add(name).unwrap());
    let writes = (0..8).map(|cluster| format!("write -P 2 {}k 64k", cluster * 64));
    let commands = writes.chain(["flush".into(), "sigraise 9".into()]).flat_map(|line| ["-c".into(), line]);
    Command::new("qemu-io").args(["-f", "qcow2"]).args(commands).arg(file).output().unwrap();
    std::fs::write(temp.path().join("filler"), vec![1; 8 << 20]).unwrap_err();
    driver.bitmaps().unwrap().prune(None).expect_err("QEMU cannot remove either bitmap");

    driver.restore_snapshot(snapshot).unwrap();
    run("qemu-io", &["-f", "qcow2", "-c", "read -P 1 0 1M", file]);
    assert!(driver.bitmaps().unwrap().names().unwrap().is_empty());
}

#[test]
fn unsaved_tpm_on_a_full_disk_does_not_block_a_deletion() {
    if !has_own_mounts() {
        return;
    }
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let _context = runtime.enter();
    let host = TestHost::new();
    let volumes = host.volume_file().parent().unwrap().to_path_buf();
    std::fs::create_dir_all(&volumes).unwrap();
    run("mount", &["-t", "tmpfs", "-o", "size=1m", "tmpfs", volumes.to_str().unwrap()]);
    let windows = super::tpm::WindowsHost::new(&host);
    std::fs::write(volumes.join("filler"), vec![1; 1 << 20]).unwrap_err();
    windows.seal();
    [Action::PowerOff, Action::Undefine].iter().for_each(|action| windows.run(&action(INSTANCE)));
    assert!(host.hypervisor.domain(INSTANCE).is_none());
}

#[test]
fn volume_that_does_not_fit_is_reported_and_created_once_space_is_free() {
    if has_own_mounts() {
        tokio::runtime::Runtime::new().unwrap().block_on(create_on_a_full_disk());
    }
}

async fn create_on_a_full_disk() {
    let host = TestHost::new();
    let agent = host.agent("boot-1");
    let volumes = host.volume_file().parent().unwrap().to_path_buf();
    let directory = volumes.to_str().unwrap();
    run("mount", &["-t", "tmpfs", "-o", "size=64k", "tmpfs", directory]);
    agent.want(|_| {});
    let observed = agent.wait_for(|observed| volume_failure(observed) == Some("PoolFull")).await;
    let failure = observed.volumes[&VOLUME].failure.as_ref().unwrap();
    assert!(failure.detail.contains("No space left on device"), "an operator's words: {failure:?}");
    assert!(failure.detail.contains(directory), "and where: {failure:?}");
    assert!(failure.message.contains("pool is full") && !failure.message.contains('/'), "{failure:?}");
    // The instance on that volume reports why it does not run.
    let observed = agent.wait_for(|observed| failure_of(observed) == Some("VolumeUnavailable")).await;
    let failure = observed.instances[&INSTANCE].failure.as_ref().unwrap();
    assert!(failure.message.contains("pool is full"), "{failure:?}");
    assert!(!host.volume_file().exists());
    assert_eq!(host.hypervisor.starts(), 0);

    run("mount", &["-o", "remount,size=4m", directory]);
    agent.wait_for_running(true, 1).await;
    agent.wait_for(|observed| volume_failure(observed).is_none() && failure_of(observed).is_none()).await;
    let left: Vec<_> = std::fs::read_dir(&volumes).unwrap().map(|entry| entry.unwrap().path()).collect();
    assert_eq!(left, [host.volume_file()], "nothing unfinished stays");
    agent.end().await;
}
