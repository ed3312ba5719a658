//! The suite on Ceph, and the behaviour that only RBD volumes have.

use super::*;
use crate::desired::Volume;
use crate::disk::ceph::CephPools;
use crate::disk::driver::rbd::image::RbdImage;
use crate::disk::driver::rbd::watchers;
use crate::disk::source::rbd_image_name;
use rempart_lab::{Ceph, CephRelease, WAIT_TIMEOUT, until_some};
use rempart_proto::agent::v1::Pool;
use rustix::process::Signal;
use std::time::Duration;

struct Cluster {
    ceph: Ceph,
    dir: tempfile::TempDir,
}

impl Cluster {
    fn start() -> Self {
        let dir = tempfile::tempdir().unwrap();
        Self { ceph: Ceph::start(&dir.path().join("ceph"), CephRelease::Installed).unwrap(), dir }
    }

    fn host(&self, name: &str) -> Storage {
        let data = DataDir::new(self.dir.path().join(name));
        drop(data.prepare().unwrap());
        let id = self.ceph.connect(data.root(), name).unwrap().id;
        let ceph = CephPools::new(data.pools_dir(), name.to_owned(), "boot".into());
        let volumes = Volumes { ceph, ..Volumes::new(data, VolumeKeys::default()) };
        Storage { volumes, pool: Some(VolumePool { name: "ceph".into(), id, made: false }), encrypted: false }
    }

    fn images(&self) -> Vec<String> {
        self.ceph.run("rbd", &["ls"]).unwrap().lines().map(str::to_owned).collect()
    }

    /// Waits until the pool has only its own objects. Ceph deletes the data of snapshots in the background.
    fn wait_until_empty(&self) {
        let of_pool = ["rbd_directory", "rbd_info", "rbd_trash", "rbd_children"];
        tokio::runtime::Runtime::new().unwrap().block_on(until_some(
            "an empty pool",
            WAIT_TIMEOUT,
            || async {
                let objects = self.ceph.run("rados", &["--pool", "rbd", "ls"]).unwrap();
                if objects.lines().all(|object| of_pool.contains(&object)) { Ok(()) } else { Err(objects) }
            },
        ));
    }
}

#[test]
fn rbd_images_pass_the_suite() {
    let cluster = Cluster::start();
    let storage = cluster.host("h1");
    storage.check_all();
    hosts_share_a_base_image_until_its_last_clone_is_deleted(&cluster, &storage);
    backups_know_the_changes_since_their_base(&storage);
    snapshots_are_copied_between_files_and_ceph(&storage);
    client_of_another_host_is_noticed(&storage);
    metadata_is_forgotten_with_its_epoch(&storage);
    cluster.wait_until_empty();
    guest_gets_no_key_before_the_controllers_know_its_address(&storage);
    observing_never_waits_for_ceph(&cluster, &storage);
}

#[test]
fn encrypted_rbd_images_pass_the_suite_and_need_their_key() {
    let cluster = Cluster::start();
    let storage = Storage { encrypted: true, ..cluster.host("h1") };
    storage.check_all();
    backups_know_the_changes_since_their_base(&storage);
    image_that_qemu_has_encrypted_stays_usable(&cluster, &storage);
    qemu_reads_zeroes_once_the_holes_are_filled(&storage);
    encryption_continues_after_a_crash_between_the_renames(&cluster, &storage);
    cluster.wait_until_empty();
    let (uid, driver) = storage.create(8, VolumeContent::Blank);
    driver.take_snapshot(SNAPSHOTS[0]).unwrap();
    storage.volumes.keys.forget(uid);
    assert!(storage.driver(uid).reload().unwrap().unwrap().encrypted);
    assert!(
        storage.driver(uid).open_snapshot(SNAPSHOTS[0]).is_err(),
        "ciphertext would pass for the content"
    );
}

fn encryption_continues_after_a_crash_between_the_renames(cluster: &Cluster, storage: &Storage) {
    let uid = storage.volume_to_encrypt();
    let name = rbd_image_name(uid);
    cluster.ceph.run("rbd", &["rename", &name, &format!("{name}.plain")]).unwrap();
    assert!(!storage.driver(uid).reload().unwrap().unwrap().encrypted);
    storage.encrypt_and_delete(uid);
}

