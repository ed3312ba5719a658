//! Disk files: format detection, decompression, conversion and digest.
//!
//! The format comes from `--format`, the file extension or the first bytes, in that order. The uploaded file is always raw or qcow2.
//! The server validates it again, more strictly.

use std::ffi::OsStr;
use std::fs::File;
use std::io::Read as _;
use std::path::{Path, PathBuf};

use clap::ValueEnum;
use rempart_decompress::CompressionFormat;
use sha2::{Digest as _, Sha256};
use tempfile::{NamedTempFile, TempDir, TempPath};

use super::content::{Content, ForeignFormat};
use super::convert::{self, QemuImage};
use super::segment::{Segment, archive_members, has_extension};
use super::unpack::{self, decompression_failure};
use super::{ApplianceManifest, check_not_in_use};
use crate::plumbing::failure::{Failure, Result};
use crate::plumbing::screen::Screen;

const APPLIANCE: ForeignFormat =
    ForeignFormat { name: "an appliance (OVA) with a VMDK image", driver: "vmdk" };

/// A disk format that the server accepts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum FileFormat {
    /// Raw disk image
    Raw,
    /// QEMU copy-on-write
    Qcow2,
}

impl FileFormat {
    pub(crate) fn name(self) -> &'static str {
        match self {
            FileFormat::Raw => "raw",
            FileFormat::Qcow2 => "qcow2",
        }
    }
}

/// A disk file and the preparation that it needs before upload.
#[derive(Debug)]
pub(crate) struct SourceFile {
    path: PathBuf,
    compression: Option<CompressionFormat>,
    disk: SourceDisk,
}

#[derive(Debug, PartialEq)]
enum SourceDisk {
    /// Needs no conversion.
    Plain(FileFormat),
    /// The image of a CD or DVD, which is uploaded as a raw file.
    Iso,
    /// Needs conversion, and may be inside an archive.
    Foreign(ForeignFormat, Option<Segment>),
}

/// A disk that is ready for upload.
#[derive(Debug)]
pub(crate) struct DiskFile {
    pub(crate) path: PathBuf,
    pub(crate) format: FileFormat,
    pub(super) is_iso: bool,
    /// Size of the file.
    pub(super) size_bytes: u64,
    /// Size of the disk as the guest sees it.
    pub(crate) virtual_size_bytes: u64,
    /// The temporary file, if any, which is deleted on drop.
    _temp_file: Option<TempPath>,
}

impl SourceFile {
    /// Inspects the file, and rejects an unsupported one before any request is sent.
    pub(super) fn open(screen: &Screen, path: &Path, stated: Option<FileFormat>) -> Result<SourceFile> {
        let fail = |error| Failure::file("read", path, &error);
        let metadata = path.metadata().map_err(fail)?;
        if !metadata.is_file() || metadata.len() == 0 {
            return Err(Failure::usage(format!("{} is not a disk file", path.display()))
                .next("Specify a regular file that is not empty"));
        }
        let file = Segment::whole(path).map_err(fail)?;
        let mut content = Content::of(&file).map_err(fail)?;
        let mut packing = None;
        if let Content::Compressed(compression) = content {
            packing = Some(compression);
            content = Content::detect(
                &unpack::read_header(&file, compression)
                    .map_err(|error| decompression_failure(&path.display().to_string(), &error))?,
            );
        }
        let disk = match content {
            Content::Appliance if packing.is_none() => appliance(path)?,
            Content::Appliance | Content::Compressed(_) => {
                return Err(Failure::usage(format!("{} is a compressed archive", path.display()))
                    .next("Extract it and pass the disk file"));
            }
            Content::Other(description, next) => {
                return Err(Failure::usage(format!("{} is {description}", path.display())).next(next));
            }
            Content::Foreign(foreign) if stated == Some(FileFormat::Raw) => {
                return Err(Failure::usage(format!(
                    "{} is {}, not a raw disk",
                    path.display(),
                    foreign.name
                ))
                .next(convert::manual_instructions(foreign, path)));
            }
            Content::Foreign(foreign) => SourceDisk::Foreign(foreign, None),
            // A hybrid ISO image is also a valid disk, so an explicit format takes precedence.
            Content::Cd if stated.or(format_from_extension(path, packing.is_some())).is_none() => {
                SourceDisk::Iso
            }
            plain => SourceDisk::Plain(detect_format(screen, path, stated, (&plain, packing.is_some()))?),
        };
        if let SourceDisk::Foreign(foreign, _) = &disk {
            if !convert::is_installed() {
                return Err(Failure::usage(format!("{} is {}", path.display(), foreign.name))
                    .next(convert::manual_instructions(*foreign, path)));
            }
            screen.note(&format!("{} is {}; it is converted before upload.", path.display(), foreign.name));
        }
        Ok(SourceFile { path: path.to_owned(), compression: packing, disk })
    }

