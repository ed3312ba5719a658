//! Decodes user data into a form that cloud-init or Ignition understands on a seed, where they decode less than on other clouds.

use std::borrow::Cow;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

/// Prefixes of user data that cloud-init understands: gzip, `#cloud-config` and the like, and the two ways to begin a MIME message.
const KNOWN_PREFIXES: [&[u8]; 5] = [b"\x1f\x8b", b"#", b"Content-Type:", b"MIME-Version:", b"\xef\xbb\xbf#"];

/// Strips a byte order mark, which hides `#cloud-config` from cloud-init, and decodes base64, which Terraform's `cloudinit_config`
/// produces. gzip data stays compressed: cloud-init unpacks it.
pub(super) fn user_data(text: &str) -> Cow<'_, [u8]> {
    decoded(text, &KNOWN_PREFIXES)
}

/// Does the same for an Ignition configuration, which is a JSON object.
pub(super) fn ignition_config(text: &str) -> Cow<'_, [u8]> {
    decoded(text, &[KNOWN_PREFIXES.as_slice(), &[b"{", b"\xef\xbb\xbf{"]].concat())
}

fn decoded<'a>(text: &'a str, prefixes: &[&[u8]]) -> Cow<'a, [u8]> {
    let text = text.strip_prefix('\u{feff}').unwrap_or(text);
    let has_known_prefix = |bytes: &[u8]| prefixes.iter().any(|beginning| bytes.starts_with(beginning));
    if text.is_empty() || has_known_prefix(text.as_bytes()) {
        return Cow::Borrowed(text.as_bytes());
    }
    let packed: Vec<u8> = text.bytes().filter(|byte| !byte.is_ascii_whitespace()).collect();
    match STANDARD.decode(packed) {
        Ok(bytes) if has_known_prefix(&bytes) => {
            let mark = if bytes.starts_with(b"\xef\xbb\xbf") { 3 } else { 0 };
            Cow::Owned(bytes[mark..].to_vec())
        }
        _ => Cow::Borrowed(text.as_bytes()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn user_data_is_base64_decoded_and_stripped_of_its_bom() {
        let config = b"#cloud-config\nhostname: x\n";
        let gzip = b"\x1f\x8b\x08\0\0\0\0\0\0\x03\x03\0\0\0\0\0\0\0\0\0";
        for (bytes, expected) in
            [(&config[..], &config[..]), (gzip, gzip), (b"\xef\xbb\xbf#!/bin/sh\n", b"#!/bin/sh\n")]
        {
            let text = STANDARD.encode(bytes);
            assert_eq!(*user_data(&text), *expected, "{text}");
            let folded: String =
                text.as_bytes().chunks(20).map(|line| format!("{}\r\n", line.escape_ascii())).collect();
            assert_eq!(*user_data(&folded), *expected, "{folded}");
        }
        assert_eq!(*user_data("\u{feff}#cloud-config\n"), *b"#cloud-config\n");
        // Any other content is passed through unchanged.
        for plain in ["", "#cloud-config\n", "plain", "plaintxt", "AAAA", "Content-Type: multipart/mixed"] {
            assert_eq!(*user_data(plain), *plain.as_bytes());
        }
    }
}
