//! A Merkle tree that can only grow, and therefore needs only the roots of its complete subtrees.

use std::fmt;

use aws_lc_rs::digest::{Context, SHA256};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

/// The SHA-256 of a leaf or subtree. It is displayed in base64.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Hash(pub(crate) [u8; 32]);

impl Hash {
    pub(crate) fn of(parts: &[&[u8]]) -> Hash {
        let mut context = Context::new(&SHA256);
        parts.iter().for_each(|part| context.update(part));
        let mut hash = [0; 32];
        hash.copy_from_slice(context.finish().as_ref());
        Hash(hash)
    }

    /// Returns the hash of a leaf.
    pub fn of_leaf(leaf: &str) -> Hash {
        Hash::of(&[&[0], leaf.as_bytes()])
    }

    fn of_node(left: Hash, right: Hash) -> Hash {
        Hash::of(&[&[1], &left.0, &right.0])
    }

    /// Parses the base64 of a hash.
    pub fn parse(text: &str) -> Option<Hash> {
        STANDARD.decode(text).ok()?.try_into().ok().map(Hash)
    }
}

impl fmt::Display for Hash {
    fn fmt(&self, to: &mut fmt::Formatter<'_>) -> fmt::Result {
        to.write_str(&STANDARD.encode(self.0))
    }
}

/// A tree without its leaves.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Tree {
    size: u64,
    /// The root of one complete subtree for each set bit of `size`, the largest first.
    subtrees: Vec<Hash>,
}

impl Tree {
    /// Rebuilds a tree from its [`size`](Self::size) and [`subtrees`](Self::subtrees); `None` if they do not fit each other.
    pub fn from_parts(size: u64, subtrees: &[String]) -> Option<Tree> {
        let subtrees: Vec<Hash> = subtrees.iter().map(|text| Hash::parse(text)).collect::<Option<_>>()?;
        (subtrees.len() == size.count_ones() as usize && size < 1 << 62).then_some(Tree { size, subtrees })
    }

    /// Returns the number of leaves.
    pub fn size(&self) -> u64 {
        self.size
    }

    /// Returns the roots of the complete subtrees in base64, the largest first.
    pub fn subtrees(&self) -> Vec<String> {
        self.subtrees.iter().map(Hash::to_string).collect()
    }

    /// Appends a leaf.
    pub fn push(&mut self, leaf: Hash) {
        // As in a binary addition, each trailing one of the size is a subtree that joins the new one.
        let kept = self.subtrees.len() - self.size.trailing_ones() as usize;
        let joined = self.subtrees.drain(kept..).rfold(leaf, |right, left| Hash::of_node(left, right));
        self.subtrees.push(joined);
        self.size += 1;
    }

    /// Returns the hash that depends on every leaf and on their order.
    pub fn root(&self) -> Hash {
        let subtrees = self.subtrees.iter().rev().copied();
        subtrees.reduce(|right, left| Hash::of_node(left, right)).unwrap_or_else(|| Hash::of(&[]))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The recursive definition in section 2.1 of RFC 6962.
    fn defined_root(leaves: &[String]) -> Hash {
        match leaves {
            [] => Hash::of(&[]),
            [leaf] => Hash::of(&[&[0], leaf.as_bytes()]),
            _ => {
                let (left, right) = leaves.split_at(leaves.len().next_power_of_two() / 2);
                Hash::of(&[&[1], &defined_root(left).0, &defined_root(right).0])
            }
        }
    }

    #[test]
    fn root_matches_the_definition_at_every_size() {
        let (mut tree, mut leaves) = (Tree::default(), Vec::new());
        assert_eq!(tree.root().to_string(), "47DEQpj8HBSa+/TImW+5JCeuQeRkm5NMpJWZG3hSuFU=");
        for number in 0..130 {
            leaves.push(number.to_string());
            tree.push(Hash::of_leaf(&number.to_string()));
            tree = Tree::from_parts(tree.size(), &tree.subtrees()).unwrap();
            assert_eq!(tree.root(), defined_root(&leaves), "{number}");
        }
        assert_eq!(Tree::from_parts(tree.size() + 1, &tree.subtrees()), None);
    }
}
