//! The upkeep of this host's attachments to Ceph, on which failovers depend (`docs/design/migration-and-failover.md`).
//!
//! `session::fencing` serves the leader's requests during a failover.

mod dead_links;
mod watches;

pub use dead_links::spawn_link_cleaner;
pub use watches::SubstituteWatches;
