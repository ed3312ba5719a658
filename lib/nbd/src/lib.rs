//! NBD client that reads or writes a disk through qemu-nbd.
//!
//! Uses structured replies, so unwritten ranges arrive as holes and take no time to transfer.

use std::io::{self, Read as _, Write as _};
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::thread;
use std::time::{Duration, Instant};

mod status;
mod write;

pub use status::{MetaContext, read_bitmap};

/// Timeouts for qemu-nbd to start listening, and to reply.
const OPEN_TIMEOUT: Duration = Duration::from_secs(30);
const IO_TIMEOUT: Duration = Duration::from_secs(120);

/// Time for qemu-nbd to exit, before it is killed.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(5);

const POLL_INTERVAL: Duration = Duration::from_millis(2);

/// The program that serves the disk.
pub const PROGRAM: &str = "qemu-nbd";

const GREETING: &[u8; 16] = b"NBDMAGICIHAVEOPT";
const OPTION: &[u8; 8] = b"IHAVEOPT";
const OPTION_REPLY: u64 = 0x0003_e889_0455_65a9;
const GO: u32 = 7;
const STRUCTURED_REPLY: u32 = 8;
const SET_META_CONTEXT: u32 = 10;
const ACKNOWLEDGED: u32 = 1;
const INFORMATION: u32 = 3;
const REQUEST: u32 = 0x2560_9513;
const CHUNK: u32 = 0x668e_33ef;
const DISCONNECT: u16 = 2;
const LAST: u16 = 1;
const DATA: u16 = 1;
const HOLE: u16 = 2;
/// Chunk types at or above this value are errors.
const ERROR: u16 = 1 << 15;

/// An open disk. Closed on drop, or when this process exits.
#[derive(Debug)]
pub struct NbdExport {
    process: Child,
    socket: PathBuf,
    stream: Option<UnixStream>,
    size_bytes: u64,
}

impl Drop for NbdExport {
    fn drop(&mut self) {
        if let Some(mut stream) = self.stream.take() {
            // qemu-nbd exits on disconnect. If it were killed, Ceph would consider the image in use for another 30 s.
            let _ = stream.write_all(&request(DISCONNECT, 0, 0));
            let deadline = Instant::now() + CLOSE_TIMEOUT;
            while matches!(self.process.try_wait(), Ok(None)) && Instant::now() < deadline {
                thread::sleep(POLL_INTERVAL);
            }
        }
        let _ = self.process.kill().and_then(|()| self.process.wait());
        let _ = std::fs::remove_file(&self.socket);
    }
}

impl NbdExport {
    /// Runs a `command` of [`PROGRAM`] that names the disk, and connects to it. Only one export at a time may use `socket`.
    pub fn start(command: &mut Command, socket: &Path, context: MetaContext<'_>) -> io::Result<Self> {
        // If an earlier caller was killed before it connected, its qemu-nbd still locks the disk. It exits after one handshake.
        if let Ok(mut orphan) = UnixStream::connect(socket) {
            orphan.set_read_timeout(Some(OPEN_TIMEOUT))?;
            let _ = handshake(&mut orphan, MetaContext::Allocation);
        }
        match std::fs::remove_file(socket) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
            _ => {}
        }
        command.arg("--socket").arg(socket);
        let tool = command
            .current_dir("/")
            .env("LC_ALL", "C")
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(Stdio::piped())
            .spawn()
            .map_err(|error| io::Error::new(error.kind(), format!("qemu-nbd: {error}")))?;
        let mut export = Self { process: tool, socket: socket.to_path_buf(), stream: None, size_bytes: 0 };
        let mut stream = export.connect()?;
        stream.set_read_timeout(Some(IO_TIMEOUT))?;
        match handshake(&mut stream, context) {
            Ok(size_bytes) => {
                (export.size_bytes, export.stream) = (size_bytes, Some(stream));
                Ok(export)
            }
            // qemu-nbd listens before it opens the disk, and exits when its client disconnects.
            Err(error) => {
                drop(stream);
                let status = export.process.wait()?;
                Err(if status.success() { error } else { export.stderr_tail(status) })
            }
        }
    }

    /// Returns the size of the disk.
    pub fn size_bytes(&self) -> u64 {
        self.size_bytes
    }

    fn connect(&mut self) -> io::Result<UnixStream> {
        let deadline = Instant::now() + OPEN_TIMEOUT;
        loop {
            match UnixStream::connect(&self.socket) {
                Ok(stream) => return Ok(stream),
                Err(error) if Instant::now() >= deadline => return Err(error),
                Err(_) => {}
            }
            if let Some(status) = self.process.try_wait()? {
                return Err(self.stderr_tail(status));
            }
            thread::sleep(POLL_INTERVAL);
        }
    }

    /// Builds an error from qemu-nbd's exit status and stderr.
    fn stderr_tail(&mut self, status: ExitStatus) -> io::Error {
        let mut output = String::new();
        if let Some(stderr) = &mut self.process.stderr {
            // If stderr is unreadable, the exit status suffices.
            let _ = stderr.take(4096).read_to_string(&mut output);
        }
        io::Error::other(format!("qemu-nbd: {status}: {}", output.trim()))
    }

    /// Fills `buffer` from `offset` of the disk.
    pub fn read(&mut self, offset: u64, buffer: &mut [u8]) -> io::Result<()> {
        let stream = self.stream.as_mut().ok_or(io::ErrorKind::NotConnected)?;
        let length = u32::try_from(buffer.len()).map_err(io::Error::other)?;
        stream.write_all(&request(0, offset, length))?;
        loop {
            let (flags, reply_type, length) = chunk(stream)?;
            let least = match reply_type {
                DATA => 8,
                HOLE => 12,
                _ => 0,
            };
            let rest = length.checked_sub(least).ok_or_else(protocol_error)?;
            let buffer_range = |at: [u8; 8], length: u32| {
                let begin = u64::from_be_bytes(at)
                    .checked_sub(offset)
                    .and_then(|begin| usize::try_from(begin).ok())?;
                Some(begin..begin.checked_add(usize::try_from(length).ok()?)?)
            };
            match reply_type {
                DATA => {
                    let range = buffer_range(take(stream)?, rest).ok_or_else(protocol_error)?;
                    stream.read_exact(buffer.get_mut(range).ok_or_else(protocol_error)?)?;
                }
                HOLE if rest == 0 => {
                    let (at, size) = (take(stream)?, u32::from_be_bytes(take(stream)?));
                    let range = buffer_range(at, size).ok_or_else(protocol_error)?;
                    buffer.get_mut(range).ok_or_else(protocol_error)?.fill(0);
                }
                0 if length == 0 => {}
                reply_type if reply_type >= ERROR => return Err(refusal(stream, length)),
                _ => return Err(protocol_error()),
            }
            if flags & LAST != 0 {
                return Ok(());
            }
        }
    }
}

