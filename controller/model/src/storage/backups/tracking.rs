//! Change tracking: when hosts may use it, the read statistics of backups, and which backups relied on a faulty record
//! (`docs/design/backups.md`).

use std::sync::Arc;

use rempart_api::Urn;
use uuid::Uuid;

use super::backups_of;
use super::lineage::base_of;
use crate::core::agents::AgentFeature;
use crate::core::command::backups::DiskRead;
use crate::core::message::Message;
use crate::core::object::{BackupDetail, Detail, Object};
use crate::core::planner::Planner;
use crate::core::refusal::Refusal;
use crate::core::state::State;
use crate::core::tx::Tx;

/// Returns whether volume files may get dirty bitmaps. All agents must know them, because a failover can take a file to any host.
pub(super) fn may_track_changes(state: &State) -> bool {
    !state.outdated_hosts().any(|host| state.lacks(host, AgentFeature::ChangeTracking))
}

impl Tx {
    /// Records the read statistics of `backup`'s disks in `detail`.
    pub(super) fn record_reads(&mut self, backup: &Object, detail: &mut BackupDetail, reads: &[DiskRead]) {
        let target = detail.target_urn();
        for (disk, read) in detail.disks_mut().zip(reads) {
            let (volume, size_bytes) = (disk.volume_uid, u64::from(disk.size_gb) << 30);
            let inherited =
                base_of(&self.state, disk).and_then(|base| base.disk(Some(volume)).last_full_read);
            disk.read_bytes = read.bytes.map(|bytes| bytes.min(size_bytes));
            disk.has_tpm |= read.has_tpm;
            disk.lacks_tpm_state = disk.has_tpm && !read.has_tpm;
            let is_full =
                disk.read_bytes == Some(size_bytes) || disk.base.is_none() || read.found_untracked_changes;
            disk.last_full_read = if is_full { Some(backup.uid) } else { inherited };
            if read.found_untracked_changes {
                self.mark_possibly_incomplete(backup, &target, volume, inherited);
            }
        }
    }

    /// Marks the incremental backups of `volume` since `last_full_read` in `target`, because the time of the untracked change is unknown.
    fn mark_possibly_incomplete(
        &mut self,
        reporter: &Object,
        target: &Urn,
        volume: Uuid,
        last_full_read: Option<Uuid>,
    ) {
        let since = last_full_read.and_then(|uid| self.state.by_uid(uid)).map(|full| full.created_at);
        let is_suspect = |object: &Object, other: &BackupDetail| {
            let disk = other.disk(Some(volume));
            let is_later = match other.target_urn() == *target {
                true => disk.last_full_read == last_full_read,
                // The backups in other targets have their own full reads, but rely on the same record of changes.
                false => Some(object.created_at) >= since,
            };
            other.is_stored() && disk.base.is_some() && disk.last_full_read != Some(object.uid) && is_later
        };
        let affected = backups_of(&self.state, &reporter.urn, &[volume])
            .filter(|(object, other)| is_suspect(object, other));
        let affected: Vec<_> = affected.map(|(object, _)| object.clone()).collect();
        for mut object in affected {
            if let Detail::Backup(detail) = &mut object.detail {
                detail.disks_mut().for_each(|disk| disk.may_lack_changes |= disk.volume_uid == volume);
            }
            self.write(object);
        }
    }
}

impl Object {
    /// Returns whether this is a backup that relied on a faulty record of changes.
    pub fn may_lack_changes(&self) -> bool {
        matches!(&self.detail, Detail::Backup(backup) if backup.disks().any(|disk| disk.may_lack_changes))
            && !self.is_deleting()
    }
}

impl Planner<'_> {
    /// Reads a backup that is to be restored, and warns if it may lack changes.
    pub(crate) fn backup_to_restore(&mut self, urn: &Urn) -> Result<Arc<Object>, Refusal> {
        let backup = self.read(urn)?;
        if backup.may_lack_changes() {
            self.warn(untracked_changes_message());
        }
        Ok(backup)
    }
}

pub(super) fn untracked_changes_message() -> Message {
    message!(
        "backup.untracked-changes",
        "A later backup found untracked changes to the volume, so parts of this backup may be older than the rest. \
         Prefer a backup without this warning, or check the data after a restore."
    )
}
