//! Keeps the extensions that are [safeguards](rempart_api::safeguards) when a PUT omits them.
//!
//! The leader lists the omitted ones in the PUT's extension [`KEPT`], and `apply` copies their values from the stored object. A
//! protection that is turned on while the PUT is in flight is therefore kept too. The list stays with the object, and tells its view
//! which extensions to show in the status.

use rempart_api::StringMap;

use super::command::PutCommand;
use super::object::Object;
use super::state::State;
use super::version::ClusterVersion;

/// An internal extension: the keys of the kept extensions, separated by spaces.
pub(crate) const KEPT: &str = "rempart.lifecycle/kept";

impl PutCommand {
    /// Makes the command keep those of the extensions `omitted` that it lacks. Call it for every PUT of a client.
    pub fn keep_extensions(&mut self, state: &State, omitted: &[String]) {
        self.extensions.remove(KEPT);
        let keys = Vec::from_iter(
            omitted.iter().filter(|key| !self.extensions.contains_key(*key)).map(String::as_str),
        );
        let is_supported = state.core.version >= ClusterVersion::WITH_KEPT_SAFEGUARDS;
        if is_supported && !keys.is_empty() && state.get(&self.urn).is_some() {
            self.extensions.insert(KEPT.to_owned(), keys.join(" "));
        }
    }

    /// Returns the extensions of an object after this command, given those before it.
    pub(crate) fn extensions_after(&self, state: &State, before: &StringMap) -> StringMap {
        let mut extensions = self.extensions.clone();
        if state.core.version < ClusterVersion::WITH_KEPT_SAFEGUARDS {
            return extensions;
        }
        let Some(listed) = extensions.remove(KEPT) else { return extensions };
        let mut kept = Vec::new();
        for key in listed.split(' ') {
            // A workflow copies the list together with the values, and may change one of them.
            if let Some(value) = self.extensions.get(key).or(before.get(key)) {
                extensions.insert(key.to_owned(), value.clone());
                kept.push(key);
            }
        }
        // A SKU has no status for them, and is written only by operators.
        if !kept.is_empty() && self.urn.kind().info().has_status {
            extensions.insert(KEPT.to_owned(), kept.join(" "));
        }
        extensions
    }
}

impl Object {
    /// Returns the extensions that the last PUT stated, and those that it kept.
    pub(crate) fn stated_and_kept_extensions(&self) -> (StringMap, StringMap) {
        let mut stated = (*self.extensions).clone();
        let listed = stated.remove(KEPT).unwrap_or_default();
        let kept = listed.split(' ').filter_map(|key| stated.remove_entry(key)).collect();
        (stated, kept)
    }
}
