//! Reads gzip, xz and zstd files, including those that consist of several parts.
//!
//! Deliberately absent: limits on the output and on memory. A server must set them on the process that calls this.

use std::io::{BufRead, BufReader, Error, Read, Result};

use flate2::bufread::GzDecoder;
use lzma_rust2::XzReader;
use ruzstd::decoding::{FrameDecoder, StreamingDecoder};

/// The number of bytes from which [`CompressionFormat::detect`] recognises every format.
pub const SIGNATURE_BYTES: usize = 6;

/// The largest window that the `zstd` tool accepts by default.
const ZSTD_WINDOW: u64 = 1 << 27;

/// The limit on the metadata and the signature that OpenWrt appends to its images.
const MAX_OPENWRT_BYTES: u64 = 64 << 10;

/// A compression format.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[allow(missing_docs)]
pub enum CompressionFormat {
    Gzip,
    Xz,
    Zstd,
}

impl CompressionFormat {
    /// Returns the format of a file that begins with these bytes, if it is compressed.
    pub fn detect(beginning: &[u8]) -> Option<CompressionFormat> {
        match beginning {
            [0x1f, 0x8b, 0x08, ..] => Some(Self::Gzip),
            [0xfd, b'7', b'z', b'X', b'Z', 0, ..] => Some(Self::Xz),
            [0x28, 0xb5, 0x2f, 0xfd, ..] | [0x50, 0x2a, 0x4d, 0x18, ..] => Some(Self::Zstd),
            _ => None,
        }
    }

    /// Returns a reader of the decompressed content. It fails if the input is truncated or corrupt.
    pub fn reader<'a>(self, compressed: impl Read + 'a) -> Box<dyn Read + 'a> {
        let packed = BufReader::with_capacity(64 << 10, compressed);
        match self {
            Self::Gzip => Box::new(GzipReader { member: Some(GzDecoder::new(packed)) }),
            Self::Xz => Box::new(XzReader::new(packed, true)),
            Self::Zstd => Box::new(ZstdReader { packed: Some(packed), frame: None }),
        }
    }
}

/// A reader for concatenated gzip members.
struct GzipReader<R: Read> {
    member: Option<GzDecoder<BufReader<R>>>,
}

impl<R: Read> Read for GzipReader<R> {
    fn read(&mut self, into: &mut [u8]) -> Result<usize> {
        while let Some(member) = &mut self.member {
            let length = member.read(into)?;
            if length > 0 || into.is_empty() {
                return Ok(length);
            }
            // The buffer may end in the middle of the next member's signature.
            let has_next = matches!(member.get_mut().fill_buf()?, [0x1f] | [0x1f, 0x8b, ..]);
            if !has_next {
                check_trailing_data(member.get_mut())?;
            }
            self.member =
                self.member.take().filter(|_| has_next).map(|member| GzDecoder::new(member.into_inner()));
        }
        Ok(0)
    }
}

/// Accepts only zeros and OpenWrt's metadata after the last gzip member. Anything else may be a member with a damaged signature.
fn check_trailing_data(packed: &mut impl BufRead) -> Result<()> {
    loop {
        let zeros = packed.fill_buf()?.iter().take_while(|byte| **byte == 0).count();
        if zeros == 0 {
            break;
        }
        packed.consume(zeros);
    }
    let mut trailing = Vec::new();
    packed.take(MAX_OPENWRT_BYTES + 1).read_to_end(&mut trailing)?;
    let mut length = trailing.len();
    // Each of OpenWrt's blocks ends in 16 bytes: a magic number, a checksum, a type, and the size of the whole block.
    while trailing.len() as u64 <= MAX_OPENWRT_BYTES
        && let Some([b'F', b'W', b'x', b'0', .., a, b, c, d]) = trailing[..length].last_chunk::<16>()
        && let size @ 16.. = u32::from_be_bytes([*a, *b, *c, *d])
    {
        // A block may begin with some of the zeros that were skipped.
        length = length.saturating_sub(size as usize);
    }
    if length > 0 {
        return Err(Error::other("it is damaged: a gzip member is followed by data that is not gzip"));
    }
    Ok(())
}

/// A reader for concatenated zstd frames.
struct ZstdReader<R: Read> {
    /// The input, held here between two frames.
    packed: Option<BufReader<R>>,
    frame: Option<StreamingDecoder<BufReader<R>, FrameDecoder>>,
}

impl<R: Read> Read for ZstdReader<R> {
    fn read(&mut self, into: &mut [u8]) -> Result<usize> {
        loop {
            if let Some(frame) = &mut self.frame {
                let length = frame.read(into)?;
                if length > 0 || into.is_empty() {
                    return Ok(length);
                }
                // The library computes the checksum, and leaves comparing it to us.
                let stated = frame.decoder.get_checksum_from_data();
                if stated.is_some() && stated != frame.decoder.get_calculated_checksum() {
                    return Err(Error::other("its checksum does not match"));
                }
                self.packed = self.frame.take().map(StreamingDecoder::into_inner);
            }
            let Some(mut packed) = self.packed.take() else { return Ok(0) };
            match packed.fill_buf()?.first() {
                None => return Ok(0),
                Some(0x50..=0x5f) => {
                    skip_frame(&mut packed)?;
                    self.packed = Some(packed);
                }
                Some(_) => {
                    let frame = StreamingDecoder::new_with_max_window_size(packed, ZSTD_WINDOW);
                    self.frame = Some(frame.map_err(Error::other)?);
                }
            }
        }
    }
}

/// Skips a skippable frame (RFC 8878, 3.1.2); `pzstd` writes one before each data frame.
fn skip_frame(packed: &mut impl Read) -> Result<()> {
    let mut header = [0; 8];
    packed.read_exact(&mut header)?;
    let [_, 0x2a, 0x4d, 0x18, length @ ..] = header else {
        return Err(Error::other("unexpected data after the zstd frame"));
    };
    let length = u32::from_le_bytes(length).into();
    if std::io::copy(&mut packed.take(length), &mut std::io::sink())? < length {
        return Err(std::io::ErrorKind::UnexpectedEof.into());
    }
    Ok(())
}
