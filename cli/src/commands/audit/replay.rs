//! Rebuilds the Merkle tree of the audit trail from its leaves, and compares it with checkpoints.
//!
//! Only the checkpoints that the user has kept prove anything, and only if the tree grows from its start to them without a break. Those in the
//! trail itself merely show where it was changed.

use std::collections::{BTreeMap, VecDeque};

use rempart_api::audit::tree::{AuditCheckpoint, TreeItem};
use rempart_transparency_log::{Checkpoint, Hash, Tree, VerifierKey};

pub(super) struct Replay<'a> {
    key: &'a VerifierKey,
    tree: Tree,
    /// The log index from which the leaves are not in `tree` yet.
    next_index: u64,
    /// The leaves that wait for their checkpoint, which can follow later leaves, with their log indexes.
    waiting: VecDeque<(u64, Hash)>,
    /// Whether `tree` has failed a comparison, and has to start again from the next checkpoint.
    is_broken: bool,
    /// The kept checkpoints that the tree has not reached yet, the largest first.
    ahead: Vec<Checkpoint>,
    findings: Findings,
}

/// The result of a replay.
#[derive(Debug, Default)]
pub(super) struct Findings {
    /// The trail's own checkpoints that do not match, each with the log index from which it may be changed.
    pub(super) changed: Vec<(u64, AuditCheckpoint)>,
    /// The kept checkpoints that do not match, or that the trail does not reach.
    pub(super) contradicted: Vec<Checkpoint>,
    /// The size of the last checkpoint of each origin that the trail itself has.
    pub(super) signed_sizes: BTreeMap<String, u64>,
    /// The number of leaves.
    pub(super) size: u64,
}

impl<'a> Replay<'a> {
    /// Starts at `first_index` with the tree `start`, which is smaller than all `kept` checkpoints.
    pub(super) fn new(
        key: &'a VerifierKey,
        start: Tree,
        first_index: u64,
        mut kept: Vec<Checkpoint>,
    ) -> Replay<'a> {
        kept.sort_by_key(|checkpoint| std::cmp::Reverse(checkpoint.size));
        let (waiting, findings) = (VecDeque::new(), Findings::default());
        Replay { key, tree: start, next_index: first_index, waiting, is_broken: false, ahead: kept, findings }
    }

    pub(super) fn add(&mut self, item: TreeItem) {
        match item.checkpoint {
            Some(checkpoint) if checkpoint.end_index > self.next_index => self.compare(checkpoint),
            Some(_) => {}
            None => {
                let hash =
                    item.leaf.as_deref().map(Hash::of_leaf).or_else(|| Hash::parse(item.hash.as_deref()?));
                self.waiting.extend(hash.map(|hash| (item.index, hash)));
            }
        }
    }

    fn compare(&mut self, checkpoint: AuditCheckpoint) {
        if self.is_broken {
            self.waiting.retain(|(index, _)| *index >= checkpoint.first_index);
            self.tree =
                Tree::from_parts(checkpoint.start.size, &checkpoint.start.subtrees).unwrap_or_default();
        }
        self.grow_to(checkpoint.end_index);
        let first_index = std::mem::replace(&mut self.next_index, checkpoint.end_index);
        let signed = self.key.open(&checkpoint.note).ok();
        self.is_broken =
            !signed.as_ref().is_some_and(|signed| signed.iter().all(|one| one.matches(&self.tree)));
        self.findings.signed_sizes.extend(signed.into_iter().flatten().map(|one| (one.origin, one.size)));
        if self.is_broken {
            self.findings.changed.push((first_index, checkpoint));
        }
    }

    fn grow_to(&mut self, end_index: u64) {
        while let Some((_, hash)) = self.waiting.pop_front_if(|(index, _)| *index < end_index) {
            self.tree.push(hash);
            while let Some(kept) = self.ahead.pop_if(|kept| kept.size <= self.tree.size()) {
                self.findings.contradicted.extend((!kept.matches(&self.tree)).then_some(kept));
            }
        }
    }

    pub(super) fn finish(mut self) -> Findings {
        self.grow_to(u64::MAX);
        self.findings.contradicted.extend(self.ahead.into_iter().rev());
        Findings { size: self.tree.size(), ..self.findings }
    }
}

#[cfg(test)]
mod tests {
    use rempart_api::Timestamp;
    use rempart_api::audit::tree::CompactTree;
    use rempart_transparency_log::Signer;

    use super::*;

    /// Returns a trail whose checkpoints follow one leaf after the three that each covers, and its last signed note.
    fn trail(signer: &Signer, leaves: &[&str]) -> (Vec<TreeItem>, String) {
        let (mut items, mut tree, mut note, mut delayed) = (Vec::new(), Tree::default(), String::new(), None);
        for (first_index, part) in (0..).step_by(3).zip(leaves.chunks(3)) {
            let start = CompactTree { size: tree.size(), subtrees: tree.subtrees() };
            for (index, leaf) in (first_index..).zip(part) {
                tree.push(Hash::of_leaf(leaf));
                items.push(TreeItem { index, leaf: Some((*leaf).to_owned()), ..TreeItem::default() });
                items.extend(delayed.take());
            }
            note = signer.sign("log".to_owned(), &tree);
            let checkpoint = AuditCheckpoint {
                at: Timestamp::default(),
                start,
                first_index,
                end_index: first_index + 3,
                note: note.clone(),
            };
            delayed = Some(TreeItem { checkpoint: Some(checkpoint), ..TreeItem::default() });
        }
        items.extend(delayed);
        (items, note)
    }

    #[test]
    fn every_edit_removal_and_rewrite_is_detected() {
        let (signer, leaves) =
            (Signer::new("log".to_owned(), &[1; 32]), ["a", "b", "c", "d", "e", "f", "g", "h", "i"]);
        let (items, note) = trail(&signer, &leaves);
        let replay = |items: Vec<TreeItem>| {
            let mut replay =
                Replay::new(signer.verifier(), Tree::default(), 0, signer.verifier().open(&note).unwrap());
            items.into_iter().for_each(|item| replay.add(item));
            let findings = replay.finish();
            (Vec::from_iter(findings.changed.iter().map(|(first, _)| *first)), findings.contradicted.len())
        };
        assert_eq!(replay(items.clone()), (vec![], 0));
        for (position, item) in items.iter().enumerate().filter(|(_, item)| item.leaf.is_some()) {
            let (mut edited, mut shortened, mut rewritten) = (items.clone(), items.clone(), leaves);
            edited[position].leaf = Some("x".to_owned());
            shortened.remove(position);
            assert_eq!([replay(edited).0, replay(shortened).0], [[item.index / 3 * 3]; 2], "{position}");
            // Root on a controller can sign the changed trail again, or cut off its end.
            rewritten[usize::try_from(item.index).unwrap()] = "x";
            assert_eq!(replay(trail(&signer, &rewritten).0), (vec![], 1), "{position}");
            assert_eq!(replay(items[..position].to_vec()).1, 1, "{position}");
        }
    }
}
