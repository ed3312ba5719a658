use super::*;
use crate::desired::{Digest, ImageFormat};
use crate::disk::image::ImageStore;
use crate::layout::DataDir;
use crate::plan::tests::{VOLUME, blob, stamp, volume};
use std::sync::Arc;

const GRACE: Duration = Duration::from_secs(100);

fn host(root: &std::path::Path) -> HostContext {
    let data = DataDir::new(root);
    std::fs::create_dir_all(data.images_dir()).unwrap();
    std::fs::create_dir_all(data.volumes_dir()).unwrap();
    std::fs::create_dir_all(data.quarantine_dir()).unwrap();
    let images = ImageStore::new(data.images_dir(), data.image_records_dir());
    HostContext { boot_id: "boot-1".into(), data, images }
}

#[test]
fn images_used_by_the_ledger_or_a_file_are_kept() {
    let temp = tempfile::tempdir().unwrap();
    let host = host(temp.path());
    let image =
        |digits: &str| crate::desired::Blob { sha256: Digest::parse(&digits.repeat(32)).unwrap(), ..blob() };
    for digits in ["ab", "cd", "ef"] {
        std::fs::write(host.images.file(&image(digits)), [0; 512]).unwrap();
    }
    std::fs::write(host.data.images_dir().join("notes.txt"), "not an image").unwrap();
    let mut ledger = LedgerSnapshot::default();
    let record =
        crate::ledger::VolumeRecord { stamp: stamp(), listed: false, restored: None, volume: volume() };
    ledger.volumes.insert(VOLUME, Arc::new(record));
    // A file the ledger has never heard of.
    let base = host.images.file(&image("cd"));
    let file = host.data.volume_file(uuid::Uuid::from_u128(99));
    crate::disk::volume::create(&file, 1 << 20, Some((&base, ImageFormat::Raw))).unwrap();

    let (mut cache, now) = (ImageEviction::new(GRACE), Instant::now());
    let scan = CacheScan::at(&host, &ledger, &[]).unwrap();
    assert_eq!(cache.unneeded(&scan, now), Vec::<PathBuf>::new(), "not before its grace is over");
    assert_eq!(cache.unneeded(&scan, now + GRACE), [host.images.file(&image("ef"))]);

    // The image is used again in between, which restarts the grace period.
    let busy = CacheScan { cached: scan.cached.clone(), used: scan.cached.clone() };
    cache.unneeded(&busy, now + GRACE);
    assert!(cache.unneeded(&scan, now + GRACE).is_empty());

    std::fs::write(&file, "damaged").unwrap();
    assert!(CacheScan::at(&host, &ledger, &[]).is_err(), "what a damaged file stands on is not known");
}

#[test]
fn base_image_ownership_is_reclaimed_from_libvirt() {
    if !rustix::process::geteuid().is_root() {
        return eprintln!("SKIPPED: needs root");
    }
    let temp = tempfile::tempdir().unwrap();
    let host = host(temp.path());
    let image = host.images.file(&blob());
    std::fs::write(&image, [0; 512]).unwrap();
    std::os::unix::fs::chown(&image, Some(65534), Some(65534)).unwrap();
    CacheScan::at(&host, &LedgerSnapshot::default(), &[]).unwrap();
    assert_eq!(std::os::unix::fs::MetadataExt::uid(&std::fs::metadata(&image).unwrap()), 0);
}

#[test]
fn quarantined_or_open_volumes_keep_their_image() {
    let temp = tempfile::tempdir().unwrap();
    let host = host(temp.path());
    let image =
        |digits: &str| crate::desired::Blob { sha256: Digest::parse(&digits.repeat(32)).unwrap(), ..blob() };
    let [quarantined, open, idle] = ["ab", "cd", "ef"].map(|digits| host.images.file(&image(digits)));
    for file in [&quarantined, &open, &idle] {
        std::fs::write(file, [0; 512]).unwrap();
    }
    let quarantine = host.data.quarantine_of(uuid::Uuid::from_u128(99));
    std::fs::create_dir(&quarantine).unwrap();
    let volume = quarantine.join(orphans::QUARANTINED_VOLUME);
    crate::disk::volume::create(&volume, 1 << 20, Some((&quarantined, ImageFormat::Raw))).unwrap();
    let definition = format!("<source file='{}'/>", open.display());
    let running = [RunningDomain { uuid: uuid::Uuid::from_u128(98), name: "guest".into(), definition }];
    let scan = CacheScan::at(&host, &LedgerSnapshot::default(), &running).unwrap();
    assert_eq!(scan.used, [quarantined, open].into());
}

#[test]
fn second_quarantined_copy_keeps_its_image() {
    let temp = tempfile::tempdir().unwrap();
    let host = host(temp.path());
    let (image, quarantine) = (host.images.file(&blob()), host.data.quarantine_of(VOLUME));
    std::fs::write(&image, [0; 512]).unwrap();
    std::fs::create_dir(&quarantine).unwrap();
    std::fs::write(quarantine.join("seed.img.2"), "not a volume").unwrap();
    crate::disk::volume::create(
        &quarantine.join("volume.qcow2.2"),
        1 << 20,
        Some((&image, ImageFormat::Raw)),
    )
    .unwrap();
    assert_eq!(CacheScan::at(&host, &LedgerSnapshot::default(), &[]).unwrap().used, [image].into());
}
