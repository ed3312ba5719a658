//! Router advertisements: the host is the default router, and DHCPv6 assigns the addresses.

use crate::network::mac::Mac;

/// ICMPv6 type of a router solicitation.
pub(crate) const SOLICITATION: u8 = 133;

/// Router lifetime in seconds: the maximum of RFC 8319, about 18 hours. IPv6 routes last this long without an agent.
const LIFETIME: u16 = u16::MAX;

/// Builds a router advertisement for a network with this MTU. The kernel adds the checksum.
pub(crate) fn advertisement(mtu: u32) -> Vec<u8> {
    const ADVERTISEMENT: u8 = 134;
    const HOP_LIMIT: u8 = 64;
    // Use DHCPv6 for addresses (M) and other settings (O). No on-link prefix is advertised, so all packets go to the host.
    const MANAGED: u8 = 0b1100_0000;
    let [life, time] = LIFETIME.to_be_bytes();
    let mut message = vec![ADVERTISEMENT, 0, 0, 0, HOP_LIMIT, MANAGED, life, time, 0, 0, 0, 0, 0, 0, 0, 0];
    // Options: the router's MAC address (1) and the MTU (5), each with its length in units of 8 bytes.
    message.extend([1, 1]);
    message.extend(Mac::GATEWAY.0);
    message.extend([5, 1, 0, 0]);
    message.extend(mtu.to_be_bytes());
    message
}
