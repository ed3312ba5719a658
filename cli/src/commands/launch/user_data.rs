//! Converts a user data file to the text that the API stores.
//!
//! Encoded input (gzip, base64, or both, as Terraform's `cloudinit_config` produces) is decoded, so that it is readable in the
//! instance's spec. If the result is too long, it is sent compressed and the guest decompresses it.

use std::io::Read as _;
use std::path::Path;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use flate2::read::MultiGzDecoder;
use rempart_api::ignition::is_for_ignition;
use serde_json::Value;

use crate::commands::apply::documents;
use crate::plumbing::failure::{Failure, Result};
use crate::plumbing::input;
use crate::plumbing::screen::Screen;

/// The API's maximum length, in characters.
const MAX_CHARACTERS: usize = 65_536;

/// Maximum size of a file, both before and after decompression.
const MAX_FILE_BYTES: u64 = 4 << 20;

const GZIP: &[u8] = b"\x1f\x8b";

/// Prefixes of user data that cloud-init acts on, in lower case.
const KNOWN_PREFIXES: [&str; 11] = [
    "#!",
    "#cloud-config",
    "#cloud-boothook",
    "#include",
    "#part-handler",
    "#upstart-job",
    "## template: jinja",
    "content-type:",
    "mime-version:",
    "from ",
    "received:",
];

fn has_known_prefix(text: &str) -> bool {
    let prefix: String = text.trim_start().chars().take(20).collect();
    KNOWN_PREFIXES.iter().any(|known| prefix.to_ascii_lowercase().starts_with(known))
}

pub(super) async fn read(screen: &Screen, path: &Path) -> Result<String> {
    let name = input::display_name(path);
    let bytes = input::bytes(path, MAX_FILE_BYTES).await?;
    let text = to_stored_text(&name, bytes)?;
    if let Some(warning) = cloud_init_warning(&name, &text) {
        screen.note(&format!("warning: {warning}"));
    }
    Ok(text)
}

/// Returns a warning if cloud-init would ignore the user data. The guest reports that only in its own log, which few users read.
fn cloud_init_warning(name: &str, text: &str) -> Option<String> {
    if is_for_ignition(text) || text.starts_with("H4sI") {
        return None;
    }
    if !has_known_prefix(text) {
        let first = text.lines().next().unwrap_or_default().chars().take(40).collect::<String>();
        return Some(format!(
            "cloud-init ignores user data that starts with {first:?}; the first line must be #cloud-config, or #! and an interpreter"
        ));
    }
    let mut lines = text.trim_start().lines();
    if !lines.next().is_some_and(|first| first.trim_end().eq_ignore_ascii_case("#cloud-config")) {
        return None;
    }
    match documents(name, text) {
        Err(failure) => Some(format!("cloud-init may ignore the user data: {}", failure.text)),
        Ok(all) if all.iter().all(Value::is_object) => None,
        Ok(_) => Some(format!(
            "cloud-init may ignore the user data: {name} has no fields, such as packages: [nginx]"
        )),
    }
}

/// Converts the bytes of a file to the text to store.
fn to_stored_text(name: &str, bytes: Vec<u8>) -> Result<String> {
    let bytes = decode_base64(&bytes).unwrap_or(bytes);
    let packed = bytes.starts_with(GZIP);
    let decompressed = if packed { unpack(name, &bytes)? } else { bytes.clone() };
    let text = input::decode(&decompressed).map(with_line_feeds);
    let length = text.as_ref().map_or(0, |text| text.chars().count());
    match text {
        Some(text) if length <= MAX_CHARACTERS => return Ok(text),
        Some(text) if is_for_ignition(&text) => {
            let why = format!(
                "the Ignition configuration in {name} has {length} characters, at most {MAX_CHARACTERS}"
            );
            return Err(Failure::usage(why)
                .next("Let the guest fetch the rest from a URL, with ignition.config.merge"));
        }
        None if !packed => return Err(input::not_text_failure(Path::new(name))),
        _ => {}
    }
    let sent = if packed { STANDARD.encode(&bytes) } else { String::new() };
    if packed && sent.len() <= MAX_CHARACTERS {
        return Ok(sent);
    }
    let length = if packed { sent.len() } else { length };
    let smaller = if packed { "" } else { "compress it (gzip -9 FILE, then pass FILE.gz), or " };
    Err(Failure::usage(format!("the user data in {name} has {length} characters, at most {MAX_CHARACTERS}"))
        .next(format!("To stay within the limit, {smaller}let the guest fetch it with #include and a URL")))
}

