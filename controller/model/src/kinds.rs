//! The rules of the kinds that have no feature folder yet.

mod backup;
mod catalogue;
mod image;
mod instance;
mod migration;
mod snapshot;
pub(crate) mod ssh_keys;
mod volume;
