//! Keeps the snapshot of a volume's last backup, so that the next one reads only the objects that have changed.
//!
//! ```text
//!   @SNAPSHOT ── stored: the attribute `backup` names it ── deleted: renamed instead ──> @backup-GENERATION
//! ```
//!
//! The kept snapshot is only an optimisation: without it, a backup reads all written objects.

use super::RbdVolume;
use crate::disk::DiskError;
use rempart_backup_repository::Generation;
use uuid::Uuid;

const PREFIX: &str = "backup-";
/// The attribute that holds `SNAPSHOT GENERATION` while the last backup's snapshot still has its own name.
const ATTRIBUTE: &str = "backup";
/// The attribute that lists the snapshots that existed at the last rollback. A backup of one of them may still be running.
const OUTDATED_ATTRIBUTE: &str = "before-rollback";

impl RbdVolume {
    pub(super) fn mark_as_backup_base(&self, snapshot: Uuid, backup: Generation) -> Result<(), DiskError> {
        Ok(self.pool.set_attribute(
            &self.attributes_object(),
            ATTRIBUTE,
            Some(&format!("{snapshot} {backup}")),
        )?)
    }

    /// Returns the name of the kept snapshot of backup `base`, if there is one and it is older than `snapshot`.
    pub(super) fn backup_base(&self, base: Generation, snapshot: Uuid) -> Result<Option<String>, DiskError> {
        let names = self.image().snapshots()?.into_iter().map(|found| found.name);
        let (kept, snapshot) = (format!("{PREFIX}{base}"), snapshot.to_string());
        Ok(names.take_while(|name| *name != snapshot).find(|name| *name == kept))
    }

    pub(super) fn drop_or_keep_as_backup_base(&self, snapshot: Uuid) -> Result<(), DiskError> {
        let (image, snapshot) = (self.image(), snapshot.to_string());
        if self.is_full() {
            // The kept snapshot may hold the same data, which would then not be freed.
            self.remove_kept_snapshot()?;
            return Ok(image.snapshot_command("rm", &snapshot)?);
        }
        let marked = self.pool.attribute(&self.attributes_object(), ATTRIBUTE)?.unwrap_or_default();
        let Some(backup) = marked.strip_prefix(&snapshot).and_then(|rest| Generation::parse(rest.trim()))
        else {
            return Ok(image.snapshot_command("rm", &snapshot)?);
        };
        if self
            .pool
            .attribute(&self.attributes_object(), OUTDATED_ATTRIBUTE)?
            .is_some_and(|names| names.contains(&snapshot))
        {
            return Ok(image.snapshot_command("rm", &snapshot)?);
        }
        self.remove_kept_snapshot()?;
        let [from, to] = [snapshot, format!("{PREFIX}{backup}")].map(|name| format!("{}@{name}", image.name));
        image.rbd(&["snap", "rename", &from, &to])?;
        // The mark goes last, so that an interrupted attempt still keeps the snapshot.
        Ok(self.pool.set_attribute(&self.attributes_object(), ATTRIBUTE, None)?)
    }

    /// Removes the mark of an earlier snapshot with this name, which stays after a crash, or a deletion from a full pool.
    pub(super) fn unmark(&self, snapshot: Uuid) -> Result<(), DiskError> {
        let marked = self.pool.attribute(&self.attributes_object(), ATTRIBUTE)?.unwrap_or_default();
        if marked.starts_with(&snapshot.to_string()) { self.forget_backup_base() } else { Ok(()) }
    }

    /// Ensures that no diff spans a rollback, which replaces objects in a way that RBD's diff is not documented to report.
    pub(super) fn forget_backups_before_rollback(&self) -> Result<(), DiskError> {
        let names: Vec<_> = self.image().snapshots()?.into_iter().map(|found| found.name).collect();
        self.pool.set_attribute(&self.attributes_object(), OUTDATED_ATTRIBUTE, Some(&names.join(" ")))?;
        self.forget_backup_base()
    }

    /// Removes the mark and the kept snapshot.
    fn forget_backup_base(&self) -> Result<(), DiskError> {
        self.pool.set_attribute(&self.attributes_object(), ATTRIBUTE, None)?;
        self.remove_kept_snapshot()
    }

    fn remove_kept_snapshot(&self) -> Result<(), DiskError> {
        let image = self.image();
        let mut kept = image.snapshots()?.into_iter().filter(|found| found.name.starts_with(PREFIX));
        Ok(kept.try_for_each(|found| image.snapshot_command("rm", &found.name))?)
    }
}
