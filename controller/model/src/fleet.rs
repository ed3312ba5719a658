//! Hosts, and the assignment of resources to them: placement, migration, failover and orphans.

pub(crate) mod agents;
pub(crate) mod failover;
pub(crate) mod hosts;
pub(crate) mod migration;
pub(crate) mod orphans;
pub mod placement;

#[cfg(test)]
mod tests;
