//! Lists backups, and verifies and restores them with their owner's private key.

use std::collections::BTreeSet;

use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use uuid::Uuid;

use crate::index::{Index, IndexHeader};
use crate::key::Identity;
use crate::layout::{BACKUPS, BackupId, CHUNKS, ChunkRef, FORMAT_2};
use crate::output::RestoreTarget;
use crate::repository::{self, Repository};
use crate::seal::{self, HostKeys};
use crate::store::Store;
use crate::{CHUNK_BYTES, CONCURRENCY, RepositoryError};

/// Maximum directory depth of a repository below a backup location: WORKSPACE/VOLUME.
const DEPTH: usize = 2;

/// A repository, with the key that decrypts its chunks.
pub struct Archive {
    repository: Repository,
    key: Identity,
}

/// A backup in a listing.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ListedBackup {
    /// Path of the backup's repository, relative to the listed location.
    pub repository: String,
    /// The name of its index.
    pub id: BackupId,
    /// The backup's metadata, not authenticated.
    pub head: IndexHeader,
}

impl ListedBackup {
    /// Returns the uid of its workspace, if that is part of its path.
    #[must_use]
    pub fn workspace(&self) -> Option<Uuid> {
        self.repository.rsplit('/').nth(1)?.parse().ok()
    }
}

/// Returns the paths of all repositories in `store`, which may itself be a repository.
///
/// # Errors
/// When the store fails.
pub async fn repositories(store: &Store) -> Result<Vec<String>, RepositoryError> {
    let mut found = Vec::new();
    let mut level = vec![String::new()];
    for depth in 0..=DEPTH {
        let mut below = Vec::new();
        for path in level {
            let subtree = store.subtree(&path);
            let has_card = match repository::metadata(&subtree).await {
                // The error is reported when the repository is opened.
                Err(RepositoryError::Damaged { .. } | RepositoryError::NewerFormat { .. }) => true,
                card => card?.is_some(),
            };
            let names = if has_card { Vec::new() } else { subtree.directories().await? };
            let contains = |part: &str| names.iter().any(|name| name == part);
            // Higher up, a directory of that name may be the operator's.
            let has_format_2 = contains(FORMAT_2)
                && (depth == DEPTH
                    || subtree.subtree(FORMAT_2).directories().await?.contains(&BACKUPS.to_owned()));
            if has_card || has_format_2 || contains(BACKUPS) && contains(CHUNKS) {
                found.push(path);
            } else if depth < DEPTH {
                below.extend(names.iter().map(|name| format!("{path}/{name}").trim_matches('/').to_owned()));
            }
        }
        level = below;
    }
    Ok(found)
}

/// The backups found at a location.
#[derive(Debug, Default)]
pub struct Listing {
    /// The backups, oldest first within each volume.
    pub backups: Vec<ListedBackup>,
    /// Invalid indexes, each with its path. They do not affect access to the other backups.
    pub damaged: Vec<RepositoryError>,
}

/// Lists all backups in `store`. Needs no key.
///
/// # Errors
/// When the store fails.
pub async fn backups(store: &Store) -> Result<Listing, RepositoryError> {
    let mut listing = Listing::default();
    for repository in repositories(store).await? {
        let subtree = store.subtree(&repository);
        let mut ids = repository::times(&subtree).await?;
        ids.extend(repository::generations(&subtree).await?.into_iter().map(BackupId::Generation));
        for id in ids {
            match repository::head(&subtree, &id).await {
                Err(RepositoryError::Damaged { path: file, why }) => {
                    let file =
                        format!("{repository}/{file}").trim_start_matches('/').escape_debug().to_string();
                    listing.damaged.push(RepositoryError::Damaged { path: file, why });
                }
                head => listing.backups.extend(head?.map(|head| ListedBackup {
                    repository: repository.clone(),
                    id,
                    head,
                })),
            }
        }
    }
    Ok(listing)
}

