//! Additions: the spec fields, quota items and extensions that a kind has gained since its first release.
//!
//! Two rules follow from their cluster versions, so that releases can be mixed:
//!
//! - A client never clears what it cannot know. The server keeps the additions that a write by an [`OlderClient`] omits.
//! - A client sends no addition that a controller would drop. See `Client::refusing_dropped_fields`.

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::fields::{alternatives, inlined_schema};
use crate::{
    Kind, backup, cd, failover, fleet_network, hardware, portability, protection, provider_network, settings,
    sku, snapshot, storage, tpm, upload,
};

/// Schema extension of a spec field that is newer than its kind: the first cluster version that has the field.
pub const SINCE: &str = "x-since";

/// The extensions of each released cluster version. Every other one is newer than all released clients.
const EXTENSIONS: [(u32, &[&str]); 5] = [
    (
        3,
        &[
            backup::RESTORED_FROM,
            snapshot::COPIED_FROM,
            storage::BANDWIDTH,
            storage::ENCRYPTION,
            storage::LIMITS,
            storage::POOL,
        ],
    ),
    (4, &[failover::FAILOVER, protection::DELETION_PROTECTION, sku::DEFAULT]),
    (4, &portability::EXTENSIONS),
    (5, &[fleet_network::SMTP]),
    (
        6,
        &[
            cd::CD,
            cd::DRIVER_CD,
            hardware::PROFILE,
            hardware::SMBIOS_UUID,
            hardware::WATCHDOG,
            provider_network::EXTENSION,
            tpm::TPM_STATE,
            upload::UPLOAD,
        ],
    ),
];

/// An addition in a resource, or in the body of a PUT.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Addition<'a> {
    /// JSON Pointer into the resource: `/spec/quota/gpus`.
    pub pointer: String,
    /// The cluster version that introduced the field.
    pub since: u32,
    /// The JSON value; null if the body clears the field.
    pub value: &'a Value,
}

/// Returns the additions in the spec of a resource or body. Those within another addition follow it.
pub fn in_spec(kind: Kind, resource: &Value) -> Vec<Addition<'_>> {
    let mut found = Vec::new();
    inlined_schema(kind)
        .into_iter()
        .for_each(|schema| collect(schema, &resource["spec"], "/spec", &mut found));
    found
}

fn collect<'a>(schema: &Value, value: &'a Value, at: &str, found: &mut Vec<Addition<'a>>) {
    for (position, item) in value.as_array().into_iter().flatten().enumerate() {
        items_of(schema).into_iter().for_each(|own| collect(own, item, &format!("{at}/{position}"), found));
    }
    for (name, value) in value.as_object().into_iter().flatten() {
        let Some(field) = field_of(schema, name) else { continue };
        let pointer = format!("{at}/{name}");
        found.extend(since(field).map(|since| Addition { pointer: pointer.clone(), since, value }));
        collect(field, value, &pointer, found);
    }
}

fn field_of<'a>(schema: &'a Value, name: &str) -> Option<&'a Value> {
    alternatives(schema).into_iter().find_map(|choice| choice["properties"].get(name))
}

fn items_of(schema: &Value) -> Option<&Value> {
    alternatives(schema).into_iter().find_map(|choice| choice.get("items"))
}

fn since(field: &Value) -> Option<u32> {
    field[SINCE].as_u64()?.try_into().ok()
}

/// Returns whether a client of this cluster version cannot know an extension.
pub fn is_newer_extension(key: &str, version: u32) -> bool {
    key.starts_with("rempart.")
        && !EXTENSIONS.iter().any(|(since, keys)| *since <= version && keys.contains(&key))
}

/// The origin of a write whose client is older than the server.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct OlderClient {
    /// The newest cluster version that the client knows.
    version: u32,
    /// The pointers of the additions, and the keys of the extensions, that its body has. It passes those on for its user, so they
    /// take effect even if they are null or false.
    stated: Vec<String>,
}

impl OlderClient {
    /// Describes a client of this cluster version, which has sent `body`.
    pub fn new(version: u32, kind: Kind, body: &Value) -> OlderClient {
        let fields = in_spec(kind, body).into_iter().map(|addition| addition.pointer);
        let extensions = body["extensions"].as_object().into_iter().flatten().map(|(key, _)| key.clone());
        OlderClient { version, stated: fields.chain(extensions).collect() }
    }

    /// Copies the additions that the client cannot know, and has not stated, from the resource `stored` into its `body`.
    pub fn keep_additions(&self, kind: Kind, stored: &Value, body: &mut Value) {
        for (key, value) in stored["extensions"].as_object().into_iter().flatten() {
            if is_newer_extension(key, self.version) && !self.stated.contains(key) {
                settings::add(body, "extensions", key, value);
            }
        }
        let has_newer = in_spec(kind, stored).iter().any(|addition| addition.since > self.version);
        let Some(schema) = inlined_schema(kind).filter(|_| has_newer) else { return };
        let mut kept = stored["spec"].clone();
        kept.as_object_mut().into_iter().for_each(|all| {
            all.retain(|key, _| !settings::is_superseded(kind, key, &body["spec"]));
        });
        // Any other object that the body omits is removed with all its members, but an omitted quota is an empty one.
        for quota in ["quota", "extendedQuota"].into_iter().filter(|quota| kept.get(quota).is_some()) {
            settings::add(body, "spec", quota, &serde_json::json!({}));
        }
        self.keep(schema, &kept, &mut body["spec"], "/spec");
    }

    fn is_newer(&self, field: &Value) -> bool {
        since(field).is_some_and(|since| since > self.version)
    }

    fn keep(&self, schema: &Value, stored: &Value, sent: &mut Value, at: &str) {
        match (stored, sent) {
            (Value::Object(stored), Value::Object(sent)) => {
                for (name, value) in stored {
                    let Some(field) = field_of(schema, name) else { continue };
                    let at = format!("{at}/{name}");
                    match sent.get_mut(name) {
                        Some(sent) => self.keep(field, value, sent, &at),
                        None if self.is_newer(field) && !self.stated.contains(&at) => {
                            sent.insert(name.clone(), value.clone());
                        }
                        None => {}
                    }
                }
            }
            (Value::Array(stored), Value::Array(sent)) => {
                let Some(schema) = items_of(schema) else { return };
                // Items have no names. One that has only moved is recognised by its content, and one that is edited by its position.
                let known: std::collections::BTreeMap<String, &Value> =
                    stored.iter().map(|item| (self.known_part(schema, item).to_string(), item)).collect();
                let has_same_length = stored.len() == sent.len();
                for (position, item) in sent.iter_mut().enumerate() {
                    let moved = known.get(&self.known_part(schema, item).to_string()).copied();
                    if let Some(stored) = moved.or(stored.get(position).filter(|_| has_same_length)) {
                        self.keep(schema, stored, item, &format!("{at}/{position}"));
                    }
                }
            }
            _ => {}
        }
    }

    /// Returns `value` without the additions that the client cannot know.
    fn known_part(&self, schema: &Value, value: &Value) -> Value {
        match value {
            Value::Array(items) => {
                items.iter().map(|item| self.known_part(items_of(schema).unwrap_or_default(), item)).collect()
            }
            Value::Object(members) => {
                let field = |name: &str| field_of(schema, name).unwrap_or_default();
                let known = members.iter().filter(|(name, _)| !self.is_newer(field(name)));
                known.map(|(name, value)| (name.clone(), self.known_part(field(name), value))).collect()
            }
            scalar => scalar.clone(),
        }
    }
}

#[cfg(test)]
mod tests;
