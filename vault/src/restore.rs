//! Reading backups with the private key of their owner: which there are, whether they open, and their disks.

use std::collections::BTreeSet;

use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use uuid::Uuid;

use crate::index::{Head, Index};
use crate::key::Identity;
use crate::output::Target;
use crate::seal::{self, HostKeys, Name};
use crate::store::Store;
use crate::vault::{self, Vault, chunk_path};
use crate::{CHUNK_BYTES, SIDE_BY_SIDE, VaultError};

/// How many directories deep vaults lie below a place: WORKSPACE/VOLUME.
const DEPTH: usize = 2;

/// A vault, with the key that opens its chunks.
pub struct Archive {
    vault: Vault,
    key: Identity,
}

/// A backup that was found.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Found {
    /// Where its vault is, below the place that was looked at.
    pub vault: String,
    /// What it says of itself; no mark was checked.
    pub head: Head,
}

/// The paths of all vaults at `store`, which may be one itself.
///
/// # Errors
/// Those of the store.
pub async fn vaults(store: &Store) -> Result<Vec<String>, VaultError> {
    let mut found = Vec::new();
    let mut level = vec![String::new()];
    for depth in 0..=DEPTH {
        let mut below = Vec::new();
        for path in level {
            let here = store.below(&path);
            let is_one = match vault::card(&here).await {
                // Whoever opens it is told.
                Err(VaultError::Damaged { .. } | VaultError::Newer { .. }) => true,
                card => card?.is_some(),
            };
            if is_one {
                found.push(path);
            } else if depth < DEPTH {
                let names = here.directories().await?;
                below.extend(names.iter().map(|name| format!("{path}/{name}").trim_matches('/').to_owned()));
            }
        }
        level = below;
    }
    Ok(found)
}

/// What is at a place.
#[derive(Debug, Default)]
pub struct Listing {
    /// Backups, those of a volume oldest first.
    pub found: Vec<Found>,
    /// Indexes that are none, each with its path. They keep nobody from the other backups.
    pub damaged: Vec<VaultError>,
}

/// All backups at `store`. Needs no key.
///
/// # Errors
/// Those of the store.
pub async fn backups(store: &Store) -> Result<Listing, VaultError> {
    let mut listing = Listing::default();
    for vault in vaults(store).await? {
        let here = store.below(&vault);
        for time in vault::times(&here).await? {
            match vault::head(&here, &time).await {
                Err(VaultError::Damaged { what, why }) => {
                    let what = format!("{vault}/{what}").trim_start_matches('/').escape_debug().to_string();
                    listing.damaged.push(VaultError::Damaged { what, why });
                }
                head => listing.found.extend(head?.map(|head| Found { vault: vault.clone(), head })),
            }
        }
    }
    Ok(listing)
}

impl Archive {
    /// Opens the vault at `store` with the private key of its owner.
    ///
    /// # Errors
    /// When there is none, or it is of another key.
    pub async fn open(store: Store, owner: &Identity) -> Result<Archive, VaultError> {
        let missing = VaultError::Damaged { what: "vault.json".to_owned(), why: "it is missing" };
        let card = vault::card(&store).await?.ok_or(missing)?;
        let keys = seal::host_keys(owner, card.volume)?;
        let key = seal::volume_key(owner, card.volume)?;
        Ok(Archive { vault: Vault::open(store, card.volume, &keys).await?, key })
    }

    /// Opens the vault of a volume with that volume's own private key.
    ///
    /// # Errors
    /// When there is none, or it is of another key.
    pub async fn with_volume_key(
        store: Store,
        volume: Uuid,
        keys: &HostKeys,
        key: Identity,
    ) -> Result<Archive, VaultError> {
        Ok(Archive { vault: Vault::open(store, volume, keys).await?, key })
    }

    /// The vault itself.
    #[must_use]
    pub fn vault(&self) -> &Vault {
        &self.vault
    }

    /// Writes the disk of a backup. Every chunk is verified before it is written.
    ///
    /// # Errors
    /// When a chunk is missing or damaged; `output` is of no use then.
    pub async fn restore(&self, index: &Index, output: &mut impl Target) -> Result<(), VaultError> {
        let size = index.head.size_bytes;
        let stored = index.chunks.iter().enumerate().filter(|(_, name)| **name != Name::ZEROES);
        let chunks = stream::iter(stored).map(|(position, name)| async move {
            let offset = position as u64 * CHUNK_BYTES as u64;
            let clear = self.clear(*name).await?;
            if clear.len() as u64 == (size - offset).min(CHUNK_BYTES as u64) {
                Ok((offset, clear))
            } else {
                Err(VaultError::Damaged {
                    what: chunk_path(name),
                    why: "it has another length than its place",
                })
            }
        });
        let mut chunks = chunks.buffered(SIDE_BY_SIDE);
        while let Some((offset, clear)) = chunks.try_next().await? {
            tokio::task::block_in_place(|| output.write(offset, &clear))?;
        }
        Ok(())
    }

    /// Opens every chunk of a backup, and writes nothing.
    ///
    /// # Errors
    /// Names the first that is missing or damaged.
    pub async fn verify(&self, index: &Index) -> Result<(), VaultError> {
        let names: BTreeSet<Name> =
            index.chunks.iter().copied().filter(|name| *name != Name::ZEROES).collect();
        let looks = stream::iter(names).map(|name| async move { self.clear(name).await.map(drop) });
        looks.buffer_unordered(SIDE_BY_SIDE).try_collect().await
    }

    async fn clear(&self, name: Name) -> Result<Vec<u8>, VaultError> {
        let damaged = |why| VaultError::Damaged { what: chunk_path(&name), why };
        let stored = self.vault.chunk(&name).await?.map_err(damaged)?;
        let (marker, key) = (self.vault.marker.clone(), Identity::from_bytes(*self.key.bytes()));
        let opened = tokio::task::spawn_blocking(move || seal::open(&marker, &key, &name, &stored));
        opened.await.map_err(|_| VaultError::Failed("opening a chunk ended in a panic"))?.map_err(damaged)
    }
}