fn qemu_reads_zeroes_once_the_holes_are_filled(storage: &Storage) {
    let (uid, driver) = storage.create(24, VolumeContent::Blank);
    let pool = &storage.volumes.ceph.usable(storage.pool.as_ref().unwrap()).unwrap();
    let by_qemu = ToolImage::qemu_luks(pool, &rbd_image_name(uid), &storage.volumes.keys.of(uid).unwrap());
    let content = "read -P 0 0 512; read -P 1 512 512; read -P 0 1k 23M";
    io(&*driver, "write -P 1 512 512");
    driver.take_snapshot(SNAPSHOTS[0]).unwrap();
    driver.fill_holes().unwrap();
    io(&*driver, "discard 4M 8M; write -z -u 12M 8M");
    tool_io(&by_qemu, content);

    let size_mib = || driver.observe().unwrap().unwrap().virtual_size_bytes / MIB;
    for _ in 0..2 {
        driver.begin_filled_growth(32 * MIB).unwrap();
        assert_eq!(size_mib(), 24, "the guest may not have been told");
    }
    driver.end_filled_growth().unwrap();
    assert_eq!(size_mib(), 32);
    tool_io(&by_qemu, "read -P 0 24M 8M");

    driver.restore_snapshot(SNAPSHOTS[0]).unwrap();
    driver.fill_holes().unwrap();
    tool_io(&by_qemu, content);
    driver.delete().unwrap();
}

/// Release 0.5.0 let qemu-img write the header, which is smaller than an object.
fn image_that_qemu_has_encrypted_stays_usable(cluster: &Cluster, storage: &Storage) {
    let uid = storage.bind();
    let (file, key) = (cluster.dir.path().join("luks"), storage.volumes.keys.of(uid).unwrap());
    let header_sectors = rempart_luks::Cipher::Xts.header_sectors();
    let header = rempart_luks::Header::random(rempart_luks::Cipher::Xts, header_sectors)
        .unwrap()
        .to_bytes(key.text().as_bytes());
    let (mut bytes, header_bytes) = (header.unwrap(), header_sectors as usize * 512);
    bytes.resize(header_bytes + (8 << 20), 0);
    std::fs::write(&file, bytes).unwrap();
    tool_io(&ToolImage::container(&file, &key), "write -P 6 0 8M");
    let name = rbd_image_name(uid);
    cluster.ceph.run("rbd", &["import", "--image-feature=layering", file.to_str().unwrap(), &name]).unwrap();
    let record = ["image-meta", "set", &name, "rempart.luks-header-bytes", &header_bytes.to_string()];
    cluster.ceph.run("rbd", &record).unwrap();

    let driver = storage.driver(uid);
    let found = driver.reload().unwrap().unwrap();
    assert_eq!(
        (found.virtual_size_bytes, found.encrypted, found.is_encrypted_by_librbd),
        (8 * MIB, true, false)
    );
    driver.take_snapshot(SNAPSHOTS[0]).unwrap();
    driver.grow(16 * MIB).unwrap();
    io(&*driver, "read -P 6 0 8M; write -P 1 15M 1M");
    storage.check_copy(&driver.open_snapshot(SNAPSHOTS[0]).unwrap(), "read -P 6 0 8M; read -P 0 8M 8M");
    driver.delete().unwrap();
}

fn hosts_share_a_base_image_until_its_last_clone_is_deleted(cluster: &Cluster, first: &Storage) {
    let second = cluster.host("h2");
    let [one, other] = std::thread::scope(|scope| {
        let create = |host: &Storage| host.create(8, VolumeContent::Image(&host.base_image())).1;
        [first, &second].map(|host| scope.spawn(move || create(host))).map(|thread| thread.join().unwrap())
    });
    assert_eq!(cluster.images().len(), 3, "{:?}", cluster.images());
    io(&*one, "write -P 1 0 1M");
    one.delete().unwrap();
    io(&*other, "read -P 7 0 1M");
    assert_eq!(cluster.images().len(), 2);
    other.delete().unwrap();
}

