//! Tests that backups read only the changes to a volume, and still restore to what its guest sees.

use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};

use rempart_tests::{released_programs, tenant_command};

use super::backups::{backup, verified};
use super::export::succeeds;
use super::random_operations::migration::OtherHost;
use super::random_operations::set_data_volumes;
use super::*;
use crate::restore::Operator;

/// Keeps the periodic full read out of a test that asserts what is read.
pub(super) const NO_FULL_READS: (&str, &str) = ("REMPART_AGENT_BACKUP_FULL_READ_DAYS", "65535");

/// The sectors that change between backups, each in a chunk of its own.
const SECTORS: [u64; 8] = [65_536, 81_919, 100_000, 250_000, 500_000, 1_000_000, 1_500_000, 2_097_151];

/// The part of a volume that a backup has to read.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) enum Reads {
    Changes,
    Everything,
    /// A fault may or may not have interrupted the tracking.
    Either,
}

/// Backups of one volume of the instance `web`.
pub(super) struct BackupSeries {
    volume: &'static str,
    target: PathBuf,
    count: usize,
    writes: usize,
}

impl BackupSeries {
    pub(super) fn new(volume: &'static str, target: &Path) -> Self {
        Self { volume, target: target.to_owned(), count: 0, writes: 0 }
    }

    pub(super) fn newest(&self) -> Urn {
        backup(&format!("{}-{}", self.volume, self.count))
    }

    async fn run_in_guest(&self, lab: &Lab, line: &str, expected: &str) {
        Shell::open(lab, &booted(lab, "web", 1).await)
            .run(&volume_uid(lab, self.volume).await, line, expected)
            .await;
    }

    /// Has the guest overwrite the next sector. They take turns, so that a later write does not hide a missed one.
    pub(super) async fn write(&mut self, lab: &Lab) {
        self.writes += 1;
        let sector = SECTORS[self.writes % SECTORS.len()];
        self.run_in_guest(
            lab,
            &format!("dd if=/dev/urandom of=$d count=1 seek={sector} oflag=direct conv=fsync"),
            "1+0 records out",
        )
        .await;
    }

    async fn request(&mut self, lab: &Lab) {
        self.count += 1;
        let spec = json!({ "blockStorageRef": format!("block-storages/{}", self.volume) });
        lab.alice.put(&self.newest(), &json!({ "spec": spec })).await.expect("accepted");
    }

    async fn back_up(&mut self, lab: &Lab, reads: Reads) {
        self.request(lab).await;
        self.wait_until_stored(lab, reads).await;
    }

    async fn wait_until_stored(&self, lab: &Lab, reads: Reads) {
        let status =
            lab.wait_for_status(&self.newest(), "to be stored", |status| status["state"] == "active").await;
        let [read_mb, size_gb] = ["readMB", "sizeGB"].map(|field| status[field].as_u64());
        match reads {
            Reads::Changes => assert!(read_mb.is_some_and(|read_mb| read_mb <= 64), "{status}"),
            Reads::Everything => assert_eq!(read_mb, size_gb.map(|size_gb| size_gb << 10), "{status}"),
            Reads::Either => {}
        }
    }

    /// Changes the volume, backs it up, restores that backup, and has the guest compare it with its disk.
    pub(super) async fn check(&mut self, lab: &Lab, reads: Reads) {
        self.write(lab).await;
        self.back_up(lab, reads).await;
        let dir = tempfile::tempdir().expect("a directory");
        let [key, image] = ["key", "image"].map(|name| dir.path().join(name).display().to_string());
        std::fs::write(&key, workspace_key(lab, &self.target)).expect("a file");
        let (target, volume) = (self.target.to_string_lossy(), volume_uid(lab, self.volume).await);
        run(
            "rempart-restore",
            &[
                "restore",
                &target,
                "--key-file",
                &key,
                "--volume",
                &volume,
                "--format",
                "raw",
                "--output",
                &image,
            ],
        );
        let image = std::fs::File::open(image).expect("it was restored");
        let restored = SECTORS.map(|sector| {
            let mut bytes = [0; 512];
            image.read_exact_at(&mut bytes, sector * 512).expect("a sector");
            bytes
        });
        let sectors = SECTORS.map(|sector| sector.to_string()).join(" ");
        let read = format!(
            "for s in {sectors}; do dd if=$d count=1 skip=$s iflag=direct 2>/dev/null; done | sha256sum"
        );
        self.run_in_guest(lab, &read, &sha256_of(restored.as_flattened())).await;
    }

    /// Has an agent of the last release create the next backup.
    pub(super) async fn check_with_older_agent(&mut self, lab: &mut Lab) {
        let Some(programs) = released_programs() else { return };
        replace_agent(lab, Some(programs.join("rempart-agent"))).await;
        self.check(lab, Reads::Changes).await;
        replace_agent(lab, None).await;
    }
}

