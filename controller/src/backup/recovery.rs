//! Daily backups of the control plane to the backup targets, and the recovery of a cluster from them with only its kit.
//!
//! ```text
//!   leader ──> writer ──> layout (encrypts) ──> relay ── host ──> backup target
//!   kit ──> reader ──> layout (decrypts) ──> `backup::restore`
//! ```
//!
//! Invariants: only ciphertext leaves the leader; a backup counts only after it has been read back; the root key is stored only under
//! the recovery key. The reasons are in `docs/design/backups.md`.

mod kit;
pub(crate) mod layout;
mod reader;
pub(crate) mod relay;
pub(crate) mod retention;
mod settings;
pub(crate) mod writer;

pub use kit::{KitError, KitIssuer, RecoveryKit};
pub use reader::{FoundBackup, Search, SearchError, search};
pub use relay::Relays;
pub use settings::SavedSettings;

#[cfg(test)]
mod tests;
