//! The addresses at which the hosts of a network reach each proxy.
//!
//! Both fronts of a balancer have its virtual address, so each proxy also gets one of its own, from reserved blocks. A host then treats
//! the two proxies as the members of a proxied port: it checks them, picks them in turn, and carries their connections through a
//! client's migration. Guests never see these addresses.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use ipnet::{IpNet, Ipv4Net, Ipv6Net};
use uuid::Uuid;

use crate::network::mac::Mac;
use crate::network::{Balancer, HealthCheck, Network, numbering};

const FIRST_V4: Ipv4Addr = Ipv4Addr::new(242, 0, 0, 0);
const FIRST_V6: Ipv6Addr = Ipv6Addr::new(0xfd72, 0x656d, 0x7061, 0x7274, 3, 0, 0, 0);

/// The blocks of the addresses, for IPv4 and IPv6.
pub(crate) const BLOCKS: [IpNet; 2] =
    [IpNet::V4(Ipv4Net::new_assert(FIRST_V4, 8)), IpNet::V6(Ipv6Net::new_assert(FIRST_V6, 104))];

pub(crate) fn is_proxy(address: &IpAddr) -> bool {
    BLOCKS.iter().any(|block| block.contains(address))
}

/// Returns the addresses of every proxy of a network, by its balancer and the tunnel address of its host.
pub(crate) fn of(network: &Network) -> BTreeMap<(Uuid, IpAddr), [IpAddr; 2]> {
    let mut wishes = BTreeMap::new();
    for balancer in network.balancers.iter().filter(|balancer| balancer.has_proxy()) {
        for host in balancer.front.iter().flat_map(|front| &front.hosts) {
            let ([.., a, b, c], Mac([.., x, y, z])) = (balancer.uid.into_bytes(), Mac::of_host(*host));
            wishes.insert((balancer.uid, *host), [a ^ x, b ^ y, c ^ z]);
        }
    }
    numbering::unique(wishes)
        .into_iter()
        .map(|(proxy, number)| (proxy, numbering::addresses(BLOCKS, number)))
        .collect()
}

impl Network {
    /// Returns the balancers as this host translates its guests' connections: with the proxies as the members of each proxied port.
    pub(crate) fn balancers_for_guests(&self) -> Vec<Balancer> {
        let (all, mut balancers) = (of(self), self.balancers.clone());
        for balancer in &mut balancers {
            // One process serves all ports, so one check stands for them all.
            let Some(port) = balancer.proxied_frontends().map(|frontend| frontend.port).min() else {
                continue;
            };
            let hosts = balancer.front.iter().flat_map(|front| &front.hosts);
            let mut proxies: Vec<IpAddr> =
                hosts.filter_map(|host| all.get(&(balancer.uid, *host))).flatten().copied().collect();
            proxies.retain(|proxy| balancer.address_like(*proxy).is_some());
            for frontend in balancer.frontends.iter_mut().filter(|frontend| frontend.is_proxied()) {
                (frontend.backend.target_port, frontend.backend.members) = (frontend.port, proxies.clone());
                frontend.backend.check = Some(HealthCheck {
                    id: 0,
                    port,
                    interval_seconds: 1,
                    timeout_seconds: 1,
                    retries: 0,
                    http: None,
                    tls: None,
                });
            }
        }
        balancers
    }
}
