//! Tests hot-plug, growth, hot-unplug and snapshots of volumes while the guest writes and verifies its data, and other processes
//! crash.

mod backups;
pub(crate) mod cd;
mod ceph;
mod customer_key;
pub(crate) mod devices;
mod encryption;
mod export;
mod figures;
mod foreign;
mod import;
mod instances;
mod pools;
mod profiles;
mod quiesce;
mod random_operations;
mod recovery_kit;
mod rescue;
mod streaming;
mod tpm;
mod tracking;
mod vsphere;
mod windows;
mod workspace_keys;

use std::io::Write as _;
use std::net::Shutdown;
use std::os::unix::net::UnixStream;
use std::sync::atomic::{AtomicUsize, Ordering};

use rempart_api::{Kind, Urn};
use rempart_tests::{
    Lab, WAIT_TIMEOUT, backup_workspaces, console, create_backup_target, create_sku, instance, sha256_of,
    stdout_of, until_some, volume,
};
use serde_json::{Value, json};

/// The MiB that a guest writes, filled with a distinguishing word.
const WRITTEN_MIB: usize = 4;

/// A counter that gives each guest command a unique end marker.
static COMMAND_COUNTER: AtomicUsize = AtomicUsize::new(1000);

/// A shell on a guest's serial port. The guest finds a disk by the end of its volume's uid, which is its serial.
struct Shell<'a> {
    lab: &'a Lab,
    uid: String,
    port: UnixStream,
}

impl Drop for Shell<'_> {
    /// Shuts the socket down explicitly: the port accepts one client, and the reader thread also holds it open.
    fn drop(&mut self) {
        let _ = self.port.shutdown(Shutdown::Both);
    }
}

