//! API keys. The gateway knows only their SHA-256 digests; keys are random, so a slow password hash would add nothing.
//!
//! Mistakes fail closed: an invalid line grants nothing, and neither does a file that can no longer be read.

use std::collections::HashMap;
use std::convert::Infallible;
use std::io;
use std::path::Path;
use std::time::Duration;

use sha2::{Digest as _, Sha256};
use tokio::sync::watch;

const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// The key that a request has presented.
#[derive(Clone)]
pub(crate) struct ApiKey {
    /// Keys with the same name share their limits and counts, which lets a key be rotated.
    pub(crate) name: String,
    digest: String,
}

/// The keys that are currently valid. Clones share them.
#[derive(Clone, Default)]
pub(crate) struct Keys {
    names_by_digest: watch::Sender<HashMap<String, String>>,
}

impl Keys {
    pub(crate) fn replace(&self, names_by_digest: HashMap<String, String>) {
        self.names_by_digest.send_replace(names_by_digest);
    }

    /// Returns the key in the value of an `Authorization` header, if it is valid.
    pub(crate) fn authenticate(&self, authorization: &str) -> Option<ApiKey> {
        let (_, secret) = authorization
            .trim()
            .split_once(' ')
            .filter(|(scheme, _)| scheme.eq_ignore_ascii_case("bearer"))?;
        let digest = hex::encode(Sha256::digest(secret.trim()));
        Some(ApiKey { name: self.names_by_digest.borrow().get(&digest)?.clone(), digest })
    }

    /// Waits until `key` is revoked.
    pub(crate) async fn revoked(&self, key: &ApiKey) {
        let _ = self.names_by_digest.subscribe().wait_for(|keys| !keys.contains_key(&key.digest)).await;
    }

    /// Loads the keys of a file, and returns the future that applies its changes.
    pub(crate) fn follow_file(&self, path: &Path) -> io::Result<impl Future<Output = Infallible>> {
        let mut applied = std::fs::read(path)?;
        self.replace(parse(&applied));
        let mut previous = applied.clone();
        Ok(async move {
            loop {
                tokio::time::sleep(POLL_INTERVAL).await;
                let current = tokio::fs::read(path).await.unwrap_or_default();
                // An editor empties the file for a moment, which must not end every stream. So two readings have to agree.
                if current == previous && current != applied {
                    self.replace(parse(&current));
                    applied = previous;
                }
                previous = current;
            }
        })
    }
}

fn parse(file: &[u8]) -> HashMap<String, String> {
    let mut keys = HashMap::new();
    for (index, line) in
        String::from_utf8_lossy(file).trim_start_matches('\u{feff}').lines().map(str::trim).enumerate()
    {
        match line.split_once(char::is_whitespace) {
            Some((digest, name))
                if digest.len() == 64 && digest.bytes().all(|byte| byte.is_ascii_hexdigit()) =>
            {
                keys.insert(digest.to_ascii_lowercase(), name.trim().to_owned());
            }
            _ if line.is_empty() || line.starts_with('#') => {}
            // The line is not quoted, because it may be a key that was pasted instead of its digest.
            _ => tracing::warn!(
                "ignoring line {} of the key file: expected a SHA-256, a space and a name, in UTF-8",
                index + 1
            ),
        }
    }
    match keys.len() {
        0 => tracing::warn!("the key file is missing, unreadable or empty, so all requests are refused"),
        count => tracing::info!(count, "loaded the API keys"),
    }
    keys
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_file_saved_on_windows_works_and_a_bad_line_costs_only_its_own_key() {
        let (a, b) = ("A".repeat(64), "b".repeat(64));
        let keys = super::parse(
            format!("\u{feff}{a}\t chat app \r\n\r\nsecret pasted\r\n# {b} old\r\n{b}").as_bytes(),
        );
        assert_eq!(keys, [("a".repeat(64), "chat app".to_owned())].into());
    }
}
