//! Measures the latency of snapshots, backups and new volumes, compared with the bare tools.

#![allow(clippy::print_stdout)] // figures are printed

use std::io::Read as _;
use std::time::{Duration, Instant};

use super::backups::{backup, verified};
use super::*;

/// Random data in the volume that is backed up.
const DATA_GIB: u64 = 2;
const NO_RATE_LIMIT: (&str, &str) = ("REMPART_AGENT_BACKUP_MIB_PER_SECOND", "100000");

async fn seconds<T>(work: impl Future<Output = T>) -> f64 {
    let start = Instant::now();
    work.await;
    start.elapsed().as_secs_f64()
}

/// Creates a resource and polls frequently until it is active.
async fn create_and_wait(lab: &Lab, urn: &Urn, body: Value) {
    let start = Instant::now();
    let mut view = lab.alice.put(urn, &body).await.expect("accepted").1;
    while view.status.as_ref().is_none_or(|status| status["state"] != "active") {
        assert!(start.elapsed() < 5 * WAIT_TIMEOUT, "{view:?}");
        tokio::time::sleep(Duration::from_millis(3).max(start.elapsed() / 50)).await;
        view = lab.view(urn).await.expect("it exists");
    }
}

/// Prints the pair with the median ratio.
fn print_median(label: &str, tool: &str, mut pairs: Vec<(f64, f64)>) {
    pairs.sort_by(|one, other| (one.0 / one.1).total_cmp(&(other.0 / other.1)));
    let (ours, bare) = pairs[pairs.len() / 2];
    println!(
        "{label}: {ours:.3} s; {tool}: {bare:.3} s; {:.3} times (median of {} pairs)",
        ours / bare,
        pairs.len()
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "figures, not a test: make bench"]
async fn volume_operations_compared_with_bare_tools() {
    let lab = Lab::open_with(1, &[NO_RATE_LIMIT]).await;
    lab.wait_until_active(&lab.create("off", json!({})).await).await;
    backups(&lab).await;
    many(&lab).await;

    let ours = seconds(start_guest(&lab, "web")).await;
    let (uid, bare) = (booted(&lab, "web", 1).await, booted(&lab, "off", 0).await);
    let virsh =
        |line: String| lab.hypervisor.virsh(&line.split(' ').collect::<Vec<_>>()).expect("it does it");
    let started = seconds(async {
        virsh(format!("start {bare}"));
        booted(&lab, "off", 1).await
    });
    print_median(
        "a volume from an image until its guest is up",
        "virsh start of one that is there",
        vec![(ours, started.await)],
    );

    let mut times = Vec::new();
    for round in 0..9 {
        let of_it = json!({ "spec": { "instanceRef": "instances/web" } });
        times.push(seconds(create_and_wait(&lab, &snapshot(&format!("s{round}")), of_it)).await);
    }
    // Stop the agent, which would treat the files of these snapshots as an error.
    let mut lab = lab;
    lab.kill_agent();
    let pairs = times.into_iter().enumerate().map(|(round, ours)| {
        let (start, name) = (Instant::now(), format!("v{round}"));
        lab.hypervisor
            .virsh(&["snapshot-create-as", &uid, &name, "--disk-only", "--atomic", "--no-metadata"])
            .expect("a snapshot");
        (ours, start.elapsed().as_secs_f64())
    });
    print_median("snapshot of a running guest", "virsh snapshot-create-as", pairs.collect());
}

fn with_volumes(lab: &Lab, names: &[String]) -> Value {
    let volumes: Vec<_> =
        names.iter().map(|name| json!({ "deviceRef": format!("block-storages/{name}") })).collect();
    lab.instance_body("off", json!({ "dataVolumes": volumes }))
}

async fn backups(lab: &Lab) {
    let _backup_dir = create_backup_target(&lab.operator, "main").await;
    let spec = json!({ "sizeGB": DATA_GIB, "skuRef": "skus/le500" });
    let file = create_full_volume(lab, DATA_GIB).await;
    let copy = lab.agent.data_dir.join("copy").display().to_string();
    let (mut stores, mut restores) = (Vec::new(), Vec::new());
    for _ in 0..3 {
        // The copy is flushed at the end, like a backup.
        let bare = seconds(async {
            qemu_img(&["convert", "-U", "-t", "writeback", "-f", "qcow2", "-O", "qcow2", &file, &copy])
        })
        .await;
        std::fs::remove_file(&copy).expect("it was there");
        let of_it = json!({ "spec": { "blockStorageRef": "block-storages/full" } });
        stores.push((seconds(create_and_wait(lab, &backup("b"), of_it)).await, bare));
        verified(lab, "b").await;
        create_and_wait(
            lab,
            &volume("back"),
            json!({ "spec": spec, "extensions": { "rempart.storage/backup": "b" } }),
        )
        .await;
        restores.push((
            seconds(create_and_wait(lab, &instance("off"), with_volumes(lab, &["back".to_owned()]))).await,
            bare,
        ));
        create_and_wait(lab, &instance("off"), with_volumes(lab, &[])).await;
        delete(lab, &volume("back")).await;
        delete(lab, &backup("b")).await;
    }
    print_median("backup", "qemu-img convert", stores);
    print_median("restore", "qemu-img convert", restores);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "figures, not a test: make bench"]
async fn incremental_backup_compared_with_the_first() {
    let lab = Lab::open_with(1, &[NO_RATE_LIMIT, super::tracking::NO_FULL_READS]).await;
    lab.wait_until_active(&lab.create("off", json!({})).await).await;
    let _backup_dir = create_backup_target(&lab.operator, "main").await;
    create_full_volume(&lab, 10).await;
    lab.alice.act(&instance("off"), "start").await.expect("accepted");
    let (guest, disk) = (booted(&lab, "off", 1).await, volume_uid(&lab, "full").await);
    let mut runs = Vec::new();
    for name in ["first", "a", "b", "c", "d", "e"] {
        // One sector in every hundredth chunk.
        let write = "for c in $(seq 0 100 2559); do dd if=/dev/urandom of=$d count=1 seek=$((c*8192)) oflag=direct 2>/dev/null; done";
        Shell::open(&lab, &guest).run(&disk, write, "").await;
        let of_it = json!({ "spec": { "blockStorageRef": "block-storages/full" } });
        let time = seconds(create_and_wait(&lab, &backup(name), of_it)).await;
        let status = lab
            .wait_for_status(&backup(name), "to be verified", |status| status["verifiedAt"].is_string())
            .await;
        println!("backup {name} read {} MiB in {time:.2} s", status["readMB"]);
        runs.push(time);
    }
    print_median(
        "backup of 1 % of the chunks",
        "the first",
        runs[1..].iter().map(|time| (*time, runs[0])).collect(),
    );
}

/// Gives the stopped instance `off` the volume `full`, filled with random data, and returns the volume's file.
async fn create_full_volume(lab: &Lab, size_gib: u64) -> String {
    create_and_wait(lab, &volume("full"), json!({ "spec": { "sizeGB": size_gib, "skuRef": "skus/le500" } }))
        .await;
    create_and_wait(lab, &instance("off"), with_volumes(lab, &["full".to_owned()])).await;
    let file = path_of(lab, &volume_uid(lab, "full").await);
    let mut raw = tempfile::NamedTempFile::new().expect("a file");
    let mut random = std::fs::File::open("/dev/urandom").expect("it opens").take(size_gib << 30);
    std::io::copy(&mut random, &mut raw).expect("it is written");
    qemu_img(&[
        "convert",
        "-n",
        "-t",
        "writeback",
        "-f",
        "raw",
        "-O",
        "qcow2",
        &raw.path().to_string_lossy(),
        &file,
    ]);
    file
}

async fn many(lab: &Lab) {
    let names: Vec<_> = (0..50).map(|number| format!("v{number}")).collect();
    let spec = json!({ "sizeGB": 1, "skuRef": "skus/le500", "sourceImageRef": "tenants/public/images/tiny" });
    let ours = seconds(async {
        for name in &names {
            create_and_wait(lab, &volume(name), json!({ "spec": spec })).await;
        }
        create_and_wait(lab, &instance("off"), with_volumes(lab, &names)).await;
    });
    let bare = seconds(async {
        for name in &names {
            qemu_img(&["create", "-f", "qcow2", &lab.agent.data_dir.join(name).to_string_lossy(), "1G"]);
        }
    });
    print_median(
        "50 volumes at once",
        "qemu-img create of one after the other",
        vec![(ours.await, bare.await)],
    );
    create_and_wait(lab, &instance("off"), with_volumes(lab, &[])).await;
}

/// Returns the seconds until a new instance of `sku` has booted, and those in which its guest writes and reads 256 MiB.
async fn boot_write_and_read(lab: &Lab, sku: &str) -> [f64; 3] {
    let spec = json!({ "sizeGB": 1, "skuRef": sku, "sourceImageRef": "tenants/public/images/tiny" });
    let boot = seconds(async {
        create_and_wait(lab, &volume("vm"), json!({ "spec": spec })).await;
        create_and_wait(lab, &instance("vm"), lab.instance_body("vm", json!({}))).await;
        lab.alice.act(&instance("vm"), "start").await.expect("accepted");
        booted(lab, "vm", 1).await
    })
    .await;
    let (guest, disk) = (booted(lab, "vm", 1).await, volume_uid(lab, "vm").await);
    lab.wait_for_console(&guest, "-----END SSH HOST KEY KEYS-----").await;
    let mut shell = Shell::open(lab, &guest);
    let write = "dd if=/dev/zero of=$d bs=8M seek=64 count=32 oflag=direct conv=fsync 2>&1";
    let write = seconds(shell.run(&disk, write, "32+0 records out")).await;
    let read = "dd if=$d of=/dev/null bs=8M skip=64 count=32 iflag=direct 2>&1";
    let read = seconds(shell.run(&disk, read, "32+0 records out")).await;
    drop(shell);
    delete(lab, &instance("vm")).await;
    delete(lab, &volume("vm")).await;
    [boot, write, read]
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "figures, not a test: make bench"]
async fn encrypted_volumes_compared_with_plain_ones() {
    let lab = Lab::open(1).await;
    create_sku(&lab.operator, "file", &[]).await;
    create_sku(&lab.operator, "safe-file", &[("encryption", "luks")]).await;
    let _ceph = super::ceph::CephStorage::start(&lab).await;
    // This volume keeps the image on the host and in Ceph.
    lab.wait_until_active(&lab.create("off", json!({})).await).await;
    for (storage, encrypted, plain) in [("files", "safe-file", "file"), ("Ceph", "zz-safe", "le500")] {
        let mut runs = Vec::new();
        for _ in 0..3 {
            runs.push((boot_write_and_read(&lab, encrypted).await, boot_write_and_read(&lab, plain).await));
        }
        for (index, work) in ["boot", "write", "read"].into_iter().enumerate() {
            let pairs = runs.iter().map(|(encrypted, plain)| (encrypted[index], plain[index]));
            print_median(&format!("{work}, encrypted, in {storage}"), "plain", pairs.collect());
        }
    }
}

/// `qemu-img convert` flushes its output here, as an import must.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "figures, not a test: make bench"]
async fn imports_compared_with_qemu_img() {
    let (lab, dir) = (Lab::open(1).await, tempfile::tempdir().expect("a home"));
    let (home, shell) = (dir.path(), super::foreign::shell);
    // The programs of this server stand for those of a guest: they compress like them.
    shell(
        home,
        "tar -cf - /usr 2>/dev/null | head -c 2G >flat.raw; truncate -s 8G flat.raw
         qemu-img convert -f raw -O vmdk -o subformat=streamOptimized flat.raw exported.vmdk; sync",
    );
    for (name, file, format) in [("flat", "flat.raw", "raw"), ("exported", "exported.vmdk", "vmdk")] {
        std::fs::write(home.join("1.conf"), format!("name: {name}\nmemory: 512\nvirtio0: a:{file}\n"))
            .expect("written");
        let mut pairs = Vec::new();
        for round in 0..3 {
            let ours = seconds(async {
                super::streaming::import(&lab, home, &format!("1.conf --name {name}-{round}"))
            })
            .await;
            let convert = format!("qemu-img convert -t writeback -f {format} -O qcow2 {file} bare.qcow2");
            pairs.push((ours, seconds(async { shell(home, &convert) }).await));
            shell(home, "rm bare.qcow2");
            super::export::succeeds(&lab, home, &format!("delete instance {name}-{round} -w w --yes"));
            super::export::succeeds(&lab, home, &format!("volume delete {name}-{round}-boot -w w --yes"));
        }
        print_median(&format!("import of {file}, with its verification"), "qemu-img convert", pairs);
    }
}