fn backups_know_the_changes_since_their_base(storage: &Storage) {
    let (uid, driver) = storage.create(32, VolumeContent::Image(&storage.base_image()));
    let backup = |number: u8, base: Option<u8>| {
        let generation = |number: u8| Generation {
            started_unix_ms: 1,
            backup: Uuid::from_u128(0xb0 + u128::from(number)),
        };
        let snapshot = generation(number).backup;
        driver.take_snapshot(snapshot).unwrap();
        let reader = storage.reader(uid, snapshot, base.map(generation));
        driver.record_backup(snapshot, generation(number)).unwrap();
        let changed = [0, 12, 24].map(|mib| !reader.is_unchanged(mib * MIB..(mib + 1) * MIB));
        drop(reader);
        driver.drop_snapshot(snapshot).unwrap();
        changed
    };
    io(&*driver, "write -P 1 12M 1M");
    driver.take_snapshot(SNAPSHOTS[0]).unwrap();
    assert_eq!(backup(1, None), [true; 3]);
    io(&*driver, "write -P 2 24M 4k");
    assert_eq!(backup(2, Some(1)), [false, false, true]);
    io(&*driver, "write -z -u 0 16M");
    assert_eq!(backup(3, Some(2)), [true, true, false], "discarded data, and that of the base image");
    assert_eq!(backup(4, Some(2)), [true; 3], "only the last backup is kept");
    assert!(driver.observe().unwrap().unwrap().snapshots.keys().eq(&SNAPSHOTS[..1]));
    driver.restore_snapshot(SNAPSHOTS[0]).unwrap();
    assert_eq!(backup(5, Some(4)), [true; 3]);

    let late = Generation { started_unix_ms: 1, backup: Uuid::from_u128(0xb6) };
    driver.take_snapshot(late.backup).unwrap();
    driver.restore_snapshot(SNAPSHOTS[0]).unwrap();
    driver.record_backup(late.backup, late).unwrap();
    driver.drop_snapshot(late.backup).unwrap();
    assert_eq!(backup(7, Some(6)), [true; 3], "the rollback came during the base's backup");
    driver.delete().unwrap();
}

fn snapshots_are_copied_between_files_and_ceph(ceph: &Storage) {
    let local = Storage { pool: None, ..ceph.clone() };
    for (from, to) in [(ceph, &local), (&local, ceph)] {
        let (_, source) = from.create(8, VolumeContent::Image(&from.base_image()));
        io(&*source, "write -z 0 64k; write -P 1 4M 1M");
        source.take_snapshot(SNAPSHOTS[0]).unwrap();
        source.grow(32 * MIB).unwrap();
        to.check_copy(
            &source.open_snapshot(SNAPSHOTS[0]).unwrap(),
            "read -P 0 0 64k; read -P 7 64k 64k; read -P 1 4M 1M",
        );
        source.delete().unwrap();
    }
}

fn client_of_another_host_is_noticed(storage: &Storage) {
    let (uid, driver) = storage.create(8, VolumeContent::Blank);
    let pool = &storage.volumes.ceph.usable(storage.pool.as_ref().unwrap()).unwrap();
    let image = RbdImage { pool, name: rbd_image_name(uid) };
    let as_another_host = || watchers::wait_for_other_hosts(&image, &[].into(), Duration::ZERO);
    let client = NbdWriter::open(&driver.open().unwrap(), &storage.socket()).unwrap();
    driver.check_unshared().unwrap();
    assert!(matches!(as_another_host(), Err(DiskError::OpenElsewhere(address)) if address.is_loopback()));
    drop(client);
    as_another_host().unwrap();
    driver.delete().unwrap();
}

fn guest_gets_no_key_before_the_controllers_know_its_address(storage: &Storage) {
    let (_, driver) = storage.create(8, VolumeContent::Blank);
    let key = std::thread::spawn(move || driver.ceph_key());
    let statuses = wait_for_check(storage, |_| true);
    assert!(!key.is_finished());
    storage.volumes.ceph.set_reported(&statuses);
    assert!(key.join().unwrap().unwrap().is_some());
}

fn wait_for_check(storage: &Storage, condition: impl Fn(&Pool) -> bool) -> Vec<Pool> {
    tokio::runtime::Runtime::new().unwrap().block_on(until_some("a check", WAIT_TIMEOUT, || async {
        let pools = storage.volumes.pools().unwrap_or_default();
        if pools.iter().any(&condition) { Ok(pools) } else { Err(format!("{pools:?}")) }
    }))
}

fn metadata_is_forgotten_with_its_epoch(storage: &Storage) {
    let (uid, driver) = storage.create(8, VolumeContent::Blank);
    let is_loaded_after = |epoch| {
        driver.reload().unwrap();
        storage.volumes.ceph.note_epoch(&Volume {
            uid,
            epoch,
            pool: storage.pool.clone(),
            ..crate::plan::tests::volume()
        });
        driver.observe().is_ok()
    };
    assert_eq!([1, 1, 3].map(is_loaded_after), [false, true, false]);
    driver.delete().unwrap();
}

