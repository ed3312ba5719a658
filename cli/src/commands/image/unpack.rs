//! Decompresses xz, gzip and zstd images, as distributions publish them, and joins the chunks of a disk, into a sparse file.

use std::fs::File;
use std::io::{Error, ErrorKind, Read, Result, Seek as _, SeekFrom, Write as _};

use rempart_decompress::CompressionFormat;
use tempfile::TempPath;

use super::content::WINDOW;
use super::file::temporary_file;
use super::segment::{Concatenation, Segment};
use crate::plumbing::failure::{self, Failure};
use crate::plumbing::screen::Screen;

/// Size of each write; an all-zero block is skipped.
const BLOCK_SIZE: usize = 64 << 10;
static ZEROS: [u8; BLOCK_SIZE] = [0; BLOCK_SIZE];

/// A file reader that reports the bytes read.
struct CountingReader<F> {
    file: Concatenation,
    count: F,
}

impl<F: FnMut(u64)> Read for CountingReader<F> {
    fn read(&mut self, into: &mut [u8]) -> Result<usize> {
        let length = self.file.read(into)?;
        (self.count)(length as u64);
        Ok(length)
    }
}

/// Opens segments as one stream, and decompresses that. `count` receives the number of compressed bytes read.
pub(crate) fn open_segments<'a>(
    segments: &[Segment],
    packing: Option<CompressionFormat>,
    count: impl FnMut(u64) + 'a,
) -> Box<dyn Read + 'a> {
    let reader = CountingReader { file: Concatenation::of(segments), count };
    match packing {
        Some(packing) => packing.reader(reader),
        None => Box::new(reader),
    }
}

/// Returns the first bytes of the decompressed content.
pub(super) fn read_header(file: &Segment, packing: CompressionFormat) -> Result<Vec<u8>> {
    let mut window = Vec::new();
    open_segments(std::slice::from_ref(file), Some(packing), |_| {}).take(WINDOW).read_to_end(&mut window)?;
    Ok(window)
}

/// Writes the joined and decompressed segments of the file `name` to a temporary file of at most `max_bytes`.
pub(crate) async fn stage(
    screen: &Screen,
    name: &str,
    segments: &[Segment],
    packing: Option<CompressionFormat>,
    max_bytes: u64,
) -> failure::Result<TempPath> {
    let label = if packing.is_some() { "decompressing" } else { "joining" };
    let bar = screen.bytes(label, segments.iter().map(|segment| segment.size_bytes).sum());
    let (segments, mut target) = (segments.to_vec(), temporary_file()?);
    let unpacked = tokio::task::spawn_blocking(move || {
        let reader = open_segments(&segments, packing, |length| bar.inc(length));
        write_sparse(reader, target.as_file_mut(), max_bytes).map(|()| target.into_temp_path())
    });
    let unpacked = unpacked.await.map_err(|error| Failure::failed(error.to_string()))?;
    screen.clear();
    unpacked.map_err(|error| decompression_failure(name, &error))
}

pub(super) fn decompression_failure(name: &str, error: &Error) -> Failure {
    let failure = Failure::usage(format!("cannot decompress {name}: {error}"));
    match error.kind() {
        ErrorKind::StorageFull => failure.next("Set TMPDIR to a directory with more free space"),
        _ => failure.next("Check that the file is complete"),
    }
}

