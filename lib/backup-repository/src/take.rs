//! Creates a backup: a thread reads the disk, tasks name, encrypt and store the new chunks, and the index is written last.
//!
//! An interrupted backup leaves chunks but no index. A retry reuses those chunks instead of storing them again.

use std::collections::{BTreeMap, HashMap};
use std::io;
use std::ops::Range;
use std::thread;
use std::time::{Duration, Instant};

use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;

use crate::generation::Generation;
use crate::index::{Index, IndexHeader};
use crate::layout::{BackupId, ChunkRef, METADATA_FILE};
use crate::repository::{Repository, RepositoryMetadata};
use crate::seal::{self, ChunkName};
use crate::{CHUNK_BYTES, CONCURRENCY, MAX_UEFI_VARIABLES_BYTES, RepositoryError};

/// Number of inherited chunks whose existence is checked at once. A check transfers no data, so only its latency counts.
const CONCURRENT_CHECKS: usize = 32;

/// The source disk of a backup. Reads may block.
pub trait SourceDisk: Send + 'static {
    /// Fills `buffer` from `offset` of the disk.
    ///
    /// # Errors
    /// Any error aborts the backup.
    fn read(&mut self, offset: u64, buffer: &mut [u8]) -> io::Result<()>;

    /// Returns the UEFI variable store that belongs to a boot disk, of at most [`MAX_UEFI_VARIABLES_BYTES`]. Format 1 omits it.
    fn uefi_variables(&self) -> Option<Vec<u8>> {
        None
    }

    /// Returns swtpm's state file for the TPM that belongs to a boot disk. Format 1 omits it.
    fn tpm_state(&self) -> Option<Vec<u8>> {
        None
    }

    /// Returns whether `range` is known to have the same content as in the [base](Lineage::base), so that it need not be read.
    fn is_unchanged(&self, _range: Range<u64>) -> bool {
        false
    }

    /// Returns whether unchanged ranges are read anyway, and compared with the base.
    fn verifies_tracking(&self) -> bool {
        false
    }
}

/// The generation and base of a format 2 backup, as assigned by the controllers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Lineage {
    /// The generation to write.
    pub generation: Generation,
    /// The only backup whose chunks may be reused.
    pub base: Option<Generation>,
}

/// Outcome of [`Repository::take`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BackupOutcome {
    /// The name of its index.
    pub id: BackupId,
    /// Size of the disk according to the index.
    pub size_bytes: u64,
    /// Number of chunks that were added.
    pub new_chunks: u64,
    /// Stored size of the added chunks.
    pub new_bytes: u64,
    /// Data of earlier backups was missing or damaged, and was repaired as far as possible. All of them need a full verification.
    pub found_damage: bool,
    /// Bytes of the disk that were not taken from the base, zeroes included; `None` if an earlier attempt had completed the backup.
    pub read_bytes: Option<u64>,
    /// Number of chunks that differed from the base although the disk called them unchanged. This backup has their real content.
    pub untracked_chunks: u64,
}

/// The chunks of earlier backups that concern a new one.
#[derive(Default)]
struct EarlierChunks {
    inherited: HashMap<ChunkName, ChunkRef>,
    damaged: BTreeMap<ChunkName, Vec<ChunkRef>>,
}

/// A chunk as the reader passes it on.
enum ChunkContent {
    /// All zeroes, or a stored chunk of the base.
    Known(ChunkRef),
    Read(Vec<u8>),
}

/// Outcome for one chunk.
struct ChunkOutcome {
    chunk: ChunkRef,
    new_bytes: u64,
    repaired: bool,
}

impl Repository {
    /// Backs up a disk, reading at most `pace` bytes a second, zeroes not counted. Writes format 1 if there is no `lineage`. An
    /// index that an earlier attempt completed is kept.
    ///
    /// # Errors
    /// Retry after an error: the backup resumes with the chunks that are already stored.
    pub async fn take(
        &self,
        head: IndexHeader,
        lineage: Option<Lineage>,
        disk: impl SourceDisk,
        pace: Option<u64>,
    ) -> Result<BackupOutcome, RepositoryError> {
        let id = BackupId::new(lineage.map(|lineage| lineage.generation), head.taken_unix_ms);
        let mut outcome = BackupOutcome {
            id,
            size_bytes: head.size_bytes,
            new_chunks: 0,
            new_bytes: 0,
            found_damage: false,
            read_bytes: None,
            untracked_chunks: 0,
        };
        let complete = self.intact_index(&outcome.id).await?;
        match complete.filter(|index| index.head.size_bytes == head.size_bytes) {
            None => self.write(head, lineage, disk, pace, &mut outcome).await?,
            // The outcome of that attempt may not have been reported, and a mismatch must not be lost with it.
            Some(index) => {
                if let Some(base) =
                    lineage.and_then(|lineage| lineage.base).filter(|_| disk.verifies_tracking())
                    && let Some(base) = self.intact_index(&BackupId::Generation(base)).await?
                {
                    outcome.untracked_chunks =
                        mismatches(&unchanged_chunks(&base, head.size_bytes, &disk), &index.chunks);
                }
            }
        }
        if let Some(lineage) = lineage {
            self.add_to_catalog(lineage.generation).await?;
        }
        Ok(outcome)
    }

