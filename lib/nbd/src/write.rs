//! Writes to a disk through qemu-nbd, which may encrypt the data or send it to Ceph.

use super::{CHUNK, DISCONNECT, NbdExport, protocol_error, request, take};
use std::io::{self, Write as _};
use std::ops::Range;

const DONE: u32 = 0x6744_6698;
const WRITE: u16 = 1;
const FLUSH: u16 = 3;
const WRITE_ZEROES: u16 = 6;
/// Length of one request for zeroes, which QEMU may have to encrypt within the I/O timeout.
const ZEROES_BYTES: u32 = 32 << 20;

impl NbdExport {
    /// Writes at most 32 MiB.
    pub fn write(&mut self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        self.send_command(WRITE, offset, u32::try_from(bytes.len()).map_err(io::Error::other)?, bytes)
    }

    /// Makes a range read as zeroes.
    pub fn write_zeroes(&mut self, mut range: Range<u64>) -> io::Result<()> {
        while !range.is_empty() {
            let length = u32::try_from(range.end - range.start).unwrap_or(u32::MAX).min(ZEROES_BYTES);
            self.send_command(WRITE_ZEROES, range.start, length, &[])?;
            range.start += u64::from(length);
        }
        Ok(())
    }

    /// Flushes all writes, and closes the disk.
    pub fn finish(mut self) -> io::Result<()> {
        self.send_command(FLUSH, 0, 0, &[])?;
        if let Some(mut stream) = self.stream.take() {
            stream.write_all(&request(DISCONNECT, 0, 0))?;
        }
        let status = self.process.wait()?;
        if status.success() { Ok(()) } else { Err(io::Error::other(format!("qemu-nbd: {status}"))) }
    }

    fn send_command(&mut self, command: u16, offset: u64, length: u32, bytes: &[u8]) -> io::Result<()> {
        let stream = self.stream.as_mut().ok_or(io::ErrorKind::NotConnected)?;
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
