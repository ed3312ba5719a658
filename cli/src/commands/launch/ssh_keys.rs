//! The public keys that `--ssh-key` names, in the format of `authorized_keys`.

use std::path::Path;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use rempart_api::ssh_key::{NotPublicKey, check_public_keys, public_keys};

use crate::plumbing::failure::{Failure, Result};
use crate::plumbing::input;
use crate::plumbing::untrusted::sanitise;

/// Maximum size of a key file.
const MAX_FILE_BYTES: u64 = 1 << 20;

/// The API's maximum key length, in characters.
const MAX_KEY: usize = 4096;

/// Reads the keys in a file, one per line. Also accepts a key in place of the path, as many users pass one.
pub(super) async fn read(path: &Path) -> Result<Vec<String>> {
    let is_key = |text: &&str| text.contains(' ') && check_public_keys(text).is_ok();
    let (name, text) = match path.to_str().filter(is_key) {
        Some(key) => ("--ssh-key".to_owned(), key.to_owned()),
        None => (input::display_name(path), input::text(path, MAX_FILE_BYTES).await?),
    };
    let keys: Vec<String> = match check_public_keys(&text) {
        Ok(()) => public_keys(&text).map(str::to_owned).collect(),
        Err(NotPublicKey::Rfc4716) => {
            let key = from_rfc4716(&text);
            vec![key.ok_or_else(|| Failure::usage(format!("{name} {}", NotPublicKey::Rfc4716)))?]
        }
        Err(why @ NotPublicKey::Private) => {
            return Err(Failure::usage(format!("{name} {why}")).next(format!("Did you mean {name}.pub?")));
        }
        Err(NotPublicKey::Other) => {
            return Err(Failure::usage(format!("{name} contains no SSH public key"))
                .next("A public key is a line such as: ssh-ed25519 AAAA... you@laptop"));
        }
        Err(why) => return Err(Failure::usage(format!("{name} {why}"))),
    };
    if let Some(long) = keys.iter().find(|key| key.chars().count() > MAX_KEY) {
        let length = long.chars().count();
        return Err(Failure::usage(format!("a key in {name} has {length} characters, at most {MAX_KEY}")));
    }
    if let Some(broken) = keys.iter().find(|key| !is_complete_key(key)) {
        let prefix = sanitise(&broken.chars().take(40).collect::<String>());
        return Err(Failure::usage(format!("a key in {name} is incomplete and cannot be used to log in: {prefix}..."))
            .next("It may have been truncated when copied. Pass the file that ssh-keygen created, such as ~/.ssh/id_ed25519.pub"));
    }
    Ok(keys)
}

/// Returns whether the key in a line is complete and matches its declared type.
fn is_complete_key(line: &str) -> bool {
    let words: Vec<&str> = line.split_whitespace().collect();
    words.windows(2).any(|pair| {
        let bytes = STANDARD.decode(pair[1]).unwrap_or_default();
        let (parts, rest) = split_fields(&bytes);
        // A certificate has integer fields between its strings.
        let is_complete = rest.is_empty() && parts.len() > 1 || pair[0].contains("-cert-");
        is_complete && parts.first() == Some(&pair[0].as_bytes())
    })
}

/// Splits a key blob into its length-prefixed fields and the remaining bytes.
fn split_fields(mut bytes: &[u8]) -> (Vec<&[u8]>, &[u8]) {
    let mut parts = Vec::new();
    while let Some((length, rest)) = bytes.split_first_chunk() {
        let length = usize::try_from(u32::from_be_bytes(*length)).unwrap_or(usize::MAX);
        let Some((part, rest)) = rest.split_at_checked(length) else { break };
        parts.push(part);
        bytes = rest;
    }
    (parts, bytes)
}

/// Converts an RFC 4716 public key, as saved by PuTTYgen and others, to OpenSSH's one-line format.
fn from_rfc4716(text: &str) -> Option<String> {
    let mut comment = None;
    let mut key = String::new();
    let mut continues = false;
    let body = text.lines().map(str::trim).skip_while(|line| !line.starts_with("---- BEGIN")).skip(1);
    for line in body.take_while(|line| !line.starts_with("---- END")) {
        // Headers come first; a trailing backslash continues a header on the next line.
        let header = continues || line.contains(':');
        continues = header && line.ends_with('\\');
        match line.strip_prefix("Comment:") {
            Some(text) => comment = Some(text.trim().trim_matches('"').to_owned()),
            None if !header => key.push_str(line),
            None => {}
        }
    }
    let bytes = STANDARD.decode(&key).ok()?;
    // The first field is the key type.
    let name = std::str::from_utf8(split_fields(&bytes).0.first()?).ok()?;
    let line = format!("{name} {key} {}", comment.unwrap_or_default());
    check_public_keys(&line).ok().map(|()| line.trim().to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn public_keys_are_read_in_any_format_and_private_keys_refused() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("id");
        let read = async |text: &[u8]| {
            std::fs::write(&path, text).unwrap();
            read(&path).await
        };
        let private = read(b"-----BEGIN OPENSSH PRIVATE KEY-----\nx\n").await.unwrap_err().text;
        assert!(private.contains("id.pub") && private.contains("private key"), "{private}");
        let putty = read(b"PuTTY-User-Key-File-3: ssh-ed25519\nPublic-Lines: 2\nx\n").await.unwrap_err().text;
        assert!(putty.contains("puttygen"), "{putty}");
        assert!(read(b"nothing\n").await.unwrap_err().text.contains("no SSH public key"));
        let long = format!("ssh-rsa {}", "A".repeat(4096));
        assert!(read(long.as_bytes()).await.unwrap_err().text.contains("at most 4096"));
        let key = "AAAAC3NzaC1lZDI1NTE5AAAAIEYwoPhjPYv0GMhyOWGcTzhYQnAT8jdvyYmNV7bpKcjM";
        let [one, other] = ["a@b", "with spaces"].map(|comment| format!("ssh-ed25519 {key} {comment}"));
        let saved = format!("\u{feff}# mine\r\n{one}\r\n\r\n{other}\r\n");
        assert_eq!(read(saved.as_bytes()).await.unwrap(), [one.clone(), other]);
        assert_eq!(
            super::read(Path::new(&one)).await.unwrap(),
            std::slice::from_ref(&one),
            "the key instead of its file"
        );
        for broken in [
            &one[..60],
            &one.replace("ed25519 ", "ed25519"),
            &one.replace("ssh-ed25519 ", "ssh-rsa "),
            &one.replace("AAAAC", "“AAAAC"),
        ] {
            let why = read(broken.as_bytes()).await.unwrap_err().text;
            assert!(why.contains("is incomplete") && why.contains("id_ed25519.pub"), "{broken}: {why}");
        }
        let (begin, end) = key.split_at(40);
        let saved = format!(
            "---- BEGIN SSH2 PUBLIC KEY ----\r\nComment: \"my key\"\r\nSubject: long \\\r\nname\r\n{begin}\r\n{end}\r\n\
             ---- END SSH2 PUBLIC KEY ----\r\n"
        );
        assert_eq!(read(saved.as_bytes()).await.unwrap(), [format!("ssh-ed25519 {key} my key")]);
        let broken = read(b"---- BEGIN SSH2 PUBLIC KEY ----\nAAAA\n---- END SSH2 PUBLIC KEY ----\n").await;
        assert!(broken.unwrap_err().text.contains("ssh-keygen -i"));
    }
}
