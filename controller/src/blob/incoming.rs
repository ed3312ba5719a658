//! Incoming blob data: counted, hashed and validated while a dedicated thread writes it.
//!
//! Invariants: memory use is independent of the size; invalid data is refused as early as possible, from the first 64 KiB if they
//! suffice; only the project's own parser has read the data by the time the blob gets its name.

use std::fs::File;
use std::io::{Seek as _, Write as _};
use std::os::unix::fs::FileExt as _;
use std::sync::Arc;
use std::thread;

use crate::pki::DataKey;
use aws_lc_rs::digest;
use bytes::Bytes;
use rempart_api::inference::ModelFile;
use rempart_api::storage::{BlobFormat, BlobSpec};
use rempart_image_format::{
    Format, HEADER_WINDOW_BYTES, ImageError, SECTOR_BYTES, validate_header, validate_image,
};
use rempart_model::{EncryptedUpload, ModelFootprint, StoredModel};
use tokio::sync::mpsc;
use tokio::task::JoinHandle;

use super::gguf::{self, GgufError};
use super::luks::{LuksContainer, LuksEncryptor};
use super::store::{BlobStore, UnfinishedFile};
use super::{BlobError, BlobName};

/// Chunks buffered between the receiver and the writer thread.
const BUFFERED_CHUNKS: usize = 4;
/// Sync interval: the log on the same disk must not wait behind one large flush.
const SYNC_EVERY_BYTES: u64 = 32 << 20;
/// Disk space reserved at a time as data arrives.
const RESERVATION_BYTES: u64 = 64 << 20;

/// The declared properties and limits of incoming data.
#[derive(Debug, Clone)]
pub struct ExpectedBlob {
    /// Digest and format.
    pub name: BlobName,
    /// Size in bytes; `None` if known only at the end.
    pub size_bytes: Option<u64>,
    /// Maximum size in bytes.
    pub limit_bytes: u64,
    /// Virtual disk size, if declared.
    pub virtual_size_bytes: Option<u64>,
    /// Maximum virtual disk size.
    pub virtual_limit_bytes: u64,
    /// The key that encrypts the bytes before they are stored.
    pub encrypt_for: Option<DataKey>,
    /// The kind of data.
    pub content: BlobContent,
}

/// The kind of incoming data, which decides how it is validated and named.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum BlobContent {
    /// A disk with the declared digest.
    Disk,
    /// A disk that the caller verifies against another checksum. The declared digest is ignored.
    VerifiedDisk,
    /// A language model. It is validated as one, and stored as a raw disk under the digest of that disk.
    Model,
    /// A language model that the caller verifies. The declared digest is ignored.
    VerifiedModel,
}

impl BlobContent {
    fn is_model(self) -> bool {
        matches!(self, Self::Model | Self::VerifiedModel)
    }
}

impl ExpectedBlob {
    /// Expects exactly this blob, from another replica.
    pub(super) fn exactly(name: BlobName, blob: &BlobSpec) -> ExpectedBlob {
        ExpectedBlob {
            name,
            size_bytes: Some(blob.size_bytes),
            limit_bytes: blob.size_bytes,
            virtual_size_bytes: Some(blob.virtual_size_bytes),
            virtual_limit_bytes: blob.virtual_size_bytes,
            encrypt_for: None,
            content: BlobContent::Disk,
        }
    }
}

struct StoredBlob {
    blob: BlobSpec,
    /// The file in the blob, if the blob is a LUKS container.
    encrypted: Option<Box<EncryptedUpload>>,
    model: Option<(ModelFile, ModelFootprint)>,
}

enum Chunk {
    Bytes(Bytes),
    End,
}

/// A blob being received. Leaves nothing behind if dropped early.
pub struct IncomingBlob {
    chunks: mpsc::Sender<Chunk>,
    writer: JoinHandle<Result<StoredBlob, BlobError>>,
}

