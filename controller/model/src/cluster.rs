//! The control plane itself: its region, its controllers, its version, and its restore from a backup.

mod region;
mod replicas;
pub(crate) mod restore;
mod upgrade;

#[cfg(test)]
mod tests;
