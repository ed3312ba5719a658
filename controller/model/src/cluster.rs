//! The control plane itself: its region, its controllers, its version, its backups, and its restore.

mod recovery;
mod region;
mod replicas;
pub(crate) mod restore;
mod upgrade;

#[cfg(test)]
mod tests;
