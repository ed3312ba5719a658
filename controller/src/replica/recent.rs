//! Recently changed resources by log index, from which watches resume.
//!
//! Invariant: every change after `complete_after` is retained. Older changes are evicted even if a reader has not seen them; that
//! reader lists everything instead. So a slow reader costs no memory.

use std::collections::{BTreeSet, VecDeque};

use parking_lot::Mutex;
use rempart_api::Urn;

/// Maximum number of changes retained.
const CAPACITY: usize = 65_536;

/// The changes that a replica remembers.
pub(super) struct RecentChanges(Mutex<ChangeBuffer>);

struct ChangeBuffer {
    complete_after: u64,
    /// In the order of the log.
    changes: VecDeque<(u64, Urn)>,
}

/// A page of changes.
#[derive(Debug, PartialEq, Eq)]
pub struct ChangePage {
    /// The changed resources.
    pub urns: BTreeSet<Urn>,
    /// Log index up to which `urns` is complete.
    pub upto: u64,
}

impl RecentChanges {
    /// Creates an empty buffer for the changes after entry `index`.
    pub(super) fn after(index: u64) -> RecentChanges {
        RecentChanges(Mutex::new(ChangeBuffer { complete_after: index, changes: VecDeque::new() }))
    }

    pub(super) fn record(&self, index: u64, urn: &Urn) {
        let mut buffer = self.0.lock();
        if buffer.changes.len() >= CAPACITY
            && let Some((oldest, _)) = buffer.changes.pop_front()
        {
            buffer.complete_after = oldest;
        }
        buffer.changes.push_back((index, urn.clone()));
    }

    /// Discards all changes, and marks those up to entry `index` as unknown.
    pub(super) fn forget(&self, index: u64) {
        *self.0.lock() = ChangeBuffer { complete_after: index, changes: VecDeque::new() };
    }

    /// Returns about `most` resources that changed after entry `after` and up to entry `upto`, or `None` if that range is not
    /// retained.
    pub(super) fn between(
        &self,
        after: u64,
        upto: u64,
        most: usize,
        is_wanted: impl Fn(&Urn) -> bool,
    ) -> Option<ChangePage> {
        let buffer = self.0.lock();
        if after < buffer.complete_after || after > upto {
            return None;
        }
        let mut urns = BTreeSet::new();
        let mut last_index = after;
        let first = buffer.changes.partition_point(|(index, _)| *index <= after);
        for (index, urn) in buffer.changes.range(first..).take_while(|(index, _)| *index <= upto) {
            // Never split the changes of one entry across pages.
            if urns.len() >= most && *index > last_index {
                return Some(ChangePage { urns, upto: last_index });
            }
            last_index = *index;
            if is_wanted(urn) {
                urns.insert(urn.clone());
            }
        }
        Some(ChangePage { urns, upto })
    }
}

#[cfg(test)]
mod tests {
    use rempart_api::Kind;

    use super::*;

    fn urn(name: impl ToString) -> Urn {
        Urn::global(Kind::Host, &name.to_string())
    }

    #[test]
    fn reader_gets_each_change_once_and_entries_stay_whole() {
        let recent = RecentChanges::after(10);
        for (index, name) in [(11, "a"), (12, "b"), (12, "c"), (14, "a"), (20, "d")] {
            recent.record(index, &urn(name));
        }
        let read = |after, upto, most| {
            let changed = recent.between(after, upto, most, |urn| urn.name() != "b")?;
            Some((changed.urns.iter().map(|urn| urn.name().to_owned()).collect::<String>(), changed.upto))
        };
        assert_eq!(read(10, 15, 9), Some(("ac".to_owned(), 15)));
        assert_eq!(read(10, 15, 1), Some(("a".to_owned(), 11)));
        assert_eq!(read(11, 15, 1), Some(("c".to_owned(), 12)));
        assert_eq!(read(14, 19, 9), Some((String::new(), 19)), "unpublished changes come later");
        assert_eq!(read(9, 15, 9), None, "forgotten");
        assert_eq!(read(16, 15, 9), None, "of another log");
    }

    #[test]
    fn buffer_is_bounded() {
        let recent = RecentChanges::after(0);
        (1..=CAPACITY as u64 + 5).for_each(|index| recent.record(index, &urn(index)));
        assert_eq!(recent.0.lock().changes.len(), CAPACITY);
        assert_eq!(recent.between(4, CAPACITY as u64, 1, |_| true), None);
        assert!(recent.between(5, CAPACITY as u64, 1, |_| true).is_some());
        recent.forget(99);
        assert_eq!(recent.between(98, 99, 1, |_| true), None);
    }
}
