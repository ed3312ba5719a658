//! One backup in a real repository, and a mock controller that gives hosts its location and keys.

use rempart_agent::keys::VolumeKey;
use rempart_backup_repository::index::IndexHeader;
use rempart_backup_repository::key::Identity;
use rempart_backup_repository::location::Location;
use rempart_backup_repository::seal::{host_keys, volume_key};
use rempart_backup_repository::{Repository, SourceDisk, Store};
use rempart_proto::backup::v1 as wire;
use std::path::Path;
use std::process::Command;
use std::{fs, io};
use tonic::{Request, Response, Status};
use uuid::Uuid;

const WORKSPACE: Uuid = Uuid::from_u128(1);
const VOLUME: Uuid = Uuid::from_u128(2);
const SIZE_BYTES: u64 = 1 << 20;

/// Every byte of the disk that was backed up.
const BYTE: u8 = 0x5a;

struct FilledDisk;

impl SourceDisk for FilledDisk {
    fn read(&mut self, _offset: u64, buffer: &mut [u8]) -> io::Result<()> {
        buffer.fill(BYTE);
        Ok(())
    }
}

/// Returns the key of every encrypted volume in this test.
pub(super) fn disk_key() -> VolumeKey {
    VolumeKey::new(&[7; 32]).unwrap()
}

/// Returns a LUKS container with the same data as the backup.
pub(super) fn encrypted_upload(directory: &Path) -> Vec<u8> {
    let (clear, container) = (directory.join("upload.raw"), directory.join("upload.luks"));
    std::fs::write(&clear, vec![BYTE; usize::try_from(SIZE_BYTES).unwrap()]).unwrap();
    let key = disk_key().lend().unwrap();
    let mut convert = Command::new("qemu-img");
    convert.args(["convert", "-f", "raw", "-O", "luks", "--object", &key.object("key")]);
    convert.args(["-o", "key-secret=key,iter-time=10"]).arg(&clear).arg(&container);
    // QEMU's benchmark of the key derivation fails if it finishes within one tick of the CPU clock.
    assert!((0..20).any(|_| convert.status().unwrap().success()), "{convert:?}");
    std::fs::read(container).unwrap()
}

/// Asserts that the encrypted volume in `file` contains the backed-up data.
pub(super) fn expect_content(file: &Path) {
    let key = disk_key().lend().unwrap();
    let mut read = Command::new("qemu-io");
    read.args([
        "--object",
        &key.object("key"),
        "-r",
        "-U",
        "-c",
        &format!("read -P {BYTE} 0 {SIZE_BYTES}"),
        "--image-opts",
    ]);
    let read = read
        .arg(format!("driver=qcow2,encrypt.key-secret=key,file.filename={}", file.display()))
        .output()
        .unwrap();
    assert!(read.status.success(), "{read:?}");
}

/// A mock backup service that opens the backup for any caller.
pub(super) struct MockBackupService(wire::OpenResponse);

impl MockBackupService {
    /// Creates the backup below `directory`.
    pub(super) async fn new(directory: &Path) -> Self {
        let (backup_dir, owner) = (directory.join("backups"), Identity::generate().unwrap());
        fs::create_dir(&backup_dir).unwrap();
        let keys = host_keys(&owner, VOLUME).unwrap();
        let store = Store::open(&Location::Directory(backup_dir.clone()))
            .unwrap()
            .subtree(&format!("{WORKSPACE}/{VOLUME}"));
        let head = IndexHeader {
            volume: VOLUME,
            name: "data".into(),
            taken_unix_ms: 1,
            size_bytes: SIZE_BYTES,
            machine: None,
            has_uefi_variables: false,
            tpm_state: None,
            recipient: None,
            record: None,
        };
        Repository::open(store, VOLUME, &keys)
            .await
            .unwrap()
            .take(head, None, FilledDisk, None)
            .await
            .unwrap();
        let repository = wire::Vault {
            key_destroyed: false,
            place: Some(wire::Place {
                place: backup_dir.display().to_string(),
                same_disk: true,
                ..Default::default()
            }),
            workspace_uid: WORKSPACE.to_string(),
            volume_uid: VOLUME.to_string(),
            recipient: keys.recipient.0.to_vec(),
            secret: keys.secret.to_vec(),
        };
        let private_key = volume_key(&owner, VOLUME).unwrap().bytes().to_vec();
        Self(wire::OpenResponse { vault: Some(repository), taken_unix_ms: 1, private_key, generation: None })
    }
}

#[tonic::async_trait]
impl wire::backups_server::Backups for MockBackupService {
    async fn open(&self, _: Request<wire::OpenRequest>) -> Result<Response<wire::OpenResponse>, Status> {
        Ok(Response::new(self.0.clone()))
    }

    async fn next(&self, _: Request<wire::NextRequest>) -> Result<Response<wire::NextResponse>, Status> {
        Err(Status::unimplemented("these agents make no backups"))
    }

    async fn report(
        &self,
        _: Request<wire::ReportRequest>,
    ) -> Result<Response<wire::ReportResponse>, Status> {
        Err(Status::unimplemented("these agents make no backups"))
    }
}
