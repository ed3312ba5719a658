//! Describes the drain and the failover in the status of a host.

pub(crate) mod drain;
pub(crate) mod failover;
