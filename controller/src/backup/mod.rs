//! Backups of the control plane: taken while it runs, restored into a new cluster.
//!
//! ```text
//!   take     State (O(1) copy) + history (Postgres) + sealed keys -> content -> age -> HTTP, as fast as the line takes it
//!   stopped  the same, from the directories of a controller that does not run: Postgres, and the log beyond it
//!   restore  age -> content: all of it verified -> raised (`State::restored`) -> Postgres, snapshot, vote -> cluster directory
//! ```
//!
//! Invariants: no plaintext leaves the process; memory use does not grow with the history; writes continue during a backup; no
//! backup contains `root.key`; a restore writes nothing until it has verified everything.
//!
//! Deliberately absent: image data, schedules and backup storage, which `recovery` adds.

mod content;
pub mod offline;
mod online;
pub mod recovery;
pub mod restore;
pub(crate) mod target;

pub use content::{BackupHeader, BackupTrailer};
pub use online::{BackupError, BackupJob, BackupStream, Backups};

#[cfg(test)]
mod tests;
