//! Volumes, the copies of their data (images, snapshots and backups), their keys, and object storage.

pub(crate) mod backups;
pub(crate) mod images;
pub(crate) mod object_storage;
pub(crate) mod snapshots;
pub(crate) mod volumes;
pub(crate) mod workspace_keys;

#[cfg(test)]
mod tests;
