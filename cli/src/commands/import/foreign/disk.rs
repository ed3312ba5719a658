//! The file of a foreign disk: finds its chunks and its format, and opens it for streaming, or converts it for an upload.
//!
//! Invariant: the content of a disk that is declared raw never decides how it is read, because its guest has written that content.

use std::io::Read as _;
use std::path::Path;

use rempart_decompress::CompressionFormat;
use rempart_foreign_vm::vmdk::StreamHeader;
use rempart_foreign_vm::{DiskFormat, FileReference, MAX_DISK_BYTES};
use tempfile::TempPath;

use super::blocks::{DiskReader, LocalDisk};
use super::files::FileSet;
use super::vmdk;
use crate::commands::image::{
    Content, DiskFile, FileFormat, QemuImage, Segment, check_not_in_use, check_present, has_extension,
    has_qemu_img, has_qemu_nbd, open_segments, stage, truncated,
};
use crate::plumbing::failure::{Failure, Result};
use crate::plumbing::screen::Screen;

#[cfg(test)]
mod tests;

/// Maximum number of chunks of a file.
const MAX_CHUNKS: usize = 10_000;
/// Space for the tables of a disk file beyond twice its capacity, at which decompression stops.
const OVERHEAD_BYTES: u64 = 64 << 20;
/// Maximum size of a volume with UEFI variables or a TPM's state. Thin pools round those up to a few MiB.
pub(super) const MAX_STATE_BYTES: u64 = 64 << 20;

/// The data of a disk.
#[derive(Debug)]
pub(super) struct DiskData {
    /// The name of its file.
    pub(super) name: String,
    pub(super) chunks: Vec<Segment>,
    /// The files that a VMDK may refer to.
    siblings: FileSet,
    is_raw: bool,
    /// Whether it is declared to be compressed.
    is_compressed: bool,
    /// The declared size of the file.
    file_bytes: u64,
    /// The declared size of the disk if it is raw, whether or not the file is compressed.
    raw_bytes: u64,
}

/// A disk that has been opened.
enum OpenDisk {
    /// A file that the server accepts, with the size of its disk.
    Plain(FileFormat, u64),
    Foreign(QemuImage),
}

impl DiskData {
    /// Finds the file that a definition names.
    pub(super) fn find(files: &FileSet, reference: &FileReference) -> Result<DiskData> {
        for name in &reference.names {
            let chunks = match (files.find(name)?, reference.chunk_bytes) {
                (Some(whole), _) => vec![whole],
                (None, Some(chunk_bytes)) => find_chunks(files, name, chunk_bytes, reference.size_bytes)?,
                (None, None) => continue,
            };
            if !chunks.is_empty() {
                let inner = [".gz", ".xz", ".zst"].iter().find_map(|suffix| name.strip_suffix(suffix));
                let (plain, is_compressed) =
                    (inner.unwrap_or(name), inner.is_some() || reference.is_compressed);
                let is_raw = match reference.format {
                    DiskFormat::Raw => true,
                    DiskFormat::ByExtension => {
                        !["qcow2", "vmdk"].iter().any(|extension| has_extension(plain, extension))
                    }
                    DiskFormat::Detected => has_extension(plain, "raw") || plain.ends_with("-flat.vmdk"),
                };
                let (siblings, file_bytes) = (files.beside(name), reference.size_bytes.unwrap_or(0));
                return Ok(DiskData {
                    name: name.clone(),
                    chunks,
                    siblings,
                    is_raw,
                    is_compressed,
                    file_bytes,
                    raw_bytes: reference.raw_bytes.unwrap_or(0),
                });
            }
        }
        let (location, place) = (&reference.location, files.describe());
        let rule = if location.contains("..") { ", and no file outside is opened" } else { "" };
        Err(Failure::usage(format!("its file {location} is not in {place}{rule}")))
    }

