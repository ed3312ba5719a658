//! The last message that a session sent to its agent for each object, so that nothing is sent twice.
//!
//! An object changes more often than its desired state: each report of the agent changes it. An agent that gets the same desired
//! state again would examine its host for nothing.

use std::collections::BTreeMap;
use std::hash::{BuildHasher, RandomState};

use rempart_api::Urn;

/// A keyed 64-bit hash of the last message for each object. The key is random, so that a tenant cannot craft two desired states
/// with the same hash.
#[derive(Debug, Default)]
pub(super) struct LastSent {
    key: RandomState,
    hashes: BTreeMap<Urn, u64>,
    /// Whether the host was drained.
    pub(super) drained: Option<bool>,
}

impl LastSent {
    /// Records the encoded message for an object. False if it equals the last one.
    pub(super) fn changed(&mut self, urn: &Urn, encoded: &[u8]) -> bool {
        let digest = self.key.hash_one(encoded);
        self.hashes.insert(urn.clone(), digest) != Some(digest)
    }

    /// Returns whether the host was last told to have an object.
    pub(super) fn contains(&self, urn: &Urn) -> bool {
        self.hashes.contains_key(urn)
    }

    /// Forgets an object that is no longer desired on the host.
    pub(super) fn forget(&mut self, urn: &Urn) {
        self.hashes.remove(urn);
    }
}

#[cfg(test)]
mod tests {
    use prost::Message as _;
    use rempart_api::Kind;
    use rempart_proto::agent::v1::Volume;

    use super::*;

    #[test]
    fn only_changed_messages_are_sent() {
        let (one, other) = (Urn::global(Kind::Host, "a"), Urn::global(Kind::Host, "b"));
        let volume = |generation| Volume { generation, ..Volume::default() }.encode_to_vec();
        let mut sent = LastSent::default();
        assert!(sent.changed(&one, &volume(1)));
        assert!(!sent.changed(&one, &volume(1)));
        assert!(sent.changed(&other, &volume(1)), "of another object");
        assert!(sent.changed(&one, &volume(2)));
        assert!(sent.changed(&one, &volume(1)), "a change back to an earlier value");
        sent.forget(&one);
        assert!(sent.changed(&one, &volume(1)), "forgotten in between");
    }
}