    /// Opens a disk. `format` is QEMU's name for its format, or empty.
    pub(crate) fn of_disk(screen: &Screen, path: &Path, format: &str) -> Result<SourceFile> {
        SourceFile::open(screen, path, FileFormat::from_str(format, true).ok())
    }

    /// Decompresses and converts the disk as needed.
    pub(crate) async fn prepare(&self, screen: &Screen) -> Result<DiskFile> {
        let whole = |path: &Path| Segment::whole(path).map_err(|error| Failure::file("read", path, &error));
        let (name, mut file, mut staged) = (self.path.display().to_string(), whole(&self.path)?, None);
        check_not_in_use(&self.path)?;
        if self.compression.is_some() {
            file = whole(
                staged.insert(unpack::stage(screen, &name, &[file], self.compression, u64::MAX).await?),
            )?;
        }
        let disk = match &self.disk {
            SourceDisk::Plain(format) => DiskFile::open(&file.path, *format, staged)?,
            SourceDisk::Iso => {
                DiskFile { is_iso: true, ..DiskFile::open(&file.path, FileFormat::Raw, staged)? }
            }
            SourceDisk::Foreign(foreign, member) => {
                if let Some(member) = member {
                    manifest_of(&self.path)?.verify(screen, std::slice::from_ref(member)).await?;
                }
                DiskFile::converted(
                    screen,
                    &QemuImage::single(&name, foreign.driver, member.as_ref().unwrap_or(&file))?,
                )
                .await?
            }
        };
        if disk.virtual_size_bytes == 0 {
            return Err(Failure::usage(format!("the disk in {name} has a size of 0 bytes"))
                .next("Create or export the file again"));
        }
        Ok(disk)
    }
}

/// Creates a temporary file for an intermediate disk.
pub(crate) fn temporary_file() -> Result<NamedTempFile> {
    create_temporary(|builder, directory| builder.tempfile_in(directory))
}

pub(crate) fn temporary_directory() -> Result<TempDir> {
    create_temporary(|builder, directory| builder.tempdir_in(directory))
}

/// Creates something in `TMPDIR`, or else in `/var/tmp`. Disks can be large, and `/tmp` is often in memory.
fn create_temporary<T>(
    create: impl FnOnce(&tempfile::Builder<'_, '_>, &Path) -> std::io::Result<T>,
) -> Result<T> {
    let directory = std::env::var_os("TMPDIR").map_or_else(|| PathBuf::from("/var/tmp"), PathBuf::from);
    create(tempfile::Builder::new().prefix("rempart-"), &directory).map_err(|error| {
        Failure::file("create a file in", &directory, &error).next("Set TMPDIR to another directory")
    })
}

fn manifest_of(appliance: &Path) -> Result<ApplianceManifest> {
    let members = archive_members(appliance).map_err(|error| Failure::file("read", appliance, &error))?;
    let Some((_, manifest)) = members.iter().find(|(name, _)| has_extension(name, "mf")) else {
        return Ok(ApplianceManifest::default());
    };
    ApplianceManifest::read(manifest, |listed| {
        members.iter().find(|(name, _)| Path::new(name).ends_with(listed)).map(|(_, file)| file.clone())
    })
}

fn appliance(path: &Path) -> Result<SourceDisk> {
    let mut disks = archive_members(path).map_err(|error| Failure::file("read", path, &error))?;
    disks.retain(|(name, _)| has_extension(name, "vmdk"));
    match &disks[..] {
        [(_, disk)] => Ok(SourceDisk::Foreign(APPLIANCE, Some(disk.clone()))),
        [] => Err(Failure::usage(format!("{} is an archive without a VMDK disk", path.display()))
            .next("Extract it (tar -xf FILE) and pass the disk file")),
        several => {
            let names: Vec<_> = several.iter().map(|(name, _)| name.as_str()).collect();
            let message = format!("{} has several disks: {}", path.display(), names.join(", "));
            Err(Failure::usage(message).next(
                "Extract it (tar -xf FILE) and upload each disk, or create an instance with all of \
                them: rempart import FILE",
            ))
        }
    }
}