impl IncomingBlob {
    pub(super) async fn begin(
        store: Arc<BlobStore>,
        expected: ExpectedBlob,
        key: Option<[u8; 32]>,
    ) -> Result<IncomingBlob, BlobError> {
        if let Some(size_bytes) = expected.size_bytes
            && size_bytes > expected.limit_bytes
        {
            return Err(BlobError::TooLarge { limit_bytes: expected.limit_bytes });
        }
        let (pieces, mut receiver) = mpsc::channel(BUFFERED_CHUNKS);
        let (started_tx, started_rx) = tokio::sync::oneshot::channel();
        let writer = tokio::task::spawn_blocking(move || {
            let (unfinished, file) = match store.begin(expected.size_bytes.unwrap_or(0)) {
                Ok(created) => created,
                Err(error) => {
                    let _ = started_tx.send(Err(error));
                    return Err(BlobError::CutShort);
                }
            };
            // The caller may be gone; then no chunks arrive.
            let _ = started_tx.send(Ok(()));
            let mut chunks = std::iter::from_fn(|| match receiver.blocking_recv() {
                Some(Chunk::Bytes(bytes)) => Some(Ok(bytes)),
                Some(Chunk::End) => None,
                None => Some(Err(BlobError::CutShort)),
            });
            write(&store, unfinished, file, &expected, key, &mut chunks)
        });
        started_rx.await.unwrap_or(Err(BlobError::CutShort))?;
        Ok(IncomingBlob { chunks: pieces, writer })
    }

    /// Writes the next chunk; waits while the disk is behind.
    ///
    /// # Errors
    /// The data so far is invalid. The transfer is then over.
    pub async fn push(&mut self, bytes: Bytes) -> Result<(), BlobError> {
        match self.chunks.send(Chunk::Bytes(bytes)).await {
            Ok(()) => Ok(()),
            Err(_) => Err(self.writer_result().await.err().unwrap_or(BlobError::CutShort)),
        }
    }

    /// Ends the transfer. Returns once the blob is verified, durable and under its final name.
    ///
    /// # Errors
    /// The data is invalid.
    pub async fn finish(self) -> Result<BlobSpec, BlobError> {
        Ok(self.finish_upload().await?.0)
    }

    /// Like [`IncomingBlob::finish`], but also describes the plaintext of an encrypted upload.
    ///
    /// # Errors
    /// The bytes are not as declared, or cannot be stored.
    pub async fn finish_upload(self) -> Result<(BlobSpec, Option<Box<EncryptedUpload>>), BlobError> {
        self.end().await.map(|stored| (stored.blob, stored.encrypted))
    }

    /// Like [`IncomingBlob::finish`], for a transfer that began with [`super::Blobs::begin_model`].
    pub(super) async fn finish_model(self, license: String) -> Result<StoredModel, BlobError> {
        let stored = self.end().await?;
        let (file, footprint) = stored.model.ok_or(GgufError::NotModel)?;
        Ok(StoredModel { content: stored.blob, file, license, footprint: Some(footprint) })
    }

    async fn end(mut self) -> Result<StoredBlob, BlobError> {
        // If the writer has already stopped, its result gives the reason.
        let _ = self.chunks.send(Chunk::End).await;
        self.writer_result().await
    }

    async fn writer_result(&mut self) -> Result<StoredBlob, BlobError> {
        (&mut self.writer).await.unwrap_or_else(|error| {
            Err(BlobError::Io { operation: "writing a blob".to_owned(), error: std::io::Error::other(error) })
        })
    }
}

