//! One suite for every driver, on real files and a real Ceph cluster.

mod rbd;

use super::*;
use crate::desired::{Digest, ImageFormat, VolumePool};
use crate::disk::nbd::NbdWriter;
use crate::disk::snapshot_reader::SnapshotReader;
use crate::disk::volume_path::VolumePath;
use crate::disk::volumes::Volumes;
use crate::disk::{capture, volume};
use crate::keys::{VolumeKey, VolumeKeys};
use crate::layout::DataDir;
use rempart_backup_repository::{RestoreTarget as _, SourceDisk as _};
use std::process::Command;

const MIB: u64 = 1 << 20;
const SNAPSHOTS: [Uuid; 3] = [Uuid::from_u128(1), Uuid::from_u128(2), Uuid::from_u128(3)];

/// A host, and the kind of volume that it creates.
#[derive(Clone)]
struct Storage {
    volumes: Volumes,
    pool: Option<VolumePool>,
    encrypted: bool,
}

impl Storage {
    fn local(dir: &Path) -> Self {
        // Commas separate the options of QEMU's tools.
        let data = DataDir::new(dir.join("a,b=c"));
        drop(data.prepare().unwrap());
        Self { volumes: Volumes::new(data, VolumeKeys::default()), pool: None, encrypted: false }
    }

    /// Returns the uid of a volume that does not exist yet.
    fn bind(&self) -> Uuid {
        let uid = Uuid::now_v7();
        if self.encrypted {
            self.volumes.keys.learn(uid, VolumeKey::new(&uid.as_bytes().repeat(2)).unwrap());
        }
        self.pool.iter().for_each(|pool| self.volumes.create_link(uid, pool).unwrap());
        uid
    }

    fn driver(&self, uid: Uuid) -> Box<dyn VolumeDriver> {
        self.volumes.driver(uid).unwrap()
    }

    fn create(&self, mib: u64, content: VolumeContent<'_>) -> (Uuid, Box<dyn VolumeDriver>) {
        let uid = self.bind();
        let driver = self.driver(uid);
        assert_eq!(driver.observe().unwrap(), None);
        driver.create(mib * MIB, content).unwrap();
        let created = driver.observe().unwrap().unwrap();
        assert_eq!((created.virtual_size_bytes, created.encrypted), (mib * MIB, self.encrypted));
        assert!(created.snapshots.is_empty() && (self.pool.is_none() || created.base.is_none()));
        (uid, driver)
    }

    fn socket(&self) -> PathBuf {
        self.volumes.data.backup_socket(false)
    }

    fn reader(&self, uid: Uuid, snapshot: Uuid, base: Option<Generation>) -> SnapshotReader {
        SnapshotReader::for_backup(self.driver(uid), snapshot, &self.socket(), base, false).unwrap()
    }

    /// Returns an image of 8 MiB whose first MiB is filled with 7.
    fn base_image(&self) -> BaseImage {
        let file = self.volumes.data.images_dir().join("base.raw");
        std::fs::write(&file, [vec![7; 1 << 20], vec![0; 7 << 20]].concat()).unwrap();
        let sha256 = Digest::parse(&"ab".repeat(32)).unwrap();
        BaseImage {
            file,
            blob: Blob { sha256, format: ImageFormat::Raw, size_bytes: 8 * MIB, virtual_size_bytes: 8 * MIB },
        }
    }

    fn check_all(&self) {
        self.check_snapshots();
        self.check_images();
        self.check_restore();
        self.check_zeroes();
        if self.encrypted {
            self.check_late_encryption();
        }
    }

    /// Returns a plain volume with a base image and data of its own, whose key has arrived.
    fn volume_to_encrypt(&self) -> Uuid {
        let plain = Storage { encrypted: false, ..self.clone() };
        let (uid, driver) = plain.create(16, VolumeContent::Image(&self.base_image()));
        io(&*driver, "write -z 0 64k; write -P 1 9M 1M");
        assert!(driver.encrypt().is_err(), "without a key");
        self.volumes.keys.learn(uid, VolumeKey::new(&[5; 32]).unwrap());
        uid
    }

    fn check_late_encryption(&self) {
        self.encrypt_and_delete(self.volume_to_encrypt());
    }

    fn encrypt_and_delete(&self, uid: Uuid) {
        let driver = self.driver(uid);
        for _ in 0..2 {
            driver.encrypt().unwrap();
            let found = driver.observe().unwrap().unwrap();
            assert_eq!((found.virtual_size_bytes, found.encrypted, found.base), (16 * MIB, true, None));
        }
        io(
            &*driver,
            "read -P 0 0 64k; read -P 7 64k 960k; read -P 0 1M 8M; read -P 1 9M 1M; read -P 0 10M 6M",
        );
        driver.delete().unwrap();
    }

