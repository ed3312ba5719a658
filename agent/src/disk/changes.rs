//! The change journal of a volume's file: for each chunk, the first backup snapshot that has its current content
//! (`docs/design/backups.md`).
//!
//! ```text
//!   add bitmap B ── take snapshot S ── read bitmap A, and note its chunks under S ── remove A
//! ```
//!
//! The two bitmaps overlap in time, so no write is missed, and no step has to be atomic with the snapshot.
//!
//! Invariant: the journal covers every write between any two of its snapshots. In any doubt, it starts again with a single one.

use super::bitmaps::{self, DirtyBitmaps, GRANULARITY};
use crate::durable;
use serde::{Deserialize, Serialize};
use std::fs::{File, OpenOptions};
use std::io::{self, BufReader};
use std::ops::Range;
use std::os::unix::fs::{FileExt as _, OpenOptionsExt as _};
use std::path::Path;
use uuid::Uuid;

#[cfg(test)]
mod tests;

/// Number of snapshots that a journal remembers: enough for weekly backups to one target beside hourly ones to another.
const MAX_SNAPSHOTS: u16 = 1000;

/// The facts about a volume that must stay the same for its journal to continue.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct TrackingScope {
    /// Epoch of the volume's placement, which every migration and failover increases.
    pub(crate) epoch: u64,
    pub(crate) size_bytes: u64,
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct ChangeJournal {
    scope: TrackingScope,
    /// The bitmap that has been recording since before the last snapshot.
    bitmap: String,
    /// The snapshots, oldest first. Most have been deleted since.
    snapshots: Vec<Uuid>,
    /// For each chunk, the position in `snapshots` of the first one that has its latest content.
    chunks: Vec<u16>,
}

impl ChangeJournal {
    fn new(scope: TrackingScope, bitmap: String, snapshot: Uuid) -> Self {
        let chunks = chunk_starts().take_while(|start| *start < scope.size_bytes).map(|_| 0).collect();
        Self { scope, bitmap, snapshots: vec![snapshot], chunks }
    }

    /// Reads a journal once no [`Checkpoint`] is open. A backup can start as soon as its snapshot exists, which is earlier.
    fn read(path: &Path) -> Option<Self> {
        let file = File::open(path).ok()?;
        file.lock_shared().ok()?;
        Self::parse(&file)
    }

    fn parse(file: &File) -> Option<Self> {
        serde_json::from_reader(BufReader::new(file)).ok()
    }

    fn append(&mut self, snapshot: Uuid, dirty: &[Range<u64>]) {
        if self.snapshots.len() >= MAX_SNAPSHOTS.into() {
            self.snapshots.remove(0);
            self.chunks.iter_mut().for_each(|position| *position = position.saturating_sub(1));
        }
        let position = u16::try_from(self.snapshots.len()).unwrap_or(u16::MAX);
        self.snapshots.push(snapshot);
        for (chunk, start) in self.chunks.iter_mut().zip(chunk_starts()) {
            if overlaps(dirty, &(start..start + GRANULARITY)) {
                *chunk = position;
            }
        }
    }

    fn between(&self, one: Uuid, other: Uuid) -> Option<Vec<Range<u64>>> {
        let position = |snapshot: Uuid| self.snapshots.iter().position(|known| *known == snapshot);
        // Backups can complete out of order, so either snapshot may be the earlier one.
        let earlier = position(one)?.min(position(other)?);
        let changed =
            self.chunks.iter().zip(chunk_starts()).filter(|(chunk, _)| usize::from(**chunk) > earlier);
        Some(changed.map(|(_, start)| start..start + GRANULARITY).collect())
    }
}

fn chunk_starts() -> impl Iterator<Item = u64> {
    (0..).map(|index: u64| index * GRANULARITY)
}

/// Returns whether one of the sorted `ranges` overlaps `range`.
pub(super) fn overlaps(ranges: &[Range<u64>], range: &Range<u64>) -> bool {
    ranges
        .get(ranges.partition_point(|other| other.end <= range.start))
        .is_some_and(|next| next.start < range.end)
}

/// Returns sorted ranges that include all differences between two snapshots; `None` if the journal does not have both.
pub(super) fn between(journal: &Path, one: Uuid, other: Uuid) -> Option<Vec<Range<u64>>> {
    ChangeJournal::read(journal)?.between(one, other)
}

/// Deletes the journal if it may describe an earlier attempt at `snapshot`, which had other content.
pub(super) fn forget_earlier_attempt(journal: &Path, snapshot: Uuid) -> io::Result<()> {
    match ChangeJournal::read(journal) {
        Some(known) if !known.snapshots.contains(&snapshot) => Ok(()),
        _ => durable::remove(journal),
    }
}

/// A snapshot's entry in the journal, while that snapshot is being taken. Dropping it leaves the journal valid.
pub(crate) struct Checkpoint<'a> {
    /// The journal's file, locked.
    file: File,
    earlier: Option<ChangeJournal>,
    scope: TrackingScope,
    bitmaps: Box<dyn DirtyBitmaps + 'a>,
    new_bitmap: String,
}

impl<'a> Checkpoint<'a> {
    /// Starts the bitmap for the writes that follow a snapshot. Must be called before that snapshot is taken.
    pub(crate) fn begin(
        journal: &Path,
        scope: TrackingScope,
        bitmaps: Box<dyn DirtyBitmaps + 'a>,
    ) -> io::Result<Self> {
        let file = OpenOptions::new()
            .read(true)
            .write(true)
            .create(true)
            .truncate(false)
            .mode(0o600)
            .open(journal)?;
        file.lock()?;
        let earlier = ChangeJournal::parse(&file).filter(|earlier| earlier.scope == scope);
        // An interrupted attempt leaves a bitmap behind.
        bitmaps.prune(earlier.as_ref().map(|earlier| earlier.bitmap.as_str()))?;
        let new_bitmap = bitmaps::new_name();
        bitmaps.add(&new_bitmap)?;
        Ok(Self { file, earlier, scope, bitmaps, new_bitmap })
    }

    /// Removes the new bitmap after the snapshot has failed. On a full disk, QEMU could remove neither of two bitmaps.
    pub(crate) fn abandon(self) -> io::Result<()> {
        self.bitmaps.remove(&self.new_bitmap)
    }

    /// Records the changes up to `snapshot`, which has been taken.
    pub(crate) fn commit(self, snapshot: Uuid) -> io::Result<()> {
        let journal = match self.earlier.map(|earlier| (self.bitmaps.dirty_ranges(&earlier.bitmap), earlier))
        {
            Some((Ok(dirty), mut earlier)) => {
                earlier.append(snapshot, &dirty);
                ChangeJournal { bitmap: self.new_bitmap, ..earlier }
            }
            Some((Err(error), _)) => {
                tracing::info!(%snapshot, %error, "the dirty bitmap is unusable, so the backup reads the whole volume");
                ChangeJournal::new(self.scope, self.new_bitmap, snapshot)
            }
            None => ChangeJournal::new(self.scope, self.new_bitmap, snapshot),
        };
        // The file is rewritten in place, because it is also the lock. The first sync ensures that a power cut leaves no mixture of two
        // journals; a partial one does not parse.
        self.file.set_len(0)?;
        self.file.sync_data()?;
        self.file.write_all_at(&serde_json::to_vec(&journal)?, 0)?;
        self.file.sync_data()?;
        self.bitmaps.prune(Some(&journal.bitmap))
    }
}
