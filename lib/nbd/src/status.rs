//! Block status queries: the ranges of a disk that hold data, or that a dirty bitmap has recorded.

use super::{
    DISCONNECT, ERROR, IO_TIMEOUT, LAST, NbdExport, chunk, handshake, protocol_error, refusal, request, take,
};
use std::io::{self, Write as _};
use std::ops::Range;
use std::os::unix::net::UnixStream;

const BLOCK_STATUS: u16 = 7;
const STATUS: u16 = 5;
/// Extent flag of a bitmap's context: the range was written.
const DIRTY: u32 = 1;
/// Extent flag of the allocation context: the range reads as zeroes.
const ZEROES: u32 = 2;
/// Bytes covered by one block status request.
const STRETCH: u64 = 1 << 30;
/// Maximum size of a read in [`NbdExport::read_data`].
const PIECE_BYTES: u64 = 1 << 20;

/// The metadata context of a connection, which decides what block status means.
#[derive(Debug, Clone, Copy)]
pub enum MetaContext<'a> {
    /// Block status tells data from zeroes.
    Allocation,
    /// Block status shows the dirty bitmap with this name and this granularity in bytes.
    Bitmap(&'a str, u64),
}

impl MetaContext<'_> {
    pub(super) fn name(self) -> String {
        match self {
            Self::Allocation => "base:allocation".to_owned(),
            Self::Bitmap(bitmap, _) => format!("qemu:dirty-bitmap:{bitmap}"),
        }
    }
}

impl NbdExport {
    /// Returns the ranges that may hold non-zero data, without reading them.
    pub fn data(&mut self) -> io::Result<Vec<Range<u64>>> {
        self.ranges(0..self.size_bytes, MetaContext::Allocation)
    }

    /// Returns the ranges `within` a part of the disk that hold data or are dirty. `context` must be that of the connection.
    pub fn ranges(&mut self, within: Range<u64>, context: MetaContext<'_>) -> io::Result<Vec<Range<u64>>> {
        ranges(self.stream.as_mut().ok_or(io::ErrorKind::NotConnected)?, within, context)
    }

    /// Passes the data `within` a part of the disk to `take`, in order and with its offset, and skips most holes.
    ///
    /// Each piece consists of whole blocks of `block_bytes`, so the last one is padded with zeroes. Memory does not grow with the disk.
    pub fn read_data(
        &mut self,
        within: Range<u64>,
        block_bytes: u64,
        mut take: impl FnMut(u64, &[u8]) -> io::Result<()>,
    ) -> io::Result<()> {
        let (end, mut at, mut buffer) = (within.end.min(self.size_bytes), within.start, Vec::new());
        let to_usize = |bytes: u64| usize::try_from(bytes).map_err(io::Error::other);
        while at < end {
            let stretch_end = end.min(at + STRETCH);
            for range in self.ranges(at..stretch_end, MetaContext::Allocation)? {
                // The previous range may have ended in the first block of this one.
                at = at.max(range.start - range.start % block_bytes);
                while at < range.end {
                    let length = PIECE_BYTES.min(range.end - at).next_multiple_of(block_bytes);
                    buffer.resize(to_usize(length)?, 0);
                    let (inside, beyond) = buffer.split_at_mut(to_usize(length.min(self.size_bytes - at))?);
                    self.read(at, inside)?;
                    beyond.fill(0);
                    take(at, &buffer)?;
                    at += length;
                }
            }
            at = at.max(stretch_end);
        }
        Ok(())
    }
}

/// Returns the ranges that a bitmap has recorded, from a new connection to a guest's QEMU, which exports a disk of `size_bytes`.
pub fn read_bitmap(
    mut stream: UnixStream,
    context: MetaContext<'_>,
    size_bytes: u64,
) -> io::Result<Vec<Range<u64>>> {
    stream.set_read_timeout(Some(IO_TIMEOUT))?;
    stream.set_write_timeout(Some(IO_TIMEOUT))?;
    if handshake(&mut stream, context)? != size_bytes {
        return Err(protocol_error());
    }
    let dirty = ranges(&mut stream, 0..size_bytes, context)?;
    stream.write_all(&request(DISCONNECT, 0, 0))?;
    Ok(dirty)
}

/// Returns the ranges that hold data or are dirty, depending on the connection's `context`.
fn ranges(
    stream: &mut UnixStream,
    within: Range<u64>,
    context: MetaContext<'_>,
) -> io::Result<Vec<Range<u64>>> {
    let mut found: Vec<Range<u64>> = Vec::new();
    let mut at = within.start;
    while at < within.end {
        let length = u32::try_from(STRETCH.min(within.end - at)).map_err(io::Error::other)?;
        let start = at;
        for (length, flags) in extents(stream, at, length)? {
            let end = (at + u64::from(length)).min(within.end);
            let is_selected = match context {
                MetaContext::Allocation => flags & ZEROES == 0,
                // A guest's QEMU is not trusted, and could otherwise fill this process's memory with tiny extents.
                MetaContext::Bitmap(_, granularity)
                    if end < within.end && !end.is_multiple_of(granularity) =>
                {
                    return Err(protocol_error());
                }
                MetaContext::Bitmap(..) => flags & DIRTY != 0,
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
