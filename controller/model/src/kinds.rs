//! The rules of the kinds that have no feature folder yet.

mod catalogue;
mod instance;
mod migration;
pub(crate) mod ssh_keys;
