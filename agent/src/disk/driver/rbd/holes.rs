//! Fills the holes of an image that librbd encrypts, so that QEMU can decrypt it too. Both use the same LUKS format, but QEMU would
//! show a hole as random bytes. Only a hot-plug by the libvirt of Debian 12 needs this.
//!
//! Invariant: a range that a guest may be writing to is never filled.

use super::RbdVolume;
use super::image::Shrinking;
use super::luks::RbdFormat;
use crate::disk::driver::VolumeDriver as _;
use crate::disk::{DiskError, nbd, scratch};
use rempart_luks::SECTOR_BYTES;
use std::io;

/// The attribute with the offset below which the disk has no holes. librbd writes zeroes for a discard, so only a rollback adds some.
const FILLED: &str = "filled";
/// The attribute with the size that a running guest knows, while the image is larger already.
const GROWING_FROM: &str = "growing-from";
const PIECE_BYTES: usize = 16 << 20;

impl RbdVolume {
    pub(super) fn extend_with_zeroes(&self, size_bytes: u64) -> Result<(), DiskError> {
        let old_bytes = self.reload()?.ok_or_else(|| self.image().missing())?.virtual_size_bytes;
        self.set_number(GROWING_FROM, Some(old_bytes))?;
        self.image().resize(size_bytes + RbdFormat::Librbd.header_bytes(), Shrinking::Refused)?;
        self.fill_from(old_bytes)
    }

    pub(super) fn filled_bytes(&self) -> Result<Option<u64>, DiskError> {
        self.number(FILLED)
    }

    /// Returns the size before an unfinished growth.
    pub(super) fn growing_from(&self) -> Result<Option<u64>, DiskError> {
        self.number(GROWING_FROM)
    }

    pub(super) fn forget_growth(&self) -> Result<(), DiskError> {
        self.set_number(GROWING_FROM, None)
    }

    pub(super) fn forget_filling(&self) -> Result<(), DiskError> {
        self.set_number(FILLED, None)?;
        self.forget_growth()
    }

    /// Rewrites each piece that may have a hole, from `start` or from where an earlier call has ended.
    pub(super) fn fill_from(&self, start: u64) -> Result<(), DiskError> {
        let mut offset = start.max(self.filled_bytes()?.unwrap_or(0));
        let disk = self.open()?;
        let mut rewrite = || {
            let directory = scratch::directory()?;
            let mut export = nbd::open_writable(&disk, &directory.path().join("nbd"))?;
            let mut buffer = vec![0; PIECE_BYTES];
            while offset < export.size_bytes() {
                let left = usize::try_from(export.size_bytes() - offset).map_err(io::Error::other)?;
                let piece = &mut buffer[..left.min(PIECE_BYTES)];
                export.read(offset, piece)?;
                if piece.chunks(SECTOR_BYTES).any(|sector| sector == [0; SECTOR_BYTES]) {
                    export.write(offset, piece)?;
                }
                offset += piece.len() as u64;
            }
            export.finish()
        };
        rewrite().map_err(|error| DiskError::Tool { verb: "fill", cause: error.to_string() })?;
        self.set_number(FILLED, Some(offset))
    }

    fn number(&self, attribute: &str) -> Result<Option<u64>, DiskError> {
        Ok(self.pool.attribute(&self.attributes_object(), attribute)?.and_then(|text| text.parse().ok()))
    }

    fn set_number(&self, attribute: &str, number: Option<u64>) -> Result<(), DiskError> {
        let text = number.map(|number| number.to_string());
        Ok(self.pool.set_attribute(&self.attributes_object(), attribute, text.as_deref())?)
    }
}