    /// Checks that sectors which were never written read as zeroes, also next to written ones, and after a growth and a rollback.
    fn check_zeroes(&self) {
        let (_, driver) = self.create(8, VolumeContent::Blank);
        let holes = "read -P 0 0 5632; read -P 0 6144 512; read -P 1 5632 512; read -P 0 7168 7M";
        io(&*driver, &format!("read -P 0 0 8M; write -P 1 5632 512; write -P 2 6656 512; {holes}"));
        driver.take_snapshot(SNAPSHOTS[0]).unwrap();
        driver.grow(16 * MIB).unwrap();
        io(&*driver, "read -P 0 8M 8M; write -P 3 0 8M");
        driver.restore_snapshot(SNAPSHOTS[0]).unwrap();
        io(&*driver, holes);
        driver.delete().unwrap();
    }

    fn check_snapshots(&self) {
        let [small, large, missing] = SNAPSHOTS;
        let (uid, driver) = self.create(8, VolumeContent::Blank);
        assert!(matches!(driver.create(MIB, VolumeContent::Blank), Err(DiskError::VolumeExists(_))));
        io(&*driver, "write -P 1 0 1M");
        driver.save_firmware_state(SavePoint::Snapshot(small), Some(&"x".repeat(300_000))).unwrap();
        driver.take_snapshot(small).unwrap();
        driver.grow(24 * MIB).unwrap();
        driver.grow(16 * MIB).unwrap_err();
        io(&*driver, "write -P 2 0 1M; write -P 5 20M 1M");
        driver.take_snapshot(large).unwrap();
        io(&*driver, "write -P 3 0 24M");
        let taken = driver.observe().unwrap().unwrap().snapshots;
        assert!(
            taken.keys().eq(&[small, large]) && taken.values().all(|time| *time > 1_700_000_000_000),
            "{taken:?}"
        );

        let mut reader = self.reader(uid, large, None);
        let (size_bytes, data) = reader.layout().unwrap();
        let has_data = |mib: u64| data.iter().any(|range| range.contains(&(mib * MIB)));
        assert_eq!((size_bytes, [0, 12, 20].map(has_data)), (24 * MIB, [true, false, true]), "{data:?}");
        assert_eq!([0, 12, 20].map(|mib| byte_at(&mut reader, mib)), [2, 0, 5]);
        drop(reader);
        assert_eq!(self.reader(uid, small, None).size_bytes, 8 * MIB);
        assert!(matches!(driver.open_snapshot(missing), Err(DiskError::SnapshotUnreadable(..))));
        self.check_copy(&driver.open_snapshot(small).unwrap(), "read -P 1 0 1M");

        driver.restore_snapshot(small).unwrap();
        io(&*driver, "read -P 1 0 1M");
        assert_eq!(driver.observe().unwrap().unwrap().virtual_size_bytes, 8 * MIB);
        // A snapshot is never shown without its end.
        assert!(
            driver
                .open_snapshot(large)
                .ok()
                .is_none_or(|view| self.pool.is_some() && view.visible_bytes == 24 * MIB)
        );
        driver.restore_snapshot(large).unwrap();
        io(&*driver, "read -P 2 0 1M; read -P 5 20M 1M");
        driver.drop_snapshot(large).unwrap();
        assert!(driver.observe().unwrap().unwrap().snapshots.keys().eq(&[small]));
        assert_eq!(driver.firmware_state(SavePoint::Snapshot(small)).unwrap().unwrap().len(), 300_000);
        assert_eq!(driver.firmware_state(SavePoint::Initial).unwrap(), None);

        for _ in 0..2 {
            driver.delete().unwrap();
        }
        assert_eq!(
            (driver.observe().unwrap(), driver.firmware_state(SavePoint::Snapshot(small)).unwrap()),
            (None, None)
        );
    }

    /// Copies a snapshot of 8 MiB to a larger volume, and checks that with `commands`.
    fn check_copy(&self, view: &SnapshotView, commands: &str) {
        let (_, copy) = self.create(
            16,
            VolumeContent::Copy { source: &view.image, visible_bytes: view.visible_bytes, base: None },
        );
        io(&*copy, commands);
        copy.delete().unwrap();
    }

