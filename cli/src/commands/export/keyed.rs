//! A list with lookup by key, which is stored as a plain list. It keeps the cost of a large export linear.

use std::collections::HashMap;
use std::ops::Deref;

use serde::{Deserialize, Serialize};

/// An entry of a [`KeyedList`].
pub(crate) trait Keyed: Clone {
    fn key(&self) -> (&str, &str);
}

/// Entries in the order of their insertion, at most one for each key.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(from = "Vec<T>", into = "Vec<T>")]
pub(crate) struct KeyedList<T: Keyed> {
    entries: Vec<T>,
    positions: HashMap<(String, String), usize>,
}

impl<T: Keyed> KeyedList<T> {
    pub(crate) fn find(&self, first: &str, second: &str) -> Option<&T> {
        self.positions.get(&(first.to_owned(), second.to_owned())).map(|position| &self.entries[*position])
    }

    /// Appends an entry, unless its key is taken.
    pub(crate) fn add(&mut self, entry: T) {
        let ((first, second), end) = (entry.key(), self.entries.len());
        if *self.positions.entry((first.to_owned(), second.to_owned())).or_insert(end) == end {
            self.entries.push(entry);
        }
    }

    pub(crate) fn add_all(&mut self, entries: &[T]) {
        entries.iter().for_each(|entry| self.add(entry.clone()));
    }
}

impl<T: Keyed> Default for KeyedList<T> {
    fn default() -> Self {
        KeyedList { entries: Vec::new(), positions: HashMap::new() }
    }
}

impl<T: Keyed> Deref for KeyedList<T> {
    type Target = [T];

    fn deref(&self) -> &[T] {
        &self.entries
    }
}

impl<T: Keyed> From<Vec<T>> for KeyedList<T> {
    fn from(entries: Vec<T>) -> Self {
        let mut list = KeyedList::default();
        entries.into_iter().for_each(|entry| list.add(entry));
        list
    }
}

impl<T: Keyed> From<KeyedList<T>> for Vec<T> {
    fn from(list: KeyedList<T>) -> Self {
        list.entries
    }
}
