//! Checksum files as distributions and common tools write them, and the verification of a download.
//!
//! Deliberately absent: MD5 and SHA-1, and OpenPGP signatures. A checksum file is trusted because TLS authenticates its server.

use aws_lc_rs::digest::{Context, SHA256, SHA512};
use base64::Engine as _;
use rempart_api::image::parse_digest;
use reqwest::Url;

/// Returns the last segment of a URL's path, by which a checksum file lists it.
pub(super) fn file_name(url: &Url) -> String {
    let name = url.path().rsplit('/').next().unwrap_or_default();
    percent_encoding::percent_decode_str(name).decode_utf8_lossy().replace(char::is_control, "")
}

/// The start of the names of other algorithms whose digests are as long as ours.
const OTHER_ALGORITHMS: [&str; 7] = ["blake", "sha3-", "sha3_", "sha512/", "sha512t", "sm3", "whirlpool"];

/// Returns the digest and the path in a line: `DIGEST  PATH`, `SHA256 (PATH) = DIGEST`, or the same words in another order.
fn entry(line: &str) -> Option<(String, String)> {
    if let Some((left, digest)) = line.rsplit_once(") =").or_else(|| line.rsplit_once(")=")) {
        let (algorithm, path) = left.split_once('(')?;
        let of_base64 = || {
            parse_digest(&hex::encode(base64::engine::general_purpose::STANDARD.decode(digest.trim()).ok()?))
        };
        // In base64, a SHA-256 and a SHA-512 both end in padding.
        let digest = if digest.ends_with('=') { of_base64() } else { parse_digest(digest) };
        return Some((digest.filter(|_| !is_other_algorithm(algorithm))?, path.to_owned()));
    }
    // GNU's tools begin the line with a backslash if the path has one.
    let mut words: Vec<&str> = line.trim_start_matches('\\').split_whitespace().collect();
    let digest = parse_digest(words.remove(words.iter().position(|word| parse_digest(word).is_some())?))?;
    let is_label = |word: &str| {
        word.parse::<u64>().is_ok()
            || ["sha256", "sha512"].contains(&word.to_lowercase().trim_end_matches(':'))
    };
    let path = if words.len() > 1 && is_label(words[0]) { &words[1..] } else { &words[..] };
    Some((digest, path.join(" ").trim_start_matches('*').trim_end_matches(':').to_owned()))
}

fn is_other_algorithm(label: &str) -> bool {
    OTHER_ALGORITHMS.iter().any(|name| label.trim().to_lowercase().starts_with(name))
}

/// Returns the digest that a checksum file gives for the file at `url`, in lower case.
pub(super) fn find(file: &[u8], url: &Url) -> Option<String> {
    let (text, ..) = encoding_rs::UTF_8.decode(file);
    let (mut entries, mut is_in_other_section) = (Vec::new(), false);
    for line in text.split(['\r', '\n']).map(str::trim) {
        match line.strip_prefix('#') {
            // Gentoo and Flatcar have a section for each algorithm, such as `# SHA512 HASH`.
            Some(comment) => is_in_other_section = is_other_algorithm(comment),
            None if is_in_other_section => {}
            None => entries.extend(entry(line)),
        }
    }
    // A file may list one name in several directories, so the entry that shares the most segments with the URL wins.
    let wanted = percent_encoding::percent_decode_str(url.path()).decode_utf8_lossy();
    let rank = |path: &str| {
        let segments = || path.rsplit(['/', '\\']).filter(|segment| *segment != ".");
        let shared = segments().zip(wanted.rsplit('/')).take_while(|(listed, own)| listed == own).count();
        (shared, shared == segments().count())
    };
    let (digest, path) = entries.iter().rev().max_by_key(|(_, path)| rank(path))?;
    // The checksum file of a link such as `latest` often names only the dated file behind it.
    let is_only_file = entries.iter().all(|(other, other_path)| other == digest || other_path == path);
    (rank(path).0 > 0 || is_only_file).then(|| digest.clone())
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

    pub(super) fn matches(&self) -> bool {
        hex::encode(self.context.clone().finish()) == self.expected
    }
}

#[cfg(test)]
mod tests {
    fn find(file: &[u8]) -> Option<String> {
        super::find(file, &"https://example.org/amd64/my%20disk.img?x=1".parse().unwrap())
    }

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
            format!("# BLAKE2B HASH\n{other}{other}  my disk.img\n# SHA256 HASH\n{wanted}  my disk.img").into_bytes(),
            format!("{other}  arm64/my disk.img\n{wanted}  amd64/my disk.img").into_bytes(),
            format!("{other}  old/my disk.img\n{wanted}  ./my disk.img").into_bytes(),
            format!("# disk-10.1.img: 9 bytes\nSHA256 (disk-10.1.img) = {wanted}").into_bytes(),
            format!("a.img {other}\nmy disk.img {wanted}").into_bytes(),
            format!(" {other} 1 a.img\n {wanted} 9 my disk.img").into_bytes(),
            format!("Algorithm Hash Path\nSHA256 {other} C:\\a\nSHA256 {wanted} C:\\my disk.img").into_bytes(),
            format!("SHA256 hash of my disk.img:\r\n{wanted}\r\nCertUtil: done").into_bytes(),
            format!("SHA256 (my disk.img) = {}q6s=", "q6ur".repeat(10)).into_bytes(),
            utf16(format!("\u{feff}{wanted}  my disk.img\r\n")),
        ] {
            assert_eq!(find(&file).as_ref(), Some(&wanted), "{}", String::from_utf8_lossy(&file));
        }
        for file in [
            format!("{other}  other.img\n{wanted}  third.img"),
            "<html>my disk.img</html>".to_owned(),
            String::new(),
        ] {
            assert_eq!(find(file.as_bytes()), None);
        }
    }
}
