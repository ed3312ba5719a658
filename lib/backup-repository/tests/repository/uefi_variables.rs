//! A boot disk's UEFI variables are encrypted, deduplicated, verified, collected and restored like its other chunks. Its TPM
//! state is in its index.

use rempart_backup_repository::index::InstanceConfig;
use rempart_backup_repository::{MAX_UEFI_VARIABLES_BYTES, RepositoryError};

use super::program::{run, text};
use super::*;

const DISK_BYTES: usize = 512;

/// A disk of zeroes, so that the only stored chunk is that of its variables.
struct BootDisk(Vec<u8>);

impl SourceDisk for BootDisk {
    fn read(&mut self, _: u64, buffer: &mut [u8]) -> io::Result<()> {
        buffer.fill(0);
        Ok(())
    }

    fn uefi_variables(&self) -> Option<Vec<u8>> {
        Some(self.0.clone())
    }

    fn tpm_state(&self) -> Option<Vec<u8>> {
        Some(b"sealed secrets".to_vec())
    }
}

async fn take_boot_disk(
    repository: &Repository,
    variables: &[u8],
    taken_unix_ms: i64,
    base: Option<i64>,
) -> Result<BackupOutcome, RepositoryError> {
    let instance = InstanceConfig {
        name: "web".into(),
        vcpus: 1,
        memory_mib: 512,
        uefi: true,
        emulated_devices: false,
        windows: false,
        volumes: vec![VOLUME],
    };
    let head = IndexHeader { machine: Some(instance), ..head(DISK_BYTES, taken_unix_ms) };
    let lineage = Lineage { generation: generation(taken_unix_ms), base: base.map(generation) };
    repository.take(head, Some(lineage), BootDisk(variables.to_vec()), None).await
}

async fn variables(
    store: &Store,
    owner: &Identity,
    id: &BackupId,
) -> Result<Option<Vec<u8>>, RepositoryError> {
    let archive = Archive::open(store.subtree(&format!("{WORKSPACE}/{VOLUME}")), VOLUME, owner).await?;
    archive.uefi_variables(&archive.repository().index(id).await?.unwrap()).await
}

#[tokio::test(flavor = "multi_thread")]
async fn variables_share_the_life_cycle_of_other_chunks() {
    let (dir, owner) = (tempfile::tempdir().unwrap(), Identity::generate().unwrap());
    let store = directory(dir.path());
    let repository = repository(&store, &owner).await;
    take_boot_disk(&repository, b"boot entries", 1, None).await.unwrap();
    let second = take_boot_disk(&repository, b"boot entries", 2, Some(1)).await.unwrap();
    assert_eq!(second.new_chunks, 0);
    let [chunk] = &chunks(dir.path())[..] else { panic!("expected one chunk") };
    let mut stored = std::fs::read(chunk).unwrap();
    assert!(!text(&stored).contains("boot entries"));

    // The second backup keeps the chunk that the first one added.
    repository.collect(&retention(&[2], &[1])).await.unwrap();
    assert_eq!(variables(&store, &owner, &second.id).await.unwrap().unwrap(), b"boot entries");
    assert_eq!(restored(&store, &owner, &second.id).await.unwrap(), [0; DISK_BYTES]);

    stored[90] ^= 1;
    std::fs::write(chunk, stored).unwrap();
    assert_eq!(repository.check(std::slice::from_ref(&second.id)).await.unwrap().len(), 1);
    assert!(matches!(variables(&store, &owner, &second.id).await, Err(RepositoryError::Damaged { .. })));
    assert!(take_boot_disk(&repository, b"boot entries", 3, Some(2)).await.unwrap().found_damage);
    assert_eq!(variables(&store, &owner, &second.id).await.unwrap().unwrap(), b"boot entries");

    repository.collect(&retention(&[], &[2, 3])).await.unwrap();
    assert!(chunks(dir.path()).is_empty());
}

#[tokio::test(flavor = "multi_thread")]
async fn variables_are_bounded_and_omitted_from_format_1() {
    let (dir, owner) = (tempfile::tempdir().unwrap(), Identity::generate().unwrap());
    let store = directory(dir.path());
    let repository = repository(&store, &owner).await;
    assert!(take_boot_disk(&repository, &vec![1; MAX_UEFI_VARIABLES_BYTES + 1], 1, None).await.is_err());
    let old = repository.take(head(DISK_BYTES, 2), None, BootDisk(vec![1]), None).await.unwrap();
    assert_eq!(variables(&store, &owner, &old.id).await.unwrap(), None);
    assert!(chunks(dir.path()).is_empty());
}

#[tokio::test(flavor = "multi_thread")]
async fn rempart_restore_extracts_the_variables_and_the_tpm() {
    let (dir, owner) = (tempfile::tempdir().unwrap(), Identity::generate().unwrap());
    let path = |name: &str| dir.path().join(name).to_str().unwrap().to_owned();
    let (location, key) = (path("backups"), path("key"));
    std::fs::create_dir(&location).unwrap();
    std::fs::write(&key, owner.to_text()).unwrap();
    let repository = repository(&directory(Path::new(&location)), &owner).await;
    take(&repository, &[0; DISK_BYTES], 1, None).await;
    take_boot_disk(&repository, b"boot entries", 86_400_000, None).await.unwrap();
    let restore =
        |arguments: &[&str]| run(&[&["restore", &location, "--key-file", &key], arguments].concat());

    let ended = restore(&["--output", &path("disk"), "--uefi-variables", &path("variables")]);
    assert!(ended.status.success(), "{ended:?}");
    assert_eq!(std::fs::read(path("variables")).unwrap(), b"boot entries");

    let ended = restore(&["--instance", "web", "--output", &path("web")]);
    assert!(ended.status.success(), "{ended:?}");
    assert_eq!(std::fs::read(path("web/nvram.fd")).unwrap(), b"boot entries");
    let domain = std::fs::read_to_string(path("web/domain.xml")).unwrap();
    assert!(domain.contains(&format!("<nvram>{}</nvram>", path("web/nvram.fd"))), "{domain}");
    assert!(domain.contains("<tpm"), "{domain}");
    assert_eq!(std::fs::read(path("web/tpm2-00.permall")).unwrap(), b"sealed secrets");
    let ended = restore(&["--time", "1970-01-01", "--output", &path("old"), "--tpm-state", &path("none")]);
    assert!(!ended.status.success() && text(&ended.stderr).contains("has no TPM state"), "{ended:?}");

    let ended =
        restore(&["--time", "1970-01-01", "--output", &path("old"), "--uefi-variables", &path("none")]);
    assert!(!ended.status.success() && text(&ended.stderr).contains("has no UEFI variables"), "{ended:?}");
}