    /// Returns the file that the user has named in place of `original`.
    pub(super) fn named(path: &Path, original: Option<&FileReference>) -> Result<DiskData> {
        Segment::whole(path).map_err(|error| Failure::file("read", path, &error))?;
        let is_detected = path.is_file() && original.is_none_or(|file| file.format == DiskFormat::Detected);
        let format = if is_detected { DiskFormat::Detected } else { DiskFormat::ByExtension };
        let location = path.display().to_string();
        let raw_bytes = original.and_then(|file| file.raw_bytes);
        let reference = FileReference {
            names: vec![location.clone()],
            location,
            format,
            raw_bytes,
            ..FileReference::default()
        };
        DiskData::find(&FileSet::Anywhere(".".into()), &reference)
    }

    fn compression(&self) -> Result<Option<CompressionFormat>> {
        Ok(match content_of(&self.chunks[0])? {
            Content::Compressed(format) if !self.is_raw || self.is_compressed => Some(format),
            _ => None,
        })
    }

    /// Returns the size of the disk, after the checks that need no copy of it. `capacity_bytes` is its declared size, or 0.
    pub(super) async fn inspect(&self, screen: &Screen, capacity_bytes: u64) -> Result<u64> {
        self.chunks.iter().try_for_each(|chunk| check_present(&self.name, chunk))?;
        match self.sequential_reader()? {
            Some(DiskReader::Vmdk(header)) => return Ok(header.capacity_bytes),
            _ if capacity_bytes > 0 && self.is_sequential()? => return Ok(capacity_bytes),
            Some(_) => return self.measure(screen).await,
            None => {}
        }
        let (file, _staged) = self.join(screen, capacity_bytes).await?;
        if self.is_raw
            && matches!(
                content_of(&file)?,
                Content::Qcow2 { .. } | Content::Foreign(_) | Content::Compressed(_)
            )
        {
            screen.note(&format!(
                "warning: {:?} is imported as a raw disk, although it begins like an image file",
                self.name
            ));
        }
        let size_bytes = match self.open(&file)? {
            OpenDisk::Plain(FileFormat::Qcow2, _) if has_qemu_img() => {
                QemuImage::single(&self.name, "qcow2", &file)?.inspect().await?
            }
            OpenDisk::Plain(_, size_bytes) => size_bytes,
            OpenDisk::Foreign(image) => image.inspect().await?,
        };
        if size_bytes == 0 {
            Err(Failure::usage(format!("the disk in {} has a size of 0 bytes", self.name)))
        } else {
            Ok(size_bytes)
        }
    }

    /// Returns whether the file can be read only from start to end.
    fn is_sequential(&self) -> Result<bool> {
        Ok(self.chunks.len() > 1 || self.compression()?.is_some())
    }

    /// Returns the reader of a sequential file, unless its format needs random access.
    fn sequential_reader(&self) -> Result<Option<DiskReader>> {
        if !self.is_sequential()? {
            return Ok(None);
        }
        let mut beginning = Vec::new();
        let read =
            open_segments(&self.chunks, self.compression()?, |_| {}).take(512).read_to_end(&mut beginning);
        read.map_err(|error| self.unreadable(&error))?;
        let is_raw =
            self.is_raw || self.name.contains(".img") && Content::detect(&beginning) == Content::Bootable;
        if is_raw && self.compression()?.is_none() {
            self.check_raw_size(self.chunks.iter().map(|chunk| chunk.size_bytes).sum())?;
        }
        Ok(if is_raw { Some(DiskReader::Raw) } else { StreamHeader::parse(&beginning).map(DiskReader::Vmdk) })
    }

    fn unreadable(&self, error: &std::io::Error) -> Failure {
        Failure::usage(format!("cannot decompress {}: {error}", self.name))
            .next("Check that the file is complete")
    }

    /// Returns the size below which a raw disk is truncated.
    fn min_raw_bytes(&self) -> Result<u64> {
        Ok(if self.compression()?.is_some() { self.raw_bytes } else { self.raw_bytes.max(self.file_bytes) })
    }