    async fn write(
        &self,
        mut head: IndexHeader,
        lineage: Option<Lineage>,
        disk: impl SourceDisk,
        pace: Option<u64>,
        outcome: &mut BackupOutcome,
    ) -> Result<(), RepositoryError> {
        let variables = lineage.and_then(|_| disk.uefi_variables());
        if variables.as_ref().is_some_and(|store| store.len() > MAX_UEFI_VARIABLES_BYTES) {
            return Err(RepositoryError::Failed("the UEFI variable store is too large for a backup"));
        }
        head.has_uefi_variables = variables.is_some();
        let tpm_state = lineage.and_then(|_| disk.tpm_state());
        head.tpm_state =
            tpm_state.map(|file| seal::seal_inline(&self.marker, &self.recipient, &file)).transpose()?;
        let mut earlier = EarlierChunks::default();
        if lineage.is_some() {
            head.recipient = Some(self.recipient.to_string());
            earlier.damaged = self.damaged().await?;
        } else {
            let card =
                RepositoryMetadata { format: 1, volume: head.volume, recipient: self.recipient.to_string() };
            let card = serde_json::to_vec(&card)
                .map_err(|_| RepositoryError::Failed("cannot serialise the repository metadata"))?;
            self.store.put(METADATA_FILE, card).await?;
        }
        let mut expected = Vec::new();
        if let Some(base) = lineage.and_then(|lineage| lineage.base) {
            match self.intact_index(&BackupId::Generation(base)).await? {
                Some(index) => {
                    earlier.inherited.extend(index.stored_chunks().map(|chunk| (chunk.name, chunk)));
                    expected = unchanged_chunks(&index, head.size_bytes, &disk);
                }
                None => outcome.found_damage = true,
            }
        }
        let trusted = if disk.verifies_tracking() { Vec::new() } else { expected.clone() };
        let intact = stream::iter(trusted).map(|chunk| self.reusable(chunk, &earlier));
        let unchanged: Vec<_> = intact.buffered(CONCURRENT_CHECKS).try_collect().await?;
        let (generation, size) = (lineage.map(|lineage| lineage.generation), head.size_bytes);
        let (sender, receiver) = mpsc::channel(1);
        let reading = tokio::task::spawn_blocking(move || read(disk, size, &unchanged, pace, &sender));
        let mut stored = ReceiverStream::new(receiver)
            .chain(stream::iter(variables.map(ChunkContent::Read)))
            .map(|content| self.store_chunk(content, generation, &earlier))
            .buffered(CONCURRENCY);
        let mut chunks = Vec::new();
        while let Some(ChunkOutcome { chunk, new_bytes, repaired }) = stored.try_next().await? {
            chunks.push(chunk);
            outcome.new_chunks += u64::from(new_bytes > 0);
            outcome.new_bytes += new_bytes;
            outcome.found_damage |= repaired;
        }
        outcome.read_bytes =
            Some(reading.await.map_err(|_| RepositoryError::Failed("reading the disk panicked"))??);
        outcome.untracked_chunks = mismatches(&expected, &chunks);
        let uefi_variables = chunks.pop_if(|_| head.has_uefi_variables);
        let index = Index { head, chunks, uefi_variables }.encode(&self.marker, &outcome.id)?;
        Ok(self.store.put(&outcome.id.path(), index).await?)
    }

    /// Returns the reference for an unchanged chunk of the base, or `None` if it must be read in order to be repaired.
    async fn reusable(
        &self,
        chunk: Option<ChunkRef>,
        earlier: &EarlierChunks,
    ) -> Result<Option<ChunkRef>, RepositoryError> {
        let Some(stored) = chunk.filter(|chunk| *chunk != ChunkRef::ZEROES) else { return Ok(chunk) };
        let stored = earlier.inherited.get(&stored.name).copied().unwrap_or(stored);
        let is_damaged = earlier.damaged.contains_key(&stored.abbreviated().name);
        Ok((!is_damaged && self.store.exists(&stored.path()).await?).then_some(stored))
    }