fn write_sparse(mut decoder: impl Read, target: &mut File, max_bytes: u64) -> Result<()> {
    let mut piece = vec![0; BLOCK_SIZE];
    let mut length = 0;
    loop {
        let mut filled = 0;
        while filled < BLOCK_SIZE {
            match decoder.read(&mut piece[filled..])? {
                0 => break,
                count => filled += count,
            }
        }
        if piece[..filled] != ZEROS[..filled] {
            target.seek(SeekFrom::Start(length))?;
            target.write_all(&piece[..filled])?;
        }
        length += filled as u64;
        if length > max_bytes {
            return Err(Error::other("it is far larger than its disk"));
        }
        if filled < BLOCK_SIZE {
            return target.set_len(length);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::commands::image::content::Content;

    fn unpack(
        path: &std::path::Path,
        packing: CompressionFormat,
        target: &mut File,
        count: impl FnMut(u64),
    ) -> Result<()> {
        write_sparse(open_segments(&[Segment::whole(path)?], Some(packing), count), target, u64::MAX)
    }

    /// Uses the compression tools that distributions use.
    #[test]
    fn every_compression_format_unpacks_intact_and_sparse() {
        use std::os::unix::fs::MetadataExt as _;
        let dir = tempfile::tempdir().unwrap();
        let mut disk = vec![0; 4 << 20];
        disk[1 << 20..(1 << 20) + 5].copy_from_slice(b"hello");
        disk.push(7);
        for (program, packing) in [
            ("gzip", CompressionFormat::Gzip),
            ("xz", CompressionFormat::Xz),
            ("zstd", CompressionFormat::Zstd),
            ("pzstd", CompressionFormat::Zstd),
        ] {
            let path = dir.path().join(program);
            let pack = |bytes: &[u8]| {
                std::fs::write(dir.path().join("x"), bytes).unwrap();
                let output =
                    std::process::Command::new(program).arg("-c").arg(dir.path().join("x")).output().unwrap();
                assert!(output.status.success(), "{program}: {output:?}");
                output.stdout
            };
            // Two concatenated parts, as multi-threaded compressors write.
            let mut file = File::create(&path).unwrap();
            for part in disk.chunks(3 << 20) {
                file.write_all(&pack(part)).unwrap();
            }
            assert_eq!(
                read_header(&Segment::whole(&path).unwrap(), packing).unwrap(),
                disk[..64 << 10],
                "{program}"
            );
            let (mut decompressed, mut read) = (tempfile::tempfile().unwrap(), 0);
            unpack(&path, packing, &mut decompressed, |length| read += length).unwrap();
            assert_eq!(read, path.metadata().unwrap().len(), "{program}");
            assert!(decompressed.metadata().unwrap().blocks() * 512 < 1 << 20, "{program}: it is not sparse");
            let mut found = Vec::new();
            decompressed.seek(SeekFrom::Start(0)).unwrap();
            decompressed.read_to_end(&mut found).unwrap();
            assert!(found == disk, "{program}: it is another disk");
            let trailers: &[&[u8]] = match packing {
                CompressionFormat::Gzip => {
                    &[&[0; 512], b"\0\0{}FWx0sum.\x01\0\0\0\0\0\0\x14# signFWx0sum.\0\0\0\0\0\0\0\x16"]
                }
                CompressionFormat::Xz => &[&[0; 512]],
                CompressionFormat::Zstd => &[],
            };
            for trailer in trailers {
                let padded = [&pack(b"disk")[..], trailer].concat();
                assert_eq!(
                    std::io::read_to_string(packing.reader(&padded[..])).unwrap(),
                    "disk",
                    "{program}"
                );
            }
            // A later part with a damaged signature is not trailing data.
            for first_byte in [0, 1] {
                let damaged = [&pack(b"one")[..], &[first_byte], &pack(b"two")[1..]].concat();
                assert!(std::io::read_to_string(packing.reader(&damaged[..])).is_err(), "{program}");
            }
            // A truncated file is rejected.
            let packed = std::fs::read(&path).unwrap();
            std::fs::write(&path, &packed[..packed.len() - 9]).unwrap();
            assert!(unpack(&path, packing, &mut tempfile::tempfile().unwrap(), |_| {}).is_err(), "{program}");
            assert_eq!(Content::detect(&packed), Content::Compressed(packing), "{program}");
            // So is a corrupted one. Such short input is stored uncompressed, so only the checksum detects the damage.
            let mut damaged = pack(b"0123456789");
            let middle = damaged.len() * 2 / 3;
            damaged[middle] ^= 0xff;
            std::fs::write(&path, damaged).unwrap();
            assert!(unpack(&path, packing, &mut tempfile::tempfile().unwrap(), |_| {}).is_err(), "{program}");
        }
    }
}
