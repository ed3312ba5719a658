//! Garbage collection. The safety argument is in `docs/design/backups.md`.
//!
//! In format 2, a chunk is deleted only if no present or future backup can refer to it, so a delete may arrive at any later time.
//! Listings propose candidates and reveal additional backups; they never prove that a chunk is unused.

use std::collections::{BTreeSet, HashSet};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use crate::RepositoryError;
use crate::generation::Generation;
use crate::layout::{
    BACKUPS, BackupId, CATALOG, CHUNKS, ChunkRef, DAMAGED, FORMAT_2, METADATA_FILE, generation_of,
};
use crate::repository::{self, Repository};
use crate::store::is_unfinished;

/// The controllers' view of a volume's backups of format 2, taken from one committed state. It may be arbitrarily old.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Retention {
    /// Stored backups. No chunk is deleted unless all their indexes are readable.
    pub live: Vec<Generation>,
    /// Generations that may lack an index here: being written, damaged, or in another target. All their chunks are kept.
    pub protected: Vec<Generation>,
    /// Generations of deleted backups and of abandoned attempts.
    pub doomed: Vec<Generation>,
    /// The controllers' clock. Generations that start at this time or later are left alone.
    pub horizon_unix_ms: i64,
}

/// Outcome of a garbage collection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum GcOutcome {
    /// Number of deleted files, indexes not included.
    Files(usize),
    /// Only indexes were deleted, because the index of a live backup is unreadable. A later collection deletes the chunks.
    Postponed,
}

/// The result of the mark phase.
#[derive(Default)]
struct MarkSet {
    /// Abbreviated addresses.
    chunks: HashSet<ChunkRef>,
    /// Generations that are kept entirely.
    generations: BTreeSet<Generation>,
}

impl Repository {
    /// Deletes the doomed backups of format 2, and all chunks that no other backup refers to.
    ///
    /// # Errors
    /// Those of the store; repeat it then.
    pub async fn collect(&self, retention: &Retention) -> Result<GcOutcome, RepositoryError> {
        let Retention { live, protected, doomed, horizon_unix_ms } = retention;
        // Their indexes name chunks that a stale listing would omit.
        let mut candidates = BTreeSet::new();
        for generation in doomed {
            let index = self.intact_index(&BackupId::Generation(*generation)).await?;
            candidates.extend(index.iter().flat_map(|index| index.stored_chunks()).map(|chunk| chunk.path()));
        }
        let indexes = doomed.iter().map(|doomed| BackupId::Generation(*doomed).path()).collect();
        self.store.delete_all(indexes).await?;

        let mut marks = MarkSet { generations: protected.iter().copied().collect(), ..MarkSet::default() };
        for generation in live {
            let Some(index) = self.intact_index(&BackupId::Generation(*generation)).await? else {
                return Ok(GcOutcome::Postponed);
            };
            marks.chunks.extend(index.stored_chunks().map(ChunkRef::abbreviated));
        }
        candidates.extend(self.store.list(FORMAT_2).await?.into_iter().map(|entry| entry.path));
        let is_garbage = |path: &str, marks: &MarkSet| {
            let is_closed = |generation: Generation| {
                !marks.generations.contains(&generation)
                    && (generation.started_unix_ms < *horizon_unix_ms || doomed.contains(&generation))
            };
            let is_unused = || ChunkRef::parse(path).is_some_and(|chunk| !marks.chunks.contains(&chunk));
            generation_of(path).is_none_or(is_closed) && (is_unfinished(path) || is_unused())
        };
        candidates.retain(|path| is_garbage(path, &marks));

        // After a restore of the control plane, the target has backups that the controllers do not know.
        let mut others = repository::generations(&self.store).await?;
        others.extend(protected);
        others.extend(candidates.iter().filter_map(|path| generation_of(path)));
        for generation in others.into_iter().filter(|one| !live.contains(one) && !doomed.contains(one)) {
            let id = BackupId::Generation(generation);
            if self.store.exists(&id.path()).await? {
                marks.generations.insert(generation);
                if let Some(index) = self.intact_index(&id).await? {
                    marks.chunks.extend(index.stored_chunks().map(ChunkRef::abbreviated));
                }
            }
        }
        candidates.retain(|path| is_garbage(path, &marks));

        let deleted = candidates.len();
        let catalog = (live.is_empty() && marks.generations.is_empty()).then(|| CATALOG.to_owned());
        self.store.delete_all(candidates.into_iter().chain(catalog).collect()).await?;
        Ok(GcOutcome::Files(deleted))
    }

    /// Deletes a backup of format 1, and the chunks that neither a `live` nor a listed backup refers to. While other backups remain,
    /// chunks younger than `grace` stay for an interrupted backup to resume with.
    ///
    /// Format 1 reuses the paths of chunks, so this must not overlap with a backup that is written in format 1.
    ///
    /// # Errors
    /// Those of the store; repeat it then.
    pub async fn collect_format_1(
        &self,
        doomed: &BackupId,
        live: &[BackupId],
        grace: Duration,
    ) -> Result<GcOutcome, RepositoryError> {
        if !live.contains(doomed) {
            self.store.delete_all(vec![doomed.path()]).await?;
        }
        let mut roots: BTreeSet<_> = repository::times(&self.store).await?.into_iter().collect();
        roots.remove(doomed);
        roots.extend(live.iter().cloned());
        let (mut marked, mut is_empty) = (HashSet::new(), true);
        for id in &roots {
            match self.intact_index(id).await? {
                Some(index) => {
                    marked.extend(index.chunks);
                    is_empty = false;
                }
                None if live.contains(id) => return Ok(GcOutcome::Postponed),
                None => {}
            }
        }
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        let before = i64::try_from(now.saturating_sub(grace).as_millis()).unwrap_or(i64::MAX);
        let mut garbage = Vec::new();
        for part in [BACKUPS, CHUNKS, DAMAGED] {
            for entry in self.store.list(part).await? {
                let is_unused = ChunkRef::parse(&entry.path)
                    .is_some_and(|chunk| part == DAMAGED || !marked.contains(&chunk));
                if is_unfinished(&entry.path) || is_unused && (is_empty || entry.modified_unix_ms <= before) {
                    garbage.push(entry.path);
                }
            }
        }
        let deleted = garbage.len();
        garbage.extend(is_empty.then(|| METADATA_FILE.to_owned()));
        self.store.delete_all(garbage).await?;
        Ok(GcOutcome::Files(deleted))
    }
}
