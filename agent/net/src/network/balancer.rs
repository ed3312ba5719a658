//! The desired state of a load balancer. The hosts of its network get the same value, except for their role in its front.

use std::net::{IpAddr, SocketAddr};

use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::{Network, PublicAddress};

/// A load balancer for TCP and UDP.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Balancer {
    /// The balancer's identifier, from which its chains are named.
    pub uid: Uuid,
    /// The name under which guests resolve it.
    pub hostname: String,
    /// The virtual addresses, each within a subnet.
    pub addresses: Vec<IpAddr>,
    /// The security groups that admit clients. Without any, every client in the network is admitted.
    pub groups: Vec<Uuid>,
    /// The ports on which it accepts connections.
    pub frontends: Vec<Frontend>,
    /// Present if external clients can reach it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub front: Option<Front>,
}

/// The entrance of a public balancer.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Front {
    /// The public addresses, each with the virtual address that it maps to.
    pub public_addresses: Vec<PublicAddress>,
    /// The tunnel addresses of the hosts that have the front.
    pub hosts: Vec<IpAddr>,
    /// The role of this host, if it is one of them.
    pub role: Option<FrontRole>,
}

/// The role of a host that has a front. In either role, it forwards the packets that reach it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum FrontRole {
    /// The host answers for the public addresses.
    Holder,
    /// The host answers for them while no other does.
    Standby,
}

impl Network {
    /// Returns the balancers that have a front on this host.
    pub(crate) fn local_fronts(&self) -> impl Iterator<Item = (&Balancer, &Front)> + Clone {
        self.balancers.iter().filter_map(|balancer| {
            Some((balancer, balancer.front.as_ref().filter(|front| front.role.is_some())?))
        })
    }

    /// Returns the public addresses of the fronts that this host has in `role`.
    pub fn front_addresses(&self, role: FrontRole) -> impl Iterator<Item = IpAddr> + Clone + '_ {
        let fronts = self.local_fronts().filter(move |(_, front)| front.role == Some(role));
        fronts.flat_map(|(_, front)| &front.public_addresses).map(|pair| pair.public)
    }

    /// Returns the tunnel address of the host of every front.
    pub(crate) fn front_hosts(&self) -> impl Iterator<Item = IpAddr> + '_ {
        self.balancers.iter().flat_map(|balancer| &balancer.front).flat_map(|front| &front.hosts).copied()
    }
}

/// A port of a balancer, with the members that serve it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Frontend {
    /// IANA protocol numbers: 6, 17, or both.
    pub protocols: Vec<u8>,
    /// The port that clients connect to.
    pub port: u16,
    /// The port on which the members listen.
    pub target_port: u16,
    /// The members' addresses. A connection goes to one of its own IP version.
    pub members: Vec<IpAddr>,
    /// The health check. Without one, every member gets connections.
    pub check: Option<HealthCheck>,
}

/// The settings of a health check, which opens a TCP connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct HealthCheck {
    /// The member's port.
    pub port: u16,
    /// The time between two checks.
    pub interval_seconds: u32,
    /// The time within which the member must accept the connection.
    pub timeout_seconds: u32,
    /// The number of further attempts that must fail before the member is unhealthy.
    pub retries: u8,
}

impl Frontend {
    /// Returns the address and port at which each member is checked, with the settings.
    pub(crate) fn checks(&self) -> impl Iterator<Item = (SocketAddr, HealthCheck)> + '_ {
        self.members
            .iter()
            .filter_map(|member| Some((SocketAddr::new(*member, self.check?.port), self.check?)))
    }
}