/// Decodes base64, if the result looks like user data.
fn decode_base64(bytes: &[u8]) -> Option<Vec<u8>> {
    let plain: Vec<u8> = bytes.strip_prefix(b"\xef\xbb\xbf").unwrap_or(bytes).to_vec();
    let packed: Vec<u8> = plain.into_iter().filter(|byte| !byte.is_ascii_whitespace()).collect();
    let bytes = STANDARD.decode(packed).ok()?;
    let is_text =
        || input::decode(&bytes).is_some_and(|text| has_known_prefix(&text) || is_for_ignition(&text));
    (bytes.starts_with(GZIP) || is_text()).then_some(bytes)
}

fn unpack(name: &str, bytes: &[u8]) -> Result<Vec<u8>> {
    let mut decompressed = Vec::new();
    let read = MultiGzDecoder::new(bytes).take(MAX_FILE_BYTES + 1).read_to_end(&mut decompressed);
    read.map_err(|error| {
        Failure::usage(format!("cannot decompress {name}: {error}"))
            .next("Check that the file is complete: gzip -t FILE")
    })?;
    if decompressed.len() as u64 > MAX_FILE_BYTES {
        let most = crate::plumbing::quantity::bytes(MAX_FILE_BYTES);
        return Err(Failure::usage(format!(
            "the user data in {name} is larger than {most} when decompressed"
        )));
    }
    Ok(decompressed)
}

/// Converts CRLF to LF, since `/bin/sh\r` is no interpreter. Mixed line endings are taken as intentional and kept.
fn with_line_feeds(text: String) -> String {
    let all = text.matches('\n').count();
    if all > 0 && text.matches("\r\n").count() == all { text.replace("\r\n", "\n") } else { text }
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;

    use flate2::Compression;
    use flate2::write::GzEncoder;

    use super::*;

    fn gzip(bytes: &[u8]) -> Vec<u8> {
        let mut packed = GzEncoder::new(Vec::new(), Compression::default());
        packed.write_all(bytes).unwrap();
        packed.finish().unwrap()
    }

    #[test]
    fn user_data_is_independent_of_compression_and_encoding() {
        let config = "#cloud-config\nhostname: é\n";
        let windows = [b"\xef\xbb\xbf", config.replace('\n', "\r\n").as_bytes()].concat();
        for bytes in [config.as_bytes().to_vec(), windows] {
            let packed = gzip(&bytes);
            for input in
                [STANDARD.encode(&bytes).into_bytes(), STANDARD.encode(&packed).into_bytes(), packed, bytes]
            {
                assert_eq!(to_stored_text("f", input).unwrap(), config);
            }
        }
        // Unrecognised input and mixed line endings are left unchanged.
        for text in ["", "abcd", "#a\r\nb\n"] {
            assert_eq!(to_stored_text("f", text.into()).unwrap(), text);
        }
    }

    #[test]
    fn warns_about_user_data_that_cloud_init_ignores() {
        for valid in [
            "#cloud-config\nhostname: x\n",
            "\n#Cloud-Config\nruncmd: [[ls]]\n",
            "#cloud-config\n",
            "#!/bin/sh\na: : b\n",
            "## template: jinja\n#cloud-config\n{% if x %}\n",
            "#cloud-config-archive\n- type: text/plain\n",
            "Content-Type: multipart/mixed\n",
            "H4sIAAAA",
            r#"{"ignition": {"version": "3.3.0"}}"#,
            "variant: fcos\n",
        ] {
            assert_eq!(cloud_init_warning("f", valid), None, "{valid}");
        }
        for (bad, expected) in [
            ("", "starts with"),
            ("variant: openshift\n", "starts with"),
            ("name: \"ignition\"\n", "starts with"),
            ("hostname: x\n", "starts with \"hostname: x\""),
            ("# cloud-config\nhostname: x\n", "starts with \"# cloud-config\""),
            ("#cloud-config\nhostname: x\n  a: : b\n", "cannot parse f"),
            ("#cloud-config\nusers:\n\t- x\n", "cannot parse f"),
            ("#cloud-config\n- hostname\n", "has no fields"),
        ] {
            let warning = cloud_init_warning("f", bad).unwrap_or_default();
            assert!(warning.contains(expected), "{bad:?}: {warning}");
        }
    }

    #[test]
    fn oversized_user_data_is_sent_compressed_or_refused() {
        let long = format!("#cloud-config\n{}", "#".repeat(MAX_CHARACTERS));
        let why = to_stored_text("f", long.clone().into_bytes()).unwrap_err().text;
        assert!(why.contains("at most 65536") && why.contains("gzip -9"), "{why}");
        assert!(to_stored_text("f", gzip(long.as_bytes())).unwrap().starts_with("H4sI"));
        assert!(to_stored_text("f", vec![b'#', 0xff]).unwrap_err().text.contains("not a text file"));
        assert!(to_stored_text("f", gzip(b"#x")[..12].to_vec()).unwrap_err().text.contains("gzip -t"));
    }
}