/// Reads a chunk header and returns its flags, type and length.
fn chunk(stream: &mut UnixStream) -> io::Result<(u16, u16, u32)> {
    let head: [u8; 20] = take(stream)?;
    if head[..4] != CHUNK.to_be_bytes() {
        return Err(protocol_error());
    }
    let [flags, reply_type] = [[head[4], head[5]], [head[6], head[7]]].map(u16::from_be_bytes);
    Ok((flags, reply_type, u32::from_be_bytes([head[16], head[17], head[18], head[19]])))
}

/// Reads the message of an error chunk.
fn refusal(stream: &mut UnixStream, length: u32) -> io::Error {
    let mut message = vec![0; usize::try_from(length.min(4096)).unwrap_or(0)];
    if let Err(error) = stream.read_exact(&mut message) {
        return error;
    }
    let message = String::from_utf8_lossy(message.get(6..).unwrap_or_default()).into_owned();
    io::Error::other(format!("qemu-nbd could not read the disk: {message}"))
}

fn protocol_error() -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, "qemu-nbd violated the NBD protocol")
}

fn take<const COUNT: usize>(stream: &mut UnixStream) -> io::Result<[u8; COUNT]> {
    let mut bytes = [0; COUNT];
    stream.read_exact(&mut bytes)?;
    Ok(bytes)
}

fn request(command: u16, offset: u64, length: u32) -> Vec<u8> {
    let mut request = REQUEST.to_be_bytes().to_vec();
    // No flags, and no handle, because only one request is in flight.
    request.extend([0; 2]);
    request.extend(command.to_be_bytes());
    request.extend([0; 8]);
    request.extend(offset.to_be_bytes());
    request.extend(length.to_be_bytes());
    request
}

/// Negotiates structured replies and opens the only export. Returns its size in bytes.
fn handshake(stream: &mut UnixStream, context: MetaContext<'_>) -> io::Result<u64> {
    let greeting: [u8; 18] = take(stream)?;
    if greeting[..16] != GREETING[..] {
        return Err(protocol_error());
    }
    // Client flags: fixed newstyle, no zero padding.
    stream.write_all(&3_u32.to_be_bytes())?;
    send_request(stream, STRUCTURED_REPLY, &[])?;
    // Select this one context for the default (unnamed) export.
    let name = context.name();
    let length = u32::try_from(name.len()).map_err(io::Error::other)?;
    let context =
        [&0_u32.to_be_bytes()[..], &1_u32.to_be_bytes(), &length.to_be_bytes(), name.as_bytes()].concat();
    send_request(stream, SET_META_CONTEXT, &context)?;
    // The default export, with no additional information requests.
    let go_reply = send_request(stream, GO, &[0; 6])?;
    // Information type 0: the export's size and transmission flags.
    let size = go_reply.iter().find_map(|info| info.strip_prefix(&[0, 0])?.first_chunk());
    size.map(|size| u64::from_be_bytes(*size)).ok_or_else(protocol_error)
}

/// Sends an option and returns the information replies that precede its acknowledgement.
fn send_request(stream: &mut UnixStream, option: u32, data: &[u8]) -> io::Result<Vec<Vec<u8>>> {
    let mut payload = Vec::new();
    let length = u32::try_from(data.len()).map_err(io::Error::other)?;
    stream.write_all(&[&OPTION[..], &option.to_be_bytes(), &length.to_be_bytes(), data].concat())?;
    loop {
        let magic = u64::from_be_bytes(take(stream)?);
        let [_, reply, length] = [take(stream)?, take(stream)?, take(stream)?].map(u32::from_be_bytes);
        if magic != OPTION_REPLY || length > 4096 {
            return Err(protocol_error());
        }
        let mut words = vec![0; usize::try_from(length).unwrap_or(0)];
        stream.read_exact(&mut words)?;
        match reply {
            ACKNOWLEDGED => return Ok(payload),
            INFORMATION if payload.len() < 16 => payload.push(words),
            // An error.
            reply if reply >> 31 == 1 => {
                let words = String::from_utf8_lossy(&words).into_owned();
                return Err(io::Error::other(format!("qemu-nbd refused to export the disk: {words}")));
            }
            _ => {}
        }
    }
}
