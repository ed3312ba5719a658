//! The source addresses with which health checks cross a tunnel.
//!
//! A host has the same address in a network as every other host, so a reply could not find the host that asked. Each host therefore
//! gets one from reserved blocks. Guests never see it: the member's host translates it to the balancer's address.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use ipnet::{IpNet, Ipv4Net, Ipv6Net};

use crate::network::{Network, numbering};

const FIRST_V4: Ipv4Addr = Ipv4Addr::new(241, 0, 0, 0);
const FIRST_V6: Ipv6Addr = Ipv6Addr::new(0xfd72, 0x656d, 0x7061, 0x7274, 2, 0, 0, 0);

/// The blocks of the source addresses, for IPv4 and IPv6.
pub(crate) const BLOCKS: [IpNet; 2] =
    [IpNet::V4(Ipv4Net::new_assert(FIRST_V4, 8)), IpNet::V6(Ipv6Net::new_assert(FIRST_V6, 104))];

/// Returns the source addresses of every host of a network, by tunnel address. `own` is this host's.
pub(crate) fn by_host(network: &Network, own: IpAddr) -> BTreeMap<IpAddr, [IpAddr; 2]> {
    let sources = |(host, number): (IpAddr, u32)| (host, numbering::addresses(BLOCKS, number));
    numbering::hosts(network, own).into_iter().map(sources).collect()
}
