//! Downloads a snapshot's disk or an image to a file, in chunks that are each verified by digest.
//!
//! ```text
//!   .parts/FILE.TAG.part ── grows by whole chunks ── reaches the size that the server reported ──> FILE
//! ```
//!
//! The tag is the file's ETag on the server, so an interrupted download resumes and never mixes two versions.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Read as _, Seek as _, SeekFrom, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use indicatif::ProgressBar;
use rempart_api::Urn;
use rempart_api::client::ClientError;
use sha2::{Digest as _, Sha256};

use crate::plumbing::failure::{Exit, Failure, Result};
use crate::plumbing::kinds::full_name;
use crate::plumbing::quantity::bytes;
use crate::plumbing::session::Session;

/// The directory of unfinished downloads. It is separate, so that finding one does not list all disks.
const PARTS: &str = ".parts";
/// Chunk size of a request. The server provides digests for ranges up to this size.
const PIECE: u64 = 64 << 20;
/// Longest server or host outage that a running download tolerates.
const RETRY_TIMEOUT: Duration = Duration::from_secs(15 * 60);

/// A completed download.
pub(super) struct Download {
    pub(super) sha256: String,
    pub(super) size_bytes: u64,
    pub(super) serial: String,
}

/// A partial download.
struct PartialDownload {
    path: PathBuf,
    file: File,
    tag: String,
    /// Downloaded length, counting whole chunks only.
    length: u64,
    hash: Sha256,
}

/// Downloads the disk of `of` to `to`. `from` is a volume's snapshot, or the image itself.
pub(super) async fn fetch(session: &Session<'_>, from: &Urn, of: &Urn, to: &Path) -> Result<Download> {
    let fail = |error: io::Error| Failure::file("write", to, &error);
    let mut part = PartialDownload::left(to).map_err(fail)?;
    let mut bar: Option<ProgressBar> = None;
    let mut last_progress = Instant::now();
    let mut pause = Duration::from_secs(1);
    loop {
        match piece(session, from, of, to, &mut part, &mut bar).await {
            Ok(Some((size_bytes, serial))) => {
                session.screen.clear();
                let part = part.ok_or_else(|| Failure::failed("the disk has no size"))?;
                part.file.sync_all().and_then(|()| fs::rename(&part.path, to)).map_err(fail)?;
                // It stays if other downloads are unfinished.
                let _ = fs::remove_dir(to.with_file_name(PARTS));
                return Ok(Download { sha256: hex::encode(part.hash.finalize()), size_bytes, serial });
            }
            Ok(None) => (last_progress, pause) = (Instant::now(), Duration::from_secs(1)),
            Err(DownloadError::Local(error)) => return Err(fail(error)),
            Err(DownloadError::Remote(error))
                if error.is_transient() && last_progress.elapsed() < RETRY_TIMEOUT =>
            {
                tokio::time::sleep(pause).await;
                pause = (pause * 2).min(Duration::from_secs(20));
            }
            Err(DownloadError::Remote(error)) => {
                let failure = session.failure("download the disk of", from, &error);
                return Err(match failure.exit {
                    Exit::Unreachable => failure.next("Repeat the command to resume"),
                    _ => failure,
                });
            }
        }
    }
}

enum DownloadError {
    /// A local I/O error.
    Local(io::Error),
    Remote(ClientError),
}

impl From<io::Error> for DownloadError {
    fn from(error: io::Error) -> DownloadError {
        DownloadError::Local(error)
    }
}

impl From<ClientError> for DownloadError {
    fn from(error: ClientError) -> DownloadError {
        DownloadError::Remote(error)
    }
}

