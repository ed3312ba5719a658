//! Block status queries: the ranges of a disk that hold data, or that a dirty bitmap has recorded.

use super::{
    DISCONNECT, ERROR, IO_TIMEOUT, LAST, NbdExport, chunk, handshake, protocol_error, refusal, request, take,
};
use crate::disk::bitmaps::GRANULARITY;
use crate::disk::tool_image::ToolImage;
use std::io::{self, Write as _};
use std::ops::Range;
use std::os::unix::net::UnixStream;
use std::path::Path;

const BLOCK_STATUS: u16 = 7;
const STATUS: u16 = 5;
/// Extent flag of a bitmap's context: the range was written.
const DIRTY: u32 = 1;
/// Extent flag of the allocation context: the range reads as zeroes.
const ZEROES: u32 = 2;
/// Bytes covered by one block status request.
const STRETCH: u64 = 1 << 30;

/// The metadata context of a connection, which decides what block status means.
#[derive(Clone, Copy)]
pub(super) enum MetaContext<'a> {
    Allocation,
    Bitmap(&'a str),
}

impl MetaContext<'_> {
    pub(super) fn name(self) -> String {
        match self {
            Self::Allocation => "base:allocation".to_owned(),
            Self::Bitmap(bitmap) => format!("qemu:dirty-bitmap:{bitmap}"),
        }
    }
}

impl NbdExport {
    /// Returns the ranges that may hold non-zero data, without reading them.
    pub(crate) fn data(&mut self) -> io::Result<Vec<Range<u64>>> {
        self.ranges(MetaContext::Allocation)
    }

    /// Returns the ranges that a bitmap in `image` has recorded.
    pub(in crate::disk) fn dirty_ranges(
        image: &ToolImage,
        bitmap: &str,
        socket: &Path,
    ) -> io::Result<Vec<Range<u64>>> {
        let context = MetaContext::Bitmap(bitmap);
        Self::start(&["--read-only", "--bitmap", bitmap], image, socket, context)?.ranges(context)
    }

    fn ranges(&mut self, context: MetaContext<'_>) -> io::Result<Vec<Range<u64>>> {
        ranges(self.stream.as_mut().ok_or(io::ErrorKind::NotConnected)?, self.size_bytes, context)
    }
}

/// Returns the ranges that a bitmap has recorded, from a new connection to a guest's QEMU, which exports a disk of `size_bytes`.
pub(crate) fn read_bitmap(
    mut stream: UnixStream,
    bitmap: &str,
    size_bytes: u64,
) -> io::Result<Vec<Range<u64>>> {
    let context = MetaContext::Bitmap(bitmap);
    stream.set_read_timeout(Some(IO_TIMEOUT))?;
    stream.set_write_timeout(Some(IO_TIMEOUT))?;
    if handshake(&mut stream, context)? != size_bytes {
        return Err(protocol_error());
    }
    let dirty = ranges(&mut stream, size_bytes, context)?;
    stream.write_all(&request(DISCONNECT, 0, 0))?;
    Ok(dirty)
}

/// Returns the ranges that hold data or are dirty, depending on the connection's `context`.
fn ranges(stream: &mut UnixStream, size_bytes: u64, context: MetaContext<'_>) -> io::Result<Vec<Range<u64>>> {
    let mut found: Vec<Range<u64>> = Vec::new();
    let mut at = 0;
    while at < size_bytes {
        let length = u32::try_from(STRETCH.min(size_bytes - at)).map_err(io::Error::other)?;
        let start = at;
        for (length, flags) in extents(stream, at, length)? {
            let end = (at + u64::from(length)).min(size_bytes);
            let is_selected = match context {
                MetaContext::Allocation => flags & ZEROES == 0,
                // A guest's QEMU is not trusted, and could otherwise fill this process's memory with tiny extents.
                MetaContext::Bitmap(_) if end < size_bytes && !end.is_multiple_of(GRANULARITY) => {
                    return Err(protocol_error());
                }
                MetaContext::Bitmap(_) => flags & DIRTY != 0,
            };
            match found.last_mut() {
                _ if !is_selected => {}
                Some(last) if last.end == at => last.end = end,
                _ => found.push(at..end),
            }
            at = end;
        }
        if at == start {
            return Err(protocol_error());
        }
    }
    Ok(found)
}

/// Returns the lengths and flags of the extents at `offset`.
fn extents(stream: &mut UnixStream, offset: u64, length: u32) -> io::Result<Vec<(u32, u32)>> {
    stream.write_all(&request(BLOCK_STATUS, offset, length))?;
    let mut found = Vec::new();
    loop {
        let (flags, reply_type, length) = chunk(stream)?;
        match reply_type {
            // The only context has one chunk: its id, then 8 bytes per extent.
            STATUS if found.is_empty() && length % 8 == 4 && (12..=16 << 20).contains(&length) => {
                take::<4>(stream)?;
                for _ in 0..length / 8 {
                    let [length, flags] = [take(stream)?, take(stream)?].map(u32::from_be_bytes);
                    found.push((length, flags));
                }
            }
            0 if length == 0 && flags & LAST != 0 => {}
            reply_type if reply_type >= ERROR => return Err(refusal(stream, length)),
            _ => return Err(protocol_error()),
        }
        if flags & LAST != 0 {
            return Ok(found);
        }
    }
}
