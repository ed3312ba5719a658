//! The repository of one volume: its indexes and chunks, and their verification. `layout.rs` has the paths.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::generation::Generation;
use crate::index::{self, Index, IndexHeader, MAX_HEADER_BYTES};
use crate::key::Recipient;
use crate::layout::{BACKUPS, BackupId, CATALOG, ChunkRef, DAMAGED, FORMAT_2, METADATA_FILE};
use crate::seal::{ChunkMac, ChunkName, HostKeys};
use crate::store::{Store, is_unfinished};
use crate::{CONCURRENCY, FORMAT, RepositoryError};

const MISSING: &str = "it is missing";

/// The content of `vault.json`, which only format 1 has.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct RepositoryMetadata {
    pub(crate) format: u32,
    pub(crate) volume: Uuid,
    pub(crate) recipient: String,
}

/// The backups of one volume.
pub struct Repository {
    pub(crate) store: Store,
    pub(crate) marker: ChunkMac,
    pub(crate) recipient: Recipient,
}

/// Reads `vault.json`, if the repository has one.
pub(crate) async fn metadata(store: &Store) -> Result<Option<RepositoryMetadata>, RepositoryError> {
    let Some(bytes) = store.get(METADATA_FILE).await? else { return Ok(None) };
    let bad = |_| RepositoryError::Damaged {
        path: METADATA_FILE.to_owned(),
        why: "it is not valid repository metadata",
    };
    let card: RepositoryMetadata = serde_json::from_slice(&bytes).map_err(bad)?;
    if card.format > FORMAT {
        return Err(RepositoryError::NewerFormat { path: METADATA_FILE.to_owned(), version: card.format });
    }
    Ok(Some(card))
}

impl Repository {
    /// Opens the repository of a volume at `store`. Writes nothing, so a full or read-only target can be restored from.
    ///
    /// # Errors
    /// Also when it belongs to another key.
    pub async fn open(store: Store, volume: Uuid, keys: &HostKeys) -> Result<Repository, RepositoryError> {
        let (marker, recipient) = (ChunkMac::new(&keys.secret), keys.recipient.clone());
        match metadata(&store).await {
            Ok(Some(card)) if card.recipient != recipient.to_string() || card.volume != volume => {
                Err(RepositoryError::OtherKey(METADATA_FILE.to_owned()))
            }
            // Indexes and chunks are authenticated without it.
            Ok(_) | Err(RepositoryError::Damaged { .. }) => Ok(Repository { store, marker, recipient }),
            Err(error) => Err(error),
        }
    }

    /// Opens a repository whose key no longer exists, to delete backups. No index can be read, so the chunks go with the last backup.
    pub fn without_key(store: Store) -> Repository {
        Repository { store, marker: ChunkMac::new(&[0; 32]), recipient: crate::key::Recipient([0; 32]) }
    }

    /// Reads the index of a backup.
    ///
    /// # Errors
    /// Also when it is damaged, or belongs to another key.
    pub async fn index(&self, id: &BackupId) -> Result<Option<Index>, RepositoryError> {
        let path = id.path();
        let Some(stored) = self.store.get(&path).await? else { return Ok(None) };
        Index::decode(&self.marker, &path, &stored).map(Some).map_err(|why| {
            let recipient = index::split(&stored).ok().and_then(|(head, _)| head.recipient);
            if recipient.is_some_and(|recipient| recipient != self.recipient.to_string()) {
                RepositoryError::OtherKey(path)
            } else {
                RepositoryError::Damaged { path, why }
            }
        })
    }

    /// Reads the index of a backup; none if it is missing or not authentic.
    pub(crate) async fn intact_index(&self, id: &BackupId) -> Result<Option<Index>, RepositoryError> {
        match self.index(id).await {
            Err(RepositoryError::Damaged { .. } | RepositoryError::OtherKey(_)) => Ok(None),
            other => other,
        }
    }

