//! Streams the disks of a Proxmox backup into their volumes, or unpacks them into temporary files.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{BufReader, Read};
use std::os::unix::fs::FileExt as _;
use std::path::Path;

use rempart_decompress::CompressionFormat;
use rempart_foreign_vm::FileReference;
use rempart_foreign_vm::vma::{CLUSTER_BYTES, Header, MAGIC};
use tempfile::NamedTempFile;

use super::blocks::version_of_files;
use super::source::refused;
use crate::commands::image::{Content, Segment, open_segments, temporary_file};
use crate::commands::import::stream::{BlockSource, BlockWriter};
use crate::plumbing::failure::{Failure, Result};
use crate::plumbing::screen::Screen;

/// The raw disks of a backup, by the ids of their devices.
pub(super) type Unpacked = BTreeMap<u8, NamedTempFile>;

/// A VMA file whose header has been read.
#[derive(Clone)]
pub(super) struct Backup {
    file: Segment,
    compression: Option<CompressionFormat>,
    header: Header,
}

fn failure(path: &Path, error: &std::io::Error) -> Failure {
    refused(path, &error.to_string()).next(match error.kind() {
        std::io::ErrorKind::StorageFull | std::io::ErrorKind::FileTooLarge => {
            "Set TMPDIR to a directory with more free space"
        }
        _ => "Copy it again, or make a new backup",
    })
}

impl Backup {
    /// Reads the header of a backup; `None` if the file is not one.
    pub(super) fn open(path: &Path, content: &Content) -> Result<Option<Backup>> {
        let file = Segment::whole(path).map_err(|error| Failure::file("read", path, &error))?;
        let compression = if let Content::Compressed(format) = content { Some(*format) } else { None };
        let (mut reader, mut magic) =
            (open_segments(std::slice::from_ref(&file), compression, |_| {}), Vec::new());
        (&mut reader)
            .take(MAGIC.len() as u64)
            .read_to_end(&mut magic)
            .map_err(|error| failure(path, &error))?;
        if magic != MAGIC {
            return Ok(None);
        }
        let header = Header::read(&mut MAGIC.chain(reader)).map_err(|error| failure(path, &error))?;
        Ok(Some(Backup { file, compression, header }))
    }

    pub(super) fn config(&self) -> &str {
        &self.header.config
    }

    /// Returns the id and the size of the device with a file's content, if the backup has it.
    pub(super) fn device(&self, file: &FileReference) -> Option<(u8, u64)> {
        let mut devices = self.header.devices.iter();
        devices
            .find(|(_, device)| Some(&device.name) == file.backup_device.as_ref())
            .map(|(id, device)| (*id, device.size_bytes))
    }

    /// Reads and checks the backup, and passes each cluster to `write`. `count` receives the number of bytes that were read from the file.
    fn read(
        &self,
        count: impl FnMut(u64),
        write: impl FnMut(u8, u64, &[u8]) -> std::io::Result<()>,
    ) -> std::io::Result<()> {
        let reader = open_segments(std::slice::from_ref(&self.file), self.compression, count);
        let mut reader = BufReader::with_capacity(1 << 20, reader);
        if Header::read(&mut reader)? != self.header {
            return Err(std::io::Error::other("it was replaced during the import"));
        }
        self.header.read_data(&mut reader, write)
    }

    /// Returns the `wanted` devices. Reads and checks the rest of the backup too if `is_whole`.
    pub(super) async fn unpack(
        &self,
        screen: &Screen,
        wanted: BTreeSet<u8>,
        is_whole: bool,
    ) -> Result<Unpacked> {
        let files = wanted.into_iter().map(|id| Ok((id, temporary_file()?))).collect::<Result<Unpacked>>()?;
        if files.is_empty() && !is_whole {
            return Ok(files);
        }
        let (backup, bar) = (self.clone(), screen.bytes("reading the backup", self.file.size_bytes));
        let read = tokio::task::spawn_blocking(move || -> std::io::Result<Unpacked> {
            let size_of = |id: &u8| backup.header.devices.get(id).map_or(0, |device| device.size_bytes);
            let mut missing: u64 = files.keys().map(|id| size_of(id).div_ceil(CLUSTER_BYTES)).sum();
            let result = backup.read(
                |length| bar.inc(length),
                |id, offset, data| {
                    if let Some(file) = files.get(&id) {
                        file.as_file().write_all_at(data, offset)?;
                        missing -= 1;
                    }
                    if missing > 0 || is_whole { Ok(()) } else { Err(std::io::ErrorKind::Interrupted.into()) }
                },
            );
            if missing > 0 || is_whole {
                result?;
            }
            files.iter().try_for_each(|(id, file)| file.as_file().set_len(size_of(id)))?;
            Ok(files)
        });
        let read = read.await.map_err(|error| Failure::failed(error.to_string()))?;
        screen.clear();
        read.map_err(|error| failure(&self.file.path, &error))
    }
}

/// Devices of a backup, in the order of their volumes. One pass fills them all, because their clusters are interleaved.
pub(super) struct BackupDisks {
    pub(super) backup: Backup,
    pub(super) devices: Vec<u8>,
}

impl BlockSource for BackupDisks {
    fn version(&self) -> Result<String> {
        Ok(version_of_files(&format!("{:?}", self.devices), vec![self.backup.file.path.clone()]))
    }

    fn read(&self, writers: &mut [BlockWriter]) -> Result<()> {
        let write = |id, offset, cluster: &[u8]| match self.devices.iter().position(|device| *device == id) {
            Some(position) if cluster.is_empty() => {
                writers[position].write_zeroes(offset..offset + CLUSTER_BYTES)
            }
            Some(position) => writers[position].write(offset, cluster),
            None => Ok(()),
        };
        let read = self
            .backup
            .read(|_| {}, write)
            .and_then(|()| writers.iter_mut().try_for_each(BlockWriter::finish));
        read.map_err(|error| failure(&self.backup.file.path, &error))
    }
}
