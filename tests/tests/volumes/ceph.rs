//! Tests volumes in a real Ceph cluster that two hosts share, with checks inside the guest.

use rempart_api::fleet::CephState;
use rempart_tests::{Agent, Ceph, lab_host, until};
use rustix::process::Signal;

use super::backups::{backup, verified};
use super::export::succeeds;
use super::random_operations::migration::OtherHost;
use super::*;

/// A cluster that holds the volumes of the SKU `le500`, and those of the encrypted SKU `zz-safe`.
pub(super) struct CephStorage {
    cluster: Ceph,
    _dir: tempfile::TempDir,
}

impl CephStorage {
    pub(super) async fn start(lab: &Lab) -> Self {
        let dir = tempfile::tempdir().expect("a directory");
        let storage = Self {
            cluster: Ceph::start(&dir.path().join("ceph"), rempart_lab::CephRelease::Installed)
                .expect("a cluster"),
            _dir: dir,
        };
        let sku = Urn::in_tenant(Kind::StorageSku, "public", "seca.le500");
        let spec = lab.operator.get(&sku).await.expect("it exists").spec;
        let body = json!({ "spec": spec, "extensions": { "rempart.storage/pool": "ceph" } });
        lab.operator.put(&sku, &body).await.expect("accepted");
        create_sku(&lab.operator, "zz-safe", &[("pool", "ceph"), ("encryption", "luks")]).await;
        storage.connect(lab, &lab.agent).await;
        storage
    }

    /// Connects a running host, and waits until it reports a healthy pool.
    pub(super) async fn connect(&self, lab: &Lab, agent: &Agent) {
        self.cluster.connect(&agent.data_dir, &agent.host).expect("connected");
        let host = Urn::global(Kind::Host, &agent.host);
        until_some("the host to report the pool", WAIT_TIMEOUT, || async {
            let pools = lab.operator.installation().await.expect("its status").pools;
            let is_healthy = |status: &rempart_api::fleet::PoolStatus| {
                status.hosts.contains(&agent.host)
                    && status.pool.ceph.as_ref().is_some_and(|health| health.state == CephState::Ok)
            };
            if pools.iter().any(is_healthy) { Ok(()) } else { Err(format!("{pools:?}")) }
        })
        .await;
        // Volumes count at their full size, though the guests write a few MB.
        let mut spec = lab.operator.get(&host).await.expect("it exists").spec;
        spec["overcommit"] = json!({ "diskPercent": 1000 });
        lab.operator.put(&host, &json!({ "spec": spec })).await.expect("accepted");
    }

    fn run(&self, program: &str, line: &str) -> String {
        self.cluster.run(program, &line.split(' ').collect::<Vec<_>>()).expect("it succeeds")
    }

    fn signal(&self, signal: Signal) {
        ["osd", "mon"].into_iter().for_each(|daemon| self.cluster.signal(daemon, signal).expect("it runs"));
    }
}

async fn put_volume(lab: &Lab, name: &str, sku: &str, size_gb: u32, extensions: Value) {
    let body =
        json!({ "spec": { "sizeGB": size_gb, "skuRef": format!("skus/{sku}") }, "extensions": extensions });
    lab.alice.put(&volume(name), &body).await.expect("a volume");
}

/// Sets the data volumes of `web`, and returns the uid of the last one.
async fn attached(lab: &Lab, volumes: &[&str]) -> String {
    attach(lab, "web", volumes).await;
    lab.wait_until_active(&instance("web")).await;
    volume_uid(lab, volumes.last().expect("a volume")).await
}

