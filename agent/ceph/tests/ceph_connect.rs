//! Tests connections against a real single-node cluster (`scripts/ceph`). One test covers them all, because the cluster takes
//! seconds to start.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use base64::Engine as _;
use rempart_ceph::{CephError, CephPool, CephTraffic, ConnectArguments, Health, connect};
use rempart_lab::{Ceph, CephRelease};
use rustix::process::Signal;

const TIMEOUT: Duration = Duration::from_secs(120);

struct TestCluster {
    ceph: Ceph,
    dir: tempfile::TempDir,
}

impl TestCluster {
    fn start() -> Self {
        let dir = tempfile::tempdir().expect("a temporary directory");
        Self { ceph: Ceph::start(&dir.path().join("ceph"), CephRelease::Installed).expect("a cluster"), dir }
    }

    fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    fn ceph(&self, arguments: &[&str]) -> String {
        self.ceph.run("ceph", arguments).expect("it succeeds")
    }

    fn connect(
        &self,
        host: &str,
        name: &str,
        pool: &str,
        keyring: Option<&Path>,
    ) -> Result<CephPool, CephError> {
        let arguments = ConnectArguments {
            user_keyring: keyring.map(Path::to_owned),
            ..self.ceph.connection(name, pool)
        };
        connect(&arguments, &self.path(host), host)
    }

    fn signal(&self, daemon: &str, signal: Signal) {
        self.ceph.signal(daemon, signal).expect("the daemon is running");
    }
}