impl Archive {
    /// Opens the repository of a volume with the private key of its owner.
    ///
    /// # Errors
    /// Also when it belongs to another key.
    pub async fn open(store: Store, volume: Uuid, owner: &Identity) -> Result<Archive, RepositoryError> {
        let keys = seal::host_keys(owner, volume)?;
        Self::with_volume_key(store, volume, &keys, seal::volume_key(owner, volume)?).await
    }

    /// Opens the repository of a volume with that volume's own private key.
    ///
    /// # Errors
    /// Also when it belongs to another key.
    pub async fn with_volume_key(
        store: Store,
        volume: Uuid,
        keys: &HostKeys,
        key: Identity,
    ) -> Result<Archive, RepositoryError> {
        Ok(Archive { repository: Repository::open(store, volume, keys).await?, key })
    }

    /// Returns the underlying repository.
    #[must_use]
    pub fn repository(&self) -> &Repository {
        &self.repository
    }

    /// Restores the disk of a backup to `output`. Every chunk is verified before it is written.
    ///
    /// # Errors
    /// When a chunk is missing or damaged. `output` is then unusable.
    pub async fn restore(
        &self,
        index: &Index,
        output: &mut impl RestoreTarget,
    ) -> Result<(), RepositoryError> {
        let size = index.head.size_bytes;
        let stored = index.chunks.iter().enumerate().filter(|(_, chunk)| **chunk != ChunkRef::ZEROES);
        let chunks = stream::iter(stored).map(|(position, chunk)| async move {
            let offset = position as u64 * CHUNK_BYTES as u64;
            let clear = self.plaintext(*chunk).await?;
            if clear.len() as u64 == (size - offset).min(CHUNK_BYTES as u64) {
                Ok((offset, clear))
            } else {
                Err(RepositoryError::Damaged {
                    path: chunk.path(),
                    why: "its length does not match its position in the disk",
                })
            }
        });
        let mut chunks = chunks.buffered(CONCURRENCY);
        while let Some((offset, clear)) = chunks.try_next().await? {
            tokio::task::block_in_place(|| output.write(offset, &clear))?;
        }
        Ok(())
    }

    /// Returns the verified UEFI variable store of a backup, if it has one.
    ///
    /// # Errors
    /// When its chunk is missing or damaged.
    pub async fn uefi_variables(&self, index: &Index) -> Result<Option<Vec<u8>>, RepositoryError> {
        let Some(chunk) = index.uefi_variables else { return Ok(None) };
        self.plaintext(chunk).await.map(Some)
    }

    /// Returns swtpm's state file for the TPM in a backup, if it has one.
    ///
    /// # Errors
    /// When that state is damaged.
    pub fn tpm_state(&self, index: &Index) -> Result<Option<Vec<u8>>, RepositoryError> {
        let opened = index
            .head
            .tpm_state
            .as_ref()
            .map(|text| seal::open_inline(&self.repository.marker, &self.key, text));
        opened.transpose().map_err(|why| RepositoryError::Damaged { path: "the TPM state".to_owned(), why })
    }

    /// Decrypts and verifies every chunk of a backup, without writing anything.
    ///
    /// # Errors
    /// Names the first chunk that is missing or damaged.
    pub async fn verify(&self, index: &Index) -> Result<(), RepositoryError> {
        self.tpm_state(index)?;
        let chunks: BTreeSet<ChunkRef> = index.stored_chunks().collect();
        let checks = stream::iter(chunks).map(|chunk| async move { self.plaintext(chunk).await.map(drop) });
        checks.buffer_unordered(CONCURRENCY).try_collect().await
    }

    async fn plaintext(&self, chunk: ChunkRef) -> Result<Vec<u8>, RepositoryError> {
        let damaged = |why| RepositoryError::Damaged { path: chunk.path(), why };
        let stored = self.repository.chunk(chunk).await?.map_err(damaged)?;
        let (marker, key) = (self.repository.marker.clone(), Identity::from_bytes(*self.key.bytes()));
        let opened = tokio::task::spawn_blocking(move || seal::open(&marker, &key, &chunk.name, &stored));
        opened.await.map_err(|_| RepositoryError::Failed("decrypting a chunk panicked"))?.map_err(damaged)
    }
}
