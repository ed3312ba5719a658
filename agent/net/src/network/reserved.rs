//! The addresses and device names that are the same in every network. Running guests and older agents depend on them.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

/// The host's own addresses in every network, from which it serves DHCP and DNS.
pub(crate) const HOST: Ipv4Addr = Ipv4Addr::new(169, 254, 0, 1);
pub(crate) const HOST_V6: Ipv6Addr = Ipv6Addr::new(0xfd72, 0x656d, 0x7061, 0x7274, 1, 0, 0, 1);

/// The edge's address as the next hop of networks.
pub(crate) const EDGE: Ipv6Addr = Ipv6Addr::new(0xfe80, 0, 0, 0, 0, 0, 0, 2);

/// The DNS server address advertised to guests. The edge forwards queries for it to the upstream resolver.
pub(crate) const RESOLVER: Ipv4Addr = Ipv4Addr::new(169, 254, 0, 53);

/// The DNS server address advertised to guests without IPv4.
pub(crate) const RESOLVER_V6: Ipv6Addr = Ipv6Addr::new(0xfd72, 0x656d, 0x7061, 0x7274, 1, 0, 0, 0x53);

/// The advertised DNS server addresses of both IP versions.
pub(crate) const RESOLVERS: [IpAddr; 2] = [IpAddr::V4(RESOLVER), IpAddr::V6(RESOLVER_V6)];

/// Name of a network's end of the veth pair to the edge.
pub(crate) const WAN: &str = "wan";

/// The tunnel device of a network.
pub(crate) const TUNNEL: &str = "vx";
pub(crate) const LOOPBACK: &str = "lo";

/// The bridge of a bridged network, and its port to the site.
pub(crate) const BRIDGE: &str = "br";
pub(crate) const SITE: &str = "site";

/// Name prefix of tap devices.
pub(crate) const TAP_PREFIX: &str = "nic";

/// Name prefix of the devices that lead from a network to its fronts.
pub(crate) const FRONT_PREFIX: &str = "frt";

/// Returns the address through which the agent reaches one of these upstream resolvers.
pub(crate) fn advertised_resolver(resolvers: &[IpAddr]) -> Option<IpAddr> {
    RESOLVERS.into_iter().find(|advertised| resolvers.iter().any(|own| own.is_ipv4() == advertised.is_ipv4()))
}

/// Returns a network's transit addresses: the source NAT addresses of its guests that have no public address.
pub(crate) fn transit(vni: u32) -> [IpAddr; 2] {
    let [_, a, b, c] = vni.to_be_bytes();
    let v6 = Ipv6Addr::new(0xfd72, 0x656d, 0x7061, 0x7274, 0, 0, a.into(), u16::from_be_bytes([b, c]));
    [Ipv4Addr::new(240, a, b, c).into(), v6.into()]
}
