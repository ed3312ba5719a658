//! Reads that run concurrently with the writer.

use std::{ops::Range, os::unix::fs::FileExt, sync::Arc};

use parking_lot::RwLock;

use crate::{
    Error,
    format::{FRAME_HEAD_BYTES, FrameHead, FrameKind, frame_bytes, frame_checksum},
    index::{Index, RecordSpan},
};

/// Read handle to a log that a [`Wal`](crate::Wal) appends to. Cheap to clone; every clone may be used on its own thread, and none
/// waits for an fsync.
///
/// A record is visible as soon as `append` returns, before it is durable. A reader may outlive the `Wal`, and then sees only the
/// records that existed at that time.
#[derive(Debug, Clone)]
pub struct WalReader {
    index: Arc<RwLock<Index>>,
}

impl WalReader {
    pub(crate) fn new(index: Arc<RwLock<Index>>) -> Self {
        Self { index }
    }

    /// Returns the index of the first record, or `None` if the log is empty.
    pub fn first_index(&self) -> Option<u64> {
        Some(self.index.read().live()).filter(|live| !live.is_empty()).map(|live| live.start)
    }

    /// Returns the index of the last record, or `None` if the log is empty.
    pub fn last_index(&self) -> Option<u64> {
        Some(self.index.read().live()).filter(|live| !live.is_empty()).map(|live| live.end - 1)
    }

    /// Returns the size on disk of the live records in `range`, in bytes.
    pub fn bytes(&self, range: Range<u64>) -> u64 {
        self.index.read().bytes(range)
    }

    /// Returns the first index of the longest run of live records that ends before `end` and fits in `bytes`, or `end` if not even
    /// one record fits.
    pub fn first_of_last(&self, bytes: u64, end: u64) -> u64 {
        let index = self.index.read();
        let live = index.live();
        let end = end.min(live.end);
        let (mut low, mut high) = (live.start.min(end), end);
        while low < high {
            let middle = low + (high - low) / 2;
            if index.bytes(middle..end) <= bytes { high = middle } else { low = middle + 1 }
        }
        low
    }

    /// Returns the segments' disk usage in bytes, including the space preallocated in the newest.
    pub fn disk_bytes(&self) -> u64 {
        self.index.read().segments.iter().map(|segment| u64::from(segment.bytes)).sum()
    }

    /// Reads the records in `range` with their indices, in order, without gaps.
    ///
    /// Indices that the log does not hold are omitted, so check the first returned index if a purge may overlap the start of
    /// `range`. Limits the payloads to `max_bytes` in total, but returns at least one record if any exists.
    ///
    /// # Errors
    ///
    /// [`Error::Corrupt`] if a record no longer matches the bytes that were written, [`Error::Io`] if it cannot be read.
    pub fn read(&self, range: Range<u64>, max_bytes: usize) -> Result<Vec<(u64, Vec<u8>)>, Error> {
        let spans = self.index.read().plan(range, max_bytes);
        let mut records = Vec::with_capacity(spans.iter().map(|span| span.entries.len()).sum());
        for span in &spans {
            read_span(span, &mut records)?;
        }
        Ok(records)
    }
}

/// Reads the frames of a span in one system call and checks each.
fn read_span(span: &RecordSpan, records: &mut Vec<(u64, Vec<u8>)>) -> Result<(), Error> {
    let (Some(first), Some(last)) = (span.entries.first(), span.entries.last()) else { return Ok(()) };
    let segment = &span.segment;
    let mut bytes = vec![0; (last.offset + frame_bytes(last.length) - first.offset) as usize];
    segment
        .file
        .read_exact_at(&mut bytes, u64::from(first.offset))
        .map_err(Error::io("read records from", &segment.path))?;
    for (index, entry) in (span.first_index..).zip(&span.entries) {
        let from = (entry.offset - first.offset) as usize;
        let frame = &bytes[from..from + frame_bytes(entry.length) as usize];
        let intact = frame.first_chunk().and_then(FrameHead::decode).is_some_and(|head| {
            (head.kind, head.index, head.length) == (FrameKind::Record, index, entry.length)
                && head.crc == frame_checksum(segment.header.salt, entry.offset, frame)
        });
        if !intact {
            let why = format!("record {index} no longer matches the data that was written");
            return Err(Error::corrupt(&segment.path, entry.offset, why));
        }
        let payload = &frame[FRAME_HEAD_BYTES as usize..][..entry.length as usize];
        records.push((index, payload.to_vec()));
    }
    Ok(())
}
