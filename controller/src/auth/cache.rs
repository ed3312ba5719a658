//! Cache of verified tokens, keyed by digest.
//!
//! Invariants: an entry is valid until its token expires or its issuer's keys become too old; the size is bounded (twice [`SEGMENT_CAPACITY`]);
//! [`TokenCache::clear`] empties the cache immediately, and verifications in flight with the old keys are not cached afterwards. The
//! tokens themselves are not stored.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Instant;

use aws_lc_rs::digest::{SHA256, digest as sha2};
use parking_lot::Mutex;

use super::{Principal, Proof};

/// SHA-256 of a token.
pub(super) type TokenDigest = [u8; 32];

/// Capacity of the younger half; when it is full, the older half is evicted.
const SEGMENT_CAPACITY: usize = 8192;

/// The result of verifying a token.
#[derive(Debug, Clone)]
pub(super) struct CachedToken {
    pub(super) subject: Arc<str>,
    pub(super) proof: Proof,
    pub(super) expires_unix_s: u64,
    /// The time at which the verifying keys become too old.
    pub(super) stale_from: Option<Instant>,
}

impl CachedToken {
    pub(super) fn principal(&self) -> Principal {
        let expires_unix_s = self.expires_unix_s;
        Principal { subject: self.subject.clone(), proof: self.proof.clone(), expires_unix_s }
    }
}

#[derive(Default)]
pub(super) struct TokenCache(Mutex<CacheSegments>);

#[derive(Default)]
struct CacheSegments {
    generation: u64,
    young: HashMap<TokenDigest, CachedToken>,
    old: HashMap<TokenDigest, CachedToken>,
}

pub(super) fn digest(token: &str) -> TokenDigest {
    let mut bytes = [0; 32];
    bytes.copy_from_slice(sha2(&SHA256, token.as_bytes()).as_ref());
    bytes
}

impl TokenCache {
    /// Returns the cached result for a token that is still valid.
    pub(super) fn get(&self, digest: &TokenDigest, now_unix_s: u64) -> Option<Principal> {
        let mut halves = self.0.lock();
        let in_force = |known: &CachedToken| {
            now_unix_s < known.expires_unix_s && known.stale_from.is_none_or(|from| Instant::now() < from)
        };
        if let Some(known) = halves.young.get(digest) {
            return in_force(known).then(|| known.principal());
        }
        // A hit promotes the entry to the younger half.
        let known = halves.old.remove(digest).filter(in_force)?;
        let proven = known.principal();
        halves.insert(*digest, known);
        Some(proven)
    }

    /// Returns a counter that changes whenever the cache is cleared.
    pub(super) fn generation(&self) -> u64 {
        self.0.lock().generation
    }

    /// Caches a verified token, unless the cache was cleared since `generation`.
    pub(super) fn insert(&self, generation: u64, digest: TokenDigest, known: CachedToken) {
        let mut halves = self.0.lock();
        if halves.generation == generation {
            halves.insert(digest, known);
        }
    }

    /// Clears the cache.
    pub(super) fn clear(&self) {
        let mut halves = self.0.lock();
        *halves = CacheSegments { generation: halves.generation + 1, ..CacheSegments::default() };
    }
}

impl CacheSegments {
    fn insert(&mut self, digest: TokenDigest, known: CachedToken) {
        if self.young.len() >= SEGMENT_CAPACITY {
            self.old = std::mem::take(&mut self.young);
        }
        self.young.insert(digest, known);
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    fn cached_token(expires_unix_s: u64) -> CachedToken {
        CachedToken { subject: "alice".into(), proof: Proof::Foreign, expires_unix_s, stale_from: None }
    }

    fn subject(proven: Option<Principal>) -> Option<Arc<str>> {
        proven.map(|proven| proven.subject)
    }

    #[test]
    fn entry_expires_with_its_token_or_stale_keys() {
        let cache = TokenCache::default();
        let (one, other) = (digest("one"), digest("other"));
        cache.insert(cache.generation(), one, cached_token(100));
        assert_eq!(subject(cache.get(&one, 99)).as_deref(), Some("alice"));
        assert_eq!(cache.get(&one, 100), None);
        assert_eq!(cache.get(&other, 99), None);
        let stale_from = Some(Instant::now());
        cache.insert(cache.generation(), other, CachedToken { stale_from, ..cached_token(100) });
        assert_eq!(cache.get(&other, 99), None);
        let stale_from = Some(Instant::now() + Duration::from_secs(60));
        cache.insert(cache.generation(), other, CachedToken { stale_from, ..cached_token(100) });
        assert_eq!(subject(cache.get(&other, 99)).as_deref(), Some("alice"));
    }

    #[test]
    fn token_verified_before_a_clear_is_not_cached() {
        let cache = TokenCache::default();
        let (before, token) = (cache.generation(), digest("token"));
        cache.insert(before, token, cached_token(100));
        cache.clear();
        assert_eq!(cache.get(&token, 1), None);
        cache.insert(before, token, cached_token(100));
        assert_eq!(cache.get(&token, 1), None);
    }

    #[test]
    fn cache_is_bounded_and_keeps_used_entries() {
        let cache = TokenCache::default();
        let used = digest("used");
        cache.insert(0, used, cached_token(100));
        for number in 0..5 * SEGMENT_CAPACITY {
            cache.insert(0, digest(&number.to_string()), cached_token(100));
            if number % 100 == 0 {
                assert!(cache.get(&used, 1).is_some(), "after {number}");
            }
        }
        let halves = cache.0.lock();
        assert!(halves.young.len() <= SEGMENT_CAPACITY && halves.old.len() <= SEGMENT_CAPACITY);
        drop(halves);
        assert!(cache.get(&digest("0"), 1).is_none());
    }
}
