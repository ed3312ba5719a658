//! Validates a disk image against its declared format. Controllers do so on upload and agents after download, both with this crate
//! so that they agree.
//!
//! Invariants: the format is declared, never probed; no length in a file is trusted; memory use does not grow with the file, and
//! reads are bounded by its size.
//!
//! Deliberately missing: opening files, digests, and all formats other than raw and qcow2. Other formats are recognised only by
//! signature, so that the error can name them.

use std::io;

pub mod qcow2;
mod signature;
mod tables;
#[cfg(test)]
mod tests;
pub mod tpm_state;

pub use qcow2::{HEADER_WINDOW_BYTES, Header, HeaderError, MAX_VIRTUAL_SIZE_BYTES};

/// A disk image format.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Format {
    /// A raw image.
    Raw,
    /// QEMU copy-on-write, version 2 or 3.
    Qcow2,
}

/// The size of a raw image must be a multiple of this.
pub const SECTOR_BYTES: u64 = 512;

/// The reason why an image cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum ImageError {
    /// The image does not match its declared format, or is not acceptable. The message is meant for the uploader.
    #[error("{0}")]
    Refused(String),
    /// The bytes could not be read.
    #[error("reading the image: {0}")]
    Io(#[from] io::Error),
}

fn refused<T>(why: impl Into<String>) -> Result<T, ImageError> {
    Err(ImageError::Refused(why.into()))
}

/// A function that reads from a file at an offset. It returns fewer bytes than requested only at the end of the file.
pub type ReadAt<'a> = dyn FnMut(u64, &mut [u8]) -> io::Result<usize> + 'a;

/// Validates the start of an image, so that a bad upload is rejected before the rest is sent. `window` is the first
/// [`HEADER_WINDOW_BYTES`] of the file, or all of it if it is smaller.
///
/// # Errors
/// When the bytes are not acceptable for `format`.
pub fn validate_header(format: Format, window: &[u8]) -> Result<(), ImageError> {
    match format {
        Format::Raw => match signature::detect(window) {
            None => Ok(()),
            Some(found) => refused(format!("declared as raw, but the file is {found}")),
        },
        Format::Qcow2 => qcow2_header(window).map(|_| ()),
    }
}

/// Validates a complete image of `file_bytes` bytes and returns its virtual size in bytes.
///
/// # Errors
/// When the image is invalid or cannot be read.
pub fn validate_image(format: Format, file_bytes: u64, read_at: &mut ReadAt<'_>) -> Result<u64, ImageError> {
    let mut window = vec![0; HEADER_WINDOW_BYTES];
    let filled = read_at(0, &mut window)?;
    window.truncate(filled);
    validate_header(format, &window)?;
    match format {
        Format::Raw if file_bytes == 0 => refused("the file is empty; check that it is complete"),
        Format::Raw if !file_bytes.is_multiple_of(SECTOR_BYTES) => refused(format!(
            "the size of a raw disk must be a multiple of {SECTOR_BYTES} bytes, but is {file_bytes} bytes. If the file is \
             complete, pad it: truncate -s %{SECTOR_BYTES} FILE"
        )),
        Format::Raw if file_bytes > MAX_VIRTUAL_SIZE_BYTES => {
            refused(format!("a disk of {file_bytes} bytes is too large"))
        }
        Format::Raw => Ok(file_bytes),
        Format::Qcow2 => {
            let header = qcow2_header(&window)?;
            header.check_tables(file_bytes).map_err(|error| ImageError::Refused(error.to_string()))?;
            tables::check(&header, file_bytes, read_at)?;
            Ok(header.virtual_size_bytes)
        }
    }
}

fn qcow2_header(window: &[u8]) -> Result<Header, ImageError> {
    let header = Header::parse(window).and_then(|header| {
        header.check_self_contained()?;
        Ok(header)
    });
    header.map_err(|error| match (error, signature::detect(window)) {
        (HeaderError::NotQcow2, Some(found)) => {
            ImageError::Refused(format!("declared as qcow2, but the file is {found}"))
        }
        (error, _) => ImageError::Refused(error.to_string()),
    })
}