/// Downloads the next chunk. After the last one, returns the total size and the disk serial.
async fn piece(
    session: &Session<'_>,
    from: &Urn,
    of: &Urn,
    to: &Path,
    part: &mut Option<PartialDownload>,
    bar: &mut Option<ProgressBar>,
) -> std::result::Result<Option<(u64, String)>, DownloadError> {
    let offset = part.as_ref().map_or(0, |part| part.length);
    let volume = (of != from).then_some(("volume", of.name()));
    let response = session.client.download(from, "content", volume.as_slice(), (offset, PIECE)).await;
    let mut download = match response {
        // The partial download belongs to a different file.
        Err(error) if offset > 0 && error.status() == Some(416) => {
            *part = None;
            return Ok(None);
        }
        response => response?,
    };
    let part = match part {
        Some(part) if part.tag == short(&download.tag) => part,
        other => {
            *other = Some(PartialDownload::begin(to, short(&download.tag))?);
            check_free_space(to, download.size_bytes)?;
            if offset > 0 {
                return Ok(None);
            }
            other.as_mut().ok_or_else(|| io::Error::from(io::ErrorKind::NotFound))?
        }
    };
    let bar = bar.get_or_insert_with(|| {
        session.screen.bytes(&format!("downloading {}", full_name(of)), download.size_bytes)
    });
    bar.set_position(offset);
    let (mut own, mut total_hash) = (Sha256::new(), part.hash.clone());
    part.file.seek(SeekFrom::Start(offset))?;
    let mut length = offset;
    while let Some(bytes) = download.next().await? {
        let bytes = bytes.as_ref();
        part.file.write_all(bytes)?;
        own.update(bytes);
        total_hash.update(bytes);
        length += bytes.len() as u64;
        bar.set_position(length);
    }
    if download.digest != format!("sha-256=:{}:", STANDARD.encode(own.finalize())) {
        let why = "the downloaded data does not match the disk's digest".to_owned();
        return Err(ClientError::Cut { url: session.client.url(from), why }.into());
    }
    (part.length, part.hash) = (length, total_hash);
    Ok((length >= download.size_bytes).then_some((download.size_bytes, download.serial)))
}

/// Fails before a download that cannot fit.
fn check_free_space(to: &Path, size_bytes: u64) -> io::Result<()> {
    let Some(disk) = to.parent().and_then(|directory| rustix::fs::statvfs(directory).ok()) else {
        return Ok(());
    };
    // Root may use the reserved blocks, and some network file systems report no size.
    let free_bytes = disk.f_bfree.saturating_mul(disk.f_frsize);
    if disk.f_blocks == 0 || size_bytes <= free_bytes {
        return Ok(());
    }
    let (needed, free) = (bytes(size_bytes), bytes(free_bytes));
    Err(io::Error::other(format!(
        "it needs {needed}, but only {free} are free; free some space and repeat the command"
    )))
}

impl PartialDownload {
    /// Opens the partial download that an earlier run left, if any.
    fn left(to: &Path) -> io::Result<Option<PartialDownload>> {
        let Some((path, tag)) = parts(to)?.into_iter().next() else { return Ok(None) };
        let mut file = OpenOptions::new().read(true).write(true).open(&path)?;
        let length = file.metadata()?.len() / PIECE * PIECE;
        let hash = hash(&mut file, length)?;
        Ok(Some(PartialDownload { path, file, tag, length, hash }))
    }

    /// Starts a new partial download, deleting any others for `to`.
    fn begin(to: &Path, tag: String) -> io::Result<PartialDownload> {
        for (path, _) in parts(to)? {
            fs::remove_file(path)?;
        }
        fs::create_dir_all(to.with_file_name(PARTS))?;
        let path = to.with_file_name(PARTS).join(format!("{}.{tag}.part", name(to)));
        let file = OpenOptions::new().read(true).write(true).create_new(true).mode(0o600).open(&path)?;
        Ok(PartialDownload { path, file, tag, length: 0, hash: Sha256::new() })
    }
}

/// Returns the partial downloads for `to`, with their tags.
fn parts(to: &Path) -> io::Result<Vec<(PathBuf, String)>> {
    let mut found = Vec::new();
    for entry in fs::read_dir(to.with_file_name(PARTS)).into_iter().flatten() {
        let entry = entry?;
        let called = entry.file_name().to_string_lossy().into_owned();
        let rest =
            called.strip_prefix(name(to)).and_then(|rest| rest.strip_prefix('.')?.strip_suffix(".part"));
        if let Some(tag) = rest.filter(|tag| !tag.contains('.')) {
            found.push((entry.path(), tag.to_owned()));
        }
    }
    Ok(found)
}

fn name(path: &Path) -> &str {
    path.file_name().and_then(|name| name.to_str()).unwrap_or_default()
}

/// Shortens an ETag for use in a file name.
fn short(tag: &str) -> String {
    tag.chars().filter(char::is_ascii_alphanumeric).take(32).collect()
}

fn hash(file: &mut File, length: u64) -> io::Result<Sha256> {
    file.seek(SeekFrom::Start(0))?;
    let (mut hash, mut left, mut buffer) = (Sha256::new(), length, vec![0; 1 << 20]);
    while left > 0 {
        let wanted = usize::try_from(left).unwrap_or(usize::MAX).min(buffer.len());
        file.read_exact(&mut buffer[..wanted])?;
        hash.update(&buffer[..wanted]);
        left -= wanted as u64;
    }
    Ok(hash)
}
