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
use tempfile::{NamedTempFile, TempPath};

use super::content::{Content, ForeignFormat};
use super::convert::{self, ArchiveMember};
use super::unpack;
use crate::plumbing::failure::{Failure, Result};
use crate::plumbing::screen::Screen;

const APPLIANCE: ForeignFormat =
    ForeignFormat { name: "an appliance (OVA) with a VMDK image", driver: "vmdk" };

/// A disk format that the server accepts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(super) enum FileFormat {
    /// Raw disk image
    Raw,
    /// QEMU copy-on-write
    Qcow2,
}

impl FileFormat {
    pub(super) fn name(self) -> &'static str {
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
    Foreign(ForeignFormat, Option<ArchiveMember>),
}

/// A disk that is ready for upload.
#[derive(Debug)]
pub(crate) struct DiskFile {
    pub(super) path: PathBuf,
    pub(super) format: FileFormat,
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
        let mut file = File::open(path).map_err(fail)?;
        let metadata = file.metadata().map_err(fail)?;
        if !metadata.is_file() || metadata.len() == 0 {
            return Err(Failure::usage(format!("{} is not a disk file", path.display()))
                .next("Specify a regular file that is not empty"));
        }
        let mut content = Content::of_file(&mut file, metadata.len()).map_err(fail)?;
        let mut packing = None;
        if let Content::Compressed(compression) = content {
            packing = Some(compression);
            content = Content::detect(
                &unpack::read_header(path, compression)
                    .map_err(|error| decompression_failure(path, &error))?,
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

    /// Opens the named disk of an appliance.
    pub(crate) fn in_appliance(path: &Path, name: &str) -> Result<SourceFile> {
        let disks = convert::appliance_disks(path).map_err(|error| Failure::file("read", path, &error))?;
        let Some(disk) = disks.into_iter().find(|disk| disk.name.trim_start_matches("./") == name) else {
            return Err(Failure::usage(format!("{} has no plain VMDK disk {name:?}", path.display()))
                .next("Extract it (tar -xf FILE) and import its .ovf file"));
        };
        if !convert::is_installed() {
            return Err(Failure::usage(format!("{} is {}", path.display(), APPLIANCE.name))
                .next("Install qemu-img to convert it; on Debian it is in qemu-utils"));
        }
        Ok(SourceFile {
            path: path.to_owned(),
            compression: None,
            disk: SourceDisk::Foreign(APPLIANCE, Some(disk)),
        })
    }

    /// Opens a disk. `format` is QEMU's name for its format, or empty.
    pub(crate) fn of_disk(screen: &Screen, path: &Path, format: &str) -> Result<SourceFile> {
        SourceFile::open(screen, path, FileFormat::from_str(format, true).ok())
    }

    /// Decompresses and converts the disk as needed.
    pub(crate) async fn prepare(&self, screen: &Screen) -> Result<DiskFile> {
        let (mut path, mut temp_file) = (self.path.clone(), None);
        if let Some(packing) = self.compression {
            let unpacked = self.decompress(screen, packing).await?;
            path = unpacked.to_path_buf();
            temp_file = Some(unpacked);
        }
        let format = match &self.disk {
            SourceDisk::Plain(format) => *format,
            SourceDisk::Iso => FileFormat::Raw,
            SourceDisk::Foreign(foreign, member) => {
                let converted = temporary_file()?.into_temp_path();
                convert::convert(screen, &path, (*foreign, member.as_ref()), &converted).await?;
                path = converted.to_path_buf();
                temp_file = Some(converted);
                FileFormat::Qcow2
            }
        };
        let fail = |error| Failure::file("read", &path, &error);
        let mut file = File::open(&path).map_err(fail)?;
        let size_bytes = file.metadata().map_err(fail)?.len();
        let virtual_size_bytes = match Content::of_file(&mut file, size_bytes).map_err(fail)? {
            Content::Qcow2 { virtual_size_bytes } if format == FileFormat::Qcow2 => virtual_size_bytes,
            _ => size_bytes,
        };
        if virtual_size_bytes == 0 {
            let why = format!("the disk in {} has a size of 0 bytes", self.path.display());
            return Err(Failure::usage(why).next("Create or export the file again"));
        }
        let is_iso = self.disk == SourceDisk::Iso;
        Ok(DiskFile { path, format, is_iso, size_bytes, virtual_size_bytes, _temp_file: temp_file })
    }

    async fn decompress(&self, screen: &Screen, packing: CompressionFormat) -> Result<TempPath> {
        let packed_bytes = std::fs::metadata(&self.path).map_or(0, |metadata| metadata.len());
        let bar = screen.bytes("decompressing", packed_bytes);
        let (path, count) = (self.path.clone(), bar.clone());
        let mut target = temporary_file()?;
        let unpacked = tokio::task::spawn_blocking(move || {
            unpack::unpack(&path, packing, target.as_file_mut(), |length| count.inc(length)).map(|()| target)
        });
        let unpacked = unpacked.await.map_err(|error| Failure::failed(error.to_string()))?;
        screen.clear();
        unpacked.map(NamedTempFile::into_temp_path).map_err(|error| decompression_failure(&self.path, &error))
    }
}

/// Creates a temporary file for an intermediate disk. It can be large, and `/tmp` is often in memory.
fn temporary_file() -> Result<NamedTempFile> {
    let directory = std::env::var_os("TMPDIR").map_or_else(|| PathBuf::from("/var/tmp"), PathBuf::from);
    let created = tempfile::Builder::new().prefix("rempart-").tempfile_in(&directory);
    created.map_err(|error| {
        Failure::file("create a file in", &directory, &error).next("Set TMPDIR to another directory")
    })
}

fn decompression_failure(path: &Path, error: &std::io::Error) -> Failure {
    let failure = Failure::usage(format!("cannot decompress {}: {error}", path.display()));
    match error.kind() {
        std::io::ErrorKind::StorageFull => failure.next("Set TMPDIR to a directory with more free space"),
        _ => failure.next("Check that the file is complete"),
    }
}

fn appliance(path: &Path) -> Result<SourceDisk> {
    let disks = convert::appliance_disks(path).map_err(|error| Failure::file("read", path, &error))?;
    match &disks[..] {
        [disk] => Ok(SourceDisk::Foreign(APPLIANCE, Some(disk.clone()))),
        [] => Err(Failure::usage(format!("{} is an archive without a VMDK disk", path.display()))
            .next("Extract it (tar -xf FILE) and pass the disk file")),
        several => {
            let names: Vec<_> = several.iter().map(|disk| disk.name.as_str()).collect();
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
        Ok(crate::commands::export::hex(&hash.finalize()))
    });
    let digest = digest.await.map_err(|error| Failure::failed(error.to_string()))?;
    screen.clear();
    digest
}

impl DiskFile {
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
