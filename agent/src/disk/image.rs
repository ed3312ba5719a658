//! The cache of base images: read-only, content-addressed backing files `<image-dir>/<sha256>.<raw|qcow2>`. [`super::fetch`]
//! downloads them from the controllers; `reconcile` evicts those that no volume needs.
//!
//! An image is verified once: regular file, declared size, valid header, digest. The result is persisted with the file's identity
//! (inode, size, modification time). A file is verified again if its identity changes, or after [`VERIFICATION_TTL`], because bit rot
//! does not change timestamps.
//!
//! A file that fails verification is recorded as such, and atomically replaced by a fresh download, so volumes never lack their
//! backing file.
//!
//! Invariants: a volume never starts from unverified bytes; symbolic links are never followed; formats are never probed.

use super::{DiskError, usage};
use crate::desired::{Blob, Digest};
use crate::durable;
use rempart_image_format::{ImageError, validate_image};
use rustix::fs::OFlags;
use rustix::io::Errno;
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};
use std::collections::BTreeSet;
use std::fs::{File, Metadata, OpenOptions};
use std::io::{self, Read};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::time::Duration;

#[cfg(test)]
mod tests;

const CHUNK_BYTES: usize = 1 << 20;
/// Validity period of a verification.
const VERIFICATION_TTL: Duration = Duration::from_secs(24 * 3600);

/// State of an image in this host's cache.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ImageState {
    /// There is no such file.
    Missing,
    /// The file exists but was never verified, has changed since, or its verification has expired.
    Unverified,
    /// The file failed verification or is not a regular file, and must be fetched again.
    Refused,
    /// The file is the one that was verified.
    Verified,
}

/// The image directory and its verification records.
#[derive(Debug, Clone)]
pub struct ImageStore {
    directory: PathBuf,
    records: PathBuf,
}

/// The result of a verification, with the file's identity to detect changes.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Verification {
    /// Whether the file failed verification.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    refused: bool,
    blob: Blob,
    device: u64,
    inode: u64,
    size_bytes: u64,
    modified_s: i64,
    modified_ns: i64,
}

impl Verification {
    fn of(blob: &Blob, file: &Metadata) -> Self {
        Self {
            refused: false,
            blob: blob.clone(),
            device: file.dev(),
            inode: file.ino(),
            size_bytes: file.len(),
            modified_s: file.mtime(),
            modified_ns: file.mtime_nsec(),
        }
    }
}

impl ImageStore {
    /// Creates a store for the images in `directory`, with verification records in `records`.
    pub fn new(directory: impl Into<PathBuf>, records: impl Into<PathBuf>) -> Self {
        Self { directory: directory.into(), records: records.into() }
    }

    /// Returns the image directory.
    pub fn directory(&self) -> &Path {
        &self.directory
    }

    /// Returns the path of the image's file.
    pub fn file(&self, blob: &Blob) -> PathBuf {
        self.directory.join(format!("{}.{}", blob.sha256, blob.format.name()))
    }

    /// Returns the image's state without reading its content.
    pub fn state(&self, blob: &Blob) -> ImageState {
        let Ok(file) = std::fs::symlink_metadata(self.file(blob)) else { return ImageState::Missing };
        if !file.is_file() {
            return ImageState::Refused;
        }
        // An unreadable record costs a verification, nothing else.
        let Some((remembered, fresh)) = self.read_verification(blob) else { return ImageState::Unverified };
        let refused = remembered.refused;
        if (Verification { refused, ..Verification::of(blob, &file) }) != remembered {
            return ImageState::Unverified;
        }
        match (refused, fresh) {
            (true, _) => ImageState::Refused,
            (false, true) => ImageState::Verified,
            (false, false) => ImageState::Unverified,
        }
    }

    /// Returns an image's verification record, and whether it is still valid.
    fn read_verification(&self, blob: &Blob) -> Option<(Verification, bool)> {
        let record = self.record(blob);
        let written = std::fs::metadata(&record).and_then(|record| record.modified()).ok()?;
        let remembered = serde_json::from_slice(&std::fs::read(&record).ok()?).ok()?;
        // If the clock was set back, the record's time is in the future; treat it as expired.
        Some((remembered, written.elapsed().is_ok_and(|age| age < VERIFICATION_TTL)))
    }

    /// Returns the temporary path that the image is downloaded to.
    pub fn unfinished(&self, blob: &Blob) -> PathBuf {
        durable::unfinished(&self.file(blob))
    }

    /// Creates an empty temporary file for an image, if the whole image leaves enough free space for running guests.
    pub fn begin(&self, blob: &Blob) -> Result<File, DiskError> {
        let path = self.unfinished(blob);
        let at = DiskError::at(&path);
        durable::remove(&path).map_err(&at)?;
        let disk = usage::of_file_system(&self.directory).map_err(&at)?;
        if disk.free_mib < blob.size_bytes.div_ceil(1 << 20) + usage::margin_mib(&disk) {
            return Err(at(io::ErrorKind::StorageFull.into()));
        }
        OpenOptions::new().write(true).create_new(true).mode(0o600).open(&path).map_err(at)
    }

    /// Verifies the temporary file against `blob` and renames it into place. The file must already be synced.
    pub fn admit(&self, blob: &Blob) -> Result<(), DiskError> {
        self.admit_file(&self.unfinished(blob), blob)
    }