    /// Refuses a raw disk that is shorter than declared. It has no structure that would show its truncation.
    fn check_raw_size(&self, size_bytes: u64) -> Result<()> {
        match self.min_raw_bytes()?.saturating_sub(size_bytes) {
            0 => Ok(()),
            missing => Err(truncated(&self.name, missing)),
        }
    }

    /// Refuses a disk that a running guest uses.
    pub(super) fn check_not_in_use(&self) -> Result<()> {
        self.chunks.iter().try_for_each(|chunk| check_not_in_use(&chunk.path))
    }

    /// Returns the size of a sequential raw disk, by reading it.
    async fn measure(&self, screen: &Screen) -> Result<u64> {
        let (chunks, compression) = (self.chunks.clone(), self.compression()?);
        let bar = screen
            .bytes(&format!("measuring {}", self.name), chunks.iter().map(|chunk| chunk.size_bytes).sum());
        let size_bytes = tokio::task::spawn_blocking(move || {
            let disk = open_segments(&chunks, compression, |length| bar.inc(length));
            std::io::copy(&mut disk.take(MAX_DISK_BYTES + 1), &mut std::io::sink())
        });
        let size_bytes = size_bytes.await.map_err(|error| Failure::failed(error.to_string()))?;
        screen.clear();
        match size_bytes.map_err(|error| self.unreadable(&error))? {
            size_bytes @ 1..=MAX_DISK_BYTES => Ok(size_bytes),
            _ => Err(Failure::usage(format!("the disk in {} is empty or too large", self.name))),
        }
    }

    /// Returns whether this machine has the programs that stream the disk.
    pub(super) fn can_stream(&self) -> Result<bool> {
        Ok(has_qemu_nbd() || self.is_raw || self.sequential_reader()?.is_some())
    }

    /// Opens the disk for streaming. Only a sequential file whose format needs random access is copied first.
    pub(super) async fn stream(&self, screen: &Screen, capacity_bytes: u64) -> Result<LocalDisk> {
        self.check_not_in_use()?;
        let reader = match self.sequential_reader()? {
            Some(reader) => reader,
            None if !has_qemu_nbd() => DiskReader::Raw,
            None => {
                let (file, staged) = self.join(screen, capacity_bytes).await?;
                let image = match self.open(&file)? {
                    OpenDisk::Plain(format, _) => QemuImage::single(&self.name, format.name(), &file)?,
                    OpenDisk::Foreign(image) => image,
                };
                // The plan could not inspect a file that did not exist yet.
                if staged.is_some() {
                    image.inspect().await?;
                }
                DiskReader::Qemu { image, _staged: staged }
            }
        };
        Ok(LocalDisk {
            name: self.name.clone(),
            chunks: self.chunks.clone(),
            compression: self.compression()?,
            min_raw_bytes: self.min_raw_bytes()?,
            reader,
        })
    }

    /// Returns the disk as a file for the controllers.
    pub(super) async fn prepare(&self, screen: &Screen, capacity_bytes: u64) -> Result<DiskFile> {
        let (file, staged) = self.join(screen, capacity_bytes).await?;
        match self.open(&file)? {
            OpenDisk::Plain(format, _) => DiskFile::open(&file.path, format, staged),
            OpenDisk::Foreign(image) => DiskFile::converted(screen, &image).await,
        }
    }

    /// Returns the content of a volume with UEFI variables or a TPM's state.
    pub(super) async fn read_state(&self, screen: &Screen) -> Result<Vec<u8>> {
        let read = |file: &Segment| {
            file.read(0, MAX_STATE_BYTES).map_err(|error| Failure::file("read", &file.path, &error))
        };
        if self.is_raw {
            return read(&self.chunks[0]);
        }
        let image = match self.open(&self.chunks[0])? {
            OpenDisk::Plain(format, _) => QemuImage::single(&self.name, format.name(), &self.chunks[0])?,
            OpenDisk::Foreign(image) => image,
        };
        if image.inspect().await? > MAX_STATE_BYTES {
            return Err(Failure::usage(format!("{} is too large", self.name)));
        }
        let raw = image.convert(screen, FileFormat::Raw).await?;
        std::fs::read(&raw).map_err(|error| Failure::file("read", &raw, &error))
    }

