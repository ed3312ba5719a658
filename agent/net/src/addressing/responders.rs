//! Encodes the network configuration for guests: DHCP, DHCPv6, router advertisements and DNS.
//!
//! Every response is a function of the [`Network`](crate::Network), so no state is lost when the agent stops, and a guest always
//! gets the same response. Leases are long: the agent may be down for half of one.

pub(crate) mod dhcp4;
pub(crate) mod dhcp6;
pub(crate) mod dns;
pub(crate) mod router;

/// Lease time in seconds. Guests renew after half of it.
pub(crate) const LEASE: u32 = 24 * 60 * 60;

#[cfg(test)]
mod tests;