    /// Stores a chunk unless it exists. Missing and damaged chunks are rewritten in place, so that the index depends only on the disk
    /// and the base: every attempt of a generation writes the same one.
    async fn store_chunk(
        &self,
        content: ChunkContent,
        generation: Option<Generation>,
        earlier: &EarlierChunks,
    ) -> Result<ChunkOutcome, RepositoryError> {
        let clear = match content {
            ChunkContent::Known(chunk) => return Ok(ChunkOutcome { chunk, new_bytes: 0, repaired: false }),
            ChunkContent::Read(clear) => clear,
        };
        let marker = self.marker.clone();
        let hashing = tokio::task::spawn_blocking(move || (marker.name(&clear), clear));
        let (name, clear) =
            hashing.await.map_err(|_| RepositoryError::Failed("a chunk could not be hashed"))?;
        let own = ChunkRef { generation, name };
        let chunk = earlier.inherited.get(&name).copied().unwrap_or(own);
        let damaged = earlier.damaged.get(&own.abbreviated().name).map_or(&[][..], Vec::as_slice);
        let mut to_write: Vec<_> = damaged.iter().map(|other| ChunkRef { name, ..*other }).collect();
        if !to_write.contains(&chunk) && !self.store.exists(&chunk.path()).await? {
            to_write.push(chunk);
        }
        if to_write.is_empty() {
            return Ok(ChunkOutcome { chunk, new_bytes: 0, repaired: false });
        }
        let (marker, recipient) = (self.marker.clone(), self.recipient.clone());
        let sealed = tokio::task::spawn_blocking(move || seal::seal(&marker, &recipient, &name, &clear));
        let mut sealed =
            sealed.await.map_err(|_| RepositoryError::Failed("encrypting a chunk panicked"))??;
        let new_bytes = if to_write.contains(&own) { sealed.len() as u64 } else { 0 };
        let repaired = to_write.iter().any(|written| *written != own);
        while let Some(next) = to_write.pop() {
            let bytes = if to_write.is_empty() { std::mem::take(&mut sealed) } else { sealed.clone() };
            self.store.put(&next.path(), bytes).await?;
        }
        let markers = damaged.iter().map(ChunkRef::damaged_path).collect();
        self.store.delete_all(markers).await?;
        Ok(ChunkOutcome { chunk, new_bytes, repaired })
    }
}

/// Returns, by position, the chunks of `base` that a disk of `size` bytes still has.
fn unchanged_chunks(base: &Index, size: u64, disk: &impl SourceDisk) -> Vec<Option<ChunkRef>> {
    let unchanged = |(chunk, start): (&ChunkRef, u64)| {
        let end = |size: u64| size.min(start + CHUNK_BYTES as u64);
        (end(size) == end(base.head.size_bytes) && disk.is_unchanged(start..end(size))).then_some(*chunk)
    };
    base.chunks.iter().zip((0..size).step_by(CHUNK_BYTES)).map(unchanged).collect()
}

/// Counts the positions at which `actual` has other content than was `expected`.
fn mismatches(expected: &[Option<ChunkRef>], actual: &[ChunkRef]) -> u64 {
    expected.iter().zip(actual).filter(|(old, new)| old.is_some_and(|old| old.name != new.name)).count()
        as u64
}

/// Reads the disk, except for its `unchanged` chunks, and sends all chunks in order. Returns the number of bytes read.
fn read(
    mut disk: impl SourceDisk,
    size: u64,
    unchanged: &[Option<ChunkRef>],
    pace: Option<u64>,
    sender: &mpsc::Sender<ChunkContent>,
) -> io::Result<u64> {
    let zeroes = vec![0; CHUNK_BYTES];
    let (start, mut read, mut paced) = (Instant::now(), 0, 0_u64);
    for (position, offset) in (0..size).step_by(CHUNK_BYTES).enumerate() {
        let content = if let Some(Some(chunk)) = unchanged.get(position) {
            ChunkContent::Known(*chunk)
        } else {
            let length = usize::try_from(size - offset).unwrap_or(usize::MAX).min(CHUNK_BYTES);
            let mut clear = vec![0; length];
            disk.read(offset, &mut clear)?;
            read += length as u64;
            if clear == zeroes[..length] {
                ChunkContent::Known(ChunkRef::ZEROES)
            } else {
                ChunkContent::Read(clear)
            }
        };
        if let (Some(pace), ChunkContent::Read(clear)) = (pace, &content) {
            paced += clear.len() as u64;
            let due = Duration::from_millis(paced.saturating_mul(1000) / pace.max(1));
            thread::sleep(due.saturating_sub(start.elapsed()));
        }
        if sender.blocking_send(content).is_err() {
            // The receiver has failed and reports its own error.
            break;
        }
    }
    Ok(read)
}