async fn wait_for_findings(lab: &Lab, description: &str, condition: impl Fn(&str) -> bool) {
    until_some(description, WAIT_TIMEOUT, || async {
        let found = format!("{:?}", lab.operator.installation().await.expect("its status").findings);
        if condition(&found) { Ok(()) } else { Err(found) }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn guest_runs_and_moves_on_ceph() {
    let often = [("REMPART_AGENT_LOOK_EVERY_SECONDS", "2")];
    let mut lab = Lab::open_with(1, &often).await;
    let ceph = CephStorage::start(&lab).await;
    let uid = start_guest(&lab, "web").await;
    put_volume(&lab, "data", "zz-safe", 1, json!({})).await;
    let data = attached(&lab, &["data"]).await;
    Shell::open(&lab, &uid).write(&data, "first").await;
    take_snapshot(&mut lab, "s", json!({ "instanceRef": "instances/web" }), None).await;
    put_volume(&lab, "data", "zz-safe", 2, json!({})).await;
    lab.wait_for_status(&volume("data"), "to have grown", |status| status["sizeGB"] == 2).await;
    Shell::open(&lab, &uid).write(&data, "second").await;

    let mut other = OtherHost::start(&lab, &often);
    ceph.connect(&lab, &other.agent).await;
    ceph.run("ceph", "osd crush add-bucket h1 host");
    let has_noout = || ceph.run("ceph", "osd dump -f json").contains(r#""h1":["noout"]"#);
    lab.operator.act(&lab_host(), "drain").await.expect("accepted");
    let status = lab.wait_for_host("to be drained", |status| status["drain"]["settled"] == true).await;
    assert_eq!(status["drain"]["remaining"], json!([]), "{status}");
    assert!(lab.volumes().is_empty(), "{:?}", lab.volumes());
    until("noout to be set", WAIT_TIMEOUT, has_noout).await;
    lab.operator.act(&lab_host(), "uncordon").await.expect("accepted");
    until("noout to be cleared", WAIT_TIMEOUT, || !has_noout()).await;

    other.follow(&mut lab, "web").await;
    let definition = lab.hypervisor.virsh(&["dumpxml", &uid]).expect("it runs");
    assert_eq!(definition.matches("username='rempart-h2'").count(), 2, "{definition}");
    let mut shell = Shell::open(&lab, &uid);
    shell.run(&data, "echo sectors $(cat /sys/block/${d#/dev/}/size)", "sectors 4194304").await;
    // Small reads, of a sector next to a written one and of the last one.
    let unwritten = "echo x | dd of=$d bs=512 seek=1000001 conv=sync,fsync oflag=direct 2>/dev/null; \
        echo unwritten-$(for n in 1000000 4194303; do dd if=$d skip=$n count=1 iflag=direct 2>/dev/null; done | tr -d '\\0' | wc -c)";
    shell.run(&data, unwritten, "unwritten-0").await;
    shell.check(&data, "second").await;
    shell.write(&data, "third").await;
    shell.check(&data, "third").await;
    drop(shell);
    assert_eq!(lab.boot_count(&uid), 1);

    delete(&lab, &snapshot("s")).await;
    lab.delete("web").await;
    delete(&lab, &volume("data")).await;
    assert_eq!(ceph.run("rbd", "ls"), "", "not even the base image is left");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn volumes_in_ceph_are_backed_up_exported_and_rolled_back() {
    let mut lab = Lab::open(1).await;
    let (ceph, home) = (CephStorage::start(&lab).await, tempfile::tempdir().expect("a home"));
    let _backup_dir = create_backup_target(&lab.operator, "main").await;
    let uid = start_guest(&lab, "web").await;
    put_volume(&lab, "data", "zz-safe", 1, json!({})).await;
    let data = attached(&lab, &["data"]).await;
    let of_instance = json!({ "instanceRef": "instances/web" });
    for word in ["first", "second"] {
        Shell::open(&lab, &uid).write(&data, word).await;
        lab.alice.put(&backup(word), &json!({ "spec": of_instance })).await.expect("accepted");
        verified(&lab, word).await;
        let snapshots = || ceph.run("rbd", &format!("snap ls --format=json volume-{data}"));
        let is_only_kept =
            |listed: String| listed.matches(r#""name":"#).count() == 1 && listed.contains("backup-");
        until("the backup's snapshot to be kept", WAIT_TIMEOUT, || is_only_kept(snapshots())).await;
    }
    take_snapshot(&mut lab, "s", of_instance, Some(true)).await;
    Shell::open(&lab, &uid).write(&data, "third").await;
    put_volume(&lab, "first", "le500", 1, json!({ "rempart.storage/backup": "first/data" })).await;
    put_volume(&lab, "second", "zz-safe", 1, json!({ "rempart.storage/backup": "second/data" })).await;
    put_volume(&lab, "copy", "zz-safe", 1, json!({ "rempart.storage/snapshot": "s/data" })).await;
    for (name, word) in [("first", "first"), ("second", "second"), ("copy", "second")] {
        let restored = attached(&lab, &["data", name]).await;
        Shell::open(&lab, &uid).check(&restored, word).await;
    }
    attached(&lab, &["data"]).await;
    for name in ["first", "second", "copy"] {
        delete(&lab, &volume(name)).await;
    }

    succeeds(&lab, home.path(), "export out");
    let exported = home.path().join("out/w/disks/data.qcow2");
    assert!(exported.metadata().expect("a disk").len() < 32 << 20, "unwritten ranges are left out");
    let raw = home.path().join("data.raw");
    let (from, to) = (format!("if={}", exported.display()), format!("of={}", raw.display()));
    qemu_img(&["dd", "-f", "qcow2", "-O", "raw", "bs=1M", &format!("count={WRITTEN_MIB}"), &from, &to]);
    assert!(std::fs::read(raw).expect("it was read") == content("third"));

    succeeds(&lab, home.path(), "stop web -w w --timeout 120");
    succeeds(&lab, home.path(), "snapshot restore s -w w --yes --timeout 120");
    delete(&lab, &snapshot("s")).await;
    succeeds(&lab, home.path(), "volume encrypt web -w w --timeout 120");
    let images = ceph.run("rbd", "ls");
    assert!(!images.contains(".plain") && !images.contains("base-"), "{images}");
    succeeds(&lab, home.path(), "start web -w w --timeout 120");
    booted(&lab, "web", 2).await;
    let mut shell = Shell::open(&lab, &uid);
    shell.check(&data, "second").await;
    shell.write(&data, "synced").await;
    drop(shell);
    lab.cut_host_power();
    lab.boot_host();
    booted(&lab, "web", 3).await;
    Shell::open(&lab, &uid).check(&data, "synced").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn unreachable_ceph_stalls_only_its_own_volumes() {
    let mut lab = Lab::open_with(1, &[("REMPART_AGENT_VCPUS", "16")]).await;
    let (ceph, home) = (CephStorage::start(&lab).await, tempfile::tempdir().expect("a home"));
    create_sku(&lab.operator, "zz-local", &[]).await;
    let uid = start_guest(&lab, "web").await;
    let data = new_volume(&lab, "web", "data").await;
    ceph.run("ceph", "osd set nodown");
    wait_for_findings(&lab, "the warning", |found| found.contains("HEALTH_WARN (OSDMAP_FLAGS)")).await;
    ceph.run("ceph", "osd pause");
    let is_urgent = |finding: &str| finding.contains("PAUSED") && finding.contains("urgency: Now");
    wait_for_findings(&lab, "the pause", |found| found.split("Finding").any(is_urgent)).await;
    ceph.run("ceph", "osd unpause");

    ceph.signal(Signal::STOP);
    let write = "(sh -c 'yes stalled | head -c 4194304' >/run/s; dd if=/run/s of=$d bs=1M conv=fsync; echo $? >/run/status) 2>/dev/null & true";
    Shell::open(&lab, &uid).run(&data, write, "").await;
    // More steps than any worker pool has threads.
    for number in 0..10 {
        put_volume(&lab, &format!("v{number}"), "le500", 1, json!({})).await;
        let body = lab.instance_body(&format!("v{number}"), json!({}));
        lab.alice.put(&instance(&format!("v{number}")), &body).await.expect("an instance");
    }
    succeeds(
        &lab,
        home.path(),
        "run local -w w --image tiny --volume-sku zz-local --no-network --timeout 50",
    );
    wait_for_findings(&lab, "the outage", |found| found.contains("Storage pool ceph on h1 cannot be used"))
        .await;
    lab.kill_agent();
    lab.start_agent();
    booted(&lab, "local", 1).await;
    succeeds(&lab, home.path(), "stop local -w w --timeout 50");

    ceph.signal(Signal::CONT);
    let mut shell = Shell::open(&lab, &uid);
    shell.run(&data, "wait; echo status-$(cat /run/status)", "status-0").await;
    shell.check(&data, "stalled").await;
    wait_for_findings(&lab, "the recovery", |found| !found.contains("cannot be used")).await;
    for name in ["v0", "v9", "web"] {
        lab.wait_until_active(&instance(name)).await;
    }
    assert_eq!(lab.boot_count(&uid), 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn full_ceph_is_emptied_after_an_agent_restart() {
    let mut lab = Lab::open(1).await;
    let (ceph, home) = (CephStorage::start(&lab).await, tempfile::tempdir().expect("a home"));
    let uid = start_guest(&lab, "web").await;
    let data = new_volume(&lab, "web", "data").await;
    succeeds(&lab, home.path(), "snapshot create s --instance web -w w --timeout 120");
    for threshold in ["nearfull", "backfillfull", "full"] {
        ceph.run("ceph", &format!("osd set-{threshold}-ratio 0.001"));
    }
    wait_for_findings(&lab, "a full pool", |found| found.contains("POOL_FULL")).await;
    Shell::open(&lab, &uid).run(&data, "(echo | dd of=$d conv=fsync) 2>/dev/null & true", "").await;
    lab.kill_agent();
    lab.start_agent();

    delete(&lab, &Urn::in_workspace(Kind::Snapshot, "acme", "w", "s")).await;
    for urn in [instance("web"), volume("data"), volume("web")] {
        delete(&lab, &urn).await;
    }
    assert_eq!(ceph.run("rbd", "ls").trim(), "");
}