    /// Returns the disk file in one uncompressed piece, and the temporary file that holds it, if any.
    async fn join(&self, screen: &Screen, capacity_bytes: u64) -> Result<(Segment, Option<TempPath>)> {
        let compression = self.compression()?;
        if let ([whole], None) = (&self.chunks[..], compression) {
            return Ok((whole.clone(), None));
        }
        let max_bytes =
            if capacity_bytes == 0 { MAX_DISK_BYTES } else { 2 * capacity_bytes + OVERHEAD_BYTES };
        let staged = stage(screen, &self.name, &self.chunks, compression, max_bytes).await?;
        Ok((Segment::whole(&staged).map_err(|error| Failure::file("read", &staged, &error))?, Some(staged)))
    }

    fn open(&self, file: &Segment) -> Result<OpenDisk> {
        let content = content_of(file)?;
        let is_uploadable = file.offset == 0 && file.path.is_file();
        let foreign = |driver| QemuImage::single(&self.name, driver, file).map(OpenDisk::Foreign);
        let is_unmarked = matches!(content, Content::Bootable | Content::Unknown | Content::Cd);
        let is_vmdk = vmdk::is_vmdk(file)?;
        if self.is_raw
            || is_unmarked && !is_vmdk && (content == Content::Bootable || has_extension(&self.name, "img"))
        {
            self.check_raw_size(file.size_bytes)?;
            // The server refuses a raw file that looks like an image.
            return if is_uploadable && is_unmarked {
                Ok(OpenDisk::Plain(FileFormat::Raw, file.size_bytes))
            } else {
                foreign("raw")
            };
        }
        match content {
            _ if is_vmdk => vmdk::open(&self.name, file, &self.siblings).map(OpenDisk::Foreign),
            Content::Qcow2 { virtual_size_bytes } if is_uploadable => {
                Ok(OpenDisk::Plain(FileFormat::Qcow2, virtual_size_bytes))
            }
            Content::Qcow2 { .. } => foreign("qcow2"),
            Content::Foreign(format) => foreign(format.driver),
            Content::Other(description, next) => {
                Err(Failure::usage(format!("{} is {description}", self.name)).next(next))
            }
            _ => Err(Failure::usage(format!("cannot detect the format of {}", self.name))
                .next("If it is a raw disk, give it the extension .raw")),
        }
    }
}

fn content_of(file: &Segment) -> Result<Content> {
    Content::of(file).map_err(|error| Failure::file("read", &file.path, &error))
}

/// Returns the files `NAME.000000000` and so on. All but the last have `chunk_bytes`, and together they have `file_bytes`.
fn find_chunks(
    files: &FileSet,
    name: &str,
    chunk_bytes: u64,
    file_bytes: Option<u64>,
) -> Result<Vec<Segment>> {
    let mut chunks: Vec<Segment> = Vec::new();
    let chunk_name = |number: usize| format!("{name}.{number:09}");
    while let Some(chunk) = files.find(&chunk_name(chunks.len()))? {
        if chunks.len() == MAX_CHUNKS {
            return Err(Failure::usage(format!("{name} has more than {MAX_CHUNKS} chunks")));
        }
        if chunks.last().is_some_and(|last| last.size_bytes != chunk_bytes) {
            return Err(Failure::usage(format!(
                "the chunk {} does not have the declared {chunk_bytes} bytes",
                chunk_name(chunks.len() - 1)
            )));
        }
        chunks.push(chunk);
    }
    let is_full = chunks.last().is_some_and(|last| last.size_bytes == chunk_bytes);
    let lacks_data = file_bytes.is_some_and(|bytes| bytes > chunk_bytes.saturating_mul(chunks.len() as u64));
    if is_full && lacks_data || files.find(&chunk_name(chunks.len() + 1))?.is_some() {
        return Err(Failure::usage(format!(
            "the chunk {} is not in {}",
            chunk_name(chunks.len()),
            files.describe()
        )));
    }
    Ok(chunks)
}