/// Decides between raw and qcow2.
fn detect_format(
    screen: &Screen,
    path: &Path,
    stated: Option<FileFormat>,
    (content, packed): (&Content, bool),
) -> Result<FileFormat> {
    let is_qcow2 = matches!(content, Content::Qcow2 { .. });
    let by_extension = format_from_extension(path, packed);
    match (stated.or(by_extension), is_qcow2) {
        (Some(FileFormat::Raw), true) if stated.is_none() => {
            Err(Failure::usage(format!("{} has a raw extension but a qcow2 header", path.display()))
                .next("Specify --format raw or --format qcow2"))
        }
        (Some(FileFormat::Raw), true) => {
            Err(Failure::usage(format!("{} has a qcow2 header and is not a raw disk", path.display()))
                .next("Use --format qcow2"))
        }
        (Some(FileFormat::Qcow2), false) => {
            Err(Failure::usage(format!("{} has no qcow2 header", path.display()))
                .next("If it is a raw disk, use --format raw"))
        }
        (Some(format), _) => {
            if stated.is_none() {
                screen.note(&format!(
                    "Using format {}, from the file extension; override it with --format.",
                    format.name()
                ));
            }
            Ok(format)
        }
        (None, true) => {
            screen.note("Using format qcow2, from the file header.");
            Ok(FileFormat::Qcow2)
        }
        (None, false) if packed || *content == Content::Bootable => {
            screen.note("Using format raw, from the file content; override it with --format.");
            Ok(FileFormat::Raw)
        }
        // ".img" is used for both formats.
        (None, false) => Err(Failure::usage(format!("cannot detect the format of {}", path.display()))
            .next("Specify --format raw or --format qcow2 (qemu-img info shows the format)")),
    }
}

/// Returns the format that the extension implies, ignoring a compression suffix as in `disk.raw.xz`.
fn format_from_extension(path: &Path, packed: bool) -> Option<FileFormat> {
    let extension = |path: &Path| path.extension().and_then(OsStr::to_str).map(str::to_lowercase);
    let inner = match extension(path).as_deref() {
        Some("gz" | "xz" | "zst" | "zstd") if packed => path.with_extension(""),
        _ => path.to_owned(),
    };
    match extension(&inner).as_deref() {
        Some("qcow2") => Some(FileFormat::Qcow2),
        Some("raw") => Some(FileFormat::Raw),
        _ => None,
    }
}

/// Returns the hexadecimal SHA-256 of a file. `what` labels the progress bar.
pub(crate) async fn sha256(screen: &Screen, label: &str, path: &Path, size_bytes: u64) -> Result<String> {
    sha256_of_parts(screen, label, vec![path.to_owned()], size_bytes).await
}

/// Like [`sha256`], for the concatenation of several files.
pub(crate) async fn sha256_of_parts(
    screen: &Screen,
    label: &str,
    paths: Vec<PathBuf>,
    size_bytes: u64,
) -> Result<String> {
    let bar = screen.bytes(label, size_bytes);
    let digest = tokio::task::spawn_blocking(move || -> Result<String> {
        let (mut hash, mut piece) = (Sha256::new(), vec![0; 1 << 20]);
        for path in paths {
            let unreadable = |error| Failure::file("read", &path, &error);
            let mut file = File::open(&path).map_err(unreadable)?;
            while let length @ 1.. = file.read(&mut piece).map_err(unreadable)? {
                hash.update(&piece[..length]);
                bar.inc(length as u64);
            }
        }
        Ok(hex::encode(hash.finalize()))
    });
    let digest = digest.await.map_err(|error| Failure::failed(error.to_string()))?;
    screen.clear();
    digest
}

impl DiskFile {
    /// Opens a file that the server accepts. `temp_file` is its guard, if it is temporary.
    pub(crate) fn open(path: &Path, format: FileFormat, temp_file: Option<TempPath>) -> Result<DiskFile> {
        let fail = |error| Failure::file("read", path, &error);
        let file = Segment::whole(path).map_err(fail)?;
        let virtual_size_bytes = match Content::of(&file).map_err(fail)? {
            Content::Qcow2 { virtual_size_bytes } if format == FileFormat::Qcow2 => virtual_size_bytes,
            _ => file.size_bytes,
        };
        Ok(DiskFile {
            path: file.path,
            format,
            is_iso: false,
            size_bytes: file.size_bytes,
            virtual_size_bytes,
            _temp_file: temp_file,
        })
    }

    /// Converts a disk to qcow2.
    pub(crate) async fn converted(screen: &Screen, image: &QemuImage) -> Result<DiskFile> {
        let converted = image.convert(screen, FileFormat::Qcow2).await?;
        let path = converted.to_path_buf();
        DiskFile::open(&path, FileFormat::Qcow2, Some(converted))
    }

    /// Returns the hexadecimal SHA-256 of the file.
    pub(crate) async fn digest(&self, screen: &Screen) -> Result<String> {
        sha256(screen, "computing SHA-256", &self.path, self.size_bytes).await
    }

    /// Opens the file for reading from the start.
    pub(super) async fn reader(&self) -> Result<tokio::fs::File> {
        let opened = tokio::fs::File::open(&self.path).await;
        opened.map_err(|error| Failure::file("read", &self.path, &error))
    }
}

#[cfg(test)]
mod tests;