fn write(
    store: &BlobStore,
    mut unfinished: UnfinishedFile<'_>,
    mut file: File,
    expected: &ExpectedBlob,
    key: Option<[u8; 32]>,
    chunks: &mut dyn Iterator<Item = Result<Bytes, BlobError>>,
) -> Result<StoredBlob, BlobError> {
    let begin = |key| LuksEncryptor::begin(LuksContainer::new(key, &expected.name.sha256())?, &file);
    let mut encryptor = key.map(begin).transpose().map_err(|error| store.write_error(error))?;
    let format = image_format(expected.name.format());
    let mut hasher = digest::Context::new(&digest::SHA256);
    let mut beginning = Some(Vec::with_capacity(HEADER_WINDOW_BYTES));
    let (mut size_bytes, mut promised, mut synced) = (0, 0, 0);
    let mut syncing = BackgroundSync::default();
    for bytes in chunks {
        let bytes = bytes?;
        if let Some(window) = &mut beginning {
            let more = bytes.len().min(HEADER_WINDOW_BYTES - window.len());
            window.extend_from_slice(&bytes[..more]);
            if window.len() == HEADER_WINDOW_BYTES {
                if expected.content.is_model() {
                    gguf::check_signature(window)?;
                }
                validate_header(format, window).map_err(image_error)?;
                beginning = None;
            }
        }
        let count = bytes.len() as u64;
        size_bytes += count;
        if size_bytes > expected.size_bytes.unwrap_or(expected.limit_bytes) {
            return Err(BlobError::TooLarge { limit_bytes: expected.limit_bytes });
        }
        if size_bytes > promised {
            let left = expected.size_bytes.map_or(u64::MAX, |all| all - promised);
            let more = count.max(RESERVATION_BYTES).min(left);
            unfinished.reserve(more)?;
            promised += more;
        }
        hasher.update(&bytes);
        let written = match &mut encryptor {
            Some(encryptor) => encryptor.write(&bytes, &file),
            None => file.write_all(&bytes),
        };
        written.map_err(|error| store.write_error(error))?;
        unfinished.written(count);
        if size_bytes - synced >= SYNC_EVERY_BYTES {
            syncing.start(&file).map_err(|error| store.write_error(error))?;
            synced = size_bytes;
        }
    }
    if expected.size_bytes.is_some_and(|expected| expected != size_bytes) {
        return Err(BlobError::CutShort);
    }
    let actual = hasher.clone().finish();
    if matches!(expected.content, BlobContent::Disk | BlobContent::Model)
        && !expected.name.is_digest(actual.as_ref())
    {
        let actual: String = hex::encode(actual);
        let why = format!(
            "the {size_bytes} bytes received have the digest {actual}, not the declared one; the file may have been modified or \
             truncated. Run sha256sum FILE to get its current digest"
        );
        return Err(BlobError::Refused { parameter: "sha256", why });
    }
    let (mut name, mut model) = (expected.name.with_digest(&actual), None);
    if expected.content.is_model() {
        if let Some(joined) = gguf::split::join(&file, size_bytes)? {
            return write_joined(store, joined, expected, name, size_bytes);
        }
        file.rewind().map_err(GgufError::Io)?;
        model.insert(gguf::read(&file, size_bytes)?).0.sha256 = name.sha256();
        // With whole sectors, the blob can be the content of a volume. Engines ignore what follows the last tensor.
        while !size_bytes.is_multiple_of(SECTOR_BYTES) {
            hasher.update(&[0]);
            size_bytes += 1;
        }
        file.set_len(size_bytes).map_err(|error| store.write_error(error))?;
        name = name.with_digest(&hasher.finish());
    }
    let encrypted = encryptor.map(|encryptor| encryptor.finish(&file)).transpose();
    let (container, ciphertext) = encrypted.map_err(|error| store.write_error(error))?.unzip();
    let virtual_size_bytes = disk_size(&file, container.as_ref(), size_bytes, expected)?;
    syncing.end().and_then(|()| file.sync_all()).map_err(|error| store.write_error(error))?;
    unfinished.finish(ciphertext.as_ref().and_then(BlobName::of).unwrap_or(name))?;
    let (sha256, format) = (name.sha256(), name.format());
    let plaintext = BlobSpec { sha256, format, size_bytes, virtual_size_bytes };
    let (blob, encrypted) = match ciphertext.zip(expected.encrypt_for) {
        Some((ciphertext, DataKey { id: key_id, workspace_key })) => {
            (ciphertext, Some(Box::new(EncryptedUpload { key_id, plaintext, workspace_key })))
        }
        None => (plaintext, None),
    };
    Ok(StoredBlob { blob, encrypted, model })
}