fn succeed(command: &mut Command) -> String {
    let output = command.output().expect("the program starts");
    assert!(output.status.success(), "{command:?}: {}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).expect("text")
}

#[track_caller]
fn assert_refused<T: std::fmt::Debug>(outcome: Result<T, CephError>, expected: &str) {
    let message = outcome.expect_err(expected).to_string();
    assert!(message.contains(expected), "{message}");
}

#[test]
fn hosts_connect_to_pools_and_use_them() {
    let cluster = TestCluster::start();
    let pool = cluster.connect("host-1", "fast", "rbd", None).expect("connected");
    connection_holds_only_the_hosts_key(&cluster, &pool);
    maintenance_sets_noout_for_one_host(&cluster, &pool);
    status_reports_capacity_and_refreshes_monitors(&cluster, &pool);
    rbd_errors_are_classified(&pool);
    qemu_reaches_the_pool(&pool);
    traffic_is_encrypted_once_osds_refuse_clear_text(&cluster, &pool);
    revoked_host_loses_its_access(&cluster, &pool);
    successor_of_a_name_gets_another_key(&cluster);
    let second = second_pool_extends_the_user(&cluster, &pool);
    prepared_user_must_be_able_to_write(&cluster, &pool);
    replaced_pool_is_detected(&cluster, &second);
    calls_end_while_daemons_are_stopped(&cluster, &pool);
}

fn connection_holds_only_the_hosts_key(cluster: &TestCluster, pool: &CephPool) {
    let directory = cluster.path("host-1/pools/fast");
    assert_eq!(&CephPool::load(&directory).expect("loaded"), pool);
    assert_eq!(directory.metadata().expect("metadata").permissions().mode() & 0o777, 0o700);
    let key = base64::engine::general_purpose::STANDARD.encode(pool.key().expect("a key"));
    assert_eq!(key, cluster.ceph(&["auth", "get-key", "client.rempart-host-1"]).trim());
    let admin = cluster.ceph(&["auth", "get-key", "client.admin"]);
    for file in fs::read_dir(directory).expect("a directory").flatten() {
        assert!(!fs::read_to_string(file.path()).expect("text").contains(admin.trim()), "{file:?}");
    }
    assert_eq!(pool.rbd(&["ls"], TIMEOUT).expect("a list"), "", "the write check leaves no image");
}

fn maintenance_sets_noout_for_one_host(cluster: &TestCluster, pool: &CephPool) {
    let flags = || {
        let map: serde_json::Value =
            serde_json::from_str(&cluster.ceph(&["osd", "dump", "-f", "json"])).expect("JSON");
        map["crush_node_flags"].to_string()
    };
    pool.set_maintenance("host-1", true).expect("a host without OSDs needs no flag");
    cluster.ceph(&["osd", "crush", "add-bucket", "host-1", "host"]);
    pool.set_maintenance("host-1", true).expect("set");
    assert_eq!(flags(), r#"{"host-1":["noout"]}"#);
    assert_eq!(pool.status().expect("a status").health, Health::Ok);
    pool.set_maintenance("host-1", false).expect("cleared");
    assert_eq!(flags(), "{}");

    cluster.ceph(&["osd", "set-group", "noout", "host-1"]);
    pool.set_maintenance("host-1", false).expect("nothing to do");
    assert_ne!(flags(), "{}", "the administrator's flag stays");
}

fn revoked_host_loses_its_access(cluster: &TestCluster, pool: &CephPool) {
    let revoked = cluster.connect("stolen", "fast", "rbd", None).expect("connected");
    for _ in 0..2 {
        pool.revoke("stolen", &[[192, 0, 2, 7].into()]).expect("revoked");
    }
    revoked.rbd(&["ls"], TIMEOUT).expect_err("its key no longer works");
    assert!(cluster.ceph(&["osd", "blocklist", "ls"]).contains("192.0.2.7:0/0"));
    let map: serde_json::Value =
        serde_json::from_str(&cluster.ceph(&["mon", "dump", "-f", "json"])).expect("JSON");
    assert_refused(pool.revoke(map["mons"][0]["name"].as_str().expect("a name"), &[]), "is a Ceph monitor");
    let mut remove_admin = Command::new("ceph");
    remove_admin.arg("-c").arg(pool.config_file()).args(["--id", &pool.user, "auth", "rm", "client.admin"]);
    assert!(!remove_admin.output().expect("it starts").status.success());
}

fn successor_of_a_name_gets_another_key(cluster: &TestCluster) {
    let former = cluster.connect("reused", "fast", "rbd", None).expect("connected");
    let key = former.key().expect("a key");
    let again = cluster.connect("reused", "fast", "rbd", None).expect("connected again");
    assert_eq!(again.key().expect("a key"), key);
    let arguments = cluster.ceph.connection("fast", "rbd");
    let successor = connect(&arguments, &cluster.path("successor"), "reused").expect("connected");
    assert_ne!(successor.key().expect("a key"), key);
    successor.rbd(&["ls"], TIMEOUT).expect("the new key works");
    former.rbd(&["ls"], TIMEOUT).expect_err("the former key no longer does");
}

fn status_reports_capacity_and_refreshes_monitors(cluster: &TestCluster, pool: &CephPool) {
    let config = fs::read_to_string(pool.config_file()).expect("text");
    let removed_monitor = format!("mon_host = {}:3301,", pool.monitors[0].ip());
    let of_last_release = config.replace("ms_client_mode = secure crc\n", "");
    assert_ne!(of_last_release, config);
    fs::write(pool.config_file(), of_last_release.replace("mon_host = ", &removed_monitor)).expect("written");
    assert_eq!(CephPool::load(&cluster.path("host-1/pools/fast")).expect("loaded").monitors.len(), 2);

    let status = pool.status().expect("a status");
    assert_eq!(status.health, Health::Ok);
    assert!(status.free_bytes > 1 << 30 && status.used_bytes < 1 << 20, "{status:?}");
    assert_eq!(fs::read_to_string(pool.config_file()).expect("text"), config);

    cluster.ceph(&["osd", "set", "noout"]);
    assert_eq!(pool.status().expect("a status").health, Health::Warning(vec!["OSDMAP_FLAGS".to_owned()]));
}

fn rbd_errors_are_classified(pool: &CephPool) {
    let rbd = |arguments: &[&str]| pool.rbd(arguments, TIMEOUT);
    assert!(rbd(&["info", "disk"]).expect_err("no image").is_not_found());
    rbd(&["create", "--size=4M", "disk"]).expect("created");
    assert!(rbd(&["create", "--size=4M", "disk"]).expect_err("a duplicate").already_exists());
    rbd(&["snap", "create", "disk@first"]).expect("created");
    assert!(rbd(&["rm", "disk"]).expect_err("it has a snapshot").has_snapshots());

    for file in [pool.config_file(), pool.config_file().with_file_name("keyring")] {
        let hidden = file.with_extension("hidden");
        fs::rename(&file, &hidden).expect("renamed");
        let error = rbd(&["info", "disk"]).expect_err("a file is missing");
        assert!(!error.is_not_found(), "the image still exists: {error}");
        fs::rename(&hidden, &file).expect("renamed");
    }
}

/// Opens an image with the configuration file, and with the monitor's address and the key, as libvirt does.
fn qemu_reaches_the_pool(pool: &CephPool) {
    let image = format!("driver=rbd,pool={},image=disk,user={}", pool.pool, pool.user);
    let with_config = format!("{image},conf={}", pool.config_file().display());
    succeed(Command::new("qemu-img").args(["info", "--image-opts", &with_config]));

    let key = tempfile::NamedTempFile::new().expect("a file");
    fs::write(&key, pool.key().expect("a key")).expect("written");
    let secret = format!("secret,id=key,file={}", key.path().display());
    let (host, port) = (pool.monitors[0].ip(), pool.monitors[0].port());
    let is_encrypted = |config: &str| {
        let options =
            format!("{image},conf={config},key-secret=key,server.0.host={host},server.0.port={port}");
        let mut command = Command::new("qemu-img");
        command.args(["info", "--object", &secret, "--image-opts", &options]);
        let output = command.env("CEPH_ARGS", "--debug-ms=1 --log-to-stderr").output().expect("it works");
        assert!(output.status.success(), "{output:?}");
        let log = String::from_utf8(output.stderr).expect("it works");
        log.lines().find(|line| line.contains("ready entity=osd")).expect("it works").contains(" secure ")
    };
    let packaged = concat!(env!("CARGO_MANIFEST_DIR"), "/../../packaging/qemu/rempart-ceph.conf");
    assert_eq!(["/dev/null", packaged].map(is_encrypted), [false, true]);
}

fn traffic_is_encrypted_once_osds_refuse_clear_text(cluster: &TestCluster, pool: &CephPool) {
    for option in ["ms_cluster_mode", "ms_service_mode"] {
        assert_eq!(pool.secure_traffic("host-1").expect("it works"), CephTraffic::Clear);
        cluster.ceph(&["config", "set", "osd", option, "secure"]);
    }
    assert_eq!(pool.secure_traffic("host-1").expect("it works"), CephTraffic::Encrypted);
    cluster.ceph(&["config", "rm", "osd", "ms_service_mode"]);
}

fn second_pool_extends_the_user(cluster: &TestCluster, first: &CephPool) -> CephPool {
    assert_refused(cluster.connect("host-1", "slow", "other", None), "Ceph has no pool other");
    cluster.ceph(&["osd", "pool", "create", "other", "1"]);
    first.rbd(&["ls", "other"], TIMEOUT).expect_err("the user is confined to its pool");
    assert_refused(cluster.connect("host-1", "fast", "other", None), "already connected to another pool");
    assert_refused(cluster.connect("host-1", "slow", "rbd", None), "use that name");
    assert_refused(cluster.connect("host-1", "../slow", "other", None), "lower-case letters");

    let second = cluster.connect("host-1", "slow", "other", None).expect("connected");
    assert_ne!(second.id, first.id);
    assert_eq!(&cluster.connect("host-1", "fast", "rbd", None).expect("connected again"), first);
    let user = cluster.ceph(&["auth", "get", "client.rempart-host-1"]);
    assert!(user.contains(r#"osd = "profile rbd pool=rbd, profile rbd pool=other""#), "{user}");
    assert_eq!(user.matches("osd set-group").count(), 1, "{user}");
    second
}

fn prepared_user_must_be_able_to_write(cluster: &TestCluster, first: &CephPool) {
    let keyring = cluster.path("prepared.keyring");
    let user =
        ["auth", "get-or-create", "client.prepared", "mon", "profile rbd", "osd", "profile rbd pool=rbd"];
    fs::write(&keyring, cluster.ceph(&user)).expect("written");
    assert_refused(
        cluster.connect("host-2", "slow", "other", Some(&keyring)),
        "cannot write to Ceph pool other",
    );
    assert_eq!(fs::read_dir(cluster.path("host-2/pools")).expect("a directory").count(), 0);
    let admin = cluster.path("ceph/admin.keyring");
    assert_refused(cluster.connect("host-2", "fast", "rbd", Some(&admin)), "--admin-keyring");

    let pool = cluster.connect("host-2", "fast", "rbd", Some(&keyring)).expect("connected");
    assert_eq!((pool.id, pool.user.as_str()), (first.id, "prepared"));
}

fn replaced_pool_is_detected(cluster: &TestCluster, pool: &CephPool) {
    cluster.ceph(&["osd", "pool", "rm", "other", "other", "--yes-i-really-really-mean-it"]);
    assert_refused(pool.status(), "has no pool other");
    let error = pool.rbd(&["info", "disk"], TIMEOUT).expect_err("no pool");
    assert!(!error.is_not_found(), "a missing pool is not a missing image: {error}");
    cluster.ceph(&["osd", "pool", "create", "other", "1"]);
    assert_refused(pool.status(), "is not the pool that was connected");
}

fn calls_end_while_daemons_are_stopped(cluster: &TestCluster, pool: &CephPool) {
    cluster.signal("osd", Signal::STOP);
    let error = pool.rbd(&["info", "disk"], Duration::from_secs(1)).expect_err("the OSD is stopped");
    assert!(matches!(error, CephError::TimedOut { .. }), "{error}");
    cluster.signal("mgr", Signal::STOP);
    pool.status().expect("the status needs only a monitor");

    cluster.signal("mon", Signal::STOP);
    // The pause outlasts the first attempt. `volumes::ceph` in the end-to-end tests covers a lasting outage.
    std::thread::scope(|scope| {
        let status = scope.spawn(|| pool.status());
        pool.rbd(&["ls", "--client-mount-timeout=60"], Duration::from_secs(16))
            .expect_err("the monitor is stopped");
        cluster.signal("mon", Signal::CONT);
        status.join().expect("no panic").expect("one slow query is no outage");
    });
}
