//! Size-limited reading of user-supplied input: a file, or `-` for standard input.
//!
//! Text may come from any system's editor: a byte order mark is stripped, and may name UTF-16. Reads run on a separate thread, so
//! that Ctrl-C ends a command that is blocked on standard input.

use std::fs::File;
use std::io::Read as _;
use std::path::Path;

use crate::plumbing::failure::{Failure, Result};

/// Returns the name of `path` for messages.
pub(crate) fn display_name(path: &Path) -> String {
    if path == Path::new("-") { "standard input".to_owned() } else { path.display().to_string() }
}

/// Rejects a URL given as a path, and suggests downloading it first.
pub(crate) fn check_local_path(path: &Path) -> Result<()> {
    match path.to_str().filter(|text| text.starts_with("https://") || text.starts_with("http://")) {
        None => Ok(()),
        Some(url) => Err(Failure::usage(format!("{url} is a URL, not a file"))
            .next(format!("Download it first: curl -fLO {url}"))),
    }
}

/// Reads the input; fails if it exceeds `max_bytes`.
pub(crate) async fn bytes(path: &Path, max_bytes: u64) -> Result<Vec<u8>> {
    check_local_path(path)?;
    let from = path.to_owned();
    let read = tokio::task::spawn_blocking(move || {
        let mut bytes = Vec::new();
        let read = if from == Path::new("-") {
            std::io::stdin().take(max_bytes + 1).read_to_end(&mut bytes)
        } else {
            File::open(&from).and_then(|file| file.take(max_bytes + 1).read_to_end(&mut bytes))
        };
        read.map(|_| bytes)
    });
    let name = display_name(path);
    let read = read.await.map_err(|error| Failure::failed(format!("cannot read {name}: {error}")))?;
    let bytes = read.map_err(|error| Failure::file("read", Path::new(&name), &error))?;
    if bytes.len() as u64 > max_bytes {
        return Err(Failure::usage(format!(
            "{name} is larger than {}",
            crate::plumbing::quantity::bytes(max_bytes)
        ))
        .next("Check that this is the right file"));
    }
    Ok(bytes)
}

/// Reads the input as text; fails if it exceeds `max_bytes`.
pub(crate) async fn text(path: &Path, max_bytes: u64) -> Result<String> {
    let bytes = bytes(path, max_bytes).await?;
    decode(&bytes).ok_or_else(|| not_text_failure(Path::new(&display_name(path))))
}

/// Reads a certificate chain or a private key. The server checks the content.
pub(crate) async fn pem(path: &Path) -> Result<String> {
    decode(&bytes(path, 64 << 10).await?).ok_or_else(|| {
        Failure::usage(format!("{} is not in PEM format", display_name(path)))
            .next("Convert it with openssl: x509 or pkey with -inform der, or pkcs12 for a .pfx or .p12 file")
    })
}

/// Returns the failure for a file that is not valid text.
pub(crate) fn not_text_failure(path: &Path) -> Failure {
    Failure::file("read", path, &std::io::ErrorKind::InvalidData.into())
}

/// Decodes UTF-8, or the encoding that a byte order mark names, as Windows' Notepad and PowerShell write one.
pub(crate) fn decode(bytes: &[u8]) -> Option<String> {
    let (text, _, has_errors) = encoding_rs::UTF_8.decode(bytes);
    (!has_errors && !text.contains('\0')).then(|| text.into_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn read_errors_include_advice() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("x");
        let missing = text(&path, 4).await.unwrap_err().text;
        assert!(missing.contains("/x") && missing.contains("Check the path"), "{missing}");
        std::fs::write(&path, b"1234").unwrap();
        assert_eq!(text(&path, 4).await.unwrap(), "1234");
        let large = text(&path, 3).await.unwrap_err().text;
        assert!(large.contains("larger than 3 B"), "{large}");
        for bad in [&b"\xff\xfea"[..], b"\xff\xfe\0\xd8", b"a\xff", b"ab\0c"] {
            std::fs::write(&path, bad).unwrap();
            assert!(text(&path, 4).await.unwrap_err().text.contains("not a text file"), "{bad:?}");
        }
        assert!(text(dir.path(), 4).await.unwrap_err().text.contains("is a directory"));
    }

    #[test]
    fn text_is_decoded_from_any_editor_encoding() {
        let text = "a: é\r\n🦀";
        let units = |unit: fn(u16) -> [u8; 2]| text.encode_utf16().flat_map(unit).collect::<Vec<u8>>();
        for bytes in [
            text.as_bytes().to_vec(),
            [b"\xef\xbb\xbf", text.as_bytes()].concat(),
            [b"\xff\xfe".to_vec(), units(u16::to_le_bytes)].concat(),
            [b"\xfe\xff".to_vec(), units(u16::to_be_bytes)].concat(),
        ] {
            assert_eq!(decode(&bytes).as_deref(), Some(text), "{bytes:?}");
        }
    }
}