    /// Like [`ImageStore::admit`], for another temporary file in the image directory.
    pub fn admit_file(&self, unfinished: &Path, blob: &Blob) -> Result<(), DiskError> {
        let path = self.file(blob);
        let at = DiskError::at(&path);
        let verification = check(unfinished, blob)?;
        // Read-only, and readable by QEMU's user. The name cannot be guessed, because the directory is not listable.
        std::fs::set_permissions(unfinished, std::fs::Permissions::from_mode(0o444)).map_err(&at)?;
        std::fs::rename(unfinished, &path).map_err(&at)?;
        durable::sync_directory(&self.directory).map_err(&at)?;
        self.save_verification(blob, &verification)
    }

    /// Lists the files of all cached images.
    pub fn list(&self) -> Result<BTreeSet<PathBuf>, DiskError> {
        let at = DiskError::at(&self.directory);
        let mut files = BTreeSet::new();
        for entry in std::fs::read_dir(&self.directory).map_err(&at)? {
            let path = entry.map_err(&at)?.path();
            let digest = path.file_stem().and_then(|stem| stem.to_str()).and_then(Digest::parse);
            let format = path.extension().and_then(|extension| extension.to_str());
            if digest.is_some() && matches!(format, Some("raw" | "qcow2")) {
                files.insert(path);
            }
        }
        Ok(files)
    }

    /// Restores the agent's ownership of an image file. libvirt chowns a guest's backing files to QEMU's user, who could then make
    /// them writable, and never reverts that. QEMU can still read them.
    pub fn reclaim(&self, file: &Path) -> Result<(), DiskError> {
        let at = DiskError::at(file);
        let own = rustix::process::geteuid().as_raw();
        if std::fs::symlink_metadata(file).map_err(&at)?.uid() != own {
            std::os::unix::fs::lchown(file, Some(own), None).map_err(at)?;
        }
        Ok(())
    }

    /// Removes an image file listed by [`ImageStore::list`], and its verification record.
    pub fn remove(&self, file: &Path) -> Result<(), DiskError> {
        durable::remove(file).map_err(DiskError::at(file))?;
        let Some(name) = file.file_name().and_then(|name| name.to_str()) else { return Ok(()) };
        let record = self.records.join(format!("{name}.json"));
        durable::remove(&record).map_err(DiskError::at(&record))
    }

    /// Verifies the whole image against `blob` and records the result.
    pub fn verify(&self, blob: &Blob) -> Result<(), DiskError> {
        let path = self.file(blob);
        let before = std::fs::symlink_metadata(&path);
        let checked = check(&path, blob);
        if let (Err(DiskError::ImageRefused { .. }), Ok(before)) = (&checked, &before) {
            self.save_verification(blob, &Verification { refused: true, ..Verification::of(blob, before) })?;
        }
        self.save_verification(blob, &checked?)
    }

    fn save_verification(&self, blob: &Blob, verification: &Verification) -> Result<(), DiskError> {
        let record = self.record(blob);
        let bytes = serde_json::to_vec(verification).map_err(|error| DiskError::ImageRefused {
            digest: blob.sha256.clone(),
            cause: error.to_string(),
        })?;
        durable::replace(&record, &bytes).map_err(DiskError::at(&record))
    }

    fn record(&self, blob: &Blob) -> PathBuf {
        self.records.join(format!("{}.{}.json", blob.sha256, blob.format.name()))
    }
}

/// Verifies the whole file at `path` against `blob`.
fn check(path: &Path, blob: &Blob) -> Result<Verification, DiskError> {
    let refused = |cause: String| DiskError::ImageRefused { digest: blob.sha256.clone(), cause };
    let no_follow = OFlags::NOFOLLOW | OFlags::NONBLOCK;
    let file =
        OpenOptions::new().read(true).custom_flags(no_follow.bits().cast_signed()).open(path).map_err(
            |cause| match Errno::from_io_error(&cause) {
                Some(Errno::NOENT) => DiskError::ImageMissing(blob.sha256.clone()),
                Some(Errno::LOOP) => refused("it is a symbolic link".into()),
                _ => DiskError::Io { path: path.to_path_buf(), cause },
            },
        )?;
    let before = file.metadata().map_err(DiskError::at(path))?;
    if !before.is_file() {
        return Err(refused("it is not a regular file".into()));
    }
    if before.len() != blob.size_bytes {
        return Err(refused(format!(
            "its size is {} bytes, but {} were declared",
            before.len(),
            blob.size_bytes
        )));
    }
    let mut read_at = |offset, buffer: &mut [u8]| super::read_at(&file, offset, buffer);
    let virtual_size_bytes =
        match validate_image(blob.format.to_validator_format(), before.len(), &mut read_at) {
            Ok(virtual_size_bytes) => virtual_size_bytes,
            Err(ImageError::Refused(why)) => return Err(refused(why)),
            Err(ImageError::Io(cause)) => return Err(DiskError::Io { path: path.to_path_buf(), cause }),
        };
    if virtual_size_bytes != blob.virtual_size_bytes {
        let declared = blob.virtual_size_bytes;
        return Err(refused(format!(
            "its virtual size is {virtual_size_bytes} bytes, but {declared} were declared"
        )));
    }
    let digest = digest(&file).map_err(DiskError::at(path))?;
    if digest != blob.sha256.as_str() {
        return Err(refused(format!("its digest is {digest}")));
    }
    let after = file.metadata().map_err(DiskError::at(path))?;
    let verification = Verification::of(blob, &after);
    if verification != Verification::of(blob, &before) {
        return Err(refused("it changed while it was read".into()));
    }
    Ok(verification)
}

fn digest(mut file: &File) -> io::Result<String> {
    let mut hasher = Sha256::new();
    let mut chunk = vec![0; CHUNK_BYTES];
    loop {
        match file.read(&mut chunk)? {
            0 => return Ok(hex::encode(hasher.finalize())),
            count => hasher.update(&chunk[..count]),
        }
    }
}
