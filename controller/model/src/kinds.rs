//! The rules of the kinds that have no feature folder yet.

mod backup;
pub(crate) mod catalogue;
mod image;
mod instance;
mod migration;
pub(crate) mod network;
pub(crate) mod nic;
pub(crate) mod routes;
pub(crate) mod security;
mod snapshot;
pub(crate) mod ssh_keys;
mod volume;
