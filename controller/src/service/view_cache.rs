//! Renders objects as JSON, and caches what was rendered lately.
//!
//! ```text
//!   object, circumstances ── same as those of its cached view? ── yes ──> the cached JSON
//!                                                            └── no  ──> rendered, and cached in its place
//! ```
//!
//! A view depends on the object, which is immutable (a change makes a new one), on its circumstances, and on constants of the
//! replica. The cache compares the first two, so an entry is never stale and needs no invalidation.
//!
//! The cache is set-associative: the object's uid chooses a set, and the oldest entry of a full set is evicted. That bounds its
//! memory, however much is listed. Never cached: objects with a secret, long views, SKUs (the default is not among
//! the circumstances), and shared objects shown under a tenant's own name.

use std::borrow::Cow;
use std::sync::Arc;

use bytes::Bytes;
use parking_lot::Mutex;
use rempart_api::json;
use rempart_model::{Object, State, ViewContext, ViewOptions, view_context, view_in};
use serde::de::Deserializer;
use serde::{Deserialize, Serialize, Serializer};
use serde_json::value::RawValue;

use super::error::{Fault, ServiceError};
use crate::pki::Sealer;

/// Size of the cache.
const SETS: usize = 4096;
const ENTRIES_PER_SET: usize = 4;
/// Longest view that is cached. A cache full of such takes 64 MiB.
const MAX_VIEW_BYTES: usize = 4096;

/// JSON text, made here. Cheap to clone.
#[derive(Debug, Clone)]
pub struct Json(Bytes);

impl Json {
    /// Serialises a value.
    ///
    /// # Errors
    /// An internal fault if the value cannot be serialised as JSON.
    pub(super) fn of(value: &impl Serialize) -> Result<Json, ServiceError> {
        let text = json::written(value);
        Ok(Json(text.map_err(|error| ServiceError::Fault(Fault::Internal(error.to_string())))?.into()))
    }

    /// Wraps bytes that are already JSON.
    pub(super) fn written(text: Vec<u8>) -> Json {
        Json(text.into())
    }

    /// Returns the length in bytes.
    pub(super) fn len(&self) -> usize {
        self.0.len()
    }

    /// Returns the JSON bytes.
    pub fn bytes(self) -> Bytes {
        self.0
    }
}

/// Serialises as raw JSON, not as a string: a forwarding replica parses the leader's reply.
impl Serialize for Json {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let raw: &RawValue = serde_json::from_slice(&self.0).map_err(serde::ser::Error::custom)?;
        raw.serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for Json {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Json, D::Error> {
        let raw = Box::<RawValue>::deserialize(deserializer)?;
        Ok(Json(String::from(Box::<str>::from(raw)).into()))
    }
}

struct Entry {
    object: Arc<Object>,
    context: ViewContext,
    text: Bytes,
}

/// Entries whose uids share a remainder, the youngest first.
#[derive(Default)]
struct CacheSet([Option<Entry>; ENTRIES_PER_SET]);

impl CacheSet {
    fn find(&self, object: &Arc<Object>, context: &ViewContext) -> Option<Bytes> {
        let mut all = self.0.iter().flatten();
        let hit = all.find(|entry| Arc::ptr_eq(&entry.object, object) && entry.context == *context)?;
        Some(hit.text.clone())
    }

    /// Replaces the entry of the same resource, or the oldest.
    fn insert(&mut self, entry: Entry) {
        let same =
            |slot: &Option<Entry>| slot.as_ref().is_some_and(|other| other.object.uid == entry.object.uid);
        let position = self.0.iter().position(same).unwrap_or(ENTRIES_PER_SET - 1);
        self.0[..=position].rotate_right(1);
        self.0[0] = Some(entry);
    }
}

/// The cached views of a replica.
pub(super) struct ViewCache(Box<[Mutex<CacheSet>]>);

impl ViewCache {
    pub(super) fn new() -> ViewCache {
        ViewCache((0..SETS).map(|_| Mutex::default()).collect())
    }

    /// Renders `object` of `state` for a reader in `tenant`; the shared catalogue appears under the reader's tenant.
    pub(super) fn render(
        &self,
        state: &State,
        object: &Arc<Object>,
        tenant: &str,
        show: ViewOptions<'_>,
        sealer: &Sealer,
    ) -> Result<Json, ServiceError> {
        let context = view_context(state, object, show);
        let mut set = None;
        if object.urn.tenant() == tenant && !object.urn.kind().info().catalogue {
            let own = &self.0[object.uid.as_u128() as usize % SETS];
            let own = || own.lock();
            if let Some(text) = own().find(object, &context) {
                return Ok(Json(text));
            }
            set = Some(own);
        }
        let requested_urn = object.urn.with_tenant(tenant);
        let opened = decrypted(sealer, object)?;
        let json = Json::of(&view_in(state, &opened, &requested_urn, show, context.clone()))?;
        if let Some(set) = set
            && !object.spec.has_secrets()
            && json.0.len() <= MAX_VIEW_BYTES
        {
            set().insert(Entry { object: object.clone(), context, text: json.0.clone() });
        }
        Ok(json)
    }
}

/// Returns the object with its secrets decrypted, as its owner and operators see it.
pub(super) fn decrypted<'a>(sealer: &Sealer, object: &'a Object) -> Result<Cow<'a, Object>, ServiceError> {
    sealer.open(object).map_err(|closed| ServiceError::Fault(Fault::Internal(closed.to_string())))
}

#[cfg(test)]
mod tests;
