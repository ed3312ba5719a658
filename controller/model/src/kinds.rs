//! The rules of the kinds that have no feature folder yet.

mod catalogue;
mod migration;
