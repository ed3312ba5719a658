//! Load balancers: their rules, their members, and the members' health.
//!
//! An internal balancer is not placed. Every host that carries its network balances the connections of its own guests, and checks the members
//! itself. The health that `State` holds only informs the tenant; no host acts on it. A balancer that is public or has a proxy
//! also has a front on two hosts.

pub(crate) mod backends;
pub(crate) mod desired;
mod fronts;
mod grpc;
mod health;
pub(crate) mod members;
mod rules;
pub(crate) mod status;
mod tls_warnings;
mod warnings;
mod workflows;

#[cfg(test)]
pub(super) mod tests;