impl<'a> Shell<'a> {
    fn open(lab: &'a Lab, uid: &str) -> Shell<'a> {
        let socket = lab.agent.data_dir.join("guests").join(uid).join("serial.sock");
        let port = UnixStream::connect(socket).expect("its serial port");
        // Drain the output, or the guest would block on its console.
        let mut reader = port.try_clone().expect("the same port");
        std::thread::spawn(move || std::io::copy(&mut reader, &mut std::io::sink()));
        Shell { lab, uid: uid.to_owned(), port }
    }

    /// Runs a command line and asserts that its output contains `expected`. `$d` is the disk of this volume.
    async fn run(&mut self, volume: &str, line: &str, expected: &str) {
        let number = COMMAND_COUNTER.fetch_add(1, Ordering::Relaxed);
        let before = console(&self.lab.agent, &self.uid).len();
        let serial = &volume.replace('-', "")[12..];
        // A hot-plugged disk takes a moment to appear.
        let find = format!(
            "until d=/dev/$(grep -ls {serial} /sys/block/vd*/serial /sys/block/sd*/device/vpd_pg80 | cut -d/ -f4); [ -b $d ]; do sleep 0.1; done"
        );
        // The marker is typed as a sum, so that its echo is not mistaken for completion.
        writeln!(self.port, "{find}; {line}; echo done-$(({}+1))", number - 1).expect("it is typed");
        self.lab.wait_for_console(&self.uid, &format!("done-{number}")).await;
        let console_log = console(&self.lab.agent, &self.uid);
        assert!(console_log[before..].contains(expected), "{line}: {}", &console_log[before..]);
    }

    /// Fills the beginning of a volume with `word`, and syncs it to disk.
    async fn write(&mut self, volume: &str, word: &str) {
        // BusyBox applets inherit the interactive shell's line buffering. A system call per line takes minutes under emulation.
        let line = format!(
            "sh -c 'yes {word} | head -c {}' >/run/w; dd if=/run/w of=$d bs=1M conv=fsync 2>/dev/null; rm /run/w",
            WRITTEN_MIB << 20
        );
        self.run(volume, &line, "").await;
    }

    /// Verifies that a volume starts with `word`, bypassing the guest's page cache.
    async fn check(&mut self, volume: &str, word: &str) {
        let line = format!(
            "echo 3 >/proc/sys/vm/drop_caches; dd if=$d bs=1M count={WRITTEN_MIB} 2>/dev/null | sha256sum"
        );
        self.run(volume, &line, &sha256_of(&content(word))).await;
    }
}

fn content(word: &str) -> Vec<u8> {
    format!("{word}\n").into_bytes().into_iter().cycle().take(WRITTEN_MIB << 20).collect()
}

/// Starts a guest and returns its domain's uid.
async fn start_guest(lab: &Lab, name: &str) -> String {
    let before = lab.domains();
    let urn = lab.create(name, json!({})).await;
    lab.wait_until_active(&urn).await;
    let uid = lab.new_domain(&before).await;
    lab.alice.act(&urn, "start").await.expect("accepted");
    // The guest stores its host key after "tiny: ready". From here on, its disk changes only when a test writes to it.
    lab.wait_for_console(&uid, "-----END SSH HOST KEY KEYS-----").await;
    lab.wait_for_status(&urn, "to be on", |status| {
        status["powerState"] == "on" && status["state"] == "active"
    })
    .await;
    uid
}

/// Waits until a guest has booted `times` times, and returns its domain's uid.
async fn booted(lab: &Lab, name: &str, times: usize) -> String {
    let uid = lab.operator.explain(&instance(name)).await.expect("it exists").uid.expect("its uid");
    until_some("the guest to be up", WAIT_TIMEOUT, || async {
        let console_log = console(&lab.agent, &uid);
        if console_log.matches("tiny: ready").count() >= times { Ok(()) } else { Err(console_log) }
    })
    .await;
    uid
}

/// Runs one of our programs, which must succeed, and returns its output.
fn run(program: &str, arguments: &[&str]) -> String {
    stdout_of(
        std::process::Command::new(rempart_tests::binary(program).expect("it is built")).args(arguments),
    )
}

/// The private key of the backups in `place`, as the operator gives it to their tenant.
fn workspace_key(lab: &Lab, backup_dir: &std::path::Path) -> String {
    let workspace = backup_workspaces(backup_dir).pop().expect("backups");
    let root_key = lab.cluster.layout.cluster_dir().join("root.key");
    run(
        "rempart-controller",
        &["volume-key", "--root-key", &root_key.to_string_lossy(), "--workspace", &workspace],
    )
}

/// Sets an instance's data volumes.
async fn attach(lab: &Lab, name: &str, volumes: &[&str]) {
    let volumes: Vec<_> =
        volumes.iter().map(|volume| json!({ "deviceRef": format!("block-storages/{volume}") })).collect();
    let body = lab.instance_body(name, json!({ "dataVolumes": volumes }));
    lab.alice.put(&instance(name), &body).await.expect("accepted");
}

fn reason(status: &Value) -> &str {
    status["conditions"][0]["reason"].as_str().unwrap_or_default()
}

/// Creates a blank volume, attaches it to `guest`, and returns its uid.
async fn new_volume(lab: &Lab, guest: &str, name: &str) -> String {
    let before = lab.volumes();
    lab.alice
        .put(&volume(name), &json!({ "spec": { "sizeGB": 1, "skuRef": "skus/le500" } }))
        .await
        .expect("a volume");
    attach(lab, guest, &[name]).await;
    lab.wait_until_active(&instance(guest)).await;
    let new = lab.volumes().into_iter().find(|file| !before.contains(file)).expect("its file");
    new.file_stem().and_then(|name| name.to_str()).expect("a uid").to_owned()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn volume_is_hot_plugged_grown_and_unplugged() {
    // With hourly polling, the test passes only if host events wake the agent.
    let mut lab = Lab::open_with(1, &[("REMPART_AGENT_LOOK_EVERY_SECONDS", "3600")]).await;
    let uid = start_guest(&lab, "web").await;
    let data = new_volume(&lab, "web", "data").await;
    let status =
        lab.wait_for_status(&instance("web"), "to have it", |status| status["state"] == "active").await;
    assert_eq!(reason(&status), "", "it needs no restart: {status}");
    Shell::open(&lab, &uid).write(&data, "first").await;

    let larger = json!({ "spec": { "sizeGB": 2, "skuRef": "skus/le500" } });
    lab.alice.put(&volume("data"), &larger).await.expect("it may grow");
    lab.wait_for_status(&volume("data"), "to have grown", |status| status["sizeGB"] == 2).await;
    let mut shell = Shell::open(&lab, &uid);
    shell.run(&data, "echo sectors $(cat /sys/block/${d#/dev/}/size)", "sectors 4194304").await;
    shell.check(&data, "first").await;
    drop(shell);

    check_live_io_limits(&lab, &uid, &data).await;

    check_unresponsive_guest_keeps_its_volume(&mut lab, &uid).await;

    check_snapshots_are_consistent(&mut lab, &uid).await;

    lab.alice.delete(&volume("data")).await.expect("it is detached");
    lab.delete("web").await;
    assert!(lab.volumes().is_empty(), "{:?}", lab.volumes());
}

/// An operator enables and disables I/O limits for all volumes of a SKU.
async fn check_live_io_limits(lab: &Lab, uid: &str, data: &str) {
    let sku = Urn::in_tenant(Kind::StorageSku, "public", "seca.le500");
    let spec = lab.operator.get(&sku).await.expect("it exists").spec;
    let on = json!({ "rempart.storage/limits": "on", "rempart.storage/bandwidth": "1" });
    lab.operator.put(&sku, &json!({ "spec": spec, "extensions": on })).await.expect("accepted");
    let limits = json!({ "iops": 500, "bandwidthMB": 1 });
    lab.wait_for_status(&volume("data"), "to be limited", |status| status["limits"] == limits).await;
    let in_force = |bytes: &'static str| async move {
        until_some("QEMU to hold it", WAIT_TIMEOUT, || async {
            let tuning = lab.hypervisor.virsh(&["blkdeviotune", uid, &path_of(lab, data)]).expect("it runs");
            let mut lines = tuning.lines().map(|line| line.split_whitespace().collect::<String>());
            if lines.any(|line| line == format!("total_bytes_sec:{bytes}")) { Ok(()) } else { Err(tuning) }
        })
        .await;
    };
    in_force("1048576").await;
    let seconds = "$(cut -d. -f1 /proc/uptime)";
    let read = format!(
        "echo 3 >/proc/sys/vm/drop_caches; t={seconds}; dd if=$d of=/dev/null bs=1M count={WRITTEN_MIB} 2>/dev/null; \
         [ $(({seconds}-t)) -ge 2 ] && echo held-$((1+1))"
    );
    Shell::open(lab, uid).run(data, &read, "held-2").await;
    lab.operator.put(&sku, &json!({ "spec": spec })).await.expect("accepted");
    in_force("0").await;
}

fn path_of(lab: &Lab, uid: &str) -> String {
    lab.agent.data_dir.join("volumes").join(format!("{uid}.qcow2")).display().to_string()
}

/// Hot-unplug is retried, across crashes, until the guest releases the volume.
async fn check_unresponsive_guest_keeps_its_volume(lab: &mut Lab, uid: &str) {
    lab.hypervisor.virsh(&["suspend", uid]).expect("the guest is paused");
    attach(lab, "web", &[]).await;
    let is_waiting = |status: &Value| reason(status) == "WaitsForGuest" && status["state"] == "updating";
    let status = lab.wait_for_status(&instance("web"), "to wait for its guest", is_waiting).await;
    let message = status["conditions"][0]["message"].as_str().expect("words");
    assert!(message.contains("block-storages/data") && message.contains("request is repeated"), "{message}");
    let error = lab.alice.delete(&volume("data")).await.expect_err("the guest has it");
    assert!(error.to_string().contains("has not released it yet"), "{error}");
    lab.kill_agent();
    lab.hypervisor.stop_daemon().expect("it stops");
    lab.hypervisor.start_daemon().expect("it starts");
    lab.start_agent();
    lab.wait_for_status(&instance("web"), "to wait still", is_waiting).await;
    let xml = lab.hypervisor.virsh(&["dumpxml", uid]).expect("it runs");
    assert_eq!(xml.matches("/volumes/").count(), 2, "{xml}");
    lab.hypervisor.virsh(&["resume", uid]).expect("it goes on");
    let status =
        lab.wait_for_status(&instance("web"), "to be done", |status| status["state"] == "active").await;
    assert_eq!((reason(&status), &status["powerState"]), ("", &json!("on")), "{status}");
}

fn snapshot(name: &str) -> Urn {
    Urn::in_workspace(Kind::Snapshot, "acme", "w", name)
}

/// Takes a snapshot. With `kill`, kills the agent meanwhile, and restarts libvirtd too if it is true.
async fn take_snapshot(lab: &mut Lab, name: &str, spec: Value, kill: Option<bool>) {
    lab.alice.put(&snapshot(name), &json!({ "spec": spec })).await.expect("accepted");
    if let Some(libvirtd_too) = kill {
        lab.kill_agent();
        if libvirtd_too {
            lab.hypervisor.stop_daemon().expect("it stops");
            lab.hypervisor.start_daemon().expect("it starts");
        }
        lab.start_agent();
    }
    let status =
        lab.wait_for_status(&snapshot(name), "to be taken", |status| status["state"] == "active").await;
    assert!(status["takenAt"].is_string(), "{status}");
}

/// The sector in which the guest keeps its counter.
const COUNTER: usize = 99_999;

/// Checks consistency across volumes. The guest writes a counter to one disk and then the other, so the first is never behind, and
/// at most one ahead.
async fn check_snapshots_are_consistent(lab: &mut Lab, uid: &str) {
    new_volume(lab, "web", "first").await;
    attach(lab, "web", &["first", "data"]).await;
    lab.wait_until_active(&instance("web")).await;
    let [first, data] = [volume_uid(lab, "first").await, volume_uid(lab, "data").await];
    let serial = first.replace('-', "")[12..].to_owned();
    let count = format!(
        "a=/dev/$(grep -ls {serial} /sys/block/vd*/serial /sys/block/sd*/device/vpd_pg80 | cut -d/ -f4); i=0; while :; do i=$((i+1)); for x in $a $d; do \
         printf '%07d' $i | dd of=$x bs=512 seek={COUNTER} conv=sync,fsync 2>/dev/null; done; done & \
         until dd if=$d bs=512 skip={COUNTER} count=1 2>/dev/null | grep -q 0000; do :; done; echo counts"
    );
    Shell::open(lab, uid).run(&data, &count, "counts").await;
    for (round, kill) in [None, Some(false), Some(true)].into_iter().enumerate() {
        take_snapshot(lab, &format!("s{round}"), json!({ "instanceRef": "instances/web" }), kill).await;
    }
    // Copied while the guest writes on.
    let mut counts = Vec::new();
    for round in 0..3 {
        let mut counted = [0; 2];
        for (count, name) in counted.iter_mut().zip(["first", "data"]) {
            let body = json!({
                "spec": { "sizeGB": 2, "skuRef": "skus/le500" },
                "extensions": { "rempart.storage/snapshot": format!("s{round}/{name}") },
            });
            lab.alice.put(&volume("copy"), &body).await.expect("a copy");
            *count = read_counter(lab, &volume_uid(lab, "copy").await).await;
            delete(lab, &volume("copy")).await;
        }
        counts.push(counted);
    }
    let is_one_moment = |[first, data]: &[u64; 2]| *data > 0 && (first == data || *first == data + 1);
    assert!(counts.iter().all(is_one_moment) && counts.is_sorted(), "{counts:?}");
    check_snapshot_restore(lab, uid, &data, counts[1][1]).await;
}

async fn check_snapshot_restore(lab: &mut Lab, uid: &str, data: &str, counter: u64) {
    let refused = lab.alice.act(&snapshot("s1"), "restore").await.expect_err("its guest runs");
    assert!(refused.to_string().contains("stop it first"), "{refused}");
    let used = lab.alice.delete(&volume("first")).await.expect_err("it is in snapshots");
    assert_eq!(used.status(), Some(412));
    lab.alice.act(&instance("web"), "stop").await.expect("accepted");
    let off = |status: &Value| status["powerState"] == "off" && status["state"] == "active";
    lab.wait_for_status(&instance("web"), "to be off", off).await;
    let boots = console(&lab.agent, uid).matches("tiny: ready").count();
    lab.alice.act(&snapshot("s1"), "restore").await.expect("accepted");
    // An immediate start must not see a half-restored disk.
    lab.alice.act(&instance("web"), "start").await.expect("accepted");
    lab.kill_agent();
    lab.start_agent();
    lab.wait_until_active(&snapshot("s1")).await;
    until_some("the guest to be up", WAIT_TIMEOUT, || async {
        let console_log = console(&lab.agent, uid);
        if console_log.matches("tiny: ready").count() > boots { Ok(()) } else { Err(console_log) }
    })
    .await;
    lab.wait_until_active(&instance("web")).await;
    let mut shell = Shell::open(lab, uid);
    let read = format!("echo then $(dd if=$d bs=512 skip={COUNTER} count=1 2>/dev/null | head -c 7)");
    shell.run(data, &read, &format!("then {counter:07}")).await;
    shell.check(data, "first").await;
    drop(shell);
    for round in 0..3 {
        delete(lab, &snapshot(&format!("s{round}"))).await;
    }
    let file = lab.agent.data_dir.join("volumes").join(format!("{data}.qcow2"));
    let listed = qemu_img(&["snapshot", "-l", "-U", file.to_str().expect("a path")]);
    assert_eq!(listed.trim(), "", "nothing of them is left");
    attach(lab, "web", &["data"]).await;
    lab.wait_until_active(&instance("web")).await;
    delete(lab, &volume("first")).await;
    attach(lab, "web", &[]).await;
    lab.wait_until_active(&instance("web")).await;
}

async fn delete(lab: &Lab, urn: &Urn) {
    lab.alice.delete(urn).await.expect("accepted");
    until_some(&format!("{urn} to be gone"), WAIT_TIMEOUT, || async {
        match lab.alice.get(urn).await {
            Err(error) if error.status() == Some(404) => Ok(()),
            other => Err(format!("{other:?}")),
        }
    })
    .await;
}

/// Returns a volume's uid, once it has no pending step.
async fn volume_uid(lab: &Lab, name: &str) -> String {
    until_some(&format!("volume {name} to be there"), WAIT_TIMEOUT, || async {
        let explanation = lab.operator.explain(&volume(name)).await.map_err(|error| error.to_string())?;
        explanation.uid.clone().filter(|_| explanation.step.is_none()).ok_or(format!("{explanation:?}"))
    })
    .await
}

/// Reads the guest's counter from a volume that is not in use.
async fn read_counter(lab: &Lab, uid: &str) -> u64 {
    let volumes = lab.agent.data_dir.join("volumes");
    let sector = lab.agent.data_dir.join("sector");
    let (from, to) = (volumes.join(format!("{uid}.qcow2")), sector.to_str().expect("a path"));
    let [from, to] = [format!("if={}", from.display()), format!("of={to}")];
    let skip = format!("skip={COUNTER}");
    qemu_img(&["dd", "-f", "qcow2", "-O", "raw", "bs=512", "count=100000", &skip, &from, &to]);
    let text = std::fs::read(sector).expect("it was read");
    String::from_utf8_lossy(&text[..7]).parse().expect("a number")
}

fn qemu_img(arguments: &[&str]) -> String {
    let output = std::process::Command::new("qemu-img").args(arguments).output().expect("it runs");
    assert!(output.status.success(), "{arguments:?}: {}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8_lossy(&output.stdout).into_owned()
}
