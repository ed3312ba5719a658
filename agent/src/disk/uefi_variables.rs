//! Reads and writes the UEFI variable store of a guest, which travels gzip-compressed and base64-encoded.
//!
//! Invariants: an existing store is overwritten only together with a TPM state; only the guest's firmware interprets its content.

use crate::durable;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use flate2::Compression;
use flate2::read::GzDecoder;
use flate2::write::GzEncoder;
use rempart_backup_repository::MAX_UEFI_VARIABLES_BYTES;
use std::fs::{self, File};
use std::io::{self, Read, Write as _};
use std::path::Path;

/// Name of the store in a guest's directory.
pub const FILE: &str = "nvram.fd";
/// Name of the temporary store of a rescue system. The firmware would delete the boot entries of the guest's own store.
pub const RESCUE_FILE: &str = "nvram-rescue.fd";
/// A running guest may write to the store while it is read.
const ATTEMPTS: usize = 10;

/// Returns the encoded store; empty if the guest has none.
pub fn read(run_dir: &Path) -> io::Result<String> {
    let path = run_dir.join(FILE);
    if !path.try_exists()? {
        return Ok(String::new());
    }
    for _ in 0..ATTEMPTS {
        let store = read_bounded(File::open(&path)?)?;
        if read_bounded(File::open(&path)?)? == store {
            return encode(&store);
        }
    }
    Err(io::Error::other("the guest keeps writing to its UEFI variables"))
}

/// Compresses and encodes a store.
pub fn encode(store: &[u8]) -> io::Result<String> {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::default());
    encoder.write_all(store)?;
    Ok(STANDARD.encode(encoder.finish()?))
}

/// Decodes and decompresses a store. Fails if it is damaged or too large.
pub fn decode(encoded: &str) -> io::Result<Vec<u8>> {
    let compressed = STANDARD.decode(encoded).map_err(io::Error::other)?;
    read_bounded(GzDecoder::new(&compressed[..]))
}

fn read_bounded(source: impl Read) -> io::Result<Vec<u8>> {
    let mut store = Vec::new();
    source.take(MAX_UEFI_VARIABLES_BYTES as u64 + 1).read_to_end(&mut store)?;
    if store.len() > MAX_UEFI_VARIABLES_BYTES {
        return Err(io::Error::other(format!(
            "the UEFI variable store exceeds {MAX_UEFI_VARIABLES_BYTES} bytes"
        )));
    }
    Ok(store)
}

/// Writes the store unless the guest has one, or it does not fit the firmware's `template`.
pub fn seed(run_dir: &Path, encoded: &str, template: &Path) -> io::Result<()> {
    if run_dir.join(FILE).try_exists()? { Ok(()) } else { replace(run_dir, encoded, template).map(drop) }
}

/// Replaces the store of a guest that is off. Returns false instead if the new one does not fit the firmware's `template`.
pub(super) fn replace(run_dir: &Path, encoded: &str, template: &Path) -> io::Result<bool> {
    let path = run_dir.join(FILE);
    fitting(&path, encoded, template)?
        .map_or(Ok(false), |store| durable::replace(&path, &store).map(|()| true))
}

/// Decodes a store for `path`. Returns `None` if it is damaged or its size differs from the `template`'s: it would keep the guest
/// from starting.
fn fitting(path: &Path, encoded: &str, template: &Path) -> io::Result<Option<Vec<u8>>> {
    let size_bytes = fs::metadata(template)?.len();
    match decode(encoded) {
        Ok(store) if store.len() as u64 == size_bytes => Ok(Some(store)),
        outcome => {
            let outcome = outcome.map(|store| store.len());
            tracing::warn!(file = %path.display(), ?outcome, size_bytes, "UEFI variables do not fit this host's firmware; ignoring them");
            Ok(None)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn store_is_seeded_once_and_only_if_it_fits_the_firmware() {
        let [old, new] = [(); 2].map(|()| tempfile::tempdir().unwrap());
        let (old, new) = (old.path(), new.path());
        assert_eq!(read(old).unwrap(), "");
        fs::write(old.join(FILE), [7; 4096]).unwrap();
        let encoded = read(old).unwrap();
        let template = old.join("template");
        for (size_bytes, encoded) in [(2048, &*encoded), (8192, &encoded), (4096, "H4sIdamaged")] {
            fs::write(&template, vec![0xff; size_bytes]).unwrap();
            seed(new, encoded, &template).unwrap();
            assert!(!new.join(FILE).exists());
        }
        seed(new, &encoded, &template).unwrap();
        assert_eq!(fs::read(new.join(FILE)).unwrap(), [7; 4096]);
        fs::write(new.join(FILE), [8; 4096]).unwrap();
        seed(new, &encoded, &template).unwrap();
        assert_eq!(fs::read(new.join(FILE)).unwrap(), [8; 4096], "the guest's own changes stay");
    }

    #[test]
    fn oversized_store_is_rejected() {
        let (directory, store) = (tempfile::tempdir().unwrap(), vec![0; MAX_UEFI_VARIABLES_BYTES + 1]);
        fs::write(directory.path().join(FILE), &store).unwrap();
        assert!(read(directory.path()).is_err());
        assert!(decode(&encode(&store).unwrap()).is_err());
    }
}
