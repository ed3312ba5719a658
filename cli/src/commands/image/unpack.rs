//! Decompresses xz, gzip and zstd images, as distributions publish them, into a sparse file.

use std::fs::File;
use std::io::{Read, Result, Seek as _, SeekFrom, Write as _};
use std::path::Path;

use rempart_decompress::CompressionFormat;

use super::content::WINDOW;

/// Size of each write; an all-zero block is skipped.
const BLOCK_SIZE: usize = 64 << 10;

/// A file reader that reports the bytes read.
struct CountingReader<F> {
    file: File,
    count: F,
}

impl<F: FnMut(u64)> Read for CountingReader<F> {
    fn read(&mut self, into: &mut [u8]) -> Result<usize> {
        let length = self.file.read(into)?;
        (self.count)(length as u64);
        Ok(length)
    }
}

/// Opens a decompressing reader for `path`; `count` receives the number of compressed bytes read.
fn reader<'a>(
    path: &Path,
    packing: CompressionFormat,
    count: impl FnMut(u64) + 'a,
) -> Result<Box<dyn Read + 'a>> {
    Ok(packing.reader(CountingReader { file: File::open(path)?, count }))
}

/// Returns the first bytes of the decompressed content.
pub(super) fn read_header(path: &Path, packing: CompressionFormat) -> Result<Vec<u8>> {
    let mut window = Vec::new();
    reader(path, packing, |_| {})?.take(WINDOW).read_to_end(&mut window)?;
    Ok(window)
}

/// Decompresses the file at `path` into `target`.
pub(super) fn unpack(
    path: &Path,
    packing: CompressionFormat,
    target: &mut File,
    count: impl FnMut(u64),
) -> Result<()> {
    let mut decoder = reader(path, packing, count)?;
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
        if piece[..filled].iter().any(|byte| *byte != 0) {
            target.seek(SeekFrom::Start(length))?;
            target.write_all(&piece[..filled])?;
        }
        length += filled as u64;
        if filled < BLOCK_SIZE {
            return target.set_len(length);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;

    use super::*;
    use crate::commands::image::content::Content;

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
            assert_eq!(read_header(&path, packing).unwrap(), disk[..64 << 10], "{program}");
            let (mut decompressed, mut read) = (tempfile::tempfile().unwrap(), 0);
            unpack(&path, packing, &mut decompressed, |length| read += length).unwrap();
            assert_eq!(read, path.metadata().unwrap().len(), "{program}");
            assert!(decompressed.metadata().unwrap().blocks() * 512 < 1 << 20, "{program}: it is not sparse");
            let mut found = Vec::new();
            decompressed.seek(SeekFrom::Start(0)).unwrap();
            decompressed.read_to_end(&mut found).unwrap();
            assert!(found == disk, "{program}: it is another disk");
            let trailers: &[&[u8]] = match packing {
                CompressionFormat::Gzip => &[&[0; 512], b"# signature"],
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
