//! Tokens redeemed before the log exists, kept in a file on the founder, which alone enrols controllers until the cluster is
//! founded. (Founding waits for all of them. Afterwards, all earlier tokens are refused.)

use std::collections::BTreeSet;
use std::io;
use std::path::PathBuf;

use parking_lot::Mutex;
use rempart_mutual_tls::file::{read_secret, write_secret};
use uuid::Uuid;

pub(super) struct FoundingTokens {
    path: PathBuf,
    used: Mutex<BTreeSet<Uuid>>,
}

impl FoundingTokens {
    /// Loads the ids of redeemed tokens.
    pub(super) fn open(path: PathBuf) -> io::Result<FoundingTokens> {
        let used = match read_secret(&path) {
            Ok(bytes) => serde_json::from_slice(&bytes)?,
            Err(error) if error.kind() == io::ErrorKind::NotFound => BTreeSet::new(),
            Err(error) => return Err(error),
        };
        Ok(FoundingTokens { path, used: Mutex::new(used) })
    }

    /// Redeems a token: returns true once per id, after the record is durable. Blocks.
    pub(super) fn redeem(&self, id: Uuid) -> io::Result<bool> {
        let mut used = self.used.lock();
        if used.contains(&id) {
            return Ok(false);
        }
        let mut next = used.clone();
        next.insert(id);
        write_secret(&self.path, &serde_json::to_vec(&next)?)?;
        *used = next;
        Ok(true)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn token_is_redeemed_once_across_restarts() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("used.json");
        let (first, second) = (Uuid::from_u128(1), Uuid::from_u128(2));
        let tokens = FoundingTokens::open(path.clone()).unwrap();
        assert!(tokens.redeem(first).unwrap());
        assert!(!tokens.redeem(first).unwrap());
        let tokens = FoundingTokens::open(path.clone()).unwrap();
        assert!(!tokens.redeem(first).unwrap());
        assert!(tokens.redeem(second).unwrap());
        std::fs::write(&path, b"[").unwrap();
        assert!(FoundingTokens::open(path).is_err(), "a damaged file is not an empty one");
    }
}