#[test]
fn restarted_agent_empties_a_full_pool() {
    let cluster = Cluster::start();
    let before = cluster.host("h1");
    let (plain, driver) = before.create(8, VolumeContent::Image(&before.base_image()));
    driver.save_firmware_state(SavePoint::Snapshot(SNAPSHOTS[0]), Some("saved")).unwrap();
    SNAPSHOTS.iter().for_each(|snapshot| driver.take_snapshot(*snapshot).unwrap());
    driver.record_backup(SNAPSHOTS[0], Generation { started_unix_ms: 1, backup: SNAPSHOTS[0] }).unwrap();
    let (encrypted, _) = Storage { encrypted: true, ..before.clone() }.create(8, VolumeContent::Blank);
    let storage = cluster.host("h1");
    cluster.ceph.run("ceph", &["osd", "pool", "set-quota", "rbd", "max_objects", "1"]).unwrap();
    let pool = storage.volumes.ceph.usable(storage.pool.as_ref().unwrap()).unwrap();
    let is_full = rempart_lab::until("a full pool", WAIT_TIMEOUT, || pool.status().unwrap().is_full);
    tokio::runtime::Runtime::new().unwrap().block_on(is_full);
    wait_for_check(&storage, |pool| pool.disk.is_some_and(|disk| disk.free_mib == 0));

    let [plain, encrypted] = [plain, encrypted].map(|uid| storage.driver(uid));
    assert!(encrypted.reload().unwrap().unwrap().encrypted);
    assert!(plain.grow(16 * MIB).unwrap_err().is_out_of_space());
    plain.save_firmware_state(SavePoint::Snapshot(SNAPSHOTS[0]), None).unwrap();
    plain.drop_snapshot(SNAPSHOTS[0]).unwrap();
    plain.delete().and_then(|()| encrypted.delete()).unwrap();
    cluster.wait_until_empty();
}

/// `rbd rm` first moves an image to the trash, where it stays if that program is killed.
#[test]
fn interrupted_deletion_is_completed() {
    let cluster = Cluster::start();
    let storage = cluster.host("h1");
    let (uid, driver) = storage.create(8, VolumeContent::Image(&storage.base_image()));
    io(&*driver, "write -P 1 0 8M");
    let name = rbd_image_name(uid);
    // The image has no object map, so the removal tries each of its possible objects, which takes long enough to interrupt.
    cluster.ceph.run("rbd", &["resize", "--size=32G", &name]).unwrap();
    let pool = storage.volumes.ceph.usable(storage.pool.as_ref().unwrap()).unwrap();
    let mut removal = Command::new("rbd");
    let mut removal = removal
        .arg("-c")
        .arg(pool.config_file())
        .args(["--id", &pool.user, "rm", "--no-progress", &name])
        .spawn()
        .unwrap();
    while pool.image(&name).unwrap().is_some() {}
    removal.kill().and_then(|()| removal.wait()).unwrap();
    // `rbd trash ls` hides the images that are being removed.
    assert!(
        cluster.ceph.run("rados", &["--pool", "rbd", "listomapkeys", "rbd_trash"]).unwrap().contains("id_")
    );
    // Ceph lists the killed program as a client for a while.
    tokio::runtime::Runtime::new().unwrap().block_on(until_some("the deletion", WAIT_TIMEOUT, || async {
        driver.delete().map_err(|error| error.to_string())
    }));
    cluster.wait_until_empty();
}

fn observing_never_waits_for_ceph(cluster: &Cluster, storage: &Storage) {
    let (uid, driver) = storage.create(8, VolumeContent::Blank);
    for daemon in ["osd", "mon"] {
        cluster.ceph.signal(daemon, Signal::STOP).unwrap();
    }
    let pool = storage.pool.as_ref().unwrap();
    assert!(driver.observe().unwrap().is_some() && storage.volumes.link(uid, pool).unwrap().exists);
    let restarted = Volumes {
        ceph: CephPools::new(storage.volumes.data.pools_dir(), "h1".into(), "boot".into()),
        ..storage.volumes.clone()
    };
    assert!(matches!(restarted.driver(uid).unwrap().observe(), Err(DiskError::NotLoaded)));
    assert_eq!(restarted.pools(), None, "its first check is still running");
}
