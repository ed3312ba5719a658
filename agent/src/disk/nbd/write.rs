//! Writes a restored disk through qemu-nbd, which encrypts it or sends it to Ceph.

use super::{CHUNK, DISCONNECT, MetaContext, NbdExport, protocol_error, request, take};
use crate::disk::tool_image::ToolImage;
use rempart_vault::RestoreTarget;
use std::io::{self, Write as _};
use std::path::Path;

const DONE: u32 = 0x6744_6698;
const WRITE: u16 = 1;
const FLUSH: u16 = 3;
const WRITE_ZEROES: u16 = 6;
/// Length of one request for zeroes, which QEMU may have to encrypt within the I/O timeout.
const ZEROES_BYTES: u32 = 32 << 20;

/// An empty disk that is written from start to end.
pub(crate) struct NbdWriter {
    export: NbdExport,
    /// The offset up to which the disk is defined; `None` if all that is not written reads as zeroes.
    defined_bytes: Option<u64>,
}

impl NbdWriter {
    /// Opens a disk that no other process has open. Unless it `reads_zeroes`, the gaps between writes are filled.
    pub(crate) fn open(image: &ToolImage, reads_zeroes: bool, socket: &Path) -> io::Result<Self> {
        Ok(Self {
            export: NbdExport::start(&[], image, socket, MetaContext::Allocation)?,
            defined_bytes: (!reads_zeroes).then_some(0),
        })
    }

    /// Completes the first `size_bytes`, flushes all writes and closes the disk.
    pub(crate) fn finish(mut self, size_bytes: u64) -> io::Result<()> {
        self.zero_until(size_bytes)?;
        self.send_command(FLUSH, 0, 0, &[])?;
        if let Some(mut stream) = self.export.stream.take() {
            stream.write_all(&request(DISCONNECT, 0, 0))?;
        }
        let status = self.export.process.wait()?;
        if status.success() { Ok(()) } else { Err(io::Error::other(format!("qemu-nbd: {status}"))) }
    }

    fn zero_until(&mut self, end: u64) -> io::Result<()> {
        while let Some(start) = self.defined_bytes.filter(|defined| *defined < end) {
            let length = u32::try_from(end - start).unwrap_or(u32::MAX).min(ZEROES_BYTES);
            self.send_command(WRITE_ZEROES, start, length, &[])?;
            self.defined_bytes = Some(start + u64::from(length));
        }
        Ok(())
    }

    fn send_command(&mut self, command: u16, offset: u64, length: u32, bytes: &[u8]) -> io::Result<()> {
        let stream = self.export.stream.as_mut().ok_or(io::ErrorKind::NotConnected)?;
        stream.write_all(&request(command, offset, length))?;
        stream.write_all(bytes)?;
        // A command that returns no data gets a simple reply, unless it fails.
        let refused = || io::Error::other("qemu-nbd could not write the disk; check the free space");
        match u32::from_be_bytes(take(stream)?) {
            DONE => match take::<12>(stream)? {
                [0, 0, 0, 0, ..] => Ok(()),
                _ => Err(refused()),
            },
            CHUNK => Err(refused()),
            _ => Err(protocol_error()),
        }
    }
}

impl RestoreTarget for NbdWriter {
    fn write(&mut self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        let length = u32::try_from(bytes.len()).map_err(io::Error::other)?;
        self.zero_until(offset)?;
        self.send_command(WRITE, offset, length, bytes)?;
        self.defined_bytes = self.defined_bytes.map(|_| offset + u64::from(length));
        Ok(())
    }
}