    /// Reads an encrypted chunk, and verifies and strips its mark. The inner error describes a missing or damaged chunk.
    pub(crate) async fn chunk(
        &self,
        chunk: ChunkRef,
    ) -> Result<Result<Vec<u8>, &'static str>, RepositoryError> {
        let Some(mut stored) = self.store.get(&chunk.path()).await? else { return Ok(Err(MISSING)) };
        let marker = self.marker.clone();
        let checked = tokio::task::spawn_blocking(move || {
            let length = marker.verify_tag(&chunk.name.0, &stored).map(<[u8]>::len);
            length.map(|length| {
                stored.truncate(length);
                stored
            })
        });
        let checked = checked.await.map_err(|_| RepositoryError::Failed("a chunk could not be checked"))?;
        Ok(checked.ok_or("its authentication tag is invalid"))
    }

    /// Reads every chunk of these backups once, checks its mark, and returns the backups that cannot be restored. Needs no private key.
    ///
    /// # Errors
    /// When the store fails: the result is then unknown.
    pub async fn check(&self, ids: &[BackupId]) -> Result<BTreeSet<BackupId>, RepositoryError> {
        let (mut broken, mut chunks) = (BTreeSet::new(), BTreeSet::new());
        for id in ids {
            match self.intact_index(id).await? {
                Some(index) => chunks.extend(index.stored_chunks()),
                None => _ = broken.insert(id.clone()),
            }
        }
        let bad = self.bad_chunks(chunks).await?;
        // Indexes are read again instead of kept: a thousand of them do not fit in memory.
        for id in ids.iter().filter(|_| !bad.is_empty()) {
            let index = self.intact_index(id).await?;
            if index.is_none_or(|index| index.stored_chunks().any(|chunk| bad.contains(&chunk))) {
                broken.insert(id.clone());
            }
        }
        Ok(broken)
    }

    /// Returns whether a backup's index and the chunks that it added are intact, and no inherited chunk is known to be damaged.
    ///
    /// # Errors
    /// When the store fails: the result is then unknown.
    pub async fn check_increment(&self, generation: Generation) -> Result<bool, RepositoryError> {
        let Some(index) = self.intact_index(&BackupId::Generation(generation)).await? else {
            return Ok(false);
        };
        let damaged: BTreeSet<_> = self.damaged().await?.into_values().flatten().collect();
        let to_read =
            |chunk: &ChunkRef| chunk.generation == Some(generation) || damaged.contains(&chunk.abbreviated());
        Ok(self.bad_chunks(index.stored_chunks().filter(to_read).collect()).await?.is_empty())
    }

    /// Returns the chunks that are missing or damaged, and flags them for the next backup to repair.
    async fn bad_chunks(&self, chunks: BTreeSet<ChunkRef>) -> Result<BTreeSet<ChunkRef>, RepositoryError> {
        let reads = stream::iter(chunks).map(|chunk| async move {
            let Err(why) = self.chunk(chunk).await? else { return Ok::<_, RepositoryError>(None) };
            // This fails on a full target, and the damage must still be reported.
            let _ = match chunk.generation {
                Some(_) => self.store.put(&chunk.damaged_path(), why.into()).await,
                None if why == MISSING => Ok(()),
                None => self.store.rename(&chunk.path(), &chunk.damaged_path()).await,
            };
            Ok(Some(chunk))
        });
        reads.buffer_unordered(CONCURRENCY).try_filter_map(|bad| async move { Ok(bad) }).try_collect().await
    }

    /// Lists the chunks of format 2 that have a damage marker, by abbreviated name.
    pub(crate) async fn damaged(&self) -> Result<BTreeMap<ChunkName, Vec<ChunkRef>>, RepositoryError> {
        let mut damaged = BTreeMap::<_, Vec<_>>::new();
        let markers = self.store.list(&format!("{FORMAT_2}/{DAMAGED}")).await?;
        for chunk in markers.iter().filter_map(|entry| ChunkRef::parse(&entry.path)) {
            damaged.entry(chunk.name).or_default().push(chunk);
        }
        Ok(damaged)
    }

    /// Adds a generation to the catalog, and drops those whose index is gone.
    pub(crate) async fn add_to_catalog(&self, generation: Generation) -> Result<(), RepositoryError> {
        let mut entries = listed_generations(&self.store).await?;
        entries.insert(generation);
        for other in catalog(&self.store).await? {
            if !entries.contains(&other) && self.store.exists(&BackupId::Generation(other).path()).await? {
                entries.insert(other);
            }
        }
        let names: Vec<_> = entries.iter().map(Generation::to_string).collect();
        Ok(self.store.put(CATALOG, serde_json::json!(names).to_string().into()).await?)
    }
}

/// Lists the backups of format 1, oldest first.
pub(crate) async fn times(store: &Store) -> Result<Vec<BackupId>, RepositoryError> {
    let found = store.list(BACKUPS).await?;
    let names = found.iter().filter(|entry| !is_unfinished(&entry.path));
    let mut times: Vec<_> =
        names.filter_map(|entry| Some(BackupId::Time(entry.path.rsplit('/').next()?.to_owned()))).collect();
    times.sort_unstable();
    Ok(times)
}

/// Returns the generations that may have an index. The catalog supplies those that a stale listing omits.
pub(crate) async fn generations(store: &Store) -> Result<BTreeSet<Generation>, RepositoryError> {
    let mut found = listed_generations(store).await?;
    found.extend(catalog(store).await?);
    Ok(found)
}

async fn listed_generations(store: &Store) -> Result<BTreeSet<Generation>, RepositoryError> {
    let found = store.list(&format!("{FORMAT_2}/{BACKUPS}")).await?;
    Ok(found.iter().filter_map(|entry| Generation::parse(entry.path.rsplit('/').next()?)).collect())
}

/// Reads the catalog. It only supplements listings, so a damaged one counts as empty.
async fn catalog(store: &Store) -> Result<Vec<Generation>, RepositoryError> {
    let bytes = store.get(CATALOG).await?.unwrap_or_default();
    let names: Vec<String> = serde_json::from_slice(&bytes).unwrap_or_default();
    Ok(names.iter().filter_map(|name| Generation::parse(name)).collect())
}

/// Reads the head of an index without a key, and so without authenticating it.
pub(crate) async fn head(store: &Store, id: &BackupId) -> Result<Option<IndexHeader>, RepositoryError> {
    let path = id.path();
    let Some(mut bytes) = store.get_prefix(&path, MAX_HEADER_BYTES).await? else { return Ok(None) };
    if bytes.len() as u64 == MAX_HEADER_BYTES && index::split(&bytes).is_err() {
        bytes = store.get(&path).await?.unwrap_or(bytes);
    }
    match index::split(&bytes) {
        Ok((head, _)) => Ok(Some(head)),
        Err(why) => Err(RepositoryError::Damaged { path, why }),
    }
}
