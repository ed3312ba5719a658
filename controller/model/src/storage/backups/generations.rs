//! Generations of backups: started when the snapshot exists, restarted when their base is deleted, and accepted only while current.

use super::{backups_of, choose_base};
use crate::core::command::backups::StoredGeneration;
use crate::core::object::{BackupDetail, BackupGeneration, Detail, Object};
use crate::core::tx::Tx;
use crate::core::version::ClusterVersion;

impl Tx {
    /// Gives a backup a new generation and the newest usable bases. Hosts' reports of its earlier generations no longer count.
    pub(super) fn start_generation(&self, backup: &mut Object) {
        let Detail::Backup(detail) = &mut backup.detail else { return };
        if self.state.core.version < ClusterVersion::WITH_BACKUP_GENERATIONS {
            return;
        }
        detail.abandon_generation();
        let first = BackupGeneration { started_at: self.now, backup: backup.uid };
        detail.generation = Some(detail.abandoned.last().map_or(first, |last| last.next(self.now)));
        let target = detail.target_urn();
        for disk in detail.disks_mut() {
            disk.base = choose_base(&self.state, &backup.urn, &target, disk.volume_uid);
        }
    }

    /// Restarts the unfinished backups that reuse chunks of `deleted`, because those chunks are about to be collected.
    pub(crate) fn rebase_dependants(&mut self, deleted: &Object) {
        let Detail::Backup(base) = &deleted.detail else { return };
        let dependants =
            backups_of(&self.state, &deleted.urn, &base.volume_uids()).filter(|(object, other)| {
                let is_being_stored =
                    other.generation.is_some() && !other.is_stored() && !object.is_deleting();
                is_being_stored && other.disks().any(|disk| disk.base == Some(deleted.uid))
            });
        let dependants: Vec<_> = dependants.map(|(object, _)| object.clone()).collect();
        for mut dependant in dependants {
            self.start_generation(&mut dependant);
            self.write(dependant);
        }
    }
}

impl BackupDetail {
    /// Leaves its generation to the garbage collector.
    pub(super) fn abandon_generation(&mut self) {
        self.abandoned.extend(self.generation.take());
        self.disks_mut().for_each(|disk| disk.base = None);
    }

    /// Records a stored generation. The snapshots' sizes replace those of the request: a volume may have grown in between.
    pub(super) fn accept(&mut self, stored: &StoredGeneration) {
        for (disk, size_gb) in self.disks_mut().zip(&stored.sizes_gb) {
            disk.size_gb = *size_gb;
        }
        (self.stored_bytes, self.needs_scrub) = (Some(stored.bytes), stored.found_damage);
    }
}