async fn replace_agent(lab: &mut Lab, program: Option<PathBuf>) {
    lab.kill_agent();
    lab.agent.program = program;
    lab.start_agent();
    until_some("the agent to connect", WAIT_TIMEOUT, || async {
        let host = lab.operator.get(&Urn::global(Kind::Host, &lab.agent.host)).await.expect("it exists");
        let status = host.status.unwrap_or_default();
        let is_current =
            status.to_string().contains(concat!("\"agentVersion\":\"", env!("CARGO_PKG_VERSION")));
        if is_current == lab.agent.program.is_none() { Ok(()) } else { Err(status.to_string()) }
    })
    .await;
}

pub(super) async fn stop(lab: &Lab) {
    lab.alice.act(&instance("web"), "stop").await.expect("accepted");
    let is_off = |status: &Value| status["powerState"] == "off" && status["state"] == "active";
    lab.wait_for_status(&instance("web"), "to be off", is_off).await;
}

async fn start(lab: &Lab, boots: usize) {
    lab.alice.act(&instance("web"), "start").await.expect("accepted");
    booted(lab, "web", boots).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn tracking_outlasts_a_stop_and_an_interrupted_export_on_an_encrypted_volume() {
    let mut lab = Lab::open_with(1, &[NO_FULL_READS]).await;
    let target = create_backup_target(&lab.operator, "main").await;
    create_sku(&lab.operator, "zz-safe", &[("encryption", "luks")]).await;
    let uid = start_guest(&lab, "web").await;
    let of_size = |size_gb: u32| json!({ "spec": { "sizeGB": size_gb, "skuRef": "skus/zz-safe" } });
    lab.alice.put(&volume("data"), &of_size(1)).await.expect("a volume");
    attach(&lab, "web", &["data"]).await;
    lab.wait_until_active(&instance("web")).await;
    let mut series = BackupSeries::new("data", target.path());
    series.check(&lab, Reads::Everything).await;

    // An agent that dies while it reads a bitmap leaves these behind.
    let node = "rempart-changes";
    for (command, arguments) in [
        ("blockdev-add", json!({ "driver": "null-co", "node-name": node })),
        ("nbd-server-start", json!({ "addr": { "type": "unix", "data": { "path": "/run/libvirt/left" } } })),
        ("block-export-add", json!({ "type": "nbd", "id": node, "node-name": node, "name": "" })),
    ] {
        let command = json!({ "execute": command, "arguments": arguments }).to_string();
        assert!(
            lab.hypervisor
                .virsh(&["qemu-monitor-command", &uid, &command])
                .expect("it runs")
                .contains("return")
        );
    }
    series.check(&lab, Reads::Changes).await;

    series.write(&lab).await;
    stop(&lab).await;
    series.back_up(&lab, Reads::Changes).await;
    start(&lab, 2).await;
    series.write(&lab).await;
    lab.kill_agent();
    lab.start_agent();
    series.check(&lab, Reads::Changes).await;

    // QEMU would refuse to grow a disk whose bitmap it found inconsistent.
    stop(&lab).await;
    start(&lab, 3).await;
    series.write(&lab).await;
    lab.cut_host_power();
    lab.boot_host();
    booted(&lab, "web", 4).await;
    lab.alice.put(&volume("data"), &of_size(2)).await.expect("it may grow");
    lab.wait_for_status(&volume("data"), "to have grown", |status| status["sizeGB"] == 2).await;
    series.check(&lab, Reads::Everything).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn tracking_outlasts_a_restart_of_the_leader_and_a_concurrent_export() {
    let mut lab = Lab::open_with(1, &[NO_FULL_READS]).await;
    let target = create_backup_target(&lab.operator, "main").await;
    let uid = start_guest(&lab, "web").await;
    let data = new_volume(&lab, "web", "data").await;
    let mut series = BackupSeries::new("data", target.path());
    series.back_up(&lab, Reads::Everything).await;

    series.write(&lab).await;
    lab.cluster.kill(1);
    lab.cluster.start_controller(1).expect("it starts");
    lab.cluster.ready(1).await.expect("it is ready");
    series.back_up(&lab, Reads::Changes).await;

    Shell::open(&lab, &uid).write(&data, "kept").await;
    let home = tempfile::tempdir().expect("a home");
    let mut command = tenant_command(&lab.cluster, home.path(), "export out");
    let export = tokio::task::spawn_blocking(move || stdout_of(&mut command));
    while !export.is_finished() {
        series.back_up(&lab, Reads::Changes).await;
    }
    export.await.expect("the export succeeds");
    series.check(&lab, Reads::Changes).await;

    let before = lab.domains();
    succeeds(&lab, home.path(), "import out -w back");
    succeeds(&lab, home.path(), "start web -w back");
    let imported = lab.new_domain(&before).await;
    lab.wait_for_console(&imported, "tiny: ready").await;
    Shell::open(&lab, &imported).check(&data, "kept").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_full_read_repairs_and_reports_a_write_that_the_bitmap_missed() {
    let mut lab = Lab::open_with(1, &[NO_FULL_READS]).await;
    let target = create_backup_target(&lab.operator, "main").await;
    let uid = start_guest(&lab, "web").await;
    let file = path_of(&lab, &new_volume(&lab, "web", "data").await);
    let mut series = BackupSeries::new("data", target.path());
    series.back_up(&lab, Reads::Everything).await;
    series.write(&lab).await;

    let monitor = |command: Value| {
        lab.hypervisor.virsh(&["qemu-monitor-command", &uid, &command.to_string()]).expect("it runs")
    };
    let disks: Value = serde_json::from_str(&monitor(json!({ "execute": "query-block" }))).expect("JSON");
    let mut disks = disks["return"].as_array().expect("a list").iter().map(|disk| &disk["inserted"]);
    let disk = disks.find(|disk| disk["file"] == *file).expect("the volume");
    let bitmap = json!({ "node": disk["node-name"], "name": disk["dirty-bitmaps"][0]["name"] });
    monitor(json!({ "execute": "block-dirty-bitmap-clear", "arguments": bitmap }));
    series.back_up(&lab, Reads::Changes).await;

    lab.kill_agent();
    lab.agent.environment.push((NO_FULL_READS.0, "0".to_owned()));
    lab.start_agent();
    series.back_up(&lab, Reads::Everything).await;
    for (name, expected) in [("data-1", ""), ("data-2", "UntrackedChanges"), ("data-3", "")] {
        verified(&lab, name).await;
        assert_eq!(
            reason(&lab.wait_for_status(&backup(name), "to exist", |_| true).await),
            expected,
            "{name}"
        );
    }
    check_warnings(&lab).await;
    lab.kill_agent();
    lab.agent.environment.pop();
    lab.start_agent();
    // Without the complete backup, the next one builds on the suspect one.
    delete(&lab, &backup("data-3")).await;
    series.check(&lab, Reads::Everything).await;
    series.check(&lab, Reads::Changes).await;
}

/// Checks that nobody relies unawares on the suspect backup `data-2`, or on an old backup whose name is reused.
async fn check_warnings(lab: &Lab) {
    let home = tempfile::tempdir().expect("a home");
    for (line, expected) in [
        ("backup restore data-2 suspect", "untracked changes"),
        ("run copy --backup data-2 --no-network --dry-run", "untracked changes"),
        ("backup create data-3 --volume data", "already exists and was taken at"),
        ("backup create data-3 --volume data --target main", "It read 1"),
        ("backup create data-3 --volume data --target other", "different source or options"),
    ] {
        let output =
            tenant_command(&lab.cluster, home.path(), &format!("{line} -w w")).output().expect("it runs");
        assert!(String::from_utf8_lossy(&output.stderr).contains(expected), "{line}: {output:?}");
    }
    let findings = lab.operator.installation().await.expect("its status").findings;
    assert!(findings.iter().any(|finding| finding.symptom == "untracked-changes"), "{findings:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn backups_in_a_directory_pool_follow_a_new_leader_a_restore_and_a_failover() {
    let pool = tempfile::Builder::new().prefix("rp").tempdir_in("/tmp").expect("a directory");
    std::fs::create_dir(pool.path().join("volumes")).expect("a directory");
    let pools = format!("nas={}", pool.path().display());
    let environment = [NO_FULL_READS, ("REMPART_AGENT_POOLS", &pools)];
    let mut lab = Lab::open_with(3, &environment).await;
    let target = create_backup_target(&lab.operator, "main").await;
    create_sku(&lab.operator, "shared", &[("pool", "nas")]).await;
    let home = tempfile::tempdir().expect("a home");
    succeeds(&lab, home.path(), "run web -w w --image tiny --volume-sku shared --no-network --timeout 120");
    lab.alice
        .put(&volume("data"), &json!({ "spec": { "sizeGB": 1, "skuRef": "skus/shared" } }))
        .await
        .expect("a volume");
    set_data_volumes(&lab, &["data"]).await;
    lab.wait_until_active(&instance("web")).await;
    let mut other = OtherHost::start(&lab, &environment);
    let mut series = BackupSeries::new("data", target.path());
    series.check(&lab, Reads::Everything).await;
    let keys = Operator::with_backup(&lab.cluster.layout, 1);

    // Without its agent, the backup is still waiting when the leader dies.
    series.write(&lab).await;
    lab.kill_agent();
    series.request(&lab).await;
    let operators = [1, 2, 3].map(|id| lab.cluster.client(id, "operator").expect("a client"));
    let leader = lab.cluster.leader(&operators).await;
    lab.cluster.kill(leader);
    let successor = lab.cluster.leader(&operators).await;
    [lab.operator, lab.alice] =
        ["operator", "alice"].map(|user| lab.cluster.client(successor, user).expect("a client"));
    lab.start_agent();
    series.wait_until_stored(&lab, Reads::Changes).await;
    series.check(&lab, Reads::Changes).await;

    series.write(&lab).await;
    (lab.operator, lab.alice) = keys.replace_controllers(&mut lab.cluster).await;
    series.check(&lab, Reads::Everything).await;
    series.check(&lab, Reads::Changes).await;

    series.write(&lab).await;
    other.fail_over(&mut lab).await;
    series.check(&lab, Reads::Everything).await;
    series.check(&lab, Reads::Changes).await;
}