    fn check_images(&self) {
        let base = self.base_image();
        let (uid, driver) = self.create(16, VolumeContent::Image(&base));
        io(&*driver, "read -P 7 0 1M; read -P 0 1M 15M; write -P 1 9M 1M");
        driver.take_snapshot(SNAPSHOTS[0]).unwrap();
        let mut reader = self.reader(uid, SNAPSHOTS[0], None);
        assert_eq!([0, 5, 9].map(|mib| byte_at(&mut reader, mib)), [7, 0, 1], "the image's data is included");
        drop(reader);

        let view = driver.open_snapshot(SNAPSHOTS[0]).unwrap();
        let content =
            VolumeContent::Copy { source: &view.image, visible_bytes: view.visible_bytes, base: Some(&base) };
        let (uid, copy) = self.create(16, content);
        driver.delete().unwrap();
        io(&*copy, "read -P 7 0 1M; read -P 1 9M 1M");
        let path = &self.volumes.data.captures_dir().join("copy");
        let key = self.volumes.keys.of(uid);
        capture::create(&copy.open().unwrap(), 16 * MIB, VolumePath { path, key: key.as_ref() }).unwrap();
        let captured = key
            .map_or(ToolImage::qcow2(path.into()), |key| ToolImage::upload(path, ImageFormat::Qcow2, &key));
        tool_io(&captured, "read -P 7 0 1M; read -P 1 9M 1M");
        copy.delete().unwrap();
    }

    fn check_restore(&self) {
        let write = |destination: RestoreDestination<'_>| {
            match destination {
                RestoreDestination::NewFile(file) => {
                    volume::create(file, 8 * MIB, None)?;
                    tool_io(&ToolImage::qcow2(file.into()), "write -P 4 2M 1M");
                }
                RestoreDestination::Disk(image) => {
                    let mut writer = NbdWriter::open(image, &self.socket()).unwrap();
                    writer.write(2 * MIB, &vec![4; 1 << 20]).unwrap();
                    writer.finish().unwrap();
                }
            }
            Ok(())
        };
        let driver = self.driver(self.bind());
        let fail = |destination: RestoreDestination<'_>| {
            write(destination).and(Err(DiskError::RestoreFailed("lost".into())))
        };
        driver.create(16 * MIB, VolumeContent::Restore(&fail)).unwrap_err();
        assert_eq!(driver.reload().unwrap(), None);
        driver.create(16 * MIB, VolumeContent::Restore(&write)).unwrap();
        assert_eq!(driver.observe().unwrap().unwrap().virtual_size_bytes, 16 * MIB);
        io(&*driver, "read -P 0 0 2M; read -P 4 2M 1M; read -P 0 3M 13M");
        driver.delete().unwrap();
    }
}

/// Reads or writes a volume as a guest would.
#[track_caller]
fn io(driver: &dyn VolumeDriver, commands: &str) {
    tool_io(&driver.open().unwrap(), commands);
}

#[track_caller]
fn tool_io(image: &ToolImage, commands: &str) {
    let mut tool = Command::new("qemu-io");
    commands.split("; ").for_each(|command| _ = tool.args(["-c", command]));
    let _key_guard = image.add_to(&mut tool).unwrap();
    let output = tool.output().unwrap();
    assert!(output.status.success(), "{commands}: {output:?}");
}

/// Returns the byte that fills a MiB of a snapshot.
fn byte_at(reader: &mut SnapshotReader, mib: u64) -> u8 {
    let mut buffer = vec![0xff; 1 << 20];
    reader.read(mib * MIB, &mut buffer).unwrap();
    assert!(buffer.iter().all(|byte| *byte == buffer[0]), "MiB {mib} has mixed content");
    buffer[0]
}

#[test]
fn local_files_pass_the_suite() {
    let dir = tempfile::tempdir().unwrap();
    let storage = Storage::local(dir.path());
    storage.check_all();
    assert_eq!(std::fs::read_dir(storage.volumes.data.volumes_dir()).unwrap().count(), 0);
}

#[test]
fn encrypted_files_pass_the_suite_and_hold_no_plaintext() {
    let dir = tempfile::tempdir().unwrap();
    let storage = Storage { encrypted: true, ..Storage::local(dir.path()) };
    storage.check_all();
    let (uid, driver) = storage.create(8, VolumeContent::Blank);
    io(&*driver, "write -P 65 0 1M");
    assert!(!std::fs::read(storage.volumes.file(uid)).unwrap().windows(16).any(|part| part == [65; 16]));
    driver.take_snapshot(SNAPSHOTS[0]).unwrap();
    storage.volumes.keys.learn(uid, VolumeKey::new(&[8; 32]).unwrap());
    assert!(SnapshotReader::open(storage.driver(uid), SNAPSHOTS[0], &storage.socket()).is_err());
}

#[test]
fn files_in_a_directory_pool_pass_the_suite() {
    let dir = tempfile::tempdir().unwrap();
    let (mut storage, files) = (Storage::local(dir.path()), dir.path().join("volumes"));
    std::fs::create_dir(&files).unwrap();
    storage.volumes.directories.push(format!("nas={}", dir.path().display()).parse().unwrap());
    let id = storage.volumes.pools().unwrap()[0].id.parse().unwrap();
    storage.pool = Some(VolumePool { name: "nas".into(), id, made: false });
    storage.check_all();
    assert_eq!(std::fs::read_dir(files).unwrap().count(), 0);
}
