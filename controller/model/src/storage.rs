//! Volumes, and the copies of their data: images, snapshots and backups.

pub(crate) mod backups;
pub(crate) mod images;
pub(crate) mod snapshots;
pub(crate) mod volumes;

#[cfg(test)]
mod tests;
