//! The marks that lead a member's replies back through the front that its connection came from.
//!
//! The member sees the client's own address, so its replies would otherwise take the default route. Every packet from a front writes
//! that front's mark into the connection, and replies are routed by it. The replies therefore follow the client to another front.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use crate::kernel::marks::{TO_FRONT, TO_HOST};
use crate::network::{Network, numbering};

/// The return paths of a network on one host, by their marks.
pub(crate) struct ReturnPaths {
    /// The tunnel addresses of the other hosts that have fronts.
    pub(crate) hosts: BTreeMap<u32, IpAddr>,
    /// The devices of this host's fronts.
    pub(crate) fronts: BTreeMap<u32, String>,
}

impl ReturnPaths {
    /// Returns the paths of the host whose tunnel address is `own`.
    pub(crate) fn of(network: &Network, own: IpAddr) -> ReturnPaths {
        let others: BTreeSet<IpAddr> = network.front_hosts().filter(|host| *host != own).collect();
        let hosts = host_marks(network, own).into_iter().filter(|(host, _)| others.contains(host));
        let fronts = network.local_fronts().map(|(balancer, _)| {
            let [.., a, b, c] = balancer.uid.into_bytes();
            (balancer.front_device(), [a, b, c])
        });
        ReturnPaths {
            hosts: hosts.map(|(host, mark)| (mark, host)).collect(),
            fronts: numbering::unique(fronts.collect())
                .into_iter()
                .map(|(device, number)| (number << 8 | TO_FRONT, device))
                .collect(),
        }
    }
}

/// Returns the mark by which the other hosts of a network reach each host. All hosts compute the same.
pub(crate) fn host_marks(network: &Network, own: IpAddr) -> BTreeMap<IpAddr, u32> {
    numbering::hosts(network, own).into_iter().map(|(host, number)| (host, number << 8 | TO_HOST)).collect()
}
