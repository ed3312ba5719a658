//! An index in which an object can have several keys, and a key several objects.

use std::collections::BTreeSet;

use imbl::OrdSet;
use rempart_api::{Kind, Urn};

use crate::core::object::Object;

/// The names of objects by key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct MultiIndex<K: Ord>(OrdSet<(K, Urn)>);

impl<K: Ord> Default for MultiIndex<K> {
    fn default() -> Self {
        Self(OrdSet::new())
    }
}

impl<K: Ord + Clone> MultiIndex<K> {
    /// Replaces the keys of an object's old version with those of its new one.
    pub(super) fn update(&mut self, [old, new]: [Option<&Object>; 2], keys_of: fn(&Object) -> Vec<K>) {
        let [before, after] = [old, new].map(|version| version.map(keys_of).unwrap_or_default());
        let Some(object) = new.or(old).filter(|_| before != after) else { return };
        let [before, after] = [before, after].map(BTreeSet::from_iter);
        for key in before.difference(&after) {
            self.0.remove(&(key.clone(), object.urn.clone()));
        }
        self.0.extend(after.difference(&before).map(|key| (key.clone(), object.urn.clone())));
    }

    /// Returns the objects that have `key`, in the order of their names.
    pub(crate) fn get(&self, key: K) -> impl Iterator<Item = &Urn> {
        self.0.range(lower_bound(key.clone())..).take_while(move |(own, _)| *own == key).map(|(_, urn)| urn)
    }

    pub(crate) fn contains(&self, key: K) -> bool {
        self.get(key).next().is_some()
    }

    /// Returns whether the object `urn` has `key`.
    pub(crate) fn contains_entry(&self, key: K, urn: Urn) -> bool {
        self.0.contains(&(key, urn))
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns one object for each key, without visiting the others.
    pub(crate) fn representatives(&self) -> impl Iterator<Item = &Urn> {
        let previous = |(key, _): &&(K, Urn)| self.0.range(..lower_bound(key.clone())).next_back();
        std::iter::successors(self.0.get_max(), previous).map(|(_, urn)| urn)
    }
}

/// Returns an entry that sorts just before all entries of `key`.
fn lower_bound<K>(key: K) -> (K, Urn) {
    (key, Urn::global(Kind::Region, ""))
}
