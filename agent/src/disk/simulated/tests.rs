use super::*;
use crate::backups::Backups;
use crate::desired::{Digest, ImageFormat};
use crate::disk::Disks;
use crate::disk::fetch::ImageSource;
use crate::disk::local::LocalDisks;
use crate::disk::volumes::Volumes;
use crate::stop::StopSender;

const VOLUME: Uuid = Uuid::from_u128(1);
const OTHER: Uuid = Uuid::from_u128(2);
const MIB: u64 = 1 << 20;

fn seed(hostname: &str) -> Seed {
    Seed {
        nics: Vec::new(),
        admin_password: None,
        sealed: None,
        ignition: false,
        instance_id: "i".into(),
        hostname: hostname.into(),
        user_data: String::new(),
        ssh_keys: Vec::new(),
    }
}

fn blob() -> Blob {
    let sha256 = Digest::parse(&"ab".repeat(32)).unwrap();
    Blob { sha256, format: ImageFormat::Raw, size_bytes: MIB, virtual_size_bytes: MIB }
}

/// Checks the contract shared by all `Disks` implementations.
fn contract(disks: &dyn Disks) {
    assert_eq!(disks.volume(VOLUME).unwrap().observe().unwrap(), None);
    disks.create_volume(VOLUME, MIB, VolumeOrigin::Blank).unwrap();
    let file = VolumeMetadata {
        virtual_size_bytes: MIB,
        base: None,
        encrypted: false,
        is_encrypted_by_librbd: false,
        snapshots: Default::default(),
    };
    assert_eq!(disks.volume(VOLUME).unwrap().observe().unwrap(), Some(file.clone()));
    let again = disks.create_volume(VOLUME, 2 * MIB, VolumeOrigin::Blank).unwrap_err();
    assert!(matches!(again, DiskError::VolumeExists(_)), "{again:?}");
    assert_eq!(disks.volume(VOLUME).unwrap().observe().unwrap(), Some(file), "nothing is overwritten");
    disks.volume(VOLUME).unwrap().grow(2 * MIB).unwrap();
    assert_eq!(disks.volume(VOLUME).unwrap().observe().unwrap().unwrap().virtual_size_bytes, 2 * MIB);
    assert!(disks.volume(OTHER).unwrap().grow(MIB).is_err(), "there is none");

    assert_eq!(disks.image(&blob()), ImageState::Missing);
    assert!(disks.verify_image(&blob()).is_err());
    assert!(disks.create_volume(OTHER, MIB, VolumeOrigin::Image(&blob())).is_err(), "its image is not here");
    assert_eq!(disks.volume(OTHER).unwrap().observe().unwrap(), None);

    assert_eq!(disks.captures().unwrap(), BTreeMap::new());
    assert!(disks.create_capture(OTHER, VOLUME).is_err(), "there is no such volume");
    disks.create_capture(VOLUME, OTHER).unwrap();
    assert_eq!(disks.captures().unwrap(), [(VOLUME, [OTHER].into())].into());
    for _ in 0..2 {
        disks.drop_capture(VOLUME, OTHER).unwrap();
    }
    assert_eq!(disks.captures().unwrap(), BTreeMap::new());

    assert_eq!(disks.seed(VOLUME), None);
    for name in ["a", "b", "b"] {
        disks.write_seed(VOLUME, &seed(name)).unwrap();
        assert_eq!(disks.seed(VOLUME), Some(super::seed::fingerprint(&seed(name))));
    }
    assert!(!disks.has_run_dir(VOLUME));
    for _ in 0..2 {
        disks.create_run_dir(VOLUME).unwrap();
        assert!(disks.has_run_dir(VOLUME));
    }
    for _ in 0..2 {
        disks.remove_seed(VOLUME).unwrap();
        disks.remove_run_dir(VOLUME).unwrap();
        disks.delete_volume(VOLUME).unwrap();
    }
    assert_eq!((disks.seed(VOLUME), disks.has_run_dir(VOLUME)), (None, false));
    assert_eq!(disks.volume(VOLUME).unwrap().observe().unwrap(), None);
}

#[tokio::test(flavor = "multi_thread")]
async fn real_and_simulated_disks_share_a_contract() {
    let temp = tempfile::tempdir().unwrap();
    let data = DataDir::new(temp.path().join("data"));
    let _lock = data.prepare().unwrap();
    let images = ImageStore::new(data.images_dir(), data.image_records_dir());
    let simulated = SimulatedDisks::new(data.clone(), images.clone());
    contract(&simulated);
    assert_eq!(simulated.content(), ObjectCounts { volumes: 0, seeds: 0, run_dirs: 0 });
    // Both implementations describe a volume on a base image alike.
    simulated.fetch_image(&blob()).unwrap();
    simulated.create_volume(OTHER, MIB, VolumeOrigin::Image(&blob())).unwrap();
    let base = Some((images.file(&blob()), "raw".to_owned()));
    assert_eq!(simulated.volume(OTHER).unwrap().observe().unwrap().unwrap().base, base);

    let (_stopper, stop) = StopSender::new();
    let controllers = crate::identity::tests::controllers(Vec::new());
    let volumes = Volumes::new(data, Default::default());
    let backups = Backups::new(controllers.clone(), volumes.clone(), 1, 0, stop.clone());
    let source = ImageSource::new(controllers, stop);
    let local =
        LocalDisks { volumes, images, source, backups: std::sync::Arc::new(backups), offered_mib: None };
    tokio::task::spawn_blocking(move || contract(&local)).await.unwrap();
}
