//! Checksum files as distributions and common tools write them, and the verification of a download.
//!
//! Deliberately absent: MD5 and SHA-1, and OpenPGP signatures. A checksum file is trusted because TLS authenticates its server.

use aws_lc_rs::digest::{Context, SHA256, SHA512};
use rempart_api::image::parse_digest;
use reqwest::Url;

/// Returns the last segment of a URL's path, by which a checksum file lists it.
pub(super) fn file_name(url: &Url) -> String {
    let name = url.path().rsplit('/').next().unwrap_or_default();
    percent_encoding::percent_decode_str(name).decode_utf8_lossy().replace(char::is_control, "")
}

/// Returns the digest that a checksum file gives for the file `name`, in lower case.
pub(super) fn find(file: &[u8], name: &str) -> Option<String> {
    // Without its zero bytes and its byte order mark, UTF-16 from Windows reads like ASCII.
    let text = String::from_utf8_lossy(file).replace(['\0', '\u{feff}', '\u{fffd}'], "");
    let of_line = |line: &str| {
        // BSD writes `SHA256 (NAME) = DIGEST`, and GNU writes `DIGEST  NAME` or `DIGEST *NAME`.
        let (digest, path) = match line.rsplit_once('=').filter(|_| line.starts_with("SHA")) {
            Some((left, digest)) if !line.starts_with("SHA3") => {
                (digest, left.split_once('(')?.1.trim_end().strip_suffix(')')?)
            }
            _ => line.split_once(char::is_whitespace)?,
        };
        let listed = path.trim_start_matches([' ', '\t', '*']).rsplit(['/', '\\']).next()?;
        parse_digest(digest).filter(|_| listed == name)
    };
    // A file with nothing but a digest belongs to one download.
    parse_digest(&text).or_else(|| text.lines().map(str::trim).find_map(of_line))
}

/// Compares data with a SHA-256 or a SHA-512.
pub(super) struct Verifier<'a> {
    expected: &'a str,
    context: Context,
}

impl Verifier<'_> {
    pub(super) fn new(expected: &str) -> Verifier<'_> {
        Verifier { expected, context: Context::new(if expected.len() == 128 { &SHA512 } else { &SHA256 }) }
    }

    pub(super) fn update(&mut self, bytes: &[u8]) {
        self.context.update(bytes);
    }

    pub(super) fn matches(self) -> bool {
        let actual: String =
            self.context.finish().as_ref().iter().map(|byte| format!("{byte:02x}")).collect();
        actual == self.expected
    }
}

#[cfg(test)]
mod tests {
    use super::find;

    #[test]
    fn a_digest_is_found_in_every_usual_layout() {
        let (wanted, other) = ("ab".repeat(32), "c".repeat(64));
        let utf16 = |text: String| text.encode_utf16().flat_map(u16::to_le_bytes).collect::<Vec<u8>>();
        for file in [
            format!("{other}  my disk.img.xz\n{other}  old-my disk.img\n{wanted}  my disk.img\n").into_bytes(),
            format!("\u{feff}{} *my disk.img\r\n", wanted.to_uppercase()).into_bytes(),
            format!("{}  my disk.img\n\n{wanted}\t./out/my disk.img", "d".repeat(32)).into_bytes(),
            format!("Hash: SHA256\n# my disk.img: 9 bytes\nSHA3-256 (my disk.img) = {other}\nSHA256 (my disk.img) = {wanted}").into_bytes(),
            format!("SHA2-256(my disk.img)= {wanted}\n").into_bytes(),
            format!("{wanted}\n").into_bytes(),
            utf16(format!("\u{feff}{wanted}  my disk.img\r\n")),
        ] {
            assert_eq!(find(&file, "my disk.img").as_ref(), Some(&wanted), "{}", String::from_utf8_lossy(&file));
        }
        for file in [format!("{other}  other.img"), "<html>my disk.img</html>".to_owned(), String::new()] {
            assert_eq!(find(file.as_bytes(), "my disk.img"), None);
        }
    }
}