/// Stores a split model as one file. Its status has the digest and the size of the concatenated parts, which their sender can compute.
fn write_joined(
    store: &BlobStore,
    joined: gguf::split::JoinedModel<'_>,
    expected: &ExpectedBlob,
    received: BlobName,
    received_bytes: u64,
) -> Result<StoredBlob, BlobError> {
    let expected = ExpectedBlob {
        content: BlobContent::VerifiedModel,
        size_bytes: None,
        limit_bytes: u64::MAX,
        ..*expected
    };
    let (unfinished, file) = store.begin(0)?;
    let mut chunks = joined.map(|chunk| Ok(chunk.map_err(GgufError::Io)?.into()));
    let mut stored = write(store, unfinished, file, &expected, None, &mut chunks)?;
    if let Some((model, _)) = &mut stored.model {
        (model.sha256, model.size_bytes) = (received.sha256(), received_bytes);
    }
    Ok(stored)
}

/// Background sync that overlaps with writing. One runs at a time, so at most two stretches are in memory.
#[derive(Default)]
struct BackgroundSync(Option<thread::JoinHandle<std::io::Result<()>>>);

impl BackgroundSync {
    /// Waits for the previous sync, then starts one for all data written since.
    fn start(&mut self, file: &File) -> std::io::Result<()> {
        self.end()?;
        let file = file.try_clone()?;
        let work = thread::Builder::new().name("blob-sync".to_owned());
        self.0 = Some(work.spawn(move || file.sync_data())?);
        Ok(())
    }

    /// Waits for the running sync. A disk error is reported only once, so it must not be lost here.
    fn end(&mut self) -> std::io::Result<()> {
        let panicked = |_| Err(std::io::Error::other("the blob sync thread panicked"));
        self.0.take().map_or(Ok(()), |work| work.join().unwrap_or_else(panicked))
    }
}

/// Validates the whole image, and checks its virtual size against the declared size and the limit.
fn disk_size(
    file: &File,
    container: Option<&LuksContainer>,
    size_bytes: u64,
    expected: &ExpectedBlob,
) -> Result<u64, BlobError> {
    let mut read_at = |offset: u64, buffer: &mut [u8]| {
        let count =
            usize::try_from(size_bytes.saturating_sub(offset)).unwrap_or(usize::MAX).min(buffer.len());
        match container {
            _ if count == 0 => {}
            Some(container) => container.read_exact_at(file, offset, &mut buffer[..count])?,
            None => file.read_exact_at(&mut buffer[..count], offset)?,
        }
        Ok(count)
    };
    let virtual_size_bytes = validate_image(image_format(expected.name.format()), size_bytes, &mut read_at)
        .map_err(image_error)?;
    let refused = |why| Err(BlobError::Refused { parameter: "virtualSizeBytes", why });
    match expected.virtual_size_bytes {
        Some(declared) if declared != virtual_size_bytes => refused(format!(
            "the image's virtual size is {virtual_size_bytes} bytes, but {declared} were declared"
        )),
        _ if virtual_size_bytes > expected.virtual_limit_bytes => refused(format!(
            "the image's virtual size is {virtual_size_bytes} bytes, more than the volume's {}; increase the volume's size",
            expected.virtual_limit_bytes
        )),
        _ => Ok(virtual_size_bytes),
    }
}

fn image_format(format: BlobFormat) -> Format {
    match format {
        BlobFormat::Raw => Format::Raw,
        BlobFormat::Qcow2 => Format::Qcow2,
    }
}

fn image_error(unfit: ImageError) -> BlobError {
    match unfit {
        ImageError::Refused(why) => {
            BlobError::Refused { parameter: "format", why: format!("the image was rejected: {why}") }
        }
        ImageError::Io(error) => BlobError::Io { operation: "reading a blob".to_owned(), error },
    }
}

impl From<GgufError> for BlobError {
    fn from(error: GgufError) -> Self {
        match error {
            GgufError::Io(error) => Self::Io { operation: "reading a model".to_owned(), error },
            invalid => Self::Refused { parameter: "format", why: invalid.to_string() },
        }
    }
}
