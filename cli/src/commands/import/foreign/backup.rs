//! Unpacks the disks of a Proxmox backup into temporary files.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{BufReader, Read};
use std::os::unix::fs::FileExt as _;
use std::path::Path;

use rempart_decompress::CompressionFormat;
use rempart_foreign_vm::FileReference;
use rempart_foreign_vm::vma::{Header, MAGIC};
use tempfile::NamedTempFile;

use super::source::refused;
use crate::commands::image::{Content, Segment, open_segments, temporary_file};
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

    /// Reads and checks the whole backup, and returns the `wanted` devices.
    pub(super) async fn unpack(&self, screen: &Screen, wanted: BTreeSet<u8>) -> Result<Unpacked> {
        let files = wanted.into_iter().map(|id| Ok((id, temporary_file()?))).collect::<Result<Unpacked>>()?;
        let (backup, bar) = (self.clone(), screen.bytes("reading the backup", self.file.size_bytes));
        let read = tokio::task::spawn_blocking(move || -> std::io::Result<Unpacked> {
            let reader = open_segments(std::slice::from_ref(&backup.file), backup.compression, |length| {
                bar.inc(length)
            });
            let mut reader = BufReader::with_capacity(1 << 20, reader);
            let header = Header::read(&mut reader)?;
            for (id, device) in &header.devices {
                files.get(id).map_or(Ok(()), |file| file.as_file().set_len(device.size_bytes))?;
            }
            header.read_data(&mut reader, |id, offset, data| {
                files.get(&id).map_or(Ok(()), |file| file.as_file().write_all_at(data, offset))
            })?;
            Ok(files)
        });
        let read = read.await.map_err(|error| Failure::failed(error.to_string()))?;
        screen.clear();
        read.map_err(|error| failure(&self.file.path, &error))
    }
}
