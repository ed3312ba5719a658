//! Tenant networks: their blocks, addresses, routes, security groups, NAT gateways, load balancers and certificates, and the installation's
//! provider networks and network policy.

mod address_pools;
mod addresses;
pub(crate) mod agents;
pub(crate) mod balancers;
mod blocks;
pub(crate) mod certificates;
pub(crate) mod desired;
pub(crate) mod explain;
mod host_addresses;
pub(crate) mod nat_gateways;
pub(crate) mod nics;
pub(crate) mod overlap;
pub(crate) mod policy;
pub(crate) mod provider_networks;
pub(crate) mod routes;
mod rules;
pub(crate) mod security_groups;
mod service_hosts;
mod status;
pub(crate) mod trace;
mod vni;
pub(crate) mod workflows;

#[cfg(test)]
mod tests;
