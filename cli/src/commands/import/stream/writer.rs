//! Turns the blocks of a disk into the bodies of requests, and computes its checksum. It runs on the thread that reads the source.
//!
//! A source delivers every block of its disk once, always in the same order. The position is the number of bytes delivered so far, so for a
//! source that is read from start to end, it is also the offset.

use std::io::{Error, Result};
use std::ops::Range;

use indicatif::ProgressBar;
use rempart_block_stream::{BLOCK_BYTES, Checksum, Encoder, MAX_SPAN_BYTES, is_zero};
use tokio::sync::mpsc;

/// Size at which a body is sent. It stays in memory until the host has it, so that a failed request can be repeated.
const PART_BYTES: usize = 64 << 20;

/// A position, and the checksum of the blocks before it.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(in crate::commands::import) struct Progress {
    pub(super) position: u64,
    pub(super) checksum: Checksum,
}

/// The body of one request.
pub(super) struct Part {
    /// The position of the volume among those of the source.
    pub(super) volume: usize,
    pub(super) records: Vec<u8>,
    /// The progress once the host has the records.
    pub(super) progress: Progress,
}

/// The receiver of one disk's blocks.
pub(in crate::commands::import) struct BlockWriter {
    volume: usize,
    size_bytes: u64,
    /// The part that the volume has from an earlier attempt. Its blocks are only compared with its checksum.
    earlier: Progress,
    /// Whether that part is known to come from the same data.
    pub(super) may_skip: bool,
    /// Whether that part has turned out to come from other data.
    pub(super) has_changed: bool,
    pub(super) progress: Progress,
    encoder: Encoder,
    parts: mpsc::Sender<Part>,
    bar: ProgressBar,
}

impl BlockWriter {
    pub(super) fn new(
        volume: usize,
        size_bytes: u64,
        earlier: Progress,
        parts: mpsc::Sender<Part>,
        bar: ProgressBar,
    ) -> BlockWriter {
        let (progress, encoder) = (Progress::default(), Encoder::default());
        BlockWriter {
            volume,
            size_bytes,
            earlier,
            may_skip: false,
            has_changed: false,
            progress,
            encoder,
            parts,
            bar,
        }
    }

    /// Returns a writer that only checks whether a source delivers `disk`.
    #[cfg(test)]
    pub(in crate::commands::import) fn expecting(disk: &[u8]) -> BlockWriter {
        let mut whole = Progress { position: disk.len() as u64, ..Progress::default() };
        whole.checksum.add(0, disk);
        BlockWriter::new(0, whole.position, whole, mpsc::channel(1).0, ProgressBar::hidden())
    }

    /// Returns the offset from which a source that can seek has to read. Call it before the first block.
    pub(in crate::commands::import) fn skip_uploaded(&mut self) -> u64 {
        if self.may_skip {
            self.progress = self.earlier;
            self.bar.inc(self.earlier.position);
            self.bar.reset_eta();
        }
        self.progress.position
    }

    /// Takes the next blocks of a source that is read from start to end. The blocks that it has left out are zeroes.
    pub(in crate::commands::import) fn append(&mut self, offset: u64, blocks: &[u8]) -> Result<()> {
        self.write_zeroes(self.progress.position..offset.min(self.size_bytes))?;
        self.write(offset, blocks)
    }

    /// Takes whole blocks.
    pub(in crate::commands::import) fn write(&mut self, offset: u64, blocks: &[u8]) -> Result<()> {
        for (offset, block) in (offset..).step_by(BLOCK_BYTES).zip(blocks.as_chunks::<BLOCK_BYTES>().0) {
            if offset >= self.size_bytes || is_zero(block) {
                self.write_zeroes(offset..offset + BLOCK_BYTES as u64)?;
                continue;
            }
            self.progress.checksum.add(offset, block);
            if self.progress.position >= self.earlier.position {
                self.encoder.push_data(offset, block);
            }
            self.advance(BLOCK_BYTES as u64)?;
        }
        Ok(())
    }

    /// Takes whole blocks of zeroes. They are sent too, because an earlier attempt may have written other data there.
    pub(in crate::commands::import) fn write_zeroes(&mut self, mut range: Range<u64>) -> Result<()> {
        if range.end > self.size_bytes {
            return Err(Error::other("its disk is larger than the volume, which has the declared size"));
        }
        while !range.is_empty() {
            let uploaded = self.earlier.position.saturating_sub(self.progress.position);
            let length =
                (range.end - range.start).min(if uploaded > 0 { uploaded } else { MAX_SPAN_BYTES / 2 });
            if uploaded == 0 {
                self.encoder.push_zeroes(range.start..range.start + length);
            }
            range.start += length;
            self.advance(length)?;
        }
        Ok(())
    }

    fn advance(&mut self, length: u64) -> Result<()> {
        self.progress.position += length;
        self.bar.inc(length);
        if self.progress.position == self.earlier.position && self.progress != self.earlier {
            self.has_changed = true;
            return Err(Error::other("it differs from the data that the volume has"));
        }
        if self.encoder.size_bytes() >= PART_BYTES || self.encoder.span_bytes() >= MAX_SPAN_BYTES / 2 {
            self.send()?;
        }
        Ok(())
    }

    fn send(&mut self) -> Result<()> {
        let records = std::mem::take(&mut self.encoder).into_bytes();
        let part = Part { volume: self.volume, records, progress: self.progress };
        self.parts.blocking_send(part).map_err(|_| Error::other("the upload has stopped"))
    }

    /// Fills the volume beyond its disk with zeroes, and sends the last part.
    pub(in crate::commands::import) fn finish(&mut self) -> Result<()> {
        self.write_zeroes(self.progress.position..self.size_bytes)?;
        if self.encoder.size_bytes() > 0 { self.send() } else { Ok(()) }
    }
}
