//! Opens the Ceph cluster of a release, which pins `pool.json` and the layout of RBD images: their names, base images, LUKS headers
//! and snapshots. It also pins the users and secret keys of S3 accounts.

use std::fs;

use rempart_model::gateway_user;
use rempart_tests::{Ceph, Cluster, ReleaseData, WAIT_TIMEOUT, database, until_some};

use super::{cli, files, read};

/// Starts the archive's Ceph cluster, if it has one, after adapting absolute paths to the directory that it was unpacked in.
pub(super) fn start(stored: &ReleaseData) -> Option<Ceph> {
    if !stored.name.ends_with("/ceph") {
        return None;
    }
    let config = read(stored, "ceph/ceph.conf");
    let old_root = config.lines().find_map(|line| line.strip_prefix("run_dir = ")?.strip_suffix("ceph"));
    let (old_root, new_root) = (old_root.expect("a directory"), stored.path("").display().to_string());
    for name in ["ceph/ceph.conf", "h1/pools/ceph/ceph.conf"] {
        fs::write(stored.path(name), read(stored, name).replace(old_root, &new_root)).expect("written");
    }
    let volumes: Vec<_> = files(stored, "h1/volumes").map(|entry| entry.path()).collect();
    for link in volumes.iter().filter(|path| path.is_symlink()) {
        let target = fs::read_link(link).expect("a link").display().to_string().replace(old_root, &new_root);
        fs::remove_file(link).and_then(|()| std::os::unix::fs::symlink(target, link)).expect("replaced");
    }
    Some(Ceph::start_existing(&stored.path("ceph")).expect("it starts"))
}

/// Checks that the release's S3 account, if it has one, keeps its secret key and still owns its bucket.
pub(super) fn check_s3_account(stored: &ReleaseData, cluster: &Cluster, ceph: &Ceph) {
    if !stored.path("s3-settings.txt").exists() {
        return;
    }
    let secret_line = |settings: &str| {
        let line = settings.lines().find(|line| line.contains("AWS_SECRET_ACCESS_KEY"));
        line.expect("a secret key").to_owned()
    };
    let settings = cli(stored, cluster, "s3 settings assets --authority-path ca.pem -w demo");
    assert_eq!(secret_line(&settings), secret_line(&read(stored, "s3-settings.txt")));

    let sql = "SELECT uid FROM resource WHERE kind = 'object-storage-account'";
    let uid = database::query(&cluster.layout, 1, sql).expect("an account");
    let user = gateway_user(uid.trim().parse().expect("a uid"));
    let buckets = ceph.run("radosgw-admin", &["bucket", "list", "--uid", &user]).expect("the user exists");
    assert!(buckets.contains("photos"), "{buckets}");
}

/// Restores the release's snapshots, and then deletes its volumes. The guests must have booted for the second time.
pub(super) async fn check_snapshots_and_deletion(stored: &ReleaseData, cluster: &Cluster, ceph: &Ceph) {
    let rempart = |line: &str| cli(stored, cluster, &format!("{line} -w demo"));
    for name in ["ceph-plain", "ceph-secret"] {
        for command in ["stop", "snapshot restore --yes", "start"] {
            rempart(&format!("{command} {name}"));
        }
        // The snapshot has the counter of the first boot.
        until_some(&format!("{name} to repeat its second boot"), WAIT_TIMEOUT, || async {
            let log = rempart(&format!("logs {name}"));
            if log.matches("released: boot 2").count() == 2 { Ok(()) } else { Err(log) }
        })
        .await;
        rempart(&format!("delete snapshot {name} --yes"));
    }
    for name in ["ceph-plain", "ceph-secret", "moved"] {
        rempart(&format!("remove {name} --yes"));
    }
    assert_eq!(ceph.run("rbd", &["ls"]).expect("a list"), "", "the base image goes with its last clone");
}
