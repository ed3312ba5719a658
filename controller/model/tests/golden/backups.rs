//! Samples of backups with change tracking.

use rempart_api::Kind;
use rempart_model::{BackupCommand, BackupEvent, Command, Detail, DiskRead, Object, StoredGeneration};

use crate::rows::backup_with_generation;

pub(crate) fn report() -> Command {
    let generation = backup_with_generation().generation.unwrap();
    let reads = [Some(9), None]
        .map(|bytes| DiskRead { bytes, found_untracked_changes: bytes.is_some(), has_tpm: false })
        .into();
    let stored = StoredGeneration { generation, bytes: 7, sizes_gb: vec![1, 2], found_damage: false, reads };
    Command::Backup(BackupCommand {
        host: "h1".into(),
        backup: generation.backup,
        event: BackupEvent::StoredGeneration(stored),
    })
}

pub(crate) fn row(objects: &[Object]) -> Object {
    let mut detail = backup_with_generation();
    (detail.first.read_bytes, detail.first.may_lack_changes) = (Some(9), true);
    detail.first.last_full_read = detail.first.base;
    detail.tracks_changes = true;
    let backup = objects.iter().find(|object| object.urn.kind() == Kind::Backup).unwrap();
    Object { detail: Detail::Backup(Box::new(detail)), ..backup.clone() }
}
