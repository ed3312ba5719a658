//! Signed checkpoints:
//!
//! ```text
//!   ORIGIN
//!   SIZE
//!   ROOT
//!
//!   — KEY-NAME base64(KEY-ID ‖ SIGNATURE)
//! ```

use std::fmt;

use aws_lc_rs::signature::{ED25519, Ed25519KeyPair, KeyPair as _, UnparsedPublicKey};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

use crate::{Hash, Tree};

const SIGNATURE_PREFIX: &str = "\u{2014} ";
/// The number of Ed25519 among the algorithms of signed notes.
const ALGORITHM: u8 = 1;

/// The statement that a log had a certain tree.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Checkpoint {
    /// The name of the log.
    pub origin: String,
    /// The number of leaves.
    pub size: u64,
    /// The root of the tree.
    pub root: Hash,
}

impl Checkpoint {
    /// Returns whether this is a checkpoint of `tree`.
    pub fn matches(&self, tree: &Tree) -> bool {
        self.size == tree.size() && self.root == tree.root()
    }

    fn text(&self) -> String {
        format!("{}\n{}\n{}\n", self.origin, self.size, self.root)
    }
}

/// The reason why a text is not accepted as checkpoints.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum CheckpointError {
    /// The text has another form.
    #[error(
        "it is not a checkpoint, which has an origin, a size, a root hash and a signature on lines of their own"
    )]
    Malformed,
    /// The checkpoint with this origin has no valid signature of the key.
    #[error(
        "the checkpoint of {0} is not signed by this key: it was changed, or is from another installation"
    )]
    NotSigned(String),
}

/// The public key that verifies checkpoints. It is displayed as `NAME+ID+KEY`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct VerifierKey {
    name: String,
    public: Vec<u8>,
}

impl VerifierKey {
    /// Parses the displayed form.
    pub fn parse(text: &str) -> Option<VerifierKey> {
        let (name, rest) = text.trim().split_once('+')?;
        let encoded = STANDARD.decode(rest.split_once('+')?.1).ok()?;
        let key = VerifierKey { name: name.to_owned(), public: encoded.strip_prefix(&[ALGORITHM])?.to_vec() };
        (key.to_string() == text.trim()).then_some(key)
    }

    fn id(&self) -> [u8; 4] {
        let Hash([a, b, c, d, ..]) = Hash::of(&[self.name.as_bytes(), b"\n", &[ALGORITHM], &self.public]);
        [a, b, c, d]
    }

    /// Returns the checkpoints in `text`, which may hold several. Line endings, indentation and empty lines do not matter, and the
    /// signatures of other keys are ignored.
    ///
    /// # Errors
    /// If there is none, or if any is malformed or not signed by this key.
    pub fn open(&self, text: &str) -> Result<Vec<Checkpoint>, CheckpointError> {
        let mut lines = text.lines().map(str::trim).filter(|line| !line.is_empty()).peekable();
        let mut checkpoints = Vec::new();
        while let Some(origin) = lines.next() {
            let (size, root) =
                (lines.next().and_then(|size| size.parse().ok()), lines.next().and_then(Hash::parse));
            let (size, root) = size.zip(root).ok_or(CheckpointError::Malformed)?;
            let checkpoint = Checkpoint { origin: origin.to_owned(), size, root };
            let signatures = Vec::from_iter(std::iter::from_fn(|| {
                lines.next_if(|line| line.starts_with(SIGNATURE_PREFIX))
            }));
            if signatures.is_empty() {
                return Err(CheckpointError::Malformed);
            }
            if !signatures.iter().any(|line| self.has_signed(&checkpoint, line)) {
                return Err(CheckpointError::NotSigned(checkpoint.origin));
            }
            checkpoints.push(checkpoint);
        }
        if checkpoints.is_empty() { Err(CheckpointError::Malformed) } else { Ok(checkpoints) }
    }

    fn has_signed(&self, checkpoint: &Checkpoint, line: &str) -> bool {
        let encoded = line.strip_prefix(&format!("{SIGNATURE_PREFIX}{} ", self.name));
        let bytes = encoded.and_then(|encoded| STANDARD.decode(encoded).ok()).unwrap_or_default();
        let key = UnparsedPublicKey::new(&ED25519, &self.public);
        bytes
            .strip_prefix(&self.id())
            .is_some_and(|signature| key.verify(checkpoint.text().as_bytes(), signature).is_ok())
    }
}

impl fmt::Display for VerifierKey {
    fn fmt(&self, to: &mut fmt::Formatter<'_>) -> fmt::Result {
        let key = STANDARD.encode([&[ALGORITHM], &self.public[..]].concat());
        write!(to, "{}+{:08x}+{key}", self.name, u32::from_be_bytes(self.id()))
    }
}

/// The private key that signs checkpoints.
pub struct Signer {
    pair: Ed25519KeyPair,
    verifier: VerifierKey,
}

impl Signer {
    /// Creates the key `name` from a secret seed. The name has neither spaces nor plus signs.
    pub fn new(name: String, seed: &[u8; 32]) -> Signer {
        let pair = Ed25519KeyPair::from_seed_unchecked(seed)
            .unwrap_or_else(|_| unreachable!("any 32 bytes are a seed"));
        Signer { verifier: VerifierKey { name, public: pair.public_key().as_ref().to_vec() }, pair }
    }

    /// Returns the public key.
    pub fn verifier(&self) -> &VerifierKey {
        &self.verifier
    }

    /// Returns the signed checkpoint of `tree`.
    pub fn sign(&self, origin: String, tree: &Tree) -> String {
        let text = Checkpoint { origin, size: tree.size(), root: tree.root() }.text();
        let signature =
            STANDARD.encode([&self.verifier.id(), self.pair.sign(text.as_bytes()).as_ref()].concat());
        format!("{text}\n{SIGNATURE_PREFIX}{} {signature}\n", self.verifier.name)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn signed(seed: u8) -> (VerifierKey, String, Tree) {
        let (signer, mut tree) = (Signer::new("log".to_owned(), &[seed; 32]), Tree::default());
        tree.push(Hash::of_leaf("a"));
        (
            VerifierKey::parse(&signer.verifier().to_string()).unwrap(),
            signer.sign("log/1".to_owned(), &tree),
            tree,
        )
    }

    #[test]
    fn checkpoints_open_as_people_save_them() {
        let ((key, note, tree), (_, other, _)) = (signed(1), signed(2));
        let cosigned = format!("{note}{}\n", other.lines().last().unwrap());
        for (text, count) in [
            (note.replace('\n', "\r\n  "), 1),
            (note.repeat(3), 3),
            (note.trim().to_owned(), 1),
            (cosigned, 1),
        ] {
            let opened = key.open(&text).unwrap();
            assert!(
                opened.len() == count && opened.iter().all(|checkpoint| checkpoint.matches(&tree)),
                "{text}"
            );
        }
    }

    #[test]
    fn changed_or_foreign_checkpoint_is_refused() {
        let ((key, note, _), (_, other, _)) = (signed(1), signed(2));
        for text in [other, note.replace("\n1\n", "\n2\n"), note.replace("log/1", "log/2")] {
            assert!(matches!(key.open(&text), Err(CheckpointError::NotSigned(_))), "{text}");
        }
        for text in ["", "{}", note.split('\u{2014}').next().unwrap(), &format!("{note}more")] {
            assert_eq!(key.open(text), Err(CheckpointError::Malformed), "{text}");
        }
    }
}
