//! Reads the blocks of a disk on a server, for an upload that streams into its volume.

use std::io::{BufReader, Read};
use std::sync::Arc;

use rempart_foreign_vm::vmdk::StreamHeader;
use rempart_foreign_vm::{Disk, Guest};
use rempart_vsphere::{Server, ServerDisk};
use sha2::{Digest as _, Sha256};
use tokio::runtime::Handle;

use super::super::blocks::read_raw;
use super::Inventory;
use crate::commands::import::stream::{BlockSource, BlockWriter};
use crate::plumbing::failure::{Failure, Result};
use crate::plumbing::untrusted::sanitise;

/// A disk on a server.
#[derive(Clone)]
pub(in crate::commands::import) struct RemoteDisk {
    /// The path on its datastore.
    pub(in crate::commands::import) name: String,
    server: Arc<Server>,
    disk: ServerDisk,
    capacity_bytes: u64,
}

impl Inventory {
    /// Returns a disk of one of the guests.
    pub(in crate::commands::import) fn disk(&self, guest: &Guest, disk: &Disk) -> Option<RemoteDisk> {
        Some(RemoteDisk {
            name: disk.file.as_ref()?.location.clone(),
            server: self.server.clone(),
            disk: self.guests.get(&guest.id)?.disks.get(&disk.label)?.clone(),
            capacity_bytes: disk.capacity_bytes,
        })
    }
}

impl RemoteDisk {
    fn failure(&self, error: &dyn std::error::Error) -> Failure {
        Failure::failed(sanitise(&format!("cannot read {}: {error}", self.name)))
    }

    fn read_export(&self, mut download: impl Read, writer: &mut BlockWriter) -> std::io::Result<()> {
        let mut first = [0; 512];
        download.read_exact(&mut first)?;
        // The size also guards against the export of another disk.
        let header =
            StreamHeader::parse(&first).filter(|header| header.capacity_bytes == self.capacity_bytes);
        let header =
            header.ok_or_else(|| std::io::Error::other("it is not a stream-optimised VMDK of its size"))?;
        header
            .read_grains(BufReader::new(first.chain(download)), |offset, grain| writer.append(offset, grain))
    }
}

impl BlockSource for RemoteDisk {
    fn version(&self) -> Result<String> {
        let version = Handle::current()
            .block_on(self.server.disk_version(&self.disk))
            .map_err(|error| self.failure(&error))?;
        Ok(if version.is_empty() { version } else { hex::encode(Sha256::digest(version)) })
    }

    fn read(&self, writers: &mut [BlockWriter]) -> Result<()> {
        let (runtime, writer) = (Handle::current(), &mut writers[0]);
        let read = match runtime
            .block_on(self.server.open_flat(&self.disk))
            .map_err(|error| self.failure(&error))?
        {
            Some(mut download) => {
                let offset = writer.skip_uploaded();
                download.start_at(offset);
                read_raw(download, offset, writer)
            }
            None => {
                let (lease, download) =
                    runtime.block_on(self.server.export(&self.disk)).map_err(|error| self.failure(&error))?;
                let read = self.read_export(download, writer);
                runtime.block_on(lease.release(read.is_ok()));
                read.map_err(|error| {
                    std::io::Error::other(format!("its export from the host failed: {error}"))
                })
            }
        };
        read.and_then(|()| writer.finish()).map_err(|error| self.failure(&error))
    }
}
